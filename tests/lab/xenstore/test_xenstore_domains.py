"""Tests the domains' trees in their hosts' XenStore, with Xen's own clients on the hosts and in the guest."""

import contextlib
import json
import subprocess
import time

import pytest

from labkit.cluster import POOL, wait_until

NAME = "web1"
MEMORY_KIB = 192 << 10
# Writes argv[1], with %d for a number below argv[2], and waits for the answers only at the end.
WRITE_MANY = """
import socket, struct, sys
store = socket.socket(socket.AF_UNIX)
store.connect("/run/xenstored/socket")
paths = [(sys.argv[1] % (n % 900)).encode() + bytes(1) for n in range(int(sys.argv[2]))]
store.sendall(b"".join(struct.pack("=4I", 11, 0, 0, len(path)) + path for path in paths))
assert store.makefile("rb").read(19 * len(paths)).count(b"OK") == len(paths)
"""


class Domain:
    """A guest, and its directory in the store of the host that runs it."""

    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name
        self.id = cluster.domain(name)["id"]
        self.home = f"/local/domain/{self.id}"

    def shown(self):
        return json.loads(self.cluster.ctl("show", self.name, "-o", "json").stdout)

    def host(self):
        return self.cluster.domain(self.name)["host"]

    def other_host(self):
        return "hostB" if self.host() == "hostA" else "hostA"

    def xs(self, verb, key, *more, host=None, check=True):
        path = key if key.startswith("/") else f"{self.home}/{key}"
        return self.cluster.lab.exec(host or self.host(), [f"xenstore-{verb}", path, *more], check=check)

    def read(self, key, host=None):
        """None if the key is missing, or the store."""
        done = self.xs("read", key, host=host, check=False)
        return done.stdout.rstrip("\n") if done.returncode == 0 else None

    def wait(self, key, value, host=None):
        host = host or self.host()
        wait_until(f"{key} is {value!r} on {host}", lambda: self.read(key, host) == value, 60)

    def wait_data(self, key, value):
        wait_until(f"the cluster has {key} = {value!r}", lambda: self.shown()["data"].get(key) == value, 60, 0.3)

    def inside(self, command):
        """Runs a command in the guest; returns its output as one line."""
        mark = time.monotonic_ns()  # the console repeats its history
        line = self.cluster.console(self.name, f'echo R""{mark} $({command} 2>&1)', f"R{mark}", timeout=90, again=30)
        return line.partition(f"R{mark}")[2].strip()

    def check_watch(self):
        """The watch that the guest has set at its start still fires."""
        key = f"data/ping/{time.monotonic_ns()}"

        def has_fired():
            self.xs("write", key, "")
            return key in self.inside(f"grep {key} /tmp/pings")

        wait_until("the guest's watch fires", has_fired, 90)

    def write_many(self, pattern, count, host):
        self.cluster.lab.exec(host, ["/usr/bin/python3", "-c", WRITE_MANY, f"{self.home}/{pattern}", str(count)])

    def pyxs(self, expression):
        program = f"import pyxs\nwith pyxs.Client(unix_socket_path='/run/xenstored/socket') as c: print({expression})"
        return self.cluster.lab.exec(self.host(), ["/usr/bin/python3", "-c", program]).stdout.strip()


@contextlib.contextmanager
def paused(cluster, host, service):
    cluster.lab.service(host, "pause", service)
    try:
        yield
    finally:
        cluster.lab.service(host, "cont", service)


@pytest.fixture
def small(cluster):
    """Starts domains without an operating system on hostC. The cluster has their data/key = 0."""
    names = []

    def add():
        names.append(f"small{len(cluster.guests)}")
        cluster.add_guest(names[-1], host="hostC", wait=False, memory=64, mb=4, rate=1, bare=True, disk=False)
        domain = Domain(cluster, names[-1])
        domain.wait("data", "")
        domain.xs("write", "data/key", "0")
        domain.wait_data("key", "0")
        return domain

    yield add
    for name in names:
        cluster.ctl("destroy", name)


@pytest.fixture(scope="module")
def web(cluster):
    cluster.add_guest(NAME, host="hostA", memory=MEMORY_KIB >> 10, mb=8, more=["maxvcpus = 2"])
    domain = Domain(cluster, NAME)
    cluster.console(NAME, "xenstore-start", "XENSTORE ready", timeout=90, again=30)
    domain.inside("xenstore-watch data/ping >/tmp/pings 2>&1 & true")
    return domain


def test_xenstore_tree_describes_domain(cluster, web):
    shown = web.shown()
    assert web.read("name") == NAME and web.read("domid") == cluster.ctl("domid", NAME).stdout.strip()
    assert web.read(web.read("vm") + "/uuid") == shown["uuid"]
    assert web.read("memory/target") == str(MEMORY_KIB)
    assert [web.read(f"cpu/{n}/availability") for n in (0, 1)] == ["online", "offline"]
    assert web.read(web.read("device/vbd/51712/backend") + "/params") == f"{POOL}/{NAME}"
    assert web.read("/local/domain/0/name") == "Domain-0" and web.read(f"/libxl/{web.id}/type") == "pv"
    assert web.pyxs(f"c.get_perms(b'{web.home}/name'), c.get_perms(b'{web.home}/data')") == (
        f"[b'n0', b'r{web.id}'] [b'n{web.id}']"
    )
    assert web.pyxs(f"c.is_domain_introduced({web.id})") == "True"
    assert web.read("name", host=web.other_host()) is None

    cluster.ctl("network-attach", NAME)
    web.wait(f"/local/domain/0/backend/vif/{web.id}/1/state", "4")
    cluster.ctl("network-detach", NAME, "1")
    web.wait(f"/local/domain/0/backend/vif/{web.id}/1", None)
    assert web.read("device/vif/1") is None


def test_xenstore_writes_change_memory_and_vcpus(cluster, web):
    web.xs("write", "memory/target", str(160 << 10))
    wait_until("the cluster has the memory", lambda: web.shown()["memory_bytes"] == 160 << 20, 60, 0.3)
    web.xs("write", "cpu/1/availability", "online")
    wait_until("the cluster has the vCPU", lambda: web.shown()["vcpus"] == 2, 60, 0.3)

    web.xs("write", "memory/target", str(4 << 20))
    web.wait("memory/target", str(160 << 10))
    assert "can have at most" in cluster.events("domain-change-failed")[-1]["text"]
    cluster.ctl("mem-set", NAME, str(MEMORY_KIB >> 10))
    web.wait("memory/target", str(MEMORY_KIB))


def test_xenstore_data_syncs_between_guest_and_cluster(cluster, web):
    cluster.ctl("set-data", NAME, "db/host", "db1", host=web.other_host())
    web.wait("data/db/host", "db1")
    assert web.inside("xenstore-read data/db/host; xenstore-write data/db/user me") == "db1"
    web.wait_data("db/user", "me")
    web.wait_data("/attr/vif/0/ipv4/0", cluster.guests[NAME])
    cluster.ctl("set-data", "--remove", NAME, "db")
    web.wait("data/db", None)
    assert not [key for key in web.shown()["data"] if key.startswith("db")]


def test_guest_cannot_write_protected_xenstore_keys(cluster, web):
    cluster.ctl("set-data", NAME, "/vm-data/site", "north")
    web.wait("vm-data/site", "north")
    keys = "memory/target cpu/0/availability name vm-data/site new /local/domain/0/name"
    assert web.inside(f"for k in {keys}; do xenstore-write $k 1 2>/dev/null || echo no; done") == "no no no no no no"
    assert web.inside(f"xenstore-read vm-data/site; xenstore-exists /libxl/{web.id} || echo no") == "north no"
    web.inside("xenstore-write control/shutdown suspend")
    web.wait("control/shutdown", "")
    assert web.shown()["state"] == "running"
    web.xs("write", "data/escape", "\\x1b[2J")
    web.wait_data("escape", "\x1b[2J")
    assert "\x1b" not in cluster.ctl("show", NAME).stdout


def test_migration_preserves_last_xenstore_write(cluster, web):
    source, destination = web.host(), web.other_host()
    web.xs("write", "data/fixed", "a\\x00b")
    web.xs("chmod", "data/fixed", "n0", f"r{web.id}")
    # These use up the reports that the domain may send at once, so only the last report can carry the last write.
    for n in range(12):
        web.xs("write", "data/count", str(n))
        time.sleep(0.15)
    cluster.ctl("migrate", NAME, destination)
    assert web.inside("xenstore-read data/count") == "11"
    web.check_watch()
    assert web.pyxs(f"c.get_perms(b'{web.home}/data/fixed'), c.read(b'{web.home}/data/fixed')") == (
        f"[b'n0', b'r{web.id}'] b'a\\x00b'"
    )
    web.wait("name", None, host=source)
    left = cluster.lab.exec(source, ["xenstore-ls", "-f", "/"]).stdout
    assert f"/{web.id} " not in left and web.shown()["uuid"] not in left, left


def test_guest_reaches_xenstore_after_live_update(cluster, web):
    cluster.ctl("cluster", "set", "live-update=on")
    cluster.ctl("migrate", NAME, web.other_host())  # to shared memory
    cluster.ctl("cluster", "set", "live-update=off")
    web.check_watch()
    cluster.ctl("live-update", NAME, "--in-place")
    assert web.inside("xenstore-read name") == NAME
    web.check_watch()


def test_xenstore_data_survives_agent_and_xenstored_restart(cluster, web):
    host = web.host()
    cluster.lab.service(host, "stop", "gantry-agent")
    web.xs("write", "data/local", "1", host=host)
    cluster.ctl("set-data", NAME, "/vm-data/remote", "2")
    cluster.lab.service(host, "start", "gantry-agent")
    web.wait("vm-data/remote", "2")
    web.wait_data("local", "1")

    cluster.lab.service(host, "stop", "gantry-xenstored")
    cluster.ctl("set-data", NAME, "/vm-data/remote", "3")
    cluster.lab.service(host, "start", "gantry-xenstored")
    web.wait("vm-data/remote", "3")
    assert web.read("data/local") == "1" and web.read("name") == NAME
    web.check_watch()


def test_xenstore_data_survives_save_and_restore(cluster, web):
    source, destination = web.host(), web.other_host()
    web.inside("xenstore-write data/saved yes")
    cluster.ctl("save", NAME)
    web.wait("name", None, host=source)
    cluster.ctl("restore", NAME, "--host", destination)
    assert web.inside("xenstore-read data/saved") == "yes"
    web.check_watch()


def test_guest_without_agent_shuts_down_through_xenstore(cluster):
    cluster.add_guest("plain", host="hostC", memory=128, mb=8, disk=False)
    plain = Domain(cluster, "plain")
    plain.xs("write", "data/last", "words")
    watch = cluster.lab.spawn("hostC", ["xenstore-watch", "-n", "3", "@releaseDomain"], stdout=subprocess.PIPE)
    assert watch.stdout.readline() == b"@releaseDomain\n"
    plain.xs("write", "control/shutdown", "poweroff")
    cluster.wait_state("plain", "stopped", 90)
    plain.wait("name", None, host="hostC")
    plain.wait_data("last", "words")
    assert watch.communicate(timeout=60)[0] == b"@releaseDomain\n" * 2  # it has shut down; it is gone


def test_unlistable_xenstore_directory_is_truncated(small):
    domain = small()
    domain.write_many("drivers/%02000d", 900, "hostC")
    domain.xs("write", "data/key", "1")
    wait_until("the cluster knows that it is cut", lambda: domain.shown()["data_cut"], 60, 0.3)
    domain.wait_data("key", "1")


def test_last_xenstore_writes_reach_domain_restarted_on_another_host(cluster, small):
    domain = small()
    with contextlib.ExitStack() as stack:
        with paused(cluster, "hostC", "gantry-agent"):
            domain.xs("write", "data/last", "words", host="hostC")
            domain.xs("rm", "data/key", host="hostC")
            stack.enter_context(paused(cluster, "hostC", "gantry-xenstored"))
        cluster.ctl("destroy", domain.name)
        cluster.ctl("start", domain.name, "--host", "hostB")
        domain.wait("data/key", "0")
    domain.wait("data/last", "words")
    assert domain.read("data/key") is None
    domain.xs("write", "data/next", "1")
    domain.wait_data("next", "1")
    assert domain.shown()["data"] == {"last": "words", "next": "1"}


def test_xenstore_value_reverted_during_clusterd_stall_stays_reverted(cluster, small):
    domain = small()
    with paused(cluster, "hostC", "clusterd"):
        for value in ("1", "0"):
            domain.xs("write", "data/key", value, host="hostC")
            time.sleep(1)  # for the agent's scan
    time.sleep(1)  # for the first report
    domain.wait_data("key", "0")


def test_agent_rereads_xenstore_after_missed_watch_events(cluster, small):
    """The events of one domain fill the 16 MiB that the daemon keeps for the agent."""
    loud, quiet = small(), small()
    with paused(cluster, "hostC", "gantry-agent"):
        loud.write_many("control/%02000d", 10000, "hostC")
        quiet.xs("write", "data/key", "1", host="hostC")
    quiet.wait_data("key", "1")


def test_guest_without_agent_reboots_through_xenstore(cluster):
    cluster.add_guest("again", host="hostC", memory=128, mb=8, disk=False)
    again = Domain(cluster, "again")
    again.inside("echo >/tmp/first-boot")
    again.xs("write", "control/shutdown", "reboot")
    again.wait("control/shutdown", "")
    wait_until("it has booted again", lambda: "No such file" in again.inside("ls /tmp/first-boot"), 120)
    cluster.ctl("destroy", "again")


def test_xenstore_write_flood_does_not_flood_cluster_log(cluster, web):
    def index():
        return int(cluster.json("cluster", "status")["applied_index"])

    flood = "c.write(b'%s/drivers/%d' % (home, n % 900), b'%0999d' % n)"
    home = web.home.encode()
    began, before = time.monotonic(), index()
    web.pyxs(f"len([{flood} for home in [{home}] for n in range(10000)])")
    wait_until("the cluster knows that it is cut", lambda: web.shown()["data_cut"], 60, 0.3)
    assert index() - before <= 10 + (time.monotonic() - began) / 2
    data = web.shown()["data"]
    assert sum(map(len, data.values())) <= 16 << 10 and data["/vm-data/site"] == "north"
    web.xs("rm", "drivers")
    wait_until("all fits again", lambda: not web.shown()["data_cut"], 60, 0.3)


def test_hung_xenstored_stops_no_domain(cluster, web):
    host = web.other_host()
    cluster.ctl("set-data", NAME, "hung", "no")
    with paused(cluster, host, "gantry-xenstored"):
        cluster.ctl("migrate", NAME, host)
        log = cluster.lab.host_path(host, "/var/log/gantry/gantry-agent.log")
        lost = log.read_text().count("XenStore is lost")
        wait_until("the agent gives up", lambda: log.read_text().count("XenStore is lost") > lost, 90)
    web.wait("data/hung", "no")
    assert web.read("name") == NAME and cluster.lab.services(host)["gantry-agent"]["hangs"] == 0


def test_xenstore_data_survives_failover(cluster, web):
    home = web.host()
    web.xs("write", "data/before", "failure")
    web.wait_data("before", "failure")
    cluster.lab.kill(home)
    wait_until("it runs elsewhere", lambda: (cluster.domain(NAME) or {}).get("host", "") not in ("", home), 90)
    web.wait("data/before", "failure")
    cluster.switch_on(home)
