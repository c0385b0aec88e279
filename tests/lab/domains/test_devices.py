"""Devices of the hosts, as far as that can be shown without an IOMMU: each host sees a sysfs of plain files.

The QEMUs are real. They wait for the USB devices, which never appear, and refuse the PCI device. vm/test_vm_devices.py
has devices that work.
"""

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused

DONGLE = "usb:0529:0001"

SYSFS = """
set -e
mkdir /run/dev; mount -t tmpfs dev /run/dev; cp -ax /dev/. /run/dev; mount --bind /dev/shm /run/dev/shm
mount --rbind /run/dev /dev; mount -t tmpfs bus /sys/bus
put() { directory=$1; shift; mkdir -p $directory; for file; do echo ${file#*=} > $directory/${file%=*}; done; }
put /dev/bus/usb/001 004=
put /dev/vfio 7=
put /sys/bus/pci/drivers/vfio-pci unbind=
put /sys/bus/pci drivers_probe=
put /sys/bus/groups/7/devices 0000:03:00.0=
put /sys/bus/usb/new idVendor=0529 idProduct=0001 devnum=4 authorized=1 product=Dongle
put /sys/bus/pci/new vendor=0x10de device=0x2204 class=0x030000 driver_override= reset=
ln -s /sys/bus/groups/7 /sys/bus/pci/new/iommu_group
cd /sys/bus; mkdir usb/devices pci/devices; mv usb/new usb/devices/1-2; mv pci/new pci/devices/0000:03:00.0
put /run seqnum=1; mount --bind /run/seqnum /sys/kernel/uevent_seqnum
"""


def sh(cluster, host, line):
    return cluster.lab.exec(host, ["sh", "-c", line]).stdout.strip()


def refused(cluster, *args):
    done = cluster.ctl(*args, check=False)
    assert done.returncode not in (0, 64), done
    return done.stderr


def create(cluster, name, line, *options, check=True):
    config = cluster.guest_config(name, "10.80.0.60", memory=64, mb=4, disk=False, bare=True, more=[line])
    cluster.put_file("hostA", f"/run/{name}.cfg", config)
    return cluster.ctl("create", f"/run/{name}.cfg", *options, host="hostA", check=check)


def wait_given_back(cluster, host):
    wait_until(f"{host} has its devices", lambda: not sh(cluster, host, "ls /run/gantry/devices"), 30)


@pytest.fixture(scope="module", autouse=True)
def devices(cluster):
    """hostA and hostB have a dongle and a graphics card each."""
    for host in ("hostA", "hostB"):
        sh(cluster, host, SYSFS)
    cluster.ctl("device", "create", "dongle", DONGLE)
    cluster.ctl("device", "create", "gpu", "pci:10de:2204")
    both = "hostA: 1 of 1 free; hostB: 1 of 1 free"
    wait_until("both are listed", lambda: cluster.ctl("device", "list").stdout.count(both) == 2, 30)


def test_domain_is_placed_on_host_with_free_passthrough_device(cluster):
    create(cluster, "one", "usbdev = [ 'dongle' ]", "--host", "hostB", "--no-ha")
    assert '"hostbus":1,"hostport":"2"' in sh(cluster, "hostB", "cat /var/log/gantry/qemu-one.log")
    assert sh(cluster, "hostB", "stat -c %u /dev/bus/usb/001/004") != "0"
    assert [d["domains"] for d in cluster.json("device", "list", "hostB") if d["kind"] == "usb"] == [["one"]]
    assert "which cannot migrate" in refused(cluster, "migrate", "one", "hostA")
    assert "cannot be saved" in refused(cluster, "save", "one", "vms/one")
    assert_refused(cluster.ctl("device", "delete", "dongle", check=False), Status.CONSTRAINT, "'one'", "usbdev-detach")

    assert cluster.lab.observer.wait_tick("10.80.0.60", since=0, timeout=60)  # it has a power button now
    output = cluster.ctl("host", "drain", "hostB", "--may-stop").stderr
    assert "one will be shut down on hostB and started on hostA" in output
    cluster.wait_state("one", "running", host="hostA")
    wait_given_back(cluster, "hostB")
    assert sh(cluster, "hostB", "stat -c %u /dev/bus/usb/001/004") == "0"
    cluster.ctl("host", "return", "hostB")

    output = create(cluster, "two", "usbdev = [ 'dongle' ]", "--host", "hostA", check=False).stderr
    assert "no free device 'dongle': domain 'one' has one" in output
    cluster.ctl("destroy", "one")
    cluster.ctl("undefine", "one")


def test_failed_start_releases_passthrough_device(cluster):
    output = create(cluster, "gamer", "pci = [ '03:00.0' ]", "--host", "hostA", check=False).stderr
    assert "vfio-pci does not accept 0000:03:00.0" in output
    wait_given_back(cluster, "hostA")
    assert sh(cluster, "hostA", "cd /sys/bus/pci/devices/*; cat driver_override reset") == "1"
    assert "belongs to hostA" in refused(cluster, "start", "gamer", "--host", "hostB")
    cluster.ctl("undefine", "gamer")


def test_cluster_apply_manages_device_mappings(cluster):
    text = cluster.ctl("cluster", "export").stdout
    assert DONGLE in text
    cluster.put_file("hostA", "/run/c.yaml", "devices:\n  dongle: usb:0529:0001,host=hostB\n  vgpu: mdev:nvidia-259\n")
    cluster.ctl("cluster", "apply", "/run/c.yaml", "--yes", host="hostA")
    assert {d["name"]: len(d["devices"]) for d in cluster.json("device", "list")} == {"dongle": 1, "vgpu": 0}
    cluster.ctl("device", "set", "dongle", DONGLE)


def test_domain_migrates_when_its_device_is_detached_and_fails_over_with_it(cluster):
    cluster.add_guest("linux", host="hostA", disk=False, more=["usbdev = [ 'dongle' ]"])
    cluster.ctl("usbdev-detach", "linux", "dongle")
    wait_given_back(cluster, "hostA")
    cluster.ctl("migrate", "linux", "hostC")
    assert "it has no device 'dongle'" in refused(cluster, "usbdev-attach", "linux", "dongle")
    cluster.ctl("save", "linux", "vms/linux")
    cluster.ctl("restore", "linux", "--host", "hostB")
    cluster.ctl("usbdev-attach", "linux", "hostbus=1", "hostaddr=4")
    cluster.console("linux", "cat /sys/bus/pci/devices/*/class", "0x0c0330")
    cluster.ctl("usbdev-detach", "linux", "hostbus=1", "hostaddr=4")
    cluster.ctl("usbdev-attach", "linux", "dongle")
    assert [move["to"] for move in cluster.json("whatif", "fail", "hostB")["moves"]] == ["hostA"]
    cluster.lab.kill("hostB")
    cluster.wait_state("linux", "running", host="hostA", timeout=120)
    assert cluster.json("usb-list", "linux") == [{"name": "dongle", "host": "hostA", "addresses": ["1-2"]}]
