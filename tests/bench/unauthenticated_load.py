"""Runs in a host for tools/bench rights: opens unauthenticated connections that send as much as they are allowed to,
and stay. Prints the maximum memory of the program in MiB.

unauthenticated_load.py clusterd|gantry-httpd CONNECTIONS
"""

import os
import re
import socket
import ssl
import struct
import sys
import time
from pathlib import Path

FRAMES = (4 << 20, 64 << 10)  # the largest of anybody; of a stranger
BODY = 1_000_000
EACH = 5  # connections of one user, of one address


def send(connection, data):
    """As much as is taken. False: there is an answer already, a refusal."""
    connection.settimeout(2)
    try:
        connection.sendall(data)
        connection.settimeout(0.02)
        connection.recv(1)
    except TimeoutError:
        return True
    except OSError:
        pass
    return False


def flood_clusterd(number):
    """As another user than root. Whose large frame is refused tries a small one."""
    for size in FRAMES:
        connection = socket.socket(socket.AF_UNIX)
        os.seteuid(20000 + number // EACH)
        try:
            connection.connect("/run/gantry/ctl.sock")
        finally:
            os.seteuid(0)
        if send(connection, b"Gy\1\1" + struct.pack(">I", size) + bytes(size - 8)):
            break
    return connection


def flood_httpd(number):
    """Without a token, or with one that looks like one. Whose body is refused stays in the middle of his headers."""
    tls = ssl.create_default_context(cafile="/etc/gantry/pki/ca.crt")
    tls.check_hostname = False
    token = f"Authorization: Bearer {number:064x}\r\n" if number % 2 else ""
    head = f"POST /api/v1/domains HTTP/1.1\r\nHost: x\r\n{token}Content-Length: {BODY}\r\n"
    for rest in ("\r\n" + "x" * (BODY - 8), "Cookie: " + "x" * 8000):
        plain = socket.create_connection(("127.0.0.1", 8443), 10, (f"127.0.1.{1 + number // EACH}", 0))
        connection = tls.wrap_socket(plain)
        if send(connection, (head + rest).encode()):
            break
    return connection


def most_mib(program):
    for status in Path("/proc").glob("[0-9]*/status"):
        text = status.read_text()
        if text.startswith(f"Name:\t{program}\n"):
            return int(re.search(r"VmHWM:\s+(\d+)", text)[1]) / 1024
    raise SystemExit(f"{program} does not run")


def main():
    program, connections = sys.argv[1], int(sys.argv[2])
    flood = {"clusterd": flood_clusterd, "gantry-httpd": flood_httpd}[program]
    kept = [flood(number) for number in range(connections)]
    time.sleep(1)
    print(round(most_mib(program), 1))
    del kept


main()
