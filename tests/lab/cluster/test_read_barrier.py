"""A member that lags behind the leader does not call new credentials invalid (docs/internals/log.md, "Reads")."""

import json
import subprocess

import pytest

from lab.support.labs import make_lab
from lab.support.packet_filter import dropped
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import host_address

CLUSTERD_PORT = 8001
UNKNOWN_TOKEN = "0" * 64
PASSWORD = "a password for the lab"


@pytest.fixture
def cluster():
    """One for each test, because the leader avoids the direct connections for a while after one has failed."""
    with make_lab("read-barrier") as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        cluster.ctl("user", "create", "ada", "--no-password")
        cluster.ctl("grant", "ada", "viewer")
        yield cluster


def leader_and_follower(cluster):
    hosts = cluster.json("host", "list")
    return [next(host["name"] for host in hosts if host["leader"] == leads) for leads in (True, False)]


def stalled_log(cluster, leader, follower):
    """The follower receives nothing on its existing connections to the leader's clusterd. New ones work."""
    ports = f"( sport = :{CLUSTERD_PORT} or dport = :{CLUSTERD_PORT} ) and dst {host_address(leader)}"
    lines = cluster.lab.exec(follower, ["ss", "-Htn", "state", "established", ports]).stdout.splitlines()
    pairs = [[end.rpartition(":")[2] for end in line.split()[2:4]] for line in lines]
    assert pairs, "the hosts have a direct connection"
    return dropped(cluster, follower, [f"tcp dport {own} tcp sport {other}" for own, other in pairs])


def list_domains(cluster, host, token):
    return cluster.lab.exec(host, ["env", f"GANTRY_TOKEN={token}", "clusterctl", "list"], check=False)


def test_lagging_member_accepts_new_token(cluster):
    leader, follower = leader_and_follower(cluster)
    with stalled_log(cluster, leader, follower):
        token = cluster.ctl("token", "create", "new", "--user", "ada", host=leader).stdout.strip()
        done = list_domains(cluster, follower, token)
    assert done.returncode == 0, done.stderr


def test_lagging_member_accepts_new_password(cluster):
    leader, follower = leader_and_follower(cluster)
    cluster.put_file(leader, "/run/password", PASSWORD)
    curl = ["curl", "-ksS", "--noproxy", "*", "--fail-with-body"]
    api = f"https://{host_address(follower)}:8443/api/v1"
    wait_until(
        "gantry-httpd answers",
        lambda: cluster.lab.exec(follower, [*curl, f"{api}/openapi.json"], check=False).returncode == 0,
        60,
    )
    with stalled_log(cluster, leader, follower):
        cluster.ctl("user", "create", "eva", "--password-file", "/run/password", host=leader)
        login = ["--json", json.dumps({"user": "eva", "password": PASSWORD}), f"{api}/login"]
        done = cluster.lab.exec(follower, [*curl, *login], check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_unknown_token_waits_for_the_next_leader(cluster):
    leader, follower = leader_and_follower(cluster)
    with dropped(cluster, follower, [f"ip saddr {host_address(leader)} tcp sport {CLUSTERD_PORT}"]):
        argv = ["env", f"GANTRY_TOKEN={UNKNOWN_TOKEN}", "clusterctl", "list"]
        client = cluster.lab.spawn(follower, argv, stderr=subprocess.DEVNULL)
        calls = ["ss", "-Htn", "state", "syn-sent", f"dport = :{CLUSTERD_PORT}"]
        wait_until("the follower calls the leader", lambda: cluster.lab.exec(follower, calls).stdout, 10)
        cluster.lab.service(leader, "stop", "clusterd")
        assert client.wait(60) == Status.PERMISSION


def test_unknown_token_is_invalid_only_if_the_leader_is_reachable(cluster):
    leader, follower = leader_and_follower(cluster)
    known = cluster.ctl("token", "create", "known", "--user", "ada", host=follower).stdout.strip()
    argv = ["env", f"GANTRY_TOKEN={UNKNOWN_TOKEN}", "clusterctl", "list"]
    clients = [cluster.lab.spawn(follower, argv, stderr=subprocess.DEVNULL) for _ in range(8)]
    assert [client.wait(60) for client in clients] == [Status.PERMISSION] * 8

    with dropped(cluster, follower, [f"ip saddr {host_address(leader)} tcp sport {CLUSTERD_PORT}"]):
        assert_refused(list_domains(cluster, follower, UNKNOWN_TOKEN), Status.UNAVAILABLE, "cannot catch up")
        assert list_domains(cluster, follower, known).returncode == 0
    assert_refused(list_domains(cluster, follower, UNKNOWN_TOKEN), Status.PERMISSION, "invalid")


def test_waiting_requests_take_no_more_memory_than_their_frames(cluster):
    """Each request is 20 KB long and takes megabytes once it is unpacked."""
    leader, follower = leader_and_follower(cluster)
    status = f"/proc/{cluster.lab.services(follower)['clusterd']['pid']}/status"
    request = {"id": 1, "propose": {"command": {"domain_clone": {"clones": [{}] * 10000}}}}
    cluster.put_file(follower, "/run/request", json.dumps(request) + "\n")

    def peak_mib_after(clients):
        send = f"{cluster.lab.build}/tests/lab/ctl_poke {UNKNOWN_TOKEN} </run/request"
        replies = cluster.lab.exec(follower, ["sh", "-c", f"{send} & " * clients + "wait"]).stdout
        assert replies.count("cannot catch up") == clients, replies
        return int(cluster.lab.exec(follower, ["grep", "VmHWM", status]).stdout.split()[1]) / 1024

    with dropped(cluster, follower, [f"ip saddr {host_address(leader)} tcp sport {CLUSTERD_PORT}"]):
        with_one = peak_mib_after(1)
        assert peak_mib_after(30) - with_one < 32
