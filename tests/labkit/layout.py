"""Names, addresses and paths that the parts of a lab share.

The addresses are the same in every lab: each has network namespaces of its own.
"""

import json
import os
import re
import shutil
import time
from pathlib import Path

HOSTS_MAX = 200
NAME_PATTERN = re.compile(r"[a-z0-9][a-z0-9_.-]{0,31}\Z")

PYTHON = "/usr/bin/python3"
HUB_ADDRESS = "10.79.0.254"
GUEST_HUB_ADDRESS = "10.80.0.254"
CONTROL_HUB_ADDRESS = "10.81.0.254"  # only where hosts are virtual machines: how commands reach them
CONTROL_PORT = 6231
LINK_NETWORKS = ("10.79.0", "10.82.0", "10.83.0")  # of the cluster links; all use the cluster cable
POWER_PORT = 6230
TICK_PORT = 7900
SAN_PORTALS = ("10.79.0.251", "10.79.0.252")
SAN_TARGET = "iqn.2026-12.lab.gantry:san"
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
HOST_BIN = "/run/lab/bin"
NOTIFY_SOCKET = "/run/lab/notify"
WATCHDOG_FIFO = "/run/lab/watchdog"
CLOCK_FILE = "/run/lab/clock"
SYNC_DELAY_FILE = "/run/lab/sync-delay"
VM_STATE = "/run/lab/state"  # its state directory, as a host that is a virtual machine sees it
VM_KVM = "kvm"  # a file in that directory: the host loads KVM at each boot
VM_ROOT = "root"  # a link in that directory: the host has this system instead of the machine's
VM_INIT_SOCKET = "/run/lab/init.sock"
HOST_PATH = f"{HOST_BIN}:{SYSTEM_PATH}"

# For every Linux that the lab emulates: its defences against a real processor and its self-tests only cost time there.
KERNEL_OPTIONS = "console=ttyS0 quiet mitigations=off cryptomgr.notests"
# The lab's own guest also does without tracing, certificates and TCP's CUBIC. It then boots in half of the time.
GUEST_OPTIONS = (
    f"{KERNEL_OPTIONS} initcall_blacklist=cubictcp_register,load_system_certificate_list,crypto_kdf108_init,"
    "init_blk_tracer,tracer_init_tracefs,trace_eval_init,slab_sysfs_init"
)

# Where a build directory has the programs of a host.
PROGRAMS = {
    "clusterd": "clusterd/daemon",
    "gantry-agent": "agent/daemon",
    "gantry-apparmor": "agent/apparmor",
    "clusterctl": "clusterctl",
    "gantry-httpd": "api/httpd",
    "gantry-backup": "storage/backup/program",
    "gantry-bootloader": "lib/boot",
    "gantry-firmware": "hypervisor/firmware",
    "gantry-log": "lib/sandbox",
    "gantry-sandbox": "lib/sandbox",
    "gantry-import": "clusterctl",
    "gantry-report": "clusterctl",
    "gantry-notify": "clusterd/notify",
    "gantry-pool": "storage",
    "gantry-export": "storage/export",
    "gantry-replica": "storage/replica",
    "gantry-selftest-guest": "hypervisor/bareguest",
    "gantry-xenstored": "hypervisor/xenstore",
    "gantry-backup-disk.so": "storage/backup/program",  # beside it
}

# What a host keeps over a power loss, as it would on its disk: path in the host -> directory in the state directory.
DURABLE = {
    "/etc/corosync": "etc-corosync",
    "/var/lib/corosync": "var-lib-corosync",
    "/etc/gantry": "etc-gantry",
    "/var/lib/gantry": "var-lib-gantry",
    "/var/log/gantry": "var-log-gantry",
}

TESTS = Path(__file__).resolve().parent.parent
TREE = TESTS.parent
SYSROOT = TREE / "build" / "sysroot"  # the packages that tools/setup unpacks instead of installing them


class LabError(Exception):
    """What went wrong, with the thing it went wrong with, for the user to read."""


def find_build_dir(chosen=None):
    """Whose programs are tried: the one that was asked for, or that of GANTRY_BUILD, or build/."""
    return Path(chosen or os.environ.get("GANTRY_BUILD") or TREE / "build").absolute()


def host_names(count):
    """hostA to hostZ, then host27 and so on."""
    return [f"host{chr(ord('A') + i) if i < 26 else i + 1}" for i in range(count)]


def host_number(name):
    suffix = name.removeprefix("host")
    return int(suffix) if suffix.isdigit() else ord(name[-1]) - ord("A") + 1


def host_address(name):
    return f"10.79.0.{host_number(name)}"


def link_address(name, link):
    """A host's address on a cluster link. Hosts have those after link 0 only if they are given them."""
    return f"{LINK_NETWORKS[link]}.{host_number(name)}"


def chosen_addresses(host_state, default):
    """Those of Lab.choose_addresses(), from the host's state directory."""
    chosen = Path(host_state) / "addresses"
    return chosen.read_text().split() if chosen.exists() else [default]


def add_address_command(address):
    """A line for `ip -batch` that gives a host an address on the cluster cable."""
    return f"addr replace {address}/64 dev eth0 nodad" if ":" in address else f"addr replace {address}/24 dev eth0"


def control_address(name):
    return f"10.81.0.{host_number(name)}"


def link_names(name):
    """The hub's ends of a host's two cables: cluster network, guests' network."""
    suffix = name.removeprefix("host")
    return f"lab{suffix}", f"guest{suffix}"


def check_name(name):
    if not NAME_PATTERN.match(name):
        raise LabError(f"lab name {name!r}: use up to 32 of a-z 0-9 _ . -, beginning with a letter or digit")
    return name


def state_base():
    """Directory that holds the state directories of all labs: GANTRY_LAB_DIR, else below /run, else below TMPDIR."""
    chosen = os.environ.get("GANTRY_LAB_DIR")
    if chosen:
        return Path(chosen).absolute()
    if os.access("/run", os.W_OK):
        return Path("/run/gantry-lab")
    return Path(os.environ.get("TMPDIR", "/tmp")) / "gantry-lab"


def state_dir(name):
    return state_base() / check_name(name)


def service_environment():
    """Environment of everything that runs in a host: nothing of the caller's but what steers sanitizers and tests."""
    kept = {key: value for key, value in os.environ.items()
            if key.startswith(("ASAN_", "UBSAN_", "LSAN_", "GANTRY_"))}
    kept.pop("GANTRY_LAB_DIR", None)
    return {**kept, "PATH": HOST_PATH, "HOME": "/root", "LANG": "C.UTF-8", "TERM": os.environ.get("TERM", "dumb")}


def copy_programs(build, state):
    """Copies of a build's programs for a virtual machine: what was replaced under its feet it would see in pieces.
    Returns them as it sees them."""
    directory = f"programs/{time.time_ns()}"
    (state / directory).mkdir(parents=True)
    for program, place in PROGRAMS.items():
        if (build / place / program).exists():
            shutil.copy2(build / place / program, state / directory / program)
    return {program: f"{VM_STATE}/{directory}/{program}" for program in PROGRAMS}


def write_json(path, value):
    """Replace a file whole, so that a reader never sees half of it."""
    path = Path(path)
    fresh = path.with_name(path.name + ".new")
    fresh.write_text(json.dumps(value) + "\n")
    fresh.rename(path)
