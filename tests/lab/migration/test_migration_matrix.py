"""Kills each side in each stage of a live migration. Each time one copy runs, memory and disk are intact, the task
has ended with a reason, and the next migration works."""

import json
import random
import subprocess
import time

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import TREE
from labkit.linux import patience

FAULT = "/run/gantry/fault"
CONTINUE = "/run/gantry/fault-continue"
STAGES = ["pre-migration", "reservation", "pre-copy", "stop-and-copy", "verification", "commitment"]


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.add_guest("mover", host="hostA", memory=160, mb=32)
    return "mover"


@pytest.fixture(autouse=True)
def whole_again(cluster):
    """Every test finds three hosts that are up and no fault armed, whatever the one before it left."""
    yield
    for host in cluster.lab.status()["hosts"]:
        if host["power"] == "on":
            cluster.put_file(host["name"], CONTINUE, "")
    cluster.switch_on()
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["rm", "-f", FAULT, CONTINUE], check=False)


def last_task(cluster, guest):
    tasks = [
        task for task in cluster.json("task", "list") if task["kind"] == "migrate" and task["domain_name"] == guest
    ]
    return tasks[-1]


def settled(cluster, guest):
    """The task has ended and the domain runs, as everyone knows it."""

    def there():
        if last_task(cluster, guest)["state"] == "running":
            return None
        domain = cluster.domain(guest)  # asked after the task: the end of that may have moved it
        return domain if domain["state"] == "running" else None

    return wait_until("the migration is over and the domain runs", there, 90)


def copies(cluster, guest):
    """Hosts with a QEMU of the guest whose vCPUs run or may run."""
    found = []
    for host in cluster.lab.status()["hosts"]:
        if host["power"] == "on":
            done = cluster.lab.exec(host["name"], ["pgrep", "-f", f"guest={guest},"], check=False)
            found += [host["name"]] * bool(done.stdout.strip())
    return found


def verdict(cluster, guest, began):
    domain = settled(cluster, guest)
    address = cluster.guests[guest]
    wait_until(f"one copy, on {domain['host']}", lambda: copies(cluster, guest) == [domain["host"]], 30)
    assert cluster.lab.observer.wait_tick(address, since=time.monotonic(), timeout=20), "the guest is silent"
    boots = {tick.boot for tick in cluster.lab.observer.ticks(address, since=began)}
    assert len(boots) == 1, f"the guest booted again: {boots}"
    assert not cluster.lab.observer.faults(address, since=began)
    return domain


def arm(cluster, host, point, action):
    cluster.put_file(host, FAULT, f"{point}={action}\n")


def start_migration(cluster, guest, destination):
    done = cluster.ctl("migrate", guest, destination, "--no-wait", "-o", "json")
    return json.loads(done.stdout)


def was_hit(cluster, host):
    return cluster.lab.exec(host, ["test", "-e", FAULT], check=False).returncode != 0


def agent_starts(cluster, host):
    return cluster.lab.services(host)["gantry-agent"]["starts"]


def other_than(cluster, *hosts):
    return next(host for host in cluster.lab.hosts if host not in hosts)


MEMORY_SAMPLE = """
import os, sys
pid = sys.argv[1]
areas = [[int(end, 16) for end in line.split()[0].split("-")] for line in open(f"/proc/{pid}/maps") if " rw-" in line]
start, end = max(areas, key=lambda area: area[1] - area[0])        # the guest's memory
memory = os.open(f"/proc/{pid}/mem", os.O_RDONLY)
for at in range(start, end, (end - start) // 2048 >> 12 << 12):
    piece = os.pread(memory, 32, at + 512)
    if len(set(piece)) > 24:
        print(piece.hex())
"""
SEND = """
import socket, sys
wire = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for line in sys.stdin:
    wire.sendto(bytes.fromhex(line), (sys.argv[1], 7))
"""


def memory_sample(cluster, guest, host):
    """Fifty pieces of what the guest's memory holds, none of them twice and none of them trivial."""
    pid = cluster.lab.exec(host, ["pgrep", "-f", f"guest={guest},"]).stdout.split()[0]
    lines = cluster.lab.exec(host, ["/usr/bin/python3", "-ISEc", MEMORY_SAMPLE, pid]).stdout.split()
    return [bytes.fromhex(line) for line in random.Random(1).sample(sorted(set(lines)), 50)]


def test_migration_traffic_is_encrypted(cluster, guest):
    source = cluster.domain(guest)["host"]
    destination = other_than(cluster, source)
    sample = memory_sample(cluster, guest, source)
    with cluster.lab.capture(destination) as wire:
        cluster.ctl("migrate", guest, destination)
    assert wire.bytes > 32 << 20, "its pattern alone is more than that"
    assert wire.holds(*sample) == 0
    with cluster.lab.capture(destination) as wire:
        cluster.lab.exec(
            source, ["/usr/bin/python3", "-ISEc", SEND, destination], input="\n".join(map(bytes.hex, sample))
        )
    assert wire.holds(*sample) == len(sample), "the capture does not see what is in the clear"


@pytest.mark.parametrize("stage", [*STAGES[:3], "hand-over", *STAGES[3:]])
def test_guest_survives_source_agent_crash_in_each_migration_stage(cluster, guest, stage):
    source = cluster.domain(guest)["host"]
    destination = other_than(cluster, source)
    began, starts = time.monotonic(), agent_starts(cluster, source)
    arm(cluster, source, f"migrate.source.{stage}", "exit")
    start_migration(cluster, guest, destination)
    wait_until("the agent died at its point", lambda: was_hit(cluster, source), 60)
    wait_until("it is started again", lambda: agent_starts(cluster, source) > starts, 60)
    cluster.wait_online(source)  # the next test may need it
    domain = verdict(cluster, guest, began)
    task = last_task(cluster, guest)
    if task["state"] == "done":
        assert domain["host"] == destination and stage in ("verification", "commitment")
    else:
        assert domain["host"] == source and task["reason"], task


@pytest.mark.parametrize("stage", STAGES)
def test_guest_survives_destination_power_loss_before_commit(cluster, guest, stage):
    source = cluster.domain(guest)["host"]
    destination = other_than(cluster, source)
    began = time.monotonic()
    arm(cluster, destination, f"migrate.destination.{stage}", "pause")
    start_migration(cluster, guest, destination)
    wait_until("the destination stands still at its point", lambda: was_hit(cluster, destination), 60)
    cluster.lab.kill(destination)
    domain = verdict(cluster, guest, began)
    assert domain["host"] == source
    task = last_task(cluster, guest)
    assert task["state"] == "failed" and destination in task["reason"], task


def test_destination_power_loss_after_commit_restarts_domain(cluster, guest):
    """COMMIT has made it the owner: the domain is lost with it, and restarted like any other."""
    source = cluster.domain(guest)["host"]
    destination = other_than(cluster, source)
    starts = cluster.domain(guest)["starts"]
    arm(cluster, destination, "migrate.destination.activation", "pause")
    start_migration(cluster, guest, destination)
    wait_until("COMMIT is applied", lambda: was_hit(cluster, destination), 60)
    wait_until("the source knows it, too", lambda: cluster.domain(guest, seen_from=source)["host"] == destination, 30)
    killed = time.monotonic()
    cluster.lab.kill(destination)
    domain = wait_until(
        "it runs elsewhere",
        lambda: (lambda d: d if d["state"] == "running" and d["host"] != destination else None)(cluster.domain(guest)),
        90,
    )
    assert domain["starts"] == starts + 1
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=killed, timeout=60)
    wait_until("one copy", lambda: copies(cluster, guest) == [domain["host"]], 30)
    assert "VERIFY ok" in cluster.console(guest, "verify", "VERIFY", timeout=60)


def test_guest_survives_restart_of_all_clusterds_during_switchover(cluster, guest):
    source = cluster.domain(guest)["host"]
    began = time.monotonic()
    arm(cluster, source, "migrate.source.stop-and-copy", "pause")
    start_migration(cluster, guest, other_than(cluster, source))
    wait_until("it stands still", lambda: was_hit(cluster, source), 60)
    for host in cluster.lab.hosts:
        cluster.lab.service(host, "kill", "clusterd")
    cluster.put_file(source, CONTINUE, "")
    cluster.wait_quorate()
    domain = verdict(cluster, guest, began)
    task = last_task(cluster, guest)
    assert domain["host"] == (task["destination"] if task["state"] == "done" else source), task


def test_second_migration_of_migrating_domain_is_rejected(cluster, guest):
    source = cluster.domain(guest)["host"]
    destination = other_than(cluster, source)
    third = other_than(cluster, source, destination)
    arm(cluster, source, "migrate.source.pre-copy", "pause")
    start_migration(cluster, guest, destination)
    wait_until("it is under way", lambda: was_hit(cluster, source), 60)
    done = cluster.ctl("migrate", guest, third, "--timeout", "30", check=False)
    assert done.returncode == Status.RETRY and destination in done.stderr, (done.returncode, done.stderr)
    cluster.put_file(source, CONTINUE, "")
    settled(cluster, guest)


SILENT = """
import socket, sys, time
wires = [socket.create_connection((sys.argv[1], 8002), 10) for _ in range(1000)]
print("all", flush=True)
time.sleep(600)
"""


def test_idle_connection_flood_does_not_delay_migration(cluster, guest):
    """From a host of the cluster, be it the source itself."""
    source = cluster.domain(guest)["host"]
    destination = other_than(cluster, source)
    cluster.ctl("migrate", guest, destination)
    usual = int(last_task(cluster, guest)["figures"]["total_ms"])
    crowd = cluster.lab.spawn(destination, ["/usr/bin/python3", "-c", SILENT, source], stdout=subprocess.PIPE)
    try:
        assert crowd.stdout.readline() == b"all\n"
        cluster.ctl("migrate", guest, source)
    finally:
        crowd.kill()
        crowd.wait()
    figures = last_task(cluster, guest)["figures"]
    assert int(figures["total_ms"]) < usual + patience(5000), (usual, figures)  # a connection is given up after 10 s


def test_cancelled_migration_leaves_the_guest_where_it_was(cluster, guest):
    source = cluster.domain(guest)["host"]
    began = time.monotonic()
    start = cluster.start_ctl("migrate", guest, other_than(cluster, source), "--bandwidth", "2M")
    task = wait_until(
        "it copies",
        lambda: next((task for task in cluster.json("task", "list", "--running") if task["stage"] == "pre_copy"), None),
        60,
    )
    cluster.ctl("task", "cancel", task["id"])
    out, err = start.communicate(timeout=60)
    assert start.returncode != 0 and "cancel" in err, (out, err)
    domain = verdict(cluster, guest, began)
    assert domain["host"] == source and last_task(cluster, guest)["state"] == "cancelled"


def test_migration_can_be_cancelled_in_every_stage_before_handover(cluster, guest):
    source = cluster.domain(guest)["host"]
    destination = other_than(cluster, source)
    began = time.monotonic()
    for stage in [*STAGES, "activation"]:
        cluster.lab.exec(destination, ["rm", "-f", CONTINUE])
        arm(cluster, destination, f"migrate.destination.{stage}", "pause")
        start_migration(cluster, guest, destination)
        wait_until(f"it stands still at {stage}", lambda: was_hit(cluster, destination), 60)
        done = cluster.ctl("task", "cancel", last_task(cluster, guest)["id"], check=False)
        if (
            stage != "activation"
        ):  # let go on before that, the destination could be ready before the leader has ended the task
            wait_until("the task has ended", lambda: last_task(cluster, guest)["state"] != "running", 60)
        cluster.put_file(destination, CONTINUE, "")
        where = settled(cluster, guest)["host"]
        if stage == "activation":
            assert_refused(done, Status.CONSTRAINT, "is past the switchover")
            assert where == destination, done.stderr
        else:
            assert last_task(cluster, guest)["state"] == "cancelled" and where == source, stage
    verdict(cluster, guest, began)


ANNOUNCED = """
import socket, sys
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
wire.bind(("eth1", 0))
print("listens", flush=True)
wanted = {0x8035: "RARP", 0x0806: "ARP"}
while wanted:
    frame = wire.recv(2000)
    if frame[6:12].hex(":") == sys.argv[1] and frame[28:32] == frame[38:42]:      # of the guest, about itself
        wanted.pop(int.from_bytes(frame[12:14], "big"), None)
"""


def test_migration_announces_guest_by_rarp_and_arp(cluster, guest):
    """QEMU says so by RARP, for the switches, and the guest by ARP, for its neighbours."""
    destination = other_than(cluster, cluster.domain(guest)["host"])
    mac = cluster.domain(guest)["spec"]["nics"][0]["mac"]
    ear = cluster.lab.spawn(destination, ["/usr/bin/python3", "-c", ANNOUNCED, mac], stdout=subprocess.PIPE)
    try:
        assert ear.stdout.readline() == b"listens\n"
        cluster.ctl("migrate", guest, destination)
        assert ear.wait(30) == 0
    finally:
        ear.kill()


def test_migration_fails_if_destination_lacks_cluster_certificate(cluster, guest):
    source = cluster.domain(guest)["host"]
    destination = other_than(cluster, source)
    pki = cluster.lab.host_path(destination, "/etc/gantry/pki")
    began = time.monotonic()
    (pki / "host.crt").rename(pki / "host.crt.away")
    try:
        cluster.lab.service(destination, "restart", "gantry-agent")
        cluster.wait_online(destination)
        done = cluster.ctl("migrate", guest, destination, check=False, timeout=120)
        assert done.returncode != 0 and destination in done.stderr, done.stderr
    finally:
        (pki / "host.crt.away").rename(pki / "host.crt")
    cluster.lab.service(destination, "restart", "gantry-agent")
    assert verdict(cluster, guest, began)["host"] == source
    cluster.wait_online(destination)


def test_memory_and_disk_are_intact_after_migration_faults(cluster, guest):
    assert "VERIFY ok" in cluster.console(guest, "verify", "VERIFY", timeout=60)
    cluster.ctl("shutdown", guest, timeout=90)
    checked = subprocess.run(
        [TREE / "tests/lab/support/guest/disklog", cluster.lab.store_path(f"{guest}.raw")],
        capture_output=True,
        text=True,
    )
    assert checked.returncode == 0, checked.stdout + checked.stderr
