"""A small Debian guest with cloud-init and ssh, like a cloud image: built from the package archive, started with the
kernel of the lab's guest."""

import json
import shutil
import struct
import subprocess
from pathlib import Path

from labkit.cluster import wait_until
from labkit.initramfs import BUSYBOX, Archive, newest_kernel, write_kernel
from labkit.layout import KERNEL_OPTIONS
from labkit.linux import patience

PACKAGES = "cloud-init,dbus,iproute2,openssh-server,sudo,systemd-sysv,udev"
SUITE = "bookworm"
IMAGE_MIB = 1024
MODULES = ["virtio_pci", "virtio_blk", "virtio_net", "isofs", "ext4", "button", "evdev"]
APPLETS = ["sh", "cat", "insmod", "mount", "switch_root"]
INIT = b"""#!/bin/sh
for module in $(cat /modules/order); do insmod /modules/$module; done
mount -t devtmpfs dev /dev
mount -t ext4 /dev/%s /root
exec switch_root /root /sbin/init
"""
# As one line of JSON, by the guest itself.
IDENTITY = """printf '{"name": "%s", "host_key": "%s", "machine_id": "%s"}' "$(hostname)" \
"$(cut -d ' ' -f 2 /etc/ssh/ssh_host_ed25519_key.pub)" "$(cat /etc/machine-id)" """


def run(*argv):
    subprocess.run([str(arg) for arg in argv], check=True, stdout=subprocess.DEVNULL)


def initrd(root):
    modules, _ = newest_kernel("cloud-amd64")
    archive = Archive()
    for name in ("bin", "dev", "modules", "root"):
        archive.add(name, 0o040755)
    archive.add("dev/console", 0o020600, device=(5, 1))
    archive.add("init", 0o100755, INIT % root.encode())
    archive.add("bin/busybox", 0o100755, BUSYBOX.read_bytes())
    for applet in APPLETS:
        archive.add(f"bin/{applet}", 0o120777, b"busybox")
    archive.add_modules(modules, MODULES)
    return archive.finish()


def image(directory):
    """Makes directory/debian.img, kernel and initrd; returns the image's path. It takes some minutes."""
    root, disk = directory / "root", directory / "debian.img"
    run("mmdebstrap", "--quiet", "--mode=root", "--variant=minbase", f"--include={PACKAGES}",
        "--customize-hook=chroot $1 systemctl enable systemd-networkd",
        "--customize-hook=rm -f $1/etc/ssh/ssh_host_* ; : > $1/etc/machine-id", SUITE, root)
    run("mkfs.ext4", "-q", "-d", root, disk, f"{IMAGE_MIB}M")
    shutil.rmtree(root)
    (directory / "initrd").write_bytes(initrd("vda"))
    write_kernel(newest_kernel("cloud-amd64")[1], directory / "kernel")
    return disk


def bootable(base, qcow2):
    """Makes a disk that a BIOS boots, as distributions publish them: a partition with SYSLINUX, and one with `base`."""
    raw, boot_mib = qcow2.with_suffix(".raw"), 63
    partitions = ((0x80, 0x0E, 1, boot_mib), (0, 0x83, 1 + boot_mib, IMAGE_MIB))
    table = b"".join(struct.pack("<B3xB3xII", *head, at << 11, mib << 11) for *head, at, mib in partitions)
    raw.write_bytes(struct.pack("<446s64sH", Path("/usr/lib/SYSLINUX/mbr.bin").read_bytes(), table, 0xAA55))
    run("dd", f"if={base}", f"of={raw}", "bs=1M", f"seek={1 + boot_mib}", "conv=sparse,notrunc", "status=none")
    run("mformat", "-i", f"{raw}@@1M", "-T", boot_mib << 11, "-h", 64, "-s", 32, "-H", 2048)
    files = {
        "linux": newest_kernel("cloud-amd64")[1].read_bytes(),
        "initrd": initrd("vda2"),
        "syslinux.cfg": f"DEFAULT linux initrd=initrd {KERNEL_OPTIONS} root=/dev/vda2 rw\n".encode(),
    }
    for name, content in files.items():
        subprocess.run(["mcopy", "-i", f"{raw}@@1M", "-", f"::{name}"], input=content, check=True)
    run("syslinux", "--offset", 1 << 20, "--install", raw)
    run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, qcow2)
    raw.unlink()


def overlay(base, disk):
    """A disk that begins as that one."""
    run("qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw" if base.suffix == ".img" else "qcow2", "-b", base, disk)
    return disk


def config(name, disk, network=""):
    return f"""name = "{name}"
type = "pv"
memory = 512
kernel = "{disk.parent}/kernel"
ramdisk = "{disk.parent}/initrd"
extra = "{KERNEL_OPTIONS} root=/dev/vda rw"
vif = ['{network}']
disk = ['{disk},qcow2,xvda,rw']
"""


def new_key(path):
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", path)
    return path


def ssh(cluster, address, key, command, host=None):
    """As the image's default user, from a host or else from outside the cluster. CompletedProcess with text."""
    argv = ["ssh", "-i", str(key), "-o", "IdentitiesOnly=yes", "-o", "BatchMode=yes", "-o", "ConnectTimeout=45",
            "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", f"debian@{address}", command]
    if host:
        return cluster.lab.exec(host, argv, check=False)
    process = cluster.lab.spawn_in_hub(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    out, err = process.communicate(timeout=patience(60))
    return subprocess.CompletedProcess(process.args, process.returncode, out, err)


def wait_identity(cluster, address, key, timeout=600, host=None):
    """Who the machine says it is, once cloud-init has let its user in."""

    def query_identity():
        done = ssh(cluster, address, key, IDENTITY, host)
        return json.loads(done.stdout) if done.returncode == 0 else None

    return wait_until(f"{address} lets its user in", query_identity, timeout, interval=2)
