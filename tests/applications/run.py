#!/usr/bin/env python3
"""Runs applications of ZooKeeper against an ensemble of three servers, and kills the leader in the meantime.

    run.py --jars DIRECTORY SERVER-PROGRAM [recipes] [c] [examples] [kafka] [bookkeeper] [solr] [hbase]

Each program gets the connect string as its argument. When it prints `kill the leader`, the leader is killed and
restarted after the others have elected a new one; then the program receives an empty line and continues. Each of the
twelve programs of examples/ loses a leader after its first line of output. The variable EXAMPLE_COMMANDS has the
commands that start them.
"""

import argparse
import contextlib
import os
import pathlib
import random
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
PROJECT = HERE.parents[1]
TIMEOUT = 60
# Above the ports of tests/harness, and below those of outgoing connections, which could take a killed leader's port.
PORTS = range(31_000, 32_768)


class Failed(Exception):
    """The failure of a test, with a message for its reader."""


def free_ports(count):
    """Returns ports that are not in use."""
    ports = []
    for port in random.sample(PORTS, len(PORTS)):
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            ports.append(port)
        if len(ports) == count:
            return ports
    raise Failed(f"fewer than {count} ports are free in {PORTS}")


def wait_until(what, holds):
    deadline = time.monotonic() + TIMEOUT
    while not holds():
        if time.monotonic() > deadline:
            raise Failed(f"timed out: {what}")
        time.sleep(0.05)


class Member:
    """One server process."""

    def __init__(self, program, directory, port):
        self.program, self.directory, self.port = program, directory, port
        self.process = None

    def start(self):
        with open(self.directory / "log.txt", "ab") as log:
            self.process = subprocess.Popen(
                [self.program, "run", "--log-level", "info", self.directory / "zoo.cfg"],
                stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=log)

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def mode(self):
        """Returns `leader` or `follower`, or None if the server does not serve."""
        if self.process is None:
            return None
        try:
            with socket.create_connection(("127.0.0.1", self.port), timeout=5) as connection:
                connection.sendall(b"srvr")
                response = b""
                while part := connection.recv(4096):
                    response += part
        except OSError:
            return None
        modes = [line[6:] for line in response.decode().splitlines() if line.startswith("Mode: ")]
        return modes[0] if modes else None


class Ensemble:
    """Three servers."""

    def __init__(self, program, directory):
        ports = free_ports(9)
        servers = "".join(f"server.{n + 1}=127.0.0.1:{ports[n]}:{ports[n + 3]}\n" for n in range(3))
        self.members = []
        for n in range(3):
            home = directory / f"member-{n + 1}"
            (home / "data").mkdir(parents=True)
            (home / "data" / "myid").write_text(f"{n + 1}\n")
            (home / "zoo.cfg").write_text(
                f"tickTime=1000\ninitLimit=10\nsyncLimit=5\ndataDir={home / 'data'}\nclientPort={ports[n + 6]}\n"
                "clientPortAddress=127.0.0.1\nadmin.enableServer=false\nmaxClientCnxns=0\npreAllocSize=1024\n"
                f"extendedTypesEnabled=true\n4lw.commands.whitelist=*\n{servers}")
            self.members.append(Member(program, home, ports[n + 6]))
        self.connect = ",".join(f"127.0.0.1:{member.port}" for member in self.members)

    def start(self):
        for member in self.members:
            member.start()
        self.wait_until_all_serve()

    def wait_until_all_serve(self):
        wait_until("all members serve", lambda: all(member.mode() for member in self.members))

    def leader(self):
        return next((member for member in self.members if member.mode() == "leader"), None)

    def replace_leader(self):
        """Kills the leader and restarts it after the others have elected a new one."""
        leader = self.leader()
        if leader is None:
            raise Failed("the ensemble has no leader")
        began = time.monotonic()
        leader.kill()
        wait_until("a new leader serves", self.leader)
        print(f"  the leader was killed; a new one serves after {time.monotonic() - began:.1f} s", flush=True)
        leader.start()
        self.wait_until_all_serve()

    def stop(self):
        for member in self.members:
            member.kill()

    def print_logs(self):
        for member in self.members:
            lines = (member.directory / "log.txt").read_text(errors="replace").splitlines()
            print("\n".join([f"--- the end of the log of {member.directory.name}"] + lines[-20:]), file=sys.stderr)


def run(command, ensemble):
    """Runs a program to its end and kills leaders when it asks for it."""
    program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    try:
        for line in program.stdout:
            if line.strip() == "kill the leader":
                ensemble.replace_leader()
                program.stdin.write("\n")
                program.stdin.flush()
            else:
                print(f"  {line.rstrip()}", flush=True)
        if program.wait(timeout=TIMEOUT) != 0:
            raise Failed(f"{command[0]} ended with {program.returncode}")
    finally:
        if program.poll() is None:
            program.kill()
            program.wait()


def compile_java(source, jars, out, *others):
    """Compiles Java sources and returns the class path to run them."""
    out.mkdir(exist_ok=True)
    path = f"{jars}/*"
    subprocess.run(["javac", "-nowarn", "-cp", path, "-d", out, source, *others], check=True)
    return f"{out}:{path}:{HERE / 'java'}"


def java(main, class_path, *arguments):
    """The command that runs a Java class."""
    # Hadoop uses reflection on these packages.
    packages = ("java.lang", "java.lang.reflect", "java.nio", "sun.nio.ch")
    opens = [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in packages]
    return ["java", *opens, "-Xmx800m", "-XX:TieredStopAtLevel=1", "-cp", class_path, main, *arguments]


def recipes(ensemble, jars, scratch):
    run(java("Recipes", compile_java(HERE / "java" / "Recipes.java", jars, scratch / "recipes"), ensemble.connect), ensemble)


def c(ensemble, jars, scratch):
    program = scratch / "client"
    subprocess.run(["cc", "-Wall", "-Werror", "-O1", "-o", program, HERE / "c" / "client.c", "-lzookeeper_mt", "-lpthread"],
                   check=True)
    run([program, ensemble.connect], ensemble)


def examples(ensemble, jars, scratch):
    """The programs of examples/, with the commands of docs/use. The last line of each reports its result."""
    last_lines = {
        "naming": "ten jobs have ten names",
        "configuration": "all applications use the last value",
        "election": "each of the five was the master, and never two at a time",
        "lock": "15 changes by three workers, and the stock is 15",
    }
    programs = {}
    for command in os.environ["EXAMPLE_COMMANDS"].splitlines():
        shown = next((name for name in last_lines if name in command.lower()), None)
        if shown is None:
            # It installs the client of a language.
            subprocess.run(shlex.split(command), cwd=PROJECT, check=True)
            continue
        # The pages show one of the four programs in Python and Java.
        for name, last_line in last_lines.items():
            programs[command.replace(shown, name).replace(shown.capitalize(), name.capitalize())] = last_line
    # Curator's LeaderSelector does not survive two lost connections during one create (docs/use/clients.md), and has no
    # workaround. Alone, its program loses exactly one leader.
    alone = next(command for command in programs if command.endswith("Election.java"))
    run_examples({alone: programs.pop(alone)}, ensemble, scratch)
    run_examples(programs, ensemble, scratch)


def run_examples(programs, ensemble, scratch):
    """Runs commands at the same time. `programs` has the expected last line of each."""
    running = {}
    try:
        for command, last_line in programs.items():
            output = scratch / f"{pathlib.Path(command).name}.txt"
            with open(output, "w") as file:
                process = subprocess.Popen([*shlex.split(command), ensemble.connect], stdout=file, stderr=subprocess.STDOUT,
                                           cwd=PROJECT, env={**os.environ, "CARGO_TERM_QUIET": "true"})
            running[output] = (process, last_line)
        # Each program has to lose a leader after its first line. They start at different times, so this may take
        # several leaders.
        waiting = set(running)
        while waiting:
            wait_until("another example runs", lambda: any(output.stat().st_size > 0 for output in waiting))
            started = {output for output in waiting if output.stat().st_size > 0}
            for output in started:
                if running[output][0].poll() is not None:
                    raise Failed(f"{output.stem} ended before a leader was killed:\n{output.read_text()}")
            ensemble.replace_leader()
            waiting -= started
        for output, (process, last_line) in running.items():
            try:
                process.wait(timeout=TIMEOUT)
            except subprocess.TimeoutExpired:
                raise Failed(f"{output.stem} does not end:\n{output.read_text()}") from None
            lines = output.read_text().splitlines()
            # Kazoo may log another line when the leader is killed at this moment.
            if process.returncode != 0 or last_line not in lines:
                raise Failed("\n".join([f"{output.stem} ended with {process.returncode}:", *lines[-30:]]))
            print(f"  {output.stem}: {last_line}", flush=True)
    finally:
        for process, _ in running.values():
            process.kill()
            process.wait()


def application(name):
    """The test of an application that uses java/Program.java."""
    def test(ensemble, jars, scratch):
        class_path = compile_java(HERE / "java" / f"{name}.java", jars, scratch / "classes", HERE / "java" / "Program.java")
        run(java(name, class_path, ensemble.connect, str(scratch / "application")), ensemble)
    return test


PROGRAMS = {"recipes": recipes, "c": c, "examples": examples, "kafka": application("Kafka"), "bookkeeper": application("BookKeeper"),
            "solr": application("Solr"), "hbase": application("HBase")}


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--jars", required=True, help="directory with the jars that pom.xml lists")
    parser.add_argument("server", help="the zookeeper-server binary")
    parser.add_argument("programs", nargs="*", default=["recipes", "c", "examples"], help="any of: " + ", ".join(PROGRAMS))
    options = parser.parse_args()
    unknown = [name for name in options.programs if name not in PROGRAMS]
    if unknown:
        parser.error(f"unknown program: {unknown[0]}")
    memory = pathlib.Path("/dev/shm")
    scratch = pathlib.Path(tempfile.mkdtemp(prefix="applications-", dir=memory if memory.is_dir() else None))
    failed = []
    try:
        for name in options.programs:
            print(f"{name}:", flush=True)
            began = time.monotonic()
            directory = scratch / name
            directory.mkdir()
            ensemble = Ensemble(os.path.abspath(options.server), directory)
            try:
                ensemble.start()
                PROGRAMS[name](ensemble, options.jars, directory)
                print(f"  passed in {time.monotonic() - began:.1f} s", flush=True)
            except (Failed, subprocess.SubprocessError) as error:
                ensemble.print_logs()
                # Last, because a failed stage shows only the end of its log.
                print(f"  FAILED: {error}", flush=True)
                failed.append(name)
            finally:
                ensemble.stop()
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
    print(f"{len(options.programs) - len(failed)} passed, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    sys.exit(main())
