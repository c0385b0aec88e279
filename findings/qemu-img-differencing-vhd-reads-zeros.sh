#!/bin/bash
# qemu-img 7.2 (Debian 12) takes a differencing VHD for a complete disk. `info` shows no backing file, and `convert`
# succeeds with zeros in place of the parent's data, although the parent lies beside it. libvhdi 20210425 reads that
# data from the same two files.
#
# Snapshots of XenServer and Hyper-V have this type. Gantry refuses to import it (storage/image_file.c).
#
# Needs apt, python3 and the libraries of qemu-utils.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download -qq 'qemu-utils=1:7.2*' libvhdi1=20210425-1+b2 python3-libvhdi=20210425-1+b2 2>/dev/null
for package in *.deb; do dpkg -x "$package" root; done
export PATH=$work/root/usr/bin:$PATH LD_LIBRARY_PATH=$work/root/usr/lib/x86_64-linux-gnu
export PYTHONPATH=$work/root/usr/lib/python3/dist-packages
qemu-img --version | sed -n 1p
printf data > disk.raw
truncate -s 4M disk.raw
qemu-img convert -O vpc disk.raw parent.vhd
qemu-img create -q -f vpc child.vhd 4M
got=$(/usr/bin/python3 - <<'END'
import json, subprocess
from pathlib import Path
import pyvhdi

def seal(block, at):
    block[at:at + 4] = bytes(4)
    block[at:at + 4] = (~sum(block) & 0xFFFFFFFF).to_bytes(4, "big")

# An empty dynamic disk becomes a child that has not been written yet: its type, its parent's ID, time and name.
parent, empty = Path("parent.vhd").read_bytes(), Path("child.vhd").read_bytes()
footer, header = bytearray(empty[:512]), bytearray(empty[512:1536])
footer[60:64] = (4).to_bytes(4, "big")
header[40:56], header[56:60] = parent[68:84], parent[24:28]
header[64:84] = "parent.vhd".encode("utf-16-be")
seal(footer, 64)
seal(header, 36)
Path("child.vhd").write_bytes(footer + header + empty[1536:-512] + footer)

below, child = pyvhdi.open("parent.vhd"), pyvhdi.open("child.vhd")
child.set_parent(below)
print("libvhdi:", child.parent_filename, child.read_buffer(4))
info = json.loads(subprocess.check_output(["qemu-img", "info", "--output=json", "child.vhd"]))
subprocess.check_call(["qemu-img", "convert", "-O", "raw", "child.vhd", "out.raw"])
print("qemu-img:", info["format"], info.get("backing-filename"), Path("out.raw").read_bytes()[:4])
END
)
echo "$got"
diff <(echo "$got") - <<'END'
libvhdi: parent.vhd b'data'
qemu-img: vpc None b'\x00\x00\x00\x00'
END
