"""Virtual hosts with a Debian of their own, as they are before an administrator installs Gantry.

Other virtual hosts have all that is installed on this machine, which hides a dependency that the packages lack. These
have a minimal system, and what the packages depend on or recommend. That is installed in advance, because the emulator
would take an hour for it. Its services run as Debian has configured them.
"""

import platform
import shlex
import shutil
import subprocess

from .kvm_lab import CPU, SystemdKvmLab
from .layout import TESTS, TREE, VM_ROOT, host_address

ROOT = TREE / "build-debian-host"
BASE = "systemd-sysv, udev, dbus, kmod, ifupdown, netbase, python3"  # Python is for vm_init.py
SERVICES_S = 300
MASKED = "getty.target systemd-logind.service timers.target"  # nobody logs in, and apt's timers would take its lock
INTERFACES = "auto lo eth0\niface lo inet loopback\niface eth0 inet static\n    address {address}/24\n"


def relations(packages):
    """Returns what these files depend on or recommend of Debian, in the syntax of a control file."""
    show = ["dpkg-deb", "--show", "--showformat=${Depends}, ${Recommends}"]
    found = {entry for file in packages for entry in subprocess.check_output([*show, file], text=True).split(", ")}
    return ", ".join(sorted(entry for entry in found if entry and not entry.startswith("gantry")))


def make_root(wanted):
    """Makes the hosts' system with these relations, unless it exists. It takes some minutes."""
    wanted, stamp = f"{BASE}, {wanted}", ROOT / "relations"
    if stamp.exists() and stamp.read_text() == wanted:
        return
    shutil.rmtree(ROOT, ignore_errors=True)
    hooks = [
        f'chroot "$1" apt-get satisfy -y --no-install-recommends {shlex.quote(wanted)}',
        f'systemctl --root "$1" mask {MASKED}',
        'echo DefaultTimeoutStartSec=15min >> "$1/etc/systemd/system.conf"',
        ': > "$1/etc/apt/sources.list"; : > "$1/etc/resolv.conf"',  # the lab reaches no server
    ]
    argv = ["bash", "-c", '. tools/steps.sh && bootstrap_debian "$@"', "bash"]
    argv += [platform.freedesktop_os_release()["VERSION_ID"], ROOT, *(f"--customize-hook={hook}" for hook in hooks)]
    subprocess.run(argv, cwd=TREE, check=True)
    stamp.write_text(wanted)


class FreshLab(SystemdKvmLab):
    """Needs make_root(). ifupdown configures eth0."""

    other_cpu = CPU  # apt does not work on every CPU that the emulator can make up

    def up(self):
        super().up()
        for host in self.hosts:
            self.exec(host, ["systemctl", "start", "multi-user.target"], timeout=SERVICES_S)  # waits for the boot
            configure = ["sh", "-c", "cat > /etc/network/interfaces && ifup eth0"]
            self.exec(host, configure, input=INTERFACES.format(address=host_address(host)))
        return self

    def hardware(self, host):
        (self.host_state(host) / VM_ROOT).symlink_to(ROOT)
        self.choose_addresses(host)
        if host == self.hosts[0]:
            for shared in (TESTS, "/usr/lib/modules"):
                self.run_in_hub(["mount", "--mkdir", "--bind", "-o", "ro", shared, f"{ROOT}{shared}"])
        return super().hardware(host)
