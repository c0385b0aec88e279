"""What root of a worker can reach, and what a former host's key is good for. hostA is the member."""

import re
from pathlib import Path

import pytest

from lab.api.test_api import Api
from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import host_address

PKI = "/etc/gantry/pki"
BARE = {"bare": True, "memory": 64, "mb": 4, "rate": 1}

# Sends an agent empty messages with these field numbers, each on its own connection, and prints the answers.
AGENT_CLIENT = """
import socket, ssl, sys
address, identity, *numbers = sys.argv[1:]
tls = ssl.create_default_context(cafile="/etc/gantry/pki/ca.crt")
tls.check_hostname = False
tls.load_cert_chain(identity + ".crt", identity + ".key")
for number in numbers:
    tag = int(number) << 3 | 2
    message = bytes([tag & 127 | 128, tag >> 7 & 127 | 128, tag >> 14, 0])
    with tls.wrap_socket(socket.create_connection((address, 8002), 20)) as connection:
        connection.sendall(bytes.fromhex("47790102 00000004") + message)
        print(number, connection.recv(4096)[8:])
"""

# Prints those of its arguments that are in the writable memory of the process.
MEMORY_SEARCH = """
import sys
pid, *markers = sys.argv[1:]
with open(f"/proc/{pid}/mem", "rb") as memory:
    for line in open(f"/proc/{pid}/maps"):
        begin, end = (int(number, 16) for number in line.split()[0].split("-"))
        if " rw-p " in line and end - begin < 1 << 28:
            memory.seek(begin)
            data = memory.read(end - begin)
            print(*(marker for marker in markers if marker.encode() in data))
"""


@pytest.fixture(scope="module")
def cluster():
    with make_lab("worker-isolation", hosts=3) as lab:
        cluster = Cluster(lab, workers=("hostB", "hostC"))
        cluster.create_all()
        cluster.add_guest("web1", host="hostA", at="hostA", **BARE)
        yield cluster


def as_root(cluster, *arguments):
    return cluster.lab.exec("hostB", ["clusterctl", *arguments], check=False)


def agent_messages():
    schema = (Path(__file__).parents[3] / "proto/agent.proto").read_text()
    body = re.search(r"^message AgentMessage \{.*?oneof body \{(.*?)^  }", schema, re.M | re.S)[1]
    return dict(re.findall(r"(\w+) = (\d+);", body))


def call_agent(cluster, source, target, numbers, identity=f"{PKI}/host"):
    argv = ["/usr/bin/python3", "-c", AGENT_CLIENT, host_address(target), identity, *numbers]
    return cluster.lab.exec(source, argv).stdout.splitlines()


def test_root_of_worker_is_no_administrator(cluster):
    for way in [], ["--host", host_address("hostA")], ["--host", host_address("hostC")]:
        for command in "user create eve --no-password", "host promote hostB", "destroy web1", "console web1", "audit":
            assert_refused(as_root(cluster, *way, *command.split()), Status.PERMISSION, "hostB", "GANTRY_TOKEN")
    for command in "list", "show web1", "host list", "cluster status", "events", "ha status", "metrics", "cert list":
        assert as_root(cluster, *command.split()).returncode == 0, command
    assert "GANTRY_TOKEN" not in as_root(cluster, "cluster", "verify").stderr


def test_agents_refuse_each_message_of_a_worker(cluster):
    numbers = [number for name, number in agent_messages().items() if name != "hello"]
    for target in "hostA", "hostC":
        replies = call_agent(cluster, "hostB", target, numbers)
        assert len(replies) > 20 and [reply for reply in replies if "is a worker" not in reply] == []


def test_worker_has_only_the_secrets_of_its_domains(cluster):
    markers = {"ofweb2xy", "fence-marker-1"}

    def known_to(host):
        pid = str(cluster.lab.services(host)["clusterd"]["pid"])
        return set(cluster.lab.exec(host, ["/usr/bin/python3", "-c", MEMORY_SEARCH, pid, *markers]).stdout.split())

    cluster.ctl("fence", "set", "hostA", "fence_lab", "ip=10.79.0.254", "plug=hostA", "password=fence-marker-1")
    config = cluster.guest_config("web2", "10.80.0.99", disk=False, **BARE) + "\nvfb = ['vnc=1,vncpasswd=ofweb2xy']\n"
    cluster.put_file("hostA", "/run/web2.cfg", config)
    cluster.ctl("create", "/run/web2.cfg", "--host", "hostC")
    assert [known_to(host) for host in cluster.hosts] == [markers, set(), {"ofweb2xy"}]
    cluster.ctl("destroy", "web2")


def test_member_authorizes_the_users_of_a_worker(cluster):
    boss = Api(cluster, "hostB", cluster.admin_token())
    wait_until("it answers", lambda: boss.send("GET", "/api/v1/me").stdout.startswith("200"), 30, 0.5)
    assert boss.request("POST", "users", {"name": "anna", "password": "right horse battery"})[0] < 300
    for password, status in ("wrong horse battery", 403), ("right horse battery", 200):
        login = {"user": "anna", "password": password}
        assert Api(cluster, "hostB", "").request("POST", "login", login)[0] == status
    anna = Api(cluster, "hostB", cluster.ctl("token", "create", "t", "--user", "anna").stdout.strip())
    assert anna.request("POST", "hosts/hostB/promote", {})[0] == 403
    ctl = ["env", f"GANTRY_TOKEN={cluster.admin_token()}", "clusterctl"]
    assert "of hostB" in cluster.lab.exec("hostB", [*ctl, "cert", "delete"]).stdout
    cluster.lab.exec("hostB", ["mkdir", "/var/lib/gantry/own"])
    cluster.ctl("pool", "create", "own", "dir:/var/lib/gantry/own", host="hostB")
    cluster.ctl("vol", "create", "own/v", "1M", host="hostB")
    assert [volume["host"] for volume in cluster.json("vol", "list") if volume["pool"] == "own"] == ["hostB"]


def test_worker_drains_itself_without_a_token(cluster):
    cluster.ctl("migrate", "web1", "hostB", host="hostC")
    assert_refused(as_root(cluster, "host", "drain", "hostC"), Status.PERMISSION, "GANTRY_TOKEN")
    cluster.lab.exec("hostB", ["clusterctl", "host", "drain", "--until-boot", "--switch-on", "."])
    assert cluster.wait_state("web1", "running")["host"] != "hostB"
    cluster.lab.exec("hostB", ["clusterctl", "host", "return", "hostB"])
    wait_until("web1 is back", lambda: cluster.domain("web1")["host"] == "hostB", 60)


def test_key_of_replaced_host_is_refused(cluster):
    lab, hello = cluster.lab, [agent_messages()["hello"]]
    for kind in "crt", "key":
        cluster.put_file("hostB", f"/run/old.{kind}", lab.host_path("hostC", f"{PKI}/host.{kind}").read_text())
    assert "gantry-agent" in call_agent(cluster, "hostB", "hostA", hello, "/run/old")[0]
    lab.kill_silently("hostC")
    wait_until("hostC is missed", lambda: cluster.host("hostC")["state"] != "online", 60)
    cluster.ctl("fence", "confirm", "hostC", "--yes")
    lab.heal()
    lab.wipe("hostC")
    lab.on("hostC")
    cluster.join("hostC", "--replace")
    for target in cluster.hosts:
        assert "removed or replaced" in call_agent(cluster, "hostB", target, hello, "/run/old")[0]
    cluster.ctl("migrate", "web1", "hostC")
