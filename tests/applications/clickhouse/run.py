"""Runs ClickHouse's engine against an ensemble, and checks its results and its opcodes."""

import argparse
import contextlib
import faulthandler
import itertools
import os
import select
import sys
import time
from pathlib import Path

from kazoo.client import KazooClient

from harness import load_engine
from proxy import MULTI_READ, Proxy, has_mode

FAIL_OVERS = 3
PATIENCE_SECONDS = 60
# The opcodes that need a flag. Each case returns those that ClickHouse must have sent.
EXTENSIONS = {15, 17, 18, 19, MULTI_READ, 106, *range(500, 509)}


def check(what, found, expected):
    assert found == expected, f"{what}: found {found}, expected {expected}"


def wait_until(what, holds):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


class ClickHouse:
    def __init__(self, options):
        self.options = options
        self.proxy = Proxy(options.members, options.mode)
        with self.kazoo(root="") as client:
            client.ensure_path(options.root)
        root = f"<root>{options.root}</root>" if options.root else ""
        identity = f"<identity>{options.identity}</identity>" if options.identity else ""
        config = options.dir / "clickhouse.xml"
        config.write_text(f"""<clickhouse>
            <zookeeper>
                <node><host>127.0.0.1</host><port>{self.proxy.port}</port></node>
                <session_timeout_ms>6000</session_timeout_ms>{root}{identity}
            </zookeeper>
            <keeper_map_path_prefix>/maps</keeper_map_path_prefix>
            <allow_experimental_transactions>1</allow_experimental_transactions>
        </clickhouse>""")
        self.connection = load_engine().connect(f"{options.dir}/clickhouse?config-file={config}")

    @contextlib.contextmanager
    def kazoo(self, root=None):
        """A client with ClickHouse's chroot and identity that bypasses the proxy."""
        logins = [("digest", self.options.identity)] if self.options.identity else []
        root = self.options.root if root is None else root
        client = KazooClient(self.options.members + root, auth_data=logins)
        client.start(PATIENCE_SECONDS)
        yield client
        client.stop()

    def run(self, statement):
        """Returns the values of the result, which must be numbers."""
        return [int(value) for value in str(self.connection.query(statement, "TSV")).split()]

    def check_refusal(self, statement, reason):
        try:
            self.run(statement)
        except RuntimeError as error:
            assert reason in str(error), error
        else:
            raise AssertionError(f"{statement} succeeded")


class KeeperMap:
    def __init__(self, clickhouse):
        self.run, self.check_refusal = clickhouse.run, clickhouse.check_refusal
        self.rows = {}
        self.run("CREATE TABLE map (key UInt64, value UInt64) ENGINE KeeperMap('/map') PRIMARY KEY key")

    def write(self, step):
        # Half of the keys exist. ClickHouse itself repeats an insert after a lost session.
        self.run(f"INSERT INTO map SELECT number, {step} FROM numbers({step * 5}, 10)")
        self.rows.update((step * 5 + offset, step) for offset in range(10))

    def verify(self):
        self.check_refusal("INSERT INTO map SELECT number, 0 FROM numbers(20000)", "max_request_size = 1048575")
        self.run("DELETE FROM map WHERE key = 1")
        del self.rows[1]
        check("a present and a missing key", self.run("SELECT key FROM map WHERE key IN (1, 2)"), [2])
        expected = [value for row in sorted(self.rows.items()) for value in row]
        check("KeeperMap", self.run("SELECT key, value FROM map ORDER BY key"), expected)
        self.run("DROP TABLE map SYNC")
        print(f"KeeperMap: {len(self.rows)} rows")


class S3Queue:
    def __init__(self, clickhouse, mode):
        self.run, self.mode, self.options = clickhouse.run, mode, clickhouse.options
        self.kazoo = clickhouse.kazoo
        self.files = []
        (self.options.bucket / mode).mkdir()
        names = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
        key, secret = ((self.options.credentials / name).read_text() for name in names)
        self.run(f"""CREATE TABLE {mode} (step UInt64)
            ENGINE S3Queue('{self.options.endpoint}/bucket/{mode}/*', '{key}', '{secret}', 'CSV')
            SETTINGS mode = '{mode}', keeper_path = '/queues/{mode}', processing_threads_num = 1,
                commit_on_select = 1""")
        self.run(f"CREATE TABLE {mode}_rows (step UInt64) ENGINE Memory")

    def write(self, step):
        # The queue must not see a partial file.
        partial = self.options.bucket.parent / "partial"
        partial.write_text(f"{step}\n")
        partial.rename(self.options.bucket / self.mode / f"{step:06}.csv")
        self.files.append(step)
        self.consume()

    def consume(self):
        """A view would do this in the background, but in chdb 26.12 a queue does not find its views."""
        self.run(f"""INSERT INTO {self.mode}_rows SELECT step FROM {self.mode}
            SETTINGS stream_like_engine_allow_direct_select = 1""")

    def rows(self):
        return self.run(f"SELECT step FROM {self.mode}_rows ORDER BY step")

    def drain(self):
        wait_until(f"the {self.mode} queue's files", lambda: self.consume() or set(self.rows()) >= set(self.files))
        with self.kazoo() as client:
            claims = f"/queues/{self.mode}/processing"
            wait_until(f"the {self.mode} queue's commit", lambda: not client.get_children(claims))

    def verify(self):
        self.drain()
        self.run(f"DROP TABLE {self.mode} SYNC")
        check(f"the {self.mode} queue", self.rows(), self.files)
        print(f"S3Queue, {self.mode}: {len(self.files)} files")


class Transactions:
    def __init__(self, clickhouse):
        self.run, self.kazoo = clickhouse.run, clickhouse.kazoo
        self.committed = []
        self.may_fail = False
        self.run("CREATE TABLE ledger (step Int64) ENGINE MergeTree ORDER BY step")

    def write(self, step):
        """Returns whether the commit succeeded. After a lost reply, COMMIT waits until it knows that."""
        try:
            for value, end in (-1, "ROLLBACK"), (step, "COMMIT"):
                self.run("BEGIN TRANSACTION")
                self.run(f"INSERT INTO ledger SELECT {value}")
                self.run(end)
        except RuntimeError as error:
            if not self.may_fail:
                raise
            print(f"a transaction failed: {error}")
            self.run("ROLLBACK")
            return False
        self.committed.append(step)
        return True

    def verify(self):
        self.run("BEGIN TRANSACTION")
        check("committed rows", self.run("SELECT step FROM ledger ORDER BY step"), self.committed)
        self.run("COMMIT")
        self.trim_log()
        print(f"transactions: {len(self.committed)} commits")

    def trim_log(self):
        """Makes ClickHouse delete old commits, in a multi that checks the czxid of its lock by 504."""
        log, replicas = "/clickhouse/txn/log", "/clickhouse/txn/replicas"
        with self.kazoo() as client:
            entries = client.get_children(log)
            # A ClickHouse server advances this pointer by itself, but the embedded engine does not.
            (pointer,) = (name for name in client.get_children(replicas) if name.endswith("_tail_ptr"))
            client.set(f"{replicas}/{pointer}", max(entries).encode())
            wait_until("a shorter transaction log", lambda: set(entries) - set(client.get_children(log)))


def create_and_drop_replicated_table(clickhouse):
    clickhouse.run("CREATE TABLE copy (key UInt64) ENGINE ReplicatedMergeTree('/tables/copy', 'a') ORDER BY key")
    with clickhouse.kazoo() as client:
        check("replicas", client.get_children("/tables/copy/replicas"), ["a"])
        schemes = [entry.id.scheme for entry in client.get_acls("/tables")[0]]
        check("an ancestor's access list", schemes, ["digest" if clickhouse.options.identity else "world"])
        clickhouse.run("DROP TABLE copy SYNC")
        client.sync("/tables")
        check("tables", client.get_children("/tables"), [])


def run_with_fail_overs(clickhouse):
    create_and_drop_replicated_table(clickhouse)
    queues = [S3Queue(clickhouse, mode) for mode in ("ordered", "unordered")]
    keeper_map, transactions = KeeperMap(clickhouse), Transactions(clickhouse)
    everything = [*queues, keeper_map, transactions]
    steps = itertools.count()

    def write(workloads, count):
        for step in itertools.islice(steps, count):
            for workload in workloads:
                workload.write(step)

    write(everything, 5)
    for _ in range(FAIL_OVERS):
        # ClickHouse never resumes a session. If it loses one, S3Queue can skip a file in progress.
        loses_session = has_mode(clickhouse.proxy.member, "leader")
        if loses_session:
            for queue in queues:
                queue.drain()
        transactions.may_fail = loses_session
        connections = clickhouse.proxy.connections
        print("kill the leader")
        while not select.select([sys.stdin], [], [], 0)[0]:
            write([keeper_map, transactions] if loses_session else everything, 1)
        input()
        wait_until("a commit", lambda: transactions.write(next(steps)))
        transactions.may_fail = False
        write(everything, 5)
        assert loses_session or clickhouse.proxy.connections == connections, "ClickHouse has reconnected"
    for workload in everything:
        workload.verify()
    return {MULTI_READ, 502, 504, 506}


def run_mixed(clickhouse):
    create_and_drop_replicated_table(clickhouse)
    keeper_map = KeeperMap(clickhouse)
    for step in range(20):
        keeper_map.write(step)
    keeper_map.verify()
    clickhouse.check_refusal("BEGIN TRANSACTION", "CHECK_STAT")
    return {MULTI_READ}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("members")
    parser.add_argument("mode", choices=["leader", "follower"])
    parser.add_argument("dir", type=Path)
    parser.add_argument("--root", default="")
    parser.add_argument("--identity")
    cases = parser.add_subparsers(required=True)
    cases.add_parser("mixed").set_defaults(case=run_mixed)
    fail_overs = cases.add_parser("fail-overs")
    fail_overs.set_defaults(case=run_with_fail_overs)
    fail_overs.add_argument("endpoint")
    fail_overs.add_argument("credentials", type=Path)
    fail_overs.add_argument("bucket", type=Path)
    options = parser.parse_args()

    # ClickHouse repeats some requests without a limit.
    faulthandler.dump_traceback_later(5 * PATIENCE_SECONDS, exit=True)
    # Otherwise the S3 client asks a cloud's metadata service for its region.
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    clickhouse = ClickHouse(options)
    expected = options.case(clickhouse)
    check("extensions", clickhouse.proxy.report() & EXTENSIONS, expected)
    clickhouse.connection.close()


main()
