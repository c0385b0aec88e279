"""Tests the agent's part of backups without a cluster and without a repository: QEMU's disks at one moment, read by a
program that only copies them (fake_gantry_backup.py)."""
import glob
import json
import os
import re
import subprocess
import time
from pathlib import Path

import pytest

from lab.support.agentbox import LINUX, Poke, goal, poke_of, spec, uuid_of, wait_until
from labkit.layout import GUEST_OPTIONS

HERE = Path(__file__).resolve().parent
DOM = uuid_of(1)
REPOSITORY = {"name": "nas", "url": "dir:/nowhere", "id": "7e90ba36-0000-4000-8000-000000000001"}
MIB = 1 << 20

# Two disks get the same numbers, the second one always later: at any moment they differ by at most one.
COUNT = (
    "(i=0; while :; do i=$((i+1)); for d in vdb vdc; do printf '%08d' $i | "
    "dd of=/dev/$d bs=512 seek=$((i % 4096)) oflag=direct conv=sync 2>/dev/null; done; done) &"
)


@pytest.fixture
def programs(tmp_path):
    (tmp_path / "gantry-backup").symlink_to(HERE / "fake_gantry_backup.py")
    return tmp_path


def linux(disks):
    cmdline = f"{GUEST_OPTIONS} gw.mb=2 gw.disk_ms=20"
    return spec(1, kernel=LINUX[0], ramdisk=LINUX[1], memory_bytes=128 * MIB, disks=disks, cmdline=cmdline)


class Guest:
    """A guest that writes to three disks all the time."""

    def __init__(self, box):
        self.box = box
        disks = []
        for i, (name, form) in enumerate((("xvda", "raw"), ("xvdb", "qcow2"), ("xvdc", "raw"))):
            box.run("qemu-img", "create", "-q", "-f", form, f"/run/{name}.img", "32M")
            disks.append({"vdev": name, "path": f"/run/{name}.img", "format": form, "discard": i == 1})
        self.spec = linux(disks)
        self.poke = poke_of(box)
        self.task = 0

    def start(self):
        self.poke.push(domains=[goal(self.spec)], repositories=[REPOSITORY])
        self.poke.wait_domain(DOM, "running")
        self.console = Poke(self.box, "test")
        self.console.open_console("dom1")
        wait_until("the guest", lambda: "READY" in self.console.console, 60)
        wait_until("its agent", lambda: "its guest agent answers" in self.box.log(), 60)
        self.console.send("line " + COUNT)
        wait_until("its numbers", lambda: last_number(self.box.path("/run/xvdc.img")) > 3, 10)
        return self

    def records(self):
        """How often it has written to its first disk."""
        console_offset = len(self.console.console)
        self.console.send("line status")
        return int(wait_until("its status", lambda: re.search(r"disk_records=(\d+) disk_errors=0",
                                                              self.console.console[console_offset:]))[1])

    def must_write(self):
        before = self.records()
        wait_until("a new record", lambda: self.records() > before + 3, 5)

    def write_far(self):
        """Writes once to a place of its third disk that nothing else uses."""
        self.console.send("line printf far | dd of=/dev/vdc bs=64k seek=400 oflag=direct conv=sync")
        with open(self.box.path("/run/xvdc.img"), "rb") as file:
            wait_until("what is far", lambda: os.pread(file.fileno(), 3, 400 << 16) == b"far")

    def begin(self):
        self.task += 1
        self.poke.push(domains=[goal(self.spec, backup={"id": self.task, "repository": "nas"}, labels=["tier=db"])])

    def result(self, timeout=60):
        return wait_until("the end of the backup",
                          lambda: int(self.poke.domain(DOM).get("backup_task", 0)) == self.task
                          and self.poke.domain(DOM), timeout)

    def backup(self):
        self.begin()
        got = self.result()
        assert got.get("backup"), got.get("backup_error")
        self.poke.push(domains=[goal(self.spec)])
        return got["backup"]

    def copy(self, backup, disk):
        return self.box.path(f"/run/copies/{backup['time_ms']}-{disk}.raw")

    def scratch_files(self):
        return self.box.run("sh", "-c", "ls -l /proc/[0-9]*/fd 2>/dev/null | grep -c scratch || true").strip()

    def clean(self):
        """Nothing of a backup is left in QEMU or on the host."""
        socket = self.box.path(f"/run/gantry/domains/{DOM}/backup.sock")
        wait_until("an end without remains", lambda: self.scratch_files() == "0" and not os.path.exists(socket))
        assert glob.glob(self.box.path("/var/lib/gantry/scratch/*")) == []


@pytest.fixture
def host(box, programs):
    box.run("mkdir", "/run/copies", "/run/pool")
    box.kill_agent()
    return box.start_agent(PATH=f"{programs}:{os.environ['PATH']}")


@pytest.fixture
def guest(host):
    return Guest(host).start()


def last_number(path):
    with open(path, "rb") as file:
        data = file.read(4096 * 512)
    return max((int(data[i:i + 8]) for i in range(0, len(data), 512) if data[i:i + 8].isdigit()), default=0)


def disklog(path):
    """The number of the last record; fails if the log is damaged."""
    log = subprocess.run([HERE.parent / "support/guest/disklog", path], stdout=subprocess.PIPE, text=True)
    assert log.returncode == 0, log.stdout
    return int(re.search(r"last=(\d+)", log.stdout)[1])


def check(guest, backup):
    first, second = (last_number(guest.copy(backup, disk)) for disk in ("xvdb", "xvdc"))
    assert first > 0 and first - second in (0, 1), "the disks are of different moments"
    return disklog(guest.copy(backup, "xvda"))


def apply_dirty(old, new, areas):
    """An earlier copy becomes the new one by what was dirty."""
    with open(areas) as file:
        areas = [area for area in json.load(file) if not area["data"]]
    assert 0 < sum(area["length"] for area in areas) <= 8 * MIB
    with open(old, "rb") as was, open(new, "rb") as now:
        before, after = bytearray(was.read()), now.read()
    assert before != after
    for area in areas:
        part = slice(area["start"], area["start"] + area["length"])
        before[part] = after[part]
    assert before == after, f"{new} has changed where nothing is dirty"


def check_increment(guest, old, new):
    assert check(guest, new) > check(guest, old)
    for disk in ("xvda", "xvdb", "xvdc"):
        apply_dirty(guest.copy(old, disk), guest.copy(new, disk), guest.copy(new, disk).replace(".raw", ".json"))


def test_backup_is_point_in_time_consistent_across_disks(guest):
    full = guest.backup()
    assert full["guest_frozen"] and full["domain_name"] == "dom1" and full["labels"] == ["tier=db"]
    assert [disk["vdev"] for disk in full["disks"]] == ["xvda", "xvdb", "xvdc"]
    guest.must_write()
    guest.clean()
    # Each backup of the same repository knows what has changed since the one before.
    for _ in range(2):
        more = guest.backup()
        check_increment(guest, full, more)
        full = more
    guest.clean()
    pauses = [int(ms) for ms in re.findall(r"the moment of its backup took (\d+) ms", guest.box.log())]
    print("pauses:", pauses)
    assert len(pauses) == 3


def test_concurrent_backups_share_bandwidth_limit(host):
    poke = poke_of(host)
    domains = []
    for n in (1, 2):
        host.run("qemu-img", "create", "-q", "-f", "raw", f"/run/{n}.img", "1M")
        domains.append(goal(spec(n, disks=[{"vdev": "xvda", "path": f"/run/{n}.img", "format": "raw"}])))
    poke.push(domains=domains, repositories=[REPOSITORY], backup_bandwidth_bytes_per_s=3 * MIB)
    for n in (1, 2):
        poke.wait_domain(uuid_of(n), "running")
    host.write("/run/copies/does", "hang")
    for n, domain in enumerate(domains, 1):
        domain["backup"] = {"id": n, "repository": "nas", "bandwidth_bytes_per_s": 2 * MIB}
        poke.push()
        wait_until("the first one", lambda: poke.domain(DOM).get("backup_progress"))
    time.sleep(1)
    assert "task 2 writes a backup" not in host.log()
    host.write("/run/copies/does", "")
    del domains[0]["backup"]
    poke.push()
    wait_until("the second one", lambda: poke.domain(uuid_of(2)).get("backup"))


def does(guest, what):
    """What gantry-backup does from now on."""
    guest.box.write("/run/copies/does", what)


def restart(guest, programs):
    """The agent has ended by itself."""
    guest.box.agent.wait(30)
    os.unlink(guest.box.path("/run/gantry/agent.sock"))
    guest.box.start_agent(PATH=f"{programs}:{os.environ['PATH']}")
    goals = guest.poke.goals
    guest.poke = poke_of(guest.box)
    guest.poke.goals = goals
    guest.poke.push()
    guest.console = Poke(guest.box, "test")
    guest.console.open_console("dom1")


def test_guest_keeps_writing_when_backup_repository_is_full_or_hangs(guest):
    full = guest.backup()
    does(guest, "fail")
    guest.begin()
    assert guest.result()["backup_error"] == "repository 'copies': no space is left"
    does(guest, "hang")
    guest.begin()
    wait_until("its progress", lambda: (guest.poke.domain(DOM).get("backup_progress") or {}).get("total_bytes"))
    for _ in range(3):
        guest.must_write()
    requested = guest.box.path("/run/copies/asked-to-rest")
    wait_until("the backup has to rest for a guest that writes", lambda: os.path.exists(requested), 60)
    guest.write_far()
    # Cancelled: QEMU is soon free for other work.
    guest.poke.push(domains=[goal(guest.spec)])
    guest.clean()
    guest.must_write()
    does(guest, "")
    # What has changed since the last good backup is known, whatever has failed since.
    more = guest.backup()
    assert int(more["base_ms"]) == int(full["time_ms"])
    check_increment(guest, full, more)


@pytest.mark.parametrize("where", ["frozen", "switched", "complete"])
def test_guest_keeps_writing_after_agent_crash_during_backup(guest, programs, where):
    full = guest.backup()
    guest.box.write("/run/gantry/fault", f"backup.{where}=exit")
    guest.begin()
    guest.box.agent.wait(30)
    # No agent runs: the guest does, and its file systems are not frozen.
    path = guest.box.path("/run/xvda.img")
    before = disklog(path)
    wait_until("new records", lambda: disklog(path) > before + 3, 10)
    restart(guest, programs)
    if where != "frozen":
        assert "was restarted during the backup" in guest.result()["backup_error"]
        guest.poke.push(domains=[goal(guest.spec)])
    guest.clean()
    more = guest.backup()
    assert int(more["base_ms"]) == int(full["time_ms"])
    check_increment(guest, full, more)


def test_full_scratch_space_fails_backup_but_not_guest(guest):
    guest.box.run("mkdir", "/var/lib/gantry/scratch")
    guest.box.run("mount", "-t", "tmpfs", "-o", "size=1100M", "none", "/var/lib/gantry/scratch")
    does(guest, "hang")
    guest.begin()
    wait_until("its progress", lambda: guest.poke.domain(DOM).get("backup_progress"))
    guest.box.run("fallocate", "-l", "200M", "/var/lib/gantry/scratch/others")
    assert "less than 1024 MiB are free" in guest.result()["backup_error"]
    guest.must_write()


@pytest.mark.parametrize("how", ["destroy", "shutdown"])
def test_domain_can_stop_during_backup(guest, how):
    does(guest, "hang")
    guest.begin()
    wait_until("its progress", lambda: guest.poke.domain(DOM).get("backup_progress"))
    guest.poke.goals["domains"][0].update(goal="stopped", stop_how=how)
    guest.poke.push()
    guest.poke.wait_domain(DOM, "stopped", timeout=10)
    wait_until("the end of gantry-backup", lambda: "gantry-backup" not in guest.box.run("ps", "ax"))
    assert os.listdir(guest.box.path("/run/gantry/domains")) == []


def test_volumes_are_created_from_a_backup(guest):
    made = guest.backup()
    guest.poke.push(pools=[{"name": "p", "type": "dir", "target": "/run/pool"}])

    def restore(name, form, disk, **more):
        part = {"repository": "nas", "domain_uuid": DOM, "time_ms": made["time_ms"], "disk": disk, **more}
        volume = {"pool": "p", "name": name, "format": form, "state": "creating", "task_id": 90, "backup": part}
        return {"volume": {**volume, "size_bytes": 32 * MIB}}

    lost = restore("no", "raw", 2, repository="x")
    guest.poke.push(volumes=[restore("one", "qcow2", 0), restore("two", "raw", 1), lost])

    def ended():
        volumes = {v["name"]: v for v in guest.poke.report().get("volumes", []) if not v.get("progress")}
        return len(volumes) == 3 and volumes

    reports = wait_until("the volumes", ended, 60)
    assert reports["one"]["ok"] and reports["two"]["ok"]
    assert int(reports["one"]["size_bytes"]) == 32 * MIB
    assert "does not know repository 'x'" in reports["no"]["reason"]
    assert disklog(guest.box.path("/run/pool/one.qcow2")) == disklog(guest.copy(made, "xvda"))
    with open(guest.box.path("/run/pool/two.raw"), "rb") as new, open(guest.copy(made, "xvdb"), "rb") as copy:
        assert new.read() == copy.read()
    assert glob.glob(guest.box.path("/run/gantry/restore-*")) == []


def test_stopped_domain_is_backed_up_without_a_start(guest):
    guest.must_write()
    guest.poke.push(domains=[goal(guest.spec, state="stopped", stop_how="destroy")])
    guest.poke.wait_domain(DOM, "stopped")

    def begin(generation, what=""):
        does(guest, what)
        guest.task += 1
        task = {"id": guest.task, "repository": "nas", "on_disks": True}
        guest.poke.push(domains=[goal(guest.spec, generation, backup=task)])

    begin(2)
    made = guest.result()["backup"]
    assert check(guest, made) == disklog(guest.box.path("/run/xvda.img"))
    assert guest.box.qemus() == []
    # It stays stopped, or starts, as the cluster decides.
    guest.poke.push(domains=[goal(guest.spec, 2, state="stopped")])
    guest.poke.wait_domain(DOM, "stopped", 2)
    begin(3, "fail")
    assert "no space is left" in guest.result()["backup_error"]
    guest.poke.push(domains=[goal(guest.spec, 3)])
    guest.poke.wait_domain(DOM, "running", 3)
    guest.poke.push(domains=[goal(guest.spec, 3, state="stopped", stop_how="destroy")])
    guest.poke.wait_domain(DOM, "stopped", 3)
    # Whoever ends the backup ends the program that has the disks open.
    begin(4, "hang")
    wait_until("its progress", lambda: guest.poke.domain(DOM).get("backup_progress"))
    assert guest.poke.domain(DOM)["reason"] == "its disks are being backed up"
    assert "qemu-storage-daemon" in guest.box.run("ps", "ax")
    assert glob.glob(guest.box.path("/var/lib/gantry/scratch/*")) == [], "it would stay if that disk became read-only"
    guest.poke.push(domains=[goal(guest.spec, 4, state="stopped", stop_how="destroy")])
    guest.poke.wait_domain(DOM, "stopped", 4)
    assert "qemu-storage-daemon" not in guest.box.run("ps", "ax")
    assert glob.glob(guest.box.path("/run/gantry/offline-backup-*")) == []


class Moving:
    """A guest that can move between two hosts. idle: it finds nothing to boot."""

    def __init__(self, pair, programs, *sizes, idle=False):
        self.pair, self.task, self.generation, self.box = pair, 0, 1, pair.a
        for box in (pair.a, pair.b):
            box.run("ln", "-s", "share", "/run/copies")
            box.kill_agent()
            pair.start(box, PATH=f"{programs}:{os.environ['PATH']}")
        disks = []
        for vdev, size in zip(("xvda", "xvdb"), sizes):
            pair.a.run("qemu-img", "create", "-q", "-f", "qcow2", f"/run/share/{vdev}.qcow2", size)
            disks.append({"vdev": vdev, "pool": "p", "volume": vdev, "format": "qcow2"})
        self.spec = spec(1, disks=disks) if idle else linux(disks)
        pair.run(self.spec, pair.a, 1)
        if idle:
            return
        console = Poke(pair.a, "test")
        console.open_console("dom1")
        wait_until("the guest", lambda: "READY" in console.console, 60)

    @property
    def poke(self):
        return self.pair.pokes[self.box.name]

    def next_task(self):
        self.task += 1
        return self.task

    def backup(self):
        task = {"id": self.next_task(), "repository": "nas"}
        self.poke.push(domains=[goal(self.spec, self.generation, backup=task)], repositories=[REPOSITORY])
        wait_until("the backup", lambda: int(self.poke.domain(DOM).get("backup_task", 0)) == self.task, 60)
        made = self.poke.domain(DOM)
        assert made["backup"], made["backup_error"]
        self.poke.push(domains=[goal(self.spec, self.generation)])
        return made["backup"]

    def begin_to_move(self):
        self.pair.begin(self.spec, self.box, self.next_task(), self.generation + 1)
        there = self.pair.pokes[self.pair.other(self.box).name]
        there.wait_migration(self.task, lambda m: m["ready_to_commit"], "complete")

    def move(self):
        self.begin_to_move()
        self.generation += 1
        self.pair.commit(self.spec, self.box, self.task, self.generation)
        self.box = self.pair.other(self.box)
        self.poke.wait_domain(DOM, "running", self.generation)
        self.pair.end()

    def must_write(self):
        path = f"{self.pair.directory}/share/xvda.qcow2"
        before = os.stat(path).st_mtime_ns
        wait_until("its writes", lambda: os.stat(path).st_mtime_ns > before + 100_000_000)

    def copy(self, backup, disk="xvda"):
        return f"{self.pair.directory}/share/{backup['time_ms']}-{disk}.raw"

    def areas(self, backup, disk="xvda"):
        return f"{self.pair.directory}/share/{backup['time_ms']}-{disk}.json"


def test_backup_bitmaps_do_not_block_other_operations(pair, programs):
    """The bitmaps stay there for the next backup."""
    guest = Moving(pair, programs, "32M", "32M")
    poke, s = guest.poke, guest.spec
    first = guest.backup()
    # A snapshot
    for work in ("create", "delete"):
        task = guest.next_task()
        poke.push(domains=[goal(s, snapshot_work=work, snapshot_tag="s1", snapshot_task=task)])
        wait_until(work, lambda: int(poke.domain(DOM).get("snapshot_task", 0)) == guest.task)
        assert not poke.domain(DOM)["snapshot_failed"], poke.domain(DOM)["snapshot_reason"]
    assert int(guest.backup()["base_ms"]) == int(first["time_ms"])
    # A larger disk: nobody knows what was written to its new part.
    volume = {"pool": "p", "name": "xvda", "format": "qcow2", "state": "resizing", "task_id": guest.next_task(),
              "size_bytes": 32 * MIB, "new_size_bytes": 48 * MIB}
    poke.push(volumes=[{"volume": volume}])
    wait_until("its size", lambda: poke.report().get("volumes"))
    assert poke.report()["volumes"][0]["ok"], poke.report()["volumes"][0]
    poke.push(volumes=[])
    third = guest.backup()
    assert not os.path.exists(guest.areas(third)) and os.path.exists(guest.areas(third, "xvdb"))
    # A disk that is detached
    s["disks"].pop()
    task = guest.next_task()
    poke.push(domains=[goal(s, change_task=task, change_force=True)])
    wait_until("the change", lambda: int(poke.domain(DOM).get("change_task", 0)) == task, 60)
    assert not poke.domain(DOM)["change_failed"], poke.domain(DOM)["change_reason"]
    # A migration
    guest.move()
    assert int(guest.backup()["base_ms"]) == int(third["time_ms"])


def test_dirty_bitmap_survives_migrations(pair, programs):
    guest = Moving(pair, programs, "32M")
    old = guest.backup()
    for moves in (1, 2):
        for _ in range(moves):
            guest.move()
            guest.must_write()
        new = guest.backup()
        assert int(new["base_ms"]) == int(old["time_ms"])
        apply_dirty(guest.copy(old), guest.copy(new), guest.areas(new))
        old = new


def test_backup_is_full_after_failed_migration(pair, programs):
    guest = Moving(pair, programs, "32M")
    guest.backup()
    guest.begin_to_move()
    pair.end()
    guest.must_write()
    new = guest.backup()
    assert int(new["base_ms"]) == 0 and not os.path.exists(guest.areas(new))
    # From then on changes are known again.
    assert int(guest.backup()["base_ms"]) == int(new["time_ms"])


def test_huge_dirty_bitmap_does_not_stall_migration(pair, programs):
    """QEMU counts each bit of a bitmap as a byte that remains to be sent."""
    guest = Moving(pair, programs, "8T", idle=True)
    old = guest.backup()
    guest.move()
    assert int(guest.backup()["base_ms"]) == int(old["time_ms"])


def test_backup_includes_uefi_variables(host):
    poke = poke_of(host)
    poke.push(pools=[{"name": "p", "type": "dir", "target": "/run/pool"}], repositories=[REPOSITORY])
    variables = os.urandom(540672)
    host.write(f"/run/pool/{DOM}.uefi", variables)
    host.write("/run/pool/one.raw", b"1" * MIB)
    s = spec(1, firmware="uefi", disks=[{"vdev": "xvda", "pool": "p", "volume": "one", "format": "raw"}])
    poke.push(domains=[goal(s, backup={"id": 1, "repository": "nas", "on_disks": True})])
    wait_until("the backup", lambda: int(poke.domain(DOM).get("backup_task", 0)) == 1, 60)
    made = poke.domain(DOM)["backup"]
    assert made, poke.domain(DOM)["backup_error"]
    part = {"repository": "nas", "domain_uuid": DOM, "time_ms": made["time_ms"]}
    volume = {"pool": "p", "name": "new", "format": "raw", "state": "creating", "task_id": 90, "backup": part}
    poke.push(domains=[], volumes=[{"volume": {**volume, "size_bytes": MIB, "firmware_of": uuid_of(2)}}])
    wait_until("the volume", lambda: poke.report().get("volumes") and not poke.report()["volumes"][0].get("progress"))
    assert poke.report()["volumes"][0]["ok"], poke.report()["volumes"][0]
    for name, content in ((f"{uuid_of(2)}.uefi", variables), ("new.raw", b"1" * MIB)):
        with open(host.path(f"/run/pool/{name}"), "rb") as file:
            assert file.read() == content
