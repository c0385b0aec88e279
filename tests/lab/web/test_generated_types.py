"""Tests that a generator makes usable Python of the OpenAPI document. It is here because quicktype needs Node.js."""

import importlib
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from test_api import Api

from labkit import Lab
from labkit.cluster import Cluster, wait_until

pytestmark = pytest.mark.long

GENERATOR = Path(__file__).resolve().parents[3] / "web/tests/python-types.mjs"
# The last line is wrong: --strict fails if mypy does not think so, too.
USE = """
from models import GetDomainAnswer, GetHostAnswer, PostVolumesRequest, Volume


def fits(domain: GetDomainAnswer, host: GetHostAnswer) -> bool:
    return (domain.memory_bytes or 0) <= (host.memory_free_bytes or 0)


request = PostVolumesRequest(Volume(pool="vms", name="data", size_bytes=1 << 20))
Volume(size_bytes="1M")  # type: ignore[arg-type]
"""
# The helpers with which quicktype converts JSON are not typed completely.
LENIENT = ["--allow-untyped-calls", "--allow-untyped-defs", "--allow-any-generics", "--no-warn-return-any"]
NAMES = {"domain": "web1", "host": "hostA", "pool": "vms", "name": "web1", "network": "lan", "user": "boss",
         "role": "admin", "token": "boss", "task": "1", "event": "1"}


@pytest.fixture(scope="module")
def cluster():
    with Lab(f"test-generated-{os.getpid()}", hosts=1, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("net", "add", "lan", "isolated:10.77.0.0/24")
        cluster.ctl("vol", "create", "vms/web1", "1M", "--format", "qcow2")
        config = "name = 'web1'\ntype = 'hvm'\nmemory = 32\ndisk = ['vms/web1,qcow2,xvda,rw']\nvif = ['bridge=lan']\n"
        cluster.put_file("hostA", "/run/web1.cfg", config)
        cluster.ctl("create", "/run/web1.cfg")
        yield cluster


@pytest.fixture(scope="module")
def boss(cluster):
    cluster.ctl("user", "add", "boss", "--no-password")
    cluster.ctl("grant", "boss", "admin")
    boss = Api(cluster, "hostA", cluster.ctl("token", "create", "boss", "--user", "boss").stdout.strip())
    wait_until("it answers", lambda: boss.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30, 1)
    return boss


@pytest.fixture(scope="module")
def folder(boss, tmp_path_factory):
    folder = tmp_path_factory.mktemp("generated")
    subprocess.run(["node", GENERATOR, folder], input=json.dumps(boss.get("openapi.json")), text=True, check=True)
    return folder


def test_the_types_pass_mypy(folder):
    (folder / "use.py").write_text(USE)
    for arguments in (["models.py", "use.py"], [*LENIENT, "api.py"]):
        argv = [sys.executable, "-m", "mypy", "--strict", *arguments]
        done = subprocess.run(argv, cwd=folder, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr


def test_the_types_read_real_answers_and_write_a_request(boss, folder, monkeypatch):
    monkeypatch.syspath_prepend(folder)
    api = importlib.import_module("api")
    answers, wrong = {}, {}
    for path, operations in boss.get("openapi.json")["paths"].items():
        if "get" in operations and set(re.findall("{(.*?)}", path)) <= set(NAMES):
            name, answer = operations["get"]["operationId"], boss.get(path[1:].format(**NAMES))
            try:
                answers[name] = getattr(api, f"{name}_answer_from_dict")(answer)
            except AssertionError:
                wrong[path] = answer
    assert not wrong, json.dumps(wrong)
    assert answers["get_domains"][0].memory_bytes == 32 << 20 and answers["get_me"].user.grants[0].role == "admin"

    request = api.PostVolumesRequest(api.Volume(pool="vms", name="data", format=api.Format.RAW, size_bytes=1 << 20))
    status, answer = boss.ask("POST", "volumes?wait=60", request.to_dict())
    assert status == 200, answer
    api.post_volumes_answer_from_dict(answer)
    assert api.get_volume_answer_from_dict(boss.get("volumes/vms/data")).size_bytes == 1 << 20
