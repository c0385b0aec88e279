"""Programs that read data of guests or tenants are not root, and see only their own files."""

import json
import re
import subprocess
from collections import Counter
from subprocess import PIPE

import pytest

from lab.support.labs import make_lab
from lab.support.round_trip import add_domain, assert_has_data, define, import_volume, sh, volumes_of
from labkit.cluster import POOL, STORE, Cluster
from labkit.layout import PYTHON, TESTS

HOST = "hostA"
STATE = "/var/lib/gantry"
# Command line -> why it may be root. docs/internals/sandbox.md has the same list.
ROOT = {
    r"(clusterd|gantry-agent|gantry-apparmor|corosync\S*|clusterctl) ": "they manage the host",
    r"gantry-sandbox ": "it has not become the confined program yet",
    r"gantry-backup ": "it needs pools and repositories, and copies blocks without interpreting them",
    r"gantry-export ": "it writes where root has told it to, and copies images without interpreting them",
    r"gantry-firmware ": "it stores the TPM's state in the pool, and relays commands without interpreting them",
    r'qemu-img dd -f raw |qemu-io json:{"driver":"raw",': "the same",
    r"qemu-img create ": "it reads no image",
    r"(sh -c .*)?rm -rf .?/var/cache/gantry/appliance": "supermin removes its previous output",
    r"xorriso ": "it copies user-data without interpreting it",
    r"virtiofsd ": "it creates files for any user of the guest, in a sandbox of its own",
    r"qemu-system-x86_64 (?!.*(-uuid|guestfs))": "the agent probes QEMU without a guest",
}
SANDBOXED = {"gantry-log", "gantry-replica", "gantry-xenstored", "guestfish", "nbdkit", "qemu-img",
             "qemu-storage-daemon", "swtpm"}
BUSY = f"""name = "busy"
type = "hvm"
firmware = "uefi"
tpm = 1
secure_boot = 1
memory = 160
vnc = 0
disk = ["mirror/busy,,xvda,rw"]
vif = ["bridge=lan"]
share = ["path={STATE}/shares/data,tag=data"]
"""


@pytest.fixture(scope="module")
def cluster():
    with make_lab("processes", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        for host in cluster.hosts:
            sh(cluster, host, f"cd {STATE}; mkdir -m 700 own mirror shares shares/data")
        sh(cluster, HOST, f"echo 'share_directories: [{STATE}/shares]' >> /etc/gantry/host.yaml")
        lab.service(HOST, "restart", "gantry-agent")
        cluster.wait_online(HOST)
        cluster.ctl("pool", "create", "own", f"dir:{STATE}/own")
        cluster.ctl("pool", "create", "mirror", f"dir:{STATE}/mirror", "--replicas", "2")
        lab.store_path("backup").mkdir()
        cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
        yield cluster


def keep_host_busy(cluster, disk):
    cluster.ctl("net", "create", "lan", "isolated:10.7.0.0/24")
    cluster.ctl("vol", "create", "mirror/busy", "8M", "--host", HOST)
    cluster.put_file(HOST, "/run/busy.cfg", BUSY)
    cluster.ctl("create", "/run/busy.cfg", "--host", HOST, "--paused", host=HOST)
    cluster.ctl("vol", "import", "own/files", disk, "--format", "raw", "--to", "qcow2", host=HOST)
    define(cluster, "files", ["own/files,qcow2,xvda,rw"], HOST)
    cluster.ctl("vol", "resize", "own/files", "16M")
    cluster.ctl("snapshot", "create", "files", "one")
    cluster.ctl("backup", "create", "files")
    cluster.ctl("restore", "--backup", "files@last", "--as", "restored")
    import_volume(cluster, f"{POOL}/data", "qcow2", HOST)
    assert_has_data(cluster, f"{POOL}/data", f"{POOL}/data")
    assert cluster.ctl("backup", "files", "files@last", "/marker", host=HOST, timeout=600).stdout == "harmless"


def descends_from(program, process, by_pid):
    while process and not process["command"].startswith(f"{program} "):
        process = by_pid.get(process["parent"])
    return bool(process)


def is_dnsmasq_starter(process):
    """It forks the daemon, which init adopts."""
    return process["command"].startswith("dnsmasq ") and process["parent"] != "1"


def test_only_listed_processes_are_root(cluster, tmp_path):
    (tmp_path / "root").mkdir()
    (tmp_path / "root/marker").write_text("harmless")
    subprocess.run(["/sbin/mke2fs", "-q", "-t", "ext4", "-d", tmp_path / "root", tmp_path / "disk", "8M"], check=True)
    argv = [PYTHON, TESTS / "lab/support/process_sampler.py"]
    with cluster.lab.spawn(HOST, argv, stdin=PIPE, stdout=PIPE) as sampler:
        keep_host_busy(cluster, tmp_path / "disk")
        by_pid = json.loads(sampler.communicate()[0])
    # supermin and the programs that it starts read only the host's packages.
    processes = [p for p in by_pid.values() if not descends_from("supermin", p, by_pid)]
    roots = [p["command"] for p in processes if p["uid"] == 0 and not is_dnsmasq_starter(p)]
    unlisted = [command for command in roots if not any(re.match(allowed, command) for allowed in ROOT)]
    assert not unlisted, "\n".join(unlisted)
    confined = [(name, p["uid"]) for p in processes if p["uid"] and (name := p["command"].split()[0]) in SANDBOXED]
    assert {name for name, _ in confined} == SANDBOXED
    users = Counter(p["uid"] for p in processes if not descends_from("guestfish", p, by_pid))
    assert [name for name, uid in confined if users[uid] > 1] == []


def test_stopped_domain_with_overlay_outside_pools_is_backed_up(cluster):
    for host in cluster.hosts:
        sh(cluster, host, f"cd {STATE}; truncate -s 1M low.raw; qemu-img create -f qcow2 -F raw -b low.raw top.qcow2")
    define(cluster, "overlay", [f"{STATE}/top.qcow2,qcow2,xvda,rw"], HOST)
    cluster.ctl("backup", "create", "overlay")
    assert len(cluster.json("backup", "list", "overlay")) == 1


def test_adopted_image_is_probed_in_sandbox(cluster):
    script = "#!/bin/sh\n[ -e /etc/gantry ] || echo 'sees no keys' >&2\nexit 1\n"
    cluster.put_file(HOST, f"{STATE}/stand-in", script)
    sh(cluster, HOST, f"cd {STATE}; truncate -s 1M own/found.raw; chmod 755 stand-in")
    sh(cluster, HOST, f"mount --bind {STATE}/stand-in /usr/bin/qemu-img")
    assert "sees no keys" in cluster.ctl("vol", "adopt", "own/found", "--host", HOST, check=False).stderr
    sh(cluster, HOST, "umount /usr/bin/qemu-img")
    cluster.ctl("vol", "adopt", "own/found", "--host", HOST)


def test_export_reads_only_backing_volume_that_cluster_knows(cluster):
    """A QEMU that its guest has taken over can write any name into the header of its image."""
    base, (volume,) = add_domain(cluster, "own", "raw,rw")
    import_volume(cluster, "own/victim", "raw", HOST)
    cluster.ctl("template", "create", "base", "--from", base)
    cluster.ctl("clone", "base", "linked", "--no-start")
    (overlay,) = volumes_of(cluster, "linked")
    assert_has_data(cluster, overlay, volume)
    sh(cluster, HOST, f"qemu-img rebase -u -F raw -b {STATE}/own/victim.raw {STATE}/{overlay}.qcow2")
    refused = cluster.ctl("vol", "export", overlay, "/run/other.raw", "--format", "raw", host=HOST, check=False)
    assert refused.returncode and "victim.raw" in refused.stderr
