"""Imports machines of other platforms with their disks, and boots them."""

import hashlib
import io
import json
import subprocess
import tarfile

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused

# What a BIOS boots: says on the serial port what stands behind it, and halts.
BOOT_SECTOR = bytes.fromhex("fa31c08ed8be207cac84c0741288c4bafd03eca82074fbbaf80388e0eeebe9f4")
DISK_BYTES = 1 << 20

ENVELOPE = """<?xml version="1.0"?>
<Envelope xmlns="http://schemas.dmtf.org/ovf/envelope/1" xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1"
  xmlns:rasd="http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/CIM_ResourceAllocationSettingData">
  <References><File ovf:id="file1" ovf:href="disk1.vmdk"/></References>
  <DiskSection><Disk ovf:capacity="1048576" ovf:diskId="vmdisk1" ovf:fileRef="file1"/></DiskSection>
  <VirtualSystem ovf:id="moved">
    <VirtualHardwareSection>
      <Item><rasd:ResourceType>3</rasd:ResourceType><rasd:VirtualQuantity>1</rasd:VirtualQuantity></Item>
      <Item><rasd:ResourceType>4</rasd:ResourceType><rasd:VirtualQuantity>64</rasd:VirtualQuantity></Item>
      <Item><rasd:ResourceType>17</rasd:ResourceType><rasd:HostResource>/disk/vmdisk1</rasd:HostResource></Item>
    </VirtualHardwareSection>
  </VirtualSystem>
</Envelope>
"""


def boot_disk(path, expected):
    """A disk whose guest says so."""
    sector = (BOOT_SECTOR + f"{expected}\r\n\0".encode()).ljust(510, b"\0") + b"\x55\xaa"
    path.write_bytes(sector.ljust(DISK_BYTES, b"\0"))
    return path


def make_ova(directory, expected):
    raw, vmdk = boot_disk(directory / "disk.raw", expected), directory / "disk1.vmdk"
    convert = ["qemu-img", "convert", "-f", "raw", "-O", "vmdk", "-o", "subformat=streamOptimized"]
    subprocess.run([*convert, raw, vmdk], check=True)
    (directory / "moved.ovf").write_text(ENVELOPE)
    names = ["moved.ovf", "disk1.vmdk"]
    sums = [f"SHA256({name})= {hashlib.sha256((directory / name).read_bytes()).hexdigest()}\n" for name in names]
    (directory / "moved.mf").write_text("".join(sums))
    with tarfile.open(directory / "moved.ova", "w", format=tarfile.USTAR_FORMAT) as archive:
        for name in ["moved.ovf", "moved.mf", "disk1.vmdk"]:
            archive.add(directory / name, name)
    return directory / "moved.ova"


def wait_boot(cluster, name, expected):
    """Its guest says this once and halts: it stands in what its host keeps of the console."""
    log = f"/var/log/gantry/console-{name}.log"

    def has_output():
        return expected in cluster.lab.exec(cluster.domain(name)["host"], ["cat", log], check=False).stdout

    wait_until(f"{name} says '{expected}'", has_output, 60, interval=0.5)


def volumes(cluster):
    return {f"{volume['pool']}/{volume['name']}" for volume in cluster.json("vol", "list")}


@pytest.fixture(scope="module")
def ova(tmp_path_factory):
    return make_ova(tmp_path_factory.mktemp("ova"), "the ova has booted")


def test_ova_is_imported_and_boots(cluster, ova):
    cluster.ctl("import", ova, "--pool", "vms", "--start", "--set", "memory=96", host="hostA")
    wait_boot(cluster, "moved", "the ova has booted")
    assert int(cluster.domain("moved")["spec"]["memory_bytes"]) == 96 << 20
    again = cluster.ctl("import", ova, "--pool", "vms", host="hostA", check=False)
    assert_refused(again, Status.EXISTS, "'moved'")


def test_corrupt_ova_import_leaves_no_volumes(cluster, ova, tmp_path):
    before = volumes(cluster)
    damaged = bytearray(ova.read_bytes())
    damaged[damaged.index(b"KDMV") + 600] ^= 1
    (tmp_path / "x.ova").write_bytes(damaged)
    done = cluster.ctl("import", tmp_path / "x.ova", "--pool", "vms", "--name", "x", host="hostA", check=False)
    assert_refused(done, Status.BAD_DATA, "the checksum of disk1.vmdk is wrong")
    assert volumes(cluster) == before and cluster.domain("x") is None


def rpc(value):
    """XML-RPC's form, as XenServer exports its database."""
    if isinstance(value, bool):
        return f"<boolean>{int(value)}</boolean>"
    if isinstance(value, dict):
        members = "".join(f"<member><name>{k}</name><value>{rpc(v)}</value></member>" for k, v in value.items())
        return f"<struct>{members}</struct>"
    if isinstance(value, list):
        return "<array><data>" + "".join(f"<value>{rpc(item)}</value>" for item in value) + "</data></array>"
    return str(value)


def make_xva(path, expected):
    """A disk of 5 MiB, whose pieces of zeros are left out but for the last."""
    disk = boot_disk(path.with_suffix(".raw"), expected).read_bytes() + bytes(4 << 20)
    vm = {"name_label": "From Xen", "memory_static_max": 64 << 20, "VCPUs_max": 1, "HVM_boot_policy": "BIOS order"}
    vbd = {"VM": "Ref:0", "VDI": "Ref:2", "userdevice": 0, "type": "Disk", "mode": "RW"}
    found = [("VM", "Ref:0", vm), ("VBD", "Ref:1", vbd), ("VDI", "Ref:2", {"virtual_size": len(disk)})]
    objects = [{"class": kind, "id": ref, "snapshot": fields} for kind, ref, fields in found]
    with tarfile.open(path, "w", format=tarfile.USTAR_FORMAT) as archive:

        def add(name, content):
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))

        add("ova.xml", f"<value>{rpc({'version': {}, 'objects': objects})}</value>".encode())
        for number in (0, 4):
            piece = disk[number << 20 : (number + 1) << 20]
            add(f"Ref:2/{number:08}", piece)
            add(f"Ref:2/{number:08}.checksum", hashlib.sha1(piece).hexdigest().encode())
    return path


def test_xenserver_xva_is_imported_and_boots(cluster, tmp_path):
    xva = make_xva(tmp_path / "xen.xva", "the xva has booted")
    cluster.ctl("import", xva, "--pool", "vms", "--start", host="hostA")
    wait_boot(cluster, "From-Xen", "the xva has booted")
    assert int(cluster.json("vol", "show", "vms/From-Xen")["size_bytes"]) == 5 << 20
    whole = xva.read_bytes()
    (tmp_path / "half.xva").write_bytes(whole[: whole.index(b"Ref:2/00000004")])
    subprocess.run(["gzip", xva], check=True)
    for name, expected in (("half.xva", "is incomplete: Ref:2 ends after 1 of 5 MiB"), ("xen.xva.gz", "'gunzip < ")):
        done = cluster.ctl("import", tmp_path / name, "--pool", "vms", "--name", "x", host="hostA", check=False)
        assert done.returncode == Status.BAD_DATA and expected in done.stderr, done


def test_xl_directory_import_continues_past_broken_config(cluster, tmp_path):
    """One of three is broken: the others come, and it comes when it is mended."""
    for name in ("xen1", "xen2", "xen3"):
        disk = boot_disk(tmp_path / f"{name}.img", f"{name} has booted")
        text = f"name='{name}'\ntype='hvm'\nmemory=64\nvif=['']\ndisk=['{disk},raw,hda,rw']\n"
        (tmp_path / f"{name}.cfg").write_text(text)
    (tmp_path / "xen3.img").rename(tmp_path / "away")
    args = ["import", tmp_path, "--pool", "vms"]
    shown = cluster.ctl(*args, "--dry-run", "-o", "json", host="hostA", check=False)
    plans = [json.loads(line) for line in shown.stdout.splitlines()]
    assert [plan["disks"][0]["volume"] for plan in plans] == ["vms/xen1", "vms/xen2", "vms/xen3"]
    assert "xen3.img" in plans[2]["problem"] and plans[0]["problem"] is None
    assert not {"vms/xen1", "vms/xen2"} & volumes(cluster)

    done = cluster.ctl(*args, host="hostA", check=False)
    assert done.returncode != 0 and done.stdout.count("imported") == 2 and "xen3.img" in done.stdout, done
    (tmp_path / "away").rename(tmp_path / "xen3.img")
    done = cluster.ctl(*args, host="hostA")
    assert done.stdout.count("already exists") == 2 and done.stdout.count("imported") == 1, done
    for name in ("xen1", "xen2"):
        cluster.ctl("start", name)
        wait_boot(cluster, name, f"{name} has booted")


def test_ova_export_and_import_round_trip(cluster, ova, tmp_path):
    """What is exported is an OVA to us, and boots again; a domain that runs is not exported."""
    back = tmp_path / "back.ova"
    cluster.ctl("import", ova, "--pool", "vms", "--name", "first", "--start", host="hostA")
    args = ["export", "first", "--format", "ova", "-O", back]
    done = cluster.ctl(*args, host="hostA", check=False)
    assert_refused(done, Status.CONSTRAINT, "first", cluster.domain("first")["host"])
    assert not back.exists()
    cluster.ctl("destroy", "first")
    cluster.ctl(*args, host="hostA")
    assert [path.name for path in tmp_path.iterdir()] == ["back.ova"]
    with tarfile.open(back) as archive:
        assert archive.getnames() == ["first.ovf", "first.mf", "first-disk1.vmdk"]
    cluster.ctl("import", back, "--pool", "vms", "--name", "second", "--start", host="hostA")
    wait_boot(cluster, "second", "the ova has booted")


def test_uploaded_iso_is_checksummed_and_not_deletable_while_inserted(cluster, tmp_path):
    iso = tmp_path / "tools 1.iso"
    iso.write_bytes(bytes(32769) + b"CD001" + bytes(65536 - 32774))
    done = cluster.ctl("image", "create", iso, "--pool", "vms", "--name", "tools", host="hostB")
    checksum = hashlib.sha256(iso.read_bytes()).hexdigest()
    assert checksum in done.stdout, done
    cluster.put_file("hostA", "/run/cd.cfg", "name='cd'\ntype='hvm'\nmemory=64\ndisk=[',,hdc,cdrom']\n")
    cluster.ctl("create", "--no-start", "/run/cd.cfg", host="hostA")
    cluster.ctl("cd-insert", "cd", "hdc", "vms/tools.iso")
    cluster.ctl("start", "cd")
    assert [image["sha256"] for image in cluster.json("image", "list")] == [checksum]
    assert cluster.json("image", "check", "vms/tools.iso", host="hostC")["sha256"] == checksum
    with cluster.lab.store_path("tools.iso.raw").open("r+b") as file:
        file.write(b"x")
    changed = cluster.ctl("image", "check", "vms/tools.iso", host="hostC", check=False)
    assert_refused(changed, Status.BAD_DATA, "vms/tools.iso", checksum)
    refused = cluster.ctl("image", "delete", "vms/tools.iso", "--yes", check=False)
    assert refused.returncode != 0 and "cd" in refused.stderr, refused
    cluster.ctl("cd-eject", "cd", "hdc")
    cluster.ctl("image", "delete", "vms/tools.iso", "--yes")
    assert "vms/tools.iso" not in volumes(cluster)
    wrong = cluster.ctl("image", "create", "/run/cd.cfg", "--pool", "vms", host="hostA", check=False)
    assert_refused(wrong, Status.BAD_DATA, "/run/cd.cfg", "vol import")


def test_ova_is_imported_as_template(cluster, ova):
    """What is set goes before what the OVA says, and its clones boot."""
    args = ["--from", ova, "--pool", "vms", "memory=96"]
    cluster.ctl("template", "create", "mould", *args, host="hostA")
    shown = cluster.json("template", "show", "mould")
    assert shown["volumes"] == ["vms/mould"] and int(shown["spec"]["memory_bytes"]) == 96 << 20, shown
    before = volumes(cluster)
    again = cluster.ctl("template", "create", "mould", *args, host="hostA", check=False)
    assert_refused(again, Status.EXISTS, "'mould'")
    assert volumes(cluster) == before
    cluster.ctl("clone", "mould", "cast[1-2]")
    for name in ("cast1", "cast2"):
        wait_boot(cluster, name, "the ova has booted")


LIBVIRT = """<domain type='kvm'>
  <name>virsh1</name>
  <memory unit='MiB'>64</memory>
  <vcpu>1</vcpu>
  <os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type><boot dev='hd'/></os>
  <devices>
    <disk type='file' device='disk'>
      <driver name='qemu' type='qcow2'/><source file='{directory}/a disk.qcow2'/><target dev='vda' bus='virtio'/>
    </disk>
    <disk type='file' device='disk'>
      <driver name='qemu' type='raw'/><source file='{directory}/data.raw'/><target dev='vdb' bus='virtio'/>
    </disk>
    <disk type='file' device='cdrom'>
      <driver name='qemu' type='raw'/><source file='/nowhere/tools.iso'/><target dev='sda' bus='sata'/><readonly/>
    </disk>
    <interface type='network'>
      <mac address='52:54:00:00:00:07'/><source network='default'/><model type='virtio'/>
    </interface>
  </devices>
</domain>
"""


def test_libvirt_domain_is_imported_and_boots(cluster, tmp_path):
    raw = boot_disk(tmp_path / "disk.raw", "libvirt's has booted")
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", raw, tmp_path / "a disk.qcow2"], check=True)
    (tmp_path / "web.xml").write_text(LIBVIRT.format(directory=tmp_path))
    before = volumes(cluster)
    lacking = cluster.ctl("import", tmp_path / "web.xml", "--pool", "vms", host="hostA", check=False)
    assert lacking.returncode != 0 and "data.raw" in lacking.stderr, lacking
    assert volumes(cluster) == before and cluster.domain("virsh1") is None
    (tmp_path / "data.raw").write_bytes(bytes(2 << 20))
    cluster.ctl("import", tmp_path / "web.xml", "--pool", "vms", "--start", host="hostA")
    wait_boot(cluster, "virsh1", "libvirt's has booted")
    assert volumes(cluster) - before == {"vms/virsh1", "vms/virsh1-xvdb"}
    spec = cluster.domain("virsh1")["spec"]
    assert spec["nics"][0]["mac"] == "52:54:00:00:00:07", spec
    assert [disk["volume"] for disk in spec["disks"]] == ["virsh1", "virsh1-xvdb", ""], spec


def test_import_refuses_unknown_setting(cluster, tmp_path):
    (tmp_path / "red.cfg").write_text('name = "red"\ntype = "hvm"\nmemory = 64\n')
    done = cluster.ctl("import", tmp_path / "red.cfg", "--set", "colour=red", check=False)
    assert done.returncode and "unknown key 'colour'" in done.stderr, done
