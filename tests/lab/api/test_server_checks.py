"""What clusterd does for every client: the cluster's file, probes of storage, checks, and downloads."""

import json

import pytest

from lab.api.test_api import Api
from lab.support.labs import make_lab
from labkit.cluster import POOL, STORE, Cluster, wait_until
from labkit.codes import Status

KEY = "ab" * 32


@pytest.fixture(scope="module")
def cluster():
    with make_lab("server-checks", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("vol", "create", f"{POOL}/web1", "4M")
        config = f"name='web1'\ntype='hvm'\nmemory=64\ndisk=['{POOL}/web1,,xvda']\nvncpasswd='hushhush'\n"
        cluster.put_file("hostA", "/run/web1.cfg", config)
        cluster.ctl("create", "/run/web1.cfg", "--host", "hostA", "--no-ha", host="hostA")
        yield cluster


def user_with(cluster, name, role):
    cluster.ctl("user", "create", name, "--no-password")
    cluster.ctl("grant", name, role)
    api = Api(cluster, "hostB", cluster.ctl("token", "create", name, "--user", name).stdout.strip())
    wait_until("it answers", lambda: api.send("GET", "/api/v1/me").stdout.startswith("200"), 30)
    return api


@pytest.fixture(scope="module")
def boss(cluster):
    return user_with(cluster, "boss", "admin")


def call(api, method, path, body=None, status=200):
    got, reply = api.request(method, path, body)
    assert got == status, reply
    return reply if status == 200 else reply["detail"]


def pools_text(**directories):
    pools = {name: {"target": f"nfs://{STORE}/pool/{at}"} for name, at in directories.items()}
    pools[POOL] = {"target": f"nfs://{STORE}/pool"}
    return f"pools: {json.dumps(pools)}"


@pytest.mark.parametrize(("directory", "why"), [("missing", "the pool is not added"), ("theirs", "cluster 'north'")])
def test_every_route_refuses_unusable_pool(cluster, boss, directory, why):
    marks = cluster.lab.store_path("theirs") / ".gantry-pool"
    marks.mkdir(parents=True, exist_ok=True)
    (marks / "11111111-1111-4111-8111-111111111111").write_text("vms\nnorth\n")
    cluster.lab.store_path("spare").mkdir(exist_ok=True)
    cluster.ctl("pool", "create", "spare", f"nfs://{STORE}/pool/spare", host="hostB")
    add = {"pool": {"name": "more", "type": "nfs", "target": f"nfs://{STORE}/pool/{directory}"}}
    revision = boss.get("cluster/file")["revision"]
    for method, path, body in (
        ("POST", "pools", add),
        ("POST", "cluster/apply", {"revision": revision, "changes": [{"pool_create": add}]}),
        ("PATCH", "pools/spare", {"target": add["pool"]["target"]}),
        ("PUT", "cluster/file", {"text": pools_text(spare="spare", more=directory), "file": "c.yaml"}),
    ):
        for query in ("?dry_run=true", ""):
            detail = call(boss, method, path + query, body, 409)
            assert why in detail, path + query
    assert detail.startswith("c.yaml:1:")
    assert boss.get("cluster/file")["revision"] == revision
    cluster.ctl("pool", "delete", "spare")


def test_empty_request_for_a_repository_is_refused(boss):
    assert "a repository needs a name" in call(boss, "POST", "repositories", {}, 400)


def test_only_an_accepted_real_run_writes_to_new_storage(cluster, boss):
    places = [cluster.lab.store_path(name) for name in ("fresh", "backup")]
    for place in places:
        place.mkdir()
    text = pools_text(fresh="fresh") + f"\nrepositories: {{nas: {{url: 'nfs://{STORE}/pool/backup', key: ask}}}}"
    body = {"text": text, "secrets": [{"source": "ask", "value": KEY}]}
    assert len(call(boss, "PUT", "cluster/file?dry_run=true", body)["changes"]) == 2
    nowhere = {**body, "text": text.replace("pool/backup", "pool/nowhere")}
    assert "text:2:16: repository nas cannot be used" in call(boss, "PUT", "cluster/file?dry_run=true", nowhere, 500)
    invalid = {**body, "text": text + "\nrules: {alone: {kind: apart, domains: [web1]}}"}
    assert "text:3:9: " in call(boss, "PUT", "cluster/file", invalid, 400)
    assert not any(list(place.iterdir()) for place in places)
    call(boss, "PUT", "cluster/file", body)
    assert all(list(place.iterdir()) for place in places) and boss.get("repositories/nas")["id"]
    assert call(boss, "PUT", "cluster/file", body)["changes"] == []
    assert call(boss, "POST", "repositories/nas/gc") == {"freed_bytes": 0}
    assert "only S3" in call(boss, "POST", "repositories/nas/recover", {"time_ms": 1}, 500)
    assert '{"damage":[]}' in boss.send("POST", "/api/v1/repositories/nas/verify").stdout
    call(boss, "POST", "domains/web1/backups?wait=90", {"repository": "nas"})
    time_ms = boss.get("repositories/nas/backups")[0]["time_ms"]
    shown = boss.get(f"domains/web1/backups/nas/{time_ms}")
    assert shown["domain_name"] == "web1" and "hushhush" not in str(shown)


def test_apply_refuses_outdated_diff(cluster, boss):
    exported = boss.get("cluster/file")["text"]
    assert exported == cluster.ctl("cluster", "export", host="hostB").stdout
    assert call(boss, "POST", "cluster/file/diff", {"text": exported})["changes"] == []
    body = {"text": "hosts: {hostA: {labels: {rack: r1}}}", "allow_removal": True}
    shown = call(boss, "POST", "cluster/file/diff", body)
    assert shown["changes"] == [{"change": "added", "what": "host hostA: label rack", "from": "", "to": "r1"}]
    call(boss, "POST", "hosts/hostA/labels", {"labels": ["room=7"]})
    assert "since they were compared" in call(boss, "PUT", "cluster/file", {**body, "digest": shown["digest"]}, 409)
    shown = call(boss, "POST", "cluster/file/diff", body)
    assert call(boss, "PUT", "cluster/file", {**body, "digest": shown["digest"]})["revision"] > shown["revision"]
    assert cluster.json("cluster", "export", host="hostB")["hosts"]["hostA"]["labels"] == {"rack": "r1"}


def test_cluster_file_respects_rights_and_secrets(cluster, boss):
    call(boss, "POST", "roles", {"role": {"name": "setup", "rights": ["view", "cluster"]}})
    setup, viewer = user_with(cluster, "sam", "setup"), user_with(cluster, "vera", "viewer")
    text = "notifications: {ops: {mail: a@example.com, server: 'smtps://127.0.0.%d', user: u, password: %s}}"
    with_file = text % (1, "file:/run/password")
    cluster.put_file("hostB", "/run/password", "topsecret\n")
    assert "reads no files" in call(boss, "PUT", "cluster/file", {"text": with_file}, 400)
    cluster.put_file("hostB", "/run/c.yaml", with_file)
    assert "done" in cluster.ctl("cluster", "apply", "/run/c.yaml", host="hostB").stdout
    assert "password: kept" in viewer.get("cluster/file")["text"]
    for change in (text % (2, "kept"), "settings: {require-mfa: all}"):
        assert "'access'" in call(setup, "PUT", "cluster/file", {"text": change}, 403)
    assert call(boss, "PUT", "cluster/file", {"text": text % (2, "kept")})["changes"]
    call(viewer, "PUT", "cluster/file", {"text": text % (1, "topsecret")}, 403)
    for path in ("cluster/file/diff", f"pools/{POOL}/check", "networks/check", "hosts/hostA/live-update",
                 "domains/web1/dump-core", "domains/web1/screenshot"):
        call(viewer, "POST", path, {}, 403)
    assert call(setup, "PUT", "cluster/file", {"text": "notifications:", "allow_removal": True})["changes"]
    audit = str(boss.get("audit"))
    assert "cluster_apply" in audit and "topsecret" not in audit


def test_checks_find_the_same_in_api_and_clusterctl(cluster, boss):
    assert call(boss, "POST", f"pools/{POOL}/check") == {"findings": []}
    cluster.lab.store_path("stray.raw").write_bytes(bytes(512))
    cluster.ctl("net", "create", "lost", "bridge:br77", host="hostB")
    for path, command, subjects in (
        (f"pools/{POOL}", ("pool", "check", POOL), {f"pool {POOL}"}),
        ("networks/lost", ("net", "check", "lost"), {"network lost on hostA", "network lost on hostB"}),
        ("networks", ("net", "check"), {"network lost on hostA", "network lost on hostB"}),
    ):
        found = wait_until("it is found", lambda: call(boss, "POST", f"{path}/check")["findings"], 60)
        printed = cluster.ctl(*command, "-o", "json", check=False)
        assert printed.returncode == Status.FAILED
        for findings in (found, json.loads(printed.stdout)["findings"]):
            assert {finding["subject"] for finding in findings} == subjects
    call(boss, "POST", "pools/none/check", status=404)
    call(boss, "POST", "networks/none/check", status=404)
    cluster.ctl("net", "delete", "lost")


@pytest.mark.parametrize(("route", "magic", "size"), [("screenshot", "PNG", 100), ("dump-core", "ELF", 63 << 20)])
def test_api_streams_screenshot_and_core(boss, route, magic, size):
    for _ in range(2):  # it changes nothing, so its key does not count
        done = boss.send("POST", f"/api/v1/domains/web1/{route}", None, {"Idempotency-Key": route}, ["file"])
    assert done.returncode == 0, done.stderr
    status, length, beginning = done.stdout.split()
    assert status == "200" and int(length) > size and magic in beginning


def test_api_shows_config_and_qemu_command_without_passwords(cluster, boss):
    config, arguments = boss.get("domains/web1/config")["config"], boss.get("domains/web1/qemu-command")["arguments"]
    assert 'name = "web1"' in config and "-machine" in arguments and "hushhush" not in config + str(arguments)
    call(boss, "GET", "domains/none/config", status=404)
    assert boss.get("cluster/roll") == {"roll": None} and boss.get("images") == []


def test_migration_does_not_begin_if_its_disks_may_not_follow(cluster, boss):
    call(boss, "POST", "roles", {"role": {"name": "mover", "rights": ["view", "migrate"]}})
    token = user_with(cluster, "max", "mover").token
    cluster.ctl("pool", "create", "own", "dir:/var/lib/gantry", host="hostB")
    argv = ["env", f"GANTRY_TOKEN={token}", "clusterctl", "migrate", "web1", "hostB", "--storage", "own"]
    assert cluster.lab.exec("hostB", argv, check=False).returncode == Status.PERMISSION
    assert boss.get("domains/web1")["host"] == "hostA"


def test_one_request_updates_all_domains_of_a_host(cluster, boss):
    def results(query="", **body):
        return [update["result"] for update in call(boss, "POST", f"hosts/hostA/live-update{query}", body)["updates"]]

    assert results() == results("?dry_run=true", force=True) == [None]
    assert "web1 already has" in cluster.ctl("live-update", "--host", "hostA").stdout
    (result,) = results(force=True)
    assert result["status"] == "ok", result
    cluster.ctl("task", "watch", str(result["task_id"]), host="hostB")
    assert boss.get(f"tasks/{result['task_id']}")["by"]["user"] == "boss"
    call(boss, "POST", "hosts/none/live-update", status=404)


def test_worker_probes_the_pool_that_is_added_through_it(cluster, boss):
    cluster.ctl("host", "demote", "hostB", host="hostA", timeout=120)
    wait_until("it is a worker", lambda: boss.request("GET", "cluster")[1].get("follows"), 60)
    for host in ("hostA", "hostB"):
        cluster.lab.exec(host, ["mkdir", f"/run/of-{host}"])
    for host, status in (("hostA", 409), ("hostB", 200)):
        call(boss, "POST", "pools", {"pool": {"name": "local", "type": "dir", "target": f"/run/of-{host}"}}, status)
    assert call(boss, "POST", "pools/own/check") == {"findings": []}
