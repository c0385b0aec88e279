"""A domain keeps its UEFI variables and its TPM on local disks, and never gets new ones without being told to."""

import pytest

from lab.api.test_api import Api
from lab.guests.test_windows import VARS_BYTES, identity, key_of, newest
from labkit.cluster import POOL, wait_until
from labkit.codes import Status, assert_refused

LOCAL, DIRECTORY = "local", "/var/lib/gantry/own"
FAULT = "/run/gantry/fault"


@pytest.fixture(scope="module", autouse=True)
def local_pool(cluster):
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", DIRECTORY])
    cluster.ctl("pool", "create", LOCAL, f"dir:{DIRECTORY}")


def store(cluster, name, pool, host="hostA"):
    file = cluster.domain(name)["spec"]["uuid"] + ".uefi"
    if pool == POOL:
        return cluster.lab.store_path(file)
    return cluster.lab.host_path(host, f"{DIRECTORY if pool else '/var/lib/gantry/uefi'}/{file}")


def wait_tpm_write(path, after=0):
    """The firmware starts the TPM, which counts that in its state."""
    wait_until("the TPM has written", lambda: newest(path.read_bytes())[0] > after, 90)


def create_windows(cluster, name, pool):
    """Returns the key of its TPM's state, and the TPM's identity."""
    cluster.ctl("vol", "create", f"{pool}/{name}", "8M", host="hostA")
    config = f'name = "{name}"\nos = "windows"\nmemory = 160\nvnc = 0\ndisk = ["{pool}/{name},qcow2,xvda,rw"]\n'
    cluster.put_file("hostA", f"/run/{name}.cfg", config)
    cluster.ctl("create", f"/run/{name}.cfg", "--host", "hostA", host="hostA")
    wait_tpm_write(store(cluster, name, pool))
    key = key_of(cluster, name)
    first = identity(store(cluster, name, pool), key)
    assert first
    return key, first


def create_without_volume(cluster, name, *options):
    config = f'name = "{name}"\ntype = "hvm"\nfirmware = "uefi"\nmemory = 160\nvnc = 0\n'
    cluster.put_file("hostA", f"/run/{name}.cfg", config)
    cluster.ctl("create", f"/run/{name}.cfg", *options, host="hostA")


def assert_start_fails(cluster, name, *texts):
    refused = cluster.ctl("start", name, check=False)
    assert refused.returncode != 0 and all(text in refused.stderr for text in texts), refused.stderr


def test_blank_tpm_state_refuses_start_until_it_is_back_or_reset(cluster):
    key, first = create_windows(cluster, "blank", LOCAL)
    cluster.ctl("destroy", "blank")
    path = store(cluster, "blank", LOCAL)
    kept = path.read_bytes()
    for damaged in (kept[:VARS_BYTES], kept[:VARS_BYTES].ljust(len(kept), b"\0")):
        path.write_bytes(damaged)
        assert_start_fails(cluster, "blank", "state of its TPM is missing", "reset-nvram")
        assert path.read_bytes() == damaged
    path.write_bytes(kept)
    cluster.ctl("start", "blank")
    cluster.ctl("destroy", "blank")
    assert identity(path, key) == first

    cluster.ctl("reset-nvram", "blank", "--yes")
    cluster.ctl("start", "blank", "--paused")  # its firmware never speaks to the TPM
    cluster.ctl("destroy", "blank")
    cluster.ctl("start", "blank")
    cluster.ctl("destroy", "blank")
    assert identity(path, key) not in (None, first)


@pytest.mark.parametrize("pool", [POOL, LOCAL])
def test_missing_tpm_refuses_start_until_it_is_back_or_reset(cluster, pool):
    name = f"in-{pool}"
    key, first = create_windows(cluster, name, pool)
    assert_refused(cluster.ctl("reset-nvram", name, "--yes", check=False), Status.CONSTRAINT, "shut it down")
    cluster.ctl("destroy", name)
    cluster.ctl("pool", "check", pool)
    path = store(cluster, name, pool)
    kept = path.read_bytes()
    path.unlink()
    if pool == POOL:  # the server caches directories
        cluster.lab.store("kill")
        cluster.lab.store("start")
    wait_until("it is noticed", lambda: path.name in cluster.ctl("pool", "check", pool, check=False).stdout, 60)
    assert_start_fails(cluster, name, "TPM", path.name, "restore a backup", f"reset-nvram {name}")
    assert not path.exists()

    if pool == LOCAL:
        path.write_bytes(kept)
        cluster.ctl("start", name)
        cluster.ctl("destroy", name)
        assert identity(path, key) == first
    assert_refused(cluster.ctl("reset-nvram", name, check=False), Status.NEEDS_FORCE, "BitLocker", "--yes")
    cluster.ctl("reset-nvram", name, "--yes")
    cluster.ctl("start", name)
    wait_tpm_write(path)
    cluster.ctl("destroy", name)
    second = identity(path, key)
    assert second not in (None, first)
    cluster.ctl("start", name)
    cluster.ctl("destroy", name)
    assert identity(path, key) == second, "it was reset again"
    cluster.ctl("pool", "check", pool)


def test_variables_on_host_are_not_replaced_silently(cluster):
    create_without_volume(cluster, "bare", "--host", "hostA")
    cluster.ctl("migrate", "bare", "hostB")
    cluster.ctl("destroy", "bare")
    refused = cluster.ctl("start", "bare", "--host", "hostA", check=False)
    assert_refused(refused, Status.CONSTRAINT, "only on hostB", "reset-nvram bare")
    cluster.ctl("start", "bare")
    assert cluster.domain("bare")["host"] == "hostB"
    cluster.ctl("destroy", "bare")

    path = store(cluster, "bare", None, "hostB")
    path.unlink()
    assert_start_fails(cluster, "bare", path.name, "reset-nvram bare")
    cluster.ctl("reset-nvram", "bare", "--yes")
    cluster.ctl("start", "bare", "--host", "hostC")

    assert "keeps its UEFI variables on its host" in cluster.ctl("cluster", "verify", check=False).stdout
    cluster.lab.kill("hostC")
    wait_until("it waits", lambda: "only on hostC" in cluster.domain("bare").get("reason", ""), 120)
    cluster.ctl("reset-nvram", "bare", "--yes")
    cluster.wait_state("bare", "running")
    cluster.ctl("destroy", "bare")
    cluster.switch_on("hostC")


def test_operator_cannot_reset_nvram(cluster):
    create_without_volume(cluster, "efi", "--no-start")
    for role, expected in (("operator", 403), ("admin", 200)):
        cluster.ctl("user", "create", f"{role}1", "--no-password")
        cluster.ctl("grant", f"{role}1", role)
        api = Api(cluster, "hostB", cluster.ctl("token", "create", f"{role}-t", "--user", f"{role}1").stdout.strip())
        wait_until("it answers", lambda api=api: api.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30, 1)
        status, body = api.request("POST", "domains/efi/reset-nvram", {"force": True})
        assert status == expected, body


def test_tpm_migrates_between_local_disks(cluster):
    key, first = create_windows(cluster, "moves", LOCAL)

    def assert_runs_with_its_tpm(host):
        path, others = store(cluster, "moves", LOCAL, host), set(cluster.lab.hosts) - {host}
        assert cluster.domain("moves")["host"] == host
        assert identity(path, key) == first and b"Windows UEFI CA 2023" in path.read_bytes()
        written = newest(path.read_bytes())[0]
        cluster.ctl("trigger", "moves", "reset")
        wait_tpm_write(path, written)
        files = [store(cluster, "moves", LOCAL, other) for other in others]
        wait_until("no other host has a store", lambda: not any(file.exists() for file in files), 60)

    cluster.put_file("hostB", FAULT, "migrate.destination.verification=exit\n")
    assert cluster.ctl("migrate", "moves", "hostB", "--storage", LOCAL, check=False).returncode != 0
    assert_runs_with_its_tpm("hostA")
    for host in ("hostC", "hostA"):
        cluster.ctl("migrate", "moves", host, "--storage", LOCAL)
        assert_runs_with_its_tpm(host)
    cluster.ctl("destroy", "moves")
    cluster.ctl("start", "moves")
    assert_runs_with_its_tpm("hostA")
    cluster.ctl("destroy", "moves")
