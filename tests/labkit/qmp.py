"""A QMP client for tests and benchmarks that run a QEMU of their own."""

import json
import socket
import time


class Qmp:
    """The few QMP commands of a raw migration."""

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        deadline = time.monotonic() + 20
        while True:
            try:
                self.socket.connect(str(path))
                break
            except OSError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.005)
        self.socket.settimeout(120)
        self.events = {}  # an event, or a status of the migration -> when it last came, by time.monotonic()
        self.file = self.socket.makefile("r")
        self.file.readline()
        self.run("qmp_capabilities")

    def read(self):
        message = json.loads(self.file.readline())
        if "event" in message:
            at = message["timestamp"]["seconds"] + message["timestamp"]["microseconds"] / 1e6
            self.events[message.get("data", {}).get("status", message["event"])] = at - time.time() + time.monotonic()
        return message

    def run(self, command, **arguments):
        self.socket.sendall(json.dumps({"execute": command, "arguments": arguments}).encode() + b"\n")
        while True:
            reply = self.read()
            if "return" in reply:
                return reply["return"]
            if "error" in reply:
                raise RuntimeError(f"{command}: {reply['error']['desc']}")

    def wait(self, status):
        while status not in self.events:
            if "failed" in self.events:
                raise RuntimeError("the raw migration failed")
            self.read()
