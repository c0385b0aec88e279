"""A small Debian guest that stands for Windows with BitLocker: it boots through Debian's signed shim and GRUB, and has
a LUKS disk that is sealed to its TPM. All of it runs from an initramfs that is built from the package archive."""

import re
import shutil
import subprocess
from pathlib import Path

from lab.support.cloud_guest import SUITE, run
from labkit.initramfs import BUSYBOX, Archive, newest_kernel

PACKAGES = (
    "systemd,cryptsetup-bin,mokutil,shim-signed,grub-efi-amd64-signed,tpm2-tools,libtss2-esys-3.0.2-0,libtss2-mu0,"
    "libtss2-rc0,libtss2-tcti-device0"
)
PROGRAMS = ["usr/bin/mokutil", "usr/bin/systemd-cryptenroll", "usr/bin/tpm2", "sbin/cryptsetup",
            "lib/systemd/systemd-cryptsetup"]
# The programs load these when they need them.
LOADED = ["libtss2-esys.so.0", "libtss2-rc.so.0", "libtss2-mu.so.0", "libtss2-tcti-device.so.0", "libcryptsetup.so.12",
          "libgcc_s.so.1", "cryptsetup/libcryptsetup-token-systemd-tpm2.so"]
LOADER = "/lib64/ld-linux-x86-64.so.2"
MODULES = ["virtio_pci", "virtio_blk", "efivarfs", "dm_crypt", "xts", "ecb"]
GRUB = "linux /vmlinuz console=ttyS0 quiet cryptomgr.notests mitigations=off\ninitrd /initrd\nboot\n"
# Each boot tries to open the disk, and says how that went. Words that are typed at the console run the functions.
INIT = b"""#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/sbin:/usr/bin:/bin DM_DISABLE_UDEV=1 TPM2TOOLS_TCTI=device:/dev/tpmrm0 ENV=/functions
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev
for module in $(cat /modules/order); do insmod /modules/$module; done
mount -t efivarfs efivarfs /sys/firmware/efi/efivars
. /functions
look > /at-boot
exec sh
"""
FUNCTIONS = b"""
unlock() { /lib/systemd/systemd-cryptsetup attach data /dev/vdb - tpm2-device=/dev/tpmrm0,headless=1 2> /unlock.log; }
lock() { cryptsetup close data; }
look() { if unlock; then echo "DISK open $(head -c 8 /dev/mapper/data)"; lock; else echo "DISK locked"; fi; }
# As Windows does, it takes charge of the TPM's protection against guessing, which counts power failures too.
seal() {
    tpm2 dictionarylockout --setup-parameters --max-tries 32 --recovery-time 600 --lockout-recovery-time 86400 &&
    printf secret | cryptsetup luksFormat -q --pbkdf pbkdf2 --pbkdf-force-iterations 1000 /dev/vdb - &&
    PASSWORD=secret systemd-cryptenroll --tpm2-device=/dev/tpmrm0 --tpm2-pcrs=7 /dev/vdb && put "$1"
}
put() { unlock && printf %-8s "$1" | dd of=/dev/mapper/data conv=fsync 2> /dev/null && lock; echo "PUT $?"; }
clear_tpm() { tpm2 clear; echo "CLEARED $?"; }
"""


def add_file(archive, added, name, content, mode=0o100755):
    for directory in reversed(Path(name).parents[:-1]):
        if directory not in added:
            archive.add(str(directory), 0o040755)
            added.add(directory)
    archive.add(name, mode, content)


def initramfs(root, modules):
    archive, added = Archive(), set()
    libraries = [next(root.glob(f"**/x86_64-linux-gnu/{name}")).relative_to(root) for name in LOADED]
    files = {*PROGRAMS, *map(str, libraries)}
    for name in sorted(files):
        needed = subprocess.check_output(["chroot", root, LOADER, "--list", f"/{name}"], text=True)
        files |= set(re.findall(r"\s/(\S+) \(0x", needed))
    for name in sorted(files):
        # Links lead to places in the root. libcryptsetup looks for its plug-ins below /lib.
        content = subprocess.check_output(["chroot", root, "/bin/cat", f"/{name}"])
        add_file(archive, added, re.sub(r"^usr/(?=lib/.*/cryptsetup/)", "", name), content)
    for name in ("dev", "proc", "sys", "run", "run/cryptsetup", "modules"):
        archive.add(name, 0o040755)
    archive.add("dev/console", 0o020600, device=(5, 1))
    add_file(archive, added, "bin/busybox", BUSYBOX.read_bytes())
    add_file(archive, added, "init", INIT)
    add_file(archive, added, "functions", FUNCTIONS)
    archive.add_modules(modules, MODULES)
    return archive.finish()


def image(directory):
    """Makes the guest's first disk, and returns its path. It takes about a minute."""
    root, esp, disk = directory / "root", directory / "esp", directory / "sealed.qcow2"
    run("mmdebstrap", "--quiet", "--mode=root", "--variant=extract", f"--include={PACKAGES},coreutils", SUITE, root)
    modules, kernel = newest_kernel("cloud-amd64")
    for name in ("EFI/BOOT", "EFI/debian"):
        (esp / name).mkdir(parents=True)
    shutil.copy(root / "usr/lib/shim/shimx64.efi.signed", esp / "EFI/BOOT/BOOTX64.EFI")
    shutil.copy(root / "usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed", esp / "EFI/BOOT/grubx64.efi")
    (esp / "EFI/debian/grub.cfg").write_text(GRUB)
    shutil.copy(kernel, esp / "vmlinuz")
    (esp / "initrd").write_bytes(initramfs(root, modules))
    # QEMU shows a directory as a disk with a FAT partition.
    run("qemu-img", "convert", "-O", "qcow2", f"fat:{esp}", disk)
    shutil.rmtree(root)
    shutil.rmtree(esp)
    return disk
