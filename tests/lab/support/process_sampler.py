"""Samples all processes of a host until its input ends. Then prints the last state of each as JSON."""

import contextlib
import json
import os
import select
import sys
from pathlib import Path

os.nice(-10)
seen = {}
while not select.select([sys.stdin], [], [], 0.02)[0]:
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            # In this order, so that a program never appears with the user that the process had before exec().
            program, *arguments = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
            status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
            parent = status["PPid"].strip()
            # The lab's init and the commands of the test have no parent in the host.
            if program and (parent == "1" or parent in seen):
                command = " ".join([os.path.basename(program), *arguments])
                seen[pid] = {"command": command, "uid": int(status["Uid"].split()[1]), "parent": parent}
print(json.dumps(seen))
