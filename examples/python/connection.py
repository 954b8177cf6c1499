"""The connection of the examples. If its server stops, it continues with another one."""

import sys

from kazoo.client import KazooClient

SERVERS = sys.argv[1] if len(sys.argv) > 1 else "localhost:2181,localhost:2182,localhost:2183"


def print_line(text):
    """Prints a line with a single write, so that the lines of several threads do not mix."""
    print(f"{text}\n", end="", flush=True)


def connect():
    """Connects to the servers in the program's argument. The default is the ensemble in `deploy/compose`.

    `client.retry` repeats a request until a server answers. If a server stops before it answers, it may have executed
    the request. So each request must be harmless when it is executed twice.
    """
    forever = {"max_tries": -1, "max_delay": 1}
    client = KazooClient(SERVERS, timeout=10, connection_retry=forever, command_retry=forever)
    # `start` would report a timeout if the server stops just after it has accepted the session.
    if not client.start_async().wait(timeout=15):
        client.stop()
        raise TimeoutError(f"no connection to {SERVERS}")
    return client
