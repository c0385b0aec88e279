"""Moves a host's only NIC to a bridge: connections survive, and without a confirmation the change is
reverted."""

import contextlib
import os
import subprocess

import pytest

from labkit import Lab
from labkit.cluster import wait_until
from labkit.layout import host_address

ADDRESS = host_address("hostA")
FILE = f"auto lo eth0\niface lo inet loopback\niface eth0 inet static\n    address {ADDRESS}/24\n"
ECHO = """
import socket
server = socket.create_server(("", 7000))
print("listens", flush=True)
one = server.accept()[0]
while data := one.recv(1): one.sendall(data)
"""
CLIENT_SCRIPT = f"""
import socket, sys
server = socket.create_connection(("{ADDRESS}", 7000), timeout=60)
for line in sys.stdin:
    server.sendall(b"x")
    print(server.recv(1).decode(), flush=True)
"""


@pytest.fixture(scope="module")
def lab():
    """Two hosts; of hostA ifupdown sets the NIC up."""
    with Lab(f"make-bridge-{os.getpid()}", hosts=2, with_parent=os.getpid()) as lab:
        # Its own files, and not those of the machine.
        directories = " ".join(f"/run/etc-network/if-{step}.d" for step in ("pre-up", "up", "down", "post-down"))
        lab.exec("hostA", ["sh", "-c", f"mkdir -p {directories} && mount --bind /run/etc-network /etc/network"])
        lab.exec("hostA", ["sh", "-c", "cat > /etc/network/interfaces"], input=FILE)
        yield lab


@contextlib.contextmanager
def session(lab):
    """A connection from hostB, as of somebody who types: the function says whether it still answers."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with lab.spawn("hostA", ["/usr/bin/python3", "-c", ECHO], **pipes) as server:
        assert server.stdout.readline() == "listens\n"
        with lab.spawn("hostB", ["/usr/bin/python3", "-c", CLIENT_SCRIPT], **pipes) as client:

            def is_responding():
                client.stdin.write("\n")
                client.stdin.flush()
                return client.stdout.readline() == "x\n"

            try:
                assert is_responding()
                yield is_responding
            finally:
                server.kill()


def addresses(lab, interface):
    return lab.exec("hostA", ["ip", "-4", "address", "show", interface], check=False).stdout


def make_bridge(lab, *args):
    return lab.exec("hostA", ["clusterctl", "cluster", "make-bridge", *args], timeout=60)


def test_unconfirmed_bridge_change_is_rolled_back(lab):
    with session(lab) as is_responding:
        assert "make-bridge --keep" in make_bridge(lab, "br0", "eth0").stdout
        assert ADDRESS in addresses(lab, "br0") and ADDRESS not in addresses(lab, "eth0")
        assert is_responding()
        wait_until("the NIC has its address again", lambda: ADDRESS in addresses(lab, "eth0"), 90, 1)
        assert not addresses(lab, "br0") and is_responding()
    assert lab.exec("hostA", ["cat", "/etc/network/interfaces"]).stdout == FILE


def test_confirmed_bridge_persists_across_reboot(lab):
    with session(lab) as is_responding:
        make_bridge(lab, "br0", "eth0")
        make_bridge(lab, "--keep")
        assert is_responding()
    assert lab.exec("hostA", ["cat", "/etc/network/interfaces.gantry-before"]).stdout == FILE
    lab.exec("hostA", ["ifdown", "br0"])
    assert not addresses(lab, "br0")
    lab.exec("hostA", ["ifup", "--all"])
    assert ADDRESS in addresses(lab, "br0")
