"""Migration with shared directories, which Debian 13's QEMU and virtiofsd allow (docs/admin/shares.md)."""

import pytest
from lab.support.labs import make_lab

from labkit.cluster import Cluster, wait_until
from labkit.io_guest import configure_host, shell, write_initramfs

LOCAL = "/var/lib/gantry/shares"
NEW, OTHER, OLD = "hostA", "hostB", "hostC"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """All hosts allow shares below cluster.common, which they have in common, and below LOCAL."""
    with make_lab("share-moves") as lab:
        for host in lab.hosts:
            lab.install_qemu(host, "7.2" if host == OLD else "10")
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        cluster.initrd = write_initramfs(lab.build, lab.build / "tests" / "lab" / "share-moves.initrd")
        cluster.common = tmp_path_factory.mktemp("common")
        for host in lab.hosts:
            lab.exec(host, ["install", "-d", "-m", "700", cluster.common, LOCAL, f"{LOCAL}/data"])
            configure_host(cluster, host, f"share_directories: [{cluster.common}, {LOCAL}]")
        yield cluster


def add_guest(cluster, name, host, *more, **config):
    more = [f'ramdisk = "{cluster.initrd}"', *more]
    return cluster.add_guest(name, host, mb=4, rate=1, volume_mib=16, more=more, **config)


def refusal(cluster, *args):
    done = cluster.ctl(*args, check=False)
    assert done.returncode not in (0, 64), done
    return done.stderr + done.stdout


def remove(cluster, name):
    cluster.ctl("destroy", name)
    cluster.ctl("undefine", name)


def add_guest_with_share(cluster, name, host, path):
    add_guest(cluster, name, host, f"share = ['tag=data,path={path}']")
    shell(cluster, name, "virtiofs-start; mount -t virtiofs data /tmp")


def test_guest_keeps_writing_to_open_file_of_share_through_migrations(cluster):
    (cluster.common / "data").mkdir()
    file = cluster.common / "data/numbers"
    add_guest_with_share(cluster, "files", NEW, file.parent)
    count = "i=0; while echo $i; do i=$((i+1)); busybox usleep 20000; done"
    shell(cluster, "files", f"({count}) >/tmp/numbers 2>&1 & true")

    def check_progress(host):
        size = file.stat().st_size
        wait_until("it writes", lambda: file.stat().st_size > size + 50, 60)
        numbers = file.read_text().split("\n")[:-1]
        assert numbers == [str(i) for i in range(len(numbers))] and cluster.domain("files")["host"] == host

    assert "virtiofsd" in refusal(cluster, "migrate", "files", OLD)
    assert "virtiofs" in refusal(cluster, "save", "files")
    cluster.ctl("migrate", "files", OTHER)
    check_progress(OTHER)
    cluster.ctl("host", "drain", OTHER)
    check_progress(NEW)
    cluster.ctl("host", "return", OTHER)
    wait_until("it is back", lambda: cluster.domain("files")["host"] == OTHER, 90)
    check_progress(OTHER)
    assert not cluster.lab.observer.faults(cluster.guests["files"])
    remove(cluster, "files")


def test_migration_fails_if_destination_has_another_directory_at_path_of_share(cluster):
    for host in (NEW, OTHER):
        cluster.put_file(host, f"{LOCAL}/data/whose", host)
    add_guest_with_share(cluster, "local", NEW, f"{LOCAL}/data")
    assert "the same file system" in refusal(cluster, "migrate", "local", OTHER)
    assert shell(cluster, "local", "cat /tmp/whose") == NEW

    cluster.ctl("host", "drain", NEW, "--time", "1s")
    assert cluster.domain("local")["state"] == "stopped"
    cluster.ctl("host", "return", NEW)


def test_domain_with_share_cannot_leave_qemu_7_2(cluster):
    (cluster.common / "old").mkdir()
    add_guest(cluster, "old", OLD, f"share = ['tag=data,path={cluster.common}/old']")
    cluster.lab.install_qemu(OLD, "10")
    wait_until("it has QEMU 10", lambda: cluster.host(OLD)["qemu_version"].startswith("10"), 90)
    assert "QEMU 7.2" in refusal(cluster, "migrate", "old", NEW)
    assert "shares directories" in cluster.ctl("host", "drain", OLD, "--dry-run", check=False).stderr
    remove(cluster, "old")
