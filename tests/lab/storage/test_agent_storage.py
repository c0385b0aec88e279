"""Tests the agent's volumes: leases that keep other hosts out, and volumes created on demand. Run as root after a
build."""
import os
import time

import pytest

from lab.support.agentbox import BOOT_SECTOR, Pair, goal, spec, uuid_of, wait_until

DOM = uuid_of(1)


@pytest.fixture
def dom(pair):
    s = spec(1, disks=[pair.volume("v1", BOOT_SECTOR)])
    pair.run(s, pair.a, 1)
    return s


def test_volume_lease_blocks_other_host_until_released(pair, dom):
    b = pair.pokes["hostB"]
    b.push(domains=[goal(dom, 2)])
    d = wait_until("the reason", lambda: b.domain(DOM).get("reason") and b.domain(DOM))
    assert d["state"] == "starting" and "hostA" in d["reason"]
    assert not pair.b.qemus()
    pair.pokes["hostA"].push(domains=[goal(dom, 1, "stopped", stop_how="destroy")])
    pair.pokes["hostA"].wait_domain(DOM, "stopped")
    b.wait_domain(DOM, "running", 2)


def test_fence_confirmation_breaks_lease_and_old_holder_stops(pair, dom):
    b = pair.pokes["hostB"]
    b.push(domains=[goal(dom, 2, lease_from="hostA", lease_from_generation=1, lease_confirmation="test: off")])
    # hostA still believes in generation 1; its next renewal tells it better. Until then the image lock of its QEMU,
    # which
    # counts here because both hosts have one kernel, lets hostB's start wait.
    d = pair.pokes["hostA"].wait_domain(DOM, "crashed", 1, timeout=15)
    assert "newer" in d["reason"] or "generation 2" in d["reason"]
    assert not pair.a.qemus()
    b.wait_domain(DOM, "running", 2)


def test_start_with_missing_volume_fails_and_leaves_other_domain_running(pair, dom):
    s = spec(2, disks=[{"vdev": "xvda", "pool": "p", "volume": "none", "format": "raw"}])
    a = pair.pokes["hostA"]
    a.push(domains=[goal(dom, 1), goal(s, 1)])
    d = a.wait_domain(uuid_of(2), "failed")
    assert "none" in d["reason"]
    assert a.domain(DOM)["state"] == "running"


def test_start_waits_for_space_in_full_pool():
    """It is neither given up nor tried elsewhere, and says what to do; a stop ends the waiting."""
    with Pair(pool_mib=8) as pair:
        s = spec(1, disks=[pair.volume("v1", BOOT_SECTOR)])
        a = pair.pokes["hostA"]
        fill = pair.fill_pool()
        a.push(domains=[goal(s)])
        d = wait_until("the reason", lambda: a.domain(DOM).get("reason") and a.domain(DOM))
        assert (
            d["state"] == "starting"
            and "pool 'p' is full" in d["reason"]
            and "starts when there is capacity" in d["reason"]
        ), d
        a.push(domains=[goal(s, stop_how="destroy", state="stopped")])
        a.wait_domain(DOM, "stopped")
        a.push(domains=[goal(s, 2)])
        wait_until("the second try", lambda: pair.a.log().count("start of generation 2") >= 2)
        os.unlink(fill)
        a.wait_domain(DOM, "running", 2)


def volume_goal(task, state="creating", **more):
    return {
        "volume": {
            "pool": "p",
            "name": "made",
            "format": "qcow2",
            "size_bytes": 8 << 20,
            "state": state,
            "host": "hostA",
            "task_id": task,
            **more,
        }
    }


def volume_report(poke, task):
    return next((v for v in poke.report().get("volumes", []) if int(v["task_id"]) == task), None)


def test_agent_creates_volumes_idempotently_and_deletes_them(pair):
    a = pair.pokes["hostA"]
    path = f"{pair.directory}/share/made.qcow2"
    a.push(volumes=[volume_goal(3)])
    assert wait_until("the report", lambda: volume_report(a, 3))["ok"] and os.path.exists(path)
    made = os.stat(path).st_ino
    a.push()
    time.sleep(0.3)
    assert os.stat(path).st_ino == made
    # The agent ends before it could say so: it begins anew and does not trip over its own file.
    pair.a.kill_agent()
    a = pair.start(pair.a)
    assert wait_until("the report", lambda: volume_report(a, 3))["ok"]
    a.push(volumes=[])
    wait_until("no report", lambda: volume_report(a, 3) is None)
    a.push(volumes=[volume_goal(4)])
    report = wait_until("the report", lambda: volume_report(a, 4))
    assert not report["ok"] and "made" in report["reason"], "somebody else's file is not touched"
    assert os.path.exists(path)
    a.push(volumes=[volume_goal(5, "deleting")])
    assert wait_until("the report", lambda: volume_report(a, 5))["ok"] and not os.path.exists(path)


def test_agent_reports_pool_capacity(pair):
    a = pair.pokes["hostA"]
    pools = wait_until("pools", lambda: [p for p in a.report().get("pools", []) if p["ok"]])
    assert pools[0]["name"] == "p" and int(pools[0]["free_bytes"]) > 0


def test_cdrom_is_ejected_while_its_pool_is_unavailable(pair):
    """Its guest goes on, and the CD-ROM comes back; also to a guest that began without it."""
    a, isos = pair.pokes["hostA"], pair.a.path("/run/discs")
    os.mkdir(isos)
    with open(f"{isos}/tools.raw", "wb") as f:
        f.truncate(1 << 20)
    drive = {"vdev": "hdc", "pool": "discs", "volume": "tools", "format": "raw", "cdrom": True, "readonly": True}
    s = spec(1, disks=[drive])
    pools = [{"name": "discs", "type": "dir", "target": "/run/discs", "shared": True}]

    def drive_is(away, generation=1):
        """Of a guest that runs."""
        d = a.domain(DOM)
        return d.get("state") == "running" and int(d["generation"]) == generation and bool(d["away_cdroms"]) == away

    a.push(pools=pools, domains=[goal(s)])
    pid = a.wait_domain(DOM, "running")["pid"]
    os.rename(isos, f"{isos}.away")
    wait_until("its drive is empty", lambda: drive_is(True), 60)
    os.rename(f"{isos}.away", isos)
    wait_until("its CD-ROM is back", lambda: drive_is(False), 60)
    assert a.domain(DOM)["pid"] == pid

    os.rename(isos, f"{isos}.away")
    wait_until("its drive is empty again", lambda: drive_is(True), 60)
    a.push(domains=[goal(s, 1, "stopped", stop_how="destroy")])
    a.wait_domain(DOM, "stopped")
    a.push(domains=[goal(s, 2)])
    wait_until("it begins without its CD-ROM", lambda: drive_is(True, 2), 60)
    os.rename(f"{isos}.away", isos)
    wait_until("it gets its CD-ROM", lambda: drive_is(False, 2), 60)

    # One that was deleted is gone for good: the cluster is told to forget it.
    a.push(domains=[goal(s, 2, "stopped", stop_how="destroy")])
    a.wait_domain(DOM, "stopped", 2)
    os.unlink(f"{isos}/tools.raw")
    a.push(domains=[goal(s, 3)])
    assert a.wait_domain(DOM, "running", 3)["lost_cdroms"] == ["hdc"]
