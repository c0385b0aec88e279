"""Configures a disk of the lab's SAN on every host with standard tools."""

from concurrent.futures import ThreadPoolExecutor

from labkit.cluster import wait_until
from labkit.layout import SAN_PORTALS, SAN_TARGET

MULTIPATH = 'defaults {\n find_multipaths no\n user_friendly_names no\n}\nblacklist {\n devnode "^vd"\n}\n'


def on_all(lab, work):
    with ThreadPoolExecutor(len(lab.hosts)) as pool:
        return list(pool.map(work, lab.hosts))


def create_disk(lab, number, mib):
    """Adds a LUN to the SAN, and returns its WWID."""
    return f"36000000000000000{lab.san('lun', number=number, mib=mib)['serial']}"


def log_in(lab, host, wwid):
    """The SAN's disk by both portals, as one map."""
    lab.exec(host, ["tee", "/etc/multipath.conf"], input=MULTIPATH)
    lab.exec(host, ["multipathd", "reconfigure"])
    for portal in SAN_PORTALS:
        lab.exec(host, ["iscsiadm", "-m", "discovery", "-t", "st", "-p", portal])
    lab.exec(host, ["iscsiadm", "-m", "node", "-T", SAN_TARGET, "--login"])
    wait_map(lab, host, wwid, 30)


def wait_map(lab, host, wwid, timeout):
    wait_until(f"{host} has two paths", lambda: paths(lab, host, wwid).count("running") == 2, timeout, 1)
    lab.exec(host, ["udevadm", "settle"])  # multipath shows the map before it has a name in /dev/mapper


def log_out(lab, host):
    lab.exec(host, ["multipath", "-F"], check=False)
    lab.exec(host, ["iscsiadm", "-m", "node", "-T", SAN_TARGET, "--logout"])
    lab.exec(host, ["iscsiadm", "-m", "node", "-T", SAN_TARGET, "-o", "delete"])


def paths(lab, host, wwid):
    return lab.exec(host, ["multipath", "-ll", wwid], check=False).stdout
