"""Measures the main functions next to a baseline in the same run: medians, and every single run.

    tools/bench migration [--json FILE] [--runs N]   clusterctl migrate beside raw QEMU over TCP, in turn
    (bench_migration.py)
                          [--peers]              and beside libvirt: plain, tunnelled, TLS (bench_libvirt.py)
    tools/bench memory    [--json FILE] [--runs N] [--only PART]   live updates, freed memory, snapshots with memory
    and the pause with eight disks, each beside its limit (bench_memory.py)
    tools/bench failover  [--json FILE] [--runs N] [--only PART] [--before DIR]   power-loss: until the guest runs
    again, beside the last release (bench_power_loss.py); harm: guests and hosts that are lost to faults that need no
    failover (bench_harm.py) [--faults N] [--seconds S] [--fault KIND] [--cluster-size N]
    tools/bench log       [--json FILE] [--runs N]   commits of the replicated log, beside etcd and cibadmin
    (bench_log.py)
    tools/bench domains   [--json FILE] [--runs N]   N domains on one host: list, create, idle daemons
    (bench_domains.py)
    tools/bench api       [--json FILE] [--runs N] [--only PART]   HTTPS beside clusterctl (bench_api.py)
    tools/bench channel      [--json FILE] [--runs N]   a migration's data channel alone: processor time by part
    (bench_channel.py)
    tools/bench sim       [--json FILE] [--runs N] [--old REV]   the simulator, and a member's time for each command,
    beside an older commit (bench_sim.py)
    tools/bench scale     [--json FILE] [--runs N] [--old REV]   a leader with 1,000 hosts beside one with 32, and the
    simulator beside an older commit (bench_scale.py)
                          [--hosts N] [--lab-only]   and a lab with a hundred workers (bench_crowd.py)
    tools/bench balance   [--json FILE] [--runs N]   the planner beside Ganeti's hbal, which scores both
    (bench_balance.py)
    tools/bench drain     [--json FILE] [--runs N]   `host drain` beside the same migrations by hand (bench_drain.py)
    tools/bench storage   [--json FILE] [--runs N] [--vm-lab NAME]   volumes on a SAN beside QEMU, LVM and qemu-img by
    hand (bench_storage.py)
    tools/bench clone     [--json FILE] [--runs N]   twenty clones of a template beside qemu-img and QEMU by hand
    (bench_clone.py)
    tools/bench network   [--json FILE] [--runs N]   ports with rules: to attach one, and what its guest's throughput
    loses (bench_network.py)
    tools/bench firewall  [--json FILE] [--runs N]   the guests' firewall: throughput, the time of a change, leaks
    (bench_firewall.py)
    tools/bench links     [--json FILE] [--runs N]   N cuts of a cluster link: the longest wait for a commit, and the
    hosts that were fenced (bench_links.py); the repair of a tap (bench_tap_repair.py)
    tools/bench rights    [--json FILE] [--runs N]   what it costs that not everybody may do everything
    (bench_rights.py)
    tools/bench backup    [--json FILE] [--runs N] [--size GIB]   backups of a Debian beside restic, borg and cp
    (bench_backup.py)
    tools/bench xenstore  [--json FILE] [--runs N]   gantry-xenstored beside Xen's xenstored (bench_xenstore.py)
    tools/bench replication [--json FILE] [--runs N]   a volume on two hosts beside a local disk, the network and NFS
                          [--peers]              and beside DRBD, in virtual machines (bench_replication.py)
    and a volume in Ceph beside QEMU by hand (bench_ceph.py)
    tools/bench io        [--json FILE] [--runs N] [--seconds S] [--directory DIR]   a guest's disks and NIC
    beside QEMU with libvirt's arguments; with KVM if this machine has it (bench_io.py)
"""

import argparse
import json
import sys
from pathlib import Path

from labkit import qemu_release
from labkit.layout import TREE

from .bench_api import PARTS as API_PARTS
from .bench_api import bench_api
from .bench_backup import DISK_GIB, bench_backup
from .bench_balance import bench_balance
from .bench_domains import DOMAINS, bench_domains
from .bench_clone import bench_clone
from .bench_ceph import bench_ceph
from .bench_channel import bench_channel
from .bench_replication import bench_replication
from .bench_crowd import HOSTS, bench_crowd
from .bench_drain import bench_drain
from .bench_firewall import bench_firewall
from .bench_harm import FAULTS, KINDS, SIZES, bench_harm
from .bench_io import bench_io
from .bench_links import CUTS, bench_links
from .bench_log import bench_log
from .bench_memory import LIMITS as MEMORY_PARTS, QEMU as MEMORY_QEMU, bench_memory
from .bench_migration import bench_migration
from .bench_network import bench_network
from .bench_power_loss import bench_power_loss
from .bench_rights import bench_rights
from .bench_scale import OLD as SCALE_OLD, bench_scale
from .bench_sim import OLD, bench_sim
from .bench_storage import bench_storage
from .bench_xenstore import bench_xenstore

FAILOVER_PARTS = ("power-loss", "harm")


def failovers(options):
    result, parts = {"figures": {}}, options.only or FAILOVER_PARTS
    if "power-loss" in parts:
        result |= bench_power_loss(options.build, options.before, options.runs, options.memory or 512)
    if "harm" in parts:
        result["harm"] = bench_harm(options.build, options.faults, options.cluster_size, options.fault, options.seconds)
        result["figures"] |= flat("harm", result["harm"])
    return result


def migrations(options):
    options.memory = options.memory or 2048
    return bench_migration(options)


def logs(options):
    return bench_log(options.build, options.runs, options.seconds or 5)


def domains(options):
    return bench_domains(options.build, options.runs, (options.seconds or 5) * 4)


def apis(options):
    return bench_api(options.build, options.runs, options.only)


def data_channels(options):
    return bench_channel(options.build, options.runs)


def sims(options):
    return bench_sim(options.build, options.runs, options.old or OLD)


def scales(options):
    result = {"figures": {}} if options.lab_only else bench_scale(options.build, options.runs, options.old or SCALE_OLD)
    result["lab"] = bench_crowd(options.build, options.hosts)
    result["figures"]["scale.lab_hosts"] = result["lab"]["hosts"]
    return result


def balances(options):
    return bench_balance(options.build, options.runs)


def drains(options):
    return bench_drain(options.build, options.runs)


def storages(options):
    return bench_storage(options.vm_lab, options.build, options.runs)


def clones(options):
    return bench_clone(options.build, options.runs)


def links(options):
    return bench_links(options.build, options.runs)


def networks(options):
    return bench_network(options.build, options.runs)


def firewalls(options):
    return bench_firewall(options.build, options.runs)


def rights(options):
    return bench_rights(options.build, options.runs)


def backups(options):
    return bench_backup(options.build, options.runs, options.size)


def xenstores(options):
    return bench_xenstore(options.build, options.runs)


def replication(options):
    result = bench_replication(options.build, options.runs, options.peers)
    rbd = bench_ceph(options.build, options.runs)
    return {**result, "rbd": rbd, "figures": {**result.get("figures", {}), "rbd.write_to_qemu": rbd["write_to_qemu"]}}


def ios(options):
    return bench_io(options.build, options.runs, options.seconds or 1, options.directory)


BENCHES = {
    "migration": (migrations, 7),
    "memory": (bench_memory, 3),
    "failover": (failovers, 9),
    "log": (logs, 5),
    "domains": (domains, DOMAINS),
    "api": (apis, 15),
    "channel": (data_channels, 7),
    "sim": (sims, 3),
    "scale": (scales, 3),
    "balance": (balances, 3),
    "links": (links, CUTS),
    "drain": (drains, 3),
    "storage": (storages, 5),
    "clone": (clones, 5),
    "network": (networks, 3),
    "firewall": (firewalls, 3),
    "rights": (rights, 5),
    "backup": (backups, 3),
    "xenstore": (xenstores, 5),
    "replication": (replication, 3),
    "io": (ios, 8),
}


def flat(name, value):
    """Every number of a result but those of single runs, as {"bench.part.number": number}."""
    if isinstance(value, dict):
        parts = (flat(f"{name}.{key}", part) for key, part in value.items() if key not in ("runs", "figures"))
        return {key: number for part in parts for key, number in part.items()}
    return {name: value} if isinstance(value, (int, float)) and not isinstance(value, bool) else {}


def add_failover_options(parser):
    add, before = parser.add_argument, TREE / "build-previous/build-release"
    add("--before", metavar="DIR", default=str(before), help="failover: the build beside it; default: the last release")
    add("--faults", type=int, metavar="N", default=FAULTS, help="failover: in all clusters; default: %(default)s")
    add("--fault", action="append", choices=list(KINDS), help="failover: only faults of this kind")
    add("--cluster-size", action="append", type=int, choices=SIZES, help="failover: only with so many hosts")


def main():
    parser = argparse.ArgumentParser(
        prog="tools/bench", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("what", choices=list(BENCHES))
    parser.add_argument("--json", metavar="FILE")
    parser.add_argument(
        "--runs",
        type=int,
        help="default: 7 migrations and channels, 100 domains, 3 seeds of sim, scale and balance, 3 backups, "
        "50 cuts of links, 15 of api, 8 of io, 3 of memory, 9 power losses, 5 others",
    )
    parser.add_argument("--memory", type=int, help="MiB of the guest; default: 2048 migration, 512 failover")
    parser.add_argument("--rate", type=int, default=0, help="migration: MiB that the guest dirties in a second")
    parser.add_argument(
        "--unused",
        action="store_true",
        help="migration: of guests whose memory is mostly zeros: as booted, in the balloon, paused",
    )
    parser.add_argument(
        "--peers",
        action="store_true",
        help="migration: measure libvirt too (tools/setup bench-libvirt); replication: DRBD",
    )
    parser.add_argument(
        "--linux",
        action="store_true",
        help="migration: of a Linux guest; without KVM its pause is longer than the move's own",
    )
    parser.add_argument("--capabilities", action="store_true", help="migration: raw QEMU's downtime with each")
    parser.add_argument("--qemu", choices=qemu_release.RELEASES, help=f"default: the system's; memory: {MEMORY_QEMU}")
    parts = [*MEMORY_PARTS, *API_PARTS, *FAILOVER_PARTS]
    parser.add_argument("--only", action="append", choices=parts, help="memory, api, failover: this part")
    add_failover_options(parser)
    parser.add_argument("--build", default=str(TREE / "build-release"))
    parser.add_argument("--old", metavar="REV", help=f"sim, scale: the commit beside it; default: {OLD}, {SCALE_OLD}")
    parser.add_argument(
        "--vm-lab", metavar="NAME", help="storage: in the lab of this name, made if it is not up, and left up"
    )
    parser.add_argument(
        "--size", type=int, metavar="GIB", default=DISK_GIB, help="backup: GiB of the disk that are used; default: all"
    )
    parser.add_argument("--hosts", type=int, default=HOSTS, help="scale: in the lab; default: %(default)s")
    parser.add_argument("--lab-only", action="store_true", help="scale: without the simulator's part")
    parser.add_argument(
        "--seconds", type=float, help="of each measurement; default: 5 for log, 1 for io; failover: of a fault at most"
    )
    parser.add_argument(
        "--directory", metavar="DIR", default="/var/tmp", help="io: for the disks; default: %(default)s"
    )
    options = parser.parse_args()
    if options.peers and (options.what not in ("migration", "replication") or options.rate):
        parser.error("--peers goes with migration or replication, and without --rate: libvirt's pre-copy would not end")
    if options.what == "failover":
        if options.faults < 1 or (options.seconds is not None and options.seconds <= 0):
            parser.error("--faults and --seconds must be greater than 0")
        if not set(options.only or ()) <= set(FAILOVER_PARTS):
            parser.error(f"failover has the parts {' and '.join(FAILOVER_PARTS)}")
    options.qemu = options.qemu or (MEMORY_QEMU if options.what == "memory" else None)
    if options.qemu and not qemu_release.is_current(options.qemu):
        qemu_release.main(options.qemu, *sys.orig_argv)
    bench, runs = BENCHES[options.what]
    options.runs = options.runs or runs
    result = bench(options)
    result["figures"] = {**flat(options.what, result), **result.get("figures", {})}
    print(json.dumps(result, indent=1))
    if options.json:
        Path(options.json).write_text(json.dumps(result, indent=1) + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
