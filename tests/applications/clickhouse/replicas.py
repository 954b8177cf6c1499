"""Runs two ClickHouse servers with a replicated table: work, faults, an accident and its undo."""

import contextlib
import os
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

from harness import request, run_tool, wait_for

TABLE = "/clickhouse/tables/orders"
USERS = """<yandex><profiles><default/></profiles><quotas><default/></quotas><users><default>
    <password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota>
</default></users></yandex>"""


class Replica:
    def __init__(self, home, port, peer_port, native_port, zookeeper):
        self.url = f"http://127.0.0.1:{port}/"
        home.mkdir()
        (home / "users.xml").write_text(USERS)
        (home / "config.xml").write_text(f"""<yandex>
            <logger><level>warning</level><log>{home}/log</log></logger>
            <listen_host>127.0.0.1</listen_host><http_port>{port}</http_port><tcp_port>{native_port}</tcp_port>
            <interserver_http_host>127.0.0.1</interserver_http_host>
            <interserver_http_port>{peer_port}</interserver_http_port>
            <path>{home}/</path><users_config>users.xml</users_config>
            <mark_cache_size>5368709120</mark_cache_size><timezone>UTC</timezone>
            {zookeeper}
        </yandex>""")
        # The server ends with this script, even if that is killed.
        server = ["setpriv", "--pdeathsig=KILL", "/usr/sbin/clickhouse-server"]
        self.process = subprocess.Popen([*server, f"--config-file={home}/config.xml"], stdout=2)

    def run(self, statement):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(self.url, statement.encode(), timeout=60) as response:
                return response.read().decode().strip()
        except urllib.error.HTTPError as error:
            raise RuntimeError(error.read().decode()) from error

    def close(self):
        self.process.kill()
        self.process.wait()


def insert(replicas, key):
    """Inserts at one replica, and reads at all. ClickHouse drops an insert that is repeated."""
    writer = replicas[key % len(replicas)]
    wait_for("an insert", lambda: writer.run(f"INSERT INTO orders VALUES ({key})"), "")
    expected = "\n".join(map(str, range(key + 1)))
    for replica in replicas:
        wait_for("the rows", lambda replica=replica: replica.run("SELECT key FROM orders ORDER BY key"), expected)


def work(replicas, shell):
    for number, replica in enumerate(replicas):
        wait_for("the start", lambda replica=replica: replica.run("SELECT 1"), "1")
        replica.run(f"CREATE TABLE orders (key UInt64) ENGINE ReplicatedMergeTree('{TABLE}', 'r{number}') ORDER BY key")
    insert(replicas, 0)
    request("kill the leader")
    insert(replicas, 1)
    request("restart each member")
    insert(replicas, 2)

    # A person's edit precedes a deletion with the application's login, and must not be the first advice.
    run_tool(f"zabra shell set {TABLE}/replicas/r0/flags checked")
    subprocess.run([*shell, "deleteall", TABLE], stdout=2, check=True)
    with contextlib.suppress(RuntimeError):
        replicas[0].run("INSERT INTO orders VALUES (99)")
        raise AssertionError("the table works without its znodes")
    # The replicas' ephemeral znodes do not come back.
    run_tool(f"undo {TABLE}", exit_code=3)
    for replica in replicas:
        replica.run("SYSTEM RESTART REPLICA orders")
    insert(replicas, 3)
    insert(replicas, 4)


def main(members, password, directory, *ports):
    addresses = (member.split(":") for member in members.split(","))
    nodes = "".join(f"<node><host>{host}</host><port>{port}</port></node>" for host, port in addresses)
    zookeeper = f"<zookeeper>{nodes}<identity>clickhouse:{Path(password).read_text()}</identity></zookeeper>"
    with contextlib.ExitStack() as stack:
        replicas = []
        for number in range(2):
            replica = Replica(Path(directory, f"replica-{number}"), *ports[3 * number :][:3], zookeeper)
            replicas.append(stack.enter_context(contextlib.closing(replica)))
        login = ["--user=clickhouse", "--digest", f"--password-file={password}"]
        work(replicas, [os.environ["ZABRA_SERVER"], "shell", f"--server={members}", *login])


main(*sys.argv[1:])
