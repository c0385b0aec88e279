"""The lab's Linux guest with what only measurements and tests of I/O need: ioload, and the modules of virtiofs."""

import gzip
import itertools
from pathlib import Path

from .cluster import wait_until
from .initramfs import Archive, module_order, newest_kernel, read_module
from .layout import LabError

marks = itertools.count(1)


def write_initramfs(build, path):
    """Writes the guest's initramfs with a second archive behind it. `virtiofs-start` there loads the modules."""
    files = Path(build) / "tests" / "lab"
    directory, _ = newest_kernel("cloud-amd64")
    archive, script = Archive(), "#!/bin/sh\n"
    archive.add("bin/ioload", 0o100755, (files / "ioload").read_bytes())
    for module in module_order(directory, ["virtiofs"]):
        if "/fuse/" in module:
            name = f"modules/{Path(module).name}"
            archive.add(name, 0o100644, read_module(directory / module))
            script += f"insmod /{name}\n"
    archive.add("bin/virtiofs-start", 0o100755, script.encode())
    Path(path).write_bytes((files / "guest.initrd").read_bytes() + gzip.compress(archive.finish(), 1))
    return path


def read_load(line):
    """(operations, bytes, seconds) of ioload's last line."""
    fields = line.partition("LOAD ")[2].split()
    if fields[0] == "BAD":
        raise LabError(f"ioload in the guest: {line}")
    return int(fields[0]), int(fields[1]), int(fields[2]) / 1e6


def shell(cluster, name, command, timeout=60):
    """Runs a command in the guest, once, and returns what it has printed as one line."""
    mark = f"mark{next(marks)}"  # tells the answer from the echo, and from what the console remembers
    line = cluster.console(name, f"echo m''{mark[1:]} $({{ {command}; }} 2>&1) .", f"{mark} ", timeout, again=3600)
    return line.partition(f"{mark} ")[2][:-1].strip()


def load(cluster, name, arguments):
    return read_load(shell(cluster, name, f"ioload {arguments}", 300))


def qemu_arguments(cluster, name):
    """Those of the domain's present QEMU."""
    domain = wait_until(f"{name} has a pid", lambda: (d := cluster.domain(name)).get("report", {}).get("pid") and d, 30)
    return cluster.lab.exec(domain["host"], ["cat", f"/proc/{domain['report']['pid']}/cmdline"]).stdout.split("\0")


def configure_host(cluster, host, *lines):
    """Adds lines to host.yaml, and restarts the agent."""
    cluster.lab.exec(host, ["tee", "-a", "/etc/gantry/host.yaml"], input="".join(f"{line}\n" for line in lines))
    cluster.lab.service(host, "restart", "gantry-agent")
    cluster.wait_online(host)


def vhost_threads(cluster, host):
    """Returns how many queues of NICs the host's kernel serves."""
    names = cluster.lab.exec(host, ["ps", "-eL", "-o", "comm="]).stdout.split()
    return sum(name.startswith("vhost-") for name in names)
