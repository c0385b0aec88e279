"""Tests cloud-init data: on a disk that follows the domain to every host, read by a real Debian."""

import hashlib
import json
import time

from lab.support import cloud_guest, image_server
import pytest

from labkit.cluster import POOL
from labkit.codes import Status, assert_refused
from labkit.layout import KERNEL_OPTIONS

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIE0 me@desk"
SECRET = "echo the-secret"


def image(cluster, name):
    domain = cluster.domain(name)
    return domain["host"], f"/run/gantry/domains/{domain['spec']['uuid']}/cloud-init.iso"


def read_seed_image(cluster, name):
    """The files of the CD-ROM that the domain's QEMU has now, and a digest of all its bytes."""
    host, path = image(cluster, name)
    assert cluster.lab.exec(host, ["blkid", "-p", "-s", "LABEL", "-o", "value", path]).stdout.strip() == "cidata"
    directory = f"/run/disc-{time.monotonic_ns()}"
    cluster.lab.exec(host, ["xorriso", "-osirrox", "on", "-indev", path, "-extract", "/", directory])
    files = {
        file: cluster.lab.exec(host, ["cat", f"{directory}/{file}"]).stdout
        for file in cluster.lab.exec(host, ["ls", directory]).stdout.split()
    }
    whole = cluster.lab.exec(host, ["cat", path], text=False).stdout
    return files, hashlib.sha256(whole).hexdigest()


def instance(cluster, name):
    return json.loads(read_seed_image(cluster, name)[0]["meta-data"])["instance-id"]


@pytest.fixture(scope="module")
def guest(cluster):
    """A guest of the lab, which looks at no CD-ROM."""
    address = cluster.guests["web1"] = "10.80.0.51"
    cluster.ctl("vol", "create", f"{POOL}/web1", "8M", "--format", "raw", host="hostA")
    cluster.put_file("hostA", "/run/web1.cfg", cluster.guest_config("web1", address, memory=96, mb=8))
    cluster.put_file("hostA", "/run/key.pub", KEY + "\n")
    cluster.put_file("hostA", "/run/setup", f"#!/bin/sh\n{SECRET}\n")
    cluster.ctl("create", "/run/web1.cfg", "--host", "hostA", "--ssh-key", "/run/key.pub", "--user-data", "/run/setup",
                "--ip", "192.0.2.7/24,gateway=192.0.2.1", host="hostA")
    assert cluster.lab.observer.wait_tick(address)
    return "web1"


def test_cloud_init_drive_follows_domain_across_hosts(cluster, guest):
    files, digest = read_seed_image(cluster, guest)
    uuid = cluster.domain(guest)["spec"]["uuid"]
    assert json.loads(files["meta-data"]) == {"instance-id": uuid, "local-hostname": "web1", "public-keys": [KEY]}
    assert files["user-data"] == f"#!/bin/sh\n{SECRET}\n"
    assert json.loads(files["network-config"])["config"][0]["subnets"][0]["address"] == "192.0.2.7/24"
    began = time.monotonic()
    cluster.ctl("migrate", guest, "hostB")
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=began)
    assert cluster.domain(guest)["host"] == "hostB" and read_seed_image(cluster, guest)[1] == digest
    cluster.ctl("save", guest)
    began = time.monotonic()
    cluster.ctl("restore", guest, "--host", "hostC")
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=began)
    assert read_seed_image(cluster, guest)[1] == digest


def test_cloud_init_secrets_are_shown_only_on_request(cluster, guest):
    for command in (["list", "--long"], ["show", guest, "-o", "json"], ["events"], ["cluster", "export"]):
        shown = cluster.ctl(*command).stdout
        assert guest in shown or command[0] == "cluster"
        assert "the-secret" not in shown, command
    assert SECRET in cluster.ctl("cloud-init", guest, "--show").stdout
    assert SECRET in cluster.ctl("export", guest).stdout
    for host in cluster.lab.hosts:
        logs = cluster.lab.exec(host, ["grep", "-rl", "the-secret", "/var/log/gantry"], check=False)
        assert not logs.stdout, logs.stdout


def test_cloud_init_change_renews_instance_id_at_next_start(cluster, guest):
    uuid = cluster.domain(guest)["spec"]["uuid"]
    cluster.put_file("hostA", "/run/bad", "#cloud-config\npackages: [nginx\nruncmd: []\n")
    refused = cluster.ctl("cloud-init", guest, "--user-data", "/run/bad", host="hostA", check=False)
    assert_refused(refused, Status.BAD_DATA, "/run/bad:3:7: invalid YAML")
    assert "at its next start: gantry_cloud_init" in cluster.ctl("cloud-init", guest, "--hostname", "other").stdout
    assert instance(cluster, guest) == uuid
    cluster.ctl("shutdown", guest)
    cluster.ctl("create", "/run/web1.cfg", host="hostA")  # its file says nothing of cloud-init, and takes nothing away
    files, _ = read_seed_image(cluster, guest)
    assert json.loads(files["meta-data"])["instance-id"] == f"{uuid}-2" and SECRET in files["user-data"]
    assert json.loads(files["meta-data"])["local-hostname"] == "other"
    cluster.ctl("cloud-init", guest, "--forget")
    cluster.ctl("shutdown", guest)
    assert "the-secret" not in cluster.ctl("export", guest).stdout
    refused = cluster.ctl("clone", guest, "web[2-3]", "--ip", "192.0.2.8/24", check=False)
    assert_refused(refused, Status.USAGE, "each machine needs its own")
    own = ["--ip", "192.0.2.[8-9]/24,dns=192.0.2.1", "--hostname", "w[5-6]"]
    cluster.ctl("clone", guest, "own[1-2]", "--no-start", *own)
    for name, address, hostname in (("own1", "192.0.2.8/24", "w5"), ("own2", "192.0.2.9/24", "w6")):
        shown = cluster.ctl("cloud-init", name, "--show").stdout
        assert all(expected in shown for expected in (address, hostname, "192.0.2.1")), shown
        cluster.ctl("undefine", name)
    cluster.ctl("clone", guest, "web2")
    cluster.ctl("start", guest)
    assert instance(cluster, guest) == f"{uuid}-2", "what was forgotten is not done again"
    files, _ = read_seed_image(cluster, "web2")
    assert json.loads(files["meta-data"]) == {
        "instance-id": cluster.domain("web2")["spec"]["uuid"], "local-hostname": "web2", "public-keys": [KEY]}
    assert "network-config" not in files, "two machines with one address"
    cluster.ctl("destroy", guest, "web2")


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    """The image of a Debian, with its kernel and initrd beside it."""
    return cloud_guest.image(tmp_path_factory.mktemp("debian"))


def test_cloud_init_sets_ssh_key_and_hostname_in_debian(cluster, base, tmp_path):
    """Two machines of one image, and a third with the disk of the first: each has its own name, users, host keys and
    machine-id."""
    keys = {name: cloud_guest.new_key(tmp_path / name) for name in ("deb1", "deb2", "deb3")}
    addresses = {name: f"10.80.0.{70 + number}" for number, name in enumerate(keys)}

    def create(name, begins_as):
        disk = cloud_guest.overlay(begins_as, base.with_name(f"{name}.qcow2"))
        cluster.put_file("hostA", f"/run/{name}.cfg", cloud_guest.config(name, disk))
        cluster.ctl("create", f"/run/{name}.cfg", "--ssh-key", keys[name].with_suffix(".pub"), "--ip",
                    f"{addresses[name]}/24", host="hostA")
        return disk

    def identity(name):
        return cloud_guest.wait_identity(cluster, addresses[name], keys[name])

    disk = create("deb1", base)
    create("deb2", base)
    machines = [identity("deb1"), identity("deb2")]
    refused = cloud_guest.ssh(cluster, addresses["deb1"], keys["deb2"], "true")
    assert refused.returncode == 255 and "Permission denied" in refused.stderr, refused.stderr
    cloud_guest.ssh(cluster, addresses["deb1"], keys["deb1"], "sudo poweroff")
    cluster.wait_state("deb1", "stopped", timeout=120)
    create("deb3", disk)
    machines.append(identity("deb3"))
    assert [machine["name"] for machine in machines] == list(keys)
    for part in ("host_key", "machine_id"):
        assert len({machine[part] for machine in machines}) == len(machines), machines
    cluster.ctl("destroy", "deb2", "deb3")


def test_debian_gets_its_assigned_address_by_dhcp(cluster, base, tmp_path):
    """In a network of the cluster: what cloud-init leaves to DHCP is the address that the cluster has for the NIC."""
    disk = cloud_guest.overlay(base, base.with_name("asks.qcow2"))
    key = cloud_guest.new_key(tmp_path / "key")
    cluster.ctl("net", "create", "lan", "nat:10.5.0.0/24")
    cluster.put_file("hostA", "/run/asks.cfg", cloud_guest.config("asks", disk, "bridge=lan"))
    cluster.ctl("create", "/run/asks.cfg", "--ssh-key", key.with_suffix(".pub"), host="hostA")
    address = cluster.domain("asks")["spec"]["nics"][0]["ip"]
    gateway = next(net["gateway"] for net in cluster.json("net", "list") if net["name"] == "lan")
    assert cloud_guest.wait_identity(cluster, address, key, host=gateway)["name"] == "asks"
    cluster.ctl("destroy", "asks")


def test_two_commands_lead_from_url_to_ssh_login(cluster, base, tmp_path):
    key, file = cloud_guest.new_key(tmp_path / "key"), tmp_path / "image.qcow2"
    cloud_guest.run("qemu-img", "convert", "-O", "qcow2", base, file)
    with file.open("rb") as data:
        checksum = hashlib.file_digest(data, "sha256").hexdigest()
    if not cluster.json("net", "list"):
        cluster.ctl("net", "create", "lan", "nat:10.5.0.0/24")
    # The lab's image has no boot loader.
    boot = [f"kernel={base.parent}/kernel", f"ramdisk={base.parent}/initrd", f"extra={KERNEL_OPTIONS} root=/dev/vda rw"]
    with image_server.serving(cluster.lab, tmp_path):
        cluster.ctl("template", "create", "cloud", f"{image_server.HTTPS}/breaks/image.qcow2", "--sha256", checksum,
                    "--ca-file", tmp_path / "ca.crt", *boot, timeout=600)
    cluster.ctl("clone", "cloud", "fetched", "--ssh-key", key.with_suffix(".pub"))
    address, gateway = cluster.domain("fetched")["spec"]["nics"][0]["ip"], cluster.json("net", "list")[0]["gateway"]
    assert cloud_guest.wait_identity(cluster, address, key, host=gateway)["name"] == "fetched"
    cluster.ctl("destroy", "fetched")


def test_twenty_debian_clones_get_distinct_identities(cluster, base, tmp_path):
    """From one image, by one command: all start, each with its own name and address on its CD-ROM. Only the first and
    the last boot to the end, because each boot takes the emulator two minutes."""
    key = cloud_guest.new_key(tmp_path / "key")
    names = [f"node{number}" for number in range(1, 21)]
    cluster.ctl("template", "create", "debian", "--from", base, "--format", "raw", "--pool", POOL, "type=pv",
                "memory=320", f"kernel={base.parent}/kernel", f"ramdisk={base.parent}/initrd",
                f"extra={KERNEL_OPTIONS} root=/dev/vda rw", "vif=['']", host="hostA")
    cluster.ctl("clone", "debian", "node[1-20]", "--ssh-key", key.with_suffix(".pub"), "--ip", "10.80.0.[101-120]/24",
                host="hostA", timeout=600)
    for name in names[1:-1]:
        cluster.ctl("pause", name)
    assert {cluster.domain(name)["host"] for name in names} == set(cluster.lab.hosts)
    for number, name in enumerate(names, 101):
        files, _ = read_seed_image(cluster, name)
        meta = json.loads(files["meta-data"])
        assert (meta["local-hostname"], meta["instance-id"]) == (name, cluster.domain(name)["spec"]["uuid"])
        assert json.loads(files["network-config"])["config"][0]["subnets"][0]["address"] == f"10.80.0.{number}/24"
    machines = [cloud_guest.wait_identity(cluster, address, key) for address in ("10.80.0.101", "10.80.0.120")]
    assert [machine["name"] for machine in machines] == ["node1", "node20"]
    for part in ("host_key", "machine_id"):
        assert len({machine[part] for machine in machines}) == len(machines), machines
