"""Tests what `os = "windows"` gives a domain, with the real OVMF and swtpm. The guest is only the firmware, which
starts the TPM; test_windows_sealed.py has a guest that uses it."""

import json
import socket
import struct
import subprocess
import tempfile
import time
from pathlib import Path

from labkit.cluster import POOL, STORE, wait_until
from labkit.codes import Status, assert_refused
from lab.api.test_api import Api

FAULT = "/run/gantry/fault"
VARS_BYTES, SLOT_BYTES = 540672, 61 * 4096
SLOT = struct.Struct("<32s16s32sQQ")  # hypervisor/firmware/tpm_slots.c
KEYS = [b"Microsoft Corporation KEK CA 2011", b"Microsoft Windows Production PCA 2011", b"Windows UEFI CA 2023",
        b"Microsoft Corporation KEK 2K CA 2023", b"Microsoft UEFI CA 2023", b"Microsoft Option ROM UEFI CA 2023"]
# TPM2_CreatePrimary of an ECC signing key in the endorsement hierarchy. The key depends only on the TPM's seed.
CREATE_PRIMARY = bytes.fromhex(
    "80020000003f000001314000000b00000009400000090000000000000400000000"
    "00160023000b000404720000001000100003001000000000000000000000"
)


def create(cluster, name, *settings, check=True):
    cluster.ctl("vol", "create", f"{POOL}/{name}", "8M")
    config = f'name = "{name}"\nos = "windows"\nmemory = 160\nvnc = 0\ndisk = ["{POOL}/{name},qcow2,xvda,rw"]\n'
    cluster.put_file("hostA", f"/run/{name}.cfg", config)
    return cluster.ctl("create", f"/run/{name}.cfg", *settings, "--host", "hostA", host="hostA", check=check)


def store(cluster, name):
    return cluster.lab.store_path(cluster.domain(name)["spec"]["uuid"] + ".uefi")


def newest(content):
    """The number of the TPM's last write, and its state."""
    if len(content) == VARS_BYTES:
        return 0, b""
    slots = [(SLOT.unpack_from(content, at), at + SLOT.size) for at in (VARS_BYTES, VARS_BYTES + SLOT_BYTES)]
    return max((head[3], content[at:][: head[4]]) for head, at in slots)


def wait_written(cluster, name, after=0):
    """The firmware starts the TPM, which counts that in its state."""
    path = store(cluster, name)
    wait_until("the TPM has written", lambda: newest(path.read_bytes())[0] > after, 60)
    return newest(path.read_bytes())[0]


def key_of(cluster, name):
    domain = cluster.domain(name)
    job = cluster.lab.exec(domain["host"], ["cat", f"/run/gantry/domains/{domain['spec']['uuid']}/firmware.json"])
    return json.loads(job.stdout)["tpm_key"]


def identity(path, key):
    """The public key that a swtpm of this test derives from the state in the store; None if it cannot read that."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "tpm2-00.permall").write_bytes(newest(path.read_bytes())[1])
        Path(directory, "key").write_text(key or "")
        return identity_in(f"dir={directory}", *(["--key", f"file={directory}/key,mode=aes-256-cbc"] if key else []))


def identity_in(state, *options):
    """The same for swtpm's own --tpmstate."""
    ours, its = socket.socketpair()
    with ours:
        argv = ["swtpm", "chardev", "--tpm2", "--tpmstate", state, "--fd", str(its.fileno()),
                "--flags", "startup-clear", *options]
        ours.sendall(CREATE_PRIMARY)
        with its:
            swtpm = subprocess.Popen(argv, pass_fds=[its.fileno()], stderr=subprocess.DEVNULL)
        try:
            reply = ours.recv(4096)
        except ConnectionResetError:
            reply = b""
        swtpm.kill()
        swtpm.wait()
    return reply[18:106] if reply[6:10] == bytes(4) else None


def helpers(cluster, host):
    return cluster.lab.exec(host, ["pgrep", "-r", "R,S,D", "-x", "swtpm|gantry-firmware"], check=False).stdout.split()


def test_tpm_state_is_encrypted_and_persists_across_hosts(cluster):
    create(cluster, "win", "vcpus=2", "maxvcpus=4")
    wait_written(cluster, "win")
    cluster.ctl("pause", "win")
    key, path = key_of(cluster, "win"), store(cluster, "win")
    first = identity(path, key)
    assert first and identity(path, None) is None
    assert [name for name in KEYS if name not in path.read_bytes()] == []
    spec = cluster.domain("win")["spec"]
    assert all(spec[flag] for flag in ("secure_boot", "tpm", "viridian", "localtime"))
    assert [disk["vdev"] for disk in spec["disks"]] == ["xvda", "hdd"]
    assert "sockets=1,cores=4,threads=1" in cluster.lab.exec("hostA", ["pgrep", "-af", "qemu-system"]).stdout

    cluster.ctl("migrate", "win", "hostB")
    wait_until("swtpm ends with its QEMU", lambda: not helpers(cluster, "hostA"), 30)
    cluster.ctl("destroy", "win")
    written = newest(path.read_bytes())[0]
    cluster.ctl("start", "win", "--host", "hostC")
    wait_written(cluster, "win", after=written)
    cluster.ctl("destroy", "win")
    assert identity(path, key) == first


def test_tpm_keeps_and_stores_its_state_after_live_updates(cluster):
    create(cluster, "live", "gantry_live_update=1")
    wait_written(cluster, "live")
    cluster.ctl("pause", "live")
    key, path, processes = key_of(cluster, "live"), store(cluster, "live"), len(helpers(cluster, "hostA"))
    first = identity(path, key)
    cluster.ctl("unpause", "live")
    for _ in range(3):
        cluster.ctl("live-update", "live", "--in-place")
    wait_until("one swtpm is left", lambda: len(helpers(cluster, "hostA")) == processes, 30)
    written = newest(path.read_bytes())[0]
    cluster.ctl("trigger", "live", "reset")
    wait_written(cluster, "live", after=written)
    cluster.ctl("destroy", "live")
    assert first and identity(path, key) == first


def test_snapshot_revert_restores_uefi_variables_and_tpm(cluster):
    create(cluster, "back")
    path = store(cluster, "back")
    wait_written(cluster, "back")
    cluster.ctl("destroy", "back")
    cluster.ctl("snapshot", "create", "back", "one")
    then = path.read_bytes()
    cluster.ctl("start", "back")
    wait_written(cluster, "back", after=newest(then)[0])
    cluster.ctl("destroy", "back")
    cluster.ctl("snapshot", "revert", "back", "one", "--yes")
    assert path.read_bytes() == then

    cluster.ctl("undefine", "back", "--yes")
    wait_until("the store and its copy are deleted", lambda: not list(path.parent.glob(f"{path.stem}*.uefi")), 60)


def test_domain_with_tpm_but_no_volume_is_rejected(cluster):
    refused = create(cluster, "nowhere", "disk=[]", check=False)
    assert_refused(refused, Status.CONSTRAINT, "'nowhere'", "tpm = 0")


def test_existing_domain_gains_secure_boot_keys_and_tpm(cluster):
    of_2011 = "gantry_uefi_vars=/usr/share/OVMF/OVMF_VARS_4M.ms.fd"
    create(cluster, "old", "os=other", "type=hvm", "firmware=uefi", of_2011)
    path = store(cluster, "old")
    cluster.ctl("destroy", "old")
    assert [name in path.read_bytes() for name in KEYS] == [True, True, False, False, False, False]
    result = cluster.ctl("enroll-keys", "old", check=False)
    assert result.returncode != 0 and "BitLocker" in result.stderr and "--yes" in result.stderr, result.stderr
    assert "BitLocker" in cluster.ctl("enroll-keys", "old", "--yes").stderr
    cluster.ctl("edit", "old", "tpm=1")
    cluster.ctl("start", "old")
    wait_written(cluster, "old")
    key = key_of(cluster, "old")
    assert all(name in path.read_bytes() for name in KEYS)

    cluster.ctl("destroy", "old")
    cluster.ctl("edit", "old", "memory=192")
    cluster.ctl("start", "old")
    assert key_of(cluster, "old") == key
    cluster.ctl("destroy", "old")


def test_saved_image_omits_tpm_key_and_outlives_domain(cluster):
    create(cluster, "saved")
    wait_written(cluster, "saved")
    key = key_of(cluster, "saved")
    cluster.ctl("save", "saved", f"{POOL}/saved")
    images = [path.read_bytes() for path in cluster.lab.store_path().glob("saved*") if path.suffix != ".qcow2"]
    assert images and all(bytes.fromhex(key) not in image for image in images)
    assert key not in cluster.ctl("cluster", "export").stdout
    assert "would lose its TPM" in cluster.ctl("undefine", "saved", check=False).stderr
    cluster.ctl("undefine", "saved", "--yes")
    cluster.ctl("restore", f"{POOL}/saved", "--force")
    assert key_of(cluster, "saved") == key
    cluster.ctl("destroy", "saved")


def test_tpm_follows_its_volume_to_another_pool(cluster):
    create(cluster, "moves")
    wait_written(cluster, "moves")
    key, old = key_of(cluster, "moves"), store(cluster, "moves")
    first = identity(old, key)
    cluster.lab.exec("hostA", ["mkdir", "-p", "/var/lib/gantry/own"])
    cluster.ctl("pool", "create", "own", "dir:/var/lib/gantry/own")
    cluster.lab.service("hostA", "restart", "gantry-agent")  # the next one has the key from its record
    cluster.wait_online("hostA")
    cluster.ctl("vol", "move", f"{POOL}/moves", "own", timeout=300)
    new = Path(cluster.lab.host_path("hostA", f"/var/lib/gantry/own/{old.name}"))
    wait_until("the old store is deleted", lambda: not old.exists(), 60)
    for _ in range(2):  # the first write may be the one that follows any move
        written = newest(new.read_bytes())[0]
        cluster.ctl("trigger", "moves", "reset")
        wait_until("the TPM writes to the new store", lambda last=written: newest(new.read_bytes())[0] > last, 60)
    cluster.ctl("destroy", "moves")
    assert identity(new, key) == first

    cluster.ctl("vol", "move", "own/moves", POOL, timeout=300)
    assert identity(old, key) == first


def test_backup_restarts_if_firmware_state_changes_and_restores_via_api(cluster):
    cluster.lab.store_path("backup").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/run/nas.key")
    create(cluster, "kept")
    wait_written(cluster, "kept")
    cluster.ctl("pause", "kept")
    key, path = key_of(cluster, "kept"), store(cluster, "kept")
    cluster.put_file("hostA", FAULT, "backup.switched=pause")
    backup = cluster.start_ctl("backup", "create", "kept")
    wait_until("it pauses", lambda: cluster.lab.exec("hostA", ["test", "-e", FAULT], check=False).returncode, 60)
    with path.open("r+b") as file:  # in place of the guest; the end of the second slot is unused
        file.seek(-4, 2)
        file.write(b"late")
    cluster.lab.exec("hostA", ["touch", "/run/gantry/fault-continue"])
    assert backup.wait(300) == 0, backup.communicate()
    assert "the backup begins again" in cluster.lab.host_path("hostA", "/var/log/gantry/gantry-agent.log").read_text()

    # The API's users do not see the key, and still get it back.
    cluster.ctl("user", "create", "boss", "--no-password")
    cluster.ctl("grant", "boss", "admin")
    boss = Api(cluster, "hostB", cluster.ctl("token", "create", "boss-t", "--user", "boss").stdout.strip())
    wait_until("it answers", lambda: boss.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30, 1)
    time_ms = boss.get("domains/kept/backups")[0]["backups"][0]["time_ms"]
    status, task = boss.request("POST", f"domains/kept/backups/nas/{time_ms}/restore", {"as": "again", "start": True})
    assert status == 202, task
    cluster.ctl("task", "watch", str(task["task"]), timeout=300)
    assert key_of(cluster, "again") == key
    cluster.ctl("destroy", "again")
    assert identity(store(cluster, "again"), key) == identity(path, key)
    cluster.ctl("destroy", "kept")


def test_hotplugged_vcpu_topology_matches_on_migration_destination(cluster):
    """A migration fails if the two QEMUs do not have the same sockets, cores and threads filled."""
    address = cluster.add_guest("cores", host="hostA", mb=8, more=["maxvcpus = 8", "sockets = 2", "threads = 2"])
    cluster.ctl("vcpu-set", "cores", "5", timeout=300)
    cluster.ctl("migrate", "cores", "hostB", timeout=300)
    assert cluster.lab.observer.wait_tick(address, since=time.monotonic(), timeout=60)
    arguments = cluster.lab.exec("hostB", ["pgrep", "-af", "guest=cores"]).stdout
    assert "cpus=5,maxcpus=8,sockets=2,cores=2,threads=2" in arguments
    cluster.ctl("destroy", "cores")


def test_vcpu_hotplug_is_rejected_with_tcg_and_secure_boot(cluster):
    create(cluster, "fixed", "maxvcpus=2", "gantry_accel=tcg")
    refused = cluster.ctl("vcpu-set", "fixed", "2", check=False)
    assert refused.returncode != 0 and "with Secure Boot" in refused.stderr, refused.stderr
    cluster.ctl("destroy", "fixed")
