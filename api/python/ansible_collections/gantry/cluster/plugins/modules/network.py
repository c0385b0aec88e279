"""The module gantry.cluster.network."""

from ansible_collections.gantry.cluster.plugins.module_utils.converge import converge_setting, messages, named, run

DOCUMENTATION = """
module: network
short_description: A network of a Gantry cluster
description: Creates, changes or deletes a network for domains, on every host.
extends_documentation_fragment: gantry.cluster.api
options:
  name: {description: The name of the network., type: str, required: true}
  state: {description: Whether the network exists., type: str, choices: [present, absent], default: present}
  kind:
    description:
      - As for C(clusterctl net create). A new network needs it.
      - C(bridge:BRIDGE), C(vlan:BRIDGE.VLAN), C(ovs:BRIDGE[,vlan=VLAN|,trunk=VLANS]), C(sriov:NIC[,vlan=VLAN]),
        C(nat:SUBNET), C(routed:SUBNET) or C(isolated[:SUBNET]).
    type: str
"""

EXAMPLES = """
- gantry.cluster.network:
    name: lan
    kind: nat:10.5.0.0/24
"""

OPTIONS = {"kind": {"type": "str"}}


def message_of(wanted):
    return messages.network_kind(wanted["kind"])


def converge(module, cluster):
    return converge_setting(module, cluster, "network", named(module.params, OPTIONS), ["kind"], message_of)


if __name__ == "__main__":
    run(OPTIONS, converge)
