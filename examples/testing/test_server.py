import unittest
from contextlib import contextmanager
from subprocess import PIPE, Popen

from kazoo.client import KazooClient


@contextmanager
def server():
    """Yields the address of an empty server."""
    command = ["zabra", "dev", "--temporary", "--exit-with-stdin"]
    with Popen(command, stdin=PIPE, stdout=PIPE, text=True) as process:
        yield process.stdout.readline().strip()


class Example(unittest.TestCase):
    def test_create(self):
        with server() as address:
            client = KazooClient(address)
            client.start()
            self.assertEqual(client.create("/hello"), "/hello")
            client.stop()
            client.close()
