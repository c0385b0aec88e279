"""Runs commands in a host that is a virtual machine, for vm_exec.py outside, with one TCP connection for each.

First line, from outside: JSON with argv, environment, terminal (rows and columns, or null); or with init, a request to
the host's PID 1, whose answer comes back as output. Then frames of a kind, a length and so many bytes, both ways.
The command ends (SIGKILL) with its connection.
"""

import contextlib
import fcntl
import json
import os
import pty
import signal
import socket
import socketserver
import struct
import subprocess
import termios
import threading

from .layout import CONTROL_PORT, VM_INIT_SOCKET
from .vm_exec import ERRORS, EXIT, INPUT, OUTPUT, read_frame, send_frame


class Command(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self):
        self.sending = threading.Lock()
        request = json.loads(self.rfile.readline())
        with contextlib.suppress(OSError):  # whoever asked has gone
            if "init" in request:
                self.query_init(request["init"])
            else:
                self.run(request)

    def send(self, kind, data=b""):
        with self.sending:
            send_frame(self.connection, kind, data)

    def query_init(self, request):
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as control:
            control.connect(VM_INIT_SOCKET)
            control.sendall(json.dumps(request).encode() + b"\n")
            self.send(OUTPUT, control.makefile("rb").readline())
        self.send(EXIT, b"0")

    def run(self, request):
        ours = []
        if request["terminal"]:
            master, slave = pty.openpty()
            fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("4H", *request["terminal"], 0, 0))
            files, ours = (slave, slave, slave), [slave]
        else:
            files = (subprocess.PIPE,) * 3
        try:
            process = subprocess.Popen(
                request["argv"],
                stdin=files[0],
                stdout=files[1],
                stderr=files[2],
                env=request["environment"],
                cwd="/",
                start_new_session=True,
            )
        except OSError as error:
            self.send(ERRORS, f"{request['argv'][0]}: {error.strerror}\n".encode())
            self.send(EXIT, b"127")
            return
        finally:
            for descriptor in ours:
                os.close(descriptor)
        if request["terminal"]:
            outputs, self.input = [(master, OUTPUT)], os.fdopen(master, "wb", 0, closefd=False)
        else:
            outputs = [(process.stdout.fileno(), OUTPUT), (process.stderr.fileno(), ERRORS)]
            self.input = process.stdin
        threading.Thread(target=self.feed, args=[process], daemon=True).start()
        pumps = [threading.Thread(target=self.pump, args=output, daemon=True) for output in outputs]
        for pump in pumps:
            pump.start()
        for pump in pumps:
            pump.join()
        self.send(EXIT, str(process.wait()).encode())

    def pump(self, descriptor, kind):
        with contextlib.suppress(OSError):  # a terminal's end, or whoever asked has gone
            while data := os.read(descriptor, 65536):
                self.send(kind, data)

    def feed(self, process):
        """What comes from outside is the command's input; the end of the connection is its end."""
        with contextlib.suppress(OSError, ValueError):
            while frame := read_frame(self.rfile):
                try:
                    if frame[1]:
                        self.input.write(frame[1])
                        self.input.flush()
                    else:
                        self.input.close()
                except (BrokenPipeError, ValueError):
                    pass  # it does not want to know
        if process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGKILL)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 64


def serve():
    """Never returns."""
    Server(("", CONTROL_PORT), Command).serve_forever()
