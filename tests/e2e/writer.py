"""Writes to an ensemble and records every response, then verifies the writes on every member.

    writer.py write --hosts HOSTS --root /PATH --journal FILE [--rate N] [--authorities FILE]
    writer.py verify --journal FILE --member NAME=HOST:PORT ... [--tail N]

`write` runs until SIGTERM. It appends each event to the journal as a line of JSON. An acknowledged
write is recorded with its zxid. A write whose connection was lost is recorded as unknown. It is not
repeated, because a repetition could hide a lost write.

`verify` reads the journal and each member's data, after a sync. It may run while the writer does.
No acknowledged write was lost if
- each created node exists with the czxid and the data of its acknowledgement, and no deleted node does;
- each acknowledged set of a key has its own version, and later ones have higher zxids: after a lost
  set, the next one would get the same version;
- each key has at least its last acknowledged version, and that version has its data and mzxid.

Needs kazoo 2.11, whose automatic retries only concern the connection.
"""

import argparse
import json
import logging
import signal
import sys
import threading
import time

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import (
    ConnectionClosedError,
    ConnectionLoss,
    KazooException,
    NoNodeError,
    OperationTimeoutError,
    SessionExpiredError,
)

# After these errors, the server may have carried out the request.
UNKNOWN_OUTCOME = (ConnectionLoss, ConnectionClosedError, OperationTimeoutError, SessionExpiredError)
KEYS = 16
# A node may be deleted after this many newer operations.
DELETE_AFTER = 96
# One of this many operations is a create, one a sequential create and one a delete. The others set keys.
CYCLE = 12
# How many requests wait for a response at the same time.
WINDOW = 8
# Session timeouts in seconds.
WRITER_TIMEOUT = 6
EPHEMERAL_TIMEOUT = 30
VERIFY_TIMEOUT = 15
CONCURRENT_READS = 400
ERRORS_SHOWN = 25
LOG_LINES_SHOWN = 30


def client(hosts, session_timeout, authorities=None, logger=None):
    # Reconnects at least every half second, so that gaps between writes are the ensemble's.
    retry = {"max_tries": -1, "delay": 0.1, "backoff": 1.5, "max_delay": 0.5, "max_jitter": 0.1}
    return KazooClient(
        hosts, timeout=session_timeout, connection_retry=retry, use_ssl=bool(authorities), ca=authorities, logger=logger
    )


def payload(sequence, path):
    return f"{sequence}:{path}:".ljust(100, "x").encode()


class Journal:
    def __init__(self, path):
        self.file = open(path, "a", encoding="utf-8")
        self.lock = threading.Lock()

    def record(self, event, **details):
        line = json.dumps({"e": event, "t": time.monotonic(), **details}) + "\n"
        with self.lock:
            self.file.write(line)
            self.file.flush()


class EphemeralLog(logging.Handler):
    """Records what kazoo says about its connections. After an expiry, that tells a silent address from a wrong reply."""

    def __init__(self, journal):
        super().__init__()
        self.journal = journal
        self.setFormatter(logging.Formatter("%(asctime)s %(message)s"))

    def emit(self, record):
        self.journal.record("ephemeral-log", line=self.format(record))


class Writer:
    def __init__(self, arguments):
        self.hosts, self.rate, self.authorities = arguments.hosts, arguments.rate, arguments.authorities
        self.root = arguments.root.rstrip("/")
        self.journal = Journal(arguments.journal)
        self.connected = threading.Event()
        # Set by a signal handler, so it must not be an Event: its lock may be held by the interrupted thread.
        self.stopping = False
        self.window = threading.Semaphore(WINDOW)
        self.lock = threading.Lock()
        self.deletable = []

    def run(self):
        self.zk = client(self.hosts, WRITER_TIMEOUT, self.authorities)
        self.zk.add_listener(self.on_state)
        self.zk.start(timeout=60)
        for name in ["", "/c", "/s", *(f"/k{key:02}" for key in range(KEYS))]:
            self.zk.ensure_path(self.root + name)
        self.journal.record("start", root=self.root)
        self.create_ephemeral()
        sequence = 0
        interval = 1.0 / self.rate if self.rate else 0.0
        due = time.monotonic()
        while not self.stopping:
            if not self.connected.wait(0.2):
                continue
            if not self.window.acquire(timeout=0.2):
                continue
            sequence += 1
            self.issue(sequence)
            due = max(due + interval, time.monotonic() - 0.05)
            time.sleep(max(0.0, due - time.monotonic()))
        # Requests without a response become unknown when the session is closed.
        answered = sum(self.window.acquire(timeout=5) for _ in range(WINDOW))
        self.zk.stop()
        self.zk.close()
        answered += sum(self.window.acquire(timeout=5) for _ in range(WINDOW - answered))
        if answered < WINDOW:
            self.journal.record("unanswered", count=WINDOW - answered)
        self.journal.record("stopped")
        # The ephemeral node has to exist until it is verified, so this process keeps its session open.
        signal.pause()

    def on_state(self, state):
        self.journal.record("state", state=str(state))
        if state == KazooState.CONNECTED:
            self.connected.set()
        else:
            self.connected.clear()

    def create_ephemeral(self):
        """Opens a second session, which must never expire, and creates an ephemeral node in it."""
        logger = logging.Logger("ephemeral", logging.INFO)
        logger.addHandler(EphemeralLog(self.journal))
        self.ephemeral_session = zk = client(self.hosts, EPHEMERAL_TIMEOUT, self.authorities, logger)
        zk.add_listener(lambda state: self.journal.record("ephemeral-state", state=str(state)))
        zk.start(timeout=60)
        _, stat = zk.create(f"{self.root}/ephemeral", b"", ephemeral=True, include_data=True)
        session = zk.client_id[0]
        self.journal.record("ephemeral", path="ephemeral", session=hex(session), zxid=hex(stat.czxid))

    def issue(self, sequence):
        kind = sequence % CYCLE
        if kind == 0:
            op, path = "create", f"c/n{sequence:09}"
            result = self.zk.create_async(f"{self.root}/{path}", payload(sequence, path), include_data=True)
        elif kind == 1:
            op, path = "sequential", "s/i-"
            result = self.zk.create_async(
                f"{self.root}/{path}", payload(sequence, path), sequence=True, include_data=True
            )
        elif kind == 2 and (path := self.oldest_deletable(sequence)):
            op = "delete"
            # Recorded before the request, so that a concurrent verification does not miss the node.
            self.journal.record("deleting", path=path)
            result = self.zk.delete_async(f"{self.root}/{path}")
        else:
            op, path = "set", f"k{sequence % KEYS:02}"
            result = self.zk.set_async(f"{self.root}/{path}", payload(sequence, path))
        result.rawlink(lambda response: self.on_response(sequence, op, path, response))

    def oldest_deletable(self, sequence):
        with self.lock:
            if self.deletable and self.deletable[0][0] + DELETE_AFTER < sequence:
                return self.deletable.pop(0)[1]
        return None

    def on_response(self, sequence, op, path, response):
        details = {"seq": sequence, "op": op, "path": path}
        try:
            value = response.get(block=False)
        except UNKNOWN_OUTCOME as error:
            self.journal.record("unknown", error=type(error).__name__, **details)
        except KazooException as error:
            # Such as NoNodeError for a node that must exist.
            self.journal.record("contradiction", error=type(error).__name__, **details)
        else:
            if op == "set":
                details |= {"version": value.version, "zxid": hex(value.mzxid)}
            elif op != "delete":
                created, stat = value
                details |= {"path": created.removeprefix(self.root + "/"), "zxid": hex(stat.czxid)}
            self.journal.record("ack", **details)
            # Half of the created nodes are never deleted.
            if op == "create" and sequence % (2 * CYCLE) == 0:
                with self.lock:
                    self.deletable.append((sequence, path))
        finally:
            self.window.release()


class Expected:
    """The data that has to exist, according to a journal."""

    def __init__(self, journal):
        self.errors = []
        self.root = None
        self.created = {}  # path -> (zxid, data)
        self.unknown_creates = set()
        self.unknown_sequential = set()  # data
        self.deleting = set()
        self.deleted = set()
        self.sets = {}  # key -> last acknowledged (version, zxid, data, sequence)
        self.set_counts = {}  # key -> number of acknowledged sets
        self.unknown_sets = {}  # key -> data
        self.ephemeral = None
        self.ephemeral_log = []
        self.acknowledged = self.unknown = 0
        self.zxids = {}  # sequence -> zxid
        self.stopped = False
        with open(journal, "rb") as file:
            text = file.read()
        # The writer may not have completed the last line.
        for line in text[: text.rfind(b"\n") + 1].splitlines():
            self.add(json.loads(line))
        self.check_order()

    def check_order(self):
        """A session's operations are executed in the order in which they are issued."""
        last = (0, 0)
        for sequence, zxid in sorted(self.zxids.items()):
            if zxid <= last[1]:
                self.errors.append(
                    f"operation {sequence} has zxid {zxid:#x}, the earlier {last[0]} has {last[1]:#x}"
                )
            last = (sequence, zxid)

    def add(self, event):
        kind = event["e"]
        if kind == "start":
            self.root = event["root"]
        elif kind == "ack":
            self.acknowledged += 1
            self.add_acknowledged(event)
        elif kind == "unknown":
            self.unknown += 1
            data = payload(event["seq"], event["path"])
            if event["op"] == "create":
                self.unknown_creates.add(event["path"])
            elif event["op"] == "sequential":
                self.unknown_sequential.add(data)
            elif event["op"] == "set":
                self.unknown_sets.setdefault(event["path"], set()).add(data)
        elif kind == "deleting":
            self.deleting.add(event["path"])
        elif kind == "ephemeral":
            self.ephemeral = event
        elif kind == "ephemeral-log":
            self.ephemeral_log.append(event["line"])
        elif kind == "ephemeral-state" and event["state"] == KazooState.LOST and self.ephemeral:
            log = "\n".join(self.ephemeral_log[-LOG_LINES_SHOWN:])
            self.errors.append(f"the session {self.ephemeral['session']} of the ephemeral node expired:\n{log}")
        elif kind == "contradiction":
            self.errors.append(f"{event['op']} {event['path']} failed with {event['error']}")
        elif kind == "stopped":
            self.stopped = True
        elif kind == "unanswered":
            self.errors.append(f"{event['count']} requests got no response")

    def add_acknowledged(self, event):
        op, path, sequence = event["op"], event["path"], event["seq"]
        if op == "delete":
            self.deleted.add(path)
            return
        zxid = int(event["zxid"], 16)
        self.zxids[sequence] = zxid
        if op == "set":
            version = event["version"]
            if path in self.sets and version <= self.sets[path][0]:
                self.errors.append(f"set {path} got version {version} twice: an acknowledged set was lost")
            self.sets[path] = (version, zxid, payload(sequence, path), sequence)
            self.set_counts[path] = self.set_counts.get(path, 0) + 1
        else:
            if path in self.created:
                self.errors.append(f"{op} {path} was acknowledged twice: the first one was lost")
            requested = path if op == "create" else "s/i-"
            self.created[path] = (zxid, payload(sequence, requested))


class Member:
    """A member's data after a sync."""

    def __init__(self, name, address, expected, tail):
        self.name, self.expected, self.tail = name, expected, tail
        self.errors = []
        self.paths = set()
        self.nodes = {}  # path -> (data, stat)
        self.zk = client(address, VERIFY_TIMEOUT)

    def error(self, text):
        self.errors.append(f"{self.name}: {text}")

    def read(self):
        try:
            self.zk.start(timeout=20)
            self.zk.sync(self.expected.root)
            self.read_nodes()
        except Exception as error:  # noqa: BLE001 - after any error, the member is not verified
            self.error(f"cannot be read: {type(error).__name__} {error}")
        finally:
            self.zk.stop()
            self.zk.close()

    def read_nodes(self):
        expected = self.expected
        for parent in "cs":
            children = self.zk.get_children(f"{expected.root}/{parent}")
            self.paths.update(f"{parent}/{child}" for child in children)
        wanted = list(expected.created)
        if self.tail is not None:
            wanted = wanted[max(0, len(wanted) - self.tail) :]
        wanted = [path for path in wanted if path in self.paths]
        if self.tail is None:
            wanted += sorted(self.paths - set(wanted))
        wanted += list(expected.sets)
        if expected.ephemeral:
            wanted.append(expected.ephemeral["path"])
        for start in range(0, len(wanted), CONCURRENT_READS):
            part = wanted[start : start + CONCURRENT_READS]
            results = [self.zk.get_async(f"{expected.root}/{path}") for path in part]
            for path, result in zip(part, results):
                try:
                    self.nodes[path] = result.get(timeout=30)
                except NoNodeError:
                    self.paths.discard(path)

    def verify(self):
        expected = self.expected
        for path, (zxid, data) in expected.created.items():
            if path in expected.deleting:
                continue
            if path not in self.paths:
                self.error(f"{path} (zxid {zxid:#x}) was acknowledged and is missing")
            elif path in self.nodes:
                found, stat = self.nodes[path]
                if found != data or stat.czxid != zxid:
                    self.error(f"{path} has czxid {stat.czxid:#x} and {found[:40]}, not {zxid:#x} and {data[:40]}")
        for path in expected.deleted & self.paths:
            self.error(f"{path} exists although its deletion was acknowledged")
        if expected.stopped:
            for path in sorted(self.paths - expected.created.keys() - expected.unknown_creates):
                data = self.nodes[path][0] if path in self.nodes else b""
                if data not in expected.unknown_sequential:
                    self.error(f"{path} exists although it was never created")
        self.verify_sets()
        if expected.ephemeral:
            self.verify_ephemeral(expected.ephemeral)

    def verify_ephemeral(self, ephemeral):
        path, session = ephemeral["path"], int(ephemeral["session"], 16)
        if path not in self.nodes:
            self.error("the ephemeral node is missing")
            return
        stat = self.nodes[path][1]
        if stat.ephemeralOwner != session:
            self.error(f"{path} belongs to session {stat.ephemeralOwner:#x}, not {session:#x}")
        if stat.czxid != int(ephemeral["zxid"], 16):
            self.error(f"{path} was created again: czxid {stat.czxid:#x}")

    def verify_sets(self):
        expected = self.expected
        for key, (version, zxid, data, sequence) in expected.sets.items():
            if key not in self.nodes:
                self.error(f"{key} is missing")
                continue
            found, stat = self.nodes[key]
            unknown = expected.unknown_sets.get(key, ())
            if stat.version < version:
                self.error(f"{key} has version {stat.version}, {version} was acknowledged")
            elif stat.version == version:
                if found != data or stat.mzxid != zxid:
                    self.error(
                        f"{key} version {version} has mzxid {stat.mzxid:#x} and {found[:40]}, "
                        f"not {zxid:#x} and {data[:40]}"
                    )
            elif int(found.split(b":")[0]) <= sequence:
                self.error(f"{key} version {stat.version} has older data than version {version}")
            elif expected.stopped and found not in unknown:
                self.error(f"{key} version {stat.version} has data that was never written")
            if expected.stopped:
                most = expected.set_counts[key] + len(unknown)
                if stat.version > most:
                    self.error(f"{key} has version {stat.version} after at most {most} sets")


def verify(arguments):
    expected = Expected(arguments.journal)
    if expected.root is None:
        sys.exit("the journal has no start: the writer never connected")
    members = []
    for member in arguments.member:
        name, address = member.split("=", 1)
        members.append(Member(name, address, expected, arguments.tail))
    threads = [threading.Thread(target=member.read) for member in members]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if not expected.stopped:
        # The writer may have deleted nodes while the members were read.
        expected.deleting = Expected(arguments.journal).deleting
    errors = list(expected.errors)
    for member in members:
        if not member.errors:
            member.verify()
        errors += member.errors
    if expected.stopped and not errors:
        errors += differences(members)
    for error in errors[:ERRORS_SHOWN]:
        print(error, file=sys.stderr)
    if errors:
        sys.exit(f"{len(errors)} errors; {expected.acknowledged} writes were acknowledged")
    result = {"acknowledged": expected.acknowledged, "unknown": expected.unknown, "members": len(members)}
    print(json.dumps(result))


def differences(members):
    """Nodes whose data or Stat differs between two members."""
    first, *others = members
    for other in others:
        for path in sorted(first.nodes.keys() | other.nodes.keys()):
            left, right = first.nodes.get(path), other.nodes.get(path)
            if left != right:
                yield f"{path}: {first.name} has {left}, {other.name} has {right}"


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    commands = parser.add_subparsers(required=True)
    write = commands.add_parser("write", help="write and keep a journal")
    write.add_argument("--hosts", required=True)
    write.add_argument("--root", required=True)
    write.add_argument("--journal", required=True)
    write.add_argument("--rate", type=float, default=0.0, help="operations per second (default: unlimited)")
    write.add_argument("--authorities", help="connect with TLS, and trust the certificates in this file")
    write.set_defaults(run=run_writer)
    check = commands.add_parser("verify", help="compare a journal with the data of every member")
    check.add_argument("--journal", required=True)
    check.add_argument("--member", action="append", required=True)
    check.add_argument("--tail", type=int, help="read the data of only this many of the newest nodes")
    check.set_defaults(run=verify)
    arguments = parser.parse_args()
    arguments.run(arguments)


def run_writer(arguments):
    writer = Writer(arguments)
    signal.signal(signal.SIGTERM, lambda *_: setattr(writer, "stopping", True))
    writer.run()


if __name__ == "__main__":
    main()
