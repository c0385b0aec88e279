"""A real Xen with Debian's dom0, under the emulator in the hub. It mounts the lab's store at STORAGE.

    python3 -m labkit.xen_host        makes its image in the build directory, from packages that are only unpacked
"""

import gzip
import shutil
import subprocess

from .cluster import STORE, wait_until
from .foreign_host import KEY, PORT, SshSource
from .initramfs import newest_kernel, write_kernel
from .layout import GUEST_OPTIONS, LabError, find_build_dir
from .pygrub_guest import make_initrd, write_files

STORAGE = "/mnt/nas"
PACKAGES = """xen-system-amd64 qemu-system-xen qemu-utils seabios ipxe-qemu linux-image-amd64 openssh-server bash dash
coreutils findutils util-linux mount sed grep iproute2 kmod base-files ncurses-base""".split()
UNUSED = ["*/kernel/sound", "*/drivers/gpu", "*/drivers/media", "*/drivers/net/*/*", "./usr/share/locale"]

START = f"""#!/bin/sh
export PATH=$(echo /usr/lib/xen-[0-9]*/bin):/usr/sbin:/usr/bin
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /run
mkdir -p /dev/pts /run/xen /run/xenstored /run/sshd /run/lock /var/lib/xen /var/log/xen /etc/xen/auto {STORAGE}
mount -t devpts devpts /dev/pts
modprobe -a xenfs xen-evtchn xen-gntdev xen-gntalloc xen-blkback loop virtio_net nfsv4
mount -t xenfs xenfs /proc/xen
ln -sf $(command -v xl) /usr/sbin/xl
xenstored && xen-init-dom0 && xenconsoled --log=guest --log-dir=/var/log/xen
ip link set lo up && ip link set eth0 up && ip addr add 10.0.2.15/24 dev eth0 && ip route add default via 10.0.2.2
mount -t nfs4 -o vers=4.1,addr={STORE},lookupcache=none {STORE}:/pool {STORAGE} && /usr/sbin/sshd || exit
echo DOM0 UP
while :; do sleep 1000; done
"""
# Xen's own script starts so many programs that xl's fixed timeout ends it on a busy machine. This one writes its keys.
BLOCK = """#!/bin/sh
[ "$1" = add ] || exec losetup -d "$(xenstore-read $XENBUS_PATH/node)"
loop=$(losetup --show -f "$(xenstore-read $XENBUS_PATH/params)") || exit
exec xenstore-write $XENBUS_PATH/node $loop $XENBUS_PATH/physical-device 7:${loop#/dev/loop} \\
    $XENBUS_PATH/physical-device-path $loop $XENBUS_PATH/hotplug-status connected
"""
FILES = {
    "start": START,
    "etc/xen/scripts/block": BLOCK,
    "etc/ssh/sshd_config": "KexAlgorithms curve25519-sha256\nStrictModes no\nHostKey /etc/ssh/key\nLoginGraceTime 0\n",
    "etc/passwd": "root:*:0:0::/root:/bin/sh\nsshd:*:100:65534::/:/bin/false\n",
    "etc/group": "root:x:0:\n",
}


def run(*argv):
    subprocess.run(argv, check=True)


def image_directory():
    return find_build_dir() / "xen-host"


def unpack_packages(work):
    shutil.rmtree(work, ignore_errors=True)
    debs, root = work / "debs", work / "unpacking"
    (debs / "partial").mkdir(parents=True)
    for name in ("bin", "sbin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    options = ["-oDebug::NoLocking=1", f"-oDir::Cache::archives={debs}", "-oDir::State::status=/dev/null"]
    options += ["-oDir::Cache::pkgcache=", "--no-install-recommends"]
    run("apt-get", "-qqyd", *options, "install", *PACKAGES)
    for package in debs.glob("*.deb"):
        tar = ["tar", "-x", "--keep-directory-symlink", "-C", root, *(f"--exclude={unused}" for unused in UNUSED)]
        run("bash", "-o", "pipefail", "-c", 'dpkg-deb --fsys-tarfile "$0" | "$@"', package, *tar)
    shutil.rmtree(debs)
    for name, target in (("var/run", "../run"), ("var/lock", "../run/lock")):
        run("rm", "-rf", root / name)
        (root / name).symlink_to(target)
    run("depmod", "-b", root, next(root.glob("lib/modules/*")).name)
    # Compiles the modules of pygrub, which takes half a minute under the emulator.
    run("chroot", root, "/usr/bin/python3", "-c", "import ctypes, curses.textpad, getopt, logging, platform, tempfile")
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", root / "etc/ssh/key")
    root.rename(work / "root")


def make_image():
    work = image_directory()
    root = work / "root"
    if not root.exists():
        unpack_packages(work)
    modules, kernel = newest_kernel("amd64", root)
    write_kernel(kernel, work / "vmlinux")
    (work / "xen").write_bytes(gzip.decompress(next(root.glob("boot/xen-*-amd64.gz")).read_bytes()))
    (work / "initrd").write_bytes(make_initrd(modules))
    write_files(root, FILES | {"root/.ssh/authorized_keys": root / "etc/ssh/key.pub"})
    run("mkfs.ext4", "-qF", "-d", root, work / "dom0.img", "2G")


class XenHost(SshSource):
    def trust_host_key(self, key):
        """ssh-keyscan, which --fingerprint needs, gets no answer through the emulator's port forwarding."""
        for host in self.lab.hosts:
            self.lab.exec(host, ["mount", "-t", "tmpfs", "tmpfs", "/etc/ssh"])
            self.cluster.put_file(host, "/etc/ssh/ssh_known_hosts", f"[{STORE}]:{PORT} {key.read_text()}")

    def arguments(self, scheme):
        return [f"{scheme}://{STORE}:{PORT}", "--identity", KEY]

    def __enter__(self):
        image, console = image_directory(), self.lab.state / "xen-console.log"
        if not (image / "dom0.img").exists():
            raise LabError(f"there is no Xen in {image}: run 'tools/test xen'")
        self.use_keys(image / "root/etc/ssh/key", image / "root/etc/ssh/key.pub")
        self.trust_host_key(image / "root/etc/ssh/key.pub")
        options = GUEST_OPTIONS.replace("ttyS0", "hvc0").replace(",", ",,")
        argv = ["qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", "qemu64,+svm,+npt", "-m", "1536"]
        argv += ["-smp", "1,maxcpus=2", "-nodefaults", "-display", "none", "-no-reboot", "-serial", f"file:{console}"]
        argv += ["-kernel", f"{image}/xen", "-initrd", f"{image}/vmlinux root=/dev/vda {options},{image}/initrd"]
        argv += ["-append", "console=com1 com1=115200 dom0_mem=768M,max:768M spec-ctrl=no xpti=no bootscrub=0"]
        argv += ["-drive", f"file={image}/dom0.img,format=raw,if=virtio,snapshot=on"]
        argv += ["-nic", f"user,model=virtio-net-pci,hostfwd=tcp:{STORE}:{PORT}-:22"]
        console.touch()
        self.process = self.lab.spawn_in_hub(argv, stdin=subprocess.DEVNULL)
        wait_until("dom0 boots", lambda: self.process.poll() is not None or b"DOM0 UP" in console.read_bytes(), 300, 1)
        if self.process.poll() is not None:
            raise LabError(f"Xen has ended: {console.read_text(errors='replace')[-3000:]}")
        return self


if __name__ == "__main__":
    make_image()
