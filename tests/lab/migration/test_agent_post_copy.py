"""Tests post-copy between two agents: the guest runs on hostB while much of its memory is still on hostA."""
import os
import signal
import time

import pytest

from lab.support.agentbox import LINUX, Pair, Poke, goal, spec, uuid_of, wait_until
from labkit.layout import GUEST_OPTIONS

DOM, TASK = uuid_of(1), 7
# Slow enough that it takes seconds, and a deadline that pre-copy cannot keep.
SLOW = {"max_downtime_ms": 100, "bandwidth_bytes_per_s": 8 << 20, "deadline_ms": 1500, "post_copy": "allow"}


def push(pair, s, **task):
    """Both sides' goals; committed: the domain is hostB's."""
    for box, incoming in ((pair.b, True), (pair.a, False)):
        poke = pair.pokes[box.name]
        if task.get("committed"):
            poke.goals["domains"] = (
                [goal(s, 2, lease_from="hostA", lease_from_generation=1, lease_confirmation="migrated")]
                if incoming
                else []
            )
        side = pair.migration(s, pair.a, TASK, 2, incoming, options=SLOW, **task)
        poke.push(migrations=[{**side, "bandwidth_bytes_per_s": SLOW["bandwidth_bytes_per_s"]}])


@pytest.fixture
def moved():
    with Pair() as pair:
        s = spec(
            1,
            kernel=LINUX[0],
            ramdisk=LINUX[1],
            memory_bytes=192 << 20,
            disks=[pair.volume("v1", size=16 << 20)],
            cmdline=f"{GUEST_OPTIONS} gw.mb=64 gw.rate=20 gw.disk_ms=50",
        )
        pair.run(s, pair.a, 1)
        console = Poke(pair.a, "test")
        console.send({"console_open": {"domain": "dom1", "history_bytes": 65536}})
        wait_until("the guest", lambda: "READY" in console.console, 90)
        push(pair, s)
        m = pair.pokes["hostB"].wait_migration(TASK, lambda m: m["ready_to_commit"] or m["failed"], "ready")
        assert m["post_copy"] and not m["complete"] and not m["failed"], m
        push(pair, s, committed=True, post_copy=True)
        pair.pokes["hostB"].wait_migration(TASK, lambda m: m["running"], "running")
        yield pair, s


@pytest.mark.parametrize("what", ["nothing", "cable", "source", "destination"])
def test_post_copy_transfers_remaining_memory(moved, what):
    pair, s = moved
    source = pair.a.qemus()
    time.sleep(1)
    if what == "cable":
        pair.cable("down")
        time.sleep(15)
        pair.cable("up")
    elif what != "nothing":
        box = pair.a if what == "source" else pair.b
        box.kill_agent()
        time.sleep(1)
        pair.start(box)
    assert pair.a.qemus() == source
    assert int(pair.pokes["hostA"].report()["host"].get("leftovers", 0)) == 0
    pair.pokes["hostB"].wait_migration(TASK, lambda m: m["running"] and m["complete"], "complete", 60)
    assert pair.a.qemus() == source
    pair.end()
    wait_until("the source's end", lambda: not pair.a.qemus())
    console = Poke(pair.b, "test")
    console.open_console("dom1")
    assert console.wait_verdict() == "ok"


def test_post_copy_memory_loss_is_reported_by_both_agents(moved):
    pair, s = moved
    os.kill(pair.a.qemus()[0], signal.SIGKILL)
    reason = pair.pokes["hostA"].wait_migration(TASK, lambda m: m["lost"], "lost")["reason"]
    time.sleep(1)
    assert not pair.pokes["hostB"].migration(TASK)["lost"]
    push(pair, s, committed=True, post_copy=True, source_lost=reason)
    pair.pokes["hostB"].wait_migration(TASK, lambda m: m["lost"], "lost")
