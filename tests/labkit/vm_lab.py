"""A lab whose hosts are virtual machines, with real kernels: device-mapper, iSCSI, NFS mounts, watchdogs.

    with VmLab("san", hosts=3) as lab:
        lab.exec("hostA", ["lsblk"])

What `Lab` can do it can, some 50 times slower. docs/internals/lab.md says what differs.
"""

import contextlib
import json
import os
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .accel import machine_accel
from .cluster import Cluster, wait_until
from .lab import Lab
from .layout import (
    CONTROL_PORT,
    PYTHON,
    TESTS,
    VM_STATE,
    LabError,
    control_address,
    copy_programs,
    service_environment,
    write_json,
)
from .linux import patience
from .vm_host import HARDWARE

MEMORY_MIB = 1280  # corosync locks 190 of them; programs that drop out of the page cache are translated again
BOOT_TIMEOUT_S = 120
BOOTS_AT_ONCE = 2
HOST_GONE = 255  # of vm_exec.py
CONSOLE_READ = "console.read"  # in the state directory of a host: the bytes that take_denials() has seen
DENIED = 'apparmor="DENIED"'
NO_SESSIONS = 21  # of iscsiadm


class VmLab(Lab):
    vm_memory_mib = MEMORY_MIB
    accel = "tcg"  # the CPU of its hosts has no virtualization
    deadline_scale = 10  # virtual machines without KVM stand still for seconds; whoever was out has lost its locks

    def up(self):
        began = time.monotonic()
        super().up()
        self.progress(f"hub, store and power controller are up ({time.monotonic() - began:.1f} s)")
        try:
            for host in self.hosts:
                write_json(self.host_state(host) / HARDWARE, self.hardware(host))
            with ThreadPoolExecutor(BOOTS_AT_ONCE) as pool:
                list(pool.map(self.on, self.hosts))
        except BaseException:
            self.down()
            raise
        return self

    def hardware(self, host):
        """Further arguments of a host's QEMU, for labs whose hosts have more devices. Those are always emulated."""
        return ["-accel", "kvm"] if machine_accel(self.build) == "kvm" else []

    def on(self, host):
        """Power, and then its boot to the end."""
        began = time.monotonic()
        super().on(host)
        self.wait_booted(host)
        self.progress(f"{host} has booted ({time.monotonic() - began:.1f} s)")

    def wait_booted(self, host):
        """Until it runs commands."""
        deadline = time.monotonic() + patience(BOOT_TIMEOUT_S)
        while True:
            done = self.exec(host, ["true"], check=False, timeout=BOOT_TIMEOUT_S)
            if done.returncode == 0:
                return
            if time.monotonic() > deadline:
                log = self.host_state(host) / "console.log"
                tail = log.read_text(errors="replace")[-2000:]
                raise LabError(f"{host} did not boot: {done.stderr.strip()}; the end of {log}:\n{tail}")
            time.sleep(0.3)

    def log_tails(self):
        """Also what each host's kernel and its emulator have printed."""
        yield from super().log_tails()
        for log in (self.host_state(host) / name for host in self.hosts for name in ("console.log", "init.log")):
            if log.exists():
                yield str(log.relative_to(self.state)), "\n".join(log.read_text(errors="replace").splitlines()[-10:])

    def take_denials(self):
        """Returns the kernel's lines about what AppArmor has denied on any host since the last call."""
        denials = []
        for host in self.hosts:
            read = self.host_state(host) / CONSOLE_READ
            with open(self.host_state(host) / "console.log", "rb") as console:
                start = console.seek(int(read.read_text()) if read.exists() else 0)
                text = b"".join(console.read().rpartition(b"\n")[:2])
            read.write_text(str(start + len(text)))
            denials += [f"{host}: {line}" for line in text.decode(errors="replace").splitlines() if DENIED in line]
        return denials

    def san(self, action, **arguments):
        """start, stop, kill; lun (number, mib, serial, disk), remove (number), chap (user, password), portal (number,
        up): san.py says what they do. A new LUN's answer has its disk and serial."""
        return self.command("san", request={"action": action, **arguments})

    def enter_argv(self, host, argv):
        return [*self._client(host), *map(str, argv)]

    def service(self, host, action, name=None):
        return self._query_init(host, {"action": action, "service": name})

    def clock(self, host, seconds):
        self._query_init(host, {"action": "clock", "seconds": seconds})

    def programs(self, host, build):
        return copy_programs(build, self.host_state(host))

    def host_path(self, host, path):
        """Only its logs can be read from outside; all else is on the host's own disk."""
        if not path.startswith("/var/log/gantry"):
            raise LabError(f"{path} is on the disk of {host}, a virtual machine: use exec")
        return super().host_path(host, path)

    def _client(self, host):
        """Reaches the host from the hub, as the lab's networks are seen from nowhere else."""
        try:
            qemu = json.loads((self.host_state(host) / "pid").read_text())["pid"]
        except (OSError, ValueError):
            self._require_up()
            raise LabError(f"{host} is off") from None
        supervisor = json.loads((self.state / "supervisor.json").read_text())["pid"]
        client = [PYTHON, "-ISE", str(TESTS / "labkit" / "vm_exec.py"), control_address(host), str(CONTROL_PORT)]
        return ["nsenter", "-t", str(supervisor), "-n", "--", *client, str(qemu)]

    def _query_init(self, host, request):
        done = subprocess.run(
            [*self._client(host), "--init", json.dumps(request)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=service_environment(),
            text=True,
            timeout=patience(60),
        )
        if done.returncode:
            raise LabError(f"{host}: {done.stderr.strip()}")
        reply = json.loads(done.stdout)
        if not reply.pop("ok"):
            raise LabError(f"{host}: {reply['error']}")
        return reply


class SystemdLab(VmLab):
    """Such hosts as a person installs them: systemd is their PID 1, and they have no programs of ours but those of
    the packages that they are given."""

    systemd = True

    def install_packages(self, host, files):
        directory = self.host_state(host) / "packages"
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        for file in files:
            shutil.copy(file, directory)
        argv = ["dpkg", "--install", *(f"{VM_STATE}/packages/{Path(file).name}" for file in files)]
        return self.exec(host, argv, timeout=300)


def lvm(command, *arguments):
    """A command for volume groups that several hosts share."""
    return ["lvm", command, "--config", "global/use_lvmlockd=1", *arguments]


def wait_pool(cluster, name):
    """Until every host has it."""
    on_all = f"ok on {len(cluster.lab.hosts)} hosts"

    def has_all():
        rows = cluster.ctl("pool", "list").stdout.splitlines()
        return any(row.startswith(f"{name} ") and on_all in row for row in rows)

    wait_until(f"every host has pool {name}", has_all, 120, 1)


def wait_logged_out(lab):
    """Until no host uses the SAN."""
    for host in lab.hosts:
        sessions = lambda host=host: lab.exec(host, ["iscsiadm", "-m", "session"], check=False)  # noqa: E731
        wait_until(f"{host} has logged out", lambda: sessions().returncode == NO_SESSIONS, 60, 1)


@contextlib.contextmanager
def vm_cluster(kept, name, build=None, progress=lambda text: None, kind=VmLab, hosts=3, links=1):
    """A Cluster of such hosts with fence devices and an NFS pool. kept: the lab of this name, made if it is not
    up, and left up; None: one that ends with this, called `name` and a number."""
    lab = kind(kept or f"{name}-{os.getpid()}", hosts, build, with_parent=None if kept else os.getpid())
    with contextlib.nullcontext() if kept else lab:
        if not lab.is_up():
            lab.up()
        elif kept:
            for host in lab.hosts:
                lab.install(host, lab.build)  # what was built since
        cluster = Cluster(lab, progress, links=links)
        if lab.exec(lab.hosts[0], ["test", "-e", "/etc/gantry/host.yaml"], check=False).returncode:
            cluster.create_all()
        else:
            cluster.switch_on(timeout=300)
        yield cluster


def is_vm_lab(state):
    """Whether the lab that is up in this state directory has such hosts."""
    try:
        return bool(json.loads((Path(state) / "lab.json").read_text())["vm_memory_mib"])
    except (OSError, ValueError, KeyError):
        return False
