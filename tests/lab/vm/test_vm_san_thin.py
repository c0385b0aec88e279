"""Tests thin provisioning in a SAN pool: linked clones, and volumes that grow as their guest writes."""

import pytest
from san_pool import run_lvm, volumes

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused

DISK_MIB = 256
FREE_MIB = 176  # too little for the whole disk, however far the guest gets during its migration


def digest_of(cluster, volume, host):
    script = f"clusterctl vol export {volume} - --format raw | sha256sum"
    return cluster.lab.exec(host, ["sh", "-c", script], timeout=300).stdout


def test_linked_clones_on_all_hosts_share_one_base_volume(cluster, san):
    """They write at once, one of them moves, and the template's volume goes when the last one has gone."""
    cluster.lab.exec("hostA", ["sh", "-c", "head -c 16M /dev/urandom > /run/image"])
    image = ["/run/image", "--format", "raw", "--to", "raw"]
    cluster.ctl("vol", "import", f"{san}/old", *image, host="hostA", timeout=180)
    options = {"memory": 64, "mb": 4, "rate": 1, "disk": False, "bare": True, "extra": "gw.disk_rate=1"}
    config = cluster.guest_config("old", "10.80.0.53", more=[f"disk = ['{san}/old,raw,xvda,rw']"], **options)
    cluster.put_file("hostA", "/run/old.cfg", config)
    cluster.ctl("create", "--no-start", "/run/old.cfg", host="hostA")
    cluster.ctl("template", "create", "mould", "--from", "old")
    cluster.ctl("clone", "mould", "thin[1-2]", "--no-start", timeout=240)
    content = cluster.lab.exec("hostA", ["sh", "-c", "sha256sum < /run/image"]).stdout
    assert digest_of(cluster, f"{san}/thin1", "hostB") == content
    homes = {"thin1": "hostA", "thin2": "hostB"}
    for name, host in homes.items():
        cluster.ctl("start", name, "--host", host, timeout=180)
        cluster.console(name, "fill", "DISK", timeout=120)
    for name, host in homes.items():
        filled = lambda name=name, host=host: "DISK filled mb=16 bad=0" in log(cluster, host, f"console-{name}")
        wait_until("all is written", filled, 240, 1)
    cluster.ctl("migrate", "thin1", "hostC", timeout=180)
    cluster.console("thin1", "check", "DISK busy", timeout=120)
    checked = lambda: "DISK checked mb=16 bad=0" in log(cluster, "hostC", "console-thin1")  # noqa: E731
    wait_until("all is as it was written", checked, 240, 1)
    assert digest_of(cluster, f"{san}/old", "hostC") == content
    for name in homes:
        assert_refused(cluster.ctl("template", "delete", "mould", check=False), Status.CONSTRAINT, name, "vol move")
        cluster.ctl("destroy", name)
        cluster.ctl("undefine", name)
        cluster.ctl("vol", "delete", f"{san}/{name}", "--yes", timeout=120)
    cluster.ctl("template", "delete", "mould")
    cluster.ctl("vol", "delete", f"{san}/old", "--yes", timeout=180)
    assert not volumes(cluster) & {"old.raw", "thin1.qcow2", "thin2.qcow2"}


def log(cluster, host, name="gantry-agent"):
    return cluster.lab.exec(host, ["cat", f"/var/log/gantry/{name}.log"]).stdout


def device_mib(cluster, host):
    return int(cluster.lab.exec(host, ["blockdev", "--getsize64", "/dev/san/thin.qcow2"]).stdout) >> 20


@pytest.fixture
def writer(cluster, san):
    """A guest on hostB that fills its disk, in a group that the logical volume `other` has nearly filled."""
    cluster.ctl("vol", "create", f"{san}/thin", f"{DISK_MIB}M", "--format", "qcow2", host="hostB", timeout=120)
    free_mib = float(run_lvm(cluster, "vgs", "--noheadings", "--nosuffix", "--units", "m", "-o", "vg_free", san))
    run_lvm(cluster, "lvcreate", "-y", "-an", "-Zn", "-Wn", "-L", f"{free_mib - FREE_MIB}m", "-n", "other", san)
    options = {"memory": 64, "mb": 4, "rate": 1, "disk": False, "bare": True}
    options["extra"] = "gw.disk_rate=2 gw.tick_ms=10"  # it makes one request in two ticks
    config = cluster.guest_config("thin", "10.80.0.52", more=[f"disk = ['{san}/thin,qcow2,xvda,rw']"], **options)
    cluster.put_file("hostB", "/run/thin.cfg", config)
    cluster.ctl("create", "/run/thin.cfg", "--host", "hostB", host="hostB", timeout=120)
    cluster.console("thin", "fill", "DISK", timeout=120)
    yield "thin"
    cluster.ctl("destroy", "thin")
    cluster.ctl("undefine", "thin")
    cluster.ctl("vol", "delete", f"{san}/thin", "--yes", timeout=120)


def test_thin_san_volume_is_extended_before_it_fills(cluster, writer, san):
    """While it stays, while it moves, and once a full group has capacity again."""
    wait_until("it has grown", lambda: device_mib(cluster, "hostB") > 80, 180, 1)
    assert f"volume '{san}/thin' (xvda) has to grow" not in log(cluster, "hostB")
    cluster.ctl("migrate", writer, "hostA", timeout=180)
    wait_until("it waits for space", lambda: "is full" in cluster.domain(writer)["report"]["reason"], 240, 1)
    wait_until("it is a condition", lambda: cluster.events("disk-growth-failing"), 120, 1)
    run_lvm(cluster, "lvremove", "-y", f"{san}/other")
    filled = f"DISK filled mb={DISK_MIB} bad=0"
    wait_until("all is written", lambda: filled in log(cluster, "hostA", "console-thin"), 240, 1)
    wait_until("it is resolved", lambda: "growth" not in str(cluster.domain(writer).get("conditions")), 120, 1)
    cluster.console(writer, "check", "DISK busy", timeout=120)
    checked = f"DISK checked mb={DISK_MIB} bad=0"
    wait_until("all is as it was written", lambda: checked in log(cluster, "hostA", "console-thin"), 300, 1)
