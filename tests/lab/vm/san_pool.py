"""The pool `san`, on a disk of the lab's SAN, and a guest with a disk there."""

import time

from labkit.layout import SAN_PORTALS, SAN_TARGET
from labkit.vm_lab import lvm, wait_logged_out, wait_pool

GUEST = "10.80.0.51"
LUN = 7
DISK = "pool"


def condition(cluster):
    return next(line for line in cluster.ctl("pool", "list").stdout.splitlines() if line.startswith("san "))


def has_disk(cluster, host, lun):
    seen = cluster.lab.exec(host, ["ls", "/sys/class/scsi_device"]).stdout.split()
    return any(device.endswith(f":{lun}") for device in seen)


def run_lvm(cluster, command, *arguments):
    return cluster.lab.exec("hostC", lvm(command, *arguments)).stdout


def volumes(cluster):
    """What the group has."""
    return set(run_lvm(cluster, "lvs", "--noheadings", "-o", "lv_name", "san").split())


def add_pool(cluster):
    cluster.lab.san("lun", number=LUN, mib=512, disk=DISK)
    cluster.lab.san("chap", user="gantry", password="ours-and-long", mutual_user="array", mutual_password="its-own-one")
    where = f"iscsi://{','.join(SAN_PORTALS)}/{SAN_TARGET}"
    add = ["pool", "create", "san", where, "--lun", LUN, "--create"]
    chap = ["--chap-user", "gantry", "--chap-mutual-user", "array", "--chap-secret-file", "/run/chap"]
    result = cluster.ctl(*add, host="hostA", check=False, timeout=120)
    assert "requires CHAP" in result.stderr
    cluster.put_file("hostA", "/run/chap", "ours-and-long\nits-own-one\n")
    cluster.ctl(*add, *chap, host="hostA", timeout=120)
    assert "ours-and-long" not in cluster.whole_json("pool", "list")
    wait_pool(cluster, "san")


def delete_pool(cluster):
    cluster.ctl("pool", "delete", "san")
    wait_logged_out(cluster.lab)
    cluster.lab.san("remove", number=LUN)
    (cluster.lab.state / "san" / DISK).unlink()
    cluster.lab.san("chap")


def add_guest(cluster):
    """On hostB."""
    cluster.ctl("vol", "create", "san/web1", "16M", "--format", "raw", host="hostB", timeout=120)
    disk = ["disk = ['san/web1,raw,xvda,rw']"]
    options = {"memory": 64, "mb": 4, "rate": 1, "disk": False, "bare": True}
    options["extra"] = "gw.disk_rate=1 gw.tick_ms=50"  # each tick is costly in an emulator within an emulator
    config = cluster.guest_config("web1", GUEST, more=disk, **options)
    cluster.put_file("hostB", "/run/web1.cfg", config)
    since = time.monotonic()
    cluster.ctl("create", "/run/web1.cfg", "--host", "hostB", host="hostB", timeout=120)
    assert cluster.lab.observer.wait_tick(GUEST, since=since, timeout=120)


def delete_guest(cluster):
    cluster.ctl("destroy", "web1")
    cluster.ctl("undefine", "web1")
    cluster.ctl("vol", "delete", "san/web1", "--yes", timeout=120)
