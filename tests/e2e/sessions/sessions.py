"""Keeps idle sessions of kazoo open: sessions.py DIRECTORY HOSTS... See ../src/cases/clients.rs."""

import os
import sys
import time

from kazoo.client import KazooClient


def main(directory, *strings):
    sessions = []
    for hosts in strings:
        client = KazooClient(hosts, use_ssl=":2281" in hosts, ca=f"{directory}/ca.crt")
        client.start()
        sessions.append((hosts, client, client.create("/kazoo-", ephemeral=True, sequence=True)))
    print("connected", flush=True)
    while not os.path.exists(f"{directory}/changed"):
        time.sleep(0.1)
    for hosts, client, node in sessions:
        print(hosts, flush=True)
        client.set(node, b"")
        client.restart()
        client.create(node, ephemeral=True)
        client.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
