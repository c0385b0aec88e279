"""Tests that a generator makes a usable Python client of the OpenAPI document. quicktype needs Node.js."""

import importlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlencode

import pytest
from lab.api.test_api import Api, fits

from labkit import Lab
from labkit.cluster import Cluster, wait_until

GENERATOR = Path(__file__).resolve().parents[3] / "api/web/tests/python-client.mjs"
# The last lines are wrong: --strict fails if mypy does not think so, too.
USE = """
from api import PostVolumesRequest, Volume
from client import Client


def use(client: Client) -> bool:
    client.post_volumes(PostVolumesRequest(Volume(pool="vms", name="data", size_bytes=1 << 20)), wait=60)
    remedies: list[str | None] = [finding.remedy for finding in client.get_cluster_verify().findings or []]
    client.post_volumes(PostVolumesRequest(Volume(size_bytes="1M")))  # type: ignore[arg-type]
    client.get_domains(limit="all")  # type: ignore[arg-type]
    client.get_template("base").colour  # type: ignore[attr-defined]
    return (client.get_domain("web1").memory_bytes or 0) <= (client.get_host("hostA").memory_free_bytes or 0)
"""
# The helpers with which quicktype converts JSON are not typed completely.
LENIENT = ["--allow-untyped-calls", "--allow-untyped-defs", "--allow-any-generics", "--no-warn-return-any"]
NAMES = {"domain": "web1", "host": "hostA", "pool": "vms", "name": "web1", "network": "lan", "user": "boss",
         "role": "admin", "token": "boss", "task": "1", "event": "1", "template": "base", "repository": "nas",
         "objective": "web1", "device": "gpu", "host_device": "hostA"}


@pytest.fixture(scope="module")
def cluster():
    with Lab(f"test-generated-{os.getpid()}", hosts=1, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("net", "create", "lan", "isolated:10.77.0.0/24")
        cluster.ctl("vol", "create", "vms/web1", "1M", "--format", "qcow2")
        config = "name = 'web1'\ntype = 'hvm'\nmemory = 32\ndisk = ['vms/web1,qcow2,xvda,rw']\nvif = ['bridge=lan']\n"
        cluster.put_file("hostA", "/run/web1.cfg", config)
        cluster.ctl("create", "/run/web1.cfg")
        cluster.put_file("hostA", "/run/plain.cfg", "name = 'plain'\ntype = 'hvm'\nmemory = 32\n")
        cluster.lab.exec("hostA", ["mkdir", "-p", "/run/backup"])
        for command in (
            "create /run/plain.cfg --no-start",
            "template create base --from plain",
            "device create gpu pci:10de:2204",
            "repo create nas dir:/run/backup --key-file /etc/gantry/nas.key",
            "backup create web1",
            "rule create away not-hosts hostA --for web1 --soft",
            "objective set web1 --rpo 1d --rto 1h",
        ):
            cluster.ctl(*command.split())
        yield cluster


@pytest.fixture(scope="module")
def boss(cluster):
    cluster.ctl("user", "create", "boss", "--no-password")
    cluster.ctl("grant", "boss", "admin")
    boss = Api(cluster, "hostA", cluster.ctl("token", "create", "boss", "--user", "boss").stdout.strip())
    wait_until("it answers", lambda: boss.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30, 1)
    return boss


@pytest.fixture(scope="module")
def directory(boss, tmp_path_factory):
    directory = tmp_path_factory.mktemp("generated")
    subprocess.run(["node", GENERATOR, directory], input=json.dumps(boss.get("openapi.json")), text=True, check=True)
    return directory


def test_client_generated_from_openapi_passes_mypy(directory):
    (directory / "use.py").write_text(USE)
    for arguments in (["--follow-imports=silent", "models.py", "client.py", "use.py"], [*LENIENT, "api.py"]):
        argv = [sys.executable, "-m", "mypy", "--strict", *arguments]
        done = subprocess.run(argv, cwd=directory, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr


def test_generated_client_parses_responses_and_sends_request(boss, directory, monkeypatch):
    def send(method, path, query, body):
        given = urlencode({key: value for key, value in query.items() if value is not None})
        status, send.reply = boss.request(method, f"{path[1:]}?{given}".rstrip("?"), body)
        assert status == 200, send.reply
        return send.reply

    monkeypatch.syspath_prepend(directory)
    api, client = importlib.import_module("api"), importlib.import_module("client").Client(send)
    document, replies = boss.get("openapi.json"), {}
    for path, operations in document["paths"].items():
        names = re.findall("{(.*?)}", path)
        if "get" in operations and set(names) <= set(NAMES):
            name = operations["get"]["operationId"]
            replies[name] = getattr(client, name)(*(NAMES[one] for one in names))
            # The generated classes ignore keys that the document does not have.
            schema = operations["get"]["responses"]["200"]["content"]["application/json"]["schema"]
            assert fits(send.reply, schema, document["components"]["schemas"]), (path, send.reply)
    assert replies["get_domains"][0].memory_bytes == 32 << 20 and replies["get_me"].user.grants[0].role == "admin"
    assert replies["get_domain_backups"][0].backups[0].repository == "nas" and replies["get_repository_backups"]
    assert replies["get_objective"].domains[0].domain == "web1" and replies["get_cluster_verify"].findings

    volume = api.Volume(pool="vms", name="data", format=api.Format.RAW, size_bytes=1 << 20)
    client.post_volumes(api.PostVolumesRequest(volume), wait=60)
    assert client.get_volume("vms", "data").size_bytes == 1 << 20
