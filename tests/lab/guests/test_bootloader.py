"""Domains with `bootloader = "pygrub"`: their kernel comes from their disk at each start."""

import pytest

from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.foreign_host import counts_of, make_boot_disk
from labkit.pygrub_guest import make_file_system, make_linux_disk


@pytest.fixture(scope="module")
def cluster():
    with make_lab("bootloader") as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        yield cluster


@pytest.fixture(autouse=True)
def stop_domains(cluster):
    yield
    for domain in cluster.json("list"):
        cluster.ctl("destroy", domain["name"], check=False)


@pytest.fixture
def image(cluster, tmp_path):
    """The bare guest as the kernel on a disk."""
    menu = "menuentry bare {\n linux /boot/bare gw.mb=1 gw.rate=0 gw.tick_ms=50\n}\n"
    make_file_system(tmp_path / "disk", {"boot/bare": cluster.lab.guest_files(True)[0], "boot/grub/grub.cfg": menu})
    return tmp_path / "disk"


def write_config(cluster, name, disks, more=""):
    text = f"name = '{name}'\nbootloader = 'pygrub'\nmemory = 32\ngantry_live_update = 1\ndisk = {disks}\n{more}\n"
    cluster.put_file("hostA", f"/run/{name}.cfg", text)
    return f"/run/{name}.cfg"


def create(cluster, name, image, *options, pool="vms", check=True):
    cluster.ctl("vol", "import", f"{pool}/{name}", image, "--format=raw", "--to=qcow2", host="hostA")
    config = write_config(cluster, name, [f"{pool}/{name},qcow2,xvda2,w"])
    return cluster.ctl("create", config, "--host", "hostA", *options, host="hostA", check=check)


def consoles(cluster, name):
    logs = [cluster.lab.host_path(host, f"/var/log/gantry/console-{name}.log") for host in cluster.hosts]
    return "".join(log.read_text(errors="replace") for log in logs if log.exists())


def wait_boots(cluster, name, count):
    wait_until(f"{name} has booted {count} times", lambda: consoles(cluster, name).count("READY boot=") == count, 90)


def test_imported_linux_finds_its_root_and_reboots_into_updated_kernel(cluster, tmp_path):
    make_linux_disk(tmp_path / "root")
    (tmp_path / "swap").write_bytes(bytes(1 << 20))
    disks = [f"file:{tmp_path}/root,xvda2,w", f"file:{tmp_path}/swap,xvda1,w"]
    config = write_config(cluster, "linux", disks, "memory = 192\nextra = 'from=file'")
    cluster.ctl("import", config, "--pool", "vms", "--start", host="hostA")
    wait_until("it boots", lambda: "BOOT 1 root=/dev/vdb console=ttyS0" in consoles(cluster, "linux"), 120)
    cluster.ctl("migrate", "linux", "hostC" if cluster.domain("linux")["host"] == "hostB" else "hostB")
    update = "rm /boot/vmlinuz; sed -i 's/vmlinuz/vmlinux new=1/' /boot/grub/menu.lst; mount -o remount,ro /"
    cluster.console("linux", f"{update}; echo UP''DATED; sleep 1; reboot -f", "UPDATED", again=60)
    wait_until("it boots the new kernel", lambda: "BOOT 2 new=1 root=/dev/vdb" in consoles(cluster, "linux"), 120)
    cluster.ctl("reboot", "linux")
    wait_until("it reboots", lambda: "BOOT 3 new=1" in consoles(cluster, "linux"), 120)
    assert "from=file" in consoles(cluster, "linux")
    for host in cluster.hosts:
        assert not list(cluster.lab.host_path(host, "/var/lib/gantry").glob("boot/*"))


def test_bootloader_guest_survives_migration_save_and_live_update(cluster, image):
    create(cluster, "moved", image)
    wait_boots(cluster, "moved", 1)
    cluster.ctl("live-update", "moved", "--in-place")
    cluster.ctl("migrate", "moved", "hostB")
    cluster.ctl("save", "moved")
    cluster.ctl("restore", "moved", "--host", "hostC")
    cluster.console("moved", "status", "STATUS")
    wait_boots(cluster, "moved", 1)
    cluster.ctl("reboot", "-F", "moved")
    wait_boots(cluster, "moved", 2)


def test_bootloader_guest_without_ha_is_reverted_and_reset(cluster, image):
    create(cluster, "back", image, "--no-ha")
    wait_boots(cluster, "back", 1)
    cluster.ctl("snapshot", "create", "back", "warm", "--memory")
    cluster.ctl("snapshot", "revert", "back", "warm", "--force", "--yes")
    cluster.ctl("reboot", "-F", "back")
    wait_boots(cluster, "back", 2)


def test_guest_migrated_before_its_kernel_was_loaded_boots(cluster, image):
    create(cluster, "early", image, "--paused")
    cluster.ctl("migrate", "early", "hostB")
    cluster.ctl("unpause", "early", "--no-wait")
    wait_boots(cluster, "early", 1)


@pytest.mark.parametrize("kind", ["dir", "replicated"])
def test_bootloader_reads_volumes_of_local_and_replicated_pools(cluster, image, kind):
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", f"/var/lib/gantry/{kind}"])
    cluster.ctl("pool", "create", kind, f"dir:/var/lib/gantry/{kind}", *(["--replicas=2"] if kind != "dir" else []))
    create(cluster, kind, image, pool=kind)
    wait_boots(cluster, kind, 1)


def test_bootloader_reads_linked_clone_and_disk_under_live_restore(cluster, image):
    create(cluster, "base", image, "--no-start")
    cluster.lab.store_path("backups").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backups", "--key-file", "/run/nas.key", host="hostA")
    cluster.ctl("backup", "create", "base")
    cluster.ctl("restore", "--backup", "base@last", "--as", "restored", "--live")
    wait_boots(cluster, "restored", 1)
    cluster.ctl("template", "create", "mould", "--from", "base")
    cluster.ctl("clone", "mould", "linked")
    wait_boots(cluster, "linked", 1)


def test_missing_kernel_is_the_reason_of_the_failed_domain(cluster, tmp_path):
    make_file_system(tmp_path / "disk", {"boot/grub/menu.lst": "title old\nkernel /boot/removed\n"})
    done = create(cluster, "broken", tmp_path / "disk", check=False)
    for text in (done.stderr, cluster.domain("broken")["reason"]):
        assert "cannot boot from xvda2: /boot/removed does not exist" in text


def test_disk_without_readable_menu_boots_from_its_boot_sector(cluster, tmp_path):
    make_boot_disk(tmp_path / "disk")
    cluster.ctl("create", write_config(cluster, "sector", [f"{tmp_path}/disk,raw,xvda,w"]), host="hostA")
    with (tmp_path / "disk").open("rb", buffering=0) as disk:
        wait_until("it boots", lambda: counts_of(disk).boots == 1, 60)


def test_bootloader_guest_fails_over(cluster, image):
    create(cluster, "ha", image)
    wait_boots(cluster, "ha", 1)
    cluster.lab.kill("hostA")
    wait_boots(cluster, "ha", 2)
