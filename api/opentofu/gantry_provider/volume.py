"""The resource gantry_volume."""

import gantry
from gantry import messages
from gantry_provider.resource import Resource
from gantry_provider.schema import TEXT, UNKNOWN, Attribute, one_of, size_bytes, size_text


class Volume(Resource):
    """A volume that begins empty, and outlives the domains that use it."""

    NOUN, COLLECTION = "volume", "volumes"
    ATTRIBUTES = {
        "id": Attribute(TEXT, "POOL/NAME", output=True),
        "pool": Attribute(TEXT, "A change moves it with its data", required=True),
        "name": Attribute(TEXT, "Its name in the pool", required=True, replaces=True),
        "size": Attribute(TEXT, "Such as 20G. It only grows", required=True, grows=True, parse=size_bytes),
        "format": Attribute(TEXT, "Default: qcow2 if the pool has it", replaces=True, parse=one_of("qcow2", "raw")),
    }

    def name_of(self, values):
        return f"{values['pool']}/{values['name']}"

    def adjust_plan(self, state, plan, config):
        replaced_for = super().adjust_plan(state, plan, config)
        if plan["pool"] != state["pool"]:
            plan.update(id=UNKNOWN, format=config["format"] or UNKNOWN)
        return replaced_for

    def submit(self, plan, key):
        volume = {name: plan[name] for name in ("pool", "name", "format")} | {"size_bytes": size_bytes(plan["size"])}
        if volume["format"] is UNKNOWN:
            volume["format"] = messages.default_format(self.cluster, plan["pool"])
        return self.cluster.post("volumes", {"volume": volume}, wait=False, idempotency_key=key)

    def observe(self, state):
        found = self.cluster.find(self.path(state))
        if not found:
            return None
        return {name: found[name] for name in ("pool", "name", "format")} | {"size": size_text(found["size_bytes"])}

    def update(self, state, plan):
        self.grow_volume(state["id"], size_bytes(plan["size"]))
        if plan["pool"] == state["pool"]:
            return state
        # An interrupt waits for the move, because the state has to learn the new ID.
        self.cluster.post(f"{self.path(state)}/move", {"to": plan["pool"]})
        return self.read(state | {"id": self.name_of(plan)})

    def delete(self, state):
        volume = self.idle_volume(state["id"])
        if volume and volume["used_by"]:
            raise gantry.Error(
                f"{self.title(state)} is a disk of {', '.join(volume['used_by'])}: "
                "remove it from `disks` and apply that, before you remove or replace the volume"
            )
        super().delete(state)
