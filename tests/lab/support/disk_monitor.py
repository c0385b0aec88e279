"""Writes to the disks of guests that leave them alone, through a further monitor of their QEMU, and compares images
with what was written. The requests enter at the guest's virtio disk, so they take the way of the guest's own."""

import contextlib
import json
import socket
import subprocess
import tempfile
from pathlib import Path

MIB = 1 << 20
WRAPPER = """#!/bin/sh
for argument; do
    case $argument in guest=*)
        name=${argument#guest=}
        socket=$(dirname "$(readlink -f "$0")")/$(hostname)-${name%%,*}.qmp
        rm -f "$socket"
        set -- "$@" -qmp "unix:$socket,server=on,wait=off"
    esac
done
exec /usr/bin/qemu-system-x86_64 "$@"
"""


class Monitors:
    """Gives each QEMU of the cluster that monitor. Call install() again for a host that has booted."""

    def __init__(self, cluster, directory):
        self.cluster, self.directory = cluster, directory
        self.wrapper = directory / "qemu-system-x86_64"
        self.wrapper.write_text(WRAPPER)
        self.wrapper.chmod(0o755)
        for host in cluster.lab.hosts:
            self.install(host)

    def install(self, host):
        self.cluster.lab.exec(host, ["ln", "-sf", str(self.wrapper), "/run/lab/bin/"])

    def request(self, guest, command, **arguments):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(120)
            connection.connect(f"{self.directory}/{self.cluster.domain(guest)['host']}-{guest}.qmp")
            with connection.makefile("rw") as qmp:
                for message in ({"execute": "qmp_capabilities"}, {"execute": command, "arguments": arguments}):
                    print(json.dumps(message), file=qmp, flush=True)
                    reply = next(line for line in map(json.loads, qmp) if "return" in line or "error" in line)
                    assert "return" in reply, reply
        return reply["return"]


@contextlib.contextmanager
def monitors_of(cluster):
    with tempfile.TemporaryDirectory() as directory:
        Path(directory).chmod(0o1777)
        yield Monitors(cluster, Path(directory))


class GuestDisk:
    """A guest's disk xvda, and the content that it should have."""

    def __init__(self, monitors, guest, mib):
        self.monitors, self.guest, self.expected, self.pattern = monitors, guest, bytes(mib * MIB), 0

    def write(self, at_mib, mib=1):
        """Each write has another pattern."""
        self.pattern += 1
        self._fill(f"-P {self.pattern}", self.pattern, at_mib, mib)

    def discard(self, at_mib, mib):
        self._fill("-z -u", 0, at_mib, mib)

    def _fill(self, options, byte, at_mib, mib):
        for command in (f"write {options} {at_mib}M {mib}M", "flush"):
            line = f'qemu-io -d /machine/peripheral/vdev-xvda/virtio-backend "{command}"'
            assert not self.monitors.request(self.guest, "human-monitor-command", **{"command-line": line})
        start, end = at_mib * MIB, (at_mib + mib) * MIB
        self.expected = self.expected[:start] + bytes([byte]) * (end - start) + self.expected[end:]

    def grow(self, mib):
        self.expected = self.expected.ljust(mib * MIB, b"\0")

    def mib_seen_by_guest(self):
        (disk,) = (block for block in self.monitors.request(self.guest, "query-block") if "vdev-xvda" in block["qdev"])
        return disk["inserted"]["image"]["virtual-size"] // MIB

    def assert_is_in(self, image):
        """The raw image of a replica is longer than its disk."""
        content = content_of(image)
        assert len(content) == len(self.expected) or (image.suffix == ".raw" and len(content) > len(self.expected))
        blocks = range(0, len(self.expected), MIB)
        wrong = [at // MIB for at in blocks if content[at : at + MIB] != self.expected[at : at + MIB]]
        assert not wrong, f"{image} differs in these MiB: {wrong}"


def content_of(image):
    if image.suffix == ".raw":
        return image.read_bytes()
    with tempfile.NamedTemporaryFile() as flat:
        subprocess.run(["qemu-img", "convert", "-U", "-f", "qcow2", "-O", "raw", image, flat.name], check=True)
        return Path(flat.name).read_bytes()


def add_bare_guest(monitors, name, pool, image_format, mib=16, host="hostA", used_mib=1):
    """Creates POOL/NAME and a running domain with it, whose guest fills used_mib of its memory."""
    cluster = monitors.cluster
    cluster.ctl("vol", "create", f"{pool}/{name}", f"{mib}M", "--format", image_format, host=host)
    disk = f"disk = ['{pool}/{name},{image_format},xvda,rw']"
    options = {"memory": 32, "mb": used_mib, "rate": 0, "extra": "gw.tick_ms=500"}
    cluster.add_guest(name, host=host, at=host, bare=True, disk=False, more=[disk], **options)
    return GuestDisk(monitors, name, mib)
