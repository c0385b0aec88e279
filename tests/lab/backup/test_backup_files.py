"""Reads single files of a backup with `clusterctl backup files`: one disk with all file systems that guests use."""

import os
import subprocess

import pytest

from lab.api.test_api import Api
from lab.support.labs import make_lab
from labkit.cluster import POOL, STORE, Cluster
from labkit.layout import KERNEL_OPTIONS

TEXT = "written by the guest\n"
# Reading takes a minute without KVM, and several on a busy machine.
TIMEOUT_S = 600

MAKE_DISK = r"""
sparse {disk} 1G
run
part-init /dev/sda gpt
part-add /dev/sda primary 2048 131071
part-add /dev/sda primary 131072 393215
part-add /dev/sda primary 393216 458751
part-add /dev/sda primary 458752 -2048
mkfs ext4 /dev/sda1
mkfs btrfs /dev/sda2
mkfs ntfs /dev/sda3
pvcreate /dev/sda4
vgcreate vg /dev/sda4
lvcreate data vg 400
mkfs xfs /dev/vg/data
mount /dev/sda1 /
mkdir /etc
mkdir /bin
mkdir /data
write /etc/os-release "ID=debian\nVERSION_ID=12\n"
write /etc/fstab "/dev/sda1 / ext4 defaults 0 1\n/dev/vg/data /data xfs defaults 0 2\n"
mount /dev/vg/data /data
write /data/xfs "{text}"
umount /data
mount /dev/sda2 /data
write /data/btrfs "{text}"
umount /data
mount /dev/sda3 /data
write "/data/Program Files" "{text}"
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    disk = tmp_path_factory.mktemp("disk") / "disk"
    script = MAKE_DISK.format(disk=disk, text=TEXT.replace("\n", "\\n"))
    settings = {**os.environ, "LIBGUESTFS_BACKEND": "direct", "LIBGUESTFS_BACKEND_SETTINGS": "force_tcg"}
    settings["LIBGUESTFS_APPEND"] = KERNEL_OPTIONS
    subprocess.run(["guestfish"], input=script, text=True, check=True, env=settings)
    with make_lab("backup-files", hosts=1) as lab:
        lab.store_path("backup").mkdir()
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/run/nas.key")
        lab.exec("hostA", ["mv", str(disk), "/run/disk"])  # with --remote, clusterctl cannot enter pytest's directory
        cluster.ctl("vol", "import", f"{POOL}/web1", "/run/disk", "--format", "raw", "--to", "raw", timeout=300)
        lab.exec("hostA", ["rm", "/run/disk"])
        cluster.put_file("hostA", "/run/web1.cfg", cluster.guest_config("web1", "10.80.0.51", bare=True))
        cluster.ctl("create", "/run/web1.cfg")
        cluster.ctl("backup", "create", "web1", timeout=300)
        yield cluster


def read(cluster, *args, **more):
    return cluster.ctl("backup", "files", "web1@last", *args, timeout=TIMEOUT_S, **more)


def test_file_restore_lists_file_systems(cluster):
    lines = [line.split() for line in read(cluster).stdout.splitlines()[1:]]
    assert lines == [["xvda1", "ext4"], ["xvda2", "btrfs"], ["xvda3", "ntfs"], ["vg/data", "xfs"]]


def test_file_restore_resolves_guest_mount_points(cluster):
    """On a logical volume, which the guest mounts by its /etc/fstab."""
    assert read(cluster, "/data/xfs", "/run/saved").stdout == ""
    assert cluster.lab.exec("hostA", ["cat", "/run/saved"]).stdout == TEXT


@pytest.mark.parametrize(("name", "path"), [("xvda2", "/btrfs"), ("xvda3", "/Program Files")])
def test_file_restore_reads_unmounted_file_system(cluster, name, path):
    assert read(cluster, path, "--on", name).stdout == TEXT


def test_api_reads_directory_and_file_of_backup(cluster):
    cluster.ctl("user", "create", "boss", "--no-password")
    cluster.ctl("grant", "boss", "admin")
    api = Api(cluster, "hostA", cluster.ctl("token", "create", "boss", "--user", "boss").stdout.strip())
    path = f"domains/web1/backups/nas/{api.get('repositories/nas/backups')[0]['time_ms']}/files"
    assert api.send("POST", f"/api/v1/{path}", {"path": "/btrfs", "file_system": "xvda2"}).stdout == f"200\n{TEXT}\n"
    status, listed = api.request("POST", path, {"path": "/", "file_system": "xvda2"})
    assert status == 200 and "btrfs" in [file["name"] for file in listed["files"]]
