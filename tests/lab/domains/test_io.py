"""Queues, I/O threads, limits and shared directories, as a Linux guest sees them (docs/admin/performance.md,
shares.md)."""

import itertools
import re
import time

import pytest
from lab.support.labs import make_lab

from labkit.cluster import STORE, Cluster, wait_until
from labkit.io_guest import configure_host, load, qemu_arguments, shell, write_initramfs

SHARES = "/var/lib/gantry/shares"
MIB = 1 << 20
addresses = (f"10.80.0.{number}" for number in itertools.count(51))


@pytest.fixture(scope="module")
def cluster():
    """Only hostA has I/O threads, and shares directories."""
    with make_lab("io", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.initrd = write_initramfs(lab.build, lab.build / "tests" / "lab" / "io.initrd")
        lab.exec("hostA", ["mkdir", "-p", "-m", "700", SHARES, "/var/lib/gantry/own"])
        lab.exec("hostA", ["mkdir", f"{SHARES}/data", f"{SHARES}/docs"])
        configure_host(cluster, "hostA", f"share_directories: [{SHARES}]")
        configure_host(cluster, "hostB", 'io_threads: "off"')
        yield cluster


def add_guest(cluster, name, *more, **config):
    more = [f'ramdisk = "{cluster.initrd}"', *more]
    return cluster.add_guest(name, "hostA", next(addresses), mb=4, rate=1, more=more, **config)


def refusal(cluster, *args):
    done = cluster.ctl(*args, check=False)
    assert done.returncode not in (0, 64), done
    return done.stderr + done.stdout


def remove(cluster, name):
    cluster.ctl("destroy", name)
    cluster.ctl("undefine", name)


def threads(cluster, name):
    domain = cluster.domain(name)
    names = cluster.lab.exec(domain["host"], ["ps", "-Lo", "comm", "-p", str(domain["report"]["pid"])]).stdout
    return set(re.findall(r"IO io-(\w+)", names))


def reads(cluster, name, device="/dev/vda"):
    """A busy machine can only lower the number, so the tests ask for no more than to be below or above a limit."""
    operations, _, seconds = load(cluster, name, f"read 4096 4 500 {device}")
    return operations / seconds


def is_limited(cluster, name, iops, device="/dev/vda"):
    return reads(cluster, name, device) < 2 * iops


def has_virtiofsd(cluster):
    return bool(re.search(r"^[^Z]\S*\s+virtiofsd", cluster.lab.exec("hostA", ["ps", "-eo", "stat,comm"]).stdout, re.M))


def test_queues_and_io_limits_survive_migration_to_host_without_iothreads(cluster):
    disk = "disk = ['vms/fast,raw,xvda,rw,iops=20']"
    add_guest(cluster, "fast", "vcpus = 2", "gantry_io_threads = 1", disk, extra="gw.disk=none")
    queues = "ls /sys/class/net/eth0/queues /sys/block/vda/mq"
    assert shell(cluster, "fast", queues).endswith("0 1 /sys/class/net/eth0/queues: rx-0 rx-1 tx-0 tx-1")
    assert threads(cluster, "fast") == {"xvda"} and is_limited(cluster, "fast", 20)

    cluster.ctl("migrate", "fast", "hostB")
    assert "iothread" not in "".join(qemu_arguments(cluster, "fast")) and is_limited(cluster, "fast", 20)
    cluster.ctl("block-limit", "fast", "xvda", "none")
    wait_until("it has no limit", lambda: not is_limited(cluster, "fast", 20), 30)
    cluster.ctl("block-limit", "fast", "xvda", "read-bps=80K")
    assert "read-bps=80K" in cluster.ctl("block-list", "fast").stdout and is_limited(cluster, "fast", 20)
    assert "needs iops" in refusal(cluster, "block-limit", "fast", "xvda", "iops-burst=10")

    cluster.ctl("migrate", "fast", "hostA")
    assert "iothread" in "".join(qemu_arguments(cluster, "fast"))
    assert "1 packets received" in shell(cluster, "fast", "ping -c 1 -W 30 10.80.0.254")
    ticks = cluster.lab.observer.ticks(cluster.guests["fast"])
    assert ticks and not any(tick.verify_errors for tick in ticks)
    assert len({tick.seq for tick in ticks}) == len(ticks), "two queues may reorder ticks, but none comes twice"
    remove(cluster, "fast")


def test_busy_guest_with_iothreads_supports_hotplug_snapshot_and_save(cluster):
    cluster.ctl("vol", "create", "vms/more", "32M", "--format", "qcow2")
    add_guest(cluster, "busy", "vcpus = 2", "gantry_io_threads = 1", volume_format="qcow2", extra="gw.disk_ms=1")
    for _ in range(2):
        cluster.ctl("block-attach", "busy", "vms/more,qcow2,xvdb,rw,iops=20")
        wait_until("it has the disk", lambda: "vdb" in shell(cluster, "busy", "ls /dev"), 30)
        assert threads(cluster, "busy") == {"xvda", "xvdb"} and is_limited(cluster, "busy", 20, "/dev/vdb")
        cluster.ctl("block-detach", "busy", "xvdb")
    cluster.ctl("network-attach", "busy", "mac=00:16:3e:77:00:01")
    wait_until("the NIC has queues", lambda: "rx-1" in shell(cluster, "busy", "ls /sys/class/net/eth1/queues"), 30)
    cluster.ctl("vol", "resize", "vms/busy", "+16M")
    cluster.ctl("snapshot", "create", "busy", "one", "--memory")
    cluster.ctl("snapshot", "revert", "busy", "one", "--force", "--yes")
    cluster.ctl("snapshot", "delete", "busy", "one", "--yes")
    assert cluster.lab.observer.wait_tick(cluster.guests["busy"], since=time.monotonic(), timeout=30)
    reverted = time.monotonic()  # its ticks have gone back
    cluster.ctl("save", "busy")
    cluster.ctl("restore", "busy", "--host", "hostA")
    cluster.ctl("network-detach", "busy", "1")

    cluster.lab.store_path("second").mkdir()
    cluster.lab.store_path("backup").mkdir()
    cluster.ctl("pool", "create", "second", f"nfs://{STORE}/pool/second")
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/run/key", host="hostA")
    assert "I/O threads" in refusal(cluster, "vol", "move", "vms/busy", "second")
    assert "I/O threads" in refusal(cluster, "migrate", "busy", "hostB", "--storage", "second")
    assert "I/O threads" in refusal(cluster, "backup", "create", "busy")
    assert not cluster.lab.observer.faults(cluster.guests["busy"], since=reverted)
    cluster.ctl("destroy", "busy")
    cluster.ctl("vol", "move", "vms/busy", "second")
    cluster.ctl("undefine", "busy")


def test_iops_burst_expires_and_edited_limit_applies_live(cluster):
    add_guest(cluster, "bursts", extra="gw.disk=none")
    cluster.ctl("block-limit", "bursts", "xvda", "iops=10", "iops-burst=200", "burst-seconds=3")
    assert 200 < load(cluster, "bursts", "read 4096 4 8000 /dev/vda")[0] < 3 * 200 + 10 * 30
    assert is_limited(cluster, "bursts", 20)
    cluster.ctl("block-limit", "bursts", "xvda", "none")
    assert "next start" not in cluster.ctl("edit", "bursts", "disk=['vms/bursts,raw,xvda,rw,iops=20']").stdout
    wait_until("it is limited", lambda: is_limited(cluster, "bursts", 20), 30)
    remove(cluster, "bursts")


def test_local_files_use_io_uring_only_if_qemu_is_reliable_with_it(cluster, tmp_path):
    tmp_path.chmod(0o755)
    cluster.ctl("pool", "create", "aio", f"dir:{tmp_path}", host="hostA")
    for name in ("thick", "thin"):
        cluster.ctl("vol", "create", f"aio/{name}", "4M", "--format", "raw", "--host", "hostA")
    next(tmp_path.glob("thick*")).write_bytes(bytes(4 * MIB))
    disks = "disk = ['aio/thick,raw,xvda,rw', 'aio/thin,raw,xvdb,rw']"
    add_guest(cluster, "aio", disks, disk=False, extra="gw.disk=none")
    engines = dict(re.findall(r'"disk-(\w+)-file","aio":"(\w+)"', " ".join(qemu_arguments(cluster, "aio"))))
    assert load(cluster, "aio", "write 4096 4 200 /dev/vda /dev/vdb")[0] > 0
    remove(cluster, "aio")
    version = tuple(map(int, cluster.host("hostA")["qemu_version"].split(".")))
    is_reliable = (10, 0, 7) <= version < (10, 1) or version >= (10, 1, 3)
    assert engines == ({"xvda": "io_uring", "xvdb": "io_uring"} if is_reliable else {})


@pytest.mark.parametrize("volume_format", ["raw", "qcow2"])
def test_guest_discard_and_write_zeroes_keep_disk_image_sparse(cluster, tmp_path, volume_format):
    name = f"thin-{volume_format}"
    tmp_path.chmod(0o755)
    cluster.ctl("pool", "create", name, f"dir:{tmp_path}", host="hostA")
    cluster.ctl("vol", "create", f"{name}/disk", "32M", "--format", volume_format, "--host", "hostA")
    add_guest(cluster, name, f"disk = ['{name}/disk,{volume_format},xvda,rw']", disk=False, extra="gw.disk=none")

    def used():
        return sum(path.stat().st_blocks * 512 for path in tmp_path.glob("disk*"))

    shell(cluster, name, "busybox yes | head -c 4096 >/y; for i in 1 2 3 4; do cat /y /y /y /y >/z; cat /z >/y; done")
    shell(cluster, name, "for i in $(busybox seq 0 15); do dd if=/y of=/dev/vda bs=1M seek=$i oflag=direct; done")
    full = used()
    load(cluster, name, f"discard /dev/vda 0 {8 * MIB}")
    assert full >= 16 * MIB and used() < full - 7 * MIB
    full = used()
    load(cluster, name, f"zero /dev/vda {16 * MIB} {16 * MIB}")
    assert used() < full + MIB or volume_format == "raw"
    assert shell(cluster, name, "cat /sys/block/vda/queue/write_zeroes_max_bytes") != "0"
    load(cluster, name, f"zero /dev/vda {8 * MIB} {8 * MIB}")
    assert shell(cluster, name, "dd if=/dev/vda bs=4 skip=3000000 count=1 status=none | hexdump -e '\"%x\"'") == "0"
    remove(cluster, name)


# ---- shared directories


def test_virtiofs_share_works_and_blocks_save(cluster):
    cluster.put_file("hostA", f"{SHARES}/docs/note", "from the host\n")
    shares = f"share = ['tag=data,path={SHARES}/data', 'tag=docs,path={SHARES}/docs,access=ro']"
    add_guest(cluster, "files", shares, disk=True)
    shell(cluster, "files", "virtiofs-start; for t in data docs; do busybox mkdir /$t; mount -t virtiofs $t /$t; done")
    assert shell(cluster, "files", "cat /docs/note > /data/copy; cat /data/copy") == "from the host"
    assert cluster.lab.host_path("hostA", f"{SHARES}/data/copy").read_text() == "from the host\n"
    assert "Read-only" in shell(cluster, "files", "echo x > /docs/note")
    assert "not permitted" in shell(cluster, "files", "busybox mknod /data/disk b 8 0")

    assert "virtiofs" in refusal(cluster, "save", "files")
    assert has_virtiofsd(cluster)
    remove(cluster, "files")
    wait_until("virtiofsd has ended", lambda: not has_virtiofsd(cluster), 30)


def test_virtiofs_share_survives_restarts_and_its_loss_is_reported(cluster):
    add_guest(cluster, "keeps", f"share = ['tag=data,path={SHARES}/data']", volume_format="qcow2")
    mount = "virtiofs-start; mount -t virtiofs data /tmp"
    shell(cluster, "keeps", f"{mount}; echo kept > /tmp/file")
    configure_host(cluster, "hostA")
    assert shell(cluster, "keeps", "echo more >> /tmp/file; cat /tmp/file") == "kept more"
    assert "virtiofs" in refusal(cluster, "snapshot", "create", "keeps", "one", "--memory")
    cluster.console("keeps", "reboot", "Restarting system", again=3600)
    log = cluster.lab.host_path("hostA", "/var/log/gantry/console-keeps.log")
    wait_until("it has booted", lambda: log.read_bytes().count(b"READY") == 2, 60)
    assert shell(cluster, "keeps", f"{mount}; cat /tmp/file") == "kept more"
    cluster.lab.exec("hostA", ["pkill", "-KILL", "virtiofsd"])
    wait_until("it is reported", lambda: cluster.events("share-lost"), 30)
    remove(cluster, "keeps")


def test_virtiofs_share_outside_allowed_paths_is_rejected(cluster):
    def start(path, host="hostA", more=()):
        lines = [f"share = ['tag=x,path={path}']", *more]
        config = cluster.guest_config("thief", "10.80.0.50", disk=False, bare=True, more=lines)
        cluster.put_file("hostA", "/run/thief.cfg", config)
        text = refusal(cluster, "create", "/run/thief.cfg", "--host", host)
        cluster.ctl("undefine", "thief", check=False)
        return text

    cluster.lab.exec("hostA", ["ln", "-s", "/etc", f"{SHARES}/data/link"])
    assert "cannot be saved" in (text := start("/etc")) and "share_directories" in text
    assert "share_directories" in start(f"{SHARES}/data", "hostB")
    assert "without '.', '..'" in start(f"{SHARES}/../agent")
    assert "symbolic link" in start(f"{SHARES}/data/link/gantry")
    cluster.lab.exec("hostA", ["chmod", "755", SHARES])
    assert "setuid" in start(f"{SHARES}/data") or "nosuid" in cluster.lab.exec("hostA", ["cat", "/proc/mounts"]).stdout
    cluster.lab.exec("hostA", ["chmod", "700", SHARES])
    assert not has_virtiofsd(cluster)
