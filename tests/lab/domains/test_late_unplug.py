"""A guest releases a disk while a job works on it: it ejects the disk, or answers a failed block-detach late."""

import time

import pytest

from lab.support.labs import make_lab
from labkit.cluster import POOL, STORE, Cluster, wait_until

FAULT, GUEST, OWN = "/run/gantry/fault", "shop", "/var/lib/gantry/own"
EJECT = (
    "for s in /sys/bus/pci/slots/*; do "
    "[ -e /sys/bus/pci/devices/`cat $s/address`.0/v*/block/vdb ] && echo 0 > $s/power; done"
)
JOBS = {
    "move.copy": ["vol", "move", f"{POOL}/data", "second"],
    "backup.switched": ["backup", "create", GUEST],
}


@pytest.fixture
def cluster():
    with make_lab("late-unplug", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        for directory in ("backup", "second"):
            lab.store_path(directory).mkdir()
        cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
        cluster.ctl("pool", "create", "second", f"nfs://{STORE}/pool/second")
        cluster.ctl("vol", "create", f"{POOL}/data", "8M", "--format", "raw")
        disks = f"disk = ['{POOL}/{GUEST},raw,xvda,rw', '{POOL}/data,raw,xvdb,rw']"
        cluster.add_guest(GUEST, host="hostA", memory=160, mb=4, volume_mib=8, more=[disks])
        yield cluster


@pytest.mark.parametrize("point", JOBS)
def test_disk_released_during_job_is_attached_again(cluster, point):
    def log():
        return cluster.lab.exec("hostA", ["cat", "/var/log/gantry/gantry-agent.log"]).stdout

    def first_bytes():
        return cluster.console(GUEST, "echo da''ta: `head -c 4 /dev/vdb 2>&1`", "data:")

    cluster.put_file("hostA", FAULT, f"{point}=pause\n")
    cluster.console(GUEST, f"echo kept > /dev/vdb; sync; (sleep 4; {EJECT}) & echo wr''itten", "written")
    cluster.ctl(*JOBS[point], "--no-wait")
    wait_until("it is held", lambda: cluster.lab.exec("hostA", ["test", "-e", FAULT], check=False).returncode, 60)
    time.sleep(7)  # the console is silent while the agent is held
    cluster.put_file("hostA", f"{FAULT}-continue", "")
    wait_until("the task has ended", lambda: not cluster.json("task", "list", "--running"), 30)
    assert max(cluster.json("task", "list"), key=lambda task: int(task["id"]))["state"] == "done"
    wait_until("the guest has the disk", lambda: "kept" in first_bytes(), 30)
    assert "released disk xvdb" in log()
    cluster.ctl("backup", "create", GUEST)
    assert log().count("16 MiB read") == 1  # both disks


def test_snapshot_that_interrupts_replication_has_released_disk():
    with make_lab("late-unplug", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False, pool=False)
        for host in lab.hosts:
            lab.exec(host, ["mkdir", "-p", OWN])
        cluster.ctl("pool", "create", POOL, f"dir:{OWN}")
        cluster.ctl("vol", "create", f"{POOL}/data", "8M", host="hostA")
        disks = f"disk = ['{POOL}/{GUEST},qcow2,xvda,rw', '{POOL}/data,qcow2,xvdb,rw']"
        cluster.add_guest(GUEST, host="hostA", memory=160, mb=4, volume_mib=8, volume_format="qcow2", more=[disks])
        cluster.put_file("hostA", FAULT, "backup.switched=pause\n")
        cluster.console(GUEST, f"(sleep 4; {EJECT}) & echo wr''itten", "written")
        cluster.ctl("replication", "set", GUEST, "--to", "hostB", "--every", "5s", "--no-wait")
        wait_until("it is held", lambda: lab.exec("hostA", ["test", "-e", FAULT], check=False).returncode, 60)
        time.sleep(5)
        cluster.ctl("snapshot", "create", GUEST, "one", "--no-wait")
        cluster.put_file("hostA", f"{FAULT}-continue", "")
        wait_until("the task has ended", lambda: not cluster.json("task", "list", "--running"), 30)
        assert "released disk xvdb" in lab.exec("hostA", ["cat", "/var/log/gantry/gantry-agent.log"]).stdout
        cluster.ctl("destroy", GUEST)
        cluster.ctl("snapshot", "revert", GUEST, "one", "--yes")
