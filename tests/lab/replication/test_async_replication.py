"""A domain on local disks has an asynchronous replica on another host, and starts from it only as far as allowed."""

import subprocess
import time

import pytest

from lab.support.failover import disklog, query_domain, qemus, quorate_host, whole_again, writers
from lab.support.labs import make_lab
from labkit.cluster import POOL, Cluster, wait_until
from labkit.codes import Status

DIRECTORY = "/var/lib/gantry/own"
JOURNALS = "/var/lib/gantry/async-replicas"
FAULT, CONTINUE = "/run/gantry/fault", "/run/gantry/fault-continue"
DATA_MIB = 16
MIB = 1 << 20


@pytest.fixture(scope="module")
def cluster():
    """db stamps its first disk, which is raw. The second one is qcow2 and has data that never change."""
    with make_lab("async") as lab:
        cluster = Cluster(lab)
        cluster.create_all(pool=False)
        for host in lab.hosts:
            lab.exec(host, ["mkdir", "-p", DIRECTORY])
        cluster.ctl("pool", "create", POOL, f"dir:{DIRECTORY}")
        cluster.ctl("vol", "create", f"{POOL}/db", "64M", "--format", "raw", host="hostA")
        cluster.ctl("vol", "create", f"{POOL}/data", "1G", host="hostA")
        lab.exec("hostA", ["qemu-io", "-c", f"write -P 7 100M {DATA_MIB}M", f"{DIRECTORY}/data.qcow2"])
        disks = f"disk = ['{POOL}/db,raw,xvda,rw', '{POOL}/data,qcow2,xvdb,rw']"
        cluster.add_guest("db", memory=128, mb=8, rate=1, disk=False, extra="gw.disk_ms=20", more=[disks])
        cluster.ctl("replication", "set", "db", "--to", "hostC", "--every", "5s", "--rpo", "10m")
        yield cluster


@pytest.fixture(autouse=True)
def whole(cluster):
    whole_again(cluster)
    next_round(cluster, after=0)


def ctl(cluster, *arguments, **more):
    return cluster.ctl(*arguments, host=quorate_host(cluster), **more)


def replica(cluster):
    (only,) = cluster.json("replication", "list", "db", host=quorate_host(cluster))
    return only


def next_round(cluster, after=None):
    """Waits for a complete round whose moment is later than now, or than `after`."""
    after = time.time() * 1000 if after is None else after
    return wait_until("a round is complete", lambda: (now := replica(cluster))["time_ms"] > after and now, 120)


def last_tick(cluster):
    return cluster.lab.observer.wait_tick(cluster.guests["db"], since=time.monotonic(), timeout=60)


def writes_on(cluster):
    before = last_tick(cluster)
    wait_until("the guest writes", lambda: last_tick(cluster).disk_records > before.disk_records + 10, 60)


def image(cluster, host, name="db.raw"):
    return cluster.lab.host_path(host, f"{DIRECTORY}/{name}")


def files(cluster, host):
    return {path.name for path in cluster.lab.host_path(host, JOURNALS).glob("*/*")}


def has_data(cluster, host):
    read = ["qemu-io", "-r", "-U", "-c", f"read -P 7 100M {DATA_MIB}M", image(cluster, host, "data.qcow2")]
    assert "failed" not in subprocess.run(read, check=True, capture_output=True, text=True).stdout


def stop_at(cluster, host, point):
    """The next gantry-backup of the host that reaches the point stands still there."""
    cluster.lab.exec(host, ["rm", "-f", CONTINUE])
    cluster.put_file(host, FAULT, f"{point}=pause")
    exists = ["test", "-e", FAULT]
    wait_until(f"{host} is at {point}", lambda: cluster.lab.exec(host, exists, check=False).returncode, 90)


def runs_from_replica(cluster, host, records):
    """The guest has booted there, and continues the log on its disk behind at least so many records."""
    there = {"state": "running", "host": host}
    wait_until(f"db runs on {host}", lambda: there.items() <= (query_domain(cluster, "db") or {}).items(), 90)
    writes_on(cluster)
    boot = last_tick(cluster).boot
    # Its count of records also jumps when it has only read the log.
    wait_until("this boot writes to the replica", lambda: writers(image(cluster, host))[-1] == boot, 60)
    with open(image(cluster, host), "rb") as raw:
        boots = [record[0] for block in iter(lambda: raw.read(512), b"") if (record := disklog.read_record(block))]
    assert boots.index(boot) >= records, "records of the replica are lost"
    has_data(cluster, host)


def test_async_replication_is_incremental_and_shown_by_commands(cluster):
    first = next_round(cluster)
    records = last_tick(cluster).disk_records
    second = next_round(cluster)
    assert 0 < second["sent_bytes"] < 2 * MIB and second["read_bytes"] <= 4 * MIB, (first, second)
    home, there = second["from"], second["to"]
    wait_until("it has the records", lambda: disklog.check_volume(image(cluster, there))["records"] >= records, 30)
    has_data(cluster, there)
    assert f"replica on {there}: " in ctl(cluster, "ha", "status").stdout
    assert f"db would start from its replica on {there} and lose" in ctl(cluster, "whatif", "fail", home).stdout
    assert f"left of db (on {home})" in ctl(cluster, "whatif", "fail", there).stdout
    assert "db has one replica left" in ctl(cluster, "host", "drain", there, "--dry-run", "--may-stop").stderr
    assert "domain db" not in ctl(cluster, "cluster", "verify", check=False).stdout
    cluster.put_file(home, "/run/cluster.yaml", ctl(cluster, "cluster", "export").stdout.replace("10m", "11m"))
    cluster.ctl("cluster", "apply", "/run/cluster.yaml", host=home)
    assert replica(cluster)["rpo_s"] == 660


def test_failover_uses_last_complete_sync_and_reverses_replication(cluster):
    records = last_tick(cluster).disk_records
    was = next_round(cluster)
    home, there = was["from"], was["to"]
    # The host dies when the next round is only half in the volumes.
    stop_at(cluster, there, "round.replay")
    assert "journal" in files(cluster, there)
    records = max(records, disklog.check_volume(image(cluster, there))["records"] + 1)
    writes_on(cluster)
    cluster.lab.kill(home)
    runs_from_replica(cluster, there, records)
    event = cluster.events("replica-promoted", host=there)[-1]["text"]
    assert "loses the last" in event and f"on {home}, as --rpo allows" in event
    assert {"from": there, "to": home, "complete": False}.items() <= replica(cluster).items()
    cluster.switch_on(home)
    back = next_round(cluster, after=0)
    assert back["sent_bytes"] < DATA_MIB * MIB, "what the returned host still has is not sent"
    assert list(qemus(cluster, "db")) == [there]
    wait_until("its stale disk is replaced", lambda: writers(image(cluster, home))[-1] == last_tick(cluster).boot, 30)


def test_interrupted_sync_leaves_replica_unchanged(cluster):
    was = next_round(cluster)
    home, there = was["from"], was["to"]
    stop_at(cluster, there, "round.received")
    before = image(cluster, there).read_bytes()
    log = disklog.check_volume(image(cluster, there))
    assert log["ok"] and log["last_wall"] * 1000 < replica(cluster)["time_ms"] + 2000
    writes_on(cluster)  # although the other host does not answer
    cluster.lab.kill(there)
    cluster.switch_on(there)
    assert image(cluster, there).read_bytes() == before or replica(cluster)["time_ms"] > was["time_ms"]
    records = last_tick(cluster).disk_records
    next_round(cluster)
    stop_at(cluster, home, "round.disk-sent")
    wait_until("only the new round is open", lambda: files(cluster, there) == {"last", "witness", "part"}, 30)
    cluster.lab.kill(home)
    runs_from_replica(cluster, there, records)


def test_replica_older_than_rpo_requires_manual_failover(cluster):
    records = last_tick(cluster).disk_records
    was = next_round(cluster)
    home, there = was["from"], was["to"]
    ctl(cluster, "replication", "set", "db", "--rpo", "6s")
    stop_at(cluster, home, "round.disk-sent")
    wait_until("the replica is too old", lambda: not replica(cluster)["failover"], 30)
    verify = ("cluster", "verify")
    wait_until("verify warns", lambda: "lacks more than the last 6s" in ctl(cluster, *verify, check=False).stdout, 30)
    assert "confirmed dead" in ctl(cluster, "replication", "promote", "db", check=False).stderr
    cluster.lab.kill(home)
    wait_until("db waits", lambda: "replication promote" in (query_domain(cluster, "db") or {}).get("reason", ""), 60)
    assert query_domain(cluster, "db")["state"] == "waiting" and not qemus(cluster, "db")
    assert ctl(cluster, "replication", "delete", "db", check=False).returncode == Status.NEEDS_FORCE
    refused = ctl(cluster, "replication", "promote", "db", check=False)
    assert refused.returncode == Status.NEEDS_FORCE and "would lose the last" in refused.stderr
    ctl(cluster, "replication", "promote", "db", "--yes")
    runs_from_replica(cluster, there, records)
    ctl(cluster, "replication", "set", "db", "--rpo", "10m")


def test_replication_compares_whole_disk_after_qemu_crash(cluster):
    was = replica(cluster)
    ctl(cluster, "replication", "set", "db", "--every", "9m")
    (pid,) = qemus(cluster, "db")[was["from"]]
    cluster.lab.exec(was["from"], ["kill", "-KILL", str(pid)])
    compared = next_round(cluster)
    assert compared["read_bytes"] >= DATA_MIB * MIB > compared["sent_bytes"]
    ctl(cluster, "replication", "set", "db", "--every", "5s")


def test_disk_resize_and_hotplug_preempt_replication_and_reach_replica(cluster):
    home, there = replica(cluster)["from"], replica(cluster)["to"]
    stop_at(cluster, home, "round.disk-sent")
    ctl(cluster, "vol", "resize", f"{POOL}/data", "2G")
    next_round(cluster)
    has_data(cluster, there)
    cluster.ctl("vol", "create", f"{POOL}/more", "8M", host=home)
    stop_at(cluster, home, "round.disk-sent")
    ctl(cluster, "block-attach", "db", f"{POOL}/more,qcow2,xvdc,rw")
    next_round(cluster)
    assert image(cluster, there, "more.qcow2").exists()
    ctl(cluster, "block-detach", "db", "xvdc", "--force")
    next_round(cluster)
    assert image(cluster, there, "more.qcow2").exists(), "the replica of a volume that still exists is gone"
    ctl(cluster, "vol", "delete", f"{POOL}/more", "--yes")
    wait_until("its replica is deleted", lambda: not image(cluster, there, "more.qcow2").exists(), 60)
    cluster.lab.exec(home, ["pkill", "-KILL", "-x", "gantry-agent"])
    cluster.lab.exec(there, ["pkill", "-KILL", "-x", "gantry-agent"])
    next_round(cluster)
    writes_on(cluster)


def test_disabling_replication_deletes_replica(cluster):
    was = replica(cluster)
    ctl(cluster, "replication", "delete", "db")
    assert cluster.json("replication", "list", host=quorate_host(cluster)) == []
    directory = cluster.lab.host_path(was["to"], DIRECTORY)
    wait_until("nothing is left", lambda: not [*directory.glob("d*"), *files(cluster, was["to"])], 60)
    writes_on(cluster)
    ctl(cluster, "replication", "set", "db", "--to", was["to"], "--every", "5s", "--rpo", "10m")


def test_backups_and_migrations_work_between_replication_runs(cluster):
    home, there = replica(cluster)["from"], replica(cluster)["to"]
    cluster.lab.exec(home, ["mkdir", "-p", "/var/lib/gantry/repo"])
    cluster.ctl("repo", "create", "own", "dir:/var/lib/gantry/repo", "--key-file", "/run/own.key", host=home)
    cluster.ctl("backup", "create", "db", host=home)
    assert next_round(cluster)["read_bytes"] <= 4 * MIB, "the backup has cost the replica its bitmap"
    ctl(cluster, "migrate", "db", there, "--storage", POOL)
    wait_until("the direction has turned", lambda: replica(cluster)["to"] == home, 60)
    records = last_tick(cluster).disk_records
    next_round(cluster)
    moved = image(cluster, home, "db.1.raw")
    wait_until("it has the records", lambda: disklog.check_volume(moved)["records"] >= records, 30)
    ctl(cluster, "migrate", "db", home, "--storage", POOL)
    wait_until("the direction has turned again", lambda: replica(cluster)["to"] == there, 60)
    next_round(cluster)
    has_data(cluster, there)


def test_uefi_variables_are_replicated(cluster):
    home, there = replica(cluster)["from"], replica(cluster)["to"]
    cluster.ctl("vol", "create", f"{POOL}/efi", "8M", host=home)
    config = f"name = 'efi'\ntype = 'hvm'\nmemory = 128\nfirmware = 'uefi'\ndisk = ['{POOL}/efi,qcow2,xvda,rw']\n"
    cluster.put_file(home, "/run/efi.cfg", config)
    cluster.ctl("create", "/run/efi.cfg", "--paused", host=home)
    store = f"{query_domain(cluster, 'efi')['spec']['uuid']}.uefi"
    with open(image(cluster, home, store), "r+b") as variables:
        variables.seek(-16, 2)
        variables.write(b"only on its host")
    ctl(cluster, "replication", "set", "efi", "--to", there, "--every", "5s", "--rpo", "10m")
    wait_until("it has a replica", lambda: cluster.json("replication", "list", "efi")[0]["complete"], 120)
    cluster.lab.kill(home)
    started = {"state": "paused", "host": there}
    wait_until("efi is there", lambda: started.items() <= (query_domain(cluster, "efi") or {}).items(), 90)
    assert image(cluster, there, store).read_bytes().endswith(b"only on its host")
    # It returns with its disks, and overwrites the variables that it has left behind.
    with open(image(cluster, home, store), "r+b") as variables:
        variables.seek(-16, 2)
        variables.write(b"before, and void")
    cluster.switch_on(home)
    wait_until("it has a replica again", lambda: cluster.json("replication", "list", "efi")[0]["complete"], 120)
    ctl(cluster, "unpause", "efi")
    ctl(cluster, "migrate", "efi", home, "--storage", POOL)
    assert image(cluster, home, store).read_bytes().endswith(b"only on its host")
    turned = {"from": home, "to": there, "complete": True}
    wait_until("it has turned", lambda: turned.items() <= cluster.json("replication", "list", "efi")[0].items(), 120)
    ctl(cluster, "destroy", "efi")
