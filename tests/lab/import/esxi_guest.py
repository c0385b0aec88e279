"""A Debian disk as it could be on ESXi: it boots through GRUB, its initramfs knows only SATA, and its NIC is
configured by VMware's name. It reports on its serial port what it finds after the boot."""

import shutil
import struct
import subprocess

from lab.support.cloud_guest import SUITE, run

PACKAGES = "linux-image-amd64,initramfs-tools,grub-pc-bin,grub2-common,ifupdown,iproute2,systemd-sysv,udev,zstd"
# Without KVM, each module of the kernel makes the conversion slower.
UNUSED = "sound net/[a-b]* net/netfilter fs/[a-d]* fs/[n-z]* drivers/[c-m]* drivers/net/*/ drivers/scsi/*/ drivers/usb"
ROOT_UUID = "6f0a1c52-9d3e-4b7a-8c21-5e4d3b2a1f00"
ROOT_MIB = 1023
ADDRESS = "10.80.0.77"
KERNEL_OPTIONS = "console=ttyS0 quiet"
# The name of the disk with the root file system, and each NIC with its IPv4 address.
REPORT = """#!/bin/sh
echo "REPORT $(findmnt -no SOURCE /) $(ip -4 -o address show scope global | tr -s ' ' | cut -d ' ' -f 2,4) END"
"""
FILES = {
    "etc/initramfs-tools/conf.d/sata": "MODULES=list\n",
    "etc/fstab": f"UUID={ROOT_UUID} / ext4 defaults 0 1\n",
    "etc/default/grub": f'GRUB_TIMEOUT=0\nGRUB_CMDLINE_LINUX="{KERNEL_OPTIONS}"\n',
    "etc/network/interfaces.d/ens192": f"auto ens192\niface ens192 inet static\n  address {ADDRESS}/24\n",
    "etc/report": REPORT,
    "etc/systemd/system/report.service": "[Unit]\nAfter=networking.service\n[Service]\nExecStart=/bin/sh /etc/report\n"
    "StandardOutput=file:/dev/ttyS0\n",
}


def boot_code(root):
    """The first sectors: GRUB, and a table with one partition from 1 MiB on."""
    kernel = next((root / "boot").glob("vmlinuz-*")).name.removeprefix("vmlinuz-")
    shutil.copytree(root / "usr/lib/grub/i386-pc", root / "boot/grub/i386-pc")
    (root / "boot/grub/grub.cfg").write_text(
        f"linux /boot/vmlinuz-{kernel} root=UUID={ROOT_UUID} ro {KERNEL_OPTIONS}\n"
        f"initrd /boot/initrd.img-{kernel}\nboot\n"
    )
    run("chroot", root, "grub-mkimage", "-O", "i386-pc", "-o", "/boot/core.img", "-p", "(hd0,msdos1)/boot/grub",
        "biosdisk", "part_msdos", "ext2")
    table = struct.pack("<B3xB3xII", 0x80, 0x83, 2048, ROOT_MIB * 2048).ljust(64, b"\0")
    first = (root / "boot/grub/i386-pc/boot.img").read_bytes()[:446]
    return first + table + b"\x55\xaa" + (root / "boot/core.img").read_bytes()


def sata_only_image(directory):
    """Makes directory/sata.img and returns its path. It takes some minutes."""
    root, files, disk = directory / "root", directory / "files", directory / "sata.img"
    for name, text in FILES.items():
        (files / name).parent.mkdir(parents=True, exist_ok=True)
        (files / name).write_text(text)
    run("mmdebstrap", "--quiet", "--mode=root", "--variant=minbase", f"--include={PACKAGES}",
        f"--essential-hook=cp -r {files}/. $1",
        "--customize-hook=printf 'ahci\\nsd_mod\\next4\\n' > $1/etc/initramfs-tools/modules",
        f"--customize-hook=cd $1/lib/modules/*/kernel && rm -r {UNUSED}",
        "--customize-hook=chroot $1 depmod $(ls $1/lib/modules)",
        "--customize-hook=chroot $1 update-initramfs -u",
        "--customize-hook=chroot $1 systemctl mask serial-getty@ttyS0.service",
        "--customize-hook=chroot $1 systemctl add-wants multi-user.target report.service", SUITE, root)
    initramfs = subprocess.check_output(["zstd", "-dc", next((root / "boot").glob("initrd.img-*"))])
    names = subprocess.check_output(["cpio", "--quiet", "-t"], input=initramfs)
    assert all(f"/{name}.ko".encode() in names for name in ("ahci", "ext4", "jbd2", "mbcache"))
    assert b"/virtio" not in names
    disk.write_bytes(boot_code(root))
    run("mkfs.ext4", "-q", "-F", "-U", ROOT_UUID, "-E", f"offset={1 << 20},nodiscard", "-d", root, disk, f"{ROOT_MIB}M")
    shutil.rmtree(root)
    return disk
