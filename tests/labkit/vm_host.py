"""A host that is a virtual machine, with the same interface as host.py.

QEMU without KVM (the lab must run anywhere) starts Debian's full kernel; the machine's own / is the host's, read-only
over 9p, below a disk of its own that keeps what the host writes. So whatever is installed here is installed there.
"""

import asyncio
import contextlib
import gzip
import json
import os
import shutil
import signal
import subprocess
from pathlib import Path

from . import linux
from .host import Host
from .hub import Network, hardware_address, run
from .initramfs import BUSYBOX, Archive, newest_kernel, write_kernel
from .layout import (
    CONTROL_HUB_ADDRESS,
    KERNEL_OPTIONS,
    SAN_PORTALS,
    SYSTEM_PATH,
    TESTS,
    VM_ROOT,
    LabError,
    copy_programs,
    host_address,
    host_number,
    link_names,
    service_environment,
    write_json,
)

FLAVOUR = "amd64"
HARDWARE = "hardware.json"  # in the state directory of a host: further arguments of its QEMU
DISK_MIB = 4096  # sparse
BRIDGES = ("br-lab", "br-guest", "br-control")
MODULES = ["virtio_pci", "virtio_blk", "virtio_net", "9pnet_virtio", "9p", "overlay", "ext4", "crc32c_generic"]
# x86-64-v2 with AES. With "max", Linux and libc choose AVX and "rep movsb", which are slow to emulate.
CPU = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+aes,+pclmulqdq"
# tsc: Linux distrusts that of an AMD processor with slots for two CPUs, and would read the emulated HPET instead.
HOST_OPTIONS = f"{KERNEL_OPTIONS} panic=1 net.ifnames=0 tsc=reliable init_on_alloc=0 norandmaps"

# Runs before the host has a root: busybox, as in every initramfs of Debian. The rest is vm_init.py.
INIT = """\
#!/bin/busybox sh
/bin/busybox mount -t devtmpfs dev /dev
for module in $(/bin/busybox cat /modules/order); do /bin/busybox insmod /modules/$module; done
/bin/busybox mount -t 9p -o trans=virtio,version=9p2000.L,ro,cache=loose,msize=262144 machine /machine
/bin/busybox mount -t ext4 /dev/vda /disk
/bin/busybox mkdir -p /disk/upper /disk/work
/bin/busybox mount -t overlay -o lowerdir=/machine,upperdir=/disk/upper,workdir=/disk/work root /root
/bin/busybox mount -o move /dev /root/dev
export PATH={path} PYTHONPATH='{tests}' PYTHONDONTWRITEBYTECODE=1 LANG=C.UTF-8
exec /bin/busybox switch_root /root /usr/bin/python3 -sS -m labkit.vm_init
"""


def make_boot_files(directory):
    """The kernel and the initramfs of every host of a lab; LabError if this machine has not the kernel."""
    modules, image = newest_kernel(FLAVOUR, Path("/"))  # installed, because the hosts share this machine's root
    archive = Archive()
    for name in ("bin", "dev", "disk", "machine", "modules", "root"):
        archive.add(name, 0o040755)
    archive.add("dev/console", 0o020600, device=(5, 1))
    archive.add("init", 0o100755, INIT.format(path=SYSTEM_PATH, tests=TESTS).encode())
    archive.add("bin/busybox", 0o100755, BUSYBOX.read_bytes())
    archive.add_modules(modules, MODULES)
    (directory / "vm.initrd").write_bytes(gzip.compress(archive.finish(), 1, mtime=0))
    write_kernel(image, directory / "vm.kernel")


class VmNetwork(Network):
    """Taps instead of veths, and a third bridge by which commands reach the hosts: it is never cut."""

    async def start(self):
        await super().start()
        lines = [
            f"link add br-control address {hardware_address('br-control', 254)} "
            "type bridge stp_state 0 forward_delay 0",
            f"addr add {CONTROL_HUB_ADDRESS}/24 dev br-control",
            "link set br-control up",
            *(f"addr add {address}/24 dev br-lab" for address in SAN_PORTALS),
        ]
        await run(["ip", "-batch", "-"], "\n".join(lines) + "\n")

    async def plug_taps(self, host):
        """New ones: those of the last boot outlived its QEMU."""
        lines = []
        for link, bridge in zip(vm_links(host), BRIDGES):
            with contextlib.suppress(LabError):
                await run(["ip", "link", "del", link])
            lines += [f"tuntap add dev {link} mode tap", f"link set {link} master {bridge} up"]
        await run(["ip", "-batch", "-"], "\n".join(lines) + "\n")


def vm_links(name):
    """The hub's ends of the host's cables, in the order of its NICs."""
    return (*link_names(name), f"control{name[-1]}")


class VmHost(Host):
    """Its process is QEMU. `on` means that it has power; that it has booted is for the lab's user to see."""

    def __init__(self, name, state, build, outer_proc, deadline_scale, memory_mib, systemd):
        super().__init__(name, state, build, outer_proc, deadline_scale)
        self.files = state
        self.memory_mib = memory_mib
        self.systemd = systemd

    def prepare(self, count):
        super().prepare(count)
        disk = self.state / "disk.img"
        with open(disk, "wb") as image:
            image.truncate(DISK_MIB << 20)
        subprocess.run(
            ["mkfs.ext4", "-q", "-F", "-N", "65536", "-E", "lazy_itable_init=0,lazy_journal_init=1", str(disk)],
            check=True,
            env={"PATH": SYSTEM_PATH},
        )

    def programs(self):
        """Of this boot."""
        shutil.rmtree(self.state / "programs", ignore_errors=True)
        return {**super().programs(), **copy_programs(self.release(), self.state)}

    async def boot(self, network, ended, _):
        config = {
            "name": self.name,
            "address": host_address(self.name),
            "number": host_number(self.name),
            "bin": {} if self.systemd else self.programs(),
            "systemd": self.systemd,
            "deadline_scale": self.deadline_scale,
            "environment": service_environment(),
            "clock_library": str(self.build / "tests" / "lab" / "libshift-clock.so"),
        }
        write_json(self.state / "boot.json", config)
        # Of Debian's library directories alone, for clean_disk(). The emulated host would take long to make it.
        subprocess.run(["/sbin/ldconfig", "-X", "-i", "-f", os.devnull, "-C", self.state / "ld.so.cache"], check=True)
        await network.plug_taps(self.name)
        with open(self.state / "init.log", "ab") as log:
            self.process = await asyncio.create_subprocess_exec(
                *self.qemu(), stdin=asyncio.subprocess.DEVNULL, stdout=log, stderr=log, env={"PATH": SYSTEM_PATH}
            )
        self.pid = self.process.pid
        self.pidfd = os.pidfd_open(self.pid)
        self.outer_pid = self.find_outer_pid()
        write_json(self.state / "pid", {"pid": self.outer_pid, "start": linux.process_start_time(self.pid)})
        self.boots += 1
        asyncio.create_task(self.watch(ended))

    def qemu(self):
        argv = ["qemu-system-x86_64", "-name", self.name, "-M", "q35", "-cpu", CPU]
        # With a slot for one CPU only, QEMU's emulator makes no barriers, and the guest's network then stops for
        # ever.
        argv += ["-smp", "1,maxcpus=2"]
        argv += ["-m", f"{self.memory_mib}M", "-nodefaults", "-no-user-config", "-display", "none"]
        argv += json.loads((self.state / HARDWARE).read_text())  # first: an IOMMU has to precede other devices
        # Unless the hardware has named KVM before. By default QEMU keeps up to 1 GiB of translated code.
        argv += ["-accel", "tcg,tb-size=512"]
        argv += ["-chardev", f"file,id=console,path={self.state / 'console.log'},append=on"]
        argv += ["-serial", "chardev:console"]
        argv += ["-qmp", f"unix:{self.state / 'qmp.sock'},server,wait=off"]
        argv += ["-kernel", str(self.files / "vm.kernel"), "-initrd", str(self.files / "vm.initrd")]
        # The host has this machine's TSC. Linux would calibrate it against the emulated PIT; if QEMU is descheduled
        # meanwhile, the host's clock can run several times too fast.
        argv += ["-append", f"{HOST_OPTIONS} tsc_early_khz={linux.tsc_khz()}"]
        argv += ["-drive", f"file={self.state / 'disk.img'},format=raw,if=virtio,cache=unsafe,discard=unmap"]
        root = (self.state / VM_ROOT).resolve() if (self.state / VM_ROOT).exists() else "/"
        argv += ["-virtfs", f"local,path={root},mount_tag=machine,security_model=none,readonly=on,multidevs=remap"]
        argv += ["-virtfs", f"local,path={self.state},mount_tag=state,security_model=none,multidevs=remap"]
        for number, (link, bridge) in enumerate(zip(vm_links(self.name), BRIDGES)):
            address = hardware_address(bridge, host_number(self.name))
            argv += ["-netdev", f"tap,id=net{number},ifname={link},script=no,downscript=no"]
            argv += ["-device", f"virtio-net-pci,netdev=net{number},mac={address},romfile="]
        return [*argv, "-device", "virtio-rng-pci", "-device", "i6300esb", "-action", "watchdog=poweroff"]

    async def freeze(self):
        """The whole machine stands still, its kernel too."""
        self.signal_init(signal.SIGSTOP)
        self.frozen = True

    async def thaw(self):
        self.signal_init(signal.SIGCONT)
        self.frozen = False
