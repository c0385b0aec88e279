"""Edits and hot-plugging. A domain keeps each acknowledged change."""

import re
import time
from collections import defaultdict

from lab.soak import candidates
from lab.soak.candidates import BOOLEANS
from lab.soak.journal import Request, possible_values
from lab.soak.subject import Subject, operation
from lab.soak.world import MIB, eventually

EDITS = {
    "notes": ("", "one", "two"),
    "autostart": BOOLEANS,
    "protected": (False, False, True),
    "live_update": ("on", "off", "default"),
    "on_host_stop": ("migrate", "save", "shutdown"),
    "no_clock_sync": BOOLEANS,
    "localtime": BOOLEANS,
    "cpu_weight": (100, 300),
    "max_memory_bytes": (96 * MIB, 128 * MIB),
}
CHANGES = {"vcpus": (1, 2), "max_memory_bytes": EDITS["max_memory_bytes"]}
POLICIES = {"priority": (10, 200), "order": (0, 1, 2), "restarts": (2, 5), "preemptible": BOOLEANS}
DATA_KEY = "soak"
VDEV = "xvdc"  # of the disk that comes and goes
REPLACING = re.compile(r"POST .*/(revert|backups/.*/restore)$")  # these bring an earlier configuration back

changeable = candidates.domains_in("running", "stopped")


def loose_volumes(world, domain):
    """Unused ones that its host can reach."""
    host = world.view.domains[domain]["host"] or world.view.domains[domain]["last_host"]
    return [
        name
        for name, volume in world.view.volumes.items()
        if volume["state"] == "ready" and not volume["used_by"] and not name.endswith(".iso")
        if volume["project"] == world.view.domains[domain]["project"]
        if world.view.pools[volume["pool"]]["shared"] or host in (volume["host"], volume["replica_host"])
    ]


def with_disk(is_attached):
    return lambda world: [
        name
        for name in changeable(world)
        if is_attached in world.configurations.possible(world.view.domains[name]["uuid"], VDEV, False)
    ]


def settings_of(domain):
    """Returns what the operations can change. domain: in full."""
    spec, disks = domain["spec"], {disk["vdev"]: disk for disk in domain["spec"]["disks"]}
    return {
        **{key: spec[key] for key in (*EDITS, *CHANGES, "memory_bytes", "cap_percent")},
        **{key: domain["policy"][key] for key in POLICIES if domain["policy"]},
        "cpus": (spec["cpus"] or ["all"])[0],
        "data": (domain["data"] or {}).get(DATA_KEY, ""),
        "iops": (spec["disks"][0].get("limits") or {}).get("iops", 0),
        "discard": spec["disks"][0]["discard"],
        VDEV: VDEV in disks,
    }


class Configurations(Subject):
    """settings: by UUID, as of the time `compared`. writes: since then, by (UUID, key)."""

    def begin_episode(self):
        self.settings, self.writes, self.compared = self._read(), defaultdict(list), time.monotonic()

    def _writing(self, domain, key, value):
        request = Request("", {}, self.world.view.domains[domain]["uuid"], time.monotonic())
        self.writes[request.uuid, key].append((request, [value]))
        return request.running()

    def possible(self, uuid, key, initial):
        """Returns the values that a setting can have. initial: for a domain that is new."""
        return possible_values([self.settings.get(uuid, {}).get(key, initial)], self.writes[uuid, key])

    @operation("PATCH domains/{}", weight=3, domain=candidates.domains, key=EDITS, value=lambda world, key: EDITS[key])
    def edit(self, api, domain, key, value):
        with self._writing(domain, key, value):
            api.patch(f"domains/{domain}", {"spec": {key: value}})

    @operation("PATCH domains/{}", domain=candidates.domains, discard=BOOLEANS)
    def edit_disk(self, api, domain, discard):
        seen = self.world.admin.get(f"domains/{domain}")
        first, *others = seen["spec"]["disks"]
        with self._writing(domain, "discard", discard):
            api.patch(f"domains/{domain}", {"spec": {"disks": [first | {"discard": discard}, *others]}}, seen=seen)

    @operation("POST domains/{}/change", domain=changeable, key=CHANGES, value=lambda world, key: CHANGES[key])
    def change(self, api, domain, key, value):
        with self._writing(domain, key, value):
            api.post(f"domains/{domain}/change", {key: value})

    @operation("POST domains/{}/change", weight=0.5, exclusive=True, domain=candidates.stopped, mib=(64, 80))
    def set_memory(self, api, domain, mib):
        """The bare guest has no balloon driver."""
        for key, value in {"max_memory_bytes": CHANGES["max_memory_bytes"][0], "memory_bytes": mib * MIB}.items():
            with self._writing(domain, key, value):
                api.post(f"domains/{domain}/change", {key: value})

    @operation("POST domains/{}/change", weight=2, domain=with_disk(False), volume=loose_volumes, readonly=BOOLEANS)
    def attach_disk(self, api, domain, volume, readonly):
        found = self.world.view.volumes[volume]
        disk = {"vdev": VDEV, "pool": found["pool"], "volume": found["name"], "format": found["format"]}
        with self._writing(domain, VDEV, True):
            api.post(f"domains/{domain}/change", {"attach_disk": disk | {"readonly": readonly}})

    @operation("POST domains/{}/change", weight=2, domain=with_disk(True))
    def detach_disk(self, api, domain):
        with self._writing(domain, VDEV, False):
            api.post(f"domains/{domain}/change", {"detach_disk": VDEV})

    @operation("POST domains/{}/change", domain=changeable, iops=(0, 2000, 5000))
    def limit_disk(self, api, domain, iops):
        with self._writing(domain, "iops", iops):
            api.post(f"domains/{domain}/change", {"limit_disk": {"vdev": "xvda", "limits": {"iops": iops}}})

    @operation("POST domains/{}/pin", weight=0.5, domain=candidates.domains, cpus=("all", "0"))
    def pin(self, api, domain, cpus):
        with self._writing(domain, "cpus", cpus):
            api.post(f"domains/{domain}/pin", {"all": True, "hard": cpus})

    @operation("POST domains/{}/sched", weight=0.5, domain=candidates.domains, share=(200, 400))
    def set_cpu_weight(self, api, domain, share):
        with self._writing(domain, "cpu_weight", share):
            api.post(f"domains/{domain}/sched", {"weight": share})

    @operation("POST domains/{}/ha", domain=candidates.domains, key=POLICIES, value=lambda world, key: POLICIES[key])
    def set_ha_policy(self, api, domain, key, value):
        with self._writing(domain, key, value):
            api.post(f"domains/{domain}/ha", {"policy": {key: value}})

    @operation("POST domains/{}/data", domain=candidates.domains, value=("", "one", "two"))
    def set_data(self, api, domain, value):
        with self._writing(domain, "data", value):
            api.post(f"domains/{domain}/data", {"key": DATA_KEY, "value": value, "remove": not value})

    def _read(self):
        uuids = (domain["uuid"] for domain in self.world.view.domains.values())
        return {uuid: settings_of(self.world.admin.get(f"domains/{uuid}")) for uuid in uuids}

    def remove_further_disk(self, name, vdev=VDEV):
        """As an administrator does if it keeps the domain from starting."""
        self.edit.function(self, self.world.admin, name, "protected", False)
        with self._writing(name, vdev, False):
            self.world.admin.post(f"domains/{name}/change", {"detach_disk": vdev})

    def _differences(self):
        replaced = {
            request.uuid
            for request in self.world.journal
            if REPLACING.match(request.route) and request.ended >= self.compared and request.outcome != "refused"
            if "as" not in request.body
        }
        names = {domain["uuid"]: name for name, domain in self.world.view.domains.items()}
        return [
            f"{key} of {names[uuid]} is {value!r}, and not one of {possible}"
            for uuid, settings in self._read().items()
            for key, value in settings.items()
            if not replaced & {uuid, None} and value not in (possible := self.possible(uuid, key, value))
        ]

    def check_settled(self):
        eventually("change-lost", self._differences, 3)
        self.begin_episode()
