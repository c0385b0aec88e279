"""tools/bench memory: what it gains not to copy memory, and what several disks add to the pause. With QEMU 10.

Each part is a module bench_memory_PART with a function measure(cluster, options). It gets a new cluster of three hosts,
and repeats its measurements options.runs times; options.memory replaces its guest's MiB unless it is None. It returns
a dict with its figures of LIMITS, any other medians, and the single measurements under "runs".
"""

import importlib

from .bench_migration import migration_cluster

# part -> figure -> the most that it should be. Each is a ratio of two measurements of the same run.
LIMITS = {
    "update": {"time_to_migration": 0.1, "pause_to_migration": 1.2, "extra_memory_share": 0.1},
    "freed": {"bytes_to_before": 0.4, "time_to_libvirt_tls": 0.25, "rss_to_before": 0.5},
    "snapshot": {"pause_to_before": 0.05},
    "switchover": {"own_8_disks_to_1": 2},
}
QEMU = "10"


def bench_memory(options):
    result = {"qemu": options.qemu, "figures": {}, "missed": []}
    for part in options.only or LIMITS:
        module = importlib.import_module(f".bench_memory_{part}", __package__)
        with migration_cluster(options.build) as cluster:
            result["accel"] = cluster.lab.accel
            result[part] = module.measure(cluster, options)
        for name, limit in LIMITS[part].items():
            figure, value = f"{part}.{name}", result[part][name]
            result["figures"][figure] = value
            if value > limit:
                result["missed"].append(figure)
            print(f"{figure}: {value:.3g}, at most {limit}: {'MISSED' if value > limit else 'met'}", flush=True)
    return result
