"""The AppArmor profile of each domain, on one virtual host. conftest.py fails a test in which a QEMU is denied."""

import fnmatch
import time

import pytest

from lab.support.kvm_guest import Guests
from lab.support.local_probe import reachable
from labkit.cluster import POOL, STORE, wait_until
from labkit.io_guest import configure_host
from labkit.kvm_lab import KvmLab
from labkit.vm_lab import vm_cluster

HOST, FILES = "hostA", "/srv/files"


def sh(cluster, script):
    return cluster.lab.exec(HOST, ["sh", "-ec", script], timeout=120).stdout.strip()


@pytest.fixture(scope="module")
def cluster(request):
    with vm_cluster(request.config.getoption("--vm-lab"), "test-apparmor", kind=KvmLab, hosts=1) as cluster:
        if not sh(cluster, f"ls -d {FILES} || true"):
            sh(cluster, f"mkdir -p {FILES}; ln -s {FILES} /srv/link; truncate -s 256M /srv/pv")
            cluster.ctl("pool", "create", "files", "dir:/srv/link")
            device = sh(cluster, "losetup -f --show /srv/pv")
            cluster.ctl("pool", "create", "lvm", "lvm:own", "--create", device, timeout=180)
            cluster.lab.store_path("backup").mkdir()
            cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
        yield cluster


@pytest.fixture
def guests(cluster):
    guests = Guests(cluster)
    yield guests
    guests.delete_all()
    wait_until("all are unloaded", lambda: "gantry-" not in sh(cluster, "cat /sys/kernel/security/*/profiles"), 60)


def uuid_of(cluster, name):
    return cluster.domain(name)["spec"]["uuid"]


def probe(cluster, name, uid=0):
    """Returns what that user reaches under the domain's profile, apart from the domain's run directory."""
    uuid = uuid_of(cluster, name)
    found = reachable(cluster.lab, HOST, uid, f"gantry-{uuid}", ["/srv"])
    while denials := time.sleep(1) or cluster.lab.take_denials():
        assert [line for line in denials if 'comm="python3"' not in line] == []
    own = [f"* /run/gantry/domains/{uuid}/{name}" for name in ("own/*", "*.fifo", "*.iso")]
    return {one for one in found if not any(fnmatch.fnmatch(one, pattern) for pattern in own)}


def wait_files(cluster, name, writes, reads=()):
    """Root tries the files, so that only the profile protects them."""
    expected = {f"read {path}" for path in (*writes, *reads)} | {f"write {path}" for path in writes}

    def matches():
        found = probe(cluster, name)
        print("differences:", found ^ expected)
        return found == expected

    wait_until(f"{name} reaches exactly its files", matches, 20)


def test_qemu_reaches_only_its_own_files_and_no_network(cluster, guests):
    guests.add("victim", "vfb = ['vnc=1']", pool="files", fill=False)
    guest = guests.add("mine", "vfb = ['vnc=1']", "gantry_cloud_init = ['hostname=marker']", pool="files")
    wait_files(cluster, "mine", [f"{FILES}/mine.qcow2"])
    sh(cluster, f"chmod a+rwX -R {FILES}")
    found = probe(cluster, "mine", int(guest.on_qemu("ps -o uid= $pid")))
    # Before Linux 6.17 AppArmor does not check connections to Unix sockets. These servers check their clients.
    public = {"/run/gantry/ctl.sock", "@cfg", "@cmap", "@cpg", "@quorum", "@votequorum"}
    assert {one.split()[1] for one in found} - public == {f"{FILES}/mine.qcow2"}
    guest.assert_intact()


def test_profile_follows_cdrom_hotplug_and_volume_move_across_agent_restart(cluster, guests):
    disks = "disk = ['files/desk,raw,xvda,rw', 'vdev=xvdd,devtype=cdrom,format=empty']"
    guest = guests.add("desk", disks, "vfb = ['vnc=1']", pool="files", size="4M", volume_format="raw")
    iso = "/srv/a {b}*.iso"
    sh(cluster, f"truncate -s 1M '{iso}' '/srv/a b.iso'")
    guest.ctl("cd-insert", "xvdd", iso)
    wait_files(cluster, "desk", [f"{FILES}/desk.raw"], [iso])
    configure_host(cluster, HOST)
    guest.ctl("cd-eject", "xvdd")
    guest.ctl("network-attach", "mac=00:16:3e:77:00:01")
    cluster.ctl("vol", "move", "files/desk", "lvm", timeout=180)
    cluster.ctl("vol", "create", "files/desk", "2M", "--format", "raw")  # another volume with the former path
    cluster.ctl("vol", "create", "files/data", "2M")
    guest.ctl("block-attach", "files/data,qcow2,xvdb,ro")
    wait_files(cluster, "desk", [sh(cluster, "realpath /dev/own/desk*raw")], [f"{FILES}/data.qcow2"])
    guest.ctl("screenshot", "/tmp/desk.png")
    guest.assert_intact()


def test_snapshot_core_dump_backup_and_live_restore_work_under_the_profile(cluster, guests):
    guest = guests.add("shop", pool=POOL)
    guest.ctl("snapshot create", "full", "--memory")
    guest.ctl("snapshot revert", "full", "--force", "--yes")
    guest.ctl("snapshot delete", "full", "--yes")
    guest.ctl("dump-core", "/tmp/shop.core")
    guest.ctl("backup create")
    guest.assert_intact()
    guest.ctl("destroy")
    cluster.ctl("restore", "--backup", "shop@last", "--live", timeout=300)
    guest.wait_booted()
    guest.assert_intact()


def test_linked_clone_reads_its_backing_volume_and_no_other_that_its_header_names(cluster, guests):
    for name in ("base", "victim"):
        cluster.ctl("vol", "create", f"files/{name}", "2M")
    config = "name = 'base'\ntype = 'hvm'\nmemory = 32\ndisk = ['files/base,qcow2,xvda']"
    cluster.put_file(HOST, "/run/base.cfg", config)
    cluster.ctl("create", "/run/base.cfg", "--no-start")
    cluster.ctl("template", "create", "base", "--from", "base")
    cluster.ctl("clone", "base", "copy")
    wait_files(cluster, "copy", [f"{FILES}/copy.qcow2"], [f"{FILES}/base.qcow2"])
    cluster.ctl("destroy", "copy")
    sh(cluster, f"qemu-img rebase -u -F qcow2 -b {FILES}/victim.qcow2 {FILES}/copy.qcow2")
    assert "Permission denied" in cluster.ctl("start", "copy", check=False).stderr
    cluster.ctl("destroy", "copy", check=False)
    cluster.ctl("undefine", "copy", "--yes")
    cluster.ctl("vol", "delete", "files/copy", "--yes")
    cluster.ctl("template", "delete", "base", "--yes")
    denials = cluster.lab.take_denials()
    assert denials and all("victim.qcow2" in line for line in denials)


def test_unloaded_profile_is_a_condition(cluster, guests):
    """The domain also has UEFI variables, a TPM and a display with a TCP port."""
    sh(cluster, "sed -i /^weak_confinement/d /etc/gantry/host.yaml")
    configure_host(cluster, HOST, "weak_confinement: report")
    cluster.ctl("vol", "create", "files/win", "2M")
    config = "name = 'win'\nos = 'windows'\nmemory = 64\nvnclisten = '127.0.0.1'\ndisk = ['files/win,qcow2,xvda']"
    cluster.put_file(HOST, "/run/win.cfg", config)
    cluster.ctl("create", "/run/win.cfg", "--paused", timeout=180)
    assert not cluster.events("confinement-weak") and not cluster.events("host-confinement-weak")
    sh(cluster, f"printf gantry-{uuid_of(cluster, 'win')} > /sys/kernel/security/apparmor/.remove")
    wait_until("it is reported", lambda: cluster.events("confinement-weak"), 60, 1)
