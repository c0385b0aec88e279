"""Certificates on three members and a worker: their names, their renewal, the rotation of the CA, the console's own."""

import json
import re
import subprocess

import pytest

from lab.support import replicated_disks
from lab.support.certificates import PKI, curl, make_console_certificate, openssl
from lab.support.labs import make_lab
from labkit.cluster import POOL, Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import TREE, host_address

MEMBERS, WORKER = ("hostA", "hostB", "hostC"), "hostD"
DAEMONS = ("clusterd", "gantry-agent", "gantry-httpd")
HOOK = TREE / "api/httpd/acme-hook"
DAY = 86400
LINE = "table ip line {{ chain input {{ type filter hook input priority 0; {}; }}; }}"
NARROW = LINE.format("tcp dport 8002 meta length > 1200 limit rate over 100 kbytes/second drop")
NO_REPLICATION = LINE.format("tcp dport 20000-29999 reject with tcp reset")


@pytest.fixture(scope="module")
def cluster():
    with make_lab("certificates", hosts=4) as lab:
        cluster = Cluster(lab, workers=[WORKER])
        cluster.printed = cluster.init()
        wait_until("hostA serves HTTPS", lambda: curl(cluster, "hostA", "hostA"), 30)
        for host in lab.hosts[1:]:
            cluster.join(host)
        wait_until("all have reported", lambda: len(certificates(cluster)) == 5, 30)
        yield cluster


def certificates(cluster):
    return {item["name"]: item for item in cluster.json("cert", "list", host="hostA")}


def conditions(cluster, host):
    found = json.loads(cluster.ctl("cluster", "verify", "-o", "json", host="hostA", check=False).stdout)["findings"]
    return {f["kind"] for f in found if host in f["subject"] and re.search(r"certificate|^ca-", f["kind"])}


def pids(cluster):
    return {(host, name): cluster.lab.services(host)[name]["pid"] for host in cluster.hosts for name in DAEMONS}


def pki_file(cluster, host, name):
    return cluster.lab.host_path(host, f"{PKI}/{name}").read_text()


def all_are_current(cluster):
    listed = certificates(cluster)
    return all(listed[f"host/{host}"]["state"] == "valid" for host in cluster.hosts)


def assert_tls_works_between_all(cluster):
    for host, other in zip(cluster.hosts, [*cluster.hosts[1:], cluster.hosts[0]]):
        cluster.ctl("--host", host_address(other), "cluster", "status", host=host)


def assert_no_private_key_is_shown(cluster, *keys):
    commands = [["events"], ["audit"], ["cert", "list"], ["host", "list"], ["cluster", "status"]]
    shown = "".join(cluster.whole_json(*command, host="hostA") for command in commands).encode()
    files = [*cluster.lab.state.glob("hosts/*/var-log-gantry/*.log"), *cluster.lab.state.glob("hosts/*/*/*.db*")]
    assert any(file.name == "audit.db" for file in files) and any(file.name == "clusterd.db" for file in files)
    shown += b"".join(file.read_bytes() for file in files)
    assert b"PRIVATE KEY" not in shown
    assert not [key for key in keys if key.split("\n")[2].encode() in shown]


def test_curl_accepts_address_that_init_prints(cluster):
    assert f"https://{host_address('hostA')}:8443/" in cluster.printed
    for host in cluster.hosts:
        assert curl(cluster, host, host_address(host)) and curl(cluster, host, host)
    assert not curl(cluster, "hostA", host_address("hostB"))


def set_migration_address(cluster, host, address):
    file = cluster.lab.host_path(host, "/etc/gantry/host.yaml")
    lines = [line for line in file.read_text().splitlines() if not line.startswith("migration_address")]
    file.write_text("\n".join([*lines, *([f"migration_address: {address}"] if address else []), ""]))
    cluster.lab.service(host, "restart", "gantry-agent")
    wait_until("the cluster knows it", lambda: cluster.host(host).get("migration_address", "") == address, 30)


def test_certificate_follows_full_name_and_addresses(cluster):
    before = pids(cluster)
    cluster.lab.exec(WORKER, ["hostname", f"{WORKER}.example.org"])
    with open(cluster.lab.host_state("hostB") / "hosts", "r+") as hosts:  # in place, because it is mounted
        text = hosts.read()
        hosts.seek(0)
        hosts.write(f"{host_address('hostB')} hostB.example.org hostB\n{text}")
    for host in WORKER, "hostB":
        wait_until(f"{host} has its full name", lambda host=host: curl(cluster, host, f"{host}.example.org"), 30)
    assert pids(cluster) == before

    set_migration_address(cluster, WORKER, "10.99.0.4")
    wait_until("it has its migration address", lambda: curl(cluster, WORKER, "10.99.0.4"), 30)
    # What a worker says about itself gives it nothing of another host.
    set_migration_address(cluster, WORKER, host_address("hostA"))
    cluster.lab.exec(WORKER, ["hostname", "hostB.example.org"])
    own = [WORKER, host_address(WORKER)]
    wait_until("only its own names are left", lambda: certificates(cluster)[f"host/{WORKER}"]["names"] == own, 30)
    assert curl(cluster, "hostA", host_address("hostA"))
    set_migration_address(cluster, WORKER, "")


def test_console_certificate_is_installed_without_restart(cluster, tmp_path):
    key, before = make_console_certificate(cluster, tmp_path), pids(cluster)

    def serves_it(host):
        return curl(cluster, host, "console.example.org", "/run/root.crt")

    assert "console.example.org" in cluster.ctl("cert", "set", "/run/chain.pem", "/run/key.pem", host="hostA").stdout
    assert serves_it("hostA") and not serves_it("hostB")
    assert curl(cluster, "hostA", "hostA") and curl(cluster, "hostA", host_address("hostA"))
    assert cluster.json("cert", "show", "console/hostA", host="hostA")["issuer"] == "CN=sub"
    for files, reason in [
        (["/run/chain.pem", "/run/sub.key"], "does not belong"),
        (["/run/wrong-chain.pem", "/run/key.pem"], "not signed by the next one"),
        (["/run/key.pem", "/run/key.pem"], "certificate is not in PEM"),
        (["/run/chain.pem"], "key is not in PEM"),
        (["/run/sub.crt", "/run/sub.key"], "no subject alternative name"),
    ]:
        refused = cluster.ctl("cert", "set", *files, host="hostA", check=False)
        assert refused.returncode == Status.BAD_DATA and reason in refused.stderr
    assert serves_it("hostA")
    assert "no chain" in cluster.ctl("cert", "set", "/run/own.crt", "/run/key.pem", host="hostA").stdout
    cluster.ctl("--host", host_address(WORKER), "cert", "set", "/run/both.pem", host="hostA")
    assert serves_it(WORKER)
    assert_no_private_key_is_shown(cluster, key)
    assert "console_certificate_set" in cluster.whole_json("audit", host="hostA")
    for host in "hostA", WORKER:
        cluster.ctl("cert", "delete", host=host)
        assert not serves_it(host) and curl(cluster, host, host)
    assert pids(cluster) == before


def test_api_installs_console_certificate_only_with_the_right(cluster, tmp_path):
    make_console_certificate(cluster, tmp_path)
    body = {"certificate": (tmp_path / "own.crt").read_text(), "key": (tmp_path / "key.pem").read_text()}

    def send(user, method, path, body=None):
        token = tokens[user]
        command = ["curl", "-sS", "--cacert", f"{PKI}/ca.crt", "-H", f"Authorization: Bearer {token}", "-X", method]
        command += ["-w", "%{http_code}", *(["--json", json.dumps(body)] if body is not None else [])]
        output = cluster.lab.exec("hostA", [*command, f"https://hostA:8443/api/v1/{path}"]).stdout
        return int(output[-3:]), output[:-3]

    tokens = {}
    for user, role in ("boss", "admin"), ("otto", "operator"):
        cluster.ctl("user", "create", user, "--no-password")
        cluster.ctl("grant", user, role)
        tokens[user] = cluster.ctl("token", "create", user, "--user", user).stdout.strip()
    assert send("otto", "PUT", "certificates/console", body)[0] == 403
    assert send("otto", "POST", "certificates/rotate-ca", {})[0] == 403
    assert send("boss", "PUT", "certificates/console", {**body, "key": "none"})[0] == 400
    assert send("boss", "PUT", "certificates/console", body)[0] == 200
    assert json.loads(send("otto", "GET", "certificates")[1])["hosts"][0]["certificates"]["console"]
    assert send("otto", "DELETE", "certificates/console")[0] == 403
    assert send("boss", "DELETE", "certificates/console")[0] == 200
    assert_no_private_key_is_shown(cluster, body["key"])


def test_hook_installs_certificates_of_acme_clients(cluster, tmp_path):
    """pebble runs on hostA, where it finds the name in /etc/hosts, and fetches the answer to each challenge."""
    name, lab, server = "acme.example.org", cluster.lab, "https://localhost:14000/dir"
    with open(lab.host_state("hostA") / "hosts", "a") as hosts:
        hosts.write(f"{host_address('hostA')} {name}\n")
    new = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=pebble"
    openssl(tmp_path, f"{new} -addext subjectAltName=DNS:localhost -keyout key.pem -out cert.pem")
    config = {"listenAddress": "localhost:14000", "managementListenAddress": "localhost:15000", "httpPort": 80}
    config |= {"certificate": f"{tmp_path}/cert.pem", "privateKey": f"{tmp_path}/key.pem"}
    (tmp_path / "pebble.json").write_text(json.dumps({"pebble": config}))
    env = ["env", "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "PEBBLE_AUTHZREUSE=0"]
    env += [f"LEGO_CA_CERTIFICATES={tmp_path}/cert.pem", f"CURL_CA_BUNDLE={tmp_path}/cert.pem"]
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    servers = [lab.spawn("hostA", [*env, "pebble", "-config", f"{tmp_path}/pebble.json"], **quiet)]
    seen = set()

    def fetches(*command):
        return lab.exec("hostA", [*env, "curl", "-fsS", *command], check=False).returncode == 0

    def assert_serves_new_certificate():
        fingerprint = certificates(cluster)["console/hostA"]["fingerprint"]
        assert fingerprint not in seen and curl(cluster, "hostA", name, "/run/pebble-root.crt")
        seen.add(fingerprint)

    try:
        root = ["-o", "/run/pebble-root.crt", "https://localhost:15000/roots/0"]
        wait_until("pebble listens", lambda: fetches(*root), 30)
        lego = [*env, "lego", "--server", server, "--path", f"{tmp_path}/lego", "--accept-tos"]
        lego += ["--email", "ops@example.org", "--domains", name, "--http"]
        lab.exec("hostA", [*lego, "run", "--run-hook", str(HOOK)])
        assert_serves_new_certificate()
        lab.exec("hostA", [*lego, "renew", "--days", "9999", "--no-random-sleep", "--renew-hook", str(HOOK)])
        assert_serves_new_certificate()

        challenges = tmp_path / "www/.well-known/acme-challenge"
        challenges.mkdir(parents=True)
        servers.append(lab.spawn("hostA", ["python3", "-m", "http.server", "-d", f"{tmp_path}/www", "80"], **quiet))
        wait_until("the web server listens", lambda: fetches(f"http://{name}/"), 30)
        (tmp_path / "config").write_text(f"CA={server}\nBASEDIR={tmp_path}\nWELLKNOWN={challenges}\n")
        dehydrated = [*env, "dehydrated", "--config", f"{tmp_path}/config", "--accept-terms", "--domain", name]
        lab.exec("hostA", [*dehydrated, "--cron", "--hook", str(HOOK)])
        assert_serves_new_certificate()
    finally:
        for process in servers:
            process.kill()
            process.wait()
    cluster.ctl("cert", "delete", host="hostA")


def test_ca_rotation_interrupts_no_migration_or_replication(cluster):
    lab = cluster.lab
    for host in cluster.hosts:
        lab.exec(host, ["mkdir", "-p", replicated_disks.DIRECTORY])
    cluster.ctl("pool", "create", POOL, f"dir:{replicated_disks.DIRECTORY}", "--replicas", "2")
    replicated_disks.add_guest(cluster)
    since = cluster.events()[-1]["id"]
    cluster.add_guest("mover", host="hostA", bare=True, disk=False, memory=32, mb=16, rate=0)
    old_ca, old_key, before = pki_file(cluster, "hostA", "ca.crt"), pki_file(cluster, "hostA", "ca.key"), pids(cluster)
    for name in "ca.crt", "host.crt", "host.key":
        cluster.put_file("hostA", f"/run/old-{name}", pki_file(cluster, "hostA", name))

    def old_certificate_is_accepted():
        client = "openssl s_client -quiet -cert /run/old-host.crt -key /run/old-host.key -connect hostB:8001"
        return "unknown ca" not in lab.exec("hostA", ["timeout", "2", *client.split()], check=False).stderr

    assert old_certificate_is_accepted()
    assert "worker" in cluster.ctl("cert", "rotate-ca", host=WORKER, check=False).stderr
    lab.exec(WORKER, ["nft", "-f", "-"], input=NARROW)
    task = cluster.ctl("migrate", "mover", WORKER, "--no-wait", "-o", "name").stdout.strip()
    wait_until("memory is copied", lambda: cluster.json("task", "show", task)["stage"] == "pre_copy", 30)
    cluster.ctl("cert", "rotate-ca", host="hostB")
    assert cluster.json("task", "show", task)["state"] == "running"
    lab.exec(WORKER, ["nft", "delete", "table", "ip", "line"])
    cluster.ctl("task", "watch", task)

    new_ca = certificates(cluster)["ca"]["pem"]
    assert new_ca != old_ca and all_are_current(cluster)
    wait_until("all trust only it", lambda: all(pki_file(cluster, h, "ca.crt") == new_ca for h in cluster.hosts), 30)
    wait_until("the old key is gone", lambda: all(old_key not in pki_file(cluster, h, "ca.key") for h in MEMBERS), 30)
    assert not lab.host_path(WORKER, f"{PKI}/ca.key").exists() and not old_certificate_is_accepted()
    assert all(curl(cluster, host, host, ca) for host in cluster.hosts for ca in (f"{PKI}/ca.crt", "/run/old-ca.crt"))
    cluster.ctl("migrate", "mover", "hostC")
    assert_tls_works_between_all(cluster)
    assert not [event for event in cluster.events() if event["kind"] == "replica-old" and event["id"] > since]

    # Both gantry-replica are older than their certificates.
    secondary = replicated_disks.roles(cluster)[1]
    lab.exec(secondary, ["nft", "-f", "-"], input=NO_REPLICATION)
    replicated_disks.wait_replica(cluster, "old")
    lab.exec(secondary, ["nft", "delete", "table", "ip", "line"])
    replicated_disks.wait_replica(cluster, "current")
    assert pids(cluster) == before
    assert_no_private_key_is_shown(cluster, old_key, pki_file(cluster, "hostA", "ca.key"))
    for guest in "mover", replicated_disks.GUEST:
        cluster.ctl("destroy", guest)


def test_hosts_that_missed_two_ca_rotations_get_certificates_when_they_return(cluster):
    token = cluster.ctl("cluster", "token", host="hostA").stdout.split()[-1]
    cluster.lab.kill("hostC", WORKER)
    wait_until("they are missed", lambda: not cluster.is_online("hostC") and not cluster.is_online(WORKER), 60)
    for host in "hostA", "hostB":
        cluster.ctl("cert", "rotate-ca", host=host)
    assert certificates(cluster)["host/hostC"]["state"] == "outdated"
    cluster.switch_on("hostC", WORKER)
    wait_until("they have new certificates", lambda: all_are_current(cluster), 60)
    wait_until("the members have one key", lambda: len({pki_file(cluster, h, "ca.key") for h in MEMBERS}) == 1, 30)
    assert_tls_works_between_all(cluster)

    # The token names a CA that is retired.
    cluster.lab.kill(WORKER)
    cluster.lab.wipe(WORKER)
    cluster.lab.on(WORKER)
    wait_until("it is lost", lambda: cluster.host(WORKER, seen_from="hostA")["state"] != "online", 60)
    cluster.ctl("fence", "confirm", WORKER, "--yes", host="hostA")
    own = ["--host-name", WORKER, "--address", host_address(WORKER), "--uplink", "eth1", "--accel", cluster.accel]
    cluster.enroll("join", host_address("hostA"), "--worker", "--replace", "--token", token, *own, host=WORKER)
    wait_until("it has reported", lambda: f"host/{WORKER}" in certificates(cluster), 30)
    assert all_are_current(cluster)


def test_certificates_are_renewed_and_their_end_is_a_condition(cluster, tmp_path):
    lab = cluster.lab

    def go_to(day):
        for host in cluster.hosts:
            lab.clock(host, day * DAY)

    def wait_conditions(host, *kinds):
        wait_until(f"{host} has {kinds}", lambda: conditions(cluster, host) == set(kinds), 90)

    def wait_renewed(hosts):
        old = {host: pki_file(cluster, host, "host.crt") for host in hosts}
        return lambda: wait_until("renewed", lambda: all(pki_file(cluster, h, "host.crt") != old[h] for h in hosts), 60)

    go_to(0)
    for host in cluster.hosts:
        lab.service(host, "restart", "gantry-agent")
        lab.service(host, "restart", "clusterd")
        cluster.wait_online(host)
    make_console_certificate(cluster, tmp_path)
    cluster.ctl("cert", "set", "/run/both.pem", host="hostA")
    go_to(80)
    wait_conditions("hostA", "console-certificate-expiring")
    renewed = wait_renewed(cluster.hosts)
    go_to(400)
    renewed()
    wait_conditions("hostA", "console-certificate-expired")
    assert "has expired" in cluster.ctl("cert", "set", "/run/both.pem", host="hostA", check=False).stderr
    cluster.ctl("cert", "delete", host="hostA")

    # hostB cannot write its certificate.
    lab.exec("hostB", ["mount", "--bind", f"{PKI}/host.crt", f"{PKI}/host.crt"])
    go_to(1100)
    wait_conditions("hostB", "certificate-expiring", "certificate-renewal-failing")
    go_to(1200)
    wait_conditions("hostB", "certificate-expired", "certificate-renewal-failing")
    lab.exec("hostB", ["umount", f"{PKI}/host.crt"])
    wait_conditions("hostB")

    go_to(3600)
    wait_conditions("hostA", "ca-expiring")
    # The worker is away until its certificate and the CA have expired.
    lab.service(WORKER, "stop", "clusterd")
    go_to(5000)
    wait_conditions("hostA", "ca-expired")
    lab.service(WORKER, "start", "clusterd")
    cluster.wait_online(WORKER)
    cluster.ctl("cert", "rotate-ca", host="hostA")
    for host in cluster.hosts:
        wait_conditions(host)
    # clusterctl has the real clock, so the daemons have to show that they accept each other.
    lab.service(WORKER, "restart", "clusterd")
    wait_until("the worker follows a member", lambda: cluster.is_quorate(WORKER), 60)


def test_cluster_is_restored_from_backup_after_ca_rotation(cluster, tmp_path):
    old_ca = pki_file(cluster, "hostA", "ca.crt")
    cluster.ctl("cert", "rotate-ca", host="hostA")
    cluster.ctl("cluster", "backup", tmp_path / "backup", cluster.passphrase("hostA"), host="hostA")
    new_ca = certificates(cluster)["ca"]["pem"]
    cluster.lab.kill(*cluster.hosts)
    cluster.lab.wipe("hostA")
    cluster.lab.on("hostA")
    own = ["--host-name", "hostA", "--address", host_address("hostA"), "--uplink", "eth1", "--accel", cluster.accel]
    cluster.ctl("cluster", "restore", tmp_path / "backup", *own, cluster.passphrase("hostA"), host="hostA")
    wait_until("it has the chain", lambda: old_ca in pki_file(cluster, "hostA", "host.crt"), 30)
    assert pki_file(cluster, "hostA", "ca.crt") == new_ca
    cluster.ctl("cluster", "token", host="hostA")


def test_member_without_the_key_of_the_ca_refuses_rotation_and_cluster_backup(tmp_path):
    with make_lab("no-ca-key", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.init()
        wait_until("the CA is recorded", lambda: "ca" in certificates(cluster), 30)
        key = lab.host_path("hostA", f"{PKI}/ca.key")
        key.unlink()
        assert_refused(cluster.ctl("cert", "rotate-ca", check=False), Status.UNAVAILABLE, "try again")
        key.write_text(pki_file(cluster, "hostA", "host.key"))  # as useless as that of an earlier CA
        backup = cluster.ctl("cluster", "backup", tmp_path / "backup", cluster.passphrase("hostA"), check=False)
        assert_refused(backup, Status.UNAVAILABLE, "newest CA")
