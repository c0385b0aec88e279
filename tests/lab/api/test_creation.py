"""Tests what clusterd does for its clients: it completes new domains, tries changes, and makes them only once."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from test_api import Api

from labkit.cluster import wait_until
from labkit.codes import Status

MIB = 1 << 20
USER_DATA = "#cloud-config\npassword: hush\n"
CLONE = "templates/base/clone"


def spec(name, **more):
    return {"name": name, "memory_bytes": 32 * MIB, **more}


def done(api, method, path, body=None, key=None):
    status, reply = api.request(method, path, body, {"Idempotency-Key": key} if key else {})
    assert status in (200, 202), reply
    return reply


def at(api, host):
    other = Api(api.cluster, host, api.token)
    wait_until("it answers", lambda: other.send("GET", "/api/v1/me").stdout.startswith("200"), 60, 0.2)
    return other


def add_user(cluster, name, *where):
    cluster.ctl("user", "create", name, "--no-password")
    cluster.ctl("grant", name, "admin", *where)
    return at(Api(cluster, "", cluster.ctl("token", "create", name, "--user", name).stdout.strip()), "hostB")


def secrets_of(cluster, name):
    whole = json.loads(cluster.ctl("export", name, "--format", "json").stdout)
    return whole["cloud_init"].get("user_data"), whole["displays"][0].get("vnc_password")


@pytest.fixture(scope="module")
def boss(cluster):
    """An administrator, who has made the template 'base' with secrets."""
    api = add_user(cluster, "boss")
    cluster.ctl("vol", "create", "vms/base", "4M")
    for name in ("lan", "dmz"):
        done(api, "POST", "networks", {"network": {"name": name, "type": "isolated"}})
    base = spec(
        "base",
        disks=[{"vdev": "xvda", "pool": "vms", "volume": "base"}],
        nics=[{"bridge": "lan"}],
        displays=[{"vnc": True, "vnc_password": "peek"}],
        cloud_init={"user": "debian", "user_data": USER_DATA},
        localtime=True,
    )
    done(api, "POST", "domains", {"spec": base})
    done(api, "POST", "domains/base/template")
    return api


@pytest.fixture(scope="module")
def tenant(cluster, boss):
    cluster.ctl("project", "create", "shop", "--pools", "vms", "--networks", "lan", "--templates", "base")
    cluster.ctl("project", "set", "shop", "--storage", "16M")
    return add_user(cluster, "anna", "--project", "shop")


def test_domain_needs_only_name_and_memory(boss):
    reply = done(boss, "POST", "domains", {"spec": spec("l1"), "labels": ["a=b"], "policy": {"priority": 7}})
    done(boss, "POST", "domains/l1/change", {"attach_nic": {"bridge": "lan"}})
    domain = boss.get("domains/l1")
    assert reply["created"] == [{"name": "l1", "uuid": domain["uuid"], "macs": [], "volumes": []}]
    assert (domain["labels"], domain["policy"]["priority"], domain["policy"]["restarts"]) == (["a=b"], 7, 3)
    assert domain["spec"]["nics"][0]["mac"].startswith("00:16:3e:")


def test_clones_differ_from_template_only_as_requested(cluster, boss):
    changes = {"memory_bytes": 48 * MIB, "vcpus": 2, "localtime": False}
    second = {"name": "c2", **changes, "nics": [{"bridge": "dmz"}], "cloud_init": {"user": "me"}}
    second |= {"disk_bytes": 8 * MIB, "ha": False, "labels": ["tier=db"]}
    created = done(boss, "POST", f"{CLONE}?wait=90", {"clones": [{"name": "c1"}, second]})["created"]
    base, c1, c2 = (boss.get(path) for path in ("templates/base", "domains/c1", "domains/c2"))
    assert [one["volumes"] for one in created] == [["vms/c1"], ["vms/c2"]]
    assert len({base["spec"]["nics"][0]["mac"], *created[0]["macs"], *created[1]["macs"]}) == 3
    assert all(c1["spec"][key] == base["spec"][key] and c2["spec"][key] == changes[key] for key in changes)
    assert (c1["ha"], c2["ha"], c2["labels"], c2["spec"]["nics"][0]["bridge"]) == (True, False, ["tier=db"], "dmz")
    assert [c2["spec"]["cloud_init"][key] for key in ("instance_id", "hostname", "user")] == [c2["uuid"], "c2", "me"]
    assert [boss.get(f"volumes/vms/{name}")["size_bytes"] for name in ("c1", "c2")] == [4 * MIB, 8 * MIB]
    assert secrets_of(cluster, "c1") == secrets_of(cluster, "c2") == (USER_DATA, "peek")


def test_patch_keeps_secrets_and_mac_addresses(cluster, boss):
    (made,) = done(boss, "POST", f"{CLONE}?wait=90", {"clones": [{"name": "p1"}]})["created"]
    changes = {"cloud_init": {"user": "new"}, "displays": [{"vnc": True, "keymap": "de"}]}
    done(boss, "PATCH", "domains/p1", {"spec": {**changes, "nics": [{"bridge": "dmz"}, {"bridge": "lan"}]}})
    assert secrets_of(cluster, "p1") == (USER_DATA, "peek")
    done(boss, "PATCH", "domains/p1", {"spec": {"cloud_init": {"user_data": None}}})
    assert secrets_of(cluster, "p1") == (None, "peek")
    now = boss.get("domains/p1")["spec"]
    assert now["nics"][0]["mac"] == made["macs"][0] != now["nics"][1]["mac"]
    assert now["cloud_init"]["instance_id"] == f"{made['uuid']}-2"


def test_command_line_with_token_keeps_secrets(cluster, boss):
    def ctl(*args):
        return cluster.lab.exec("hostA", ["env", f"GANTRY_TOKEN={boss.token}", "clusterctl", *args], check=False)

    clone = ("clone", "base", "t1", "--no-start", "--label", "a=b,c=d", "--disk-size", "6M", "--set", "keymap='de'")
    for args in (
        (*clone, "--dry-run"),
        (*clone, "localtime=0"),
        ("edit", "t1", "memory=40", "keymap='fr'"),
        ("cloud-init", "t1", "--hostname", "other"),
        ("network-attach", "t1", "bridge=dmz"),
    ):
        assert (output := ctl(*args)).returncode == 0, output.stderr
    domain = boss.get("domains/t1")
    assert (domain["labels"], domain["spec"]["localtime"]) == (["a=b", "c=d"], False)
    assert secrets_of(cluster, "t1") == (USER_DATA, "peek")
    assert ctl(*clone, "--dry-run").returncode == Status.EXISTS
    ctl("edit", "t1", "vncpasswd=''")
    ctl("cloud-init", "t1", "--forget")
    assert secrets_of(cluster, "t1") == (None, None)
    create = ("create", "--dry-run", "/dev/null", "name='t2'", "type='hvm'")
    assert json.loads(ctl(*create, "memory=32").stdout)["name"] == "t2"
    assert ctl(*create, "memory=900000").returncode == Status.CONSTRAINT
    assert boss.request("GET", "domains/t2")[0] == 404


def test_dry_run_gives_verdict_of_real_run(boss, tenant):
    for api, status, method, path, body in (
        (boss, 200, "POST", "domains", {"spec": spec("d1")}),
        (boss, 409, "POST", "domains", {"spec": spec("d1")}),
        (boss, 409, "POST", "domains", {"spec": spec("d2", machine="pc-q35-99.0"), "start": True}),
        (boss, 200, "PATCH", "domains/d1", {"spec": {"vcpus": 2}}),
        (boss, 409, "POST", "domains/d1/reset", None),
        (boss, 200, "DELETE", "domains/d1", None),
        (boss, 200, "POST", "users", {"name": "otto"}),
        (boss, 409, "POST", CLONE, {"clones": [{"name": "d2", "disk_bytes": MIB}]}),
        (tenant, 409, "POST", CLONE, {"clones": [{"name": "d2", "disk_bytes": 17 * MIB}]}),
        (tenant, 403, "POST", CLONE, {"clones": [{"name": "d2", "labels": ["a=b"]}]}),
        (tenant, 403, "POST", CLONE, {"clones": [{"name": "d2", "policy": {"priority": 255}}]}),
        (tenant, 404, "POST", CLONE, {"clones": [{"name": "d2", "nics": [{"bridge": "dmz"}]}]}),
        (tenant, 403, "POST", "domains", {"spec": spec("d2"), "labels": ["a=b"]}),
        (tenant, 403, "POST", "domains", {"spec": spec("d2"), "policy": {"priority": 255}}),
    ):
        dry, real = (api.request(method, path + query, body) for query in ("?dry_run=true", ""))
        assert dry[0] == real[0] == status, (path, body, dry, real)
        assert all(dry[1].get(key) == real[1].get(key) for key in ("detail", "text"))


def test_dry_run_checks_planned_volumes(boss, tenant):
    def request(query, name, mib):
        domain = spec("v1", disks=[{"vdev": "xvda", "pool": "vms", "volume": name}])
        planned = [{"pool": "vms", "name": name, "size_bytes": mib * MIB}]
        return tenant.request("POST", f"domains{query}", {"spec": domain, "start": True, "planned_volumes": planned})

    assert request("?dry_run=true", "v1", 4)[1]["created"][0]["volumes"] == ["vms/v1"]
    assert request("?dry_run=true", "v1", 17)[0] == request("?dry_run=true", "base", 4)[0] == 409
    assert request("", "base", 4)[0] == 400
    assert boss.request("GET", "volumes/vms/v1")[0] == 404


def test_disk_from_image_needs_rights_and_quota(cluster, boss, tenant):
    def create(image, mib):
        storage = {"image": image, "disk_bytes": mib * MIB}
        return tenant.request("POST", "domains?wait=90", {"spec": spec("own"), "storage": storage})

    done(tenant, "POST", "volumes?wait=90", {"volume": {"pool": "vms", "name": "own", "size_bytes": MIB}})
    assert create("vms/base", 4)[0] == create("vms/absent", 4)[0] == 404
    assert "quota for storage" in create("vms/own", 16)[1]["detail"]
    assert create("vms/own", 2)[1]["created"][0]["volumes"] == ["vms/own-2"]
    volume = boss.get("volumes/vms/own-2")
    assert (volume["project"], volume["size_bytes"]) == ("shop", 2 * MIB)
    for path in ("domains/own", "volumes/vms/own-2", "volumes/vms/own"):
        done(tenant, "DELETE", f"{path}?wait=90", {"force": True} if "volumes" in path else None)


def test_invalid_cloud_config_is_refused_with_its_line(boss):
    broken = {"cloud_init": {"user_data": "#cloud-config\na: b: c\n"}}
    for method, path, body in (
        ("POST", "domains", {"spec": spec("y1", **broken)}),
        ("POST", CLONE, {"clones": [{"name": "y1"}, {"name": "y2", **broken}]}),
        ("PATCH", "domains/base", {"spec": broken}),
    ):
        status, reply = boss.request(method, path, body)
        assert status == 400 and "user-data:2:" in reply["detail"], reply


def test_dry_run_of_upload_begins_no_transfer(boss):
    assert done(boss, "POST", "uploads?dry_run=true", {"pool": "vms", "name": "u1", "size_bytes": MIB})["dry_run"]
    assert boss.get("transfers") == []


def test_unrepeatable_replies_are_not_repeated(boss):
    done(boss, "POST", "domains?wait=90", {"spec": spec("r1"), "start": True, "no_ha": True})
    assert "token" not in done(boss, "POST", "tokens?dry_run=true", {"name": "ci", "user": "boss"})
    for path, body, again in (("domains/r1/reset", None, 504), ("tokens", {"name": "ci", "user": "boss"}, 409)):
        done(boss, "POST", path, body, key=path)
        assert boss.request("POST", path, body, {"Idempotency-Key": path})[0] == again
    done(boss, "POST", "domains/r1/destroy?wait=90")


def test_idempotency_key_holds_across_hosts_and_restarts(cluster, boss, tenant):
    body, hosts = {"clones": [{"name": "k1"}]}, list(cluster.lab.hosts)
    with ThreadPoolExecutor(len(hosts)) as pool:
        replies = list(pool.map(lambda api: done(api, "POST", CLONE, body, "k"), [at(tenant, h) for h in hosts]))
    assert replies == [replies[0]] * len(hosts)
    assert done(tenant, "POST", f"{CLONE}?wait=90", body, "k")["created"] == replies[0]["created"]
    assert tenant.request("POST", CLONE, {"clones": [{"name": "k2"}]}, {"Idempotency-Key": "k"})[0] == 422
    assert boss.request("POST", CLONE, body, {"Idempotency-Key": "k"})[0] == 409
    assert boss.request("POST", CLONE, body, {"Idempotency-Key": "k" * 256})[0] == 400
    patched = done(tenant, "PATCH", "domains/k1", {"spec": {"notes": "x"}}, "patch")
    deleted = done(tenant, "DELETE", "domains/k1", key="delete")
    for host in hosts:
        cluster.lab.service(host, "restart", "clusterd")
    wait_until("it has a quorum", lambda: boss.request("POST", "users", {"name": "after"})[0] in (200, 409), 90, 0.5)
    assert done(tenant, "POST", CLONE, body, "k") == replies[0]
    assert done(tenant, "PATCH", "domains/k1", {"spec": {"notes": "x"}}, "patch") == patched
    assert done(tenant, "DELETE", "domains/k1", key="delete") == deleted
    assert boss.request("GET", "domains/k1")[0] == 404
