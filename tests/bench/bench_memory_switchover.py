"""tools/bench memory --only switchover: the pause of a guest with eight disks on NFS, beside one with a single disk.

Gantry's own part of the pause is all that follows QEMU's last byte on the source: the rest of the hand-over of the
leases, the verification, COMMIT, the new leases, and `cont`. It includes the time in which the destination's QEMU loads
the last devices and activates the disks.
"""

from . import silence
from .bench_migration import HOSTS, median, migrate_ours, summary

MEMORY_MIB = 64
OWN_PARTS = ("verify_us", "commit_us", "activation_us")
MIGRATIONS_PER_RUN = 5  # the times are a few ms, and vary much


def measure(cluster, options):
    memory = options.memory or MEMORY_MIB
    guests = {
        name: cluster.add_guest_with_disks(name, HOSTS[0], disks, memory=memory, extra="gw.tick_ms=1")
        for name, disks in {"one": 1, "eight": 8}.items()
    }
    runs = {name: [] for name in guests}
    for turn in range(options.runs * MIGRATIONS_PER_RUN + 1):
        for name, address in guests.items():
            run = migrate_ours(cluster, name, address, memory, [])
            run["own_ms"] = sum(run["parts_ms"][part] for part in OWN_PARTS)
            print(f"run {turn or 'warm-up'}: {name}: own {run['own_ms']:.1f} ms, {silence.describe(run)}", flush=True)
            runs[name] += [run] * bool(turn)
    result = {name: {"own_ms": median([run["own_ms"] for run in runs[name]]), **summary(runs[name])} for name in runs}
    return {**result, "own_8_disks_to_1": round(result["eight"]["own_ms"] / result["one"]["own_ms"], 2), "runs": runs}
