"""A disk that is sealed to the TPM and to the state of Secure Boot (PCR 7) must open by itself after whatever the
cluster does to its domain, as BitLocker's must. The guest is sealed_guest.py. The tests depend on each other, in order.
"""

import itertools
import shutil

import pytest

from lab.support import sealed_guest
from lab.support.labs import make_lab
from labkit.cluster import POOL, STORE, Cluster, wait_until

BOOT_S = 300
MARKS = itertools.count(100)
CONFIG = f"""name = "win"
os = "windows"
memory = 512
vcpus = 1
vnc = 0
disk = ["{POOL}/win,qcow2,xvda,rw", "{POOL}/data,qcow2,xvdb,rw"]
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    disk = sealed_guest.image(tmp_path_factory.mktemp("sealed"))
    with make_lab("sealed") as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("vol", "create", f"{POOL}/win", "504M")
        shutil.copyfile(disk, lab.store_path("win.qcow2"))
        cluster.ctl("vol", "create", f"{POOL}/data", "32M")
        cluster.put_file("hostA", "/run/win.cfg", CONFIG)
        cluster.ctl("create", "/run/win.cfg", "--host", "hostA", host="hostA")
        assert at_boot(cluster) == "DISK locked"
        assert run_in_guest(cluster, "seal first", "PUT") == "PUT 0"
        yield cluster


def run_in_guest(cluster, command, expect, name="win"):
    line = cluster.console(name, command, expect, timeout=BOOT_S, again=BOOT_S)
    return line[line.index(expect) :]


def at_boot(cluster, name="win"):
    """What the guest found when it booted. The line is typed until its shell is there; the mark keeps earlier answers
    in the console's history apart."""
    mark = next(MARKS)
    line = cluster.console(name, f"echo {mark}= $(cat /at-boot)", f"{mark}= DISK", timeout=BOOT_S)
    return line[line.index("DISK") :]


def now(cluster):
    """Whether the disk opens now, with the values that the TPM has measured at the boot."""
    run_in_guest(cluster, "look > /at-boot; echo LOOKED $?", "LOOKED 0")
    return at_boot(cluster)


def test_secure_boot_has_old_and_new_microsoft_keys(cluster):
    assert run_in_guest(cluster, "mokutil --sb-state", "SecureBoot") == "SecureBoot enabled"
    names = run_in_guest(
        cluster, "echo KEYS $( (mokutil --db; mokutil --kek) | sed -n 's/.*Subject:.*CN=//p')", "KEYS Mic"
    )
    for name in ("Production PCA 2011", "Windows UEFI CA 2023", "KEK CA 2011", "KEK 2K CA 2023"):
        assert name in names


def test_tpm_sealed_disk_unlocks_after_migration(cluster):
    cluster.ctl("migrate", "win", "hostB", timeout=300)
    assert now(cluster) == "DISK open first"


def test_tpm_sealed_disk_unlocks_after_live_updates(cluster):
    cluster.ctl("cluster", "set", "live-update=on")
    cluster.ctl("migrate", "win", "hostA", timeout=300)  # to shared memory
    cluster.ctl("cluster", "set", "live-update=off")
    for _ in range(2):
        cluster.ctl("live-update", "win", "--in-place")
        assert now(cluster) == "DISK open first"


def test_tpm_sealed_disk_unlocks_after_save_and_restore(cluster):
    cluster.ctl("save", "win", timeout=300)
    cluster.ctl("restore", "win", "--host", "hostC", timeout=300)
    assert now(cluster) == "DISK open first"


def test_tpm_sealed_disk_unlocks_after_reinstall_of_daemons(cluster):
    """The daemons begin anew, as a package has them do. There is no earlier release with a TPM to begin from."""
    for host in cluster.hosts:
        cluster.lab.install(host, cluster.lab.build)
        cluster.wait_online(host)
    assert now(cluster) == "DISK open first"
    cluster.ctl("migrate", "win", "hostA", timeout=300)
    cluster.ctl("migrate", "win", "hostC", timeout=300)
    assert now(cluster) == "DISK open first"


def test_tpm_state_written_during_agent_downtime_survives_failover(cluster):
    """A cleared TPM has a new seed: the disk opens only with the very last state."""
    run_in_guest(cluster, "(sleep 8; clear_tpm && seal first | sed s/PUT/LATER/) & echo BEGUN $?", "BEGUN 0")
    cluster.lab.service("hostC", "stop", "gantry-agent")
    log = cluster.lab.host_path("hostC", "/var/log/gantry/console-win.log")
    assert b"CLEARED 0" not in log.read_bytes()
    wait_until("the guest has sealed the disk anew", lambda: b"LATER 0" in log.read_bytes(), BOOT_S)
    cluster.lab.kill("hostC")
    wait_until("it runs elsewhere", lambda: cluster.domain("win").get("host") in ("hostA", "hostB"), 120)
    cluster.wait_state("win", "running")
    assert at_boot(cluster) == "DISK open first"
    cluster.switch_on("hostC")


@pytest.mark.parametrize("how", [["--memory"], []], ids=["memory", "disks"])
def test_tpm_sealed_disk_unlocks_after_reverting_cleared_tpm(cluster, how):
    cluster.ctl("snapshot", "create", "win", "before", *how, timeout=300)
    run_in_guest(cluster, f"clear_tpm | sed s/CLEARED/CLEARED{len(how)}/", f"CLEARED{len(how)} 0")
    assert now(cluster) == "DISK locked"
    cluster.ctl("snapshot", "revert", "win", "before", "--force", "--yes", timeout=300)
    assert (now(cluster) if how else at_boot(cluster)) == "DISK open first"
    cluster.ctl("snapshot", "delete", "win", "before", "--yes", timeout=300)


def test_tpm_sealed_disk_unlocks_after_backup_restore(cluster):
    cluster.lab.store_path("backup").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/run/nas.key")
    cluster.ctl("backup", "create", "win", timeout=300)
    cluster.ctl("destroy", "win")
    cluster.ctl("restore", "--backup", "win@last", "--as", "restored", timeout=300)
    cluster.ctl("start", "restored")
    assert at_boot(cluster, "restored") == "DISK open first"
    cluster.ctl("destroy", "restored")


def test_tpm_sealed_disk_stays_locked_on_clone(cluster):
    cluster.ctl("clone", "win", "twin", timeout=300)
    assert at_boot(cluster, "twin") == "DISK locked"
    assert run_in_guest(cluster, "echo $(mokutil --sb-state) $(cryptsetup luksDump /dev/vdb | grep -c systemd-tpm2)",
               "SecureBoot", "twin") == "SecureBoot enabled 1"
    assert run_in_guest(cluster, "seal twin | sed s/PUT/TWIN/", "TWIN", "twin") == "TWIN 0"
    cluster.ctl("destroy", "twin")
    cluster.ctl("start", "win", "--host", "hostA")
    assert at_boot(cluster) == "DISK open first"
