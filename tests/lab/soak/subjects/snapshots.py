"""Snapshots: each one stays until it is deleted, and keeps what the disk had."""

import functools
import json
import math
import subprocess
import time
from collections import defaultdict
from dataclasses import dataclass, field

from lab.soak.candidates import BOOLEANS
from lab.soak.content import Content
from lab.soak.subject import Subject, operation, require
from lab.soak.subjects.disks import READ_TIMEOUT_S
from lab.soak.subjects.domains import error_of
from lab.soak.world import eventually, gantry

NAMES = ("s1", "s2")


@dataclass
class Snapshot:
    """intervals: (since, until) in which it may have been taken. created: when the request that succeeded began.
    deleted: when the last attempt to delete it ended."""

    intervals: list = field(default_factory=list)
    created: float = 0
    deleted: float = 0


def with_qcow2(world):
    volumes = [volume for volume in world.view.volumes.values() if volume["format"] == "qcow2"]
    return [name for name in world.view.domains if any(name in volume["used_by"] for volume in volumes)]


def snapshots_of(world, domain):
    return world.snapshots.listed.get(world.view.domains[domain]["uuid"], {})


def with_snapshots(world):
    return [name for name in world.view.domains if snapshots_of(world, name)]


def unused_names(world, domain):
    return [name for name in NAMES if snapshots_of(world, domain).get(name) != "ready"]


def snapshot_mismatch(image, name, content):
    """The newest one counts: a restored or adopted volume may have further ones of that name."""
    info = subprocess.run(["qemu-img", "info", "-U", "--output=json", image], capture_output=True, check=False).stdout
    tags = [found["name"] for found in json.loads(info or "{}").get("snapshots", []) if found["name"].endswith(name)]
    return content.mismatch(image, "-l", f"snapshot.name={tags[-1]}") if tags else f"{image} lacks snapshot {name}"


class Snapshots(Subject):
    """listed: UUID -> name -> state, after the last round."""

    def begin_episode(self):
        self._snapshots, self.listed = defaultdict(Snapshot), {}

    def _uuid(self, domain):
        return self.world.view.domains[domain]["uuid"]

    def _content(self, uuid, name):
        intervals = self._snapshots[uuid, name].intervals
        return Content.any_of(self.world.disks.content(uuid, *interval) for interval in intervals)

    @operation("POST domains/{}/snapshots", weight=3, domain=with_qcow2, snapshot=unused_names, memory=BOOLEANS)
    def create_snapshot(self, api, domain, snapshot, memory):
        uuid, began = self._uuid(domain), time.monotonic()
        model = self._snapshots[uuid, snapshot]
        memory &= domain in self.world.view.domains_in("running", "paused")
        try:
            api.post(f"domains/{uuid}/snapshots", {"name": snapshot, "memory": memory})
        except gantry.OutcomeUnknown:
            model.intervals.append((began, math.inf))
            raise
        model.intervals, model.created = [(began, time.monotonic())], began

    @operation("DELETE domains/{}/snapshots/{}", weight=2, domain=with_snapshots, snapshot=snapshots_of)
    def delete_snapshot(self, api, domain, snapshot):
        uuid = self._uuid(domain)
        try:
            api.delete(f"domains/{uuid}/snapshots/{snapshot}")
        finally:
            self._snapshots[uuid, snapshot].deleted = time.monotonic()

    def _revert(self, api, uuid, name):
        disks = self.world.disks
        restored = disks.replaced.get(uuid, 0)
        try:
            with disks.replacing(uuid, self._content(uuid, name)):
                api.post(f"domains/{uuid}/snapshots/{name}/revert", {"force": True})
        finally:
            disks.replaced[uuid] = restored  # unlike a restore, a revert keeps the snapshots

    @operation(
        "POST domains/{}/snapshots/{}/revert", weight=3, exclusive=True, domain=with_snapshots, snapshot=snapshots_of
    )
    def revert_snapshot(self, api, domain, snapshot):
        began = time.monotonic()
        try:
            self._revert(api, self._uuid(domain), snapshot)
        except gantry.TaskFailed as error:
            is_explained = not self.world.is_sequential or self.world.had_fault_since(began)
            require(is_explained or " failed to " not in str(error), "cannot-revert", error)
            raise

    def check_always(self):
        uuids = {uuid for uuid, _ in self._snapshots} & {domain["uuid"] for domain in self.world.view.domains.values()}
        domains = filter(None, (self.world.admin.find(f"domains/{uuid}") for uuid in uuids))
        self.listed = {d["uuid"]: {item["name"]: item["state"] for item in d["snapshots"]} for d in domains}
        self._snapshots = defaultdict(Snapshot, {key: s for key, s in self._snapshots.items() if key[0] in uuids})

    def recover(self):
        """A domain whose revert was interrupted does not start before another one."""
        for finding in self.world.findings():
            if finding["kind"] == "half-reverted":
                domain, name = finding["remedy"].split()[-2:]
                eventually("cannot-revert", lambda: self._complete_revert(domain, name))

    def _complete_revert(self, domain, name):
        error = error_of(self._revert, self.world.admin, self._uuid(domain), name)
        if error and "detach it first" in error:
            self.world.configurations.remove_further_disk(domain)
        return error

    def _mismatch(self, uuid, name):
        volume = self.world.disks.first_volume(uuid)
        images = self.world.storage.images(volume) if volume else []
        return list(filter(None, (snapshot_mismatch(image, name, self._content(uuid, name)) for image in images)))

    def check_settled(self):
        self.check_always()
        for (uuid, name), model in self._snapshots.items():
            state = self.listed[uuid].get(name)
            must_exist = model.created > max(model.deleted, self.world.disks.replaced.get(uuid, 0))
            require(state or not must_exist, "snapshot-lost", f"{name} of {uuid} is not listed")
            if state == "ready":
                require(model.intervals, "snapshot-content", f"{name} of {uuid} is ready, but its creation has failed")
                eventually("snapshot-content", functools.partial(self._mismatch, uuid, name), READ_TIMEOUT_S)
