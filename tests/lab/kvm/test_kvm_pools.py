"""Tests the other ways in which QEMU reaches a volume, with KVM and under AppArmor. The suite `san` has iSCSI."""

from labkit.ceph import USER, small_ceph
from labkit.cluster import STORE
from labkit.vm_lab import wait_pool

DIRECTORY = "/var/lib/gantry/mirror"


def assert_migrates(guests, pool, *options, **config):
    wait_pool(guests.cluster, pool)
    guest = guests.add(f"on-{pool}", pool=pool, **config)
    guest.migrate(*options)
    guest.assert_intact()


def test_guest_on_replicated_volume_migrates(cluster, guests):
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", DIRECTORY])
    cluster.ctl("pool", "create", "mirror", f"dir:{DIRECTORY}", "--replicas", "2")
    assert_migrates(guests, "mirror", volume_format="raw")


def test_guest_on_mounted_nfs4_migrates(cluster, guests):
    cluster.lab.store_path("nfs4").mkdir(exist_ok=True)
    cluster.ctl("pool", "create", "nfs4", f"nfs4://{STORE}/pool/nfs4")
    assert_migrates(guests, "nfs4")


def test_guest_on_logical_volume_migrates_with_it(cluster, guests):
    for host in cluster.hosts:
        device = cluster.lab.exec(host, ["sh", "-c", "truncate -s 256M /run/pv; losetup -f --show /run/pv"]).stdout
        cluster.ctl("pool", "create", "lvm", "lvm:own", "--create", device.strip(), host=host, timeout=180)
    assert_migrates(guests, "lvm", "--storage", "lvm", size="4M", volume_format="raw")


def test_guest_on_ceph_migrates(cluster, guests):
    with small_ceph(cluster.lab) as ceph:
        cluster.put_file("hostA", "/run/keyring", ceph.key_file.read_text())
        account = ("--user", USER, "--key-file", "/run/keyring")
        cluster.ctl("pool", "create", "ceph", ceph.target, *account, host="hostA", timeout=180)
        assert_migrates(guests, "ceph", volume_format="raw")
        guests.delete_all()
        cluster.ctl("pool", "delete", "ceph")
