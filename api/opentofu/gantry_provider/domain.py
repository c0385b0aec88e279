"""The resource gantry_domain. No attribute names its host, so a migration or failover changes none."""

import re
import time
from contextlib import suppress

import gantry
from gantry import messages
from gantry_provider.machine import Machine, volumes_of
from gantry_provider.schema import (
    FLAG,
    NUMBER,
    TEXT,
    TEXT_LIST,
    TEXT_MAP,
    UNKNOWN,
    Attribute,
    is_known,
    known,
    size_bytes,
    size_text,
)
from gantry_provider.template import Template

WITHOUT_GUEST = ("stopped", "saved", "failed")
SECRETS = ("user_data", "password_hash")


def parse_labels(labels):
    if "" in labels.values():
        raise ValueError("a label cannot be empty: leave it out")
    return sorted(f"{key}={value}" for key, value in labels.items())


def parse_disks(disks):
    if any(name.count("/") != 1 for name in disks.values()):
        raise ValueError("name each volume as POOL/NAME, or by the id of a gantry_volume")
    return disks


def parse_keys(keys):
    """file() returns a key with its newline, or several keys."""
    return [line.strip() for text in keys for line in text.splitlines() if line.strip()[:1] not in ("", "#")]


NIC = {
    "network": Attribute(TEXT, "A network of the cluster or a bridge. Default: the hosts' default bridge", ""),
    "mac": Attribute(TEXT, "Default: the cluster chooses one", parse=str.lower),
    "ip": Attribute(TEXT, "Default: the cluster chooses one if the network has a subnet"),
}
CLOUD_INIT = {
    "ssh_keys": Attribute(TEXT_LIST, "Public keys of the default user", [], parse=parse_keys),
    "user": Attribute(TEXT, "The name of that user. Default: the image's", ""),
    "hostname": Attribute(TEXT, "Default: the domain's first name"),
    "address": Attribute(TEXT, "Of the first NIC, with its prefix length. Default: DHCP", ""),
    "gateway": Attribute(TEXT, "With address", ""),
    "dns": Attribute(TEXT_LIST, "With address", []),
}
POLICY = {
    "priority": Attribute(NUMBER, "Higher ones get capacity first"),
    "order": Attribute(NUMBER, "It starts after all lower orders are ready"),
    "delay_s": Attribute(NUMBER, "Until the next order may start"),
    "restarts": Attribute(NUMBER, "After crashes in a row on one host"),
    "preemptible": Attribute(FLAG, "It may be stopped for a domain with a higher priority"),
}


def spec_of(values):
    """Returns the fields of the API's `spec` that these values determine."""
    values = known(values)
    spec = {name: values[name] for name in ("vcpus", "notes", "protected") if name in values}
    if "memory" in values:
        spec["memory_bytes"] = size_bytes(values["memory"])
    if "nics" in values:
        nics = ({name: NIC[name].parse(value) for name, value in known(nic).items()} for nic in values["nics"])
        spec["nics"] = [{"bridge": nic.pop("network"), **nic} for nic in nics]
    cloud_init = {name: CLOUD_INIT[name].parse(value) for name, value in known(values.get("cloud_init")).items()}
    cloud_init |= {name: values[name] for name in SECRETS if name in values}
    return spec | ({"cloud_init": cloud_init} if cloud_init else {})


def changed(now, wanted):
    return {name: value for name, value in wanted.items() if (now or {}).get(name) != value}


def merge_nics(now, wanted):
    """Keeps what no attribute describes, such as a model or a rate. Address and MTU belong to the network."""
    by_mac = {nic["mac"]: nic for nic in now}
    pairs = ((by_mac.get(nic.get("mac"), {}), nic) for nic in wanted)
    return [old | ({} if old.get("bridge") == new["bridge"] else {"ip": "", "mtu": 0}) | new for old, new in pairs]


def patch_of(found, state, plan):
    """Returns the body of the PATCH that gives a domain the planned values; empty if it has them."""
    spec = spec_of(plan | dict.fromkeys(SECRETS))
    cloud_init = changed(found["spec"].get("cloud_init"), spec.pop("cloud_init", {}))
    cloud_init |= {name: plan[name] or None for name in SECRETS if plan[name] != state[name]}
    if "nics" in spec:
        spec["nics"] = merge_nics(found["spec"]["nics"], spec["nics"])
    parts = {
        "spec": changed(found["spec"], spec) | ({"cloud_init": cloud_init} if cloud_init else {}),
        "policy": changed(found["policy"], known(plan["ha_policy"])),
    }
    labels = changed({"labels": sorted(found["labels"])}, {"labels": parse_labels(plan["labels"])})
    ha = changed(found, known({"ha": plan["ha"]}))
    return {name: part for name, part in parts.items() if part} | labels | ha


def plan_nics(state, plan, config):
    """Plans what the cluster chooses for NICs. A NIC keeps its addresses even if those before it are removed."""
    spare = list(state)

    def take(name, value):
        old = next((nic for nic in spare if is_known(value) and nic[name].lower() == value.lower()), None)
        return old and spare.pop(spare.index(old))

    matches = [wanted["mac"] and take("mac", wanted["mac"]) for wanted in config]
    for nic, wanted, old in zip(plan, config, matches):
        old = old or take("network", nic["network"])
        if wanted["mac"] is None:
            nic["mac"] = old["mac"] if old else UNKNOWN
        if wanted["ip"] is None:
            nic["ip"] = old["ip"] if old and old["network"] == nic["network"] else UNKNOWN


def own_volumes(domain, volumes, before):
    """Returns those of its volumes that end with a domain. before: the last result; None for an import."""

    def base(name):
        return name.partition("/")[2]

    def is_named_after(owner, vdev, name):
        """As by a clone, or by a restore from a backup."""
        return re.fullmatch(rf"{re.escape(owner)}(-{re.escape(vdev)}(-\d+)?)?", base(name))

    def is_own(vdev, name):
        if before is None:  # the first volume still has the name that the domain had before a rename
            return any(is_named_after(owner, vdev, name) for owner in (domain, base(next(iter(volumes.values())))))
        succeeds = vdev in before and (base(name) == base(before[vdev]) or is_named_after(domain, vdev, name))
        return succeeds or name in before.values()

    return {vdev: name for vdev, name in volumes.items() if is_own(vdev, name)}


class Domain(Machine):
    """A virtual machine, cloned from a template."""

    NOUN, COLLECTION = "domain", "domains"
    ATTRIBUTES = Machine.ATTRIBUTES | {
        "template": Attribute(TEXT, "Its UUID or name", required=True, replaces=True, write_only=True),
        "template_id": Attribute(TEXT, "The UUID of its template, if that is known", output=True),
        "full_clone": Attribute(FLAG, "At its creation: copy the template's volumes", False),
        "memory": Attribute(TEXT, "Such as 2G. Default: the template's", parse=size_bytes),
        "vcpus": Attribute(NUMBER, "Default: the template's"),
        "disk_size": Attribute(TEXT, "Of its first own volume. It only grows", grows=True, parse=size_bytes),
        "disks": Attribute(TEXT_MAP, "Further volumes as POOL/NAME, by device", {}, parse=parse_disks),
        "nics": Attribute([NIC], "Default: in the template's networks"),
        "cloud_init": Attribute(CLOUD_INIT, "Default: the template's"),
        "user_data": Attribute(TEXT, "For cloud-init: a cloud-config or a script", None, sensitive=True),
        "password_hash": Attribute(TEXT, "For cloud-init: of the default user", None, sensitive=True),
        "labels": Attribute(TEXT_MAP, "For rules and rights", {}, parse=parse_labels),
        "notes": Attribute(TEXT, "For people"),
        "protected": Attribute(FLAG, "Nobody can delete it or detach its disks"),
        "ha": Attribute(FLAG, "It restarts elsewhere when its host fails. Default: the template's"),
        "ha_policy": Attribute(POLICY, "As for 'clusterctl ha set'"),
        "running": Attribute(FLAG, "Whether it is started", True),
        "restart_on_change": Attribute(FLAG, "Restart the guest for changes that need it", False),
        "shutdown_timeout_s": Attribute(NUMBER, "After this time a guest that does not shut down is destroyed", 120),
        "address_timeout_s": Attribute(NUMBER, "The time to wait for an address; 0: do not wait", 300),
        "force_destroy": Attribute(FLAG, "Its deletion may give up snapshots, a TPM and a replica", False),
        "address": Attribute(TEXT, "Its IP address; empty if none is known", output=True),
    }

    def validate(self, config):
        for part in (config["cloud_init"], *known(config).get("nics", [])):
            for name in ("mac", "ip", "hostname"):
                if known(part).get(name) == "":
                    raise gantry.Error(f"{name}: it is empty: use null to let the cluster choose")

    # ---- reading

    def describe(self, state, found):
        spec, volumes = found["spec"], volumes_of(found["spec"])
        own = own_volumes(found["name"], volumes, state["own_volumes"])
        for name in sorted({*(state["own_volumes"] or {}).values()} - {*own.values()}):
            if self.cluster.find(f"volumes/{name}"):
                self.warn(f"volume '{name}' has left {self.title(found)}, and will outlive it: delete it yourself")
        first = own and self.cluster.find(f"volumes/{next(iter(own.values()))}")
        return {
            **{name: spec[name] for name in ("vcpus", "notes", "protected")},
            "memory": size_text(spec["memory_bytes"]),
            "own_volumes": own,
            "disk_size": size_text(first["size_bytes"]) if first else state["disk_size"],
            "disks": {vdev: name for vdev, name in volumes.items() if vdev not in own},
            "labels": dict(label.split("=", 1) for label in found["labels"]),
            "ha": found["ha"],
            "running": found["state"] not in (*WITHOUT_GUEST, "crashed"),
            **self._chosen(state, found),
        }

    def _chosen(self, state, found):
        """Returns the attributes in which the cluster may choose values during an update."""
        spec, address = found["spec"], messages.address_of(found)
        # A guest reports nothing while it boots after a failover, and may report further addresses at any time.
        if state["address"] and (not address or {address, state["address"]} <= set(found["guest_addresses"] or ())):
            address = state["address"]
        return {
            "nics": [{"network": nic["bridge"], "mac": nic["mac"], "ip": nic["ip"]} for nic in spec["nics"]],
            "cloud_init": spec.get("cloud_init") and {name: spec["cloud_init"][name] for name in CLOUD_INIT},
            "ha_policy": found["policy"] and {name: found["policy"][name] for name in POLICY},
            "address": address,
        }

    def import_state(self, name):
        state = super().import_state(name)
        for template in self.cluster.list("templates") if state else ():
            if set(template["used_by"]) & set(state["own_volumes"].values()):
                state["template"] = state["template_id"] = template["uuid"]
        return state

    # ---- planning

    def _template_id(self, name):
        return (self.cluster.find(f"templates/{name}") or {}).get("uuid")

    def _is_same_template(self, state, name):
        uuid = Template.planned_names.get(name) or self._template_id(name)
        if not uuid:
            self.warn(f"there is no template '{name}' yet: check the name, or {self.title(state)} is only deleted")
        return uuid and uuid == state["template_id"]

    def adjust_plan(self, state, plan, config):
        if plan["template"] not in (UNKNOWN, state["template"]) and self._is_same_template(state, plan["template"]):
            if state["template"] == state["template_id"]:  # as after an import
                plan["template"] = state["template"]
            state = state | {"template": plan["template"]}
        if isinstance(config["nics"], list) and UNKNOWN not in config["nics"]:
            plan_nics(state["nics"], plan["nics"], config["nics"])
        if plan["disks"] is UNKNOWN:
            plan["own_volumes"] = UNKNOWN
        else:
            plan["own_volumes"] = {at: name for at, name in state["own_volumes"].items() if at not in plan["disks"]}
        readdressed = known(plan["cloud_init"]).get("address") != known(state["cloud_init"]).get("address")
        readdressed |= not is_known(plan["cloud_init"]) or plan["nics"] != state["nics"]
        if readdressed or plan["running"] != state["running"]:
            plan["address"] = UNKNOWN
        return super().adjust_plan(state, plan, config)

    # ---- changing

    def submit(self, plan, key):
        clone = spec_of(plan | {"protected": None})  # until it is complete, a failed one must be replaceable
        clone |= known({"name": plan["name"], "ha": plan["ha"], "policy": known(plan["ha_policy"]) or None})
        clone["labels"] = parse_labels(plan["labels"])
        if is_known(plan["disk_size"]):
            clone["disk_bytes"] = size_bytes(plan["disk_size"])
        # The guest has to find all of its disks at its first boot.
        request = {"clones": [clone], "full": plan["full_clone"], "start": plan["running"] and not plan["disks"]}
        return self.cluster.post(f"templates/{plan['template']}/clone", request, wait=False, idempotency_key=key)

    def identify(self, plan, reply):
        """The reply has no devices, so the volumes stand for themselves until the domain is read."""
        (created,) = reply["created"]
        volumes = {name: name for name in created.get("volumes", ())}
        return {"id": created["uuid"], "own_volumes": volumes, "template_id": self._template_id(plan["template"])}

    def update(self, state, plan):
        path = self.path(state)
        self.rename(state, plan)
        if not plan["running"]:
            self._stop(path, plan["shutdown_timeout_s"])
        found = self.cluster.get(path)
        if patch := patch_of(found, state, plan):
            self.cluster.patch(path, patch, seen=found)
        own = self._update_disks(state, plan, volumes_of(found["spec"]))
        if patch or found["task"]:
            found = self._idle(path)
        if plan["running"]:
            found = self._run(path, found, plan)
        if plan["address"] is UNKNOWN and plan["running"]:
            found = self._wait_for_address(path, found, plan["address_timeout_s"])
        return state | self._chosen({"address": ""}, found) | {"own_volumes": own}

    def _update_disks(self, state, plan, attached):
        """Returns its own volumes. One that `disks` names is no longer among them."""
        path, own = self.path(state), state["own_volumes"]
        for vdev in own.keys() & plan["disks"].keys():
            if own[vdev] != plan["disks"][vdev]:
                raise gantry.Error(f"{self.title(plan)} has its own volume as {vdev}: take another device in `disks`")
        changes = [{"detach_disk": vdev} for vdev in state["disks"] if vdev in attached and vdev not in plan["disks"]]
        for vdev, name in changed(attached, plan["disks"]).items():
            if vdev in attached:
                raise gantry.Error(
                    f"{self.title(plan)} has {attached[vdev]} as {vdev}, not {name}. If the data were moved or "
                    f"restored, import that volume. To exchange them, first apply without {vdev} in `disks`"
                )
            pool, volume = name.split("/")
            changes.append({"attach_disk": {"vdev": vdev, "pool": pool, "volume": volume, "discard": True}})
        for change in changes:
            self._idle(path)
            self.act(f"{path}/change", change)
        first = next((name for vdev, name in attached.items() if vdev in own), None)
        if first and plan["disk_size"] not in (UNKNOWN, state["disk_size"]):
            self.grow_volume(first, size_bytes(plan["disk_size"]))
        return {vdev: name for vdev, name in own.items() if vdev not in plan["disks"]}

    def _idle(self, path):
        """Returns the domain once no task works on it, such as a migration."""
        while (found := self.cluster.get(path))["task"]:
            with suppress(gantry.TaskFailed):
                self.wait(found)
        return found

    def _run(self, path, found, plan):
        if found["state"] == "saved":  # it continues with its old hardware
            self.act(f"{path}/start")
            found = self.cluster.get(path)
        if found["state"] == "crashed" or (found["pending"] and plan["restart_on_change"]):
            self._stop(path, plan["shutdown_timeout_s"])
        elif found["state"] not in WITHOUT_GUEST:
            if found["pending"]:
                self.warn(
                    f"{self.title(plan)} gets its new {', '.join(found['pending'])} at its next start: "
                    "shut it down and start it, or set restart_on_change"
                )
            return found
        self.act(f"{path}/start")
        return self.cluster.get(path)

    def _stop(self, path, timeout_s):
        found = self.cluster.get(path)
        if found["state"] == "running" and found["task"]:
            found = self._idle(path)
        if found["state"] in WITHOUT_GUEST:
            return
        if timeout_s and found["state"] in ("running", "stopping"):
            with suppress(gantry.TaskFailed):
                stop = found if found["task"] else self.cluster.post(f"{path}/shutdown", wait=False)
                if self.wait(stop, timeout_s):
                    return
            self.warn(f"domain '{found['name']}' has not shut down within {timeout_s} s, and was destroyed")
        self.act(f"{path}/destroy")

    def _wait_for_address(self, path, found, timeout_s):
        deadline = time.monotonic() + timeout_s
        while timeout_s and found["spec"]["nics"] and not found["pending"] and not messages.address_of(found):
            if time.monotonic() >= deadline:
                raise gantry.Error(
                    f"domain '{found['name']}' has reported no address within {timeout_s} s: install qemu-guest-agent "
                    "in the template, use a network with a subnet or cloud_init.address, or set address_timeout_s = 0"
                )
            self.pause()
            found = self.cluster.get(path)
        return found

    def delete(self, state):
        path, title = self.path(state), self.title(state)
        if found := self.cluster.find(path):
            # The cluster would refuse these too, but only after the guest has been stopped.
            if found["spec"]["protected"]:
                raise gantry.Error(f"{title} is protected against deletion: apply protected = false first")
            if (found["snapshots"] or found["replica"] or found["spec"]["tpm"]) and not state["force_destroy"]:
                raise gantry.Error(f"{title} has snapshots, a TPM or a replica: apply force_destroy = true first")
            for name in state["own_volumes"].values():  # an interrupted creation may yet start it
                self.idle_volume(name)
            self._stop(path, state["shutdown_timeout_s"] if state["disks"] else 0)  # only those outlive it
            self._idle(path)
        super().delete(state)
        for image in self.cluster.list("images") if not found or found["state"] == "saved" else ():
            if image["domain_uuid"] == state["id"] and image["pool"]:  # a file of a host is the user's
                with suppress(gantry.NotFound):
                    self.act("images/remove", {"place": image["place"]})
