"""The module gantry.cluster.domain."""

from ansible_collections.gantry.cluster.plugins.module_utils.converge import (
    Refused,
    gantry,
    messages,
    named,
    run,
    size_bytes,
)
from ansible_collections.gantry.cluster.plugins.module_utils.domain_fields import (
    SECRETS,
    changed_only,
    labels_of,
    merged,
    spec_after,
)

DOCUMENTATION = """
module: domain
short_description: A domain (virtual machine) of a Gantry cluster
description:
  - Defines, clones, changes, starts, stops or undefines a domain. Fields, labels, disks and NICs that the task does
    not name stay as they are, and the cluster chooses the host.
  - The module never restarts a guest. What a running guest gets only at its next start is returned as C(pending).
extends_documentation_fragment: gantry.cluster.api
options:
  name: {description: The name of the domain., type: str, required: true}
  state:
    description:
      - C(present) neither starts nor stops the domain. C(stopped) shuts its guest down.
      - C(absent) shuts it down and deletes it. Its volumes stay unless I(delete_volumes) is set.
    type: str
    choices: [present, running, stopped, absent]
    default: present
  force: {description: Destroy the guest instead of asking it to shut down., type: bool, default: false}
  delete_volumes:
    description: With C(state=absent), also delete the volumes that only it uses, and its snapshots and TPM.
    type: bool
    default: false
  accept_data_loss:
    description: With C(state=absent), also delete what may be the last good data, such as an asynchronous replica.
    type: bool
    default: false
  timeout: {description: The seconds to wait for a start or a stop., type: int, default: 300}
  template: {description: A new domain is a clone of this template. An existing one is not compared., type: str}
  full_clone: {description: The new clone gets complete copies of the volumes., type: bool, default: false}
  disk_size: {description: The size of the new clone's first disk such as C(20G)., type: str}
  memory: {description: The memory such as C(2G). A new domain without I(template) needs it., type: str}
  vcpus: {description: The number of virtual processors., type: int}
  notes: {description: Notes for people. An empty text deletes them., type: str}
  protected:
    description: The domain cannot be undefined, and its disks cannot be detached. C(state=absent) then fails.
    type: bool
  disks:
    description: Disks and CD drives. Each is known by its I(vdev).
    type: list
    elements: dict
    suboptions:
      vdev: {description: Its name in the guest such as C(xvda)., type: str, required: true}
      volume: {description: Its volume as C(POOL/NAME). A new disk needs it., type: str}
      cdrom: {description: It is a CD drive., type: bool}
      readonly: {description: The guest cannot write to it., type: bool}
      state:
        description: C(absent) takes it from the domain. The volume stays.
        type: str
        choices: [present, absent]
        default: present
  nics:
    description: NICs. One with I(mac) is known by it. The others stand for the remaining NICs, in order.
    type: list
    elements: dict
    suboptions:
      bridge: {description: A network of the cluster or a bridge of the hosts., type: str}
      mac: {description: Its MAC address. The default for a new NIC is a random one., type: str}
      ip: {description: Its address. In a network with a subnet the cluster assigns one by default., type: str}
      model: {description: Its model such as C(virtio) or C(e1000e)., type: str}
      state:
        description: C(absent) takes the NIC with this I(mac) from the domain.
        type: str
        choices: [present, absent]
        default: present
  cloud_init:
    description:
      - The guest's cloud-init data. After a change the guest applies all of it again at its next start.
      - The API never shows I(user_data) and I(password_hash), so they only count when the domain is created.
    type: dict
    suboptions:
      hostname: {description: The guest's name., type: str}
      user: {description: The name of the default user., type: str}
      ssh_keys: {description: That user's public keys., type: list, elements: str}
      password_hash: {description: That user's password as a hash., type: str}
      user_data: {description: A cloud-config or a script., type: str}
      address: {description: The address of the first NIC with its prefix length., type: str}
      gateway: {description: The default gateway., type: str}
      dns: {description: The name servers., type: list, elements: str}
  spec:
    description: Other fields of the API's C(spec), such as C(firmware) or C(boot_order). A list is replaced as a whole.
    type: dict
  ha: {description: It restarts on another host when its own fails., type: bool}
  policy: {description: Fields of the API's HA C(policy) such as C(priority) or C(order)., type: dict}
  labels: {description: Labels with their values. The value C(null) removes a label., type: dict}
"""

EXAMPLES = """
- gantry.cluster.domain:
    name: web1
    state: running
    template: debian
    memory: 2G
    vcpus: 2
    disks: [{vdev: xvdb, volume: vms/data}]
    nics: [{bridge: lan}]
    cloud_init: {ssh_keys: ["{{ lookup('file', 'team.pub') }}"]}
    policy: {priority: 150}
    labels: {tier: web}
"""

RETURN = """
domain:
  description: The domain as the API shows it, with C(state), C(host), C(spec) and C(pending).
  returned: if the domain exists; in check mode as it is without the changes
  type: dict
address:
  description: Its IP address as in the inventory. It is empty until one is known.
  returned: like C(domain)
  type: str
"""

TEXT = {"type": "str"}
FLAG = {"type": "bool"}
TEXTS = {"type": "list", "elements": "str"}
PRESENCE = {"type": "str", "choices": ["present", "absent"], "default": "present"}
DISK = {"vdev": {**TEXT, "required": True}, "volume": TEXT, "cdrom": FLAG, "readonly": FLAG, "state": PRESENCE}
NIC = {"bridge": TEXT, "mac": TEXT, "ip": TEXT, "model": TEXT, "state": PRESENCE}
CLOUD_INIT = {
    **dict.fromkeys(("hostname", "user", "address", "gateway"), TEXT),
    **dict.fromkeys(SECRETS, {**TEXT, "no_log": True}),
    "ssh_keys": {**TEXTS, "no_log": False},
    "dns": TEXTS,
}
OPTIONS = {
    "state": {"type": "str", "choices": ["present", "running", "stopped", "absent"], "default": "present"},
    "force": {**FLAG, "default": False},
    "delete_volumes": {**FLAG, "default": False},
    "accept_data_loss": {**FLAG, "default": False},
    "timeout": {"type": "int", "default": 300},
    "template": TEXT,
    "full_clone": {**FLAG, "default": False},
    "disk_size": TEXT,
    "memory": TEXT,
    "vcpus": {"type": "int"},
    "notes": TEXT,
    "protected": FLAG,
    "disks": {"type": "list", "elements": "dict", "options": DISK},
    "nics": {"type": "list", "elements": "dict", "options": NIC, "required_if": [("state", "absent", ["mac"])]},
    "cloud_init": {"type": "dict", "options": CLOUD_INIT},
    "spec": {"type": "dict"},
    "ha": FLAG,
    "policy": {"type": "dict"},
    "labels": {"type": "dict"},
}
WITHOUT_GUEST = ("stopped", "saved", "failed")


def clone(module, cluster, spec, rest):
    """Clones the template, and then lays the task's disks over those of the clone."""
    params = module.params
    fields = {key: value for key, value in spec.items() if key != "disks" and (key != "nics" or params["nics"])}
    if params["disk_size"]:
        fields["disk_bytes"] = size_bytes("disk_size", params["disk_size"])
    request = {"clones": [fields | rest | named(params, ["ha"])], "full": params["full_clone"]}
    reply = cluster.post(f"templates/{params['template']}/clone", request, dry_run=module.check_mode)
    if params["disks"] and not module.check_mode:
        edit(module, cluster, cluster.get(f"domains/{params['name']}"))
    return reply


def define(module, cluster):
    """Defines the domain without starting it. Returns what the diff shows."""
    params = module.params
    if not params["memory"] and not params["template"]:
        raise Refused(f"domain '{params['name']}' does not exist: to create it, set template or memory")
    options = {**params, "disks": []} if params["template"] else params
    spec = spec_after({"name": params["name"], "disks": [], "nics": []}, options, is_new=True)
    rest = named({"labels": labels_of([], params["labels"] or {}) or None, "policy": params["policy"]})
    if not params["template"] and spec.get("type", "hvm") == "hvm":
        spec.setdefault("displays", [{"vnc": True, "vnc_unused": True}])  # as xl.cfg has it
    try:
        if params["template"]:
            reply = clone(module, cluster, spec, rest)
        else:
            no_ha = {"no_ha": True} if params["ha"] is False else {}
            reply = cluster.post("domains", {"spec": spec, **rest, **no_ha}, dry_run=module.check_mode)
    except gantry.NotFound as error:
        if not module.check_mode:
            raise
        reply = {"warnings": [f"{error} (unless an earlier task creates it)"]}
    for warning in reply.get("warnings", []):
        module.warn(warning)
    return {"spec": spec, **rest, **named(params, ["template", "ha"])}


def edit(module, cluster, now):
    """Changes the domain. Returns the parts that differ, before and after."""
    params = module.params
    was = {"spec": now["spec"], "ha": now["ha"], "policy": now["policy"] or {}, "labels": sorted(now["labels"])}
    networks = cluster.list("networks", ["kind"]) if params["nics"] else []
    overlays = [network["name"] for network in networks if network["kind"].startswith(("isolated", "nat", "routed"))]
    before, after = changed_only(
        was,
        {
            "spec": spec_after(was["spec"], params, is_new=False, overlays=overlays),
            "policy": merged(was["policy"], params["policy"] or {}),
            "labels": labels_of(was["labels"], params["labels"] or {}),
            **named(params, ["ha"]),
        },
    )
    if after and not module.check_mode:
        cluster.patch(f"domains/{params['name']}", after, seen=now)
    return before, after


def action_for(state, params):
    """Returns the request that brings a domain from its state to the wanted one, or None."""
    if params["state"] == "running":
        return {"running": None, "paused": "unpause"}.get(state, "start")
    if params["state"] == "present" or state in WITHOUT_GUEST:
        return None
    return "destroy" if params["force"] or state == "crashed" else "shutdown"


def act(module, cluster, path, action):
    task = cluster.post(f"{path}/{action}", wait=False).get("task")
    if task:
        cluster.wait(task, module.params["timeout"])


def converge(module, cluster):
    params = module.params
    path = f"domains/{params['name']}"
    now = cluster.find(path)
    if now and now["task"] and now["state"] != "running" and params["state"] == "running" and not module.check_mode:
        cluster.wait(now["task"], params["timeout"])  # it starts or stops already
        now = cluster.get(path)
    state = now["state"] if now else "stopped"
    action = action_for(state, params)
    if params["state"] == "absent":
        if now and now["spec"]["protected"]:  # before its guest is shut down
            raise Refused(f"domain '{now['name']}' is protected against deletion: set 'protected: false' first")
        if now and now["replica"] and now["replica"]["time_ms"] and not params["accept_data_loss"]:
            raise Refused(
                f"domain '{now['name']}' would lose its replica on {now['replica']['host']}: "
                "'accept_data_loss: true' confirms that"
            )
        if now and not module.check_mode:
            if action:
                act(module, cluster, path, action)
            volumes = params["delete_volumes"]
            cluster.delete(path, force=params["accept_data_loss"] or volumes, volumes=volumes)
        return now and {"name": now["name"], "state": state}, None
    before, after = edit(module, cluster, now) if now else (None, define(module, cluster))
    if action:
        before, after = now and {**before, "state": state}, {**after, "state": params["state"]}
        if not module.check_mode:
            act(module, cluster, path, action)
    if before != after and not module.check_mode:
        now = cluster.get(path)
    return before, after, named({"domain": now and dict(now), "address": now and messages.address_of(now)})


if __name__ == "__main__":
    run(OPTIONS, converge)
