"""Synchronous and asynchronous replicas: they are rebuilt, they stand in, and they lose no more than they may."""

import contextlib
import itertools
import math
import os
import time
from collections import defaultdict

from lab.soak import candidates
from lab.soak.subject import Subject, Violation, fault, operation, require
from lab.soak.subjects.volumes import unwritten, volumes_with
from lab.soak.world import eventually, gantry

EVERY_S = 10
RPO_S = 60
DRAINED = {"host_drained", "host_drained_waits"}
REACTION_S = 20


def has_two_replicas(volume):
    return volume["replica_state"] == "current" and not volume["fault"] and not volume["replica_fault"]


def volumes_of(world, domain):
    return [volume for volume in world.view.volumes.values() if domain in volume["used_by"]]


def is_local(world, volume):
    pool = world.view.pools[volume["pool"]]
    return not pool["shared"] and not pool["replicas"]


def with_local_disks(world):
    return [name for name in world.view.domains if any(is_local(world, v) for v in volumes_of(world, name))]


def replicated(world):
    return [name for name, domain in world.view.domains.items() if domain["replica"]]


def with_complete_replica(world):
    """Without a further disk, which the replica may lack."""
    return [
        name
        for name in replicated(world)
        if (domain := world.view.domains[name])["replica"]["time_ms"]
        and domain["state"] in ("running", "stopped")
        and not any(condition["type"].startswith("async-replica") for condition in domain["conditions"])
        and [is_local(world, volume) for volume in volumes_of(world, name)] == [True]
    ]


def running_with_replica(world):
    """Without those that a drain is about to stop: only a running domain has rounds."""
    domains, hosts = world.view.domains, world.view.hosts
    running = set(with_complete_replica(world)) & set(candidates.running(world))
    return {name for name in running if hosts[domains[name]["host"]]["mode"] != "draining"}


def promotable_volumes(world):
    return [name for name in unwritten(world) if world.view.volumes[name]["replica_host"]]


def hosts_of_replicas(world):
    volumes = filter(has_two_replicas, world.view.volumes.values())
    return {volume[key] for volume in volumes for key in ("host", "replica_host")}


def is_calm(world):
    return not world.faults and all(h["state"] == "online" and h["agent_connected"] for h in world.view.hosts.values())


def replace_image(image, by):
    """by: "nothing", or "zeros" of the same size."""
    size = image.stat().st_size
    image.unlink()
    if by == "zeros":
        image.touch(0o600)
        os.truncate(image, size)


def is_loss_unnoticed(before, now, image, current_images):
    """`before` and `now` are the volume around replace_image(). The state of the pair may have changed because of the
    other host, so an image must also be rebuilt before it counts as current."""
    if has_two_replicas(now) and now["replica_since_ms"] == before["replica_since_ms"]:
        return True
    try:
        return image in current_images and not image.stat().st_blocks
    except FileNotFoundError:
        return True


def stopped_by_drain(world):
    """Returns the UUIDs of the domains that a drain has saved or shut down. Its request names only the host."""
    domains = world.admin.list("domains", ("uuid", "reason_codes"))
    return {domain["uuid"] for domain in domains if DRAINED.intersection(domain["reason_codes"] or ())}


class Replicas(Subject):
    def set_up(self):
        self._last_event, self._uuids = 0, {}
        self._rpo_s = defaultdict(int)  # the largest one that each domain may have had

    def begin_episode(self):
        for domain in with_local_disks(self.world)[:1]:
            self._replicate(self.world.admin, domain, candidates.other_hosts(self.world, domain)[0], RPO_S)
        eventually("replica-not-rebuilt", lambda: self.world.refresh() and not with_complete_replica(self.world))

    # ---- synchronous

    @operation("POST volumes/{}/{}/verify", volume=volumes_with(has_two_replicas), repair=candidates.BOOLEANS)
    def verify_volume(self, api, volume, repair):
        """See follow_promotions() for the result."""
        api.post(f"volumes/{volume}/verify", {"repair": repair})

    @operation("POST volumes/{}/{}/promote", exclusive=True, volume=promotable_volumes, side=("replica_host", "host"))
    def promote_volume(self, api, volume, side):
        """Only a current replica: one that is catching up need not be a valid image."""
        now = self.world.admin.get(f"volumes/{volume}")
        api.post(f"volumes/{volume}/promote", {"host": now[side], "force": has_two_replicas(now)})

    @fault(weight=8, alone=True, when=is_calm, host=hosts_of_replicas, by=("zeros", "nothing"))
    def replaced_data_disk(self, host, by):
        """The host loses each image of which another host has a current replica."""
        view = self.world.refresh()
        busy = {name for name, domain in view.domains.items() if domain["task"]}
        lost = {
            name: volume
            for name, volume in view.volumes.items()
            if has_two_replicas(volume)
            and host in (volume["host"], volume["replica_host"])
            and busy.isdisjoint(volume["used_by"])
        }
        storage = self.world.storage
        self.world.harm.note_damage(host)
        for volume in lost.values():
            replace_image(storage.image(volume, host), by)

        def unnoticed():
            volumes = self.world.refresh().volumes
            names = [
                name
                for name, before in lost.items()
                if is_loss_unnoticed(before, volumes[name], storage.image(before, host), storage.images(volumes[name]))
            ]
            return names and f"the replicas of {names} on {host} are gone, but count as current"

        eventually("lost-replica-is-current", unnoticed, REACTION_S)
        yield None

    def require_mirrored_guests_write(self, host):
        """The host's disk has just failed. A guest with a current replica elsewhere must go on, unless another fault
        or a request intervenes."""
        world, began = self.world, time.monotonic()
        watched = [
            domain["uuid"]
            for name, domain in world.view.domains.items()
            if domain["state"] == "running"
            and all(has_two_replicas(v) and host in (v["host"], v["replica_host"]) for v in volumes_of(world, name))
        ]

        def stalled():
            if len(world.faults) > 1 or world.outages.disturbed_since(began):
                return None
            requests = (request for request in world.journal if request.outcome != "refused")
            requested = {request.uuid for request in requests if request.ended > world.disks.writes.admitted}
            disks = {uuid: world.disks.writes.disks[uuid] for uuid in watched if uuid not in requested}
            uuids = [uuid for uuid, disk in disks.items() if not disk.holds and 0 < disk.flushed < began]
            uuids = uuids and sorted(set(uuids) - stopped_by_drain(world))
            return uuids and f"{uuids} complete no write, although only the disk of {host} has failed"

        eventually("mirror-stalls", stalled, REACTION_S)

    # ---- asynchronous

    def _replicate(self, api, domain, host, rpo_s):
        uuid = self.world.view.domains[domain]["uuid"]
        self._rpo_s[uuid] = max(self._rpo_s[uuid], rpo_s)
        api.put(f"domains/{uuid}/replication", {"host": host, "every_s": EVERY_S, "rpo_s": rpo_s, "force": True})

    @operation(
        "PUT domains/{}/replication", weight=2, domain=with_local_disks, host=candidates.other_hosts, rpo_s=(RPO_S, 0)
    )
    def set_replication(self, api, domain, host, rpo_s):
        self._replicate(api, domain, host, rpo_s)

    @operation("DELETE domains/{}/replication", weight=0.5, domain=replicated)
    def delete_replication(self, api, domain):
        api.delete(f"domains/{domain}/replication", force=True)

    def _promote(self, api, domain):
        """It may lose what the cluster has announced."""
        disks, now = self.world.disks, self.world.admin.get(f"domains/{domain}")
        loss_ms = now["replica"]["loss_ms"]
        if loss_ms == 0:
            content = disks.content(now["uuid"], time.monotonic())
        else:
            content = disks.content_after_loss(now["uuid"], math.inf if loss_ms is None else loss_ms / 1000)
        with disks.replacing(now["uuid"], content):
            api.post(f"domains/{domain}/replication/promote", {"force": True})

    def _detach_stranded_disks(self):
        """After a promotion, a disk that is read-only or that the replica lacked is on the former host
        (async-replication.md)."""
        view = self.world.view
        promoted = {request.uuid for request in self.world.journal if request.route.endswith("replication/promote")}
        for name in (name for name in view.domains_in("stopped") if view.domains[name]["uuid"] in promoted):
            volumes = [volume for volume in volumes_of(self.world, name) if not view.pools[volume["pool"]]["shared"]]
            if not set(view.hosts).intersection(*({volume["host"], volume["replica_host"]} for volume in volumes)):
                for disk in self.world.admin.get(f"domains/{name}")["spec"]["disks"][1:]:
                    if disk["pool"] in {volume["pool"] for volume in volumes}:
                        self.world.configurations.remove_further_disk(name, disk["vdev"])

    def _stop(self, api, domain, how):
        """Gives the replica's host a moment to measure the loss."""
        if self.world.view.domains[domain]["state"] != "stopped":
            api.post(f"domains/{domain}/{how if self.world.domains.is_bare(domain) else 'destroy'}")
            time.sleep(1)

    @operation(
        "POST domains/{}/replication/promote",
        exclusive=True,
        domain=replicated,
        stop=("destroy", "shutdown"),
        then=("start", "undo", "stay"),
    )
    def promote_replica(self, api, domain, stop, then):
        self._stop(api, domain, stop)
        uuid = self.world.view.domains[domain]["uuid"]
        before = self.world.disks.content(uuid, time.monotonic())
        self._promote(api, domain)
        if then == "undo":
            with self.world.disks.replacing(uuid, before):
                api.post(f"domains/{domain}/replication/promote", {"force": True, "undo": True})
        if then != "stay":
            api.post(f"domains/{domain}/start")

    @operation("POST domains/{}/replication/promote", weight=6, alone=True, when=is_calm, domain=with_complete_replica)
    def recover_from_lost_disk(self, api, domain):
        """Follows "Storage that is lost for good" in docs/admin/storage.md."""
        self._stop(api, domain, "destroy")
        admin, view = self.world.admin, self.world.refresh()
        if domain not in with_complete_replica(self.world) or view.domains[domain]["task"]:
            return
        (volume,) = volumes_of(self.world, domain)
        replace_image(self.world.storage.image(volume, volume["host"]), "nothing")
        for path in (f"domains/{domain}", f"domains/{domain}/replication"):
            with contextlib.suppress(gantry.Error):
                admin.delete(path, dry_run=True)
                raise Violation("last-replica", f"DELETE {path} would delete the last data without a confirmation")

        def refusal():
            try:
                return self._promote(admin, domain)
            except gantry.Error as error:
                return f"the complete replica of {domain} is not promoted: {error}"

        eventually("last-replica", refusal, REACTION_S)
        api.post(f"domains/{domain}/start")

    @fault(alone=True, when=is_calm, domain=running_with_replica, by=("zeros", "nothing"))
    def replaced_async_replica(self, domain, by):
        """The next rounds rebuild it."""
        (volume,), replica = volumes_of(self.world, domain), self.world.view.domains[domain]["replica"]
        since = time.monotonic()
        image = self.world.storage.image(volume, replica["host"])
        replace_image(image, by)
        uuid = self.world.view.domains[domain]["uuid"]

        def mismatch():
            time.sleep(1)
            return self.world.disks.content(uuid, since - EVERY_S).mismatch(image)

        eventually("replica-not-rebuilt", mismatch, 3 * REACTION_S)
        yield None

    # ---- checks

    def follow_promotions(self):
        """Reads the new events. A domain may have had its former name in them."""
        names = {name: domain["uuid"] for name, domain in self.world.view.domains.items()}
        events = self.world.admin.list("events", ("kind", "subject", "text"), reverse=True, page_size=50)
        for event in list(itertools.takewhile(lambda event: event["id"] > self._last_event, events))[::-1]:
            self._last_event, name = event["id"], event["subject"].partition(" ")[2]
            require(event["kind"] not in ("replica-damaged", "replica-repaired"), "replicas-differ", event["text"])
            if event["kind"] == "replica-promoted" and "--rpo" in event["text"]:
                for uuid in {names.get(name), self._uuids.get(name)} & self.world.disks.writes.disks.keys():
                    self.world.disks.allow_loss(uuid, self._rpo_s[uuid])
        self._uuids = names

    def recover(self):
        """A failed primary is rebuilt only when its domain has left the host or stopped (docs/admin/storage.md)."""
        view = self.world.view
        affected = {name for volume in view.volumes.values() if volume["fault"] for name in volume["used_by"]}
        if affected:
            self.world.policies.delete_mandatory_rules()
        for name in affected.intersection(with_local_disks(self.world), view.domains_in("running", "paused")):
            self.world.domains.stop(self.world.admin, name)
        self._detach_stranded_disks()

    def _can_replicate(self, name):
        domain = self.world.admin.find(f"domains/{name}")
        disks = [disk for disk in domain["spec"]["disks"] if not disk.get("readonly")] if domain else []
        return domain and domain["state"] == "running" and all(is_local(self.world, disk) for disk in disks)

    def deserves(self, finding):
        is_incomplete = finding["kind"] == "one-replica" and "not complete yet" in finding["text"]
        if is_incomplete or finding["kind"] in ("async-replica-old", "async-replica-missing"):
            return not self._can_replicate(finding["subject"].partition(" ")[2])
        return False

    def _lossless_replica_mismatch(self):
        self.world.refresh()
        for name in with_complete_replica(self.world):
            domain, (volume,) = self.world.view.domains[name], volumes_of(self.world, name)
            if domain["replica"]["loss_ms"] == 0:
                image = self.world.storage.image(volume, domain["replica"]["host"])
                if mismatch := self.world.disks.content(domain["uuid"], time.monotonic()).mismatch(image):
                    return mismatch
        return None

    def check_settled(self):
        eventually("write-lost", self._lossless_replica_mismatch, REACTION_S)
