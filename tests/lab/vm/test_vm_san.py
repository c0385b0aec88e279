"""Tests a pool on a SAN disk with two paths, which every host logs in to."""

import time

from san_pool import GUEST, LUN, condition, has_disk, run_lvm, volumes

from lab.support import round_trip
from lab.support.failover import boots, consensus_timeouts
from labkit.cluster import STORE, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import SAN_PORTALS, SAN_TARGET
from labkit.vm_lab import wait_pool

FAULT = "/run/gantry/fault"


def test_pool_add_rejects_used_or_uninitialized_lun(cluster, san):
    """A second pool on the disk; a disk without a volume group, of which nothing stays on the host."""
    where = f"iscsi://{SAN_PORTALS[0]}/{SAN_TARGET}"
    result = cluster.ctl("pool", "create", "twice", where, "--lun", LUN, "--vg", "other", "--force", check=False)
    assert_refused(result, Status.EXISTS, "'twice'", "'san'")
    cluster.lab.san("lun", number=LUN + 1, mib=64)
    result = cluster.ctl("pool", "create", "empty", where, "--lun", LUN + 1, host="hostA", check=False, timeout=120)
    assert result.returncode and "'empty'" in result.stderr and "--create" in result.stderr, result
    assert not has_disk(cluster, "hostA", LUN + 1)
    cluster.lab.san("remove", number=LUN + 1)


def test_domain_on_san_migrates(cluster, guest):
    cluster.ctl("migrate", guest, "hostA", timeout=180)
    assert cluster.domain(guest)["host"] == "hostA"
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)


def test_saved_memory_and_uefi_variables_are_stored_on_san(cluster, guest, san):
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
    cluster.ctl("vol", "delete", f"{san}/efi", "--yes", timeout=120)
    wait_until("nothing is left of them", lambda: not {store, "web1.image"} & volumes(cluster), 60, 1)


def test_round_trip_of_backup_on_san(cluster, san):
    cluster.lab.store_path("san-backups").mkdir(exist_ok=True)
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/san-backups", "--key-file", "/etc/gantry/nas.key")
    db, old = round_trip.add_domain(cluster, san, "raw,rw", "qcow2,rw", "raw,ro")
    cluster.ctl("backup", "create", db, timeout=300)
    cluster.ctl("restore", "--backup", f"{db}@last", timeout=300)
    round_trip.assert_disks(cluster, db, old)
    new = round_trip.volumes_of(cluster, db)
    cluster.ctl("undefine", db)
    for volume in old + new:
        cluster.ctl("vol", "delete", volume, "--yes", timeout=120)
    cluster.ctl("repo", "delete", "nas")


def test_volume_creation_survives_agent_and_host_failure(cluster, san):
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
        cluster.ctl("vol", "delete", f"{san}/{name}", "--yes", host="hostA", timeout=120)
    cluster.switch_on("hostB", timeout=240)
    wait_pool(cluster, san)


def test_online_resize_on_san_exposes_only_zeros(cluster, san, guest):
    """What is new reads as zeros, whatever another guest has left there."""
    home = cluster.domain(guest)["host"]

    def run(script):
        return cluster.lab.exec(home, ["sh", "-c", script], timeout=120).stdout

    cluster.ctl("vol", "create", f"{san}/old", "32M", "--format", "raw", host=home, timeout=120)
    run(f"lvm lvchange --config global/use_lvmlockd=1 -aey {san}/old.raw")
    run(f"tr '\\0' x < /dev/zero | head -c 32M > /dev/{san}/old.raw && sync")
    cluster.ctl("vol", "delete", f"{san}/old", "--yes", host=home, timeout=120)
    cluster.ctl("vol", "resize", f"{san}/web1", "+32M", timeout=120)
    assert int(cluster.json("vol", "show", f"{san}/web1")["size_bytes"]) == 48 << 20
    assert int(run(f"blockdev --getsize64 /dev/{san}/web1.raw")) == 48 << 20
    run(f"cmp -i {16 << 20} -n {32 << 20} /dev/{san}/web1.raw /dev/zero")
    assert "grown_from" not in run(f"lvm lvs --config global/use_lvmlockd=1 -o lv_tags {san}")


def test_iscsi_portal_loss_only_warns(cluster, guest):
    cluster.lab.san("portal", number=2, up=False)
    wait_until("it is told", lambda: f"works, but portal {SAN_PORTALS[1]}" in condition(cluster), 90, 1)
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)
    cluster.lab.san("portal", number=2, up=True)
    wait_until("it is back", lambda: "works, but" not in condition(cluster), 120, 1)


def test_ten_seconds_without_network_cost_nothing_beside_dlm(cluster, guest):
    assert consensus_timeouts(cluster) == {14000 - cluster.lab.token}
    host, began, before = cluster.domain(guest)["host"], time.time() * 1000, boots(cluster)
    cluster.lab.cut(host)
    time.sleep(10)
    cluster.lab.heal()
    time.sleep(20)
    cluster.ctl("vol", "create", "san/after-gap", "4M", host=host, timeout=180)
    cluster.ctl("vol", "delete", "san/after-gap", "--yes", host=host, timeout=180)
    assert not cluster.events("host-lost", began) and boots(cluster) == before
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)


def test_domain_on_san_fails_over(cluster, guest):
    """dlm gives the disk's lock away when the cluster has confirmed the host dead, and nobody has to help."""
    lost = cluster.domain(guest)["host"]
    cluster.lab.kill(lost)
    assert cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=180)
    assert cluster.domain(guest)["host"] != lost
    cluster.switch_on(lost, timeout=180)
    wait_pool(cluster, "san")
