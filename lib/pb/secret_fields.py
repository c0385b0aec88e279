#!/usr/bin/python3
"""Makes the table of the fields that hold secrets: those with "// [secret]" behind them in a .proto file.

    lib/pb/secret_fields.py TABLE FILE...

An option of the field's own would need descriptor.proto, and protobuf-c keeps none of them for the program.
"""

import re
import sys
from pathlib import Path

MARK = "[secret]"
PATTERN = re.compile(r"^message (\w+) \{|(\w+)\s*=\s*\d+;\s*// " + re.escape(MARK), re.MULTILINE)


def marked(path):
    """(message, field) of each mark, in the file's order."""
    text, message, found = path.read_text(encoding="utf-8"), None, []
    for match in PATTERN.finditer(text):
        if match[1]:
            message = match[1]
        else:
            found.append((message, match[2]))
    if len(found) != text.count(MARK):
        sys.exit(f"{path}: {MARK} has to begin the comment behind a field of a message")
    return found


def main():
    table, *protos = (Path(name) for name in sys.argv[1:])
    lines = [f'#include "proto/{path.stem}.pb-c.h"' for path in protos]
    lines += ['#include "lib/pb/secrets.h"', "", "const struct secret_field secret_fields[] = {"]
    for path in protos:
        for message, field in marked(path):
            name = re.sub(r"(?<!^)(?=[A-Z])", "_", message).lower()
            lines.append(f'\t{{&gantry__{name}__descriptor, "{field}"}},')
    table.write_text("\n".join([*lines, "\t{0},", "};", ""]), encoding="ascii")


main()
