"""Records the traffic on a host's cluster cable, and lets tests search it.

    with lab.capture("hostB") as wire:
        cluster.ctl("migrate", "web1", "hostC")
    assert not wire.holds(secret)

As a program (`capture.py INTERFACE`, in the hub's namespaces) it is the listener: frames to standard output until
standard
input ends, then the number of frames and of those it lost on standard error.
"""

import select
import socket
import struct
import subprocess
import sys
import tempfile

ETH_P_ALL = 3
SOL_PACKET = 263
PACKET_STATISTICS = 6
SO_RCVBUFFORCE = 33
BUFFER_BYTES = 256 << 20  # a busy machine may leave the listener waiting while a guest goes by
FRAME_MAX = 1 << 18  # one that is yet to be cut into packets (GSO) is longer than the MTU
END_TIMEOUT_S = 60


class Capture:
    """Listens between __enter__ and __exit__; after that `frames`, `bytes` and `holds`."""

    def __init__(self, spawn_in_hub, interface):
        self.interface = interface
        self.spawn_in_hub = spawn_in_hub
        self.file = tempfile.TemporaryFile()
        self.frames = self.bytes = 0

    def __enter__(self):
        self.listener = self.spawn_in_hub(
            ["/usr/bin/python3", "-IS", __file__, self.interface],
            stdin=subprocess.PIPE,
            stdout=self.file,
            stderr=subprocess.PIPE,
            text=True,
        )
        output = self.listener.stderr.readline()
        if output != "ready\n":
            self.listener.kill()
            raise OSError(f"no capture on {self.interface}: {output}{self.listener.communicate()[1]}")
        return self

    def __exit__(self, *_):
        try:
            output = self.listener.communicate(timeout=END_TIMEOUT_S)[1]  # closes its standard input
        except subprocess.TimeoutExpired:
            self.listener.kill()
            raise
        self.frames, lost = map(int, output.split())
        self.bytes = self.file.seek(0, 2)
        if lost:
            raise OSError(
                f"the capture on {self.interface} lost {lost} of {self.frames} frames: what it holds proves nothing"
            )

    def holds(self, *pieces):
        """How many of the pieces went over the cable as they are. The end of a packet may cut one: give several short
        ones."""
        self.file.seek(0)
        seen = self.file.read()  # searching a mapping would be many times slower
        return sum(piece in seen for piece in pieces)


def listen(interface):
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as wire, open(1, "wb", 1 << 20) as output:
        wire.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_BYTES)
        wire.bind((interface, ETH_P_ALL))
        print("ready", file=sys.stderr, flush=True)
        wire.setblocking(False)
        ended = False
        while True:
            try:
                output.write(wire.recv(FRAME_MAX))
            except BlockingIOError:  # all that had come is written
                if ended:
                    break
                ended = sys.stdin in select.select([wire, sys.stdin], [], [])[0]
        frames, lost = struct.unpack("II", wire.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
    print(frames, lost, file=sys.stderr)


if __name__ == "__main__":
    listen(sys.argv[1])
