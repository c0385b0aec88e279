"""Creates, clones, renames and deletes domains and templates. None appears or vanishes by itself."""

import contextlib
import itertools
import re
import time

from lab.soak import candidates
from lab.soak.candidates import BOOLEANS
from lab.soak.journal import possible_values
from lab.soak.subject import Subject, Violation, operation
from lab.soak.world import MIB, eventually, gantry

DISK_MIB = 8
MEMORY_MIB = 32
UEFI_MEMORY_MIB = 96
POPULATION_MIN = 3
TEMPLATE_NAMES = ("t1", "t2")
FIRST_DOMAINS = {"d1": ("vms", "qcow2"), "d2": ("local", "qcow2"), "d3": ("mirror", "raw"), "d4": ("vms", "raw")}
BASE = {"pool": "vms", "name": "base", "format": "raw", "size_bytes": DISK_MIB * MIB}  # the read-only disk of d1
GUEST_OPTIONS = "gw.mb=1 gw.rate=0 gw.touch=1 gw.tick_ms=50 gw.uuid=1 gw.unplug=1 gw.nmi=0"
CREATING = re.compile(r"POST (domains|imports|.*/clone|.*/restore)$")


def command_line(name):
    return f"gw.ip=10.80.0.{51 + candidates.DOMAIN_NAMES.index(name)} {GUEST_OPTIONS}"


def is_populous(world):
    return len(world.view.domains) > POPULATION_MIN


def templates(world):
    return list(world.view.templates)


def unused_template_names(world):
    return [name for name in TEMPLATE_NAMES if name not in world.view.templates]


def names_for_clones(world):
    """A clone's volume gets its name."""
    return set(candidates.unused_names(world)) - {volume["name"] for volume in world.view.volumes.values()}


def error_of(function, *arguments, **options):
    """Returns the text of the gantry.Error that the call raises, or None."""
    try:
        function(*arguments, **options)
    except gantry.Error as error:
        return str(error)
    return None


class Domains(Subject):
    """names: of the domains and templates by UUID, as of `compared`, an index of the journal."""

    def begin_episode(self):
        self.names, self.compared = {}, len(self.world.journal)
        self.world.admin.post("volumes", {"volume": BASE})
        for name, (pool, format) in FIRST_DOMAINS.items():
            self.define(self.world.admin, name, pool, format, ["vms/base,raw,xvdb,ro"] * (name == "d1"))
        self._compare_names()

    # ---- creating

    def _new_volume(self, name, pool, format):
        """A renamed or deleted domain may have left a volume with this name."""
        taken = {volume["name"] for volume in self.world.view.volumes.values()}
        names = itertools.chain([name], (f"{name}-{number}" for number in itertools.count(2)))
        free = next(name for name in names if name not in taken)
        return {"pool": pool, "name": free, "format": format, "size_bytes": DISK_MIB * MIB}

    def define(self, api, name, pool, format="qcow2", more_disks=()):
        """Creates a volume, and starts a new domain with it."""
        volume = self._new_volume(name, pool, format)
        api.post("volumes", {"volume": volume})
        config = {
            "name": name,
            "type": "pv",
            "memory": MEMORY_MIB,
            "vcpus": 1,
            "maxvcpus": 2,
            "kernel": str(self.world.lab.guest_files(bare=True)[0]),
            "extra": command_line(name),
            "vif": [self.world.networks.nic(name)],
            "disk": [f"{pool}/{volume['name']},{format},xvda,rw", *more_disks],
            "gantry_live_update": int(name != "d4"),
        }
        api.post("domains", {"config": "".join(f"{key} = {value!r}\n" for key, value in config.items()), "start": True})

    def _define_with_volume(self, api, spec, pool, format, **request):
        volume = self._new_volume(spec["name"], pool, format)
        spec = spec | {"disks": [{"vdev": "xvda", "pool": pool, "volume": volume["name"], "format": format}]}
        return api.post("domains", {"spec": spec, "new_volumes": [volume], **request})["created"][0]["uuid"]

    @operation(
        "POST domains",
        weight=1.5,
        exclusive=True,
        name=candidates.unused_names,
        pool=candidates.pools,
        format=lambda world, pool: ("raw",) if world.view.pools[pool]["replicas"] else ("raw", "qcow2"),
    )
    def create_from_config(self, api, name, pool, format):
        self.define(api, name, pool, format)

    @operation(
        "POST domains",
        weight=2,
        alone=True,  # so that a dry run precedes it
        name=candidates.unused_names,
        pool=candidates.pools,
        start=(True, True, False),
        ha=(True, True, False),
    )
    def create_from_spec(self, api, name, pool, start, ha):
        kernel = str(self.world.lab.guest_files(bare=True)[0])
        spec = {"name": name, "memory_bytes": MEMORY_MIB * MIB, "kernel": kernel, "cmdline": command_line(name)}
        self._define_with_volume(api, spec | {"type": "pv", "nics": [{}]}, pool, "raw", start=start, no_ha=not ha)

    def _define_with_tpm(self, api, name, pool):
        """Starts it paused, because an emulated UEFI firmware needs seconds of CPU time."""
        spec = {"name": name, "type": "hvm", "memory_bytes": UEFI_MEMORY_MIB * MIB, "firmware": "uefi", "tpm": True}
        return self._define_with_volume(api, spec, pool, "raw", start=True, paused=True)

    @operation("POST domains", weight=0.4, exclusive=True, name=candidates.unused_names, pool=candidates.pools)
    def create_with_tpm(self, api, name, pool):
        self._define_with_tpm(api, name, pool)

    @operation("POST domains/{}/reset-nvram", weight=2, exclusive=True, name=candidates.unused_names)
    def lose_nvram(self, api, name):
        """The file with a domain's TPM disappears from the pool."""
        uuid = self._define_with_tpm(api, name, "local")  # the NFS server would still have it in its cache
        api.post(f"domains/{uuid}/destroy")
        disk = self.world.storage.disks[self.world.admin.get(f"domains/{uuid}")["last_host"]]
        with contextlib.suppress(OSError):  # the pool is read-only
            (disk.local / f"local/{uuid}.uefi").unlink()
            if not error_of(api.post, f"domains/{uuid}/start", {"paused": True}):
                raise Violation("tpm-replaced", f"{name} has started without its TPM and UEFI variables")
        self.stop(api, uuid)
        api.post(f"domains/{uuid}/reset-nvram", {"force": True})
        api.post(f"domains/{uuid}/start", {"paused": True})
        self.delete_domain(api, uuid)

    def _clone(self, api, kind, source, name, **request):
        began, uuid = time.monotonic(), getattr(self.world.view, kind)[source]["uuid"]
        clone = {"name": name} | ({"cmdline": command_line(name)} if self.is_bare(uuid, kind) else {})
        (created,) = api.post(f"{kind}/{source}/clone", {"clones": [clone], **request})["created"]
        self.world.disks.assign(created["uuid"], self.world.disks.content(uuid, began))

    @operation(
        "POST domains/{}/clone", exclusive=True, domain=candidates.stopped, name=names_for_clones, start=BOOLEANS
    )
    def clone_domain(self, api, domain, name, start):
        self._clone(api, "domains", domain, name, start=start)

    @operation(
        "POST templates/{}/clone", weight=3, exclusive=True, template=templates, name=names_for_clones, full=BOOLEANS
    )
    def clone_template(self, api, template, name, full):
        self._clone(api, "templates", template, name, full=full, start=True)

    # ---- renaming and deleting

    @operation(
        "POST domains/{}/template",
        when=is_populous,
        exclusive=True,
        domain=candidates.stopped,
        name=unused_template_names,
    )
    def create_template(self, api, domain, name):
        api.post(f"domains/{domain}/template", {"name": name})

    @operation("DELETE templates/{}", weight=0.5, exclusive=True, name=templates, volumes=BOOLEANS)
    def delete_template(self, api, name, volumes):
        api.delete(f"templates/{name}", force=True, volumes=volumes)

    @operation(
        "POST domains/{}/rename", weight=3, exclusive=True, domain=candidates.domains, name=candidates.unused_names
    )
    def rename(self, api, domain, name):
        api.post(f"domains/{domain}/rename", {"name": name})

    @operation(
        "DELETE domains/{}",
        weight=3,
        when=is_populous,
        exclusive=True,
        domain=candidates.domains,
        volumes=(True, True, True, False),
    )
    def delete(self, api, domain, volumes):
        self.stop(api, domain)
        api.delete(f"domains/{domain}", force=True, volumes=volumes)

    def is_bare(self, name, kind="domains"):
        """Whether it runs the bare guest, which sends ticks and obeys the power button."""
        return GUEST_OPTIONS in self.world.admin.get(f"{kind}/{name}")["spec"].get("cmdline", "")

    def stop(self, api, name):
        if self.world.admin.get(f"domains/{name}")["state"] not in ("stopped", "saved"):
            api.post(f"domains/{name}/destroy")

    def delete_domain(self, api, name, kind="domains"):
        """Deletes it with its volumes, in any state."""
        if not (domain := self.world.admin.find(f"{kind}/{name}")):
            return
        if domain["spec"].get("protected"):
            api.patch(f"domains/{domain['uuid']}", {"spec": {"protected": False}})
        if kind == "domains":
            self.stop(api, domain["uuid"])
        api.delete(f"{kind}/{domain['uuid']}", force=True, volumes=True)

    # ---- checks

    def _unexplained_name(self, names, requests):
        """None stands for the name of a domain that does not exist."""
        creations = [request for request in requests if CREATING.match(request.route) and request.outcome != "refused"]
        if len(new := [name for uuid, name in names.items() if uuid not in self.names]) > len(creations):
            return f"{new} are new after {len(creations)} requests that create one"
        for uuid, name in self.names.items():
            writes = [
                (request, [request.body.get("name")])
                for request in requests
                if request.uuid == uuid and re.match(r"DELETE \w+/{}$|POST .*/(rename|template)$", request.route)
            ]
            possible = possible_values([name], writes)
            is_restored = None in possible and any(request.route.endswith("/restore") for request in creations)
            if names.get(uuid) not in possible and not is_restored:
                return f"{name} ({uuid}) is {names.get(uuid) or 'gone'}, and not one of {possible}"
        return None

    def _compare_names(self):
        def names():
            return {item["uuid"]: name for name, item in (self.world.view.domains | self.world.view.templates).items()}

        requests = self.world.journal[self.compared :]
        eventually(
            "domain-appears-or-vanishes", lambda: self.world.refresh() and self._unexplained_name(names(), requests), 5
        )
        self.names, self.compared = names(), len(self.world.journal)

    def recover(self):
        """Domains with other guests are too expensive to keep."""
        for name in self.world.view.domains:
            with contextlib.suppress(gantry.NotFound):  # its creation has failed meanwhile
                if self.world.admin.get(f"domains/{name}")["spec"]["tpm"]:
                    eventually("cannot-delete", lambda: error_of(self.delete_domain, self.world.admin, name))

    def check_settled(self):
        self._compare_names()

    def clean_up(self):
        admin = self.world.admin

        def delete_all():
            """Tries all of them, because a template can be the linked clone of another one."""
            view = self.world.refresh()
            errors = [error_of(self.delete_domain, admin, name) for name in view.domains]
            errors += [error_of(self.delete_domain, admin, name, "templates") for name in view.templates]
            for image in admin.list("images"):
                if image["state"] != "removing":
                    errors.append(error_of(admin.post, "images/remove", {"place": image["place"]}))
                errors.append(f"image {image['place']} remains")
            for name in self.world.refresh().volumes:  # read-only disks, and those that were detached or kept
                errors.append(error_of(admin.delete, f"volumes/{name}", force=True))
            return list(filter(None, errors))

        eventually("cannot-delete", delete_all, 30)
