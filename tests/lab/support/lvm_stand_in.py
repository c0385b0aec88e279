#!/usr/bin/python3
"""Replaces LVM2's program where the kernel has no device-mapper: a volume group of loop devices, for the few commands
that storage/ uses. All hosts of a lab see the same devices, and nothing is locked.

    lvm_stand_in.py DIRECTORY COMMAND ARGUMENTS...    DIRECTORY has the file `mib`, the group's size, and the volumes
"""

import fcntl
import json
import os
import subprocess
import sys
from pathlib import Path

EXTENT = 4 << 20
UNITS = {"b": 1, "s": 512, "m": 1 << 20}


def refuse(text):
    print(f"  {text}", file=sys.stderr)
    sys.exit(5)


class Group:
    def __init__(self, directory):
        self.directory = directory
        self.volumes = {path.stem: path for path in directory.glob("*.volume")}
        self.size = int((directory / "mib").read_text()) << 20
        self.free = self.size - sum(path.stat().st_size for path in self.volumes.values())

    def resize(self, path, size, had=0):
        if size - had > self.free:
            refuse(f"Insufficient free space: {(size - had) // EXTENT} extents needed, but only {self.free // EXTENT}")
        with path.open("ab") as file:
            file.truncate(size)

    def volume(self, name):
        return self.volumes.get(name) or refuse(f"Failed to find logical volume {name}")


def device(group, name):
    return Path("/dev") / group / name


def report(kind, row):
    print(json.dumps({"report": [{kind: row}]}))


def bytes_of(text):
    size = int(text[:-1]) * UNITS[text[-1]]
    return -(-size // EXTENT) * EXTENT


def option(arguments, name):
    return arguments[arguments.index(name) + 1]


def main(directory, command, *arguments):
    group = Group(directory)
    vg, _, name = arguments[-1].partition("/")
    if command == "vgs":
        shared = directory / "shared"
        lock = (shared.read_text() or "dlm") if shared.exists() else ""
        report("vg", [{"vg_size": str(group.size), "vg_free": str(group.free), "vg_lock_type": lock}])
    elif command == "lvs" and name:
        report("lv", [{"lv_size": str(group.volume(name).stat().st_size)}])
    elif command == "lvs":
        report("lv", [{"lv_name": volume, "lv_active": "active", "lv_device_open": "open"} for volume in group.volumes])
    elif command == "lvchange" and name:
        group.volume(name)
    elif command == "lvcreate":
        name = option(arguments, "-n")
        if name in group.volumes:
            refuse(f'Logical Volume "{name}" already exists in volume group "{vg}"')
        path = directory / f"{name}.volume"
        group.resize(path, bytes_of(option(arguments, "-L")))
        loop = subprocess.run(["losetup", "-f", "--show", path], check=True, stdout=subprocess.PIPE, text=True).stdout
        device(vg, name).parent.mkdir(exist_ok=True)
        device(vg, name).symlink_to(loop.strip())
    elif command == "lvextend":
        path, size = group.volume(name), bytes_of(option(arguments, "-L"))
        if size <= path.stat().st_size:
            refuse("New size given is not larger than existing size")
        group.resize(path, size, path.stat().st_size)
        subprocess.run(["losetup", "-c", device(vg, name).resolve()], check=True)
    elif command == "lvrename":
        vg, old, new = arguments[-3:]
        group.volume(old).rename(directory / f"{new}.volume")
        device(vg, old).rename(device(vg, new))
    elif command == "lvremove":
        group.volume(name).unlink()
        subprocess.run(["losetup", "-d", device(vg, name).resolve()], check=True)
        device(vg, name).unlink()


if __name__ == "__main__":
    where = Path(sys.argv[1])
    with (where / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        main(where, *sys.argv[2:])
