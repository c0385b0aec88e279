"""Restores a domain that runs while its disk is still read from the backup, and takes away what it needs for that."""

import contextlib
import hashlib
import json
import os
import subprocess
import threading
import time

import pytest

from lab.support.failover import disklog
from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import LabError

KEY = "/etc/gantry/nas.key"
OWN = "/var/lib/gantry/own"  # a pool on the disks of each host, which needs no NFS
SIZE_MIB = 768  # so that some seconds are needed
DATA_AT_MIB = 128  # the disk log is before it
WAITS = "it waits for backup 'shop@"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with make_lab("live", hosts=3) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        # An NFS server would go on serving a directory that was renamed.
        cluster.backup = tmp_path_factory.mktemp("live") / "backup"
        cluster.backup.mkdir()
        cluster.ctl("repo", "create", "nas", f"dir:{cluster.backup}", "--key-file", KEY, host="hostA")
        cluster.add_guest("shop", volume_mib=SIZE_MIB, volume_format="qcow2", mb=16, rate=1, extra="gw.disk_ms=10")
        cluster.ctl("destroy", "shop")
        data = lab.store_path("data")
        noise = "openssl enc -aes-128-ctr -K 0 -iv 0 -in /dev/zero"  # much faster than os.urandom()
        subprocess.run(f"{noise} 2>/dev/null | head -c {SIZE_MIB - DATA_AT_MIB}M >{data}", shell=True, check=True)
        write = f"write -s {data} {DATA_AT_MIB}M {SIZE_MIB - DATA_AT_MIB}M"
        lab.store("stop")  # it would not see that the file has grown
        subprocess.run(["qemu-io", "-f", "qcow2", "-c", write, lab.store_path("shop.qcow2")], check=True)
        lab.store("start")
        wait_until("every host has the pool again", lambda: "ok on 3" in cluster.ctl("pool", "list").stdout, 60)
        cluster.ctl("start", "shop")
        cluster.wait_state("shop", "running")
        cluster.ctl("backup", "create", "shop", timeout=300)
        cluster.ctl("destroy", "shop")
        yield cluster


class Restore:
    """A live restore. The servers of its backup stand still as soon as the guest runs."""

    def __init__(self, cluster, name, repository="nas", pool="vms"):
        self.cluster, self.name, self.pool = cluster, name, pool
        place = ["--repo", repository, "--pool", pool]
        self.process = cluster.start_ctl("restore", "--backup", "shop@last", "--as", name, "--live", *place)
        cluster.wait_state(name, "running", timeout=120)
        self.servers("-STOP")
        directory = cluster.lab.host_path(self.host, OWN) if pool == "own" else cluster.lab.store_path("")
        self.volume = cluster.domain(name)["spec"]["disks"][0]["volume"]  # its old name, where that is free
        self.path = directory / f"{self.volume}.qcow2"
        assert "backing-filename" in self.image(), "the disk was complete too early"
        self.task = next(t["id"] for t in cluster.json("task", "list") if t["state"] == "running")

    @property
    def host(self):
        return self.cluster.domain(self.name)["host"]

    def image(self):
        command = ["qemu-img", "info", "-U", "--output=json", self.path]
        return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)

    def servers(self, signal):
        self.cluster.lab.exec(self.host, ["pkill", signal, "nbdkit"])

    def boot(self):
        """The guest boots, while the servers work too rarely to complete the disk."""
        booted = threading.Event()

        def pulse():
            while not booted.wait(0.4):
                self.servers("-CONT")
                time.sleep(0.1)
                self.servers("-STOP")

        thread = threading.Thread(target=pulse)
        thread.start()
        try:
            self.cluster.console(self.name, "status", "STATUS", timeout=60)
        finally:
            booted.set()
            thread.join()
        assert "backing-filename" in self.image(), "the disk was complete too early"

    def records(self):
        return int(self.cluster.console(self.name, "status", "STATUS").split("disk_records=")[1].split()[0])

    def follow(self):
        """Another command waits for the end, on a host that has power."""
        self.process.kill()
        self.process.communicate()
        self.process = self.cluster.start_ctl("task", "watch", self.task)

    def check(self, pid=None):
        """The disk is complete by itself: what the backup had, and the whole log of the guest. pid: of its QEMU."""
        out, err = self.process.communicate(timeout=600)
        assert self.process.returncode == 0 and "is restored" in out, (out, err)
        self.cluster.wait_state(self.name, "running")
        assert pid in (None, self.cluster.lab.exec(self.host, ["pgrep", "-f", f"guest={self.name},"]).stdout)
        records = self.records()
        self.cluster.ctl("destroy", self.name)
        assert "backing-filename" not in self.image()
        log = disklog.check_volume(self.path)
        assert log["ok"] and log["records"] >= records, (log, records)
        subprocess.run(["qemu-img", "check", "-q", self.path], check=True)
        data = self.cluster.lab.store_path("data")
        read = f"{{'driver': 'qcow2', 'file': {{'driver': 'file', 'filename': '{self.path}'}}}}".replace("'", '"')
        part = f'json:{{"driver": "raw", "offset": {DATA_AT_MIB << 20}, "file": {read}}}'
        subprocess.run(["qemu-img", "compare", "-q", "-f", "raw", data, part], check=True)
        self.cluster.ctl("undefine", self.name)
        self.cluster.ctl("vol", "delete", f"{self.pool}/{self.volume}", "--yes")


def test_live_restore_boots_guest_before_disk_is_complete(cluster):
    restore = Restore(cluster, "early")
    other = next(host for host in cluster.lab.hosts if host != restore.host)
    refused = cluster.ctl("migrate", "early", other, check=False)
    assert refused.returncode != 0 and "still being restored" in refused.stderr, refused.stderr
    refused = cluster.ctl("backup", "delete", "shop@last", "--yes", check=False)
    assert_refused(refused, Status.RETRY, "clusterctl task list")
    restore.servers("-CONT")
    restore.check()


def test_live_restore_blocks_guest_io_during_repository_outage(cluster):
    """QEMU 7.2 would give it garbage if a request failed."""
    restore = Restore(cluster, "patient")
    restore.boot()
    away = cluster.backup.rename(cluster.backup.with_name("away"))
    restore.servers("-KILL")
    with open(cluster.lab.store_path("data"), "rb") as data:
        data.seek(-64 << 20, os.SEEK_END)
        expected = hashlib.md5(data.read()).hexdigest()
    listed = []

    def come_back():
        with contextlib.suppress(LabError):
            wait_until("it says what it waits for", lambda: WAITS in cluster.domain("patient")["reason"], 40)
            listed.append(cluster.ctl("list").stderr)
        away.rename(cluster.backup)

    threading.Thread(target=come_back).start()
    read = f"dd if=/dev/vda bs=1M skip={SIZE_MIB - 64} | md5sum"
    cluster.console("patient", read, expected, timeout=120, again=120)
    assert listed and WAITS in listed[0], listed
    wait_until("it waits no longer", lambda: not cluster.domain("patient")["reason"], 60)
    restore.check()


def test_guest_blocked_on_live_restore_is_not_considered_hung(cluster):
    """It is restarted for its silence only when the repository is back."""
    restore = Restore(cluster, "mute")
    restore.boot()
    log = ["grep", "-q", "mute: its guest agent answers", "/var/log/gantry/gantry-agent.log"]
    wait_until("its guest agent", lambda: cluster.lab.exec(restore.host, log, check=False).returncode == 0, 60)
    find = ["pgrep", "-f", "guest=mute,"]
    pid = cluster.lab.exec(restore.host, find).stdout
    away = cluster.backup.rename(cluster.backup.with_name("away"))
    restore.servers("-KILL")
    cluster.ctl("ha", "set", "mute", "--hung", "15")
    cluster.console("mute", "hang-agent\nstatus", "STATUS")
    time.sleep(30)
    assert WAITS in cluster.domain("mute")["reason"] and cluster.lab.exec(restore.host, find).stdout == pid
    away.rename(cluster.backup)
    wait_until("it is restarted", lambda: cluster.lab.exec(restore.host, find, check=False).stdout not in ("", pid), 90)
    restore.check()


def test_live_restore_completes_after_server_of_second_disk_is_killed(cluster):
    """The second disk loses its server alone."""
    second = cluster.lab.store_path("second.qcow2")
    cluster.ctl("vol", "create", "vms/second", f"{SIZE_MIB}M", "--format", "qcow2")
    data = cluster.lab.store_path("data")
    subprocess.run(["qemu-io", "-f", "qcow2", "-c", f"write -s {data} 0 {SIZE_MIB - DATA_AT_MIB}M", second], check=True)
    cluster.ctl("block-attach", "shop", "vms/second,qcow2,xvdb,rw")
    cluster.ctl("backup", "create", "shop", timeout=300)
    try:
        restore = Restore(cluster, "pair")
        cluster.lab.exec(restore.host, ["pkill", "-KILL", "-f", "fill-xvdb"])
        restore.servers("-CONT")
        restore.check()
        restored = cluster.lab.store_path("pair-xvdb.qcow2")
        subprocess.run(["qemu-img", "compare", "-q", second, restored], check=True)
        cluster.ctl("vol", "delete", "vms/pair-xvdb", "--yes")
    finally:
        cluster.ctl("backup", "delete", "shop@last", "--yes")
        cluster.ctl("block-detach", "shop", "xvdb")


@pytest.fixture(scope="module")
def far(cluster):
    """A second repository, on NFS, with a copy of the backup."""
    cluster.lab.store_path("far").mkdir()
    cluster.ctl("repo", "create", "far", f"nfs://{STORE}/pool/far", "--key-file", "/etc/gantry/far.key", host="hostA")
    cluster.ctl("repo", "sync", "nas", "far", timeout=300)


def test_live_restore_survives_nfs_repository_outage(cluster, far):
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", OWN])
    cluster.ctl("pool", "create", "own", f"dir:{OWN}")
    restore = Restore(cluster, "distant", repository="far", pool="own")
    restore.servers("-CONT")
    cluster.lab.store("stop")
    time.sleep(20)
    cluster.lab.store("start")
    restore.check()


def test_live_restore_reads_corrupt_chunks_from_synced_repository(cluster, far):
    cluster.ctl("repo", "sync", "nas", "far", "--every", "31d")
    chunks = cluster.backup / "chunks"
    restore = Restore(cluster, "mended")
    away = chunks.rename(cluster.backup / "lost")
    restore.servers("-CONT")
    restore.check()
    away.rename(chunks)
    cluster.ctl("repo", "sync", "nas", "far", "--stop")  # or later restores fall back on it, too


def test_repo_sync_goes_on_without_pruning_during_restore_from_its_target(cluster, far):
    def planned(repository):
        backups = cluster.json("backup", "list", "shop", "--repo", repository)
        return {b["time_ms"] for b in backups if b["plan"] == "short"}

    def run_plan():
        before = planned("nas")
        cluster.ctl("start", "shop")  # a plan leaves out a domain that has not run since its last backup
        cluster.ctl("destroy", "shop")
        soon = cluster.lab.exec("hostA", ["date", "-d", "+65 sec", "+%H:%M"]).stdout.strip()
        cluster.ctl("backup-plan", "set", "short", "--for", "shop", "--to", "nas", "--at", soon, "--keep", "last=1")
        return wait_until("the plan has run", lambda: planned("nas") - before, 180)

    def sync():
        cluster.ctl("repo", "sync", "nas", "far", timeout=300)
        return planned("far")

    needed = run_plan()
    assert sync() == needed
    restore = Restore(cluster, "halted", repository="far")
    cluster.ctl("destroy", "halted")
    newer = run_plan()
    assert sync() == needed | newer
    cluster.ctl("start", "halted")
    restore.check()
    assert sync() == newer
    cluster.ctl("backup-plan", "delete", "short")


def test_live_restore_resumes_at_next_domain_start(cluster):
    restore = Restore(cluster, "later")
    cluster.ctl("destroy", "later")
    away = cluster.backup.rename(cluster.backup.with_name("away"))
    for _ in range(2):
        cluster.ctl("start", "later", "--no-wait")
        wait_until("it says why it waits", lambda: "'nas'" in cluster.domain("later")["reason"], 60)
        assert cluster.domain("later")["state"] == "starting"
        cluster.ctl("destroy", "later")
    away.rename(cluster.backup)
    cluster.ctl("start", "later")
    restore.check()


def test_live_restore_resumes_after_agent_restart(cluster):
    restore = Restore(cluster, "handed")
    pid = cluster.lab.exec(restore.host, ["pgrep", "-f", "guest=handed,"]).stdout
    cluster.lab.service(restore.host, "kill", "gantry-agent")
    restore.servers("-CONT")
    restore.check(pid)


def test_guest_survives_agent_restart_at_end_of_live_restore(cluster):
    restore = Restore(cluster, "late")
    pid = cluster.lab.exec(restore.host, ["pgrep", "-f", "guest=late,"]).stdout
    cluster.lab.exec(restore.host, ["sh", "-c", "echo fill.complete=pause > /run/gantry/fault"])
    restore.servers("-CONT")
    armed = ["test", "-e", "/run/gantry/fault"]
    wait_until("the disk is complete", lambda: cluster.lab.exec(restore.host, armed, check=False).returncode, 120)
    cluster.lab.service(restore.host, "kill", "gantry-agent")
    restore.process.wait(120)
    cluster.ctl("snapshot", "create", "late", "after")  # it needs the job slot
    cluster.ctl("snapshot", "delete", "late", "after", "--yes")
    restore.check(pid)


def test_live_restore_resumes_after_failover(cluster):
    restore = Restore(cluster, "moved")
    first = restore.host
    cluster.lab.kill(first)
    restore.follow()  # the command may have run there, too
    wait_until("it runs elsewhere", lambda: restore.host not in ("", first), 120)
    restore.check()
