"""Pools, and faults of their disks and their server. Each host has one disk for all of its local pools."""

from lab.soak import candidates
from lab.soak.small_disk import SmallDisk
from lab.soak.subject import Subject, fault, operation, require
from lab.soak.subjects.domains import error_of
from lab.soak.world import eventually
from labkit.cluster import POOL

MOUNT_POINT = "/var/lib/gantry/data"
DISK_MIB = 1024
SPARE = "spare"  # the pool that comes and goes
LOCAL_POOLS = ("local", "mirror", SPARE)
FAULTS = ("full_data_disk", "read_only_data_disk", "nfs_server_down")


def has_spare(world):
    return SPARE in world.view.pools


def is_healthy(world):
    return not any(step.name in FAULTS for step in world.faults)


def hosts_with_volumes(world):
    """Those of primaries several times, because most has to happen when their disk fails."""
    volumes = [volume for volume in world.view.volumes.values() if volume["pool"] != POOL]
    hosts = [*{volume[key] for volume in volumes for key in ("host", "replica_host")}]
    hosts += [volume["host"] for volume in volumes if volume["replica_host"]] * 3
    return [host for host in hosts if host in candidates.intact_hosts(world)]


def shows(kind, text):
    return lambda findings: any(f["kind"] == kind and text in f["subject"] + f["text"] for f in findings)


class Storage(Subject):
    """disks: the SmallDisk of each host."""

    def prepare_hosts(self):
        self.disks = {host: SmallDisk(self.world, f"data-{host}", DISK_MIB) for host in self.world.lab.hosts}
        for host, disk in self.disks.items():
            self.world.lab.host_path(host, MOUNT_POINT).symlink_to(disk.path)
            for pool in LOCAL_POOLS:
                (disk.local / pool).mkdir()

    def set_up(self):
        self._create_pool(self.world.admin, "local", 0)
        self._create_pool(self.world.admin, "mirror", 2)

    def wipe_pools(self, host):
        for pool in LOCAL_POOLS:
            self.disks[host].wipe(pool)

    def image(self, volume, host):
        """Returns the file of a volume of the API on a host."""
        name = f"{volume['name']}.{volume['format']}"
        if volume["pool"] == POOL:
            return self.world.lab.store_path(name)
        return self.disks[host].local / volume["pool"] / name

    def images(self, volume):
        """Returns the files that the cluster calls current."""
        hosts = [volume["host"]] * (not volume["fault"])
        hosts += [volume["replica_host"]] * (volume["replica_state"] == "current" and not volume["replica_fault"])
        return [self.image(volume, host) for host in hosts]

    def mismatch(self, volume, content):
        """Returns how a volume differs from the content, if it does."""
        if not (images := self.images(volume)):
            return f"no replica is current: {volume}"
        return "; ".join(filter(None, map(content.mismatch, images)))

    def _create_pool(self, api, name, replicas):
        pool = {"name": name, "type": "dir", "target": f"{MOUNT_POINT}/{name}", "replicas": replicas}
        api.post("pools", {"pool": pool})

    @operation("POST pools", weight=0.5, when=lambda world: not has_spare(world), replicas=(0, 2))
    def create_pool(self, api, replicas):
        self._create_pool(api, SPARE, replicas)

    @operation("PATCH pools/{}", weight=0.3, when=has_spare, replicas=(0, 2))
    def change_pool(self, api, replicas):
        api.patch(f"pools/{SPARE}", {"replicas": replicas})

    @operation("DELETE pools/{}", weight=0.5, when=has_spare)
    def delete_pool(self, api):
        api.delete(f"pools/{SPARE}")

    @operation(
        "POST pools/{}/forget",
        weight=0.5,
        alone=True,
        when=lambda world: has_spare(world) and not world.faults and not world.view.domains_in("saved"),
    )
    def forget_pool(self, api):
        api.post(f"pools/{SPARE}/forget")
        for disk in self.disks.values():
            disk.wipe(SPARE)
        left = [name for name, volume in self.world.refresh().volumes.items() if volume["pool"] == SPARE]
        require(not left, "volume-remains", f"{left} are in a forgotten pool")

    @operation("POST pools/{}/check", weight=0.3, pool=candidates.pools)
    def check_pool(self, api, pool):
        api.post(f"pools/{pool}/check")

    @fault(when=is_healthy, host=hosts_with_volumes)
    def full_data_disk(self, host):
        """What guests discard is free again, so it is filled after each round."""
        self.world.harm.note_damage(host)
        with self.disks[host].full():
            yield shows("pool-full", host)

    @fault(weight=4, when=is_healthy, host=hosts_with_volumes)
    def read_only_data_disk(self, host):
        self.world.harm.note_damage(host)
        with self.disks[host].read_only():
            self.world.replicas.require_mirrored_guests_write(host)
            yield shows("pool-warns", host)

    @fault(weight=0.5, when=is_healthy, lasts=candidates.BOOLEANS)
    def nfs_server_down(self, lasts):
        self.world.lab.store("kill")
        yield shows("pool-lost", POOL) if lasts else None
        self.world.lab.store("start")

    def check_always(self):
        for step in self.world.faults:
            if step.name == "full_data_disk":
                self.disks[step.arguments["host"]].fill()

    def _unusable_pools(self):
        return [
            f"{pool['name']}: {state}"
            for pool in self.world.admin.list("pools")
            for state in pool["hosts"]
            if not state["ok"] or state["free_bytes"] < state["capacity_bytes"] // 100
        ]

    def recover(self):
        eventually("pool-stays-lost", self._unusable_pools)

    def clean_up(self):
        if has_spare(self.world):
            eventually("cannot-delete", lambda: error_of(self.world.admin.delete, f"pools/{SPARE}"))
