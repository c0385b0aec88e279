"""Tests who did what: tasks, events and the audit log of a cluster, also after a host was down or its file changed."""

import contextlib
import json
import os
import re
import sqlite3

import pytest
from test_api import Api

from labkit.cluster import wait_until
from labkit.layout import host_address

FILE = "/var/lib/gantry/audit.db"
PASSWORD = "not-a-secret"


def entries(cluster, *options, host="hostA"):
    return cluster.json("audit", "--since", "1d", *options, host=host)


def moments(found):
    """The same on all hosts, also if two of them have recorded a command."""
    return [(one["time_ms"], one["action"]) for one in found]


def deeds(cluster, *options, host="hostA"):
    return [(one["action"], one["object"], one["outcome"]) for one in entries(cluster, *options, host=host)]


def stored(cluster, host):
    """Returns the bytes of the database and its WAL. SQLite cannot open them while clusterd runs."""
    return b"".join(path.read_bytes() for path in cluster.lab.host_path(host, FILE).parent.glob("audit.db*"))


def connect(cluster, host):
    """Needs a host whose clusterd is stopped."""
    return contextlib.closing(sqlite3.connect(cluster.lab.host_path(host, FILE), isolation_level=None))


@pytest.fixture(scope="module")
def anna(cluster):
    """An operator at hostB, and a domain that has nothing but its firmware."""
    cluster.put_file("hostA", "/run/web1.cfg", "name = 'web1'\ntype = 'hvm'\nmemory = 32\n")
    cluster.ctl("create", "/run/web1.cfg", "--host", "hostA", host="hostA")
    cluster.put_file("hostA", "/run/password", PASSWORD + "\n")
    cluster.ctl("user", "create", "anna", "--password-file", "/run/password", host="hostA")
    cluster.ctl("grant", "anna", "operator")
    api = Api(cluster, "hostB", cluster.ctl("token", "create", "script", "--user", "anna").stdout.strip())
    wait_until("it answers", lambda: api.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30, 1)
    return api


def test_tasks_events_and_the_audit_log_name_the_user(cluster, anna):
    assert anna.request("POST", "domains/web1/reset")[0] == 200
    status, task = anna.request("POST", "domains/web1/destroy?wait=100")
    assert status == 200
    assert anna.request("DELETE", "domains/web1")[0] == 403
    by = {"user": "anna", "token": "script", "address": host_address("hostB"), "via": "api", "host": "hostB"}
    assert task["by"] == by
    stopped = anna.get("events?order=desc&limit=5")
    assert [event["by"] for event in stopped if event["kind"] == "domain-stopped"] == [by]
    who = f"anna, api {host_address('hostB')}"
    assert f"it was powered off [{who}]" in cluster.ctl("events", "web1", host="hostB").stdout
    tasks = cluster.ctl("task", "list", host="hostB").stdout
    assert who in tasks and "root, cli on hostA" in tasks

    assert deeds(cluster, "--user", "anna", host="hostC") == [
        ("domain_reset", "web1", "ok"), ("domain_destroy", "web1", "ok"), ("domain_undefine", "web1", "refused")]
    [destroy] = entries(cluster, "--action", "domain_destroy")
    assert (destroy["by"], destroy["task"]) == (by, task["id"])
    assert f"ok, task {task['id']}" in cluster.ctl("audit", "--object", "web1", "--long").stdout


def test_logins_and_bad_tokens_are_recorded_without_secrets(cluster, anna):
    nobody = Api(cluster, "hostC", "")
    assert nobody.request("POST", "login", {"user": "anna", "password": "a-wrong-one"})[0] == 403
    assert nobody.request("POST", "login", {"user": "anna", "password": PASSWORD})[0] == 200
    assert Api(cluster, "hostC", "a" * 64).request("GET", "domains")[0] == 401
    assert [(one["by"]["user"], one["by"]["via"], one["action"], one["outcome"]) for one in entries(cluster)[-3:]] == [
        ("anna", "console", "login", "refused"), ("anna", "console", "login", "ok"),
        ("", "api", "model_request", "refused")]
    content = stored(cluster, "hostA")
    assert b"model_request" in content
    for secret in (PASSWORD, "a-wrong-one", anna.token, "$y$", "a" * 64):
        assert secret.encode() not in content


def test_audit_api_requires_permission_and_paginates(cluster, anna):
    assert anna.request("GET", "audit")[0] == anna.request("GET", "audit/verify")[0] == 403
    cluster.ctl("grant", "anna", "auditor", host="hostB")
    found, page = [], {"next": ""}
    while not found or page["next"]:
        page = anna.get(f"audit?order=asc&limit=10&after={page['next']}")
        assert page["missing"] == []
        found += page["entries"]
    assert len(found) > 10 and moments(found) == moments(entries(cluster))
    assert [one["action"] for one in anna.get("audit?user=anna&outcome=refused&limit=1")["entries"]] == ["audit_verify"]
    for query in ("usr=anna", "limit=5000", "after=x", "user"):
        assert anna.request("GET", f"audit?{query}")[0] == 400, query
    assert anna.get("audit/verify")["faults"] == []


def test_audit_verify_reads_the_file_of_a_running_clusterd(cluster, anna):
    def overwrite(old, new):
        for path in cluster.lab.host_path("hostC", FILE).parent.glob("audit.db*"):
            with path.open("r+b") as file:
                for match in re.finditer(old, file.read()):
                    os.pwrite(file.fileno(), new, match.start())

    assert cluster.json("audit", "verify", host="hostA")["faults"] == []
    assert b"domain_destroy" in stored(cluster, "hostC")
    overwrite(b"domain_destroy", b"domain_unpause")
    output = cluster.ctl("audit", "verify", host="hostA", check=False)
    overwrite(b"domain_unpause", b"domain_destroy")
    assert output.returncode == 1 and "FAULT: on hostC: entry" in output.stdout and "was changed" in output.stdout
    assert cluster.json("audit", "verify", host="hostA")["faults"] == []  # also drops the forged page from the cache


def test_audit_log_tampering_is_detected_and_repairable(cluster, anna):
    before = entries(cluster, host="hostC")
    assert cluster.json("audit", "verify", host="hostA")["faults"] == []
    cluster.lab.service("hostC", "stop", "clusterd")
    with connect(cluster, "hostC") as db:
        db.execute("DELETE FROM entries WHERE instr(entry, CAST('domain_destroy' AS BLOB))")
    cluster.lab.service("hostC", "start", "clusterd")
    cluster.wait_synced()
    output = cluster.ctl("audit", "verify", host="hostA", check=False)
    assert output.returncode == 1 and "FAULT: on hostC: entry" in output.stdout and "was removed" in output.stdout

    cluster.lab.service("hostC", "stop", "clusterd")
    for path in cluster.lab.host_path("hostC", FILE).parent.glob("audit.db*"):
        path.unlink()
    cluster.lab.service("hostC", "start", "clusterd")
    wait_until("it is intact", lambda: cluster.ctl("audit", "verify", host="hostC", check=False).returncode == 0, 60)
    cluster.wait_synced()
    assert moments(entries(cluster, host="hostC")) == moments(before)


def test_audit_entries_survive_host_loss(cluster, anna):
    assert anna.request("DELETE", "pools/vms")[0] == 403
    wait_until("hostB has passed the refusal on by itself", lambda: b"pool_delete" in stored(cluster, "hostA"), 60)
    # hostB cannot write the next command, as if it had died first.
    cluster.lab.service("hostB", "stop", "clusterd")
    with connect(cluster, "hostB") as db:
        db.execute("BEGIN IMMEDIATE")
        cluster.lab.service("hostB", "start", "clusterd")
        cluster.wait_synced()
        cluster.ctl("role", "create", "last-words", "view", host="hostB")
        cluster.lab.kill("hostB")

    def audit_output():
        output = cluster.ctl("audit", "-n", "2", "-o", "json", host="hostC")
        return output if "last-words" in output.stdout else None

    output = wait_until("hostC has the command", audit_output, 60)
    assert [(one["action"], one["by"]["host"]) for one in json.loads(output.stdout)] == [
        ("pool_delete", "hostB"), ("role_create", "hostB")]
    assert "entries that only hostB has are missing" in output.stderr
