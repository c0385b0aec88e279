"""Imports are tasks: they outlive their client, have their user's rights, and leave nothing behind if they fail."""

import json
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from labkit.cluster import wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import LabError
from test_import import boot_disk, make_ova, volumes, wait_boot

HOST = "hostB"
PYTHON = Path(__file__).resolve().parents[3] / "api/python"
SHIMS = "/usr/local/sbin"
WAITING_QEMU_IMG = f"""#!/usr/bin/python3 -S
import os, sys, time
while "convert" in sys.argv and not os.path.exists("{SHIMS}/go"):
    time.sleep(0.1)
os.execv("/usr/bin/qemu-img", sys.argv)
"""
SCRIPT = """
import gantry, json, sys
cluster = gantry.Cluster(["hostB"], sys.argv[1])
try:
    print(json.dumps(eval(sys.argv[2])))
except gantry.Error as error:
    print(json.dumps(str(error)))
"""


def api(cluster, token, expression):
    """Returns the value of an expression with the Python package's `cluster`, or the text of its error."""
    argv = ["env", f"PYTHONPATH={PYTHON}", "/usr/bin/python3", "-B", "-c", SCRIPT, token, expression]
    return json.loads(cluster.lab.exec("hostA", argv, timeout=120).stdout)


def config(directory, name, *disks, more=""):
    lines = [f"{disk},{Path(disk).suffix[1:] or 'raw'},hd{'ab'[i]},rw" for i, disk in enumerate(disks)]
    (directory / f"{name}.cfg").write_text(f"name='{name}'\ntype='hvm'\nmemory=64\ndisk={lines}\n{more}\n")
    return str(directory / f"{name}.cfg")


def importers(cluster):
    return cluster.lab.exec(HOST, ["pidof", "gantry-import"], check=False).stdout.split()


def check_nothing_left(cluster, name):
    assert not [volume for volume in volumes(cluster) if name in volume] and cluster.domain(name) is None
    assert not list(cluster.lab.store_path().glob(f"{name}*.qcow2*")) and not importers(cluster)
    directories = [cluster.lab.host_path(HOST, f"/var/lib/gantry/{kind}") for kind in ("transfers", "imports")]
    wait_until("the uploads are deleted", lambda: not any(list(path.iterdir()) for path in directories), 30)


@pytest.fixture(scope="module")
def ova(tmp_path_factory):
    return make_ova(tmp_path_factory.mktemp("ova"), "the ova has booted")


@pytest.fixture(scope="module")
def tenant(cluster):
    cluster.ctl("project", "create", "shop", "--pools", "vms", "--storage", "16M")
    cluster.ctl("user", "create", "anna", "--no-password")
    cluster.ctl("grant", "anna", "admin", "--project", "shop")
    return cluster.ctl("token", "create", "anna", "--user", "anna", host=HOST).stdout.strip()


@contextmanager
def held_import(cluster, ova, name):
    """Yields the task of an import whose volume is not copied until the block ends."""
    script = f"mount -t tmpfs tmpfs {SHIMS} && cd {SHIMS} && cat > qemu-img && chmod 755 qemu-img"
    cluster.lab.exec(HOST, ["sh", "-c", script], input=WAITING_QEMU_IMG)
    try:
        begun = cluster.json("import", ova, "--pool", "vms", "--name", name, "--no-wait", host=HOST)
        wait_until("its volume is being created", lambda: f"vms/{name}" in volumes(cluster), 60)
        yield begun["task_id"]
    finally:
        with suppress(LabError):  # the host may be off
            cluster.lab.exec(HOST, ["touch", f"{SHIMS}/go"])


def test_import_outlives_its_client_in_a_sandbox(cluster, ova):
    with held_import(cluster, ova, "detached") as task:
        (pid,) = importers(cluster)
        assert "Seccomp:\t2" in cluster.lab.exec(HOST, ["cat", f"/proc/{pid}/status"]).stdout
        assert "run" not in cluster.lab.exec(HOST, ["ls", f"/proc/{pid}/root/"]).stdout.split()
    watched = cluster.ctl("task", "watch", task, host="hostC")
    assert "checking disk1.vmdk" in watched.stderr and "detached is defined" in watched.stdout, watched


def test_piped_description_imports_disk_of_the_host(cluster, tmp_path):
    cluster.lab.exec(HOST, ["cp", str(boot_disk(tmp_path / "disk", "piped has booted")), "/run/piped.raw"])
    text = Path(config(tmp_path, "piped", "/run/piped.raw")).read_text()
    cluster.lab.exec(HOST, ["clusterctl", "import", "-", "--pool", "vms", "--start"], input=text)
    wait_boot(cluster, "piped", "piped has booted")
    cluster.ctl("destroy", "piped")


def test_manifest_beside_ovf_is_uploaded_and_verified(cluster, tmp_path):
    make_ova(tmp_path, "")
    with (tmp_path / "disk1.vmdk").open("ab") as disk:
        disk.write(b"x")
    done = cluster.ctl("import", tmp_path / "moved.ovf", "--pool", "vms", host=HOST, check=False)
    assert_refused(done, Status.BAD_DATA, "the checksum of disk1.vmdk is wrong")
    check_nothing_left(cluster, "moved")


def test_failure_of_second_disk_deletes_first_volume(cluster, tmp_path):
    first, second = boot_disk(tmp_path / "a.raw", ""), tmp_path / "b.qcow2"
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", first, second], check=True)
    done = cluster.ctl("import", config(tmp_path, "half", first, second), "--pool", "vms", host=HOST, check=False)
    assert_refused(done, Status.FAILED, "creating the volume vms/half-hdb")
    check_nothing_left(cluster, "half")


def test_tenant_imports_uploads_into_project_under_own_name(cluster, tenant, tmp_path):
    files = config(tmp_path, "mine", "/old/host/a.raw", more="colour='red'"), str(boot_disk(tmp_path / "a.raw", ""))
    plan = api(cluster, tenant, f"cluster.import_machine(*{files}, pool='vms', plan_only=True)")["import"]["plan"]
    assert plan["disks"][0]["volume"] == "mine" and "colour" in str(plan["notes"])
    assert "vms/mine" not in volumes(cluster)
    task = api(cluster, tenant, f"cluster.import_machine(*{files}, pool='vms')")
    domain = api(cluster, tenant, "cluster.get('domains/mine')")
    assert (domain["project"], domain["uuid"]) == ("shop", task["domain_uuid"])
    assert api(cluster, tenant, "list(cluster.list('transfers'))") == []
    entries = cluster.json("audit", "--user", "anna", host=HOST)
    assert {"import_start", "volume_create", "domain_create"} <= {entry["action"] for entry in entries}


def test_tenant_imports_machine_without_its_start_order(cluster, tenant, tmp_path):
    (tmp_path / "7.conf").write_text("memory: 64\nstartup: order=2\ncpuunits: 500\n")
    task = api(cluster, tenant, f"cluster.import_machine('{tmp_path}/7.conf', pool='vms')")
    assert "start order" in str(task["import"]["plan"]["notes"])
    assert not api(cluster, tenant, "cluster.get('domains/vm7')")["policy"].get("order")


def test_import_of_tenant_is_refused_before_it_copies(cluster, tenant, tmp_path):
    disk, large = str(boot_disk(tmp_path / "a.raw", "")), str(tmp_path / "large.qcow2")
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", large, "1G"], check=True)
    for path, more, expected in (
        ("/usr/bin/env", "", "/usr/bin/env: No such file"),
        (disk, "kernel='/boot/vmlinuz'", "belongs to the hosts"),
        (large, "", "quota for storage"),
    ):
        files = config(tmp_path, "thief", path, more=more), disk, large
        assert expected in api(cluster, tenant, f"cluster.import_machine(*{files}, pool='vms')")
        check_nothing_left(cluster, "thief")
    assert not [t for t in cluster.json("task", "list") if t["kind"] != "import" and "thief" in t["volume"]]
    for source in ({"path": disk}, {"esxi": {"url": "esxi://127.0.0.1/a"}}):
        assert "the right 'cluster'" in api(cluster, tenant, f"cluster.import_machine(pool='vms', **{source})")


def test_repeated_request_begins_one_import(cluster, ova):
    post = f"cluster.post('imports', {dict(path=str(ova), pool='vms', name='once')}, idempotency_key='k')['id']"
    first, second = api(cluster, cluster.admin_token(), f"{post}, {post}")
    assert first == second and cluster.domain("once")


@pytest.mark.parametrize(
    "fault, expected",
    [("cancel", "was cancelled"), ("program", "killed by signal 9"), ("clusterd", "was restarted"), ("host", "failed")],
)
def test_interrupted_import_leaves_nothing(cluster, ova, fault, expected):
    with held_import(cluster, ova, "cut") as task:
        if fault == "cancel":
            cluster.ctl("task", "cancel", task, "--no-wait")
        elif fault == "program":
            cluster.lab.exec(HOST, ["kill", "-9", *importers(cluster)])
        elif fault == "clusterd":
            cluster.lab.service(HOST, "kill", "clusterd")
            cluster.lab.service(HOST, "start", "clusterd")
        else:
            cluster.lab.kill(HOST)
    watched = cluster.ctl("task", "watch", task, host="hostA", check=False, timeout=180)
    assert watched.returncode != 0 and expected in watched.stderr, watched
    assert "was cancelled: it was cancelled" not in watched.stderr
    if fault == "host":
        cluster.switch_on(HOST)
    cluster.wait_online(HOST)
    check_nothing_left(cluster, "cut")
