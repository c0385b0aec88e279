"""corosync loses a host whose clusterd still reaches the others (docs/internals/decisions/lost-host.md)."""

import json
import os
import signal
import time

import pytest

from lab.soak.witness import processes
from lab.support.failover import Watch, boots, make_cluster, power, qemus
from lab.support.labs import make_lab
from lab.support.packet_filter import dropped
from labkit.cluster import wait_until

FENCED_AFTER_S = 60  # longer than a silent host is awaited


@pytest.mark.parametrize("hosts", [2, 3])
def test_brief_split_of_the_ring_fences_nobody(hosts):
    def is_awaited():
        if hosts == 2:
            return "its clusterd still responds" in json.dumps(cluster.cluster_status("hostA"))
        return cluster.events("corosync-split")

    with make_lab("split-brief", hosts=hosts) as lab:
        cluster = make_cluster(lab, {"web": "hostB"})
        watch, before = Watch(cluster), boots(cluster)
        with dropped(cluster, "hostB", ["udp dport 5405"]):
            wait_until("hostB is awaited", is_awaited, 30)
        cluster.wait_synced(hosts, timeout=30)
        cluster.wait_online("hostB")
        watch.check(started={})
        assert boots(cluster) == before and not cluster.events("host-lost")


@pytest.mark.parametrize("hosts", [2, 3])
def test_host_with_hung_corosync_is_fenced_only_after_both_daemons_have_stopped_too(hosts):
    """Of two, the higher node ID waits longest."""
    with make_lab("split-hung", hosts=hosts) as lab:
        cluster = make_cluster(lab, {"failed": "hostA", "survivor": "hostB"})
        watch, before = Watch(cluster), boots(cluster)
        (pid,) = (pid for pid, argv in processes(lab, "hostA").items() if argv[0].endswith("corosync"))
        os.kill(pid, signal.SIGSTOP)
        for service in ("gantry-agent", "clusterd"):
            time.sleep(FENCED_AFTER_S)
            assert power(cluster, "hostA") == "on" and boots(cluster) == before and qemus(cluster, "failed")
            lab.service("hostA", "stop", service)
        watch.check(started={"failed": 1}, not_on=["hostA"])
        assert power(cluster, "hostA") == "off" or boots(cluster) != before
