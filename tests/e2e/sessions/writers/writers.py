"""Writes with kazoo through each member: writers.py HOSTS. See ../../src/cases/faults/disconnects.rs."""

import os
import sys
import time
from contextlib import suppress
from threading import Event, Thread

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException


def member(client):
    return "%s:%d" % client._connection._socket.getpeername()


def write(name, client):
    def report(event):
        # print() would mix the lines of several threads.
        os.write(1, f"{name} {event}\n".encode())

    losses = {"SUSPENDED": "disconnected", "LOST": "expired"}
    client.add_listener(lambda state: report(losses.get(state) or f"connected {member(client)}"))
    last = time.monotonic()
    while True:
        time.sleep(0.05)
        with suppress(KazooException):
            client.set("/", b"")
            report(f"wrote {(time.monotonic() - last) * 1000:.0f}")
            last = time.monotonic()


def main(hosts):
    names = set()
    while len(names) < len(hosts.split(",")):
        client = KazooClient(hosts)
        client.start()
        name = member(client)
        if name in names:
            client.stop()
            continue
        names.add(name)
        Thread(target=write, args=(name, client), daemon=True).start()
    Event().wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
