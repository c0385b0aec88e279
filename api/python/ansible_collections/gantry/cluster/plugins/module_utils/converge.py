"""What all modules share: the connection, errors, sizes, and the steps from what there is to what a task names."""

import re

from ansible.module_utils.basic import AnsibleModule, missing_required_lib

try:
    import gantry
    from gantry import messages
except ImportError:
    gantry = messages = None

COMMON_OPTIONS = {
    "api_hosts": {"type": "list", "elements": "str"},
    "api_token": {"type": "str", "no_log": True},
    "api_ca": {"type": "path"},
    "name": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
}


class Refused(Exception):
    """The task asks for something that the module cannot do. The text has the remedy."""


def run(options, converge):
    """Runs a module. converge(module, cluster) makes the changes, unless in check mode, and returns the named fields
    before and after them, each None if the object does not exist, and may add a dict of further results."""
    module = AnsibleModule({**COMMON_OPTIONS, **options}, supports_check_mode=True)
    if not gantry:
        module.fail_json(msg=missing_required_lib("python3-gantry"))
    try:
        cluster = gantry.Cluster(*(module.params[key] for key in ("api_hosts", "api_token", "api_ca")))
        before, after, *more = converge(module, cluster)
    except (gantry.Error, Refused) as error:
        module.fail_json(msg=str(error))
    header = f"{module._name.rpartition('.')[2]} {module.params['name']}"
    diff = {"before": before or {}, "after": after or {}, "before_header": header, "after_header": header}
    module.exit_json(changed=before != after, diff=diff, **dict(*more))


def named(values, keys=None):
    """Returns those of the options that the task has set."""
    return {key: values[key] for key in keys or values if values[key] is not None}


def size_bytes(option, text):
    """Returns the bytes of "512M" or "20G". A unit is needed, because xl.cfg counts in MiB and the API in bytes."""
    match = re.fullmatch(r"(\d+) ?([KMGT])(?:iB)?", text)
    if not match:
        raise Refused(f"{option}: '{text}' is not a size: use a whole number with K, M, G or T, such as 20G")
    return int(match[1]) * 1024 ** ("KMGT".index(match[2]) + 1)


def converge_setting(module, cluster, kind, wanted, needed, message_of):
    """Converges a pool, network or rule. wanted: the named fields, as GET shows them. needed: the options without
    which it cannot be created. message_of(wanted): its fields for POST."""
    name = module.params["name"]
    path = f"{kind}s/{name}"
    now = cluster.find(path)
    before = now and {"name": name, **{key: now[key] for key in wanted}}
    if module.params["state"] == "absent":
        if now and not module.check_mode:
            cluster.delete(path)
        return before, None
    after = {"name": name, **wanted}
    if not now:
        missing = [option for option in needed if module.params[option] is None]
        if missing:
            raise Refused(f"{kind} '{name}' does not exist: to create it, set {' and '.join(missing)}")
        message = {"name": name, **message_of(wanted)}
        if not module.check_mode:
            cluster.post(f"{kind}s", {kind: message})
    elif before != after and not module.check_mode:
        cluster.patch(path, wanted)
    return before, after
