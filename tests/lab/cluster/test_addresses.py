"""The hosts' addresses change, and administrators edit corosync.conf."""

import re
import time

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import host_address, host_number, link_address
from labkit.links import conditions_of, knet_links, wait_condition, wait_knet_connected, wait_no_conditions

COROSYNC_CONF = "/etc/corosync/corosync.conf"
NEW_MEMBERSHIP = "A new membership"
HOST_YAML = "/etc/gantry/host.yaml"
MEMBERS = ("hostA", "hostB", "hostC")
BARE = {"bare": True, "memory": 64, "mb": 4, "rate": 0, "disk": False}


def edit(cluster, host, path, pattern, replacement):
    """Returns the former text."""
    file = cluster.lab.host_path(host, path)
    former = file.read_text()
    assert re.search(pattern, former)
    file.write_text(re.sub(pattern, replacement, former))
    return former


def restart_services(cluster, *hosts):
    for host in hosts:
        for service in ("corosync", "gantry-agent", "clusterd"):
            if service != "corosync" or host not in cluster.workers:
                cluster.lab.service(host, "restart", service)


def assert_overlay_works(cluster):
    """`net check` sends frames of full size between the hosts."""
    wait_until("lan spans the hosts", lambda: cluster.ctl("net", "check", "lan", check=False).returncode == 0, 30, 1)


def try_join(cluster, host, *options):
    token = cluster.ctl("cluster", "token", host="hostA").stdout.split()[-1]
    arguments = ["--token", token, "--address", host_address(host), "--accel", cluster.accel, "--uplink", "eth1"]
    return cluster.ctl("cluster", "join", host_address("hostA"), *arguments, *options, host=host, check=False)


class TestEditedFile:
    @pytest.fixture(scope="class")
    def cluster(self):
        """Two hosts with one link; hostC can join."""
        with make_lab("edited") as lab:
            cluster = Cluster(lab, hosts=lab.hosts[:2])
            cluster.create_all(pool=False, fence=False)
            yield cluster

    def test_invalid_corosync_conf_is_a_condition(self, cluster):
        former = edit(cluster, "hostB", COROSYNC_CONF, "aes256", "rot13")
        assert "corosync would not start again" in wait_condition(cluster, "hostB", "corosync-config-failing")
        cluster.lab.host_path("hostB", COROSYNC_CONF).write_text(former)
        wait_no_conditions(cluster)

    def test_offline_change_refuses_unusable_addresses(self, cluster):
        for address, status in (("127.0.0.1", Status.BAD_DATA), (host_address("hostA"), Status.EXISTS)):
            done = cluster.ctl("host", "link", "set", f"hostB={address}", "--offline", host="hostA", check=False)
            assert_refused(done, status, address)

    def test_deleted_node_is_put_back_with_an_event(self, cluster):
        former = edit(cluster, "hostB", COROSYNC_CONF, r"\tnode {[^}]*hostA[^}]*}\n|\t(two_node|wait_for_all).*\n", "")
        wait_until("it is reported", lambda: cluster.events("corosync-conf-corrected"), 30, 0.5)
        texts = former, cluster.lab.host_path("hostB", COROSYNC_CONF).read_text()
        before, after = (sorted(re.sub(r"(revision.*: )\d+ \d+", r"\1", text).split()) for text in texts)
        assert after == before
        assert "hostA" not in cluster.lab.host_path("hostB", f"{COROSYNC_CONF}.former").read_text()

    def test_link_added_by_hand_does_not_break_corosync_conf_at_the_next_join(self, cluster):
        lab = cluster.lab
        for host in lab.hosts:
            lab.set_addresses(host, host_address(host), link_address(host, 1))
        for host in cluster.hosts:
            edit(cluster, host, COROSYNC_CONF, r"ring0_addr: 10.79.0.(\d)", r"\g<0>\n\t\tring1_addr: 10.82.0.\1")
        lab.exec("hostA", ["corosync-cfgtool", "-R"])
        assert "on link 1" in wait_condition(cluster, "hostB", "address-mismatch")
        assert_refused(try_join(cluster, "hostC"), Status.NEEDS_FORCE, "address-mismatch")

        cluster.ctl("host", "link", "add", *(f"{host}={link_address(host, 1)}" for host in cluster.hosts))
        wait_no_conditions(cluster)
        assert_refused(try_join(cluster, "hostC"), Status.NEEDS_FORCE, "--link")
        assert try_join(cluster, "hostC", "--link", link_address("hostC", 1)).returncode == 0
        wait_knet_connected(cluster, lab.hosts, 2)
        for host in lab.hosts:
            lab.exec(host, ["corosync", "-t"])


class TestRenumbering:
    @pytest.fixture(scope="class")
    def cluster(self):
        """One link. hostD is a worker. Without fence devices, a host that is away for a while keeps its power."""
        with make_lab("renumber", hosts=4) as lab:
            cluster = Cluster(lab, workers=["hostD"])
            cluster.create_all(pool=False, fence=False)
            cluster.ctl("net", "create", "lan", "isolated")
            cluster.add_guest("web1", host="hostB", **BARE)
            yield cluster

    def assert_cluster_works(self, cluster, *stops):
        for host in cluster.hosts:
            cluster.wait_online(host)
        wait_no_conditions(cluster)
        assert_overlay_works(cluster)
        for host in (*stops, "hostB"):
            cluster.ctl("migrate", "web1", host, host=host)

    @pytest.mark.parametrize("host", ["hostA", "hostB", "hostD"])
    def test_address_that_does_not_work_is_refused(self, cluster, host):
        change = ["host", "link", "set", f"{host}=10.83.0.9"]
        assert_refused(cluster.ctl(*change, host="hostA", check=False), Status.NEEDS_FORCE, "has no interface")
        cluster.lab.set_addresses(host, host_address(host), "10.83.0.9")
        assert_refused(cluster.ctl(*change, host="hostA", check=False), Status.NEEDS_FORCE, "does not reach")
        cluster.lab.set_addresses(host, host_address(host))
        assert not cluster.events("address-changed")

    def test_address_of_host_without_clusterd_is_not_changed_untested(self, cluster):
        cluster.lab.service("hostD", "stop", "clusterd")
        done = cluster.ctl("host", "link", "set", "hostD=10.83.0.9", host="hostA", check=False)
        cluster.lab.service("hostD", "start", "clusterd")
        assert_refused(done, Status.NEEDS_FORCE, "start its clusterd")
        cluster.switch_on("hostD")

    def test_online_hosts_follow_their_new_addresses(self, cluster):
        lab, began, generation = cluster.lab, time.time() * 1000, cluster.domain("web1")["generation"]
        done = cluster.ctl("host", "link", "set", "hostB=10.83.0.2", "--force", host="hostA", check=False)
        assert_refused(done, Status.FAILED, "no interface has its address 10.83.0.2")
        assert cluster.is_quorate("hostB")

        new = {"hostB": "10.79.0.62", "hostD": "10.79.0.64"}
        for host, address in new.items():
            lab.set_addresses(host, host_address(host), address)
        cluster.ctl("host", "link", "set", *(f"{host}={address}" for host, address in new.items()), host="hostA")
        for host, address in new.items():
            lab.set_addresses(host, address)
            assert address in lab.host_path(host, HOST_YAML).read_text()
        wait_knet_connected(cluster, MEMBERS, 1)
        assert knet_links(cluster, "hostC")[2, 0] == (new["hostB"], True)
        assert cluster.domain("web1")["generation"] == generation and not cluster.events("host-fencing", began)
        self.assert_cluster_works(cluster, "hostD")

    def test_host_that_has_moved_returns(self, cluster):
        cluster.lab.set_addresses("hostC", "10.79.0.63")
        wait_until("it has left", lambda: not cluster.is_quorate("hostC"), 40)
        cluster.wait_synced(2)
        cluster.ctl("host", "link", "set", "hostC=10.79.0.63", "--no-wait", host="hostA")
        cluster.ctl("host", "link", "set", "hostC=10.79.0.63", "--offline", host="hostC")
        restart_services(cluster, "hostC")
        self.assert_cluster_works(cluster, "hostC")

    def test_all_hosts_are_renumbered_without_a_quorum(self, cluster):
        lab, new = cluster.lab, {host: f"fd00:79::{host_number(host)}" for host in cluster.hosts}
        change = ["host", "link", "set", *(f"{host}={address}" for host, address in new.items())]
        cluster.ctl("destroy", "web1")
        lab.kill(*cluster.hosts)
        for host in cluster.hosts:
            lab.choose_addresses(host, new[host])
            lab.on(host)
        for host in ("hostA", "hostD"):
            wait_until(
                f"{host} names the address that it lacks",
                lambda: "has its address 10.79.0." in cluster.ctl("cluster", "status", host=host, check=False).stdout,
                40,
            )
        done = cluster.ctl("host", "link", "set", "hostA=fd00:79::99", "--offline", host="hostA", check=False)
        assert_refused(done, Status.CONSTRAINT, "fd00:79::99")

        for host in cluster.hosts:
            cluster.ctl(*change, "--offline", host=host)
        restart_services(cluster, *cluster.hosts)
        cluster.wait_synced(3)
        assert new["hostA"] in wait_condition(cluster, "hostA", "address-mismatch")
        assert new["hostC"] in lab.host_path("hostA", COROSYNC_CONF).read_text(), "the edit stays"
        cluster.ctl(*change, host="hostA")
        wait_no_conditions(cluster)
        assert_overlay_works(cluster)

        lab.kill(*cluster.hosts)
        cluster.switch_on()
        cluster.ctl("start", "web1", "--host", "hostB")
        self.assert_cluster_works(cluster, "hostD")


class TestOneLinkWithFencing:
    @pytest.fixture(scope="class")
    def cluster(self):
        with make_lab("onelink") as lab:
            cluster = Cluster(lab)
            cluster.create_all(pool=False)
            yield cluster

    def move(self, cluster, host, address):
        cluster.lab.set_addresses(host, cluster.host(host)["address"], address)
        cluster.ctl("host", "link", "set", f"{host}={address}")
        cluster.lab.set_addresses(host, address)

    def test_address_changes_twice_within_a_minute(self, cluster):
        for address in ("10.79.0.62", host_address("hostB")):
            self.move(cluster, "hostB", address)
            wait_knet_connected(cluster, MEMBERS, 1)
        assert not cluster.events("corosync-config-failing")

    @pytest.mark.parametrize("absent, moved", [("hostA", "hostC"), ("hostC", "hostA")])
    def test_member_that_has_missed_a_change_rejoins(self, cluster, absent, moved):
        cluster.lab.kill(absent)
        wait_until("it is fenced", lambda: cluster.host(absent)["state"] == "dead", 60)
        began = time.time() * 1000
        self.move(cluster, moved, f"10.79.0.7{host_number(moved)}")
        cluster.lab.on(absent)
        wait_knet_connected(cluster, MEMBERS, 1)
        cluster.wait_online(absent)
        assert not cluster.events("host-fencing", began)

    def test_change_that_loses_its_host_fails(self, cluster):
        cluster.lab.set_addresses("hostB", cluster.host("hostB")["address"], "10.83.0.2")
        done = cluster.ctl("host", "link", "set", "hostB=10.83.0.2", "--force", host="hostA", check=False)
        assert_refused(done, Status.FAILED, "has lost host hostB")


class TestMemberMissesJoin:
    @pytest.fixture
    def cluster(self):
        """Three members; hostD can join."""
        with make_lab("missed-join", hosts=4) as lab:
            cluster = Cluster(lab, hosts=lab.hosts[:3])
            cluster.create_all(pool=False)
            yield cluster

    def test_join_waits_for_member_whose_clusterd_is_stopped(self, cluster):
        cluster.lab.service("hostB", "stop", "clusterd")
        assert_refused(try_join(cluster, "hostD", "--timeout", 10), Status.RETRY, "hostB has not added hostD")
        cluster.ctl("host", "label", "hostA", "rack=r1", host="hostA")
        cluster.lab.service("hostB", "start", "clusterd")
        cluster.join("hostD")
        wait_knet_connected(cluster, cluster.lab.hosts, 1)

    def join_without(self, cluster, absent):
        cluster.lab.kill(absent)
        wait_until("it is fenced", lambda: cluster.host(absent)["state"] == "dead", 60)
        Cluster(cluster.lab, hosts=["hostB"]).join("hostD")

    @pytest.mark.parametrize("absent", ["hostA", "hostC"])
    def test_member_that_was_off_returns(self, cluster, absent):
        self.join_without(cluster, absent)
        began = time.time() * 1000
        cluster.lab.on(absent)
        wait_knet_connected(cluster, cluster.lab.hosts, 1)
        cluster.wait_online(absent)
        assert not cluster.events("host-fencing", began)

    def wait_ring_is_whole(self, cluster):
        """Corosync's tools hang while the ring is broken."""
        wait_until("all have a quorum", lambda: all(map(cluster.is_quorate, cluster.lab.hosts)), 30, 0.5)
        wait_knet_connected(cluster, cluster.lab.hosts, 1)

    @pytest.mark.parametrize("absent", ["hostA", "hostC"])
    def test_member_that_was_off_returns_while_no_host_has_a_quorum(self, cluster, absent):
        self.join_without(cluster, absent)
        others = [host for host in cluster.lab.hosts if host != absent]
        for host in others:
            cluster.lab.kill(host)
        for host in (absent, *others):
            cluster.lab.on(host)
        self.wait_ring_is_whole(cluster)

    @pytest.mark.parametrize("absent", ["hostA", "hostC"])
    def test_member_whose_corosync_has_broken_the_ring_returns(self, cluster, absent):
        self.join_without(cluster, absent)
        cluster.lab.cut(absent)
        cluster.lab.on(absent)
        wait_until("it has booted", lambda: cluster.cluster_status(absent), 30)
        cluster.lab.service(absent, "stop", "clusterd")
        log = cluster.lab.host_path("hostB", "/var/log/gantry/corosync.log")
        before = log.read_text().count(NEW_MEMBERSHIP)
        cluster.lab.heal(absent)
        wait_until("the ring keeps forming", lambda: log.read_text().count(NEW_MEMBERSHIP) > before + 2, 30)
        cluster.lab.service(absent, "start", "clusterd")
        self.wait_ring_is_whole(cluster)


def test_guest_keeps_writing_to_nfs_after_the_former_address_is_removed():
    with make_lab("former-address", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        cluster.add_guest("web1", mb=4, rate=0)

        def records():
            return lab.observer.last_tick(cluster.guests["web1"]).disk_records

        wait_until("the guest writes", records, 30)
        generation = cluster.domain("web1")["generation"]
        lab.set_addresses("hostA", host_address("hostA"), "10.79.0.61")
        cluster.ctl("host", "link", "set", "hostA=10.79.0.61")
        lab.set_addresses("hostA", "10.79.0.61")
        before = records()
        wait_until("it continues to write", lambda: records() > before + 30, 20)
        assert cluster.domain("web1")["generation"] == generation


def test_host_may_connect_from_an_address_of_no_link():
    """The kernel keeps the former address as the source. The same happens with SLAAC, or a service address."""
    with make_lab("source-address", hosts=2) as lab:
        cluster = Cluster(lab, workers=["hostB"])
        cluster.create_all(pool=False, fence=False)
        cluster.ctl("net", "create", "lan", "isolated")
        cluster.add_guest("web1", host="hostA", **BARE)
        lab.set_addresses("hostA", host_address("hostA"), "10.79.0.61")
        cluster.ctl("host", "link", "set", "hostA=10.79.0.61")
        route = lab.exec("hostA", ["ip", "route", "get", host_address("hostB")]).stdout
        assert f"src {host_address('hostA')} " in route
        cluster.wait_online("hostB")
        assert_overlay_works(cluster)
        cluster.ctl("migrate", "web1", "hostB")
        began = time.time() * 1000
        lab.service("hostB", "stop", "clusterd")
        wait_until("the worker's agent answers the leader", lambda: cluster.events("clusterd-gone", began), 30)
        assert not cluster.events("host-lost", began)


class Ipv6Cluster(Cluster):
    def address(self, host):
        return f"fd00:79::{host_number(host)}"

    def address_options(self, host):
        further = f"fd00:82::{host_number(host)}"
        self.lab.set_addresses(host, self.address(host), further)
        return ["--address", self.address(host), "--link", further]


class TestIpv6Only:
    @pytest.fixture(scope="class")
    def cluster(self):
        with make_lab("ipv6") as lab:
            cluster = Ipv6Cluster(lab, workers=["hostC"])
            cluster.create_all(pool=False, fence=False)
            yield cluster

    def test_domains_migrate_and_replicate_without_ipv4(self, cluster):
        wait_knet_connected(cluster, ("hostA", "hostB"), 2)
        for host in cluster.hosts:
            cluster.lab.host_path(host, "/var/lib/gantry/mirror").mkdir()
        cluster.ctl("pool", "create", "vms", "dir:/var/lib/gantry/mirror", "--replicas", "2")
        cluster.add_guest("web1", host="hostA", **{**BARE, "disk": True})
        volume = wait_until(
            "the replica is current",
            lambda: [v for v in cluster.json("vol", "list") if (v.get("replica") or {}).get("state") == "current"],
            60,
        )[0]
        cluster.ctl("migrate", "web1", volume["replica"]["host"])
        assert "VERIFY ok" in cluster.console("web1", "verify", "VERIFY", host="hostA")
        assert "hostB" in cluster.ctl("--host", cluster.address("hostB"), "cluster", "status", host="hostA").stdout
        assert not any(conditions_of(cluster, host) for host in cluster.hosts)

    def test_overlay_network_spans_hosts_without_ipv4(self, cluster):
        cluster.ctl("net", "create", "lan", "isolated")
        assert_overlay_works(cluster)

    def test_nfs_server_with_an_ipv6_address_needs_a_name(self, cluster):
        done = cluster.ctl("pool", "create", "nas", "nfs://[fd00:79::fe]/pool", check=False)
        assert_refused(done, Status.CONSTRAINT, "/etc/hosts")
