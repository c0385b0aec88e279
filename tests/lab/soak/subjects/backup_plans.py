"""Backup plans and recovery objectives."""

import contextlib
import time

from lab.soak import candidates
from lab.soak.expected import Expected
from lab.soak.subject import Subject, operation, require
from lab.soak.subjects import repositories
from lab.soak.world import eventually, gantry

KEEP_LAST = {"frequent": 1, "longer": 2}  # by the names of the plans
SELECTORS = ("", "@tier=web", "@all")
DAY_MINUTES = 24 * 60
RUN_MINUTES = range(1, 60, 3)  # after a plan was set
FIXED_MINUTES = range(0, DAY_MINUTES, 6 * 60)  # so that a run is due after each jump of a clock
SKEW_MS = 600_000  # a time is not "in the future" up to this
SETTINGS = {  # the default comes first
    "backup-bandwidth": ("0", "4M"),
    "backup-per-host": (2, 1),
    "backup-per-repository": (2, 1),
    "backup-verify-every": ("30d", "1h", "never"),
}


def is_future(time_ms):
    return time_ms > time.time() * 1000 + SKEW_MS


def minute_of_day(seconds):
    local = time.localtime(seconds)
    return local.tm_hour * 60 + local.tm_min


def minutes_from_now(offsets):
    return {minute_of_day(time.time() + 60 * offset) for offset in offsets}


def last_due_ms(plan):
    return next(s * 1000 for s in range(int(time.time()) // 60 * 60, 0, -60) if minute_of_day(s) in plan["at_minutes"])


def plans(world):
    return world.backup_plans.plans.existing()


def with_objective(world):
    return [name for name, d in world.view.domains.items() if d["uuid"] in world.backup_plans.objectives.existing()]


class BackupPlans(Subject):
    """plans: name -> (repository, UUIDs and selectors). objectives: UUID -> RPO."""

    def begin_episode(self):
        self.plans, self.objectives, self._wrong_clock_ms = Expected(), Expected(), 0
        self._set_plan(self.world.admin, "frequent", repositories.NAS, list(self.world.view.domains)[:2])

    def _resolve(self, who):
        view = self.world.view
        return (view.domains | view.templates).get(who, {"uuid": who})["uuid"]

    def _set_plan(self, api, name, repository, who):
        times = sorted(minutes_from_now(RUN_MINUTES).union(FIXED_MINUTES))
        plan = {"name": name, "who": who, "at_minutes": times, "repository": repository}
        with self.plans.setting(name, (repository, frozenset(map(self._resolve, who)))):
            api.post("backup-plans", {"plan": plan | {"keep": {"last": KEEP_LAST[name]}}})

    @operation(
        "POST backup-plans",
        weight=0.6,
        exclusive=True,
        name=list(KEEP_LAST),
        repository=repositories.added,
        domain=candidates.domains,
        selector=SELECTORS,
    )
    def set_backup_plan(self, api, name, repository, domain, selector):
        self._set_plan(api, name, repository, [domain, selector] if selector else [domain])

    @operation("DELETE backup-plans/{}", weight=0.2, exclusive=True, name=plans)
    def delete_backup_plan(self, api, name):
        with self.plans.setting(name, None):
            api.delete(f"backup-plans/{name}")

    @operation("POST objectives", weight=0.4, exclusive=True, domain=candidates.domains, rpo_s=(86400, 60))
    def set_objective(self, api, domain, rpo_s):
        """Its restore test begins within a minute."""
        objective = {"who": domain, "rpo_s": rpo_s, "rto_s": 900, "at_minutes": list(minutes_from_now([1]))}
        with self.objectives.setting(self._resolve(domain), rpo_s):
            api.post("objectives", {"objective": objective})

    @operation("DELETE objectives/{}", weight=0.3, exclusive=True, domain=with_objective)
    def delete_objective(self, api, domain):
        with self.objectives.setting(self._resolve(domain), None):
            api.delete(f"objectives/{domain}")

    @operation("PATCH cluster", weight=0.4, key=list(SETTINGS), value=lambda world, key: SETTINGS[key])
    def set_backup_setting(self, api, key, value):
        api.patch("cluster", {key: value})

    # ---- hooks

    def note_wrong_clock(self):
        self._wrong_clock_ms = float("inf")  # until the repair

    def check_always(self):
        if any(self.world.outages.clock_shift_s(host) for host in self.world.lab.hosts):
            self.note_wrong_clock()

    def recover(self):
        self._wrong_clock_ms = min(self._wrong_clock_ms, time.time() * 1000)

    def deserves(self, finding):
        if finding["kind"] == "backup-old":  # until the plan's next run
            return self._wrong_clock_ms and "future" in finding["text"]
        return finding["kind"].startswith("objective-") and self.objectives.existing()

    def _compare(self, kind, model, found):
        differences = model.differences(found)
        require(not differences, "plan-coverage", f"{kind} {differences}")
        model.settle(found)

    def _missed_runs(self, plan, due_ms):
        """Returns a complaint if the plan has not tried to back up one of its running domains since then."""
        for domain in self.world.admin.list("domains", ("state", "created_ms", "backups")):
            name = domain["name"]
            is_covered = name in self.world.view.domains and {name, "@all"} & set(plan["who"])
            if not is_covered or domain["state"] != "running" or domain["created_ms"] >= due_ms:
                continue
            tried = [record["tried_ms"] for record in domain["backups"] if record["plan"] == plan["name"]]
            if not any(due_ms <= tried_ms and not is_future(tried_ms) for tried_ms in tried):
                return f"plan {plan['name']} was due at {due_ms}, but {name} has {domain['backups']}"

    def check_settled(self):
        listed = list(self.world.admin.list("backup-plans"))
        found = {plan["name"]: (plan["repository"], frozenset(map(self._resolve, plan["who"]))) for plan in listed}
        self._compare("plan", self.plans, found)
        found = {self._resolve(item["who"]): item["rpo_s"] for item in self.world.admin.list("objectives")}
        self._compare("objective", self.objectives, found)
        for plan in listed:
            if (due_ms := last_due_ms(plan)) > max(plan["created_ms"], self._wrong_clock_ms):
                eventually("plan-does-not-run", lambda: self._missed_runs(plan, due_ms), 90)

    def _end_restore_tests(self):
        for uuid in self.world.refresh().restore_tests:
            with contextlib.suppress(gantry.Error):
                self.world.admin.post(f"domains/{uuid}/destroy")
        return self.world.view.restore_tests

    def clean_up(self):
        admin = self.world.admin
        for kind, key in (("backup-plans", "name"), ("objectives", "who")):
            for item in admin.list(kind):
                admin.delete(f"{kind}/{item[key]}")
        admin.patch("cluster", {key: values[0] for key, values in SETTINGS.items()})
        eventually("task-never-ends", self._end_restore_tests)
