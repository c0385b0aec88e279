"""The taps of guests, as the kernel of their host has them."""

import contextlib
import functools
import itertools
import socket
import struct

from lab.soak import witness
from lab.support.guest_frames import with_checksum
from labkit import linux

ETH_P_ALL, ETH_P_IP = 3, 0x0800
SENDER, RECEIVER = "192.0.2.5", "192.0.2.6"
SOURCE_PORTS = itertools.cycle(range(10000, 60000))  # so that each probe is a new connection


def names_of(uuid, nic, position):
    """Returns the two names that the tap of a NIC can have. A live update alternates between them."""
    fnv_1a = functools.reduce(lambda value, byte: (value ^ byte) * 16777619 % 2**32, uuid.encode(), 2166136261)
    return {f"vif{fnv_1a:08x}{separator}{nic['number'] - 1 if nic['number'] else position}" for separator in ".-"}


def _datagram(source_mac, mac, port):
    header = struct.pack("!BBHIBBH", 0x45, 0, 28, 0, 64, socket.IPPROTO_UDP, 0)
    header = with_checksum(header + socket.inet_aton(SENDER) + socket.inet_aton(RECEIVER), 10)
    ethernet = bytes.fromhex((mac + source_mac).replace(":", "")) + struct.pack("!H", ETH_P_IP)
    return ethernet + header + struct.pack("!4H", next(SOURCE_PORTS), port, 8, 0)


def delivered(lab, host, names, mac, probes):
    """Sends a guest a datagram for each (source MAC, port). Returns those that pass the filter, or None without a tap.

    The kernel filters a frame, and then shows it to the other packet sockets, before sendto() returns.
    """
    frames, passed = {_datagram(source, mac, port): (source, port) for source, port in probes}, set()
    with (
        linux.network_of(witness.init_pid(lab, host)),
        socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as sender,
        socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK) as listener,
    ):
        tap = next((name for _, name in socket.if_nameindex() if name in names), None)
        if not tap:
            return None
        with contextlib.suppress(OSError):  # no frame is left, or the tap has just been deleted
            listener.bind((tap, ETH_P_ALL))
            for frame in frames:
                with contextlib.suppress(OSError):  # it is dropped, by the filter or behind it
                    sender.sendto(frame, (tap, ETH_P_IP))
            while True:
                passed.add(frames.get(listener.recv(2048)))
    return passed - {None}
