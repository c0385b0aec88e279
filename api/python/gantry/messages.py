"""Translations between what users write and the API's objects, for the Ansible collection and the OpenTofu provider."""

import re
from collections.abc import Mapping
from typing import Any

from gantry.client import Cluster
from gantry.errors import BadRequest

# POST takes the parts of a kind (lib/cluster/network_kind.c), and checks their values.
NETWORK_KINDS = (
    r"(?P<type>bridge):(?P<bridge>.+)",
    r"(?P<type>vlan):(?P<bridge>.+)\.(?P<vlan>[1-9]\d*)",
    r"(?P<type>ovs):(?P<bridge>[^,]+),trunk=(?P<trunk>.+)",
    r"(?P<type>ovs|sriov):(?P<bridge>[^,]+)(,vlan=(?P<vlan>[1-9]\d*))?",
    r"(?P<type>nat|routed|isolated):(?P<subnet>.+)",
    r"(?P<type>isolated)",
)


def network_kind(kind: str) -> dict[str, Any]:
    """Returns the fields of a new network for a kind such as "nat:10.5.0.0/24". Raises BadRequest."""
    for pattern in NETWORK_KINDS:
        if match := re.fullmatch(pattern, kind):
            return {key: int(value) if key == "vlan" else value for key, value in match.groupdict().items() if value}
    raise BadRequest(f"'{kind}' is no kind of network: see 'clusterctl net create --help'")


def default_format(cluster: Cluster, pool: str) -> str:
    """Returns the format for a new volume. The pool need not exist yet."""
    found = cluster.find(f"pools/{pool}")
    return "raw" if found and found["type"] == "ceph" else "qcow2"


def address_of(domain: Mapping[str, Any]) -> str:
    """Returns the IP address of a domain from get(), or "".

    A guest can claim any address, so what cloud-init or the cluster has given it comes first. Then IPv4 does.
    """
    spec = domain["spec"]
    given = [(spec.get("cloud_init") or {}).get("address", ""), *(nic["ip"] for nic in spec["nics"])]
    reported = sorted(domain["guest_addresses"] or (), key=lambda address: ":" in address)
    return next(iter(" ".join(given + reported).split()), "").partition("/")[0]
