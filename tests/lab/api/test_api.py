"""Tests the HTTPS API: rights, actions, the event stream, the OpenAPI description."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from labkit import layout
from labkit.cluster import STORE, wait_until
from labkit.codes import Status

PORT = 8443


class Api:
    """One user at one host. Requests go out from the host itself, as the lab's network is its own."""

    def __init__(self, cluster, host, token):
        self.cluster, self.host, self.token = cluster, host, token

    def send(self, method, path, body=None, headers=(), more=()):
        return self.cluster.lab.exec(
            self.host,
            ["/usr/bin/python3", "-c", CLIENT, method, f"https://{self.host}:{PORT}{path}", self.token,
             json.dumps(body) if body is not None else "", json.dumps(dict(headers)), *more],
            check=False, timeout=120,
        )

    def request(self, method, path, body=None, headers=()):
        output = self.send(method, f"/api/v1/{path}", body, headers)
        assert output.returncode == 0, output.stderr
        status, text = output.stdout.split("\n", 1)
        return int(status), json.loads(text) if text.strip() else None

    def get(self, path):
        status, reply = self.request("GET", path)
        assert status == 200, reply
        return reply


# method, address, token, body, headers[, lines]: prints the status and the answer, or so many lines of a stream.
CLIENT = """
import json, ssl, sys, urllib.error, urllib.request
method, url, token, body, headers = sys.argv[1:6]
tls = ssl.create_default_context(cafile="/etc/gantry/pki/ca.crt")
tls.check_hostname = False
request = urllib.request.Request(url, body.encode() or None, json.loads(headers), method=method)
if token:
    request.add_header("Authorization", "Bearer " + token)
try:
    answer = urllib.request.urlopen(request, context=tls)
except urllib.error.HTTPError as error:
    answer = error
print(answer.status, flush=True)
if len(sys.argv) > 6 and sys.argv[6] == "ETag":
    print(answer.headers["ETag"])
elif len(sys.argv) > 6 and sys.argv[6] == "file":
    data = answer.read()
    print(len(data), data[:4])
elif len(sys.argv) > 6:
    for _ in range(int(sys.argv[6])):
        print(answer.readline().decode(), end="", flush=True)
else:
    print(answer.read().decode())
"""


@pytest.fixture(scope="module")
def users(cluster):
    """An administrator at hostB, and somebody who may only see web1."""
    cluster.add_guest("web1", host="hostA", memory=160, mb=16)
    for user, role, where in (("boss", "admin", ()), ("anna", "viewer", ("--domain", "web1"))):
        cluster.ctl("user", "create", user, "--no-password")
        cluster.ctl("grant", user, role, *where)
    tokens = [cluster.ctl("token", "create", f"{user}-t", "--user", user).stdout.strip() for user in ("boss", "anna")]
    boss, anna = (Api(cluster, "hostB", token) for token in tokens)
    wait_until("it answers", lambda: boss.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30, 1)
    return boss, anna


def test_api_lists_match_clusterctl_output(cluster, users):
    boss, _ = users
    for kind, command in (("hosts", ("host", "list")), ("pools", ("pool", "list")), ("volumes", ("vol", "list"))):
        assert {item["name"] for item in boss.get(kind)} == {item["name"] for item in cluster.json(*command)}
    shown, listed = boss.get("domains/web1"), json.loads(cluster.ctl("list", "web1", "-o", "json").stdout)[0]
    assert {key: shown[key] for key in listed if not key.startswith("cpu_")} == {
        key: listed[key] for key in listed if not key.startswith("cpu_")}
    assert boss.get("domains?fields=name,state") == [{"name": "web1", "state": "running"}]


def test_api_denies_requests_without_permission(users):
    boss, anna = users
    assert [domain["name"] for domain in anna.get("domains")] == ["web1"]
    assert anna.get("hosts") == [] and anna.get("pools") == []
    status, problem = anna.request("POST", "domains/web1/destroy")
    assert status == 403 and "the right 'operate' on domain 'web1' is missing" in problem["detail"]
    assert anna.request("POST", "domains/other/destroy")[0] == 404
    assert Api(boss.cluster, "hostB", "wrong").request("GET", "domains")[0] == 401
    assert Api(boss.cluster, "hostB", "").request("GET", "domains")[0] == 401


def test_pool_add_probes_storage_first(cluster, users):
    boss, anna = users

    def add(who, **pool):
        status, reply = who.request("POST", "pools", {"pool": {"name": "more", **pool}})
        return status, reply.get("detail", "")

    more = {"type": "nfs", "target": f"nfs://{STORE}/pool/more"}
    status, why = add(boss, **more)
    assert status == 409 and "the pool is not added" in why
    status, why = add(boss, type="nfs", target="/srv")
    assert status == 400 and "is not a valid target" in why
    assert boss.request("POST", "pools", {})[0] == 400
    cluster.lab.store_path("more").mkdir()
    assert add(anna, **more)[0] == 403
    assert add(boss, **more)[0] == 200
    cluster.ctl("pool", "delete", "more")


def test_api_reports_user_permissions(users):
    boss, anna = users
    me = anna.get("me")
    assert (me["user"]["name"], me["token"], me["rights"]) == ("anna", "anna-t", [])
    assert me["more"] == [{"kind": "domain", "rights": ["metrics", "view"], "names": ["web1"]}]
    assert [token["name"] for token in me["tokens"]] == ["anna-t"]
    assert boss.get("me")["rights"] == boss.get("roles/admin")["rights"]
    assert Api(boss.cluster, "hostB", "").get("setup") == {"has_users": True}
    for method, path in (("GET", "users"), ("GET", "roles"), ("GET", "tokens"), ("POST", "users"), ("POST", "tokens"),
                         ("PUT", "users/anna/password"), ("POST", "cluster/join-token"),
                         ("POST", "hosts/hostA/fence/test"), ("POST", "hosts/hostA/promote"),
                         ("POST", "hosts/hostA/demote")):
        assert anna.request(method, path, None if method == "GET" else {})[0] == 403, path
    assert anna.get("fence-devices") == []


def test_fence_device_can_be_tested_and_hides_its_password(cluster, users):
    boss, _ = users
    devices = boss.get("fence-devices/hostA")["devices"]
    with_password = [{**devices[0], "params": [*devices[0]["params"], {"key": "password", "value": "hush"}]}]
    assert boss.request("PUT", "hosts/hostA/fence/devices", {"devices": with_password})[0] == 200
    assert boss.get("fence-devices/hostA")["devices"][0]["params"][-1] == {"key": "password", "secret": True}
    status, result = boss.request("POST", "hosts/hostA/fence/test", {})
    assert status == 200 and result["ok"] and [step["text"] for step in result["steps"]] == ["on"], result
    status, problem = boss.request("POST", "hosts/hostA/fence/test", {"really": True})
    assert status == 409 and "while it runs domains: web1" in problem["detail"]
    assert boss.request("PUT", "hosts/hostA/fence/devices", {"devices": devices})[0] == 200


def test_api_migrates_domain(cluster, users):
    boss, _ = users
    status, task = boss.request("POST", "domains/web1/migrate?wait=100", {"destination": "hostC"})
    assert status == 200 and task["state"] == "done", task
    assert boss.get("domains/web1")["host"] == "hostC"
    status, reply = boss.request("POST", "domains/web1/migrate", {"destination": "hostA"})
    assert status == 202 and reply["task"] == cluster.json("task", "list")[-1]["id"]
    cluster.ctl("task", "watch", str(reply["task"]))


def test_concurrent_domain_patch_reports_conflict(users):
    """Two clients have read the same domain. Only parts are sent, and all else stays."""
    boss, _ = users
    tag = boss.send("GET", "/api/v1/domains/web1", more=["ETag"]).stdout.split()[1]
    if_match = [("If-Match", tag)]
    first = {"spec": {"boot_order": "dc"}, "policy": {"priority": 150}, "labels": ["tier=web"]}
    assert boss.request("PATCH", "domains/web1", first, if_match)[0] == 200
    status, problem = boss.request("PATCH", "domains/web1", {"spec": {"boot_order": "n"}}, if_match)
    assert status == 412, problem
    shown = boss.get("domains/web1")
    assert shown["spec"]["boot_order"] == "dc" and shown["spec"]["name"] == "web1"
    assert shown["policy"]["priority"] == 150 and shown["labels"] == ["tier=web"]
    assert list(shown["pending"]) == ["boot_order"], "its guest runs"
    assert boss.request("PATCH", "domains/web1", {"spec": {"boot_order": "c"}})[0] == 200
    assert boss.request("DELETE", "domains/web1", headers=if_match)[0] == 400, "it is not ignored"


def test_patch_updates_pools_networks_and_rules_partially(cluster, users):
    """What is sent comes back, twice is as once, and who has read an older one is told."""
    boss, anna = users
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "/var/lib/gantry/spare"])
    cluster.ctl("pool", "create", "spare", "dir:/var/lib/gantry")
    cluster.ctl("net", "create", "quiet", "isolated")
    cluster.ctl("rule", "create", "near", "hosts", "hostA", "hostB", "hostC", "--for", "web1")
    for path, first, second in (
        ("pools/spare", {"target": "/var/lib/gantry/spare"}, {"shared": True}),
        ("networks/quiet", {"kind": "isolated:10.77.0.0/24"}, {"kind": "nat:10.77.0.0/24"}),
        ("rules/near", {"soft": True}, {"hosts": ["hostC"]}),
    ):
        if_match = [("If-Match", boss.send("GET", f"/api/v1/{path}", more=["ETag"]).stdout.split()[1])]
        was = boss.get(path)
        cluster.ctl("host", "label", "hostA", f"seen={path.replace('/', '-')}")  # another setting is no conflict
        status, reply = boss.request("PATCH", path, first, if_match)
        assert status == 200, (path, reply)
        now, last = boss.get(path), cluster.events()[-1]["id"]
        assert {key: now[key] for key in first} == first and now["name"] == was["name"]
        assert boss.request("PATCH", path, first) == (200, {"text": f"{was['name']} is unchanged"})
        assert cluster.events()[-1]["id"] == last
        status, problem = boss.request("PATCH", path, second, if_match)
        assert status == 412, problem
        assert anna.request("PATCH", path, second)[0] == 404, "she does not see it"
        status, reply = boss.request("PATCH", path, second)
        assert status == 200, (path, reply)
        now = boss.get(path)
        assert {key: now[key] for key in second} == second
    assert boss.request("PATCH", "pools/none", {"shared": True})[0] == 404
    assert boss.request("PATCH", "pools/spare", {"hosts": []})[0] == 400


def test_api_lets_only_admin_manage_firewall_rule_sets(cluster, users):
    boss, anna = users
    rule = {"protocol": "any", "peer": "any"}
    assert anna.request("PUT", "rule-sets/web", {"rules": [rule]})[0] == 403
    assert boss.request("PUT", "rule-sets/web", {"rules": [rule]})[0] == 200
    status, tried = boss.request("POST", "rule-sets/web/use?dry_run=true", {"who": ["web1"]})
    assert status == 200 and "flows" in tried and boss.get("rule-sets/web")["who"] == []
    assert boss.request("POST", "rule-sets/web/use", {"who": ["web1"]})[1]["text"].endswith("it protects 1 domain")
    (shown,) = boss.get("rule-sets/web/status")["sets"]
    assert shown["domains"] == ["web1"] and anna.get("rule-sets") == []
    assert {flow["domain"] for flow in anna.get("domains/web1/firewall/log")["flows"]} <= {"web1"}
    assert [anna.request("GET", path)[0] for path in ("firewall", "firewall/log")] == [403, 403]
    assert boss.request("POST", "firewall/test", {"from": "10.9.9.9", "to": "web1", "service": "22"})[1]["allowed"]
    assert boss.request("DELETE", "rule-sets/web")[0] == 409
    assert boss.request("POST", "rule-sets/web/unuse", {"who": ["web1"]})[0] == 200
    assert boss.request("DELETE", "rule-sets/web/rules/first")[0] == 400
    assert boss.request("DELETE", f"rule-sets/web/rules/{shown['rules'][0]['id']}")[0] == 200
    assert boss.get("rule-sets") == [{"name": "web", "rules": [], "who": []}]
    assert boss.request("DELETE", "rule-sets/web")[0] == 200


def test_clusterctl_manages_firewall_rules(cluster, users):
    def fw(*args, status=0):
        done = cluster.ctl("fw", *args, check=False)
        assert done.returncode == status, done.stderr
        return done.stdout + done.stderr

    assert "it is not in use" in fw("add", "web", "in", "any", "from", "0.0.0.0/0", "--comment", "for now")
    fw("add", "web", "in", "tcp/443", "from", "fd00::/8")
    assert "followed by 'from'" in fw("add", "web", "in", "tcp/80", "to", "any", status=Status.USAGE)
    assert "nothing was changed" in fw("use", "web", "--for", "web1", "--dry-run")
    assert "it protects 1 domain" in fw("use", "web", "--for", "web1,@tier=web")
    assert "web1, @tier=web" in fw("list")
    assert "for now" in fw("show", "web")
    assert "allowed by web" in fw("test", "fd00::1", "web1:443")
    assert "refused by web, which allows tcp/22 only from 0.0.0.0/0" in fw("test", "fd00::1", "web1:22", status=1)
    assert "no 'out' rule" in fw("test", "web1", "[fd00::1]:udp/53")
    exported = cluster.ctl("cluster", "export").stdout
    fw("remove", "web", "in", "tcp/443", "from", "fd00::/8")
    assert "tcp/443" in fw("remove", "web", "in", "tcp/443", "from", "fd00::/8", status=Status.NO_SUCH)
    cluster.put_file("hostA", "/run/cluster.yaml", re.sub(r"revision: .*\n", "", exported))
    assert "rule of set web" in cluster.ctl("cluster", "apply", "/run/cluster.yaml", host="hostA").stdout
    assert [rule["comment"] for rule in cluster.json("fw", "show")["sets"][0]["rules"]] == ["for now", ""]
    fw("delete", "web", "--force")


def test_cluster_patch_keeps_unnamed_settings(cluster, users):
    """By a client as by clusterctl: what was not named stays, also of what is kept together."""
    boss, anna = users
    cluster.ctl("cluster", "set", "balance=even", "balance-rest=1h", "migration-bandwidth=100M")
    assert boss.request("PATCH", "cluster", {"reserve-hosts": 1, "balance-at-once": 5})[0] == 200
    cluster.ctl("cluster", "set", "migration-concurrent=3")
    now = boss.get("cluster")["settings"]
    assert now == cluster.json("cluster", "set")
    assert [now[key] for key in ("balance", "balance-rest", "balance-at-once", "reserve-hosts")] == [
        "even", "3600s", "5", "1"]
    assert [now["migration-bandwidth"], now["migration-concurrent"]] == ["100M", "3"]
    status, problem = boss.request("PATCH", "cluster", {"reserve": 1})
    assert status == 400 and "no setting 'reserve'" in problem["detail"]
    assert anna.request("PATCH", "cluster", {"reserve-hosts": 0})[0] == 403
    cluster.ctl("ha", "set", "web1", "--priority", "70", "--restarts", "2")
    cluster.ctl("ha", "set", "web1", "--order", "3")
    assert boss.request("POST", "domains/web1/ha", {"policy": {"delay_s": 4}})[0] == 200
    policy = boss.get("domains/web1")["policy"]
    assert [policy[key] for key in ("priority", "restarts", "order", "delay_s")] == [70, 2, 3, 4]
    cluster.ctl("cluster", "set", "balance=rules", "reserve-hosts=0")


def test_api_lets_only_admin_manage_repositories_backups_and_restores(cluster, users):
    """The repository's key goes in and never out, and who may only see the domain learns nothing of its backups."""
    boss, anna = users
    cluster.lab.store_path("backup").mkdir()
    key = "0123456789abcdef" * 4
    repository = {"name": "nas", "url": f"nfs://{STORE}/pool/backup", "key": key}
    status, problem = boss.request("POST", "repositories", {"repository": {**repository, "key": "no"}})
    assert status == 400 and "'key' must have hexadecimal digits" in problem["detail"]
    status, problem = boss.request("POST", "repositories", {"repository": {**repository, "url": f"nfs://{STORE}/none"}})
    assert status == 500 and boss.get("repositories") == [], problem
    assert anna.request("POST", "repositories", {"repository": repository})[0] == 403
    assert boss.request("POST", "repositories", {"repository": repository})[0] == 200
    shown = boss.get("repositories/nas")
    assert shown["id"] and shown["url"] == repository["url"] and "key" not in shown

    plan = {"name": "nightly", "who": ["@all"], "at_minutes": [120], "keep": {"daily": 7}}
    assert boss.request("POST", "backup-plans", {"plan": plan})[0] == 200
    assert boss.get("backup-plans/nightly")["repository"] == "nas"
    assert boss.request("DELETE", "backup-plans/nightly")[0] == 200 and boss.get("backup-plans") == []

    objective = {"who": "web1", "rpo_s": 86400, "rto_s": 900, "at_minutes": [240]}
    assert boss.request("POST", "objectives", {"objective": {**objective, "rpo_s": 1}})[0] == 400
    assert anna.request("POST", "objectives", {"objective": objective})[0] == 403
    assert boss.request("POST", "objectives", {"objective": objective})[0] == 200
    shown = boss.get("objectives/web1")
    assert shown["at"] == "04:00" and [one["domain"] for one in shown["domains"]] == ["web1"], shown
    assert anna.get("objectives") == [] and anna.request("DELETE", "objectives/web1")[0] == 403
    assert boss.request("DELETE", "objectives/web1")[0] == 200 and boss.get("objectives") == []
    sync = "repositories/nas/sync"
    assert anna.request("POST", sync, {"into": "nas", "every_s": 3600})[0] == 403
    status, problem = boss.request("POST", sync, {"into": "nas", "every_s": 3600})
    assert status == 400 and "cannot be synced to itself" in problem["detail"], problem

    status, task = boss.request("POST", "domains/web1/backups?wait=300")
    assert status == 200 and task["state"] == "done", task
    assert boss.get("domains/web1")["backups"][0]["good_ms"]
    (nas,) = boss.get("domains/web1/backups")
    (backup,) = nas["backups"]
    assert nas["repository"] == "nas" and not nas["error"] and backup["damage"] is None
    assert boss.get("repositories/nas/backups") == nas["backups"]
    cluster.lab.store_path("far").mkdir()
    far = {"repository": {"name": "far", "url": f"nfs://{STORE}/pool/far", "key": key[::-1]}}
    assert boss.request("POST", "repositories", far)[0] == 200
    assert anna.request("POST", sync + "/now", {"into": "far"})[0] == 403
    status, task = boss.request("POST", sync + "/now?wait=300", {"into": "far"})
    assert status == 200 and task["state"] == "done" and "1 backup was copied to far" in task["reason"], task
    assert [one["time_ms"] for one in boss.get("repositories/far/backups")] == [backup["time_ms"]]
    assert boss.request("DELETE", "repositories/far")[0] == 200
    path = f"domains/web1/backups/nas/{backup['time_ms']}"
    output = boss.send("POST", f"/api/v1/{path}/verify").stdout
    assert 'event: end\ndata: {"damage":[]}' in output, output
    status, task = boss.request("POST", path + "/restore", {"as": "web1-old", "start": True})
    assert status == 202, task
    cluster.ctl("task", "watch", str(task["task"]))
    assert boss.get("domains/web1-old")["state"] == "running"
    cluster.ctl("destroy", "web1-old")
    status, problem = boss.request("POST", path + "/restore", {"name": "x"})
    assert status == 400 and "'as'" in problem["detail"], problem
    for method, what in (("GET", "domains/web1/backups"), ("DELETE", path), ("POST", path + "/verify"),
                         ("POST", path + "/restore"), ("GET", "repositories/nas/backups")):
        assert anna.request(method, what)[0] == 403, what
    assert boss.request("DELETE", "domains/web1/backups/nas/x")[0] == 400
    assert boss.request("DELETE", path, {"force": True})[0] == 200
    assert boss.get("domains/web1/backups")[0]["backups"] == []
    for method, what, body in (("DELETE", path, {}), ("POST", path + "/restore", {"as": "gone"})):
        status, problem = boss.request(method, what, body)
        assert status == 404 and "does not have this backup" in problem["detail"], problem
    assert anna.request("DELETE", "repositories/nas")[0] == 403
    assert boss.request("DELETE", "repositories/nas")[0] == 200 and boss.get("repositories") == []


def test_api_creates_domain_from_xl_config(cluster, users):
    boss, anna = users
    body = {"config": "name = 'small'\nmemory = 64\nvuart = 'sbsa_uart'\ntype = 'hvm'\n", "start": False}
    status, would_be = boss.request("POST", "domains?dry_run=true", body)
    assert status == 200 and would_be["spec"]["name"] == "small" and "config:3" in would_be["warnings"][0]
    assert boss.request("GET", "domains/small")[0] == 404
    assert anna.request("POST", "domains", body)[0] == 403
    status, made = boss.request("POST", "domains", body)
    assert status == 200 and made["warnings"] == would_be["warnings"]
    assert boss.get("domains/small")["memory_bytes"] == 64 << 20
    assert boss.request("POST", "domains", body)[0] == 409
    status, problem = boss.request("POST", "domains", {"config": "name = 'x'\nmemory = lots"})
    assert status == 400 and "config:2" in problem["detail"]
    assert boss.request("POST", "cluster/join-token?dry_run=true")[0] == 400, "it is not done for want of a dry run"


def test_api_host_drain_dry_run_returns_plan_without_draining(cluster, users):
    boss, _ = users
    host = boss.get("domains/web1")["host"]
    status, plan = boss.request("POST", f"hosts/{host}/mode?dry_run=true", {"mode": "draining"})
    assert status == 200 and "web1" in [step["domain"] for step in plan["steps"]], plan
    assert boss.request("POST", f"hosts/{host}/mode?dry_run=true", {"mode": "cordoned"})[1].get("steps", []) == []
    assert boss.request("POST", f"hosts/{host}/mode?dry_run=true", {"mode": "maintenance"})[0] != 200, "it is not empty"
    assert boss.get(f"hosts/{host}")["mode"] == "active"


def test_event_stream_resumes_after_httpd_restart(cluster, users):
    boss, _ = users
    last = cluster.events()[-1]["id"]
    boss.request("POST", "events", {"subject": "test", "kind": "one", "text": "1"})
    boss.request("POST", "events", {"subject": "test", "kind": "two", "text": "2"})

    def first_after(event_id):
        output = boss.send("GET", "/api/v1/stream", headers=[("Last-Event-ID", str(event_id))], more=["2"])
        fields = dict(line.split(": ", 1) for line in output.stdout.splitlines()[1:])
        return int(fields["id"]), json.loads(fields["data"])["kind"]

    at, kind = first_after(last)
    assert kind == "one"
    cluster.lab.service("hostB", "kill", "gantry-httpd")
    wait_until("it is back", lambda: boss.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30, 1)
    assert first_after(at)[1] == "two"
    assert cluster.domain("web1")["state"] == "running"


def test_oversized_request_gets_error_response(users):
    boss, _ = users
    assert boss.request("GET", "domains/" + "x" * 9000)[0] == 414
    assert boss.request("GET", "domains", headers=[("Cookie", "x" * 9000)])[0] == 431


def test_foreign_cookies_do_not_break_session(users):
    boss, _ = users
    cookies = f"a={'x' * 4000}; __Host-gantry={boss.token}; b={'x' * 4000}"
    assert Api(boss.cluster, "hostB", "").request("GET", "hosts", headers=[("Cookie", cookies)])[0] == 200


def test_event_stream_ends_with_reason_when_token_is_deleted(cluster, users):
    """The token is deleted while somebody listens."""
    boss, _ = users
    token = cluster.ctl("token", "create", "short", "--user", "boss").stdout.strip()
    with ThreadPoolExecutor() as pool:
        output = pool.submit(Api(cluster, "hostB", token).send, "GET", "/api/v1/stream?after=999999999", more=["4"])
        time.sleep(2)
        cluster.ctl("token", "delete", "short")
        assert "your token was deleted" in output.result(30).stdout


def test_valid_token_raises_request_size_limit(users):
    """More than a stranger may send, over HTTPS and to clusterd."""
    boss, _ = users
    note = {"subject": "test", "kind": "long", "text": "x" * 100_000}
    assert boss.request("POST", "events", note)[0] not in (401, 413, 503)
    status, problem = Api(boss.cluster, "hostB", "").request("POST", "login", {"user": "x" * 5000, "password": ""})
    assert status == 413 and "too large" in problem["detail"]


# Opens so many connections to this host, each with the headers of a request whose body of 1 MB never comes; prints the
# first answer.
HEADERS_ALONE = """
import socket, ssl, sys, time
host, token, n = sys.argv[1:]
tls = ssl.create_default_context(cafile="/etc/gantry/pki/ca.crt")
tls.check_hostname = False
lines = ["POST /api/v1/events HTTP/1.1", f"Host: {host}", "Content-Length: 1000000"]
lines += [f"Authorization: Bearer {token}"] if token else []
connections = [tls.wrap_socket(socket.create_connection((host, 8443), 10)) for _ in range(int(n))]
for connection in connections:
    connection.sendall("".join(line + "\\r\\n" for line in [*lines, ""]).encode())
    connection.setblocking(False)
for _ in range(100):
    for connection in connections:
        try:
            sys.exit(print(connection.recv(4096).decode()))
        except ssl.SSLWantReadError:
            time.sleep(0.1 / len(connections))
"""


@pytest.mark.parametrize(("token", "connections", "status"), [("", 1, 401), ("0" * 64, 5, 503)])
def test_unauthenticated_request_bodies_use_bounded_memory(cluster, users, token, connections, status):
    """Without a token none is read, and those with an invalid one share 4 MiB."""
    program = ["/usr/bin/python3", "-c", HEADERS_ALONE, "hostB", token, str(connections)]
    output = cluster.lab.exec("hostB", program, check=False)
    assert output.stdout.startswith(f"HTTP/1.1 {status}"), output


# A host's own accounts: dora, and bert, whose account ended on the first day of 1970.
ACCOUNTS = """
import crypt, pathlib, subprocess, sys
etc = pathlib.Path("/etc/gantry/accounts")
(etc / "pam.d").mkdir(parents=True)
(etc / "pam.d/gantry").write_text(sys.argv[1])
(etc / "pam.d/common-auth").write_text("auth optional pam_faildelay.so delay=10000000\\nauth required pam_unix.so\\n")
(etc / "pam.d/common-account").write_text("account required pam_unix.so\\n")
secret, names = crypt.crypt("right horse", "$6$salt"), {"dora": "", "bert": "1"}
for name, line in (("passwd", "{0}:x:7{1:0>1}7:777::/:/bin/false\\n"), ("shadow", "{0}:{2}:19000:0:99999:7::{1}:\\n")):
    text = pathlib.Path("/etc", name).read_text()
    (etc / name).write_text(text + "".join(line.format(user, end, secret) for user, end in names.items()))
for name in ("pam.d", "passwd", "shadow"):
    subprocess.run(["mount", "--bind", etc / name, pathlib.Path("/etc", name)], check=True)
"""


def test_host_accounts_log_in_through_pam(cluster):
    """hostA alone has them: the host that is asked decides. Who guesses has to wait, as with any password."""
    service = (layout.TREE / "debian" / "gantry.pam").read_text()
    cluster.lab.exec("hostA", ["/usr/bin/python3", "-W", "ignore", "-c", ACCOUNTS, service])
    for user in ("bert", "carl"):
        cluster.ctl("user", "create", user, "--pam")
    cluster.ctl("user", "create", "dora", "--no-password")
    cluster.ctl("user", "passwd", "dora", "--pam")
    cluster.ctl("user", "create", "emil", "--no-password")
    users = json.loads(cluster.ctl("user", "list", "-o", "json").stdout)
    assert {user["name"] for user in users if user["pam"]} == {"bert", "carl", "dora"}
    here, there = Api(cluster, "hostA", ""), Api(cluster, "hostC", "")
    wait_until("they answer", lambda: all(api.send("GET", "/").stdout for api in (here, there)), 30, 1)

    def login(api, user, password):
        return api.request("POST", "login", {"user": user, "password": password})[0]

    assert login(here, "dora", "right horse") == 200
    assert login(there, "dora", "right horse") == 403
    assert login(here, "bert", "right horse") == 403, "his account has ended"
    assert login(here, "carl", "right horse") == 403, "the host does not know him"
    with ThreadPoolExecutor() as pool:
        known = pool.submit(login, here, "dora", "wrong horse")
        time.sleep(1)
        assert login(here, "nobody", "wrong horse") == 403
        assert known.done(), "whoever PAM knows is refused later, which tells that he exists"
    assert login(here, "dora", "right horse") == 200, "which forgives her own, and no other's"
    tries = [login(here, "dora", "wrong horse") for _ in range(5)]
    assert (tries[0], tries[-1]) == (403, 429)
    assert login(here, "dora", "right horse") == 429
    assert login(here, "emil", "any") == 429, "whoever is tried"


def test_metrics_token_reads_only_metrics(cluster, users):
    cluster.ctl("user", "create", "prometheus", "--no-password")
    cluster.ctl("grant", "prometheus", "scraper")
    token = cluster.ctl("token", "create", "scrape", "--user", "prometheus").stdout.strip()
    scraper = Api(cluster, "hostB", token)
    output = scraper.send("GET", "/metrics").stdout
    assert output.startswith("200\n") and "gantry_domain_state" in output and output.rstrip().endswith("# EOF")
    assert scraper.get("domains") == []


TYPES = {"string": str, "integer": int, "number": (int, float), "boolean": bool, "null": type(None), "array": list}


def fits(value, schema, schemas):
    if "$ref" in schema:
        return fits(value, schemas[schema["$ref"].split("/")[-1]], schemas)
    if "anyOf" in schema:
        return any(fits(value, one, schemas) for one in schema["anyOf"])
    if not isinstance(value, TYPES.get(schema["type"], dict)) or value not in schema.get("enum", [value]):
        return False
    if "properties" in schema:
        known = schema["properties"]
        return all(key in known and fits(inner, known[key], schemas) for key, inner in value.items())
    return "items" not in schema or all(fits(item, schema["items"], schemas) for item in value)


def test_users_see_the_usage_and_the_addresses_of_their_domains_only(cluster, users):
    boss, anna = users
    schemas = boss.get("openapi.json")["components"]["schemas"]
    wait_until("web1 was measured", lambda: any(anna.get("domains/web1/usage?since=1d")["measured_s"]), 90, 1)
    assert fits(anna.get("domains/web1/usage"), schemas["UsageHistory"], schemas)
    assert any(boss.get("hosts/hostA/usage?since=366d")["memory_used_bytes"])
    hers, his = anna.get("cluster/usage?since=1d"), boss.get("cluster/usage?since=1d")
    assert fits(his, schemas["UsageTotals"], schemas) and len(his["hosts"]) == 3
    assert (hers["hosts"], [domain["name"] for domain in hers["domains"]]) == ([], ["web1"])
    assert anna.request("GET", "hosts/hostA/usage")[0] == 403
    for path in ("domains/nobody/usage", "hosts/nowhere/usage"):
        assert boss.request("GET", path)[0] == 404
    for since in ("367d", "0", "yesterday"):
        assert boss.request("GET", f"domains/web1/usage?since={since}")[0] == 400
    wait_until("she has its address", lambda: anna.get("domains/web1")["guest_addresses"] == [cluster.guests["web1"]],
               60, 1)


def test_responses_match_openapi_schema(users):
    """Each GET of the description answers, and with the fields and types that it names."""
    boss, _ = users
    document = boss.get("openapi.json")
    assert document["openapi"] == "3.1.0"
    schemas = document["components"]["schemas"]
    for path, operations in document["paths"].items():
        if "get" not in operations or "{" in path:
            continue
        reply = boss.get(path.lstrip("/"))
        schema = operations["get"]["responses"]["200"]["content"]["application/json"]["schema"]
        assert fits(reply, schema, schemas), (path, reply)
    assert fits(boss.get("domains/web1"), schemas["DomainInFull"], schemas)


def test_invalid_query_parameters_are_rejected(users):
    boss, _ = users
    for query in ("limit=x", "limit=0", "fields=nope", "limt=1", "order=up", f"fields={'name,' * 120}name"):
        assert boss.request("GET", f"domains?{query}")[0] == 400, query
    for query in ("dry-run=true", "dry_run", "wait=soon"):
        assert boss.request("POST", f"domains/web1/destroy?{query}")[0] == 400, query
    assert boss.get("domains/web1")["state"] == "running"
    assert boss.request("PUT", "domains/web1", {"name": "x"})[0] == 405
    newest, before = (event["id"] for event in boss.get("events?order=desc&limit=2"))
    assert newest > before > boss.get("events?limit=1")[0]["id"]
    assert "web1" in [domain["name"] for domain in boss.get("domains?after=was-deleted")]


# token: leaves a stream as a browser does, and prints the clock ticks that the server uses in the next second.
LEAVER = """
import socket, ssl, subprocess, sys, time
tls = ssl.create_default_context(cafile="/etc/gantry/pki/ca.crt")
tls.check_hostname = False
server = tls.wrap_socket(socket.create_connection(("127.0.0.1", 8443)))
lines = ["GET /api/v1/stream HTTP/1.1", "Host: x", f"Authorization: Bearer {sys.argv[1]}", "", ""]
server.sendall("\\r\\n".join(lines).encode())
server.recv(100)
time.sleep(0.5)
server.shutdown(socket.SHUT_WR)
stat = f"/proc/{int(subprocess.check_output(['pgrep', '-x', 'gantry-httpd']))}/stat"
ticks = lambda: sum(map(int, open(stat).read().split()[13:15]))
before = ticks()
time.sleep(1)
print(ticks() - before)
"""


def test_httpd_is_idle_after_stream_client_disconnects(cluster, users):
    assert int(cluster.lab.exec("hostB", [layout.PYTHON, "-c", LEAVER, users[0].token]).stdout) < 5
