#!/usr/bin/env python3
"""Runs the unchanged test suites of kazoo, go-zookeeper and Curator against this project's server.

The first two start Java's servers by the commands `java` and `zkServer.sh`. This program puts commands
of the same names into `PATH` that start this project's server. For Curator, it replaces the class that
starts a server. With `--java CLASSPATH` the suites start Java, which shows the tests that fail there too.

`<suite>-excluded.txt` lists the tests that may fail, with reasons. A test that is listed as `not
built yet` or `needs Java's server` must fail, so that the list stays current.
"""

import argparse
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import queue
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import xml.etree.ElementTree as ElementTree

HERE = pathlib.Path(__file__).resolve().parent

SUITES = ("kazoo", "go", "curator")

GO_MODULE = "github.com/go-zookeeper/zk@v1.0.4"
GO_SUM = "h1:DPzxraQx7OrPyXq2phlGlNSIyWEsAox0RJmjTseMV6I="

MUST_FAIL = ("not built yet", "needs Java's server")
KINDS = ("fails on Java too", "depends on the machine", *MUST_FAIL)

# The tests in Curator's jars, without those that its authors have disabled.
CURATOR_TESTS = 579

# Each of Curator's test classes runs in its own JVM, as in Curator's build. They sleep most of the time.
CURATOR_JVMS = 12

# Above the ports of tests/harness and Linux's ephemeral ports.
CURATOR_FIRST_PORT = 61000
CURATOR_PORTS_PER_JVM = 200

# Each of kazoo's test files runs in its own process, with its own ensembles and ports. The processes
# mostly wait for elections, so there may be more of them than processors.
KAZOO_PORTS_PER_FILE = 100

# These files start first, because they take longest.
KAZOO_SLOW_FILES = (
    "test_sasl",
    "test_client",
    "test_connection",
    "test_eventlet_handler",
    "test_gevent_handler",
    "test_watchers",
    "test_partitioner",
    "test_lock",
)

# Timeouts in seconds.
FILE_TIMEOUT = 240
TEST_TIMEOUT = 60
CLASS_TIMEOUT = 600

# How much is printed of the end of a failed test's output.
FAILURE_CHARACTERS_MAX = 2000

INTERRUPTED = threading.Event()


def exclusions(suite):
    """The excluded tests, each with the kind of its reason."""
    found = {}
    path = HERE / f"{suite}-excluded.txt"
    for number, line in enumerate(path.read_text().splitlines(), 1):
        line = line.strip()
        if not line or line.startswith("#"):
            continue
        name, _, reason = line.partition(" ")
        kind = next((kind for kind in KINDS if reason.strip().startswith(kind)), None)
        if kind is None:
            sys.exit(f"{path}:{number}: the reason for {name} begins with none of {KINDS}")
        found[name] = kind
    return found


def write_script(path, text):
    path.write_text(text)
    path.chmod(0o755)


def write_commands(directory, server):
    """Writes the commands that start this project's server instead of Java's."""
    directory.mkdir()
    # The server accepts only the -D options and the configuration's path.
    write_script(
        directory / "java",
        "#!/bin/sh\n"
        "set -f\n"
        "for argument do\n"
        "  shift\n"
        '  case "$argument" in\n'
        '  -D*) set -- "$@" "$argument" ;;\n'
        '  *) configuration="$argument" ;;\n'
        "  esac\n"
        "done\n"
        f'exec "{server}" run "$@" "$configuration"\n',
    )
    write_go_command(directory, f'"{server}" run $SERVER_JVMFLAGS')


def write_java_command(directory, classpath):
    """Writes the command that starts Java for go-zookeeper; kazoo starts `java` itself."""
    directory.mkdir()
    main_class = "org.apache.zookeeper.server.quorum.QuorumPeerMain"
    write_go_command(directory, f'java -cp "{classpath}" $SERVER_JVMFLAGS {main_class}')


def write_go_command(directory, command):
    """Writes the `zkServer.sh` of go-zookeeper's tests, which runs `command` with a configuration.

    A test kills a server, waits for the end of its output, and sends the next request. That request
    fails if the client has not yet noticed that its connection is closed. So the output stays open
    until no connection to the client port is in the state ESTABLISHED (01) or CLOSE_WAIT (08).
    The wait ends after 3 s, because `TestIntegration_ExpiringWatch` never closes one connection.
    """
    write_script(
        directory / "zkServer.sh",
        f"""#!/bin/bash
[ "$1" = start-foreground ] || {{ echo "$0: cannot $1" >&2; exit 2; }}
set -f
printf -v port %04X "$(sed -n 's/^clientPort=//p' "$2")"
copy_output() {{
  cat >&2
  SECONDS=0
  while ((SECONDS < 3)) && grep -qs ":$port 0[18] " /proc/net/tcp /proc/net/tcp6; do sleep 0.01; done
}}
exec {command} "$2" &> >(copy_output)
""",
    )


def python_with_kazoo(cache):
    """The Python of a virtual environment with exactly the pinned requirements."""
    requirements = HERE / "requirements.txt"
    home = cache / "python"
    marker = home / "requirements.txt"
    python = home / "bin" / "python"
    if not marker.exists() or marker.read_bytes() != requirements.read_bytes():
        shutil.rmtree(home, ignore_errors=True)
        subprocess.run([sys.executable, "-m", "venv", home], check=True)
        subprocess.run(
            [python, "-m", "pip", "install", "-q", "--disable-pip-version-check"]
            + ["--require-hashes", "--no-deps", "-r", requirements],
            check=True,
        )
        shutil.copy(requirements, marker)
    return python


def run_kazoo_file(python, file, port, timeout_factor, environment, scratch):
    """Runs one of kazoo's test files and returns {test: outcome}."""
    name = file.stem
    report = scratch / f"{name}.xml"
    log = scratch / f"{name}.log"
    environment = dict(environment, ZOOKEEPER_PORT_OFFSET=str(port))
    began = time.monotonic()
    run_group(
        [python, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-o", "junit_family=xunit1"]
        + [f"--timeout={TEST_TIMEOUT * timeout_factor}", f"--junitxml={report}", "--pyargs", f"kazoo.tests.{name}"],
        environment, log, FILE_TIMEOUT * timeout_factor,
    )
    results = {}
    if report.exists():
        for case in ElementTree.parse(report).iter("testcase"):
            # Some files inherit the tests of other files, so names include the file.
            test = ".".join([name, case.get("classname").rpartition(".")[2], case.get("name")])
            if case.find("failure") is not None or case.find("error") is not None:
                results[test] = "failed"
                print("".join(case.itertext())[-FAILURE_CHARACTERS_MAX:], flush=True)
            elif case.find("skipped") is not None:
                results.setdefault(test, "skipped")
            else:
                results.setdefault(test, "passed")
    else:
        results[f"{name}.the-whole-file"] = "failed"
        print(log.read_text(errors="replace")[-FAILURE_CHARACTERS_MAX:], flush=True)
    print(f"  kazoo {name}: {len(results)} tests, {time.monotonic() - began:.0f} s", flush=True)
    return results


def run_group(command, environment, log, timeout):
    """Runs tests in the log's directory, and ends the servers that they left running.

    Returns the exit code, or None after the timeout.
    """
    with log.open("w") as out:
        process = subprocess.Popen(
            command, env=environment, cwd=log.parent, stdout=out, stderr=subprocess.STDOUT,
            start_new_session=True,
        )
    deadline = time.monotonic() + timeout
    while process.poll() is None and time.monotonic() < deadline and not INTERRUPTED.wait(0.1):
        pass
    code = process.poll()
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
    if INTERRUPTED.is_set():
        sys.exit("interrupted")
    return code


def run_kazoo(arguments, environment, scratch):
    python = python_with_kazoo(arguments.cache)
    listing = subprocess.run(
        [python, "-c", "import kazoo.tests as t; print(t.__path__[0])"],
        check=True, capture_output=True, text=True,
    )
    files = sorted(pathlib.Path(listing.stdout.strip()).glob("test_*.py"))
    if arguments.only:
        files = [file for file in files if arguments.only in file.stem]
    slow = {name: at for at, name in enumerate(KAZOO_SLOW_FILES)}
    files.sort(key=lambda file: slow.get(file.stem, len(slow)))
    # The suite's harness chooses its tests by these variables.
    environment = dict(
        environment, ZOOKEEPER_VERSION="3.9.7", CI="true",
        ZOOKEEPER_CLASSPATH=arguments.java or "unused", ZOOKEEPER_CLUSTER_SIZE="3",
        PYTHONPATH=str(HERE), PYTEST_PLUGINS="kazoo_races",
    )
    results = {}
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        runs = [
            pool.submit(run_kazoo_file, python, file, port, arguments.timeout_factor, environment, scratch)
            for port, file in zip(itertools.count(arguments.ports, KAZOO_PORTS_PER_FILE), files)
        ]
        for run in runs:
            results.update(run.result())
    return results


def go_test_binary(cache):
    """Downloads go-zookeeper, verifies its checksum and compiles its test suite."""
    home = cache / "go"
    binary = home / "zk.test"
    if binary.exists():
        return binary
    home.mkdir(parents=True, exist_ok=True)
    (home / "go.mod").write_text("module suites\n\ngo 1.27\n")
    download = subprocess.run(
        ["go", "mod", "download", "-json", GO_MODULE], cwd=home, check=True, capture_output=True,
        text=True,
    )
    module = json.loads(download.stdout)
    if module["Sum"] != GO_SUM:
        sys.exit(f"{GO_MODULE} has checksum {module['Sum']} instead of {GO_SUM}")
    copy = home / "zk"
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(module["Dir"], copy)
    for path in [copy, *copy.rglob("*")]:
        path.chmod(path.stat().st_mode | 0o200)
    subprocess.run(["go", "test", "-c", "-o", binary, "."], cwd=copy, check=True)
    return binary


def run_go(arguments, environment, scratch):
    """Runs go-zookeeper's tests and returns {test: outcome}.

    Each test has its own process, since a panic ends the process.
    """
    binary = go_test_binary(arguments.cache)
    listing = subprocess.run([binary, "-test.list", "."], check=True, capture_output=True, text=True)
    tests = [name for name in listing.stdout.split() if name.startswith("Test")]
    if arguments.only:
        tests = [name for name in tests if arguments.only in name]
    # Without a version the suite skips tests that need a server newer than 3.4.
    environment = dict(environment, ZOOKEEPER_BIN_PATH=str(arguments.commands), ZK_VERSION="3.9.7")
    results = {}
    # Tests pick ports at random, which would sometimes collide in parallel.
    for test in tests:
        began = time.monotonic()
        log = scratch / f"{test}.log"
        command = [binary, "-test.v", "-test.run", f"^{test}$", f"-test.timeout={TEST_TIMEOUT}s"]
        code = run_group(command, environment, log, TEST_TIMEOUT + 10)
        text = log.read_text(errors="replace")
        if code == 0 and f"--- PASS: {test}" in text:
            results[test] = "passed"
        elif code == 0 and f"--- SKIP: {test}" in text:
            results[test] = "skipped"
        else:
            results[test] = "failed"
            print(text[-FAILURE_CHARACTERS_MAX:], flush=True)
        seconds = time.monotonic() - began
        if seconds > 5 or results[test] == "failed":
            print(f"  go {test}: {results[test]}, {seconds:.0f} s", flush=True)
    return results


def prepare_curator(arguments, scratch):
    """Builds the classes that precede Curator's jars. Returns a function that makes a command of Suite.java."""
    classes = scratch / "classes"
    classpath = f"{classes}:{arguments.curator_jars.resolve()}/*"
    sources = [HERE / "curator" / "Suite.java"]
    java = ["java", "-ea", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
    java += ["-cp", classpath, f"-Djava.io.tmpdir={scratch}", "-Dorg.slf4j.simpleLogger.showDateTime=true"]
    if arguments.unpatched:
        java.append("-Dsuite.unpatched=true")
    if arguments.server:
        sources.append(HERE / "curator" / "ZooKeeperServerEmbeddedAdapter.java")
        java.append(f"-Dsuite.server={arguments.server.resolve()}")

    def command(*words, options=()):
        return [*java, *options, "org.apache.curator.test.Suite", *words]

    subprocess.run(["javac", "-proc:none", "-cp", classpath, "-d", classes, *sources], check=True)
    subprocess.run(command("prepare", classes), check=True)
    return command


def run_curator_class(command, class_name, tests, ports, timeout, scratch):
    """Runs one of Curator's test classes and returns {test: outcome}."""
    name = class_name.rpartition(".")[2]
    report = scratch / f"{class_name}.txt"
    log = scratch / f"{class_name}.log"
    report.touch()
    began = time.monotonic()
    port = ports.get()
    try:
        options = [f"-Dsuite.firstPort={port}", f"-Dsuite.ports={CURATOR_PORTS_PER_JVM}"]
        # A test that hangs then fails alone, and the rest of its class still runs.
        options.append(f"-Djunit.jupiter.execution.timeout.default={timeout * 2 // 5}s")
        code = run_group(command("run", class_name, report, options=options), os.environ, log, timeout)
    finally:
        ports.put(port)
    results = dict(line.split() for line in report.read_text().splitlines())
    text = log.read_text(errors="replace")
    for failure in text.split("\nFAILED ")[1:]:
        print(f"{name}.{failure[:FAILURE_CHARACTERS_MAX]}", flush=True)
        # The causes follow a stack trace that is longer than that.
        for line in failure[FAILURE_CHARACTERS_MAX:].partition("\nSTARTED ")[0].splitlines():
            if line.startswith("Caused by: "):
                print(line, flush=True)
    if code != 0 or set(results) != set(tests):
        results["the-whole-class"] = "failed"
        print(text[-FAILURE_CHARACTERS_MAX:], flush=True)
    print(f"  curator {name}: {len(results)} tests, {time.monotonic() - began:.0f} s", flush=True)
    return {f"{name}.{test}": outcome for test, outcome in results.items()}


def run_curator(arguments, scratch):
    """Runs Curator's tests and returns {test: outcome}."""
    command = prepare_curator(arguments, scratch)
    classes = {}
    for jar in sorted(arguments.curator_jars.resolve().glob("curator-*-tests.jar")):
        for line in subprocess.check_output(command("list", jar), text=True).splitlines():
            name, *tests = line.split()
            if (arguments.only or "") in name:
                classes[name] = tests
    ports = queue.SimpleQueue()
    for jvm in range(CURATOR_JVMS):
        ports.put(CURATOR_FIRST_PORT + jvm * CURATOR_PORTS_PER_JVM)
    timeout = CLASS_TIMEOUT * arguments.timeout_factor
    results = {}
    with concurrent.futures.ThreadPoolExecutor(CURATOR_JVMS) as pool:
        runs = [
            pool.submit(run_curator_class, command, name, classes[name], ports, timeout, scratch)
            for name in sorted(classes, key=lambda name: -len(classes[name]))
        ]
        for done, run in enumerate(concurrent.futures.as_completed(runs), 1):
            results.update(run.result())
            # xtask reads the progress from this line.
            print(f"{done}/{len(runs)}", end="\r", file=sys.stderr, flush=True)
    return results


def check_results(suite, results, is_complete, java):
    """Prints a suite's results and returns whether only excluded tests failed."""
    excluded = exclusions(suite)
    failed = sorted(test for test, outcome in results.items() if outcome == "failed")
    passed = sorted(test for test, outcome in results.items() if outcome == "passed")
    skipped = sorted(test for test, outcome in results.items() if outcome == "skipped")
    counts = f"{suite}: {len(passed)} passed, {len(failed)} failed, {len(skipped)} skipped"
    if java:
        print(counts)
        for test in failed:
            print(f"  failed on Java: {test}")
        return True
    problems = []
    for test in failed:
        if test not in excluded:
            problems.append(f"{test} failed")
    for test in passed:
        if excluded.get(test) in MUST_FAIL:
            problems.append(f"{test} passed: remove it from {suite}-excluded.txt")
    if is_complete:
        for test in sorted(set(excluded) - set(results)):
            problems.append(f"{test} is in {suite}-excluded.txt but not in the suite")
        if not passed:
            problems.append("no test passed: the suite did not run")
        if suite == "curator" and len(passed + failed) != CURATOR_TESTS:
            problems.append(f"{len(passed + failed)} tests ran instead of {CURATOR_TESTS}")
    print(f"{counts}, of the failed {sum(test in excluded for test in failed)} excluded")
    for line in problems:
        print(f"  {suite}: {line}")
    return not problems


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("server", type=pathlib.Path, nargs="?", help="the zabra binary")
    parser.add_argument("--java", metavar="CLASSPATH", help="run against Java's server instead")
    parser.add_argument("--suite", choices=SUITES, action="append", help="run only this suite")
    parser.add_argument("--only", metavar="PART", help="run only files, Go tests and classes whose names contain this")
    parser.add_argument("--curator-jars", type=pathlib.Path, help="directory with the jars of curator/pom.xml")
    parser.add_argument("--unpatched", action="store_true", help="run Curator and Apache's client as users do")
    parser.add_argument("--jobs", type=int, default=4, help="number of kazoo's files that run in parallel (4)")
    parser.add_argument("--ports", type=int, default=20000, help="first port of kazoo's servers (20000)")
    parser.add_argument("--patience", dest="timeout_factor", type=int, default=1, help="factor of all timeouts (1)")
    parser.add_argument("--cache", type=pathlib.Path, default=HERE.parents[1] / "target" / "suites")
    parser.add_argument("--logs", type=pathlib.Path, help="directory that receives all output")
    arguments = parser.parse_args()
    if bool(arguments.java) == bool(arguments.server):
        parser.error("name either the server's binary or --java")
    if arguments.server and not os.access(arguments.server, os.X_OK):
        parser.error(f"{arguments.server} is no program; build it first")
    selected = arguments.suite or SUITES
    if "curator" in selected and not arguments.curator_jars:
        parser.error("Curator's suite needs --curator-jars")
    # The tests have their own process groups, which these signals do not reach.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: INTERRUPTED.set())

    arguments.cache = arguments.cache.resolve()
    arguments.cache.mkdir(parents=True, exist_ok=True)
    # The suites do not test disks, and their many ensembles start faster in memory.
    memory = pathlib.Path("/dev/shm")
    scratch = pathlib.Path(tempfile.mkdtemp(prefix="suites-", dir=memory if memory.is_dir() else None))
    began = time.monotonic()
    try:
        arguments.commands = scratch / "bin"
        if arguments.java:
            write_java_command(arguments.commands, arguments.java)
        else:
            write_commands(arguments.commands, arguments.server.resolve())
        environment = dict(
            os.environ, TMPDIR=str(scratch), PATH=f"{arguments.commands}:{os.environ['PATH']}"
        )
        suites = [s for s in (("kazoo", run_kazoo), ("go", run_go)) if s[0] in selected]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            runs = [(name, pool.submit(run, arguments, environment, scratch)) for name, run in suites]
            results = [(name, run.result()) for name, run in runs]
        # Curator runs alone, because its JVMs would delay the other suites' clients.
        if "curator" in selected:
            results.append(("curator", run_curator(arguments, scratch)))
        is_good = all([check_results(n, r, not arguments.only, arguments.java) for n, r in results])
        passed = sum(o == "passed" for _, r in results for o in r.values())
        failed = sum(o == "failed" for _, r in results for o in r.values())
        print(f"{passed} passed, {failed} failed, in {time.monotonic() - began:.0f} s")
        if arguments.logs:
            arguments.logs.mkdir(parents=True, exist_ok=True)
            for path in [*scratch.glob("*.log"), *scratch.glob("*.xml")]:
                shutil.copy(path, arguments.logs)
            (arguments.logs / "results.json").write_text(json.dumps(dict(results), indent=1))
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
    sys.exit(0 if is_good else 1)


if __name__ == "__main__":
    main()
