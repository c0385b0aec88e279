"""The module gantry.cluster.rule_set."""

from ansible_collections.gantry.cluster.plugins.module_utils.converge import named, run

DOCUMENTATION = """
module: rule_set
short_description: A rule set of a Gantry cluster's firewall
description:
  - Creates, changes or deletes a rule set. All hosts apply a change at once, also to open connections.
  - What the task does not name stays as it is. A list replaces the whole list.
extends_documentation_fragment: gantry.cluster.api
options:
  name: {description: The name of the set., type: str, required: true}
  state: {description: Whether the set exists., type: str, choices: [present, absent], default: present}
  force: {description: Deletes the set although it is in use., type: bool, default: false}
  who:
    description: The domains that use the set, by name, or as C(@tier=db), C(@tier) or C(@all).
    type: list
    elements: str
  rules:
    description: What the set allows.
    type: list
    elements: dict
    suboptions:
      direction:
        description: To the domains, from them, from them to the infrastructure, or from its addresses.
        type: str
        choices: [in, out, infra, spoof]
        required: true
      protocol:
        description: C(tcp), C(udp), C(sctp), C(icmp), C(other), C(any), or C(none).
        type: str
        required: true
      ip_protocol: {description: "With C(other): the number of the IP protocol; VRRP is 112.", type: int, default: 0}
      port_first: {description: The port or the first of a range. 0 means all ports., type: int, default: 0}
      port_last: {description: The last port of a range., type: int}
      peer: {description: "C(any), an address, a subnet, or domains as in C(who).", type: str, default: ""}
      comment: {description: A note for people., type: str, default: ""}
"""

EXAMPLES = """
- gantry.cluster.rule_set:
    name: db
    who: ["@tier=db"]
    rules:
      - {direction: in, protocol: tcp, port_first: 5432, peer: "@tier=app"}
      - {direction: out, protocol: none}
"""

RULE = {
    "direction": {"type": "str", "choices": ["in", "out", "infra", "spoof"], "required": True},
    "protocol": {"type": "str", "required": True},
    "ip_protocol": {"type": "int", "default": 0},
    "port_first": {"type": "int", "default": 0},
    "port_last": {"type": "int"},
    "peer": {"type": "str", "default": ""},
    "comment": {"type": "str", "default": ""},
}
OPTIONS = {
    "force": {"type": "bool", "default": False},
    "who": {"type": "list", "elements": "str"},
    "rules": {"type": "list", "elements": "dict", "options": RULE},
}


def fields_of(rule_set):
    """Returns a set of the API or of a task in one form: without IDs, with both ports, and each user once."""
    rules = [{**named(rule, RULE), "port_last": rule["port_last"] or rule["port_first"]} for rule in rule_set["rules"]]
    return {"who": list(dict.fromkeys(rule_set["who"])), "rules": rules}


def converge(module, cluster):
    path = f"rule-sets/{module.params['name']}"
    now = cluster.find(path)
    before = now and fields_of(now)
    if module.params["state"] == "absent":
        if now and not module.check_mode:
            if module.params["force"]:
                cluster.put(path, {**before, "who": []})
            cluster.delete(path)
        return before, None
    after = fields_of({"who": [], "rules": [], **(before or {}), **named(module.params, ("who", "rules"))})
    if before != after and not module.check_mode:
        cluster.put(path, after)
    return before, after


if __name__ == "__main__":
    run(OPTIONS, converge)
