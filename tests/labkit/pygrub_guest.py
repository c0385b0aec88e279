"""A Linux guest as xen-tools lays it out: a bare file system with its kernel and a menu, and no boot sector. It runs on
Xen and on QEMU. It appends its command line to /boots, prints `BOOT NUMBER LINE`, and runs the input of its console.
"""

import gzip
import shutil
import subprocess
import tempfile
from pathlib import Path

from .initramfs import BUSYBOX, Archive, newest_kernel, write_kernel
from .layout import GUEST_OPTIONS

MODULES = ["virtio_pci", "virtio_blk", "xen-blkfront", "crc32c_generic", "ext4", "evdev", "button"]
OPTIONS = "root=/dev/xvda2 " + GUEST_OPTIONS.replace("ttyS0", "hvc0")

INIT = b"""#!/bin/busybox sh
/bin/busybox mount -t proc proc /proc
mount -t devtmpfs dev /dev
for module in $(cat /modules/order); do insmod /modules/$module 2> /dev/null; done
root=$(sed 's/.*root=//; s/ .*//' /proc/cmdline)
until [ -b $root ]; do sleep 1; done
mount -t ext4 $root /root && mount --move /dev /root/dev && mount -t proc proc /root/proc
exec switch_root /root /start
"""
START = """#!/bin/busybox sh
for button in /dev/input/event*; do (head -c 24 $button > /dev/null 2>&1 && /sbin/poweroff) & done
cat /proc/cmdline >> /boots && sync
echo BOOT $(wc -l < /boots) $(cat /proc/cmdline)
while :; do read -r line && eval "$line" || sleep 1; done
"""
POWEROFF = "#!/bin/busybox sh\nmount -o remount,ro /\npoweroff -f\n"


def make_initrd(modules_directory, modules=MODULES):
    """It mounts the root of the command line, and runs /start there."""
    archive = Archive()
    for name in ("bin", "dev", "modules", "proc", "root"):
        archive.add(name, 0o040755)
    archive.add("dev/console", 0o020600, device=(5, 1))
    archive.add("init", 0o100755, INIT)
    archive.add("bin/busybox", 0o100755, BUSYBOX.read_bytes())
    archive.add_modules(modules_directory, modules)
    return gzip.compress(archive.finish(), 1)


def write_files(root, files):
    """files: path -> text, bytes, or a Path to copy. All become executable."""
    for name, content in files.items():
        path = Path(root, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        if isinstance(content, Path):
            shutil.copyfile(content, path)
        else:
            path.write_bytes(content.encode() if isinstance(content, str) else content)
        path.chmod(0o755)


def make_file_system(image, files, mib=4):
    with tempfile.TemporaryDirectory() as root:
        write_files(root, files)
        subprocess.run(["mkfs.ext4", "-qF", "-d", root, image, f"{mib}M"], check=True, stdout=subprocess.DEVNULL)


def make_linux_disk(image, modules=MODULES):
    """Its menu starts /boot/vmlinuz, a bzImage. /boot/vmlinux is the same kernel as an ELF file."""
    directory, kernel = newest_kernel("cloud-amd64")
    with tempfile.NamedTemporaryFile() as unpacked:
        write_kernel(kernel, unpacked.name)
        menu = f"default 0\ntimeout 1\ntitle Linux\nroot (hd0,0)\nkernel /boot/vmlinuz {OPTIONS}\ninitrd /boot/initrd\n"
        files = {"boot/vmlinuz": kernel, "boot/vmlinux": Path(unpacked.name), "boot/grub/menu.lst": menu}
        files |= {"boot/initrd": make_initrd(directory, modules), "bin/busybox": BUSYBOX}
        files |= {"start": START, "sbin/poweroff": POWEROFF, "dev/.keep": "", "proc/.keep": ""}
        make_file_system(image, files, 128)
