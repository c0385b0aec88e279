"""tools/bench storage: volumes on a SAN, compared with QEMU, LVM and qemu-img used manually on the same disk.

Its hosts are virtual machines without KVM (docs/internals/lab.md), so a guest in them is some twenty times slower
than elsewhere: only what stands beside each other can be compared. What ours took is read in the log of the agent.
"""

import contextlib
import re
import subprocess
import time

from labkit.layout import SAN_PORTALS, SAN_TARGET
from labkit.vm_lab import lvm, vm_cluster, wait_logged_out, wait_pool

from .bench_domains import Stopwatch
from .bench_log import BUSY_WARN, busy_elsewhere, middle

HOST = "hostB"
POOL, LUN, LUN_MIB = "san", 9, 16384
GUEST = {"host": HOST, "memory": 32, "mb": 4, "rate": 0, "disk": False, "bare": True}
DISK_MIB = 16  # that is read and written
DISK_ROUNDS = 4  # for each run of the others: the machine is now faster and now slower
DISK_EXTRA = "gw.disk_rate=1000 gw.tick_ms=2"
SILENT = "0.0.0.0"  # a guest's address: the other one has no network either
DATA_MIB = 192  # that move
GROWS_MIB = 448  # it begins with 65
GROWN = f"volume '{POOL}/grown' has"
DIRECTORY = "/srv/vm"
WAYS = ("read", "write", "random_read", "random_write")


@contextlib.contextmanager
def san_pool(cluster):
    cluster.lab.san("lun", number=LUN, mib=LUN_MIB)
    where = f"iscsi://{','.join(SAN_PORTALS)}/{SAN_TARGET}"
    cluster.ctl("pool", "create", POOL, where, "--lun", LUN, "--create", host=HOST, timeout=120)
    wait_pool(cluster, POOL)
    yield
    cluster.ctl("pool", "delete", POOL)
    wait_logged_out(cluster.lab)
    cluster.lab.san("remove", number=LUN)


@contextlib.contextmanager
def volume_by_hand(cluster, mib):
    """A logical volume in the pool's group, active on HOST."""
    cluster.lab.exec(HOST, lvm("lvcreate", "-y", "-aey", "-L", f"{mib}m", "-n", "hand", POOL))
    yield f"/dev/{POOL}/hand"
    cluster.lab.exec(HOST, lvm("lvremove", "-y", f"{POOL}/hand"))


@contextlib.contextmanager
def domain(cluster, name, size, form, **config):
    """With a volume of its own; returns its address when it runs."""
    cluster.ctl("vol", "create", f"{POOL}/{name}", size, "--format", form, host=HOST, timeout=120)
    disk = [f"disk = ['{POOL}/{name},{form},xvda,rw']"]
    yield cluster.add_guest(name, more=disk, wait=config.get("address") != SILENT, **GUEST, **config)
    cluster.ctl("destroy", name)
    cluster.ctl("undefine", name)
    cluster.ctl("vol", "delete", f"{POOL}/{name}", "--yes", timeout=120)


@contextlib.contextmanager
def console(cluster, argv):
    """Something on HOST whose input and output is a guest's console."""
    process = cluster.lab.spawn(HOST, argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, errors="replace")
    yield process
    process.kill()
    process.wait()


def run_in_guest(guest, command, expected):
    guest.stdin.write(f"{command}\n")
    guest.stdin.flush()
    return next(line for line in guest.stdout if expected in line)


def bare_qemu(cluster, file, form):
    """As who knows QEMU would start it for a disk. file: the options of the driver that reaches it."""
    kernel, _ = cluster.lab.guest_files(True)
    common = "cache.direct=on,discard=unmap"
    argv = ["qemu-system-x86_64", "-accel", "tcg", "-M", "q35", "-m", "32", "-display", "none", "-nodefaults"]
    argv += ["-smp", "1,maxcpus=2"]  # vm_host.py says why
    argv += ["-kernel", str(kernel), "-append", f"gw.mb=4 gw.rate=0 {DISK_EXTRA}", "-serial", "stdio"]
    argv += ["-blockdev", f"{file},node-name=file,{common}"]
    argv += ["-blockdev", f"driver={form},file=file,node-name=disk,{common}"]
    return [*argv, "-device", "virtio-blk-pci,drive=disk"]


def qemu_by_hand(cluster, device, form):
    """In a control group of its own, as systemd gives it."""
    argv = bare_qemu(cluster, f"driver=host_device,filename={device},aio=native", form)
    group = "/sys/fs/cgroup/by-hand"
    return ["sh", "-c", f'mkdir -p {group} && echo $$ > {group}/cgroup.procs && exec "$@"', "sh", *argv]


def requests(guest):
    """Microseconds for 512 of 4 KiB, 16 at a time, by way."""
    output = dict(re.findall(r"(\w+)=(\d+)", run_in_guest(guest, "measure", "DISK measured")))
    assert output["bad"] == "0"
    return [int(output[way]) for way in WAYS]


def in_turn(cluster, name, argv, rounds, label):
    """How fast the requests of a domain are to those of the QEMU `argv` at that moment, in each way; and all times."""
    pairs = []
    with console(cluster, argv) as by_hand:
        next(line for line in by_hand.stdout if "READY" in line)
        cluster.console(name, "status", "STATUS", timeout=60)
        with console(cluster, ["clusterctl", "console", name]) as ours:
            for guest in (ours, by_hand):  # a block that was never written costs less
                run_in_guest(guest, "fill", "DISK filled")
            for number in range(rounds):  # whoever is first has no advantage of it
                order = (ours, by_hand) if number % 2 else (by_hand, ours)
                took = {guest: requests(guest) for guest in order}
                pairs.append((took[ours], took[by_hand]))
                print(f"{label}, {', '.join(WAYS)}: {took[ours]} us, by hand {took[by_hand]} us", flush=True)
    ratios = [[theirs / own for own, theirs in zip(*pair)] for pair in pairs]
    return {way: round(middle(those), 3) for way, those in zip(WAYS, zip(*ratios))}, pairs


def disk(cluster, form, runs):
    with volume_by_hand(cluster, DISK_MIB + 16) as device:
        if form == "qcow2":
            cluster.lab.exec(HOST, ["qemu-img", "create", "-q", "-f", form, device, f"{DISK_MIB}M"])
        with domain(cluster, "disk", f"{DISK_MIB}M", form, extra=DISK_EXTRA, address=SILENT):
            return in_turn(cluster, "disk", qemu_by_hand(cluster, device, form), runs * DISK_ROUNDS, form)


def read_log(cluster, name, host=HOST):
    return cluster.lab.host_path(host, f"/var/log/gantry/{name}.log").read_text(errors="replace")


def took(cluster, text, host=HOST):
    """The milliseconds that the agent's log tells in each line that has this text."""
    lines = read_log(cluster, "gantry-agent", host).splitlines()
    return [int(line.split()[-2]) for line in lines if text in line and line.endswith(" ms")]


def opening(cluster, runs):
    """The lease of a volume, which is its activation, to `lvchange -aey`. And what a guest waits for it in a move."""
    ours, by_hand, moved, line = [], [], [], "domain opened: it has its volumes"
    with domain(cluster, "opened", "16M", "raw"), volume_by_hand(cluster, 16):
        watch = Stopwatch(cluster.lab, HOST)
        for _ in range(runs):
            cluster.ctl("destroy", "opened")
            before = len(took(cluster, line))
            cluster.ctl("start", "opened", "--host", HOST, timeout=120)
            ours += took(cluster, line)[before:]
            cluster.lab.exec(HOST, lvm("lvchange", "-an", f"{POOL}/hand"))
            by_hand.append(watch.ms(*lvm("lvchange", "-aey", f"{POOL}/hand")))
            cluster.ctl("migrate", "opened", "hostA", timeout=180)
            moved += took(cluster, line, "hostA")[-1:]
        watch.close()
    every = [ours, by_hand, moved]
    return dict(zip(("ms", "lvchange_ms", "migration_ms"), map(middle, every))), every


def snapshot(cluster, runs):
    """The longest silence of a guest while its disk of 20 GiB gets a snapshot, and in as long a time without."""
    gaps, quiet, grown = [], [], []
    size = ["blockdev", "--getsize64", f"/dev/{POOL}/snapped.qcow2"]
    with domain(cluster, "snapped", "20G", "qcow2") as address:
        for run in range(runs):
            before = int(cluster.lab.exec(HOST, size).stdout)
            began = time.monotonic()
            cluster.ctl("snapshot", "create", "snapped", f"run{run}", timeout=120)
            ended = time.monotonic()
            time.sleep(ended - began)
            grown.append((int(cluster.lab.exec(HOST, size).stdout) - before) >> 20)
            for found, since, until in ((gaps, began, ended), (quiet, ended, 2 * ended - began)):
                found.append(round(cluster.lab.observer.gaps(since, until, address, 1)[0].seconds * 1000, 1))
        for run in range(runs):
            cluster.ctl("snapshot", "delete", "snapped", f"run{run}", "--yes", timeout=120)
    return {"gap_ms": middle(gaps), "quiet_gap_ms": middle(quiet), "grown_mib": max(grown)}, [gaps, quiet]


def move(cluster, runs):
    """A running domain's disk from a directory to the SAN: its copying to `qemu-img convert` of the same data."""
    ours, by_hand = [], []
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", DIRECTORY])
    cluster.ctl("pool", "create", "directory", f"dir:{DIRECTORY}")
    with domain(cluster, "moved", f"{DATA_MIB}M", "raw"), volume_by_hand(cluster, DATA_MIB) as device:
        data = ["dd", "if=/dev/urandom", f"of=/dev/{POOL}/moved.raw", "bs=1M", f"count={DATA_MIB}", "oflag=direct"]
        cluster.lab.exec(HOST, data, timeout=300)
        watch = Stopwatch(cluster.lab, HOST)
        convert = ["qemu-img", "convert", "-U", "-n", "-t", "none", "-T", "none", "-f", "raw", "-O", "raw"]
        for _ in range(runs):
            cluster.ctl("vol", "move", f"{POOL}/moved", "directory", timeout=300)
            by_hand.append(watch.ms(*convert, f"{DIRECTORY}/moved.raw", device))
            cluster.ctl("vol", "move", "directory/moved", POOL, timeout=300)
            ours += took(cluster, "domain moved: disk xvda is copied")[-1:]
        watch.close()
    cluster.ctl("pool", "delete", "directory")
    return {"ms": middle(ours), "convert_ms": middle(by_hand)}, [ours, by_hand]


def fill(cluster):
    """The guest writes its whole disk as fast as that takes it; yields until it has."""
    filled = lambda: read_log(cluster, "console-grown").count("DISK filled")  # noqa: E731
    before = filled()
    cluster.console("grown", "fill", "DISK begins", timeout=120, again=120)
    while filled() == before:
        yield


def growth(cluster, runs):
    """A guest fills its disk, which grows; and again, while another volume is extended by hand: LVM does one after the
    other. One disk after the other, until they have grown twice a run."""
    grown, by_hand = [], []
    paused = lambda: read_log(cluster, "gantry-agent").count(f"volume '{POOL}/grown' (xvda) has to grow")  # noqa: E731
    pauses = paused()
    with volume_by_hand(cluster, 16):
        watch = Stopwatch(cluster.lab, HOST)
        while len(grown) < 2 * runs:
            before = len(took(cluster, GROWN))
            with domain(cluster, "grown", f"{GROWS_MIB}M", "qcow2", extra="gw.disk_rate=1000"):
                for _ in fill(cluster):
                    time.sleep(1)
                for _ in fill(cluster):
                    size = f"{20 + 4 * len(by_hand)}m"
                    by_hand.append(watch.ms(*lvm("lvextend", "-L", size, f"{POOL}/hand")))
            grown += took(cluster, GROWN)[before:]
            assert len(took(cluster, GROWN)) > before, "a disk that was filled has not grown"
        watch.close()
    return {"ms": middle(grown), "lvextend_ms": middle(by_hand), "pauses": paused() - pauses}, [grown, by_hand]


PARTS = {
    "lvm": lambda cluster, runs: disk(cluster, "raw", runs),
    "thin": lambda cluster, runs: disk(cluster, "qcow2", runs),
    "snapshot": snapshot,
    "move": move,
    "open": opening,
    "grow": growth,
}


def figures(of):
    """name -> (figure, what is wanted: at most, or, of a ratio of speeds, at least)"""
    return {
        "lvm.ratio_to_bare": (middle(of["lvm"].values()), 0.97),
        "thin.ratio_to_bare": (middle(of["thin"].values()), 0.9),
        "snapshot.gap_ms": (of["snapshot"]["gap_ms"], 100),
        "snapshot.grown_mib": (of["snapshot"]["grown_mib"], 0),
        "move.ratio_to_convert": (round(of["move"]["convert_ms"] / of["move"]["ms"], 3), 0.9),
        "open.ratio_to_lvchange": (round(of["open"]["ms"] / of["open"]["lvchange_ms"], 3), 1.2),
        "open.migration_ms": (of["open"]["migration_ms"], 20),
        "grow.pauses": (of["grow"]["pauses"], 0),
        "grow.beyond_lvextend_s": (round((of["grow"]["ms"] - of["grow"]["lvextend_ms"]) / 1000, 3), 0.5),
    }


def bench_storage(kept, build, runs):
    result, every, busy = {}, {}, []
    with vm_cluster(kept, "bench-storage", build, print) as cluster, san_pool(cluster):
        for name, part in PARTS.items():
            busy.append(busy_elsewhere())
            result[name], every[name] = part(cluster, runs)
            print(name, result[name], flush=True)
    found = figures(result)
    for name, (figure, wanted) in found.items():
        is_speed = name.endswith(("to_bare", "to_convert"))
        reached = figure >= wanted if is_speed else figure <= wanted
        bound = f"at {'least' if is_speed else 'most'} {wanted}"
        print(f"{name}: {figure} ({bound}: {'reached' if reached else 'NOT reached'})")
    if middle(busy) > BUSY_WARN:
        print(f"other work used {middle(busy):.0%} of this machine's CPU time")
    flat = {name: figure for name, (figure, _) in found.items()}
    return {**result, "busy_elsewhere": middle(busy), "runs": every, "figures": flat}
