"""Reads the root node, with a SASL DIGEST-MD5 login or without any.

    login.py HOST:PORT[/ROOT] [USER PASSWORD]

Prints `served`, or `refused` and the name of kazoo's error: `SessionClosedRequireSaslError` without a
login, a lost connection after a wrong one. Fails if the server cannot be reached.
"""

import logging
import sys
import threading

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException


# The exceptions that ended kazoo's connection thread.
failures = []


def main(hosts, user=None, password=None):
    sasl = {"mechanism": "DIGEST-MD5", "username": user, "password": password} if user else None
    client = KazooClient(hosts, timeout=5, sasl_options=sasl, connection_retry={"max_tries": 2, "delay": 0.1})
    try:
        client.start(timeout=10)
        client.get("/")
        return "served"
    except KazooException as error:
        return f"refused {type(error).__name__}"
    except client.handler.timeout_exception:
        # `start` also reports a timeout if the login was refused.
        if failures:
            return f"refused {failures[0].__name__}"
        raise
    finally:
        client.stop()
        client.close()


if __name__ == "__main__":
    # kazoo logs a traceback for every refused login.
    logging.disable(logging.CRITICAL)
    threading.excepthook = lambda failure: failures.append(failure.exc_type)
    print(main(*sys.argv[1:]))
