"""Two clusters share a repository. Backups, deletions, restores, copies and failures are drawn from a seed; after each
round every backup that is listed has exactly what its disk had at one moment.

    /usr/bin/python3 -B -m pytest -s tests/lab/backup/test_backup_soak.py [--soak-seed N] [--soak-minutes 60]
    [--soak-first N] [--soak-logs DIR]

The seed is printed.
"""

import itertools
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest

from lab.support.labs import keep_logs, make_lab
from labkit.backup_program import served_disk
from labkit.cluster import POOL, STORE, Cluster, wait_until
from labkit.layout import LabError

MIB = 1 << 20
DISK_MIB, PLACES = 64, 15
KEY = "/etc/gantry/nas.key"
OWN = "/var/lib/gantry/own"
KEPT = 4  # backups of a domain that a deletion leaves at most; it takes at least the oldest one
RATE = "16M"  # of the backups of a host: one takes 4 s, however fast the machine is, so that faults strike it
GUESTS = {"web": 0, "db": 0, "far": 1}  # name -> its cluster
MOVING = ["web", "db"]
WORKS = {"delete": GUESTS, "verify": GUESTS, "gc": GUESTS, "sync": MOVING, "restore": MOVING, "migrate": MOVING}
FAULTS = ["nothing", "host dies", "host is cut off", "store is away", "store hangs"]
FAULTS += [f"{who} {how}" for who in ("gantry-backup", "agent", "leader's clusterd") for how in ("dies", "hangs")]

# Number i is written to place i % PLACES: the numbers on a disk are of one moment, or some are missing.
COUNT = (
    f"(mkdir /counts && while :; do i=$((i+1)); printf %08d $i | dd of=/dev/vda bs=512 seek=$((i%{PLACES}*8192+2048)) "
    "oflag=direct conv=sync; sleep 0.2; done) 2>/dev/null & echo COUNTS"
)


def places():
    return [(number, number * 4 * MIB + MIB) for number in range(PLACES)]


def last_number(file):
    """What a disk has now."""
    found = []
    for _, at in places():
        file.seek(at)
        found.append(int(file.read(8).strip(b"\0") or 0))
    return max(found)


def image_of(last):
    """The whole disk after this number was written."""
    image = bytearray(DISK_MIB * MIB)
    for place, at in places():
        number = last - (last - place) % PLACES
        if number > 0:
            image[at : at + 8] = b"%08d" % number
    return bytes(image)


@dataclass(frozen=True)
class Round:
    backups: tuple
    works: tuple  # (what, domain, after so many seconds)
    fault: str
    struck: str  # the domain whose host it strikes
    after_s: float
    away_s: int  # of what is away or hangs; programs give up after 10 s


def draw_round(seed, number):
    draw = random.Random(f"{seed}/{number}")
    works = [
        (what, draw.choice(list(WORKS[what])), round(draw.uniform(0, 4), 1)) for what in draw.sample(list(WORKS), 2)
    ]
    backups = draw.sample(list(GUESTS), 2)
    after_s = round(draw.uniform(0, 4), 1)
    return Round(
        tuple(backups), tuple(works), draw.choice(FAULTS), draw.choice(backups), after_s, away_s=draw.choice([3, 15])
    )


class World:
    def __init__(self, lab, directory):
        self.lab, self.directory = lab, directory
        self.clusters = [Cluster(lab, hosts=["hostA", "hostB"]), Cluster(lab, name="other", hosts=["hostC"])]
        self.known = {}  # (domain, time) -> the last number that the backup has
        for name in ("backup", "second"):
            lab.store_path(name).mkdir()
        self.clusters[0].create_all()
        self.clusters[1].create_all(pool=False, fence=False)
        lab.exec("hostC", ["mkdir", "-p", OWN])
        self.clusters[1].ctl("pool", "create", POOL, f"dir:{OWN}")
        for cluster in self.clusters:
            cluster.ctl("cluster", "set", f"backup-bandwidth={RATE}")
            cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", KEY, host=cluster.hosts[0])
            self.key = lab.exec(cluster.hosts[0], ["cat", KEY]).stdout  # hostA's is hostC's, too
            cluster.put_file("hostC", KEY, self.key)
        second = f"nfs://{STORE}/pool/second"
        self.clusters[0].ctl("repo", "create", "second", second, "--key-file", "/etc/gantry/second.key", host="hostA")
        for number, (guest, at) in enumerate(GUESTS.items()):
            address = f"10.80.0.{51 + number}"
            options = {"mb": 2, "rate": 0, "volume_mib": DISK_MIB, "extra": "gw.disk=none"}
            self.clusters[at].add_guest(guest, address=address, wait=False, **options)
        for guest, at in GUESTS.items():  # they boot side by side
            assert lab.observer.wait_tick(self.clusters[at].guests[guest], timeout=180), f"{guest} sends no tick"
            self.count(guest)

    def count(self, guest):
        """A guest that has just booted goes on with the next number; any other one is left alone."""
        cluster = self.clusters[GUESTS[guest]]
        cluster.console(guest, "status", "STATUS", timeout=90)  # while it boots, it loses a part of what is typed
        cluster.console(guest, f"i={self.number(guest)}; {COUNT}", "COUNTS", again=60, timeout=60)

    def ctl(self, guest, *args):
        """(the command, its exit status, its last words). It may ask a host that is struck."""
        began = time.monotonic()
        try:
            done = self.clusters[GUESTS[guest]].ctl(*args, check=False, timeout=150)
            ended = " ".join(args), done.returncode, (done.stderr or done.stdout).strip()[-300:]
        except (LabError, subprocess.SubprocessError) as error:
            ended = " ".join(args), None, str(error)
        output = f" ({ended[2]})" if ended[1] != 0 else ""
        print(f"  {ended[0]}: {ended[1]}, {time.monotonic() - began:.1f} s{output}", flush=True)
        return ended

    def number(self, guest):
        path = self.lab.store_path(f"{guest}.raw")
        with open(path if path.exists() else self.lab.host_path("hostC", f"{OWN}/{guest}.raw"), "rb") as disk:
            return last_number(disk)

    def listed(self, guest):
        try:
            return self.clusters[GUESTS[guest]].json("backup", "list", guest, "--repo", "nas")
        except LabError as error:
            if f"no backup '{guest}'" not in str(error):
                raise
            return []

    # ---- what is done

    def commands(self, what, guest):
        if what == "delete":
            listed = self.listed(guest)
            old = [time.gmtime(int(b["time_ms"]) / 1000) for b in listed[max(1, min(len(listed) - 1, KEPT)) :]]
            names = [f"{guest}@{time.strftime('%Y-%m-%dT%H:%M:%SZ', at)}" for at in old]
            return [["backup", "delete", name, "--repo", "nas", "--yes", "--force"] for name in names]
        if what == "restore":
            args = ["restore", "--backup", f"{guest}@last", "--repo", "nas", "--as", "copy"]
            return [args] if self.listed(guest) else []
        if what == "migrate":
            there = {"hostA": "hostB", "hostB": "hostA"}[self.clusters[0].domain(guest)["host"]]
            return [["migrate", guest, there]]
        args = {"verify": ["backup", "verify", "--repo", "nas"], "sync": ["repo", "sync", "nas", "second"]}
        return [args.get(what, ["repo", "gc", "nas"])]

    def work(self, what, guest, after_s):
        time.sleep(after_s)
        try:
            return [self.ctl(guest, *args) for args in self.commands(what, guest)]
        except LabError as error:
            return [(what, None, str(error))]

    def strike(self, fault, guest, after_s, away_s):
        cluster = self.clusters[GUESTS[guest]]
        host = cluster.domain(guest)["host"]
        members = cluster.json("cluster", "status")["members"]
        leader = next(member["name"] for member in members if member.get("leader"))
        time.sleep(after_s)
        lab = self.lab

        def signal_backups(name):
            lab.exec(host, ["pkill", name, "-x", "gantry-backup"], check=False)

        def signal_store(name):
            lab.spawn_in_hub(["pkill", name, "-x", "ganesha.nfsd"]).wait()

        begin, end = {
            "nothing": (lambda: None, None),
            "host dies": (lambda: lab.kill(host), None),
            "host is cut off": (lambda: lab.cut(host), lab.heal),
            "store is away": (lambda: lab.store("kill"), lambda: lab.store("start")),
            "store hangs": (lambda: signal_store("-STOP"), lambda: signal_store("-CONT")),
            "gantry-backup dies": (lambda: signal_backups("-KILL"), None),
            "gantry-backup hangs": (lambda: signal_backups("-STOP"), lambda: signal_backups("-CONT")),
            "agent dies": (lambda: lab.service(host, "kill", "gantry-agent"), None),
            "agent hangs": (lambda: lab.service(host, "pause", "gantry-agent"), None),  # until its watchdog ends it
            "leader's clusterd dies": (lambda: lab.service(leader, "kill", "clusterd"), None),
            "leader's clusterd hangs": (lambda: lab.service(leader, "pause", "clusterd"), None),
        }[fault]
        begin()
        if end:
            time.sleep(away_s)
            end()
        return []

    # ---- and what must be true after it

    def settle(self):
        for cluster in self.clusters:
            cluster.switch_on()
            wait_until("no task is left", lambda c=cluster: not c.json("task", "list", "--running"), 120)
        for guest, at in GUESTS.items():  # their host may have lost its power
            if self.clusters[at].domain(guest)["state"] != "running":
                self.clusters[at].ctl("start", guest, check=False)
            self.clusters[at].wait_state(guest, "running", timeout=120)
            self.count(guest)
        cluster = self.clusters[0]
        if cluster.domain("copy"):
            volume = cluster.domain("copy")["spec"]["disks"][0]["volume"]
            cluster.ctl("undefine", "copy")
            cluster.ctl("vol", "delete", f"{POOL}/{volume}", "--yes")

    def restored(self, backup):
        """Read by another program than the clusters'."""
        repository = {"name": "nas", "url": f"nfs://{STORE}/pool/backup", "key": bytes.fromhex(self.key.strip())}
        one = {"domain_uuid": backup["domain_uuid"], "time_ms": int(backup["time_ms"])}
        enter, target = self.lab.enter_argv("hostC", []), self.directory / "restored"
        fields = {"repository": repository, "backup": one, "run": "test", "enter": enter}
        with served_disk(self.lab.build, self.directory / "served", **fields) as (address, _):
            subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", "raw", address, target], check=True)
        return target

    def check(self, guest, since):
        """All backups of the domain; returns the number of new ones."""
        new, until = 0, self.number(guest)
        for backup in self.listed(guest):
            name = guest, backup["time_ms"]
            restored = self.restored(backup)
            with open(restored, "rb") as disk:
                last = last_number(disk)
            assert restored.read_bytes() == image_of(last), f"{name} is not of one moment: {last}"
            if name in self.known:
                assert last == self.known[name], f"{name} has changed"
            else:
                assert since <= last <= until, f"{name} has {last}, and the disk had {since} to {until}"
                new += 1
            self.known[name] = last
        return new

    def play(self, plan):
        began = {guest: self.number(guest) for guest in GUESTS}
        with ThreadPoolExecutor() as pool:
            works = [pool.submit(self.work, *work) for work in plan.works]
            fault = pool.submit(self.strike, plan.fault, plan.struck, plan.after_s, plan.away_s)
            backups = {g: pool.submit(self.ctl, g, "backup", "create", g, "--to", "nas") for g in plan.backups}
        fault.result()
        done = {guest: backup.result() for guest, backup in backups.items()}
        ended = [*done.values(), *itertools.chain(*(work.result() for work in works))]
        moved = [guest for what, guest, _ in plan.works if what == "migrate"]
        if plan.fault == "nothing" and not set(moved) & set(plan.backups):
            assert all(status == 0 for _, status, _ in ended), ended
        self.settle()
        for guest in GUESTS:
            wait_until(f"{guest} writes", lambda g=guest, last=self.number(guest): self.number(g) > last, 60)
            new = self.check(guest, began[guest])
            assert new or guest not in done or done[guest][1] != 0, f"the new backup of {guest} is not there"
        for guest in ("web", "far"):
            verified = self.ctl(guest, "backup", "verify", "--repo", "nas")
            assert verified[1] == 0, verified


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    with make_lab("backups-random") as lab:
        yield World(lab, tmp_path_factory.mktemp("restored"))


def test_backups_stay_consistent_under_random_faults(world, request):
    """From --soak-first on."""
    seed, first = (request.config.getoption(f"--soak-{name}") for name in ("seed", "first"))
    end = time.monotonic() + request.config.getoption("--soak-minutes") * 60
    for number in itertools.count(first):
        if time.monotonic() > end:
            break
        plan = draw_round(seed, number)
        print(f"{time.strftime('%H:%M:%S')} --soak-seed {seed} --soak-first {number}: {plan}", flush=True)
        try:
            world.play(plan)
        except BaseException:
            keep_logs(world.clusters[0], request.config.getoption("--soak-logs"))
            raise
