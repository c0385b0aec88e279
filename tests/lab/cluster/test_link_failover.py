"""Gantry's own connections when a cluster link dies silently: three members and a worker, with two links."""

import concurrent.futures
import contextlib
import itertools
import os
import threading
import time

import pytest

from lab.support.disk_monitor import MIB, add_bare_guest, monitors_of
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.layout import host_address
from labkit.links import wait_knet_connected

MEMBERS, WORKER = ("hostA", "hostB", "hostC"), "hostD"
SAFE, OWN, LOCAL = (f"/var/lib/gantry/{pool}" for pool in ("safe", "own", "local"))
LOST_S = 5  # lib/base/deadlines.h
numbers = itertools.count(1)


@pytest.fixture(scope="module")
def cluster():
    with make_lab("link-failover", hosts=4) as lab:
        cluster = Cluster(lab, workers=(WORKER,), links=2)
        cluster.create_all(pool=False)
        for host in lab.hosts:
            lab.exec(host, ["mkdir", "-p", SAFE, OWN, LOCAL])
        yield cluster


@pytest.fixture(scope="module")
def disk(cluster):
    """db runs on the worker, with a replicated volume. web has no disk, and migrates."""
    cluster.ctl("pool", "create", "safe", f"dir:{SAFE}", "--replicas", "2")
    with monitors_of(cluster) as monitors:
        disk = add_bare_guest(monitors, "db", "safe", "raw", mib=4, host=WORKER, used_mib=8)
        cluster.add_guest("web", host=WORKER, bare=True, disk=False, memory=32, mb=8, rate=0, extra="gw.tick_ms=500")
        yield disk


@pytest.fixture(autouse=True)
def nobody_is_lost(cluster):
    began = time.time() * 1000
    yield
    cluster.lab.heal()
    assert not cluster.events("host-lost", began)
    wait_knet_connected(cluster, MEMBERS, 2)


def current_replicas(cluster):
    def hosts():
        (volume,) = (volume for volume in cluster.json("vol", "list") if volume["name"] == "db")
        replica = volume.get("replica") or {}
        return replica.get("state") == "current" and (volume["host"], replica["host"])

    return wait_until("both replicas are current", hosts, 60, 0.5)


@contextlib.contextmanager
def repeated(*actions):
    """Repeats each action in a thread, until the block ends and once more. An action that fails is raised then."""
    done = threading.Event()

    def repeat(action):
        while not done.wait(0.2):
            action()
        action()

    with concurrent.futures.ThreadPoolExecutor() as threads:
        futures = [threads.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            done.set()
    for future in futures:
        future.result()


def leader_of(cluster):
    return next(host["name"] for host in cluster.json("host", "list") if host["leader"])


@contextlib.contextmanager
def interrupted_migration(cluster, guest, destination, *options, retries=(1,)):
    """The block runs during the pre-copy. The command that began the migration must succeed."""

    def task():
        tasks = (task for task in cluster.json("task", "list") if task["kind"] == "migrate")
        return next((task for task in tasks if task["state"] == "running" and task["stage"] == "pre_copy"), None)

    boot = cluster.lab.observer.last_tick(cluster.guests[guest]).boot
    migration = cluster.start_ctl("migrate", guest, destination, "--bandwidth", "2M", "--no-post-copy", *options)
    number = wait_until("it is copied", task, 60)["id"]
    yield
    output = "".join(migration.communicate(timeout=120))
    assert migration.returncode == 0, output
    assert cluster.json("task", "show", number)["retries"] in retries, output
    assert cluster.domain(guest)["host"] == destination
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=time.monotonic(), timeout=30).boot == boot


# Connections stay on the link that they have, so each cut hits those that the one before has moved.
@pytest.mark.parametrize(("where", "link"), list(itertools.product(["worker", "leader", "all"], [0, 1])))
def test_dead_link_loses_no_command_write_or_guest(cluster, disk, where, link):
    leader, users = leader_of(cluster), []
    hosts = {"worker": [WORKER], "leader": [leader], "all": []}[where]
    destination = leader if cluster.domain("web")["host"] == WORKER else WORKER
    boots = {guest: cluster.lab.observer.last_tick(address).boot for guest, address in cluster.guests.items()}
    current_replicas(cluster)

    def command_at(host):
        def create_user():
            name = f"user{next(numbers)}"
            cluster.ctl("user", "create", name, "--no-password", host=host)
            users.append(name)

        return create_user

    def write():
        disk.pattern %= 255
        disk.write(disk.pattern % 4)

    with repeated(command_at(WORKER), command_at(leader), write):
        with interrupted_migration(cluster, "web", destination, retries=[int(link == 0)]):
            cluster.lab.cut_link(link, *hosts)
            cut = time.monotonic()
        assert users[0] in cluster.ctl("audit", "--object", users[0], host=WORKER).stdout, "the worker forwards this"
        time.sleep(max(0, cut + LOST_S + 2 - time.monotonic()))

    for host in current_replicas(cluster):
        disk.assert_is_in(cluster.lab.host_path(host, f"{SAFE}/db.raw"))
    assert set(users) <= set(cluster.ctl("user", "list", "-o", "name").stdout.split())
    for guest, address in cluster.guests.items():
        assert cluster.lab.observer.wait_tick(address, timeout=30).boot == boots[guest]


def test_worker_forwards_request_although_link_dies_during_tls_handshake(cluster):
    network = host_address(WORKER) + "/24"
    rules = f"""table ip handshake {{
        set dead {{ type ipv4_addr; flags dynamic; }}
        chain output {{
            type filter hook output priority 0;
            ip daddr {network} tcp dport 8001 @ih,0,16 0x1603 add @dead {{ ip daddr }}
            ip daddr @dead drop
        }}
    }}"""
    cluster.lab.exec(WORKER, ["nft", "-f", "-"], input=rules)
    try:
        cluster.ctl("user", "create", "forwarded", "--no-password", host=WORKER)
        assert "elements" in cluster.lab.exec(WORKER, ["nft", "list", "set", "ip", "handshake", "dead"]).stdout
    finally:
        cluster.lab.exec(WORKER, ["nft", "delete", "table", "ip", "handshake"])


def test_migration_with_replicated_volume_survives_dead_link(cluster, disk):
    _, secondary = current_replicas(cluster)
    cluster.wait_online(secondary)
    # Twice if the replication notices the dead link only after the migration has begun again.
    with interrupted_migration(cluster, "db", secondary, retries=(1, 2)):
        cluster.lab.cut_link(0)
        disk.write(1)
    for host in current_replicas(cluster):
        disk.assert_is_in(cluster.lab.host_path(host, f"{SAFE}/db.raw"))


def test_retried_disk_migration_leaves_nothing_of_the_first_attempt(cluster, disk):
    cluster.ctl("pool", "create", "local", f"dir:{LOCAL}")
    moving = add_bare_guest(disk.monitors, "moving", "local", "raw", mib=32)
    moving.write(0, 32)
    copy = cluster.lab.host_path("hostB", f"{LOCAL}/moving.1.raw")
    with interrupted_migration(cluster, "moving", "hostB", "--storage", "local"):
        wait_until("the first block has arrived", lambda: copy.read_bytes()[0], 30)
        cluster.lab.cut_link(0)
        moving.discard(0, 24)
    moving.assert_is_in(copy)
    cluster.ctl("destroy", "moving")


def test_asynchronous_replica_gets_rounds_over_the_next_link(cluster):
    def image(host):
        return cluster.lab.host_path(host, f"{OWN}/copy.raw")

    cluster.ctl("pool", "create", "own", f"dir:{OWN}")
    cluster.ctl("vol", "create", "own/copy", "4M", "--format", "raw", host="hostA")
    image("hostA").write_bytes(os.urandom(4 * MIB))
    more = ["disk = ['own/copy,raw,xvda,rw']"]
    cluster.add_guest("copy", host="hostA", bare=True, disk=False, memory=32, mb=1, rate=0, more=more)
    cluster.lab.cut_link(0)
    cluster.ctl("replication", "set", "copy", "--to", WORKER, "--every", "5s")
    wait_until("a round is complete", lambda: cluster.json("replication", "list", "copy")[0]["time_ms"], 60, 0.5)
    assert image(WORKER).read_bytes() == image("hostA").read_bytes()
    cluster.ctl("destroy", "copy")


def test_overlay_network_takes_the_next_link(cluster):
    cluster.ctl("net", "create", "inner", "isolated")
    bridge = f"gnet{cluster.json('net', 'show', 'inner')['number']}"
    hosts, show = ("hostA", WORKER), ["ip", "-o", "link"]
    in_guest = ["nsenter", "--net=/run/netns/guest"]
    wait_until("both have the bridge", lambda: all(bridge in cluster.lab.exec(host, show).stdout for host in hosts), 30)
    for number, host in enumerate(hosts, 1):
        # A namespace stands for a guest: the host itself accepts nothing from an overlay.
        port = f"netns add guest\nlink add far type veth peer near netns guest\nlink set far master {bridge} up\n"
        cluster.lab.exec(host, ["ip", "-batch", "-"], input=port)
        address = f"link set near up\naddr add 10.9.0.{number}/24 dev near\n"
        cluster.lab.exec(host, [*in_guest, "ip", "-batch", "-"], input=address)

    def is_reachable():
        connect = [*in_guest, "timeout", "1", "bash", "-c", ": < /dev/tcp/10.9.0.2/1"]
        return "refused" in cluster.lab.exec("hostA", connect, check=False).stderr

    wait_until("the overlay works", is_reachable, 30)
    for link in (0, 1):
        cluster.lab.cut_link(link, WORKER)
        wait_until(f"it works without link {link}", is_reachable, 30)
        cluster.lab.heal()


def test_worker_starts_and_lives_without_clusterd_while_link_0_is_dead(cluster):
    began = time.time() * 1000
    cluster.lab.cut_link(0)
    cluster.lab.service(WORKER, "stop", "clusterd")
    wait_until("the leader asks its agent", lambda: cluster.events("clusterd-gone", began), 30)
    cluster.lab.service(WORKER, "start", "clusterd")
    cluster.wait_online(WORKER)
