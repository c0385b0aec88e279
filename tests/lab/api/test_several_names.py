"""Tests several names, ranges and labels, the prompt before data are lost, and `delete --volumes`."""

import json
import os
import pty
import select
import subprocess

import pytest
from test_creation import add_user, done, spec

from labkit.codes import Status, assert_refused
from labkit.linux import patience

APPS = ["app1", "app2", "app3"]


@pytest.fixture(scope="module")
def ctl(cluster):
    """Runs a command line on the host that also answers the API."""
    return lambda line, check=True: cluster.ctl(*line.split(), host="hostB", check=check)


@pytest.fixture(scope="module")
def boss(cluster, ctl):
    """An administrator, who has made the template 'base' with two disks and a CD."""
    api = add_user(cluster, "boss")
    for volume in ("base 1M", "data 1M", "cd.iso 1M --format raw"):
        ctl(f"vol create vms/{volume}")
    disks = [{"vdev": "xvda", "volume": "base"}, {"vdev": "xvdb", "volume": "data"},
             {"vdev": "hdc", "volume": "cd.iso", "cdrom": True, "readonly": True}]
    done(api, "POST", "domains", {"spec": spec("base", type="hvm", disks=[{"pool": "vms", **d} for d in disks])})
    ctl("label base tier=web")
    ctl("template create base --from base")
    return api


@pytest.fixture
def apps(ctl, boss):
    """Each test deletes them with their volumes, or the next could not clone them again."""
    ctl("clone base app[1-3] --no-start")
    ctl("label app1 app2 tier=web")
    ctl("label app3 tier=db")
    yield
    if names(ctl, "list"):
        ctl("destroy @tier")
        ctl("delete @tier --volumes -y")
    assert names(ctl, "vol list") == ["vms/base", "vms/cd.iso", "vms/data"]


def names(ctl, line):
    return ctl(f"{line} -o name").stdout.split()


def objects(ctl, line, *keys):
    return [tuple(item[key] for key in keys) for item in json.loads(ctl(f"{line} -o json", check=False).stdout)]


def on_terminal(cluster, line, reply):
    """Returns the exit status, and what the terminal has shown up to the prompt."""
    keyboard, terminal = pty.openpty()
    argv = ["timeout", "--foreground", str(patience(60)), "clusterctl", *line.split()]
    with open(keyboard, "r+b", 0) as keys:
        with cluster.lab.spawn("hostB", argv, stdin=terminal, stdout=subprocess.DEVNULL, stderr=terminal) as process:
            os.close(terminal)
            shown = b""
            while b"[y/N]" not in shown and select.select([keys], [], [], patience(60))[0]:
                shown += keys.read(4096)
            keys.write(reply.encode() + b"\n")
            return process.wait(), shown.decode()


def test_queries_print_one_array_and_leave_templates_out(ctl, apps):
    assert names(ctl, "list") == names(ctl, "list @tier=web,app[2-3] app1") == APPS
    assert objects(ctl, "show @tier=db", "name") == [("app3",)]
    assert objects(ctl, "vol show vms/base vms/data", "name") == [("base",), ("data",)]
    assert objects(ctl, "block-list @tier=web", "domain") == [("app1",)] * 3 + [("app2",)] * 3
    for query in ("domid", "domname", "uptime", "sched", "notes"):
        assert len(objects(ctl, f"{query} @tier=web")) == 2
    assert ctl("uptime app1 app2").stdout.count("Uptime") == 1


def test_unknown_name_or_label_changes_nothing(ctl, apps):
    for line, text in (("start app[1-4]", "app4"), ("start app1 @tier=mail", "tier=mail"),
                       ("delete app1 apq2", "did you mean 'app2'"), ("vol delete vms/cd.iso vms/no -y", "vms/no")):
        assert_refused(ctl(line, check=False), Status.NO_SUCH, text)
    assert_refused(ctl("edit app1 app2", check=False), Status.USAGE, "KEY=VALUE")
    assert objects(ctl, "list", "state") == [("stopped",)] * 3


def test_ambiguous_argument_changes_nothing(cluster, ctl, apps):
    number = ctl("domid app2").stdout.strip()
    assert_refused(ctl(f"delete app1 {number}", check=False), Status.USAGE, f"app1,{number}")
    assert objects(ctl, f"protect app1,{number} off", "name") == [("app1",), ("app2",)]
    for verb in ("save", "dump-core"):
        line = f"cd /run && touch app2 && clusterctl {verb} app1 app2"
        assert_refused(cluster.lab.exec("hostB", ["sh", "-c", line], check=False), Status.USAGE, "./app2")


def test_one_failure_does_not_stop_the_others(ctl, apps):
    ctl("edit app1 app2 memory=48")
    ctl("start app1 --host hostA")
    assert objects(ctl, "start @tier=web --host hostA", "name", "exit_status") == [("app1", Status.EXISTS), ("app2", 0)]
    ctl("migrate app1 app2 hostC")
    assert objects(ctl, "list @tier=web", "host", "memory_bytes") == [("hostC", 48 << 20)] * 2
    refused = ctl("delete app[1-3] --volumes --yes", check=False)
    assert_refused(refused, Status.CONSTRAINT, "shutdown app1", "shutdown app2", "done for 1 of 3")
    assert names(ctl, "list") == ["app1", "app2"]


def test_loss_needs_yes_or_a_reply_on_the_terminal(cluster, ctl, apps):
    ctl("vol create vms/spare.iso 1M --format raw")
    ctl("snapshot create @tier=web one")
    for line in ("delete app3 app1", "delete app3 --volumes", "snapshot revert @tier=web one", "start app1 --discard",
                 "snapshot delete app1 one", "vol delete vms/spare.iso", "image delete vms/spare.iso"):
        assert_refused(ctl(line, check=False), Status.NEEDS_FORCE, "--yes")
    ctl("image delete vms/spare.iso -y")
    assert_refused(ctl("vol delete vms/app3", check=False), Status.CONSTRAINT, "app3")  # it does not ask in vain
    status, prompt = on_terminal(cluster, "delete app[1-3] --volumes", "")
    assert status == Status.NEEDS_FORCE and names(ctl, "list") == APPS
    assert all(f"vms/{name}" in prompt for name in APPS) and "snapshots" in prompt and "iso" not in prompt
    assert on_terminal(cluster, "delete app[1-2] --volumes", "y")[0] == 0
    assert not list(cluster.lab.store_path("").glob("app[12]*.qcow2"))
    kept = json.loads(ctl("delete app3 -o json").stdout)["kept_volumes"]
    own = " ".join(volume["name"] for volume in kept if not volume["reason"])
    assert on_terminal(cluster, f"vol delete {own}", "y")[0] == 0


def test_api_deletes_volumes_only_with_the_right_on_them(cluster, ctl, boss, apps):
    body = {"volumes": True, "force": True}
    owner = add_user(cluster, "owner", "--domain", "app1")
    assert owner.request("DELETE", "domains/app1?dry_run=true")[0] == 200
    assert owner.request("DELETE", "domains/app1", body)[0] in (403, 404)
    assert boss.request("DELETE", "templates/base", body)[0] == 409
    ctl("project create shop")
    ctl("project set shop --pools vms")
    ctl("project assign shop app1 @tier=db")
    assert names(ctl, "list @tier=web --project shop") == ["app1"]
    reply = done(add_user(cluster, "tenant", "--project", "shop"), "DELETE", "domains/app1?wait=60", body)
    assert len(reply["deleted_volumes"]) == 2 and "app1" not in ctl("vol list").stdout
    assert reply["kept_volumes"] == [{"name": "vms/cd.iso", "reason": "an ISO image"}]


@pytest.mark.parametrize(("noun", "create"), [
    ("user", "create {} --no-password"), ("role", "create {} view"), ("project", "create {}"),
    ("token", "create {} --user boss"), ("net", "create {} isolated"), ("fw", "add {} in tcp/22 from any"),
    ("rule", "create {} apart @tier=x"), ("notify", "create {} http://127.0.0.1:9/"),
])
def test_other_objects_are_deleted_by_range(ctl, boss, noun, create):
    for name in ("x1", "x2"):
        ctl(f"{noun} {create.format(name)}")
    assert_refused(ctl(f"{noun} delete x[1-3]", check=False), Status.NO_SUCH, "x3")
    assert objects(ctl, f"{noun} delete x[1-2]", "exit_status") == [(0,), (0,)]
    assert not {"x1", "x2"} & set(names(ctl, f"{noun} list"))


def test_hosts_are_selected_by_label(cluster, ctl):
    ctl("host label hostA hostC rack=1")
    for verb in ("cordon", "uncordon"):
        assert objects(ctl, f"host {verb} @rack=1", "name", "exit_status") == [("hostA", 0), ("hostC", 0)]
