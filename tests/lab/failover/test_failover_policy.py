"""Tests HA policies and commands: order and readiness, preemption, disarming, manual fencing, a lost pool, a hung
guest, confirmation by timeout, quarantine, and the predictions."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab.support.failover import (
    Watch,
    at_home,
    query_domain,
    make_cluster,
    move,
    power,
    quorate_host,
    settings,
    whole_again,
)
from lab.support.labs import make_lab
from labkit.cluster import STORE, wait_until
from labkit.codes import Reason, Status, assert_refused, reason_codes

HOMES = {"web1": "hostA", "web2": "hostB", "web3": "hostC"}
DEFAULTS = [
    "--priority",
    "100",
    "--order",
    "0",
    "--delay",
    "0",
    "--ready",
    "running",
    "--preemptible",
    "no",
    "--hung",
    "0",
]
WATCHDOG_FENCE_S = 45  # lib/base/deadlines.h


@pytest.fixture(scope="module")
def cluster():
    with make_lab("failover-policy") as lab:
        yield make_cluster(lab, HOMES)


@pytest.fixture(autouse=True)
def homes(cluster):
    ctl(cluster, "ha", "arm")
    for guest in HOMES:
        ctl(cluster, "ha", "set", guest, *DEFAULTS)
    whole_again(cluster)
    at_home(cluster, HOMES)


def ctl(cluster, *arguments, **more):
    return cluster.ctl(*arguments, host=quorate_host(cluster), **more)


def json_of(cluster, *arguments):
    return cluster.json(*arguments, host=quorate_host(cluster))


def kinds(cluster, watch, subject):
    """What happened to one thing since the watch began, in order."""
    events = cluster.events(host=quorate_host(cluster))
    return [event["kind"] for event in events if event["subject"] == subject and int(event["id"]) > watch.event]


def begin(cluster):
    watch = Watch(cluster)
    watch.event = max(int(event["id"]) for event in cluster.events(host=quorate_host(cluster)))
    return watch


def test_whatif_predicts_failover_and_verify_reports_disarmed_ha(cluster):
    plan = json_of(cluster, "whatif", "fail", "hostC")
    assert [(move["domain"], move["from"]) for move in plan["moves"]] == [("web3", "hostC")] and plan["moves"][0][
        "to"
    ] in ("hostA", "hostB")
    assert plan["quorate"]
    two = ctl(cluster, "whatif", "fail", "hostB", "hostC", check=False)
    assert two.returncode == Status.CONSTRAINT and "no quorum" in two.stdout and "web2" in two.stdout
    assert "web1" not in two.stdout, "hostA keeps its guest"
    assert ctl(cluster, "cluster", "verify", "-o", "name", check=False).stdout.split() == ["single-link"]
    ctl(cluster, "ha", "disarm", "--for", "10m", "--reason", "a test")
    found = ctl(cluster, "cluster", "verify", check=False)
    assert found.returncode == 1 and "disarm" in found.stdout, found.stdout
    status = ctl(cluster, "ha", "status").stdout
    assert "a test" in status and "web1" in status, status


def test_fence_test_reports_device_status_and_spares_host_with_domains(cluster):
    done = ctl(cluster, "fence", "test", "hostC")
    assert "fence_lab" in done.stdout and "on" in done.stdout, done.stdout
    refused = cluster.ctl("fence", "test", "hostC", "--really", "--yes", host="hostA", check=False)
    assert_refused(refused, Status.CONSTRAINT, "web3")
    cluster.lab.power("fail on")
    failed = ctl(cluster, "fence", "test", "hostC", check=False)
    assert failed.returncode == 1, failed.stdout


def test_ha_start_order_waits_for_readiness(cluster):
    """web2 and web3 lose their host; web3 (order 2) is placed only when web2's guest agent has answered."""
    ctl(cluster, "migrate", "web2", "hostC")
    ctl(cluster, "ha", "set", "web2", "--order", "1", "--ready", "agent", "--delay", "1")
    ctl(cluster, "ha", "set", "web3", "--order", "2")
    watch = begin(cluster)
    cluster.lab.kill("hostC")
    watch.check(started={"web2": 1, "web3": 1}, not_on=["hostC"])
    events = [
        (event["subject"], event["kind"]) for event in cluster.events(host="hostA") if int(event["id"]) > watch.event
    ]
    assert events.index(("domain web2", "domain-ready")) < events.index(("domain web3", "domain-placed")), events
    assert ("domain web3", "domain-waiting") in events


def test_preemptible_domain_is_stopped_for_higher_priority_and_restarts_later(cluster):
    """Capacity for one on what is left: the one of the higher priority has it; the other one runs again when there is
    capacity."""
    before = {host: settings(cluster, host, memory_mib=200) for host in ("hostA", "hostB")}
    wait_until(
        "their memory is known",
        lambda: all(int(cluster.host(host)["memory_bytes"]) == 200 << 20 for host in before),
        60,
    )
    ctl(cluster, "ha", "set", "web1", "--priority", "10", "--preemptible", "yes")
    ctl(cluster, "ha", "set", "web3", "--priority", "200")
    watch = begin(cluster)
    try:
        output = ctl(cluster, "whatif", "fail", "hostC", "-o", "json", check=False)
        plan = json.loads(output.stdout)
        assert output.returncode == Status.CONSTRAINT, "for scripts"
        assert {move["domain"]: move.get("to", "") for move in plan["moves"]} == {"web3": "hostA", "web1": ""}, plan
        cluster.lab.kill("hostC")

        def is_so(guest, **fields):
            # nobody is in the quorum just after the kill
            return fields.items() <= (query_domain(cluster, guest) or {}).items()

        wait_until("web3 has web1's place", lambda: is_so("web3", host="hostA", state="running"), 60)
        wait_until("web1 waits", lambda: is_so("web1", state="waiting"), 30)
        assert "domain-evicted" in kinds(cluster, watch, "domain web1")
    finally:
        for host, text in before.items():
            cluster.lab.host_path(host, "/etc/gantry/host.yaml").write_text(text)
            cluster.lab.service(host, "restart", "gantry-agent")
    watch.check(started={"web1": 1, "web3": 1})


def test_host_failure_pauses_rolling_maintenance_and_fails_over(cluster):
    """hostA is empty and its step runs when hostC loses its power: what ran there goes on, but not on hostA."""
    step = "#!/bin/sh\ni=0; while [ ! -e /run/go-on ] && [ $((i+=1)) -lt 600 ]; do sleep 0.1; done\n"
    path = "/etc/gantry/maintenance.d/10-wait"
    cluster.lab.exec("hostA", ["install", "-D", "-m", "755", "/dev/stdin", path], input=step)
    cluster.lab.exec("hostB", ["install", "-D", "/bin/true", path])
    with ThreadPoolExecutor(1) as pool:
        roll = pool.submit(cluster.ctl, "cluster", "roll", "--hosts", "hostA,hostB", host="hostB", check=False)
        wait_until("hostA is empty", lambda: cluster.host("hostA", "hostB")["mode"] == "maintenance", 60)
        watch = Watch(cluster)
        lost = [guest for guest in HOMES if query_domain(cluster, guest, "hostB")["host"] == "hostC"]
        assert "web3" in lost
        cluster.lab.kill("hostC")
        watch.check(started=dict.fromkeys(lost, 1), not_on=["hostA", "hostC"], seen_from="hostB")
        ended = roll.result(timeout=60)
    assert ended.returncode == 1 and "maintenance is paused at hostA: hostC is" in ended.stderr, ended
    cluster.lab.exec("hostA", ["touch", "/run/go-on"])
    cluster.switch_on()
    assert "2 hosts are maintained" in cluster.ctl("cluster", "roll", "resume", host="hostB").stdout
    # What was started anew has left its home: it stays where it is.
    at_home = {guest: HOMES[guest] for guest in ("web1", "web2") if guest not in lost}
    watch.check(started=dict.fromkeys(lost, 1), on=at_home, seen_from="hostB")


def test_disarmed_ha_does_no_failover(cluster):
    ctl(cluster, "ha", "disarm", "--for", "10m", "--reason", "a switch is replaced")
    watch = begin(cluster)
    cluster.lab.kill("hostC")
    wait_until("hostC is known to be lost", lambda: cluster.host("hostC", "hostA")["state"] == "lost", 60)
    time.sleep(4)
    assert (
        cluster.host("hostC", "hostA")["state"] == "lost" and query_domain(cluster, "web3", "hostA")["host"] == "hostC"
    )
    assert "DISARMED" in cluster.ctl("cluster", "status", host="hostA").stdout
    cluster.ctl("ha", "arm", host="hostA")
    watch.check(started={"web3": 1}, not_on=["hostC"], seen_from="hostA")


def test_host_is_fenced_manually(cluster):
    refused = ctl(cluster, "fence", "run", "hostC", check=False)
    assert refused.returncode != 0 and "--yes" in refused.stderr, refused.stderr
    watch = begin(cluster)
    cluster.ctl("fence", "run", "hostC", "--yes", "--reason", "it smells", host="hostA")
    assert power(cluster, "hostC") == "off"
    watch.check(started={"web3": 1}, not_on=["hostC"], seen_from="hostA")
    assert "it smells" in cluster.ctl("fence", "history", "hostC", host="hostA").stdout


def test_domains_fail_over_from_host_that_lost_their_pool(cluster):
    ctl(cluster, "cluster", "set", "pool-timeout=30s")
    watch = begin(cluster)
    for chain in ("input", "output"):
        side = "saddr" if chain == "input" else "daddr"
        cluster.lab.exec(
            "hostC",
            [
                "nft",
                f"add table ip lost; add chain ip lost {chain} {{ type filter hook {chain} priority 0; }}; "
                f"add rule ip lost {chain} ip {side} {STORE} drop",
            ],
        )
    try:
        wait_until("it is said", lambda: "vms" in cluster.host("hostC").get("lost_pools", []), 60)
        print(f"hostC lost its pool: web3 runs after {watch.wait_elsewhere('web3', timeout=120):.1f} s")
    finally:
        cluster.lab.exec("hostC", ["nft", "delete table ip lost"])
    watch.check(started={"web3": 1}, not_on=["hostC"])
    assert power(cluster, "hostC") == "on" and "domain-evicted" in kinds(cluster, watch, "domain web3")
    wait_until("hostC has it again", lambda: not cluster.host("hostC").get("lost_pools"), 40)


def test_hung_guest_is_restarted_on_same_host(cluster):
    wait_until(
        "its guest agent is heard: one that never was does not hang",
        lambda: "web2: its guest agent answers"
        in cluster.lab.exec("hostB", ["cat", "/var/log/gantry/gantry-agent.log"]).stdout,
        30,
    )
    ctl(cluster, "ha", "set", "web2", "--hung", "15")
    watch = begin(cluster)
    cluster.console(
        "web2", "hang-agent", "hung: the guest agent has not answered for 15 s", timeout=60, host=quorate_host(cluster)
    )
    watch.check(started={"web2": 1}, on={"web2": "hostB"})
    assert "domain-restarting" in kinds(cluster, watch, "domain web2")


def test_watchdog_timeout_confirms_fencing(cluster):
    """Nothing can switch hostC off, and nobody hears it: its watchdog must have reset it by then."""
    before = settings(cluster, "hostC", watchdog="/run/lab/watchdog")
    wait_until("its watchdog is known", lambda: cluster.host("hostC").get("watchdog"), 60)
    ctl(cluster, "fence", "set", "hostC", "watchdog")
    watch = begin(cluster)
    try:
        cluster.lab.cut("hostC")
        took = watch.wait_elsewhere("web3", timeout=WATCHDOG_FENCE_S + 30, seen_from="hostA")
        print(f"confirmed dead by time: web3 runs after {took:.1f} s")
        assert took > WATCHDOG_FENCE_S and power(cluster, "hostC") == "off"
        fired = [
            event
            for event in cluster.lab.events()
            if event["event"] == "watchdog-fired" and event["monotonic"] > watch.began
        ]
        assert [event["host"] for event in fired] == ["hostC"]
        assert fired[0]["monotonic"] - watch.began < took, "it was reset before its domain ran elsewhere"
        watch.check(started={"web3": 1}, not_on=["hostC"], seen_from="hostA")
    finally:
        cluster.lab.heal()
        cluster.lab.host_path("hostC", "/etc/gantry/host.yaml").write_text(before)
        cluster.ctl("fence", "set", "hostC", "fence_lab", f"ip={STORE}", "ipport=6230", "plug=hostC", host="hostA")


def test_domain_that_keeps_crashing_hosts_is_quarantined(cluster):
    ctl(cluster, "shutdown", "web3")
    ctl(cluster, "start", "web3", "--host", "hostC")
    for victim in ("hostC", "hostA", "hostB"):
        cluster.wait_state("web3", "running")
        move(cluster, "web3", victim)
        cluster.lab.kill(victim)
        other = quorate_host(cluster, but=[victim])
        wait_until(f"{victim} is dead", lambda: cluster.host(victim, other)["state"] == "dead", 60)
        cluster.switch_on(victim)
    domain = wait_until(
        "it is given up",
        lambda: (lambda d: d if d and d["state"] == "failed" else None)(query_domain(cluster, "web3")),
        30,
    )
    assert domain["quarantined"], domain
    assert Reason.QUARANTINED in reason_codes(domain) and "start web3" in domain["reason"]
    ctl(cluster, "start", "web3", "--host", "hostC")
    cluster.wait_state("web3", "running")
