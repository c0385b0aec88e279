"""Decides whether the labs of this machine run their guests with KVM, by the agent's own test.

GANTRY_LAB_ACCEL=kvm or tcg overrides it. A KVM that is too slow takes 8 s to fail the test, so the result is kept
for all labs: until /dev/kvm changes or the machine boots, and a failure for an hour at most.
"""

import fcntl
import json
import os
import subprocess
import time
from pathlib import Path

from .layout import PROGRAMS, SYSTEM_PATH, LabError, state_base

KVM = Path("/dev/kvm")
FAILURE_VALID_S = 3600


def run_agent_test(build):
    """Returns "kvm" or "tcg", or None if the test did not run."""
    agent = Path(build) / PROGRAMS["gantry-agent"] / "gantry-agent"
    argv = [agent, "--test-kvm", "--config", "/dev/null"]
    path = f"{os.environ.get('PATH', '')}:{SYSTEM_PATH}"
    done = subprocess.run(argv, capture_output=True, text=True, env={**os.environ, "PATH": path})
    return done.stdout.split(":")[0] if done.returncode == 0 else None


def machine_accel(build):
    """Returns "kvm" or "tcg". build: the directory with the agent."""
    chosen = os.environ.get("GANTRY_LAB_ACCEL")
    if chosen not in (None, "", "kvm", "tcg"):
        raise LabError(f"GANTRY_LAB_ACCEL is {chosen!r}: use kvm or tcg, or leave it out")
    if chosen or not KVM.exists():
        return chosen or "tcg"
    key = [Path("/proc/sys/kernel/random/boot_id").read_text(), KVM.stat().st_ino]
    base = state_base()
    base.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{base}.accel", "a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        known = json.loads(file.read() or "{}")
        if known.get("key") == key and (known["accel"] == "kvm" or time.monotonic() < known["until"]):
            return known["accel"]
        accel = run_agent_test(build)
        if accel:
            file.truncate(0)
            json.dump({"key": key, "accel": accel, "until": time.monotonic() + FAILURE_VALID_S}, file)
        return accel or "tcg"
