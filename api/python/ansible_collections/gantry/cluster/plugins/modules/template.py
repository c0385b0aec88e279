"""The module gantry.cluster.template."""

from ansible_collections.gantry.cluster.plugins.module_utils.converge import Refused, named, run

DOCUMENTATION = """
module: template
short_description: A template of a Gantry cluster
description:
  - Creates a template from the URL of a disk image or an OVA, or deletes it. A host downloads the file.
  - An existing template stays as it is, because its clones depend on it. Give a new image a new name.
extends_documentation_fragment: gantry.cluster.api
options:
  name: {description: The name of the template., type: str, required: true}
  state:
    description: C(absent) deletes the template. Its volumes stay.
    type: str
    choices: [present, absent]
    default: present
  url: {description: Where the image is. A new template needs it. It is never logged., type: str}
  sha256: {description: The digest that the download must have., type: str}
  pool: {description: The pool for its volumes., type: str}
  format: {description: Needed for a raw image as C(raw)., type: str}
  settings: {description: Keys of xl.cfg such as C(memory) or C(firmware)., type: dict, default: {}}
"""

EXAMPLES = """
- gantry.cluster.template:
    name: debian
    pool: vms
    url: https://images.example.com/debian-12.qcow2
    settings: {memory: 2048}
"""

OPTIONS = {
    **dict.fromkeys(("sha256", "pool", "format"), {"type": "str"}),
    "url": {"type": "str", "no_log": True},
    "settings": {"type": "dict", "default": {}},
}


def converge(module, cluster):
    params = module.params
    now = cluster.find(f"templates/{params['name']}")
    before = now and {"name": now["name"]}
    if params["state"] == "absent":
        if now and not module.check_mode:
            cluster.delete(f"templates/{now['uuid']}")
        return before, None
    if now:
        return before, before
    if not params["url"]:
        raise Refused(f"template '{params['name']}' does not exist: to create it, set url")
    after = named(params, ("name", "pool", "format"))
    if not module.check_mode:
        settings = [f"{key}={int(it) if isinstance(it, bool) else it}" for key, it in params["settings"].items()]
        source = named(params, ("url", "sha256"))
        cluster.post("imports", {**after, "target": "template", "url": source, "settings": settings})
    return None, after


if __name__ == "__main__":
    run(OPTIONS, converge)
