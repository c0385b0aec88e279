"""`clusterctl takeover` and `hand-back` against a ForeignHost. The directory takeover/ has its configurations."""

import contextlib
import gzip
import itertools
import json
import os
import shlex
import shutil
import struct
import subprocess
import tempfile
from pathlib import Path

import pytest

from lab.support.labs import make_lab
from labkit import ceph as labs_ceph
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.foreign_host import DISK_BYTES, HOME, KEY, PORT, STORAGE, ForeignHost, counts_of, make_boot_disk
from labkit.pygrub_guest import make_file_system
from lab.guests.test_windows import KEYS, VARS_BYTES, identity, identity_in, key_of, newest, store

DATA = Path(__file__).with_name("takeover")
LVM_STAND_IN = Path(__file__).parents[1] / "support/lvm_stand_in.py"


class Machine:
    """A machine of the source with the counting guest. Subclasses know the source's own commands."""

    scheme = name = bridge = disk_path = None

    def __init__(self, source):
        self.source, self.cluster = source, source.cluster
        self.hosts = itertools.cycle(self.cluster.hosts)  # each command runs on another host than the one before
        self.options = ["--network", f"{self.bridge}=lan"]
        self.disk = self.make_disk()
        self.define()
        self.start()
        self.wait_up()
        self.as_defined = self.state_there()

    def make_disk(self):
        make_boot_disk(self.source.path(self.disk_path))
        return self.source.path(self.disk_path).open("r+b", buffering=0)

    def counts(self):
        return counts_of(self.disk)

    def command(self, command, *more, dies_after=None):
        options = self.options if command == "takeover" else []
        host = next(self.hosts)
        argv = ["clusterctl", command, *self.source.arguments(self.scheme), self.name, *options, *more, "-o", "json"]
        fault = ["env", "-u", "GANTRY_FAULT_FILE", f"GANTRY_FAULT={dies_after}=exit"] if dies_after else []
        return self.cluster.lab.exec(host, [*fault, *argv], check=False, timeout=300)

    def do(self, command, *more, status=0):
        done = self.command(command, *more)
        assert done.returncode == status, done
        return json.loads(done.stdout)[0]

    def runs_here(self):
        return (self.cluster.domain(self.name) or {}).get("state") == "running"

    def is_up(self):
        """A guest that has not booted would miss the power button."""
        now = self.counts()
        return now.boots > now.shutdowns

    def wait_up(self):
        wait_until(f"{self.name} boots", self.is_up, 60, interval=0.05)
        assert self.counts().overlaps == 0

    def settle(self):
        """After a cut the machine runs in one place at most."""
        here = self.runs_here()
        assert not (here and self.runs_there())
        wait_until("it has booted, or is off", lambda: self.is_up() or not (here or self.runs_there()), 60)

    def check_here(self):
        self.wait_up()
        assert self.runs_here() and not self.runs_there()
        self.start(check=False)
        assert not self.runs_there(), "the source can still start it"

    def check_there(self, same=True):
        self.wait_up()
        assert self.runs_there() and self.cluster.json("list") == [] and self.cluster.json("vol", "list") == []
        assert not same or self.state_there() == self.as_defined
        for records in ("/etc/pve/priv", "/var/lib"):
            assert not list(self.source.path(records).glob("gantry-takeover/*.json"))


class Proxmox(Machine):
    scheme, name, bridge = "pve", "web1", "vmbr0"
    disk_path = f"{STORAGE}/images/100/vm-100-disk-0.raw"
    file = "/etc/pve/nodes/pve2/qemu-server/100.conf"

    def define(self):
        second = self.source.path(f"{STORAGE}/images/100/vm-100-disk-1.qcow2")
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", second, "1G"], check=True)
        self.source.write_json("ha", [{"sid": "vm:100", "type": "vm", "state": "started", "max_restart": 1}])

    def start(self, check=True):
        return self.source.run("pvesh create /nodes/pve2/qemu/100/status/start", check)

    def runs_there(self):
        return self.source.path(f"{HOME}/100.pid").exists()

    def state_there(self):
        return self.source.path(self.file).read_text(), self.source.read_json("ha")


class Xen(Machine):
    scheme, name, bridge = "xen", "mail", "xenbr0"
    disk_path = f"{STORAGE}/xen/mail's disk; $(id).img"

    def define(self):
        self.source.path("/etc/xen/auto/10-mail").symlink_to("/etc/xen/mail.cfg")

    def start(self, check=True):
        return self.source.run(f"xl create /etc/xen/{self.name}.cfg", check)

    def runs_there(self):
        return self.source.path(f"{HOME}/xen-{self.name}.pid").exists()

    def state_there(self):
        files = sorted(map(str, self.source.path("/etc/xen").rglob("*")))
        return self.source.path(f"/etc/xen/{self.name}.cfg").read_text(), files


class Libvirt(Machine):
    scheme, name, bridge = "qemu+ssh", "wiki", "br-office"
    disk_path = f"{STORAGE}/wiki.raw"

    def define(self):
        shutil.copy(DATA / "libvirt/wiki.xml", self.source.path(HOME))
        self.source.start_libvirt()
        self.source.run("ip link add br-office type bridge && virsh define wiki.xml && virsh autostart wiki")

    def start(self, check=True):
        return self.source.run("virsh start wiki", check)

    def runs_there(self):
        return "wiki" in self.source.run("virsh list --name").stdout

    def state_there(self):
        return self.source.run("virsh dumpxml --inactive wiki; virsh list --autostart --name").stdout, None


@pytest.fixture(scope="module")
def source():
    with make_lab("takeover", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        cluster.ctl("net", "create", "lan", "bridge:gbr0")
        with ForeignHost(cluster) as source:
            for directory in ("pve", "xen"):
                shutil.copytree(DATA / directory, source.path(f"/etc/{directory}"), dirs_exist_ok=True)
            source.write_json("storage", json.loads((DATA / "storage.json").read_text()))
            source.machines = {}
            yield source
            for machine in source.machines.values():
                machine.disk.close()


def machine_of(source, kind):
    """Each test leaves it running at the source."""
    if kind not in source.machines:
        source.machines[kind] = kind(source)
    return source.machines[kind]


@pytest.fixture
def web1(source):
    return machine_of(source, Proxmox)


def plan(source, scheme, *more):
    return {row["name"]: row for row in source.cluster.json("takeover", *source.arguments(scheme), *more)}


def has(lines, *parts):
    return all(any(part in line for line in lines) for part in parts)


def test_takeover_verifies_source_ssh_host_key(source):
    command = ["takeover", f"pve://{STORE}:{PORT}", "--identity", KEY]
    unknown = source.cluster.ctl(*command, check=False)
    assert_refused(unknown, Status.PERMISSION, "--fingerprint")
    wrong = source.cluster.ctl(*command, "--fingerprint", "SHA256:" + "A" * 43, check=False)
    assert_refused(wrong, Status.PERMISSION, "SHA256:" + "A" * 43, "ssh-keygen -lf")
    assert "Accepted" not in source.path(f"{HOME}/sshd.log").read_text()


def test_takeover_plan_lists_blockers_and_lost_settings(source, web1):
    rows = plan(source, "pve", "--network", "vmbr0=lan")
    assert [(name, row["result"]) for name, row in rows.items() if row["result"] != "blocked"] == [("web1", "ready")]
    assert [disk["volume"] for disk in rows["web1"]["disks"]] == ["web1", "web1-sdb"]
    assert has(rows["web1"]["losses"], "firewall", "netinst.iso", "x86-64-v2-AES")
    assert has(rows["db1"]["obstacles"], "before-upgrade", "pending", "--pool /dev/VG=POOL", "--network vmbr1=")
    assert has(rows["cad"]["obstacles"], "hostpci0", "lock: backup", "local disk of pve2", "in no storage")
    assert has(rows["runner"]["obstacles"], "linked clone", "pool create NAME rbd:vms@", "old-nas")
    assert not has(rows["runner"]["obstacles"], "snapshot") and has(rows["200"]["obstacles"], "container")
    refused = source.cluster.ctl("takeover", *source.arguments("pve"), "--node", "pve1", check=False)
    assert refused.returncode == Status.CONSTRAINT and "blocked  it is a container" in refused.stdout, refused
    web1.check_there()


def test_takeover_source_cannot_reference_cluster_files_or_volumes(source):
    attacker = plan(source, "xen", "--network", "xenbr0=lan")["attacker"]
    assert has(attacker["obstacles"], "/etc/shadow", "host.key", "disk xvda", "another host may run it"), attacker
    assert has(attacker["losses"], "vif-evil")


def test_takeover_rehearsal_leaves_source_vm_untouched(source, web1):
    before = web1.counts()
    source.cut_after(0)
    assert web1.do("takeover", "--rehearse", status=Status.UNAVAILABLE)["result"] == "interrupted"
    source.cut_after(None)
    assert web1.do("takeover", "--rehearse")["result"] == "rehearsal runs"
    with source.path(f"{STORAGE}/web1-rehearsal.raw").open("rb", buffering=0) as copy:
        wait_until("the copy boots", lambda: counts_of(copy).boots == before.boots + 1, 60)
    assert source.cluster.domain("web1-rehearsal")["spec"]["isolated"] and web1.counts() == before
    web1.do("takeover", "--end-rehearsal")
    assert not list(source.lab.store_path().glob("*rehearsal*"))
    web1.check_there()


def test_takeover_rolls_back_on_shutdown_timeout(web1):
    os.pwrite(web1.disk.fileno(), struct.pack("<H", 1), 512 + 6)
    assert web1.do("takeover", "--shutdown-timeout", "1", status=Status.TIMEOUT)["result"] == "failed, undone"
    web1.check_there()
    os.pwrite(web1.disk.fileno(), struct.pack("<H", 0), 512 + 6)


def take_with_hosts_cordoned(machine):
    for host in machine.cluster.hosts:
        machine.cluster.ctl("host", "cordon", host)
    done = machine.command("takeover")
    for host in machine.cluster.hosts:
        machine.cluster.ctl("host", "uncordon", host)
    return done


def test_takeover_does_not_stop_vm_that_no_host_can_start(source, web1):
    before = web1.counts()
    assert has(json.loads(take_with_hosts_cordoned(web1).stdout)[0]["obstacles"], "cordon")
    source.cut_after(2)  # it is held, and still runs
    web1.do("takeover", status=Status.UNAVAILABLE)
    source.cut_after(None)
    assert "failed, undone" in take_with_hosts_cordoned(web1).stdout
    web1.check_there()
    assert web1.counts() == before


def test_takeover_restarts_vm_at_source_if_start_fails(source, web1):
    boots = web1.counts().boots
    die(web1, "takeover", ["VolumeAdopt"])
    done = take_with_hosts_cordoned(web1)
    assert done.returncode != 0 and "cordon" in done.stderr and "failed, undone" in done.stdout, done
    web1.check_there()
    assert web1.counts().boots == boots + 1


def in_steps(machine, command):
    """Cuts the connection after each change at the source, and runs the command again. Returns the number of cuts."""
    for cuts in range(20):
        machine.source.cut_after(0, forget=cuts == 0)
        done = machine.command(command)
        machine.source.cut_after(None, forget=False)
        if done.returncode == 0:
            return cuts
        assert_refused(done, Status.UNAVAILABLE, "again")
        machine.settle()
    raise AssertionError(f"{command} makes no progress")


@pytest.mark.parametrize("kind", [Proxmox, Xen, Libvirt])
def test_takeover_and_hand_back_round_trip(source, kind):
    machine = machine_of(source, kind)
    source.path(machine.disk_path).chmod(0o664)
    source.cut_after(2)  # the record has taken two changes; the next one holds the machine
    machine.do("takeover", status=Status.UNAVAILABLE)
    source.cut_after(None)
    assert machine.do("takeover")["down_s"] > 0
    machine.check_here()
    machine.do("hand-back")
    machine.check_there()
    assert source.path(machine.disk_path).stat().st_mode & 0o777 == 0o664


@pytest.mark.parametrize("kind", [Proxmox, Xen, Libvirt])
def test_takeover_and_hand_back_resume_after_each_interruption(source, kind):
    machine, cluster = machine_of(source, kind), source.cluster
    boots = machine.counts().boots
    assert in_steps(machine, "takeover") >= 5
    machine.check_here()
    assert machine.counts().boots == boots + 1 and not source.path(machine.disk_path).exists()
    spec = cluster.domain(machine.name)["spec"]
    assert spec["autostart"] and not spec.get("isolated") and spec["nics"][0]["bridge"] == "lan"
    assert "protected" in cluster.ctl("undefine", machine.name, check=False).stderr
    assert machine.do("takeover")["result"] == "already taken over"
    assert in_steps(machine, "hand-back") >= 4
    machine.check_there()
    assert machine.counts().boots == boots + 2


TAKEOVER_COMMANDS = ["DomainCreate", "DomainEdit", "VolumeAdopt", "VolumeAdopt", "DomainEdit", "DomainStart"]
HAND_BACK_COMMANDS = ["DomainEdit", "DomainGoal", "DomainEdit", "VolumeDelete", "VolumeDelete", "DomainUndefine"]


def die(machine, command, steps):
    for step in steps:
        done = machine.command(command, dies_after=f"Cmd{step}")
        assert "fault point" in done.stderr, (step, done)
        machine.settle()


def test_proxmox_vm_takeover_and_hand_back_resume_after_clusterctl_crashes(source, web1):
    cluster = source.cluster
    die(web1, "takeover", TAKEOVER_COMMANDS)
    assert web1.do("takeover")["result"] == "taken over"
    web1.check_here()

    (record,) = source.path("/etc/pve/priv/gantry-takeover").glob("*.json")
    text = record.read_text()
    record.write_text(text.replace("web1-sdb", "secret"))
    assert has(web1.do("hand-back", status=Status.CONSTRAINT)["obstacles"], "were changed")
    record.write_text(text)

    cluster.ctl("edit", "web1", "memory=96", "maxmem=96", "localtime=1")
    assert web1.do("hand-back", "--dry-run")["losses"] == ["the change of 'localtime'"]
    die(web1, "hand-back", HAND_BACK_COMMANDS)
    web1.do("hand-back")
    web1.check_there(same=False)
    config = web1.as_defined[0]
    assert web1.state_there() == (config.replace("memory: 64\n", "") + "memory: 96\n", web1.as_defined[1])
    source.write(web1.file, config)


@pytest.mark.parametrize("kind", [Proxmox, Xen, Libvirt])
def test_hand_back_undoes_partial_takeover_at_any_step(source, kind):
    machine = machine_of(source, kind)
    steps = TAKEOVER_COMMANDS if kind is Proxmox else TAKEOVER_COMMANDS[:2] + TAKEOVER_COMMANDS[3:]
    for count in range(1, len(steps) + 1):
        die(machine, "takeover", steps[:count])
        machine.do("hand-back")
        machine.check_there()
    for changes in itertools.count():
        source.cut_after(changes)
        done = machine.command("takeover")
        source.cut_after(None)
        # A shutdown that the source was asked for goes on.
        if "'shutdown'" in source.path(f"{HOME}/seen").read_text():
            wait_until("it shuts down", lambda: not machine.runs_there(), 60)
        machine.settle()
        machine.do("hand-back")
        machine.check_there()
        if done.returncode == 0:
            break


def test_hand_back_of_deleted_domain_restores_source_vm_without_starting_it(source, web1):
    cluster = source.cluster
    web1.do("takeover", "--rehearse")
    web1.do("takeover")
    web1.check_here()
    assert [domain["name"] for domain in cluster.json("list")] == ["web1"]
    cluster.ctl("vol", "create", "vms/new", "4M")
    cluster.ctl("shutdown", "web1")
    cluster.ctl("vol", "attach", "vms/new", "web1")
    assert has(web1.do("hand-back", status=Status.CONSTRAINT)["obstacles"], "did not come from the source")
    cluster.ctl("protect", "web1", "off")
    cluster.ctl("undefine", "web1")
    cluster.ctl("vol", "delete", "vms/new", "--yes")
    assert web1.do("takeover")["result"] == "taken over and deleted"
    unnamed = cluster.ctl("hand-back", *source.arguments("pve"), "--all", check=False)
    assert unnamed.returncode == Status.CONSTRAINT and "name the machine" in unnamed.stdout, unnamed
    web1.do("hand-back")
    assert source.read_json("ha")[0]["state"] == "stopped" and not web1.runs_there()
    source.write_json("ha", web1.as_defined[1])
    web1.start()
    web1.check_there()


def test_hand_back_writes_changed_config_that_libvirt_accepts(source):
    wiki, cluster = machine_of(source, Libvirt), source.cluster
    wiki.do("takeover")
    wiki.check_here()
    nics = "vif=['mac=52:54:00:5e:7a:22,bridge=lan,model=e1000']"
    cluster.ctl("edit", "wiki", "memory=96", "maxmem=96", "vcpus=2", "maxvcpus=2", nics)
    wiki.do("hand-back")
    wiki.check_there(same=False)
    wiki.as_defined = wiki.state_there()
    xml = wiki.as_defined[0]
    assert ">98304</memory>" in xml and ">2</vcpu>" in xml and "7a:22" in xml and "7a:21" not in xml, xml


def test_takeover_rejects_disk_open_on_another_host(source):
    mail = machine_of(source, Xen)
    argv = ["qemu-system-x86_64", "-S", "-nodefaults", "-display", "none", "-monitor", "stdio", "-drive"]
    argv.append(f"file={source.path(mail.disk_path)},format=raw,if=virtio")
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        other.stdin.write(b"info status\n")
        other.stdin.flush()
        next(line for line in other.stdout if b"VM status" in line)
        done = mail.command("takeover")
        other.kill()
    assert "is in use" in done.stderr and not mail.runs_here() and not mail.runs_there(), done
    mail.do("hand-back")
    mail.check_there()


HOLD_OPEN = "sleep 600 3< /var/link < /dev/null > /dev/null 2>&1 & echo $! > holder"
LET_GO = "kill $(cat holder)"
OTHER = "echo \"name='other'; type='hvm'; memory=64; disk=['%s,xvda,w']\" > /etc/xen/other.cfg"
OVERLAY = "qemu-img create -qf qcow2 -uF raw -b /var/link /var/top.qcow2 4M"
# The kind of machine, the commands that begin and end the use of its disk /var/link, and a part of the obstacle.
USES = {
    "process": (Proxmox, HOLD_OPEN, LET_GO, "sleep 600"),
    "loop": (Libvirt, "losetup -rf --show /var/link > loop", "losetup -d $(cat loop)", "loop device"),
    "hard-link": (Proxmox, f"ln -L /var/link {STORAGE}/hard", f"rm {STORAGE}/hard", "hard link"),
    "configured": (Xen, OTHER % "/var/link,raw", "rm /etc/xen/other.cfg", "the machine other"),
    "backing": (Xen, f"{OVERLAY}; {OTHER % '/var/top.qcow2,qcow2'}", "rm /etc/xen/other.cfg", "the machine other"),
    "attached": (
        Xen,
        "xl create /etc/xen/mail.cfg 'name=\"twin\"' 'disk=[]' && xl block-attach twin /var/link",
        "xl destroy twin",
        "the running domain twin",
    ),
    "unlisted": (Xen, "xl block-attach mail /var/data", "xl block-detach mail xvdb", "/var/data, which its config"),
    "unknown": (Xen, "ln -s /bin/false bin/losetup", "rm bin/losetup", "cannot tell"),
}


@pytest.mark.parametrize("use", USES)
def test_takeover_blocks_disk_in_use_before_shutdown(source, use):
    kind, begin, end, obstacle = USES[use]
    machine = machine_of(source, kind)
    before = machine.counts()
    source.run(f"ln -sf {shlex.quote(machine.disk_path)} /var/link; {begin}")
    done = machine.command("takeover")
    source.run(end)
    assert done.returncode == Status.CONSTRAINT and has(json.loads(done.stdout)[0]["obstacles"], obstacle), done
    assert machine.counts() == before


def test_takeover_does_not_adopt_disk_opened_just_before_its_rename(source):
    mail = machine_of(source, Xen)
    hook = source.write(f"{HOME}/bin/qemu-io", f'#!/bin/sh\nexec 3< "$5"\n{HOLD_OPEN.replace("3< /var/link", "")}\n')
    hook.chmod(0o755)
    done = mail.command("takeover")
    hook.unlink()
    assert "is in use by process" in done.stderr and source.cluster.json("vol", "list") == [], done
    assert "is in use by process" in mail.command("hand-back").stderr and not mail.runs_there()
    source.run(LET_GO)
    mail.do("hand-back")
    mail.check_there()


@pytest.mark.parametrize(
    ("setting", "obstacle"),
    [
        ("type = 'hvm'", "xvda has no boot sector"),
        ("type = 'hvm'; boot = 'd'", "boot order has no disk"),
        ("bootloader = 'pygrub'", "/boot/xenlinux only runs under Xen"),
    ],
)
def test_takeover_does_not_stop_vm_that_would_not_boot(source, tmp_path, setting, obstacle):
    files = {"boot/grub/menu.lst": "title a\nkernel /boot/xenlinux\n", "boot/xenlinux": gzip.compress(b"")}
    make_file_system(tmp_path / "disk", files, 64)
    subprocess.run(["qemu-img", "convert", "-Oqcow2", tmp_path / "disk", source.path(f"{STORAGE}/o.qcow2")], check=True)
    source.write("/etc/xen/old.cfg", f"name = 'old'; memory = 64; {setting}; disk = ['{STORAGE}/o.qcow2,qcow2,xvda,w']")
    source.run("xl create /etc/xen/old.cfg")
    done = source.cluster.ctl("takeover", *source.arguments("xen"), "old", "--shutdown-timeout=1", check=False)
    unchecked = plan(source, "xen", "old", "--dry-run", "--no-boot-check")["old"]
    source.run("xl destroy old && rm /etc/xen/old.cfg")
    assert done.returncode == Status.CONSTRAINT and obstacle in done.stdout, done
    assert unchecked["result"] == "ready"


def test_takeover_aborts_if_xen_restarts_guest(source):
    mail = machine_of(source, Xen)
    # The last command before a disk is renamed.
    hook = source.write(f"{HOME}/bin/qemu-io", "#!/bin/sh\nexec xl create /etc/xen/mail.cfg.taken-over\n")
    hook.chmod(0o755)
    done = mail.command("takeover")
    hook.unlink()
    assert "started it again" in done.stderr and "failed, undone" in done.stdout, done
    mail.check_there()


def test_hand_back_fails_if_vm_does_not_start_at_source(source, web1):
    web1.do("takeover")
    web1.check_here()
    hook = source.write(f"{HOME}/bin/qemu-system-x86_64", "#!/bin/sh\nexit 1\n")
    hook.chmod(0o755)
    done = web1.command("hand-back")
    hook.unlink()
    assert done.returncode != 0 and "has not started it" in done.stderr, done
    web1.do("hand-back")
    web1.check_there()


def test_hand_back_does_not_overwrite_new_config_file(source):
    mail = machine_of(source, Xen)
    mail.do("takeover")
    mail.check_here()
    new = source.write("/etc/xen/mail.cfg", "name = 'new'\ntype = 'hvm'\nmemory = 64\n")
    assert "has a new /etc/xen/mail.cfg" in mail.command("hand-back").stderr and "'new'" in new.read_text()
    new.unlink()
    mail.do("hand-back")
    mail.check_there()


# ---- UEFI variables and TPMs. These guests are only OVMF, which does not heed the power button.

OVMF = Path("/usr/share/OVMF")
OWN_VARIABLE = "OnlyAtTheSource\0".encode("utf-16-le")


def variables_with_a_mark(template):
    """Appends a variable to the list of a flash chip (hypervisor/firmware/uefi_keys.c)."""
    chip = bytearray((OVMF / template).read_bytes())
    at = 100
    while chip[at : at + 2] == b"\xaa\x55":
        at += (60 + sum(struct.unpack_from("<II", chip, at + 36)) + 3) // 4 * 4
    variable = struct.pack("<HBxI28xII16s", 0x55AA, 0x3F, 7, len(OWN_VARIABLE), 1, b"vendor") + OWN_VARIABLE + b"!"
    chip[at : at + len(variable)] = variable
    return bytes(chip)


def identity_at_source(file):
    """Asks a copy, because swtpm writes when it starts."""
    with tempfile.TemporaryDirectory() as directory:
        shutil.copy(file, directory)
        return identity_in(f"dir={directory}")


def check_firmware(cluster, name, expected):
    """The firmware has booted with the source's variables and keys, and the TPM is the same, but encrypted."""
    path, key = store(cluster, name), key_of(cluster, name)
    console = cluster.lab.host_path(cluster.domain(name)["host"], f"/var/log/gantry/console-{name}.log")
    wait_until("the firmware looks for a system", lambda: b"BdsDxe" in console.read_bytes(), 60)
    cluster.ctl("destroy", name)
    console.write_bytes(b"")
    content = path.read_bytes()
    assert newest(content)[0] > 3, "the takeover writes once, the encryption twice, and then the TPM"
    assert OWN_VARIABLE in content and [key in content for key in KEYS] == [True, True, False, False, False, False]
    assert expected and identity(path, key) == expected
    assert bytes.fromhex("ab364723") not in content[VARS_BYTES:], "a plain state is left"
    assert cluster.domain(name)["spec"]["secure_boot"]


def test_proxmox_windows_takeover_keeps_uefi_variables_and_tpm(source):
    cluster, directory = source.cluster, source.path(f"{STORAGE}/images/120")
    variables, state = directory / "vm-120-disk-0.qcow2", directory / "vm-120-disk-2.raw"
    make_boot_disk(directory / "vm-120-disk-1.raw")
    state.write_bytes(variables_with_a_mark("OVMF_VARS_4M.ms.fd"))
    subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", state, variables], check=True)
    state.write_bytes(bytes(4 << 20))
    expected = identity_in(f"backend-uri=file://{state}")  # swtpm makes a new TPM
    config = source.write(
        "/etc/pve/nodes/pve2/qemu-server/120.conf",
        "bios: ovmf\nefidisk0: nas:120/vm-120-disk-0.qcow2,efitype=4m,pre-enrolled-keys=1,size=528K\nmemory: 160\n"
        "machine: q35\nscsihw: virtio-scsi-pci\nname: win\nostype: win11\nscsi0: nas:120/vm-120-disk-1.raw,size=4M\n"
        "tpmstate0: nas:120/vm-120-disk-2.raw,size=4M,version=v2.0\n",
    )
    before = variables.read_bytes(), state.read_bytes()

    assert plan(source, "pve", "win")["win"]["losses"] == []
    cluster.ctl("start", "win")
    check_firmware(cluster, "win", expected)
    refused = cluster.ctl("hand-back", *source.arguments("pve"), "win", check=False)
    assert refused.returncode == Status.CONSTRAINT and "in its TPM here" in refused.stdout + refused.stderr
    (back,) = cluster.json("hand-back", *source.arguments("pve"), "win", "--yes")
    assert len(back["losses"]) == 1 and "the source has the old ones" in back["losses"][0]
    assert (variables.read_bytes(), state.read_bytes()) == before and not list(source.lab.store_path().glob("*.uefi"))
    config.unlink()


def test_takeover_of_running_libvirt_vm_keeps_tpm(source):
    """Its variables are those of the older 2M build. The rehearsal and a second takeover get them, too."""
    cluster, uuid = source.cluster, "3f0c6a52-91d4-4b7e-a6c8-5d2e0b7f1a22"
    machine_of(source, Libvirt)
    make_boot_disk(source.path(f"{STORAGE}/vault.raw"))
    variables = source.write("/var/lib/libvirt/qemu/nvram/vault_VARS.fd", "")
    variables.write_bytes(before := variables_with_a_mark("OVMF_VARS.ms.fd"))
    state = source.path(f"/var/lib/libvirt/swtpm/{uuid}/tpm2/tpm2-00.permall")
    state.parent.mkdir(parents=True)  # so libvirt does not run swtpm_setup
    shutil.copy(DATA / "libvirt/vault.xml", source.path(HOME))
    source.run("virsh define vault.xml && virsh start vault")
    wait_until("it boots", lambda: state.exists() and variables.read_bytes() != before, 60)
    source.run("virsh suspend vault")
    expected, before = identity_at_source(state), variables.read_bytes()
    hook = source.write(f"{HOME}/bin/virsh", '#!/bin/sh\nexec /usr/bin/virsh $(echo "$*" | sed s/shutdown/destroy/)\n')
    hook.chmod(0o755)

    plan(source, "qemu+ssh", "vault", "--rehearse")
    check_firmware(cluster, "vault-rehearsal", expected)
    for is_running in (True, False):
        assert plan(source, "qemu+ssh", "vault")["vault"]["running"] == is_running
        if is_running:
            check_firmware(cluster, "vault", expected)
        else:  # no start: the source bypasses the lab's NFS server, which still has the deleted store open
            content = store(cluster, "vault").read_bytes()
            assert OWN_VARIABLE in content and newest(content)[0] == 1 and newest(content)[1] in state.read_bytes()
        assert source.run("virsh start vault", check=False).returncode != 0
        cluster.ctl("hand-back", *source.arguments("qemu+ssh"), "vault", "--yes")
        assert identity_at_source(state) == expected and variables.read_bytes() == before
        assert not list(source.lab.store_path().glob("*.uefi"))
    hook.unlink()
    source.run("virsh start vault && virsh destroy vault && virsh undefine --nvram vault")


def rehearse_take_and_hand_back(machine):
    machine.do("takeover", "--rehearse")
    assert in_steps(machine, "takeover") >= 5
    machine.check_here()
    in_steps(machine, "hand-back")
    machine.check_there()


def test_takeover_adopts_xen_logical_volumes(source, tmp_path):
    """LVM is lvm_stand_in.py, with loop devices."""
    if subprocess.run(["losetup", "-f"], capture_output=True, check=False).returncode:
        pytest.fail("this machine has no loop devices")
    group, cluster = f"takeover{os.getpid()}", source.cluster
    (tmp_path / "mib").write_text("64")
    stand_in = shutil.copy(LVM_STAND_IN, tmp_path)  # the source has its own /var, which may hide this tree
    lvm = source.write(f"{HOME}/bin/lvm", f'#!/bin/sh\nexec "{stand_in}" {tmp_path} "$@"\n')
    lvm.chmod(0o755)
    shutil.copy(lvm, tmp_path / "lvm")
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mount", "--bind", tmp_path / "lvm", "/usr/sbin/lvm"])

    class OnLvm(Xen):
        name = "ldap"

        def make_disk(self):
            self.options += ["--pool", f"/dev/{group}=san"]
            source.run(f"lvm lvcreate -L {DISK_BYTES}b -n ldap-disk {group}")
            make_boot_disk(tmp_path / "boot")
            disk = Path("/dev", group, "ldap-disk").open("r+b", buffering=0)
            disk.write((tmp_path / "boot").read_bytes())
            os.fsync(disk.fileno())
            return disk

        def define(self):
            disk = f"disk = ['phy:/dev/{group}/ldap-disk,xvda,w']"
            source.write("/etc/xen/ldap.cfg", f"name = 'ldap'\ntype = 'hvm'\nmemory = 64\nvif = ['']\n{disk}\n")

    cluster.ctl("pool", "create", "san", f"lvm:{group}")
    try:
        rehearse_take_and_hand_back(machine_of(source, OnLvm))
        assert [link.name for link in Path("/dev", group).iterdir()] == ["ldap-disk"]
    finally:
        for link in Path("/dev", group).glob("*"):
            subprocess.run(["losetup", "-d", link.resolve()], check=False)
        shutil.rmtree(Path("/dev", group), ignore_errors=True)


@contextlib.contextmanager
def watcher_of(source, ceph, image):
    """Has the image open, as a QEMU would."""
    watcher = source.lab.spawn_in_hub(["rbd", "-c", str(ceph.conf), "watch", image], stdin=subprocess.PIPE)
    wait_until("the image has a watcher", lambda: "watcher=" in ceph.run("rbd", "status", image), 30)
    yield watcher
    watcher.communicate()


def test_takeover_adopts_ceph_rbd_images(source, tmp_path):
    class OnCeph(Proxmox):
        name, file = "erp", "/etc/pve/nodes/pve2/qemu-server/110.conf"

        def make_disk(self):
            make_boot_disk(tmp_path / "boot")
            ceph.run("rbd", "import", "--no-progress", tmp_path / "boot", "vms/vm-110-disk-0")
            return (tmp_path / "boot").open("rb")

        def counts(self):
            (image,) = {"vm-110-disk-0", "erp.raw"} & set(ceph.run("rbd", "ls", "vms").split())
            with ceph.export(image).open("rb") as disk:
                return counts_of(disk)

        def define(self):
            source.write("/etc/ceph/ceph.conf", f"[global]\nmon_host = {labs_ceph.ADDRESS}\n")
            source.write("/etc/pve/priv/ceph/ceph.keyring", ceph.run("ceph", "auth", "get", "client.gantry"))
            source.write(self.file, "memory: 64\nname: erp\nscsi0: ceph:vm-110-disk-0,size=4M\n")

        def start(self, check=True):
            return source.run("pvesh create /nodes/pve2/qemu/110/status/start", check)

        def runs_there(self):
            return source.path(f"{HOME}/110.pid").exists()

    with labs_ceph.small_ceph(source.lab) as ceph:
        source.cluster.ctl("pool", "create", "ceph", ceph.target, *ceph.account)
        erp = machine_of(source, OnCeph)
        # A pool of the same name in another Ceph cluster has no marker.
        (marker,) = ceph.run("rados", "-p", "vms", "listomapkeys", ".gantry-pool").split()
        ceph.run("rados", "-p", "vms", "getomapval", ".gantry-pool", marker, tmp_path / "marker")
        ceph.run("rados", "-p", "vms", "rmomapkey", ".gantry-pool", marker)
        obstacles = plan(source, "pve")["erp"]["obstacles"]
        ceph.run("rados", "-p", "vms", "setomapval", ".gantry-pool", marker, "--input-file", tmp_path / "marker")
        assert has(obstacles, "another Ceph cluster")
        with watcher_of(source, ceph, "vms/vm-110-disk-0"):
            done = erp.command("takeover")
        assert done.returncode == Status.CONSTRAINT and "is in use by" in done.stdout, done
        erp.check_there()

        rehearse_take_and_hand_back(erp)
        assert ceph.run("rbd", "ls", "vms").split() == ["vm-110-disk-0"]

        (tmp_path / "variables").write_bytes(variables_with_a_mark("OVMF_VARS_4M.ms.fd"))
        (tmp_path / "tpm").write_bytes(bytes(4 << 20))
        assert identity_in(f"backend-uri=file://{tmp_path}/tpm")
        for number, name in enumerate(("variables", "boot", "tpm")):
            ceph.run("rbd", "import", "--no-progress", tmp_path / name, f"vms/vm-111-disk-{number}")
        source.write(
            "/etc/pve/nodes/pve2/qemu-server/111.conf",
            "bios: ovmf\nefidisk0: ceph:vm-111-disk-0,efitype=4m,pre-enrolled-keys=1\nmemory: 160\nname: dc\n"
            "machine: q35\nscsihw: virtio-scsi-pci\n"
            "scsi0: ceph:vm-111-disk-1\ntpmstate0: ceph:vm-111-disk-2,version=v2.0\n",
        )
        assert plan(source, "pve", "dc")["dc"]["losses"] == []
        source.cluster.ctl("start", "dc")
        source.cluster.ctl("destroy", "dc")
        domain = source.cluster.domain("dc")
        content = ceph.export(domain["spec"]["uuid"] + ".uefi").read_bytes()
        assert OWN_VARIABLE in content and newest(content)[0] >= 3
        # Like a QEMU that had to be killed, this leaves a watch that Ceph keeps for 30 s.
        with watcher_of(source, ceph, f"vms/{domain['spec']['uuid']}.uefi") as watcher:
            watcher.kill()
        source.cluster.ctl("hand-back", *source.arguments("pve"), "dc", "--yes", timeout=120)
        assert ".uefi" not in ceph.run("rbd", "ls", "vms")
