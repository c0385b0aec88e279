"""Tests the provider with real OpenTofu. The guests have no system; test_tofu_example.py logs in to real ones."""

import json
import os
import re
import signal
import subprocess
from pathlib import Path

from lab.support import image_server
import pytest

from labkit.cluster import wait_until
from labkit.layout import TREE
from labkit.linux import patience
from labkit.tofu import APPLY, Tofu, objects

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIE0 me@desk"
WEB, BASE, DATA = "gantry_domain.web", "gantry_template.base", "gantry_volume.data"
LAN, RULE, RULE_SET = "gantry_network.lan", "gantry_placement_rule.web", "gantry_rule_set.web"


@pytest.fixture
def tofu(cluster, tmp_path):
    """Each test ends with a destroy that leaves nothing."""
    before, tofu = objects(cluster), Tofu(cluster, tmp_path)
    subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", tofu.directory / "base.qcow2", "8M"], check=True)
    yield tofu
    tofu.destroy()
    assert objects(cluster) == before


@pytest.fixture
def site():
    """One resource of each kind."""
    return {
        BASE: {"name": "base", "pool": "vms", "file": "base.qcow2", "sha256": '${filesha256("base.qcow2")}',
               "settings": {"memory": 32}},
        DATA: {"pool": "vms", "name": "data", "size": "2048K"},
        LAN: {"name": "lan", "kind": "isolated:10.5.0.0/24"},
        RULE: {"name": "web", "kind": "apart", "who": ["@tier=web", "@other"]},
        RULE_SET: {"name": "web", "who": ["@tier=web"], "rules": [
            {"direction": "in", "protocol": "tcp", "ports": 22, "peer": "192.0.2.7"},
            {"direction": "out", "protocol": "none"}]},
        WEB: {"name": "web", "template": f"${{{BASE}.id}}", "disks": {"xvdb": f"${{{DATA}.id}}"},
              "nics": [{"network": f"${{{LAN}.id}}"}], "labels": {"tier": "web"}, "ha_policy": {"priority": 150},
              "cloud_init": {"ssh_keys": [KEY + "\n"]}, "shutdown_timeout_s": 0, "depends_on": [RULE, RULE_SET]},
    }


def converge(tofu, site, **blocks):
    tofu.write(site, **blocks)
    return tofu.converge()


def refusal(tofu, site, *options, **blocks):
    """Returns the output of an apply that fails, in one line."""
    tofu.write(site, **blocks)
    return " ".join(tofu.run(*APPLY, *options, status=1).split())


def sizes(cluster):
    return {f"{volume['pool']}/{volume['name']}": int(volume["size_bytes"]) for volume in cluster.json("vol", "list")}


def test_reference_names_every_attribute(tofu, site):
    def names(attributes):
        for name, one in attributes.items():
            yield name
            yield from names(one.get("nested_type", {}).get("attributes", {}))

    tofu.write(site)
    del tofu.environment["TF_CLI_ARGS"]
    (schemas,) = json.loads(tofu.run("providers", "schema", "-json"))["provider_schemas"].values()
    sections = dict(part.split("\n", 1) for part in (TREE / "docs/admin/opentofu.md").read_text().split("\n## "))
    for kind, schema in {"Provider": schemas["provider"], **schemas["resource_schemas"]}.items():
        assert set(names(schema["block"]["attributes"])) <= set(re.findall(r"`(\w+)`", sections[kind])), kind


def test_changes_are_made_in_place(cluster, tofu, site):
    cluster.ctl("pool", "create", "other", f"dir:{tofu.directory}", "--shared")
    site[WEB]["user_data"] = "#!/bin/sh\necho hush\n"
    tofu.write(site)
    assert "hush" not in tofu.run(*APPLY)
    was = cluster.domain("web")
    assert (was["state"], was["policy"]["priority"]) == ("running", 150)
    assert tofu.state(WEB)[0]["address"] == was["spec"]["nics"][0]["ip"] != ""

    site[BASE]["name"] = "renamed"
    site[DATA]["size"] = "16M"
    site[RULE].update(kind="not-hosts", hosts=["hostC"], soft=True)
    site[RULE_SET]["rules"][0]["ports"] = "22-23"
    site["gantry_volume.more"] = {"pool": "vms", "name": "more", "size": "1M", "format": "raw"}
    site[WEB]["disks"]["xvdc"] = "${gantry_volume.more.id}"
    site[WEB]["cloud_init"]["user"] = "anna"
    site[WEB].update(name="www", memory="48M", disk_size="12M", labels={"tier": "db"}, ha_policy={"order": 2})
    updates = dict.fromkeys((BASE, DATA, RULE, RULE_SET, WEB), "update")
    assert converge(tofu, site) == updates | {"gantry_volume.more": "create"}
    now = cluster.domain("www")
    assert (now["spec"]["uuid"], now["starts"], now["labels"]) == (was["spec"]["uuid"], was["starts"], ["tier=db"])
    assert "memory_bytes" in now["pending"] and len(now["spec"]["disks"]) == 3
    assert "hush" in cluster.ctl("cloud-init", "www", "--show").stdout

    site[DATA].update(pool="other", size="1M")
    site[WEB]["nics"].insert(0, {})
    site[WEB].update(restart_on_change=True, user_data=None)
    assert converge(tofu, site) == {DATA: "update", WEB: "update"}
    now = cluster.domain("www")
    assert (int(now["spec"]["memory_bytes"]), now["pending"], now["state"]) == (48 << 20, {}, "running")
    assert now["spec"]["nics"][1] == was["spec"]["nics"][0] and now["spec"]["nics"][0]["ip"] == ""
    assert "hush" not in cluster.ctl("cloud-init", "www", "--show").stdout

    site[WEB].update(running=False, disks={}, shutdown_timeout_s=1)
    assert converge(tofu, site) == {WEB: "update"}
    assert sizes(cluster) == {"vms/base": 8 << 20, "vms/web": 12 << 20, "other/data": 16 << 20, "vms/more": 1 << 20}


def test_drift_is_shown_and_repaired(cluster, tofu, site):
    converge(tofu, site)
    uuid = cluster.domain("web")["spec"]["uuid"]
    for command in ("destroy web", "block-detach web xvdb", "vol delete vms/data --yes", "label web tier=db",
                    "ha set web --priority 1", "rename web stray", "rule delete web", "fw unuse web --for @tier=web"):
        cluster.ctl(*command.split())
    assert tofu.converge() == {WEB: "update", DATA: "create", RULE: "create", RULE_SET: "update"}
    now = cluster.domain("web")
    assert (now["spec"]["uuid"], now["state"], now["labels"]) == (uuid, "running", ["tier=web"])

    cluster.ctl("destroy", "web")
    cluster.ctl("undefine", "web")  # its volume stays, as after a destroy that was killed
    assert tofu.converge() == {WEB: "replace"}

    for command in ("destroy web", "undefine web", "vol delete vms/web --yes", "clone base web --no-start"):
        cluster.ctl(*command.split())
    assert "import it" in refusal(tofu, site)
    assert cluster.domain("web")["state"] == "stopped"
    cluster.ctl("undefine", "web")
    cluster.ctl("vol", "delete", "vms/web", "--yes")


def test_existing_objects_are_refused_until_they_are_imported(cluster, tofu, site, tmp_path_factory):
    del site[WEB]["shutdown_timeout_s"]
    site[BASE].update(file=str(tofu.directory / "base.qcow2"), sha256=None)
    converge(tofu, site)
    second = Tofu(cluster, tmp_path_factory.mktemp("second"))
    assert refusal(second, site | {WEB: {"name": "web", "template": "base"}}).count("Error: ") == len(site)
    assert second.changes("plan", "-destroy") == {}
    imports = [{"to": at, "id": "vms/data" if at == DATA else values["name"]} for at, values in site.items()]
    assert converge(second, site, **{"import": imports}) == dict.fromkeys(site, "import")
    assert second.state(WEB)[0]["own_volumes"] == {"xvda": "vms/web"}
    site[WEB]["template"] = "base"
    second.write(site)
    assert second.changes("plan") == {}
    cluster.ctl("destroy", "web")


def test_data_is_not_lost_by_accident(cluster, tofu, site):
    site[WEB]["lifecycle"] = {"create_before_destroy": True}
    tofu.write(site)
    tofu.run(*APPLY)
    before = objects(cluster)
    assert "exists" in refusal(tofu, site, f"-replace={WEB}"), "it must not adopt what it then deletes"
    cluster.ctl("protect", "web", "on")
    assert "protected = false" in refusal(tofu, site, "-destroy")
    cluster.ctl("protect", "web", "off")
    cluster.ctl("snapshot", "create", "web", "kept")
    assert "force_destroy" in refusal(tofu, site, "-destroy")
    assert objects(cluster) == before and cluster.domain("web")["state"] == "running"
    site[WEB]["force_destroy"] = True
    converge(tofu, site)


def test_renamed_template_keeps_its_domains(tofu, site):
    site[WEB].update(template=f"${{{BASE}.name}}", running=False)
    converge(tofu, site)
    site[BASE]["name"] = "renamed"
    assert converge(tofu, site) == {BASE: "update", WEB: "update"}


def test_volumes_that_were_exchanged_outside_are_kept(cluster, tofu, site):
    site[WEB]["running"] = False
    converge(tofu, site)
    for vdev, volume in {"xvda": "vms/foreign", "xvdb": "vms/restored"}.items():
        cluster.ctl("vol", "create", volume, "1M")
        cluster.ctl("block-detach", "web", vdev)
        cluster.ctl("block-attach", "web", f"{volume},qcow2,{vdev},w")
    output = refusal(tofu, site)
    assert "has vms/restored as xvdb" in output and "'vms/web' has left" in output
    cluster.ctl("vol", "delete", "vms/web", "--yes")
    tofu.destroy()
    for volume in ("vms/foreign", "vms/restored"):
        cluster.ctl("vol", "delete", volume, "--yes")


def test_saved_domain_gets_changes_and_leaves_no_image(cluster, tofu, site):
    converge(tofu, site)
    cluster.ctl("save", "web")
    site[WEB].update(memory="48M", restart_on_change=True)
    converge(tofu, site)
    assert cluster.domain("web")["pending"] == {}
    cluster.ctl("save", "web")
    tofu.destroy()
    wait_until("its image is gone", lambda: cluster.json("image", "list") == [], 60)


def test_values_may_be_unknown_until_the_apply(cluster, tofu, site):
    def late(**values):
        site["terraform_data.late"] = {"input": values}
        site[WEB] |= {name: f"${{terraform_data.late.output.{name}}}" for name in values}

    same = {"nics": [{"network": "lan"}], "disks": {}, "cloud_init": {"user": "anna"}, "ha_policy": {"order": 1}}
    site[WEB]["depends_on"] = [LAN]
    late(name="web", memory="32M", labels={"a": "b"}, running=False, **same)
    converge(tofu, site)
    late(name="www", memory="40M", labels={}, running=True, **same)
    assert converge(tofu, site)[WEB] == "update"
    assert int(cluster.domain("www")["spec"]["memory_bytes"]) == 40 << 20


def test_ha_changes_in_place(cluster, tofu, site):
    converge(tofu, site)
    site[WEB]["ha"] = False
    assert converge(tofu, site)[WEB] == "update"
    assert not cluster.domain("web")["ha"]


def test_wrong_values_and_missing_rights_are_named(cluster, tofu, site):
    output = refusal(tofu, {DATA: site[DATA] | {"size": "20"}, LAN: site[LAN] | {"kind": "wifi"}})
    assert "size: '20' is not a size" in output and "'wifi' is no kind of network" in output
    assert "ip: it is empty" in refusal(tofu, site | {WEB: site[WEB] | {"nics": [{"ip": ""}]}})
    cluster.ctl("user", "create", "anna", "--no-password")
    cluster.ctl("grant", "anna", "viewer")
    token = cluster.ctl("token", "create", "anna", "--user", "anna").stdout.strip()
    assert "'storage'" in refusal(tofu, {DATA: site[DATA]}, provider={"gantry": {"token": token}})
    assert "two resources" in refusal(tofu, {DATA: site[DATA] | {"count": 2}})


def test_guest_without_address_fails_and_stays_in_the_state(tofu, site):
    site[WEB].update(nics=[{}], address_timeout_s=1)
    assert "has reported no address" in refusal(tofu, site)


def test_network_changes_in_place(cluster, tofu, site):
    converge(tofu, {LAN: site[LAN]})
    assert converge(tofu, {LAN: site[LAN] | {"kind": "isolated:10.6.0.0/24"}}) == {LAN: "update"}
    assert cluster.json("net", "list")[0]["subnet"] == "10.6.0.0/24"


def test_tenant_creates_in_its_project(cluster, tofu, site, tmp_path_factory):
    converge(tofu, {BASE: site[BASE], LAN: site[LAN]})
    cluster.ctl("project", "create", "shop", "--pools", "vms", "--networks", "lan", "--templates", "base")
    cluster.ctl("user", "create", "tenant", "--no-password")
    cluster.ctl("grant", "tenant", "admin", "--project", "shop")
    token = cluster.ctl("token", "create", "tenant", "--user", "tenant").stdout.strip()
    tenant = Tofu(cluster, tmp_path_factory.mktemp("tenant"))
    site[WEB].update(template="base", nics=[{"network": "lan"}], labels={}, ha_policy=None, depends_on=[])
    converge(tenant, {DATA: site[DATA], WEB: site[WEB]}, provider={"gantry": {"token": token, "project": "shop"}})
    assert cluster.domain("web")["project"] == "shop"
    tenant.destroy()
    cluster.ctl("user", "delete", "tenant")
    cluster.ctl("project", "delete", "shop")


def children(pid):
    return [int(child) for file in Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]


def interrupt(tofu, site, number, has_begun):
    """Sends a signal to an apply that cannot end by itself, and waits for the end of the provider."""
    tofu.write(site)
    with tofu.started(*APPLY) as process:
        wait_until("the apply has begun", lambda: has_begun() or process.poll() is not None, 120)
        assert process.poll() is None, process.stdout.read()
        (pid,) = children(process.pid)
        (provider,) = children(pid)
        for receiver in (pid, provider) if number == signal.SIGINT else (pid,):  # as a terminal does
            os.kill(receiver, number)
        process.communicate(timeout=patience(60))
    wait_until("the provider has ended", lambda: not os.path.exists(f"/proc/{provider}/exe"), 30)


def interrupt_wait_for_address(cluster, tofu, site, number):
    site[WEB]["nics"] = [{}]
    site[WEB]["depends_on"].append(LAN)
    interrupt(tofu, site, number, lambda: (cluster.domain("web") or {}).get("state") == "running")
    site[WEB]["address_timeout_s"] = 0


def test_interrupted_apply_records_what_it_has_created(cluster, tofu, site):
    interrupt_wait_for_address(cluster, tofu, site, signal.SIGINT)
    assert converge(tofu, site) == {WEB: "replace"}


def test_interrupted_download_leaves_nothing(cluster, tofu):
    def is_importing():
        return any(task["state"] == "running" for task in cluster.json("task", "list"))

    template = {"name": "base", "pool": "vms", "url": f"{image_server.HTTP}/stalls/base.qcow2",
                "sha256": '${filesha256("base.qcow2")}'}
    with image_server.serving(cluster.lab, tofu.directory):
        interrupt(tofu, {BASE: template}, signal.SIGINT, is_importing)
        assert not is_importing()
        assert converge(tofu, {BASE: template | {"url": f"{image_server.HTTP}/base.qcow2"}}) == {BASE: "create"}


@pytest.mark.parametrize("replies", ["received", "lost"])
def test_killed_apply_is_completed_without_duplicates(cluster, tofu, site, replies):
    site[BASE].update(file=None, url=f"{image_server.HTTP}/base.qcow2")
    with image_server.serving(cluster.lab, tofu.directory):
        interrupt_wait_for_address(cluster, tofu, site, signal.SIGKILL)
    (tofu.directory / "terraform.tfstate").unlink(missing_ok=True)  # it is written only now and then
    journal = tofu.directory / ".terraform/gantry"
    for entry in journal.iterdir() if replies == "lost" else ():
        entry.write_text(json.dumps([*json.loads(entry.read_text())[:-1], None]))
    before, uuid = objects(cluster), cluster.domain("web")["spec"]["uuid"]
    assert converge(tofu, site) == dict.fromkeys(site, "create")
    assert (objects(cluster), tofu.state(WEB)[0]["id"], list(journal.iterdir())) == (before, uuid, [])


def test_migration_and_failover_are_no_drift(cluster, tofu, site):
    """The last test: hostA, the first of the provider's hosts, stays off."""
    converge(tofu, site)
    for host in ["hostB", "hostA"] if cluster.domain("web")["host"] == "hostA" else ["hostA"]:
        cluster.ctl("migrate", "web", host)
    tofu.run("plan", "-detailed-exitcode")
    cluster.lab.kill("hostA")
    wait_until("it has left hostA", lambda: cluster.domain("web")["host"] != "hostA", 120)
    cluster.wait_state("web", "running")
    tofu.run("plan", "-detailed-exitcode")
    tofu.run("plan", "-detailed-exitcode", "-refresh-only")
