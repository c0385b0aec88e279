"""Two cluster links: three members and a worker lose each of them in turn. The guest has no operating system."""

import time

import pytest

from lab.api.test_api import Api
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused, finding_kinds
from labkit.layout import host_address, link_address
from labkit.links import conditions_of, knet_links, wait_condition, wait_knet_connected, wait_links_down
from labkit.log_load import LogLoad

MEMBERS = ("hostA", "hostB", "hostC")
WORKER = "hostD"
COROSYNC_CONF = "/etc/corosync/corosync.conf"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("links", hosts=4) as lab:
        cluster = Cluster(lab, workers=[WORKER], links=2)
        cluster.create_all()
        cluster.add_guest("web1", host="hostB", bare=True, memory=64, mb=4, rate=0)
        yield cluster


@pytest.fixture(autouse=True)
def undisturbed(cluster):
    """No host is lost, and the domain is not restarted."""
    began, generation = time.time() * 1000, cluster.domain("web1")["generation"]
    yield
    cluster.lab.heal()
    assert not cluster.events("host-lost", began)
    assert all(host["boots"] == 1 and host["power"] == "on" for host in cluster.status())
    assert (cluster.domain("web1")["state"], cluster.domain("web1")["generation"]) == ("running", generation)


def findings(cluster):
    return finding_kinds(cluster.ctl("cluster", "verify", "-o", "json", check=False))


def addresses(link, hosts):
    return [f"{host}={link_address(host, link)}" for host in hosts]


def test_hosts_join_with_two_links(cluster):
    wait_knet_connected(cluster, MEMBERS, 2)
    wait_links_down(cluster)
    assert not findings(cluster) & {"single-link", "link-down"}
    assert link_address("hostC", 1) in cluster.ctl("host", "show", "hostC").stdout
    assert 'gantry_host_link_up{host="hostD",link="1"} 1' in cluster.ctl("metrics").stdout


def test_printed_join_command_has_the_second_link(cluster):
    assert " --link " in cluster.ctl("cluster", "token", host="hostA").stdout


def test_migration_destination_is_found_by_its_address_on_any_link(cluster):
    cluster.ctl("migrate", "web1", link_address("hostC", 1), "--dry-run")


def test_connect_timeout_is_reported_as_unavailable(cluster):
    cluster.lab.cut_link(0, "hostB")
    done = cluster.ctl("--host", host_address("hostB"), "list", host="hostA", check=False)
    assert_refused(done, Status.UNAVAILABLE, "does not answer")


@pytest.mark.parametrize("hosts", [("hostB",), ()], ids=["one_host", "all_hosts"])
@pytest.mark.parametrize("link", [0, 1])
def test_commands_continue_while_a_link_is_cut(cluster, tmp_path, link, hosts):
    wait_knet_connected(cluster, MEMBERS, 2)
    wait_links_down(cluster)
    load = LogLoad(cluster.lab, token=cluster.admin_token())  # for the worker
    acked, began = tmp_path / "acked", time.time() * 1000
    name = f"cut{link}-{len(hosts)}"
    load.start("--clients", 4, "--seconds", 4, "--name", name, "--acked", acked)
    try:
        wait_until("the load runs", lambda: acked.exists() and acked.stat().st_size, 30, 0.02)
        cluster.lab.cut_link(link, *hosts)
        figures = load.wait()
    finally:
        load.kill()
    assert figures["acked"] == len(set(acked.read_text().splitlines())), "each command is acknowledged once"
    for host in cluster.hosts:
        cluster.ctl("label", "web1", f"{host}={name}", host=host)
    assert {f"{host}={name}" for host in cluster.hosts} <= set(cluster.domain("web1", "hostB")["labels"])

    wait_links_down(cluster, *((host, link) for host in hosts or MEMBERS))
    assert f"link {link} ({link_address('hostB', link)})" in conditions_of(cluster, "hostB")["link-down"]
    assert f'gantry_host_link_up{{host="hostB",link="{link}"}} 0' in cluster.ctl("metrics").stdout
    assert {event["subject"] for event in cluster.events("link-down", began)} == {f"host {h}" for h in hosts or MEMBERS}
    if link == 0:
        assert_refused(cluster.ctl("host", "link", "remove", 1, check=False), Status.NEEDS_FORCE, "no other link")


def test_ring_survives_an_interface_without_its_address(cluster):
    """Sending fails at once then, as on an interface that is down."""
    wait_knet_connected(cluster, MEMBERS, 2)
    cluster.lab.set_addresses("hostC", link_address("hostC", 1))
    assert host_address("hostC") in wait_condition(cluster, "hostC", "address-missing")
    cluster.ctl("host", "label", "hostC", "a=b", host="hostC")
    cluster.lab.set_addresses("hostC", host_address("hostC"), link_address("hostC", 1))
    wait_until("the conditions end", lambda: not conditions_of(cluster, "hostC"), 40, 0.5)


def test_restarted_agent_listens_on_all_links_when_it_is_ready(cluster):
    cluster.lab.service("hostC", "stop", "gantry-agent")
    wait_until("it is missed", lambda: not cluster.host("hostC").get("agent_connected"), 30)
    cluster.lab.service("hostC", "start", "gantry-agent")
    cluster.wait_online("hostC")
    assert f"{link_address('hostC', 1)}:8002" in cluster.lab.exec("hostC", ["ss", "-ltn"]).stdout


def test_worker_reports_its_dead_link(cluster):
    wait_links_down(cluster)
    cluster.lab.cut_link(1, WORKER)
    wait_links_down(cluster, (WORKER, 1))
    cluster.lab.heal()
    wait_links_down(cluster)


def test_address_changes_while_the_other_link_carries_the_ring(cluster):
    new, starts = "10.79.0.72", cluster.lab.services("hostB")["corosync"]["starts"]
    cluster.lab.set_addresses("hostB", host_address("hostB"), link_address("hostB", 1), new)
    for address in (new, host_address("hostB")):
        cluster.ctl("host", "link", "set", f"hostB={address}")
        for host in ("hostA", "hostC"):
            wait_until(f"{host} uses it", lambda: knet_links(cluster, host).get((2, 0)) == (address, True), 40)
        assert f'address: "{address}"' in cluster.lab.host_path("hostB", "/etc/gantry/host.yaml").read_text()
    assert cluster.lab.services("hostB")["corosync"]["starts"] == starts


def test_address_change_waits_until_corosync_has_loaded_its_new_key(cluster):
    """Otherwise the reload fails on some members, which keep the old key and are cut off."""
    new, key = "10.82.0.72", cluster.lab.host_path("hostA", "/etc/corosync/authkey")
    cluster.lab.set_addresses("hostB", host_address("hostB"), link_address("hostB", 1), new)
    old_key = key.read_bytes()
    cluster.ctl("cluster", "rotate-key", "--no-wait")
    wait_until("the key is installed", lambda: key.read_bytes() != old_key, 60, 0.01)
    for address in (new, link_address("hostB", 1)):
        cluster.ctl("host", "link", "set", "--link", 1, f"hostB={address}", "--force", host="hostA")
        wait_until("hostA uses it", lambda: knet_links(cluster, "hostA").get((2, 1)) == (address, True), 40)
    assert cluster.events("corosync-key-rotated")


def test_correction_of_a_wrong_address_succeeds(cluster):
    cluster.ctl("host", "link", "set", "--link", 1, "hostB=10.82.0.99", "--force", "--no-wait")
    wait_condition(cluster, "hostB", "link-down")
    cluster.ctl("host", "link", "set", "--link", 1, *addresses(1, ["hostB"]))
    wait_links_down(cluster)


def test_link_is_removed_and_added_on_a_running_cluster(cluster):
    wait_links_down(cluster)
    cluster.ctl("user", "create", "boss", "--no-password")
    cluster.ctl("grant", "boss", "admin")
    api = Api(cluster, "hostA", cluster.ctl("token", "create", "links", "--user", "boss").stdout.strip())
    assert [link["state"] for link in api.get("hosts/hostB")["links"]] == ["up", "up"]
    assert api.request("DELETE", "links/1")[0] == 200
    wait_knet_connected(cluster, MEMBERS, 1)
    assert "single-link" in findings(cluster)
    done = cluster.ctl("host", "link", "add", *addresses(1, MEMBERS[:2]), check=False)
    assert_refused(done, Status.BAD_DATA, "hostC")

    cluster.ctl("host", "link", "add", *addresses(1, MEMBERS))
    wait_knet_connected(cluster, MEMBERS, 2)
    assert "single-link" in findings(cluster), "the worker has one"
    assert_refused(cluster.ctl("host", "promote", WORKER, check=False), Status.CONSTRAINT, "link set")
    cluster.ctl("host", "link", "set", "--link", 1, *addresses(1, [WORKER]))
    assert "single-link" not in findings(cluster)
    cluster.lab.cut_link(0)
    for host in cluster.hosts:
        cluster.ctl("host", "label", host, "link=1", host=host)


def test_promoted_worker_gets_both_links(cluster):
    cluster.ctl("host", "promote", WORKER)
    wait_knet_connected(cluster, cluster.hosts, 2)
    cluster.ctl("host", "demote", WORKER)
    wait_knet_connected(cluster, MEMBERS, 2)
    conf = cluster.lab.host_path("hostA", COROSYNC_CONF)
    wait_until("the demoted host is out of corosync.conf", lambda: WORKER not in conf.read_text(), 10)
