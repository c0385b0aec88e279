"""Backs up each kind of disk in a pool, restores it, and compares the bytes. The guests leave their disks alone.

The cluster needs one repository. Data enter and leave a pool by `vol import` and `vol export`, so any pool will do.
"""

import itertools
import os
import zlib

MIB = 1 << 20
FIRMWARE_STORE_BYTES = 540672 + 2 * 61 * 4096  # lib/cluster/firmware_store.h
numbers = itertools.count(1)


def new_name(prefix):
    return f"{prefix}{next(numbers)}"


def sh(cluster, host, line):
    return cluster.lab.exec(host, ["sh", "-ec", line], timeout=120).stdout


def write_image(cluster, host, seed, path, size=4 * MIB):
    """Noise that depends on the seed, except for a hole in the second MiB."""
    noise = f"openssl enc -aes-128-ctr -K {zlib.crc32(seed.encode()):032x} -iv {0:032x} -in /dev/zero 2>/dev/null"
    hole = f"dd if=/dev/zero of={path} bs=1M seek=1 count=1 conv=notrunc status=none"
    sh(cluster, host, f"{noise} | head -c {size} > {path}; {hole}")


def import_volume(cluster, volume, volume_format, host, size=4 * MIB):
    """Its name is the seed of its data. Returns its format, which the pool may have changed."""
    write_image(cluster, host, volume, "/run/import.raw", size)
    cluster.ctl("vol", "import", volume, "/run/import.raw", "--format", "raw", "--to", volume_format, host=host)
    return find_volume(cluster, volume)["format"]


def find_volume(cluster, volume):
    return next((v for v in cluster.json("vol", "list") if f"{v['pool']}/{v['name']}" == volume), None)


def volumes_of(cluster, domain):
    spec = (cluster.domain(domain) or next(t for t in cluster.json("template", "list") if t["name"] == domain))["spec"]
    return [f"{disk['pool']}/{disk['volume']}" for disk in spec["disks"]]


def define(cluster, name, disks, host, uefi=False, linux=False):
    config = cluster.guest_config(name, "10.80.0.99", 128 if linux else 32, mb=1, rate=0, disk=False, bare=not linux)
    if uefi:
        config = f'name = "{name}"\ntype = "hvm"\nfirmware = "uefi"\ntpm = 1\nmemory = 160\nvnc = 0\n'
    cluster.put_file(host, "/run/domain.cfg", f"{config}disk = {disks}\n")
    cluster.ctl("create", "/run/domain.cfg", "--no-start", host=host)


def add_domain(cluster, pool, *kinds, host="hostA", size=4 * MIB, **options):
    """kinds: "FORMAT,MODE" for each disk. Returns the name of the stopped domain, and its volumes."""
    name = new_name("db")
    volumes, disks = [], []
    for letter, kind in zip("abc", kinds):
        volume_format, mode = kind.split(",")
        volumes.append(f"{pool}/{name}{letter}")
        volume_format = import_volume(cluster, volumes[-1], volume_format, host, size)
        disks.append(f"{volumes[-1]},{volume_format},xvd{letter},{mode}")
    define(cluster, name, disks, host, **options)
    return name, volumes


def assert_has_data(cluster, volume, seed, size=4 * MIB, zeros=()):
    """zeros: the MiBs that are lost. A pool may round the size up, with zeros."""
    host = find_volume(cluster, volume).get("host") or cluster.any_host()
    write_image(cluster, host, seed, "/run/expected.raw", size)
    for mib in zeros:
        sh(cluster, host, f"dd if=/dev/zero of=/run/expected.raw bs=1M seek={mib} count=1 conv=notrunc")
    cluster.ctl("vol", "export", volume, "/run/found.raw", "--format", "raw", "--force", host=host)
    sh(cluster, host, "qemu-img compare -f raw -F raw /run/expected.raw /run/found.raw >&2")


def assert_disks(cluster, domain, seeds, **options):
    for volume, seed in zip(volumes_of(cluster, domain), seeds, strict=True):
        assert_has_data(cluster, volume, seed, **options)


def restore_beside(cluster, domain, *options):
    name = new_name("copy")
    cluster.ctl("restore", "--backup", f"{domain}@last", "--as", name, *options)
    return name


def check_volumes(cluster, pool):
    """Raw, qcow2 and read-only disks of a running domain, restored in place; those of the stopped one, beside it."""
    db, volumes = add_domain(cluster, pool, "raw,rw", "qcow2,rw", "raw,ro")
    cluster.ctl("start", db)
    cluster.ctl("backup", "create", db)
    cluster.ctl("destroy", db)
    cluster.ctl("restore", "--backup", f"{db}@last", "--start", host="hostB")
    cluster.ctl("destroy", db)
    assert not set(volumes_of(cluster, db)) & set(volumes)
    assert_disks(cluster, db, volumes)
    cluster.ctl("backup", "create", db)
    copy = restore_beside(cluster, db)
    assert_disks(cluster, copy, volumes)
    assert [bool(disk.get("readonly")) for disk in cluster.domain(copy)["spec"]["disks"]] == [False, False, True]


def check_template_and_clone(cluster, pool):
    """The template is backed up and restored while its clone runs, which is a linked one if the pool has those."""
    db, volumes = add_domain(cluster, pool, "qcow2,rw")
    template, clone = new_name("template"), new_name("clone")
    cluster.ctl("template", "create", template, "--from", db)
    cluster.ctl("clone", template, clone)
    for domain in template, clone:
        cluster.ctl("backup", "create", domain)
    cluster.ctl("restore", "--backup", f"{template}@last")
    cluster.ctl("destroy", clone)
    assert_disks(cluster, clone, volumes)
    copy = restore_beside(cluster, clone)
    assert not find_volume(cluster, volumes_of(cluster, copy)[0]).get("stands_on")
    assert_disks(cluster, copy, volumes)
    later = new_name("clone")
    cluster.ctl("clone", template, later, "--no-start")
    assert find_volume(cluster, volumes_of(cluster, later)[0]).get("stands_on") != volumes[0].split("/")[1]
    assert_disks(cluster, later, volumes)


def check_file_of_host(cluster, pool):
    """Its size is no multiple of any block but a sector."""
    db, size = new_name("db"), 3 * MIB + 512
    for host in cluster.hosts:
        write_image(cluster, host, db, f"/var/lib/gantry/{db}.img", size)
    define(cluster, db, [f"/var/lib/gantry/{db}.img,raw,xvda,rw"], "hostA")
    cluster.ctl("backup", "create", db)
    cluster.ctl("restore", "--backup", f"{db}@last", "--pool", pool)
    assert_disks(cluster, db, [db], size=size)


def firmware_store(cluster, domain):
    """Of a domain in an NFS pool."""
    return cluster.lab.store_path(cluster.domain(domain)["spec"]["uuid"] + ".uefi")


def check_firmware_store(cluster, pool, nfs):
    """UEFI variables and TPM state go from the pool `nfs` into the other one, are restored there in place, and back."""
    db, volumes = add_domain(cluster, nfs, "raw,rw", uefi=True)
    content = os.urandom(FIRMWARE_STORE_BYTES)
    firmware_store(cluster, db).write_bytes(content)
    cluster.ctl("backup", "create", db)
    there = restore_beside(cluster, db, "--pool", pool)
    cluster.ctl("backup", "create", there)
    cluster.ctl("restore", "--backup", f"{there}@last", "--yes")
    cluster.ctl("backup", "create", there)
    back = restore_beside(cluster, there, "--pool", nfs)
    assert firmware_store(cluster, back).read_bytes() == content
    assert_disks(cluster, back, volumes)
