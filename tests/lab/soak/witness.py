"""What happens on the hosts, as the kernel and the logs show it. Nothing here depends on the cluster's own view."""

import contextlib
import itertools
import json
import os
import time
from collections import defaultdict, namedtuple
from pathlib import Path

SILENCE_S = 2  # a guest that runs sends ticks more often
OVERLAP_S = 3  # QEMU announces a guest that has arrived for less time, even if it never runs there

Activity = namedtuple("Activity", "frames first last")


def init_pid(lab, host):
    """Returns None if the host is off. Like all process IDs here, it is valid outside the lab."""
    try:
        return json.loads((lab.host_state(host) / "pid").read_text())["pid"]
    except (OSError, ValueError):
        return None


def processes(lab, host):
    """Returns the arguments of each process of the host, by its ID."""
    found = {}
    with contextlib.suppress(OSError):
        namespace = os.readlink(f"/proc/{init_pid(lab, host)}/ns/uts")
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/{pid}/ns/uts") == namespace:
                    found[int(pid)] = Path(f"/proc/{pid}/cmdline").read_text(errors="replace").split("\0")[:-1]
    return {pid: argv for pid, argv in found.items() if argv}


def qemu_uuids(lab, host):
    """Returns (the domain's UUID, the process ID within the host) of each QEMU. It is much cheaper than processes()."""
    found, proc = [], Path(f"/proc/{init_pid(lab, host)}/root/proc")
    with contextlib.suppress(OSError):
        for pid in filter(str.isdigit, os.listdir(proc)):
            with contextlib.suppress(OSError):
                if uuid := uuid_of_qemu((proc / pid / "cmdline").read_text(errors="replace").split("\0")):
                    found.append((uuid, int(pid)))
    return found


def uuid_of_qemu(argv):
    """Returns None for another program."""
    return argv[argv.index("-uuid") + 1] if "qemu-system" in argv[0] and "-uuid" in argv else None


def sent_frames(lab):
    """Returns how many frames guests have sent, by (tap, host). A NIC's tap has the same name on each host."""
    counts = {}
    for host in lab.hosts:
        with contextlib.suppress(OSError):
            lines = Path(f"/proc/{init_pid(lab, host)}/net/dev").read_text().splitlines()
            for name, *counters in map(str.split, lines):
                if name.startswith("vif"):
                    counts[name.rstrip(":"), host] = int(counters[1])
    return counts


class GuestActivity:
    """Finds guests that run on two hosts. Unlike the observer it is not misled by clones, firewalls or cut cables."""

    def __init__(self):
        self.duplicates, self._taps = set(), {}

    def add_sample(self, counts, now=None):
        """counts: of sent_frames(), several times a second."""
        now, former, self._taps = now or time.monotonic(), self._taps, {}
        for key, frames in counts.items():
            activity = former.get(key)
            if not activity or frames < activity.frames:
                activity = Activity(frames, now, now)
            elif frames > activity.frames:
                activity = Activity(frames, now if now - activity.last > SILENCE_S else activity.first, now)
            self._taps[key] = activity
        for ((tap, host), a), ((other_tap, other_host), b) in itertools.combinations(self._taps.items(), 2):
            if tap == other_tap and min(a.last, b.last) - max(a.first, b.first) > OVERLAP_S:
                self.duplicates.add(f"the guest behind {tap} has run on {host} and {other_host} at the same time")


class LogReader:
    def __init__(self):
        self._offsets = defaultdict(int)

    def new_lines(self, path):
        """Returns the complete lines that were appended since the last call."""
        try:
            with open(path, "rb") as log:
                log.seek(self._offsets[path])
                text, newline, _ = log.read().rpartition(b"\n")
        except FileNotFoundError:
            return []
        self._offsets[path] += len(text + newline)
        return text.decode(errors="replace").splitlines()
