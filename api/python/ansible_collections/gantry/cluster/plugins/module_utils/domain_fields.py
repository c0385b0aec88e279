"""Lays what a task names over the fields of a domain. Pure."""

from ansible_collections.gantry.cluster.plugins.module_utils.converge import Refused, named, size_bytes

SECRETS = ("password_hash", "user_data")  # of cloud-init: the API shows them as empty
# The fields of the specification that have an option of their own.
PLAIN = ("vcpus", "notes", "protected")
OWN_OPTIONS = {"memory_bytes": "memory", **{key: key for key in ("name", *PLAIN, "disks", "nics", "cloud_init")}}


def covers(now, wanted):
    """Whether a value has all that is named of it. The API shows more fields of a list's items than a task names."""
    if isinstance(wanted, dict) and isinstance(now, dict):
        return all(key in now and covers(now[key], value) for key, value in wanted.items())
    if isinstance(wanted, list) and isinstance(now, list):
        return len(now) == len(wanted) and all(map(covers, now, wanted))
    return now == wanted


def merged(now, wanted):
    """Returns the fields of now, with those of wanted that are different. null names nothing."""
    return {**now, **{key: value for key, value in named(wanted).items() if not covers(now.get(key), value)}}


def changed_only(before, after):
    """Returns both without the fields in which they agree. The second is a JSON merge patch of the first."""
    old, new = {}, {}
    for key, value in after.items():
        was = before.get(key)
        if was != value:
            both = isinstance(was, dict) and isinstance(value, dict)
            old[key], new[key] = changed_only(was, value) if both else (was, value)
    return old, new


def labels_of(now, wanted):
    """Returns the sorted list of KEY=VALUE. wanted: a dict; None removes a label."""
    labels = {**dict(label.split("=", 1) for label in now), **wanted}
    return sorted(
        f"{key}={str(value).lower() if isinstance(value, bool) else value}"
        for key, value in labels.items()
        if value not in (None, "")
    )


def disks_after(now, items):
    """Returns the disks with the items of the option laid over them."""
    disks = {disk["vdev"]: disk for disk in now}
    for item in items:
        vdev, fields = item["vdev"], named(item, ("vdev", "cdrom", "readonly"))
        if item["state"] == "absent":
            disks.pop(vdev, None)
            continue
        if item["volume"]:
            pool, _, volume = item["volume"].partition("/")
            if not pool or not volume:
                raise Refused(f"disk {vdev}: '{item['volume']}' is not a volume: use POOL/NAME")
            fields.update(pool=pool, volume=volume, path="", empty=False)
        elif vdev not in disks:
            raise Refused(f"disk {vdev} does not exist: to add it, set its volume")
        as_in_xl_cfg = {"readonly": True} if item["cdrom"] else {"discard": True}
        disks[vdev] = {**disks.get(vdev, as_in_xl_cfg), **fields}
    return list(disks.values())


def nics_after(now, items, overlays):
    """Returns the NICs with the items of the option laid over them."""
    items = [{**item, "mac": item["mac"] and item["mac"].lower()} for item in items]
    nics = list(now)
    places = {nic["mac"].lower(): place for place, nic in enumerate(now)}
    by_mac = {item["mac"] for item in items}
    remaining = (place for mac, place in places.items() if mac not in by_mac)
    for item in items:
        place = places.get(item["mac"]) if item["mac"] else next(remaining, None)
        fields = named(item, ("bridge", "mac", "ip", "model"))
        if item["state"] == "absent":
            if place is not None:
                nics[place] = None
        elif place is None:
            nics.append(fields)
        else:
            leaves = now[place]["bridge"] in overlays and item["bridge"] not in (None, now[place]["bridge"])
            nics[place] = {**now[place], **({"ip": "", "mtu": 0} if leaves else {}), **fields}
    return [nic for nic in nics if nic is not None]


def spec_after(now, params, is_new, overlays=()):
    """Returns the specification that the options of the module make of the present one.

    overlays: the networks that give their NICs an address and an MTU. A NIC that leaves one loses both.
    """
    others = params["spec"] or {}
    for field in others.keys() & OWN_OPTIONS.keys():
        raise Refused(f"spec: use the option '{OWN_OPTIONS[field]}' instead of the field '{field}'")
    if any("vnc_password" in display for display in others.get("displays") or []):
        raise Refused("spec: the API never shows vnc_password, so no task can compare it: use 'clusterctl edit'")
    memory = params["memory"] and size_bytes("memory", params["memory"])
    spec = merged(now, {**others, "memory_bytes": memory, **{key: params[key] for key in PLAIN}})
    spec["disks"] = disks_after(now["disks"], params["disks"] or [])
    spec["nics"] = nics_after(now["nics"], params["nics"] or [], overlays)
    cloud_init = named(params["cloud_init"] or {})
    cloud_init = {key: value for key, value in cloud_init.items() if is_new or key not in SECRETS}
    if cloud_init:
        spec["cloud_init"] = {**(now.get("cloud_init") or {}), **cloud_init}
    return spec
