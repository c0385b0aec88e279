"""The two figures that each benchmark reports for a migration, from the guest's packets on the network.

downtime_ms is the guest's silence at the switchover. longest_silence_ms is its longest one from the command on,
wherever it lies: QEMU before 9.0 without KVM, for one, stands still at the beginning (docs/admin/migration.md).
"""

import statistics

FIGURES = {"outside_ms": "downtime_ms", "longest_ms": "longest_silence_ms"}  # in a run -> in the result


def of_run(silences):
    """silences: the result of Observer.silences()."""
    return dict(zip(FIGURES, silences))


def describe(run):
    return f"downtime {run['outside_ms']:.0f}, longest silence {run['longest_ms']:.0f}"


def summary(runs):
    values = {name: [round(run[key], 1) for run in runs] for key, name in FIGURES.items()}
    return {key: {"median": round(statistics.median(ms), 1), "max": max(ms), "runs": ms} for key, ms in values.items()}
