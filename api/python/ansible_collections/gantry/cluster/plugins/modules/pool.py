"""The module gantry.cluster.pool."""

from ansible_collections.gantry.cluster.plugins.module_utils.converge import Refused, converge_setting, named, run

DOCUMENTATION = """
module: pool
short_description: A storage pool of a Gantry cluster
description:
  - Adds, changes or deletes a pool. What the task does not name stays as it is.
  - Add pools on iSCSI and Ceph with C(clusterctl pool create), which asks for their secrets.
extends_documentation_fragment: gantry.cluster.api
options:
  name: {description: The name of the pool., type: str, required: true}
  state: {description: Whether the pool exists., type: str, choices: [present, absent], default: present}
  target:
    description:
      - C(dir:/PATH), C(nfs://ADDRESS/EXPORT), C(nfs4://ADDRESS/PATH), C(lvm:VG) or C(lvm-shared:VG).
      - C(ADDRESS:/EXPORT) is the same as C(nfs://ADDRESS/EXPORT).
      - A new pool needs it. The directory, export or volume group must exist.
    type: str
  shared: {description: The directory of a C(dir:) pool has the same files on every host., type: bool}
  replicas: {description: On how many hosts each volume is kept., type: int, choices: [1, 2]}
"""

EXAMPLES = """
- gantry.cluster.pool:
    name: vms
    target: nfs://192.0.2.10/export/vms
"""

OPTIONS = {"target": {"type": "str"}, "shared": {"type": "bool"}, "replicas": {"type": "int", "choices": [1, 2]}}

# How a target begins for users: its type, and how it begins in the API (lib/cluster/pool_kind.c).
TARGETS = {
    "dir:/": ("dir", "/"),
    "nfs://": ("nfs", "nfs://"),
    "nfs4://": ("nfs4", "nfs4://"),
    "lvm:": ("lvm", "/dev/"),
    "lvm-shared:": ("lvm_shared", "/dev/"),
}


def target_fields(target):
    for written, (kind, stored) in TARGETS.items():
        if target.startswith(written):
            return {"type": kind, "target": stored + target.removeprefix(written)}
    server, found, export = target.partition(":/")
    if server and found and not export.startswith("/"):
        return {"type": "nfs", "target": f"nfs://{server}/{export}"}
    raise Refused(f"target: '{target}' must begin with {' or '.join(TARGETS)}; 'clusterctl pool create' adds others")


def converge(module, cluster):
    wanted = named(module.params, OPTIONS)
    if "target" in wanted:
        wanted.update(target_fields(wanted["target"]))
    if wanted.get("replicas") == 1:
        wanted["replicas"] = 0  # as the API has it
    return converge_setting(module, cluster, "pool", wanted, ["target"], dict)


if __name__ == "__main__":
    run(OPTIONS, converge)
