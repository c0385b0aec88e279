"""Tests control groups and NUMA nodes, which the machine may lack, by running their unit tests with another
kernel."""

import re
import shutil
import subprocess
import time

from labkit.initramfs import BUSYBOX
from labkit.layout import find_build_dir
from labkit.linux import patience

BUILD = find_build_dir()
TESTS = ["test_resources", "test_numa"]
INIT = """#!/bin/busybox sh
/bin/busybox mount -t proc proc /proc
/bin/busybox mount -t sysfs sysfs /sys
/bin/busybox mount -t tmpfs tmpfs /tmp
/bin/busybox mount -t cgroup2 cgroup2 /sys/fs/cgroup
for test in %s; do /$test 2>&1; echo "$test ended with $?"; done
/bin/busybox poweroff -f
"""


def libraries(program):
    """What it is linked with, and the loader."""
    text = subprocess.run(["ldd", str(program)], check=True, stdout=subprocess.PIPE, text=True).stdout
    return set(re.findall(r"(/\S+) \(0x", text))


def make_initramfs(directory, target):
    for name in ("bin", "proc", "sys", "tmp", "dev"):
        (directory / name).mkdir(parents=True)
    shutil.copy(BUSYBOX, directory / "bin/busybox")
    for test in TESTS:
        shutil.copy(BUILD / "tests/unit" / test, directory / test)
    for library in set().union(*(libraries(BUILD / "tests/unit" / test) for test in TESTS)):
        (directory / library[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(library, directory / library[1:])
    (directory / "init").write_text(INIT % " ".join(TESTS))
    (directory / "init").chmod(0o755)
    names = "\n".join(str(path.relative_to(directory)) for path in sorted(directory.rglob("*")))
    with open(target, "wb") as out:
        subprocess.run(
            ["cpio", "--quiet", "-o", "-H", "newc"], cwd=directory, input=names.encode(), stdout=out, check=True
        )


def run_guest(initrd, output):
    """What the guest printed, to the file `output`, until its last test has ended: whether the machine then also powers
    off is not ours. One thread emulates both vCPUs, so that neither spins while the other waits for a busy machine."""
    command = """qemu-system-x86_64 -accel tcg,thread=single -M q35 -smp 2 -m 512M -nodefaults -no-reboot -display none
        -object memory-backend-ram,id=m0,size=256M -object memory-backend-ram,id=m1,size=256M
        -numa node,memdev=m0,cpus=0 -numa node,memdev=m1,cpus=1""".split()
    command += ["-kernel", str(BUILD / "tests/lab/guest.vmlinuz"), "-initrd", str(initrd)]
    command += ["-append", "console=ttyS0 quiet panic=-1", "-serial", f"file:{output}"]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as machine:
        deadline = time.monotonic() + patience(60)
        while time.monotonic() < deadline:
            ended = machine.poll() is not None
            text = output.read_text(errors="replace") if output.exists() else ""
            if ended or re.search(rf"{TESTS[-1]} ended with \d+\s", text):
                machine.kill()
                return text
            time.sleep(0.1)
        machine.kill()
    raise AssertionError(f"the guest hangs after this output:\n{text}")


def test_cgroup_and_numa_unit_tests_pass_in_guest_kernel(tmp_path):
    make_initramfs(tmp_path / "root", tmp_path / "initrd")
    output = run_guest(tmp_path / "initrd", tmp_path / "output")
    for test in TESTS:
        assert f"{test} ended with 0" in output, output
    assert "not seen" not in output and "test_limits_apply_in_real_cgroup" in output, output
