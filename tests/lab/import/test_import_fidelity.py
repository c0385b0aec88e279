"""What the dry run of an import accepts starts, and is the machine that its file describes."""

import gzip
import json
import subprocess
from pathlib import Path

import pytest
from test_import import BOOT_SECTOR, boot_disk, wait_boot
from test_takeover import OWN_VARIABLE, variables_with_a_mark

from labkit.codes import Status

ACCEL = "tcg"
DOMAIN = """<domain type='kvm'><name>a</name><memory unit='MiB'>{memory}</memory>{more}
<os><type machine='{machine}'>hvm</type>{os}</os><devices>
<disk><source file='HERE/boot.raw'/><target dev='vda' bus='virtio'/></disk>{devices}</devices></domain>"""
DATA_DISK = """<disk><source file='HERE/data.raw'/><target dev='sdb' bus='scsi' rotation_rate='1'/>
<serial>0f6a3b52-91d4-4b7e-a6c8-5d2e0b7f1a01</serial><wwn>f000000000000001</wwn><blockio logical_block_size='4096'/>
</disk>"""
OVF = """<Envelope><References><File id="f" href="boot.vmdk.gz" compression="gzip"/></References><DiskSection>
<Disk diskId="a" fileRef="f"/><Disk diskId="b" capacity="1" capacityAllocationUnits="byte * 2^30"/></DiskSection>
<VirtualSystem id="a"><VirtualHardwareSection>
<Item><ResourceType>3</ResourceType><VirtualQuantity>1</VirtualQuantity></Item>
<Item><ResourceType>4</ResourceType><VirtualQuantity>64</VirtualQuantity></Item>
<Item><ResourceType>17</ResourceType><HostResource>/disk/a</HostResource></Item>
<Item><ResourceType>17</ResourceType><HostResource>/disk/b</HostResource></Item></VirtualHardwareSection>
<Machine><Hardware><Network><Adapter enabled="true" MACAddress="080027000001"/></Network></Hardware></Machine>
</VirtualSystem></Envelope>"""
VMX = (Path(__file__).parents[2] / "fuzz/corpus/vmx/shop.vmx").read_text()
# Reads BAR 0 of PCI slot 8, then the status of that virtio NIC, and adds its link bit to the byte at 0x7c80.
LINK_PROBE = bytes.fromhex("66b810400080 baf80c 66ef b2fc ed 24fc 83c01a 89c2 ec 2401 2e0006807c")
PROXMOX = "memory: 64\nscsi0: HERE/boot.raw,mbps_wr=10\nsata5: HERE/data.raw,ssd=1\nide2: none,media=cdrom\n"


def libvirt(machine="q35", os="", devices="", more="", memory=128):
    return DOMAIN.format(machine=machine, os=os, devices=devices, more=more, memory=memory)


def uefi(variables):
    return libvirt(os=f"<loader type='pflash'>/usr/share/OVMF/OVMF_CODE.fd</loader><nvram>{variables}</nvram>")


OLD_HOST = libvirt(
    "pc-q35-rhel9.2.0",
    more="<vcpu cpuset='200'>1</vcpu><cpu mode='host-passthrough'/>",
    devices="<graphics type='vnc' listen='192.0.2.53'/><interface><source bridge='ovirtmgmt'/></interface>",
)
# The file, what its notes name, and what QEMU's arguments have.
MACHINES = {
    "rhel": (OLD_HOST, ["rhel9.2.0", "pinning", "'host'", "192.0.2.53", "ovirtmgmt"], ["pc-q35-7.2"]),
    "ubuntu": (libvirt("pc-i440fx-jammy", devices=DATA_DISK), ["jammy"], ["i440fx", "0f6a3b52", 'block_size":4096']),
    "newer": (libvirt("pc-q35-99.0", devices="<graphics type='vnc' listen='0'/>"), ["99.0"], ["pc-q35-7.2"]),
    "xeon": (libvirt(more="<cpu><model>Skylake-Server</model></cpu>"), ["Skylake-Server"], []),
    "old": (libvirt("pc-q35-3.1", more="<cpu><model>Nehalem</model></cpu>"), [], ["pc-q35-3.1", "Nehalem"]),
    "lsi": (PROXMOX + "smbios1: serial=QSwx,base64=1\n", [], ["lsi53c895a", "ich9-ahci", "i440fx", "serial=A,,1"]),
    "megasas": (PROXMOX + "scsihw: megasas\n", [], ['"driver":"megasas"']),
    "pvscsi": (PROXMOX + "scsihw: pvscsi\n", [], ['"driver":"pvscsi"']),
    "vbox": (OVF, [], ["08:00:27:00:00:01", "vdev-hdb", "VGA"]),
    "vmx": (VMX, ["sound"], ["pvscsi", "VMware-56 4d"]),
    "sas": (VMX.replace("pvscsi", "lsisas1068").replace("56 4d", "56 4e"), [], ["mptsas1068"]),
}


@pytest.fixture
def run_import(cluster, tmp_path):
    raw = boot_disk(tmp_path / "boot.raw", "it has booted")
    (tmp_path / "data.raw").write_bytes(bytes(1 << 20))
    for name, kind in (("boot.vmdk", "streamOptimized"), ("shop.vmdk", "monolithicFlat")):
        convert = ["qemu-img", "convert", "-f", "raw", "-O", "vmdk", "-o", f"subformat={kind}"]
        subprocess.run([*convert, raw, tmp_path / name], check=True)
    (tmp_path / "boot.vmdk.gz").write_bytes(gzip.compress((tmp_path / "boot.vmdk").read_bytes()))

    def run(name, text, *options, check=True):
        (tmp_path / "machine").write_text(text.replace("HERE", str(tmp_path)))
        args = ["import", tmp_path / "machine", "--pool", "vms", "--name", name, *options]
        return cluster.ctl(*args, host="hostA", check=check)

    return run


@pytest.mark.parametrize("name", MACHINES)
def test_accepted_machine_boots_and_migrates(cluster, run_import, name):
    text, noted, arguments = MACHINES[name]
    notes = " ".join(json.loads(run_import(name, text, "--start", "--dry-run", "-o", "json").stdout)["not_taken_over"])
    assert [part for part in noted if part not in notes] == [], notes
    run_import(name, text, "--start")
    wait_boot(cluster, name, "it has booted")
    command = cluster.ctl("showcmd", name).stdout
    assert [part for part in arguments if part not in command] == [], command
    cluster.ctl("migrate", name, "hostB" if cluster.domain(name)["host"] == "hostA" else "hostA")
    assert not cluster.domain(name).get("conditions")
    cluster.ctl("destroy", name)


def test_uefi_variables_of_the_smaller_firmware_come_along(cluster, run_import, tmp_path):
    chip = bytearray(variables_with_a_mark("OVMF_VARS_4M.fd")[: 128 << 10])
    chip[88:92] = (0xE000 - 72).to_bytes(4, "little")  # the size of its list in OVMF's 2M build
    (tmp_path / "a_VARS.fd").write_bytes(chip)
    run_import("small", uefi("HERE/a_VARS.fd"))
    (tmp_path / "a_VARS.fd").unlink()
    cluster.ctl("edit", "small", "memory=160", "maxmem=160")
    cluster.ctl("start", "small")
    wait_boot(cluster, "small", "BdsDxe")
    cluster.ctl("destroy", "small")
    assert OWN_VARIABLE in cluster.lab.store_path(cluster.domain("small")["spec"]["uuid"] + ".uefi").read_bytes()


def test_machine_without_its_uefi_variables_starts(cluster, run_import):
    assert "/nowhere/a_VARS.fd" in run_import("lost", uefi("/nowhere/a_VARS.fd"), "--start").stderr
    assert cluster.domain("lost")["state"] == "running"
    cluster.ctl("destroy", "lost")


def test_protection_and_start_order_are_kept(cluster, run_import):
    run_import("ordered", PROXMOX + "protection: 1\nstartup: order=2\n")
    domain = cluster.domain("ordered")
    assert domain["spec"]["protected"] and domain["policy"]["order"] == 2


@pytest.mark.parametrize("down", [0, 1])
def test_guest_sees_the_link_state_of_its_nic(cluster, run_import, tmp_path, down):
    code = LINK_PROBE + BOOT_SECTOR.replace(b"\x20\x7c", b"\x80\x7c")  # the text moves to 0x7c80
    with (tmp_path / "boot.raw").open("r+b") as disk:
        disk.write(code.ljust(0x80, b"\0") + b"0 links are up\r\n\0")
    run_import(f"link{down}", f"memory: 64\nide0: HERE/boot.raw\nnet0: virtio,link_down={down}\n", "--start")
    wait_boot(cluster, f"link{down}", f"{1 - down} links are up")
    cluster.ctl("destroy", f"link{down}")


def test_dry_run_gives_the_verdict_of_a_start(cluster, run_import):
    args = ["fast", libvirt(), "--set", "gantry_accel=kvm"]
    dry, real = (run_import(*args, "--start", *more, check=False) for more in (["--dry-run"], []))
    assert dry.returncode == real.returncode == Status.CONSTRAINT and "KVM" in dry.stderr, (dry, real)
    assert cluster.domain("fast") is None
    assert "cannot start" in run_import(*args, "--dry-run").stdout
