"""Imports from URLs and exports, which are tasks."""

import hashlib
import json
import lzma
import random
import subprocess
import tarfile
from pathlib import Path

import pytest

from lab.support import image_server
from lab.support.image_server import HTTP, HTTPS, USER
from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused

DISK = (bytes(510) + b"\x55\xaa" + random.Random(1).randbytes(1 << 19)).ljust(2 << 20, b"\0")
ISO = (bytes(32769) + b"CD001").ljust(65536, b"\0")
FAULT = "/run/gantry/fault"
HOST = "hostA"
PYTHON = Path(__file__).parents[3] / "api/python"


@pytest.fixture(scope="module", autouse=True)
def served(cluster, tmp_path_factory):
    directory = tmp_path_factory.mktemp("served")
    (directory / "disk.raw").write_bytes(DISK)
    (directory / "tools.iso.xz").write_bytes(lzma.compress(ISO))
    subprocess.run("qemu-img convert -O qcow2 disk.raw disk.qcow2 && tar -Sczf disk.tar.gz disk.raw && "
                   "qemu-img create -q -f qcow2 -b disk.raw -F raw overlay.qcow2",
                   shell=True, cwd=directory, check=True)
    with image_server.serving(cluster.lab, directory):
        yield directory


def digest(file, kind="sha256"):
    return hashlib.new(kind, file.read_bytes()).hexdigest()


def contents(cluster, volume):
    return cluster.lab.exec(HOST, ["clusterctl", "vol", "export", volume, "-", "--format", "raw"], text=False).stdout


def begin(cluster, *arguments):
    return cluster.ctl(*arguments, "--no-wait", "-o", "name", host=HOST).stdout.strip()


def task(cluster, number):
    return json.loads(cluster.ctl("task", "show", number, "-o", "json", host=HOST).stdout)


def outcome(cluster, number):
    cluster.ctl("task", "watch", number, check=False, host=HOST)
    return task(cluster, number)["state"]


def assert_nothing_left(cluster, name):
    assert name not in cluster.ctl("vol", "list").stdout + cluster.ctl("template", "list").stdout
    assert not list(cluster.lab.store_path().glob(f"{name}*"))
    assert not list(cluster.lab.host_path(HOST, "/var/lib/gantry/imports").iterdir())


def test_template_from_url_resumes_and_uses_only_pool_and_network(cluster, served):
    cluster.ctl("net", "create", "lan", "isolated:10.77.0.0/24")
    cluster.ctl("template", "create", "cloud", f"{HTTPS}/breaks/disk.qcow2", "--ca-file", served / "ca.crt",
                "--sha256", digest(served / "disk.qcow2"), "memory=64")
    assert int((served / "ranges.log").read_text()) > 0
    cluster.ctl("clone", "cloud", "one", "--no-start")
    spec = cluster.domain("one")["spec"]
    assert (int(spec["memory_bytes"]), spec["nics"][0]["bridge"]) == (64 << 20, "lan")
    assert contents(cluster, "vms/one") == DISK
    assert_refused(cluster.ctl("template", "create", "cloud", f"{HTTP}/stalls/disk.raw", check=False), Status.EXISTS)


def test_volume_and_iso_from_url_are_unpacked(cluster, served):
    cluster.ctl("vol", "import", "vms/plain", f"{HTTPS}/to-http/disk.tar.gz", "--ca-file", served / "ca.crt",
                "--sha512", digest(served / "disk.tar.gz", "sha512"), "--to", "raw")
    assert cluster.lab.store_path("plain.raw").read_bytes() == DISK
    cluster.ctl("image", "create", f"{HTTP}/tools.iso.xz?version=1")
    assert cluster.json("image", "check", "vms/tools.iso")["sha256"] == hashlib.sha256(ISO).hexdigest()


def test_volume_and_iso_from_file_need_no_terminal(cluster, served):
    (served / "local.iso").write_bytes(ISO)
    assert outcome(cluster, begin(cluster, "vol", "import", "vms/local", served / "disk.qcow2")) == "done"
    assert outcome(cluster, begin(cluster, "image", "create", served / "local.iso", "--pool", "vms")) == "done"
    assert (contents(cluster, "vms/local"), contents(cluster, "vms/local.iso")) == (DISK, ISO)


def test_failed_download_leaves_nothing(cluster, served):
    create = ["template", "create", "bad"]
    for expected, arguments in {
        "wrong checksum": [*create, f"{HTTP}/disk.qcow2", "--sha256", "0" * 64],
        "404": [*create, f"{HTTP}/missing"],
        "connect to hostB": [*create, "http://hostB:1/disk.qcow2"],
        "signed certificate; --ca-file": [*create, f"{HTTPS}/disk.qcow2"],
        "another protocol": [*create, f"{HTTPS}/to-http/disk.qcow2", "--ca-file", served / "ca.crt"],
        "backing file": [*create, f"{HTTP}/overlay.qcow2"],
        "cannot be detected": [*create, f"{HTTP}/ca.crt"],
        "begins with https://": [*create, "file:///etc/passwd"],
        "only for a URL": [*create, served / "disk.qcow2", "--pool", "vms", "--sha256", "0" * 64],
        "not an ISO image": ["image", "create", f"{HTTP}/disk.raw", "--name", "bad"],
        "no OVA": ["import", f"{HTTP}/disk.qcow2", "--name", "bad"],
    }.items():
        done = cluster.ctl(*arguments, check=False, host=HOST)
        assert done.returncode != 0 and expected in done.stderr, done
    assert_nothing_left(cluster, "bad")


def test_import_works_with_read_only_and_relative_tmpdir(cluster):
    cluster.lab.exec(HOST, ["sh", "-c", "mkdir /run/near && mount --mkdir -t tmpfs -o ro none /run/home"])
    for name in ("home", "near"):
        script = f"cd /run && TMPDIR={name} clusterctl vol import vms/{name} {HTTP}/disk.raw"
        assert ("cannot write to" in cluster.lab.exec(HOST, ["sh", "-c", script]).stderr) == (name == "home")


def test_wrong_settings_are_refused_before_the_download(cluster):
    create = ["template", "create", "bad", f"{HTTP}/missing.qcow2"]
    machine = ["import", f"{HTTP}/missing.ova", "--set"]
    for expected, arguments in {
        "did you mean 'memory'": [*create, "memroy=64"],
        "would omit its disk": [*create, "disk=[]"],
        "did you mean 'vcpus'": [*machine, "vcpu=2"],
        "404": [*machine, "vcpus=2"],
    }.items():
        assert expected in cluster.ctl(*arguments, check=False).stderr


def test_download_shows_progress_and_can_be_cancelled(cluster):
    number = begin(cluster, "vol", "import", "vms/slow", f"{HTTP}/stalls/disk.raw")

    def progress():
        now = task(cluster, number)["progress"] or {}
        return now.get("transferred_bytes"), now.get("total_bytes")

    wait_until("half of the file has arrived", lambda: progress() == (len(DISK) // 2, len(DISK)), 30)
    cluster.ctl("task", "cancel", number)
    assert outcome(cluster, number) == "cancelled"
    assert_nothing_left(cluster, "slow")


def test_drain_names_import_of_its_host(cluster):
    number = begin(cluster, "vol", "import", "vms/slow", f"{HTTP}/stalls/disk.raw")
    drained = cluster.ctl("host", "drain", HOST)
    cluster.ctl("host", "return", HOST)
    cluster.ctl("task", "cancel", number)
    assert f"task {number} (import) still needs {HOST}" in drained.stderr


def test_credentials_in_url_are_recorded_nowhere(cluster):
    private = HTTP.replace("//", f"//{USER}@") + "/private"
    cluster.ctl("vol", "import", "vms/private", f"{private}/disk.raw?signature=hush-query", host=HOST)
    failed = cluster.ctl("vol", "import", "vms/none", f"{private}/none?signature=hush-query", host=HOST, check=False)
    for shown in (failed.stderr, *(cluster.whole_json(*what.split(), host=HOST) for what in ("task list", "audit"))):
        assert f"{HTTP}/private/none" in shown and "hush-" not in shown
    found = cluster.lab.exec(HOST, ["grep", "-rl", "hush-", "/var/lib/gantry", "/var/log/gantry"], check=False)
    assert not found.stdout


def test_tenant_needs_right_and_quota_for_download(cluster, tmp_path):
    cluster.ctl("pool", "create", "other", "dir:/var/lib/gantry")
    assert_refused(cluster.ctl("template", "create", "t", f"{HTTP}/disk.raw", check=False), Status.USAGE, "--pool")
    cluster.ctl("net", "create", "shop", "isolated:10.78.0.0/24")
    cluster.ctl("project", "create", "shop", "--pools", "vms", "--networks", "shop", "--storage", "3M")
    cluster.ctl("user", "create", "anna", "--no-password")
    cluster.ctl("grant", "anna", "admin", "--project", "shop")
    token = cluster.ctl("token", "create", "anna", "--user", "anna").stdout.strip()

    def anna(*arguments, check=True):
        return cluster.lab.exec(HOST, ["env", f"GANTRY_TOKEN={token}", "clusterctl", *arguments], check=check)

    create = ["template", "create", "hers", f"{HTTP}/disk.tar.gz"]
    assert_refused(anna(*create, check=False), Status.PERMISSION, "'download'")
    cluster.ctl("role", "create", "downloader", "download")
    cluster.ctl("grant", "anna", "downloader")
    anna(*create)
    assert_refused(anna("vol", "import", "vms/more", create[-1], check=False), Status.CONSTRAINT, "quota")
    anna("export", "hers", "--format", "ova", "--to", f"{tmp_path}/hers.ova")
    with tarfile.open(tmp_path / "hers.ova") as archive:
        assert archive.getnames() == ["hers.ovf", "hers.mf", "hers-disk1.vmdk"]
    cluster.ctl("pool", "delete", "other")


@pytest.fixture(scope="module")
def export(cluster):
    """The command that exports a domain with two disks, without the file."""
    cluster.ctl("vol", "create", "vms/first", "1M", "--format", "raw")
    cluster.ctl("vol", "import", "vms/second", f"{HTTP}/disk.raw")
    disks = "['vms/first,raw,xvda,rw', 'vms/second,qcow2,xvdb,rw']"
    cluster.put_file(HOST, "/run/two.cfg", f"name='two'\ntype='hvm'\nmemory=64\ndisk={disks}\n")
    cluster.ctl("create", "/run/two.cfg", "--no-start", host=HOST)
    return ["export", "two", "--format", "ova", "--to"]


@pytest.mark.parametrize("point", ["export.converted", "exported"])
def test_ova_export_outlives_terminal_and_agent_and_is_imported_from_url(cluster, served, export, point):
    cluster.put_file(HOST, FAULT, f"volume.{point}=exit")
    assert outcome(cluster, begin(cluster, *export, served / f"{point}.ova")) == "done"
    assert b'"two-disk2.vmdk"\n' in (served / f"{point}.ova").read_bytes(), "a VMDK image has its own name"
    command = ["import", f"{HTTP}/{point}.ova", "--pool", "vms", "--name", point]
    assert f"vms/{point}" in cluster.ctl(*command, "--dry-run").stdout
    cluster.ctl(*command)
    assert contents(cluster, f"vms/{cluster.domain(point)['spec']['disks'][1]['volume']}") == DISK


def test_python_package_imports_from_url_and_downloads_ova(cluster, tmp_path):
    request = {"target": "template", "name": "scripted", "pool": "vms", "url": {"url": f"{HTTP}/disk.qcow2"}}
    script = f"""import gantry
cluster = gantry.Cluster(["hostB"], "{cluster.admin_token()}")
cluster.post("imports", {request})
cluster.download("scripted", "{tmp_path}/a.ova", format="ova")
"""
    cluster.lab.exec(HOST, ["env", f"PYTHONPATH={PYTHON}", "/usr/bin/python3", "-B", "-c", script])
    with tarfile.open(tmp_path / "a.ova") as archive:
        assert "scripted-disk1.vmdk" in archive.getnames()


def test_cancelled_export_leaves_nothing(cluster, export, tmp_path):
    """Its qemu-img never ends."""
    cluster.put_file(HOST, "/run/hang", "#!/bin/sh\nexec sleep 9999\n")
    cluster.lab.exec(HOST, ["sh", "-c", "chmod +x /run/hang && mount --bind /run/hang /usr/bin/qemu-img"])
    try:
        number = begin(cluster, *export, tmp_path / "two.ova")
        wait_until("it copies", lambda: cluster.lab.exec(HOST, ["pgrep", "-xf", "sleep 9999"], check=False).stdout, 30)
        wait_until("it reports", lambda: (task(cluster, number)["progress"] or {}).get("total_bytes") == 3 << 20, 30)
        cluster.ctl("task", "cancel", number)
        assert outcome(cluster, number) == "cancelled"
    finally:
        cluster.lab.exec(HOST, ["umount", "--lazy", "/usr/bin/qemu-img"])
    assert not list(tmp_path.iterdir())
    assert contents(cluster, "vms/second") == DISK


def test_export_to_full_disk_keeps_previous_file(cluster, export):
    cluster.lab.exec(HOST, ["sh", "-c", "mount --mkdir -t tmpfs -o size=256k none /run/full; echo old > /run/full/a"])
    assert_refused(cluster.ctl(*export, "/run/full/a", "--force", host=HOST, check=False), Status.FAILED, "space")
    assert cluster.lab.exec(HOST, ["sh", "-c", "ls -A /run/full; cat /run/full/a"]).stdout == "a\nold\n"
