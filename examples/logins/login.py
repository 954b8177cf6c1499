"""Logs in with a user's Secret, takes a lock, and holds it until the node /done exists.

    login.py SECRET_DIRECTORY certificate|password
"""

import sys
from pathlib import Path
from threading import Event

from kazoo.client import KazooClient


def connect(secret: Path, by_password: bool):
    if by_password:
        credentials = {name: (secret / name).read_text() for name in ["username", "password"]}
        login = {"sasl_options": {"mechanism": "DIGEST-MD5", **credentials}}
    else:
        login = {"certfile": secret / "tls.crt", "keyfile": secret / "tls.key"}
    servers = (secret / "secureConnectString").read_text()
    client = KazooClient(servers, use_ssl=True, ca=secret / "ca.crt", check_hostname=True, **login)
    client.start()
    return client


client = connect(Path(sys.argv[1]), sys.argv[2] == "password")
with client.Lock("/locks/stock"):
    done = Event()
    client.DataWatch("/done", lambda data, stat: stat and done.set())
    print("has the lock", flush=True)
    done.wait()
client.stop()
