"""The scenes of test_python.py. They run in a host of the lab, whose network is its own: python_scenes.py NAME.

A scene asks for what only the lab can do by a line "lab: ..." and waits for a line in return.
"""

import hashlib
import os
import select
import socket
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import chdir, closing, contextmanager
from pathlib import Path
from unittest import mock

import gantry
from gantry import messages


@contextmanager
def raises(kind, text):
    try:
        yield
    except kind as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"no {kind.__name__}")


def lab(request):
    print(f"lab: {request}", flush=True)
    assert sys.stdin.readline()


def addresses():
    domain = {"spec": {"nics": [{"ip": ""}]}, "guest_addresses": ["fd00::7", "192.0.2.7"]}
    assert messages.address_of(domain) == "192.0.2.7"
    assert messages.address_of(domain | {"guest_addresses": None}) == ""
    assert messages.address_of(domain | {"spec": {"nics": [{"ip": "10.5.0.3 10.5.0.4"}]}}) == "10.5.0.3"


def pages():
    cluster = gantry.Cluster()
    for name in "edcba":
        task = cluster.post("volumes", {"volume": {"pool": "vms", "name": name, "size_bytes": 1 << 20}})
        assert (task["state"], task["volume"]) == ("done", f"vms/{name}")
    seen = []
    for volume in cluster.list("volumes", ["state"], page_size=2):
        seen.append(volume)
        cluster.delete(f"volumes/vms/{volume['name']}")  # also the one after which the next page begins
    assert seen == [{"pool": "vms", "name": name, "state": "ready"} for name in "abcde"], seen
    assert cluster.find("volumes/vms/e") is None
    assert [task["id"] for task in cluster.list("tasks", reverse=True, page_size=4)][:10] == [
        task["id"] + 5 - n for n in range(10)]


def users():
    cluster = gantry.Cluster()
    cluster.post("users", {"name": "deploy"})
    cluster.post("users/deploy/grants", {"grant": {"role": "operator", "pool": "vms"}})
    token = cluster.post("tokens", {"name": "ci", "user": "deploy", "days": 7})["token"]
    assert [user["name"] for user in cluster.list("users", page_size=2)] == ["anna", "boss", "deploy"]
    assert gantry.Cluster(token=token).get("me")["more"][0]["names"] == ["vms"]
    assert [host["host"] for host in cluster.list("fence-devices", page_size=2)] == ["hostA", "hostB", "hostC"]
    cluster.delete("users/deploy")
    assert cluster.find("tokens/ci") is None


@contextmanager
def in_temp_directory():
    with tempfile.TemporaryDirectory(dir="/var/lib/gantry") as directory, chdir(directory):
        yield


def qemu_img(*args):
    subprocess.run(["qemu-img", *args], check=True, stdout=subprocess.DEVNULL)


def images_survive_a_restart():
    """gantry-httpd is killed in the middle of an upload, and of a download."""
    cluster = gantry.Cluster()
    sent, fetched = [], []

    def on_sent(done, size):
        sent.append(done)
        if len(sent) == 3:
            while next(cluster.list("transfers"))["done_bytes"] < 2 << 20:
                time.sleep(0.05)
            lab(f"restart {cluster.host}")

    def on_fetched(done, size):
        fetched.append(done)
        if len(fetched) == 1:
            lab(f"restart {cluster.host}")

    with in_temp_directory():
        Path("disk.raw").write_bytes(os.urandom(24 << 20))
        qemu_img("convert", "-f", "raw", "-O", "vmdk", "disk.raw", "disk.vmdk")
        volume = cluster.upload("disk.vmdk", "vms/disk", progress=on_sent)
        assert (volume["state"], volume["format"], volume["size_bytes"]) == ("ready", "qcow2", 24 << 20)
        assert min(sent[3:]) > 2 << 20, "it has not begun again"
        cluster.download("vms/disk", "back.qcow2", progress=on_fetched)
        qemu_img("compare", "-f", "raw", "-F", "qcow2", "disk.raw", "back.qcow2")
    assert list(cluster.list("transfers")) == []
    cluster.delete("volumes/vms/disk")


def iso_range_requests():
    cluster = gantry.Cluster()
    iso = (os.urandom(32769) + b"CD001").ljust(3 << 20, b"x")
    cluster.post("pools", {"pool": {"name": "own", "type": "dir", "target": "/var/lib/gantry"}})
    with in_temp_directory():
        Path("a.iso").write_bytes(iso)
        assert cluster.upload("a.iso", "own/a.iso")["format"] == "raw"
    listed = subprocess.run(["clusterctl", "image", "list", "-o", "json"], capture_output=True, text=True).stdout
    assert hashlib.sha256(iso).hexdigest() in listed
    with raises(gantry.Conflict, "is on hostB alone"):
        gantry.Cluster(["hostC"]).post("volumes/own/a.iso/export")
    export = cluster.post("volumes/own/a.iso/export")
    cluster.wait(export["task"])
    path = f"transfers/{export['id']}"
    for header, status, part in (("", 200, iso), ("bytes=7-2000000", 206, iso[7:2000001])):
        link, reply = cluster._transport.stream(f"{path}/data", {"Range": header} if header else {})
        with closing(link):
            assert (reply.status, reply.headers.get_filename(), reply.read() == part) == (status, "a.iso", True)
    with raises(gantry.Error, "behind the end"):
        cluster._transport.stream(f"{path}/data", {"Range": f"bytes={len(iso)}-"})
    with raises(gantry.NotFound, "no transfer"):
        gantry.Cluster(token=os.environ["NARROW_TOKEN"])._transport.stream(f"{path}/data")
    cluster.delete(path)
    cluster.delete("volumes/own/a.iso")
    cluster.delete("pools/own")


def images_that_are_refused():
    cluster, viewer = gantry.Cluster(), gantry.Cluster(token=os.environ["NARROW_TOKEN"])
    with in_temp_directory():
        Path("base.raw").write_bytes(os.urandom(1 << 20))
        qemu_img("create", "-f", "qcow2", "-b", os.path.abspath("base.raw"), "-F", "raw", "backed.qcow2")
        qemu_img("create", "-f", "qcow2", "-o", "data_file=data.raw", "split.qcow2", "1M")
        for name, why in (("backed", "it has a backing file"), ("split", "its data is in another file")):
            with raises(gantry.TaskFailed, why):
                cluster.upload(f"{name}.qcow2", "vms/bad")
        with raises(gantry.BadRequest, "the file's SHA-256 is"):
            cluster.upload("base.raw", "vms/base", sha256="0" * 64)
        with raises(gantry.Denied, "'storage'"):
            viewer.upload("base.raw", "vms/base")
        with raises(gantry.Conflict, "pool 'vms' has space for"):
            cluster.post("uploads", {"pool": "vms", "name": "base", "size_bytes": 1 << 60})
        with raises(gantry.TaskFailed, "cannot be detected"):
            cluster.upload("base.raw", "vms/base")
        cluster.upload("base.raw", "vms/base", format="raw", progress=lambda *_: sys.exit("it is sent again"))
        with raises(gantry.Denied, "'snapshot'"):
            viewer.download("vms/base", "stolen")
        assert not os.path.exists("stolen")
    for transfer in cluster.list("transfers"):
        cluster.delete(f"transfers/{transfer['id']}")
    assert [volume["name"] for volume in cluster.list("volumes")] == ["base"]
    cluster.delete("volumes/vms/base")


def firewall():
    cluster = gantry.Cluster()
    wanted = {"rules": [{"protocol": "tcp", "port_first": 5432, "port_last": 5432, "peer": "@tier=app"}]}
    assert cluster.put("rule-sets/db", wanted, dry_run=True)["flows"] == []
    assert cluster.find("rule-sets/db") is None
    cluster.put("rule-sets/db", wanted)
    assert [rule["text"] for rule in cluster.get("firewall")["sets"][0]["rules"]] == ["in tcp/5432 from @tier=app"]
    cluster.delete("rule-sets/db")


def errors():
    cluster = gantry.Cluster()
    with raises(gantry.NotFound, "no domain 'no such?'; see 'clusterctl list'"):
        cluster.post("domains/no such?/start")
    with raises(gantry.BadRequest, "colour"):
        cluster.patch("pools/vms", {"colour": "red"})
    with raises(gantry.Denied, "token"):
        gantry.Cluster(token="wrong").get("cluster")
    assert list(gantry.Cluster(token=os.environ["NARROW_TOKEN"]).list("hosts")) == []

    cluster.post("networks", {"network": {"name": "quiet", "type": "isolated"}})
    seen = cluster.get("networks/quiet")
    cluster.patch("networks/quiet", {"kind": "isolated:10.7.0.0/24"}, seen=seen)
    with raises(gantry.Changed, "read it again"):
        cluster.patch("networks/quiet", {"kind": "isolated:10.8.0.0/24"}, seen=seen)
    cluster.delete("networks/quiet")

    config = 'name = "broken"\nmemory = 64\nkernel = "/nowhere"\n'
    with raises(gantry.TaskFailed, "/nowhere"):
        cluster.post("domains", {"config": config, "start": True, "no_ha": True})
    cluster.delete("domains/broken")

    cluster.post("domains", {"config": 'name = "deaf"\nmemory = 64\ntype = "hvm"\n', "start": True})
    number, reports = cluster.post("domains/deaf/shutdown", wait=False)["task"], []
    with raises(gantry.TaskTimeout, f"clusterctl task watch {number}"):
        cluster.wait(number, timeout_s=0, progress=reports.append)
    assert [task["state"] for task in reports] == ["running"]
    began = time.monotonic()
    assert cluster._transport.read(f"tasks/{number}?wait=1&fields=state")[0] == {"state": "running"}
    assert time.monotonic() - began > 0.9, "the server has waited"
    with raises(gantry.NotFound, "task"):
        cluster.wait(number + 1000)
    cluster.post("domains/deaf/destroy")
    cluster.delete("domains/deaf")


def needs_force():
    cluster = gantry.Cluster()
    cluster.post("domains/kept/backups", {"repository": "nas"})
    (there,) = cluster.list("domains/kept/backups")
    backup = f"domains/kept/backups/nas/{there['backups'][0]['time_ms']}"
    with raises(gantry.NeedsForce, "--force"):
        cluster.delete(backup)
    cluster.delete(backup, force=True)
    assert cluster.get("repositories/nas")["conditions"] == []
    assert [one["backups"] for one in cluster.list("domains/kept/backups")] == [[]]


def lost_reply():
    """A relay to hostB breaks the connection instead of passing on the answer to a change."""
    direct, listener = gantry.Cluster(["hostB"]), socket.create_server(("127.0.0.1", 0))

    def relay():
        with listener, listener.accept()[0] as client, socket.create_connection(("hostB", 8443)) as server:
            while True:
                source = select.select([client, server], [], [])[0][0]
                data = source.recv(1 << 16)
                if source is server and direct.find("networks/once"):
                    return
                (client if source is server else server).sendall(data)

    cluster = gantry.Cluster([f"127.0.0.1:{listener.getsockname()[1]}", "hostB"])
    threading.Thread(target=relay, daemon=True).start()
    cluster.post("networks", {"network": {"name": "once", "type": "isolated"}})  # without its key: a Conflict
    assert cluster.host == "hostB"
    cluster.delete("networks/once")


def outage_during_import():
    cluster = gantry.Cluster()
    cluster._transport.change = mock.Mock(return_value=({"task": 7}, 202))
    cluster.wait = mock.Mock(side_effect=gantry.Unavailable("no host answers"))
    with raises(gantry.OutcomeUnknown, "task 7 has begun"):
        cluster.import_machine(path="/srv/web.ova", pool="vms")


def right_revoked_during_task():
    def ctl(*arguments):
        return subprocess.run(["clusterctl", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()

    def revoke_and_wait(task):
        ctl("revoke", "olga", "operator")
        return gantry.Cluster.wait(operator, task)

    admin = gantry.Cluster()
    admin.post("domains", {"config": 'name = "busy"\nmemory = 64\ntype = "hvm"\n', "start": True})
    ctl("user", "create", "olga", "--no-password")
    ctl("grant", "olga", "operator")
    operator = gantry.Cluster(token=ctl("token", "create", "olga", "--user", "olga"))
    operator.wait = revoke_and_wait
    with raises(gantry.OutcomeUnknown, "has begun"):
        operator.post("domains/busy/shutdown")  # nothing in it reacts, so the task goes on
    assert admin.get("domains/busy")["state"] == "stopping"
    admin.post("domains/busy/destroy")
    admin.delete("domains/busy")
    ctl("user", "delete", "olga")


def guest_command_without_agent():
    with raises(gantry.OutcomeUnknown, "does not answer"):
        gantry.Cluster().post("domains/mute/reboot")


def certificates():
    for host in ("hostB", "10.79.0.2:8443"):
        assert gantry.Cluster([host]).get("cluster")["host"] == "hostB"
    # The CA of another cluster, and then the right one among others: these could sign strangers.
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", "/run/other.key", "-out",
         "/run/other.crt", "-subj", "/O=00000000-0000-0000-0000-000000000000/CN=demo"],
        check=True, capture_output=True)
    with raises(gantry.Unavailable, "no host has a certificate of this CA"):
        gantry.Cluster(ca="/run/other.crt").get("cluster")
    with open("/run/other.crt", "a") as both, open("/etc/gantry/pki/ca.crt") as own:
        both.write(own.read())
    for host in ("hostB", "10.79.0.2"):
        assert gantry.Cluster([host], ca="/run/other.crt").get("cluster")["host"] == "hostB"
    with raises(gantry.Unavailable, "mismatch"):
        gantry.Cluster(["127.0.0.1"], ca="/run/other.crt").get("cluster")


def host_dies():
    cluster = gantry.Cluster(["hostC", "hostB"])
    events = cluster.events()
    cluster.post("networks", {"network": {"name": "before", "type": "isolated"}})
    seen = [next(events)]
    assert cluster.host == "hostC"
    lab("kill hostC")
    cluster.post("networks", {"network": {"name": "after", "type": "isolated"}})
    assert cluster.host == "hostB"
    while seen[-1]["subject"] != "network after":
        seen.append(next(events))
    stored = [event for event in cluster.list("events") if seen[0]["id"] <= event["id"] <= seen[-1]["id"]]
    assert seen == stored


def no_quorum():
    with raises(gantry.Unavailable, "hostA: it has no quorum"):
        list(gantry.Cluster(["hostA"], retry_s=0).list("hosts"))


if __name__ == "__main__":
    globals()[sys.argv[1]]()
