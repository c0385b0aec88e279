"""Switches a mount namespace between the QEMU of Debian 12 and that of Debian 13.

    python3 -m labkit.qemu_release RELEASE              switches the current namespace, such as a host of a lab
    python3 -m labkit.qemu_release RELEASE COMMAND...   runs the command in a new one

The machine has one of them. `tools/setup qemu` unpacks the packages of the other, and an overlay puts them over /usr:
programs, modules, BIOS and virtiofsd change at once, and processes that run keep their files, as after `apt install`.
Files that only the machine's packages have remain.
"""

import os
import subprocess
import sys
from pathlib import Path

from . import linux
from .layout import PYTHON, SYSROOT, SYSTEM_PATH, TESTS, LabError

RELEASES = ("7.2", "10")
MOUNT_SOURCE = "other-qemu"


def argv(release, *command):
    """Returns the command line that calls this module."""
    return ["env", f"PYTHONPATH={TESTS}", PYTHON, "-B", "-m", "labkit.qemu_release", release, *command]


def is_current(release):
    version = subprocess.check_output(["qemu-img", "--version"], text=True, env={"PATH": SYSTEM_PATH})
    return version.startswith(f"qemu-img version {release}.")


def safe_memory_kib(mib, accel):
    """Returns the size that the agent gives a guest: under TCG, QEMU 7.2 loses pages of a multiple of 256 KiB."""
    return mib * 1024 - (8 if accel == "tcg" and is_current("7.2") else 0)


def switch(release):
    """Gives the caller's mount namespace this release. Its mounts must be private."""
    if release not in RELEASES:
        raise LabError(f"there is no QEMU {release}: use {' or '.join(RELEASES)}")
    if is_current(release):
        return
    if f"{MOUNT_SOURCE} /usr " in Path("/proc/self/mounts").read_text():
        linux.detach("/usr")
        return
    unpacked = (SYSROOT / f"qemu-{release}/usr").resolve()
    if not unpacked.exists():
        raise LabError(f"QEMU {release} is missing in {SYSROOT}: run 'tools/setup qemu'")
    linux.mount(MOUNT_SOURCE, "/usr", "overlay", linux.MS_RDONLY, f"lowerdir={unpacked}:/usr")


def main(release, *command):
    if command:
        linux.unshare(linux.CLONE_NEWNS)
        linux.make_mounts_private()
    try:
        switch(release)
    except LabError as error:
        sys.exit(str(error))
    if command:
        os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
