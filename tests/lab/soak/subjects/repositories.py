"""Repositories of backups, and their faults."""

import contextlib
import secrets

from lab.soak.small_disk import SmallDisk
from lab.soak.subject import Subject, Violation, fault, operation, require
from lab.soak.world import eventually, gantry

NAS, OFFSITE = NAMES = ("nas", "offsite")
SIZE_MIB = 48
DAMAGES = {
    "delete": lambda chunk: chunk.unlink(),
    "truncate": lambda chunk: chunk.write_bytes(b""),
    "overwrite": lambda chunk: chunk.write_bytes(bytes(chunk.stat().st_size)),
}
CHUNKS = {"oldest": slice(2), "newest": slice(-2, None), "all": slice(None)}


def added(world):
    return [name for name in NAMES if name not in world.repositories.removed]


def writable(world):
    return [name for name in added(world) if all(step.arguments.get("repository") != name for step in world.faults)]


def both_added(world):
    return not world.repositories.removed


@contextlib.contextmanager
def storage_errors():
    """The API reports the errors of a repository and of gantry-backup with status 500. They are no internal errors."""
    try:
        yield
    except gantry.Error as error:
        if error.status == 500 and ("repository" in str(error) or "gantry-backup" in str(error)):
            raise gantry.OutcomeUnknown(str(error)) from error
        raise


class Repositories(Subject):
    """disks: a SmallDisk for each. removed: those that the cluster may lack. damaged: those with bad chunks."""

    excused = {"POST repositories/{}/recover": "it needs an S3 server with object locks, which Debian lacks"}

    def prepare_hosts(self):
        self.disks = {name: SmallDisk(self.world, name, SIZE_MIB) for name in NAMES}

    def begin_episode(self):
        self.removed, self.damaged = set(NAMES), set()
        self._keys = {name: [secrets.token_hex(32)] for name in NAMES}  # those that may be valid, the newest first
        for name in NAMES:
            self.disks[name].wipe()
            self._add(self.world.admin, name)

    def _add(self, api, name):
        for key in self._keys[name]:
            repository = {"name": name, "url": f"dir:{self.disks[name].path}", "key": key}
            try:
                if not self.world.admin.find(f"repositories/{name}"):
                    api.post("repositories", {"repository": repository})
                return self.removed.discard(name)
            except gantry.Error:
                if key == self._keys[name][-1]:
                    raise

    def verify(self, api, name, path=None):
        """Verifies the repository, or its backup at this path of the API. Returns the damage."""
        with storage_errors():
            damage = api.post(f"{path or f'repositories/{name}'}/verify")["damage"]
        require(not damage or name in self.damaged, "backup-damaged", f"{name} has no fault, but {damage}")
        return damage

    # ---- operations

    @operation("DELETE repositories/{}", weight=0.2, exclusive=True, when=both_added, name=[OFFSITE])
    def remove_repository(self, api, name):
        self.removed.add(name)
        try:
            api.delete(f"repositories/{name}")
        except gantry.Conflict:
            self.removed.discard(name)
            raise

    @operation("POST repositories", weight=3, exclusive=True, name=lambda world: world.repositories.removed)
    @storage_errors()
    def add_repository(self, api, name):
        self._add(api, name)

    @operation("POST repositories/{}/rotate-key", weight=0.4, exclusive=True, name=added)
    @storage_errors()
    def rotate_repository_key(self, api, name):
        self._keys[name].insert(0, secrets.token_hex(32))
        api.post(f"repositories/{name}/rotate-key", {"new_key": self._keys[name][0]})
        del self._keys[name][1:]

    @operation("POST repositories/{}/gc", repository=added)
    @storage_errors()
    def collect_garbage(self, api, repository):
        api.post(f"repositories/{repository}/gc")

    @operation("POST repositories/{}/verify", weight=0.4, repository=added)
    def verify_repository(self, api, repository):
        self.verify(api, repository)

    @operation("POST repositories/{}/sync", weight=0.2, when=both_added)
    def toggle_sync_schedule(self, api):
        every_s = 0 if self.world.admin.get(f"repositories/{NAS}").get("sync") else 3600
        api.post(f"repositories/{NAS}/sync", {"into": OFFSITE, "every_s": every_s})

    @operation("POST repositories/{}/sync/now", weight=0.6, when=both_added)
    def sync_repository(self, api):
        api.post(f"repositories/{NAS}/sync/now", {"into": OFFSITE})
        self.world.backups.expect_copies(NAS, OFFSITE)

    # ---- faults

    def _symptom(self, name, kind, is_over):
        """The cluster examines a repository only hourly, so this verifies it. is_over(damage): nothing is to show."""

        def is_shown(findings):
            if name in self.removed or any(f["kind"] == kind and name in f["subject"].split() for f in findings):
                return True
            with contextlib.suppress(gantry.Error):
                return is_over(self.verify(self.world.admin, name))

        return is_shown

    @fault(weight=0.5, repository=writable)
    def full_repository(self, repository):
        with self.disks[repository].full():
            yield self._symptom(repository, "repository-nearly-full", lambda damage: False)

    @fault(weight=0.5, repository=writable)
    def read_only_repository(self, repository):
        with self.disks[repository].read_only():
            yield lambda findings: True  # to the cluster it is no fault: it may be a snapshot to restore from

    @fault(weight=2.5, repository=writable, how=list(DAMAGES), chunks=list(CHUNKS))
    def damaged_chunks(self, repository, how, chunks):
        """Nothing shows if no backup has these chunks, or if a new backup stores them again."""
        self.damaged.add(repository)
        with contextlib.suppress(FileNotFoundError):  # a garbage collection runs
            files = sorted(self.disks[repository].local.glob("chunks/*/*"), key=lambda file: file.stat().st_mtime_ns)
            for file in files[CHUNKS[chunks]]:
                DAMAGES[how](file)
        self.world.backups.note_damage(repository, changes_size=how != "overwrite")
        yield self._symptom(repository, "repository-damaged", lambda damage: not damage)

    # ---- hooks

    def recover(self):
        for name in sorted(self.removed):
            try:
                self._add(self.world.admin, name)
            except gantry.Error as error:
                raise Violation("repository-lost", f"{name} cannot be added again: {error}") from error

    def repeat_failed_work(self):
        """Does at once what the cluster would repeat within a day. Returns the conditions that are left."""
        for repository in self.world.admin.list("repositories"):
            name, conditions = repository["name"], {condition["type"] for condition in repository["conditions"]}
            if conditions - {"repository-prune-failing"}:  # both would make the pruning begin again
                self.world.admin.post(f"repositories/{name}/gc")
                self.verify(self.world.admin, name)
            if "repository-sync-old" in conditions:
                self.world.admin.post(f"repositories/{name}/sync/now", {"into": OFFSITE})
        return [item for repository in self.world.admin.list("repositories") for item in repository["conditions"]]

    def _remove_all(self):
        try:
            for repository in self.world.admin.list("repositories"):
                self.world.admin.delete(f"repositories/{repository['name']}")
        except gantry.Conflict as error:
            return str(error)

    def clean_up(self):
        eventually("task-never-ends", self._remove_all)
