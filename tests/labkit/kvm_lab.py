"""Virtual hosts with KVM and vhost-net, on a machine that needs neither.

    with KvmLab("kvm", hosts=2) as lab:
        Cluster(lab).create_all()

The emulator has AMD's SVM, so the hosts' kernels offer a real /dev/kvm. See docs/internals/lab.md.
"""

from .layout import VM_KVM, write_json
from .vm_host import HARDWARE
from .vm_lab import SystemdLab, VmLab

# The emulator lacks vme, which nearly all CPU models need with KVM and no 64-bit guest uses.
# Five levels of page tables would only make nested paging slower.
CPU = "max,la57=off,vme=on,x-force-features=on"


class KvmLab(VmLab):
    """Its hosts do not run the services of a SAN."""

    accel = "kvm"
    vm_memory_mib = 2048

    def hardware(self, host):
        (self.host_state(host) / VM_KVM).touch()
        return ["-cpu", CPU]

    def set_cpu(self, host, features=""):
        """Sets how the host's CPU differs from its next boot on, such as "avx2=off"."""
        write_json(self.host_state(host) / HARDWARE, ["-cpu", f"{CPU},{features}".rstrip(",")])


class SystemdKvmLab(KvmLab, SystemdLab):
    """Such hosts with systemd, for the packages."""
