"""Drains that stop no guest, hosts that shut down together or without a quorum, and rolls that must not go on."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status

BARE = {"bare": True, "memory": 64, "mb": 4, "rate": 0, "extra": "gw.tick_ms=100"}
STEP = "/etc/gantry/maintenance.d/10-update"
GOES_DOWN = ("host", "drain", "--until-boot", ".")


@pytest.fixture
def cluster():
    with make_lab("maintenance", hosts=3) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        yield cluster


def boot_of(cluster, name):
    since = time.monotonic()
    assert cluster.lab.observer.wait_tick(cluster.guests[name], since=since, timeout=120), f"{name} does not run"
    return cluster.lab.observer.ticks(cluster.guests[name], since=since)[-1].boot


def install_step(cluster, host, text, mode="755"):
    cluster.lab.exec(host, ["install", "-D", "-m", mode, "/dev/stdin", STEP], input=f"#!/bin/sh\n{text}\n")


def agent_log(cluster, host):
    return cluster.lab.host_path(host, "/var/log/gantry/gantry-agent.log").read_text()


def power_off(cluster, host):
    for service in ("gantry-agent", "clusterd", "corosync"):
        cluster.lab.service(host, "stop", service)
    cluster.lab.kill(host)


def test_drain_leaves_guest_with_local_disk_running_and_names_the_remedy(cluster):
    cluster.ctl("pool", "create", "local", "dir:/var/lib/gantry")
    cluster.ctl("vol", "create", "local/db", "8M", "--format", "raw", "--host", "hostA")
    cluster.add_guest("db", host="hostA", disk=False, more=["disk = ['local/db,raw,xvda,rw']"], **BARE)
    boot = boot_of(cluster, "db")
    for options in (["--dry-run"], []):
        done = cluster.ctl("host", "drain", "hostA", *options, check=False)
        assert done.returncode == 1 and "clusterctl migrate db HOST --storage local" in done.stderr, done
    assert boot_of(cluster, "db") == boot
    cluster.ctl("migrate", "db", "hostB", "--storage", "local")
    wait_until("the drain ends", lambda: cluster.host("hostA")["mode"] == "maintenance", 30)


def test_hosts_that_shut_down_together_save_all_guests(cluster):
    cluster.add_guest("slow", host="hostC", more=["nomigrate = 1"], **BARE)
    boot = boot_of(cluster, "slow")

    def shut_down(host):
        cluster.ctl(*GOES_DOWN, host=host)
        power_off(cluster, host)

    cluster.lab.service("hostC", "pause", "gantry-agent")
    cluster.ctl(*GOES_DOWN, "--no-wait", host="hostC")
    with ThreadPoolExecutor(3) as pool:
        ends = [pool.submit(shut_down, host) for host in cluster.hosts]
        time.sleep(5)
        cluster.lab.service("hostC", "cont", "gantry-agent")
        for end in ends:
            end.result()
    cluster.switch_on()
    assert boot_of(cluster, "slow") == boot


def test_host_without_quorum_shuts_guests_down_in_reverse_order_and_they_come_back(cluster):
    for order, name in enumerate(("db", "app"), 1):
        cluster.add_guest(name, host="hostC", memory=128, mb=8)
        cluster.ctl("ha", "set", name, "--order", order)
    cluster.ctl("pause", "db")
    for host in ("hostA", "hostB"):
        power_off(cluster, host)
    done = cluster.ctl(*GOES_DOWN, host="hostC", timeout=120)
    assert "its agent shuts the guests down" in done.stderr, done
    ends = [line for line in agent_log(cluster, "hostC").splitlines() if "the guest shut down" in line]
    assert "domain app" in ends[0] and "domain db" in ends[-1], ends
    power_off(cluster, "hostC")
    cluster.switch_on()
    cluster.wait_state("db", "paused", 120)
    cluster.ctl("unpause", "db")
    assert boot_of(cluster, "db") and boot_of(cluster, "app")


def test_guest_whose_save_loses_the_quorum_shuts_down_in_order(cluster):
    cluster.add_guest("db", host="hostC", memory=128, mb=8, more=["nomigrate = 1"])
    cluster.lab.service("hostC", "pause", "gantry-agent")
    with ThreadPoolExecutor(1) as pool:
        drain = pool.submit(cluster.ctl, *GOES_DOWN, host="hostC", timeout=120)
        wait_until("the save begins", lambda: cluster.events("save-started", host="hostC"), 10)
        for host in ("hostA", "hostB"):
            power_off(cluster, host)
        cluster.lab.service("hostC", "cont", "gantry-agent")
        drain.result()
    log = agent_log(cluster, "hostC")
    assert "it is saved in" in log and "the guest shut down" in log, log[-2000:]
    power_off(cluster, "hostC")
    cluster.switch_on()
    assert boot_of(cluster, "db")


def test_roll_pauses_when_its_step_keeps_guests_from_returning(cluster):
    cluster.add_guest("app", host="hostA", **BARE)
    rules = "add table inet closed; add chain inet closed input { type filter hook input priority 0; }; "
    rules += "add rule inet closed input tcp dport 8002 reject with tcp reset"
    for host in cluster.hosts:
        install_step(cluster, host, f"nft '{rules}'" if host == "hostA" else "touch /etc/gantry/updated")
    paused = cluster.ctl("cluster", "roll", check=False, timeout=180)
    assert paused.returncode == 1 and "the migration of app back to hostA has failed" in paused.stderr, paused
    assert not cluster.lab.host_path("hostB", "/etc/gantry/updated").exists()
    assert "clusterctl cluster roll resume" in cluster.ctl("status", check=False).stdout
    assert 'gantry_condition{type="roll-paused"' in cluster.ctl("metrics").stdout
    cluster.lab.exec("hostA", ["nft", "delete", "table", "inet", "closed"])
    cluster.ctl("cluster", "roll", "resume", timeout=180)
    assert cluster.domain("app")["host"] == "hostA"
    assert "roll-paused" not in cluster.ctl("cluster", "verify", "-o", "name", check=False).stdout


def test_dry_run_of_roll_lists_all_obstacles_and_a_missing_step_pauses_it(cluster):
    names = [f"pinned-domain-{n}" for n in range(4)]
    install_step(cluster, "hostA", "true")
    install_step(cluster, "hostB", "true", mode="644")
    for name in names:
        cluster.add_guest(name, host="hostA", disk=False, wait=False, more=["nomigrate = 1"], **BARE)
    refused = cluster.ctl("cluster", "roll", "--dry-run", check=False)
    assert refused.returncode == Status.CONSTRAINT, refused
    for text in (*names, f"{STEP} on hostB is not executable", f"hostC lacks {STEP}"):
        assert text in refused.stderr, refused
    cluster.ctl("destroy", *names)
    paused = cluster.ctl("cluster", "roll", check=False)
    assert paused.returncode == 1 and "paused at hostB" in paused.stderr, paused
    for host in ("hostB", "hostC"):
        install_step(cluster, host, "true")
    assert "3 hosts are maintained" in cluster.ctl("cluster", "roll", "resume").stdout
