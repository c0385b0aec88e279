"""Restores: in place, of single disks, from damaged and read-only repositories, and of each kind of disk in each kind
of pool."""

import hashlib
import os
import shutil
import subprocess
import time

import pytest

from lab.api.test_api import Api
from lab.storage.test_thin_volumes import pool_of_loop_devices
from lab.support import round_trip
from lab.support.labs import make_lab
from lab.support.round_trip import MIB, add_domain, assert_disks, assert_has_data, find_volume, new_name, volumes_of
from labkit.ceph import small_ceph
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import TESTS

KEY = "/etc/gantry/nas.key"
DIRECTORIES = {"own": [], "mirror": ["--replicas", "2"]}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with make_lab("restore", hosts=3) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.nas = tmp_path_factory.mktemp("nas")
        cluster.ctl("repo", "create", "nas", f"dir:{cluster.nas}", "--key-file", KEY, host="hostA")
        for pool, options in DIRECTORIES.items():
            for host in lab.hosts:
                lab.exec(host, ["mkdir", f"/var/lib/gantry/{pool}"])
            cluster.ctl("pool", "create", pool, f"dir:/var/lib/gantry/{pool}", *options)
        with pool_of_loop_devices(cluster, lab.hosts, tmp_path_factory.mktemp("group")):
            yield cluster


@pytest.fixture(scope="module", params=["vms", "own", "san", "mirror", "rbd"])
def pool(request, cluster):
    """NFS, a directory of each host, LVM (lvm_stand_in.py), a replicated directory, and Ceph."""
    if request.param != "rbd":
        yield request.param
        return
    with small_ceph(cluster.lab) as ceph:
        cluster.ctl("pool", "create", "rbd", ceph.target, *ceph.account)
        yield "rbd"


def back_up(cluster, domain):
    """Returns the files of the new chunks with data."""
    before = set(cluster.nas.glob("chunks/*/*"))
    cluster.ctl("backup", "create", domain)
    return [path for path in set(cluster.nas.glob("chunks/*/*")) - before if path.stat().st_size > MIB // 2]


def restore(cluster, domain, *options, **more):
    return cluster.ctl("restore", "--backup", f"{domain}@last", *options, **more)


def overwrite(cluster, volume):
    """A raw volume of the pool `vms`. Returns the seed of its new data."""
    seed = new_name("later")
    round_trip.write_image(cluster, "hostA", seed, "/run/later.raw")
    image = f"nfs://{STORE}/pool/{volume.split('/')[1]}.raw"
    cluster.lab.exec("hostA", ["qemu-img", "convert", "-n", "-f", "raw", "-O", "raw", "/run/later.raw", image])
    return seed


def volume_names(cluster):
    return {f"{v['pool']}/{v['name']}" for v in cluster.json("vol", "list")}


def last_restore_task(cluster):
    return max((t for t in cluster.json("task", "list") if t["kind"] == "backup_restore"), key=lambda t: int(t["id"]))


# ---- round trips


def test_round_trip_of_raw_qcow2_and_read_only_disks(cluster, pool):
    round_trip.check_volumes(cluster, pool)


def test_round_trip_of_template_and_clone(cluster, pool):
    round_trip.check_template_and_clone(cluster, pool)


def test_new_domain_gets_grown_copy_of_image(cluster, pool):
    """It is here for this file's pools. The image is in the domain's pool, or on NFS."""
    for image in (f"{where}/{new_name('image')}" for where in {pool, "vms"}):
        name = new_name("fresh")
        round_trip.import_volume(cluster, image, "qcow2", "hostB")
        cluster.ctl("create", name, "--image", image, "--pool", pool, "--disk", "16M", "--memory", "32M")
        cluster.ctl("destroy", name)
        assert int(round_trip.find_volume(cluster, f"{pool}/{name}")["size_bytes"]) >= 16 * MIB
        round_trip.assert_has_data(cluster, f"{pool}/{name}", image)


def test_round_trip_of_file_of_host(cluster, pool):
    round_trip.check_file_of_host(cluster, pool)


def test_round_trip_of_uefi_variables_and_tpm(cluster, pool):
    round_trip.check_firmware_store(cluster, pool, nfs="vms")


# ---- in place


def test_restore_in_place_keeps_identity_rules_and_old_disks(cluster):
    db, (volume,) = add_domain(cluster, "vms", "raw,rw")
    other, _ = add_domain(cluster, "vms", "raw,rw")
    back_up(cluster, db)
    later = overwrite(cluster, volume)
    cluster.ctl("rename", db, "shop")
    cluster.ctl("label", "shop", "tier=db")
    cluster.ctl("rule", "create", "sep", "apart", "shop", other)
    cluster.ctl("fw", "add", "closed", "in", "tcp/5432", "from", other)
    cluster.ctl("fw", "use", "closed", "--for", "shop")
    cluster.ctl("user", "create", "anna", "--no-password")
    cluster.ctl("grant", "anna", "viewer", "--domain", "shop")

    def kept():
        domain = cluster.domain("shop")
        lists = [cluster.ctl(noun, "list").stdout for noun in ("rule", "fw", "user")]
        return domain["id"], domain["labels"], domain["spec"] | {"disks": None, "vm_genid": None}, lists

    cluster.ctl("start", "shop")
    assert_refused(restore(cluster, "shop", check=False), Status.CONSTRAINT, "clusterctl shutdown shop", "--as")
    cluster.ctl("destroy", "shop")
    before, generation_id = kept(), cluster.domain("shop")["spec"]["vm_genid"]
    assert f"clusterctl vol delete {volume}" in restore(cluster, "shop").stdout
    assert kept() == before
    assert_disks(cluster, "shop", [volume])
    assert_has_data(cluster, volume, later)
    cluster.ctl("vol", "delete", volume, "--yes")
    cluster.ctl("start", "shop")
    assert cluster.domain("shop")["run"]["vm_genid"] not in ("", generation_id), "the guest must learn of the restore"
    cluster.ctl("destroy", "shop")


def test_single_disk_is_restored(cluster):
    db, volumes = add_domain(cluster, "vms", "raw,rw", "raw,rw")
    back_up(cluster, db)
    later = [overwrite(cluster, volume) for volume in volumes]
    assert_refused(restore(cluster, db, "--disk", "xvdz", check=False), Status.NO_SUCH, "xvda,xvdb")
    restore(cluster, db, "--disk", "xvdb")
    assert_disks(cluster, db, [later[0], volumes[1]])
    assert_disks(cluster, round_trip.restore_beside(cluster, db, "--disk", "xvda"), volumes[:1])


def test_failed_restore_in_place_changes_nothing(cluster):
    """The first disk, which the firmware store is restored with, is intact."""
    db, volumes = add_domain(cluster, "vms", "raw,rw", uefi=True)
    store = round_trip.firmware_store(cluster, db)
    old, new = (os.urandom(round_trip.FIRMWARE_STORE_BYTES) for _ in range(2))
    store.write_bytes(old)
    back_up(cluster, db)
    volumes.append(f"vms/{db}b")
    round_trip.import_volume(cluster, volumes[1], "raw", "hostA")
    cluster.ctl("block-attach", db, f"{volumes[1]},raw,xvdb,rw")
    chunk = back_up(cluster, db)[0]
    store.write_bytes(new)
    before = cluster.domain(db)["spec"], volume_names(cluster)
    content = chunk.read_bytes()
    chunk.unlink()
    assert_refused(restore(cluster, db, "--yes", check=False), Status.FAILED, "--skip-damaged")
    wait_until("nothing is left of it", lambda: (cluster.domain(db)["spec"], volume_names(cluster)) == before, 30)
    assert store.read_bytes() == new
    chunk.write_bytes(content)
    restore(cluster, db, "--yes")
    assert store.read_bytes() == old
    assert_disks(cluster, db, volumes)


def test_cluster_deletes_new_volume_if_firmware_store_cannot_be_restored(cluster):
    """The storage that has refused the store may refuse the deletion too, so the cluster has to remember it."""
    db, _ = add_domain(cluster, "vms", "raw,rw", uefi=True)
    store = round_trip.firmware_store(cluster, db)
    store.write_bytes(os.urandom(round_trip.FIRMWARE_STORE_BYTES))
    back_up(cluster, db)

    def state():
        return cluster.domain(db)["spec"], volume_names(cluster), set(store.parent.glob(f"{db}*"))

    before = state()
    store.unlink()
    (store / "obstacle").mkdir(parents=True)
    try:
        assert_refused(restore(cluster, db, "--yes", check=False), Status.FAILED, store.name)
        wait_until("the new volume is deleted", lambda: state() == before, 30)
    finally:
        shutil.rmtree(store)
    assert any(t["kind"] == "volume_delete" and db in t["volume"] for t in cluster.json("task", "list"))


def test_cancelled_restore_in_place_changes_nothing(cluster):
    db, _ = add_domain(cluster, "vms", "raw,rw", "qcow2,rw")
    chunk = back_up(cluster, db)[0]
    before = cluster.domain(db)["spec"], volume_names(cluster)
    content = chunk.read_bytes()
    chunk.unlink()
    os.mkfifo(chunk)  # its reader waits
    try:
        restore(cluster, db, "--no-wait")
        task = last_restore_task(cluster)["id"]
        assert cluster.ctl("start", db, check=False).returncode == Status.RETRY
        cluster.ctl("task", "cancel", task)
        wait_until("it is cancelled", lambda: last_restore_task(cluster)["state"] == "cancelled", 60)
    finally:
        chunk.unlink()
        chunk.write_bytes(content)
    wait_until("nothing is left of it", lambda: (cluster.domain(db)["spec"], volume_names(cluster)) == before, 30)
    cluster.ctl("start", db)
    cluster.ctl("destroy", db)


def test_restore_in_place_gives_up_snapshots_only_with_yes(cluster):
    db, volumes = add_domain(cluster, "vms", "qcow2,rw")
    back_up(cluster, db)
    cluster.ctl("snapshot", "create", db, "before")
    assert_refused(restore(cluster, db, check=False), Status.NEEDS_FORCE, "'before'", "--yes")
    restore(cluster, db, "--yes")
    assert not cluster.json("snapshot", "list", db)
    cluster.ctl("snapshot", "create", db, "before")
    assert_disks(cluster, db, volumes)


def test_live_restore_in_place(cluster):
    db, volumes = add_domain(cluster, "vms", "raw,rw")
    back_up(cluster, db)
    overwrite(cluster, volumes[0])
    assert "runs on" in restore(cluster, db, "--live").stdout
    cluster.ctl("destroy", db)
    assert_disks(cluster, db, volumes)


def test_restore_in_place_replaces_lost_volume_on_its_host(cluster):
    db, volumes = add_domain(cluster, "own", "raw,rw", "raw,rw", host="hostB")
    back_up(cluster, db)
    cluster.lab.host_path("hostB", f"/var/lib/gantry/{volumes[1]}.raw").unlink()
    restore(cluster, db, "--disk", "xvdb", "--start", host="hostA")
    assert cluster.domain(db)["host"] == "hostB"
    cluster.ctl("destroy", db)
    assert_disks(cluster, db, volumes)
    cluster.ctl("vol", "delete", "--yes", volumes[1])


def test_restore_in_place_gives_up_asynchronous_replica_only_with_yes(cluster):
    db, volumes = add_domain(cluster, "own", "raw,rw")
    back_up(cluster, db)
    cluster.ctl("start", db)
    cluster.ctl("replication", "set", db, "--to", "hostC", "--every", "5s")

    def replica_has_disk():
        image = cluster.lab.host_path("hostC", f"/var/lib/gantry/{volumes_of(cluster, db)[0]}.raw")
        return image.exists() and cluster.json("replication", "list", db)[0].get("complete")

    wait_until("it has a replica", replica_has_disk, 60)
    cluster.ctl("destroy", db)
    assert_refused(restore(cluster, db, check=False), Status.NEEDS_FORCE, "hostC", "--yes")
    restore(cluster, db, "--yes")
    assert not cluster.json("replication", "list", db)[0].get("complete")
    cluster.ctl("start", db)
    wait_until("the replica has the new disk", replica_has_disk, 60)
    cluster.ctl("destroy", db)
    cluster.ctl("replication", "promote", db, "--yes")
    assert find_volume(cluster, volumes_of(cluster, db)[0])["host"] == "hostC"
    assert_disks(cluster, db, volumes)


# ---- damage

SIZE = 3 * MIB + MIB // 2  # the last chunk is the only short one


def add_domain_with_damaged_backup(cluster, volume_format, **options):
    db, volumes = add_domain(cluster, "vms", f"{volume_format},rw", size=SIZE, **options)
    chunk = min(back_up(cluster, db), key=lambda path: path.stat().st_size)
    chunk.write_bytes(bytes(chunk.stat().st_size))
    return db, volumes


@pytest.mark.parametrize("volume_format", ["raw", "qcow2"])
def test_damaged_chunks_are_skipped_and_listed_on_request(cluster, volume_format):
    db, volumes = add_domain_with_damaged_backup(cluster, volume_format)
    assert_refused(restore(cluster, db, check=False), Status.FAILED, "--skip-damaged")
    assert f"zeros now: bytes {3 * MIB}-{SIZE - 1}\n" in restore(cluster, db, "--skip-damaged").stdout
    assert_disks(cluster, db, volumes, size=SIZE, zeros=[3])


def test_live_restore_gives_guest_io_error_for_damage(cluster):
    db, volumes = add_domain_with_damaged_backup(cluster, "raw", linux=True)
    recorded = set(cluster.nas.glob("avoid/*"))

    def read(block):
        """The status and the digest of 512 KiB."""
        dd = f"dd if=/dev/vda of=/block bs=512k skip={block} count=1 iflag=direct"
        mark = new_name("")  # the console repeats earlier lines
        line = cluster.console(db, f"{dd}; echo RE''AD{mark} $? $(md5sum < /block)", f"READ{mark} ", again=20)
        return line.split(f"READ{mark} ")[1].split()[:2]

    assert_refused(restore(cluster, db, "--live", check=False), Status.FAILED, "I/O errors", "--skip-damaged")
    assert set(cluster.nas.glob("avoid/*")) - recorded
    cluster.console(db, "status", "STATUS", timeout=60)
    good = cluster.lab.store_path(f"{db}a.raw").read_bytes()[2 * MIB :][: MIB // 2]
    assert read(4) == ["0", hashlib.md5(good).hexdigest()]
    assert read(6)[0] == "1"
    assert "is damaged" in cluster.domain(db)["reason"]
    assert f"bytes {3 * MIB}-{SIZE - 1}" in restore(cluster, db, "--live", "--skip-damaged").stdout
    assert read(6) == ["0", hashlib.md5(bytes(MIB // 2)).hexdigest()]
    assert not cluster.domain(db)["reason"]
    cluster.ctl("destroy", db)
    assert_disks(cluster, db, volumes, size=SIZE, zeros=[3])


def test_backup_can_be_named_by_its_millisecond(cluster):
    """Two backups of a small domain can be of the same second."""
    db, volumes = add_domain(cluster, "vms", "raw,rw")
    back_up(cluster, db)
    seconds, ms = divmod(cluster.json("backup", "list", db)[0]["time_ms"], 1000)
    name = f"{db}@{time.strftime('%Y-%m-%dT%H:%M:%S', time.gmtime(seconds))}"
    assert_refused(cluster.ctl("backup", "list", f"{name}.{(ms + 1) % 1000:03}Z", check=False), Status.NO_SUCH)
    cluster.ctl("restore", "--backup", f"{name}.{ms:03}Z")
    assert_disks(cluster, db, volumes)


def test_failed_live_restore_is_replaced_by_older_backup(cluster):
    db, volumes = add_domain(cluster, "vms", "raw,rw")
    back_up(cluster, db)
    overwrite(cluster, volumes[0])
    back_up(cluster, db)[0].unlink()
    assert_refused(restore(cluster, db, "--live", check=False), Status.FAILED, "restore another backup")
    partial = volumes_of(cluster, db)[0]
    cluster.ctl("destroy", db)
    older = cluster.ctl("backup", "list", db).stdout.split("\n")[2].split()[0]
    cluster.ctl("restore", "--backup", older)
    assert_disks(cluster, db, volumes)
    cluster.ctl("vol", "delete", partial, "--yes")


# ---- rights


def test_api_restores_in_place_only_with_all_rights(cluster):
    db, volumes = add_domain(cluster, "vms", "raw,rw", "raw,rw", size=SIZE, uefi=True)
    other, _ = add_domain(cluster, "vms", "raw,rw")
    back_up(cluster, db)
    path = f"domains/{db}/backups/nas/{cluster.json('backup', 'list', db)[0]['time_ms']}"
    cluster.ctl("user", "create", "tenant", "--no-password")
    token = cluster.ctl("token", "create", "t", "--user", "tenant").stdout.strip()
    api = Api(cluster, "hostB", token)
    wait_until("it answers", lambda: api.send("GET", "/api/v1/domains").stdout.startswith("200"), 30, 1)
    body = {"disks": "xvda", "skip_damaged": True, "force": True}

    cluster.ctl("grant", "tenant", "admin", "--domain", other)
    assert api.request("POST", f"{path}/restore", body)[0] == 404
    cluster.ctl("grant", "tenant", "operator", "--domain", db)
    assert api.request("POST", f"{path}/restore", body)[0] == 403
    cluster.ctl("grant", "tenant", "admin", "--domain", db)
    command = ["env", f"GANTRY_TOKEN={token}", "clusterctl", "restore", "--backup", f"{db}@last", "--repo", "nas"]
    refused = cluster.lab.exec("hostB", [*command, "--yes"], check=False)
    assert refused.returncode in (Status.PERMISSION, Status.NO_SUCH) and "'vms'" in refused.stderr, refused
    assert volumes_of(cluster, db) == volumes
    cluster.ctl("grant", "tenant", "admin", "--pool", "vms")
    status, reply = api.request("POST", f"{path}/restore", body)
    assert status == 202, reply
    wait_until("it is restored", lambda: last_restore_task(cluster)["state"] == "done", 60)
    assert [new == old for new, old in zip(volumes_of(cluster, db), volumes)] == [False, True]
    assert_disks(cluster, db, volumes, size=SIZE)

    status, reply = api.request("DELETE", path)
    assert status == 409 and "no other good backup" in reply["detail"], reply
    assert api.request("DELETE", path, {"force": True})[0] == 200
    assert cluster.ctl("backup", "list", db, check=False).returncode == Status.NO_SUCH


def test_restore_with_read_only_s3_key(cluster, tmp_path):
    """The constants are those of s3_server.py."""
    db, volumes = add_domain(cluster, "vms", "raw,rw", "qcow2,rw")
    command = ["/usr/bin/python3", "-W", "ignore", str(TESTS / "labkit/s3_server.py"), str(tmp_path), STORE, "9000"]
    cluster.put_file("hostA", "/run/s3.secret", "lab-secret/+=")

    def add_repository(access_key):
        options = ["--http", "--region", "lab-1", "--access-key", access_key, "--secret-key-file", "/run/s3.secret"]
        cluster.ctl("repo", "create", "s3", f"s3://{STORE}:9000/backups", *options, "--key-file", KEY, host="hostA")

    with cluster.lab.spawn_in_hub(command, stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout.readline().startswith(b"port")
            add_repository("lab:backup")
            cluster.ctl("backup", "create", db, "--to", "s3")
            cluster.ctl("repo", "delete", "s3")
            add_repository("lab:reader")
            assert cluster.ctl("backup", "create", db, "--to", "s3", check=False).returncode == Status.FAILED
            cluster.ctl("backup", "verify", "--repo", "s3")
            for options in [], ["--live"]:
                copy = round_trip.restore_beside(cluster, db, *options)
                cluster.ctl("destroy", copy)
                assert_disks(cluster, copy, volumes)
        finally:
            cluster.ctl("repo", "delete", "s3", check=False)
            server.terminate()


# ---- This one comes last.


def test_domain_of_lost_host_is_restored_in_place_on_another(cluster):
    db, volumes = add_domain(cluster, "own", "raw,rw", "raw,rw", host="hostC")
    cluster.ctl("start", db)
    back_up(cluster, db)
    cluster.lab.kill("hostC")
    wait_until("hostC is dead", lambda: cluster.host("hostC", "hostA")["state"] == "dead", 90)
    assert_refused(restore(cluster, db, check=False), Status.CONSTRAINT, "clusterctl shutdown")
    cluster.ctl("shutdown", db)
    assert_refused(restore(cluster, db, "--disk", "xvda", check=False), Status.CONSTRAINT, "hostC", "all its disks")
    restore(cluster, db, "--start", host="hostB")
    assert cluster.domain(db)["host"] == "hostB"
    cluster.ctl("destroy", db)
    assert_disks(cluster, db, volumes)
