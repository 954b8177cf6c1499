"""Gives the top nodes the ACL that the first start of Bitnami's image gives them, with logins.

    restrict_root.py HOST:PORT USER...
"""

import sys

from kazoo.client import KazooClient
from kazoo.security import make_acl


def main(hosts, *users):
    client = KazooClient(hosts)
    client.start()
    for path in ["/", "/zookeeper", "/zookeeper/quota"]:
        client.set_acls(path, [make_acl("sasl", user, all=True) for user in users])
    client.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
