"""Tests failover with the longest token timeout of corosync that a cluster can be created with."""

import pytest

from lab.support.failover import Watch, make_cluster
from lab.support.labs import make_lab
from labkit.cluster import Cluster
from labkit.codes import Status, assert_refused
from labkit.lab import TOKEN_MAX_MS


def test_corosync_token_timeout_above_the_maximum_is_refused():
    with make_lab("token-refused", hosts=1) as lab:
        done = Cluster(lab).ctl("cluster", "init", "demo", "--token", TOKEN_MAX_MS + 1, host="hostA", check=False)
        assert_refused(done, Status.USAGE, "--token-timeout", str(TOKEN_MAX_MS))


@pytest.mark.parametrize("hosts", [2, 3])
def test_surviving_hosts_do_not_self_fence_at_maximum_corosync_token_timeout(hosts):
    """With 10 s they fenced themselves before corosync had a new membership. Of two, the survivor also has to fence
    the other one first."""
    with make_lab("token", hosts=hosts, token=TOKEN_MAX_MS) as lab:
        watch = Watch(make_cluster(lab, {"failed": "hostA", "survivor": "hostB"}))
        lab.kill("hostA")
        watch.check(started={"failed": 1}, not_on=["hostA"])
