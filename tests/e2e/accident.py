"""An application whose data a script deletes, and the model that a restore has to match.

    accident.py write HOST:PORT MODEL_FILE          writes until SIGTERM, saves the model, deletes everything
    accident.py compare HOST:PORT MODEL_FILE ROOT…  fails unless exactly these subtrees are as in the model

The model is computed from the requests. It is never read from a server.
"""

import contextlib
import json
import pathlib
import random
import signal
import sys
import threading

from kazoo.client import KazooClient
from kazoo.exceptions import NodeExistsError, NoNodeError
from kazoo.security import ACL, ANYONE_ID_UNSAFE, Permissions

ROOTS = ["/app", "/other"]
LOCKS = "/app/locks"


def put(client, path, data, permissions):
    """Has the same result if it is repeated after a lost connection."""
    with contextlib.suppress(NodeExistsError):
        client.create(path)
    client.set(path, data.encode())
    client.set_acls(path, [ACL(permissions, ANYONE_ID_UNSAFE)])


def delete(client, path):
    with contextlib.suppress(NoNodeError):
        client.delete(path)


def take_lock(client):
    return client.create(f"{LOCKS}/lock-", ephemeral=True, sequence=True)


def write(client, file):
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    nodes = {path: ["", Permissions.ALL] for path in [*ROOTS, LOCKS]}
    for path, node in nodes.items():
        client.retry(put, client, path, *node)
    chance, changes = random.Random(1), 0
    while not stop.wait(0.05):
        path = f"{chance.choice(ROOTS)}/{chance.randrange(60)}"
        changes += 1
        if chance.random() < 0.2:
            nodes.pop(path, None)
            client.retry(delete, client, path)
        else:
            nodes[path] = [str(changes), chance.choice([Permissions.ALL, Permissions.ALL - Permissions.CREATE])]
            client.retry(put, client, path, *nodes[path])
    locks = [client.retry(take_lock, client) for _ in range(5)]
    nodes["/app"][0] = "the last write"
    before = client.retry(client.set, "/app", b"the last write").mzxid
    for root in ROOTS:
        client.retry(client.delete, root, recursive=True)
    after = client.retry(client.exists, "/").pzxid
    model = {"nodes": nodes, "changes": changes, "lock": locks[-1], "before": before, "after": after}
    file.write_text(json.dumps(model))


def read_tree(client, parent):
    for name in client.get_children(parent or "/"):
        path = f"{parent}/{name}"
        if path != "/zookeeper":
            (acl,), _ = client.get_acls(path)
            yield path, [(client.get(path)[0] or b"").decode(), acl.perms]
            yield from read_tree(client, path)


def compare(client, file, *roots):
    model = json.loads(file.read_text())
    expected = {path: node for path, node in model["nodes"].items() if path.startswith(roots)}
    client.retry(client.sync, "/")
    found = client.retry(lambda: dict(read_tree(client, "")))
    assert found == expected, f"found {found}\ninstead of {expected}"
    lock = take_lock(client)
    assert lock > model["lock"], f"{lock} does not follow {model['lock']}"
    assert client.exists(lock).czxid > model["after"], "the zxid is not above the old ones"


def main(command, hosts, file, *roots):
    retry = {"max_tries": 100, "max_delay": 1}
    client = KazooClient(hosts, timeout=10, connection_retry=retry, command_retry=retry)
    client.start(timeout=60)
    try:
        {"write": write, "compare": compare}[command](client, pathlib.Path(file), *roots)
    finally:
        client.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
