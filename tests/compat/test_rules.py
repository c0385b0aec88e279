"""Changes the sources of the schemas in each way, and compares the result with the unchanged tree."""

import json
import re

import pytest

from compat import rules, schemas
from compat.schemas import COMMAND_TABLE, HOST_CONFIG, JSON_PAGE, LEVELS, MAN_PAGE, METRICS_PAGE

SOURCES = schemas.read_sources()
BEFORE = schemas.describe(SOURCES)
TYPES = "openapi|components|schemas"
RELEASED = re.search(r"define LEVEL_NEWEST (\w+)", SOURCES[LEVELS])[1]


def edit(path, pattern, replacement):
    def change(sources):
        sources[path], count = re.subn(pattern, replacement, sources[path], count=1)
        assert count, f"{path} lacks {pattern}"

    return [change]


def table(path, value=None):
    """Changes the output of dump_tables. value: the new one, or a function of the old one; None deletes it."""

    def change(sources):
        *parents, key = (int(part) if part.isdigit() else part for part in path.split("|"))
        node = tables = json.loads(sources["tables"])
        for parent in parents:
            node = node[parent]
        if value is None:
            del node[key]
        else:
            node[key] = value(node[key]) if callable(value) else value
        sources["tables"] = json.dumps(tables)

    return [change]


def add(file, scope, line):
    return edit(f"proto/{file}.proto", rf"{scope} \{{\n", rf"\g<0>  {line}\n")


def command(level):
    body = r"\g<0>\n CmdFly fly = 9999;"
    return (
        edit("proto/command.proto", r"message Command \{[^}]*?oneof body \{", body)
        + edit("proto/command.proto", r"\Z", "message CmdFly {\n string name = 1;\n}\n")
        + edit(COMMAND_TABLE, r"\tROW\(", rf'\tROW(FLY, fly, BY_USER, {level}, ANY, "flying") \g<0>')
    )


DECLARED_LEVEL = edit(LEVELS, r"\};", "\tLEVEL_NEXT = 99,\n};")
NEW_LEVEL = DECLARED_LEVEL + edit(LEVELS, r"(define LEVEL_NEWEST) \w+", r"\1 LEVEL_NEXT")
NEEDS_LEVEL = "needs a new feature level"

# name: (the change, a part of its only violation)
INCOMPATIBLE = {
    "removed field": (edit("proto/image.proto", "uint64 chunks = 1;", ""), "ImageEnd > chunks: was removed"),
    "renamed field": (edit("proto/image.proto", "chunks = 1", "parts = 1"), "ImageEnd > chunks: was removed"),
    "renumbered field": (edit("proto/image.proto", "chunks = 1", "chunks = 9"), "is '9 uint64'"),
    "retyped field": (edit("proto/image.proto", "uint64 chunks", "string chunks"), "is '1 string'"),
    "repeated field": (edit("proto/image.proto", "uint64 chunks", r"repeated \g<0>"), "is '1 repeated uint64'"),
    "field in a oneof": (edit("proto/image.proto", "uint64 chunks = 1;", r"oneof x { \g<0> }"), "oneof:x"),
    "renumbered status": (edit("proto/common.proto", "STATUS_RETRY = 75", "STATUS_RETRY = 76"), "STATUS_RETRY"),
    "command at the old level": (command(RELEASED), f"fly: {NEEDS_LEVEL}"),
    "command that ignores the new level": (NEW_LEVEL + command(RELEASED), f"fly: {NEEDS_LEVEL}"),
    "command at a moving level": (NEW_LEVEL + command("LEVEL_NEWEST"), f"fly: {NEEDS_LEVEL}"),
    "command above the newest level": (DECLARED_LEVEL + command("LEVEL_NEXT"), f"fly: {NEEDS_LEVEL}"),
    "field of a command": (NEW_LEVEL + add("command", "message CmdHostAdd", "bool x = 9999;"), NEEDS_LEVEL),
    "field of all commands": (add("command", "message Command", "bool x = 9999;"), NEEDS_LEVEL),
    "field deep in a command": (add("domain", "message Disk", f"bool x = 9999;  // [{RELEASED}]"), NEEDS_LEVEL),
    "setting without a level": (add("policy", "enum SettingKey", "SETTING_X = 9999;"), NEEDS_LEVEL),
    "raised level of a command": (NEW_LEVEL + edit(COMMAND_TABLE, r"LEVEL_\w+", "LEVEL_NEXT"), "epoch_start"),
    "raised oldest level": (NEW_LEVEL + edit(LEVELS, r"(LEVEL_OLDEST) \w+", r"\1 LEVEL_NEXT"), "levels > at least"),
    "removed command line": (table("clusterctl|migrate"), "clusterctl > migrate: was removed"),
    "removed option": (table("clusterctl|help|accepts|0"), "--all: was removed"),
    "flag with a value": (table("clusterctl|help|accepts|0", "--all="), "--all: was removed"),
    "further required argument": (table("clusterctl|help|at least", 1), "help > at least"),
    "fewer arguments": (table("clusterctl|help|at most", 1), "help > at most"),
    "removed exit status": (edit(MAN_PAGE, r"\[ \*124\*", "[ *125*"), "124: was removed"),
    "renamed JSON key": (edit(JSON_PAGE, "`last_host`", "`old_host`"), "Domains > last_host"),
    "renamed condition": (table("conditions|0", "x"), "types of conditions"),
    "removed route": (table("openapi|paths|/domains|post"), "POST /domains: was removed"),
    "removed parameter": (table("openapi|paths|/domains|get|parameters|0"), "query fields"),
    "required parameter": (table("openapi|paths|/domains|get|parameters|0|required", True), "it requires"),
    "required property": (table(f"{TYPES}|DomainSpec|required", ["name"]), "DomainSpec > it requires"),
    "retyped property": (table(f"{TYPES}|DomainView|properties|id", {"type": "string"}), "DomainView > id"),
    "renamed metric": (edit("tables", "TYPE gantry_ha_armed", "TYPE gantry_armed"), "gantry_ha_armed"),
    "renamed label": (edit(METRICS_PAGE, "host, role", "host, kind"), "gantry_host_role > role"),
    "changed default": (table("settings|0|default_value", "1"), "fence-share > default_value"),
    "narrower range": (table("settings|0|allowed", "a number from 1 to 60"), "fence-share > at most"),
    "removed choice": (table("settings|1|choices|0"), "on-host-stop > choices > migrate"),
    "removed key of one section": (table("cluster file", lambda keys: [*{*keys} - {"url of a repository"}]), "url"),
    "secret without its mark": (edit("proto/backup.proto", r";\s*// \[secret\]", "; //"), "secret"),
    "removed key of xl.cfg": (table("domain keys|memory"), "xl.cfg > memory"),
    "removed key of host.yaml": (edit(HOST_CONFIG, r"HOSTCONF_NUMBER\(cpus\),", ""), "host.yaml > cpus"),
    "required key of host.yaml": (edit(HOST_CONFIG, r"\(ksm, \w+", "(ksm, 0"), "host.yaml > it requires"),
}
COMPATIBLE = {
    "comment": add("command", "message CmdHostAdd", "// bool x = 9999; {"),
    "field outside of commands": add("image", "message ImageEnd", "bool x = 9999;"),
    "command": NEW_LEVEL + command("LEVEL_NEXT"),
    "field of a command": NEW_LEVEL + add("domain", "message Disk", "bytes x = 9999;  // [secret] [LEVEL_NEXT] a key"),
    "setting": NEW_LEVEL + add("policy", "enum SettingKey", "SETTING_X = 9999;  // [LEVEL_NEXT]"),
    "command line": table("clusterctl|fly", {"at least": 1, "at most": 1, "accepts": []}),
    "option": table("clusterctl|help|accepts", lambda options: ["--short", *options]),
    "optional argument": table("clusterctl|rename|at least", 1) + table("clusterctl|rename|at most", 3),
    "JSON key": edit(JSON_PAGE, "`last_host`", "`last_host`, `next_host`"),
    "route": table("openapi|paths|/x", {"get": {"operationId": "x", "parameters": [], "responses": {}}}),
    "property of a response": table(f"{TYPES}|DomainView|properties|x", {"type": "string"}),
    "help text": table("settings|0|help", "x") + table("openapi|paths|/domains|get|summary", "x"),
    "key of host.yaml": edit(HOST_CONFIG, r"\tCYAML_FIELD_END", r"\tHOSTCONF_NUMBER(x),\n\g<0>"),
}


def violations_after(changes):
    sources = dict(SOURCES)
    for change in changes:
        change(sources)
    return rules.violations(BEFORE, schemas.describe(sources))


@pytest.mark.parametrize("name", INCOMPATIBLE)
def test_incompatible_change_is_named(name):
    changes, expected = INCOMPATIBLE[name]
    (violation,) = violations_after(changes)
    assert expected in violation


@pytest.mark.parametrize("name", COMPATIBLE)
def test_compatible_addition_passes(name):
    assert violations_after(COMPATIBLE[name]) == []


def test_unknown_protobuf_syntax_is_not_ignored():
    with pytest.raises(ValueError, match="message Inner"):
        violations_after(add("image", "message ImageEnd", "message Inner {}"))


def test_saved_schemas_are_complete(tmp_path):
    schemas.save(BEFORE, tmp_path)
    assert schemas.load(tmp_path) == BEFORE
