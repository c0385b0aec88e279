"""Tests two hosts: after the loss of one, exactly half of the voters remain, and continue once the other is confirmed
dead (docs/internals/log.md)."""

import subprocess
import threading
import time

import pytest

from lab.support.failover import without_pool_heartbeats
from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import LabError, host_address

GUEST = "web1"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("two-hosts", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("cluster", "set", "fence-power-on=off")
        cluster.add_guest(GUEST, host="hostB")
        yield cluster


@pytest.fixture(autouse=True)
def whole(cluster):
    """Each scenario finds both hosts online and voting, and the guest running."""
    cluster.lab.heal()
    cluster.lab.power("fail off")
    cluster.switch_on()
    wait_both_vote(cluster)
    cluster.wait_state(GUEST, "running", 60)


def other(host):
    return "hostB" if host == "hostA" else "hostA"


def status(cluster, host):
    return cluster.json("cluster", "status", host=host)


def log_state(cluster, host):
    return cluster.cluster_status(host).get("log_state", "")


def voters(cluster, host):
    try:
        now = status(cluster, host)
    except LabError:
        return []
    return [m["name"] for m in now["members"] if m.get("voter") and m.get("synced")] if now.get("quorate") else []


def wait_both_vote(cluster, timeout=90):
    for host in cluster.lab.hosts:
        wait_until(f"both vote, as {host} sees it", lambda: len(voters(cluster, host)) == 2, timeout)
    for host in cluster.lab.hosts:
        cluster.wait_online(host, timeout)


def pools(cluster, host):
    return {pool["name"] for pool in cluster.json("pool", "list", host=host)}


def wait_pools(cluster, host, names):
    """A host that is synced has them in its log, and a moment later in its state."""
    wait_until(f"{host} knows {names}", lambda: names <= pools(cluster, host), 30)


def power(cluster, host):
    return next(h["power"] for h in cluster.lab.status()["hosts"] if h["name"] == host)


def move_to(cluster, host):
    if cluster.domain(GUEST)["host"] != host:
        cluster.ctl("migrate", GUEST, host)
    cluster.wait_state(GUEST, "running", 30, host)


def leader(cluster):
    return next(m["name"] for m in status(cluster, "hostA")["members"] if m.get("leader"))


def runs_alone(cluster, host, lost_at):
    """The domain of the lost host runs on `host`; seconds from the loss to that, and to its guest's first word."""
    cluster.wait_state(GUEST, "running", 90, host)
    running = time.monotonic()
    assert cluster.lab.observer.wait_tick(cluster.guests[GUEST], since=running, timeout=60)
    return running - lost_at, time.monotonic() - lost_at


@pytest.mark.parametrize("which", ["leader", "other", "next-leader"])
def test_two_node_cluster_survives_power_loss_of_either_host(cluster, which):
    """Of the lower and the higher node id, leading or not: who survives leads from then on."""
    lost = other(leader(cluster)) if which == "other" else leader(cluster)
    left = other(lost)
    move_to(cluster, lost)
    began = time.monotonic()
    cluster.lab.kill(lost)
    running, ticks = runs_alone(cluster, left, began)
    print(f"{which} {lost} lost: running after {running:.1f} s, first tick of its guest after {ticks:.1f} s")
    assert voters(cluster, left) == [left]
    cluster.ctl("pool", "create", f"alone-{which}", "dir:/var/lib/gantry", host=left)
    assert cluster.host(lost, left)["state"] == "dead"
    # One confirmation is enough: the leader does not ask for another one.
    offs = [
        e
        for e in cluster.lab.events()
        if e["event"] == "power" and e["command"] == f"off {lost}" and e["monotonic"] > began
    ]
    assert len(offs) <= 1, offs
    cluster.switch_on(lost)
    wait_both_vote(cluster)
    wait_pools(cluster, lost, {f"alone-{which}"})
    shown = cluster.ctl("cluster", "status", host=lost).stdout
    assert "2 votes, 2 needed" in shown, shown
    for host in (lost, left):
        move_to(cluster, host)


def test_stopped_clusterd_does_not_get_its_host_fenced(cluster):
    """One voter of two is missing, but its corosync is in the ring: nobody is fenced."""
    move_to(cluster, "hostB")
    boots = {h["name"]: h["boots"] for h in cluster.lab.status()["hosts"]}
    cluster.lab.service("hostB", "stop", "clusterd")
    output = wait_until(
        "hostA says so",
        lambda: (lambda text: text if "corosync runs there" in text else None)(log_state(cluster, "hostA")),
        40,
    )
    assert "1 of 2 voters is online (hostA); hostB is missing" in output
    time.sleep(2)
    assert power(cluster, "hostB") == "on"
    cluster.lab.service("hostB", "start", "clusterd")
    wait_both_vote(cluster)
    for host in cluster.lab.hosts:
        cluster.lab.service(host, "restart", "clusterd")
        wait_both_vote(cluster)
    assert boots == {h["name"]: h["boots"] for h in cluster.lab.status()["hosts"]}
    assert cluster.domain(GUEST)["host"] == "hostB"


class Writer(threading.Thread):
    """Adds pools on one host, one after the other, and keeps the names of those that were acknowledged."""

    def __init__(self, cluster, host):
        super().__init__(daemon=True)
        self.cluster, self.host = cluster, host
        self.acknowledged, self.stop = [], threading.Event()

    def run(self):
        for number in range(20):
            name = f"{self.host}-{number}".lower()
            try:
                create = ("pool", "create", name, "dir:/var/lib/gantry")
                if self.cluster.ctl(*create, host=self.host, check=False).returncode == 0:
                    self.acknowledged.append(name)
            except LabError:
                return  # the host is off
            if self.stop.wait(0.4):
                return


def part(cluster, cut):
    """cut: the host whose cable is cut (it can fence nobody); or "between": both still reach the power controller;
    "slowly": which takes
    longer than the lower node id is ahead."""
    if cut in cluster.lab.hosts:
        cluster.lab.cut(cut)
        return
    cluster.lab.power(f"delay {8 if cut == 'slowly' else 0}")
    for host in cluster.lab.hosts:
        try:
            cluster.lab.exec(host, ["ip", "route", "add", "blackhole", host_address(other(host))])
        except LabError:  # on a busy machine the first one's route was enough, and this host has lost already
            wait_until(f"{host} is off", lambda: power(cluster, host) == "off", 10)


def part_to_the_end(cluster, cut):
    """(who was powered off, who runs the guest alone). Between two who both reach the power controller the lower node
    id goes first, but
    on a busy machine it may come second."""
    began = time.monotonic()
    with without_pool_heartbeats(cluster):
        part(cluster, cut)
        lost = wait_until(
            "one is powered off",
            lambda: next((host for host in cluster.lab.hosts if power(cluster, host) == "off"), None),
            60,
        )
    fenced = time.monotonic() - began
    assert lost == cut or cut not in cluster.lab.hosts, f"{lost} was fenced by one that is cut off"
    running, ticks = runs_alone(cluster, other(lost), began)
    assert power(cluster, other(lost)) == "on"
    print(
        f"cut {cut}: {lost} fenced after {fenced:.1f} s, "
        f"running on {other(lost)} after {running:.1f} s, tick after {ticks:.1f} s"
    )
    return lost, other(lost)


def unite(cluster, host):
    cluster.lab.heal()
    cluster.lab.power("delay 0")
    cluster.lab.exec(host, ["ip", "route", "del", "blackhole", host_address(other(host))], check=False)


@pytest.mark.parametrize("cut", ["hostA", "hostB", "between", "slowly"])
def test_two_node_split_leaves_exactly_one_survivor(cluster, cut):
    """Exactly one, and nothing that was acknowledged is lost."""
    move_to(cluster, "hostA" if cut == "hostA" else "hostB")
    writers = [Writer(cluster, host) for host in cluster.lab.hosts]
    for writer in writers:
        writer.start()
    wait_until("both write", lambda: all(len(writer.acknowledged) > 1 for writer in writers), 30)
    lost, left = part_to_the_end(cluster, cut)
    for writer in writers:
        writer.stop.set()
        writer.join(100)
    cluster.ctl("pool", "create", f"after-{cut}".lower(), "dir:/var/lib/gantry", host=left)
    unite(cluster, left)
    cluster.switch_on(lost)
    wait_both_vote(cluster)
    acknowledged = {f"after-{cut}".lower()}.union(*(writer.acknowledged for writer in writers))
    assert len(acknowledged) > 2
    for host in cluster.lab.hosts:
        wait_pools(cluster, host, acknowledged)
    for name in acknowledged:
        cluster.ctl("pool", "delete", name)


def test_one_of_two_hosts_booting_alone_needs_manual_fence_confirmation(cluster):
    """All power is lost, one host comes back: it may have slept through what the other did, and says so."""
    cluster.ctl("pool", "create", "before-dark", "dir:/var/lib/gantry")
    cluster.lab.kill(*cluster.lab.hosts)
    cluster.lab.on("hostB")
    output = wait_until(
        "hostB says what it waits for",
        lambda: (lambda text: text if "just started" in text else None)(log_state(cluster, "hostB")),
        60,
    )
    assert (
        "1 of 2 voters is online (hostB); hostA is missing" in output
        and "clusterctl fence confirm hostA --yes" in output
    )
    refused = cluster.ctl("pool", "create", "dark", "dir:/var/lib/gantry", host="hostB", check=False)
    assert_refused(refused, Status.NO_QUORUM, "fence confirm hostA")
    time.sleep(15)
    assert not voters(cluster, "hostB"), "it must not go on by itself"
    assert cluster.ctl("fence", "confirm", "hostA", host="hostB", check=False).returncode != 0, "only with --yes"
    assert not voters(cluster, "hostB")
    began = time.monotonic()
    cluster.ctl("fence", "confirm", "hostA", "--yes", host="hostB")
    running, ticks = runs_alone(cluster, "hostB", began)
    print(f"confirmed: running after {running:.1f} s, tick after {ticks:.1f} s")
    assert "before-dark" in pools(cluster, "hostB")
    cluster.ctl("pool", "create", "light", "dir:/var/lib/gantry", host="hostB")
    cluster.lab.on("hostA")
    wait_both_vote(cluster)
    wait_pools(cluster, "hostA", {"before-dark", "light"})
    assert cluster.domain(GUEST)["host"] == "hostB"


def test_two_node_cluster_blocks_without_fence_confirmation(cluster):
    move_to(cluster, "hostB")
    cluster.lab.power("fail on")
    cluster.lab.kill("hostB")
    output = wait_until(
        "hostA says that the fence failed",
        lambda: (lambda text: text if "could not be confirmed dead" in text else None)(log_state(cluster, "hostA")),
        60,
    )
    assert "hostB" in output and "clusterctl fence confirm hostB --yes" in output
    refused = cluster.ctl("pool", "create", "unproven", "dir:/var/lib/gantry", host="hostA", check=False)
    assert_refused(refused, Status.NO_QUORUM, "could not be confirmed dead")
    time.sleep(12)
    assert not voters(cluster, "hostA") and cluster.domain(GUEST, "hostA")["host"] == "hostB"
    began = time.monotonic()
    cluster.lab.power("fail off")
    running, _ = runs_alone(cluster, "hostA", began)
    print(f"the fence device works again: running after {running:.1f} s")
    assert voters(cluster, "hostA") == ["hostA"]


# ---- with a quorum device (corosync-qnetd in the hub). These come last: the device stays in corosync.conf.

DEVICE = (
    """\
\tdevice {
\t\tmodel: net
\t\tvotes: 1
\t\ttimeout: 2000
\t\tsync_timeout: 2500
\t\tnet {
\t\t\thost: %s
\t\t\ttls: off
\t\t\talgorithm: ffsplit
\t\t}
\t}
"""
    % STORE
)


class Device:
    """The server in the hub, and each powered host's corosync-qdevice, which here no service manager starts."""

    def __init__(self, cluster):
        self.lab = cluster.lab
        self.server = None
        self.clients = {}
        self.serve()

    def start(self, spawn, name):
        return spawn(
            ["sh", "-c", f"mkdir -p /run/{name} && exec {name} -f{' -s off' if name.endswith('netd') else ''}"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )

    def serve(self):
        self.server = self.start(self.lab.spawn_in_hub, "corosync-qnetd")

    def stop_serving(self):
        self.server.kill()
        self.server.wait()

    def attend(self):
        """Every host that has power gets the device's vote."""
        for host in self.lab.hosts:
            client = self.clients.get(host)
            if client is None or client.poll() is not None:
                self.clients[host] = self.start(
                    lambda argv, host=host, **popen: self.lab.spawn(host, argv, **popen), "corosync-qdevice"
                )
        for host in self.lab.hosts:
            wait_until(
                f"{host} has the device's vote",
                lambda: "A,V" in self.lab.exec(host, ["corosync-quorumtool", "-s"], check=False).stdout,
                90,
                0.5,
            )
        time.sleep(3)  # until clusterd has asked

    def stop(self):
        for process in (self.server, *self.clients.values()):
            process.kill()
            process.wait()


@pytest.fixture(scope="module")
def device(cluster):
    for host in cluster.lab.hosts:
        path = cluster.lab.host_path(host, "/etc/corosync/corosync.conf")
        text = path.read_text()
        assert "\ttwo_node: 1\n\twait_for_all: 1\n}" in text
        path.write_text(text.replace("\ttwo_node: 1\n\twait_for_all: 1\n", DEVICE))
    cluster.lab.exec("hostA", ["corosync-cfgtool", "-R"])
    device = Device(cluster)
    yield device
    device.stop()


@pytest.mark.parametrize("cut", ["hostA", "between"])
def test_partition_with_qdevice_vote_survives(cluster, device, cut):
    """Cut off from all, the lower node id does not win; with both in reach the device chooses (the lower one, if it
    hears both in time)."""
    device.attend()
    move_to(cluster, "hostA" if cut == "hostA" else "hostB")
    lost, left = part_to_the_end(cluster, cut)
    unite(cluster, left)
    cluster.switch_on(lost)
    wait_both_vote(cluster)
    assert "ffsplit" in cluster.lab.host_path(left, "/etc/corosync/corosync.conf").read_text()
    assert status(cluster, left)["log_state"] == "normal", "the device's vote is no host that is unknown"


def test_two_node_survivor_does_no_failover_until_qdevice_returns(cluster, device):
    device.attend()
    move_to(cluster, "hostB")
    device.stop_serving()
    time.sleep(6)
    assert len(voters(cluster, "hostA")) == 2, "the hosts alone are quorum enough"
    found = cluster.ctl("cluster", "verify", host="hostA", check=False).stdout
    assert f"corosync-qnetd on {STORE} does not respond" in found, found
    cluster.lab.kill("hostB")
    output = wait_until(
        "hostA says what it waits for",
        lambda: (lambda text: text if "has not given its vote" in text else None)(log_state(cluster, "hostA")),
        60,
    )
    assert "quorum device" in output and "fence confirm hostB" in output
    time.sleep(12)
    assert not voters(cluster, "hostA") and cluster.domain(GUEST, "hostA")["host"] == "hostB"
    began = time.monotonic()
    device.serve()
    running, _ = runs_alone(cluster, "hostA", began)
    print(f"device back: running after {running:.1f} s")
