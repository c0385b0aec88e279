"""Tests the migration commands: the queue, draining a host, cancelling a waiting task, a separate migration
network."""

import json
import re
import subprocess
import time

import pytest

from labkit.cluster import wait_until
from labkit.codes import Reason, reason_codes
from labkit.layout import HUB_ADDRESS, PYTHON, host_address
from labkit.linux import patience

GUESTS = ["vm1", "vm2", "vm3"]
SLOW = ("--bandwidth", "1M", "--no-post-copy", "--max-downtime", "1")  # longer than any step of a test


@pytest.fixture(scope="module")
def guests(cluster):
    for name in GUESTS:
        cluster.add_guest(name, host="hostA", disk=False, mb=48)
    return GUESTS


@pytest.fixture(autouse=True)
def all_on_a(cluster, guests):
    """Each scenario finds the guests on hostA, no task, and the settings as they are shipped."""
    running = cluster.ctl("task", "list", "--running", "-o", "name").stdout.split()
    if running:
        cluster.ctl("task", "cancel", *running)
        wait_until(
            "no task is left", lambda: not cluster.ctl("task", "list", "--running", "-o", "name").stdout.split(), 30
        )
    cluster.ctl("cluster", "set", "migration-concurrent=2")
    for host in cluster.lab.hosts:
        cluster.ctl("host", "return", host, "--stay")
    for name in guests:
        if cluster.domain(name)["host"] != "hostA":
            cluster.ctl("migrate", name, "hostA")


def task(cluster, number):
    return next(task for task in cluster.json("task", "list") if int(task["id"]) == number)


def begin(cluster, *arguments):
    return int(cluster.ctl("migrate", *arguments, "--no-wait", "-o", "name").stdout)


def test_migration_is_queued_at_concurrency_limit(cluster, guests):
    cluster.ctl("cluster", "set", "migration-concurrent=1")
    first = begin(cluster, "vm1", "hostB", *SLOW)
    second, third = begin(cluster, "vm2", "hostC"), begin(cluster, "vm3", "hostC", "--paused")
    next_up, behind = task(cluster, second), task(cluster, third)
    assert reason_codes(next_up) == [Reason.HOST_BUSY] and next_up["why"]["args"] == ["hostA", "1"]
    assert reason_codes(behind) == [Reason.HOST_BUSY_BEHIND] and behind["why"]["args"] == ["hostA", "1", "1"]
    # Who waits is cancelled at once: nobody has begun with it.
    cluster.ctl("task", "cancel", second)
    assert task(cluster, second)["state"] == "cancelled"
    assert cluster.domain("vm2")["host"] == "hostA"
    # The next one begins by itself, and is followed as it does.
    follower = cluster.start_ctl("task", "watch", third, "--progress", "json")
    begun = follower.stdout.readline()
    cluster.ctl("task", "cancel", first)
    out, err = follower.communicate(timeout=60)
    lines = [json.loads(line) for line in [begun, *out.splitlines()]]
    assert follower.returncode == 0, err
    assert lines[0]["stage"] == "waiting" and lines[-1]["state"] == "done", lines
    assert lines[-1]["figures"]["transferred_bytes"] > 0
    cluster.wait_state("vm3", "paused", 20, "hostC")
    cluster.ctl("unpause", "vm3")
    assert task(cluster, first)["state"] == "cancelled" and cluster.domain("vm1")["host"] == "hostA"


def test_all_domains_are_migrated_off_host(cluster, guests):
    began = time.monotonic()
    done = json.loads(cluster.ctl("host", "drain", "hostA", "--migrate-only", "-o", "json").stdout)
    assert sorted(moved["domain"] for moved in done["moved"]) == guests and not done["stay"], done
    assert {moved["destination"] for moved in done["moved"]} == {"hostB", "hostC"}
    for name in guests:
        address = cluster.guests[name]
        assert cluster.domain(name)["host"] != "hostA"
        assert cluster.lab.observer.wait_tick(address, since=time.monotonic(), timeout=20)
        assert not cluster.lab.observer.faults(address, since=began)


def test_drain_shows_prediction_and_progress_of_each_migration(cluster, guests):
    drain = ("host", "drain", "hostA", "--to", "hostB", "--bandwidth", "10M")
    predicted = cluster.ctl(*drain, "--dry-run", timeout=180).stdout
    progress = cluster.ctl(*drain, timeout=180).stderr
    for name in guests:
        assert re.search(rf"^{name} would migrate to hostB in .*, downtime \d", predicted, re.M), predicted
        assert re.search(rf"^{name} to hostB: stage 3/6 pre-copy.* remaining", progress, re.M), progress
        assert len(re.findall(rf"^{name} migrated from hostA to hostB .* downtime", progress, re.M)) == 1, progress
    cluster.ctl("host", "return", "hostA", "--stay")
    back = cluster.ctl("host", "drain", "hostB", "--to", "hostA", "--progress", "json", timeout=180).stdout
    assert sorted(line["domain"] for line in map(json.loads, back.splitlines()) if line["state"] == "done") == guests


def test_migration_uses_dedicated_network(cluster, guests):
    hosts = ["hostA", "hostB"]
    confs = {host: cluster.lab.host_path(host, "/etc/gantry/host.yaml") for host in hosts}
    texts = {host: conf.read_text() for host, conf in confs.items()}
    try:
        for n, host in enumerate(hosts, 1):
            cluster.lab.exec(host, ["ip", "address", "add", f"10.82.0.{n}/24", "dev", "eth0"])
            confs[host].write_text(texts[host].replace('migration_address: ""', f'migration_address: "10.82.0.{n}"'))
            cluster.lab.service(host, "restart", "gantry-agent")
            wait_until(
                "its address is known", lambda: cluster.host(host).get("migration_address") == f"10.82.0.{n}", 60
            )
        begin(cluster, "vm1", "hostB", *SLOW)
        wait_until(
            "the guest goes over that network",
            lambda: "10.82.0.2:8002" in cluster.lab.exec("hostA", ["ss", "-tn"]).stdout,
            60,
        )
    finally:
        for host in hosts:
            confs[host].write_text(texts[host])
            cluster.lab.service(host, "restart", "gantry-agent")
            wait_until("its address is forgotten", lambda: not cluster.host(host).get("migration_address"), 60)


def test_agent_drops_connections_from_outside_the_cluster(cluster):
    probe = (
        "import socket, sys\n"
        f"s = socket.create_connection(('{host_address('hostA')}', 8002), 30)\n"
        "s.settimeout(float(sys.argv[1]))\n"
        "try: print('dropped' if s.recv(1) == b'' else 'spoke')\n"
        "except ConnectionError: print('dropped')\n"
        "except TimeoutError: print('heard')"
    )
    assert cluster.lab.exec("hostB", [PYTHON, "-c", probe, "2"]).stdout == "heard\n"
    external = cluster.lab.spawn_in_hub([PYTHON, "-c", probe, "30"], stdout=subprocess.PIPE, text=True)
    assert external.communicate()[0] == "dropped\n"
    # The deadline of the handshake would have closed it, too.
    log = cluster.lab.host_path("hostA", "/var/log/gantry/gantry-agent.log")
    wait_until("the refusal is logged", lambda: f"{HUB_ADDRESS} tried to connect" in log.read_text(), 10)


def predicted_and_done(cluster, name, target):
    """What the dry run says of a move, and the figures of the move itself."""
    predicted = wait_until(
        "the migration can be predicted",  # not while an agent is held up
        lambda: json.loads(cluster.ctl("migrate", name, target, "--dry-run", "-o", "json").stdout)["prediction"],
        60,
    )
    cluster.ctl("migrate", name, target, timeout=120)
    return predicted, [task for task in cluster.json("task", "list") if task["kind"] == "migrate"][-1]["figures"]


def test_dry_run_counts_the_latency_of_a_slow_pool(cluster, guests):
    def dry_run():
        command = ("migrate", "slow", "hostB", "--dry-run", "--max-downtime", "300", "-o", "json")
        checked = json.loads(cluster.ctl(*command).stdout)
        warned = any(finding["check"] == "pool-latency" for finding in checked["findings"])
        return warned and checked["prediction"]["downtime_ms"]

    cluster.add_guest("slow", host="hostA", bare=True, memory=160, mb=4, rate=0)
    assert not dry_run()
    with cluster.lab.slow_store(3):
        assert wait_until("the dry run warns", dry_run, 60) > 300
    wait_until("the warning has ended", lambda: not dry_run(), 60)
    cluster.ctl("destroy", "slow")
    del cluster.guests["slow"]


def test_guest_with_untouched_memory_needs_no_post_copy(cluster, guests):
    """Most of its memory is in the balloon and was never touched: hardly a byte on the wire, and no reason for any
    remedy."""
    cluster.add_guest("empty", host="hostA", disk=False, bare=True, memory=160, mb=16, more=["maxmem = 640"])
    pauses = []
    for target in ("hostB", "hostC", "hostB"):
        predicted, done = predicted_and_done(cluster, "empty", target)
        assert predicted["completes"] and not predicted["post_copy"] and not predicted["text"], predicted
        assert not done["post_copy"], done
        pauses.append(done["downtime_ms"])
    # Not each: a machine may take ms for each 2 MiB of fresh memory that the guest is given on its new host.
    assert min(pauses) < patience(300), pauses
    cluster.ctl("pause", "empty")
    predicted, done = predicted_and_done(cluster, "empty", "hostA")
    assert predicted["completes"] and not predicted["post_copy"] and predicted["rounds"] <= 2, predicted
    assert not done["post_copy"], done
    cluster.ctl("destroy", "empty")


def test_drain_to_a_cordoned_host_needs_force_and_stops_no_domain(cluster, guests):
    drain = ("host", "drain", "hostA", "--to", "hostC", "--max-downtime", "250", "-o", "json")
    cluster.ctl("host", "cordon", "hostC")
    blocked = cluster.ctl(*drain, check=False)
    assert blocked.returncode == 1, blocked
    assert {domain["domain"] for domain in json.loads(blocked.stdout)["stay"]} >= set(guests)
    assert all(cluster.domain(name)["state"] == "running" for name in guests)
    cluster.ctl(*drain, "--force", timeout=180)
    assert all(cluster.domain(name)["host"] == "hostC" for name in guests)
    last = max(cluster.json("task", "list"), key=lambda task: int(task["id"]))
    assert int(last["options"]["max_downtime_ms"]) == 250
