"""The module gantry.cluster.rule."""

from ansible_collections.gantry.cluster.plugins.module_utils.converge import converge_setting, named, run

DOCUMENTATION = """
module: rule
short_description: A placement rule of a Gantry cluster
description:
  - Creates, changes or deletes a rule that keeps domains together, apart, or on certain hosts.
  - What the task does not name stays as it is. A list replaces the whole list.
extends_documentation_fragment: gantry.cluster.api
options:
  name: {description: The name of the rule., type: str, required: true}
  state: {description: Whether the rule exists., type: str, choices: [present, absent], default: present}
  kind:
    description: What the rule demands. A new rule needs it.
    type: str
    choices: [apart, together, hosts, not-hosts]
  who:
    description: Domains by name, or by label as C(@tier=db) or C(@tier). A new rule needs it.
    type: list
    elements: str
  hosts: {description: The hosts of the kinds C(hosts) and C(not-hosts)., type: list, elements: str}
  across: {description: With C(apart) the hosts must differ in this label., type: str}
  soft: {description: The rule is a preference and excludes no host., type: bool}
"""

EXAMPLES = """
- gantry.cluster.rule:
    name: databases
    kind: apart
    who: ["@tier=db"]
"""

OPTIONS = {
    "kind": {"type": "str", "choices": ["apart", "together", "hosts", "not-hosts"]},
    "who": {"type": "list", "elements": "str"},
    "hosts": {"type": "list", "elements": "str"},
    "across": {"type": "str"},
    "soft": {"type": "bool"},
}


def converge(module, cluster):
    return converge_setting(module, cluster, "rule", named(module.params, OPTIONS), ["kind", "who"], dict)


if __name__ == "__main__":
    run(OPTIONS, converge)
