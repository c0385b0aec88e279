"""Backups in the situations for which people have them: full, read-only, damaged and shared repositories, and wrong
clocks. Two clusters of one host each. The guests leave their disks alone, so the tests write and compare the images."""

import itertools
import os
import time

import pytest

from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import finding_kinds

DAY = 86400
MIB = 1 << 20
IMAGES = "/var/lib/gantry/images"
KEY = "/run/backup.key"
numbers = itertools.count(1)


class Site(Cluster):
    def __init__(self, lab, name, host):
        super().__init__(lab, name=name, hosts=[host])
        lab.clock(host, 0)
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
    with make_lab("backup-faults", hosts=2) as lab:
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
    site.ctl("backup", "delete", f"{db}@last")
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


def test_stopped_domain_is_backed_up_again_after_its_backup_is_deleted(site, nas):
    db = site.add_domain()
    site.add_plan(db, "daily=14")
    site.run_plan(db, 1)
    site.ctl("backup", "delete", f"{db}@last")
    site.run_plan(db, 2)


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
    site.ctl("backup", "delete", f"{db}@last")
    assert "only other clusters" in site.ctl("restore", "--backup", f"{db}@last", "--as", "x", check=False).stderr
