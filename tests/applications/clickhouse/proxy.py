"""A TCP proxy that counts the opcodes of a client's requests."""

import collections
import contextlib
import io
import socket
import threading

MULTI, MULTI_READ = 14, 22
# The fields after the path of each operation in a multi. A number stands for that many bytes.
CREATE = ("buffer", "acl", 4)
FIELDS = {
    1: CREATE,
    2: (4,),
    3: (1,),
    4: (1,),
    5: ("buffer", 4),
    8: (1,),
    12: (1,),
    13: (4,),
    500: (2,),
    502: CREATE,
    504: (72,),
    506: (4,),
}


def read_int(stream):
    return int.from_bytes(stream.read(4), "big", signed=True)


def skip(stream, fields):
    for field in fields:
        if field == "acl":
            skip(stream, (4, "buffer", "buffer") * read_int(stream))
        else:
            stream.read(read_int(stream) if field == "buffer" else field)


def opcodes(request):
    """Yields (None, opcode) for a request, and (its opcode, opcode) for each operation in it."""
    stream = io.BytesIO(request[4:])
    outer = read_int(stream)
    yield None, outer
    while outer in (MULTI, MULTI_READ) and (inner := read_int(stream)) != -1:
        yield outer, inner
        skip(stream, (5, "buffer", *FIELDS[inner]))


def has_mode(member, mode):
    with contextlib.suppress(OSError), socket.create_connection(member) as probe:
        probe.sendall(b"srvr")
        return f"Mode: {mode}" in probe.makefile().read()
    return False


class Proxy:
    """Forwards each connection to a member in `mode`, or closes it if there is none."""

    def __init__(self, members, mode):
        self.members = [tuple(member.split(":")) for member in members.split(",")]
        self.mode = mode
        self.member = None
        self.requests = []
        self.connections = 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def report(self):
        """Prints the counts, and returns the opcodes that the client has sent."""
        counts = collections.Counter(pair for request in self.requests[:] for pair in opcodes(request))
        print(f"connections: {self.connections}")
        for outer, name in (None, "alone"), (MULTI, "in multi"), (MULTI_READ, "in multiRead"):
            sent = sorted((opcode, count) for (place, opcode), count in counts.items() if place == outer)
            print(f"opcodes {name}:", ", ".join(f"{opcode} ({count})" for opcode, count in sent))
        return {opcode for _, opcode in counts}

    def accept(self):
        while True:
            client, _ = self.listener.accept()
            threading.Thread(target=self.forward_requests, args=(client,), daemon=True).start()

    def connect(self):
        for member in self.members:
            if has_mode(member, self.mode):
                self.member = member
                return socket.create_connection(member)
        raise ConnectionError(f"no {self.mode}")

    def forward_requests(self, client):
        with contextlib.suppress(OSError), client, self.connect() as member, client.makefile("rb") as stream:
            self.connections += 1
            for side in client, member:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.forward_replies, args=(member, client), daemon=True).start()
            is_handshake = True
            while (length := read_int(stream)) and len(request := stream.read(length)) == length:
                if not is_handshake:
                    self.requests.append(request)
                is_handshake = False
                member.sendall(length.to_bytes(4, "big") + request)
            member.shutdown(socket.SHUT_RDWR)

    @staticmethod
    def forward_replies(member, client):
        with contextlib.suppress(OSError):
            while data := member.recv(65536):
                client.sendall(data)
        with contextlib.suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)
