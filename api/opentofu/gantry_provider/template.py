"""The resource gantry_template."""

from contextlib import suppress
from functools import partial
from urllib.parse import urlsplit

import gantry
from gantry_provider.machine import Machine, volumes_of
from gantry_provider.schema import IMPORTED, TEXT, TEXT_MAP, UNKNOWN, Attribute

Source = partial(Attribute, default=None, replaces=True, write_only=True)


class Template(Machine):
    """A template for domains, from a disk image or an OVA."""

    NOUN, COLLECTION = "template", "templates"
    ATTRIBUTES = Machine.ATTRIBUTES | {
        "pool": Attribute(TEXT, "Of its volumes, and those of its clones", required=True, replaces=True),
        "url": Source(TEXT, "A host downloads the image from here", sensitive=True),
        "file": Source(TEXT, "Instead: a file of this machine, which is uploaded"),
        "sha256": Source(TEXT, "The digest that the image must have"),
        "format": Source(TEXT, "Needed for a raw image: raw"),
        "settings": Source(TEXT_MAP, "Keys of xl.cfg, such as memory or firmware"),
    }
    planned_names = {}  # UUIDs by the name after the apply. OpenTofu plans a template before the domains that name it

    def adjust_plan(self, state, plan, config):
        replaced_for = super().adjust_plan(state, plan, config)
        self.planned_names[plan["name"]] = UNKNOWN if replaced_for else state["id"]
        return replaced_for

    def validate(self, config):
        sources = [config["url"], config["file"]]
        if not {None, UNKNOWN, IMPORTED}.intersection(sources):
            raise gantry.Error("a template has one source: set either url or file")

    def submit(self, plan, key):
        # The cluster would put a downloaded image into its only network, which this apply may be creating, and
        # OpenTofu would not know that the template depends on it.
        nic = {"vif": "['']"} if plan["url"] and ".ova" not in urlsplit(plan["url"]).path.lower() else {}
        settings = [f"{name}={value}" for name, value in (nic | (plan["settings"] or {})).items()]
        request = {"target": "template", "name": plan["name"], "pool": plan["pool"], "settings": settings}
        request["format"] = plan["format"] or ""
        if plan["url"]:
            request["url"] = {"url": plan["url"], "sha256": plan["sha256"] or ""}
            return self.cluster.post("imports", request, wait=False, idempotency_key=key)
        if not plan["file"]:
            raise gantry.BadRequest(f"{self.title(plan)} has no source: set url or file")
        request.update(sha256=plan["sha256"] or "", progress=lambda *_: self.pause(0))
        return self.cluster.import_machine(plan["file"], wait=False, idempotency_key=key, **request)

    def identify(self, plan, reply):
        task = self.cluster.find(f"tasks/{reply['task']}")
        return {"id": task and task["domain_uuid"]}

    def abandon(self, reply):
        """A cancelled import leaves nothing."""
        with suppress(gantry.Conflict):  # it has ended
            self.cluster.post(f"tasks/{reply['task']}/cancel", wait=False)
        with suppress(gantry.TaskFailed):
            self.cluster.wait(reply["task"])

    def describe(self, state, found):
        volumes = volumes_of(found["spec"])
        return {"own_volumes": volumes, "pool": state["pool"] or next(iter(volumes.values()), "").partition("/")[0]}

    def update(self, state, plan):
        self.rename(state, plan)
        return state
