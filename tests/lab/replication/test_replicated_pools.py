"""A replicated pool does what the others do: resize, snapshots, UEFI variables and the TPM, copies in and out. Each
test compares both replicas with what was written."""

import subprocess

import pytest

from lab.guests.test_windows import SLOT_BYTES, VARS_BYTES, identity, key_of, newest
from lab.support.disk_monitor import MIB, add_bare_guest, monitors_of
from labkit.cluster import POOL, wait_until
from labkit.codes import Status, assert_refused

SAFE, DIRECTORY = "safe", "/var/lib/gantry/safe"
FAULT = "/run/gantry/fault"
TRAILER_BYTES, STORE_BYTES = 32 * MIB, VARS_BYTES + 2 * SLOT_BYTES  # lib/cluster/sync_replica.h


@pytest.fixture(scope="module")
def monitors(cluster):
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", DIRECTORY])
    cluster.ctl("pool", "create", SAFE, f"dir:{DIRECTORY}", "--replicas", "2")
    with monitors_of(cluster) as monitors:
        yield monitors


@pytest.fixture(autouse=True)
def no_domain_stays(cluster):
    yield
    for domain in cluster.json("list"):
        cluster.ctl("destroy", domain["spec"]["name"], check=False)


def volume(cluster, name):
    return next(v for v in cluster.json("vol", "list") if (v["pool"], v["name"]) == (SAFE, name))


def hosts_of(cluster, name):
    """The primary and the secondary, once that is current."""
    wait_until("both are current", lambda: (volume(cluster, name).get("replica") or {}).get("state") == "current", 90)
    now = volume(cluster, name)
    return now["host"], now["replica"]["host"]


def images(cluster, name):
    file = f"{DIRECTORY}/{name}.{volume(cluster, name)['format']}"
    return [cluster.lab.host_path(host, file) for host in hosts_of(cluster, name)]


def assert_both_have(cluster, disk, name=None):
    for image in images(cluster, name or disk.guest):
        disk.assert_is_in(image)


def switch_on(monitors, host):
    monitors.cluster.switch_on(host)
    monitors.install(host)


def fail_over(monitors, name):
    """Cuts the power of the domain's host, and restores it when the domain runs on the other one."""
    cluster = monitors.cluster
    home, second = hosts_of(cluster, name)
    cluster.lab.kill(home)
    cluster.wait_state(name, "running", 120, second)
    switch_on(monitors, home)


@pytest.mark.parametrize("image_format", ["raw", "qcow2"])
def test_replicated_volume_grows_while_running_and_stopped(cluster, monitors, image_format):
    name = f"grows-{image_format}"
    disk = add_bare_guest(monitors, name, SAFE, image_format)
    disk.write(15)
    # The second size is beyond the place of the image's former trailer.
    for mib in (20, 100):
        cluster.ctl("vol", "resize", f"{SAFE}/{name}", f"{mib}M")
        disk.grow(mib)
        assert disk.mib_seen_by_guest() == mib
        disk.write(mib - 1)
        assert_both_have(cluster, disk)
    cluster.ctl("destroy", name)
    cluster.ctl("vol", "resize", f"{SAFE}/{name}", "+40M")
    disk.grow(140)
    cluster.ctl("start", name, "--host", hosts_of(cluster, name)[1])
    assert disk.mib_seen_by_guest() == 140
    disk.write(139)
    assert_both_have(cluster, disk)


def test_resize_survives_agent_crash_and_lack_of_space(cluster, monitors):
    disk = add_bare_guest(monitors, "hard", SAFE, "raw")
    disk.write(15)
    refused = cluster.ctl("vol", "resize", f"{SAFE}/hard", "20T", check=False)
    assert refused.returncode != 0 and "free" in refused.stderr, refused.stderr
    assert disk.mib_seen_by_guest() == 16
    home = hosts_of(cluster, "hard")[0]
    cluster.put_file(home, FAULT, "volume.resize.grown=exit\n")
    cluster.ctl("vol", "resize", f"{SAFE}/hard", "40M")
    assert cluster.lab.exec(home, ["test", "-e", FAULT], check=False).returncode, "the agent has not ended"
    disk.grow(40)
    disk.write(39)
    assert_both_have(cluster, disk)


def test_absent_secondary_catches_up_with_resize_and_snapshot(cluster, monitors):
    disk = add_bare_guest(monitors, "alone", SAFE, "qcow2")
    disk.write(0)
    second = hosts_of(cluster, "alone")[1]
    cluster.lab.kill(second)
    disk.write(1)
    cluster.ctl("vol", "resize", f"{SAFE}/alone", "48M")
    disk.grow(48)
    disk.write(2, 46)
    then = disk.expected
    cluster.ctl("snapshot", "create", "alone", "one")
    disk.write(0, 48)
    switch_on(monitors, second)
    assert_both_have(cluster, disk)
    cluster.wait_online(second)  # at first the model may not have shown that its agent probes QEMU
    cluster.ctl("migrate", "alone", second)
    cluster.ctl("snapshot", "revert", "alone", "one", "--force", "--host", second, "--yes")
    disk.expected = then
    assert_both_have(cluster, disk)


def test_snapshots_of_replicated_volume_survive_failover(cluster, monitors):
    disk = add_bare_guest(monitors, "snap", SAFE, "qcow2", mib=32)
    contents = {}
    # Each snapshot keeps a whole disk.
    for snapshot, options in (("disks", []), ("all", ["--memory"])):
        disk.write(0, 32)
        cluster.ctl("snapshot", "create", "snap", snapshot, *options)
        contents[snapshot] = disk.expected
    disk.write(0, 32)
    address = cluster.guests["snap"]
    boot = cluster.lab.observer.last_tick(address).boot
    home = hosts_of(cluster, "snap")[0]
    fail_over(monitors, "snap")
    assert_both_have(cluster, disk)

    cluster.ctl("snapshot", "revert", "snap", "disks", "--force", "--yes")
    disk.expected = contents["disks"]
    assert_both_have(cluster, disk)
    cluster.ctl("snapshot", "delete", "snap", "disks", "--yes")
    cluster.ctl("snapshot", "revert", "snap", "all", "--force", "--yes")
    disk.expected = contents["all"]
    assert_both_have(cluster, disk)
    assert cluster.domain("snap")["host"] == home, "only that host has the memory"
    wait_until("the first boot continues", lambda: cluster.lab.observer.last_tick(address).boot == boot, 60)

    cluster.ctl("destroy", "snap")
    cluster.ctl("snapshot", "delete", "snap", "all", "--yes")
    cluster.ctl("snapshot", "create", "snap", "stopped")
    for image in images(cluster, "snap"):
        subprocess.run(["qemu-img", "check", "-q", "-U", image], check=True)
        listed = subprocess.run(["qemu-img", "snapshot", "-l", "-U", image], check=True, capture_output=True).stdout
        assert listed.count(b"gantry-") == 1 and b"stopped" in listed
    assert_both_have(cluster, disk)


@pytest.mark.parametrize("image_format", ["raw", "qcow2"])
def test_volumes_are_copied_into_and_out_of_replicated_pool(cluster, monitors, image_format):
    name = f"copy-{image_format}"
    disk = add_bare_guest(monitors, name, SAFE, image_format)
    disk.write(3, 13)
    assert_refused(cluster.ctl("vol", "move", f"{SAFE}/{name}", POOL, check=False), Status.CONSTRAINT, "stop")
    cluster.ctl("destroy", name)

    cluster.ctl("vol", "clone", f"{SAFE}/{name}", f"{SAFE}/{name}-2")
    assert_both_have(cluster, disk, f"{name}-2")
    cluster.ctl("clone", name, f"{name}-3", "--no-start")
    assert_both_have(cluster, disk, cluster.domain(f"{name}-3")["spec"]["disks"][0]["volume"])
    home, file = hosts_of(cluster, name)[0], monitors.directory / f"{name}.qcow2"
    cluster.ctl("vol", "export", f"{SAFE}/{name}", file, host=home)
    disk.assert_is_in(file)
    cluster.ctl("vol", "import", f"{SAFE}/{name}-4", file)
    assert_both_have(cluster, disk, f"{name}-4")

    cluster.ctl("vol", "move", f"{SAFE}/{name}", POOL)
    moved = cluster.lab.store_path(f"{name}.{image_format}")
    disk.assert_is_in(moved)
    assert image_format == "qcow2" or moved.stat().st_size == 16 * MIB
    left = [cluster.lab.host_path(host, f"{DIRECTORY}/{name}.{image_format}") for host in cluster.lab.hosts]
    wait_until("both replicas are deleted", lambda: not any(path.exists() for path in left), 60)
    cluster.ctl("vol", "move", f"{POOL}/{name}", SAFE)
    cluster.ctl("start", name, "--host", hosts_of(cluster, name)[1])
    disk.write(0)
    assert_both_have(cluster, disk)


class Store:
    """The firmware store in the first NVRAM slot of an image; it can be read like the file of other pools."""

    def __init__(self, image):
        self.image = image

    def read_bytes(self):
        with self.image.open("rb") as file:
            file.seek(-TRAILER_BYTES, 2)
            return file.read(STORE_BYTES)


def test_unfinished_replica_is_deleted_when_its_disk_is_writable_again(cluster, monitors):
    """As if the agents had died in the middle of its creation, and their disks had become read-only."""
    unfinished = [cluster.lab.host_path(host, f"{DIRECTORY}/stuck.raw.copy") for host in ("hostB", "hostC")]
    for file in unfinished:
        file.write_bytes(bytes(MIB))
    subprocess.run(["chattr", "+i", *unfinished], check=True)
    try:
        cluster.ctl("vol", "create", f"{SAFE}/stuck", "8M", "--format", "raw", host="hostA")
        wait_until("a replica has failed", lambda: "could not create its replica" in cluster.ctl("events").stdout, 60)
        cluster.ctl("vol", "delete", f"{SAFE}/stuck", "--yes")
    finally:
        subprocess.run(["chattr", "-i", *unfinished], check=True)
    wait_until("its host has deleted it", lambda: not all(file.exists() for file in unfinished), 60)


def stores(cluster, name):
    return [Store(image) for image in images(cluster, name)]


def wait_tpm_write(cluster, name, after=0):
    """The firmware starts the TPM, which counts that in its state. Leaves the guest paused."""
    secondary = stores(cluster, name)[1]
    wait_until("the TPM has written", lambda: newest(secondary.read_bytes())[0] > after, 90)
    cluster.ctl("pause", name)
    return newest(secondary.read_bytes())[0]


def create_windows(cluster, name):
    cluster.ctl("vol", "create", f"{SAFE}/{name}", "16M", host="hostA")
    config = f'name = "{name}"\nos = "windows"\nmemory = 160\nvnc = 0\ndisk = ["{SAFE}/{name},qcow2,xvda,rw"]\n'
    cluster.put_file("hostA", f"/run/{name}.cfg", config)
    cluster.ctl("create", f"/run/{name}.cfg", host="hostA")
    wait_tpm_write(cluster, name)
    key = key_of(cluster, name)
    first = identity(stores(cluster, name)[0], key)
    assert first
    return key, first


def assert_same_tpm_runs(cluster, name, key, first):
    """A reset makes it write, so both replicas get the state that the domain really uses."""
    written = newest(stores(cluster, name)[0].read_bytes())[0]
    cluster.ctl("trigger", name, "reset")
    if cluster.domain(name)["state"] == "paused":
        cluster.ctl("unpause", name)
    wait_tpm_write(cluster, name, written)
    assert [identity(store, key) for store in stores(cluster, name)] == [first, first]


def test_tpm_in_replicated_pool_survives_migration_resize_and_failover(cluster, monitors):
    key, first = create_windows(cluster, "win")
    home, second = hosts_of(cluster, "win")
    (third,) = set(cluster.lab.hosts) - {home, second}
    for there in (second, third):
        cluster.ctl("migrate", "win", there)
        assert_same_tpm_runs(cluster, "win", key, first)
    cluster.ctl("vol", "resize", f"{SAFE}/win", "80M")
    assert_same_tpm_runs(cluster, "win", key, first)
    cluster.ctl("unpause", "win")
    fail_over(monitors, "win")
    assert_same_tpm_runs(cluster, "win", key, first)
    assert b"Windows UEFI CA 2023" in stores(cluster, "win")[0].read_bytes()


def test_tpm_in_replicated_pool_follows_snapshots_moves_and_resets(cluster, monitors):
    key, first = create_windows(cluster, "back")
    cluster.ctl("snapshot", "create", "back", "running")
    cluster.ctl("destroy", "back")
    cluster.ctl("snapshot", "create", "back", "stopped")
    then = stores(cluster, "back")[0].read_bytes()
    cluster.ctl("reset-nvram", "back", "--yes")
    cluster.ctl("start", "back", "--host", hosts_of(cluster, "back")[1])
    wait_until("it has a new TPM", lambda: identity(stores(cluster, "back")[1], key) not in (None, first), 90, 1)
    cluster.ctl("destroy", "back")
    cluster.ctl("snapshot", "revert", "back", "stopped", "--yes")
    assert [store.read_bytes() == then for store in stores(cluster, "back")] == [True, True]
    cluster.ctl("snapshot", "revert", "back", "running", "--yes")
    for snapshot in ("running", "stopped"):
        cluster.ctl("snapshot", "delete", "back", snapshot, "--yes")

    cluster.ctl("vol", "move", f"{SAFE}/back", POOL)
    assert identity(cluster.lab.store_path(cluster.domain("back")["spec"]["uuid"] + ".uefi"), key) == first
    cluster.ctl("vol", "move", f"{POOL}/back", SAFE)
    cluster.ctl("start", "back", "--host", hosts_of(cluster, "back")[1])
    assert_same_tpm_runs(cluster, "back", key, first)


def test_clone_and_successor_in_replicated_pool_get_a_tpm_of_their_own(cluster, monitors):
    _, first = create_windows(cluster, "gold")
    uuid = cluster.domain("gold")["spec"]["uuid"]
    cluster.ctl("destroy", "gold")

    def assert_new_tpm(name, volume_name):
        key, store = key_of(cluster, name), stores(cluster, volume_name)[1]
        wait_until(f"{name} has a new TPM", lambda: identity(store, key) not in (None, first), 90, 1)
        assert b"Windows UEFI CA 2023" in store.read_bytes()
        cluster.ctl("destroy", name)

    cluster.ctl("clone", "gold", "twin")
    assert_new_tpm("twin", cluster.domain("twin")["spec"]["disks"][0]["volume"])
    # The volume still has the store of that UUID, whose key is gone.
    cluster.ctl("undefine", "gold", "--yes")
    refused = cluster.ctl("create", "/run/gold.cfg", f"uuid='{uuid}'", host="hostA", check=False)
    assert "earlier domain" in refused.stderr and "reset-nvram" in refused.stderr, refused.stderr
    cluster.ctl("reset-nvram", "gold", "--yes")
    cluster.ctl("start", "gold")
    assert_new_tpm("gold", "gold")


def test_missing_store_in_replicated_pool_refuses_start(cluster, monitors):
    key, first = create_windows(cluster, "lost")
    cluster.ctl("destroy", "lost")
    for image in images(cluster, "lost"):
        with image.open("r+b") as file:
            file.seek(-TRAILER_BYTES, 2)
            file.write(bytes(MIB))
    refused = cluster.ctl("start", "lost", check=False)
    assert refused.returncode != 0 and "TPM" in refused.stderr and "reset-nvram lost" in refused.stderr, refused.stderr
    cluster.ctl("reset-nvram", "lost", "--yes")
    cluster.ctl("start", "lost")
    wait_tpm_write(cluster, "lost")
    assert identity(stores(cluster, "lost")[1], key) not in (None, first)
