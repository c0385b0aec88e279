"""Tests the agent's HA functions without a cluster: readiness, hung guests, storage errors, its watchdog,
isolation."""
import os
import signal
import subprocess
import threading
import time

import pytest

from lab.support.agentbox import BOOT_SECTOR, LINUX, Box, Pair, Poke, goal, poke_of, spec, uuid_of, wait_until
from labkit.layout import GUEST_OPTIONS, TREE


def bios(box, n=1):
    box.write(f"/run/boot{n}.img", BOOT_SECTOR.ljust(1 << 20, b"\0"))
    return spec(n, disks=[{"vdev": "xvda", "path": f"/run/boot{n}.img", "format": "raw"}])


def linux(n, options="", **more):
    return spec(
        n,
        kernel=LINUX[0],
        ramdisk=LINUX[1],
        memory_bytes=128 << 20,
        cmdline=f"{GUEST_OPTIONS} gw.ip=10.80.0.{n} gw.mb=2 {options}",
        **more,
    )


def console_of(box, n, expected="READY"):
    c = Poke(box, "test")
    c.send({"console_open": {"domain": f"dom{n}", "history_bytes": 65536}})
    wait_until(expected, lambda: expected in c.console, 40)
    return c


def first_report(poke, n, test=lambda d: True):
    """(ms, the domain as it is there) of the first report in which domain n runs and the test is true."""
    for ms, report in list(poke.reports):
        for d in report.get("domains", []):
            if d["uuid"] == uuid_of(n) and d["state"] == "running" and test(d):
                return ms, d
    return None


def test_agent_detects_guest_readiness_and_hangs(box, poke):
    nics = [{"mac": "00:16:3e:00:00:02", "model": "virtio"}]
    # The bridge is made with the first guest on it; the host gets an address there afterwards.
    policies = {
        1: {"ready_by": "agent"},
        2: {"ready_by": "port", "ready_address": "10.80.0.2", "ready_port": 2222},
        3: {"ready_by": "time", "ready_s": 3},
        4: {},
    }
    guests = {1: linux(1), 2: linux(2, "gw.listen=2222", nics=nics), 3: bios(box, 3), 4: bios(box, 4)}

    def push():
        poke.push(domains=[goal(guests[n], policy=policies[n]) for n in guests])

    push()
    running = {n: poke.wait_domain(uuid_of(n), "running") for n in guests}
    assert {n: first_report(poke, n)[1]["ready"] for n in guests} == {1: False, 2: False, 3: False, 4: True}
    for n, reason in ((1, "guest agent has not answered"), (2, "not ready: port 2222 at 10.80.0.2: ")):
        wait_until("the reason", lambda n=n, reason=reason: first_report(poke, n, lambda d: reason in d["reason"]))
    box.run("ip", "address", "add", "10.80.0.254/24", "dev", "gbr0")
    ready_ms, d = wait_until("ready by time", lambda: first_report(poke, 3, lambda d: d["ready"]))
    # Since when it runs is the agent's word, by the wall clock: the first report of it may have been read late.
    began_ms = int(d["running_since_ms"]) - (time.time() - time.monotonic()) * 1000
    assert ready_ms - began_ms > 2500, "after 3 s"
    for n in (1, 2):
        wait_until(f"dom{n} ready", lambda n=n: poke.domain(uuid_of(n))["ready"], 40)
        assert poke.domain(uuid_of(n))["reason"] == ""
    assert int(poke.domain(uuid_of(1))["pid"]) == int(running[1]["pid"])
    # Silence counts once the policy says so; an answering guest goes on.
    policies[1]["hung_s"] = 5
    push()
    watched = console_of(box, 2)
    watched.send("line watchdog-start")
    wait_until("the watchdog", lambda: "WATCHDOG started" in watched.console)
    silent = console_of(box, 1)
    time.sleep(6)
    assert poke.domain(uuid_of(1))["state"] == poke.domain(uuid_of(2))["state"] == "running"
    silent.send("line hang-agent")
    watched.send("line watchdog-stop-feeding")
    d = poke.wait_domain(uuid_of(1), "crashed")
    assert d["hung"] and d["reason"] == "hung: the guest agent has not answered for 5 s"
    d = poke.wait_domain(uuid_of(2), "crashed")
    assert d["hung"] and d["reason"] == "hung: its watchdog fired"
    # It is on record, also for the next agent.
    box.kill_agent()
    box.start_agent()
    again = Poke(box)
    wait_until("a report", lambda: again.report().get("host"))
    leftovers = lambda: int(again.report()["host"].get("leftovers", 0))  # noqa: E731
    assert leftovers() == 0
    again.goals.update(index=50, domains=[g for g in poke.goals["domains"] if g["spec"]["name"] != "dom4"])
    again.push()
    assert again.wait_domain(uuid_of(1), "crashed")["hung"]
    wait_until("no leftovers", lambda: leftovers() == 0)
    assert any(int(r["host"].get("leftovers", 0)) == 1 for _, r in again.reports), "dom4's QEMU, until it had ended"
    wait_until("found ready again", lambda: again.domain(uuid_of(3))["ready"])
    assert len(box.qemus()) == 1


def test_unflushed_writes_of_hung_guest_are_not_lost(box, poke):
    """QEMU has the qcow2 metadata of a new cluster only in its cache."""
    image = "/run/data.qcow2"
    box.run("qemu-img", "create", "-q", "-f", "qcow2", image, "8M")
    box.run("qemu-io", "-c", "write -P 0x5a 0 1M", image)  # the guest keeps no log on such a disk, so it never flushes
    guest = linux(1, disks=[{"vdev": "xvda", "path": image, "format": "qcow2"}])
    poke.push(domains=[goal(guest, policy={"ready_by": "agent", "hung_s": 5})])
    poke.wait_domain(uuid_of(1), "running")
    console = console_of(box, 1)
    wait_until("its guest agent", lambda: poke.domain(uuid_of(1))["ready"], 40)
    console.send("line dd if=/dev/vda of=/dev/vda bs=1M count=1 seek=4 oflag=direct")
    wait_until("the write", lambda: "1+0 records out" in console.console)
    console.send("line hang-agent")
    assert poke.wait_domain(uuid_of(1), "crashed")["hung"]
    box.run("qemu-io", "-r", "-c", "read -P 0x5a 4M 1M", image)
    box.run("qemu-img", "check", image)


def test_migrated_guest_stays_ready_and_monitored():
    s, policy = linux(1), {"policy": {"ready_by": "agent", "hung_s": 5}}
    with Pair() as pair:
        a, b = pair.pokes["hostA"], pair.pokes["hostB"]
        a.push(domains=[goal(s, 1, **policy)])
        wait_until("ready", lambda: a.domain(uuid_of(1)).get("ready"), 40)
        pair.begin(s, pair.a, 7, 2)
        b.wait_migration(7, lambda m: m["ready_to_commit"] or m["failed"], "ready")
        b.push(
            domains=[
                goal(s, 2, lease_from="hostA", lease_from_generation=1, lease_confirmation="migrated", **policy)
            ],
            migrations=[pair.migration(s, pair.a, 7, 2, True, committed=True)],
        )
        a.push(domains=[], migrations=[pair.migration(s, pair.a, 7, 2, False, committed=True)])
        b.wait_domain(uuid_of(1), "running", 2)
        wait_until("ready", lambda: b.domain(uuid_of(1))["ready"])
        assert not first_report(b, 1, lambda d: "has not answered" in d["reason"]), "it was to speak here first"
        pair.end()
        wait_until("the guest agent's voice", lambda: "its guest agent answers" in pair.b.log())
        time.sleep(6)
        assert b.domain(uuid_of(1))["state"] == "running"
        console = Poke(pair.b, "test")
        console.send({"console_open": {"domain": "dom1"}})
        console.send("line hang-agent")
        assert b.wait_domain(uuid_of(1), "crashed", 2)["hung"]


def test_enospc_pauses_guest_until_space_is_freed(box, poke):
    box.run("mkdir", "/run/small")
    box.run("mount", "-t", "tmpfs", "-o", "size=4m", "none", "/run/small")
    poke.push(pools=[{"name": "small", "type": "dir", "target": "/run/small", "shared": True}])
    with open(box.path("/run/small/v1.raw"), "wb") as f:
        f.truncate(16 << 20)
    s = linux(1, "gw.disk_ms=5", disks=[{"vdev": "xvda", "pool": "small", "volume": "v1", "format": "raw"}])
    poke.push(domains=[goal(s)])
    d = poke.wait_domain(uuid_of(1), "running")
    console_of(box, 1, "DISK ok").close()
    box.run("dd", "if=/dev/zero", "of=/run/small/filler", "bs=4096", check=False, stderr=subprocess.DEVNULL)
    paused = poke.wait_domain(uuid_of(1), "paused")
    assert paused["reason"].startswith("pool 'small' is full, and volume 'small/v1' (xvda) needs space"), paused
    seen = len(poke.reports)
    wait_until("a try", lambda: box.log().count("paused, now starting") >= 2)
    time.sleep(0.5)
    assert all(r["domains"][0]["state"] == "paused" for _, r in poke.reports[seen:]), "a try that fails is no running"
    box.run("rm", "/run/small/filler")
    again = poke.wait_domain(uuid_of(1), "running")
    assert again["pid"] == d["pid"] and again["reason"] == ""
    time.sleep(1)
    poke.push(domains=[])
    wait_until("no QEMU", lambda: not box.qemus())
    checked = subprocess.run(
        [TREE / "tests/lab/support/guest/disklog", box.path("/run/small/v1.raw")], capture_output=True, text=True
    )
    assert checked.returncode == 0 and checked.stdout.startswith("ok "), checked.stdout + checked.stderr


class Fed:
    """Stands for a watchdog: counts what is written to it."""

    def __init__(self, box, path="/run/wd"):
        box.run("mkfifo", path)
        self.times, self.last = [], b""
        self.fd = os.open(box.path(path), os.O_RDWR)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        while True:
            got = os.read(self.fd, 100)
            self.times += [time.monotonic()] * len(got)
            self.last = got[-1:]


def test_host_watchdog_is_fed_only_while_quorate(box):
    """And beside it, for the same 20 s: a host without one stops only a domain whose policy says so."""
    with Box("hostB") as guarded:
        guarded.configure(watchdog="/run/wd", watchdog_timeout_s=5)
        fed = Fed(guarded)
        guarded.start_agent()
        time.sleep(2)
        assert not fed.times, "a host that boots without a quorum must not reset itself"
        plain, poke = poke_of(box), poke_of(guarded)
        wait_until("food", lambda: len(fed.times) >= 3)
        wait_until("it says what guards it", lambda: poke.report()["host"].get("watchdog") == "/run/wd")
        assert not plain.report()["host"].get("watchdog")
        stop = {"policy": {"isolation": "stop"}}
        for p, b in ((plain, box), (poke, guarded)):
            p.push(domains=[goal(bios(b, 1)), goal(bios(b, 2), **stop)])
            p.wait_domain(uuid_of(1), "running")
            p.wait_domain(uuid_of(2), "running")
        # HA domains are here: the next agent must take the watchdog up again at once, with no quorum yet.
        assert guarded.kill_agent(signal.SIGTERM) == 0
        assert fed.last == b"f", "it was disarmed although HA domains are here"
        n = len(fed.times)
        guarded.start_agent()
        wait_until("food", lambda: len(fed.times) > n)
        since = time.monotonic()
        plain.send("quorum on")  # the last word of one comes after `since`, however late the heartbeats are
        plain.send("quorum off")
        poke.close()
        wait_until("the self-fence of both", lambda: not guarded.qemus() and len(box.qemus()) == 1)
        assert time.monotonic() - since > 18, "with a watchdog the countdown goes on without a clusterd"
        plain.wait_domain(uuid_of(1), "running")
        assert "self-fence" in plain.wait_domain(uuid_of(2), "crashed")["reason"]
        assert "are ended now (1)" in box.log(), "the domain that is left running was counted"
        time.sleep(1)
        n = len(fed.times)
        time.sleep(2.5)
        assert len(fed.times) == n, "a host that is fenced was fed"
        # The same for an agent that starts while its host is fenced.
        guarded.kill_agent()
        box.kill_agent()
        n = len(fed.times)
        guarded.start_agent()
        box.start_agent()
        plain = Poke(box, quorum="off")
        wait_until("the self-fence", lambda: plain.report().get("self_fenced"))
        time.sleep(1)
        assert len(fed.times) == n and len(box.qemus()) == 1, "the note says what is to be left"
        # Automatic action is off: no quorum is no reason to reset anything.
        off = Poke(guarded, quorum="off")
        off.push(disarmed=True)
        wait_until("food while disarmed", lambda: len(fed.times) > n)
        off.push(disarmed=False)
        wait_until(
            "it is fed no more, once armed again", lambda: time.monotonic() - fed.times[-1] > 2.5
        )  # fed each second before
        n = len(fed.times)
        again = Poke(guarded)
        wait_until("food", lambda: len(fed.times) > n)
        wait_until("it says that it is fenced no more", lambda: again.reports and not again.report().get("self_fenced"))
        assert guarded.kill_agent(signal.SIGTERM) == 0
        wait_until("the magic close", lambda: fed.last == b"V")


@pytest.mark.parametrize("disarmed", [False, True])
def test_watchdog_outlasts_agent_for_non_ha_domain_unless_ha_is_disarmed(box, disarmed):
    box.kill_agent()
    box.configure(watchdog="/run/wd")
    fed = Fed(box)
    box.start_agent()
    poke = poke_of(box)
    poke.push(domains=[goal(bios(box), ha=False)], disarmed=disarmed)
    poke.wait_domain(uuid_of(1), "running")
    wait_until("a keepalive", lambda: fed.times)
    assert box.kill_agent(signal.SIGTERM) == 0
    assert os.path.exists(box.path("/run/gantry/agent-watchdog")) != disarmed
    wait_until("the last byte", lambda: fed.last == (b"V" if disarmed else b"f"))


def test_unusable_watchdog_device_is_reported(box):
    box.kill_agent()
    box.configure(watchdog="/run/plain-file")
    box.write("/run/plain-file", "")
    box.start_agent()
    poke = poke_of(box)
    wait_until("the complaint", lambda: "/run/plain-file is neither a device nor a FIFO" in box.log())
    assert not poke.report()["host"].get("watchdog")
    box.kill_agent()
    box.configure(watchdog="softdog")
    with pytest.raises(AssertionError, match="absolute path"):
        box.start_agent()
