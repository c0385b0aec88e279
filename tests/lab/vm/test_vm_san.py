"""Tests a pool on a SAN disk with two paths, which every host logs in to."""

import time

import pytest
from san_pool import GUEST, LUN, condition, has_disk

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import SAN_PORTALS, SAN_TARGET
from labkit.vm_lab import lvm

FAULT = "/run/gantry/fault"


def run_lvm(cluster, command, *arguments):
    return cluster.lab.exec("hostC", lvm(command, *arguments)).stdout


def volumes(cluster):
    """What the group has."""
    return set(run_lvm(cluster, "lvs", "--noheadings", "-o", "lv_name", "san").split())


def test_another_disk_is_refused(cluster, san):
    """A second pool on the disk; a disk without a volume group, of which nothing stays on the host."""
    where = f"iscsi://{SAN_PORTALS[0]}/{SAN_TARGET}"
    answer = cluster.ctl("pool", "add", "twice", where, "--lun", LUN, "--vg", "other", "--force", check=False)
    assert_refused(answer, Status.EXISTS, "'twice'", "'san'")
    cluster.lab.san("lun", number=LUN + 1, mib=64)
    answer = cluster.ctl("pool", "add", "empty", where, "--lun", LUN + 1, host="hostA", check=False, timeout=120)
    assert answer.returncode and "'empty'" in answer.stderr and "--create" in answer.stderr, answer
    assert not has_disk(cluster, "hostA", LUN + 1)
    cluster.lab.san("remove", number=LUN + 1)


def test_a_domain_moves_with_its_disk(cluster, guest):
    cluster.ctl("migrate", guest, "hostA", timeout=180)
    assert cluster.domain(guest)["host"] == "hostA"
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)


def test_what_belongs_to_a_domain_is_beside_its_disk(cluster, guest, san):
    """Its saved memory, and the UEFI variables of another one."""
    cluster.ctl("save", guest, timeout=180)
    assert "web1.image" in volumes(cluster)
    since = time.monotonic()
    cluster.ctl("start", guest, "--host", "hostC", timeout=180)
    assert cluster.lab.observer.wait_tick(GUEST, since=since, timeout=60)
    cluster.ctl("vol", "create", f"{san}/efi", "8M", "--format", "raw", host="hostB", timeout=120)
    config = f"name = 'efi'\ntype = 'hvm'\nfirmware = 'uefi'\nmemory = 64\nvif = []\ndisk = ['{san}/efi,raw,xvda,rw']\n"
    cluster.put_file("hostB", "/run/efi.cfg", config)
    cluster.ctl("create", "/run/efi.cfg", "--host", "hostB", host="hostB", timeout=120)
    cluster.ctl("migrate", "efi", "hostA", timeout=180)
    store = f"{cluster.domain('efi')['spec']['uuid']}.uefi"
    assert store in volumes(cluster)
    cluster.ctl("destroy", "efi")
    cluster.ctl("undefine", "efi")
    cluster.ctl("vol", "delete", f"{san}/efi", timeout=120)
    wait_until("nothing is left of them", lambda: not {store, "web1.image"} & volumes(cluster), 60, 1)


def test_a_volume_is_found_done_whose_maker_died(cluster, san):
    """Right after it got its name: the agent, then its whole host. Whoever goes on has it, and nobody else has."""
    tags = lambda name: run_lvm(cluster, "lvs", "--noheadings", "-o", "lv_tags", f"{san}/{name}.qcow2")  # noqa: E731
    cluster.put_file("hostB", FAULT, "volume.named=exit")
    cluster.ctl("vol", "create", f"{san}/made1", "8M", "--format", "qcow2", host="hostB", timeout=180)
    cluster.put_file("hostB", FAULT, "volume.named=pause")
    cluster.ctl("vol", "create", f"{san}/made2", "8M", "--format", "qcow2", "--no-wait", host="hostB")
    wait_until("it has its name", lambda: "made2.qcow2" in volumes(cluster), 120, 1)
    assert "gantry_made_by_" in tags("made2")
    cluster.lab.kill("hostB")
    state = lambda: cluster.json("vol", "show", f"{san}/made2")["state"]  # noqa: E731
    wait_until("another host has found it", lambda: state() == "ready", 240, 1)
    for name in ("made1", "made2"):
        wait_until("its maker is forgotten", lambda name=name: tags(name).split() == ["gantry"], 60, 1)
        cluster.ctl("vol", "resize", f"{san}/{name}", "16M", host="hostA", timeout=120)
        cluster.ctl("vol", "delete", f"{san}/{name}", host="hostA", timeout=120)
    cluster.switch_on("hostB", timeout=240)


def digest_of(cluster, volume, host):
    script = f"clusterctl vol export {volume} - --format raw | sha256sum"
    return cluster.lab.exec(host, ["sh", "-c", script], timeout=300).stdout


def test_clones_on_all_hosts_stand_on_one_volume(cluster, san):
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
        cluster.ctl("vol", "delete", f"{san}/{name}", timeout=120)
    cluster.ctl("template", "delete", "mould")
    cluster.ctl("vol", "delete", f"{san}/old", timeout=180)
    assert not volumes(cluster) & {"old.raw", "thin1.qcow2", "thin2.qcow2"}


DISK_MIB = 256


def log(cluster, host, name="gantry-agent"):
    return cluster.lab.exec(host, ["cat", f"/var/log/gantry/{name}.log"]).stdout


def device_mib(cluster, host):
    return int(cluster.lab.exec(host, ["blockdev", "--getsize64", "/dev/san/thin.qcow2"]).stdout) >> 20


@pytest.fixture
def writer(cluster, san):
    """A guest on hostB that fills its disk."""
    cluster.ctl("vol", "create", f"{san}/thin", f"{DISK_MIB}M", "--format", "qcow2", host="hostB", timeout=120)
    options = {"memory": 64, "mb": 4, "rate": 1, "disk": False, "bare": True, "extra": "gw.disk_rate=2"}
    config = cluster.guest_config("thin", "10.80.0.52", more=[f"disk = ['{san}/thin,qcow2,xvda,rw']"], **options)
    cluster.put_file("hostB", "/run/thin.cfg", config)
    cluster.ctl("create", "/run/thin.cfg", "--host", "hostB", host="hostB", timeout=120)
    cluster.console("thin", "fill", "DISK", timeout=120)
    yield "thin"
    cluster.ctl("destroy", "thin")
    cluster.ctl("undefine", "thin")
    cluster.ctl("vol", "delete", f"{san}/thin", timeout=120)


def test_a_volume_grows_before_its_guest_has_filled_it(cluster, writer, san):
    """While it stays, while it moves, and once a full group has room again."""
    wait_until("it has grown", lambda: device_mib(cluster, "hostB") > 80, 180, 1)
    assert f"volume '{san}/thin' (xvda) has to grow" not in log(cluster, "hostB")
    cluster.ctl("migrate", writer, "hostA", timeout=180)
    run_lvm(cluster, "lvcreate", "-y", "-an", "-Zn", "-Wn", "-l", "100%FREE", "-n", "other", san)
    wait_until("it waits for room", lambda: "is full" in cluster.domain(writer)["report"]["reason"], 240, 1)
    run_lvm(cluster, "lvremove", "-y", f"{san}/other")
    filled = f"DISK filled mb={DISK_MIB} bad=0"
    wait_until("all is written", lambda: filled in log(cluster, "hostA", "console-thin"), 240, 1)
    cluster.console(writer, "check", "DISK busy", timeout=120)
    checked = f"DISK checked mb={DISK_MIB} bad=0"
    wait_until("all is as it was written", lambda: checked in log(cluster, "hostA", "console-thin"), 300, 1)


def test_a_disk_grows_while_its_domain_runs(cluster, san, guest):
    """What is new reads as zeros, whatever another guest has left there."""
    home = cluster.domain(guest)["host"]

    def run(script):
        return cluster.lab.exec(home, ["sh", "-c", script], timeout=120).stdout

    cluster.ctl("vol", "create", f"{san}/old", "32M", "--format", "raw", host=home, timeout=120)
    run(f"lvm lvchange --config global/use_lvmlockd=1 -aey {san}/old.raw")
    run(f"tr '\\0' x < /dev/zero | head -c 32M > /dev/{san}/old.raw && sync")
    cluster.ctl("vol", "delete", f"{san}/old", host=home, timeout=120)
    cluster.ctl("vol", "resize", f"{san}/web1", "+32M", timeout=120)
    assert int(cluster.json("vol", "show", f"{san}/web1")["size_bytes"]) == 48 << 20
    assert int(run(f"blockdev --getsize64 /dev/{san}/web1.raw")) == 48 << 20
    run(f"cmp -i {16 << 20} -n {32 << 20} /dev/{san}/web1.raw /dev/zero")
    assert "grown_from" not in run(f"lvm lvs --config global/use_lvmlockd=1 -o lv_tags {san}")


def test_a_portal_less_is_warned_of_and_no_more(cluster, guest):
    cluster.lab.san("portal", number=2, up=False)
    wait_until("it is told", lambda: f"works, but portal {SAN_PORTALS[1]}" in condition(cluster), 90, 1)
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)
    cluster.lab.san("portal", number=2, up=True)
    wait_until("it is back", lambda: "works, but" not in condition(cluster), 120, 1)


def test_a_lost_hosts_domain_goes_on_with_its_disk(cluster, guest):
    """dlm gives the disk's lock away when the cluster has proven the host dead, and nobody has to help."""
    lost = cluster.domain(guest)["host"]
    cluster.lab.kill(lost)
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=180)
    assert cluster.domain(guest)["host"] != lost
    cluster.switch_on(lost, timeout=180)
