#!/usr/bin/python3 -ISE
"""Runs a command in a host that is a virtual machine as if it ran here, with input, output, exit status and terminal.

    vm_exec.py ADDRESS PORT PID COMMAND...      in the hub's net namespace; vm_agent.py is the other end
    vm_exec.py ADDRESS PORT PID --init JSON     a request to the host's PID 1

PID is the host's QEMU: a host that loses its power says no goodbye. The command gets this one's environment. Ends
with 128 + N where the command died of signal N, 255 if the host is gone.
"""

import json
import os
import select
import signal
import socket
import struct
import sys
import threading

INPUT, OUTPUT, ERRORS, EXIT = range(4)
HEADER = struct.Struct("!BI")
CONNECT_TIMEOUT_S = 10
HOST_GONE = 255


def send_frame(connection, kind, data):
    connection.sendall(HEADER.pack(kind, len(data)) + data)


def read_frame(stream):
    """(kind, data), or None at the end."""
    header = stream.read(HEADER.size)
    if len(header) < HEADER.size:
        return None
    kind, length = HEADER.unpack(header)
    return kind, stream.read(length)


def feed(connection):
    """Our input, to its end."""
    try:
        while data := os.read(0, 65536):
            send_frame(connection, INPUT, data)
        send_frame(connection, INPUT, b"")
    except OSError:
        pass  # the command has ended


def watch(pid, connection):
    """Hangs up when the host has lost its power."""
    try:
        select.select([os.pidfd_open(pid)], [], [])
    except ProcessLookupError:
        pass
    connection.shutdown(socket.SHUT_RDWR)


def write_all(descriptor, data):
    while data:
        data = data[os.write(descriptor, data):]


def talk(connection):
    """Everything the command says, until it has ended; its exit status."""
    threading.Thread(target=feed, args=[connection], daemon=True).start()
    stream = connection.makefile("rb")
    while frame := read_frame(stream):
        kind, data = frame
        if kind == EXIT:
            status = int(data)
            return status if status >= 0 else 128 - status
        write_all(1 if kind == OUTPUT else 2, data)
    print("vm_exec: the host is gone", file=sys.stderr)
    return HOST_GONE


def main(address, port, pid, *argv):
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    try:
        connection = socket.create_connection((address, int(port)), CONNECT_TIMEOUT_S)
    except OSError as error:
        print(f"vm_exec: the host does not answer: {error}", file=sys.stderr)
        return HOST_GONE
    connection.settimeout(None)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    threading.Thread(target=watch, args=[int(pid), connection], daemon=True).start()
    terminal = None
    if argv[0] == "--init":
        request = {"init": json.loads(argv[1])}
    else:
        if all(os.isatty(descriptor) for descriptor in range(3)):
            terminal = list(os.get_terminal_size())[::-1]
        request = {"argv": argv, "environment": dict(os.environ), "terminal": terminal}
    connection.sendall(json.dumps(request).encode() + b"\n")
    if not terminal:
        return talk(connection)
    import termios
    import tty
    before = termios.tcgetattr(0)
    try:
        tty.setraw(0)
        return talk(connection)
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, before)


if __name__ == "__main__":
    status = main(*sys.argv[1:])
    sys.stdout.flush()
    os._exit(status)  # the thread that reads our input may wait for ever
