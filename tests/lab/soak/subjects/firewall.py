"""Rule sets. They keep naming the same domains, and each tap lets exactly that pass which they allow."""

from typing import NamedTuple

from lab.soak import taps
from lab.soak.expected import Expected
from lab.soak.subject import operation, require
from lab.soak.subjects.labels import ComparedSubject, is_selected, selectors
from lab.soak.world import eventually
from labkit.layout import TICK_PORT

SET_NAMES = ("f1", "f2", "f3")
PORTS = (53, 123, 514)  # of UDP
ATTACKER = {"name": taps.SENDER, "uuid": "", "labels": [], "macs": ["02:00:00:00:00:05"]}
TICKS = ("out", TICK_PORT, "any")  # closes the direction for all else


class RuleSet(NamedTuple):
    who: frozenset = frozenset()
    rules: frozenset = frozenset()  # of (direction, port, peer)


def rule_sets(world):
    return world.firewall.expected.existing()


def users(world):
    return [*selectors(world), "@all"]


def peers(world):
    return [*users(world), "any"]


def users_of(world, name):
    """Without deleted domains, which have no name."""
    spelled = {world.labels.spell(who) for one in world.firewall.expected.possible(name) if one for who in one.who}
    return spelled & set(users(world))


def ports_of(world, name):
    return {port for one in world.firewall.expected.possible(name) if one for _, port, _ in one.rules}


def rule_body(direction, port, peer):
    return {"direction": direction, "protocol": "udp", "port_first": port, "port_last": port, "peer": peer}


def names(selector, domain):
    return selector == "any" or (domain is not ATTACKER and is_selected(selector, domain["uuid"], domain["labels"]))


class Firewall(ComparedSubject):
    """expected: the sets by name."""

    check = "rule-set-changed"
    excused = {"POST firewall/test": "changes nothing"}

    def begin_episode(self):
        self.expected = Expected()
        self._put(self.world.admin, "f1", ["d1", "d2"], [("in", PORTS[0], "d3"), ("in", PORTS[1], "d4")])
        self._put(self.world.admin, "f2", ["d4", "@tier=db"], [("in", PORTS[2], "@tier=web"), ("in", PORTS[0], "d1")])

    def _rule_of(self, body):
        return body["direction"], body["port_first"], self.world.labels.resolve(body["peer"])

    def _set_of(self, body):
        rules = frozenset(self._rule_of(rule) for rule in body["rules"] if rule["protocol"] != "none")
        return RuleSet(frozenset(map(self.world.labels.resolve, body["who"])), rules)

    def _put(self, api, name, who, rules):
        body = {"who": who, "rules": [rule_body(*rule) for rule in rules]}
        with self.expected.setting(name, self._set_of(body)):
            api.put(f"rule-sets/{name}", body)

    @operation("PUT rule-sets/{}", weight=0.6, name=SET_NAMES, who=users, port=PORTS, peer=peers, out=(False, True))
    def replace_rule_set(self, api, name, who, port, peer, out):
        self._put(api, name, [who], [("in", port, peer), *[TICKS] * out])

    @operation("DELETE rule-sets/{}", weight=0.3, name=rule_sets, force=(True, True, False))
    def delete_rule_set(self, api, name, force):
        with self.expected.setting(name, None):
            api.delete(f"rule-sets/{name}", force=force)

    @operation("POST rule-sets/{}/rules", name=SET_NAMES, port=PORTS, peer=peers)
    def allow(self, api, name, port, peer):
        body = rule_body("in", port, peer)
        new = frozenset([self._rule_of(body)])
        with self.expected.changing(name, lambda old: RuleSet(old.who, old.rules | new) if old else RuleSet(rules=new)):
            api.post(f"rule-sets/{name}/rules", {"rule": body})

    @operation("DELETE rule-sets/{}/rules/{}", weight=0.5, alone=True, name=rule_sets, port=ports_of)
    def disallow(self, api, name, port):
        for body in [rule for rule in api.get(f"rule-sets/{name}")["rules"] if rule["port_first"] == port][:1]:
            rule = self._rule_of(body)
            with self.expected.changing(name, lambda old: old and RuleSet(old.who, old.rules - {rule})):
                api.delete(f"rule-sets/{name}/rules/{body['id']}")

    @operation("POST rule-sets/{}/use", name=rule_sets, who=users)
    def use_rule_set(self, api, name, who):
        selector = self.world.labels.resolve(who)
        with self.expected.changing(name, lambda old: old and RuleSet(old.who | {selector}, old.rules)):
            api.post(f"rule-sets/{name}/use", {"who": [who]})

    @operation("POST rule-sets/{}/unuse", weight=0.5, name=rule_sets, who=users_of)
    def unuse_rule_set(self, api, name, who):
        selector = self.world.labels.resolve(who)
        with self.expected.changing(name, lambda old: old and RuleSet(old.who - {selector}, old.rules)):
            api.post(f"rule-sets/{name}/unuse", {"who": [who]})

    @operation("PATCH cluster", weight=0.2, subnets=("", "10.0.9.0/24,fd00:99::/64"))
    def set_infrastructure(self, api, subnets):
        api.patch("cluster", {"infrastructure": subnets})

    # ---- checks

    def read(self):
        return {body["name"]: self._set_of(body) for body in self.world.admin.list("rule-sets")}

    def relevant(self, value):
        forgotten = self.world.labels.forgotten
        return value and (value.who - forgotten, {rule for rule in value.rules if rule[2] not in forgotten})

    def _accepts(self, domain, sender, port):
        sets = map(self.expected.certain, self.expected.existing())
        used = [one for one in sets if any(names(who, domain) for who in one.who)]
        allowed = [rule[2] for one in used for rule in one.rules if rule[:2] == ("in", port)]
        return not used or any(names(peer, sender) for peer in allowed)

    def _wrong_filters(self):
        for domain, nic, tap_names in self.world.networks.running_nics():
            others = [other for other in self.world.view.domains.values() if other["uuid"] != domain["uuid"]]
            senders = {mac: sender for sender in (ATTACKER, *others) for mac in sender["macs"]}
            probes = [(mac, port) for mac in senders for port in PORTS]
            passed = taps.delivered(self.world.lab, domain["host"], tap_names, nic["mac"], probes) or ()
            for mac, port in probes:
                if ((mac, port) in passed) != self._accepts(domain, senders[mac], port):
                    verb = "gets" if (mac, port) in passed else "does not get"
                    yield f"{domain['name']} {verb} udp/{port} from {senders[mac]['name']} at {nic['mac']}"

    def check_always(self):
        self.compare()

    def check_settled(self):
        self.compare(is_settled=True)
        for name, domain in self.world.view.domains.items():
            for port in PORTS if domain["macs"] else ():
                flow = {"from": taps.SENDER, "to": name, "service": f"udp/{port}"}
                test = self.world.admin.post("firewall/test", flow)
                require(test["allowed"] == self._accepts(domain, ATTACKER, port), "firewall-verdict-wrong", test)
        eventually("firewall-not-enforced", lambda: list(self._wrong_filters()), 10)

    def clean_up(self):
        for name in self.read():
            self.world.admin.delete(f"rule-sets/{name}", force=True)
