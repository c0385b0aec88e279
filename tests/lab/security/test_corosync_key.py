"""Corosync's key is replaced while it runs, on three members and a worker."""

import contextlib
import ctypes
import json
import os
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.soak.witness import init_pid, processes
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until

MEMBERS, WORKER = ("hostA", "hostB", "hostC"), "hostD"
KEY = "/etc/corosync/authkey"
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207


@pytest.fixture(scope="module")
def cluster():
    with make_lab("corosync-key", hosts=4) as lab:
        cluster = Cluster(lab, workers=[WORKER])
        cluster.create_all(pool=False, fence=False)
        yield cluster


def key_of(cluster, host):
    return cluster.lab.host_path(host, KEY).read_bytes()


def ring(cluster):
    """Each change of the membership has a new ID."""
    return re.search(r"Ring ID: +(\S+)", cluster.lab.exec("hostA", ["corosync-quorumtool", "-s"]).stdout)[1]


def wait_for_new_key(cluster, old, hosts=MEMBERS):
    def loaded():
        keys = {key_of(cluster, host) for host in hosts}
        pending = any(cluster.lab.host_path(host, f"{KEY}.next").exists() for host in hosts)
        return len(keys) == 1 and old not in keys and not pending and all(map(cluster.is_quorate, hosts))

    wait_until("all members have loaded a new key", loaded, 90)


def files_with(cluster, host, key):
    files = (p for top in ("/etc/corosync", "/etc/gantry", "/var/lib/gantry")
             for p in cluster.lab.host_path(host, top).rglob("*"))
    return [p.name for p in files if p.is_file() and key[:32] in p.read_bytes()]


@contextlib.contextmanager
def busy_corosync(cluster, host):
    """Its main thread gets the CPU only now and then, as on an overloaded host. The threads of knet are not delayed.
    Its timers may not fire meanwhile, because each interruption restarts its poll."""
    (pid,) = (pid for pid, argv in processes(cluster.lab, host).items() if argv[0].endswith("corosync"))
    ptrace, done = ctypes.CDLL(None).ptrace, threading.Event()

    def delay():
        while not done.wait(0.002) and ptrace(PTRACE_SEIZE, pid, None, None) == 0:
            ptrace(PTRACE_INTERRUPT, pid, None, None)
            os.waitpid(pid, 0)
            time.sleep(0.1)
            ptrace(PTRACE_DETACH, pid, None, None)

    with ThreadPoolExecutor() as pool:
        delayed = pool.submit(delay)
        try:
            yield
        finally:
            done.set()
        delayed.result()


def test_rotation_keeps_membership_and_key_stays_out_of_log_and_workers(cluster):
    old, before = key_of(cluster, "hostA"), ring(cluster)
    cluster.ctl("cluster", "rotate-key", host="hostB")
    wait_for_new_key(cluster, old)
    assert ring(cluster) == before
    assert files_with(cluster, "hostA", key_of(cluster, "hostA")) == ["authkey"]
    assert files_with(cluster, WORKER, key_of(cluster, "hostA")) == []


def test_rotation_survives_crash_of_leader_after_it_has_installed_the_key(cluster):
    old, before = key_of(cluster, "hostA"), ring(cluster)
    status = cluster.cluster_status("hostA")
    leader = next(m["name"] for m in status["members"] if m.get("leader"))
    pid = cluster.lab.services(leader)["clusterd"]["pid"]
    cluster.put_file(leader, "/run/gantry/fault", "corosync-key.installed=exit")
    cluster.ctl("cluster", "rotate-key", "--no-wait")
    wait_for_new_key(cluster, old)
    assert cluster.lab.services(leader)["clusterd"]["pid"] != pid and ring(cluster) == before


def test_rotation_waits_for_member_that_could_not_reload_and_survives_leader_change(cluster):
    old, before = key_of(cluster, "hostA"), ring(cluster)
    conf = cluster.lab.host_path("hostC", "/etc/corosync/corosync.conf")
    text = conf.read_text()
    conf.write_text(text.replace("aes256", "mistyped"))
    cluster.ctl("cluster", "rotate-key", "--no-wait")

    def stalled():
        found = json.loads(cluster.ctl("cluster", "verify", "-o", "json", check=False).stdout)["findings"]
        return any(f["kind"] == "key-rotation-stalled" for f in found)

    wait_until("the rotation is reported as stalled", stalled, 60)
    assert {key_of(cluster, host) for host in MEMBERS} == {old}
    for host in MEMBERS:
        cluster.lab.service(host, "restart", "clusterd")
        cluster.wait_quorate()
    conf.write_text(text)
    wait_for_new_key(cluster, old)
    wait_until("the condition ends", lambda: not stalled(), 30)
    assert ring(cluster) == before


def test_member_that_was_off_gets_the_key_even_without_a_quorum(cluster):
    old = key_of(cluster, "hostA")
    cluster.lab.kill("hostC")
    wait_until("hostC is missed", lambda: cluster.host("hostC", "hostA")["state"] != "online", 60)
    cluster.ctl("cluster", "rotate-key", host="hostA")
    cluster.lab.kill("hostA", "hostB")
    cluster.lab.on("hostB")
    cluster.lab.on("hostC")
    wait_for_new_key(cluster, old, ("hostB", "hostC"))
    cluster.switch_on()


def test_demoted_member_gets_the_next_key_only_by_promotion(cluster):
    old = key_of(cluster, "hostC")
    assert "cert rotate-ca" in cluster.ctl("host", "demote", "hostC", host="hostA").stderr
    wait_for_new_key(cluster, old, ("hostA", "hostB"))
    assert files_with(cluster, "hostC", key_of(cluster, "hostA")) == []
    cluster.ctl("host", "promote", "hostC", host="hostA")
    wait_for_new_key(cluster, old)


def test_replacing_a_member_rotates_the_key_once_the_new_one_is_in_the_ring(cluster):
    old = key_of(cluster, "hostC")
    cluster.lab.kill("hostC")
    wait_until("hostC is missed", lambda: cluster.host("hostC", "hostA")["state"] != "online", 60)
    cluster.ctl("fence", "confirm", "hostC", "--yes", host="hostA")
    cluster.lab.wipe("hostC")
    cluster.lab.on("hostC")
    cluster.lab.service("hostC", "stop", "corosync")
    with ThreadPoolExecutor(1) as pool:
        joined = pool.submit(cluster.join, "hostC", "--replace")
        wait_until("hostC has a key", cluster.lab.host_path("hostC", KEY).exists, 60)
        time.sleep(8)
        key = key_of(cluster, "hostA")
        cluster.lab.service("hostC", "start", "corosync")
        joined.result()
    assert key == old
    wait_for_new_key(cluster, old)


def test_deleted_member_does_not_get_the_next_key(cluster):
    old = key_of(cluster, "hostC")
    assert "cert rotate-ca" in cluster.ctl("host", "delete", "hostC", host="hostA").stderr
    wait_for_new_key(cluster, old, ("hostA", "hostB"))
    assert files_with(cluster, "hostC", key_of(cluster, "hostA")) == []


def test_busy_member_that_rotation_cuts_off_returns_and_is_not_fenced():
    with make_lab("corosync-key-split", hosts=3) as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False)
        boots = [init_pid(lab, host) for host in MEMBERS]
        before = ring(cluster)
        log = cluster.lab.host_path("hostC", "/var/log/gantry/corosync.log")
        for rotations in range(40):
            old = key_of(cluster, "hostA")
            with busy_corosync(cluster, "hostC"):
                cluster.ctl("cluster", "rotate-key", "--no-wait")
                wait_until("hostC loads the key", lambda: log.read_text().count("crypto reconfigured") > rotations, 60)
            wait_for_new_key(cluster, old)
            cluster.lab.exec("hostA", ["corosync-cfgtool", "-R"])  # returns when the ring works again
            if ring(cluster) != before:
                break
        else:
            pytest.fail("no rotation has split the ring")
        cluster.wait_synced(timeout=30)
        for host in MEMBERS:
            cluster.wait_online(host)
        assert [init_pid(lab, host) for host in MEMBERS] == boots
