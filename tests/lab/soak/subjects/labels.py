"""Labels, the cluster's file, and whom the selectors of rules and grants mean.

In the model a selector is "@all", "@KEY", "@KEY=VALUE", or the UUID of a domain.
"""

import json
import time
from collections import defaultdict

from lab.soak import candidates
from lab.soak.expected import Expected
from lab.soak.subject import Subject, operation, require
from lab.soak.world import eventually, gantry

TIERS = ("web", "db", "")
RACKS = ("r1", "r2", "")
FIRST_TIERS = {"d1": "web", "d2": "db", "d3": "web"}
BY_LABEL = ("@tier=web", "@tier=db", "@tier")
COMPARE_S = 10  # a host may not have applied the last change yet


def known_domains(world):
    return [name for name in world.labels.uuids if name in world.view.domains]


def selectors(world):
    return [*known_domains(world), *BY_LABEL]


def is_selected(selector, uuid, labels):
    return selector in (uuid, "@all") or any(selector[1:] in (label, label.partition("=")[0]) for label in labels)


def labels_with(key, value):
    return (f"{key}={value}",) if value else ()


class ComparedSubject(Subject):
    """One whose `expected` is compared with the cluster after each round without a fault."""

    check = ""  # the name of the Violation

    def read(self):
        """Returns what the cluster has, by key."""
        raise NotImplementedError

    def relevant(self, value):
        return value

    def compared_keys(self, actual):
        return {*actual, *self.expected.keys()}

    def compare(self, is_settled=False):
        def differences():
            actual = self.read()
            keys = self.compared_keys(actual)
            if found := self.expected.differences(actual, self.relevant, keys):
                self.world.refresh()
                self.world.labels.follow_domains()
                return f"{'; '.join(found)}; the domains are {self.world.labels.uuids}"
            if is_settled:
                self.expected.settle(actual, keys)
            return None

        if not self.world.faults:
            eventually(self.check, differences, COMPARE_S)


class Labels(ComparedSubject):
    """expected: by a domain's UUID or a host's name. uuids: of the domains and templates by name, as of the last round.
    forgotten: the deleted domains that had no backup, which rules need not remember."""

    check = "labels-changed"

    def begin_episode(self):
        self.expected, self.uuids, self.forgotten = Expected(()), {}, set()
        self._backed_up, self._former = set(), defaultdict(set)
        self.follow_domains()
        for name, tier in FIRST_TIERS.items():
            self.label_domain.function(self, self.world.admin, name, tier)
        for host in self.world.lab.hosts[:2]:
            self.label_host.function(self, self.world.admin, host, RACKS[0])

    def follow_domains(self):
        view = self.world.view
        uuids = {name: item["uuid"] for name, item in (view.domains | view.templates).items()}
        for uuid in self.uuids.values():
            self._former[uuid] |= self.expected.recent(uuid)
            if uuid not in uuids.values():  # a restore brings the labels of its backup
                self.expected.assume(uuid, self._former[uuid])
                self.forgotten |= {uuid} - self._backed_up
        self._backed_up |= {domain["uuid"] for domain in view.domains.values() if domain["last_backup_ms"]}
        self.uuids = uuids

    def resolve(self, selector):
        """Returns a selector of the API as one of the model."""
        return self.uuids.get(selector, selector)

    def spell(self, selector):
        """The reverse of resolve()."""
        return next((name for name, uuid in self.uuids.items() if uuid == selector), selector)

    # ---- operations

    def _labelling(self, domain, tier):
        return self.expected.setting(self.uuids[domain], labels_with("tier", tier))

    @operation("POST domains/{}/labels", weight=2, domain=known_domains, tier=TIERS)
    def label_domain(self, api, domain, tier):
        with self._labelling(domain, tier):
            api.post(f"domains/{domain}/labels", {"labels": [f"tier={tier}"]})

    @operation("POST hosts/{}/labels", weight=0.5, host=candidates.hosts, rack=RACKS)
    def label_host(self, api, host, rack):
        with self.expected.setting(host, labels_with("rack", rack)):
            api.post(f"hosts/{host}/labels", {"labels": [f"rack={rack}"]})

    @operation("POST cluster/apply", weight=0.3, domain=known_domains, tier=TIERS, is_valid=(True, True, False))
    def label_in_transaction(self, api, domain, tier, is_valid):
        changes = [{"label_set": {"domain": domain, "labels": [f"tier={tier}"]}}]
        changes += [{"rule_delete": {"name": "missing"}}] * (not is_valid)
        revision = self.world.admin.get("cluster/file")["revision"]
        with self._labelling(domain, tier):
            api.post("cluster/apply", {"revision": revision, "changes": changes})

    @operation("PUT cluster/file", weight=0.5, domain=known_domains, tier=TIERS)
    def label_by_file(self, api, domain, tier):
        text = json.dumps({"domains": {domain: {"labels": {"tier": tier} if tier else {}}}})
        with self._labelling(domain, tier):
            api.put("cluster/file", {"text": text, "allow_removal": True})

    def _check_export(self, api, export):
        """An export describes the cluster exactly, for as long as its revision is the current one."""
        text = export["text"]
        try:
            diff = api.post("cluster/file/diff", {"text": text})
        except (gantry.BadRequest, gantry.NotFound, gantry.Conflict) as error:
            require(self.world.admin.get("cluster/file")["text"] != text or self.world.faults, "export-differs", error)
        else:
            require(not diff["changes"] or diff["revision"] != export["revision"], "export-differs", diff["changes"])

    @operation("POST cluster/file/diff", "PUT cluster/file", edit_s=(0, 1))
    def apply_export(self, api, edit_s):
        """That must not revert what others have changed meanwhile."""
        export = api.get("cluster/file")
        time.sleep(edit_s)
        self._check_export(api, export)
        changes = api.put("cluster/file", {"text": export["text"], "allow_removal": True})["changes"]
        require(not changes, "export-differs", changes)

    # ---- checks

    def read(self):
        view = self.world.view
        return {item.get("uuid", name): tuple(item["labels"]) for name, item in (view.domains | view.hosts).items()}

    def compared_keys(self, actual):
        return actual

    def check_always(self):
        self.follow_domains()
        self.compare()

    def check_settled(self):
        self.follow_domains()
        self.compare(is_settled=True)
        self._check_export(self.world.admin, self.world.admin.get("cluster/file"))

    def clean_up(self):
        for name in (name for name, host in self.world.view.hosts.items() if host["labels"]):
            self.label_host.function(self, self.world.admin, name, "")
