"""`clusterctl report` has all hosts and no secret, also in a broken cluster. hostC is a worker."""

import base64
import json
import os
import re
import subprocess

import pytest

from lab.support.bug_report import collect, hosts_in, missing_in, unpack
from lab.support.certificates import PKI, make_console_certificate
from lab.support.labs import make_lab
from lab.support.terminal import read_until
from labkit.cluster import STORE, Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import host_address

MARK = "hush"  # in each secret that a user chooses
CEPH_KEY = base64.b64encode(b"\1\0" + bytes(8) + b"\x10\0" + b"only a test key.").decode()
REPOSITORY_KEY = b"harmless marker of thirty-two b."
PLANT = f"""
    cd /run
    for kind in user mail sign oidc s3 chap phrase; do echo hush-of-the-$kind > $kind.txt; done
    echo 'X-Key: hush-header' > header.txt
    echo {REPOSITORY_KEY.hex()} > repo.txt
    echo {CEPH_KEY} > ceph.txt
    clusterctl user create anna --password-file user.txt
    clusterctl notify create mail mail:ops@example.org --server smtps://127.0.0.1:9 --user u --password-file mail.txt
    clusterctl notify create hook https://127.0.0.1:9/hush-hook --signing-key-file sign.txt --header-file header.txt
    clusterctl oidc set https://127.0.0.1:9 --client-id c --secret-file oidc.txt
    clusterctl fence set hostC fence_lab ip=127.0.0.1 plug=hostC password=hush-fence apikey=hush-api
    clusterctl repo create nas nfs://{STORE}/pool/nas --key-file repo.txt
    clusterctl backup create web1
    clusterctl cert set both.pem
    clusterctl notes web1 hush-notes
    clusterctl set-data web1 login hush-xenstore
    clusterctl cluster backup cluster.backup --passphrase-file phrase.txt
    clusterctl pool create ceph rbd:vms@127.0.0.1:9 --user gantry --key-file ceph.txt --force
    clusterctl pool create san iscsi://127.0.0.1/iqn.2026-12.lab:san --chap-user u --chap-secret-file chap.txt --force
"""
# Nothing listens there. Messages about failures are where secrets tend to slip out.
FAILING = [
    "notify test mail",
    "notify test hook",
    "oidc test",
    "fence test hostC",
    "vol import vms/image https://u:hush-url@127.0.0.1:9/a.qcow2?signature=hush-query",
    "repo create s3 s3://127.0.0.1:9/bucket --key-file /run/repo.txt --access-key a --secret-key-file /run/s3.txt",
]


def encodings(key):
    return [key[:24].hex(), base64.b64encode(key[:24]).decode()]


def append_to_log(cluster, host, name, text):
    with cluster.lab.host_path(host, f"/var/log/gantry/{name}.log").open("a") as log:
        print(text, file=log)


def enroll_totp(cluster):
    pipes = {"stdin": subprocess.PIPE, "stderr": subprocess.PIPE}
    with cluster.lab.spawn("hostA", ["clusterctl", "mfa", "create", "anna", "phone"], **pipes) as enroll:
        secret = read_until(enroll.stderr.fileno(), "shows: ").split("app: ")[1].split()[0]
        enroll.communicate(subprocess.check_output(["oathtool", "--totp", "--base32", secret]))
    assert enroll.returncode == 0
    return secret


def plant_secrets(cluster, directory):
    """Returns what no report may contain."""
    lab = cluster.lab
    config = ["vfb = ['vnc=1,vncpasswd=hush-vnc']", r'gantry_user_data = "#cloud-config\nruncmd: [hush-data]\n"']
    config += ["gantry_cloud_init = ['password=$6$salt$" + "hush".ljust(86, "x") + "']"]
    cluster.add_guest("web1", host="hostC", at="hostA", bare=True, memory=32, mb=4, rate=0, volume_mib=4, more=config)
    append_to_log(cluster, "hostC", "console-web1", "hush-console")
    keys = [make_console_certificate(cluster, directory), lab.host_path("hostA", f"{PKI}/ca.key").read_text()]
    keys += [lab.host_path(host, f"{PKI}/host.key").read_text() for host in cluster.hosts]
    lab.store_path("nas").mkdir()
    for host in cluster.hosts:  # the real one would change this machine's /etc/iscsi
        lab.exec(host, ["ln", "-s", "/bin/false", "/run/lab/bin/iscsiadm"])
    lab.exec("hostA", ["sh", "-exc", PLANT], timeout=180)
    for command in FAILING:
        assert cluster.ctl(*command.split(), check=False).returncode not in (0, Status.USAGE), command
    tokens = [cluster.admin_token(), cluster.ctl("cluster", "token").stdout.split()[-1]]
    tokens += [cluster.ctl("peer", "allow", "south", "--pool", "vms").stdout.strip(), enroll_totp(cluster)]
    secrets = [MARK, CEPH_KEY, "$y$", *tokens, *(key.splitlines()[1] for key in keys), *encodings(REPOSITORY_KEY)]
    return secrets + encodings(lab.host_path("hostA", "/etc/corosync/authkey").read_bytes())


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with make_lab("bug-report") as lab:
        cluster = Cluster(lab, workers=["hostC"])
        cluster.create_all(fence=False)
        cluster.secrets = plant_secrets(cluster, tmp_path_factory.mktemp("keys"))
        argv = ["sh", "-c", "read line", "hush-argument"]
        with lab.spawn("hostA", argv, stdin=subprocess.PIPE):
            yield cluster


def checked(cluster, report):
    print(report["missing.txt"])
    for path, text in report.items():
        for secret in cluster.secrets:
            assert not [line for line in text.splitlines() if secret in line], path
    return report


def report_of(cluster, host, *options):
    return checked(cluster, collect(cluster.lab, host, *options))


def post(cluster, host, token, body):
    """Returns the status and the body."""
    curl = ["curl", "-sSk", "-w", "%{http_code}", "-H", f"Authorization: Bearer {token}", "--json", json.dumps(body)]
    output = cluster.lab.exec("hostA", [*curl, f"https://{host}:8443/api/v1/cluster/report"], text=False).stdout
    return int(output[-3:]), output[:-3]


def test_report_has_logs_and_state_of_all_hosts_and_no_secret(cluster, tmp_path):
    file = tmp_path / "report.tar.gz"
    assert cluster.json("report", file) == {"name": str(file), "missing": []}
    assert file.stat().st_mode & 0o777 == 0o600
    assert_refused(cluster.ctl("report", file, check=False), Status.EXISTS, "--force")
    report = checked(cluster, unpack(file.read_bytes()))
    for host in cluster.hosts:
        assert host in report[f"hosts/{host}/host.yaml"] and report[f"hosts/{host}/clusterd.log"]
    assert "qemu-system" in report["hosts/hostC/qemu-web1.log"] and "web1" in report["cluster/events.txt"]
    (tmp_path / "state.json").write_text(report["cluster/state.json"])
    assert "web1" in cluster.ctl("plan", "drain", "hostC", "--state", tmp_path / "state.json").stdout
    assert "bug_report" in cluster.ctl("audit").stdout


def test_secret_that_was_logged_by_mistake_is_redacted(cluster):
    append_to_log(cluster, "hostC", "make-bridge", f"<hush-fence> <{REPOSITORY_KEY.hex()}> password=hush-unknown")
    report = report_of(cluster, "hostA", "--only", "hostC")
    cluster.lab.host_path("hostC", "/var/log/gantry/make-bridge.log").unlink()
    assert report["hosts/hostC/make-bridge.log"] == "<[redacted]> <[redacted]> password=[redacted]\n"
    assert hosts_in(report) == ["hostC"]


def test_report_needs_the_right_cluster(cluster):
    cluster.ctl("grant", "anna", "operator")
    token = cluster.ctl("token", "create", "anna", "--user", "anna").stdout.strip()
    assert post(cluster, "hostA", token, {})[0] == 403
    for user in ["env", f"GANTRY_TOKEN={token}"], ["setpriv", "--reuid=65534"]:
        assert_refused(cluster.lab.exec("hostA", [*user, "clusterctl", "report", "-"], check=False), Status.PERMISSION)
    assert post(cluster, "hostA", cluster.admin_token(), {"hosts": ["hostX"]})[0] == 404


def test_root_of_worker_gets_only_its_own_files(cluster):
    report = report_of(cluster, "hostC")
    assert hosts_in(report) == ["hostC"] and "hosts" in missing_in(report)
    through_member = ["clusterctl", "--host", host_address("hostA"), "report", "-"]
    assert_refused(cluster.lab.exec("hostC", through_member, check=False), Status.PERMISSION, "worker")


def test_huge_log_is_shortened_and_arrives_through_the_api_of_a_worker(cluster):
    append_to_log(cluster, "hostB", "gantry-domains", base64.encodebytes(os.urandom(15 << 20)).decode() + "the end")
    status, archive = post(cluster, "hostC", cluster.admin_token(), {"hosts": ["hostB"]})
    cluster.lab.host_path("hostB", "/var/log/gantry/gantry-domains.log").unlink()
    assert status == 200, archive
    report, path = unpack(archive), "hosts/hostB/gantry-domains.log"
    assert report[path].endswith("the end\n") and 8 << 20 < len(report[path]) < 16 << 20
    assert missing_in(report) == {path}


def test_hanging_command_is_named_and_interrupted_report_leaves_no_process(cluster):
    def runs(program):
        return cluster.lab.exec("hostB", ["pgrep", "-x", program], check=False).stdout

    cluster.lab.exec("hostB", ["install", "/dev/stdin", "/run/lab/bin/lscpu"], input="#!/bin/sh\nexec sleep 999\n")
    with cluster.start_ctl("report", "-", "--only", "hostB", host="hostA") as interrupted:
        wait_until("the command hangs", lambda: runs("sleep"), 60)
        assert_refused(cluster.ctl("report", "-", host="hostA", check=False), Status.RETRY, "another report")
        interrupted.kill()
    wait_until("all has ended", lambda: not runs("gantry-report") and not runs("sleep"), 60)
    assert missing_in(report_of(cluster, "hostA", "--only", "hostB")) == {"hosts/hostB/cpu.txt"}
    cluster.lab.exec("hostB", ["rm", "/run/lab/bin/lscpu"])


def test_report_does_not_wait_for_a_hanging_local_clusterd(cluster):
    cluster.lab.service("hostB", "pause", "clusterd")
    report = report_of(cluster, "hostB")
    cluster.lab.service("hostB", "restart", "clusterd")
    assert hosts_in(report) == cluster.hosts and "web1" in report["cluster/state.json"]
    cluster.wait_online("hostB")


def test_report_needs_neither_quorum_nor_local_daemons(cluster):
    for host, daemon in ("hostA", "clusterd"), ("hostA", "gantry-agent"), ("hostC", "clusterd"):
        cluster.lab.service(host, "stop", daemon)
    wait_until("hostB has no quorum", lambda: not cluster.is_quorate("hostB"), 60)
    report = report_of(cluster, "hostA")
    assert hosts_in(report) == cluster.hosts and json.loads(report["cluster/state.json"])["host"] == "hostB"
    assert re.search("^cluster/state.json: .* quorum", report["missing.txt"], re.M)


def test_dead_and_hanging_hosts_are_named(cluster):
    cluster.lab.kill_silently("hostA")
    cluster.lab.freeze("hostC")
    report = report_of(cluster, "hostB")
    assert hosts_in(report) == ["hostB"] and {"hosts/hostA", "hosts/hostC"} <= missing_in(report)
    cluster.lab.service("hostB", "stop", "clusterd")
    report = report_of(cluster, "hostB", "--only", "hostB")
    assert report["hosts/hostB/clusterd.log"] and "cluster" in missing_in(report)
