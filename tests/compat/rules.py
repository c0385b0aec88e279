"""Decides which changes of the schemas are compatible.

A dict may gain keys, and a list, which is a set, may gain items. Other values must stay. The keys of CONSTRAINTS limit
what users may send, so they may only be relaxed or dropped. Whatever is new in a command of the log needs a feature
level that the release does not have.
"""

import operator

from .schemas import COMMAND_TABLE

CONSTRAINTS = {"at least": operator.ge, "at most": operator.le, "it requires": lambda old, new: set(old) >= set(new)}


def incompatible_changes(old, new, path):
    """Yields "PATH: what has changed"."""
    if old == new:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for key, is_relaxed in CONSTRAINTS.items():
            if key in new and not (key in old and is_relaxed(old[key], new[key])):
                yield f"{path} > {key}: was {old.get(key, 'not limited')}, is {new[key]}"
        for key in (key for key in old if key not in CONSTRAINTS):
            if key in new:
                yield from incompatible_changes(old[key], new[key], f"{path} > {key}")
            else:
                yield f"{path} > {key}: was removed"
    elif isinstance(old, list) and isinstance(new, list):
        yield from (f"{path} > {item}: was removed" for item in old if item not in new)
    else:
        yield f"{path}: was {old!r}, is {new!r}"


def types_in_commands(types):
    found = ["Command"]
    for name in found:
        found += sorted((types.keys() & " ".join(types[name].values()).split()) - set(found))
    return found


def additions_without_level(old, new):
    """A new message needs no marks of its own: only a new field leads to it."""
    numbers = range(old["levels"]["at most"] + 1, new["levels"]["at most"] + 1)
    new_levels = {name for name, number in new["levels"].items() if number in numbers}
    types = old["protobuf"]
    for name in types_in_commands(types):
        for member, definition in new["protobuf"].get(name, {}).items():
            if name == "Command" and "oneof:body" in definition.split():
                level, place = new["commands"].get(member), f"in its row of {COMMAND_TABLE}"
            else:
                level, place = definition.split()[-1], "as '// [LEVEL_...]' behind it"
            if member not in types[name] and level not in new_levels:
                yield f"protobuf > {name} > {member}: needs a new feature level, up to LEVEL_NEWEST, {place}"


def violations(old, new):
    changes = [line for name in old for line in incompatible_changes(old[name], new[name], name)]
    return changes + list(additions_without_level(old, new))
