"""What the first disk of each domain and template must contain. Times are those of time.monotonic()."""

import contextlib
import math
import time

from lab.soak import candidates
from lab.soak.content import UNKNOWN
from lab.soak.guest_writes import POLL_S, WRITE_S, Disk, GuestWrites
from lab.soak.subject import Subject, require
from lab.soak.world import eventually, gantry

READ_TIMEOUT_S = 5  # the cluster may move an image while it is read
DELETED, UNSETTLED = "deleted", "unsettled"  # in Disk.holds


class Disks(Subject):
    """replaced: for each UUID, when replacing() has last changed its disks."""

    def prepare_hosts(self):
        self.writes, self.replaced = GuestWrites(self.world), {}

    def content(self, uuid, since, until=None):
        """Returns what the disk may have contained in that interval."""
        with self.writes.lock:
            disk = self.writes.disks.get(uuid)
            return disk.between(since, until or math.inf) if disk else UNKNOWN

    def assign(self, uuid, content):
        """Announces a new domain, within the round that creates it. Other new ones have an unknown content."""
        with self.writes.lock:
            disk = self.writes.disks.setdefault(uuid, Disk(content or UNKNOWN))
            if DELETED in disk.holds:
                disk.content, disk.write = content or UNKNOWN, None

    @contextlib.contextmanager
    def replacing(self, uuid, content):
        """Surrounds a request that gives the disk this content. None: an unknown one."""
        disk, content = self.writes.disks.setdefault(uuid, Disk(UNKNOWN)), content or UNKNOWN
        with self.writes.held(uuid):
            with self.writes.lock:
                before, disk.write = disk.content, None
                disk.content = before | content
            try:
                yield
            except (gantry.TaskFailed, gantry.OutcomeUnknown):
                disk.holds.add(UNSETTLED)
                self.replaced[uuid] = time.monotonic()
                raise
            except gantry.Error:
                disk.content = before
                raise
            disk.content, self.replaced[uuid] = content, time.monotonic()

    def content_after_loss(self, uuid, seconds):
        """Returns what the disk may contain without the last seconds of its guest's work."""
        return self.content(uuid, self.writes.disks[uuid].flushed - seconds)

    def allow_loss(self, uuid, seconds):
        with self.writes.lock:
            disk = self.writes.disks[uuid]
            disk.allow(self.content_after_loss(uuid, seconds), disk.flushed)

    def write_some(self, name):
        """Waits for a write of the guest, but not for long."""
        domain, began = self.world.view.domains.get(name, {}), time.monotonic()
        disk = domain.get("state") == "running" and self.writes.disks.get(domain["uuid"])
        while disk and disk.flushed < began and time.monotonic() < began + WRITE_S:
            time.sleep(POLL_S)

    def first_volume(self, name):
        """Returns that of a domain or template as it is now, or None."""
        admin = self.world.admin
        domain = admin.find(f"domains/{name}") or admin.find(f"templates/{name}")
        disks = [disk for disk in domain["spec"].get("disks", []) if not disk.get("readonly")] if domain else []
        return admin.find(f"volumes/{disks[0]['pool']}/{disks[0]['volume']}") if disks else None

    def require_image(self, path, content, check):
        mismatch = content.mismatch(path)
        require(not mismatch, check, mismatch)

    def require_domain(self, name, content, check):
        """Compares each current replica of the first disk, which the guest must not write meanwhile."""

        def mismatch():
            volume = self.first_volume(name)
            return volume and self.world.storage.mismatch(volume, content or UNKNOWN)

        eventually(check, mismatch, READ_TIMEOUT_S)

    def _names(self):
        view = self.world.view
        return {domain["uuid"]: name for name, domain in (view.domains | view.templates).items()}

    def _guests_without_write(self):
        self.check_always()  # admits a guest whose port was accepted since the last call
        disks = {name: self.writes.disks[domain["uuid"]] for name, domain in self.world.view.domains.items()}
        idle = {name: "requested" if d.write else "not requested" for name, d in disks.items() if not d.flushed}
        return idle and f"the first write is not complete: {idle}"

    def begin_episode(self):
        eventually("disk-stalled", self._guests_without_write)

    def check_always(self):
        """A guest that has booted writes only when the model knows whether it has lost data."""
        now, names = time.monotonic(), self._names()
        self.world.replicas.follow_promotions()
        with self.writes.lock:
            for uuid in {*names, *self.writes.disks}:
                holds = self.writes.disks.setdefault(uuid, Disk(UNKNOWN)).holds
                (holds.discard if uuid in names else holds.add)(DELETED)
            self.writes.admitted = now
            wrong = [f"{names.get(uuid, uuid)}: {message}" for uuid, message in self.writes.wrong_reads]
        require(not wrong, "write-lost", "; ".join(wrong[:4]))

    def _stalled_guests(self, since):
        self.world.refresh()
        self.check_always()
        disks = {name: self.writes.disks[uuid] for uuid, name in self._names().items()}
        stalled = [name for name in candidates.running(self.world) if 0 < disks[name].flushed < since]
        return stalled and f"{stalled} run, but complete no write"

    def check_settled(self):
        self.check_always()
        began = time.monotonic()
        with self.writes.held(*self._names()):
            for uuid, name in self._names().items():
                self.require_domain(name, self.writes.disks[uuid].content, "write-lost")
        for disk in self.writes.disks.values():
            disk.holds.discard(UNSETTLED)
        eventually("disk-stalled", lambda: self._stalled_guests(began - WRITE_S))

    def check_empty(self):
        self.check_always()
        with self.writes.lock:
            self.writes.disks.clear()
