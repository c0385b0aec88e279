"""A VNC viewer for tests: keeps one connection and the current picture.

    rfb_viewer.py PORT PASSWORD

Commands on stdin: `picture` prints its size and its pixels (hexadecimal, packed by zlib), `forget` makes the picture
black: what is there later has been sent anew."""

import select
import socket
import struct
import subprocess
import sys
import zlib

RAW, COPY, HEXTILE, ZRLE, SIZE = 0, 1, 5, 16, -223
PIXEL = 4


def read(wire, size):
    data = b""
    while len(data) < size:
        more = wire.recv(size - len(data))
        if not more:
            raise SystemExit("the connection is gone")
        data += more
    return data


def auth_response(password, challenge):
    key = bytes(int(f"{byte:08b}"[::-1], 2) for byte in password.encode()[:8].ljust(8, b"\0")).hex()
    return subprocess.run(
        ["openssl", "enc", "-des-ede3", "-K", key * 3, "-nopad"], input=challenge, capture_output=True, check=True
    ).stdout


class Viewer:
    def __init__(self, port, password):
        self.wire = wire = socket.create_connection(("127.0.0.1", port), 10)
        wire.settimeout(None)
        assert read(wire, 12) == b"RFB 003.008\n"
        wire.sendall(b"RFB 003.008\n")
        assert read(wire, read(wire, 1)[0]) == b"\2", "it wants no password"
        wire.sendall(b"\2")
        wire.sendall(auth_response(password, read(wire, 16)))
        assert read(wire, 4) == b"\0\0\0\0", "wrong password"
        wire.sendall(b"\1")
        width, height = struct.unpack(">HH", read(wire, 4))
        read(wire, 16)
        read(wire, struct.unpack(">I", read(wire, 4))[0])
        self.resize(width, height)
        wire.sendall(struct.pack(">Bxxx BBBB HHH BBB xxx", 0, 32, 24, 0, 1, 255, 255, 255, 16, 8, 0))
        wire.sendall(struct.pack(">BxH4i", 2, 4, ZRLE, COPY, RAW, SIZE))
        self.request_update(False)

    def resize(self, width, height):
        self.width, self.height, self.rows = width, height, [bytearray(width * PIXEL) for _ in range(height)]

    def request_update(self, new_only=True):
        self.wire.sendall(struct.pack(">BBHHHH", 3, new_only, 0, 0, self.width, self.height))

    def rectangle(self):
        x, y, width, height, encoding = struct.unpack(">HHHHi", read(self.wire, 12))
        if encoding == SIZE:
            self.resize(width, height)
        elif encoding == RAW:
            for row in self.rows[y : y + height]:
                row[x * PIXEL : (x + width) * PIXEL] = read(self.wire, width * PIXEL)
        else:
            assert encoding == COPY, f"encoding {encoding}"
            from_x, from_y = struct.unpack(">HH", read(self.wire, 4))
            piece = [
                bytes(row[from_x * PIXEL : (from_x + width) * PIXEL]) for row in self.rows[from_y : from_y + height]
            ]
            for row, pixels in zip(self.rows[y : y + height], piece):
                row[x * PIXEL : (x + width) * PIXEL] = pixels

    def hear(self):
        kind = read(self.wire, 1)[0]
        if kind == 0:
            for _ in range(struct.unpack(">xH", read(self.wire, 3))[0]):
                self.rectangle()
            self.request_update()
        else:
            assert kind == 2, f"message {kind}"  # the bell


def main():
    viewer = Viewer(int(sys.argv[1]), sys.argv[2])
    while True:
        ready, _, _ = select.select([viewer.wire, sys.stdin], [], [])
        if viewer.wire in ready:
            viewer.hear()
        elif (line := sys.stdin.readline().strip()) == "forget":
            viewer.resize(viewer.width, viewer.height)
        elif line == "picture":
            print(viewer.width, viewer.height, zlib.compress(b"".join(viewer.rows)).hex(), flush=True)
        else:
            return


main()
