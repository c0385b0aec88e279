"""How long `clusterctl takeover` takes for a machine, and how long the machine is down; part of `tools/bench firewall`.

The source is the stand-in for Proxmox, and the guest is a boot sector. So the figures are Gantry's share: a real guest
adds its own shutdown and boot, and a real pvesh about a second for each of its calls.
"""

import os
import time

from labkit import Lab
from labkit.cluster import Cluster, wait_until
from labkit.foreign_host import NODE, STORAGE, ForeignHost, counts_of, make_boot_disk

from .bench_log import middle

LIMITS = {"takeover.seconds_a_machine": 60, "takeover.down_s": 30}
CONFIG = """\
boot: order=scsi0
memory: 64
name: web{number}
net0: virtio=BC:24:11:00:{high:02X}:{low:02X},bridge=vmbr0
scsi0: nas:{number}/vm-{number}-disk-0.raw,size=4M
scsihw: virtio-scsi-single
"""


def take_one(cluster, source, number):
    """Seconds from the start of the command, and from the guest's last write at the source, until its first write here.
    The first lasts at least until the command has ended."""
    path = source.path(f"{STORAGE}/images/{number}/vm-{number}-disk-0.raw")
    make_boot_disk(path)
    config = CONFIG.format(number=number, high=number >> 8, low=number & 255)
    source.write(f"/etc/pve/nodes/{NODE}/qemu-server/{number}.conf", config)
    source.run(f"pvesh create /nodes/{NODE}/qemu/{number}/status/start")
    with path.open("rb", buffering=0) as disk:
        wait_until("the guest boots at the source", lambda: counts_of(disk).boots == 1, 60)
        began = time.monotonic()
        command = cluster.start_ctl("takeover", *source.arguments("pve"), number, host="hostA")
        wait_until("the guest shuts down", lambda: counts_of(disk).shutdowns == 1, 120, interval=0.005)
        stopped = time.monotonic()
        wait_until("the guest boots here", lambda: counts_of(disk).boots == 2, 120, interval=0.005)
        down = time.monotonic() - stopped
    errors = command.communicate()[1]
    assert command.returncode == 0, errors
    return time.monotonic() - began, down


def bench_takeover(build, runs):
    with Lab(f"bench-takeover-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print)
        cluster.create_all(fence=False)
        cluster.ctl("net", "create", "vmbr0", "bridge:gbr0")
        with ForeignHost(cluster) as source:
            source.write_json("storage", [{"storage": "nas", "type": "nfs", "path": STORAGE, "shared": 1}])
            seconds, down = zip(*(take_one(cluster, source, 100 + run) for run in range(runs)))
    figures = dict(zip(LIMITS, (middle(seconds, 2), middle(down, 2))))
    for name, value in figures.items():
        print(f"{name}: {value} (at most {LIMITS[name]}: {'' if value <= LIMITS[name] else 'NOT '}reached)")
    return {"figures": figures, "runs": {"seconds": seconds, "down_s": down}}
