"""Tests the verbs that the nouns of clusterctl share, and the rights that they need."""

import json

import pytest

from labkit.cluster import POOL
from labkit.codes import Status, assert_refused

OBJECTS = {
    "pool": POOL, "fence": "hostB", "task": "1", "device": "dongle", "notify": "chat", "peer": "south", "rule": "near",
    "snapshot": "web1 before", "user": "anna", "role": "viewer", "token": "anna-t",
}  # fmt: skip
NEED_ACCESS = ("user", "role", "token")


@pytest.fixture(scope="module")
def as_anna(cluster):
    """Creates OBJECTS. Returns a function that runs clusterctl as a user without rights."""
    cluster.ctl("vol", "create", f"{POOL}/web1", "1M")
    config = f'name = "web1"\ntype = "hvm"\nmemory = 64\ndisk = ["{POOL}/web1,qcow2,xvda,w"]\n'
    cluster.put_file("hostA", "/run/web1.cfg", config)
    cluster.ctl("create", "/run/web1.cfg", "--no-start", host="hostA")
    cluster.ctl("snapshot", "create", "web1", "before")
    cluster.ctl("rule", "create", "near", "hosts", "hostA", "--for", "web1")
    cluster.ctl("device", "create", "dongle", "usb:1234:0001")
    cluster.ctl("notify", "create", "chat", "https://127.0.0.1:9/hook")
    cluster.ctl("peer", "allow", "south", "--pool", POOL)
    cluster.ctl("user", "create", "anna", "--no-password")
    token = cluster.ctl("token", "create", "anna-t", "--user", "anna").stdout.strip()
    return lambda *args: cluster.lab.exec("hostA", ["env", f"GANTRY_TOKEN={token}", "clusterctl", *args], check=False)


def test_show_prints_one_object_of_the_list(cluster, as_anna):
    for noun, arguments in OBJECTS.items():
        *owner, name = arguments.split()
        assert cluster.ctl(noun, "show", *owner, name, "-o", "name").stdout == f"{name}\n"
        shown = json.loads(cluster.ctl(noun, "show", *owner, name, "-o", "json").stdout)
        listed = json.loads(cluster.ctl(noun, "list", "-o", "json").stdout)
        item = shown["devices"][0] if noun == "fence" else shown
        assert name in map(str, item.values()) and item.keys() in [other.keys() for other in listed], shown


def test_show_of_unknown_object_fails(cluster, as_anna):
    for noun in [*OBJECTS, "mfa", "image", "backup-plan", "objective", "replication"]:
        owner = {"snapshot": ["web1"], "mfa": ["anna"]}.get(noun, [])
        assert_refused(cluster.ctl(noun, "show", *owner, "web1", check=False), Status.NO_SUCH, f"{noun} list")


def test_show_without_rights_reveals_nothing(as_anna):
    for noun, arguments in OBJECTS.items():
        done = as_anna(noun, "show", *arguments.split())
        assert done.returncode == (Status.PERMISSION if noun in NEED_ACCESS else Status.NO_SUCH), done
        assert not done.stdout


def test_set_replaces_object_and_needs_rights(cluster, as_anna):
    for noun, value in (("device", "usb:1234:0002"), ("notify", "https://127.0.0.2:9/hook")):
        name = OBJECTS[noun]
        assert_refused(cluster.ctl(noun, "create", name, value, check=False), Status.EXISTS, f"{noun} set")
        assert_refused(as_anna(noun, "set", name, value), Status.PERMISSION)
        cluster.ctl(noun, "set", name, value)
    assert cluster.json("device", "show", "dongle")["match"] == "usb:1234:0002"


@pytest.mark.parametrize(
    "command", ["device usb:1234:0003", "notify https://127.0.0.1:9/hook", "peer 127.0.0.1 --token-file /run/token"]
)
def test_set_of_unknown_object_creates_nothing(cluster, as_anna, command):
    noun, *arguments = command.split()
    cluster.put_file("hostA", "/run/token", cluster.ctl("peer", "allow", "south", "--pool", POOL, "--change").stdout)
    done = cluster.ctl(noun, "set", "typo", *arguments, host="hostA", check=False)
    assert_refused(done, Status.NO_SUCH, f"{noun} list")
    assert "typo" not in cluster.ctl(noun, "list").stdout
