"""PID 1 of a host that is a virtual machine: sets up mounts, devices and the network, and starts the services like
any lab host.

Started by the initramfs of vm_host.py. Reads boot.json in the host's state directory, which it mounts.
"""

import json
import os
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path

from . import linux
from .hostinit import AGENT_WATCHDOG_S, CLUSTERD_WATCHDOG_S, Init, Service, link_programs, make_run
from .layout import (
    DURABLE,
    HOST_PATH,
    SAN_TARGET,
    SYSTEM_PATH,
    TESTS,
    TREE,
    VM_INIT_SOCKET,
    VM_KVM,
    VM_ROOT,
    VM_STATE,
    WATCHDOG_FIFO,
    add_address_command,
    chosen_addresses,
    control_address,
)
from .vm_agent import serve

POLL_S = 0.5  # each look costs some milliseconds without KVM
STORAGE_MODULES = ("dm-mod", "dm-multipath", "dlm")
FIRST_BOOT = "/var/lib/lab-booted"
# With the product's settings corosync takes a third of the emulator's time. All other kinds of hosts keep them.
LIGHT_COROSYNC = (
    r"sed -i -E 's/(crypto_(cipher|hash)):.*/\1: none/; s/(seqno_unchanged_const):.*/\1: 1/' "
    "/etc/corosync/corosync.conf"
)
LAB_SERVICE = """\
[Unit]
Description=What the lab does in this host
DefaultDependencies=no
Before=network.target
Wants=network.target

[Service]
Environment="PYTHONPATH={tests}" PYTHONDONTWRITEBYTECODE=1 PATH={path}
ExecStart={python} -sS -c "from labkit.vm_init import serve_under_systemd; serve_under_systemd()"
KillMode=process
"""
# The daemons log to the journal. A copy goes to where the report of a failed test finds the logs of other hosts.
JOURNAL_SERVICE = """\
[Service]
ExecStart=journalctl --boot --follow --lines=all --output=short-precise --no-hostname -u clusterd -u gantry-agent
StandardOutput=append:/var/log/gantry/journal.log
"""


def mount_kernel():
    """What systemd mounts before anything else."""
    linux.mount_sysfs()
    os.symlink("/proc/self/fd", "/dev/fd")
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        os.symlink(f"/proc/self/fd/{number}", f"/dev/{name}")
    os.makedirs("/dev/pts", exist_ok=True)
    linux.mount("devpts", "/dev/pts", "devpts", 0, "mode=620,ptmxmode=666")
    linux.mount("cgroup2", "/sys/fs/cgroup", "cgroup2")
    subprocess.run(["modprobe", "-a", "configfs", *STORAGE_MODULES, "loop", "tun", "fuse"], check=False)
    linux.mount("configfs", "/sys/kernel/config", "configfs")


def mount_state():
    os.makedirs(VM_STATE)
    linux.mount("state", VM_STATE, "9p", 0, "trans=virtio,version=9p2000.L,msize=262144")


def has_own_root():
    return os.path.islink(f"{VM_STATE}/{VM_ROOT}")


def clean_disk(name):
    """A new host has none of what this machine's configuration says, as the other labs' hosts, and names of its
    own."""
    if os.path.exists(FIRST_BOOT):
        return
    for directory in ["/var/log/gantry"] if has_own_root() else DURABLE:
        shutil.rmtree(directory, ignore_errors=True)
        os.makedirs(directory)
    for directory in ("/etc/iscsi/nodes", "/etc/iscsi/send_targets"):
        shutil.rmtree(directory, ignore_errors=True)
    if not has_own_root():  # the machine may prefer libraries that AppArmor denies to QEMU, as those of a GCC in /opt
        Path("/etc/ld.so.conf").write_text("")
        shutil.copy(f"{VM_STATE}/ld.so.cache", "/etc")
    Path("/etc/iscsi/initiatorname.iscsi").write_text(f"InitiatorName={SAN_TARGET.rpartition(':')[0]}:{name}\n")
    Path("/etc/machine-id").write_text(os.urandom(16).hex() + "\n")
    with open(FIRST_BOOT, "w"):
        pass


def become_systemd(config):
    """PID 1 as on a real host, with what this module does in its place as a service."""
    first = not os.path.exists(FIRST_BOOT)
    clean_disk(config["name"])
    units = Path("/etc/systemd/system")
    if first and not has_own_root():  # not what this machine has enabled for itself
        shutil.rmtree(units)
        (units / "multi-user.target.wants").mkdir(parents=True)
        (units / "default.target").symlink_to("/lib/systemd/system/multi-user.target")
        (units / "multi-user.target.wants/apparmor.service").symlink_to("/lib/systemd/system/apparmor.service")
    if first:
        (units / "lab.service").write_text(LAB_SERVICE.format(python=sys.executable, tests=TESTS, path=SYSTEM_PATH))
        (units / "lab-journal.service").write_text(JOURNAL_SERVICE)
        for name in ("lab.service", "lab-journal.service"):
            (units / "multi-user.target.wants" / name).symlink_to(units / name)
        for name, seconds in (("gantry-agent", AGENT_WATCHDOG_S), ("clusterd", CLUSTERD_WATCHDOG_S)):
            drop_in = units / f"{name}.service.d/lab.conf"
            drop_in.parent.mkdir()
            drop_in.write_text(f"[Service]\nWatchdogSec={seconds * config['deadline_scale']}\n")
        Path("/etc/hostname").write_text(config["name"] + "\n")
        Path("/etc/fstab").write_text("")
        Path("/etc/tmpfiles.d/tmp.conf").write_text("")  # this machine's /tmp is not the host's to clean
        Path("/.dockerenv").unlink(missing_ok=True)  # in a container systemd leaves AppArmor out
        Path("/usr/sbin/policy-rc.d").unlink(missing_ok=True)  # services start here when their package is installed
        # Not a link: clusterd's PrivateTmp hides a tree that is in /tmp or /var/tmp.
        shutil.copy(f"{TESTS}/labkit/fence_lab", "/usr/local/sbin")
        Path("/var/lib/man-db/auto-update").unlink(missing_ok=True)  # takes longer than to install the package
    shutil.copy(f"{VM_STATE}/hosts", "/etc/hosts")
    linux.mount(f"{VM_STATE}/var-log-gantry", "/var/log/gantry", None, linux.MS_BIND)
    os.execv("/lib/systemd/systemd", ["systemd"])


def serve_under_systemd():
    with open(f"{VM_STATE}/boot.json") as text:
        raise_network(json.load(text))
    configure_kernel()
    serve()


def start_udev():
    """Only for what the initramfs has not brought up: a whole cold plug takes longer than the rest of the boot."""
    subprocess.run(["/lib/systemd/systemd-udevd", "--daemon"], check=True)
    kinds = ["--subsystem-match=block", "--subsystem-match=misc"]
    subprocess.run(["udevadm", "trigger", "--action=add", *kinds], check=True)
    subprocess.run(["modprobe", "-a", "i6300esb"], check=False)


def has_kvm():
    return os.path.exists(f"{VM_STATE}/{VM_KVM}")


def configure_kernel():
    """Sends each of AppArmor's denials to the console, where VmLab finds it, and loads KVM if the lab wants it."""
    Path("/proc/sys/kernel/printk_ratelimit").write_text("0")
    Path("/proc/sys/kernel/printk").write_text("6")
    if has_kvm():
        subprocess.run(["modprobe", "kvm_amd"], check=True)


def configure_like_package():
    """What systemd does at each boot with the files of Gantry's package."""
    subprocess.run(["sysctl", "-q", "-p", TREE / "debian/systemd/60-gantry.conf"], check=True)
    linux.mount("securityfs", "/sys/kernel/security", "securityfs")
    if has_kvm():
        subprocess.run(["modprobe", "vhost_net"], check=True)  # systemd has it loaded on demand


def raise_network(config):
    lines = [add_address_command(address) for address in chosen_addresses(VM_STATE, config["address"])]
    lines += [f"addr add {control_address(config['name'])}/24 dev eth2"]
    lines += [f"link set {nic} up" for nic in ("lo", "eth0", "eth1", "eth2")]
    subprocess.run(["ip", "-batch", "-"], input="\n".join(lines) + "\n", text=True, check=True)


def start_agent():
    """What runs commands for the outside. A fork: another Python would take a third of the whole boot to start."""
    if os.fork() == 0:
        os.setsid()
        serve()


def storage_services():
    """What Debian's units start on a host with shared storage, each when its condition is there."""
    log = "/var/log/gantry"
    corosync, sanlock = "/etc/corosync/corosync.conf", "/etc/sanlock/sanlock.conf"
    return [
        Service("iscsid", ["/sbin/iscsid", "-f"], "/etc/iscsi/iscsid.conf", f"{log}/iscsid.log"),
        Service("multipathd", ["/sbin/multipathd", "-d", "-s"], "/sbin/multipathd", f"{log}/multipathd.log"),
        Service("dlm_controld", ["/usr/sbin/dlm_controld", "--foreground"], corosync, f"{log}/dlm_controld.log"),
        Service("lvmlockd", ["/sbin/lvmlockd", "--foreground"], "/etc/gantry/host.yaml", f"{log}/lvmlockd.log"),
        Service("wdmd", ["/usr/sbin/wdmd", "-D"], sanlock, f"{log}/wdmd.log"),
        Service("sanlock", ["/usr/sbin/sanlock", "daemon", "-D"], sanlock, f"{log}/sanlock.log"),
    ]


def main():
    began = time.monotonic()
    linux.mount_proc()
    os.makedirs("/dev/shm", exist_ok=True)
    make_run()
    mount_state()
    with open(f"{VM_STATE}/boot.json") as text:
        config = json.load(text)
    if config["systemd"]:
        become_systemd(config)
    mount_kernel()
    for directory in ("/run/lvm", "/run/lock/lvm", "/run/lock/iscsi"):  # by the packages' tmpfiles.d, on a real host
        os.mkdir(directory)
    link_programs(config["bin"])
    os.symlink("/dev/watchdog", WATCHDOG_FIFO)
    os.environ["PATH"] = HOST_PATH
    socket.sethostname(config["name"])
    clean_disk(config["name"])
    linux.mount(f"{VM_STATE}/var-log-gantry", "/var/log/gantry", None, linux.MS_BIND)
    shutil.copy(f"{VM_STATE}/hosts", "/etc/hosts")
    raise_network(config)
    start_udev()
    configure_kernel()
    configure_like_package()
    start_agent()
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    listener.bind(VM_INIT_SOCKET)
    listener.listen(32)
    since = time.monotonic() - began
    print(f"lab: {config['name']} is up, {began:.1f} s for the kernel, {since:.1f} s since", flush=True)
    init = Init(config, listener, [] if has_kvm() else storage_services(), POLL_S)
    init.services["corosync"].argv[:0] = ["/bin/sh", "-c", f'{LIGHT_COROSYNC} && exec "$@"', "sh"]
    init.run()


if __name__ == "__main__":
    main()
