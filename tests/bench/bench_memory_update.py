"""A live update of a full guest beside a default migration of an equal one, and the price of shared memory."""

import concurrent.futures
import time

from . import silence
from .bench_migration import BARE_MIB, HOSTS, median, migrate_ours

FULL_MIB, SPARSE_MIB = 4096, 1024
# Free memory would also follow the page cache.
IN_USE = ("AnonPages", "Shmem", "PageTables", "SUnreclaim", "KernelStack")


def mib_of(text, keys):
    return sum(int(line.split()[1]) for line in text.splitlines() if line.split(":")[0] in keys) / 1024


def host_mib():
    with open("/proc/meminfo") as meminfo:
        return mib_of(meminfo.read(), IN_USE)


def qemu_mib(cluster, name, *keys):
    command = f"cat /proc/$(pgrep -nx qemu:{name})/smaps_rollup"
    return round(mib_of(cluster.lab.exec(cluster.domain(name)["host"], ["sh", "-c", command]).stdout, keys))


def add_guest(cluster, name, shared, memory, used):
    more = [f"gantry_live_update = {shared:d}"]
    return cluster.add_guest(name, HOSTS[0], memory=memory, mb=used, rate=1, extra="gw.tick_ms=1", bare=True, more=more)


def update(cluster, name, address):
    def command():
        cluster.ctl("live-update", name, "--in-place", host=HOSTS[0])
        return time.monotonic()

    normal = peak = host_mib()
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        ended = pool.submit(command)
        while not ended.done():
            peak = max(peak, host_mib())
            time.sleep(0.01)
    time.sleep(1)
    # It is so short that its longest silence counts as its downtime.
    silences = cluster.lab.observer.silences(address, began, began)
    figures = cluster.json("task", "list")[-1]["figures"]
    return {"command_ms": (ended.result() - began) * 1000, "extra_mib": peak - normal, "figures": figures,
            **silence.of_run(silences)}


def sparse_migration(cluster, shared):
    name = f"sparse{shared:d}"
    run = migrate_ours(cluster, name, add_guest(cluster, name, shared, SPARSE_MIB, 64), SPARSE_MIB, [])
    result = {"command_ms": round(run["command_ms"]), "resident_mib": qemu_mib(cluster, name, "Rss")}
    cluster.ctl("destroy", name)
    return result


def measure(cluster, options):
    memory = options.memory or FULL_MIB
    kinds = {"private": False, "shared": True}
    price = {name: {"sparse_migration": sparse_migration(cluster, shared)} for name, shared in kinds.items()}
    runs = {}
    for name, shared in kinds.items():
        address = add_guest(cluster, name, shared, memory, memory - BARE_MIB)
        price[name]["huge_page_mib"] = qemu_mib(cluster, name, "AnonHugePages", "ShmemPmdMapped")
        runs[name] = [
            update(cluster, name, address) if shared else migrate_ours(cluster, name, address, memory, [])
            for _ in range(options.runs)
        ]
        assert not cluster.lab.observer.faults(address)
        cluster.ctl("destroy", name)
    migration, updates = (
        {key: median([run[key] for run in runs[name]]) for key in ("command_ms", "outside_ms", "longest_ms")}
        for name in kinds
    )
    print(f"migration: {migration}\nlive update: {updates}\nprice: {price}", flush=True)
    return {
        "time_to_migration": updates["command_ms"] / migration["command_ms"],
        "pause_to_migration": updates["outside_ms"] / migration["outside_ms"],
        "extra_memory_share": median([run["extra_mib"] for run in runs["shared"]]) / memory,
        "memory_mib": memory, "migration": migration, "live_update": updates, "price": price, "runs": runs,
    }
