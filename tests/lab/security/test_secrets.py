"""Encrypted cluster backups, and new keys for a repository that two clusters of one host each share."""

import json
import os

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import host_address

IMAGES = "/var/lib/gantry/images"
PASSPHRASE = "not-a-secret-at-all"


@pytest.fixture(scope="module")
def lab():
    with make_lab("secrets", hosts=2) as lab:
        yield lab


def make_site(lab, host):
    site = Cluster(lab, name=f"of-{host}", hosts=[host])
    site.create_all(pool=False, fence=False)
    lab.exec(host, ["mkdir", "-p", IMAGES])
    site.ctl("pool", "create", "vms", f"dir:{IMAGES}")
    return site


@pytest.fixture(scope="module")
def site(lab):
    """boss has all rights, otto only view and cluster, anna only view."""
    site = make_site(lab, "hostA")
    site.ctl("role", "create", "setup", "view", "cluster")
    site.tokens = {}
    for user, role in ("boss", "admin"), ("otto", "setup"), ("anna", "viewer"):
        site.ctl("user", "create", user, "--no-password")
        site.ctl("grant", user, role)
        site.tokens[user] = site.ctl("token", "create", user, "--user", user).stdout.strip()
    return site


def send(site, user, path, body, method="POST", output="/dev/null"):
    curl = ["curl", "-sSk", "--retry", "5", "--retry-connrefused", "-w", "%{http_code}", "-o", str(output)]
    curl += ["-H", f"Authorization: Bearer {site.tokens[user]}", "-X", method, "--json", json.dumps(body)]
    return int(site.lab.exec("hostA", [*curl, f"https://hostA:8443/api/v1/{path}"]).stdout)


def test_keys_and_mfa_requirement_need_their_rights(site):
    assert send(site, "otto", "cluster/backup", {"passphrase": PASSPHRASE}) == 403
    assert send(site, "otto", "cluster/rotate-key", {}) == 403
    assert send(site, "anna", "repositories/nas/rotate-key", {"new_key": "00" * 32}) == 403
    assert send(site, "otto", "cluster", {"notify-after": "2m"}, "PATCH") == 200
    assert send(site, "otto", "cluster", {"require-mfa": "all"}, "PATCH") == 403
    assert send(site, "boss", "cluster", {"require-mfa": "all"}, "PATCH") == 200
    assert send(site, "boss", "cluster/rotate-key", {}) == 200, "API tokens need no second factor"
    wait_until("the only member has a new key", lambda: site.events("corosync-key-rotated"), 60)


def test_new_repository_key_alone_restores_all_backups_despite_crashes(lab, site, tmp_path):
    (tmp_path / "nas").mkdir()
    url, old, new = f"dir:{tmp_path}/nas", tmp_path / "old.key", tmp_path / "new.key"
    other = make_site(lab, "hostB")
    for cluster in site, other:
        cluster.ctl("repo", "create", "nas", url, "--key-file", old)
    site.ctl("vol", "create", "vms/db", "2M", "--format", "raw")
    config = site.guest_config("db", "10.80.0.51", 32, disk=False, bare=True, more=["disk = ['vms/db,raw,xvda,rw']"])
    site.put_file("hostA", "/run/db.cfg", config)
    site.ctl("create", "/run/db.cfg", "--no-start")
    first, second = os.urandom(2 << 20), os.urandom(2 << 20)

    def back_up(data):
        lab.host_path("hostA", f"{IMAGES}/db.raw").write_bytes(data)
        site.ctl("backup", "create", "db")

    def assert_restores(name, data):
        other.ctl("restore", "--backup", "db@last", "--as", name)
        (disk,) = other.domain(name)["spec"]["disks"]
        (tmp_path / "data").write_bytes(data)
        lab.exec("hostB", ["qemu-img", "compare", f"{IMAGES}/{disk['volume']}.{disk['format']}", f"{tmp_path}/data"])

    back_up(first)
    for step in "added", "set":
        pid = lab.services("hostA")["clusterd"]["pid"]
        site.put_file("hostA", "/run/gantry/fault", f"repository-key.{step}=exit")
        site.ctl("repo", "rotate-key", "nas", "--key-file", tmp_path / step, check=False)
        site.wait_online("hostA")
        assert lab.services("hostA")["clusterd"]["pid"] != pid
        site.ctl("backup", "verify", "db")
    site.ctl("repo", "rotate-key", "nas", "--key-file", new)
    assert "key was replaced" in other.ctl("backup", "verify", "--repo", "nas", check=False).stderr
    other.ctl("repo", "rotate-key", "nas", "--key-file", new)
    assert_restores("first", first)

    new.write_text("5a" * 32)
    assert send(site, "otto", "repositories/nas/rotate-key", {"new_key": "5a"}) == 400
    assert send(site, "otto", "repositories/nas/rotate-key", {"new_key": "5a" * 32}) == 200
    assert "5a5a5a5a" not in site.ctl("audit", "-o", "json").stdout
    back_up(second)
    other.ctl("repo", "delete", "nas")
    assert "key was replaced" in other.ctl("repo", "create", "nas", url, "--key-file", old, check=False).stderr
    other.ctl("repo", "create", "nas", url, "--key-file", new)
    other.ctl("backup", "verify", "--repo", "nas")
    assert_restores("second", second)


def test_state_leaves_the_cluster_only_encrypted_or_without_secrets(site, tmp_path):
    (tmp_path / "key").write_text(b"harmless marker of thirty-two b.".hex())
    (tmp_path / "passphrase").write_text(PASSPHRASE)
    (tmp_path / "far").mkdir()
    site.ctl("repo", "create", "far", f"dir:{tmp_path}/far", "--key-file", tmp_path / "key")
    assert send(site, "boss", "cluster/backup", {}) == 400
    backup = ["backup", "-", "--passphrase-file", f"{tmp_path}/passphrase"]
    for command in backup, ["export"], ["export", "--state"]:
        output = site.lab.exec("hostA", ["clusterctl", "cluster", *command], text=False).stdout
        assert output and not any(s in output for s in (b"harmless", b"harmless".hex().encode(), b"PRIVATE KEY"))
    assert PASSPHRASE not in site.ctl("audit", "-o", "json").stdout


def test_restore_with_wrong_passphrase_or_damaged_file_changes_nothing(lab, site, tmp_path):
    assert send(site, "boss", "cluster/backup", {"passphrase": PASSPHRASE}, output=tmp_path / "good") == 200
    (tmp_path / "cut").write_bytes((tmp_path / "good").read_bytes()[:-1])
    lab.kill("hostA")
    lab.wipe("hostA")
    lab.on("hostA")

    def restore(file, passphrase):
        (tmp_path / "passphrase").write_text(passphrase + "\n")
        own = ["--host-name", "hostA", "--address", host_address("hostA"), "--uplink", "eth1", "--accel", lab.accel]
        own += ["--passphrase-file", tmp_path / "passphrase"]
        return site.ctl("cluster", "restore", tmp_path / file, *own, host="hostA", check=False)

    assert_refused(restore("good", "another passphrase"), Status.PERMISSION, "passphrase")
    assert_refused(restore("cut", PASSPHRASE), Status.BAD_DATA, "damaged")
    for top in "/etc/gantry", "/etc/corosync", "/var/lib/gantry":
        assert not [path for path in lab.host_path("hostA", top).rglob("*") if path.is_file()]
    restored = restore("good", PASSPHRASE)
    assert restored.returncode == 0, restored.stderr
    assert "boss" in site.ctl("user", "list").stdout
    site.ctl("cluster", "rotate-key")
