"""Tests migrations between two clusters of one host each. The guest (stamp_guest.s) stamps its disk."""

import json
import struct
import subprocess
from collections import namedtuple
from pathlib import Path

import pytest

from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import Reason, Status, assert_refused, reason_codes
from labkit.layout import host_address
from lab.api.test_api import Api
from lab.storage.test_thin_volumes import pool_of_loop_devices
from lab.guests.test_windows import KEYS, VARS_BYTES, identity, key_of, newest

FAULT, CONTINUE = "/run/gantry/fault", "/run/gantry/fault-continue"
DIRECTORY = "/var/lib/gantry/own"
DISK_MIB = 4
Stamp = namedtuple("Stamp", "counter boots faults")

# From the first packet of a guest on, the host hears nothing more from the other cluster's clusterd.
DEAF_AFTER_THE_OFFER = """table ip line {
    set sending { type ipv4_addr; flags dynamic; }
    chain input {
        type filter hook input priority 0;
        tcp dport 8002 tcp flags syn add @sending { ip saddr }
        tcp dport 8001 ip saddr @sending drop
    }
}"""
DEAF = "table ip line { chain input { type filter hook input priority 0; tcp dport 8001 drop; }; }"

# The disk would take minutes.
NARROW = """table ip line { chain input {
    type filter hook input priority 0; tcp dport 8002 meta length > 1200 limit rate over 20 kbytes/second drop
}; }"""


class Site(Cluster):
    def __init__(self, lab, name, host):
        super().__init__(lab, name=name, hosts=[host])
        self.only = host

    def any_host(self):
        return self.only

    def stamp(self):
        with open(self.lab.host_path(self.only, f"{DIRECTORY}/web1.raw"), "rb") as disk:
            return Stamp(*struct.unpack("<III", disk.read(524)[512:]))

    def wait_stamps(self, after=0):
        """Waits until the guest writes to this cluster's volume, beyond that counter."""
        first = max(after, self.stamp().counter)
        wait_until(f"the guest stamps its disk in {self.name}", lambda: self.stamp().counter > first + 1, 60)
        return self.stamp()

    def qemus(self, *only):
        found = self.lab.exec(self.only, ["pgrep", *only, "-f", "^[^ ]*qemu-system.*web1"], check=False)
        return len(found.stdout.split())

    def running_tasks(self):
        return [task for task in self.json("task", "list") if task["state"] == "running"]

    def is_empty(self):
        return not (self.json("list") or self.json("vol", "list") or self.qemus() or self.running_tasks())

    def filter(self, rules):
        self.lab.exec(self.only, ["nft", "-f", "-"], input=f"table ip line {{}}\ndelete table ip line\n{rules}\n")

    def api(self):
        self.ctl("user", "create", "boss", "--no-password")
        self.ctl("grant", "boss", "admin")
        api = Api(self, self.only, self.ctl("token", "create", "t", "--user", "boss").stdout.strip())
        wait_until("it answers", lambda: api.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30)
        return api

    def reboot(self):
        self.lab.kill(self.only)
        self.switch_on()

    def send(self, other, *options, **how):
        return self.ctl("migrate", "web1", "--to-cluster", other.name, *options, **how)

    def begin(self, other, *options):
        return int(self.send(other, *options, "--no-wait", "-o", "name").stdout)


def introduce(source, destination, *options):
    allowed = ("--pool", "own", "--network", "lan", *options)
    token = destination.ctl("peer", "allow", source.name, *allowed, "--change").stdout
    verb = "set" if destination.name in source.ctl("peer", "list", "-o", "name").stdout.split() else "create"
    # Nobody answers at the first address.
    add = ["clusterctl", "peer", verb, destination.name, f"127.0.0.1,{host_address(destination.only)}"]
    source.lab.exec(source.only, [*add, "--token-file", "-"], input=token)
    return token.strip()


def create_guest(site, directory):
    subprocess.run(["as", "-o", directory / "boot.o", Path(__file__).with_name("stamp_guest.s")], check=True)
    subprocess.run(["objcopy", "-O", "binary", "-j", ".text", directory / "boot.o", directory / "disk"], check=True)
    # Not zeros, which are not sent.
    image = (directory / "disk").read_bytes().ljust(1024, b"\0").ljust(DISK_MIB << 20, b"x")
    site.lab.host_path(site.only, "/var/lib/gantry/web1.img").write_bytes(image)
    site.ctl("vol", "import", "own/web1", "/var/lib/gantry/web1.img", "--format", "raw", "--to", "raw")
    config = "name = 'web1'\ntype = 'hvm'\nmemory = 32\nvif = ['bridge=lan']\ndisk = ['own/web1,raw,xvda,rw']\n"
    site.put_file(site.only, "/run/web1.cfg", config)
    site.ctl("create", "/run/web1.cfg")
    site.wait_stamps()


@pytest.fixture(scope="module")
def both(tmp_path_factory):
    with make_lab("peers", hosts=2) as lab:
        north, south = Site(lab, "north", "hostA"), Site(lab, "south", "hostB")
        for site in north, south:
            site.init()
            lab.exec(site.only, ["mkdir", DIRECTORY])
            site.ctl("pool", "create", "own", f"dir:{DIRECTORY}")
            site.ctl("net", "create", "lan", f"bridge:{site.host(site.only)['default_bridge']}")
        introduce(north, south)
        introduce(south, north)
        create_guest(north, tmp_path_factory.mktemp("guest"))
        yield north, south


@pytest.fixture(scope="module")
def cluster(both):
    """For the logs of a failure."""
    return both[0]


def settled(*sites):
    """Waits until one cluster runs the guest and the other has nothing of it; returns them in this order."""

    def order():
        for here, there in (sites, sites[::-1]):
            if there.is_empty() and not here.running_tasks() and here.domain("web1")["state"] == "running":
                return here, there
        return None

    here, there = wait_until("only one cluster has the domain", order, 120)
    assert here.wait_stamps().faults == 0
    assert here.qemus() == 1
    return here, there


@pytest.fixture
def sites(both, cluster):
    """The cluster that has the guest, and the other one."""
    return settled(*both)


def test_cross_cluster_migration_with_disk_round_trip(sites):
    here, there = sites
    before, uuid = here.stamp(), here.domain("web1")["spec"]["uuid"]
    there.ctl("pool", "create", "nas", f"nfs://{STORE}/pool")
    introduce(here, there, "--pool", "own,nas")

    checked = json.loads(here.send(there, "--storage", "nas", "--dry-run", "-o", "json").stdout)
    assert not checked["failed"] and checked["destination"] == f"{there.name}/{there.only}", checked
    assert there.is_empty()

    done = here.send(there, "--storage", "own=nas")
    assert f"web1 migrated from {here.only} to {there.name}/{there.only}" in done.stdout and "downtime" in done.stdout
    assert there.domain("web1")["spec"]["uuid"] == uuid and there.domain("web1")["state"] == "running"
    assert [volume["pool"] for volume in there.json("vol", "list")] == ["nas"]
    wait_until("the source has deleted its copy", here.is_empty, 60)
    assert not here.lab.host_path(here.only, f"{DIRECTORY}/web1.raw").exists()

    there.send(here, "--storage", "own", "--channels", "2")
    assert settled(here, there) == (here, there)
    assert here.wait_stamps(before.counter).boots == before.boots
    assert here.lab.host_path(here.only, f"{DIRECTORY}/web1.raw").read_bytes()[1024:] == b"x" * (
        (DISK_MIB << 20) - 1024
    )
    there.ctl("pool", "delete", "nas")


def test_cross_cluster_migration_carries_allowed_labels_for_firewall(sites):
    here, there = sites
    here.ctl("label", "web1", "tier=web", "team=admins")
    for site in sites:
        site.ctl("fw", "add", "web", "in", "tcp/443", "from", "any")
        site.ctl("fw", "use", "web", "--for", "@tier=web")
    refused = here.send(there, check=False)
    assert refused.returncode and "'web'" in refused.stderr and "--without-firewall" in refused.stderr, refused

    introduce(here, there, "--label", "tier")
    assert "names them: team=admins" in here.send(there, "--dry-run").stdout
    here.send(there)
    assert there.domain("web1")["labels"] == ["tier=web"] and there.events("labels-dropped")
    assert there.ctl("fw", "test", "192.0.2.1", "web1:443").returncode == 0
    assert "refused" in there.ctl("fw", "test", "192.0.2.1", "web1:22", check=False).stdout
    for site in sites:
        site.ctl("fw", "delete", "web", "--force")


class Windows:
    """A domain `win` with Secure Boot, a TPM and an ISO image. Its guest is only the firmware."""

    def __init__(self, site):
        site.ctl("vol", "create", "own/win", "4M", "--format", "raw")
        self.add_iso(site, "setup")
        disks = ["own/win,raw,xvda,rw", "own/setup.iso,raw,hdc,cdrom"]
        config = f"name = 'win'\nos = 'windows'\nmemory = 160\nvnc = 0\nvif = []\ndisk = {disks}\n"
        site.put_file(site.only, "/run/win.cfg", config)
        site.ctl("create", "/run/win.cfg")
        self.file = site.domain("win")["spec"]["uuid"] + ".uefi"
        wait_until("the TPM has written", lambda: newest(self.store(site).read_bytes())[0], 60)
        site.ctl("pause", "win")
        self.identity = self.tpm(site)
        assert self.identity

    @staticmethod
    def add_iso(site, name):
        path = f"/var/lib/gantry/{name}.iso"
        site.lab.host_path(site.only, path).write_bytes((bytes(32769) + b"CD001").ljust(1 << 20, b"\0"))
        site.ctl("image", "create", path, "--pool", "own")

    def store(self, site):
        return site.lab.host_path(site.only, f"{DIRECTORY}/{self.file}")

    def tpm(self, site):
        return identity(self.store(site), key_of(site, "win"))

    def variables(self, site):
        return self.store(site).read_bytes()[:VARS_BYTES]

    def send(self, here, there, *options):
        """Waits until the destination has deleted what an earlier attempt has left."""
        command = ("migrate", "win", "--to-cluster", there.name, *options)
        wait_until("it can move", lambda: here.ctl(*command, "--dry-run", check=False).returncode == 0, 60)
        return here.ctl(*command)


@pytest.fixture
def win(sites):
    yield Windows(sites[0])
    for site in sites:
        if any(domain["spec"]["name"] == "win" for domain in site.json("list")):
            site.ctl("destroy", "win")
            site.ctl("undefine", "win", "--yes")
        wait_until("its tasks have ended", lambda site=site: not site.running_tasks(), 60)
        for volume in site.json("vol", "list"):
            if volume["name"] != "web1":
                site.ctl("vol", "delete", f"{volume['pool']}/{volume['name']}", "--yes")


def test_cross_cluster_migration_persists_uefi_and_tpm_state_of_paused_guest(sites, win):
    """The guest arrives paused, so QEMU writes nothing by itself."""
    here, there = sites
    variables, key = win.variables(here), key_of(here, "win")
    assert all(name in variables for name in KEYS)
    refused = here.ctl("migrate", "win", "--to-cluster", there.name, check=False)
    assert refused.returncode and "clusterctl cd-eject win hdc" in refused.stderr, refused

    win.add_iso(there, "win11")
    win.send(here, there, "--iso", "setup.iso=win11.iso")
    assert there.domain("win")["state"] == "paused" and there.domain("win")["spec"]["disks"][1]["volume"] == "win11.iso"
    assert win.variables(there) == variables
    assert win.tpm(there) == win.identity and identity(win.store(there), key) is None
    wait_until("the source has deleted its store", lambda: not win.store(here).exists(), 60)


def test_tpm_state_survives_cancelled_and_repeated_cross_cluster_migration(sites, win):
    here, there = sites
    win.add_iso(there, "setup")
    here.ctl("unpause", "win")
    there.filter(NARROW)
    task = int(win.send(here, there, "--no-wait", "-o", "name").stdout)
    wait_until("the destination has a store", win.store(there).exists, 60)
    here.ctl("task", "cancel", task)
    there.filter("")
    wait_until("the destination has deleted it", lambda: not win.store(there).exists(), 60)

    win.send(here, there, "--channels", "2", "--max-pause", "10s", "--bandwidth", "500M")
    there.lab.service(there.only, "restart", "gantry-agent")  # the next one has the keys from its record
    there.wait_online(there.only)
    there.ctl("save", "win")
    there.ctl("restore", "win")
    win.send(there, here, "--max-pause", "10s")
    here.ctl("destroy", "win")
    written = newest(win.store(here).read_bytes())[0]
    here.ctl("start", "win")
    wait_until("the TPM has started", lambda: newest(win.store(here).read_bytes())[0] > written, 60)
    here.ctl("pause", "win")
    assert win.tpm(here) == win.identity and all(name in win.variables(here) for name in KEYS)


def test_cross_cluster_migration_to_lvm_carries_disks_uefi_and_tpm(sites, win, tmp_path):
    """LVM is lvm_stand_in.py, with loop devices."""
    here, there = sites
    variables, boots = win.variables(here), here.stamp().boots
    win.add_iso(there, "setup")
    with pool_of_loop_devices(there, [there.only], tmp_path) as group:
        introduce(here, there, "--pool", "own,san")
        win.send(here, there, "--storage", "san")
        store = group / f"{win.file}.volume"
        assert store.read_bytes()[:VARS_BYTES] == variables and identity(store, key_of(there, "win")) == win.identity
        win.send(there, here, "--storage", "own")
        assert win.tpm(here) == win.identity

        here.send(there, "--storage", "san")
        wait_until("its volume is deleted", lambda: "web1" not in [v["name"] for v in here.json("vol", "list")], 60)
        there.send(here, "--storage", "own")
        assert here.wait_stamps()[1:] == (boots, 0)
        wait_until("the group is empty", lambda: not list(group.glob("*.volume")) and not there.running_tasks(), 60)
        there.ctl("pool", "delete", "san")


def test_peer_cluster_uses_only_allowed_pools_and_networks(sites):
    here, there = sites
    there.ctl("net", "create", "office", "isolated")
    refused = here.send(there, "--network", "office", "--dry-run", check=False)
    assert refused.returncode == Status.CONSTRAINT and "network 'office' is not open to you" in refused.stdout, refused
    refused = here.send(there, "--storage", "other", check=False)
    assert refused.returncode and "choose one with --storage (allowed: own" in refused.stderr, refused

    secret = introduce(here, there).split(".")[1]
    for site in sites:
        assert secret not in site.whole_json("peer", "list") + site.whole_json("audit") + site.whole_json("events")
    there.ctl("peer", "delete", here.name)
    refused = here.send(there, check=False)
    assert refused.returncode and "the token is not valid" in refused.stderr, refused
    assert there.is_empty()
    introduce(here, there)
    introduce(there, here)


def test_api_pairs_and_checks_peer_clusters(sites):
    here, there = sites
    source, destination = here.api(), there.api()
    allowed = {"pools": ["own"], "networks": ["lan"], "change": True}
    token = destination.request("POST", f"peers/{here.name}/allow", allowed)[1]["token"]
    added = {"name": there.name, "addresses": [host_address(there.only)], "token": token, "change": True}
    assert source.request("POST", "peers", added)[0] < 300
    listed = json.dumps(source.get("peers"))
    assert host_address(there.only) in listed and token.split(".")[1] not in listed
    _, checked = source.request("POST", "domains/web1/migrate?dry_run=true", {"options": {"cluster": there.name}})
    assert checked["destination"] == f"{there.name}/{there.only}" and not checked["failed"], checked


def test_cancelled_cross_cluster_migration_cleans_up(sites):
    here, there = sites
    boots = here.stamp().boots
    there.filter(NARROW)
    task = here.begin(there)
    wait_until("the destination has a copy", there.qemus, 60)
    with here.start_ctl("task", "watch", task) as watcher:
        progress = watcher.stderr.readline()
        here.ctl("task", "cancel", task)
        watcher.communicate()
    assert progress.startswith("stage ")
    assert here.events("migration-cancelled")
    there.filter("")
    assert settled(here, there) == (here, there) and here.stamp().boots == boots


def fall_into_doubt(here, there):
    """The source releases the domain, and the destination does not hear of it."""
    there.filter(DEAF_AFTER_THE_OFFER)
    task = here.begin(there)
    wait_until("it is in doubt", lambda: Reason.IN_DOUBT in reason_codes(here.running_tasks()[0]), 60)
    for command in (["task", "cancel", task], ["destroy", "web1"], ["peer", "delete", there.name]):
        assert_refused(here.ctl(*command, check=False), Status.CONSTRAINT, "web1", "peer resolve")
    assert_refused(there.ctl("start", "web1", check=False), Status.RETRY, "still arriving")
    assert here.stamp() == there.stamp()
    assert not there.qemus("--euid", "0"), "root reads what another cluster sends"
    return here.stamp()


def test_source_does_not_restart_domain_that_peer_cluster_may_own(sites):
    here, there = sites
    paused = fall_into_doubt(here, there)
    # The destination commits, and the source does not hear of that.
    there.lab.service(there.only, "stop", "gantry-agent")
    there.filter("")
    wait_until("the destination has the release", lambda: there.running_tasks()[0]["remote"].get("released"), 60)
    there.filter(DEAF)
    there.lab.service(there.only, "start", "gantry-agent")
    assert there.wait_stamps(paused.counter).boots == paused.boots

    here.reboot()
    here.wait_state("web1", "stopped")
    assert_refused(here.ctl("start", "web1", check=False), Status.CONSTRAINT, "web1", "peer resolve")
    assert here.qemus() == 0 and here.stamp() == paused
    there.filter("")
    assert settled(here, there) == (there, here) and there.stamp().boots == paused.boots


def test_guest_resumes_at_source_if_destination_dies_during_handover(sites):
    here, there = sites
    paused = fall_into_doubt(here, there)
    there.reboot()
    assert settled(here, there) == (here, there) and here.stamp().boots == paused.boots


def test_administrator_resolves_migration_to_unreachable_peer_cluster(sites):
    here, there = sites
    paused = fall_into_doubt(here, there)
    there.lab.kill(there.only)
    here.ctl("peer", "resolve", "web1", "--here")
    assert here.wait_stamps(paused.counter).boots == paused.boots
    there.switch_on()
    assert settled(here, there) == (here, there)


POINTS = [
    "source.pre-migration",
    "destination.reservation",
    "source.disks",
    "source.pre-copy",
    "source.stop-and-copy",
    "destination.verification",
    "destination.commitment",
    "source.commitment",
]


@pytest.mark.parametrize("fault", ["source dies", "destination dies", "line is cut"])
@pytest.mark.parametrize("point", POINTS)
def test_cross_cluster_migration_faults_never_duplicate_domain(sites, point, fault):
    here, there = sites
    held = here if point.startswith("source") else there
    held.lab.exec(held.only, ["rm", "-f", CONTINUE])
    held.put_file(held.only, FAULT, f"migrate.{point}=pause\n")
    here.begin(there)
    armed = ["test", "-e", FAULT]
    wait_until("the stage is reached", lambda: held.lab.exec(held.only, armed, check=False).returncode, 60)
    before = here.stamp()
    dead = {"source dies": here, "destination dies": there}.get(fault)
    if dead:
        dead.lab.kill(dead.only)
    else:
        there.lab.cut(there.only)
    if dead is not held:
        held.put_file(held.only, CONTINUE, "")
    if dead:
        dead.switch_on()
    else:
        wait_until(
            "the source notices", lambda: all(Reason.IN_DOUBT in reason_codes(t) for t in here.running_tasks()), 120
        )
        there.lab.heal()
    winner, _ = settled(here, there)
    after = winner.wait_stamps(before.counter)
    # Only a guest whose own host has died boots again. A destination that dies before the source connects, and is back
    # in time, receives the running guest.
    arrived_later = dead is there and point == "source.pre-migration"
    assert after.boots == before.boots + (winner is dead and not arrived_later), (before, after, winner.name)


def test_peer_stays_trusted_after_both_clusters_rotate_their_ca(sites):
    source, destination = sites
    for site in sites:
        site.ctl("cert", "rotate-ca")
    source.send(destination)
    assert settled(source, destination)[0] is destination
