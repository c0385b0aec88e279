"""An asynchronous replica when disks are replaced or lost and clocks are wrong; the conditions that report it."""

import contextlib
import itertools
import json
import os
import time

import pytest

from lab.support import notify_servers
from lab.support.failover import disklog, qemus
from lab.support.labs import make_lab
from labkit.cluster import POOL, Cluster, wait_until
from labkit.codes import Status
from labkit.layout import HUB_ADDRESS

DIRECTORY = "/var/lib/gantry/own"
FAULT = "/run/gantry/fault"
MIB = 1 << 20
HOME, WITNESS, THERE = "hostA", "hostB", "hostC"  # WITNESS never fails
numbers = itertools.count(1)


class Site(Cluster):
    def any_host(self):
        return WITNESS if getattr(self, "complete", False) else super().any_host()

    def image(self, host, name):
        return self.lab.host_path(host, f"{DIRECTORY}/{name}.raw")

    def add_volume(self, name):
        self.ctl("vol", "create", f"{POOL}/{name}", "4M", "--format", "raw", host=HOME)
        self.image(HOME, name).write_bytes(os.urandom(4 * MIB))

    def add_domain(self, rpo="10m", disks=1):
        """Its guest leaves the disks alone. The first volume has the domain's name."""
        name = f"db{next(numbers)}"
        volumes = list(zip([name, f"{name}-data"][:disks], ["xvda", "xvdb"]))
        for volume, _ in volumes:
            self.add_volume(volume)
        more = [f"disk = {[f'{POOL}/{volume},raw,{vdev},rw' for volume, vdev in volumes]}"]
        self.add_guest(name, memory=32, mb=1, rate=0, disk=False, bare=True, more=more, wait=False)
        self.replicate(name, rpo)
        return name

    def replicate(self, name, rpo="10m"):
        self.ctl("replication", "set", name, "--to", THERE, "--every", "5s", "--rpo", rpo)
        self.next_round(name)

    def replica(self, name):
        return self.json("replication", "list", name)[0]

    def next_round(self, name):
        before = self.replica(name)["time_ms"]
        return wait_until("a round", lambda: (now := self.replica(name))["time_ms"] not in (0, before) and now, 90)

    def wait_equal(self, name):
        def equal():
            with contextlib.suppress(FileNotFoundError):  # while it is rebuilt
                return self.image(HOME, name).read_bytes() == self.image(THERE, name).read_bytes()

        wait_until(f"both hosts have the same {name}", equal, 90)

    def conditions(self, name):
        return {c["type"]: c["message"] for c in json.loads(self.ctl("show", name, "-o", "json").stdout)["conditions"]}

    def is_reported(self, name, condition):
        """Returns whether the domain's JSON, `cluster verify` and the metrics have the condition."""
        found = self.ctl("cluster", "verify", "-o", "json", check=False).stdout
        return [
            condition in self.conditions(name),
            f'"{condition}"' in found and f"domain {name}" in found,
            f'gantry_condition{{type="{condition}",object="{name}"}} 1' in self.ctl("metrics").stdout,
        ]

    def wait_reported(self, name, condition, text):
        wait_until(f"{condition} is reported", lambda: all(self.is_reported(name, condition)), 90)
        assert text in self.conditions(name)[condition]

    def wait_resolved(self, name, condition):
        wait_until(f"{condition} is resolved", lambda: not any(self.is_reported(name, condition)), 90)

    def wait_reason(self, name, text):
        wait_until(f"{name} waits: {text}", lambda: text in self.domain(name).get("reason", ""), 90)
        assert self.domain(name)["state"] == "waiting" and not qemus(self, name)

    def refusal(self, *arguments, status=Status.NEEDS_FORCE):
        result = self.ctl(*arguments, check=False)
        assert result.returncode == status, result
        return result.stderr


@pytest.fixture(scope="module")
def cluster():
    with make_lab("async-faults") as lab:
        site = Site(lab)
        for host in lab.hosts:
            lab.clock(host, 0)
            lab.exec(host, ["mkdir", "-p", DIRECTORY])
        site.create_all(pool=False)
        site.complete = True
        site.ctl("pool", "create", POOL, f"dir:{DIRECTORY}")
        yield site


@pytest.fixture
def site(cluster):
    yield cluster
    cluster.switch_on()
    for domain in cluster.json("list"):
        cluster.ctl("destroy", domain["name"])
        cluster.ctl("undefine", domain["name"], "--yes")


@pytest.fixture(scope="module")
def wait_mail(cluster):
    directory = cluster.lab.state / "notify"
    with notify_servers.running(cluster.lab, directory):
        cluster.ctl("cluster", "set", "notify-after=1s")
        cluster.ctl("notify", "create", "ops", "mail:ops@example.org", "--server", f"smtp://{HUB_ADDRESS}", "--no-tls")
        yield lambda *texts: wait_until(
            f"a mail with {texts}",
            lambda: any(all(w in mail.get_content() for w in texts) for mail in notify_servers.mails(directory)),
            120,
        )


def test_wrong_clock_does_not_void_rpo(site):
    """First in this file: a host that has booted no longer has a clock that can be moved."""
    db = site.add_domain(rpo="10s")
    site.lab.clock(HOME, 3600)
    wait_until("a round has that date", lambda: site.replica(db)["time_ms"] > (time.time() + 3000) * 1000, 60)
    site.lab.service(THERE, "stop", "gantry-agent")
    last_round = time.monotonic()
    site.lab.clock(HOME, 0)
    assert not site.replica(db)["failover"] and site.replica(db)["age_ms"] is None
    assert "dated in the future" in site.ctl("replication", "list").stdout
    site.wait_reported(db, "async-replica-old", "")
    time.sleep(max(0, last_round + 12 - time.monotonic()))
    real_loss_ms = (time.monotonic() - last_round) * 1000
    site.lab.kill(HOME)
    site.was_fenced(HOME)
    site.lab.service(THERE, "start", "gantry-agent")
    site.wait_reason(db, "more than --rpo 10s")
    assert real_loss_ms <= site.replica(db)["age_ms"] < 600000


def test_replaced_replica_is_not_used_and_is_rebuilt(site, wait_mail):
    db = site.add_domain()
    site.lab.service(THERE, "stop", "gantry-agent")
    site.image(THERE, db).write_bytes(bytes(4 * MIB))
    site.lab.kill(HOME)
    site.was_fenced(HOME)
    site.lab.service(THERE, "start", "gantry-agent")
    site.wait_reported(db, "async-replica-missing", "was replaced or rolled back")
    site.wait_reason(db, "is lost")
    assert "is lost" in site.refusal("replication", "promote", db, "--yes", status=Status.CONSTRAINT)
    wait_mail(f"domain {db}", "was replaced")
    site.switch_on(HOME)
    site.wait_state(db, "running")
    site.wait_resolved(db, "async-replica-missing")
    site.wait_equal(db)


@pytest.mark.parametrize("fault", ["rolled back", "deleted"])
def test_replica_is_rebuilt_while_domain_runs(site, fault):
    db = site.add_domain()
    earlier = site.image(THERE, db).read_bytes()
    site.ctl("destroy", db)
    with open(site.image(HOME, db), "r+b") as disk:
        disk.seek(3 * MIB)
        disk.write(b"newer")
    site.ctl("start", db)
    site.wait_equal(db)
    site.next_round(db)
    if fault == "deleted":
        site.image(THERE, db).unlink()
    else:
        site.image(THERE, db).write_bytes(earlier)
    site.wait_equal(db)
    site.wait_resolved(db, "async-replica-missing")
    assert any(db in event["text"] for event in site.events("async-replica-missing"))


def test_last_replica_is_protected_and_promoted_while_source_host_is_online(site):
    db = site.add_domain()
    data = site.image(HOME, db).read_bytes()
    site.ctl("destroy", db)
    site.image(HOME, db).unlink()
    assert site.ctl("start", db, check=False).returncode
    site.ctl("destroy", db)
    site.put_file(WITNESS, "/run/cluster.yaml", f"domains:\n  {db}:\n    replication: {{}}\n")
    applied = site.ctl("cluster", "apply", "/run/cluster.yaml", check=False)
    assert applied.returncode == Status.NEEDS_FORCE and "may be all that is left" in applied.stdout
    for command in (["undefine", db], ["replication", "delete", db], ["replication", "set", db, "--to", WITNESS]):
        assert f"the replica on {THERE} may be all that is left" in site.refusal(*command)
    wait_until("the loss is measured", lambda: "would lose the last" in site.refusal("replication", "promote", db), 20)
    site.ctl("replication", "promote", db, "--yes")
    site.ctl("start", db)
    assert site.domain(db)["host"] == THERE and site.image(THERE, db).read_bytes() == data
    site.wait_equal(db)


def test_promotion_is_undone_before_domain_has_run(site):
    db = site.add_domain()
    site.ctl("destroy", db)
    data = os.urandom(4 * MIB)
    site.image(HOME, db).write_bytes(data)
    site.ctl("replication", "promote", db, "--yes")
    assert "former disks" in site.refusal("replication", "delete", db)
    site.ctl("replication", "promote", db, "--undo", "--yes")
    site.ctl("start", db)
    site.wait_equal(db)
    assert site.domain(db)["host"] == HOME and site.image(HOME, db).read_bytes() == data


def test_promoted_replica_is_cloned_only_when_it_is_complete(site):
    db = site.add_domain()
    site.ctl("destroy", db)
    site.lab.service(THERE, "stop", "gantry-agent")  # or it would report the damage before the promotion
    data = site.image(THERE, db).read_bytes()
    site.image(THERE, db).write_bytes(os.urandom(len(data)))
    site.ctl("replication", "promote", db, "--yes")
    site.lab.service(THERE, "start", "gantry-agent")
    wait_until("its agent is back", lambda: site.json("host", "show", THERE)["agent_connected"], 30)
    failed = site.ctl("clone", db, f"{db}-copy", check=False)
    assert failed.returncode == Status.FAILED and "is a promoted replica that is not complete" in failed.stderr
    site.image(THERE, db).write_bytes(data)
    wait_until("it is cloned", lambda: site.ctl("clone", db, f"{db}-copy", check=False).returncode == 0, 60)
    assert site.image(THERE, f"{db}-copy").read_bytes() == data


def test_replica_of_forgotten_volume_can_be_adopted(site):
    db = site.add_domain(disks=2)
    name, volume = f"{db}-data", f"{POOL}/{db}-data"
    data = site.image(HOME, name).read_bytes()
    site.ctl("destroy", db)
    site.image(HOME, name).unlink()
    site.ctl("vol", "detach", volume)
    assert "may be all that is left" in site.refusal("vol", "delete", volume, "--yes")
    site.ctl("start", db)
    site.next_round(db)
    site.ctl("vol", "forget", volume, "--yes")
    site.ctl("vol", "adopt", volume, host=THERE)
    assert site.image(THERE, name).read_bytes() == data
    site.ctl("vol", "delete", volume, "--yes")


def test_resize_and_attach_keep_complete_replica(site):
    db = site.add_domain()
    data = site.image(HOME, db).read_bytes()
    site.ctl("destroy", db)
    site.ctl("vol", "resize", f"{POOL}/{db}", "8M")
    site.add_volume(f"{db}-new")
    site.ctl("vol", "attach", f"{POOL}/{db}-new", db, "--as", "xvdb")
    site.wait_reported(db, "async-replica-old", "lacks the disk xvdb")
    site.lab.kill(HOME)
    assert "the replica lacks the disk xvdb" in site.refusal("replication", "promote", db)
    site.ctl("replication", "promote", db, "--yes")
    site.ctl("vol", "detach", f"{POOL}/{db}-new")
    site.ctl("start", db)
    assert site.image(THERE, db).read_bytes() == data + bytes(4 * MIB)


def test_attached_disk_is_replicated_with_its_data(site):
    db = site.add_domain()
    site.ctl("destroy", db)
    site.add_volume(f"{db}-new")
    site.ctl("vol", "attach", f"{POOL}/{db}-new", db, "--as", "xvdb")
    site.ctl("start", db)
    site.wait_equal(f"{db}-new")
    site.next_round(db)
    assert site.replica(db)["failover"]


def test_shutdown_makes_final_round(site):
    site.add_guest("linux", at=HOME, memory=128, mb=8, rate=1, volume_mib=16, extra="gw.disk_ms=20")
    site.replicate("linux")
    site.ctl("replication", "set", "linux", "--every", "9m")
    records = disklog.check_volume(site.image(THERE, "linux"))["records"]
    wait_until("it writes on", lambda: disklog.check_volume(site.image(HOME, "linux"))["records"] > records + 400, 90)
    # Work on the volume must not collide with that round.
    site.put_file(HOME, FAULT, "round.disk-sent=pause")
    site.ctl("shutdown", "--wait", "linux")
    wait_until("the round has begun", lambda: site.lab.exec(HOME, ["ls", FAULT], check=False).returncode, 60)
    site.ctl("vol", "resize", f"{POOL}/linux", "20M")
    wait_until("nothing is missing", lambda: site.replica("linux")["age_ms"] == 0, 60)
    site.wait_equal("linux")
    assert "would lose nothing" in site.refusal("replication", "promote", "linux")


@pytest.mark.parametrize("hot", [False, True])
def test_replica_lacks_what_another_domain_writes_to_its_volume(site, hot):
    db, rescue = site.add_domain(), site.add_domain()
    site.ctl("replication", "delete", rescue)
    site.ctl("shutdown", "--wait", db)
    wait_until("nothing is missing", lambda: site.replica(db)["age_ms"] == 0, 60)
    site.ctl("vol", "detach", f"{POOL}/{db}")
    if not hot:
        site.ctl("destroy", rescue)
    site.ctl("vol", "attach", f"{POOL}/{db}", rescue, "--as", "xvdb")
    if not hot:
        site.ctl("start", rescue)
    site.ctl("destroy", rescue)
    site.ctl("vol", "detach", f"{POOL}/{db}")
    site.ctl("vol", "attach", f"{POOL}/{db}", db, "--as", "xvda")
    assert "would lose nothing" not in site.refusal("replication", "promote", db)


def test_old_replica_is_reported_until_it_is_deleted(site, wait_mail):
    db = site.add_domain(rpo="8s")
    site.lab.kill(THERE)
    site.wait_reported(db, "async-replica-old", f"replica on {THERE}")
    wait_mail(f"domain {db}", f"its replica on {THERE}")
    site.ctl("replication", "delete", db)
    site.wait_resolved(db, "async-replica-old")
    wait_mail("Problems that are gone", f"domain {db}: its replica")


def test_old_backup_is_reported_until_plan_is_deleted(site, wait_mail):
    db = site.add_domain()
    site.ctl("replication", "delete", db)
    site.lab.exec(WITNESS, ["mkdir", "-p", "/var/lib/gantry/repo"])
    site.ctl("repo", "create", "nas", "dir:/var/lib/gantry/repo", "--key-file", "/run/nas.key")
    # The plan's hour is far from now, so it never runs.
    at = time.strftime("%H:%M", time.localtime(time.time() + 6 * 3600))
    site.ctl("backup-plan", "set", "nightly", "--for", db, "--at", at)
    for host in site.lab.hosts:
        site.lab.clock(host, 0)
        site.lab.service(host, "restart", "clusterd")
        site.wait_synced()
    for host in site.lab.hosts:
        site.lab.clock(host, 3 * 86400)
    site.wait_reported(db, "backup-old", "plan nightly has made no backup since")
    wait_mail(f"domain {db}", "plan nightly")
    site.ctl("backup-plan", "delete", "nightly")
    site.wait_resolved(db, "backup-old")


def test_qemu_nbd_ends_with_a_receiver_that_is_killed_before_the_handshake(site):
    """It would wait for a client for ever, and keep the replica locked."""
    name, stand_in = site.add_domain(), "/var/lib/gantry/silent-server"
    site.put_file(THERE, stand_in, "#!/bin/sh\nexec sleep 987\n")
    site.lab.exec(THERE, ["sh", "-c", f"chmod 755 {stand_in} && mount --bind {stand_in} /usr/bin/qemu-nbd"])

    def servers():
        return site.lab.exec(THERE, ["pgrep", "-xf", "sleep 987"], check=False).stdout.split()

    try:
        (server,) = wait_until("the receiver waits for the handshake", servers, 30)
    finally:
        site.lab.exec(THERE, ["umount", "--lazy", "/usr/bin/qemu-nbd"])
    site.lab.service(THERE, "restart", "gantry-agent")
    wait_until("the server has ended", lambda: server not in servers(), 20)
    site.next_round(name)
