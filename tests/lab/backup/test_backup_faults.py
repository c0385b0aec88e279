"""Backups in the situations for which people have them: full, read-only, damaged and shared repositories, and wrong
clocks. Clusters of one host each. The guests leave their disks alone, so the tests write and compare the images."""

import itertools
import os
import time

import pytest

from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import Status, assert_refused, finding_kinds
from labkit.layout import host_address

DAY = 86400
MIB = 1 << 20
IMAGES = "/var/lib/gantry/images"
KEY = "/run/backup.key"
numbers = itertools.count(1)


class Site(Cluster):
    def __init__(self, lab, name, host, cluster_backup=None):
        super().__init__(lab, name=name, hosts=[host])
        lab.clock(host, 0)
        if cluster_backup:
            own = ["--host-name", host, "--address", host_address(host), "--uplink", "eth1", "--accel", lab.accel]
            self.sh(f"mkdir -p {IMAGES}")
            self.ctl("cluster", "restore", cluster_backup, self.passphrase(host), *own)
            return
        self.create_all(pool=False, fence=False)
        self.sh(f"mkdir -p {IMAGES}; umask 077; echo {'5a' * 32} > {KEY}")
        self.ctl("pool", "create", "vms", f"dir:{IMAGES}")

    def sh(self, line):
        return self.lab.exec(self.hosts[0], ["sh", "-c", line]).stdout

    def set_day(self, day):
        self.lab.clock(self.hosts[0], day * DAY)

    def add_repository(self, url):
        self.ctl("repo", "create", "nas", url, "--key-file", KEY)

    def add_plan(self, domain, keep):
        """It runs at each set_day()."""
        at = time.strftime("%H:%M", time.localtime(time.time() - 2 * 3600))
        self.ctl("backup-plan", "set", "nightly", "--for", domain, "--at", at, "--keep", keep)

    def add_domain(self, *modes):
        name, disks = f"db{next(numbers)}", []
        for letter, mode in zip("ab", modes or ["rw"]):
            self.ctl("vol", "create", f"vms/{name}-xvd{letter}", "3M", "--format", "raw")
            self.write(name, f"xvd{letter}")
            disks.append(f"vms/{name}-xvd{letter},raw,xvd{letter},{mode}")
        options = {"memory": 32, "mb": 1, "rate": 0, "disk": False, "bare": True, "more": [f"disk = {disks}"]}
        self.put_file(self.hosts[0], "/run/db.cfg", self.guest_config(name, "10.80.0.51", **options))
        self.ctl("create", "/run/db.cfg", "--no-start")
        return name

    def image(self, domain, vdev="xvda"):
        return self.lab.host_path(self.hosts[0], f"{IMAGES}/{domain}-{vdev}.raw")

    def write(self, domain, vdev="xvda"):
        self.image(domain, vdev).write_bytes(os.urandom(3 * MIB))

    def assert_last_backup_equals_disks(self, domain, *options):
        name = f"restored{next(numbers)}"
        self.ctl("restore", "--backup", f"{domain}@last", "--as", name, *options)
        for old, new in zip(*(self.domain(d)["spec"]["disks"] for d in (domain, name)), strict=True):
            assert new["volume"] != old["volume"] and new.get("readonly") == old.get("readonly")
            self.sh(f"cd {IMAGES}; qemu-img compare -U {old['volume']}.raw {new['volume']}.{new['format']}")

    def record(self, domain):
        """What the cluster knows of the domain's backups, once it has counted them."""
        return next((r for r in self.domain(domain).get("backups", []) if r.get("counted")), {})

    def run_plan(self, domain, day):
        before = self.record(domain).get("good_ms", 0)
        self.set_day(day)
        wait_until(f"the backup of day {day}", lambda: self.record(domain).get("good_ms") not in (None, 0, before), 40)

    def findings(self):
        return finding_kinds(self.ctl("cluster", "verify", "-o", "json", check=False))

    def reset(self):
        self.ctl("backup-plan", "delete", "nightly", check=False)
        for domain in self.json("list"):
            self.ctl("destroy", domain["name"])
            self.ctl("undefine", domain["name"])
        self.ctl("repo", "delete", "nas", check=False)
        self.set_day(0)


@pytest.fixture(scope="module")
def production():
    with make_lab("backup-faults", hosts=3) as lab:
        yield Site(lab, "production", "hostA")


@pytest.fixture
def site(production):
    yield production
    production.reset()


@pytest.fixture
def nas(site):
    """A repository on a file system of 10 MiB."""
    path = f"/run/nas{next(numbers)}"
    site.sh(f"mkdir {path} && mount -t tmpfs -o size=10m nas {path}")
    site.add_repository(f"dir:{path}")
    return path


def data_chunks(site, nas):
    return site.sh(f"find {nas}/chunks -type f -size +100k").split()


def test_domain_with_read_only_disk_is_restored(site, nas):
    db = site.add_domain("rw", "ro")
    site.ctl("backup", "create", db)
    site.assert_last_backup_equals_disks(db)
    site.assert_last_backup_equals_disks(db, "--live")


def test_read_only_repository_is_added_verified_and_restored_from(site, nas):
    db = site.add_domain()
    site.ctl("backup", "create", db)
    site.ctl("repo", "delete", "nas")
    site.sh(f"mount -o remount,ro {nas}")
    site.add_repository(f"dir:{nas}")
    site.ctl("backup", "verify")
    site.assert_last_backup_equals_disks(db)
    site.assert_last_backup_equals_disks(db, "--live")


def test_full_repository_is_reported_restored_from_and_freed(site, nas):
    db = site.add_domain()
    for _ in range(3):
        site.write(db)
        site.ctl("backup", "create", db)
    site.sh(f"! cat /dev/zero >> {nas}/of-others")
    site.assert_last_backup_equals_disks(db)
    wait_until("it is reported", lambda: "repository-nearly-full" in site.findings(), 30)
    site.ctl("backup", "delete", f"{db}@last", "--yes")
    site.sh(f"! cat /dev/zero >> {nas}/of-others")
    site.ctl("repo", "gc", "nas")
    assert len(data_chunks(site, nas)) == 6
    wait_until("the condition ends", lambda: "repository-nearly-full" not in site.findings(), 30)


def test_new_backup_does_not_reuse_truncated_chunk(site, nas):
    db = site.add_domain()
    site.ctl("backup", "create", db)
    site.sh(f"truncate -s 512K {data_chunks(site, nas)[0]}")
    site.ctl("backup", "create", db)
    site.assert_last_backup_equals_disks(db)


def test_new_backup_replaces_chunk_that_a_restore_found_corrupt(site, nas):
    db = site.add_domain()
    site.ctl("backup", "create", db)
    site.sh(f"dd if=/dev/zero of={data_chunks(site, nas)[0]} count=1 conv=notrunc")
    assert "damaged" in site.ctl("restore", "--backup", f"{db}@last", "--as", "broken", check=False).stderr
    site.ctl("backup", "create", db)
    site.assert_last_backup_equals_disks(db)


@pytest.mark.parametrize("damage, day", [("rm", 2), ("shred -x", 31)], ids=["gc", "verification"])
def test_damage_found_by_scheduled_job_is_condition_until_repaired(site, nas, damage, day):
    db = site.add_domain()
    site.ctl("backup", "create", db)
    site.sh(f"{damage} {data_chunks(site, nas)[0]}")
    site.set_day(day)
    wait_until("it is reported", lambda: "repository-damaged" in site.findings(), 40)
    assert "damaged" in site.json("backup", "list", db)[0]["damage"]
    assert 'gantry_condition{type="repository-damaged",object="nas"} 1' in site.ctl("metrics").stdout
    wait_until("it is no good backup any more", lambda: site.record(db).get("good_ms") == 0, 30)
    site.ctl("backup", "create", db)
    site.ctl("backup", "verify")
    wait_until("the condition ends", lambda: "repository-damaged" not in site.findings(), 30)


@pytest.mark.parametrize("command", ["restore --backup {}@last", "repo gc nas"])
def test_damage_met_by_a_users_command_becomes_a_condition(site, nas, command):
    db = site.add_domain()
    site.ctl("backup", "create", db)
    site.sh(f"rm {data_chunks(site, nas)[0]}")
    assert site.ctl(*command.format(db).split(), check=False).returncode
    wait_until("it is reported", lambda: "repository-damaged" in site.findings(), 40)


def test_restore_leaves_unknown_file_with_the_name_of_its_volume_alone(site, nas):
    db = site.add_domain()
    site.ctl("backup", "create", db)
    leftover = site.image(db, "xvda-2")
    leftover.write_text("of a lost cluster")
    site.ctl("restore", "--backup", f"{db}@last")
    assert leftover.read_text() == "of a lost cluster"
    (restored,) = leftover.parent.glob(f"{leftover.stem}-task*.raw")
    assert restored.read_bytes() == site.image(db).read_bytes()


def test_stopped_domain_is_backed_up_again_after_its_backup_is_deleted(site, nas):
    db = site.add_domain()
    site.add_plan(db, "daily=14")
    site.run_plan(db, 1)
    site.ctl("backup", "delete", f"{db}@last", "--yes", "--force")
    site.run_plan(db, 2)


def test_stopped_domain_is_backed_up_again_after_its_backup_is_damaged(site, nas):
    db = site.add_domain()
    site.add_plan(db, "daily=14")
    site.run_plan(db, 1)
    site.sh(f"shred -x {data_chunks(site, nas)[0]}")
    assert site.ctl("backup", "verify", check=False).returncode
    wait_until("it is no good backup any more", lambda: site.record(db).get("good_ms") == 0, 30)
    site.run_plan(db, 2)
    site.assert_last_backup_equals_disks(db)


def test_plan_backs_up_template(site, nas):
    db = site.add_domain()
    site.ctl("template", "create", "debian", "--from", db)
    site.add_plan("@none=1", "daily=14")
    assert "not-backed-up" in site.findings()
    site.add_plan("@all", "daily=14")
    site.set_day(1)
    wait_until("it has a backup", lambda: site.ctl("backup", "list", "debian", check=False).returncode == 0, 40)
    wait_until("its task has ended", lambda: not site.json("task", "list", "--running"), 30)
    site.ctl("template", "delete", "debian")
    site.ctl("restore", "--backup", "debian@last")
    assert site.image("debian").read_bytes() == site.image(db).read_bytes()
    site.ctl("template", "create", "debian", "--from", "debian")
    site.ctl("template", "delete", "debian")


def test_backup_dated_in_future_is_reported_and_superseded(site, nas):
    db = site.add_domain()
    site.ctl("start", db)
    site.add_plan(db, "last=2")
    site.run_plan(db, 20)
    site.ctl("cluster", "set", "backup-start-within=1m")
    site.set_day(1)
    wait_until("it is reported", lambda: "backup-in-future" in site.findings(), 30)
    site.ctl("cluster", "set", "backup-start-within=8h")
    wait_until("the plan has run", lambda: site.record(db).get("kept") == 2, 40)
    assert "backup-in-future" not in site.findings()

    def days(what):
        return [round((b["time_ms"] / 1000 - time.time()) / DAY) for b in site.json("backup", "list", what)]

    assert days(f"{db}@last") == [1]
    site.run_plan(db, 2)
    assert days(db) == [2, 1]


def test_last_is_refused_if_newest_manifest_is_unreadable(site, nas):
    db = site.add_domain()
    for _ in range(2):
        site.ctl("backup", "create", db)
    site.ctl("undefine", db)
    site.sh(f"shred -x $(ls {nas}/backups/*/* | tail -1)")
    assert "cannot be read" in site.ctl("restore", "--backup", f"{db}@last", "--as", "x", check=False).stderr


def test_user_with_rights_on_one_domain_finds_its_last_backup(site, nas):
    db = site.add_domain()
    site.ctl("backup", "create", db)
    site.ctl("user", "create", "tenant", "--no-password")
    site.ctl("grant", "tenant", "admin", "--domain", db)
    token = site.ctl("token", "create", "t", "--user", "tenant").stdout.strip()
    listed = site.sh(f"GANTRY_TOKEN={token} clusterctl backup list {db}@last --repo nas")
    assert f"{db}@" in listed and "(other)" not in listed


def test_plan_runs_in_time_zone_of_cluster(site, nas):
    db = site.add_domain()
    assert "no time zone" in site.ctl("cluster", "set", "time-zone=Europe/Atlantis", check=False).stderr
    site.ctl("cluster", "set", "time-zone=Asia/Kathmandu")
    due = int(time.time()) // 60 * 60 - 600
    at = time.strftime("%H:%M", time.gmtime(due + 345 * 60))
    site.ctl("backup-plan", "set", "nightly", "--for", db, "--at", at)
    site.run_plan(db, 1)
    site.ctl("cluster", "set", "time-zone=")
    assert site.record(db)["planned_ms"] == (due + DAY) * 1000


def test_other_cluster_neither_prunes_nor_supersedes_backups(site):
    drill = Site(site.lab, "drill", "hostB")
    site.lab.store_path("shared").mkdir()
    for cluster in site, drill:
        cluster.add_repository(f"nfs://{STORE}/pool/shared")
    db = site.add_domain()
    site.add_plan(db, "daily=14")
    site.run_plan(db, 1)
    drill.ctl("restore", "--backup", f"{db}@last")
    drill.write(db)
    drill.add_plan(db, "last=1")
    drill.run_plan(db, 2)
    assert [b["cluster_name"] for b in site.json("backup", "list", db)] == ["production", "drill"]
    site.assert_last_backup_equals_disks(db)
    assert_refused(site.ctl("backup", "delete", f"{db}@last", "-y", check=False), Status.NEEDS_FORCE, db, "--force")
    site.ctl("backup", "delete", f"{db}@last", "--yes", "--force")
    assert "only other clusters" in site.ctl("restore", "--backup", f"{db}@last", "--as", "x", check=False).stderr


def test_drill_with_cluster_restore_reads_but_never_prunes_original_backups(site):
    site.lab.store_path("drilled").mkdir()
    site.add_repository(f"nfs://{STORE}/pool/drilled")
    db, file = site.add_domain(), "/var/lib/gantry/cluster.backup"
    site.add_plan(db, "last=1")
    site.run_plan(db, 1)
    original = site.json("backup", "list", db)
    site.ctl("cluster", "backup", file, site.passphrase("hostA"))
    site.lab.host_path("hostC", file).write_bytes(site.lab.host_path("hostA", file).read_bytes())
    drill = Site(site.lab, "production", "hostC", cluster_backup=file)
    drill.ctl("host", "delete", "hostA", "--yes")
    drill.ctl("restore", "--backup", f"{db}@last")
    drill.sh(f"head -c 3M /dev/urandom > {IMAGES}/{drill.domain(db)['spec']['disks'][0]['volume']}.raw")
    drill.ctl("start", db)
    drill.run_plan(db, 2)
    drill.assert_last_backup_equals_disks(db)
    listed = site.json("backup", "list", db)
    assert [b["foreign"] for b in listed] == [False, True] and listed[0]["time_ms"] == original[0]["time_ms"]
    assert [b["foreign"] for b in drill.json("backup", "list", db)] == [False, False]
    site.assert_last_backup_equals_disks(db)


def test_undefined_domain_gets_rules_back_by_restore_and_namesake_does_not(site, nas):
    db, web = site.add_domain(), site.add_domain()
    site.ctl("fw", "add", "db", "in", "tcp/5432", "from", web)
    site.ctl("fw", "use", "db", "--for", db)
    site.ctl("rule", "create", "pair", "together", db, web)
    site.ctl("backup", "create", db)

    def configuration():
        """Each change raises the revision, even one that undoes another."""
        lines = site.ctl("cluster", "export").stdout.splitlines()
        return sorted(line for line in lines if not line.startswith("revision: "))

    before = configuration()

    def is_open():
        return site.ctl("fw", "test", "192.0.2.5", f"{db}:22", check=False).returncode == 0

    assert not is_open()
    site.ctl("undefine", db)
    site.put_file("hostA", "/run/cluster.yaml", site.ctl("cluster", "export").stdout)
    site.ctl("cluster", "apply", "/run/cluster.yaml")
    site.ctl("create", "/run/db.cfg", f"name='{db}'", "disk=[]", "vif=['']", "--no-start")
    assert is_open()
    site.ctl("undefine", db)
    site.ctl("restore", "--backup", f"{db}@last")
    assert not is_open() and site.json("rule", "list")[0]["who"] == [db, web]
    assert configuration() == before
    site.ctl("fw", "delete", "db", "--force")
    site.ctl("rule", "delete", "pair")


def test_backups_of_deleted_domain_are_found_while_namesake_exists(site, nas):
    db = site.add_domain()
    uuid = site.domain(db)["spec"]["uuid"]
    site.ctl("backup", "create", db)
    backup = site.ctl("backup", "list", db).stdout.split("\n")[1].split()[0]
    site.ctl("undefine", db)
    site.ctl("rename", site.add_domain(), db)
    assert_refused(site.ctl("backup", "list", db, check=False), Status.NO_SUCH, f"backup list {uuid}")
    for vague in f"{db}@last", backup[:-1]:
        assert_refused(site.ctl("backup", "delete", vague, "--yes", check=False), Status.NO_SUCH, "no backup")
    site.ctl("backup", "create", db)
    assert f"backup list {uuid}" in site.ctl("backup", "list", db).stderr
    site.ctl("backup", "delete", f"{db}@last", "--yes", "--force")  # it may be of the same second
    assert site.ctl("restore", "--backup", backup, check=False).returncode != 0
    for number, name in enumerate([backup, f"{uuid}@last"]):
        site.ctl("restore", "--backup", name, "--as", f"former{number}")
        assert site.image(f"former{number}").read_bytes() == site.image(db).read_bytes()


def test_tenant_cannot_reach_backups_of_deleted_domain_by_its_uuid(site, nas):
    victim = site.add_domain()
    uuid = site.domain(victim)["spec"]["uuid"]
    site.ctl("backup", "create", victim)
    site.ctl("undefine", victim)
    site.ctl("user", "create", "neighbour", "--no-password")
    site.ctl("grant", "neighbour", "admin", "--pool", "vms")
    token = site.ctl("token", "create", "n", "--user", "neighbour").stdout.strip()
    site.ctl("vol", "create", "vms/own", "1M", "--format", "raw")
    config = f"name = 'own'\ntype = 'hvm'\nmemory = 32\nuuid = '{uuid}'\ndisk = ['vms/own,raw,xvda,rw']\n"
    site.put_file("hostA", "/run/own.cfg", config)

    def as_tenant(*argv):
        return site.lab.exec("hostA", ["env", f"GANTRY_TOKEN={token}", "clusterctl", *argv], check=False)

    created = as_tenant("create", "/run/own.cfg", "--no-start")
    assert created.returncode == 0 and site.domain("own")["spec"]["uuid"] != uuid, created.stderr
    for name in "own", uuid:
        assert as_tenant("restore", "--backup", f"{name}@last", "--as", "got", "--repo", "nas").returncode != 0
        assert as_tenant("backup", "delete", f"{name}@last", "--repo", "nas", "--yes", "--force").returncode != 0
    assert len(site.json("backup", "list", victim)) == 1


def test_new_agent_removes_directory_of_interrupted_backup(site):
    directory = "/run/gantry/offline-backup-00000000-0000-4000-8000-000000000001"
    site.lab.exec("hostA", ["sh", "-ec", f"mkdir -p {directory}; touch {directory}/sock {directory}/pid"])
    site.lab.service("hostA", "restart", "gantry-agent")
    wait_until("it is gone", lambda: site.lab.exec("hostA", ["test", "-e", directory], check=False).returncode, 30)
