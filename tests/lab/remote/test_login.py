"""Tests `clusterctl login` and contexts from a laptop: credentials, trust, streams, and hosts that fail."""

import contextlib
import json
import pty
import subprocess
import time

import pytest

from lab.support.certificates import PKI, make_console_certificate
from lab.support.labs import make_lab
from lab.support.terminal import read_until
from labkit.cluster import STORE, Cluster, console_talk, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import PYTHON, host_address
from labkit.linux import patience

PASSWORD = "not-a-secret-at-all"
URL = f"https://{host_address('hostB')}"
ANNA = "--user anna --password-file password"


@pytest.fixture(scope="module")
def cluster():
    with make_lab(__name__, hosts=4) as lab:
        cluster = Cluster(lab, workers=["hostD"])
        cluster.create_all(fence=False)
        cluster.put_file("hostA", "/run/password", PASSWORD + "\n")
        cluster.ctl("user", "create", "anna", "--password-file", "/run/password")
        cluster.ctl("grant", "anna", "admin")
        lab.exec("hostA", ["install", "-m644", f"{PKI}/ca.crt", "/run/ca.crt"])
        yield cluster


class Laptop:
    """It has no context yet. Its files are in /run of hostA."""

    def __init__(self, lab):
        self.lab, self.config = lab, f"/run/config-{time.monotonic_ns()}"

    def argv(self, line, env=""):
        return ["sh", "-c", f"cd /run && exec env XDG_CONFIG_HOME={self.config} {env} clusterctl {line}"]

    def __call__(self, line, env="", check=True):
        with self.start(line, env, stdin=subprocess.DEVNULL, text=True) as process:
            output, errors = process.communicate(timeout=patience(90))
        assert not (check and process.returncode), errors
        return subprocess.CompletedProcess(line, process.returncode, output, errors)

    @contextlib.contextmanager
    def start(self, line, env="", **popen):
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        with self.lab.spawn_with_laptop("hostA", self.argv(line, env), **pipes | popen) as process:
            try:
                yield process
            finally:
                process.kill()

    def refuses(self, line, status, *names, env=""):
        assert_refused(self(line, env, check=False), status, *names)

    def stored(self):
        return json.loads(self.lab.exec("hostA", ["cat", f"{self.config}/gantry/contexts/demo.json"]).stdout)

    def answering_host(self, options="", env=""):
        return json.loads(self(f"{options} cluster status -o json", env).stdout)["host"]


@pytest.fixture
def laptop(cluster):
    return Laptop(cluster.lab)


@pytest.fixture
def anna(laptop):
    laptop(f"login {URL} --ca ca.crt {ANNA}")
    return laptop


def ca_fingerprint(cluster):
    command = ["openssl", "x509", "-in", f"{PKI}/ca.crt", "-noout", "-fingerprint", "-sha256"]
    return cluster.lab.exec("hostA", command).stdout.strip().split("=")[1]


def test_laptop_reaches_no_cluster_without_a_login(laptop):
    laptop.refuses("list", Status.UNAVAILABLE, "clusterctl login")
    laptop.refuses(f"login {URL} --ca ca.crt --user nobody --password-file password", Status.PERMISSION)
    assert laptop("context list -o name").stdout == ""


def test_web_page_cannot_open_the_websocket(cluster):
    headers = ["Upgrade: websocket", "Connection: Upgrade", "Sec-WebSocket-Version: 13"]
    headers.append(f"Sec-WebSocket-Key: {'A' * 22}==")
    for header in ("Accept: */*", f"Origin: {URL}:8443", f"Cookie: __Host-gantry={'0' * 64}"):
        curl = ["curl", "-siN", "--cacert", "/run/ca.crt", *(f"-H{one}" for one in (*headers, header))]
        with cluster.lab.spawn("hostA", [*curl, f"{URL}:8443/api/v1/ctl"], stdout=subprocess.PIPE) as process:
            status = process.stdout.readline()
            process.kill()
        assert (b" 101 " in status) == header.startswith("Accept")


def test_audit_log_has_user_and_address(cluster, anna):
    anna("host label hostA rack=1")
    entries = cluster.json("audit", "--user", "anna", host="hostB")
    assert len(entries) >= 2 and {(one["by"]["via"], one["by"]["address"]) for one in entries} == {("cli", STORE)}


def test_token_is_private_and_logout_revokes_it(cluster, anna):
    directory, token = f"{anna.config}/gantry/contexts", anna.stored()["token"]
    modes = cluster.lab.exec("hostA", ["stat", "-c", "%a %U", directory, f"{directory}/demo.json"]).stdout
    assert modes == "700 nobody\n600 nobody\n" and token not in anna("context show demo --all-fields -o json").stdout
    with anna.start("events --watch") as watch:
        read_until(watch.stdout.fileno(), "hostA")
        anna("logout")
        assert watch.wait(patience(30)) == Status.PERMISSION
    anna.refuses("list", Status.PERMISSION, "clusterctl login")
    anna.refuses("list", Status.PERMISSION, env=f"GANTRY_TOKEN={token}")
    assert "logout" in [one["action"] for one in cluster.json("audit", "--user", "anna", host="hostB")]
    anna("login --password-file password")
    anna("list")


def test_server_is_verified_before_the_password_is_sent(cluster, laptop, tmp_path):
    make_console_certificate(cluster, tmp_path)
    tokens, fingerprint = cluster.ctl("token", "list", host="hostB").stdout, ca_fingerprint(cluster)
    laptop.refuses(f"login {URL} {ANNA}", Status.USAGE, "--fingerprint", fingerprint.replace(":", "").lower())
    for trust in (f"--fingerprint {'0' * 64}", f"--fingerprint {fingerprint[:8]}", "--ca root.crt"):
        laptop.refuses(f"login {URL} {trust} {ANNA}", Status.PERMISSION)
    laptop.refuses(f"login {URL} --ca ca.crt --server-name hostC {ANNA}", Status.PERMISSION, "--server-name")
    assert cluster.ctl("token", "list", host="hostB").stdout == tokens
    laptop(f"login {URL} --fingerprint {fingerprint} {ANNA}")
    laptop("cert set both.pem")
    console = f"login {URL} --server-name console.example.org {ANNA}"
    for options, env in (("--ca root.crt", ""), ("", "SSL_CERT_FILE=root.crt")):
        laptop(f"{console} {options}", env)
        assert laptop.answering_host(env=env) == "hostB"
    laptop("--host hostB cert delete")


def test_terminal_prompts_for_fingerprint_user_and_code(cluster, anna):
    def code(when):
        return subprocess.check_output(["oathtool", "--totp", "--base32", "--now", when, secret])

    anna("user create otto --password-file password")
    with anna.start("mfa create otto phone") as enroll:
        secret = read_until(enroll.stderr.fileno(), "shows: ").split("app: ")[1].split()[0]
        enroll.communicate(code("now"), patience(30))
    login = f"login {URL} --password-file password"
    anna.refuses(f"{login} --ca ca.crt --user otto", Status.USAGE, "--code")
    anna.refuses(f"{login} --ca ca.crt --user otto --code {code('1 hour').decode()}", Status.PERMISSION)
    keyboard, terminal = pty.openpty()
    with open(keyboard, "wb", 0) as keys, open(terminal) as stdin, anna.start(login, stdin=stdin) as process:
        keys.write(b"yes\notto\n" + code("30 seconds"))
        assert process.wait(patience(60)) == 0, process.stderr.read()
    assert anna.stored()["cluster"]["user"] == "otto" and "members" not in anna.stored()["cluster"]
    anna.refuses("host cordon hostA", Status.PERMISSION, "otto")


def test_option_and_environment_override_the_current_context(cluster, anna):
    token = anna("token create script --user anna").stdout.strip()
    cluster.put_file("hostA", "/run/token", token)
    wait_until("hostC knows it", lambda: "script" in cluster.ctl("token", "list", host="hostC").stdout, 30)
    login = "login https://hostC:8443/ --ca ca.crt --token-file token"
    anna.refuses(login, Status.EXISTS, "--context")
    anna(f"{login} --context c")
    assert anna("context list -o name").stdout == "c\ndemo\n"
    assert anna.answering_host() == anna.answering_host("--context c", "GANTRY_CONTEXT=demo") == "hostC"
    assert anna.answering_host(env="GANTRY_CONTEXT=demo") == "hostB"
    assert anna.answering_host("--host hostA") == "hostA"
    anna("context use demo")
    anna("context delete c")
    assert anna.answering_host(env=f"GANTRY_HOSTS=hostA GANTRY_CA=ca.crt GANTRY_TOKEN={token}") == "hostA"
    anna.refuses("context use c", Status.NO_SUCH, "context list")
    anna.refuses("--context ../demo list", Status.USAGE)


@pytest.mark.parametrize("host", ["hostB", "hostD"])
def test_files_pass_through_member_and_worker(cluster, laptop, host):
    laptop(f"login {host} --ca ca.crt {ANNA}")
    cluster.lab.exec("hostA", ["sh", "-c", "head -c 5M /dev/urandom > /run/in.raw; truncate -s 9M /run/in.raw"])
    laptop(f"vol import vms/{host} in.raw --format raw --to raw")
    laptop(f"vol export vms/{host} {host}.raw --format raw")
    cluster.lab.exec("hostA", ["cmp", "/run/in.raw", f"/run/{host}.raw"])
    assert cluster.lab.store_path(f"{host}.raw").exists()
    assert [member["host"] for member in laptop.stored()["cluster"]["members"]] == ["hostA", "hostB", "hostC"]


def test_serial_console_and_display_reach_the_laptop(cluster, anna):
    cluster.add_guest("web1", host="hostA", disk=False, mb=4, rate=0, more=["vfb = ['vnc=1']"])
    with anna.start("console web1 --history 0") as console:
        assert "42" in console_talk(console, "echo sum$((6 * 7))", "sum4", 60)
    with anna.start("vnc web1 --listen 5999") as vnc:
        read_until(vnc.stdout.fileno(), "5999")
        viewer = "import socket; print(socket.create_connection(('127.0.0.1', 5999)).recv(12))"
        process = cluster.lab.spawn_in_hub([PYTHON, "-c", viewer], stdout=subprocess.PIPE)
        assert b"RFB 003" in process.communicate(timeout=patience(30))[0]
    anna.refuses("save web1 web1.save", Status.USAGE, "POOL/NAME")
    anna.refuses("block-attach web1 file:./in.raw,xvdb,w", Status.USAGE, "vol import")
    anna("destroy web1")


def test_context_follows_ca_rotation_and_drops_retired_ca(cluster, anna):
    old = anna.stored()["cluster"]["ca"]
    cluster.ctl("cert", "rotate-ca", host="hostB")
    assert anna.answering_host() == anna.answering_host() == "hostB"
    assert old not in anna.stored()["cluster"]["ca"] and "own_ca" not in anna.stored()


def test_another_member_replies_when_the_host_fails(cluster, anna):
    with anna.start("events --watch") as watch:
        read_until(watch.stdout.fileno(), "hostA")
        cluster.lab.kill("hostB")
        anna("ha disarm --reason after-the-failure")
        read_until(watch.stdout.fileno(), "after-the-failure [anna")
    assert anna.stored()["fallback"] == host_address(anna.answering_host())
    anna("login --password-file password")
    for line in ("--host hostB list", "cert delete"):
        anna.refuses(line, Status.UNAVAILABLE)
