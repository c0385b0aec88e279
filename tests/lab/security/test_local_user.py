"""What another user of a host can reach, and a QEMU that only its user ID confines (docs/admin/confinement.md)."""

import fnmatch
import json

import pytest

from lab.support.labs import make_lab
from lab.support.local_probe import reachable
from labkit.cluster import STORE, Cluster, wait_until
from labkit.io_guest import configure_host

HOST, OTHER_UID = "hostA", 4242
# All that is open on purpose. Whatever is new has to be private, or to be added here with its reason.
PUBLIC = [
    # The system's own directories, and those that lead to the files below.
    "* /run/",
    "* /dev/shm/",
    "read /etc/gantry/",
    "read /etc/gantry/pki/",
    "read /run/gantry/",
    "read /run/xenstored/",
    # clusterctl and gantry-httpd need these; they have no secret.
    "read /etc/gantry/host.yaml",
    "read /etc/gantry/pki/*.crt",
    "read /etc/gantry/pki/host-keys",  # fingerprints
    # These require a token or a certificate.
    "connect /run/gantry/ctl.sock",
    "tcp 8001",
    "tcp 8002",
    "tcp 8443",
    "tcp 200??",
    # Corosync checks the user ID of a client, and the key of a packet.
    "read /etc/corosync/",
    "read /etc/corosync/corosync.conf*",
    "read /var/lib/corosync/*",
    "read /run/corosync*",
    *(f"connect @{name}" for name in ("cfg", "cmap", "cpg", "quorum", "votequorum")),
    "udp 5405",
    # DNS, DHCP and VXLAN of the guests' networks.
    "??p 53",
    "udp 67",
    "udp 4789",
]
GREETING = "import socket, sys; print(socket.create_connection(('127.0.0.1', sys.argv[1])).recv(3).decode())"


def sh(cluster, script):
    return cluster.lab.exec(HOST, ["sh", "-ec", script]).stdout.strip()


def create(cluster, name, *lines):
    cluster.put_file(HOST, "/run/lab/new.cfg", "\n".join([f"name = '{name}'", "type = 'hvm'", "memory = 64", *lines]))
    cluster.ctl("create", "/run/lab/new.cfg", "--host", HOST, "--paused", host=HOST)


@pytest.fixture(scope="module")
def cluster():
    """Its domains have as many kinds of files and sockets as possible."""
    with make_lab("local-user", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        for host in cluster.hosts:
            lab.exec(host, ["mkdir", "/var/lib/gantry/mirror"])
        cluster.ctl("pool", "create", "mirror", "dir:/var/lib/gantry/mirror", "--replicas", "2")
        cluster.ctl("net", "create", "lan", "isolated:10.7.0.0/24")
        lab.store_path("backup").mkdir()
        cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
        for name in ("mine", "victim"):
            for pool in ("vms", "mirror"):
                cluster.ctl("vol", "create", f"{pool}/{name}", "2M", "--format", "raw")
            disks = f"disk = ['vms/{name},raw,xvda', 'mirror/{name},raw,xvdb']"
            more = ("firmware = 'uefi'", "tpm = 1", "vif = ['bridge=lan']", "gantry_cloud_init = ['hostname=marker']")
            create(cluster, name, disks, *more)
        cluster.ctl("backup", "create", "victim")
        wait_until("dnsmasq listens", lambda: any("udp 67" in reachable(lab, h, OTHER_UID) for h in cluster.hosts), 60)
        yield cluster


def unexpected(cluster, host, uid, *own):
    found = reachable(cluster.lab, host, uid)
    assert {"connect /run/gantry/ctl.sock", "tcp 8001", "connect @cpg", "read /etc/gantry/host.yaml"} <= found
    return sorted(one for one in found if not any(fnmatch.fnmatch(one, pattern) for pattern in (*PUBLIC, *own)))


def greeting(cluster, port, uid=0):
    user = ["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups"]
    return cluster.lab.exec(HOST, [*user, "/usr/bin/python3", "-ISc", GREETING, port]).stdout.strip()


def test_local_user_reaches_only_public_files_and_ports(cluster):
    assert [one for host in cluster.hosts for one in unexpected(cluster, host, OTHER_UID)] == []


def test_uid_of_a_domain_reaches_nothing_of_another_domain(cluster):
    run = f"/run/gantry/domains/{cluster.domain('mine')['spec']['uuid']}"
    uid = int(sh(cluster, f"stat -c %u {run}/own"))
    own = [f"* {run}/{name}" for name in ("own/*", "tpm/*", "*.fifo", "cloud-init.iso")]
    sockets = [f"connect /run/gantry/replicas/mirror/mine.{kind}" for kind in ("disk", "nvram")]
    assert unexpected(cluster, HOST, uid, *own, *sockets) == []


def test_databases_are_private_and_open_ones_are_repaired(cluster):
    find = "find /var/lib/gantry /var/log/gantry /var/lib/gantry/*.db* -maxdepth 0 -perm /o=rwx"
    assert sh(cluster, find) == ""
    sh(cluster, "chmod o+rX /var/lib/gantry /var/log/gantry /var/lib/gantry/*.db*")
    configure_host(cluster, HOST)
    assert sh(cluster, find) == ""


def test_forwarded_display_refuses_viewers_of_other_users(cluster):
    forward = cluster.start_ctl("vnc", "victim", "--listen", "0", host=HOST)
    port = forward.stdout.readline().split()[0].split(":")[1]
    assert greeting(cluster, port) == "RFB"
    assert greeting(cluster, port, OTHER_UID) == ""
    sh(cluster, "pkill -f '^clusterctl vnc'")
    forward.communicate()


def test_display_has_a_tcp_port_on_request(cluster):
    create(cluster, "open", "vnclisten = '127.0.0.1:7'")
    assert cluster.json("vnc", "open")["vnc"] == "127.0.0.1:5907"
    assert unexpected(cluster, HOST, OTHER_UID) == ["tcp 5907"]
    assert greeting(cluster, "5907") == "RFB"
    cluster.ctl("destroy", "open")


def test_weak_confinement_is_a_condition_that_does_not_degrade_the_host(cluster):
    def weak():
        findings = json.loads(cluster.ctl("cluster", "verify", "-o", "json", check=False).stdout)["findings"]
        return {found["subject"]: found["text"] for found in findings if found["kind"].endswith("confinement-weak")}

    def choose(value):
        sh(cluster, f"sed -i 's/^weak_confinement:.*/weak_confinement: {value}/' /etc/gantry/host.yaml")
        configure_host(cluster, HOST)

    choose("report")
    wait_until("all are reported", lambda: set(weak()) == {f"host {HOST}", "domain mine", "domain victim"}, 60)
    assert "AppArmor" in weak()[f"host {HOST}"] and "NFS" in weak()["domain mine"]
    assert "degraded" not in cluster.ctl("host", "list").stdout
    choose("accept")
    wait_until("all are resolved", lambda: not weak(), 60)
