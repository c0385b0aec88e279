"""Debian's libxenstore with the interface of labkit's plain client, so that a test runs through both.

The library builds every message and parses every answer. It can send each row of the protocol's tables except these,
which only plain messages test:

    RESET_WATCHES                       it has no function for that; only kernels send it
    the types 15, 16, 20 and above 22   nor for those, which are no requests
    DIRECTORY_PART with any offset      it chooses the offsets itself, and hides the generation
    a missing NUL, a string too few     its functions always send whole requests
      or too many, a domid that is no number
    a bad text of permissions           it writes that text from numbers
    TRANSACTION_START inside one        it always sends the transaction 0, as for WATCH and UNWATCH
    TRANSACTION_END without T or F      it takes a bool
    a payload over 4096 bytes           it refuses that itself, with E2BIG

Nor can it send half a message or leave answers unread, as the tests of guests that misbehave do.
"""

import contextlib
import ctypes
import errno
import os
import select
import socket
import tempfile
import threading
from ctypes import POINTER, byref, c_bool, c_char_p, c_uint, c_ulong, c_void_p
from unittest import mock

from labkit import xenstore_raw as xs

LETTERS = "nrwb"  # by the values of enum xs_perm_type
LIBRARY = ctypes.CDLL("libxenstore.so.4", use_errno=True)


class Permission(ctypes.Structure):
    _fields_ = [("domid", c_uint), ("rights", c_uint)]


class Refused(Exception):
    """Has the name of the errno."""


class LibraryClient(xs.Client):
    def __init__(self, path):
        LIBRARY.xs_open.restype = c_void_p
        with mock.patch.dict(os.environ, XENSTORED_PATH=str(path)):
            self.handle = c_void_p(LIBRARY.xs_open(c_ulong(0)))
        assert self.handle, os.strerror(ctypes.get_errno())

    @classmethod
    def on_port(cls, port):
        """The library can only connect to a path, so two threads join that with the port's connection."""

        def carry(source, to):
            with contextlib.suppress(OSError):
                while data := source.recv(65536):
                    to.sendall(data)
                to.shutdown(socket.SHUT_WR)

        with tempfile.TemporaryDirectory(prefix="xenstore-") as directory:
            door = xs.Port(f"{directory}/socket")
            client = cls(door.path)
            ends = door.listener.accept()[0], port.listener.accept()[0]
        for pair in (ends, ends[::-1]):
            threading.Thread(target=carry, args=pair, daemon=True).start()
        return client

    def close(self):
        LIBRARY.xs_close(self.handle)
        self.handle = None

    def call(self, name, result_type, *arguments):
        """What the library returns is not freed."""
        function = LIBRARY[f"xs_{name}"]
        function.restype = result_type
        ctypes.set_errno(0)
        result = function(self.handle, *arguments)
        if not result and ctypes.get_errno():
            raise Refused(errno.errorcode[ctypes.get_errno()])
        return result

    def raw(self, kind, payload, tx=0):
        """Calls the function that sends this request, and returns the payload that its result stands for."""
        first, _, rest = payload.partition(b"\0")
        try:
            return self.request(kind, first, rest, tx)
        except Refused as error:
            return xs.strings(error)

    def request(self, kind, first, rest, tx):
        n, more = c_uint(), rest.split(b"\0")[:-1]
        if kind == xs.READ:
            return ctypes.string_at(self.call("read", c_void_p, tx, first, byref(n)), n.value)
        if kind == xs.DIRECTORY:
            names = self.call("directory", POINTER(c_char_p), tx, first, byref(n))
            return b"".join(name + b"\0" for name in names[: n.value])
        if kind == xs.GET_PERMS:
            entries = self.call("get_permissions", POINTER(Permission), tx, first, byref(n))
            return xs.strings(*(f"{LETTERS[entry.rights]}{entry.domid}" for entry in entries[: n.value]))
        if kind == xs.CONTROL:
            return self.call("control_command", c_char_p, first, rest, len(rest)) + b"\0"
        if kind == xs.GET_DOMAIN_PATH:
            return self.call("get_domain_path", c_char_p, int(first)) + b"\0"
        if kind == xs.IS_INTRODUCED:
            return b"T\0" if self.call("is_domain_introduced", c_bool, int(first)) else b"F\0"
        if kind == xs.START:
            assert not tx
            return xs.strings(self.call("transaction_start", c_uint))

        def set_permissions():
            entries = [(int(text[1:]), LETTERS.index(chr(text[0]))) for text in more]
            return "set_permissions", tx, first, (Permission * len(entries))(*entries), len(entries)

        name, *arguments = {
            xs.WRITE: lambda: ("write", tx, first, rest, len(rest)),
            xs.MKDIR: lambda: ("mkdir", tx, first),
            xs.RM: lambda: ("rm", tx, first),
            xs.SET_PERMS: set_permissions,
            xs.WATCH: lambda: ("watch", first, more[0]),
            xs.UNWATCH: lambda: ("unwatch", first, more[0]),
            xs.END: lambda: ("transaction_end", tx, {b"T": False, b"F": True}[first]),
            xs.INTRODUCE: lambda: ("introduce_domain", int(first), c_ulong(int(more[0])), int(more[1])),
            xs.RELEASE: lambda: ("release_domain", int(first)),
            xs.RESUME: lambda: ("resume_domain", int(first)),
            xs.SET_TARGET: lambda: ("set_target", int(first), int(more[0])),
        }[kind]()
        assert self.call(name, c_bool, *arguments)
        return b"OK\0"

    def watch(self, path, token="t"):
        """Earlier events must have been taken."""
        assert self.query(xs.WATCH, path, token) == "OK"
        assert self.event() == (path, token)

    def has_event(self, timeout):
        return bool(select.select([LIBRARY.xs_fileno(self.handle)], [], [], timeout)[0])

    def event(self):
        assert self.has_event(xs.TIMEOUT_S)
        return tuple(text.decode() for text in self.call("check_watch", POINTER(c_char_p))[:2])

    def events(self):
        self.query(xs.GET_DOMAIN_PATH, 0)
        paths = []
        while self.has_event(0):
            paths.append(self.event()[0])
        return paths
