"""Every start keeps the order, each migration checks the guest's network and files, and a failed host is distrusted."""

import subprocess
import time

import pytest

from lab.support.failover import at_home, whole_again
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until

HOMES = {"app": "hostA", "db": "hostB"}
READY_S = 10


@pytest.fixture(scope="module")
def cluster():
    with make_lab("start-gate") as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        for name, host in HOMES.items():
            cluster.add_guest(name, host=host, bare=True, memory=64, mb=4, rate=0, volume_mib=16)
            cluster.ctl("label", name, "app=shop")
        cluster.ctl("ha", "set", "db", "--order", "1", "--ready", "time", "--ready-time", str(READY_S))
        cluster.ctl("ha", "set", "app", "--order", "2")
        yield cluster


@pytest.fixture(autouse=True)
def homes(cluster):
    whole_again(cluster)
    at_home(cluster, HOMES)


def assert_started_in_order(cluster, since):
    ticks = {name: cluster.lab.observer.wait_tick(cluster.guests[name], since=since, timeout=120) for name in HOMES}
    assert ticks["app"].time - ticks["db"].time > READY_S / 2


def conditions(cluster, host):
    return {condition["type"] for condition in cluster.host(host)["conditions"]}


def in_hub(cluster, line):
    process = cluster.lab.spawn_in_hub(line.split(), stdout=subprocess.PIPE, text=True)
    output = process.communicate(timeout=30)[0]
    assert process.returncode == 0
    return output


def test_start_of_a_label_keeps_order(cluster):
    cluster.ctl("destroy", "@app=shop")
    began = time.monotonic()
    cluster.ctl("start", "@app=shop", timeout=120)
    assert_started_in_order(cluster, began)


def test_cold_start_keeps_order(cluster):
    cluster.lab.kill(*cluster.hosts)
    began = time.monotonic()
    for host in cluster.hosts:
        cluster.lab.on(host)
    assert_started_in_order(cluster, began)


def test_no_guest_migrates_to_a_switch_port_without_its_network(cluster):
    switch = in_hub(cluster, "ip -o link show guestC").partition("master ")[2].split()[0]
    in_hub(cluster, "ip link set guestC nomaster")
    try:
        refused = cluster.ctl("migrate", "app", "hostC", check=False)
        assert refused.returncode and "does not arrive" in refused.stdout + refused.stderr
        wait_until("it is a condition", lambda: "host_network_cut_off" in conditions(cluster, "hostC"), 60)
        assert "network-cut-off" in cluster.ctl("cluster", "verify", "-o", "name", check=False).stdout
        cluster.ctl("migrate", "app", "hostC", "--force")
        cluster.ctl("migrate", "app", "hostA")
        assert cluster.lab.observer.wait_tick(cluster.guests["app"], since=time.monotonic())
    finally:
        in_hub(cluster, f"ip link set guestC master {switch}")
    wait_until("it has ended", lambda: "host_network_cut_off" not in conditions(cluster, "hostC"), 60)


def test_guest_does_not_migrate_to_another_file_of_the_same_path(cluster):
    path = "/var/lib/gantry/own.img"
    for host in ("hostA", "hostC"):
        cluster.lab.exec(host, ["truncate", "-s", "4M", path])
    more = [f"disk = ['{path},raw,xvda,rw']"]
    cluster.add_guest("local", host="hostA", bare=True, memory=64, mb=4, rate=0, disk=False, more=more)
    try:
        refused = cluster.ctl("migrate", "local", "hostC", "--force", check=False)
        assert refused.returncode and "a local file on each host" in refused.stdout + refused.stderr
        for form in ("table", "json"):
            foreseen = cluster.ctl("host", "drain", "hostA", "--to", "hostC", "--dry-run", "-o", form, check=False)
            assert foreseen.returncode == 1 and "local cannot migrate to hostC" in foreseen.stderr
        assert cluster.domain("local")["host"] == "hostA"
    finally:
        cluster.ctl("destroy", "local")
        del cluster.guests["local"]


def test_ha_is_switched_off_and_failed_host_is_on_probation(cluster):
    cluster.ctl("ha", "set", "app", "--enabled", "no")
    cluster.lab.kill("hostA")
    wait_until("app stays down", lambda: cluster.domain("app", "hostB")["state"] == "stopped", 90)
    cluster.switch_on()
    assert "host_probation" in conditions(cluster, "hostA")
    cluster.ctl("ha", "set", "app", "--enabled", "yes")
    cluster.ctl("start", "app")
    wait_until("it runs", lambda: cluster.domain("app")["state"] == "running", 60)
    assert cluster.domain("app")["ha"] and cluster.domain("app")["host"] != "hostA"
    cluster.ctl("host", "uncordon", "hostA")
    assert "host_probation" not in conditions(cluster, "hostA")
