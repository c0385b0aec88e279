"""tools/bench io: the disks and the NIC of a guest, beside QEMU with libvirt's arguments.

Four guests of one size run on one host and take turns. They use KVM and vhost-net if this machine has them.
  gantry    a domain as it is by default
  threads   one with gantry_io_threads = 1
  before    one whose disks have the arguments of commit ee09abab: no I/O threads, no io_uring
  libvirt   QEMU as libvirt 9.0 starts it for <driver cache='none' io='native' discard='unmap'/> and a virtio NIC

Two QEMUs with the same arguments can differ by a tenth for as long as they run. So each run has new ones,
except for `before`, which is far behind anyway. The speed of a shared machine changes within seconds, so the turns are
short.
"""

import contextlib
import itertools
import json
import os
import random
import re
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster
from labkit.io_guest import configure_host, qemu_arguments, read_load, write_initramfs
from labkit.layout import GUEST_OPTIONS, PYTHON, LabError

HOST, POOL, SINK, PORT = "hostA", "own", "10.80.0.254", 5201
DISKS, DISK_MIB, MEMORY_MIB = "abcd", 64, 256
VCPUS = min(4, os.cpu_count())
QUIET = "gw.disk=none gw.tick_ms=1000"
DEVICES = " ".join(f"/dev/vd{disk}" for disk in DISKS)
DOMAINS = {"gantry": [], "threads": ["gantry_io_threads = 1"], "before": []}
TURNS = 4  # of each guest, for each load of a run
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "errors": "replace"}
# The name, ioload's arguments, and whether operations or MiB are counted.
LOADS = {
    "read_iops": ("read 4096 32 {ms} " + DEVICES, True),
    "write_iops": ("write 4096 32 {ms} " + DEVICES, True),
    "read_mib_s": ("read 1048576 4 {ms} " + DEVICES, False),
    "write_mib_s": ("write 1048576 4 {ms} " + DEVICES, False),
    "net_mib_s": (f"send {SINK} {PORT} {VCPUS} {{ms}}", False),
}
# The figure, its loads, the guest that it is compared with, and the least that is wanted.
RATIOS = {
    "disk_iops_to_libvirt": (("read_iops", "write_iops"), "libvirt", 1.0),
    "disk_bandwidth_to_libvirt": (("read_mib_s", "write_mib_s"), "libvirt", 1.0),
    "net_to_libvirt": (("net_mib_s",), "libvirt", 1.0),
    "disk_iops_to_before": (("read_iops", "write_iops"), "before", 1.3),
}
RECEIVER = f"""import socket, threading
def drain(peer):
    buffer = bytearray(1 << 20)
    with peer:
        while peer.recv_into(buffer): pass
server = socket.create_server(("", {PORT}))
while True: threading.Thread(target=drain, args=[server.accept()[0]]).start()"""


def fill(path):
    """Without holes, which the host would read without asking its disk."""
    with open(path, "r+b") as file:
        file.write(os.urandom(1 << 20) * DISK_MIB)
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def volume_file(directory, name, disk):
    return next(path for path in (directory / POOL).glob(f"{name}-{disk}*") if path.stat().st_size == DISK_MIB << 20)


def define_domain(cluster, directory, name):
    for disk in DISKS:
        cluster.ctl("vol", "create", f"{POOL}/{name}-{disk}", f"{DISK_MIB}M", "--format", "raw")
        fill(volume_file(directory, name, disk))
    disks = [f"{POOL}/{name}-{disk},raw,xvd{disk},rw" for disk in DISKS]
    lines = [f'ramdisk = "{directory}/initrd"', f"vcpus = {VCPUS}", f"disk = {disks}", *DOMAINS[name]]
    cluster.add_guest(name, disk=False, memory=MEMORY_MIB, mb=1, rate=0, extra=QUIET, more=lines, wait=False)
    cluster.ctl("destroy", name)


def line_with(console, expected):
    for line in console.stdout:
        if expected in line:
            return line
    raise LabError(f"the console of a guest was closed before it said '{expected}'")


def load(console, arguments):
    """console: a process whose input and output are those of a guest's shell."""
    print(f"ioload {arguments}", file=console.stdin, flush=True)
    return read_load(line_with(console, "LOAD "))


def start_domains(cluster, *names):
    started = time.monotonic()
    for name in names:
        cluster.ctl("start", name)
    for name in names:
        if not cluster.lab.observer.wait_tick(cluster.guests[name], since=started, timeout=60):
            raise LabError(f"guest {name} sent no tick within 60 s")


def open_console(cluster, name):
    """It ends with the domain."""
    console = cluster.lab.spawn(HOST, ["clusterctl", "console", name], stderr=subprocess.STDOUT, **PIPES)
    mark = time.monotonic_ns()
    print(f"echo mark''{mark}", file=console.stdin, flush=True)  # skips what the console remembers
    line_with(console, f"mark{mark}")
    return console


def start_before(cluster):
    configure_host(cluster, HOST, 'io_uring: "off"')
    start_domains(cluster, "before")
    cluster.lab.exec(HOST, ["sed", "-i", "/^io_uring:/d", "/etc/gantry/host.yaml"])
    configure_host(cluster, HOST)
    return open_console(cluster, "before")


def libvirt_devices(directory, vhost):
    """Each device behind a port of its own; the NIC has one queue, the disks one for each vCPU.

    The disks are the files of the domain `gantry`, because files on one disk differ in speed. The guests take turns.
    """
    devices = [{"driver": "virtio-net-pci", "netdev": "hostnet0", "mac": "52:54:00:00:00:01"}]
    argv = ["-netdev", f"tap,id=hostnet0,ifname=vnet0,script=no,downscript=no,vhost={'on' if vhost else 'off'}"]
    common = {"cache": {"direct": True, "no-flush": False}, "discard": "unmap"}
    for disk in DISKS:
        path = str(volume_file(directory, "gantry", disk))
        storage = {"driver": "file", "filename": path, "aio": "native", "auto-read-only": True, "locking": "off"}
        argv += ["-blockdev", json.dumps({**storage, **common, "node-name": f"storage-{disk}"})]
        argv += ["-blockdev", json.dumps({"driver": "raw", "file": f"storage-{disk}", **common, "node-name": disk})]
        devices.append({"driver": "virtio-blk-pci", "drive": disk, "write-cache": "on"})
    for number, device in enumerate(devices, 1):
        argv += ["-device", f"pcie-root-port,port={number},chassis={number},id=pci.{number}"]
        argv += ["-device", json.dumps({**device, "bus": f"pci.{number}"})]
    return argv


@contextlib.contextmanager
def libvirt_guest(lab, directory, ours):
    """Yields its console. ours: a domain's arguments, for its processor, memory and accelerator."""
    same = [
        expected for option in ("-accel", "-cpu", "-smp", "-m") for expected in (option, ours[ours.index(option) + 1])
    ]
    argv = [
        *"qemu-system-x86_64 -machine pc-q35-7.2,usb=off,dump-guest-core=off -overcommit mem-lock=off".split(),
        *"-display none -no-user-config -nodefaults -serial mon:stdio".split(),
        *["-sandbox", "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny", *same],
        *["-kernel", str(lab.guest_files()[0]), "-initrd", f"{directory}/initrd"],
        *["-append", f"{GUEST_OPTIONS} gw.ip=10.80.0.250 gw.mb=1 gw.rate=0 {QUIET}"],
        *libvirt_devices(directory, has_vhost(ours)),
    ]
    qemu = lab.spawn(HOST, argv, **PIPES)
    line_with(qemu, "READY")
    yield qemu
    qemu.communicate("\x01x", timeout=30)  # Ctrl-A X ends QEMU


def has_vhost(arguments):
    return any('"vhost":true' in expected for expected in arguments)


def measure(consoles, seconds, rates):
    """Adds one run to rates, which is {guest: {load: its turns}}."""
    for (kind, (arguments, by_operations)), _ in itertools.product(LOADS.items(), range(TURNS)):
        names = ["gantry", "libvirt"] if kind == "net_mib_s" else list(consoles)
        for name in random.sample(names, len(names)):
            operations, size, took = load(consoles[name], arguments.format(ms=int(seconds * 1000 / TURNS)))
            rates[name][kind].append(round((operations if by_operations else size / (1 << 20)) / took, 1))


def measure_all(cluster, directory, runs, seconds):
    """Returns the rates, and the arguments of the QEMU of `gantry`."""
    rates = {name: {kind: [] for kind in LOADS} for name in (*DOMAINS, "libvirt")}
    before = start_before(cluster)
    for run in range(runs):
        start_domains(cluster, "gantry", "threads")
        fresh = {name: open_console(cluster, name) for name in ("gantry", "threads")}
        ours = qemu_arguments(cluster, "gantry")
        with libvirt_guest(cluster.lab, directory, ours) as libvirt:
            measure({**fresh, "before": before, "libvirt": libvirt}, seconds, rates)
        for name, console in fresh.items():
            cluster.ctl("destroy", name)
            console.communicate(timeout=30)
        print(f"run {run + 1} of {runs}", flush=True)
    return rates, ours


def ratios(rates, name):
    """For each load the median of the turns' ratios; of reads and writes the geometric mean."""

    def of(kind, other):
        return statistics.median(mine / its for mine, its in zip(rates[name][kind], rates[other][kind]))

    return {
        figure: round(statistics.geometric_mean(of(kind, other) for kind in kinds), 2)
        for figure, (kinds, other, _) in RATIOS.items()
        if rates[name][kinds[0]]
    }


def print_table(result):
    print(", ".join(f"{key}: {value}" for key, value in result["host"].items()))
    print(f"{'':28}" + "".join(f"{name:>10}" for name in result["medians"]))
    for kind in LOADS:
        cells = (f"{one[kind]:10.0f}" if kind in one else f"{'-':>10}" for one in result["medians"].values())
        print(f"{kind:28}" + "".join(cells))
    for figure, (_, _, least) in RATIOS.items():
        verdict = "met" if result[figure] >= least else "missed"
        print(f"{figure:28}{result[figure]:10}{result['threads'].get(figure, '-'):>10}    at least {least}: {verdict}")


def bench_io(build, runs, seconds, below):
    """below: a directory on the disk that is to be measured."""
    with tempfile.TemporaryDirectory(prefix="gantry-bench-", dir=below) as name, Lab(
        f"bench-{os.getpid()}", hosts=1, build=build, with_parent=os.getpid()
    ) as lab:
        directory, cluster = Path(name), Cluster(lab)
        directory.chmod(0o755)
        (directory / POOL).mkdir()
        write_initramfs(lab.build, directory / "initrd")
        cluster.create_all(pool=False, fence=False)
        cluster.ctl("pool", "create", POOL, f"dir:{directory / POOL}")
        lab.spawn_in_hub([PYTHON, "-c", RECEIVER])
        for domain_name in DOMAINS:
            define_domain(cluster, directory, domain_name)
        lab.exec(HOST, ["ip", "-batch", "-"], input="tuntap add vnet0 mode tap\nlink set vnet0 master gbr0 up\n")
        rates, ours = measure_all(cluster, directory, runs, seconds)
    result = {
        **ratios(rates, "gantry"),
        "threads": ratios(rates, "threads"),
        "medians": {name: {k: statistics.median(v) for k, v in its.items() if v} for name, its in rates.items()},
        "host": {
            "accel": ours[ours.index("-accel") + 1],
            "vhost_net": has_vhost(ours),
            "aio": next(iter(re.findall(r'"aio":"(\w+)"', " ".join(ours))), "threads"),
            "cores": os.cpu_count(),
            "vcpus": VCPUS,
        },
        "runs": rates,
    }
    print_table(result)
    return result
