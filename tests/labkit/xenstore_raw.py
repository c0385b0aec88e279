"""XenStore by plain messages, and gantry-xenstored and gantry-guest as processes outside a lab: for tests and
benchmarks."""

import os
import socket
import struct
import subprocess
from collections import deque, namedtuple
from pathlib import Path

from .cluster import wait_until
from .layout import find_build_dir

(
    CONTROL, DIRECTORY, READ, GET_PERMS, WATCH, UNWATCH, START, END, INTRODUCE, RELEASE, GET_DOMAIN_PATH, WRITE, MKDIR,
    RM, SET_PERMS, WATCH_EVENT, ERROR, IS_INTRODUCED, RESUME, SET_TARGET, _, RESET_WATCHES, DIRECTORY_PART,
) = range(23)  # fmt: skip
HEADER = struct.Struct("=4I")
TIMEOUT_S = 60

Message = namedtuple("Message", "type req_id tx_id payload")


def strings(*texts):
    return b"".join(str(text).encode() + b"\0" for text in texts)


def pack(kind, payload, req_id=1, tx_id=0):
    return HEADER.pack(kind, req_id, tx_id, len(payload)) + payload


class Client:
    """One connection. Requests return their answer as text, or an error's name. They keep the events that come
    meanwhile."""

    def __init__(self, place):
        if isinstance(place, socket.socket):
            self.socket = place
        else:
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.connect(str(place))
        self.socket.settimeout(TIMEOUT_S)
        self.file = self.socket.makefile("rb")
        self.pending = deque()
        self.req_id = 0

    def close(self):
        self.file.close()
        self.socket.close()

    def receive(self):
        """The next message, or None at the end of the connection."""
        try:
            head = self.file.read(HEADER.size)
        except ConnectionResetError:
            return None
        if not head:
            return None
        *fields, length = HEADER.unpack(head)
        return Message(*fields, self.file.read(length))

    def read_reply(self):
        while (message := self.receive()).type == WATCH_EVENT:
            self.pending.append(message)
        return message

    def raw(self, kind, payload, tx=0):
        self.req_id += 1
        self.socket.sendall(pack(kind, payload, self.req_id, tx))
        read_reply = self.read_reply()
        assert read_reply.type in (kind, ERROR) and (read_reply.req_id, read_reply.tx_id) == (
            self.req_id,
            tx,
        ), read_reply
        return read_reply.payload

    def query(self, kind, *texts, tx=0):
        """Strings of the answer are joined by blanks."""
        return self.raw(kind, strings(*texts), tx).rstrip(b"\0").replace(b"\0", b" ").decode()

    def read(self, path, tx=0):
        return self.query(READ, path, tx=tx)

    def write(self, path, value="", tx=0):
        return self.raw(WRITE, strings(path) + str(value).encode(), tx)[:-1].decode()

    def start(self):
        return int(self.query(START, ""))

    def commit(self, tx):
        return self.query(END, "T", tx=tx)

    def watch(self, path, token="t"):
        """Sets a watch and takes its first event."""
        assert self.query(WATCH, path, token) == "OK"
        first = self.receive()
        assert first == (WATCH_EVENT, 0, 0, strings(path, token)), first

    def event(self):
        """Waits for an event: (path, token)."""
        message = self.pending.popleft() if self.pending else self.receive()
        assert message[:3] == (WATCH_EVENT, 0, 0), message
        return tuple(message.payload.decode().split("\0")[:2])

    def events(self):
        """The paths of all events that earlier changes have caused: they come before the answer to a request."""
        self.query(GET_DOMAIN_PATH, 0)
        return [self.event()[0] for _ in range(len(self.pending))]


class Server:
    """A process that serves DIRECTORY/socket."""

    def __init__(self, directory, argv=None, **environment):
        self.directory = Path(directory)
        self.directory.mkdir(exist_ok=True)
        self.path = self.directory / "socket"
        self.argv = argv or [find_build_dir() / "hypervisor/xenstore/gantry-xenstored"]
        self.environment = {**os.environ, "XENSTORED_PATH": str(self.path), **environment}
        self.start()

    def start(self):
        self.process = subprocess.Popen(self.argv, env=self.environment)
        wait_until(f"{self.argv[0]} listens", self.listens, TIMEOUT_S, 0.002)

    def listens(self):
        assert self.process.poll() is None, f"{self.argv[0]} has ended"
        with socket.socket(socket.AF_UNIX) as probe:
            return probe.connect_ex(str(self.path)) == 0

    def stop(self):
        """Returns the exit status."""
        self.process.terminate()
        return self.process.wait(TIMEOUT_S)

    def client(self):
        return Client(self.path)

    def tool(self, name, *arguments):
        """Runs one of Debian's clients."""
        argv = [f"/usr/bin/xenstore-{name}", *arguments]
        return subprocess.run(argv, env=self.environment, capture_output=True, text=True, timeout=TIMEOUT_S)

    def memory_mib(self):
        lines = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS:")) / 1024


class Port:
    """Stands in for the socket on which a domain's QEMU listens."""

    def __init__(self, path):
        self.path = path
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(path))
        self.listener.listen()
        self.listener.settimeout(TIMEOUT_S)

    def accept(self):
        return Client(self.listener.accept()[0])


def add_domain(host, domid, port_path):
    """Does what the agent does: a home that the domain may read, data/ as its own, and its port."""
    home = f"/local/domain/{domid}"
    for path, perms in ((home, ["n0", f"r{domid}"]), (f"{home}/data", [f"n{domid}"])):
        assert (host.query(MKDIR, path), host.query(SET_PERMS, path, *perms)) == ("OK", "OK")
    assert host.query(INTRODUCE, domid, 0, 0) == "OK"
    assert host.query(CONTROL, "attach", domid, port_path) == "OK"
