"""Attributes, their values, and the plan that follows from a state and a configuration. Pure."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass

import msgpack

from gantry import Error
from gantry_provider import protocol

UNKNOWN = msgpack.ExtType(0, b"\0")  # "known after apply"
IMPORTED = "(imported)"  # in the state, for what the cluster does not show
TEXT, NUMBER, FLAG = "string", "number", "bool"
TEXT_LIST, TEXT_SET, TEXT_MAP = ("list", TEXT), ("set", TEXT), ("map", TEXT)
UNITS = {"T": 1 << 40, "G": 1 << 30, "M": 1 << 20, "K": 1 << 10, "B": 1}
ROUNDING_BYTES = 4 << 20  # by which a pool may enlarge a volume: an extent of LVM


@dataclass
class Attribute:
    """type: one of the constants above, a dict of attributes for an object, or a list with such a dict."""

    type: object
    about: str
    default: object = UNKNOWN  # if it is not configured; UNKNOWN: the cluster chooses, and then it stays as it is
    required: bool = False
    output: bool = False  # it cannot be configured
    sensitive: bool = False
    replaces: bool = False  # a change needs a new object
    write_only: bool = False  # the cluster does not show it
    grows: bool = False  # a size that cannot shrink
    parse: Callable = lambda value: value  # equal results mean equal values. Raises ValueError

    @property
    def placeholder(self):
        """The value of a write-only attribute after an import."""
        return IMPORTED if self.type == TEXT else {IMPORTED: ""}


def size_bytes(text):
    match = re.fullmatch(r"(\d+)([BKMGT])", text)
    if not match:
        raise ValueError(f"'{text}' is not a size: use a whole number with K, M, G or T, such as \"20G\"")
    return int(match[1]) * UNITS[match[2]]


def size_text(count):
    return next(f"{count // size}{unit}" for unit, size in UNITS.items() if count % size == 0)


def one_of(*choices):
    """Returns a function for Attribute.parse."""

    def parse(value):
        if value not in choices:
            raise ValueError(f"'{value}' is not known: use one of {', '.join(choices)}")
        return value

    return parse


def decode(message):
    """Every extension of MessagePack is an unknown value here; some add bounds, which no plan needs."""
    return msgpack.unpackb(message.msgpack, ext_hook=lambda *_: UNKNOWN) if message.msgpack else None


def encode(value):
    return {"msgpack": msgpack.packb(value)}


def describe(attributes):
    """Yields them as the protocol's messages."""
    for name, one in attributes.items():
        if isinstance(one.type, dict):
            typed = {"nested": {"attributes": describe(one.type), "shape": protocol.ONE_OBJECT}}
        elif isinstance(one.type, list):
            typed = {"nested": {"attributes": describe(one.type[0]), "shape": protocol.LIST_OF_OBJECTS}}
        else:
            typed = {"type": json.dumps(one.type).encode()}
        yield typed | {
            "name": name,
            "about": one.about,
            "required": one.required,
            "optional": not one.required and not one.output,
            "computed": not one.required and (one.default is not None or one.write_only),
            "sensitive": one.sensitive,
        }


def _items(value):
    return value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()


def is_known(value):
    return value is not UNKNOWN and all(map(is_known, _items(value)))


def known(values):
    """Returns the attributes of an object that have a value. The object itself may be unknown or null."""
    given = values if isinstance(values, dict) else {}
    return {name: value for name, value in given.items() if value is not UNKNOWN and value is not None}


def validate(attributes, config):
    """Raises Error for the first known value that is wrong in every cluster."""
    for name, value in known(config).items():
        one = attributes[name]
        try:
            if isinstance(one.type, dict):
                validate(one.type, value)
            elif None in _items(value):
                raise ValueError("it contains null: leave that item out")
            elif isinstance(one.type, list):
                for item in value:
                    validate(one.type[0], item)
            elif one.type == NUMBER and not (isinstance(value, int) and value >= 0):
                raise ValueError(f"{value} is not valid: use a whole number from 0 on")
            elif is_known(value):
                one.parse(value)
        except (ValueError, Error) as error:
            raise Error(f"{name}: {error}") from None


def _plan_value(name, one, was, wanted, warn):
    if one.write_only and was == one.placeholder:
        if wanted not in (None, was):
            warn(f"{name} has no effect, because the object was imported: to use it, apply with -replace")
        return was
    if wanted is None:
        return was if one.default is UNKNOWN else one.default
    if wanted is UNKNOWN:
        return wanted
    if isinstance(one.type, dict):
        return plan(one.type, was, wanted, warn)
    if isinstance(one.type, list):
        before = dict(enumerate(_items(was)))
        return [plan(one.type[0], before.get(at), item, warn) for at, item in enumerate(wanted)]
    if was is None or not is_known([was, wanted]):
        return wanted
    if one.grows and one.parse(wanted) < one.parse(was):
        if one.parse(was) - one.parse(wanted) > ROUNDING_BYTES:
            warn(f'a volume does not shrink to {wanted}: set {name} = "{was}"')
        return was
    return was if one.parse(was) == one.parse(wanted) else wanted


def plan(attributes, state, config, warn):
    """Returns the values after the apply. state: None for a new object. warn(text) reports what is left undone."""
    if config is UNKNOWN:
        return config
    was = state if isinstance(state, dict) else dict.fromkeys(attributes, UNKNOWN)
    return {name: _plan_value(name, one, was[name], config[name], warn) for name, one in attributes.items()}


def resolve(planned, actual):
    """Returns the plan with actual values for the unknown ones. The protocol allows no other to change in an apply."""
    if isinstance(planned, dict):
        return {name: resolve(value, (actual or {}).get(name)) for name, value in planned.items()}
    if isinstance(planned, list):
        items = dict(enumerate(actual or ()))
        return [resolve(value, items.get(at)) for at, value in enumerate(planned)]
    return actual if planned is UNKNOWN else planned


def respell(attributes, state, actual):
    """Returns the actual values, but those of the state where they mean the same: "1024M" does not drift to "1G"."""
    if not isinstance(state, dict) or actual is None:
        return actual

    def choose(one, was, now):
        if isinstance(one.type, dict):
            return respell(one.type, was, now)
        if now and isinstance(one.type, list):
            before = dict(enumerate(_items(was)))
            return [respell(one.type[0], before.get(at), item) for at, item in enumerate(now)]
        try:
            return was if None not in (was, now) and one.parse(was) == one.parse(now) else now
        except ValueError:  # the cluster allows more than a configuration does
            return now

    return {name: choose(one, state[name], actual[name]) for name, one in attributes.items()}
