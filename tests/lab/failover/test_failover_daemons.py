"""Breaks daemons, QEMUs, the storage and a clock on healthy hosts: no host may be fenced for it, and no running
domain started again."""

import threading
import time

import pytest

from lab.support.failover import Watch, at_home, boots, leader, make_cluster, move, qemus, whole_again
from lab.support.labs import make_lab
from labkit.cluster import wait_until

HOMES = {"web1": "hostA", "web2": "hostB", "web3": "hostC"}
SELF_FENCE_S = 20  # agent/core/selffence.h


@pytest.fixture(scope="module")
def cluster():
    with make_lab("failover-daemons") as lab:
        yield make_cluster(lab, HOMES)


@pytest.fixture(autouse=True)
def homes(cluster):
    whole_again(cluster)
    at_home(cluster, HOMES)


@pytest.fixture
def nobody_is_fenced(cluster, homes):
    before, began = boots(cluster), time.monotonic()
    yield
    offs = [
        event["command"]
        for event in cluster.lab.events()
        if event["event"] == "power-begin" and event["monotonic"] > began and not event["command"].startswith("status")
    ]
    assert not offs and boots(cluster) == before, offs


def test_domains_survive_killed_clusterd_and_agent(cluster, nobody_is_fenced):
    watch = Watch(cluster)
    for service in ("clusterd", "gantry-agent"):
        for host in ("hostA", "hostB"):
            cluster.lab.service(host, "kill", service)
    for host in cluster.lab.hosts:
        cluster.wait_online(host)
    watch.check()


def test_domains_survive_hung_agent_clusterd_and_qemu(cluster, nobody_is_fenced):
    """On three hosts at once, for 10 s. The daemons are ended by their watchdogs, before the self-fence that their
    silence brings about."""
    watch = Watch(cluster)
    hung = {"hostB": "gantry-agent", "hostC": "clusterd"}
    before = {host: cluster.lab.services(host)[name] for host, name in hung.items()}
    qemu = str(qemus(cluster, "web1")["hostA"][0])
    cluster.lab.exec("hostA", ["kill", "-STOP", qemu])
    for host, name in hung.items():
        cluster.lab.service(host, "pause", name)
    time.sleep(10)
    cluster.lab.exec("hostA", ["kill", "-CONT", qemu])
    for host, name in hung.items():

        def started_again():
            now = cluster.lab.services(host)[name]
            return now if now["pid"] and now["starts"] > before[host]["starts"] else None

        now = wait_until(f"{name} of {host} is restarted", started_again, 30)
        assert now["hangs"] == before[host]["hangs"] + 1 and now["last_exit"] == -6
    for host in cluster.lab.hosts:
        cluster.wait_online(host)
    watch.check()
    cluster.ctl("pause", "web1")
    cluster.ctl("unpause", "web1")


def test_failover_completes_despite_hung_leader(cluster):
    """Nobody leads until the watchdog has ended it; then the failover goes on."""
    hung = leader(cluster)
    lost = next(host for host in cluster.lab.hosts if host != hung)
    guest = next(name for name, home in HOMES.items() if home == lost)
    third = next(host for host in cluster.lab.hosts if host not in (hung, lost))
    watch = Watch(cluster)
    cluster.lab.service(hung, "pause", "clusterd")
    cluster.lab.kill(lost)
    print(f"{guest} runs after {watch.wait_elsewhere(guest, seen_from=third):.2f} s")
    cluster.wait_online(hung)
    watch.check(started={guest: 1}, not_on=[lost])


class CrashLoop(threading.Thread):
    """Kills a host's clusterd as soon as it has been started, again and again."""

    def __init__(self, lab, host):
        super().__init__(daemon=True)
        self.lab, self.host = lab, host
        self.kills, self.over = 0, threading.Event()

    def run(self):
        while not self.over.wait(0.02):
            if self.lab.services(self.host)["clusterd"]["pid"]:
                self.lab.service(self.host, "kill", "clusterd")
                self.kills += 1


def test_domains_survive_clusterd_crash_loop_during_storage_outage(cluster, nobody_is_fenced):
    """For longer than the self-fence takes. Its host keeps its domain; nobody is fenced for a store."""
    watch = Watch(cluster)
    loop = CrashLoop(cluster.lab, "hostB")
    loop.start()
    try:
        cluster.lab.store("kill")
        time.sleep(SELF_FENCE_S + 3)
    finally:
        loop.over.set()
        loop.join(10)
        cluster.lab.store("start")
    assert (
        loop.kills > SELF_FENCE_S / 3
    ), f"only {loop.kills}: between them it lived too long"  # it is started again after 1 s
    cluster.wait_online("hostB")
    watch.check()


def test_killed_qemu_is_started_again(cluster, nobody_is_fenced):
    watch = Watch(cluster)
    pid = qemus(cluster, "web2")["hostB"][0]
    cluster.lab.exec("hostB", ["kill", "-KILL", str(pid)])
    watch.check(started={"web2": 1}, on={"web2": "hostB"})


def test_corosync_restart_causes_no_failover(cluster, nobody_is_fenced):
    """As by systemctl and package upgrades: the leader's, then another one's that takes a while to return."""
    watch = Watch(cluster)
    first = leader(cluster)
    cluster.lab.service(first, "restart", "corosync")
    wait_until(f"{first} is back", lambda: cluster.is_quorate(first), 60)
    other = next(host for host in cluster.lab.hosts if host != leader(cluster))
    cluster.lab.service(other, "stop", "corosync")
    time.sleep(6)
    cluster.lab.service(other, "start", "corosync")
    for host in cluster.lab.hosts:
        wait_until(f"{host} is back", lambda: cluster.is_quorate(host), 60)
        cluster.wait_online(host)
    watch.check()


def rings(cluster):
    """How often the members of the cluster's ring were agreed on, as hostA's corosync counts."""
    return cluster.lab.exec("hostA", ["corosync-quorumtool", "-s"]).stdout.split("Ring ID:")[1].split()[0]


def test_brief_corosync_stall_causes_no_failover(cluster, nobody_is_fenced):
    """For less than it takes to miss a host: no new ring, or one of the same members. A migration of its host goes
    on."""
    watch, before = Watch(cluster), rings(cluster)
    migration = cluster.start_ctl(
        "migrate", "web2", "hostC", "--bandwidth", "6M", "--max-downtime", "1000", "--no-post-copy"
    )
    for seconds, host in ((0.7, "hostB"), (0.9, "hostC"), (1.3, leader(cluster))):
        cluster.lab.service(host, "pause", "corosync")
        time.sleep(seconds)
        cluster.lab.service(host, "cont", "corosync")
        print(f"{host} stalled for {seconds} s: ring {before}, now {rings(cluster)}")
        time.sleep(1)
    output = migration.communicate(timeout=120)
    assert migration.returncode == 0, output
    watch.check(on={"web2": "hostC"})


def test_killed_corosync_restarts_domain_at_most_once(cluster):
    """The others may fence the host before its corosync is back: they cannot know."""
    watch = Watch(cluster)
    cluster.lab.service("hostB", "kill", "corosync")
    time.sleep(5)
    fenced = cluster.was_fenced("hostB")
    cluster.wait_quorate()
    watch.check(started={"web2": 1} if fenced else {}, not_on=["hostB"] if fenced else [])


def test_guest_migrates_from_host_with_clock_ahead(cluster, nobody_is_fenced):
    """By an hour, since after its QEMU was started there."""
    cluster.lab.clock("hostB", 0)
    for service in ("gantry-agent", "clusterd"):
        cluster.lab.service("hostB", "restart", service)
    cluster.wait_online("hostB")
    move(cluster, "web2", "hostC")
    move(cluster, "web2", "hostB")
    cluster.lab.clock("hostB", 3600)
    watch = Watch(cluster)
    cluster.ctl("migrate", "web2", "hostC")
    watch.check(on={"web2": "hostC"})
    cluster.lab.clock("hostB", 0)


def test_failover_works_after_leader_clock_jumps_back(cluster):
    """The leader's, while its daemons run; a failover works as ever."""
    host = leader(cluster)
    lost = next(other for other in cluster.lab.hosts if other != host)
    guest = next(name for name, home in HOMES.items() if home == lost)
    cluster.lab.clock(host, 0)
    for service in ("gantry-agent", "clusterd"):
        cluster.lab.service(host, "restart", service)
    cluster.wait_online(host)
    watch, before = Watch(cluster), boots(cluster)
    cluster.lab.clock(host, -3600)
    time.sleep(5.5)  # longer than a lease's renewal
    watch.check()
    assert boots(cluster) == before
    cluster.lab.kill(lost)
    print(f"{guest} runs after {watch.wait_elsewhere(guest):.2f} s")
    watch.check(started={guest: 1}, not_on=[lost])
    cluster.ctl("ha", "set", guest, "--priority", "101", host=host)
    times = [int(event["time_ms"]) for event in cluster.events(host=host)]
    assert max(times) - times[-1] > 1_800_000, "what this host says is an hour old: the shift was in force"
    cluster.lab.clock(host, 0)
