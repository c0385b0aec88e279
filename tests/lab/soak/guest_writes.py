"""Keeps each guest writing to its first disk, and records what that disk may contain.

A wrapper gives each QEMU a serial port to this process, which works without Gantry's daemons and the network. An idle
guest (bareguest/bare_stamps.c) sends prompts: a new number, the stamp of its last flushed write, and what that block
had before. It takes a request only for its last prompt, so at most one write is in progress, even across migrations.
"""

import bisect
import contextlib
import itertools
import random
import re
import socket
import struct
import threading
import time
from dataclasses import dataclass
from pathlib import Path

from lab.soak.content import ANY, BLOCKS, Content

WRAPPER = """#!/bin/sh
case " $* " in *" -uuid "*)
    set -- "$@" -chardev socket,id=stamps,path={path} -device isa-serial,chardev=stamps,index=2
esac
exec /usr/bin/qemu-system-x86_64 "$@"
"""
PROMPT = re.compile(rb"<(\w+) (\w+) (\w+)>$")
REQUEST = struct.Struct("<IHB?")  # stamp, prompt, block, whether it is a discard
POLL_S = 0.05
WRITE_S = 2  # a guest that needs longer is taken for paused
# Writes stay in a window for a while, so that a block which a copy has missed is not soon written again.
WINDOW_BLOCKS = 4
MOVE_PROBABILITY = 0.04
DISCARD_PROBABILITY = 0.25


@dataclass
class Write:
    stamp: int
    block: int
    discards: bool
    before: Content
    began: float

    @property
    def result(self):
        return 0 if self.discards else self.stamp


class Disk:
    """history: [(time, Content from then on)]. flushed: when the last completed write began.
    holds: the reasons why it gets no new writes. Changes need GuestWrites.lock."""

    def __init__(self, content):
        self.history, self.flushed, self.holds = [(0, content)], 0, set()
        self.write, self._window = None, 0

    @property
    def content(self):
        return self.history[-1][1]

    @content.setter
    def content(self, content):
        self.history.append((time.monotonic(), content))

    def _index(self, moment):
        return max(bisect.bisect(self.history, moment, key=lambda entry: entry[0]) - 1, 0)

    def between(self, since, until):
        return Content.any_of(content for _, content in self.history[self._index(since) : self._index(until) + 1])

    def allow(self, other, since):
        """From that time on the disk may have had the other content as well."""
        first = self._index(since)
        self.history[first:] = [(moment, content | other) for moment, content in self.history[first:]]

    def begin_write(self, stamp):
        if random.random() < MOVE_PROBABILITY:
            self._window = random.randrange(BLOCKS)
        unknown = (block for block, stamps in enumerate(self.content) if ANY in stamps)
        block = next(unknown, (self._window + random.randrange(WINDOW_BLOCKS)) % BLOCKS)
        self.write = Write(stamp, block, random.random() < DISCARD_PROBABILITY, self.content, time.monotonic())
        self.content = self.content.with_block(block, {*self.content[block], self.write.result})
        return self.write

    def end_write(self, completed, found):
        """Returns what is wrong with the block that the guest has read, or None."""
        write, self.write = self.write, None
        if not write or write.stamp != completed:
            return None
        self.content, self.flushed = self.content.with_block(write.block, {write.result}), write.began
        return write.before.block_mismatch(write.block, found)


class Port:
    """The connection of one QEMU."""

    def __init__(self, connection):
        self.connection, self.received, self.began = connection, b"", time.monotonic()
        connection.setblocking(False)
        pid, _, _ = struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
        self.uuid = Path(f"/proc/{pid}/cmdline").read_text().partition("\0-uuid\0")[2].partition("\0")[0]

    def read_prompt(self):
        """Returns the numbers of the last one, if it is new and complete. Raises OSError."""
        if not (data := self.connection.recv(4096)):
            raise ConnectionResetError
        self.received = (self.received + data)[-64:]
        match = PROMPT.search(self.received)
        return match and [int(number, 16) for number in match.groups()]


class GuestWrites:
    """disks: by UUID; other domains do not write. wrong_reads: [(UUID, message)].
    admitted: a guest that has booted in a QEMU from after this time does not write yet."""

    def __init__(self, world):
        self.disks, self.wrong_reads, self.admitted, self.lock = {}, [], 0, threading.RLock()
        self._stamps = itertools.count(1)
        path, wrapper = world.directory / "stamps", world.directory / "sbin/qemu-system-x86_64"
        self._listener = world.enter_context(socket.create_server(str(path), family=socket.AF_UNIX))
        self._listener.setblocking(False)
        path.chmod(0o666)
        wrapper.parent.mkdir()
        wrapper.write_text(WRAPPER.format(path=path))
        wrapper.chmod(0o755)
        assert world.lab.spawn_in_hub(["mount", "--bind", str(wrapper.parent), "/usr/local/sbin"]).wait() == 0
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        """Polls, because each byte would wake it."""
        ports = []
        while self._listener.fileno() >= 0:
            time.sleep(POLL_S)
            with contextlib.suppress(OSError):
                ports.append(Port(self._listener.accept()[0]))
            for port in list(ports):
                try:
                    with self.lock, contextlib.suppress(BlockingIOError):
                        if (prompt := port.read_prompt()) and port.uuid in self.disks:
                            self._reply(port, *prompt)
                except OSError:
                    ports.remove(port)
                    port.connection.close()

    def _reply(self, port, prompt, completed, found):
        disk = self.disks[port.uuid]
        if mismatch := disk.end_write(completed, found):
            self.wrong_reads.append((port.uuid, f"at {time.strftime('%T')}, before write {completed}, {mismatch}"))
        if not disk.holds and (completed or port.began < self.admitted):
            write = disk.begin_write(next(self._stamps))
            port.connection.send(REQUEST.pack(write.stamp, prompt, write.block, write.discards))

    @contextlib.contextmanager
    def held(self, *uuids):
        """These guests begin no write meanwhile."""
        disks, reason = [self.disks[uuid] for uuid in uuids if uuid in self.disks], object()
        with self.lock:
            for disk in disks:
                disk.holds.add(reason)
        try:
            while any((write := disk.write) and time.monotonic() < write.began + WRITE_S for disk in disks):
                time.sleep(POLL_S)
            yield
        finally:
            for disk in disks:
                disk.holds.remove(reason)
