"""Part of tools/bench replication: a guest's writes to a volume in Ceph, beside those in a QEMU started by hand.

Both run on one host and take turns. Ceph has one OSD, in memory: the faster it is, the more anything else would show.
"""

import os

from labkit import Lab, ceph
from labkit.cluster import POOL, Cluster

from .bench_storage import DISK_EXTRA, DISK_MIB, GUEST, HOST, SILENT, bare_qemu, in_turn

ROUNDS = 12  # for each run: one takes less than a second
WANTED = 0.95


def by_hand(cluster, servers):
    """The arguments of a QEMU with an image that Gantry knows nothing of."""
    servers.run("rbd", "create", "--size", f"{DISK_MIB}M", f"{ceph.POOL}/hand")
    conf = servers.shared / "ceph.conf"
    conf.write_text(f"[global]\nmon_host = {ceph.ADDRESS}\nkeyring = {servers.key_file}\n")
    return bare_qemu(cluster, f"driver=rbd,pool={ceph.POOL},image=hand,user={ceph.USER},conf={conf}", "raw")


def bench_ceph(build, runs):
    """Returns the part `rbd` of the result. Its ratios are of speeds: 4 KiB requests, 16 at a time."""
    with Lab(f"bench-ceph-{os.getpid()}", hosts=2, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print)
        cluster.create_all(pool=False, fence=False)
        with ceph.small_ceph(lab) as servers:
            cluster.ctl("pool", "create", POOL, servers.target, *servers.account, host=HOST)
            guest = {**GUEST, "disk": True, "volume_mib": DISK_MIB}
            cluster.add_guest("disk", address=SILENT, wait=False, extra=DISK_EXTRA, **guest)
            ways, pairs = in_turn(cluster, "disk", by_hand(cluster, servers), runs * ROUNDS, "rbd")
    ratio = min(ways["write"], ways["random_write"])
    print(f"rbd.write_to_qemu: {ratio} (at least {WANTED}: {'reached' if ratio >= WANTED else 'NOT reached'})")
    return {"write_to_qemu": ratio, "ways": ways, "runs": pairs}
