"""Projects. A domain stays in its project, has only that project's volumes, and nothing grows beyond a quota."""

from lab.soak.expected import Expected
from lab.soak.subject import operation, require
from lab.soak.subjects.labels import ComparedSubject, known_domains
from lab.soak.subjects.networks import OFFICE
from lab.soak.world import MIB, eventually

SHOP, MAIL = "shop", "mail"  # the second one comes and goes
TENANT = "tina"  # of SHOP
POOLS = ("vms", "local", "mirror")
UNLIMITED = 2**63
# What one more object needs.
STEPS = {"domains": 1, "vcpus": 2, "memory": 32 * MIB, "volumes": 1, "storage": 8 * MIB, "snapshots": 1, "backups": 1}
STRICT = ("domains", "vcpus", "memory")  # the cluster's own work may exceed the other quotas


def projects(world):
    return world.projects.quotas.existing()


def owners(world):
    return ["", *projects(world)]


def shared_templates(view):
    owned = {name for name, volume in view.volumes.items() if volume["project"]}
    return [name for name, template in view.templates.items() if owned.isdisjoint(template["volumes"])]


def least_usage(view, project):
    """Work in progress and changes for the next start count, too."""
    domains = [domain for domain in view.domains.values() if domain["project"] == project]
    sizes = [volume["size_bytes"] for volume in view.volumes.values() if volume["project"] == project]
    return {
        "domains": len(domains),
        "vcpus": sum(domain["max_vcpus"] for domain in domains),
        "memory": sum(domain["max_memory_bytes"] for domain in domains),
        "volumes": len(sizes),
        "storage": sum(sizes),
    }


def usage_of(project):
    return {usage["resource"]: usage["used"] for usage in project["usage"]}


class Projects(ComparedSubject):
    """expected: the project of each domain, by UUID. quotas: of each project, as pairs of resource and limit.
    usage: of each project after the last round without a fault."""

    check = "project-changed"

    def begin_episode(self):
        self.expected, self.quotas, self.usage = Expected(), Expected(), {}
        self._put(self.world.admin, SHOP, change=False)
        self.assign_domain.function(self, self.world.admin, "d4", SHOP)
        self.check_always()

    def _put(self, api, name, quotas=(), change=True):
        project = {
            "name": name,
            "pools": POOLS,
            "networks": [OFFICE],
            "repositories": [repository["name"] for repository in self.world.admin.list("repositories", ["name"])],
            "templates": shared_templates(self.world.view),
            "quotas": [{"resource": resource, "limit": limit} for resource, limit in quotas],
        }
        with self.quotas.setting(name, quotas):
            api.post("projects", {"project": project, "change": change})

    @operation("POST projects", weight=0.5, name=lambda world: {MAIL} - set(projects(world)))
    def create_project(self, api, name):
        self._put(api, name, change=False)

    @operation("DELETE projects/{}", weight=0.3, name=lambda world: {MAIL} & set(projects(world)))
    def delete_project(self, api, name):
        with self.quotas.setting(name, None):
            api.delete(f"projects/{name}", force=True)

    @operation("POST projects", weight=1.5, name=projects, resource=STEPS, margin=(-1, 0, 1))
    def set_quota(self, api, name, resource, margin):
        limit = usage_of(api.get(f"projects/{name}"))[resource] + margin * STEPS[resource]
        self._put(api, name, ((resource, max(limit, 0)),))

    @operation("POST project-assignments", weight=1.5, domain=known_domains, project=owners)
    def assign_domain(self, api, domain, project):
        with self.expected.setting(self.world.labels.uuids[domain], project):
            api.post("project-assignments", {"project": project, "domain": domain})

    @operation(
        "POST project-assignments",
        weight=0.3,
        volume=lambda world: [name for name, volume in world.view.volumes.items() if not volume["used_by"]],
        project=owners,
    )
    def assign_volume(self, api, volume, project):
        api.post("project-assignments", {"project": project, "volume": volume})

    @operation("POST volumes", weight=0.5, alone=True, user=[TENANT], pool=POOLS)
    def create_volume_as_tenant(self, api, pool):
        before = least_usage(self.world.refresh(), SHOP)
        api.post("volumes", {"volume": {"pool": pool, "name": TENANT, "size_bytes": STEPS["storage"], "format": "raw"}})
        if api.get(f"volumes/{pool}/{TENANT}")["project"] == SHOP:
            after = least_usage(self.world.refresh(), SHOP)
            for resource in ("volumes", "storage"):
                used = min(before[resource] + STEPS[resource], after[resource])
                require(used <= self._limit(SHOP, resource), "quota-exceeded", f"{SHOP} has {used} {resource}")
        api.delete(f"volumes/{pool}/{TENANT}")

    # ---- checks

    def _limit(self, project, resource):
        return max(dict(quotas or ()).get(resource, UNLIMITED) for quotas in self.quotas.recent(project))

    def read(self):
        """The request that creates or restores a domain chooses its project."""
        actual = {domain["uuid"]: domain["project"] for domain in self.world.view.domains.values()}
        for uuid in {*actual, *self.expected.keys()}:
            if uuid not in actual or None in self.expected.possible(uuid):
                self.expected.assume(uuid, [actual.get(uuid)])
        return actual

    def _exceeded_quotas(self):
        for name, before in self.usage.items():
            for resource in STRICT:
                used, limit = least_usage(self.world.view, name)[resource], self._limit(name, resource)
                if used > max(before[resource], limit):
                    yield f"{resource} of {name} grew from {before[resource]} to {used}, beyond {limit}"

    def check_always(self):
        self.read()
        self.compare()
        require(not (exceeded := list(self._exceeded_quotas())), "quota-exceeded", exceeded)
        if not self.world.faults:
            self.usage = {project["name"]: usage_of(project) for project in self.world.admin.list("projects")}
            self.quotas.forget_recent()

    def recover(self):
        """Lifts the quotas, because the checks of other subjects create objects."""
        found = self.world.admin.list("projects")
        actual = {one["name"]: tuple((quota["resource"], quota["limit"]) for quota in one["quotas"]) for one in found}
        require(not (differences := self.quotas.differences(actual)), "quota-changed", differences)
        self.quotas.settle(actual)
        for name in filter(actual.get, actual):
            self._put(self.world.admin, name)

    def _wrong_accounts(self):
        view = self.world.refresh()
        for project in self.world.admin.list("projects"):
            for resource, least in least_usage(view, project["name"]).items():
                if usage_of(project)[resource] < least:
                    yield f"{project['name']} has {least} {resource}, but {usage_of(project)[resource]} count"
        for name, domain in view.domains.items():
            for disk in self.world.admin.get(f"domains/{name}")["spec"]["disks"]:
                volume = view.volumes.get(f"{disk['pool']}/{disk['volume']}")
                if volume and volume["project"] != domain["project"] and (volume["project"] or not disk["readonly"]):
                    yield f"{name} of '{domain['project']}' has {volume['name']} of '{volume['project']}'"

    def check_settled(self):
        self.compare(is_settled=True)
        eventually("project-usage-wrong", lambda: list(self._wrong_accounts()), 10)

    def check_empty(self):
        """Only now can they be deleted."""
        for project in list(self.world.admin.list("projects")):
            require(not any(usage_of(project).values()), "project-usage-wrong", project)
            self.world.admin.delete(f"projects/{project['name']}")
