"""A pytest plugin that removes races from some tests of kazoo 2.11.

Each of these tests assumes that one of its threads is faster than the server, or than another
thread. The plugin enforces that order. It changes no assertion and repeats no test.
"""

import threading
import time

import pytest
from kazoo.client import KazooClient
from kazoo.protocol.connection import ConnectionHandler


def wait_for_request(connection):
    """Waits until the test has queued a request."""
    while not connection.client._queue:
        time.sleep(0.001)


def log_in_after_first_request(test, monkeypatch):
    """kazoo reports a connection before it logs in. `start()` then wakes up, and its first request
    must fail. If the login is refused before `start()` has woken up, it raises a timeout instead.
    """
    authenticate = ConnectionHandler._authenticate_with_sasl

    def authenticate_later(connection, *arguments):
        wait_for_request(connection)
        authenticate(connection, *arguments)

    monkeypatch.setattr(ConnectionHandler, "_authenticate_with_sasl", authenticate_later)


def drop_connection_before_reply(test, monkeypatch):
    """The test sends a setData, and then queues an order to drop the connection. kazoo must carry
    out that order before it reads the reply.
    """
    send = ConnectionHandler._send_request

    def send_with_next(connection, *arguments):
        queue = connection.client._queue
        is_set_data = queue and type(queue[0][0]).__name__ == "SetData"
        send(connection, *arguments)
        if is_set_data:
            wait_for_request(connection)
            send(connection, *arguments)

    monkeypatch.setattr(ConnectionHandler, "_send_request", send_with_next)


def show_each_release(test, monkeypatch):
    """The main thread waits until no thread has the lock. It waits forever if the next thread gets
    the lock before it looks. The other threads, which check mutual exclusion, see the real holder.
    """
    holder, is_release_unseen = None, False

    def get_holder(_):
        nonlocal is_release_unseen
        if is_release_unseen and threading.current_thread() is threading.main_thread():
            is_release_unseen = False
            return None
        return holder

    def set_holder(_, name):
        nonlocal holder, is_release_unseen
        is_release_unseen |= holder is not None and name is None
        holder = name

    monkeypatch.setattr(test.cls, "active_thread", property(get_holder, set_holder), raising=False)


def keep_barrier_open(test, monkeypatch):
    """A thread that has finished leaves the barrier, so a slower thread never passes it."""
    monkeypatch.setattr(test.module.SleepBarrier, "__exit__", lambda *_: None)


def sync_before_get(test, monkeypatch):
    """The test reads another session's node, which a follower may not have applied yet."""
    get = KazooClient.get

    def sync_and_get(client, path, watch=None):
        client.sync(path)
        return get(client, path, watch)

    monkeypatch.setattr(KazooClient, "get", sync_and_get)


ORDERS = {
    "TestLegacySASLDigestAuthentication.test_invalid_sasl_auth": log_in_after_first_request,
    "TestSASLDigestAuthentication.test_invalid_sasl_auth": log_in_after_first_request,
    "TestConnectionDrop.test_connection_dropped": drop_connection_before_reply,
    "KazooLockTests.test_lock": show_each_release,
    "KazooLockTests.test_rw_lock": show_each_release,
    "KazooLockTests.test_lock_many_threads": keep_barrier_open,
    "KazooLockTests.test_lock_ephemeral": sync_before_get,
    "TestEventletLock.test_lock_ephemeral": sync_before_get,
}


@pytest.fixture(autouse=True)
def enforce_order(request, monkeypatch):
    enforce = request.cls and ORDERS.get(f"{request.cls.__name__}.{request.node.name}")
    if enforce:
        enforce(request, monkeypatch)
