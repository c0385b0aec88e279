"""libvirt's migrations compared with ours and plain QEMU's: `tools/bench migration --peers`.

One libvirtd in each of two hosts of the lab, one guest that goes to and fro between them. All that they write is in
the hosts' own
/run: they see nothing of a libvirt of the machine itself, and nothing is left when the lab ends, however it ends.
"""

import re
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from labkit import linux, qemu_release
from labkit.cluster import wait_until
from labkit.layout import GUEST_OPTIONS, LabError, host_address

from . import silence

NAME = "peer"
ADDRESS = "10.80.0.250"  # the cluster's guests count up from 51
BRIDGE = "gbr0"  # of the agents, which make it with a host's first domain
HOME = "/run/libvirt-peer"
URI = "qemu:///system"
DOWNTIME_LIMIT_MS = 100  # as the others; libvirt's own default is 300
BOOT_TIMEOUT_S = 180
MIGRATE_TIMEOUT_S = 300
SETTLE_S = 1
CHANGE_S = 0.4  # virsh ends so soon after the guest runs again
EVENT = re.compile(r"^event MIGRATION at ([0-9.]+) for domain .*\"status\":\"(setup|completed)\"", re.MULTILINE)

# The key in the results -> options of virsh migrate. The libvirtds speak plain TCP to each other, and so the tunnel
# is not encrypted:
# by TLS it would be slower.
KINDS = {
    "libvirt": lambda target: [],
    "libvirt_tunnelled": lambda target: ["--p2p", "--tunnelled"],
    "libvirt_tls": lambda target: ["--tls", "--migrateuri", f"tcp://{target}", "--tls-destination", target],
}
# What each of ours is to be compared with.
RIVALS = {"direct": ["libvirt"], "secure": ["libvirt_tunnelled", "libvirt_tls"]}

LIBVIRTD_CONF = """\
listen_tls = 0
listen_tcp = 1
auth_tcp = "none"
"""

QEMU_CONF = f"""\
user = "root"
group = "root"
dynamic_ownership = 0
remember_owner = 0
security_driver = "none"
cgroup_controllers = [ ]
namespaces = [ ]
stdio_handler = "file"
migrate_tls_x509_cert_dir = "{HOME}/tls"
migrate_tls_x509_verify = 1
"""

# The two hosts have one machine's identity: without a host_uuid each, libvirt refuses to migrate from one to the other.
START = f"""\
mkdir {HOME}
cp -R "$0"/. {HOME}
mkdir {HOME}/lib {HOME}/log {HOME}/cache
echo "host_uuid = \\"$(cat /proc/sys/kernel/random/uuid)\\"" >> {HOME}/etc/libvirtd.conf
mount --bind {HOME}/etc /etc/libvirt
for directory in lib log cache; do mount --bind {HOME}/$directory /var/$directory/libvirt; done
[ -e /sys/class/net/{BRIDGE} ] || ip link add {BRIDGE} type bridge forward_delay 0
ip link set eth1 master {BRIDGE}
ip link set {BRIDGE} up
libvirtd --listen --daemon
virsh -c {URI} qemu-monitor-event --event MIGRATION --loop < /dev/null > {HOME}/events 2>&1 &
"""

# libvirt rounds a domain's memory up to whole MiB, and QEMU before 9.0 then takes a path that is quicker and loses
# pages under TCG. Ours
# and the raw guest have 8 KiB less to avoid it; this one gets them taken off between libvirt and QEMU.
EMULATOR = """\
#!/bin/bash
exec qemu-system-x86_64 "${{@/\\"size\\":{rounded}/\\"size\\":{wanted}}}" -m {wanted_kib}k
"""

NO_DEFAULT_DEVICES = "<controller type='usb' model='none'/><memballoon model='none'/>"
DOMAIN = """\
<domain type='{kind}'>
  <name>{name}</name>
  <memory unit='MiB'>{memory}</memory>
  <os>
    <type arch='x86_64' machine='pc-q35-7.2'>hvm</type>
    <kernel>{kernel}</kernel>{initrd}<cmdline>{command_line}</cmdline>
  </os>
  <features><acpi/></features>
  <cpu mode='custom' match='exact' check='none'><model fallback='forbid'>qemu64</model></cpu>
  <devices>
    <emulator>{home}/qemu</emulator>
    <interface type='bridge'><source bridge='{bridge}'/><model type='virtio'/></interface>
    <serial type='null'/>
    {omitted}
  </devices>
</domain>
"""


def make_certificates(directory, addresses):
    """A CA for this run, and one certificate that both hosts show as server and as client, under the names that QEMU
    looks for."""
    new = ["openssl", "req", "-x509", "-nodes", "-days", "2", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
    names = ",".join(f"IP:{address}" for address in addresses)
    for argv in (
        [
            "-subj",
            "/CN=bench CA",
            "-keyout",
            "ca-key.pem",
            "-out",
            "ca-cert.pem",
            "-addext",
            "keyUsage=critical,keyCertSign",
        ],
        [
            "-subj",
            "/CN=bench host",
            "-CA",
            "ca-cert.pem",
            "-CAkey",
            "ca-key.pem",
            "-keyout",
            "server-key.pem",
            "-out",
            "server-cert.pem",
            "-addext",
            "basicConstraints=critical,CA:FALSE",
            "-addext",
            "keyUsage=critical,digitalSignature,keyEncipherment",  # QEMU 10 demands both
            "-addext",
            "extendedKeyUsage=serverAuth,clientAuth",
            "-addext",
            f"subjectAltName={names}",
        ],
    ):
        done = subprocess.run([*new, *argv], cwd=directory, capture_output=True, text=True)
        if done.returncode != 0:
            raise LabError(f"openssl made no certificate for libvirt: {done.stderr}")
    (directory / "ca-key.pem").unlink()
    for kind in ("cert", "key"):
        (directory / f"client-{kind}.pem").symlink_to(f"server-{kind}.pem")


def qemu_total_ms(events):
    """QEMU's own time for the last migration away from a host, by the times that its events bear; None while it is
    not over.

    `virsh domtaskinfo --completed` does not tell it: the time there is libvirt's, and the bandwidth is often that of
    the last moment.
    """
    at = {status: float(seconds) for seconds, status in EVENT.findall(events)}
    took = at.get("completed", 0) - at.get("setup", 0)
    return round(took * 1000) if "setup" in at and took > 0 else None


class LibvirtGuest:
    """The lab's guest under libvirt. The lab must be up, and its end is the end of all this."""

    def __init__(self, lab, hosts, memory, command_line, bare, default_devices=False):
        self.lab, self.hosts, self.turn, self.memory = lab, hosts, 0, memory
        kernel, initrd = lab.guest_files(bare)
        wanted_kib = qemu_release.safe_memory_kib(memory, lab.accel)
        with tempfile.TemporaryDirectory(prefix="gantry-bench-") as name:
            directory = Path(name)
            for part in ("etc", "tls"):
                (directory / part).mkdir()
            make_certificates(directory / "tls", [host_address(host) for host in hosts])
            (directory / "etc" / "libvirtd.conf").write_text(LIBVIRTD_CONF)
            (directory / "etc" / "qemu.conf").write_text(QEMU_CONF)
            (directory / "qemu").write_text(
                EMULATOR.format(rounded=memory << 20, wanted=wanted_kib << 10, wanted_kib=wanted_kib)
            )
            (directory / "qemu").chmod(0o755)
            (directory / "domain.xml").write_text(
                DOMAIN.format(
                    kind="kvm" if lab.accel == "kvm" else "qemu",
                    name=NAME,
                    memory=memory,
                    kernel=kernel,
                    initrd=f"<initrd>{initrd}</initrd>" if initrd else "",
                    home=HOME,
                    bridge=BRIDGE,
                    omitted="" if default_devices else NO_DEFAULT_DEVICES,
                    command_line=f"{GUEST_OPTIONS} gw.ip={ADDRESS} gw.tick_ms=1 {command_line}",
                )
            )
            for host in hosts:
                lab.exec(host, ["sh", "-ec", START, name])
        began = time.monotonic()
        self.virsh(hosts[0], "create", f"{HOME}/domain.xml")
        got = self.virsh(hosts[0], "qemu-monitor-command", NAME, '{"execute":"query-memory-size-summary"}')
        if f'"base-memory":{wanted_kib << 10},' not in got:
            raise LabError(
                f"libvirt's guest was to have {wanted_kib} KiB, but QEMU says {got.strip()}: "
                f"see EMULATOR in bench_libvirt.py"
            )
        if not lab.observer.wait_tick(ADDRESS, since=began, timeout=BOOT_TIMEOUT_S):
            raise LabError(f"libvirt's guest sent no tick within {BOOT_TIMEOUT_S} s")

    def virsh(self, host, *arguments):
        return self.lab.exec(host, ["virsh", "-c", URI, *arguments], timeout=MIGRATE_TIMEOUT_S).stdout

    def set_paused(self, paused):
        self.virsh(self.hosts[self.turn % 2], "suspend" if paused else "resume", NAME)

    def migrate(self, kind):
        """One move to the other host; its figures in ms."""
        source, target = self.hosts[self.turn % 2], self.hosts[(self.turn + 1) % 2]
        address = host_address(target)
        linux.warm_memory(self.memory)
        self.virsh(source, "migrate-setmaxdowntime", NAME, str(DOWNTIME_LIMIT_MS))
        began = time.monotonic()
        self.virsh(source, "migrate", "--live", *KINDS[kind](address), NAME, f"qemu+tcp://{address}/system")
        ended = time.monotonic()
        self.turn += 1
        time.sleep(SETTLE_S)
        if self.lab.observer.faults(ADDRESS, since=began):
            raise LabError(f"the guest was harmed by its migration ({kind}): what was measured is worth nothing")
        total_ms = wait_until(
            "libvirt tells of QEMU's last event",
            lambda: qemu_total_ms(self.lab.exec(source, ["cat", f"{HOME}/events"]).stdout),
            10,
        )
        return {
            "total_ms": total_ms,
            "command_ms": (ended - began) * 1000,
            **silence.of_run(self.lab.observer.silences(ADDRESS, began, ended - CHANGE_S)),
        }

    def migrate_each(self):
        """One move of every kind."""
        return {kind: self.migrate(kind) for kind in KINDS}


def median(values):
    return round(statistics.median(values), 2)


def ratio(runs, others):
    return median([one["total_ms"] / other["total_ms"] for one, other in zip(runs, others)])


def format_run(kind, run):
    return f"{kind} {run['total_ms']} ms (command {run['command_ms']:.0f}, {silence.describe(run)})"


def add_results(result, runs):
    """Add libvirt's figures to the result of bench_migration, and to ours how they compare. `runs`: kind or plane ->
    its runs."""
    for kind in KINDS:
        mine = runs[kind]
        result[kind] = {
            "total_ms": median([run["total_ms"] for run in mine]),
            "command_ms": median([run["command_ms"] for run in mine]),
            "beyond_qemu_ms": median([run["command_ms"] - run["total_ms"] for run in mine]),
            **silence.summary(mine),
            "runs_ms": [run["total_ms"] for run in mine],
            "ratio_to_raw": ratio(mine, runs["raw"]),
        }
    for plane, rivals in RIVALS.items():
        for rival in rivals:
            result[plane][f"ratio_to_{rival}"] = ratio(runs[plane], runs[rival])
