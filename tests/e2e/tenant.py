"""Sends one kind of request with a SASL login, and with kazoo's default, open access list.

    tenant.py HOST:PORT[/ROOT] USER PASSWORD create|get|set|flood NODE

Prints `served`, `delayed` if a flood took long, or the name of kazoo's error.
"""

import sys
import time

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException

# At five requests a second, a flood takes 15 s.
FLOOD_REQUESTS = 80
DELAYED_SECONDS = 12


def main(hosts, user, password, action, node):
    client = KazooClient(hosts, sasl_options={"mechanism": "DIGEST-MD5", "username": user, "password": password})
    actions = {
        "create": lambda: client.ensure_path(node),
        "get": lambda: client.get(node),
        "set": lambda: client.set(node, b"changed"),
        "flood": lambda: [reply.get() for reply in [client.get_async(node) for _ in range(FLOOD_REQUESTS)]],
    }
    try:
        client.start(timeout=10)
        started = time.monotonic()
        actions[action]()
        is_delayed = action == "flood" and time.monotonic() - started > DELAYED_SECONDS
        return "delayed" if is_delayed else "served"
    except KazooException as error:
        return type(error).__name__
    finally:
        client.stop()
        client.close()


if __name__ == "__main__":
    print(main(*sys.argv[1:]))
