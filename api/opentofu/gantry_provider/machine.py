"""What domains and templates share: a UUID, a name that can change, and volumes that end with them."""

from gantry_provider.resource import Resource
from gantry_provider.schema import FLAG, TEXT, TEXT_MAP, UNKNOWN, Attribute


def volumes_of(spec):
    """Returns POOL/NAME by device, without CD-ROM drives, read-only disks and files of hosts."""
    disks = (disk for disk in spec.get("disks", ()) if not disk.get("cdrom") and not disk.get("readonly"))
    return {disk["vdev"]: f"{disk['pool']}/{disk['volume']}" for disk in disks if disk.get("volume")}


class Machine(Resource):
    """A subclass has describe(state, found), which returns its further attributes."""

    HAS_UUID = True
    ATTRIBUTES = {
        "id": Attribute(TEXT, "Its UUID", output=True),
        "name": Attribute(TEXT, "A change renames it", required=True),
        "own_volumes": Attribute(TEXT_MAP, "The volumes that are deleted with it, by device", output=True),
        "defined": Attribute(FLAG, "False if it was deleted, and only own_volumes are left", output=True),
    }

    def observe(self, state):
        """The cluster keeps the volumes of a deleted domain. So does the state, or they would be orphans."""
        found = self.cluster.find(self.path(state))
        if found:
            common = {"id": found["uuid"], "name": found["name"], "defined": True}
            return common | self.describe(state, found)
        left = self.unused_volumes(state)
        return {"defined": False, "own_volumes": left} if left else None

    def unused_volumes(self, state):
        def is_unused(name):
            volume = self.cluster.find(f"volumes/{name}")
            return volume and not volume["used_by"]

        return {vdev: name for vdev, name in (state["own_volumes"] or {}).items() if is_unused(name)}

    def adjust_plan(self, state, plan, config):
        if state["defined"]:
            return super().adjust_plan(state, plan, config)
        plan["defined"] = UNKNOWN
        return ["defined"]

    def rename(self, state, plan):
        if plan["name"] != state["name"]:
            self.act(f"domains/{state['id']}/rename", {"name": plan["name"]})

    def delete(self, state):
        force = state.get("force_destroy", False)
        self.remove(self.path(state), force)
        for name in self.unused_volumes(state).values():
            if self.idle_volume(name):
                self.remove(f"volumes/{name}", force)
