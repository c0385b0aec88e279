"""Describes the interfaces of this tree without their help texts, as nested dicts. rules.py says what the lists and the
keys "at least", "at most" and "it requires" mean."""

import functools
import json
import re
import subprocess

from labkit.layout import TREE, find_build_dir

COMMAND_TABLE = "clusterd/core/model/command_table.h"
LEVELS = "lib/cluster/feature_level.h"
HOST_CONFIG = "lib/base/hostconf.c"
JSON_PAGE = "docs/admin/json.md"  # a unit test keeps it equal to the output
METRICS_PAGE = "docs/admin/metrics.md"
MAN_PAGE = "docs/man/clusterctl.8.scd"
UNITS = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}
COLUMNS = 120


def read_sources():
    """Returns the texts that describe() needs, by path. "tables" is the output of dump_tables."""
    paths = [COMMAND_TABLE, LEVELS, HOST_CONFIG, JSON_PAGE, METRICS_PAGE, MAN_PAGE]
    paths += sorted(f"proto/{path.name}" for path in TREE.glob("proto/*.proto"))
    tables = subprocess.check_output([find_build_dir() / "tests/compat/dump_tables"], text=True)
    return {path: (TREE / path).read_text() for path in paths} | {"tables": tables}


@functools.cache
def protobuf(text):
    """Returns {message or enumeration: {member: "NUMBER [repeated] [TYPE] [oneof:NAME] [secret] [LEVEL]"}}."""
    text = re.sub(r";[ ]*//(?: \[(secret)\])?(?: \[(LEVEL_\w+)\])?", r" \1 \2; //", text)
    types, scopes = {}, []
    for statement, end in re.findall(r"([^{};]*)([{};])", re.sub(r"//.*|/\*[\s\S]*?\*/", "", text)):
        match statement.replace("=", " = ").split(), end:
            case ["message" | "enum", name], "{" if not scopes:
                scopes.append(name)
                types[name] = {}
            case ["oneof", name], "{":
                scopes.append(f"oneof:{name}")
            case [], "}":
                scopes.pop()
            case ["syntax" | "package" | "import" | "reserved", *_], ";":
                pass
            case tokens, ";" if "=" in tokens:
                (*kind, name), (number, *marks) = map(str.split, statement.split("=", 1))
                types[scopes[0]][name] = " ".join([number, *kind, *scopes[1:], *marks])
            case _:
                raise ValueError(f"tests/compat/schemas.py cannot read '{statement.strip()} {end}' in proto/")
    return types


def levels(text):
    numbers = {name: int(number) for name, number in re.findall(r"^\s*(LEVEL_\w+) = (\d+)", text, re.M)}
    ends = {end: numbers[name] for end, name in re.findall(r"#define LEVEL_(OLDEST|NEWEST) (\w+)", text)}
    return numbers | {"at least": ends["OLDEST"], "at most": ends["NEWEST"]}


def json_shape(schema):
    """Returns a JSON schema in short."""
    if isinstance(schema, bool):
        return schema
    if "$ref" in schema:
        return schema["$ref"].rpartition("/")[2]
    if "enum" in schema:
        return schema["enum"]
    if "anyOf" in schema:
        return {f"form {n}": json_shape(form) for n, form in enumerate(schema["anyOf"], 1)}
    if "items" in schema:
        return {"array of": json_shape(schema["items"])}
    kind = schema.get("type", "any")
    if kind != "object" and "properties" not in schema:
        return kind if isinstance(kind, str) else " or ".join(kind)
    shape = {name: json_shape(value) for name, value in schema.get("properties", {}).items()}
    if schema.get("additionalProperties"):
        shape["other keys"] = json_shape(schema["additionalProperties"])
    if schema.get("required"):
        shape["it requires"] = schema["required"]
    return shape


def api_operation(operation):
    parameters = [p for p in operation["parameters"] if p["in"] != "path"]
    shape = {"id": operation["operationId"]}
    shape |= {f"{p['in']} {p['name']}": json_shape(p["schema"]) for p in parameters}
    if required := [p["name"] for p in parameters if p.get("required")]:
        shape["it requires"] = required
    for name, body in {"body": operation.get("requestBody", {}), **operation["responses"]}.items():
        for media, content in body.get("content", {}).items():
            key = f"{name} {media}".removesuffix(" application/json")
            shape[key] = json_shape(content.get("schema", {}))
    return shape


def api(document):
    types = document["components"]["schemas"]
    operations = {f"{verb.upper()} {path}": o for path, verbs in document["paths"].items() for verb, o in verbs.items()}
    shapes = {name: api_operation(operation) for name, operation in operations.items()}
    shapes |= {name: json_shape(schema) for name, schema in types.items()}
    return shapes | {"base": document["servers"][0]["url"]}


def table_rows(page):
    """Returns (the quoted names in the first cell, the second cell) of the rows of Markdown tables."""
    return [(re.findall(r"`(\w+)`", names), cell) for names, cell in re.findall(r"^\| (`.*?)\|(.*?)\|", page, re.M)]


def json_output(page):
    sections = {section.partition("\n")[0]: table_rows(section) for section in page.split("\n## ")}
    return {title: [key for keys, _ in rows for key in keys] for title, rows in sections.items() if rows}


def metrics(text, page):
    labels = {names[0]: re.findall(r"\w+", cell) for names, cell in table_rows(page)}
    return {"types": dict(re.findall(r"^# TYPE (\w+) (\w+)", text, re.M)), "labels": labels}


def setting(description):
    shape = {key: description[key] for key in ("type", "choices", "default_value")}
    if bounds := re.search(r"(\d+)([smhd]?) to (\d+)([smhd]?)\b", description["allowed"]):
        shape |= {"at least": int(bounds[1]) * UNITS[bounds[2]], "at most": int(bounds[3]) * UNITS[bounds[4]]}
    return shape


def host_config(text):
    rows = re.findall(r'^\t(?:HOSTCONF|CYAML_FIELD)_(\w+)\("?(\w+)(.*)', text, re.M)
    required = [key for kind, key, flags in rows if kind != "NUMBER" and "OPTIONAL" not in flags]
    return {key: kind.lower() for kind, key, _ in rows} | {"it requires": required}


def describe(sources):
    """Returns the schemas by name."""
    tables = json.loads(sources["tables"])
    protos = [protobuf(text) for path, text in sources.items() if path.endswith(".proto")]
    statuses = sources[MAN_PAGE].partition("# EXIT STATUS")[2].partition("\n# ")[0]
    return {
        "protobuf": {name: members for file in protos for name, members in file.items()},
        "levels": levels(sources[LEVELS]),
        "commands": dict(re.findall(r"ROW\(\w+,[\s\\]*(\w+),[^,]+,[\s\\]*([^,]+),", sources[COMMAND_TABLE])),
        "clusterctl": tables["clusterctl"] | {"exit statuses": re.findall(r"\[ \*(\d+)\*", statuses)},
        "json": json_output(sources[JSON_PAGE]) | {"types of conditions": tables["conditions"]},
        "api": api(tables["openapi"]),
        "metrics": metrics(tables["metrics"], sources[METRICS_PAGE]),
        "settings": {description["name"]: setting(description) for description in tables["settings"]},
        "files": {
            "cluster file": sorted(set(tables["cluster file"])),
            "host.yaml": host_config(sources[HOST_CONFIG]),
            "xl.cfg": tables["domain keys"],
        },
    }


def format_json(value, indent="", label=""):
    """Returns JSON with a line for each entry of the top level, or with filled lines where that is too short."""
    line = f"{indent}{label}{json.dumps(value)}"
    if not isinstance(value, (dict, list)) or (indent and len(line) < COLUMNS):
        return line
    if isinstance(value, dict):
        items, ends = [format_json(item, f"{indent} ", f"{json.dumps(key)}: ") for key, item in value.items()], "{}"
    else:
        items, ends = [format_json(item, f"{indent} ") for item in value], "[]"
    lines = items[:1]
    for item in items[1:]:
        if indent and len(joined := f"{lines[-1]}, {item.lstrip()}") < COLUMNS:
            lines[-1] = joined
        else:
            lines.append(item)
    return "\n".join([f"{indent}{label}{ends[0]}", ",\n".join(lines), f"{indent}{ends[1]}"])


def save(schemas, directory):
    for name, schema in schemas.items():
        (directory / f"{name}.json").write_text(format_json(dict(sorted(schema.items()))) + "\n")


def load(directory):
    return {path.stem: json.loads(path.read_text()) for path in sorted(directory.glob("*.json"))}
