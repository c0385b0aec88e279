"""gantry-backup with a repository in a directory, and disks that qemu-nbd or a running QEMU exports."""

import contextlib
import copy
import json
import os
import random
import shutil
import signal
import socket
import struct
import subprocess
import threading
import time

import pytest

from labkit.backup_program import BackupError, BackupProcess, served_disk
from labkit.qmp import Qmp
from labkit.layout import find_build_dir

MIB = 1 << 20
DISK_MIB = 61.5  # no multiple of the size of a chunk
DOMAIN = "0f3d6c0a-7c52-4ad1-9d53-0a4c1e1f5b11"
FIRST, SECOND, THIRD = 1_700_000_000_000, 1_700_000_600_000, 1_700_001_200_000


def run(*argv):
    return subprocess.run([str(arg) for arg in argv], check=True, capture_output=True, text=True).stdout


class World:
    """A repository, and a disk with data, holes and zeros."""

    def __init__(self, directory, place=None):
        self.directory, self.build = directory, find_build_dir()
        self.place = place or directory / "repository"
        self.place.mkdir(exist_ok=True)
        self.repository = {"name": "vault", "url": f"dir:{self.place}", "key": bytes(range(32))}
        self.disk = directory / "disk.qcow2"
        run("qemu-img", "create", "-f", "qcow2", self.disk, f"{DISK_MIB}M")
        for number, at in enumerate((0, 1, 9, 10, 11, 12, 13, 30, 59, 60)):
            self.write(at, number)

    def write(self, at_mib, seed):
        data = self.directory / "data"
        data.write_bytes(random.Random(seed).randbytes(MIB))
        run("qemu-io", "-f", "qcow2", "-c", f"write -s {data} {at_mib}M 1M", self.disk)

    def copy(self, name):
        """What the disk has now, to compare with."""
        run("qemu-img", "convert", "-O", "raw", self.disk, self.directory / name)
        return self.directory / name

    def run(self, verb, **fields):
        return BackupProcess(self.build, verb, repository=self.repository, run="test", **fields).wait()

    @contextlib.contextmanager
    def exported(self, bitmap=None):
        socket = self.directory / "export"
        more = ["-B", bitmap] if bitmap else []
        server = subprocess.Popen(["qemu-nbd", "-r", "-t", "-e", "16", "-k", socket, *more, "-f", "qcow2", self.disk])
        while not socket.exists():
            assert server.poll() is None
            time.sleep(0.01)
        try:
            yield {"socket": str(socket), **({"dirty_bitmap": bitmap} if bitmap else {})}
        finally:
            server.terminate()
            server.wait()
            socket.unlink(missing_ok=True)

    def job(self, source, time_ms, vdev="xvda", volume="web1"):
        disk = {"vdev": vdev, "pool": "vms", "volume": volume}
        backup = {"domain_uuid": DOMAIN, "domain_name": "web1", "time_ms": time_ms, "disks": [disk]}
        return {"backup": backup, "sources": [source]}

    def backup(self, time_ms, bitmap=None, **more):
        with self.exported(bitmap) as source:
            return self.run("CREATE", **self.job(source, time_ms), **more)[-1]["backup"][0]

    def listed(self):
        return [int(step["backup"][0]["time_ms"][0]) for step in self.run("LIST")[:-1]]

    def restored(self, time_ms):
        target = self.directory / f"restored-{time_ms}"
        backup = {"domain_uuid": DOMAIN, "time_ms": time_ms}
        with served_disk(
            self.build, self.directory / "served", repository=self.repository, backup=backup, run="restore"
        ) as (address, _):
            run("qemu-img", "convert", "-f", "raw", "-O", "raw", address, target)
        return target


@pytest.fixture
def world(tmp_path):
    made = World(tmp_path)
    made.run("PROBE")
    return made


def same(one, other):
    return "identical" in run("qemu-img", "compare", "-f", "raw", "-F", "raw", one, other)


def test_each_backup_restores_its_own_disk_state(world):
    first = world.copy("first")
    made = world.backup(FIRST)
    assert int(made["read_bytes"][0]) <= 25 * MIB, "holes were read"
    run("qemu-img", "bitmap", "--add", world.disk, "since-first")
    world.write(12, 100)
    second = world.copy("second")
    made = world.backup(SECOND, bitmap="since-first", base_ms=FIRST)
    assert int(made["base_ms"][0]) == FIRST
    assert int(made["read_bytes"][0]) == MIB
    assert world.listed() == [FIRST, SECOND]
    assert same(world.restored(FIRST), first)
    assert same(world.restored(SECOND), second)
    assert not [step for step in world.run("VERIFY") if "damage" in step]


def test_restore_writes_raw_volume_directly(world):
    first = world.copy("first")
    world.backup(FIRST)
    target = world.directory / "volume"
    target.touch()
    backup = {"domain_uuid": DOMAIN, "time_ms": FIRST}
    world.run("WRITE", backup=backup, path=str(target))
    assert same(target, first)
    assert target.stat().st_blocks <= first.stat().st_blocks + 128, "zeros take up space"
    with pytest.raises(BackupError, match="cannot write the volume: Is a directory"):
        world.run("WRITE", backup=backup, path=str(world.directory))


def test_restore_overwrites_stale_data_on_block_device(world):
    first = world.copy("first")
    world.backup(FIRST)
    below = world.directory / "below"
    below.write_bytes(b"old!" * (int(DISK_MIB * MIB) // 4))
    device = run("losetup", "--find", "--show", below).strip()
    try:
        world.run("WRITE", backup={"domain_uuid": DOMAIN, "time_ms": FIRST}, path=device)
    finally:
        run("losetup", "--detach", device)
    assert same(below, first)


@contextlib.contextmanager
def running_qemu(world):
    """A guest without a system; its writes come from QEMU's monitor."""
    disk = {"driver": "qcow2", "node-name": "disk", "file": {"driver": "file", "filename": str(world.disk)}}
    monitor = world.directory / "qmp"
    machine = ["-M", "q35", "-accel", "tcg", "-m", "64", "-display", "none", "-nodefaults"]
    device = ["-blockdev", json.dumps(disk), "-device", "virtio-blk-pci,id=xvda,drive=disk,share-rw=on"]
    process = subprocess.Popen(["qemu-system-x86_64", *machine, *device, "-qmp", f"unix:{monitor},server=on,wait=off"])
    try:
        yield Qmp(monitor)
    finally:
        process.kill()
        process.wait()


def guest_writes(qmp, node, *commands):
    for command in commands:
        reply = qmp.run("human-monitor-command", **{"command-line": f'qemu-io {node} "{command}"'})
        assert not reply, reply


def export_moment(world, qmp, bitmap):
    """Exports the disk as it is now, and what has changed since the bitmap began, while the guest goes on."""
    run("qemu-img", "create", "-f", "qcow2", world.directory / "kept", f"{DISK_MIB}M")
    kept = {"driver": "file", "filename": str(world.directory / "kept")}
    qmp.run("blockdev-add", driver="qcow2", file=kept, **{"node-name": "kept"})
    qmp.run("blockdev-add", driver="copy-before-write", file="disk", target="kept", **{"node-name": "filter"})
    qmp.run("qom-set", path="/machine/peripheral/xvda", property="drive", value="filter")
    qmp.run("block-dirty-bitmap-disable", node="disk", name=bitmap)
    qmp.run("blockdev-add", driver="snapshot-access", file="filter", **{"node-name": "moment"})
    socket = str(world.directory / "nbd")
    qmp.run("nbd-server-start", addr={"type": "unix", "data": {"path": socket}})
    bitmaps = [{"node": "disk", "name": bitmap}]
    qmp.run("block-export-add", type="nbd", id="backup", name="xvda", bitmaps=bitmaps, **{"node-name": "moment"})
    return {"socket": socket, "export": "xvda"}


def test_live_backup_is_point_in_time_consistent(world):
    world.backup(FIRST)
    with running_qemu(world) as qmp:
        qmp.run("block-dirty-bitmap-add", node="disk", name="since-first")
        guest_writes(qmp, "disk", "write -P 5 12M 1M", "write -z 30M 1M")
        moment = export_moment(world, qmp, "since-first")
        guest_writes(qmp, "filter", "write -P 9 12M 2M", "write -P 9 0 64k", "write -P 9 45M 1M")
        job = world.job({**moment, "dirty_bitmap": "since-first"}, SECOND)
        changes = world.run("CREATE", base_ms=FIRST, **job)[-1]["backup"][0]
        world.run("CREATE", **world.job(moment, THIRD))
    assert int(changes["read_bytes"][0]) == MIB
    disk = world.restored(SECOND)
    assert same(disk, world.restored(THIRD)), "an increment and a full backup differ"
    run("qemu-io", "-f", "raw", "-c", "read -P 5 12M 1M", "-c", "read -P 0 30M 1M", "-c", "read -P 0 45M 1M", disk)


def test_incremental_backup_becomes_full_if_base_backup_was_deleted(world):
    world.backup(FIRST)
    run("qemu-img", "bitmap", "--add", world.disk, "since-first")
    world.run("DELETE", backup={"domain_uuid": DOMAIN, "time_ms": FIRST})
    made = world.backup(SECOND, bitmap="since-first", base_ms=FIRST)
    assert "base_ms" not in made
    assert same(world.restored(SECOND), world.copy("now"))


@pytest.mark.parametrize(
    ("disk", "known"),
    [({"volume": "web1.1"}, True), ({"vdev": "xvdb"}, False), ({"volume": ""}, False)],
    ids=["migrated with the guest", "another disk", "a file"],
)
def test_incremental_backup_uses_only_base_of_same_disk(world, disk, known):
    world.backup(FIRST)
    if not known:
        world.write(0, 100)
    run("qemu-img", "bitmap", "--add", world.disk, "since-first")
    with world.exported("since-first") as source:
        made = world.run("CREATE", base_ms=FIRST, **world.job(source, SECOND, **disk))[-1]["backup"][0]
    assert ("base_ms" in made) == known
    assert same(world.restored(SECOND), world.copy("now"))


def test_corrupt_chunk_is_reported_and_repaired_by_next_backup(world):
    world.backup(FIRST)
    run("qemu-img", "bitmap", "--add", world.disk, "since-first")
    largest = max((world.place / "chunks").glob("*/*"), key=lambda path: path.stat().st_size)
    data = bytearray(largest.read_bytes())
    data[len(data) // 2] ^= 1
    largest.write_bytes(data)
    found = world.run("VERIFY")[0:-1]
    damaged = [step for step in found if "damage" in step]
    assert len(damaged) == 1
    assert int(damaged[0]["backup"][0]["time_ms"][0]) == FIRST
    assert largest.name in damaged[0]["damage"][0]
    with pytest.raises(subprocess.CalledProcessError):
        world.restored(FIRST)
    world.backup(SECOND, bitmap="since-first", base_ms=FIRST)
    assert same(world.restored(SECOND), world.copy("now"))
    assert not [step for step in world.run("VERIFY") if "damage" in step], "the first backup has the same chunk"


def test_killed_backup_is_not_listed(world):
    with world.exported() as source:
        job = world.job(source, FIRST)
        process = BackupProcess(
            world.build, "CREATE", repository=world.repository, run="test", bandwidth_bytes_per_s=8 * MIB, **job
        )
        while int((process.step() or {}).get("done_bytes", [0])[0]) < 4 * MIB:
            pass
        process.process.kill()
        assert process.end() < 5
        assert world.listed() == []
        assert list((world.place / "chunks").glob("*/*")), "it was killed before it began"


def test_backup_process_exits_when_job_is_abandoned(world):
    with world.exported() as source:
        process = BackupProcess(
            world.build,
            "CREATE",
            repository=world.repository,
            run="test",
            bandwidth_bytes_per_s=MIB,
            **world.job(source, FIRST),
        )
        assert process.step()
        assert process.end() < 5
    assert world.listed() == []
    assert not list((world.place / "runs").glob("*")), "GCs would wait for it"


def test_throttled_backup_reads_nothing_while_paused(world):
    with world.exported() as source:
        job = world.job(source, FIRST)
        process = BackupProcess(
            world.build, "CREATE", repository=world.repository, run="test", bandwidth_bytes_per_s=2 * MIB, **job
        )
        assert process.step()
        done = []
        while len(done) < 3 or done[-3] != done[-1]:  # a step comes each second
            process.process.stdin.write(bytes([255]))
            process.process.stdin.flush()
            step = process.step()
            assert "ended" not in step
            done.append(step.get("done_bytes"))
        process.process.stdin.write(bytes([0]))
        process.process.stdin.flush()
        process.wait()
    assert same(world.restored(FIRST), world.copy("now"))


class NbdClient:
    """Reads one byte after another, as QEMU's client would see the answers."""

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(str(path))
        self.stream = self.socket.makefile("rb")
        self.stream.read(18)
        self.socket.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, 0))  # the default export, without padding
        self.stream.read(10)

    def error(self, offset):
        """The error number of the answer; None: there is none, as the server has ended."""
        try:
            self.socket.sendall(struct.pack(">IHHQQI", 0x25609513, 0, 0, 0, offset, 1))
            reply = self.stream.read(16)
        except (BrokenPipeError, ConnectionResetError):
            return None
        error = struct.unpack(">IIQ", reply)[1] if len(reply) == 16 else None
        if error == 0:
            self.stream.read(1)
        return error


@pytest.mark.parametrize("why", ["not wanted", "terminated", "damaged"])
def test_live_restore_server_exits_instead_of_returning_io_error(world, why):
    """For a guest on a disk that is still restored, an error would be garbage."""
    backup = {"domain_uuid": DOMAIN, "time_ms": FIRST}
    world.backup(FIRST)
    path = world.directory / "served"
    process = BackupProcess(
        world.build, "SERVE", repository=world.repository, run="restore", backup=backup, socket=str(path), never_fails=1
    )
    assert "ready" in process.step()
    client = NbdClient(path)
    if why == "damaged":
        for chunk in (world.place / "chunks").glob("*/*"):
            chunk.write_bytes(b"damage")
    else:
        assert client.error(0) == 0
        end = process.process.stdin.close if why == "not wanted" else process.process.terminate
        threading.Timer(0.2, end).start()
    while (error := client.error(0)) == 0:
        pass
    assert error is None, os.strerror(error)
    assert process.end() < 5


class Far:
    """A second repository, with another key, to which the first one is copied."""

    def __init__(self, world):
        self.near, self.world = world, copy.copy(world)
        self.world.place = world.directory / "far"
        self.world.place.mkdir()
        self.world.repository = {"name": "far", "url": f"dir:{self.world.place}", "key": bytes(range(1, 33))}
        self.world.run("PROBE")

    def sync(self, **more):
        """The last step: what was copied."""
        return self.near.run("SYNC", into=self.world.repository, **more)[-1]

    def chunks(self):
        return {path.name for path in (self.world.place / "chunks").glob("*/*")}


@pytest.fixture
def far(world):
    return Far(world)


def test_repo_sync_is_incremental_and_self_contained(world, far):
    first = world.copy("first")
    world.backup(FIRST)
    assert far.sync()["copied"] == ["1"]
    world.write(12, 100)
    second = world.copy("second")
    world.backup(SECOND)
    copied = far.sync()
    assert copied["copied"] == ["1"]
    assert int(copied["stored_bytes"][0]) < 3 * MIB, "one chunk of 1 MiB has changed"
    assert "copied" not in far.sync()
    assert not far.chunks() & {path.name for path in (world.place / "chunks").glob("*/*")}
    shutil.rmtree(world.place)
    assert far.world.listed() == [FIRST, SECOND]
    assert same(far.world.restored(FIRST), first)
    assert same(far.world.restored(SECOND), second)
    assert not list((far.world.place / "runs").glob("*")), "GCs would wait for it"


def test_backup_sync_target_applies_retention_and_keeps_backups_lost_at_source(world, far):
    task_ids = iter(range(1, 10))

    def backup(time_ms, plan):
        with world.exported() as source:
            job = world.job(source, time_ms)
            job["backup"] |= {"plan": plan, "sequence": next(task_ids)}
            world.run("CREATE", **job)

    def copied():
        far.sync(plans=[{"name": "daily", "keep": {"last": 2}}])
        return far.world.listed()

    backup(FIRST - 2, "daily")
    backup(FIRST - 1, "")
    backup(FIRST, "daily")
    assert copied() == [FIRST - 2, FIRST - 1, FIRST]
    backup(SECOND, "daily")
    assert copied() == [FIRST - 1, FIRST, SECOND], "the plan keeps two, and no plan has the other"
    for time_ms in world.listed():
        world.run("DELETE", backup={"domain_uuid": DOMAIN, "time_ms": time_ms})
    assert copied() == [FIRST - 1, FIRST, SECOND], "the first repository has lost everything"
    backup(THIRD, "daily")
    assert copied() == [FIRST - 1, SECOND, THIRD]
    far.world.run("GC")
    assert not [step for step in far.world.run("VERIFY") if "damage" in step]


def test_later_backup_supersedes_one_with_higher_task_id_and_time(world, far):
    for time_ms, task_id in (SECOND, 7), (FIRST, 3):
        with world.exported() as source:
            job = world.job(source, time_ms)
            job["backup"] |= {"plan": "daily", "sequence": task_id}
            world.run("CREATE", **job)
    far.sync(plans=[{"name": "daily", "keep": {"last": 1}}])
    assert far.world.listed() == [FIRST]


def test_repo_sync_skips_backups_of_other_clusters(world, far):
    world.backup(FIRST)
    assert "copied" not in far.sync(cluster_uuid="another")
    assert far.world.listed() == []


def test_repo_sync_continues_past_corrupt_backup(world, far):
    world.backup(FIRST)
    before = set((world.place / "chunks").glob("*/*"))
    world.write(12, 100)
    world.backup(SECOND)
    new = max(set((world.place / "chunks").glob("*/*")) - before, key=lambda path: path.stat().st_size)
    new.write_bytes(new.read_bytes()[:-1])
    with pytest.raises(BackupError, match=f"1 backup could not be copied: a backup of web1: disk xvda.*{new.name}"):
        far.sync(plans=[{"name": "", "keep": {"last": 1}}])
    assert far.world.listed() == [FIRST]
    world.backup(THIRD)  # stores the damaged chunk again
    assert far.sync()["copied"] == ["2"]
    assert same(far.world.restored(SECOND), world.copy("now"))


def test_repo_sync_counts_no_bytes_for_backup_deleted_meanwhile(world, far):
    world.backup(FIRST)
    world.backup(SECOND)
    process = BackupProcess(
        world.build,
        "SYNC",
        repository=world.repository,
        into=far.world.repository,
        run="sync",
        bandwidth_bytes_per_s=4 * MIB,
    )
    while "done_bytes" not in process.step():
        pass
    process.process.send_signal(signal.SIGSTOP)
    try:
        world.run("DELETE", backup={"domain_uuid": DOMAIN, "time_ms": FIRST})
    finally:
        process.process.send_signal(signal.SIGCONT)
    last = process.wait()[-1]
    assert far.world.listed() == [SECOND]
    assert last["stored_bytes"] == far.world.run("LIST")[0]["backup"][0]["stored_bytes"]


def test_interrupted_repo_sync_resumes(world, far):
    world.backup(FIRST)
    process = BackupProcess(
        world.build,
        "SYNC",
        repository=world.repository,
        into=far.world.repository,
        run="test",
        bandwidth_bytes_per_s=8 * MIB,
    )
    while int((process.step() or {}).get("done_bytes", [0])[0]) < 16 * MIB:
        pass
    process.process.kill()
    process.end()
    assert far.world.listed() == []
    there = far.chunks()
    assert there, "it was killed before it began"
    far.sync()
    assert same(far.world.restored(FIRST), world.copy("now"))
    assert there <= far.chunks()


def test_repo_sync_to_itself_is_rejected(world):
    with pytest.raises(BackupError, match="both addresses lead to the same repository"):
        world.run("SYNC", into=world.repository)


def test_single_files_are_restored_from_backup(world):
    """Of a system with a file system on a partition and another one on a logical volume."""
    dump = random.Random(1).randbytes(300_000).hex()
    (world.directory / "dump").write_text(dump)
    run("qemu-img", "create", "-f", "raw", world.directory / "raw", f"{DISK_MIB}M")
    script = rf"""
        run
        part-init /dev/sda gpt
        part-add /dev/sda primary 2048 65535
        part-add /dev/sda primary 65536 120000
        mkfs ext4 /dev/sda1
        pvcreate /dev/sda2
        vgcreate vg /dev/sda2
        lvcreate data vg 20
        mkfs ext4 /dev/vg/data
        mount /dev/sda1 /
        mkdir-p /etc
        mkdir /bin
        mkdir /srv
        write /etc/os-release "ID=debian\nVERSION_ID=12\n"
        write /etc/fstab "/dev/sda1 / ext4 defaults 0 1\n/dev/vg/data /srv ext4 defaults 0 2\n"
        write "/etc/\x1b\xffname" ""
        ln-s /etc /link
        mount /dev/vg/data /srv
        upload {world.directory}/dump "/srv/it's \"$(reboot)\""
    """
    settings = {**os.environ, "LIBGUESTFS_BACKEND": "direct", "LIBGUESTFS_BACKEND_SETTINGS": "force_tcg"}
    fish = ["guestfish", "--format=raw", "-a", world.directory / "raw"]
    subprocess.run(fish, input=script.encode(), check=True, env=settings)
    run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", world.directory / "raw", world.disk)
    world.backup(FIRST)

    def request_files(**more):
        return world.run("FILES", backup={"domain_uuid": DOMAIN, "time_ms": FIRST}, no_kvm=1, **more)

    systems = request_files()[-1]["file_systems"]
    assert systems == [{"name": [name], "type": ["ext4"]} for name in ("xvda1", "vg/data")]
    steps = request_files(path="/srv/it's \"$(reboot)\"")
    assert "ready" in steps[0]
    assert "".join(step["data"][0] for step in steps if "data" in step) == dump
    files = {file["name"][0]: file for file in request_files(path="/link", file_system="xvda1")[-1]["files"]}
    assert sorted(files) == ["\\x1b\\xffname", "fstab", "os-release"]
    assert files["os-release"]["size_bytes"] == ["24"] and files["os-release"]["mode"][0].startswith("-rw")
    with pytest.raises(BackupError, match="no such file or directory"):
        request_files(path="/etc/fstap")
    assert not list((world.place / "runs").glob("*")), "GCs would wait for it"


BACKUP = {"domain_uuid": DOMAIN, "time_ms": FIRST}


@pytest.mark.parametrize(
    ("verb", "job", "reason"),
    [
        ("NONE", {}, "no such operation"),
        ("SHOW", {}, "names no backup"),
        ("SHOW", {"backup": {"domain_uuid": "../../etc", "time_ms": 1}}, "no valid uuid"),
        ("DELETE", {"backup": {"domain_uuid": DOMAIN}}, "has no time"),
        ("CREATE", {"backup": BACKUP, "sources": [{"socket": "/s"}]}, "0 disks and 1 exports"),
        ("CREATE", {"backup": {**BACKUP, "disks": [{}]}, "sources": [{"socket": "/" * 200}]}, "path of its socket"),
        ("SERVE", {"backup": BACKUP, "socket": ""}, "path of the socket"),
        ("SERVE", {"backup": BACKUP, "socket": "/s"}, "does not have this backup"),
        ("SYNC", {}, "names no repository to sync to"),
        ("PROBE", {"run": "x" * 300}, "name of the run"),
    ],
)
def test_invalid_backup_job_is_rejected(world, verb, job, reason):
    with pytest.raises(BackupError, match=reason):
        BackupProcess(world.build, verb, **{"repository": world.repository, "run": "test", **job}).wait()


@pytest.mark.skipif(os.geteuid() != 0, reason="mounts a small file system")
def test_full_repository_reports_no_space(tmp_path):
    place = tmp_path / "small"
    place.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=4m", "tmpfs", place)
    try:
        world = World(tmp_path, place)
        world.run("PROBE")
        with pytest.raises(BackupError, match="No space left|full"):
            world.backup(FIRST)
        assert world.listed() == []
    finally:
        run("umount", place)
        shutil.rmtree(place)
