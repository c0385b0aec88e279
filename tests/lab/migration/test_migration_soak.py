"""Runs hundreds of migrations under load with random failures, and checks everything after each step
(soak_verdict.py).

    /usr/bin/python3 -B -m pytest -s tests/lab/migration/test_migration_soak.py [--soak-seed N] [--soak-steps N]
    [--soak-minutes N] [--soak-first N]
        [--soak-fault KIND] [--soak-logs DIR]

The same seed draws the same steps (soak_plan.py). What happens within one depends on the machine too, as on any real
system.
"""

import json
import time
from collections import Counter

import pytest

from lab.support.labs import keep_logs
from soak_plan import GUESTS, draw_step
from soak_verdict import Verdict, count, restarts_allowed
from soak_world import Performance, start_stopped, take_back


def progress(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


@pytest.fixture(scope="module")
def guests(cluster):
    cluster.ctl("cluster", "set", "migration-trusted=yes")
    for number, (name, load) in enumerate(GUESTS.items()):
        load = {**load, "extra": f"gw.disk_ms=800 {load.get('extra', '')}"}
        cluster.add_guest(name, host=cluster.lab.hosts[number % 3], **load)


def check_commands(step, ended):
    """Where nothing fails, every command succeeds, but for the migration that was cancelled."""
    for text, status, output in ended:
        progress(f"  {text}: {status}{f' ({output.splitlines()[-1]})' if status and output else ''}")
    if not step.faults and not any(move.way == "cancelled" for move in step.moves):
        assert not [text for text, status, _ in ended if status != 0], ended


def moved(state, committed, post_copy=False):
    """hostA to hostB, begun at 10 s."""
    return {
        "kind": "migrate",
        "source": "hostA",
        "destination": "hostB",
        "state": state,
        "committed": committed,
        "post_copy": post_copy,
        "created_ms": 10_000,
    }


@pytest.mark.parametrize(
    "tasks, lost, allowed",
    [
        ([], [("hostA", 5)], 1),
        ([], [("hostB", 5)], 0),
        ([moved("done", True)], [("hostA", 12)], 0),
        ([moved("done", True)], [("hostB", 12)], 1),
        ([moved("done", True)], [("hostA", 5)], 1),
        ([moved("failed", False)], [("hostB", 12)], 0),
        ([moved("failed", False)], [("hostA", 12)], 1),
        ([moved("failed", True)], [("hostB", 12)], 1),
        ([moved("done", True, post_copy=True)], [("hostA", 12)], 0),
        ([moved("failed", True, post_copy=True)], [("hostA", 12)], 1),
        ([], [("hostA", 5), ("hostC", 6)], 2),
    ],
)
def test_soak_checker_allows_restart_only_after_failure_of_owning_host(tasks, lost, allowed):
    assert restarts_allowed("hostA", tasks, lost) == allowed


def test_guests_stay_intact_under_random_migrations_and_faults(cluster, guests, request):
    seed, steps, first, logs = (
        request.config.getoption(f"--soak-{name}") for name in ("seed", "steps", "first", "logs")
    )
    end = time.monotonic() + request.config.getoption("--soak-minutes") * 60
    total = Counter()
    for number in range(first, first + steps):
        if time.monotonic() > end:
            break
        step = draw_step(seed, number, request.config.getoption("--soak-fault"))
        progress(f"seed {seed} step {number}: {step}")
        try:
            verdict = Verdict(cluster)
            performance = Performance(cluster, step, lambda text: progress(f"  {text}"))
            ended = performance.run()
            take_back(cluster)
            start_stopped(cluster, step)
            tasks, restarts = verdict.check(performance.killed)
            check_commands(step, ended)
        except BaseException:
            keep_logs(cluster, logs)
            raise
        total += (
            Counter({"steps": 1})
            + count(tasks)
            + Counter(fault.kind for fault in step.faults)
            + Counter({"guests booted anew": restarts})
        )
        progress(f"  whole: {dict(count(tasks))}, {restarts} booted anew, {time.monotonic() - verdict.began:.1f} s")
    progress(f"seed {seed}, from step {first} on: {json.dumps(dict(sorted(total.items())))}")
