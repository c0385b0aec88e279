"""Builds initramfs archives for the machines that labs boot, from files that tools/setup provides.

Shared by the lab's guest (tests/lab/support/guest/mkinitramfs) and by hosts that are virtual machines (vm_host.py).
"""

import gzip
import lzma
import re
import shutil
import struct
import subprocess
from pathlib import Path

from .layout import SYSROOT, LabError

BUSYBOX = SYSROOT / "bin/busybox"
LZ4_LEGACY = b"\x02\x21\x4c\x18"
XZ = b"\xfd7zXZ\x00"


def newest_kernel(flavour, root=SYSROOT):
    """(modules directory, kernel image) of the newest kernel of Debian's flavour (cloud-amd64, amd64) below root.
    LabError if there is none."""
    found = []
    for directory in root.glob("lib/modules/*"):
        if not re.fullmatch(rf"[\d.]+[-+]\w+-{flavour}", directory.name):
            continue
        image = root / f"boot/vmlinuz-{directory.name}"
        if image.exists() and (directory / "modules.dep").exists():
            found.append(([int(part) for part in re.findall(r"\d+", directory.name)], directory, image))
    if not found:
        raise LabError(f"linux-image-{flavour} is missing in {root}: run tools/setup (for virtual hosts: with 'vm')")
    return max(found)[1:]


def module_order(directory, names):
    """Paths of the named modules and all they need, each after what it needs. What the kernel has built in is
    absent."""
    needs, by_name = {}, {}
    for line in (directory / "modules.dep").read_text().splitlines():
        path, _, dependencies = line.partition(":")
        needs[path] = dependencies.split()
        by_name[re.sub(r"\.ko(\.\w+)?$", "", Path(path).name).replace("-", "_")] = path
    order = []
    for name in names:
        path = by_name.get(name.replace("-", "_"))
        if path is None:
            continue
        # modules.dep lists what is needed deepest last
        order += [part for part in [*reversed(needs[path]), path] if part not in order]
    return order


def read_module(path):
    data = path.read_bytes()
    if path.suffix == ".xz":
        return lzma.decompress(data)
    if path.suffix == ".gz":
        return gzip.decompress(data)
    if path.suffix == ".zst":
        return subprocess.run(["zstd", "-dc", str(path)], check=True, stdout=subprocess.PIPE).stdout
    return data


class Archive:
    """A cpio archive in the kernel's newc format (Documentation/driver-api/early-userspace/buffer-format.rst)."""

    def __init__(self):
        self.data = bytearray()
        self.number = 0

    def add(self, name, mode, content=b"", device=(0, 0)):
        self.number += 1
        encoded = name.encode() + b"\0"
        fields = (self.number, mode, 0, 0, 1, 0, len(content), 0, 0, *device, len(encoded), 0)
        self.data += b"070701" + b"".join(b"%08X" % field for field in fields) + encoded
        self.pad()
        self.data += content
        self.pad()

    def add_modules(self, directory, names):
        """The named modules and what they need in modules/, and their order in modules/order."""
        order = module_order(directory, names)
        names = [re.sub(r"\.(xz|gz|zst)$", "", Path(path).name) for path in order]
        for path, name in zip(order, names):
            self.add(f"modules/{name}", 0o100644, read_module(directory / path))
        self.add("modules/order", 0o100644, "".join(f"{name}\n" for name in names).encode())

    def pad(self):
        self.data += b"\0" * (-len(self.data) % 4)

    def finish(self):
        self.add("TRAILER!!!", 0)
        return bytes(self.data)


def write_kernel(image, kernel):
    """The kernel as an ELF file, which QEMU starts at its PVH entry: a quarter less work at each boot than to
    have the guest
    unpack it. (Documentation/arch/x86/boot.rst: setup_sects, payload_offset, payload_length)"""
    data = Path(image).read_bytes()
    offset, length = struct.unpack_from("<II", data, 0x248)
    payload = data[(data[0x1f1] + 1) * 512 + offset:][:length]
    # The last four bytes are its length.
    if payload.startswith(LZ4_LEGACY):
        done = subprocess.run(["lz4", "-dc"], input=payload[:-4], check=True, stdout=subprocess.PIPE)
        Path(kernel).write_bytes(done.stdout)
    elif payload.startswith(XZ):
        Path(kernel).write_bytes(lzma.LZMADecompressor().decompress(payload))
    else:
        shutil.copyfile(image, kernel)  # packed in another way: it starts all the same
