"""A Linux guest uses devices of its host, which has an emulated IOMMU, and the vhost-net of its host's kernel.

The guest has Debian's full kernel, and runs in an emulator inside an emulator. The file has a lab of its own.
"""

import gzip
import os
import shutil
import time
from pathlib import Path

import pytest

from labkit.cluster import Cluster, wait_until
from labkit.initramfs import Archive, newest_kernel
from labkit.io_guest import configure_host, qemu_arguments, shell, vhost_threads
from labkit.layout import VM_STATE
from labkit.vm_lab import VmLab

HERE = "hostA"
GUEST = "10.80.0.61"
NVME, STICK = "pci:1b36:0010", "usb:46f4:0001"  # QEMU's
DISK_MODULES = ["nvme", "xhci_pci", "usb_storage", "sd_mod"]
SLOW_S = 600
FASTER = "mitigations=off nosoftlockup tsc=reliable cryptomgr.notests"
# A tick of the guest's timer takes longer here than the time to the next one, unless its clock counts instructions.
QEMU, COUNTING_QEMU = "/usr/local/bin/counting-qemu", '#!/bin/sh\nexec qemu-system-x86_64 "$@" -icount shift=2\n'


class LabWithDevices(VmLab):
    def hardware(self, host):
        """An IOMMU, an NVMe disk and a USB disk."""
        argv = ["-device", "intel-iommu,intremap=on,caching-mode=on"]
        for name in ("nvme", "stick"):
            self.disk(name).write_bytes(f"from-{name}\n".encode().ljust(1 << 20, b"\0"))
            argv += ["-drive", f"file={self.disk(name)},format=raw,if=none,id={name}"]
        argv += ["-device", "pcie-root-port,id=slot1,chassis=1", "-device", "nvme,drive=nvme,serial=lab,bus=slot1"]
        return [*argv, "-device", "qemu-xhci", "-device", "usb-storage,drive=stick"]

    def disk(self, name):
        return self.host_state(HERE) / f"{name}.img"


def sh(cluster, line):
    return cluster.lab.exec(HERE, ["sh", "-c", line], timeout=120).stdout.strip()


def in_guest(cluster, line):
    return shell(cluster, "inner", line, SLOW_S)


def ctl(cluster, *args):
    return cluster.ctl(*args, timeout=SLOW_S)


def listed(cluster, match):
    kind, _, number = match.partition(":")
    devices = cluster.json("device", "list", HERE)
    return next((device for device in devices if (device["kind"], device["id"]) == (kind, number)), {})


def wait_driver(cluster, match, driver):
    wait_until(f"{driver} has {match}", lambda: listed(cluster, match).get("driver") == driver, 120, 2)


def write_guest_files(lab):
    archive = Archive()
    archive.add_modules(newest_kernel("amd64", Path("/"))[0], ["virtio_pci", "virtio_net", *DISK_MODULES])
    initramfs = lab.guest_files()[1].read_bytes() + gzip.compress(archive.finish(), 1)
    shutil.copy(lab.state / "vm.kernel", lab.host_state(HERE) / "inner.kernel")
    (lab.host_state(HERE) / "inner.initrd").write_bytes(initramfs)


def assert_guest_ticks(cluster):
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=SLOW_S), "the guest is silent"


def uses(cluster, node, name, block):
    """The guest reads what the lab has put on the disk, and the lab finds what the guest writes."""
    first_line = f"dd if={node} count=1 iflag=direct 2> /dev/null | head -n 1"
    wait_until(f"the guest reads {node}", lambda: in_guest(cluster, first_line) == f"from-{name}", SLOW_S, 5)
    in_guest(cluster, f"echo by-guest | dd of={node} bs=4k seek={block} conv=fsync")
    assert cluster.lab.disk(name).read_bytes()[block * 4096 :].startswith(b"by-guest\n")


@pytest.fixture(scope="module")
def cluster():
    with LabWithDevices(f"test-devices-{os.getpid()}", hosts=1, with_parent=os.getpid()) as lab:
        lab.exec(HERE, ["modprobe", "-a", "vhost_net", *DISK_MODULES], timeout=120)
        write_guest_files(lab)
        cluster = Cluster(lab)
        cluster.create_all(pool=False, fence=False)
        cluster.put_file(HERE, QEMU, COUNTING_QEMU)
        sh(cluster, f"chmod 755 {QEMU}; sed -i /^qemu_binary/d /etc/gantry/host.yaml")
        configure_host(cluster, HERE, 'vhost_net: "on"', f"qemu_binary: {QEMU}")  # auto would need KVM
        ctl(cluster, "device", "create", "fast", NVME)
        ctl(cluster, "device", "create", "stick", STICK)
        wait_driver(cluster, NVME, "nvme")
        wait_driver(cluster, STICK, "usb-storage")
        yield cluster


@pytest.fixture(scope="module")
def inner(cluster):
    config = f"""
        name = "inner"
        type = "pv"
        memory = 224
        maxvcpus = 2
        vcpus = 1
        kernel = "{VM_STATE}/inner.kernel"
        ramdisk = "{VM_STATE}/inner.initrd"
        extra = "console=ttyS0 loglevel=7 {FASTER} gw.ip={GUEST} gw.mb=1 gw.rate=0 gw.tick_ms=500"
        vif = ['']
        pci = ['fast']
        usbdev = ['stick']
    """
    cluster.put_file(HERE, "/run/inner.cfg", config)
    ctl(cluster, "create", "/run/inner.cfg", "--no-ha")
    assert_guest_ticks(cluster)


def test_disk_mounted_by_host_is_listed_as_unavailable_for_passthrough(cluster):
    sh(cluster, "head -c 512 /dev/nvme0n1 > /run/first; mkfs.ext2 -q /dev/nvme0n1; mount /dev/nvme0n1 /mnt")
    wait_until("it stays", lambda: listed(cluster, NVME)["obstacle"] == "the host uses its disk nvme0n1", 120, 2)
    sh(cluster, "umount /mnt; dd if=/run/first of=/dev/nvme0n1 conv=fsync")
    wait_until("it is free again", lambda: not listed(cluster, NVME).get("obstacle"), 120, 2)


def test_passthrough_devices_return_to_host_after_qemu_crash(cluster):
    config = "name = 'brief'\ntype = 'hvm'\nmemory = 64\non_crash = 'destroy'\npci = ['fast']\nusbdev = ['stick']\n"
    cluster.put_file(HERE, "/run/brief.cfg", config)
    ctl(cluster, "create", "/run/brief.cfg", "--no-ha", "--paused")
    wait_driver(cluster, NVME, "vfio-pci")
    sh(cluster, "pkill -KILL -x qemu:brief")
    wait_driver(cluster, NVME, "nvme")
    wait_driver(cluster, STICK, "usb-storage")
    wait_until("the host reads it", lambda: sh(cluster, "head -n 1 /dev/nvme?n1 || true") == "from-nvme", 120, 2)


def test_guest_reads_and_writes_passed_through_pci_and_usb_disks(cluster, inner):
    uses(cluster, "/dev/nvme0n1", "nvme", 1)
    uses(cluster, "/dev/sda", "stick", 1)
    wait_driver(cluster, NVME, "vfio-pci")


def test_passthrough_devices_detach_to_host_and_reattach(cluster, inner):
    ctl(cluster, "pci-detach", "inner", "fast")
    ctl(cluster, "usbdev-detach", "inner", "stick")
    wait_driver(cluster, NVME, "nvme")
    wait_driver(cluster, STICK, "usb-storage")
    assert "nvme" not in in_guest(cluster, "ls /sys/block")
    ctl(cluster, "pci-attach", "inner", "fast")
    ctl(cluster, "usbdev-attach", "inner", "stick")
    uses(cluster, "/dev/nvme0n1", "nvme", 2)
    uses(cluster, "/dev/sda", "stick", 2)
    ctl(cluster, "pci-detach", "inner", "fast")
    ctl(cluster, "usbdev-detach", "inner", "stick")


def test_vhost_net_serves_each_queue_and_hotplugged_nic(cluster, inner):
    assert any('"vhost":true' in arg for arg in qemu_arguments(cluster, "inner"))
    assert vhost_threads(cluster, HERE) == 2
    assert_guest_ticks(cluster)
    ctl(cluster, "network-attach", "inner")
    assert vhost_threads(cluster, HERE) == 4
    wait_until("it has the NIC", lambda: "eth1" in in_guest(cluster, "ls /sys/class/net"), SLOW_S, 5)
    over_it = "ip addr add 10.80.0.62/32 dev eth1; ip link set eth1 up; busybox arping -I eth1 -f -w 60 10.80.0.254"
    assert "reply from 10.80.0.254" in in_guest(cluster, over_it)
