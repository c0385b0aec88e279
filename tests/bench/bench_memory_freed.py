"""tools/bench memory --only freed: a Linux guest fills its memory, and frees three quarters of what it has filled.

"Before" is the same guest while it is full. libvirt's guest has done the same, and has libvirt's default devices: its
balloon reports no free pages. The two migrate in turn, both encrypted, and each while the other one is paused.
"""

import time

from labkit.guest_memory import rss_mib, set_ballast
from labkit.layout import LabError

from . import silence
from .bench_libvirt import LibvirtGuest
from .bench_migration import HOSTS, median, migrate_ours

NAME = "freed"
AFTER_S = 60
TIMES = ("total_ms", "command_ms")


def medians(runs, keys):
    return {key: median([run[key] for run in runs]) for key in keys} | silence.summary(runs)


def measure(cluster, options):
    memory = options.memory or 2048
    filled = memory - max(160, memory // 12)  # the rest is for Linux
    kept, freed = filled // 4, filled - filled // 4
    address = cluster.add_guest(NAME, host=HOSTS[0], memory=memory, mb=kept, rate=1, extra="gw.tick_ms=1")
    set_ballast(cluster, NAME, freed)
    before = migrate_ours(cluster, NAME, address, memory, [])
    rss = {"before": rss_mib(cluster, NAME)}
    set_ballast(cluster, NAME, 0)
    time.sleep(AFTER_S)
    rss["freed"] = rss_mib(cluster, NAME)

    cluster.ctl("pause", NAME)
    work = f"gw.mb={kept} gw.rate=1 gw.freed={freed}"
    libvirt = LibvirtGuest(cluster.lab, HOSTS, memory, work, bare=False, default_devices=True)
    libvirt.migrate("libvirt")  # ours has migrated once, too
    runs = {"gantry": [], "libvirt_tls": []}
    for run in range(options.runs):
        if run:
            cluster.ctl("pause", NAME)
            libvirt.set_paused(False)
        runs["libvirt_tls"].append(libvirt.migrate("libvirt_tls"))
        libvirt.set_paused(True)
        cluster.ctl("unpause", NAME)
        runs["gantry"].append(migrate_ours(cluster, NAME, address, memory, []))
    rss["migrated"] = rss_mib(cluster, NAME)
    if "VERIFY ok" not in cluster.console(NAME, "verify", "VERIFY", timeout=120, again=3600):
        raise LabError("the guest's memory is damaged: what was measured is worth nothing")

    ours, theirs = medians(runs["gantry"], (*TIMES, "gib")), medians(runs["libvirt_tls"], TIMES)
    return {
        "bytes_to_before": ours["gib"] / before["gib"],
        "time_to_libvirt_tls": ours["total_ms"] / theirs["total_ms"],
        "rss_to_before": rss["freed"] / rss["before"],
        "memory_mib": memory,
        "rss_mib": rss,
        "before": medians([before], (*TIMES, "gib")),
        "gantry": ours,
        "libvirt_tls": theirs,
        "runs": runs,
    }
