"""What tests can rely on when a message is reworded: exit statuses, reason codes and the kinds of findings.

Status and Reason are read from proto/common.proto, so a name that does not exist raises an error.
"""

import enum
import json
import re

from .layout import TESTS


def _read_enum(name, prefix):
    proto = (TESTS.parent / "proto/common.proto").read_text()
    body = re.search(rf"^enum {name} {{(.*?)^}}", proto, re.M | re.S)[1]
    return {symbol: int(number) for symbol, number in re.findall(rf"^\s*{prefix}(\w+) = (\d+)", body, re.M)}


Status = enum.IntEnum("Status", _read_enum("Status", "STATUS_"))
Reason = enum.Enum("Reason", _read_enum("ReasonCode", "REASON_"))


def reason_codes(item):
    """The Reasons of a domain, host, task or volume from Cluster.json(); none if its reason is only a text."""
    return [Reason[symbol.upper()] for symbol in (item.get("why") or {}).get("codes", [])]


def finding_kinds(done):
    """The kinds of the findings that a check, such as `cluster verify`, has printed with `-o json`."""
    assert done.stdout, f"the check did not run: {done.stderr}"
    return {finding["kind"] for finding in json.loads(done.stdout)["findings"]}


def assert_refused(done, status, *names):
    """The command has ended with this Status, and its error names these objects, options or commands."""
    __tracebackhide__ = True  # pytest shows the caller
    assert done.returncode == status, f"exit status {done.returncode} instead of {status!r}: {done}"
    for name in names:
        assert name in done.stderr, f"{name!r} is not in: {done.stderr}"
