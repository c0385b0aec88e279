"""A cluster whose volumes are in a real Ceph, used by the commands that a user types. Guests stamp their disks."""

import contextlib
import datetime
import filecmp
import os
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab.guests.test_windows import create as create_windows
from lab.memory.test_many_disks import DISKS, fail_over
from lab.support.failover import Watch, disklog, query_domain, whole_again
from lab.support.labs import make_lab
from labkit import ceph as labs_ceph
from labkit.cluster import POOL, STORE, Cluster, wait_until

MIB = 1 << 20
GUEST = {"memory": 128, "mb": 4, "rate": 0, "extra": "gw.disk_ms=50 gw.tick_ms=50"}
IMAGE = "shop.raw"
REFUSED_FOR = datetime.timedelta(days=3650)  # storage/drivers/ceph_clients.c


class CephWatch(Watch):
    def image(self, guest):
        return self.cluster.ceph.export(f"{guest}.raw")


@contextlib.contextmanager
def cluster_on_ceph(name, size):
    """With the pool POOL in a Ceph of `size` monitors and OSDs, the pool `nfs`, and the guest `shop`."""
    with make_lab(name) as lab, contextlib.ExitStack() as stack:
        cluster = Cluster(lab)
        with ThreadPoolExecutor() as background:
            created = background.submit(cluster.create_all, pool=False)
            cluster.ceph = stack.enter_context(labs_ceph.small_ceph(lab, size=size))
            created.result()
        cluster.ctl("pool", "create", POOL, cluster.ceph.target, *cluster.ceph.account)
        cluster.ctl("pool", "create", "nfs", f"nfs://{STORE}/pool")
        cluster.add_guest("shop", volume_mib=16, **GUEST)
        yield cluster


@pytest.fixture(scope="module")
def cluster():
    with cluster_on_ceph("ceph", 1) as cluster:
        yield cluster


@pytest.fixture
def ceph(cluster):
    whole_again(cluster)
    return cluster.ceph


def tick(cluster, guest="shop"):
    found = cluster.lab.observer.wait_tick(cluster.guests[guest], since=time.monotonic(), timeout=60)
    assert found, f"{guest} is silent"
    return found


def writes_on(cluster, guest="shop", more=10):
    """Before each record the guest reads its last one and the free block behind it. Returns its last tick."""
    first = tick(cluster, guest).disk_records
    wait_until(f"{guest} writes", lambda: tick(cluster, guest).disk_records > first + more, 90)
    last = tick(cluster, guest)
    assert not last.disk_errors and not last.verify_errors, last
    return last


def in_guest(cluster, command):
    """The output of a command, which is one line."""
    line = cluster.console("shop", f"echo SA''ID $({command})", "SAID", timeout=90, again=90)
    return line.partition("SAID")[2].strip()


def records(path):
    log = disklog.check_volume(path)
    assert log["ok"], log
    return log["records"]


def refused(cluster, *args):
    done = cluster.ctl(*args, check=False)
    assert done.returncode not in (0, 64), done
    return done.stderr


def other_host(cluster):
    return next(host for host in cluster.lab.hosts if host != query_domain(cluster, "shop")["host"])


def images(ceph):
    return sorted(ceph.json("rbd", "ls", labs_ceph.POOL))


def info(ceph, image):
    return ceph.json("rbd", "info", f"{labs_ceph.POOL}/{image}")


def snapshots(ceph, image):
    return ceph.json("rbd", "snap", "ls", f"{labs_ceph.POOL}/{image}")


def qemu_of(cluster):
    """The pid that the only QEMU of `shop` has outside of its host."""
    uuid = query_domain(cluster, "shop")["spec"]["uuid"]
    return int(subprocess.check_output(["pgrep", "-f", f"^[^ ]*qemu-system.*{uuid}"]))


def started_at(pid):
    ticks = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19])
    age = time.clock_gettime(time.CLOCK_BOOTTIME) - ticks / os.sysconf("SC_CLK_TCK")
    return datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(seconds=age)


def remove(cluster, *domains):
    for name in domains:
        disks = cluster.domain(name)["spec"]["disks"]
        cluster.ctl("destroy", name, check=False)
        cluster.ctl("undefine", name, "--yes")
        for disk in disks:
            cluster.ctl("vol", "delete", f"{disk['pool']}/{disk['volume']}", "--yes")
        cluster.guests.pop(name, None)


def test_migration_on_ceph_blocklists_no_client(cluster, ceph):
    watch, before, there = CephWatch(cluster), ceph.refused(), other_host(cluster)
    writes_on(cluster)
    cluster.ctl("migrate", "shop", there)
    watch.check(on={"shop": there})
    assert ceph.refused() == before


def test_live_update_on_ceph_blocklists_no_client(cluster, ceph):
    cluster.ctl("edit", "shop", "gantry_live_update=1")
    cluster.ctl("migrate", "shop", other_host(cluster))  # to shared memory
    cluster.ctl("edit", "shop", "gantry_live_update=default")
    watch, before = CephWatch(cluster), ceph.refused()
    cluster.ctl("live-update", "shop", "--in-place")
    writes_on(cluster)
    watch.check()
    assert ceph.refused() == before


def test_hosts_learn_the_addresses_of_ceph_daemons(cluster, ceph):
    """To keep guests from them."""
    learnt = lambda: cluster.lab.exec("hostA", ["cat", "/run/gantry/infrastructure"], check=False).stdout  # noqa: E731
    wait_until("the monitors have named them", lambda: "10.79.0.254" in learnt().split(), 60)


def test_rbd_volume_is_resized_online(cluster, ceph):
    size = info(ceph, IMAGE)["size"] + 16 * MIB
    cluster.ctl("vol", "resize", f"{POOL}/shop", "+16M")
    assert info(ceph, IMAGE)["size"] == size
    wait_until("the guest sees it", lambda: in_guest(cluster, "cat /sys/block/vda/size") == str(size // 512), 30)
    writes_on(cluster)


def test_failed_host_is_blocklisted_before_rbd_image_is_reopened(cluster, ceph):
    acknowledged = writes_on(cluster).disk_records
    watch, client = CephWatch(cluster), ceph.writer(IMAGE)
    cluster.lab.kill(query_domain(cluster, "shop")["host"])
    print(f"it runs again after {watch.wait_elsewhere('shop'):.2f} s")
    watch.check(started={"shop": 1})
    assert records(ceph.export(IMAGE)) > acknowledged
    # librbd would do it as well, but at the first write of the new QEMU, and for an hour.
    until = datetime.datetime.strptime(ceph.refused()[client], "%Y-%m-%dT%H:%M:%S.%f%z")
    assert abs(until - REFUSED_FOR - started_at(qemu_of(cluster))) < datetime.timedelta(hours=1)
    assert until - REFUSED_FOR < started_at(qemu_of(cluster))


def test_failover_blocklists_the_client_of_each_disk(cluster, ceph):
    source, home = (host for host in cluster.lab.hosts if host != cluster.domain("shop")["host"])
    cluster.add_guest_with_disks("wide", source, DISKS)
    cluster.ctl("migrate", "wide", home)
    records = ceph.run("rados", "-p", labs_ceph.POOL, "listomapkeys", ".gantry-clients").splitlines()
    clients = {record.split()[1] for record in records if record.startswith("wide")}
    assert len(clients) == DISKS and not clients & set(ceph.refused())
    fail_over(cluster, "wide")
    assert clients <= set(ceph.refused())
    cluster.ctl("destroy", "wide")
    cluster.ctl("undefine", "wide")
    del cluster.guests["wide"]
    cluster.switch_on(home)
    for number in range(DISKS):
        cluster.ctl("vol", "delete", f"{POOL}/wide{number}", "--yes")


def test_failed_host_is_blocklisted_before_its_volume_is_resized(cluster, ceph):
    home = next(host for host in cluster.lab.hosts if host != cluster.domain("shop")["host"])
    cluster.ctl("vol", "create", f"{POOL}/plain", "64M", "--format", "raw")
    cluster.put_file(home, "/run/plain.cfg", cluster.guest_config("plain", "10.80.0.99"))
    cluster.ctl("create", "/run/plain.cfg", "--host", home, "--no-ha", host=home)

    def clients():
        records = ceph.run("rados", "-p", labs_ceph.POOL, "listomapkeys", ".gantry-clients").splitlines()
        return {record.split()[1] for record in records if record.startswith("plain")}

    former = wait_until("its client is recorded", clients, 30)
    cluster.lab.kill(home)
    cluster.was_fenced(home)
    wait_until("it has no host", lambda: (query_domain(cluster, "plain") or {}).get("host") == "", 90)
    cluster.ctl("vol", "resize", f"{POOL}/plain", "+16M")
    assert former <= set(ceph.refused()) and not clients()
    cluster.ctl("undefine", "plain")
    cluster.ctl("vol", "delete", f"{POOL}/plain", "--yes")
    cluster.switch_on(home)


def test_rbd_driver_unit_tests_pass_against_real_ceph(cluster, ceph):
    """tests/unit/storage/test_ceph.c, which needs an empty pool."""
    ceph.add_pool("empty")
    settings = [f"GANTRY_TEST_CEPH=rbd:empty@{STORE}", f"GANTRY_TEST_CEPH_KEY={ceph.key_file}"]
    cluster.lab.exec("hostA", ["env", *settings, f"{cluster.lab.build}/tests/unit/test_ceph"], timeout=120)


def test_ceph_pool_add_reports_configuration_errors(cluster, ceph):
    ceph.add_pool("second")
    wrong = ceph.shared / "wrong"
    wrong.write_text(f"[client.gantry]\n\tkey = {ceph.run('ceph-authtool', '--gen-print-key')}")
    output = refused(cluster, "pool", "create", "x", f"rbd:second@{STORE}", "--user", "gantry", "--key-file", wrong)
    assert "refuses the user 'gantry'" in output
    assert "no pool 'none'" in refused(cluster, "pool", "create", "x", f"rbd:none@{STORE}", *ceph.account)
    assert "monitors" in refused(cluster, "pool", "create", "x", f"rbd:second@{STORE}:1", *ceph.account)
    assert POOL in refused(cluster, "pool", "create", "x", ceph.target, *ceph.account)
    cluster.ctl("pool", "check", POOL)
    key = ceph.key_file.read_text().split()[-1]
    for args in (["pool", "list", "-o", "json"], ["cluster", "export"], ["events"]):
        assert key not in cluster.ctl(*args).stdout


def test_missing_tpm_in_ceph_refuses_start(cluster, ceph):
    create_windows(cluster, "win")
    cluster.ctl("destroy", "win")
    store = cluster.domain("win")["spec"]["uuid"] + ".uefi"
    ceph.run("rbd", "rename", f"{labs_ceph.POOL}/{store}", f"{labs_ceph.POOL}/aside")
    assert "reset-nvram win" in refused(cluster, "start", "win")
    assert store in cluster.ctl("pool", "check", POOL, check=False).stdout
    ceph.run("rbd", "rename", f"{labs_ceph.POOL}/aside", f"{labs_ceph.POOL}/{store}")
    cluster.ctl("start", "win")
    cluster.ctl("destroy", "win")
    cluster.ctl("undefine", "win", "--yes")
    cluster.ctl("vol", "delete", f"{POOL}/win", "--yes")
    wait_until("the store is deleted", lambda: images(ceph) == [IMAGE], 90)


def test_rbd_snapshots_are_created_and_reverted(cluster, ceph):
    then = writes_on(cluster)
    cluster.ctl("snapshot", "create", "shop", "disks")
    cluster.ctl("snapshot", "create", "shop", "all", "--memory")
    assert len(snapshots(ceph, IMAGE)) == 2
    late = writes_on(cluster, more=60)
    requested_at = time.monotonic()
    cluster.ctl("snapshot", "revert", "--yes", "shop", "all", "--force", "--host", other_host(cluster))
    assert writes_on(cluster).boot == then.boot
    back = min(one.disk_records for one in cluster.lab.observer.ticks(cluster.guests["shop"], since=requested_at))
    assert then.disk_records <= back < late.disk_records
    cluster.ctl("destroy", "shop")
    cluster.ctl("snapshot", "revert", "shop", "disks", "--yes")
    assert then.disk_records <= records(ceph.export(IMAGE)) <= back
    cluster.ctl("snapshot", "delete", "shop", "disks", "--yes")
    cluster.ctl("start", "shop")
    cluster.ctl("snapshot", "delete", "shop", "all", "--yes")
    writes_on(cluster)
    assert not snapshots(ceph, IMAGE)
    wait_until("the memory is deleted", lambda: images(ceph) == [IMAGE], 60)


def test_template_clones_use_rbd_cloning(cluster, ceph):
    cluster.add_guest("old", volume_mib=16, **GUEST)
    writes_on(cluster, "old")
    cluster.ctl("destroy", "old")
    cluster.ctl("template", "create", "mould", "--from", "old")
    address = cluster.guests.pop("old")
    base = records(ceph.export("old.raw"))
    cluster.ctl("clone", "mould", "web1")
    cluster.ctl("clone", "mould", "web2", "--no-start")
    cluster.ctl("clone", "mould", "whole", "--full", "--no-start")
    for name in ("web1.raw", "web2.raw"):
        assert info(ceph, name)["parent"]["image"] == "old.raw"
    cluster.guests["web1"] = address
    assert writes_on(cluster, "web1").disk_records > base
    assert "parent" not in info(ceph, "whole.raw")
    assert records(ceph.export("old.raw")) == records(ceph.export("whole.raw")) == base
    assert "in use" in refused(cluster, "template", "delete", "mould")
    cluster.ctl("migrate", "web1", next(h for h in cluster.lab.hosts if h != cluster.domain("web1")["host"]))
    writes_on(cluster, "web1")
    cluster.ctl("vol", "move", f"{POOL}/web2", "nfs")
    assert records(cluster.lab.store_path("web2.raw")) == base
    remove(cluster, "web1", "web2", "whole")
    assert not snapshots(ceph, "old.raw")
    cluster.ctl("template", "delete", "mould")
    cluster.ctl("vol", "delete", f"{POOL}/old", "--yes")
    assert images(ceph) == [IMAGE]


def test_image_is_imported_attached_and_exported(cluster, ceph):
    given, packed, got = (ceph.shared / name for name in ("given.raw", "given.qcow2", "got.raw"))
    given.write_bytes(os.urandom(5 * MIB) + bytes(3 * MIB))
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", given, packed], check=True)
    cluster.ctl("vol", "import", f"{POOL}/data", packed)
    # By now QEMU is a user of its own, who cannot read the key.
    cluster.ctl("vol", "attach", f"{POOL}/data", "shop", "--as", "xvdb")
    digest = subprocess.check_output(["md5sum", given], text=True).split()[0]
    wait_until("the guest reads it", lambda: digest in in_guest(cluster, "md5sum /dev/vdb"), 60)
    cluster.ctl("vol", "detach", f"{POOL}/data")
    cluster.ctl("vol", "export", f"{POOL}/data", got, "--format", "raw")
    assert filecmp.cmp(given, got, shallow=False)
    cluster.ctl("vol", "clone", f"{POOL}/data", "nfs/data")
    assert filecmp.cmp(given, cluster.lab.store_path("data.raw"), shallow=False)
    for pool in (POOL, "nfs"):
        cluster.ctl("vol", "delete", f"{pool}/data", "--yes")
    assert images(ceph) == [IMAGE]


def test_disk_moves_out_of_ceph_and_back_under_write_load(cluster, ceph):
    watch = CephWatch(cluster)
    cluster.ctl("vol", "move", f"{POOL}/shop", "nfs")
    assert writes_on(cluster).disk_records <= records(cluster.lab.store_path(IMAGE))
    wait_until("the image is deleted", lambda: not images(ceph), 60)
    cluster.ctl("vol", "move", "nfs/shop", POOL)
    watch.check()
    wait_until("the file is deleted", lambda: not cluster.lab.store_path(IMAGE).exists(), 60)


@pytest.mark.parametrize("runs", [True, False])
def test_qcow2_volume_moved_to_ceph_becomes_raw(cluster, ceph, runs):
    cluster.ctl("vol", "create", "nfs/thin", "16M", "--format", "qcow2")
    cluster.add_guest("thin", disk=False, more=["disk = ['nfs/thin,qcow2,xvda,rw']"], **GUEST)
    written = writes_on(cluster, "thin").disk_records
    if not runs:
        cluster.ctl("destroy", "thin")
    cluster.ctl("vol", "move", "nfs/thin", POOL)
    assert records(ceph.export("thin.raw")) >= written
    if not runs:
        cluster.ctl("start", "thin")
    cluster.ctl("migrate", "thin", next(h for h in cluster.lab.hosts if h != cluster.domain("thin")["host"]))
    assert writes_on(cluster, "thin").disk_records > written
    wait_until("the file is deleted", lambda: not cluster.lab.store_path("thin.qcow2").exists(), 60)
    remove(cluster, "thin")


def test_backups_are_restored_into_ceph(cluster, ceph):
    cluster.lab.store_path("backup").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
    cluster.ctl("backup", "create", "shop")
    writes_on(cluster)
    cluster.ctl("pause", "shop")
    cluster.ctl("backup", "create", "shop")
    assert int(cluster.json("backup", "list", "shop")[0]["base_ms"]), "the second one has read everything"

    def restored_is_equal():
        cluster.ctl("restore", "--backup", "shop@last", "--as", "copy")
        (disk,) = cluster.domain("copy")["spec"]["disks"]
        assert disk["pool"] == POOL
        assert filecmp.cmp(ceph.export(IMAGE), ceph.export(f"{disk['volume']}.raw"), shallow=False)
        remove(cluster, "copy")

    restored_is_equal()
    cluster.ctl("unpause", "shop")
    writes_on(cluster)
    cluster.ctl("destroy", "shop")
    cluster.ctl("backup", "create", "shop")
    restored_is_equal()
    assert "--pool" in refused(cluster, "restore", "--backup", "shop@last", "--as", "copy", "--live")
    cluster.ctl("start", "shop")


def test_domain_is_saved_in_ceph(cluster, ceph):
    boot = writes_on(cluster).boot
    cluster.ctl("suspend", "shop")
    assert len(images(ceph)) == 2
    cluster.ctl("resume", "shop")
    assert writes_on(cluster).boot == boot
    wait_until("the memory is deleted", lambda: images(ceph) == [IMAGE], 60)


def problems(cluster):
    return cluster.ctl("cluster", "verify", check=False).stdout


def test_nearfull_ceph_warns_and_full_ceph_only_blocks_guest(cluster, ceph):
    """The guest has filled it beyond a low mark. If it becomes full nevertheless, the guest only waits."""
    watch, used = CephWatch(cluster), ceph.json("ceph", "df")["stats"]
    cluster.ctl("vol", "create", f"{POOL}/spare", "8M")
    in_guest(cluster, "dd if=/dev/urandom of=/dev/vda bs=1M seek=8 count=8 oflag=direct 2>/dev/null")
    assert "nearly full" not in problems(cluster)
    # Not relative to the use that Ceph reports, which may still include what the last test has deleted.
    mark = 4 * MIB / used["total_bytes"]
    ceph.run("ceph", "osd", "set-nearfull-ratio", mark)
    wait_until("cluster verify warns", lambda: "nearly full" in problems(cluster), 90)
    assert "nearly full" in cluster.ctl("pool", "list").stdout
    assert "nearly full" in refused(cluster, "vol", "create", f"{POOL}/more", "1M")
    assert "nearly full" in refused(cluster, "vol", "resize", f"{POOL}/spare", "+1M")
    writes_on(cluster)

    for ratio in ("backfillfull", "full"):
        ceph.run("ceph", "osd", f"set-{ratio}-ratio", mark)
    wait_until("cluster verify says so", lambda: "Ceph is full" in problems(cluster), 90)
    time.sleep(40)  # leases have to be renewed meanwhile
    cluster.ctl("vol", "delete", f"{POOL}/spare", "--yes")
    for ratio, usual in (("full", 0.95), ("backfillfull", 0.9), ("nearfull", 0.85)):
        ceph.run("ceph", "osd", f"set-{ratio}-ratio", usual)
    watch.check()
    wait_until("the warning ends", lambda: "Ceph is" not in problems(cluster), 90)


def test_guests_wait_for_unresponsive_ceph(cluster, ceph):
    """Its monitors still do. Hosts without a guest have to miss the pool, too, or the domain is moved to them."""
    watch = CephWatch(cluster)
    ceph.run("ceph", "osd", "pause")
    wait_until("the hosts miss it", lambda: all(h.get("lost_pools") for h in cluster.json("host", "list")), 120)
    ceph.run("ceph", "osd", "unpause")
    watch.check()


def test_falsely_fenced_host_cannot_write_to_ceph(cluster, ceph):
    """Its fence device lies. Its QEMU wakes up before its agent does, so that only Ceph can stop the guest."""

    def block():
        return ceph.export(IMAGE).read_bytes()[7 * MIB :][:4096]

    first = block()
    blindly = "dd if=/dev/urandom of=/dev/vda bs=4k seek=1792 count=1 oflag=direct"
    in_guest(cluster, f"while :; do {blindly}; sleep 0.3; done >/dev/null 2>&1 &")
    wait_until("the guest overwrites the block", lambda: block() != first, 60)
    watch, home = CephWatch(cluster), query_domain(cluster, "shop")["host"]
    qemu, client = qemu_of(cluster), ceph.writer(IMAGE)
    cluster.lab.power("lie on")
    cluster.lab.freeze(home)
    watch.wait_elsewhere("shop")
    watch.running_boot("shop", watch.boot["shop"])
    assert client in ceph.refused()
    left = block()
    os.kill(qemu, signal.SIGCONT)
    writes_on(cluster, more=100)
    assert block() == left
    cluster.lab.thaw(home)
    watch.check(started={"shop": 1}, not_on=[home], overlap=True)
    assert block() == left
    # New clients of that host are welcome.
    whole_again(cluster)
    cluster.ctl("migrate", "shop", home)
    writes_on(cluster)


def test_host_that_has_booted_removes_its_blocklist_entries(cluster, ceph):
    writes_on(cluster, more=100)
    watch, home, client = CephWatch(cluster), query_domain(cluster, "shop")["host"], ceph.writer(IMAGE)
    cluster.lab.kill(home)
    watch.wait_elsewhere("shop")
    assert client in ceph.refused()
    whole_again(cluster)
    cluster.ctl("migrate", "shop", home)
    wait_until("the entry is gone", lambda: client not in ceph.refused(), 120)


def test_guests_survive_loss_of_one_of_three_ceph_servers():
    """With the leader of the monitors, which is also the first one in the pool's address. Then a host dies, too."""
    with cluster_on_ceph("ceph-three", 3) as cluster:
        watch = CephWatch(cluster)
        writes_on(cluster)
        for daemon in ("mon.a", "osd.0"):
            cluster.ceph.kill(daemon)
        wait_until("Ceph misses it", lambda: cluster.ceph.json("ceph", "osd", "stat")["num_up_osds"] == 2, 120)
        acknowledged = writes_on(cluster).disk_records
        watch.check()
        whole_again(cluster)
        cluster.ctl("vol", "create", f"{POOL}/more", "8M")
        client = cluster.ceph.writer(IMAGE)
        cluster.lab.kill(query_domain(cluster, "shop")["host"])
        watch.check(started={"shop": 1})
        assert client in cluster.ceph.refused() and records(cluster.ceph.export(IMAGE)) > acknowledged
