"""Networks, placement rules and rule sets. The cluster knows them only by name."""

from gantry import messages
from gantry_provider.resource import Resource
from gantry_provider.schema import FLAG, NUMBER, TEXT, TEXT_SET, Attribute, one_of

NAMED = {
    "id": Attribute(TEXT, "Its name", output=True),
    "name": Attribute(TEXT, "Its name", required=True, replaces=True),
}
WHO = "Domains by name, or by label as @tier=db or @tier"


class Setting(Resource):
    def fields(self, values):
        return {name: values[name] for name in self.ATTRIBUTES if name not in NAMED}

    def observe(self, state):
        found = self.cluster.find(self.path(state))
        return found and {"name": found["name"], **self.fields(found)}

    def update(self, state, plan):
        if self.fields(state) != self.fields(plan):
            self.store(self.path(state), self.fields(plan))
        return state

    def store(self, path, fields):
        self.cluster.patch(path, fields)


class Network(Setting):
    """A network for domains, on all hosts."""

    NOUN, COLLECTION = "network", "networks"
    ATTRIBUTES = NAMED | {
        "kind": Attribute(TEXT, "As for 'clusterctl net create'", required=True, parse=messages.network_kind),
    }

    def submit(self, plan, key):
        network = {"name": plan["name"], **messages.network_kind(plan["kind"])}
        return self.cluster.post("networks", {"network": network}, idempotency_key=key)


class PlacementRule(Setting):
    """Keeps domains together, apart, or on certain hosts."""

    NOUN, COLLECTION = "placement rule", "rules"
    ATTRIBUTES = NAMED | {
        "kind": Attribute(
            TEXT, "What it demands", required=True, parse=one_of("apart", "together", "hosts", "not-hosts")
        ),
        "who": Attribute(TEXT_SET, WHO, required=True, parse=sorted),
        "hosts": Attribute(TEXT_SET, "For the kinds hosts and not-hosts", [], parse=sorted),
        "across": Attribute(TEXT, "With apart: the hosts must differ in this label", ""),
        "soft": Attribute(FLAG, "It is a preference, and excludes no host", False),
    }

    def submit(self, plan, key):
        rule = self.fields(plan) | {"name": plan["name"]}
        return self.cluster.post("rules", {"rule": rule}, idempotency_key=key)


def port_range(text):
    """Returns the first and the last port; 0 stands for all."""
    parts = (text or "0").split("-")
    if len(parts) > 2 or not all(part.isdecimal() for part in parts):
        raise ValueError(f"'{text}' is no port: use \"443\" or \"8000-8080\"")
    return int(parts[0]), int(parts[-1])


class RuleSet(Setting):
    """Rules of the firewall, and the domains that they protect."""

    NOUN, COLLECTION = "rule set", "rule-sets"
    RULE = {
        "direction": Attribute(TEXT, "Seen from the guest", required=True, parse=one_of("in", "out", "infra", "spoof")),
        "protocol": Attribute(
            TEXT, "What it allows", required=True, parse=one_of("tcp", "udp", "sctp", "icmp", "other", "any", "none")
        ),
        "ip_protocol": Attribute(NUMBER, "With other: the number of the IP protocol", 0),
        "ports": Attribute(TEXT, "A port or a range. Default: all", "", parse=port_range),
        "peer": Attribute(TEXT, "any, an address, a subnet, or domains as in who", ""),
        "comment": Attribute(TEXT, "For people", ""),
    }
    ATTRIBUTES = NAMED | {
        "who": Attribute(TEXT_SET, f"{WHO}, or @all", [], parse=sorted),
        "rules": Attribute([RULE], "What it allows", required=True),
    }

    def observe(self, state):
        found = super().observe(state)
        for rule in found["rules"] if found else ():
            first, last = rule["port_first"], rule["port_last"]
            rule["ports"] = f"{first}-{last}" if first != last else str(first or "")
        return found and found | {"rules": [{name: rule[name] for name in self.RULE} for rule in found["rules"]]}

    def store(self, path, fields, key="", **more):
        rules = [dict(rule) for rule in fields["rules"]]
        for rule in rules:
            rule["port_first"], rule["port_last"] = port_range(rule.pop("ports"))
        return self.cluster.put(path, fields | {"rules": rules} | more, idempotency_key=key)

    def submit(self, plan, key):
        return self.store(f"rule-sets/{plan['name']}", self.fields(plan), key, create_only=True)

    def delete(self, state):
        self.remove(self.path(state), force=True)  # `who` is part of the resource
