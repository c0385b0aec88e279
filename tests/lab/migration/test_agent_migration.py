"""Tests migrations between two agents without a cluster; the test takes the decisions of the log. Run as root after a
build."""
import os
import signal
import time

import pytest

from lab.support.agentbox import BOOT_SECTOR, LINUX, Pair, Poke, goal, spec, uuid_of, wait_until
from labkit.layout import GUEST_OPTIONS
from labkit.linux import patience

DOM = uuid_of(1)
TASK = 7


@pytest.fixture
def dom(pair):
    """A domain of generation 1 that runs on hostA, with a volume in the shared pool."""
    s = spec(1, disks=[pair.volume("v1", BOOT_SECTOR)])
    pair.run(s, pair.a, 1)
    return s


def a_(pair):
    return pair.pokes["hostA"]


def b_(pair):
    return pair.pokes["hostB"]


def ready(pair, s, source=None, task=TASK, generation=2):
    source = source or pair.a
    pair.begin(s, source, task, generation)
    poke = pair.pokes[pair.other(source).name]
    poke.wait_migration(task, lambda m: m["ready_to_commit"] or m["failed"], "ready")
    assert not poke.migration(task)["failed"], poke.migration(task)["reason"] + pair.a.log()[-2000:]


def runs_only_on(pair, box, generation, s=None):
    s = s or {"uuid": DOM, "name": "dom1"}
    pair.pokes[box.name].wait_domain(s["uuid"], "running", generation)
    wait_until("one QEMU", lambda: len(box.qemus()) == 1 and not pair.other(box).qemus())
    wait_until("a clean directory", lambda: not os.listdir(pair.other(box).path("/run/gantry/domains")))
    console = Poke(box, "test")
    console.open_console(s["name"], read_only=True)
    wait_until("signs of life", lambda: len(console.console) > 2, 15)


def commit_to_running(pair, s, source, task, generation):
    """Moves what is ready; the ms until the new host says that it runs."""
    poke = pair.pokes[pair.other(source).name]
    committed = pair.commit(s, source, task, generation)
    poke.wait_migration(task, lambda m: m["running"], "running")
    ms = (
        poke.first(
            lambda r: any(int(m["task_id"]) == task and m["running"] for m in r.get("migrations", [])), committed
        )
        - committed
    )
    print(f"commit to running: {ms:.0f} ms; {poke.migration(task)['figures']}")
    return ms


def test_guest_migrates_to_other_host_and_back(pair, dom):
    ready(pair, dom)
    assert len(pair.a.qemus()) == 1 and len(pair.b.qemus()) == 1
    there = commit_to_running(pair, dom, pair.a, TASK, 2)
    runs_only_on(pair, pair.b, 2)
    pair.end()
    ready(pair, dom, pair.b, TASK + 1, 3)
    back = commit_to_running(pair, dom, pair.b, TASK + 1, 3)
    runs_only_on(pair, pair.a, 3)
    assert min(there, back) < patience(300), "one may have met a busy moment of this machine, but not both"


def test_console_opens_while_incoming_migration_finishes(pair, dom):
    """`clusterctl console` right after `migrate` may be here before QEMU has answered `cont`."""
    ready(pair, dom)
    console = Poke(pair.b, "test")
    console.send({"console_open": {"domain": "dom1", "read_only": True}})
    commit_to_running(pair, dom, pair.a, TASK, 2)
    wait_until("signs of life", lambda: "..." in console.console, 15)


# Opens the console of dom1 at another host's agent, as a clusterd does; prints the answer's kind and its bytes.
OPEN_CONSOLE = """
import socket, ssl, sys
tls = ssl.create_default_context(cafile="/etc/gantry/pki/ca.crt")
tls.check_hostname = False
tls.load_cert_chain("/etc/gantry/pki/host.crt", "/etc/gantry/pki/host.key")
with tls.wrap_socket(socket.create_connection((sys.argv[1], 8002), 20)) as connection:
    connection.sendall(bytes.fromhex("47790102 0000000c 2a0a 0a04") + b"dom1" + bytes.fromhex("1064 1801"))
    answer = connection.recv(4096)
    print(answer[3], answer[8:])
"""


def test_certificate_of_a_removed_host_opens_no_console(pair, dom):
    def open_console():
        return pair.b.run("/usr/bin/python3", "-c", OPEN_CONSOLE, pair.a.address)

    assert open_console().startswith("2 ")
    a_(pair).push(peers=[{"name": "hostC", "address": pair.b.address}])
    assert "does not belong to the cluster" in open_console()


def test_agent_denies_console_before_first_cluster_sync(pair, dom):
    """It does not know yet which hosts were removed."""
    pair.a.kill_agent()
    pair.a.start_agent()
    reply = wait_until("an answer", lambda: pair.b.run("/usr/bin/python3", "-c", OPEN_CONSOLE, pair.a.address,
                                                        check=False))
    assert "does not know the cluster's hosts yet" in reply


def test_migrated_linux_guest_keeps_memory_and_disk(pair):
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
    wait_until("the guest", lambda: "READY" in console.console, 60)
    ready(pair, s)
    pair.commit(s, pair.a, TASK, 2)
    b_(pair).wait_domain(DOM, "running", 2)
    b_(pair).wait_migration(TASK, lambda m: m["running"], "running")
    wait_until("the end of the old console", lambda: "[closed: " in console.console)
    console = Poke(pair.b, "test")
    console.open_console("dom1")
    assert console.wait_verdict() == "ok"
    pair.end()
    g = b_(pair).goals["domains"]
    g[0].update(goal="stopped", stop_how="shutdown")
    b_(pair).push()
    d = b_(pair).wait_domain(DOM, "stopped", 2, timeout=30)
    assert d["guest_shutdown"]


def test_migration_abort_after_transfer_leaves_guest_on_source(pair, dom):
    ready(pair, dom)
    pair.end()
    runs_only_on(pair, pair.a, 1)
    # The lease was taken back: what was handed to generation 2 is worth nothing any more.
    b_(pair).push(domains=[goal(dom, 2)])
    wait_until("the refusal", lambda: "hostA" in b_(pair).domain(DOM).get("reason", ""))
    assert b_(pair).domain(DOM)["state"] == "starting" and not pair.b.qemus()
    b_(pair).push(domains=[])
    # and it can be moved again
    ready(pair, dom, task=TASK + 1)
    pair.commit(dom, pair.a, TASK + 1, 2)
    runs_only_on(pair, pair.b, 2)


def test_guest_outlasts_a_migration_abort_while_its_qemu_does_not_reply(pair, dom):
    """As when it waits for a NAS during a takeover."""
    ready(pair, dom)
    (qemu,) = pair.a.qemus()
    os.kill(qemu, signal.SIGSTOP)
    pair.end()
    time.sleep(40)
    assert pair.a.qemus() == [qemu]
    os.kill(qemu, signal.SIGCONT)
    runs_only_on(pair, pair.a, 1)


def test_back_to_back_migrations_work(pair, dom):
    """A user who moves it there and back, or tries again at once: no side has heard of the end of the older task."""
    ready(pair, dom)
    ready(pair, dom, task=TASK + 1)
    b_(pair).push(
        domains=[goal(dom, 2, lease_from="hostA", lease_from_generation=1, lease_confirmation="migrated")],
        migrations=[pair.migration(dom, pair.a, TASK + 1, 2, True, committed=True)],
    )
    b_(pair).wait_migration(TASK + 1, lambda m: m["running"], "running")
    a_(pair).push(domains=[])
    ready(pair, dom, pair.b, TASK + 2, 3)
    pair.commit(dom, pair.b, TASK + 2, 3)
    runs_only_on(pair, pair.a, 3)


def test_immediate_migration_abort_leaves_guest_on_source(pair, dom):
    pair.begin(dom, pair.a, TASK, 2)
    time.sleep(0.15)
    pair.end()
    runs_only_on(pair, pair.a, 1)


def test_destination_qemu_crash_leaves_guest_on_source(pair, dom):
    ready(pair, dom)
    os.kill(pair.b.qemus()[0], signal.SIGKILL)
    b_(pair).wait_migration(TASK, lambda m: m["failed"], "failed")
    pair.end()
    runs_only_on(pair, pair.a, 1)


def test_migration_commits_if_source_qemu_dies_after_transfer(pair, dom):
    ready(pair, dom)
    os.kill(pair.a.qemus()[0], signal.SIGKILL)
    assert "signal 9" in a_(pair).wait_domain(DOM, "crashed", 1)["reason"]
    # Whichever comes first in the log holds: here the COMMIT of the complete copy.
    pair.commit(dom, pair.a, TASK, 2)
    runs_only_on(pair, pair.b, 2)


@pytest.mark.parametrize("decision", ["commit", "abort"])
def test_migration_survives_partition_after_transfer(pair, dom, decision):
    ready(pair, dom)
    pair.cable("down")
    time.sleep(0.5)
    if decision == "commit":
        pair.commit(dom, pair.a, TASK, 2)
    else:
        pair.end()
    runs_only_on(pair, pair.b if decision == "commit" else pair.a, 2 if decision == "commit" else 1)


@pytest.mark.parametrize("decision", ["commit", "abort"])
@pytest.mark.parametrize("side", ["source", "destination"])
def test_migration_survives_agent_crash_after_transfer(pair, dom, side, decision):
    ready(pair, dom)
    box = pair.a if side == "source" else pair.b
    box.kill_agent()
    time.sleep(0.5)
    assert len(box.qemus()) == 1
    poke = pair.start(box)
    if side == "source":
        poke.wait_migration(TASK, lambda m: m["failed"], "failed")
    else:
        poke.wait_migration(TASK, lambda m: m["ready_to_commit"] and not m["failed"], "ready again")
    assert len(pair.a.qemus()) == 1 and len(pair.b.qemus()) == 1
    if decision == "commit":
        pair.commit(dom, pair.a, TASK, 2)
    else:
        pair.end()
    runs_only_on(pair, pair.b if decision == "commit" else pair.a, 2 if decision == "commit" else 1)


def test_migration_completes_when_both_agents_restart_after_commit(pair, dom):
    ready(pair, dom)
    pair.a.kill_agent()
    pair.b.kill_agent()
    for box, incoming in ((pair.b, True), (pair.a, False)):
        pair.pokes[box.name].goals.update(
            domains=[{"spec": dom, "generation": 2, "goal": "running", "ha": True}] if incoming else [],
            migrations=[pair.migration(dom, pair.a, TASK, 2, incoming, committed=True)],
        )
        pair.start(box)
    runs_only_on(pair, pair.b, 2)


def test_migration_works_if_source_is_notified_before_destination(pair, dom):
    a_(pair).push(migrations=[pair.migration(dom, pair.a, TASK, 2, False)])
    time.sleep(1)
    b_(pair).push(migrations=[pair.migration(dom, pair.a, TASK, 2, True)])
    b_(pair).wait_migration(TASK, lambda m: m["ready_to_commit"], "ready")
    pair.commit(dom, pair.a, TASK, 2)
    runs_only_on(pair, pair.b, 2)


def test_migration_reports_lack_of_capacity_on_destination(pair, dom):
    pair.b.configure(memory_mib=16)
    pair.b.kill_agent()
    pair.start(pair.b)
    pair.begin(dom, pair.a, TASK, 2)
    reason = b_(pair).wait_migration(TASK, lambda m: m["failed"], "failed")["reason"]
    assert "MiB" in reason and "hostB" in reason
    a_(pair).wait_migration(TASK, lambda m: m["failed"], "failed")
    pair.end()
    runs_only_on(pair, pair.a, 1)


def test_migration_fails_early_or_waits_if_pool_has_no_space_for_leases():
    """Known before it starts; or, if the pool fills up while the guest is paused between two hosts, it waits for
    capacity, says so, and goes on by itself."""
    with Pair(pool_mib=8) as pair:
        s = spec(1, disks=[pair.volume("v1", BOOT_SECTOR)])
        pair.run(s, pair.a, 1)
        fill = pair.fill_pool()
        pair.begin(s, pair.a, TASK, 2)
        assert "pool 'p' is full" in a_(pair).wait_migration(TASK, lambda m: m["failed"], "failed")["reason"]
        pair.end()
        runs_only_on(pair, pair.a, 1)
        for task, decision, owner, generation in (
            (TASK + 1, pair.end, pair.a, 1),
            (TASK + 2, lambda: pair.commit(s, pair.a, TASK + 2, 2), pair.b, 2),
        ):
            os.unlink(fill)
            ready(pair, s, task=task)
            pair.fill_pool()
            decision()
            poke = pair.pokes[owner.name]
            wait_until("the reason", lambda: "No space left" in poke.domain(DOM).get("reason", ""))
            assert len(owner.qemus()) == 1
            os.unlink(fill)
            runs_only_on(pair, owner, generation)
            fill = pair.fill_pool()


SMALL_HOST = """#!/usr/bin/python3
import os, resource, sys
if os.path.exists("/run/small"):
    resource.setrlimit(resource.RLIMIT_AS, (900 << 20, 900 << 20))
os.execvp("qemu-system-x86_64", ["qemu-system-x86_64", *sys.argv[1:]])
"""


def test_destination_oom_leaves_guest_on_source(pair):
    """Its QEMU gets none, or the kernel kills it during the copy: the guest goes on at the source, and the reason is
    told there."""
    pair.b.write("/run/small-qemu", SMALL_HOST)
    os.chmod(pair.b.path("/run/small-qemu"), 0o755)
    pair.b.configure(qemu_binary="/run/small-qemu")
    pair.b.kill_agent()
    pair.start(pair.b)
    s = spec(1, memory_bytes=1 << 30, disks=[pair.volume("v1", BOOT_SECTOR)])
    pair.run(s, pair.a, 1)
    pair.b.write("/run/small", "")
    pair.begin(s, pair.a, TASK, 2)
    reason = a_(pair).wait_migration(TASK, lambda m: m["failed"], "failed")["reason"]
    assert "hostB" in reason and "Cannot allocate memory" in reason, reason
    pair.end()
    runs_only_on(pair, pair.a, 1)
    os.unlink(pair.b.path("/run/small"))
    for box, incoming in ((pair.b, True), (pair.a, False)):
        # Nearly all pages are empty, and take 9 bytes each: so it copies for some 18 s.
        slow = {**pair.migration(s, pair.a, TASK + 1, 2, incoming), "bandwidth_bytes_per_s": 1 << 17}
        pair.pokes[box.name].push(migrations=[slow])
    a_(pair).wait_migration(TASK + 1, lambda m: m["stage"] == "pre_copy", "copying")
    os.kill(pair.b.qemus()[0], signal.SIGKILL)
    reason = a_(pair).wait_migration(TASK + 1, lambda m: m["failed"], "failed")["reason"]
    assert "hostB" in reason and "memory runs out" in reason, reason
    pair.end()
    runs_only_on(pair, pair.a, 1)
