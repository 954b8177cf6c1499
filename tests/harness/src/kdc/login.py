"""Logs in with Kerberos, and prints the identities that own a new node."""

import sys

from kazoo.client import KazooClient
from kazoo.security import CREATOR_ALL_ACL

client = KazooClient(sys.argv[1], timeout=30, sasl_options={"mechanism": "GSSAPI", "service": "zookeeper"})
client.start(timeout=30)
path = client.create("/login-", acl=CREATOR_ALL_ACL, ephemeral=True, sequence=True)
for entry in client.get_acls(path)[0]:
    print(f"{entry.id.scheme}:{entry.id.id}")
client.stop()
