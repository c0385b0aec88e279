"""Types the commands of the handbook and then those of the README, in their order, on three empty hosts.

Only placeholders are replaced. Each command has to succeed, unless it is excused here.
"""

import contextlib
import fnmatch
import os
import pty
import re
import select
import subprocess

import pytest

from lab.support import image_server, notify_servers
from lab.support.labs import make_lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.doc_commands import extract
from labkit.layout import HOST_BIN, host_address
from labkit.linux import patience

COMMANDS = extract("docs/admin/handbook.md") + extract("README.md")
# The keys are patterns for "SECTION: COMMAND".
EXCUSED = {
    "Administrator's handbook: *": "its table translates the names of commands, before there is a cluster",
    "Installation: *": "it needs apt and systemd: test_handbook_install.py runs it on virtual hosts",
    "Which networks?: * check-host": "it is for a host before it joins; init and join have run the same checks",
    "Which fence device?: * storage:POOL *": "it needs a SAN: see tests/lab/vm",
    "Which storage?: * nfs://*": "the first hour has created this pool",
    "Which storage?: * iscsi://*": "it needs a SAN: see test_vm_san.py",
    "Which storage?: * lvm*": "it needs a kernel with volume groups: see test_vm_pools.py",
    "Which storage?: * rbd:*": "it needs a Ceph: see test_ceph.py",
    "Which storage?: * dir:*": "the pool's name is taken by its alternative",
    "*: clusterctl import": "it only names the command: see tests/lab/import",
    "*: clusterctl cluster recover": "it only names the command: see test_disaster.py",
    "*: tools/demo": "it builds the programs, so this suite runs it as a stage of its own",
    "*: tools/test": "it is the suite `base`",
    "*: tools/bench *": "benchmarks need an idle machine and a release build",
}
IMAGE_URL = "https://cloud.debian.org/images/cloud/trixie/latest/debian-13-genericcloud-amd64.qcow2"
SSH_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 43
# The lab's power controller stands in for the BMCs at 192.0.2.101 and so on.
FENCE_IPMILAN = """#!/bin/sh
[ $# = 0 ] || exec /usr/sbin/fence_ipmilan "$@"
sed s/^ip=192.0.2.10/plug=/ | fence_lab
"""


def matches(command, pattern):
    return fnmatch.fnmatchcase(f"{command.section}: {command.text}", pattern)


class Reader:
    """Has the hosts and servers that the handbook assumes, and does what its prose says between the commands."""

    def __init__(self, lab, home):
        self.lab, self.cluster, self.home = lab, Cluster(lab), home
        self.failures = []
        self.values = {
            "192.0.2.1": host_address("hostA"),
            "192.0.2.10/export/vms": f"{STORE}/pool",
            "192.0.2.9/backup": f"{STORE}/pool/backup",
            "ADDRESS": "192.0.2.102",
            IMAGE_URL: f"{image_server.HTTP}/cloud.qcow2",
            "mail.example.com --user gantry": f"{STORE} --user {notify_servers.USER}",
            "FILE": home / "password",
            "ISSUER": "https://127.0.0.1:9",
            "/root": home,
        }
        lab.store_path("backup").mkdir()
        (home / ".ssh").mkdir()
        (home / ".ssh/id_ed25519.pub").write_text(SSH_KEY)
        (home / "password").write_text(notify_servers.PASSWORD)
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", home / "cloud.qcow2", "4M"], check=True)
        for host in lab.hosts:
            lab.install_qemu(host, "10")  # without KVM, 7.2 stalls at each scan of 2 GiB (tcg_quirks.h)
            self.equip(host)

    def equip(self, host):
        """A host loses all this when it boots."""
        script = f"""
            install /dev/stdin {HOST_BIN}/fence_ipmilan
            mount --bind {self.home}/mail/server.crt /etc/ssl/certs/ca-certificates.crt
            ip link add br0 type bridge || ip link show br0
            ip link set br0 up
            ip link set eth1 master br0 up
        """
        self.lab.exec(host, ["sh", "-ec", script], input=FENCE_IPMILAN)

    def type(self, command):
        """Runs it on a terminal, and enters the passwords. Returns the exit status and the output."""
        line, output = command.substitute(self.values), ""
        print(f"{command.host or 'hostA'}# {line}", flush=True)
        keyboard, terminal = pty.openpty()
        shell = ["env", "-C", str(self.home), f"HOME={self.home}", "setsid", "--ctty", "bash", "-c", line]
        process = self.lab.spawn(command.host or "hostA", shell, stdin=terminal, stdout=terminal, stderr=terminal)
        os.close(terminal)
        with open(keyboard, "r+b", 0) as keys:
            with contextlib.suppress(OSError):  # the command has closed the terminal
                while select.select([keys], [], [], patience(120))[0]:
                    output += keys.read(65536).decode(errors="replace")
                    if re.search(r"Password \(.*\): \Z", output):
                        keys.write(b"not-a-secret-at-all\n")
                    elif line == "clusterctl top" and "web1" in output:
                        keys.write(b"\x03")
                        process.wait(patience(30))
            print(output, flush=True)
            return process.wait(patience(10)), output

    def prepare(self, command):
        if target := re.fullmatch(r"clusterctl migrate web1 (\w+)", command.text):
            if self.cluster.wait_state("web1", "running")["host"] == target[1]:
                self.cluster.ctl("migrate", "web1", "hostA")
        elif matches(command, "* fence set hostB *watchdog") and not self.has_watchdog():
            script = ["-e", "$a watchdog: /run/lab/watchdog", "-e", "/^watchdog:/d"]
            self.lab.exec("hostB", ["sed", "-i", *script, "/etc/gantry/host.yaml"])
            self.lab.service("hostB", "restart", "gantry-agent")
            wait_until("hostB has a watchdog", self.has_watchdog, 60)
        elif matches(command, "* fence test hostB *"):  # of all devices in the table, the host has this one
            self.cluster.ctl("fence", "set", "hostB", "fence_lab", "plug=hostB")
        elif matches(command, "* host return hostB"):
            self.boot("hostB")
        elif matches(command, "* fence confirm hostB *"):
            self.cluster.ctl("fence", "delete", "hostB")
            self.lab.kill("hostB")
            wait_until("hostB is missed", lambda: self.cluster.host("hostB")["state"] != "online", 60)

    def has_watchdog(self):
        return self.cluster.host("hostB").get("watchdog")

    def boot(self, host):
        self.cluster.switch_on(host)
        self.equip(host)

    def follow(self, command):
        self.prepare(command)
        status, output = self.type(command)
        # Its status says that it has found something, such as hosts without KVM.
        has_findings = command.text == "clusterctl cluster verify" and status == 1 and "clusterctl: " not in output
        if status and not has_findings:
            self.failures.append(f"{command.section}: {command.text}\n{output}")
            assert command.section != "First hour", self.failures[-1]  # all else builds on it
        elif matches(command, "* cluster init *") or matches(command, "* cluster token"):
            self.values["TOKEN"] = max(output.split(), key=len)
        elif matches(command, "* host return hostB"):
            self.cluster.wait_state("web1", "running", host="hostB")
            wait_until("it is back", lambda: self.cluster.json("task", "list")[-1]["state"] == "done", 60)
        elif matches(command, "* fence confirm hostB *"):
            self.boot("hostB")


@pytest.mark.parametrize("pattern", EXCUSED)
def test_each_excuse_applies_to_a_command(pattern):
    assert any(matches(command, pattern) for command in COMMANDS)


@pytest.mark.alone  # `cluster init` is typed without the lab's longer timeouts
def test_commands_of_handbook_and_readme_succeed(tmp_path):
    with make_lab("handbook") as lab, image_server.serving(lab, tmp_path):
        with notify_servers.running(lab, tmp_path / "mail"):
            reader = Reader(lab, tmp_path)
            for command in COMMANDS:
                if not any(matches(command, pattern) for pattern in EXCUSED):
                    reader.follow(command)
            assert not reader.failures, "\n".join(reader.failures)
            reader.cluster.wait_state("web1", "running")
            assert notify_servers.mails(tmp_path / "mail") and list(tmp_path.glob("gantry-report-*.tar.gz"))
