"""Volumes, uploads and downloads. No guest writes the volumes in STAMPS, so their content follows from their name."""

import contextlib
import shutil
import tempfile
import time
from pathlib import Path

from lab.soak import candidates
from lab.soak.content import BLOCKS, DISK_BYTES, Content, block_bytes, virtual_size
from lab.soak.subject import Subject, operation
from lab.soak.world import CHECKER, MIB, eventually, gantry

UPLOADED = [0xF0000000 + block if block % 3 else 0 for block in range(BLOCKS)]
STAMPS = {"v1": [0] * BLOCKS, "v2": UPLOADED, "v3": UPLOADED}
FORMATS = ("qcow2", "raw")
MAX_BYTES = 16 * MIB


def volumes_with(condition):
    return lambda world: [name for name, volume in world.view.volumes.items() if condition(volume)]


unused = volumes_with(lambda volume: volume["name"] in STAMPS and not volume["used_by"])


def unwritten(world):
    running = set(world.view.domains_in("running", "paused"))
    return volumes_with(lambda volume: running.isdisjoint(volume["used_by"]))(world)


def unreplicated_unused(world):
    return [name for name in unused(world) if not world.view.pools[name.partition("/")[0]]["replicas"]]


def free(*names):
    return lambda world, pool: [name for name in names if f"{pool}/{name}" not in world.view.volumes]


def other_pools(world, volume):
    """The disk of a running domain neither enters nor leaves a replicated pool."""
    source = world.view.volumes[volume]["pool"]
    pools = {name for name, pool in world.view.pools.items() if not pool["replicas"] or volume in unwritten(world)}
    return pools - {source} if source in pools else ()


class Volumes(Subject):
    def set_up(self):
        self._image, self._forgotten = self.world.directory / "upload.raw", []
        self._image.write_bytes(b"".join(map(block_bytes, UPLOADED)))

    def _at_host_of(self, volume, api):
        """Returns a client of the same user at a host that has the volume."""
        is_local = volume and volume["host"] in candidates.intact_hosts(self.world)
        return self.world.api_at(volume["host"], api.user) if is_local else api

    @contextlib.contextmanager
    def _downloaded(self, api, name, volume, image_format):
        with tempfile.TemporaryDirectory(dir=self.world.directory) as directory:
            file = Path(directory, f"download.{image_format}")
            self._at_host_of(volume, api).download(name, file, format=image_format)
            yield file

    @operation("POST volumes", pool=candidates.pools, name=free("v1"), image_format=FORMATS)
    def create_volume(self, api, pool, name, image_format):
        api.post("volumes", {"volume": {"pool": pool, "name": name, "size_bytes": DISK_BYTES, "format": image_format}})

    @operation(
        "POST uploads", "PUT transfers/{}/data", "POST transfers/{}/finish", pool=candidates.pools, name=free("v2")
    )
    def upload_volume(self, api, pool, name):
        api.upload(self._image, f"{pool}/{name}", format="raw")

    @operation("POST volumes", volume=volumes_with(lambda v: v["name"] == "v2"), pool=candidates.pools, name=free("v3"))
    def clone_volume(self, api, volume, pool, name):
        source_pool, _, source = volume.partition("/")
        api.post("volumes", {"volume": {"pool": pool, "name": name, "copy_from": source_pool, "copy_of": source}})

    @operation("DELETE volumes/{}/{}", weight=1.5, volume=unused)
    def delete_volume(self, api, volume):
        api.delete(f"volumes/{volume}", force=True)

    @operation(
        "POST volumes/{}/{}/forget", "POST volumes/{}/{}/adopt", weight=0.5, exclusive=True, volume=unreplicated_unused
    )
    def forget_and_adopt_volume(self, api, volume):
        known = self.world.view.volumes[volume]
        self._forgotten.append(known)
        api.post(f"volumes/{volume}/forget")
        if not self.world.view.pools[known["pool"]]["shared"]:
            for host in set(self.world.lab.hosts) - {known["host"]}:
                with contextlib.suppress(OSError):  # the event replica-left leaves this to the administrator
                    self.world.storage.image(known, host).unlink()
        api.post(f"volumes/{volume}/adopt", {"host": known["host"]})

    @operation("POST volumes/{}/{}/move", weight=4, volume=candidates.volumes, pool=other_pools, mib_per_s=(0, 2))
    def move_volume(self, api, volume, pool, mib_per_s):
        api.post(f"volumes/{volume}/move", {"to": pool, "bandwidth_bytes_per_s": mib_per_s * MIB})

    @operation("POST volumes/{}/{}/resize", weight=2, volume=volumes_with(lambda v: v["size_bytes"] < MAX_BYTES))
    def resize_volume(self, api, volume):
        api.post(f"volumes/{volume}/resize", {"more_bytes": MIB})

    @operation("POST volumes/{}/{}/export", "DELETE transfers/{}", volume=unwritten, image_format=(*FORMATS, "vmdk"))
    def download_volume(self, api, volume, image_format):
        view, disks, began = self.world.view, self.world.disks, time.monotonic()
        known = view.volumes[volume]
        owners = [view.domains[name] for name in known["used_by"] if name in view.domains]
        owners = [owner for owner in owners if disks.first_volume(owner["uuid"]) == known]
        with self._downloaded(api, volume, known, image_format) as file:
            if known["name"] in STAMPS:
                disks.require_image(file, Content.exactly(STAMPS[known["name"]]), "export-content")
            for owner in owners:
                disks.require_image(file, disks.content(owner["uuid"], began), "export-content")

    @operation(
        "POST domains/{}/export",
        "POST imports",
        exclusive=True,
        domain=candidates.stopped,
        name=candidates.unused_names,
        pool=candidates.pools,
    )
    def export_and_import_domain(self, api, domain, name, pool):
        """The copy is deleted again, because an OVA has no kernel."""
        disks, uuid, began = self.world.disks, self.world.view.domains[domain]["uuid"], time.monotonic()
        with self._downloaded(api, domain, disks.first_volume(uuid), "ova") as file:
            api.import_machine(file, pool=pool, name=name)
        disks.require_domain(name, disks.content(uuid, began), "export-content")
        api.delete(f"domains/{name}", force=True, volumes=True)

    def _volume_faults(self):
        for volume in self.world.admin.list("volumes"):
            if volume["state"] != "ready":
                continue
            if volume["name"] in STAMPS:
                yield self.world.storage.mismatch(volume, Content.exactly(STAMPS[volume["name"]]))
            for image in self.world.storage.images(volume):
                size = virtual_size(image) if image.exists() else 0
                has_trailer = image.suffix == ".raw" and self.world.view.pools[volume["pool"]]["replicas"]
                if size < volume["size_bytes"] or (size > volume["size_bytes"] and not has_trailer):
                    yield f"{image} has {size} bytes: {volume}"

    def check_settled(self):
        eventually("volume-content", lambda: list(filter(None, self._volume_faults())), 10)

    def _remaining_volumes(self):
        for name in volumes_with(lambda volume: volume["name"].partition(".")[0] in STAMPS)(self.world):
            try:
                self.world.admin.delete(f"volumes/{name}", force=True)
            except gantry.NotFound:
                pass
            except gantry.Error as error:
                return f"{name}: {error}"
        return None

    def clean_up(self):
        """Transfers that a fault has interrupted stay for hours, and the files of forgotten volumes for ever."""
        for host in self.world.view.hosts:
            api = self.world.api_at(host, CHECKER)
            for transfer in api._transport.read("transfers")[0]:  # this list has no pages
                api.delete(f"transfers/{transfer['id']}")
        eventually("volume-remains", self._remaining_volumes, 20)
        for volume in self._forgotten:
            for image in {self.world.storage.image(volume, host) for host in self.world.lab.hosts}:
                image.unlink(missing_ok=True)
                shutil.rmtree(image.parent / ".gantry" / volume["name"], ignore_errors=True)
        self._forgotten.clear()
