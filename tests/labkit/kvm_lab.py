"""Virtual hosts with KVM and vhost-net, on a machine that needs neither.

    with KvmLab("kvm", hosts=2) as lab:
        Cluster(lab).create_all()

The emulator has AMD's SVM, so the hosts' kernels offer a real /dev/kvm. See docs/internals/lab.md.
"""

from .layout import VM_KVM
from .vm_lab import SystemdLab, VmLab

# The emulator lacks vme, which nearly all CPU models need with KVM and no 64-bit guest uses.
# Five levels of page tables would only make nested paging slower.
CPU = "max,la57=off,vme=on,x-force-features=on"


class KvmLab(VmLab):
    """Only its first host has AVX2, so that guests migrate between unequal CPUs. None runs the services of a SAN."""

    accel = "kvm"
    vm_memory_mib = 2048
    other_cpu = f"{CPU},avx2=off"

    def hardware(self, host):
        (self.host_state(host) / VM_KVM).touch()
        return ["-cpu", CPU if host == self.hosts[0] else self.other_cpu]


class SystemdKvmLab(KvmLab, SystemdLab):
    """Such hosts with systemd, for the packages."""
