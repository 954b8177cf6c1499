"""Writes the time to a node ten times a second, or reads it, with a SASL login.

    clock.py HOST:PORT/ROOT USER PASSWORD write|read

Prints each acknowledged time, or the stored one.
"""

import logging
import sys
import time

from kazoo.client import KazooClient


def main(hosts, user, password, action):
    logging.disable()
    client = KazooClient(hosts, sasl_options={"mechanism": "DIGEST-MD5", "username": user, "password": password})
    client.start(timeout=10)
    if action == "read":
        print(client.get("/clock")[0].decode())
        return
    client.ensure_path("/clock")
    while True:
        now = str(time.time())
        client.set("/clock", now.encode())
        print(now, flush=True)
        time.sleep(0.1)


if __name__ == "__main__":
    main(*sys.argv[1:])
