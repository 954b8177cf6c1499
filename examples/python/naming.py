"""Naming: clients find a service by its name, and jobs get unique names."""

import time

from connection import connect, print_line
from kazoo.exceptions import NodeExistsError

SHOP = "/examples/python/names/shop"


def register(server, address):
    """Registers an address under the name. Returns False if the name belongs to another session."""
    try:
        # An ephemeral node exists as long as the session that created it.
        server.retry(server.create, SHOP, address, ephemeral=True)
        return True
    except NodeExistsError:
        # An earlier attempt may have succeeded although its reply was lost.
        stat = server.retry(server.exists, SHOP)
        while (session := server.client_id) is None:  # While it reconnects.
            time.sleep(0.1)
        return stat is not None and stat.owner_session_id == session[0]


def look_up(client):
    # A server can lag behind the leader. `sync` waits until it has caught up.
    client.retry(client.sync, SHOP)
    address, _ = client.retry(client.get, SHOP)
    return address.decode()


first, second, client = connect(), connect(), connect()
client.retry(client.ensure_path, "/examples/python/names")

while not register(first, b"10.0.0.1:8080"):
    print_line("the name shop is taken; it becomes free when the session of its owner ends")
    time.sleep(1)
print_line("the first server registered as shop")
assert not register(second, b"10.0.0.2:8080"), "two servers have one name"
print_line("the second server can't have the name: it is taken")
print_line(f"a client looks up shop: {look_up(client)}")

print_line("the first server stops, and its name becomes free")
first.stop()
while not register(second, b"10.0.0.2:8080"):
    time.sleep(0.1)
print_line(f"a client looks up shop: {look_up(client)}")

# The server appends a unique number. If a reply is lost, its number is not used.
names = set()
for _ in range(10):
    path = client.retry(client.create, "/examples/python/names/job-", ephemeral=True, sequence=True)
    name = path.rpartition("/")[2]
    print_line(f"a new job is called {name}")
    names.add(name)
    time.sleep(0.5)
assert len(names) == 10, "two jobs have one name"
print_line("ten jobs have ten names")
second.stop()
client.stop()
