"""Runs and times commands inside a host, without the overhead of the lab.

A JSON object a line: {"argv": [...]} runs a command to its end; with "qmp": PATH it is a QEMU, which is timed until
its guest
runs, and then ended. The answer, a line too: {"ms": ..., "status": ..., "output": ...}.
"""

import json
import socket
import subprocess
import sys
import time

POLL_S = 0.001
GIVE_UP_S = 30


def run(argv):
    began = time.monotonic()
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return {"ms": (time.monotonic() - began) * 1000, "status": done.returncode, "output": done.stdout}


def connect(path, began):
    """A session of QMP, with its commands open, as soon as QEMU listens."""
    while True:
        qmp = socket.socket(socket.AF_UNIX)
        try:
            qmp.connect(path)
            break
        except OSError:
            qmp.close()
            if time.monotonic() > began + GIVE_UP_S:
                raise
            time.sleep(POLL_S)
    qmp.settimeout(GIVE_UP_S)
    return qmp.makefile("rw")


def execute(qmp, command):
    qmp.write(json.dumps({"execute": command}) + "\n")
    qmp.flush()
    while "return" not in (reply := json.loads(qmp.readline())):
        if "error" in reply:
            raise RuntimeError(f"{command}: {reply['error']['desc']}")


def start_qemu(argv, path):
    began = time.monotonic()
    # A session of its own, as the agent gives it: the kernel shares the processors out by session.
    process = subprocess.Popen(
        argv, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True
    )
    try:
        qmp = connect(path, began)
        qmp.readline()
        execute(qmp, "qmp_capabilities")
        execute(qmp, "cont")
        return {"ms": (time.monotonic() - began) * 1000, "status": 0, "output": ""}
    finally:
        process.kill()
        process.wait()


for line in sys.stdin:
    order = json.loads(line)
    reply = start_qemu(order["argv"], order["qmp"]) if "qmp" in order else run(order["argv"])
    print(json.dumps(reply), flush=True)
