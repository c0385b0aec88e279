"""Sends frames as a guest: writes them to QEMU's own descriptor of a tap. Runs on the guest's host, as root.

Standard input has JSON: "nic" (its position; the host runs one domain), "mac" and "ip" of the sender, "tos", "hops"
(MAC addresses, each of which gets all packets) and "packets": [address, protocol, port] and perhaps a payload in hex.
"""

import ctypes
import fcntl
import ipaddress
import json
import os
import re
import struct
import sys
from pathlib import Path

PIDFD_GETFD, TUNGETVNETHDRSZ = 438, 0x800454D7
SOURCE_PORT, SOURCE6 = 700, "fe80::99"


def open_tap(nic):
    for process in Path("/proc").glob("[0-9]*"):
        try:
            for info in (process / "fdinfo").iterdir():
                if re.search(rf"^iff:\svif\w+\.{nic}$", info.read_text(), re.M):
                    return ctypes.CDLL(None).syscall(PIDFD_GETFD, os.pidfd_open(int(process.name)), int(info.name), 0)
        except OSError:
            continue
    sys.exit(f"no process has the tap of NIC {nic}")


def with_checksum(data, at, pseudo_header=b""):
    total = int.from_bytes(pseudo_header + data, "big") % 0xFFFF
    return data[:at] + struct.pack("!H", 0xFFFF - total) + data[at + 2 :]


def packet(job, address, protocol, port, payload=""):
    """The EtherType and what follows it: a SYN, or a datagram."""
    to, data = ipaddress.ip_address(address), bytes.fromhex(payload)
    ends = ipaddress.ip_address(job["ip"] if to.version == 4 else SOURCE6).packed + to.packed
    if protocol == "tcp":
        number, at, body = 6, 16, struct.pack("!HHIIBBHI", SOURCE_PORT, port, 1, 0, 0x50, 2, 1024, 0)
    else:
        number, at, body = 17, 6, struct.pack("!4H", SOURCE_PORT, port, 8 + len(data), 0) + data
    body = with_checksum(body, at, ends + struct.pack("!HH", number, len(body)))
    if to.version == 6:
        return struct.pack("!HIHBB", 0x86DD, 6 << 28 | job["tos"] << 20, len(body), number, 64) + ends + body
    header = struct.pack("!BBHIBBH", 0x45, job["tos"], 20 + len(body), 0, 64, number, 0) + ends
    return b"\x08\x00" + with_checksum(header, 10) + body


def main():
    job = json.load(sys.stdin)
    tap = open_tap(job["nic"])
    virtio_header = bytes(struct.unpack("i", fcntl.ioctl(tap, TUNGETVNETHDRSZ, bytes(4)))[0])
    heads = [virtio_header + bytes.fromhex((hop + job["mac"]).replace(":", "")) for hop in job["hops"]]
    for one in job["packets"]:
        rest = packet(job, *one)
        for head in heads:
            os.write(tap, head + rest)


if __name__ == "__main__":
    main()
