"""tools/bench backup: backups of a disk of 20 GiB with a Debian, compared with restic, borg and cp on the same file.

A guest has the disk, and all others read the same file. Each run begins with new repositories, then 1 % of the disk
changes: 1 MiB in every 100. What is compared is the time of `clusterctl backup create` and `restore --backup`, with
everything that the cluster does around them. The disk is made once (tools/setup has mmdebstrap) and kept in STATE_DIR.
"""

import contextlib
import os
import re
import shutil
import subprocess
import tempfile
import threading
import time
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster

from .bench_log import BUSY_WARN, STATE_DIR, busy_elsewhere, middle

HOST, NAME, POOL = "hostA", "debian", "directory"
PACKAGES = "build-essential,linux-image-amd64,openssh-server,python3"
DISK_GIB = 20
STEP_MIB = 100  # of which one changes
SOURCE_MIB = 200  # what changes becomes like what is there, and everybody stores it
WRITE_S = 12
# Files of 16 MiB that are written over and over, with content of the disk.
WRITER = (
    "dd if=/dev/vda of=/data bs=1M count=16 skip=200 2>/dev/null; (while :; do for n in 1 2 3 4 5 6 7 8; do "
    "dd if=/data of=/dev/vda bs=64k seek=$((n*1600)) oflag=direct; done; done) >/dev/null 2>&1 &"
)
TARGETS = {
    "first_to_restic": 0.5,
    "next_to_restic": 0.05,
    "stored_to_borg": 1.1,
    "restore_to_cp": 1.3,
    "pause_ms": 100,
    "guest_write_ratio": 0.8,  # this one at least
    "hung_write_ratio": 0.8,
    "agent_peak_mib": 256,
}


def run(*argv, **environment):
    subprocess.run([str(arg) for arg in argv], check=True, stdout=subprocess.DEVNULL, env=os.environ | environment)


def seconds(act, *argv, **options):
    began = time.monotonic()
    act(*argv, **options)
    return time.monotonic() - began


def debian_disk():
    """Makes it if it does not exist, which takes some minutes."""
    disk = Path(STATE_DIR) / "debian.raw"
    if disk.exists():
        return disk
    disk.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=disk.parent) as directory:
        print(f"a Debian is installed into {disk}", flush=True)
        tree, half = Path(directory) / "tree", Path(directory) / "disk"
        options = ["--quiet", "--mode=root", "--variant=important", f"--include={PACKAGES}"]
        run("unshare", "--mount", "mmdebstrap", *options, "bookworm", tree)  # what it mounts ends with it
        run("mkfs.ext4", "-q", "-d", tree, half, f"{DISK_GIB}G")
        half.rename(disk)
    return disk


def stored_bytes(directory):
    return sum(path.stat().st_size for path in directory.rglob("*") if path.is_file())


class Restic:
    def __init__(self, directory):
        self.directory = directory
        self.environment = {"RESTIC_PASSWORD": "bench", "RESTIC_CACHE_DIR": f"{directory}-cache"}
        self.run("init", "--repository-version", "2")

    def run(self, *args):
        run("restic", "--quiet", "-r", self.directory, *args, **self.environment)

    def backup(self, disk):
        self.run("backup", disk)


class Borg:
    def __init__(self, directory):
        self.directory, self.number = directory, 0
        self.environment = {"BORG_PASSPHRASE": "bench", "BORG_BASE_DIR": f"{directory}-base"}
        run("borg", "--error", "init", "-e", "repokey", directory, **self.environment)

    def backup(self, disk):
        self.number += 1
        run("borg", "create", "-C", "zstd", f"{self.directory}::{self.number}", disk, **self.environment)


class Ours:
    """A cluster of one host with a guest that has the disk."""

    def __init__(self, cluster, directory, disk, gib):
        self.cluster, self.directory, self.peaks, self.markers = cluster, directory, {}, 0
        (directory / "pool").mkdir()
        self.disk = directory / "pool" / f"{NAME}.raw"
        run("cp", "--sparse=always", disk, self.disk)
        os.truncate(self.disk, gib << 30)
        cluster.ctl("pool", "create", POOL, f"dir:{directory}/pool")
        cluster.ctl("vol", "adopt", f"{POOL}/{NAME}", timeout=300)
        config = [f"disk = ['{POOL}/{NAME},raw,xvda,rw']"]
        self.address = cluster.add_guest(NAME, mb=4, rate=0, disk=False, more=config, extra="gw.disk=none")

    def new_repository(self, name):
        (self.directory / name).mkdir()
        self.cluster.ctl(
            "repo", "create", name, f"dir:{self.directory}/{name}", "--key-file", f"/etc/gantry/{name}.key"
        )

    def backup(self, name):
        self.cluster.ctl("backup", "create", NAME, "--to", name, timeout=3600)

    def restore(self, repository):
        self.cluster.ctl("restore", "--backup", f"{NAME}@last", "--repo", repository, "--as", "copy", timeout=3600)

    def delete_copy(self):
        self.cluster.ctl("undefine", "copy")
        for volume in self.cluster.json("vol", "list", POOL):
            if volume["name"] != NAME:
                self.cluster.ctl("vol", "delete", f"{POOL}/{volume['name']}", "--yes", timeout=300)

    def change(self, number):
        """Turns the letters of one MiB into others and writes it elsewhere, once every 100 MiB."""
        steps = (self.disk.stat().st_size >> 20) // STEP_MIB
        one = (
            f"dd if=/dev/vda bs=1M count=1 skip=$(({SOURCE_MIB}+n*2)) 2>/dev/null | busybox tr a-zA-Z b-zA-Za | "
            f"dd of=/dev/vda bs=1M seek=$((n*{STEP_MIB}+{7 * number + 50})) iflag=fullblock oflag=direct 2>/dev/null"
        )
        self.run_in_guest(f"n=0; while [ $n -lt {steps} ]; do {one}; n=$((n+1)); done", 600)

    def run_in_guest(self, command, timeout=60):
        """Returns the words of the guest's answer. The console also shows earlier ones."""
        self.markers += 1
        marker = f"SAID{self.markers}:"
        line = self.cluster.console(NAME, f"echo {marker} $({command})", marker, timeout, again=timeout)
        return line.split(marker)[1].split()

    def written(self):
        """(seconds, bytes) by the guest's own clock."""
        args = self.run_in_guest("cat /proc/uptime /sys/block/vda/stat")
        return float(args[0]), int(args[8]) * 512

    def write_rate(self, act):
        """Bytes per second that the guest writes until act() returns."""
        began, before = self.written()
        act()
        ended, after = self.written()
        return (after - before) / (ended - began)

    def signal(self, name):
        """Stops gantry-backup as a repository that does not answer would, as soon as it runs, or lets it go on."""
        send = f"until pkill -{name} -x gantry-backup -P $(pgrep -x gantry-agent); do sleep 0.02; done"
        self.cluster.lab.exec(HOST, ["timeout", "60", "sh", "-c", send])

    def pauses(self):
        text = self.cluster.lab.host_path(HOST, "/var/log/gantry/gantry-agent.log").read_text(errors="replace")
        return [int(ms) for ms in re.findall(r"the moment of its backup took (\d+) ms", text)]

    @contextlib.contextmanager
    def watched(self):
        """Notes the most memory that each process of the agent and of gantry-backup has had."""
        ended = threading.Event()
        script = "for p in $(pgrep -x 'gantry-agent|gantry-backup'); do cat /proc/$p/status; done 2>/dev/null; true"

        def watch():
            while not ended.wait(0.3):
                text = self.cluster.lab.exec(HOST, ["sh", "-c", script]).stdout
                for name, kib in re.findall(r"Name:\s+(\S+)(?:\n.*)*?\nVmHWM:\s+(\d+)", text):
                    self.peaks[name] = max(self.peaks.get(name, 0), int(kib))

        thread = threading.Thread(target=watch)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()


def compare_backups(ours, number, runs):
    """Both kinds of backup by us and by restic, who is first in turn."""
    repository = f"ours{number}"
    ours.new_repository(repository)
    restic = Restic(ours.directory / f"restic{number}")
    borg = Borg(ours.directory / "borg") if number == 0 else None
    for kind in ("first", "next"):
        if kind == "next":
            ours.change(number)
        works = {"ours": lambda: ours.backup(repository), "restic": lambda: restic.backup(ours.disk)}
        for who in sorted(works, reverse=number % 2 == 1):
            runs[f"{kind}_{who}_s"].append(seconds(works[who]))
        if borg:
            borg.backup(ours.disk)
    if borg:
        runs["stored_mib"].append(stored_bytes(ours.directory / repository) >> 20)
        runs["stored_borg_mib"].append(stored_bytes(borg.directory) >> 20)
        shutil.rmtree(borg.directory)
    shutil.rmtree(restic.directory)


def compare_restores(ours, number, runs):
    """A new volume with all data on the disk."""
    copy = ours.directory / "pool" / "by-hand"

    def by_hand():
        run("cp", "--sparse=auto", ours.disk, copy)
        run("sync", copy)

    works = {"restore_s": lambda: ours.restore(f"ours{number}"), "restore_cp_s": by_hand}
    for turn in range(2):
        for who in sorted(works, reverse=turn % 2 == 1):
            run("sync", "-f", ours.directory)
            runs[who].append(seconds(works[who]))
        copy.unlink()
        ours.delete_copy()


def compare_writes(ours, number, runs):
    """The guest writes as fast as it can: alone, during a backup, and while one hangs."""
    repository = f"writes{number}"
    ours.new_repository(repository)

    def hang():
        thread = threading.Thread(target=ours.backup, args=(repository,))
        thread.start()
        ours.signal("STOP")
        time.sleep(WRITE_S)
        ours.signal("CONT")
        hung.append(thread)

    hung = []
    quiet = [ours.write_rate(lambda: time.sleep(WRITE_S))]
    during = ours.write_rate(lambda: ours.backup(repository))
    quiet.append(ours.write_rate(lambda: time.sleep(WRITE_S)))
    stuck = ours.write_rate(hang)
    hung[0].join()
    quiet.append(ours.write_rate(lambda: time.sleep(WRITE_S)))
    runs["write_mib_s"].append(middle(quiet) / (1 << 20))
    runs["write_backup_mib_s"].append(during / (1 << 20))
    runs["write_hung_mib_s"].append(stuck / (1 << 20))


def ratio(runs, one, other):
    return middle([a / b for a, b in zip(runs[one], runs[other])])


def figures(runs, ours):
    return {
        "first_to_restic": ratio(runs, "first_ours_s", "first_restic_s"),
        "next_to_restic": ratio(runs, "next_ours_s", "next_restic_s"),
        "stored_to_borg": ratio(runs, "stored_mib", "stored_borg_mib"),
        "restore_to_cp": ratio(runs, "restore_s", "restore_cp_s"),
        "pause_ms": max(ours.pauses()),
        "guest_write_ratio": ratio(runs, "write_backup_mib_s", "write_mib_s"),
        "hung_write_ratio": ratio(runs, "write_hung_mib_s", "write_mib_s"),
        "agent_peak_mib": sum(ours.peaks.values()) >> 10,
    }


KINDS = ("first_ours_s", "first_restic_s", "next_ours_s", "next_restic_s", "stored_mib", "stored_borg_mib")
KINDS += ("restore_s", "restore_cp_s", "write_mib_s", "write_backup_mib_s", "write_hung_mib_s")


def bench_backup(build, count, gib):
    os.environ.setdefault("GANTRY_LAB_DIR", STATE_DIR)
    disk, runs, busy = debian_disk(), {kind: [] for kind in KINDS}, []
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=STATE_DIR)))
        lab = stack.enter_context(Lab(f"bench-backup-{os.getpid()}", hosts=1, build=build, with_parent=os.getpid()))
        cluster = Cluster(lab, print)
        cluster.create_all(pool=False, fence=False)
        ours = Ours(cluster, directory, disk, gib)
        with ours.watched():
            for part in (compare_backups, compare_restores, compare_writes):
                if part == compare_writes:
                    ours.run_in_guest(WRITER)
                for number in range(count):
                    busy.append(busy_elsewhere())
                    part(ours, number, runs)
                    print({kind: round(values[-1], 1) for kind, values in runs.items() if values}, flush=True)
        found = figures(runs, ours)
    for name, target in TARGETS.items():
        least = name.endswith("write_ratio")
        reached = found[name] >= target if least else found[name] <= target
        bound = f"at {'least' if least else 'most'} {target}"
        print(f"{name}: {found[name]} ({bound}: {'reached' if reached else 'NOT reached'})")
    if middle(busy) > BUSY_WARN:
        print(f"other work used {middle(busy):.0%} of this machine's CPU time")
    return {"busy_elsewhere": middle(busy), "runs": runs, "figures": {f"backup.{k}": v for k, v in found.items()}}
