"""The part of the plugin protocol, version 6, that this provider uses.

Only the names of the calls and the numbers and types of the fields are on the wire; all other names are ours. A field
is "NUMBER NAME TYPE", and * marks a repeated one.
"""

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

SERVICE = "tfplugin6.Provider"
ERROR, WARNING = 1, 2
ONE_OBJECT, LIST_OF_OBJECTS = 1, 2

PARTS = {
    "Value": "1 msgpack bytes",
    "Stored": "1 json bytes",
    "Diagnostic": "1 severity int32, 2 summary string, 3 detail string",
    "Step": "1 name string",
    "Path": "1 steps *Step",
    "Attribute": "1 name string, 2 type bytes, 3 about string, 4 required bool, 5 optional bool, 6 computed bool, "
    "7 sensitive bool, 10 nested Nested",
    "Nested": "1 attributes *Attribute, 3 shape int32",
    "Block": "2 attributes *Attribute, 4 about string",
    "Schema": "2 block Block",
    "NamedSchema": "1 kind string, 2 schema Schema",
    "Features": "2 schema_may_be_cached bool",
    "Imported": "1 kind string, 2 state Value",
}
# The fields of each call's request and reply.
CALLS = {
    "GetProviderSchema": (
        "",
        "1 provider Schema, 2 resources *NamedSchema, 4 diagnostics *Diagnostic, 6 features Features",
    ),
    "ValidateProviderConfig": ("", "2 diagnostics *Diagnostic"),
    "ConfigureProvider": ("2 config Value", "1 diagnostics *Diagnostic"),
    "ValidateResourceConfig": ("1 kind string, 2 config Value", "1 diagnostics *Diagnostic"),
    "UpgradeResourceState": ("1 kind string, 3 stored Stored", "1 state Value, 2 diagnostics *Diagnostic"),
    "ReadResource": (
        "1 kind string, 2 state Value, 3 private string",
        "1 state Value, 2 diagnostics *Diagnostic, 3 private string",
    ),
    "PlanResourceChange": (
        "1 kind string, 2 state Value, 4 config Value, 5 private string",
        "1 plan Value, 2 replaced_for *Path, 3 private string, 4 diagnostics *Diagnostic",
    ),
    "ApplyResourceChange": (
        "1 kind string, 2 state Value, 3 plan Value, 5 private string",
        "1 state Value, 2 private string, 3 diagnostics *Diagnostic",
    ),
    "ImportResourceState": ("1 kind string, 2 id string", "1 imported *Imported, 2 diagnostics *Diagnostic"),
    "StopProvider": ("", ""),
}


def message_classes():
    """Returns the classes of request and reply for each call."""
    file = descriptor_pb2.FileDescriptorProto(name="plugin", syntax="proto3")
    bodies = {f"{call}{side}": fields for call, pair in CALLS.items() for side, fields in enumerate(pair)}
    for message_name, fields in (PARTS | bodies).items():
        message = file.message_type.add(name=message_name)
        for number, name, kind in (field.split() for field in fields.split(",") if field):
            label, kind = "LABEL_REPEATED" if kind[0] == "*" else "LABEL_OPTIONAL", kind.lstrip("*")
            typed = {"type": "TYPE_MESSAGE", "type_name": kind} if kind in PARTS else {"type": f"TYPE_{kind.upper()}"}
            message.field.add(name=name, number=int(number), label=label, **typed)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    class_of = message_factory.MessageFactory(pool).GetPrototype
    return {call: [class_of(pool.FindMessageTypeByName(f"{call}{side}")) for side in (0, 1)] for call in CALLS}
