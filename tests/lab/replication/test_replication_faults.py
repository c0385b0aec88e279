"""Two faults after each other, on the hosts of a volume's two replicas and on the third one. Afterwards the guest runs,
and both replicas have every write that it was told is complete.

A story is an ordered pair of faults. The seed decides how long the cluster has between them, whether the first one is
healed before the second one, and the order of healing. --soak-steps of all stories run in the order of the
seed; --soak-steps 200 --soak-minutes 120 runs all of them.
"""

import itertools
import random
import time

import pytest

from lab.support import replicated_disks
from lab.support.labs import keep_logs
from lab.support.replicated_disks import GUEST, cluster_with_own_disks
from lab.support.failover import power, quorate_host, whole_again
from labkit.cluster import wait_until
from labkit.layout import LabError

ROLES = ("home", "second", "third")
FAULTS = list(itertools.product(("cut", "kill", "freeze", "fill"), ROLES))
MIGRATIONS = [("migrate", "second"), ("migrate", "third")]
STORIES = list(itertools.product(FAULTS + MIGRATIONS, FAULTS))
PAUSES_S = (0, 0.3, 1.5, 4, 9)  # before anybody has noticed, up to after the failover


@pytest.fixture(scope="module", params=["dir", "lvm"])
def cluster(request, tmp_path_factory):
    with cluster_with_own_disks("replicas-orders", request.param, tmp_path_factory.mktemp("disks")) as cluster:
        yield cluster


def cause(cluster, fault, host, draw):
    """Returns what heals it."""
    lab = cluster.lab

    def unless_fenced(action):
        """The cluster may switch the host off at any moment."""
        try:
            action(host)
        except LabError as error:
            wait_until(f"{host} is off, which would explain: {error}", lambda: power(cluster, host) != "on", 10)

    if fault == "fill":
        cluster.disks.fill(host)
        return lambda: cluster.disks.empty(host)
    if fault == "migrate":
        return cluster.start_ctl("migrate", GUEST, host, "--no-post-copy", host=quorate_host(cluster)).kill
    if fault == "cut":
        lab.cut(host, draw.choice(("both", "in", "out")))
        return lambda: lab.heal(host)
    if power(cluster, host) != "on":
        return lambda: None
    if fault == "freeze":
        unless_fenced(lab.freeze)
        return lambda: unless_fenced(lab.thaw)
    lab.kill(host)
    return lambda: power(cluster, host) == "on" or lab.on(host)


def run_story(cluster, story, seed):
    draw = random.Random(f"{story} {seed}")
    replicated_disks.wait_replica(cluster, "current")
    replicated_disks.wait_writes(cluster)
    if any(fault == "fill" for fault, _ in story):
        cluster.disks.make_thin(cluster)
    hosts, began, cures = dict(zip(ROLES, replicated_disks.roles(cluster))), time.monotonic() - 1, []
    for fault, role in story:
        pause = draw.choice(PAUSES_S)
        print(f"{time.strftime('%T')} {fault} {role} ({hosts[role]}), then {pause} s", flush=True)
        cures.append(cause(cluster, fault, hosts[role], draw))
        time.sleep(pause)
        if draw.random() < 0.25:
            print("healed", flush=True)
            cures.pop()()
    for cure in draw.sample(cures, len(cures)):
        cure()
        time.sleep(draw.choice(PAUSES_S[:3]))
    # A freeze, or a cut in one direction, can cost a host its membership after the cure: it is fenced, and stays off.
    if any(fault in ("cut", "freeze") for fault, _ in story):
        time.sleep(PAUSES_S[-1])
    whole_again(cluster, end_quarantine=True)
    wait_until("no task works on the domain", lambda: not int(cluster.domain(GUEST).get("task_id", 0)), 90)
    replicated_disks.assert_both_have_all(cluster, cluster.disks.image, began)


def test_current_secondary_is_kept_while_both_hosts_are_away(tmp_path):
    """Nobody could fill a new replica. Of five hosts three keep the quorum."""
    with cluster_with_own_disks("replicas-away", "dir", tmp_path, hosts=5) as cluster:
        cluster.ctl("cluster", "set", "replica-timeout=30")
        replicated_disks.wait_replica(cluster, "current")
        replicated_disks.wait_writes(cluster)
        began, (home, second, *_) = time.monotonic() - 1, replicated_disks.roles(cluster)
        cluster.lab.kill(home, second)
        cluster.wait_state(GUEST, "waiting", 90)
        counts = replicated_disks.acknowledged(cluster, began)
        time.sleep(40)  # beyond replica-timeout
        cluster.switch_on(second)
        cluster.wait_state(GUEST, "running", 90, second)
        replicated_disks.wait_writes(cluster)
        replicated_disks.assert_nothing_lost(counts, cluster.disks.image(second))


@pytest.mark.parametrize(
    "story", [(("fill", "second"), ("kill", "home")), (("migrate", "third"), ("cut", "second"))], ids=str
)
def test_replicas_survive_two_consecutive_faults(cluster, story):
    run_story(cluster, story, 0)


def test_migration_fails_if_destination_cannot_write_replica(cluster):
    replicated_disks.wait_replica(cluster, "current")
    began, (home, second, _) = time.monotonic(), replicated_disks.roles(cluster)
    cluster.disks.make_thin(cluster)
    cluster.disks.fill(second)
    replicated_disks.wait_replica(cluster, "old")
    failed = cluster.ctl("migrate", GUEST, second, check=False)
    assert failed.returncode and "cannot write to its replica" in failed.stderr, failed.stderr
    cluster.disks.empty(second)
    replicated_disks.assert_both_have_all(cluster, cluster.disks.image, began)
    assert cluster.domain(GUEST)["host"] == home


def test_replicas_survive_every_order_of_faults(cluster, request):
    option = request.config.getoption
    seed = option("--soak-seed")
    until = time.monotonic() + option("--soak-minutes") * 60
    stories = random.Random(seed).sample(STORIES, len(STORIES))
    for number, story in list(enumerate(stories))[option("--soak-first") :][: option("--soak-steps")]:
        if time.monotonic() > until:
            break
        print(f"--soak-seed {seed} --soak-first {number}", flush=True)
        try:
            run_story(cluster, story, seed)
        except BaseException:
            keep_logs(cluster, option("--soak-logs"))
            raise
