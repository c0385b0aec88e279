"""`clusterctl takeover` and `hand-back` against a real Xen, which runs a PV guest with pygrub."""

import json
import re
import subprocess

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status
from labkit.foreign_host import make_boot_disk
from labkit.pygrub_guest import make_file_system, make_linux_disk
from labkit.xen_host import STORAGE, XenHost

pytestmark = pytest.mark.alone


def define(xen, name, *disks, boots='bootloader = "pygrub"'):
    listed = json.dumps([f"{STORAGE}/{disk},w" for disk in disks])
    xen.run(f"""echo 'name = "{name}"\nmemory = 192\n{boots}\ndisk = {listed}' > /etc/xen/{name}.cfg""")


def wait_boot_on_xen(xen, number):
    xen.run(f"until grep -qs 'BOOT {number} root=/dev/xvda2' /var/log/xen/guest-pv1.log; do sleep 2; done")


def do(xen, command, name, status=0):
    done = xen.cluster.ctl(command, *xen.arguments("xen"), name, "-o", "json", check=False, timeout=900)
    assert done.returncode == status, done
    return json.loads(done.stdout)[0]


def obstacle_of(xen, name):
    (obstacle,) = do(xen, "takeover", name, Status.CONSTRAINT)["obstacles"]
    assert xen.cluster.json("vol", "list") == []
    return obstacle


@pytest.fixture(scope="module")
def xen():
    """Xen serves the raw disk through a loop device, and the other one with QEMU."""
    with make_lab("xen", hosts=1) as lab:
        make_linux_disk(lab.store_path("disk.img"))
        subprocess.run(["qemu-img", "create", "-qf", "qcow2", lab.store_path("swap.img"), "4M"], check=True)
        make_file_system(lab.store_path("empty.img"), {})
        make_boot_disk(lab.store_path("pc.img"))
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        with XenHost(cluster) as xen:
            define(xen, "pv1", "disk.img,raw,xvda2", "swap.img,qcow2,xvda1")
            xen.run("ln -s ../pv1.cfg /etc/xen/auto && xl create /etc/xen/pv1.cfg")
            wait_boot_on_xen(xen, 1)
            yield xen


def test_takeover_blocks_disk_of_renamed_xen_domain(xen):
    xen.run("xl rename pv1 pv1-prod")
    obstacle = obstacle_of(xen, "pv1")
    xen.run("xl rename pv1-prod pv1")
    assert "in use by the running domain pv1-prod" in obstacle


def test_running_pygrub_guest_of_real_xen_boots_after_takeover_and_hand_back(xen):
    assert do(xen, "takeover", "pv1")["result"] == "taken over"
    console = xen.lab.host_path("hostA", "/var/log/gantry/console-pv1.log")
    wait_until("it boots here", lambda: b"BOOT 2 root=/dev/vdb console=ttyS0" in console.read_bytes(), 120)
    assert not re.search("pv1|/dev/loop", xen.run("xl list; losetup -l; ls /etc/xen/auto").stdout)

    assert do(xen, "hand-back", "pv1")["result"] == "handed back"
    wait_boot_on_xen(xen, 3)
    assert xen.run("ls /etc/xen/auto").stdout == "pv1.cfg\n" and xen.cluster.json("list") == []


def test_takeover_blocks_disk_attached_to_other_xen_domain_by_a_link(xen):
    define(xen, "pc", "pc.img,raw,xvda", boots='type = "hvm"')
    xen.run(f"ln -s {STORAGE}/pc.img /link.img && xl block-attach pv1 /link.img raw xvdc w")
    obstacle = obstacle_of(xen, "pc")
    xen.run("xl block-detach pv1 xvdc && rm /etc/xen/pc.cfg")
    assert "in use by the running domain pv1" in obstacle


def test_takeover_blocks_pygrub_guest_without_kernel(xen):
    define(xen, "empty", "empty.img,raw,xvda2")
    assert "no kernel found" in obstacle_of(xen, "empty")
