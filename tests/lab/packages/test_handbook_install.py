"""Installs three fresh hosts with systemd and KVM from the apt repository, with the commands of the handbook.

The test provides what the reader has beforehand: hosts, their management controllers, an NFS server and an SSH key.
VALUES has all that differs from the text.
"""

import json
import os
import platform
import re
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from labkit.bmc import PASSWORD, bmc_address, start_bmc
from labkit.cluster import STORE, Cluster
from labkit.doc_commands import extract
from labkit.fresh_lab import FreshLab, make_root, relations
from labkit.lab import TOKEN_MAX_MS
from labkit.layout import PYTHON, TREE, VM_STATE, host_address, host_names, host_number
from test_packages import packages

REPOSITORY = TREE / "build-packages/repository"
TIMEOUT_S = 600
COMMAND_TIMEOUT_S = 1800  # each of the self-test's three migrations takes three to seven minutes on two cores
SSH_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
IMAGE = b"\xfa\xf4".ljust(510, b"\0") + b"\x55\xaa"  # a boot sector that halts
EMULATED = f"--accel kvm --timeout {TIMEOUT_S}"  # the hosts are too slow for the test of KVM and for the deadlines
VALUES = {
    "bookworm": platform.freedesktop_os_release()["VERSION_CODENAME"],
    "eno1": "eth0",
    "192.0.2.1": host_address("hostA"),
    **{f"192.0.2.{100 + host_number(host)}": bmc_address(host) for host in host_names(3)},
    "SECRET": PASSWORD,
    "lanplus=1": "lanplus=1 cipher=3",  # the simulator does not list its cipher suites (docs/admin/fencing.md)
    "192.0.2.10/export/vms": f"{STORE}/pool",
    "https://cloud.debian.org/images/cloud/trixie/latest": f"http://{STORE}",
    "--memory 2G --disk 20G": "--memory 64M --disk 16M --vcpus 1",
    # Each host has a second address, for the lab's commands.
    "cluster init": f"cluster init {EMULATED} --token-timeout {TOKEN_MAX_MS} --address {host_address('hostA')}",
    "cluster join": f"cluster join {EMULATED}",
    # Nobody is at the keyboard.
    "apt install": "apt install -y",
    "user create anna": "user create anna --password-file /root/password",
}


def commands(section):
    return [command for command in extract("docs/admin/handbook.md", section) if not command.inline]


def type_command(lab, host, text):
    began = time.monotonic()
    output = lab.exec(host, ["bash", "-c", f"exec 2>&1; {text}"], timeout=COMMAND_TIMEOUT_S).stdout
    print(f"{host}# {text}  ({time.monotonic() - began:.0f} s)\n{output}", flush=True)
    return output


def prepare_site(lab):
    images = lab.state / "images"
    images.mkdir()
    (images / "raw").write_bytes(IMAGE)
    convert = ["qemu-img", "convert", "-O", "qcow2", "raw", "debian-13-genericcloud-amd64.qcow2"]
    subprocess.run(convert, cwd=images, check=True)
    lab.spawn_in_hub([PYTHON, "-m", "http.server", "--directory", images, "80"])
    for host in lab.hosts:
        start_bmc(lab, host)
        shutil.copytree(REPOSITORY, lab.host_state(host) / "repository", ignore=shutil.ignore_patterns("*-dbgsym_*"))
        lab.exec(host, ["cp", "-r", f"{VM_STATE}/repository", "/srv/gantry-apt"])
    files = f"cd /root; mkdir -p .ssh; echo {SSH_KEY} > .ssh/id_ed25519.pub; echo a-long-password > password"
    lab.exec("hostA", ["sh", "-ec", files])


def follow(cluster, steps, host="hostA"):
    """Types each command on the host of its prompt, or else on `host`."""
    values = dict(VALUES)
    for command in steps:
        if "migrate" in command.text and cluster.domain("web1")["host"] == "hostB":
            values["web1 hostB"] = "web1 hostC"  # as its remark says
        output = type_command(cluster.lab, command.host or host, command.substitute(values))
        if token := re.search(r"cluster join \S+ --token (\S+)", output):
            values["TOKEN"] = token[1]


@pytest.fixture(scope="module")
def cluster():
    make_root(relations(packages()))
    with FreshLab(f"test-handbook-{os.getpid()}", with_parent=os.getpid()) as lab:
        prepare_site(lab)
        cluster = Cluster(lab)
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda host: follow(cluster, commands("Installation"), host), lab.hosts))
        follow(cluster, commands("First hour"))
        yield cluster


def test_hosts_installed_by_the_handbook_pass_every_step_of_the_selftest(cluster):
    tasks = json.loads(cluster.ctl("task", "list", "-o", "json").stdout)
    (steps,) = [task["steps"] for task in tasks if task.get("steps")]
    assert {step["state"] for step in steps} == {"passed"}
    assert {step["host"] for step in steps if step["action"] == "verify"} == set(cluster.hosts)
    assert [host["accel"] for host in cluster.json("host", "list")] == ["kvm"] * 3


def test_console_is_served_with_the_certificate_that_the_handbook_names(cluster):
    ca = cluster.lab.state / "ca.crt"
    ca.write_text(cluster.lab.exec("hostA", ["cat", "/etc/gantry/pki/ca.crt"]).stdout)
    page = cluster.lab.state / "index.html"
    resolve = f"hostA:8443:{host_address('hostA')}"
    cluster.lab.run_in_hub(["curl", "-fsS", "--cacert", ca, "--resolve", resolve, "-o", page, "https://hostA:8443/"])
    assert "<script" in page.read_text()


def test_host_that_is_fenced_by_ipmi_boots_with_its_bridge_and_rejoins(cluster):
    cluster.ctl("destroy", "web1")
    type_command(cluster.lab, "hostA", "clusterctl fence test hostC --really --yes")
    cluster.wait_online("hostC", timeout=TIMEOUT_S)
    assert [host["boots"] for host in cluster.status()] == [1, 1, 2]
    cluster.lab.exec("hostC", ["test", "-e", "/sys/class/net/br0/brif/eth0"])
    cluster.lab.exec("hostC", ["cmp", "/sys/class/net/br0/address", "/sys/class/net/eth0/address"])
