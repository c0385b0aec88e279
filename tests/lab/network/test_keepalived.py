"""Tests Debian's keepalived in two guests that share an address, in a subnet of the cluster and behind the firewall."""

import gzip
import json
import re
import subprocess
from pathlib import Path

import pytest

from labkit.cluster import wait_until
from labkit.initramfs import Archive
from labkit.io_guest import shell

KEEPALIVED = Path("/usr/sbin/keepalived")
SHARED = "10.5.0.100"
PORT = 8000
# Advertisements are rare, so that a busy machine causes no takeover.
CONFIG = f"""vrrp_instance lb {{
    interface eth1
    virtual_router_id 51
    priority PRIORITY
    advert_int 4
    virtual_ipaddress {{
        {SHARED}/24
    }}
}}
"""
START = """#!/bin/sh
ip link set eth1 up
until udhcpc -i eth1 -n -q -f -s /bin/true 2>&1 | grep -q "lease of $1 "; do sleep 1; done
ip addr add $1/24 dev eth1
sed s/PRIORITY/$2/ /keepalived.conf > /tmp/conf
keepalived --dont-fork --log-console --vrrp --use-file /tmp/conf > /tmp/log 2>&1 < /dev/null &
until grep -qs Entering /tmp/log || ! kill -0 $!; do sleep 1; done
cat /tmp/log
"""


def write_initramfs(lab, path):
    """The lab's Linux guest, with keepalived and its libraries in a second archive."""
    listed = subprocess.run(["ldd", KEEPALIVED], check=True, capture_output=True, text=True).stdout
    libraries = [Path(name) for name in re.findall(r"/\S+", listed)]
    archive = Archive()
    for directory in sorted({parent for library in libraries for parent in library.parents[:-1]} | {Path("/run")}):
        archive.add(str(directory)[1:], 0o040755)
    for library in libraries:
        archive.add(str(library)[1:], 0o100755, library.read_bytes())
    archive.add("bin/keepalived", 0o100755, KEEPALIVED.read_bytes())
    archive.add("bin/keepalived-start", 0o100755, START.encode())
    archive.add("keepalived.conf", 0o100644, CONFIG.encode())
    path.write_bytes(Path(lab.guest_files(False)[1]).read_bytes() + gzip.compress(archive.finish(), 0))
    return path


def logged(cluster, guest, text):
    return int(shell(cluster, guest, f"grep -c '{text}' /tmp/log"))


def advertisements(cluster, guest):
    """How many the guest's keepalived has received; it writes the number some time after a signal."""
    query = "kill -USR2 $(cat /run/keepalived.pid); sleep 1; grep -m 1 Received /tmp/keepalived.stats"
    return int(match[1]) if (match := re.search(r"Received: (\d+)", shell(cluster, guest, query))) else 0


def server_of_shared_address(cluster):
    """The gateway connects to the address. Returns the domain that has answered."""
    network = cluster.json("net", "show", "lan")
    connect = f"exec 3<>/dev/tcp/{SHARED}/{PORT} && ip -j neigh show {SHARED}"
    done = cluster.lab.exec(network["gateway"], ["timeout", "5", "bash", "-c", connect], check=False)
    macs = {member["mac"]: member["domain"] for member in network["members"]}
    return macs.get(json.loads(done.stdout)[0].get("lladdr")) if done.returncode == 0 else None


@pytest.fixture(scope="module")
def pair(cluster, tmp_path_factory):
    """lb1 is the master, and lb2 hears it."""
    initramfs = write_initramfs(cluster.lab, tmp_path_factory.mktemp("keepalived") / "initrd")
    cluster.ctl("net", "create", "lan", "nat:10.5.0.0/24")
    cluster.ctl("fw", "add", "lb", "in", "vrrp", "from", "@tier=lb")
    cluster.ctl("fw", "add", "lb", "in", f"tcp/{PORT}", "from", "any")
    cluster.ctl("fw", "use", "lb", "--for", "@tier=lb")
    for name, host, own, priority in (("lb1", "hostA", "10.5.0.11", 200), ("lb2", "hostB", "10.5.0.12", 100)):
        more = [f'ramdisk = "{initramfs}"', f"vif = ['', 'bridge=lan,ip={own} {SHARED}']"]
        cluster.add_guest(name, host=host, memory=224, mb=1, rate=0, disk=False, extra=f"gw.listen={PORT}", more=more)
        cluster.ctl("label", name, "tier=lb")
        cluster.console(name, "status", "STATUS", timeout=60)  # a guest that still boots loses the beginning of a line
        started = shell(cluster, name, f"keepalived-start {own} {priority}")
        assert "Entering BACKUP" in started, started
    wait_until("lb1 has the address", lambda: server_of_shared_address(cluster) == "lb1", 60, 1)
    wait_until("lb2 hears lb1", lambda: advertisements(cluster, "lb2"), 30)


def test_keepalived_keeps_its_address_through_migrations(cluster, pair):
    cluster.ctl("migrate", "lb1", "hostC")
    cluster.ctl("migrate", "lb2", "hostA")
    assert server_of_shared_address(cluster) == "lb1"
    heard = advertisements(cluster, "lb2")
    wait_until("lb2 still hears lb1", lambda: advertisements(cluster, "lb2") > heard + 1, 60)
    assert (logged(cluster, "lb1", "Entering MASTER"), logged(cluster, "lb2", "Entering MASTER")) == (1, 0)
    assert cluster.ctl("net", "check", "lan", check=False).returncode == 0


def test_backup_takes_the_shared_address_over(cluster, pair):
    cluster.ctl("destroy", "lb1")
    wait_until("lb2 has the address", lambda: server_of_shared_address(cluster) == "lb2", 60, 1)
