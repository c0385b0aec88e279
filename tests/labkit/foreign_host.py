"""A host of another platform, for `clusterctl takeover`: a real sshd in the hub, behind which Proxmox's pvesh and Xen's
xl are stand-ins (foreign_commands.py) that run their machines in QEMU, and libvirt is Debian's. It has the lab's store
at STORAGE, and its own /etc and /var.
"""

import collections
import json
import shutil
import struct
import subprocess
from pathlib import Path

from .cluster import STORE, wait_until
from .layout import LabError

PORT = 2222
NODE = "pve1"
STORAGE = "/mnt/pve/nas"
HOME = "/mnt/source"
KEY = "/etc/gantry/source-key"  # in the cluster's hosts
DISK_BYTES = 4 << 20

# A guest that is a boot sector. It counts in the four 16-bit numbers of its disk's second sector (Counts): it counts
# its boot, waits for the ACPI power button, counts its shutdown and switches off.
BOOT_SECTOR = bytes.fromhex(
    "31c08ed88ec08ed0bc007cfb89d5ba0206b80001efb402e84000a100803b0602807404ff060480ff060080b403e82a00f4ba0006ed25"
    "000174f6efb402e81a00833e06800075e9ff060280b403e80a00ba0406b80020eff4ebfdb001b9020089ea30f6bb0080cd13c3"
)
# overlaps: boots before the last one had shut down; deaf: set it, and the guest ignores the button.
Counts = collections.namedtuple("Counts", "boots shutdowns overlaps deaf")

ETC = {
    "passwd": f"root:*:0:0::{HOME}:/bin/sh\nsshd:*:100:65534::/:/bin/false\nlibvirt-qemu:*:101:101::/:/bin/false\n",
    "group": "root:x:0:\nnogroup:x:65534:\nlibvirt-qemu:x:101:\n",
    "hosts": f"127.0.0.1 localhost {NODE}\n",
    "ssh/sshd_config": f"ListenAddress {STORE}:{PORT}\nHostKey {HOME}/host-key\nAuthorizedKeysFile {HOME}/key.pub\n"
    f"StrictModes no\nKexAlgorithms curve25519-sha256\nForceCommand {HOME}/login\n",
    "libvirt/libvirtd.conf": 'auth_unix_rw = "none"\nauth_unix_ro = "none"\n',
    "libvirt/qemu.conf": 'user = "root"\ngroup = "root"\ndynamic_ownership = 0\nremember_owner = 0\nnamespaces = [ ]\n'
    'security_driver = "none"\ncgroup_controllers = [ ]\nstdio_handler = "file"\n'
    'swtpm_user = "root"\nswtpm_group = "root"\n',
}

# The shell is PID 1, and reaps orphans while it waits: libvirt needs that.
BOOT = f"""\
set -e
hostname {NODE}
mount --bind "$1" "$0{STORAGE}"
mount --rbind "$0/mnt" /mnt
mount --bind "$0/etc" /etc
mount --bind "$0/var" /var
mount -t tmpfs tmpfs /run
mount -t sysfs sysfs /sys
mkdir /run/sshd
ln -s {HOME} /run/qemu-server
/usr/sbin/sshd -D -e &
wait
"""

# While the file `cut` exists, it counts down with each change that was not seen before; at 0 the connection ends after
# the command, before its result is sent.
LOGIN = f"""\
#!/bin/sh
export PATH={HOME}/bin:/usr/sbin:/usr/bin:/sbin:/bin
sh -c "$SSH_ORIGINAL_COMMAND"
status=$?
cd {HOME}
case $SSH_ORIGINAL_COMMAND in
*"'dd'"* | *"'mv'"* | *"'cp'"* | *"'rm'"* | *"'ln'"* | *"'set'"* | *"'create'"* | *"'shutdown'"* | *"define'"* |\\
    *"'start'"* | *"'autostart'"* | *"rename'"*) ;;
*) exit $status ;;
esac
change=$(echo "$SSH_ORIGINAL_COMMAND" | sed -E "s/[0-9a-f-]{{36}}//g; s/'--skiplock' '.'//")
if [ -e cut ] && ! grep -qxF "$change" seen; then
    echo "$change" >> seen
    [ "$(cat cut)" = 0 ] && kill -9 $PPID
    echo $(($(cat cut) - 1)) > cut
fi
exit $status
"""


class SshSource:
    """A process in the hub that answers SSH at PORT."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.lab = cluster.lab
        self.process = self.fingerprint = None

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def use_keys(self, login_key, host_key):
        self.fingerprint = subprocess.check_output(["ssh-keygen", "-lf", host_key], text=True).split()[1]
        for host in self.lab.hosts:
            shutil.copy(login_key, self.lab.host_path(host, KEY))

    def run(self, command, check=True):
        """Runs a line of its shell, as its administrator would."""
        trust = ["-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-oLogLevel=error"]
        argv = ["ssh", *trust, "-i", KEY, f"-p{PORT}", STORE, command]
        return self.lab.exec(self.lab.hosts[0], argv, check=check, timeout=600)

    def arguments(self, scheme):
        """What names this source in a command."""
        return [f"{scheme}://{STORE}:{PORT}", "--identity", KEY, "--fingerprint", self.fingerprint]


class ForeignHost(SshSource):
    def __init__(self, cluster):
        super().__init__(cluster)
        self.root = self.lab.state / "foreign"

    def __enter__(self):
        for directory in (f"{HOME}/bin", STORAGE, "/etc/xen/auto", "/var/lib", "/var/log", "/var/cache", "/var/tmp"):
            self.path(directory).mkdir(parents=True)
        self.path("/var/run").symlink_to("/run")
        for name, text in ETC.items():
            self.write(f"/etc/{name}", text)
        shutil.copy("/etc/ld.so.cache", self.path("/etc"))
        shutil.copytree("/etc/alternatives", self.path("/etc/alternatives"), symlinks=True)
        self.write(f"{HOME}/login", LOGIN).chmod(0o755)
        for command in ("pvesh", "xl", "xenstore-ls", "xenstore-read", "findmnt"):
            shutil.copy(Path(__file__).with_name("foreign_commands.py"), self.path(f"{HOME}/bin/{command}"))
        self.write_json("ha", [])
        self.write_json("storage", [])
        self.make_keys()
        with self.path(f"{HOME}/sshd.log").open("w") as log:
            argv = ["unshare", "-m", "-u", "-p", "--kill-child", "--mount-proc"]
            argv += ["sh", "-c", BOOT, str(self.root), str(self.lab.store_path())]
            self.process = self.lab.spawn_in_hub(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_until("the source's sshd listens", self.listens, 20, interval=0.05)
        return self

    def make_keys(self):
        home = self.path(HOME)
        for name in ("key", "host-key"):
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", home / name], check=True)
        self.use_keys(home / "key", home / "host-key.pub")

    def listens(self):
        log = self.path(f"{HOME}/sshd.log").read_text()
        if self.process.poll() is not None:
            raise LabError(f"the source's sshd has ended: {log}")
        return "listening" in log

    def path(self, path):
        """Where a file of this host really is."""
        if path.startswith(STORAGE + "/"):
            return self.lab.store_path(path[len(STORAGE) + 1 :])
        return self.root / path[1:]

    def write(self, path, text):
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text)
        return self.path(path)

    def write_json(self, name, value):
        """Sets what pvesh answers about `ha` or `storage`."""
        self.write(f"{HOME}/{name}.json", json.dumps(value))

    def read_json(self, name):
        return json.loads(self.path(f"{HOME}/{name}.json").read_text())

    def start_libvirt(self):
        self.run("setsid -f libvirtd < /dev/null > libvirtd.log 2>&1")
        wait_until("libvirtd answers", lambda: self.run("virsh list", check=False).returncode == 0, 60)

    def cut_after(self, changes, forget=True):
        """Cuts the connection after the change that follows so many others; None: never. forget: changes that were
        made before count again."""
        self.path(f"{HOME}/cut").unlink(missing_ok=True)
        if forget:
            self.write(f"{HOME}/seen", "")
        if changes is not None:
            self.write(f"{HOME}/cut", str(changes))


def make_boot_disk(path):
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("wb") as disk:
        disk.write(BOOT_SECTOR.ljust(510, b"\0") + b"\x55\xaa")
        disk.truncate(DISK_BYTES)


def counts_of(disk):
    """disk: an open file, which follows the image when it is renamed."""
    disk.seek(512)
    return Counts(*struct.unpack("<4H", disk.read(8)))
