"""Backups and restores."""

import contextlib
import itertools
import time
from dataclasses import dataclass

from lab.soak import candidates
from lab.soak.subject import Subject, Violation, operation, require
from lab.soak.subjects import repositories
from lab.soak.subjects.backup_plans import KEEP_LAST, is_future
from lab.soak.subjects.configurations import VDEV
from lab.soak.subjects.outages import has_right_clocks
from lab.soak.subjects.repositories import NAS, storage_errors
from lab.soak.world import eventually, gantry

PROBE = "probe"  # the domain into which the check restores
STALE_S = 20  # a host that is cut off may reply with an old state for so long
JUMPS_S = (3600, 86400, -3600)
LIVE_RESTORE_S = 30
MODES = {"start": {"start": True}, "live": {"live": True, "pool": "vms"}, "stopped": {}, "skip": {"skip_damaged": True}}


@dataclass
class Backup:
    """item: as the API lists it. content: what its disks may have."""

    repository: str
    item: dict
    content: object
    is_listed: bool = True
    is_restored: bool = False  # by the check, since the last damage
    may_be_deleted: bool = False

    def __getattr__(self, key):
        return self.item[key]

    def __str__(self):
        return f"backup {self.sequence} of {self.domain_name} ({self.path()})"

    def result(self, mode):
        """Returns the content that a restore gives, or None if that is unknown."""
        return None if mode == "skip" else self.content

    def path(self, domain=None):
        if domain:
            return f"domains/{domain}/backups/{self.repository}/{self.time_ms}"
        return f"repositories/{self.repository}/backups/{self.domain_uuid}/{self.time_ms}"


def defined(world):
    return world.view.domains | world.view.templates


def backed_up(world):
    return [name for name in defined(world) if world.backups.of(name)]


def backups_of(world, domain):
    return world.backups.of(domain)


def deleted(world):
    return {b.domain_name for b in world.backups.listed if world.backups.of(b.domain_name)} - set(defined(world))


def backups_of_deleted(world, name):
    return world.backups.of(name)


def on_faulty_hosts(world):
    hosts = {step.arguments.get("host") for step in world.faults}
    hosts.update(filter(world.outages.clock_shift_s, world.lab.hosts))
    hosts &= set(candidates.intact_hosts(world))
    return [name for name, domain in world.view.domains.items() if domain["host"] in hosts]


def modes(world):
    """The content of a further disk follows from its name (volumes.py), so the model cannot zero parts of it."""
    has_further_disks = any(disk["vdev"] == VDEV for backup in world.backups.listed for disk in backup.disks)
    return [mode for mode in MODES if mode != "skip" or (world.repositories.damaged and not has_further_disks)]


def disks_of(world, domain, backup):
    disks = [disk["vdev"] for disk in world.backups.of(domain)[backup].disks]
    return ["", *disks] if len(disks) > 1 else [""]


class Backups(Subject):
    """listed: the backups at the end of the last round, the newest first.

    The sequence number of a backup is the ID of its task, or the next number if the task has written one before; that
    may be the ID of another domain's task. Its copies in other repositories keep it.
    """

    excused = {
        "POST domains/{}/backups/{}/{}/files": "it changes nothing",
        "POST repositories/{}/backups/{}/{}/files": "it changes nothing",
    }

    def begin_episode(self):
        self._known = {}  # (repository, UUID, time_ms) -> Backup, also of those that are gone
        self._files = {}  # repository -> its files of backups when it was listed last
        self._acknowledged = set()  # (repository, sequence)
        self._contents = {}  # (UUID, sequence) -> what the disks had during an acknowledged backup
        self._deletions = {}  # repository -> when the first one since the last repair began
        self._counted = set()  # (repository, sequence) of those that the domains' records must know
        self._last_tasks = [(0, time.monotonic())]  # later tasks have begun after that time
        self._detectable_after = {}  # repository -> the last task before its damage, if the sizes of chunks show it
        self._states = itertools.cycle(("read_only", "full", None))
        for name in list(self.world.view.domains)[:2]:
            self._back_up(self.world.admin, name, NAS)
        self.check_always()

    def of(self, name):
        """Returns the backups of a domain, or of the deleted ones of this name. "nas:0" is the newest one there."""
        names = {domain["uuid"]: key for key, domain in defined(self.world).items()}
        if name in names.values():
            own = [b for b in self.listed if names.get(b.domain_uuid) == name]
        else:
            own = [b for b in self.listed if b.domain_uuid not in names and b.domain_name == name]
        return {
            f"{repository}:{age}": backup
            for repository in repositories.NAMES
            for age, backup in enumerate(b for b in own if b.repository == repository)
        }

    def expect_copies(self, source, target):
        """After a sync. It leaves out what plans would delete."""
        copied = (b for b in self.listed if b.repository == source and not b.plan and not b.may_be_deleted)
        self._acknowledged.update([(target, backup.sequence) for backup in copied])

    def note_damage(self, repository, changes_size):
        for backup in self.listed:
            backup.is_restored &= backup.repository != repository
        last = self._last_task() if changes_size else float("inf")
        self._detectable_after[repository] = max(last, self._detectable_after.get(repository, 0))

    # ---- backups

    def _back_up(self, api, domain, repository):
        since = time.monotonic()
        task = api.post(f"domains/{domain}/backups", {"repository": repository})
        uuid = task["domain_uuid"]
        self._contents[uuid, task["id"]] = self.world.disks.content(uuid, since, time.monotonic())
        self._acknowledged.add((repository, task["id"]))
        self._counted.add((repository, task["id"]))

    @operation("POST domains/{}/backups", weight=4, domain=defined, repository=repositories.added)
    def back_up(self, api, domain, repository):
        self._back_up(api, domain, repository)

    @operation("POST domains/{}/backups", weight=5, domain=on_faulty_hosts, repository=repositories.added)
    def back_up_on_faulty_host(self, api, domain, repository):
        self._back_up(api, domain, repository)

    @operation("POST domains/{}/backups", weight=2, when=has_right_clocks, alone=True, domain=defined, seconds=JUMPS_S)
    def back_up_with_wrong_clocks(self, api, domain, seconds):
        with self.world.outages.shifted_clocks(seconds):
            self.world.backup_plans.note_wrong_clock()
            self._back_up(api, domain, NAS)

    @operation("DELETE domains/{}/backups/{}/{}", domain=backed_up, backup=backups_of, force=(True, False))
    @storage_errors()
    def delete_backup(self, api, domain, backup, force):
        backup = self.of(domain)[backup]
        backup.may_be_deleted = True
        self._deletions.setdefault(backup.repository, time.monotonic())
        api.delete(backup.path(domain), force=force)

    @operation("DELETE repositories/{}/backups/{}/{}", weight=0.3, name=deleted, backup=backups_of_deleted)
    @storage_errors()
    def delete_backup_of_deleted(self, api, name, backup):
        backup = self.of(name)[backup]
        backup.may_be_deleted = True
        api.delete(backup.path(), force=True)

    @operation("POST domains/{}/backups/{}/{}/verify", weight=0.3, domain=backed_up, backup=backups_of)
    def verify_backup(self, api, domain, backup):
        backup = self.of(domain)[backup]
        self.world.repositories.verify(api, backup.repository, backup.path(domain))

    # ---- restores

    def _restore(self, api, path, body):
        """The task of a live restore lasts for as long as a fault has left its domain stopped."""
        reply = api.post(f"{path}/restore", body, wait=not body.get("live"))
        try:
            return api.wait(reply["task"], LIVE_RESTORE_S) if body.get("live") else reply
        except (gantry.TaskTimeout, gantry.Unavailable) as error:
            raise gantry.OutcomeUnknown(str(error)) from error

    @operation(
        "POST domains/{}/backups/{}/{}/restore",
        weight=2.5,
        exclusive=True,
        domain=backed_up,
        backup=backups_of,
        disks=disks_of,
        mode=modes,
    )
    @storage_errors()
    def restore_in_place(self, api, domain, backup, disks, mode):
        """Stops the domain first, and deletes its former volumes afterwards."""
        backup, view = self.of(domain)[backup], self.world.view
        if domain in view.domains:
            self.world.domains.stop(api, domain)
        self.world.disks.replaced[backup.domain_uuid] = time.monotonic()  # its snapshots end with any of its disks
        replacing = self.world.disks.replacing(backup.domain_uuid, backup.result(mode))
        with replacing if disks in ("", "xvda") else contextlib.nullcontext():
            self._restore(api, backup.path(domain), MODES[mode] | {"disks": disks, "force": True})
        for name in (name for name, volume in view.volumes.items() if volume["used_by"] == [domain]):
            with contextlib.suppress(gantry.Conflict, gantry.NotFound):
                api.delete(f"volumes/{name}")

    @operation(
        "POST domains/{}/backups/{}/{}/restore",
        exclusive=True,
        name=candidates.unused_names,
        source=backed_up,
        backup=lambda world, source: world.backups.of(source),
        pool=lambda world: ["", *world.view.pools],
        disks=("", "xvda"),
        mode=modes,
    )
    @storage_errors()
    def restore_as(self, api, name, source, backup, pool, disks, mode):
        backup = self.of(source)[backup]
        body = MODES[mode] | {"as": name, "disks": disks} | ({"pool": pool} if pool else {})
        task = self._restore(api, backup.path(source), body)
        self.world.disks.assign(task["clones"][0]["uuid"], backup.result(mode))

    @operation(
        "POST repositories/{}/backups/{}/{}/restore",
        weight=3,
        exclusive=True,
        name=lambda world: deleted(world) & set(candidates.DOMAIN_NAMES),
        backup=backups_of_deleted,
        mode=modes,
    )
    @storage_errors()
    def restore_deleted(self, api, name, backup, mode):
        backup = self.of(name)[backup]
        with self.world.disks.replacing(backup.domain_uuid, backup.result(mode)):
            self._restore(api, backup.path(), MODES[mode])

    # ---- what the repositories have

    def _last_task(self):
        return next(self.world.admin.list("tasks", ["id"], reverse=True, page_size=1))["id"]

    def _content_of(self, item):
        uuid, sequence = key = item["domain_uuid"], item["sequence"]
        if key not in self._contents:
            since = max(at for last, at in self._last_tasks if last < sequence)
            self._contents[key] = self.world.disks.content(uuid, since, time.monotonic())
        return self._contents[key]

    def _is_expired(self, backup):
        series = backup.repository, backup.domain_uuid, backup.plan
        same = [b for b in self._known.values() if (b.repository, b.domain_uuid, b.plan) == series]
        return backup.plan and sum(b.sequence > backup.sequence for b in same) >= KEEP_LAST[backup.plan]

    def _list(self, repository):
        items = self.world.admin.list(f"repositories/{repository}/backups")
        items = {(repository, item["domain_uuid"], item["time_ms"]): item for item in items}
        for key, item in items.items():
            self._known.setdefault(key, Backup(repository, item, self._content_of(item))).item = item
        own = {key: backup for key, backup in self._known.items() if backup.repository == repository}
        for key, backup in own.items():
            backup.is_listed = key in items
            if not backup.is_listed:
                require(backup.may_be_deleted or self._is_expired(backup), "backup-lost", f"{backup} is gone")
        acknowledged = {sequence for name, sequence in self._acknowledged if name == repository}
        missing = acknowledged - {b.sequence for b in own.values()}
        require(not missing, "backup-lost", f"{repository} lacks the backups of the tasks {missing}")
        self.listed = sorted((b for b in self._known.values() if b.is_listed), key=lambda b: -b.sequence)

    def check_always(self):
        now = time.monotonic()
        self._last_tasks.append((self._last_task(), now - STALE_S))
        self._counted = {key for key in self._counted if key[0] in repositories.added(self.world)}
        for name in repositories.added(self.world):
            with contextlib.suppress(gantry.Error, FileNotFoundError):
                files = set(self.world.repositories.disks[name].local.glob("backups/*/*"))
                if files != self._files.get(name):
                    self._list(name)
                    self._files[name] = files

    # ---- repairs

    def _finish_live_restores(self):
        """Starts their domains. Deletes those that cannot be completed. Returns the volumes that were incomplete."""
        admin, view = self.world.admin, self.world.refresh()
        incomplete = {name: v for name, v in view.volumes.items() if v["restoring_from"] and v["state"] == "ready"}
        for name, volume in incomplete.items():
            is_damaged = volume["restoring_from"] in self.world.repositories.damaged
            with contextlib.suppress(gantry.Error):
                if not volume["used_by"]:
                    admin.delete(f"volumes/{name}")
                elif is_damaged or not self._start(volume["used_by"][0]):
                    self.world.domains.delete_domain(admin, volume["used_by"][0])
        return incomplete

    def _start(self, domain):
        """Returns whether the domain has a host."""
        try:
            return self.world.view.domains[domain]["host"] or self.world.guests.start_unless_forbidden(domain)
        except gantry.Error:
            return False

    def _remove_damage(self, repository):
        """Returns what is left to do. A backup that is being made may still inherit damage."""
        admin = self.world.admin
        tasks = admin.list("tasks", ("state", "repository"))
        if busy := [task for task in tasks if task["state"] == "running" and task["repository"]]:
            return busy
        damage = self.world.repositories.verify(admin, repository)
        self._list(repository)
        for backup in (b for b in self.listed if b.repository == repository and b.item.get("damage")):
            if backup.sequence > self._detectable_after[repository] and (repository, backup.sequence) in self._counted:
                require(backup.base_ms, "backup-damaged", f"{backup} has read all, but has inherited {damage}")
            backup.may_be_deleted = True
            with contextlib.suppress(gantry.Error):  # its plan was faster
                admin.delete(backup.path(), force=True)
        return damage

    def recover(self):
        admin, damaged = self.world.admin, self.world.repositories.damaged
        eventually("task-never-ends", self._finish_live_restores, 90)
        for name in sorted(damaged):
            eventually("backup-damaged", lambda: self._remove_damage(name))
            admin.post(f"repositories/{name}/gc")
        for name, since in self._deletions.items():  # a host that fails may not report one (backups.md)
            if name in repositories.added(self.world) and self.world.outages.disturbed_since(since):
                with contextlib.suppress(gantry.Error):
                    admin.post(f"repositories/{name}/gc")
        self._deletions.clear()
        damaged.clear()
        self._detectable_after.clear()

    def deserves(self, finding):
        """check_settled() makes the backup that this finding recommends."""
        return finding["kind"] == "backup-in-future"

    # ---- checks

    def _check_restore(self, backup):
        admin, disk, state = self.world.admin, self.world.repositories.disks[backup.repository], next(self._states)
        try:
            with getattr(disk, state)() if state else contextlib.nullcontext():
                admin.post(f"{backup.path()}/restore", {"as": PROBE, "pool": "vms"})
        except gantry.Error as error:
            self._list(backup.repository)
            if not backup.is_listed:
                return
            raise Violation("backup-not-restored", f"{backup}, in a {state or 'sound'} repository: {error}") from error
        self.world.disks.require_domain(PROBE, backup.content, "backup-content")
        disks = [disk for disk in admin.get(f"domains/{PROBE}")["spec"]["disks"] if not disk["cdrom"]]
        restored, expected = ({disk["vdev"] for disk in each} for each in (disks, backup.disks))
        require(restored == expected, "backup-content", f"{backup} has the disks {expected}, but restores {restored}")
        admin.delete(f"domains/{PROBE}", force=True)
        for disk in disks:
            admin.delete(f"volumes/{disk['pool']}/{disk['volume']}")
        backup.is_restored = True

    def _wrong_last_backup(self):
        for name in repositories.NAMES:
            self._list(name)
        self.world.refresh()
        for name, domain in self.world.view.domains.items():
            own = self.of(name).values()
            least = max((b.sequence for b in own if (b.repository, b.sequence) in self._counted), default=0)
            times = [b.time_ms for b in own if b.sequence >= least] + [0] * (not least)
            if domain["last_backup_ms"] not in times:
                return f"the last backup of {name} is that of {domain['last_backup_ms']}, and none of {times}"

    def _supersede_future_backups(self):
        for name, domain in self.world.view.domains.items():
            if is_future(domain["last_backup_ms"]):
                with contextlib.suppress(gantry.Error):
                    self._back_up(self.world.admin, name, NAS)
                    last_ms = self.world.admin.get(f"domains/{name}")["last_backup_ms"]
                    require(not is_future(last_ms), "last-backup", f"that of {name} is still in the future")

    def check_settled(self):
        eventually("last-backup", self._wrong_last_backup, 90)
        self._supersede_future_backups()
        self.check_always()
        for backup in self.listed:
            if not backup.is_restored:
                self._check_restore(backup)
        eventually("verify-not-clean", self.world.repositories.repeat_failed_work, 90)
