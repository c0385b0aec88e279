"""After all is deleted, the hosts and pools have no more than those of the new cluster. No daemon grows."""

import contextlib
import ctypes
import itertools
import os
import re
import shutil
import struct
from collections import Counter, defaultdict
from pathlib import Path

from lab.soak import witness
from lab.soak.subject import Subject
from lab.soak.world import eventually

DIRECTORIES = ("/etc/gantry", "/etc/corosync", "/var/lib/gantry", "/var/log/gantry", "/run", "/dev/shm")
LISTS = ("domains", "templates", "volumes", "images")
DAEMONS = ("clusterd", "gantry-agent", "gantry-httpd", "gantry-xenstored")
# What is created on first use or changes its name, and exists only once.
PERMANENT = re.compile(
    r"""
    \ /run/lab/
    | \ /var/lib/gantry/maintenance/(begun|lock|log|result)$
    | \ /dev/shm/qb-                     # corosync's connections
    | /\.gantry/\ in\ a\ pool             # for its leases
    | /\.gantry-heartbeats/([\w-]+\.host\w)?\ in\ a\ pool  # one file for each host
    | \ /(run|var/lib|var/log)/gantry/([\w-]+|replicas/\w+)/$
    """,
    re.VERBOSE,
)
# The agent loads its firewall for the first tap, malloc keeps buffers, and events and tasks grow up to their limits.
SPARE = {"descriptors": 24, "KiB": 48 << 10}
STEP = {"descriptors": 2, "KiB": 2 << 10}  # a leak, if a process grows by this much in each of GROWING_EPISODES
GROWING_EPISODES = 3
# LIMIT_TASKS_KEPT. Until the model keeps as many, and its events, clusterd grows by about a STEP in each episode.
TASKS_KEPT = 500
TIMEOUT_S = 8
SYS_BPF, BPF_MAP_GET_NEXT_KEY, BPF_MAP_GET_FD_BY_ID, BPF_MAP_TYPE_HASH_OF_MAPS = 321, 4, 14, 13


def entries(root, directory=""):
    """Yields the paths below root + directory, without root."""
    for parent, directories, files in os.walk(f"{root}{directory}"):
        for name in files + [f"{name}/" for name in directories]:
            yield f"{parent.removeprefix(str(root))}/{name}"


def descriptors(pid):
    """Counts the open files of a process by what they are."""
    found = Counter()
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            found[re.sub(r":\[\d+]", "", os.readlink(link))] += 1
    return found


def has_inner_bpf_maps(pid):
    def bpf(command, attributes):
        return ctypes.CDLL(None).syscall(SYS_BPF, command, attributes, len(attributes))

    for info in Path(f"/proc/{pid}/fdinfo").iterdir():
        if match := re.search(rf"map_type:\s*{BPF_MAP_TYPE_HASH_OF_MAPS}\n.*map_id:\s*(\d+)", info.read_text(), re.S):
            fd, key = bpf(BPF_MAP_GET_FD_BY_ID, struct.pack("I", int(match[1]))), ctypes.create_string_buffer(512)
            has_key = bpf(BPF_MAP_GET_NEXT_KEY, struct.pack("IQQ", fd, 0, ctypes.addressof(key))) == 0
            os.close(fd)
            if has_key:
                return True
    return False


def usage_of(pid):
    kib = int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1])
    return Counter(descriptors=descriptors(pid).total(), KiB=kib)


class Leaks(Subject):
    """inventory: of the new cluster. usage: by daemon, the highest there.
    history: by process and unit, after each episode; clusterd's memory only once TASKS_KEPT is reached."""

    def set_up(self):
        self.inventory, self.usage, self.history = self._inventory(), defaultdict(Counter), defaultdict(list)
        for _, daemon, pid in self._daemons():
            self.usage[daemon] |= usage_of(pid)

    def _programs(self, host):
        return {pid: Path(argv[0]).name for pid, argv in self.world.outages.processes(host).items()}

    def _daemons(self):
        hosts = self.world.lab.hosts
        return [(host, name, pid) for host in hosts for pid, name in self._programs(host).items() if name in DAEMONS]

    def _objects_of(self, host):
        init = Path(f"/proc/{witness.init_pid(self.world.lab, host)}")
        for directory in DIRECTORIES:
            yield from (f"file {path}" for path in entries(init / "root", directory))
        yield from (f"file {path} in a pool" for path in entries(self.world.storage.disks[host].local))
        yield from (f"mount {line.split()[1]}" for line in (init / "mounts").read_text().splitlines())
        yield from (f"link {name}" for name in re.findall(r"(\S+):", (init / "net/dev").read_text()))
        for pid, program in self._programs(host).items():
            yield f"process {program}"
            with contextlib.suppress(FileNotFoundError):
                held = descriptors(pid).elements() if program in DAEMONS else ()
                yield from (f"descriptor {file} of {program}" for file in held if re.search("deleted|/tun", file))
                yield from ["eBPF table of a tap's connections"] * (program in DAEMONS and has_inner_bpf_maps(pid))
        rules = self.world.lab.exec(host, ["nft", "--stateless", "list", "ruleset"]).stdout
        yield from (f"nftables {line.strip()}" for line in rules.splitlines() if line.strip("\t }"))

    def _inventory(self):
        """Returns a Counter of objects for each place."""
        places = {host: self._objects_of(host) for host in self.world.lab.hosts}
        places["the NFS server"] = (f"file {path} in a pool" for path in entries(self.world.lab.store_path()))
        places["the API"] = (f"{kind} {item}" for kind in LISTS for item in self.world.admin.list(kind))
        # The logs of a self-test's guest stay as long as its task is listed (selftest.md).
        tests = [
            task["domain"] for task in self.world.admin.list("tasks", ["kind", "domain"]) if task["kind"] == "selftest"
        ]
        logs = [rf"\ /var/log/gantry/.*{name.removeprefix('selftest')}" for name in tests if name]
        kept = re.compile("|".join([PERMANENT.pattern, *logs]), re.VERBOSE)
        return {place: Counter(item for item in items if not kept.search(item)) for place, items in places.items()}

    def _leftovers(self):
        """Members and workers exchange their roles, so each host may have what any had."""
        allowed = Counter()
        for objects in self.inventory.values():
            allowed |= objects
        return {place: sorted(more) for place, objects in self._inventory().items() if (more := objects - allowed)}

    def _growth(self):
        for host, daemon, pid in self._daemons():
            for unit, value in usage_of(pid).items():
                values = self.history[pid, unit][-GROWING_EPISODES:] + [value]
                steps = sum(after - before >= STEP[unit] for before, after in itertools.pairwise(values))
                if steps == GROWING_EPISODES or value > self.usage[daemon][unit] + SPARE[unit]:
                    files = descriptors(pid).most_common(5)
                    yield f"{daemon} on {host} had {self.usage[daemon][unit]} {unit}, and then {values}; open: {files}"

    def _delete_announced_files(self):
        """If a host fails while it creates or deletes a local volume, that is up to the administrator (storage.md)."""
        for task in self.world.admin.list("tasks", ["volume", "reason_codes"]):
            if task["volume"] and {"maker_died", "importer_died", "deleter_died"} & set(task["reason_codes"] or ()):
                pool, _, name = task["volume"].partition("/")
                for directory in (disk.local / pool for disk in self.world.storage.disks.values()):
                    shutil.rmtree(directory / ".gantry" / name, ignore_errors=True)
                    for file in directory.glob(f"*{name}.*"):
                        file.unlink()

    def check_empty(self):
        self._delete_announced_files()
        self.world.reconnect()
        eventually("leftovers", self._leftovers, TIMEOUT_S)
        eventually("daemon-grows", lambda: list(self._growth()), TIMEOUT_S)
        is_warm = len(list(self.world.admin.list("tasks", ["kind"]))) >= TASKS_KEPT
        for _, daemon, pid in self._daemons():
            for unit, value in usage_of(pid).items():
                if is_warm or (daemon, unit) != ("clusterd", "KiB"):
                    self.history[pid, unit].append(value)
