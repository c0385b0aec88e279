"""Placement rules. They keep naming the same domains, and the cluster does not break the mandatory ones."""

from typing import NamedTuple

from lab.soak import candidates
from lab.soak.expected import Expected
from lab.soak.subject import operation, require
from lab.soak.subjects.labels import ComparedSubject, is_selected, known_domains, selectors
from lab.soak.world import eventually

RULE_NAMES = ("r1", "r2", "r3")
SOFT = (False, False, True)


class Rule(NamedTuple):
    kind: str
    who: frozenset
    soft: bool
    hosts: frozenset = frozenset()
    across: str = ""


def rules(world):
    return world.policies.expected.existing()


def unused_names(world):
    return set(RULE_NAMES) - set(rules(world))


def places_of(rule, view):
    """Returns the hosts of its domains that have a guest, by UUID."""
    return {
        domain["uuid"]: domain["host"]
        for domain in map(view.domains.get, view.domains_in("running", "paused"))
        if any(is_selected(selector, domain["uuid"], domain["labels"]) for selector in rule.who)
    }


def is_obeyed(rule, view):
    hosts = list(places_of(rule, view).values())
    zones = {str(view.hosts[host]["labels"]) if rule.across else host for host in hosts}
    return {
        "apart": len(zones) == len(hosts),
        "together": len(zones) <= 1,
        "hosts": rule.hosts.issuperset(hosts),
        "not-hosts": rule.hosts.isdisjoint(hosts),
    }[rule.kind]


class Policies(ComparedSubject):
    """expected: the rules by name. obeyed: (name, rule) of those that held after the last round, with no domain on its
    way to a host. compared: an index of the journal."""

    check = "placement-rule-changed"

    def begin_episode(self):
        self.expected, self.obeyed, self.compared = Expected(), [], len(self.world.journal)
        self._create(self.world.admin, "r1", "apart", ["d1", "d2"], soft=True)

    def _create(self, api, name, kind, who, soft, hosts=(), across=""):
        rule = Rule(kind, frozenset(map(self.world.labels.resolve, who)), soft, frozenset(hosts), across)
        with self.expected.setting(name, rule):
            api.post("rules", {"rule": rule._asdict() | {"name": name, "who": who, "hosts": hosts}})

    @operation(
        "POST rules",
        name=unused_names,
        kind=("apart", "apart/rack", "together"),
        domain=known_domains,
        other=lambda world, domain: set(selectors(world)) - {domain},
        soft=SOFT,
    )
    def relate_domains(self, api, name, kind, domain, other, soft):
        kind, _, across = kind.partition("/")
        self._create(api, name, kind, [domain, other], soft, across=across)

    @operation(
        "POST rules", name=unused_names, kind=("hosts", "not-hosts"), who=selectors, host=candidates.hosts, soft=SOFT
    )
    def keep_off_host(self, api, name, kind, who, host, soft):
        hosts = [other for other in self.world.lab.hosts if (other == host) == (kind == "not-hosts")]
        self._create(api, name, kind, [who], soft, hosts)

    @operation("PATCH rules/{}", weight=0.5, name=rules, soft=candidates.BOOLEANS)
    def change_rule(self, api, name, soft):
        with self.expected.changing(name, lambda rule: rule and rule._replace(soft=soft)):
            api.patch(f"rules/{name}", {"soft": soft})

    @operation("DELETE rules/{}", name=rules)
    def delete_rule(self, api, name):
        with self.expected.setting(name, None):
            api.delete(f"rules/{name}")

    def delete_mandatory_rules(self):
        for name in (name for name, rule in self.read().items() if not rule.soft):
            self.delete_rule.function(self, self.world.admin, name)

    # ---- checks

    def read(self):
        resolve = self.world.labels.resolve
        return {
            r["name"]: Rule(r["kind"], frozenset(map(resolve, r["who"])), r["soft"], frozenset(r["hosts"]), r["across"])
            for r in self.world.admin.list("rules")
        }

    def relevant(self, rule):
        """The cluster deletes a rule that has no effect any more."""
        if not rule or not (who := rule.who - self.world.labels.forgotten):
            return None
        has_effect = rule.hosts if "hosts" in rule.kind else len(who) > 1 or min(who).startswith("@")
        return rule._replace(who=who) if has_effect else None

    def _follow_deleted_hosts(self, requests):
        for request in requests:
            host = request.route.removeprefix("DELETE hosts/")
            for name in rules(self.world) if host in self.world.lab.hosts and request.outcome != "refused" else ():
                before = self.expected.possible(name)
                after = {rule and rule._replace(hosts=rule.hosts - {host}) for rule in before}
                self.expected.assume(name, after if request.outcome == "done" else after | before)

    def _mandatory(self):
        """Yields (name, rule) of those that have not changed recently."""
        for name in rules(self.world):
            first, *others = map(self.relevant, self.expected.recent(name))
            if first and not first.soft and not others:
                yield name, first

    def check_always(self):
        requests, self.compared = self.world.journal[self.compared :], len(self.world.journal)
        self._follow_deleted_hosts(requests)
        self.compare()
        view, labels = self.world.view, self.world.labels.expected
        if all(len(labels.recent(key)) == 1 for key in self.world.labels.read()):
            for name, rule in set(self.obeyed) & set(self._mandatory()):
                require(is_obeyed(rule, view), "placement-rule-broken", f"{name}: {rule}, {places_of(rule, view)}")
        self.expected.forget_recent()
        is_quiet = not any(d["task"] or d["state"] in ("starting", "waiting") for d in view.domains.values())
        self.obeyed = [  # a group is apart while it moves
            (name, rule)
            for name, rule in self._mandatory()
            if is_quiet and rule.kind != "together" and is_obeyed(rule, view)
        ]

    def deserves(self, finding):
        if finding["kind"] in ("no-capacity", "no-other-host"):
            return any(f"rule '{name}'" in finding["text"] for name in rules(self.world))
        return finding["kind"] == "rule-broken"  # see _wrong_findings()

    def _wrong_findings(self):
        view = self.world.refresh()
        broken = {f"rule {name}" for name, rule in self.read().items() if not rule.soft and not is_obeyed(rule, view)}
        shown = {finding["subject"] for finding in self.world.findings() if finding["kind"] == "rule-broken"}
        return broken != shown and f"broken: {broken}, shown: {shown}, of {self.read()}"

    def check_settled(self):
        self.compare(is_settled=True)
        eventually("broken-rule-not-shown", self._wrong_findings, 20)

    def clean_up(self):
        for name in self.read():
            self.world.admin.delete(f"rules/{name}")
