#!/usr/bin/env python3
"""Tests two ensembles in Docker Compose: that of deploy/compose/compose.yaml, and that of a tutorial for ZooKeeper 3.4
with this project's image and otherwise unchanged files. Also starts containers that were written for other
images, and compares the images of deploy/Dockerfile with the given ones.

    run.py IMAGES.tar SHELL-IMAGE.tar SERVER-IMAGE COMMAND...

The commands are those of docs/start/compose.md. The Docker engine needs root and runs in its own namespaces, so it does
not change containers, networks or ports of the machine, and ends with this program.
"""

import contextlib
import datetime
import hashlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time

from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.retry import KazooRetry

PROJECT = pathlib.Path(__file__).resolve().parents[2]
PORTS = [2181, 2182, 2183]
# Set in the process that runs in the new namespaces.
INSIDE = "COMPOSE_TEST_INSIDE"
# Docker adds it to the images that it builds. A container gets the same PATH from an image without one.
DEFAULT_PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def run(*command, **options):
    """Runs a command and returns its output."""
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)
    if result.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))} ended with {result.returncode}:\n{result.stdout}")
    return result.stdout.strip()


def wait_until(what, holds, seconds=60):
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out after {seconds} s: {what}")
        time.sleep(0.1)


@contextlib.contextmanager
def engine(scratch, images):
    """Runs a Docker engine that has the images."""
    # Without the machine's containerd in /run, dockerd starts its own.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    os.environ["DOCKER_HOST"] = f"unix://{scratch}/docker.sock"
    with open(scratch / "dockerd.log", "w") as log:
        daemon = subprocess.Popen(
            ["dockerd", "--host", os.environ["DOCKER_HOST"], "--data-root", scratch / "data",
             "--exec-root", scratch / "exec", "--pidfile", scratch / "pid"], stdout=log, stderr=log)
    try:
        answers = lambda: subprocess.run(["docker", "info"], capture_output=True).returncode == 0
        wait_until("the Docker engine answers", answers)
        for archive in images:
            run("docker", "load", "--input", archive)
        yield
    except Exception:
        print((scratch / "dockerd.log").read_text()[-3000:], file=sys.stderr)
        raise
    finally:
        daemon.terminate()
        daemon.wait(timeout=60)


class Ensemble:
    """The containers of one Compose file."""

    def __init__(self, file):
        self.file = pathlib.Path(file)

    def compose(self, *arguments):
        return run("docker-compose", "--file", self.file.name, *arguments, cwd=self.file.parent)

    def containers(self):
        # Compose 2 also prints warnings.
        return re.findall(r"^[0-9a-f]{64}$", self.compose("ps", "--quiet"), re.MULTILINE)

    def wait_until_healthy(self, count):
        def healthy():
            state = "{{if .State.Health}}{{.State.Health.Status}}{{end}}"
            states = run("docker", "inspect", "--format", state, *self.containers()).split()
            return states.count("healthy") == count
        wait_until(f"{count} members are healthy", healthy)

    @contextlib.contextmanager
    def running(self):
        try:
            self.compose("up", "--detach")
            yield
        except Exception:
            print(self.compose("logs", "--no-color", "--tail=30"), file=sys.stderr)
            raise
        self.compose("down", "--volumes")


def client(ports):
    hosts = ",".join(f"127.0.0.1:{port}" for port in ports)
    retry = KazooRetry(max_tries=-1, max_delay=0.5, deadline=60)
    zookeeper = KazooClient(hosts, timeout=10, connection_retry=retry.copy(), command_retry=retry.copy())
    zookeeper.start(timeout=60)
    return zookeeper


def write_during_crash(ensemble):
    """Writes through one member, reads through another, then kills a member's process and writes again."""
    one, other = client(PORTS[:1]), client(PORTS[2:])
    one.retry(one.ensure_path, "/greeting")
    one.retry(one.set, "/greeting", b"hello")
    other.sync("/greeting")
    assert other.get("/greeting")[0] == b"hello"
    victim = ensemble.containers()[2]
    pid = int(run("docker", "inspect", "--format", "{{.State.Pid}}", victim))
    os.kill(pid, signal.SIGKILL)
    for number in range(20):
        one.retry(one.ensure_path, f"/greeting/{number}")
    return one, other


def undo_without_options(ensemble):
    """The tools in each container are the superuser of all members."""
    def tool(member, *arguments):
        return ensemble.compose("exec", "-T", member, "zabra", *arguments)

    tool("zk1", "shell", "create", "/undone", "kept")
    before = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
    tool("zk2", "shell", "delete", "/undone")
    history = tool("zk3", "history", "/undone")
    assert "super" in history and "refuses" not in history, history
    tool("zk3", "restore", "/undone", "--at", before, "--yes")
    assert "kept" in tool("zk3", "shell", "get", "/undone")
    volume = run("docker", "volume", "inspect", "--format", "{{.Mountpoint}}", "zabra_superuser")
    passwords = [(file.stat().st_uid, file.stat().st_mode & 0o777) for file in pathlib.Path(volume).iterdir()]
    assert passwords == [(10001, 0o600)] * 2, "the superuser's and the members'"


def add_fourth_member(text):
    """Applies the three edits of docs/start/compose.md to the Compose file."""
    third = "server.3=zk3:2888:3888\n"
    assert third in text
    text = text.replace(third, f"{third}    server.4=zk4:2888:3888\n")
    service = """  zk4:
    <<: *member
    environment: {<<: *environment, ZOO_MY_ID: 4}
    ports: ["127.0.0.1:2184:2181"]
    volumes: ["zk4:/data", "superuser:/superuser"]
"""
    return text.replace("\nnetworks:\n", f"{service}\nnetworks:\n") + "  zk4:\n"


def test_project_file(scratch, commands):
    """deploy/compose/compose.yaml: a crashed member restarts, and docs/start/compose.md does what it says."""
    # The name of the directory is that of the project. So this copy has the same containers as the original.
    file = scratch / "compose" / "compose.yaml"
    shutil.copytree(PROJECT / "deploy/compose", file.parent)
    original = file.read_text()
    ensemble = Ensemble(file)
    with ensemble.running():
        ensemble.wait_until_healthy(3)
        undo_without_options(ensemble)
        one, other = write_during_crash(ensemble)
        ensemble.wait_until_healthy(3)
        other.sync("/greeting")
        assert len(other.get_children("/greeting")) == 20
        file.write_text(add_fourth_member(original))
        ensemble.compose("up", "--detach")
        ensemble.wait_until_healthy(4)
        fourth = client([2184])
        fourth.sync("/greeting")
        assert len(fourth.get_children("/greeting")) == 20
        for zookeeper in (one, other, fourth):
            zookeeper.stop()
        file.write_text(original)
        ensemble.compose("up", "--detach", "--remove-orphans")
        for command in commands:
            ensemble.wait_until_healthy(3)
            # `docker-compose exec` needs the terminal of `script`.
            command = "set -e\n" + command.replace("docker compose", "docker-compose")
            run("script", "--quiet", "--return", "--command", command, "/dev/null", cwd=PROJECT)


def test_tutorial_files(scratch, image):
    """The tutorial's Compose file, zoo.cfg, myid files and mounted directories, which belong to root."""
    file = scratch / "tutorial" / "docker-compose-zk.yml"
    shutil.copytree(PROJECT / "tests/compose/tutorial", file.parent)
    text = file.read_text().replace("image: leesper/zookeeper", f"image: {image}")
    # Other Compose files mount myid read-only, so the server can't change its owner.
    (file.parent / "myid").write_text("2\n")
    file.write_text(text.replace("- ./zookeeper/zk2:", "- ./myid:/opt/data/myid:ro\n      - ./zookeeper/zk2:"))
    run("docker", "network", "create", "zoo-net")
    ensemble = Ensemble(file)
    with ensemble.running():
        for zookeeper in write_during_crash(ensemble):
            zookeeper.stop()
        data = file.parent / "zookeeper/zk1"
        assert (data / "version-2").is_dir(), "the data is not in the mounted directory"
        assert list(data.glob("log/version-2/log.*")), "the log is not in the mounted directory"


@contextlib.contextmanager
def container(image, variables, *options, command=()):
    """Runs one server on the first port. Its anonymous volumes end with it."""
    settings = [f"--env={variable}" for variable in variables]
    name = run("docker", "run", "--detach", f"--publish=127.0.0.1:{PORTS[0]}:2181", *settings, *options, image, *command)
    try:
        yield name
    except Exception:
        print(run("docker", "logs", "--tail=30", name), file=sys.stderr)
        raise
    finally:
        run("docker", "rm", "--force", "--volumes", name)


@contextlib.contextmanager
def session():
    zookeeper = client(PORTS[:1])
    try:
        yield zookeeper
    finally:
        zookeeper.stop()


def test_other_images(scratch, image):
    """The variables and volumes of Bitnami's and Confluent's images work, or stop the start."""
    confluent = ["ZOOKEEPER_CLIENT_PORT=2181", "ZOOKEEPER_SERVER_ID=1"]
    for name, variables, volumes, owner in [
        ("official", ["ZOO_MY_ID=0", "ZOO_SERVERS=server.0=localhost:2888:3888;2181"], ["/data", "/datalog"], 10001),
        ("bitnami", ["ALLOW_ANONYMOUS_LOGIN=yes"], ["/bitnami"], 1001),
        ("confluent", confluent, ["/var/lib/zookeeper/data", "/var/lib/zookeeper/log"], 1000),
    ]:
        mounts = [f"--volume={scratch / name}{volume}:{volume}" for volume in volumes]
        with container(image, variables, *mounts), session() as zookeeper:
            zookeeper.create("/kept", name.encode())
        with container(image, variables, *mounts), session() as zookeeper:
            assert zookeeper.get("/kept")[0] == name.encode(), name
        logs = list((scratch / f"{name}{volumes[-1]}").glob("**/version-2/log.*"))
        assert logs and all(log.stat().st_uid == owner for log in logs), (name, logs)

    logins = ["ZOO_ENABLE_AUTH=yes", "ZOO_SERVER_USERS=solr,kafka", "ZOO_SERVER_PASSWORDS=one,two"]
    with container(image, logins) as name, session() as anonymous:
        with contextlib.suppress(NoAuthError):
            anonymous.create("/open")
            raise AssertionError("a client without a login can write")
        run("docker", "exec", "--env=ZOOKEEPER_PASSWORD=two", name, "/zabra", "shell", "--user=kafka", "create", "/mine")

    mixed = subprocess.run(["docker", "run", "--rm", "--env=ZOO_MY_ID=1", "--env=ZOO_ENABLE_AUTH=yes", image],
                           capture_output=True, text=True, timeout=60)
    assert mixed.returncode == 2 and "ZOO_MY_ID" in mixed.stderr and "ZOO_ENABLE_AUTH" in mixed.stderr, mixed


def test_shell_image(scratch, image):
    """What health checks and third parties' charts run in the official image."""
    checks = [
        "zkServer.sh status | grep 'Mode: standalone'",
        "nc -vz localhost 2181 && ! nc -z localhost 2182",
        "echo ruok | nc -w 2 localhost 2181 | grep imok",
        "exec 3<>/dev/tcp/localhost/2181 && echo ruok >&3 && grep imok <&3",
        """wget -qO- http://localhost:8080/commands/ruok | grep '"error" : null'""",
        "zkCli.sh -server localhost:2181 ls / | grep zookeeper",
    ]
    # Charts take the id from the pod's name, and then run the entry point as a user of their choice.
    start = "[[ $HOSTNAME =~ -([0-9]+)$ ]] && export ZOO_MY_ID=${BASH_REMATCH[1]} && " \
            "exec /docker-entrypoint.sh zkServer.sh start-foreground"
    volume = scratch / "chart"
    volume.mkdir()
    os.chown(volume, 1000, 1000)
    as_chart = ["--hostname=zk-0", "--user=1000:1000", f"--volume={volume}:/data", "--entrypoint=bash"]
    for options, command in [([], []), (as_chart, ["-c", start])]:
        with container(image, ["ZOO_4LW_COMMANDS_WHITELIST=ruok"], *options, command=command) as name, session():
            for check in checks:
                run("docker", "exec", name, "bash", "-c", check)
    stopped = subprocess.run(["docker", "run", "--rm", image, "zkServer.sh", "status"], capture_output=True, text=True)
    assert stopped.returncode == 1 and "probably not running" in stopped.stdout, stopped


def read_image(scratch, image):
    """Returns an image's settings and file properties by their names, and the contents of its files."""
    config = json.loads(run("docker", "image", "inspect", "--format", "{{json .Config}}", image))
    config["Env"] = [variable for variable in config.get("Env") or [] if variable != DEFAULT_PATH]
    # The builder's own notes, which have no effect on Linux.
    properties = {key: value for key, value in config.items() if value and key not in ("Image", "ArgsEscaped")}
    container = run("docker", "create", image)
    run("docker", "export", "--output", scratch / "files.tar", container)
    run("docker", "rm", "--volumes", container)
    with tarfile.open(scratch / "files.tar") as files:
        contents = {file.name: files.extractfile(file).read() for file in files if file.isfile()}
        for file in files:
            digest = hashlib.sha256(contents.get(file.name, b"")).hexdigest()[:12]
            properties[f"/{file.name}"] = f"owner {file.uid}:{file.gid}, mode {file.mode:o}, content {digest}"
            properties[f"/{file.name}"] += f", link to {file.linkname}" if file.issym() else ""
    return properties, contents


def test_dockerfile(scratch, server_image):
    """deploy/Dockerfile gives the images of `cargo xtask image`. Two stages need Docker Hub, and are replaced."""
    context = scratch / "context"

    def add(path, content, mode):
        (context / path).parent.mkdir(parents=True, exist_ok=True)
        (context / path).write_bytes(content)
        (context / path).chmod(mode)

    # The later stages run `install`.
    install = shutil.which("install")
    for path in [install, *re.findall(r"/\S+", run("ldd", install))]:
        add(path[1:], pathlib.Path(path).read_bytes(), 0o755)
    expected = {}
    for stage, image in [("server", server_image), ("operator", "-operator:".join(server_image.rsplit(":", 1)))]:
        expected[stage], contents = read_image(scratch, image)
        program = {"server": "zabra", "operator": "zabra-operator"}[stage]
        add(f"src/target/release/{program}", contents[program], 0o755)
        for name in ["LICENSES", f"{program}.cdx.json"]:
            add(f"src/target/licenses/{program}/{name}", contents[name], 0o644)
    expected["shell"], contents = read_image(scratch, f"{server_image}-shell")
    for program, package, path in [("bash", "bash-static", "bash-static"), ("busybox", "busybox-static", "busybox")]:
        add(f"packages/bin/{path}", contents[f"bin/{program}"], 0o755)
        add(f"packages/usr/share/doc/{package}/copyright", contents[f"LICENSES.{program}"], 0o644)
    shutil.copytree(PROJECT / "deploy/shell", context / "src/deploy/shell")
    _, build, packages, *later = re.split(r"^(?=FROM )", (PROJECT / "deploy/Dockerfile").read_text(), flags=re.MULTILINE)
    assert " AS build\n" in build and " AS shell-packages\n" in packages, "the first stages have changed"
    replaced = "FROM scratch AS build\nCOPY . /\nFROM build AS shell-packages\n"
    (context / "Dockerfile").write_text("".join([replaced, *later]))
    differences = []
    for stage, wanted in expected.items():
        run("docker", "build", "--network", "none", "--target", stage, "--tag", stage, context)
        built, _ = read_image(scratch, stage)
        differences += [f"{stage}: {key} is {built.get(key)} from the Dockerfile, but {wanted.get(key)} from xtask"
                        for key in sorted(built | wanted) if built.get(key) != wanted.get(key)]
    assert not differences, "\n".join(differences)


def main():
    images, shell_image, image, *commands = sys.argv[1:]
    archives = [os.path.abspath(images), os.path.abspath(shell_image)]
    if INSIDE not in os.environ:
        namespaces = ["--net", "--mount", "--pid", "--ipc", "--fork", "--kill-child", "--mount-proc"]
        command = ["unshare", *namespaces, sys.executable, __file__, *archives, image, *commands]
        sys.exit(subprocess.run(command, env={**os.environ, INSIDE: "1"}).returncode)
    scratch = pathlib.Path(tempfile.mkdtemp(prefix="compose-"))
    try:
        with engine(scratch, archives):
            for name, test in [("deploy/compose/compose.yaml", lambda: test_project_file(scratch, commands)),
                               ("the tutorial's files", lambda: test_tutorial_files(scratch, image)),
                               ("other images' variables", lambda: test_other_images(scratch, image)),
                               ("the image with a shell", lambda: test_shell_image(scratch, f"{image}-shell")),
                               ("deploy/Dockerfile", lambda: test_dockerfile(scratch, image))]:
                began = time.monotonic()
                test()
                print(f"{name}: passed in {time.monotonic() - began:.1f} s", flush=True)
    finally:
        shutil.rmtree(scratch, ignore_errors=True)


if __name__ == "__main__":
    main()
