"""The guest's longest silence during a snapshot with memory, beside that of a snapshot for which it is paused."""

import statistics
import time

from labkit.cluster import wait_until

from .bench_migration import BARE_MIB, HOSTS

NAME = "snapshot"
MEMORY_MIB = 2048


def take_snapshot(cluster, address, paused):
    observer = cluster.lab.observer
    first = observer.wait_tick(address, since=time.monotonic(), timeout=60)
    if paused:
        cluster.ctl("pause", NAME)
    began = time.monotonic()
    cluster.ctl("snapshot", "create", NAME, "one", "--memory", timeout=600)
    total_ms = (time.monotonic() - began) * 1000
    if paused:
        cluster.ctl("unpause", NAME)
    assert observer.wait_tick(address, since=time.monotonic(), timeout=60) and not observer.faults(address)
    run = {
        "longest_ms": observer.gaps(since=first.time - 0.001, guest=address)[0].seconds * 1000,
        "total_ms": total_ms,
        "image_mib": sum(path.stat().st_size for path in cluster.lab.store_path().glob("*.image")) >> 20,
    }
    cluster.ctl("snapshot", "delete", NAME, "one", "--yes")
    wait_until("the image is deleted", lambda: not list(cluster.lab.store_path().glob("*.image")), 60)
    print("paused:" if paused else "live:", {key: round(value) for key, value in run.items()}, flush=True)
    return run


def measure(cluster, options):
    mib = options.memory or MEMORY_MIB
    config = {"bare": True, "volume_format": "qcow2", "rate": 1, "extra": "gw.tick_ms=1"}
    address = cluster.add_guest(NAME, host=HOSTS[0], memory=mib, mb=mib - BARE_MIB, **config)
    runs = {"live": [], "before": []}
    for _ in range(options.runs):
        for way, done in runs.items():
            done.append(take_snapshot(cluster, address, paused=way == "before"))
    medians = {way: {key: statistics.median(run[key] for run in done) for key in done[0]} for way, done in runs.items()}
    # The time of the snapshot alone: the silence also includes the commands `pause` and `unpause`.
    ratio = medians["live"]["longest_ms"] / medians["before"]["total_ms"]
    return {"pause_to_before": ratio, "memory_mib": mib, **medians, "runs": runs}
