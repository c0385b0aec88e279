"""Tests templates, and creating many domains from one."""

import json
import os
import subprocess

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Reason, Status, assert_refused, reason_codes

SMALL = {"memory": 64, "mb": 4, "rate": 0, "bare": True}


@pytest.fixture(scope="module")
def cluster():
    """Hosts whose CPUs seem idle. Otherwise each samples this machine's load at another time, and the planner prefers
    the one that has seen least."""
    with make_lab("clones") as lab:
        for host in lab.hosts:
            for file in filter(os.path.exists, ("/proc/stat", "/proc/pressure/cpu")):
                lab.exec(host, ["mount", "--bind", "/dev/null", file])
        cluster = Cluster(lab)
        cluster.create_all()
        yield cluster


@pytest.fixture(scope="module")
def template(cluster):
    cluster.add_guest("old", volume_format="qcow2", volume_mib=16, **SMALL)
    cluster.ctl("destroy", "old")
    cluster.ctl("template", "create", "mould", "--from", "old")
    return "mould"


def image(cluster, name):
    """What qemu-img finds in the pool's own directory: nothing of the image below is opened."""
    path = cluster.lab.store_path(f"{name}.qcow2")
    return json.loads(subprocess.check_output(["qemu-img", "info", "-U", "--output=json", path]))


def gone(cluster, *names):
    cluster.ctl("destroy", *names)
    cluster.ctl("delete", *names, "--volumes", "--yes")


def test_one_command_creates_six_linked_clones(cluster, template):
    names = [f"web{i}" for i in range(1, 7)]
    output = cluster.ctl("clone", template, "web[1-6]", "--set", "memory=48").stdout
    domains = [cluster.domain(name) for name in names]
    assert [f"{d['name']} runs on {d['host']}" for d in domains] == output.split("\n")[:-1]
    assert all(d["state"] == "running" and int(d["spec"]["memory_bytes"]) == 48 << 20 for d in domains)
    assert {d["host"] for d in domains} == set(cluster.lab.hosts)
    assert len({d["spec"]["nics"][0]["mac"] for d in domains}) == 6
    assert image(cluster, "web1")["backing-filename"].endswith("/pool/old.qcow2?uid=0&gid=0")
    done = cluster.ctl("template", "delete", template, check=False)
    assert_refused(done, Status.CONSTRAINT, "web1, web2", "vol move")
    done = cluster.ctl("vol", "resize", "vms/old", "+16M", check=False)
    assert_refused(done, Status.CONSTRAINT, "vms/old", "web1", "vol move")
    assert_refused(cluster.ctl("start", template, check=False), Status.CONSTRAINT, f"clusterctl clone {template}")
    assert_refused(cluster.ctl("clone", template, "web[6-7]", check=False), Status.EXISTS, "web6")
    assert cluster.domain("web7") is None
    cluster.ctl("migrate", "web1", next(h for h in cluster.lab.hosts if h != domains[0]["host"]))
    gone(cluster, *names)


def test_cloning_survives_client_agent_and_host_failure(cluster, template):
    """The program that asked, an agent at its work, then a host with all that it had in hand."""
    names = [f"app{i}" for i in range(1, 7)]
    cluster.put_file("hostB", "/run/gantry/fault", "volume.named=exit")
    cluster.ctl("clone", template, "app[1-6]", "--no-wait", host="hostA")
    cluster.lab.kill("hostC")
    for name in names:
        cluster.wait_state(name, "running", 120)
    tasks = [task for task in cluster.json("task", "list") if task["kind"] == "clone"]
    wait_until("the task has ended", lambda: cluster.json("task", "list")[-1]["state"] != "running", 60)
    assert len(tasks[-1]["clones"]) == 6
    cluster.switch_on("hostC")
    gone(cluster, *names)
    assert not [path.name for path in cluster.lab.store_path().iterdir() if path.name.startswith("app")]


def test_template_is_created_from_disk_image(cluster):
    cluster.lab.exec("hostA", ["qemu-img", "create", "-q", "-f", "qcow2", "/run/image.qcow2", "16M"])
    cluster.ctl("template", "create", "blank", "--from", "/run/image.qcow2", "--pool", "vms", "memory=64", host="hostA")
    assert json.loads(cluster.ctl("template", "show", "blank", "-o", "json").stdout)["volumes"] == ["vms/blank"]
    cluster.ctl("clone", "blank", "whole", "--full", "--no-start")
    assert "backing-filename" not in image(cluster, "whole")
    cluster.ctl("template", "delete", "blank")
    cluster.ctl("vol", "delete", "vms/blank", "--yes")
    cluster.lab.exec("hostA", ["truncate", "-s", "16M", "/run/disk.img"])
    bare = ["template", "create", "bare", "--from", "/run/disk.img", "--pool", "vms"]
    refused = cluster.ctl(*bare, host="hostA", check=False)
    assert refused.returncode != 0 and "--format raw" in refused.stderr, refused.stderr
    cluster.ctl(*bare, "--format", "raw", host="hostA")
    cluster.ctl("template", "delete", "bare")
    cluster.ctl("vol", "delete", "vms/bare", "--yes")


def test_full_clone_can_be_cancelled_midway(cluster):
    cluster.ctl("vol", "create", "vms/large", "400M", "--format", "raw")
    with cluster.lab.store_path("large.raw").open("r+b") as file:
        for _ in range(400):
            file.write(os.urandom(1 << 20))
    config = "name='large'\ntype='hvm'\nmemory=64\ndisk=['vms/large,raw,xvda,rw']\n"
    cluster.put_file("hostA", "/run/large.cfg", config)
    cluster.ctl("create", "--no-start", "/run/large.cfg", host="hostA")
    cluster.ctl("clone", "large", "copy[1-6]", "--full", "--no-start", "--no-wait")
    running = cluster.json("task", "list", "--running")
    number = next(task["id"] for task in running if task["kind"] == "clone")
    cluster.ctl("task", "cancel", str(number))
    task = lambda: next(task for task in cluster.json("task", "list") if task["id"] == number)  # noqa: E731
    wait_until("it has ended", lambda: task()["state"] != "running", 30)
    assert task()["state"] == "cancelled" and Reason.CANCELLED in reason_codes(task()), task()
    wait_until("what was half made is gone", lambda: not list(cluster.lab.store_path().glob("copy*")), 30)
    assert cluster.domain("copy1") is None
    assert cluster.events("volume-cancelled"), "no copy was ended: all were made before"


def test_full_clones_require_free_space(cluster):
    """Nothing is written: a raw volume takes its space as its guest writes."""
    reports = lambda: [host for host in cluster.json("pool", "list")[0]["hosts"] if host["ok"]]  # noqa: E731
    wait_until("the hosts know the pool", lambda: len(reports()) == 3, 30)
    free_mib = min(int(host["free_bytes"]) for host in reports()) >> 20
    cluster.ctl("vol", "create", "vms/wide", f"{free_mib * 6 // 10}M", "--format", "raw")
    config = "name='wide'\ntype='hvm'\nmemory=64\ndisk=['vms/wide,raw,xvda,rw']\n"
    cluster.put_file("hostA", "/run/wide.cfg", config)
    cluster.ctl("create", "--no-start", "/run/wide.cfg", host="hostA")
    done = cluster.ctl("clone", "wide", "wider[1-2]", "--no-start", check=False)
    assert_refused(done, Status.CONSTRAINT, "'wide'", "'vms'", "MiB")
    assert cluster.domain("wider1") is None
    cluster.ctl("undefine", "wide")
    cluster.ctl("vol", "delete", "vms/wide", "--yes")
