#!/usr/bin/python3
"""Makes the tables of the marks in .proto files: "[secret]" (secrets.h) and "[LEVEL_1_1]" (level_marks.h). They begin
the comment behind a field.

    lib/pb/field_marks.py TABLES FILE...

An option of the field's own would need descriptor.proto, and protobuf-c keeps none of them for the program.
"""

import re
import sys
from pathlib import Path

MARK = r"\[(secret|LEVEL_\w+)\]"
PATTERN = re.compile(rf"^(?:message|enum) (\w+) \{{|(\w+)\s*=\s*(\d+);\s*//((?: {MARK})+)", re.MULTILINE)
HEADERS = ["lib/cluster/feature_level.h", "lib/pb/level_marks.h", "lib/pb/secrets.h"]


def marked(path):
    """(descriptor, name, number, mark) of each mark, in the file's order."""
    text, descriptor, found = path.read_text(encoding="utf-8"), None, []
    for match in PATTERN.finditer(text):
        if match[1]:
            descriptor = f"&gantry__{re.sub(r'(?<!^)(?=[A-Z])', '_', match[1]).lower()}__descriptor"
        else:
            found += [(descriptor, match[2], match[3], mark) for mark in re.findall(MARK, match[4])]
    if len(found) != len(re.findall(MARK, text)):
        sys.exit(f"{path}: [secret] and [LEVEL_...] have to begin the comment behind a field")
    return found


def main():
    tables, *protos = (Path(name) for name in sys.argv[1:])
    marks = [mark for path in protos for mark in marked(path)]
    lines = [f'#include "{header}"' for header in [*(f"proto/{path.stem}.pb-c.h" for path in protos), *HEADERS]]
    lines += ["", "const struct secret_field secret_fields[] = {"]
    lines += [f'\t{{{of}, "{name}"}},' for of, name, _, mark in marks if mark == "secret"]
    lines += ["\t{0},", "};", "", "const struct level_mark level_marks[] = {"]
    lines += [f"\t{{{of}, {number}, {mark}}}," for of, _, number, mark in marks if mark != "secret"]
    tables.write_text("\n".join([*lines, "\t{0},", "};", ""]), encoding="ascii")


main()
