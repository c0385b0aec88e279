"""The module gantry.cluster.volume."""

from ansible_collections.gantry.cluster.plugins.module_utils.converge import Refused, messages, run, size_bytes

DOCUMENTATION = """
module: volume
short_description: A volume of a Gantry cluster
description: Creates, grows or deletes a volume. It never shrinks or converts one.
extends_documentation_fragment: gantry.cluster.api
options:
  name: {description: The volume as C(POOL/NAME)., type: str, required: true}
  state:
    description: C(absent) deletes the volume with its data. The cluster refuses that while a domain has it.
    type: str
    choices: [present, absent]
    default: present
  size:
    description: The least size, such as C(20G). A smaller volume grows, a larger one stays. A new volume needs it.
    type: str
  format:
    description: A new volume is C(qcow2) by default, and C(raw) in a pool that has no other format.
    type: str
    choices: [raw, qcow2]
"""

EXAMPLES = """
- gantry.cluster.volume:
    name: vms/web1
    size: 20G
"""

OPTIONS = {"size": {"type": "str"}, "format": {"type": "str", "choices": ["raw", "qcow2"]}}


def create(module, cluster, size):
    name = module.params["name"]
    pool_name, volume_name = name.split("/")
    if not size:
        raise Refused(f"volume '{name}' does not exist: to create it, set size")
    fields = {"size_bytes": size, "format": module.params["format"] or messages.default_format(cluster, pool_name)}
    if not module.check_mode:
        cluster.post("volumes", {"volume": {"pool": pool_name, "name": volume_name, **fields}})
    return {"name": name, **fields}


def converge(module, cluster):
    name, wanted_format = module.params["name"], module.params["format"]
    if name.count("/") != 1:
        raise Refused(f"name: '{name}' is not a volume: use POOL/NAME")
    size = size_bytes("size", module.params["size"]) if module.params["size"] else 0
    now = cluster.find(f"volumes/{name}")
    before = now and {"name": name, "size_bytes": now["size_bytes"], "format": now["format"]}
    if module.params["state"] == "absent":
        if now and not module.check_mode:
            cluster.delete(f"volumes/{name}")
        return before, None
    if not now:
        return None, create(module, cluster, size)
    if now["state"] in ("creating", "deleting", "failed"):
        raise Refused(f"volume '{name}' is in the state {now['state']}: see 'clusterctl vol show {name}'")
    if wanted_format not in (None, now["format"]):
        raise Refused(f"volume '{name}' is {now['format']} and cannot become {wanted_format}: leave out format")
    if size <= now["size_bytes"]:
        return before, before
    if not module.check_mode:
        cluster.post(f"volumes/{name}/resize", {"size_bytes": size})
    return before, {**before, "size_bytes": size}


if __name__ == "__main__":
    run(OPTIONS, converge)
