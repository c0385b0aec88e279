#!/usr/bin/python3
"""A `qemu_binary` that runs the real QEMU behind a QMP proxy, which pretends what an emulator never does.

Files in /run/qemu-double control it:

    state-PID       the guest is stopped, and query-status names the run state in the file; without the file it resumes
    refuse-cont     `cont` fails, as it always does in the state internal-error
    slow-cont       the reply to `cont` follows its RESUME event after 2 s
    slow-balloon    query-balloon shows a guest that gives up 1 MiB a second
    arguments       more arguments for a new QEMU
    slow-exit       a new QEMU, which has to fail at once, exits 3 s after it has closed its sockets
"""

import contextlib
import json
import os
import select
import socket
import subprocess
import sys
import time
from pathlib import Path

CONTROL = Path("/run/qemu-double")
QEMU = "qemu-system-x86_64"
OWN_ID = "double"
KVM_REPORT = (
    "KVM internal error. Suberror: 1\nextra data[0]: 0x0000000000000000\nemulation failure\n"
    + "RAX=0000000000000000 RBX=0000000000000000 RCX=0000000000000000 RDX=0000000000000000\n" * 24
)


def send(peer, message, fds=()):
    with contextlib.suppress(OSError):
        socket.send_fds(peer, [json.dumps(message).encode() + b"\n"], fds)


class Proxy:
    """QEMU has one session for its whole life; each agent gets a greeting of its own."""

    def __init__(self, pid, listener, qemu):
        self.pid, self.listener, self.qemu = pid, listener, qemu
        self.agent = self.state = self.balloon = None
        self.unread, self.fds, self.commands = {}, [], {}
        with qemu.makefile("rb", buffering=0) as lines:
            self.greeting = json.loads(lines.readline())
            send(qemu, {"execute": "qmp_capabilities"})
            json.loads(lines.readline())

    def read(self, peer):
        """Returns the complete messages that have arrived, or None at the end."""
        try:
            data, fds, _, _ = socket.recv_fds(peer, 65536, 8)
        except ConnectionError:
            return None
        self.fds += fds
        *lines, self.unread[peer] = (self.unread.get(peer, b"") + data).split(b"\n")
        return [json.loads(line) for line in lines] if data else None

    def from_agent(self, request):
        command = request["execute"]
        if command == "qmp_capabilities":
            send(self.agent, {"id": request["id"], "return": {}})
        elif command == "cont" and (self.state == "internal-error" or (CONTROL / "refuse-cont").exists()):
            send(self.agent, {"id": request["id"], "error": {"class": "GenericError", "desc": "refused by the test"}})
        else:
            self.commands[request["id"]] = command
            fds = [self.fds.pop(0)] if command in ("getfd", "add-fd") else []
            send(self.qemu, request, fds)
            for fd in fds:
                os.close(fd)

    def from_qemu(self, message):
        command = self.commands.pop(message.get("id"), None)
        if command == "query-status" and self.state and not message["return"]["running"]:
            message["return"]["status"] = self.state
        if command == "cont" and (CONTROL / "slow-cont").exists():
            time.sleep(2)
        if command == "query-balloon" and (CONTROL / "slow-balloon").exists():
            self.balloon = self.balloon or (time.monotonic(), message["return"]["actual"])
            message["return"]["actual"] = self.balloon[1] - (int(time.monotonic() - self.balloon[0]) << 20)
        if self.agent and message.get("id") != OWN_ID:
            send(self.agent, message)

    def follow_state_file(self):
        path = CONTROL / f"state-{self.pid}"
        state = path.read_text().strip() if path.exists() else None
        if state == self.state or state == "":
            return
        if state == "internal-error":
            os.write(2, KVM_REPORT.encode())
        self.state = state
        send(self.qemu, {"execute": "stop" if state else "cont", "id": OWN_ID})

    def run(self):
        while True:
            self.follow_state_file()
            for peer in select.select([self.qemu, self.agent or self.listener], [], [], 0.1)[0]:
                if peer is self.listener:
                    self.agent = peer.accept()[0]
                    send(self.agent, self.greeting)
                elif (messages := self.read(peer)) is not None:
                    for message in messages:
                        (self.from_qemu if peer is self.qemu else self.from_agent)(message)
                elif peer is self.qemu:
                    return
                else:
                    self.agent.close()
                    self.agent = None


def main(arguments):
    at = next((i for i, text in enumerate(arguments) if text.startswith("socket,id=qmp,")), None)
    if at is None:
        os.execvp(QEMU, [QEMU, *arguments])
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(arguments[at].split(",")[2].removeprefix("path="))
    listener.listen()
    listener.set_inheritable(True)  # the agent connects when QEMU has it
    ours, its = socket.socketpair()
    its.set_inheritable(True)
    arguments[at] = f"socket,id=qmp,fd={its.fileno()}"
    pid = os.getpid()
    if os.fork() == 0:
        its.close()
        with contextlib.suppress(ValueError, OSError):  # QEMU has ended before it answered
            Proxy(pid, listener, ours).run()
        listener.shutdown(socket.SHUT_RDWR)
        os._exit(0)
    ours.close()
    if (CONTROL / "arguments").exists():
        arguments += (CONTROL / "arguments").read_text().split()
    if not (CONTROL / "slow-exit").exists():
        os.execvp(QEMU, [QEMU, *arguments])
    with subprocess.Popen([QEMU, *arguments], close_fds=False) as qemu:
        its.close()
    listener.close()
    time.sleep(3)
    sys.exit(qemu.returncode)


if __name__ == "__main__":
    main(sys.argv[1:])
