"""Tests the Python package and the Ansible collection (python/) with a cluster. Both run in hostA."""

import hashlib
import json
import re
import subprocess
import sys
from pathlib import Path

from lab.support import image_server
import pytest

from labkit.cluster import STORE, wait_until
from labkit.codes import Status, assert_refused
from labkit.linux import patience

HERE = Path(__file__).resolve().parent
PYTHON = HERE.parents[2] / "api/python"


@pytest.fixture(scope="module")
def env(cluster):
    """What precedes a command, so that it finds the package and the cluster."""
    tokens = []
    for user, grant in (("boss", ["admin"]), ("anna", ["viewer", "--pool", "vms"])):
        cluster.ctl("user", "create", user, "--no-password")
        cluster.ctl("grant", user, *grant)
        tokens.append(cluster.ctl("token", "create", user, "--user", user).stdout.strip())
    return [
        "env", f"PYTHONPATH={PYTHON}", "PYTHONDONTWRITEBYTECODE=1", "GANTRY_HOSTS=hostB,hostC",
        f"GANTRY_TOKEN={tokens[0]}", f"NARROW_TOKEN={tokens[1]}", "HOME=/run", "ANSIBLE_REMOTE_TEMP=/run/ansible",
        "ANSIBLE_PIPELINING=1", "ANSIBLE_MODULE_COMPRESSION=ZIP_STORED",
    ]


def play_scene(cluster, env, name):
    argv = [*env, "timeout", str(patience(120)), "/usr/bin/python3", str(HERE / "python_scenes.py"), name]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    output = ""
    with cluster.lab.spawn("hostA", argv, **pipes) as scene:
        for line in scene.stdout:
            output += line
            if line.startswith("lab: kill "):
                kill_and_wait(cluster, line.split()[-1])
            elif line.startswith("lab: restart "):
                for action in ("kill", "start"):
                    cluster.lab.service(line.split()[-1], action, "gantry-httpd")
            if line.startswith("lab: "):
                print(file=scene.stdin, flush=True)
    assert scene.returncode == 0, output


def kill_and_wait(cluster, host):
    """The cluster may refuse a change while its members change."""
    cluster.lab.kill(host)
    wait_until(f"{host} is missed", lambda: cluster.host(host, seen_from="hostA")["state"] != "online", 60)


class Playbook:
    """Tasks, each as (module, options)."""

    def __init__(self, cluster, env, *tasks):
        self.cluster, self.env = cluster, env
        self.tasks = [{f"gantry.cluster.{module}": options, "ignore_errors": True} for module, options in tasks]

    def run(self, *options):
        """Returns what became of each task, and the whole output."""
        play = {"hosts": "localhost", "gather_facts": False, "tasks": self.tasks,
                "module_defaults": {"group/gantry.cluster.all": {"api_hosts": ["hostB"]}}}
        self.cluster.put_file("hostA", "/run/play.yml", json.dumps([play]))
        argv = [*self.env, "GANTRY_HOSTS=", "ansible-playbook", "/run/play.yml"]
        output = self.cluster.lab.exec("hostA", [*argv, "--diff", *options], timeout=120).stdout
        return re.findall(r"^(ok|changed|fatal): ", output, re.M), output

    def changes_nothing(self, outcome, *options):
        """Runs it and makes sure that the cluster has recorded no work of it. Returns the output."""
        before = self.state()
        outcomes, output = self.run(*options)
        assert outcomes == [outcome] * len(self.tasks), output
        assert self.state() == before
        return output

    def converges(self):
        """Check mode announces a change for each task, the first run makes them, and the second has nothing to do."""
        announced = self.changes_nothing("changed", "--check")
        outcomes, output = self.run()
        assert outcomes == ["changed"] * len(self.tasks), output
        assert "\n+" not in self.changes_nothing("ok")
        return announced

    def state(self):
        settings = self.cluster.ctl("cluster", "export").stdout
        domains = [(domain["spec"], domain["labels"]) for domain in shown(self.cluster, "list", "--long")]
        return settings, domains, [task["id"] for task in self.cluster.json("task", "list")]


def shown(cluster, *command):
    return json.loads(cluster.ctl(*command, "-o", "json").stdout)


def test_python_client_passes_mypy(tmp_path):
    argv = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", tmp_path, PYTHON / "gantry"]
    done = subprocess.run(argv, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("scene", ["addresses", "pages", "users", "firewall", "errors", "lost_reply", "certificates"])
def test_python_client_manages_cluster(cluster, env, scene):
    play_scene(cluster, env, scene)


def test_python_client_does_not_report_a_begun_import_as_refused(cluster, env):
    play_scene(cluster, env, "outage_during_import")


def test_python_client_does_not_report_a_task_as_refused_when_its_user_loses_the_right(cluster, env):
    play_scene(cluster, env, "right_revoked_during_task")


@pytest.mark.parametrize("scene", ["images_survive_a_restart", "iso_range_requests", "images_that_are_refused"])
def test_python_client_uploads_and_downloads_volumes(cluster, env, scene):
    play_scene(cluster, env, scene)
    directory = cluster.lab.host_path("hostB", "/var/lib/gantry/transfers")
    wait_until("no file is left", lambda: not list(directory.iterdir()), 30)


def test_retry_of_command_to_guest_does_not_hide_its_refusal(cluster, env):
    cluster.put_file("hostA", "/run/mute.cfg", "name = 'mute'\ntype = 'hvm'\nmemory = 32\n")
    cluster.ctl("create", "/run/mute.cfg", host="hostA")
    host = cluster.domain("mute")["host"]
    cluster.lab.service(host, "stop", "gantry-agent")
    try:
        play_scene(cluster, env, "guest_command_without_agent")
    finally:
        cluster.lab.service(host, "start", "gantry-agent")
    cluster.ctl("destroy", "mute")
    cluster.ctl("undefine", "mute")


def test_protected_domain_is_not_deleted(cluster, env):
    cluster.ctl("vol", "create", "vms/db1", "1M")
    config = "name = 'db1'\ntype = 'hvm'\nmemory = 32\ndisk = ['vms/db1,qcow2,xvda,rw']\ngantry_notes = 'a\\nb'\n"
    cluster.put_file("hostA", "/run/db1.cfg", config)
    cluster.ctl("create", "/run/db1.cfg", host="hostA")
    assert cluster.ctl("notes", "db1").stdout == "a\nb\n"
    outcomes, output = Playbook(
        cluster, env,
        ("domain", {"name": "db1", "protected": True, "notes": 'ask "Anna"'}),
        ("domain", {"name": "db1", "state": "absent", "force": True}),
    ).run()
    assert outcomes == ["changed", "fatal"] and "is protected" in output, output
    now = shown(cluster, "show", "db1")
    assert (now["state"], now["pending"], now["spec"]["notes"]) == ("running", {}, 'ask "Anna"')
    cluster.ctl("notes", "db1", "")
    cluster.ctl("destroy", "db1")
    cluster.ctl("clone", "db1", "db2", "--no-start")
    cluster.ctl("undefine", "db2")
    for command in (["undefine", "db1"], ["block-detach", "db1", "xvda"]):
        assert_refused(cluster.ctl(*command, check=False), Status.CONSTRAINT, "clusterctl protect db1 off")
    cluster.ctl("template", "create", "db1", "--from", "db1")
    done = cluster.ctl("template", "delete", "db1", check=False)
    assert_refused(done, Status.CONSTRAINT, "clusterctl protect db1 off")
    cluster.ctl("protect", "db1", "off")
    cluster.ctl("template", "delete", "db1")
    for name in ("db1", "db2"):
        cluster.ctl("vol", "delete", f"vms/{name}", "--yes")


def test_clients_give_up_last_good_data_only_with_force(cluster, env):
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", "/var/lib/gantry/own"])
    cluster.lab.store_path("backup").mkdir()
    cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
    cluster.ctl("pool", "create", "own", "dir:/var/lib/gantry/own")
    cluster.ctl("vol", "create", "own/kept", "1M", "--host", "hostA")
    config = "name = 'kept'\ntype = 'hvm'\nmemory = 32\ndisk = ['own/kept,qcow2,xvda,rw']\n"
    cluster.put_file("hostA", "/run/kept.cfg", config)
    cluster.ctl("create", "/run/kept.cfg", host="hostA")
    play_scene(cluster, env, "needs_force")

    cluster.ctl("replication", "set", "kept", "--to", "hostB", "--every", "5s")
    wait_until("the replica is complete", lambda: cluster.domain("kept")["replica"]["time_ms"], 60)
    absent = {"name": "kept", "state": "absent", "force": True}
    outcomes, output = Playbook(cluster, env, ("domain", absent)).run()
    assert outcomes == ["fatal"] and "would lose its replica on hostB" in output, output
    assert cluster.domain("kept")["state"] == "running"
    volumes = {"delete_volumes": True}
    outcomes, output = Playbook(cluster, env, ("domain", {**absent, "accept_data_loss": True, **volumes})).run()
    assert outcomes == ["changed"] and not cluster.domain("kept"), output
    assert not cluster.json("vol", "list", "own")
    cluster.ctl("repo", "delete", "nas")
    wait_until("the replica is gone", lambda: cluster.ctl("pool", "delete", "own", check=False).returncode == 0, 30)


def test_ansible_playbook_creates_changes_and_removes_domain(cluster, env):
    web1 = {
        "name": "web1", "state": "running", "memory": "64M", "disks": [{"vdev": "xvda", "volume": "vms/web1"}],
        "nics": [{"bridge": "lan", "ip": "10.5.0.11 10.5.0.100"}],
        "policy": {"priority": 150}, "labels": {"tier": "web", "old": 1},
        "cloud_init": {"hostname": "web1", "user_data": "#!/bin/sh\necho hush\n"},
    }
    https = {"direction": "in", "protocol": "tcp", "port_first": 443, "peer": "any"}
    output = Playbook(
        cluster, env,
        ("pool", {"name": "spare", "target": "dir:/var/lib/gantry", "replicas": 1}),
        ("network", {"name": "lan", "kind": "isolated:10.5.0.0/24"}),
        ("volume", {"name": "vms/web1", "size": "8M"}),
        ("rule", {"name": "away", "kind": "not-hosts", "who": ["@tier=web"], "hosts": ["hostA", "hostC"]}),
        ("rule_set", {"name": "web", "who": ["@tier=web"], "rules": [https, {"direction": "out", "protocol": "none"}]}),
        ("domain", web1),
    ).converges()
    assert '+    "kind": "isolated:10.5.0.0/24"' in output and "hush" not in output
    was = shown(cluster, "list", "--long", "web1")[0]
    assert (was["state"], was["host"]) == ("running", "hostB"), "the rule has seen its label"

    cluster.ctl("label", "web1", "owner={{6*7}}")
    cluster.ctl("vol", "create", "vms/data", "1M")
    output = Playbook(
        cluster, env,
        ("volume", {"name": "vms/data", "size": "2M"}),
        ("rule", {"name": "away", "soft": True}),
        ("rule_set", {"name": "web", "rules": [{**https, "port_last": 444, "peer": "fd00::/8"}]}),
        ("domain", {"name": "web1", "vcpus": 2, "disks": [{"vdev": "xvdb", "volume": "vms/data"}],
                    "nics": [{}, {"bridge": "lan"}], "policy": {"order": 2}, "labels": {"old": None}, "ha": False}),
    ).converges()
    assert '-        "vcpus": 1\n' in output and '+        "vcpus": 2\n' in output
    now = shown(cluster, "list", "--long", "web1")[0]
    assert sorted(now["labels"]) == ["owner={{6*7}}", "tier=web"] and now["starts"] == was["starts"]
    assert now["pending"]["vcpus"] == 2 and was["ha"] and not now["ha"]
    for key in ("disks", "nics"):
        first, _ = now["pending"][key]
        assert first.items() >= was["spec"][key][0].items()
    policy = cluster.domain("web1")["policy"]
    assert (policy["priority"], policy["order"]) == (150, 2)
    assert [(rule["soft"], rule["hosts"]) for rule in shown(cluster, "rule", "list")] == [(True, ["hostA", "hostC"])]
    assert [volume["size_bytes"] for volume in shown(cluster, "vol", "list") if volume["name"] == "data"] == [2 << 20]
    assert "in tcp/443-444 from fd00::/8" in cluster.ctl("fw", "show", "web").stdout
    assert [(len(s["rules"]), s["who"]) for s in cluster.json("fw", "show")["sets"]] == [(1, ["@tier=web"])]

    check_inventory(cluster, env, "10.5.0.11")

    output = Playbook(cluster, env, ("domain", {"name": "web1", "spec": {"colour": "red"}})).changes_nothing("fatal")
    assert "colour" in output and "Traceback" not in output

    Playbook(
        cluster, env,
        ("domain", {"name": "web1", "state": "absent", "force": True}),  # it has no system that could shut down
        ("volume", {"name": "vms/web1", "state": "absent"}),
        ("network", {"name": "lan", "state": "absent"}),
        ("rule_set", {"name": "web", "state": "absent", "force": True}),
    ).converges()
    assert [volume["name"] for volume in shown(cluster, "vol", "list")] == ["data"]


def test_ansible_clones_template_from_url(cluster, env, tmp_path):
    image = tmp_path / "base.qcow2"
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", image, "8M"], check=True)
    with image_server.serving(cluster.lab, tmp_path):
        Playbook(
            cluster, env,
            ("template", {"name": "base", "pool": "vms", "url": f"{image_server.HTTP}/{image.name}",
                          "sha256": hashlib.sha256(image.read_bytes()).hexdigest(), "settings": {"memory": 32}}),
            ("volume", {"name": "vms/more", "size": "1M"}),
            ("domain", {"name": "app1", "template": "base", "disk_size": "12M", "labels": {"app": "x"},
                        "disks": [{"vdev": "xvdb", "volume": "vms/more"}], "cloud_init": {"address": "192.0.2.7/24"}}),
        ).converges()
    assert [disk["volume"] for disk in cluster.domain("app1")["spec"]["disks"]] == ["app1", "more"]
    assert [volume["size_bytes"] for volume in shown(cluster, "vol", "list") if volume["name"] == "app1"] == [12 << 20]
    cluster.put_file("hostA", "/run/gantry.yml", "plugin: gantry.cluster.domains\n")
    argv = [*env, "ansible", "-i", "/run/gantry.yml", "app_x", "-m", "debug", "-a", "var=ansible_host"]
    assert '"192.0.2.7"' in cluster.lab.exec("hostA", argv).stdout
    cluster.ctl("undefine", "app1")
    cluster.ctl("vol", "delete", "vms/app1", "--yes")
    Playbook(cluster, env, ("template", {"name": "base", "state": "absent"})).converges()


def check_inventory(cluster, env, address):
    cluster.put_file("hostA", "/run/other.cfg", 'name = "other"\ntype = "hvm"\nmemory = 64\n')
    cluster.ctl("create", "--no-start", "/run/other.cfg", host="hostA")
    cluster.put_file("hostA", "/run/gantry.yml", "plugin: gantry.cluster.domains\nlabels: [tier]\n")
    message = "msg='{{ groups.all }} {{ ansible_host }} {{ gantry_host }} {{ gantry_labels.owner }}'"
    argv = [*env, "ansible", "-i", "/run/gantry.yml", "tier_web", "-m", "debug", "-a", message]
    output = cluster.lab.exec("hostA", argv, timeout=60).stdout
    assert f"['web1'] {address} hostB {{{{6*7}}}}" in output


def test_python_client_fails_over_to_another_host(cluster, env):
    """The last test: it takes the cluster apart."""
    play_scene(cluster, env, "host_dies")
    cluster.lab.kill("hostB")
    wait_until("hostA has lost the quorum", lambda: not cluster.is_quorate("hostA"), 60)
    play_scene(cluster, env, "no_quorum")
