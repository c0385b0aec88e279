"""The module gantry.cluster.network."""

import re

from ansible_collections.gantry.cluster.plugins.module_utils.converge import Refused, converge_setting, named, run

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

# POST takes the parts of a kind (lib/cluster/network_kind.c), and checks their values.
KINDS = (
    r"(?P<type>bridge):(?P<bridge>.+)",
    r"(?P<type>vlan):(?P<bridge>.+)\.(?P<vlan>[1-9]\d*)",
    r"(?P<type>ovs):(?P<bridge>[^,]+),trunk=(?P<trunk>.+)",
    r"(?P<type>ovs|sriov):(?P<bridge>[^,]+)(,vlan=(?P<vlan>[1-9]\d*))?",
    r"(?P<type>nat|routed|isolated):(?P<subnet>.+)",
    r"(?P<type>isolated)",
)


def message_of(wanted):
    for pattern in KINDS:
        match = re.fullmatch(pattern, wanted["kind"])
        if match:
            return {key: int(value) if key == "vlan" else value for key, value in named(match.groupdict()).items()}
    raise Refused(f"kind: '{wanted['kind']}' is no kind of network: see 'ansible-doc gantry.cluster.network'")


def converge(module, cluster):
    return converge_setting(module, cluster, "network", named(module.params, OPTIONS), ["kind"], message_of)


if __name__ == "__main__":
    run(OPTIONS, converge)
