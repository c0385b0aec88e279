"""Tests clusterd on three hosts: lost logs, a hanging corosync, hosts that are removed and join again.

No fence devices: what is broken here shall stay as it is until the test mends it.
"""

import re
import time

import pytest

from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import host_address, link_names
from labkit.linux import patience

DB = "/var/lib/gantry/clusterd.db"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("clusterd") as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        yield cluster


def status(cluster, host):
    return cluster.json("cluster", "status", host=host)


def pool_names(cluster, host):
    return {pool["name"] for pool in cluster.json("pool", "list", host=host)}


def wait_pools(cluster, host, *names):
    """A host that is synced has them in its log, and a moment later in its state."""
    wait_until(f"{host} knows the pools {names}", lambda: set(names) <= pool_names(cluster, host), 30)


def wait_responding(cluster, host):
    wait_until(f"clusterd of {host} answers", lambda: cluster.cluster_status(host), 60)


def names_in_corosync(cluster, host, other):
    return host_address(other) in cluster.lab.host_path(host, "/etc/corosync/corosync.conf").read_text()


def spoil(cluster, host):
    path = cluster.lab.host_path(host, DB)
    path.write_bytes(b"not a database at all" * 10 + path.read_bytes()[210:])


def test_minority_reports_no_quorum_and_keeps_last_state(cluster):
    cluster.ctl("pool", "create", "before", "dir:/var/lib/gantry")
    wait_pools(cluster, "hostC", "before")
    cluster.lab.cut("hostC")
    wait_until("hostC is alone", lambda: not status(cluster, "hostC").get("quorate"), 30)
    began = time.monotonic()
    refused = cluster.ctl("pool", "create", "lost", "dir:/var/lib/gantry", host="hostC", check=False)
    assert refused.returncode == Status.NO_QUORUM and time.monotonic() - began < patience(
        10
    ), "it is said at once, not when the patience of clusterctl is at its end"
    assert "no quorum: 1 of 3 voters is online (hostC); hostA, hostB are missing" in refused.stderr
    assert "before" in pool_names(cluster, "hostC")
    cluster.ctl("pool", "create", "meanwhile", "dir:/var/lib/gantry", host="hostA")
    cluster.lab.heal()
    cluster.wait_synced()
    wait_pools(cluster, "hostC", "before", "meanwhile")
    assert "lost" not in pool_names(cluster, "hostA")


def test_corrupt_log_is_recovered_from_other_members(cluster):
    cluster.ctl("pool", "create", "kept", "dir:/var/lib/gantry")
    cluster.lab.service("hostC", "stop", "clusterd")
    spoil(cluster, "hostC")
    cluster.lab.service("hostC", "start", "clusterd")
    wait_responding(cluster, "hostC")  # hostA may not have heard yet that it was away
    cluster.wait_synced()
    wait_pools(cluster, "hostC", "kept")
    directory = cluster.lab.host_path("hostC", DB).parent
    assert list(directory.glob("clusterd.db.corrupt-*")), "the corrupt file is kept"


def test_member_with_lost_log_does_not_count_for_quorum(cluster):
    """hostB alone has what hostB and hostC acknowledged. hostC loses it, hostB is off: hostA and hostC must wait."""
    cluster.lab.cut("hostA")
    wait_until("hostA is alone", lambda: not status(cluster, "hostA").get("quorate"), 30)
    cluster.wait_synced(2, "hostB")
    cluster.ctl("pool", "create", "precious", "dir:/var/lib/gantry", host="hostB")
    cluster.lab.service("hostC", "stop", "clusterd")
    spoil(cluster, "hostC")
    cluster.lab.kill("hostB")
    cluster.lab.heal()
    cluster.lab.service("hostC", "start", "clusterd")
    wait_responding(cluster, "hostC")
    time.sleep(5)
    assert not status(cluster, "hostA").get("quorate") and not status(cluster, "hostC").get("quorate")
    cluster.lab.on("hostB")
    cluster.wait_synced()
    for host in ("hostA", "hostC"):
        wait_pools(cluster, host, "precious")


def test_hung_corosync_is_detected_and_does_not_block_cluster(cluster):
    cluster.lab.service("hostC", "pause", "corosync")
    try:
        cluster.ctl("pool", "create", "others", "dir:/var/lib/gantry", host="hostA")
        wait_until("hostC notices", lambda: "hangs" in status(cluster, "hostC").get("log_state", ""), 60)
        assert (
            cluster.lab.service("hostC", "stop", "clusterd")["last_exit"] >= 0
        ), "it did not end by itself: it was killed after 10 s"
    finally:
        cluster.lab.service("hostC", "cont", "corosync")
    cluster.lab.service("hostC", "start", "clusterd")
    cluster.wait_synced()
    wait_pools(cluster, "hostC", "others")


def test_cluster_state_survives_total_power_loss(cluster):
    known = pool_names(cluster, "hostA")
    index = int(status(cluster, "hostA")["commit_index"])
    cluster.lab.kill(*cluster.lab.hosts)
    for host in cluster.lab.hosts:
        cluster.lab.on(host)
    wait_responding(cluster, "hostA")
    cluster.wait_synced()
    wait_until("hostB knows the same pools", lambda: pool_names(cluster, "hostB") == known, 30)
    assert int(status(cluster, "hostA")["commit_index"]) >= index


def test_cluster_token_prints_well_formed_join_token(cluster):
    token = cluster.ctl("cluster", "token", host="hostA").stdout.split()[-1]
    assert re.fullmatch(r"[0-9a-f]{64}\.[0-9a-f]{32}", token)


def test_every_member_stores_ca_key(cluster):
    """So that hosts can be let in whichever of them burns down."""
    keys = [cluster.lab.host_path(host, "/etc/gantry/pki/ca.key") for host in cluster.lab.hosts]
    wait_until("all have it", lambda: all(key.exists() for key in keys), 30)
    assert len({key.read_bytes() for key in keys}) == 1 and {key.stat().st_mode & 0o777 for key in keys} == {0o600}


def test_bridge_without_uplink_is_reported_and_fixed_at_agent_restart(cluster):
    path = cluster.lab.host_path("hostB", "/etc/gantry/host.yaml")
    before = path.read_text()

    def restart(**settings):
        lines = [line for line in before.splitlines() if line.split(":")[0] not in settings]
        path.write_text("\n".join(lines + [f"{key}: {value}" for key, value in settings.items()]) + "\n")
        cluster.lab.service("hostB", "restart", "gantry-agent")

    def found():
        return "bridge-alone" in cluster.ctl("cluster", "verify", "-o", "name", host="hostA", check=False).stdout

    assert not found()
    cluster.lab.exec("hostB", ["ip", "link", "add", "card7", "type", "veth", "peer", "name", "far7"])
    try:
        restart(bridge="gbr7", uplink='""')
        wait_until("verify names it", found, 30)
        restart(bridge="gbr7", uplink="card7")
        wait_until("it leads somewhere", lambda: not found(), 30)
        assert "master gbr7" in cluster.lab.exec("hostB", ["ip", "link", "show", "card7"]).stdout
    finally:
        path.write_text(before)
        cluster.lab.service("hostB", "restart", "gantry-agent")


def test_removed_host_leaves_cluster_and_can_rejoin(cluster):
    """With another address, which is how a host gets one."""
    address = "10.79.0.203"
    cluster.ctl("pool", "create", "stays", "dir:/var/lib/gantry", host="hostA")
    cluster.ctl("host", "delete", "hostC", host="hostA")
    wait_until("hostC knows", lambda: "not in cluster" in status(cluster, "hostC").get("log_state", ""), 60)
    cluster.wait_synced(2)
    for host in ("hostA", "hostB"):
        wait_until(f"corosync of {host} is told", lambda: not names_in_corosync(cluster, host, "hostC"), 30)
    refused = cluster.ctl("cluster", "status", host="hostC", check=False)
    assert refused.returncode == 0, "it still answers questions"
    token = cluster.ctl("cluster", "token", host="hostB").stdout.split()[-1]
    cluster.lab.exec("hostC", ["ip", "addr", "add", f"{address}/24", "dev", "eth0"])
    for service in ("clusterd", "gantry-agent", "corosync"):
        cluster.lab.service("hostC", "stop", service)
    joining = cluster.start_ctl(
        "cluster",
        "join",
        host_address("hostB"),
        "--token",
        token,
        "--address",
        address,
        "--host-name",
        "hostC",
        "--force",
        host="hostC",
    )
    wait_until(
        "it has its new files",
        lambda: any(
            address in path.read_text()
            for path in cluster.lab.host_path("hostC", "/etc/gantry/host.yaml").parent.glob("host.yaml")
        ),
        30,
    )
    for service in ("corosync", "gantry-agent", "clusterd"):
        cluster.lab.service("hostC", "start", service)
    output = joining.communicate(timeout=90)
    assert joining.returncode == 0, output
    cluster.wait_synced()
    wait_pools(cluster, "hostC", "stays")
    assert f"ring0_addr: {address}\n" in cluster.lab.host_path("hostA", "/etc/corosync/corosync.conf").read_text()
    assert cluster.host("hostC", "hostA")["address"] == address


def test_join_reports_blocked_ports_and_resumes_after_interruption(cluster):
    """hostC leaves. A firewall is in its way back, then its first try ends in the middle."""
    cluster.ctl("host", "delete", "hostC", host="hostA")
    wait_until("hostC knows", lambda: "not in cluster" in status(cluster, "hostC").get("log_state", ""), 60)
    cluster.lab.kill("hostC")
    cluster.lab.wipe("hostC")
    cluster.lab.on("hostC")
    token = cluster.ctl("cluster", "token", host="hostA").stdout.split()[-1]
    options = [host_address("hostA"), "--token", token, "--host-name", "hostC", "--uplink", "eth1"]
    options += ["--accel", cluster.accel]
    # As a host with Debian's firewall example has it: what was begun here goes on, all else is dropped.
    rules = """table inet filter {
        chain input {
            type filter hook input priority 0; policy drop;
            ct state established accept
            iif lo accept
        }
    }"""
    cluster.lab.exec("hostC", ["nft", "-f", "-"], input=rules)
    refused = cluster.ctl("cluster", "join", *options, host="hostC", check=False)
    assert_refused(refused, Status.NEEDS_FORCE, "--force")
    closed = "cannot reach its ports UDP 5405 (corosync) TCP 8001 (clusterd) TCP 8002 (gantry-agent). Remedy: "
    assert closed in refused.stderr, refused.stderr
    assert not cluster.lab.host_path("hostC", "/etc/gantry/host.yaml").exists()
    assert cluster.host("hostC", "hostA") is None, "the cluster was not asked to let it in"
    # The remedy, as it was said.
    remedy = refused.stderr.split("on hostC: ", 1)[1].split("; add the same", 1)[0]
    cluster.lab.exec("hostC", ["sh", "-c", remedy])

    def check_with_switch(mtu):
        cluster.lab.spawn_in_hub(["ip", "link", "set", link_names("hostC")[0], "mtu", str(mtu)]).wait()
        return cluster.ctl("cluster", "check-host", *options, host="hostC", check=False)

    narrow = check_with_switch(1400)
    assert "packets of 1500 bytes to or from" in narrow.stdout, narrow
    checked = check_with_switch(1500)
    assert "ERROR" not in checked.stdout, checked.stdout

    # clusterd does not come up, and whoever waits for it gives up: the cluster has let the host in, and waits.
    cluster.lab.service("hostC", "stop", "clusterd")
    conf = cluster.lab.host_path("hostC", "/etc/gantry/host.yaml")
    joining = cluster.start_ctl("cluster", "join", *options, host="hostC")
    wait_until("it has its files", conf.exists, 30)
    joining.kill()
    joining.communicate()
    first = conf.stat().st_ino
    joining = cluster.start_ctl("cluster", "join", *options, host="hostC")
    wait_until("it has new ones", lambda: conf.stat().st_ino != first or joining.poll() is not None, 30)
    cluster.lab.service("hostC", "start", "clusterd")
    output = joining.communicate(timeout=90)
    assert joining.returncode == 0, output
    cluster.wait_synced()


def test_host_removed_while_offline_can_rejoin(cluster):
    """Not while it is a member, nor while a domain still runs there."""

    def join(start=cluster.ctl, **options):
        token = cluster.ctl("cluster", "token", host="hostA").stdout.split()[-1]
        return start("cluster", "join", host_address("hostA"), "--token", token, host="hostC", **options)

    member = join(check=False)
    assert_refused(member, Status.EXISTS, "'hostC'", "cluster status")
    cluster.lab.kill("hostC")
    wait_until("hostC is missed", lambda: cluster.host("hostC", "hostA")["state"] != "online", 60)
    cluster.ctl("fence", "confirm", "hostC", "--yes", host="hostA", check=False)
    wait_until("it is dead", lambda: cluster.host("hostC", "hostA")["state"] == "dead", 60)
    cluster.ctl("host", "delete", "hostC", "--yes", host="hostA")
    cluster.lab.on("hostC")
    wait_until(
        "hostC knows",
        lambda: "clusterctl cluster join" in cluster.ctl("cluster", "status", host="hostC", check=False).stdout,
        60,
    )

    # Any process stands for the QEMU.
    directory = "/run/gantry/domains/00000000-0000-4000-8000-000000000009"
    cluster.lab.exec("hostC", ["sh", "-c", f"mkdir -p {directory} && echo 1 > {directory}/pid"])
    busy = join(check=False)
    assert_refused(busy, Status.NEEDS_FORCE, directory.split("/")[-1], "--force")
    cluster.lab.exec("hostC", ["rm", "-r", directory])

    settings = cluster.lab.host_path("hostC", "/etc/gantry/host.yaml")
    first, before = settings.stat().st_ino, settings.read_text()
    joining = join(cluster.start_ctl)
    wait_until(
        "it has its new files",
        lambda: joining.poll() is not None or (settings.exists() and settings.stat().st_ino != first),
        60,
    )
    for service in ("corosync", "gantry-agent", "clusterd"):
        cluster.lab.service("hostC", "restart", service)
    output = joining.communicate(timeout=90)
    assert joining.returncode == 0, output
    cluster.wait_synced()
    assert settings.read_text() == before, "its settings are kept"


def test_destroyed_host_is_replaced_in_one_step(cluster):
    cluster.ctl("pool", "create", "own", "dir:/var/lib/gantry", host="hostA")
    wait_until(
        "hostC made a volume of its own",
        lambda: cluster.ctl("volume", "create", "own/data", "1M", host="hostC", check=False).returncode == 0,
        60,
    )
    cluster.lab.kill("hostC")
    wait_until("hostC is missed", lambda: cluster.host("hostC", "hostA")["state"] != "online", 60)
    cluster.ctl("fence", "confirm", "hostC", "--yes", host="hostA")
    refused = cluster.ctl("host", "delete", "hostC", host="hostA", check=False)
    assert_refused(refused, Status.NEEDS_FORCE, "own/data", "host delete hostC --yes")
    cluster.lab.wipe("hostC")
    cluster.lab.on("hostC")
    token = cluster.ctl("cluster", "token", host="hostA").stdout.split()[-1]
    join = [
        "cluster",
        "join",
        host_address("hostA"),
        "--token",
        token,
        "--address",
        host_address("hostC"),
        "--host-name",
        "hostC",
    ]
    taken = cluster.ctl(*join, host="hostC", check=False)
    assert taken.returncode != 0 and "--replace" in taken.stderr, taken.stderr
    cluster.ctl("host", "label", "hostC", "rack=r3", host="hostA")
    cluster.ctl("fence", "set", "hostC", "fence_lab", f"ip={STORE}", "ipport=6230", "plug=hostC", host="hostA")
    former = cluster.host("hostC", "hostA")
    cluster.ctl(*join, "--replace", host="hostC")
    cluster.wait_synced()
    replaced = cluster.host("hostC", "hostA")
    assert replaced["labels"] == ["rack=r3"] and replaced["fence"] == former["fence"] != []
    assert cluster.json("volume", "list", host="hostA") == []
    assert int(cluster.host("hostC", "hostA")["node_id"]) > 3
