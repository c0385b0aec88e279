"""Runs in a host for tools/bench api: prints the times of `clusterctl list` in ms, in turn on the host's socket and
after a login, each as a new process.

remote_list.py TOKEN RUNS
"""

import json
import os
import subprocess
import sys
import time

LISTS = 5  # in a run


def list_ms(context):
    began = time.monotonic()
    for _ in range(LISTS):
        subprocess.run(["clusterctl", "--context", context, "list"], check=True, stdout=subprocess.DEVNULL)
    return (time.monotonic() - began) * 1000 / LISTS


os.environ["XDG_CONFIG_HOME"] = "/run/laptop"
login = "clusterctl login https://hostA --context remote --ca /etc/gantry/pki/ca.crt --token-file -"
subprocess.run(login.split(), input=sys.argv[1], text=True, check=True, stdout=subprocess.DEVNULL)
local, remote = zip(*((list_ms("local"), list_ms("remote")) for _ in range(int(sys.argv[2]))))
print(json.dumps({"remote.local_list_ms": local, "remote.list_ms": remote}))
