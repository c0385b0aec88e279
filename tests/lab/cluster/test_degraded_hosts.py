"""A host with a full disk, short memory, a wrong clock or a dead uplink says so, gets no guests, and is evacuated."""

import contextlib

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused

HOLD_S = 5
STATE = "/var/lib/gantry"
PRESSURE = "/proc/pressure/memory"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("degraded", hosts=3) as lab:
        lab.exec("hostC", ["mount", "-t", "tmpfs", "-o", "size=200m", "none", STATE])
        lab.clock("hostC", 0)
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("cluster", "set", f"evacuate-after={HOLD_S}s")
        for name in ("app", "cache"):
            cluster.add_guest(name, host="hostA", memory=128, mb=8, rate=1)
        yield cluster


def findings(cluster):
    return cluster.ctl("cluster", "verify", "-o", "name", check=False).stdout


def hosts_of_guests(cluster):
    return {cluster.domain(name)["host"] for name in ("app", "cache")}


def gather_guests(cluster, host):
    for name in ("app", "cache"):
        if cluster.domain(name)["host"] != host:
            cluster.ctl("migrate", name, host)


def wait_idle(cluster):
    wait_until("all tasks end", lambda: all(task["state"] != "running" for task in cluster.json("task", "list")), 90)


@contextlib.contextmanager
def guests_keep_running(cluster):
    def boots():
        return [cluster.lab.observer.wait_tick(cluster.guests[name], timeout=60).boot for name in ("app", "cache")]

    before = boots()
    yield
    wait_idle(cluster)
    assert boots() == before


@contextlib.contextmanager
def condition(cluster, name, begin, end):
    begin()
    try:
        wait_until(f"{name} is found", lambda: name in findings(cluster), 60)
        yield
    finally:
        end()
    wait_until(f"{name} is resolved", lambda: name not in findings(cluster), 60)


def shell(cluster, command):
    return lambda: cluster.lab.exec("hostC", ["sh", "-c", command])


def test_nearly_full_system_disk_evacuates_host_and_keeps_guests_away(cluster):
    cluster.ctl("migrate", "app", "hostC")
    fill = shell(cluster, f"cat /dev/zero > {STATE}/fill; truncate -s -15M {STATE}/fill")
    with guests_keep_running(cluster):
        with condition(cluster, "system-disk-nearly-full", fill, shell(cluster, f"rm {STATE}/fill")):
            assert_refused(cluster.ctl("migrate", "cache", "hostC", check=False), Status.CONSTRAINT, STATE)
            assert STATE in cluster.ctl("migrate", "cache", "hostC", "--dry-run", check=False).stdout
            wait_until("app has left", lambda: "hostC" not in hosts_of_guests(cluster), 90)
            wait_idle(cluster)
            cluster.ctl("host", "drain", "hostA")
            assert hosts_of_guests(cluster) == {"hostB"}
            cluster.ctl("host", "return", "hostA")
    assert "evacuation-move" in cluster.ctl("events", "-n", "200", "-o", "json").stdout


def test_memory_pressure_is_a_condition(cluster):
    stall = f"echo 'full avg10=40.00 avg60=30.00' > /run/stall; mount --bind /run/stall {PRESSURE}"
    with condition(cluster, "memory-pressure", shell(cluster, stall), shell(cluster, f"umount {PRESSURE}")):
        assert "memory-pressure" in cluster.ctl("host", "list").stdout


def test_wrong_clock_is_a_condition_of_its_host(cluster):
    lab = cluster.lab
    with condition(cluster, "clock-differs", lambda: lab.clock("hostC", 3600), lambda: lab.clock("hostC", 0)):
        assert [host["name"] for host in cluster.json("host", "list") if host["conditions"]] == ["hostC"]


def hosts_without_uplink(cluster):
    return {host["name"] for host in cluster.json("host", "list") if host["dead_uplinks"]}


@contextlib.contextmanager
def dead_uplinks(cluster, *hosts):
    """Evacuation is off until all have reported the fault, which a busy machine may spread over the hold time."""
    cluster.ctl("cluster", "set", "evacuate-after=never")
    try:
        for host in hosts:
            cluster.lab.cut(host, "guest")
        wait_until("the cluster knows", lambda: hosts_without_uplink(cluster) == set(hosts), 60)
        cluster.ctl("cluster", "set", f"evacuate-after={HOLD_S}s")
        yield
    finally:
        cluster.lab.heal()
    wait_until("the uplinks work", lambda: not hosts_without_uplink(cluster), 60)


def test_dead_uplink_evacuates_host_live_and_drain_avoids_it(cluster):
    gather_guests(cluster, "hostA")
    observer = cluster.lab.observer
    with guests_keep_running(cluster), dead_uplinks(cluster, "hostA"):
        wait_until("the guests have left", lambda: "hostA" not in hosts_of_guests(cluster), 90)
        wait_idle(cluster)
        assert all(observer.wait_tick(address) for address in cluster.guests.values())
        gather_guests(cluster, "hostB")
        evacuations = cluster.events("evacuation-move")
        cluster.ctl("host", "drain", "hostB")
        assert hosts_of_guests(cluster) == {"hostC"} and cluster.events("evacuation-move") == evacuations
        assert all(observer.wait_tick(address) for address in cluster.guests.values())
        cluster.ctl("host", "return", "hostB")
        wait_until("both are back", lambda: hosts_of_guests(cluster) == {"hostB"}, 90)


def test_nothing_moves_while_all_uplinks_are_dead(cluster):
    gather_guests(cluster, "hostB")
    tasks = {task["id"] for task in cluster.json("task", "list")}
    with guests_keep_running(cluster), dead_uplinks(cluster, *cluster.hosts):
        assert not cluster.lab.observer.wait_tick(timeout=3 * HOLD_S)
        assert {task["id"] for task in cluster.json("task", "list")} <= tasks
        cluster.lab.heal("hostC")
        wait_until("they move to the first healthy host", lambda: hosts_of_guests(cluster) == {"hostC"}, 90)


def test_together_rule_survives_roll(cluster):
    gather_guests(cluster, "hostA")
    cluster.ctl("rule", "create", "pair", "together", "app", "cache")
    cluster.ctl("cluster", "set", "balance=off")
    cluster.ctl("cluster", "roll", "--dry-run")
    with guests_keep_running(cluster):
        cluster.ctl("host", "drain", "hostA", "--migrate-only")
        assert hosts_of_guests(cluster) in ({"hostB"}, {"hostC"})
        cluster.ctl("host", "return", "hostA")
        wait_until("both are back", lambda: hosts_of_guests(cluster) == {"hostA"}, 90)
        wait_idle(cluster)
        cluster.ctl("cluster", "roll", "--hosts", "hostA", timeout=180)
        assert hosts_of_guests(cluster) == {"hostA"}
