"""After migrations a backup reads only what has changed, and has all of it."""

import subprocess

import pytest

from lab.support.labs import make_lab
from labkit.cluster import POOL, STORE, Cluster, wait_until

DISK_MIB, DATA_MIB = 256, 160
DIRECTORY = "/var/lib/gantry/own"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("backup-moves", hosts=2) as lab:
        (lab.store_path("backup")).mkdir()
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
        for host in lab.hosts:
            lab.exec(host, ["mkdir", "-p", DIRECTORY])
        cluster.ctl("pool", "create", "own", f"dir:{DIRECTORY}")
        more = {"volume_format": "qcow2", "volume_mib": DISK_MIB, "extra": "gw.disk_ms=50"}
        cluster.add_guest("shop", host="hostA", mb=4, rate=0, **more)
        write(cluster, 64, DATA_MIB)
        yield cluster


def write(cluster, at_mib, mib):
    dd = f"dd if=/dev/urandom of=/dev/vda bs=1M seek={at_mib} count={mib} oflag=direct 2>/dev/null"
    # The console also shows the command.
    cluster.console("shop", f"{dd}; echo WRIT''TEN", "WRITTEN", timeout=120, again=120)


def image(cluster, name):
    domain = cluster.domain(name)
    disk = domain["spec"]["disks"][0]
    file = f"{disk['volume']}.qcow2"
    if disk["pool"] == POOL:
        return cluster.lab.store_path(file)
    return cluster.lab.host_path(domain["host"], f"{DIRECTORY}/{file}")


def backup(cluster):
    """Returns it after its restored disk was found equal to the guest's."""
    cluster.ctl("pause", "shop")
    cluster.ctl("backup", "create", "shop", timeout=300)
    cluster.ctl("restore", "--backup", "shop@last", "--as", "copy", "--pool", POOL, timeout=300)
    compare = ["qemu-img", "compare", "-U", image(cluster, "shop"), image(cluster, "copy")]
    compared = subprocess.run(compare, stdout=subprocess.PIPE, text=True)
    assert compared.returncode == 0, compared.stdout
    cluster.ctl("unpause", "shop")
    copy = cluster.domain("copy")["spec"]["disks"][0]["volume"]
    cluster.ctl("undefine", "copy")
    cluster.ctl("vol", "delete", f"{POOL}/{copy}", "--yes")
    return cluster.json("backup", "list", "shop")[0]


def migrate(cluster, *options):
    there = "hostB" if cluster.domain("shop")["host"] == "hostA" else "hostA"
    cluster.ctl("migrate", "shop", there, *options, timeout=300)


def is_increment(made, base):
    return made.get("base_ms") == base["time_ms"] and 0 < int(made["read_bytes"]) >> 20 <= 32


def test_backup_stays_incremental_after_migrations(cluster):
    full = backup(cluster)
    assert int(full["read_bytes"]) >> 20 >= DATA_MIB
    migrate(cluster)
    write(cluster, 100, 3)
    once = backup(cluster)
    assert is_increment(once, full), once
    # There and back, with changes on each host.
    write(cluster, 120, 1)
    migrate(cluster)
    write(cluster, 140, 1)
    migrate(cluster)
    twice = backup(cluster)
    assert is_increment(twice, once), twice


def test_backup_stays_incremental_after_live_update(cluster):
    cluster.ctl("cluster", "set", "live-update=on")
    migrate(cluster)  # to shared memory
    cluster.ctl("cluster", "set", "live-update=off")
    base = backup(cluster)
    write(cluster, 110, 1)
    cluster.ctl("live-update", "shop", "--in-place")
    write(cluster, 150, 1)
    assert is_increment(backup(cluster), base)


def test_backup_stays_incremental_after_live_update_whose_qemu_does_not_start(cluster):
    host = cluster.domain("shop")["host"]
    cluster.lab.exec(host, ["truncate", "-s1M", "/run/gone.iso"])
    config = "name = 'desk'\ntype = 'hvm'\nmemory = 32\ngantry_live_update = 1\n"
    config += f"disk = ['{POOL}/desk,qcow2,xvda,rw', '/run/gone.iso,raw,hdc,cdrom']\n"
    cluster.put_file(host, "/run/desk.cfg", config)
    cluster.ctl("vol", "create", f"{POOL}/desk", "8M", "--format", "qcow2")
    subprocess.run(["qemu-io", "-c", "write 1M 4M", cluster.lab.store_path("desk.qcow2")], check=True)
    cluster.ctl("create", "/run/desk.cfg", "--host", host, host=host)
    cluster.ctl("backup", "create", "desk")
    cluster.lab.exec(host, ["rm", "/run/gone.iso"])
    assert "gone.iso" in cluster.ctl("live-update", "desk", "--in-place", check=False).stderr
    for _ in range(2):
        cluster.ctl("backup", "create", "desk")
        made, base = cluster.json("backup", "list", "desk")[:2]
        assert made["base_ms"] == base["time_ms"] and int(made["read_bytes"]) == 0
    cluster.ctl("destroy", "desk")


def test_backup_stays_incremental_after_storage_migration(cluster):
    cluster.ctl("vol", "move", f"{POOL}/shop", "own", timeout=300)
    moved = backup(cluster)
    assert int(moved["read_bytes"]) >> 20 >= DATA_MIB, "a disk that was moved is another one"
    write(cluster, 100, 1)
    migrate(cluster, "--storage", "own")
    write(cluster, 180, 1)
    assert is_increment(backup(cluster), moved)


def test_backup_is_full_after_cancelled_migration(cluster):
    backup(cluster)
    here = cluster.domain("shop")["host"]
    there = "hostB" if here == "hostA" else "hostA"
    moving = cluster.start_ctl("migrate", "shop", there, "--storage", "own", "--bandwidth", "1M", host=here)
    task = wait_until("it copies", lambda: cluster.json("task", "list")[-1]["stage"] == "pre_copy"
                      and cluster.json("task", "list")[-1], 60)
    cluster.ctl("task", "cancel", task["id"])
    assert moving.wait(120) != 0 and cluster.domain("shop")["host"] == here
    write(cluster, 100, 1)
    full = backup(cluster)
    assert not int(full.get("base_ms", 0)) and int(full["read_bytes"]) >> 20 >= DATA_MIB, full
