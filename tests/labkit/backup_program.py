"""Runs gantry-backup as the agent does: one job on its standard input, steps on its standard output."""

import ast
import contextlib
import re
import struct
import subprocess
import time

from .layout import PROGRAMS, TREE

HEADER = struct.Struct(">2sBBI")
KIND = 7  # FRAME_BACKUP in lib/rpc/frame.h
FIELD = re.compile(r'\s*(\w+)(?: (\{)|: (?:"(.*)"|(\S+)))$')


def text_of(fields):
    """A message in protobuf's text format: dicts are messages, lists repeated fields, str and bytes are quoted."""
    lines = []
    for name, value in fields.items():
        for item in value if isinstance(value, list) else [value]:
            if isinstance(item, dict):
                lines.append(f"{name} {{ {text_of(item)} }}")
            elif isinstance(item, (bytes, str)) and not (isinstance(item, str) and item.startswith("BACKUP_VERB_")):
                raw = item if isinstance(item, bytes) else item.encode()
                octal = "".join(f"\\{byte:03o}" for byte in raw)
                lines.append(f'{name}: "{octal}"')
            else:
                lines.append(f"{name}: {item}")
    return " ".join(lines)


def fields_of(lines):
    """The reverse, for what protoc prints: each field is a list."""
    fields = {}
    for line in lines:
        found = FIELD.match(line)
        if not found:
            break  # the end of a message
        name, message, text, number = found.groups()
        # protoc escapes as C does, and so does Python.
        value = fields_of(lines) if message else number or ast.literal_eval(f'b"{text}"').decode(errors="replace")
        fields.setdefault(name, []).append(value)
    return fields


def protoc(how, message, data):
    command = ["protoc", f"-I{TREE}", f"--{how}=gantry.{message}", "proto/backup.proto"]
    return subprocess.run(command, input=data, check=True, capture_output=True, cwd=TREE).stdout


class BackupError(Exception):
    """The text is that of the last step."""


class BackupProcess:
    """One gantry-backup. `steps` has those that it has sent; each is a dict of lists. enter: see Lab.enter_argv()"""

    def __init__(self, build, verb, enter=(), **fields):
        payload = protoc("encode", "BackupJob", text_of({"verb": f"BACKUP_VERB_{verb}", **fields}).encode())
        self.steps = []
        self.process = subprocess.Popen(
            [*enter, build / PROGRAMS["gantry-backup"] / "gantry-backup"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        self.process.stdin.write(HEADER.pack(b"Gy", 1, KIND, len(payload)) + payload)
        self.process.stdin.flush()

    def step(self):
        """The next step; None: there are no more."""
        header = self.process.stdout.read(HEADER.size)
        if not header:
            return None
        payload = self.process.stdout.read(HEADER.unpack(header)[3])
        self.steps.append(fields_of(iter(protoc("decode", "BackupStep", payload).decode().splitlines())))
        return self.steps[-1]

    def wait(self):
        """All steps. Raises BackupError if the job has failed."""
        while self.step() is not None:
            pass
        self.process.wait()
        self.process.stdin.close()
        last = self.steps[-1] if self.steps else {}
        if "error" in last or "ended" not in last:
            raise BackupError(last.get("error", ["gantry-backup has ended without a result"])[0])
        return self.steps

    def end(self):
        """Closes standard input, as the agent does, also when it is killed. Returns the seconds until the end."""
        began = time.monotonic()
        self.process.stdin.close()
        self.process.stdout.read()
        self.process.wait()
        return time.monotonic() - began


@contextlib.contextmanager
def served_disk(build, socket, **fields):
    """The address of a disk of a backup, for qemu-img."""
    process = BackupProcess(build, "SERVE", socket=str(socket), **fields)
    try:
        if "ready" not in (process.step() or {}):
            process.wait()
        yield f"nbd+unix:///?socket={socket}", process
    finally:
        process.end()
