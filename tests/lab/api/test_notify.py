"""Notifications, with a real mail server and a webhook's receiver in the hub."""

import hashlib
import hmac
import json
import re

import pytest

from lab.support import notify_servers
from lab.support.failover import leader, make_cluster, move
from lab.support.labs import make_lab
from labkit.cluster import wait_until
from labkit.layout import HUB_ADDRESS as HUB

FILES = {
    "password": notify_servers.PASSWORD,
    "wrong": "wrong-password",
    "url": f"https://{HUB}/hooks/path-of-the-chat",
    "key": "key-that-signs",
    "header": "Authorization: Bearer token-of-the-chat",
}
SECRETS = [notify_servers.PASSWORD, "path-of-the-chat", "key-that-signs", "token-of-the-chat"]
CA = ["--ca-file", "/run/ca"]
LOGIN = ["--user", notify_servers.USER, "--password-file", "/run/password"]


class Servers:
    def __init__(self, directory):
        self.directory = directory

    def got(self, way):
        return notify_servers.received(self.directory, way)

    def mails(self):
        return notify_servers.mails(self.directory)

    def hooks(self):
        return [json.loads(got["data"]) for got in self.got("hook")]

    def forget(self):
        (self.directory / "got").write_text("")

    def wait_mail(self, expected):
        def find():
            return next((mail for mail in self.mails() if expected in mail["Subject"] + mail.get_content()), None)

        return wait_until(f"a mail with '{expected}'", find, 90)


@pytest.fixture(scope="module")
def cluster():
    with make_lab("notify") as lab:
        cluster = make_cluster(lab, {})
        cluster.add_guest("web1", host=leader(cluster), memory=128, mb=8, rate=1, volume_mib=16, wait=False)
        cluster.ctl("cluster", "set", "notify-after=1h")
        yield cluster


@pytest.fixture(scope="module")
def hub(cluster):
    directory = cluster.lab.state / "notify"
    with notify_servers.running(cluster.lab, directory):
        for name, text in {**FILES, "ca": (directory / "server.crt").read_text()}.items():
            cluster.put_file("hostA", f"/run/{name}", text + "\n")
        yield Servers(directory)


@pytest.fixture
def servers(cluster, hub):
    """With the targets ops and chat, and without old messages."""
    if not targets(cluster):
        add(cluster, "ops", "mail:ops@example.org,gone@example.org", "--server", f"smtps://{HUB}", *LOGIN, *CA)
        add(cluster, "chat", "file:/run/url", "--signing-key-file", "/run/key", "--header-file", "/run/header", *CA)
    wait_until("no message waits", lambda: not any(t["progress"]["waiting"] for t in targets(cluster).values()), 90)
    hub.forget()
    return hub


def add(cluster, *arguments):
    cluster.ctl("notify", "create", *arguments, host="hostA")


def targets(cluster):
    return {target["name"]: target for target in cluster.json("notify", "list")}


def tried(cluster, *target):
    """Returns whether the test of this target succeeds, and what it prints."""
    cluster.ctl("notify", "set" if "trial" in targets(cluster) else "create", "trial", *target, host="hostA")
    done = cluster.ctl("notify", "test", "trial", host="hostB", check=False)
    return done.returncode == 0, done.stdout + done.stderr


def test_notification_test_reports_server_response(cluster, hub):
    to = ["mail:ops@example.org", "--server"]
    queued = "hostB has sent a test message; the server answered: 250 2.0.0 queued in the hub"
    for target, works, expected in [
        ([*to, f"smtps://{HUB}", *LOGIN, *CA], True, queued),
        ([*to, f"smtp://{HUB}:587", *LOGIN, *CA], True, queued),
        ([*to, f"smtp://{HUB}", "--no-tls", "--from", "lab@example.org"], True, queued),
        ([*to, f"smtp://{HUB}", *LOGIN, *CA], False, "STARTTLS not supported"),
        ([*to, f"smtps://{HUB}", *LOGIN], False, "--ca-file"),
        ([*to, f"smtps://{HUB}", *LOGIN[:-1], "/run/wrong", *CA], False, "the server answered: 535"),
        ([*to, f"smtps://{HUB}:1"], False, "Failed to connect"),
        (["mail:ops@example.org,gone@example.org", "--server", f"smtp://{HUB}", "--no-tls"], False, "no such mailbox"),
        (["file:/run/url", *CA], True, "the server answered: HTTP 200 ok"),
        (["file:/run/url"], False, "--ca-file"),
        ([f"https://{HUB}/old/path-of-the-chat", *CA], False, "the server answered: HTTP 404\n"),
    ]:
        worked, output = tried(cluster, *target)
        assert worked == works and expected in output, (target, output)
    cluster.ctl("notify", "delete", "trial")
    assert [got["sender"] for got in hub.got("mail")] == [notify_servers.USER, notify_servers.USER, "lab@example.org"]
    assert {mail["Subject"] for mail in hub.mails()} == {"[demo] test of the notification target trial"}
    assert [hook["severity"] for hook in hub.hooks()] == ["info"]


def test_notification_secrets_are_stored_but_never_shown(cluster, servers):
    exported = cluster.ctl("cluster", "export").stdout
    cluster.put_file("hostA", "/run/cluster.yaml", exported)
    assert "nothing to change" in cluster.ctl("cluster", "apply", "/run/cluster.yaml", host="hostA").stdout
    cluster.put_file("hostA", "/run/cluster.yaml", exported.replace("for: all", "for: errors", 1))
    cluster.ctl("cluster", "apply", "/run/cluster.yaml", host="hostA")
    assert targets(cluster)["chat"]["errors_only"]
    cluster.ctl("notify", "test", "chat")
    (got,) = servers.got("hook")
    signature = hmac.new(FILES["key"].encode(), got["data"].encode(), hashlib.sha256).hexdigest()
    assert got["path"] == "/hooks/path-of-the-chat" and got["headers"]["Authorization"] == "Bearer token-of-the-chat"
    assert got["headers"]["X-Gantry-Signature"] == f"sha256={signature}"
    commands = (["notify", "list"], ["notify", "list", "-o", "json"], ["events"], ["cluster", "export", "--state"])
    shown = exported + "".join(cluster.ctl(*what).stdout for what in commands)
    shown += "".join(log.read_text(errors="replace") for log in cluster.lab.state.glob("hosts/*/*/clusterd.log"))
    assert f"webhook at https://{HUB} " in shown and not [secret for secret in SECRETS if secret in shown]


def test_mail_outage_queues_notification_and_alerts_webhook(cluster, servers):
    cluster.lab.exec("hostA", ["mkdir", "/run/backups"])
    cluster.ctl("repo", "create", "nas", "dir:/run/backups", "--key-file", "/run/nas.key", host="hostA")
    cluster.lab.exec("hostA", ["rm", "-r", "/run/backups"])
    (servers.directory / "mail-down").touch()
    assert cluster.ctl("backup", "create", "web1", check=False).returncode != 0
    cluster.ctl("repo", "delete", "nas")  # or it would be a finding of its own
    cluster.ctl("cluster", "set", "notify-after=1")
    wait_until("the chat hears of it", lambda: any("notification ops" in h["body"] for h in servers.hooks()), 90)
    assert re.search(r"FAILING since .*451 4.3.0 the\s+disk\s+is\s+full", cluster.ctl("notify", "list").stdout, re.S)
    assert "notify-failing" in cluster.ctl("cluster", "verify", "-o", "name", check=False).stdout
    (servers.directory / "mail-down").unlink()
    servers.wait_mail("backup of web1 to nas")
    wait_until("all is delivered", lambda: not targets(cluster)["ops"]["progress"]["waiting"], 90)
    assert sum("backup of web1 to nas" in mail.get_content() for mail in servers.mails()) == 1
    assert "notify-failing" not in cluster.ctl("cluster", "verify", "-o", "name", check=False).stdout


def raise_alert(cluster, subject, text):
    """Records an event that is worth a message."""
    host = leader(cluster)
    event = {"severity": "error", "subject": subject, "kind": "backup-failed", "text": text}
    token = cluster.ctl("token", "create", subject, "--user", "alerter").stdout.strip()
    curl = ["curl", "-fsS", "--cacert", "/etc/gantry/pki/ca.crt", "-H", f"Authorization: Bearer {token}"]
    cluster.lab.exec(host, [*curl, "--json", json.dumps(event), f"https://{host}:8443/api/v1/events"])


def test_refused_notification_blocks_no_later_one(cluster, servers):
    def progress(key):
        return [targets(cluster)[name]["progress"][key] for name in ("ops", "chat")]

    def refusals():
        log = cluster.lab.host_path(leader(cluster), "/var/log/gantry/clusterd.log").read_text()
        return set(re.findall(r"(\d+) could not be sent to (\w+): .*(?:554|400)", log))

    def raise_refused_alert(subject, text):
        before = refusals()
        raise_alert(cluster, subject, text)
        wait_until("both refuse it", lambda: {name for _, name in refusals() - before} == {"ops", "chat"}, 60)

    cluster.ctl("cluster", "set", "notify-after=1")
    cluster.ctl("user", "create", "alerter", "--no-password")
    cluster.ctl("grant", "alerter", "admin")
    refuse = servers.directory / "refuse"
    refuse.write_text("UNWANTED")

    # The title has only the beginning of the text.
    raise_alert(cluster, "long", "x " * 60 + "UNWANTED")
    assert "has refused the whole text" in servers.wait_mail("x x x").get_content()
    wait_until("the chat gets the title", lambda: any("x x x" in h["title"] for h in servers.hooks()), 60)

    raise_refused_alert("spam", "UNWANTED")
    raise_alert(cluster, "later", "this one matters")
    servers.wait_mail("this one matters")
    wait_until("the chat gets it", lambda: any("this one matters" in h["body"] for h in servers.hooks()), 60)
    wait_until("the refused one is counted", lambda: progress("refused") == [1, 1], 30)
    assert "(1 refused)" in cluster.ctl("notify", "list").stdout

    # Servers that refuse everything lose nothing.
    refuse.write_text(".")
    for subject in "first", "second":
        raise_refused_alert(subject, f"the {subject} of the outage")
    refuse.unlink()
    servers.wait_mail("the second of the outage")
    servers.wait_mail("the first of the outage")
    wait_until("all is delivered", lambda: progress("waiting") == [0, 0], 90)
    assert progress("refused") == [1, 1]


def test_leader_host_failure_sends_one_summary_notification(cluster, servers):
    victim = leader(cluster)
    move(cluster, "web1", victim)
    cluster.ctl("cluster", "set", "notify-after=1h")
    cluster.lab.kill(victim)
    mail = servers.wait_mail("was lost")
    text = mail.get_content()
    print(mail["Subject"], text, sep="\n")
    assert mail["Subject"] == f"[demo] ERROR: {victim} was lost: 1 domain runs again"
    assert re.search(rf"- {victim} was lost at .* It was fenced after .*fence_lab", text)
    assert re.search(rf"- web1 on {cluster.domain('web1')['host']}, after [\d.]+ m?s", text)
    assert f"ERROR host {victim}: dead" in text
    # A later finding is told after all that the incident could still cause.
    cluster.ctl("objective", "set", "web1", "--rpo", "1d", "--rto", "1h")
    cluster.ctl("cluster", "set", "notify-after=1")
    servers.wait_mail("no plan backs it up")
    wait_until("the chat has it", servers.hooks, 90)
    assert [one.get_content() for one in servers.mails() if victim in one.get_content()] == [text]
    assert [f"<{hook['id']}@example.org>" for hook in servers.hooks() if victim in hook["body"]] == [mail["Message-ID"]]


def test_new_leader_resends_notification_with_same_deduplication_key(cluster, servers):
    cluster.ctl("cluster", "set", "notify-after=1")
    for host in [host["name"] for host in cluster.status() if host["power"] != "on"]:
        cluster.switch_on(host)
        assert "Problems that are gone" in servers.wait_mail(f"- host {host}: dead").get_content()
    victim = leader(cluster)
    (servers.directory / "hook-hangs").touch()
    cluster.put_file("hostA", "/run/ca", (servers.directory / "server.crt").read_text())
    add(cluster, "slow", f"https://{HUB}/hooks/slow", *CA)
    cluster.ctl("host", "cordon", victim)

    def keys():
        return [got["headers"]["Idempotency-Key"] for got in servers.got("hook") if got["path"] == "/hooks/slow"]

    wait_until("the receiver has the request", keys, 90)
    servers.wait_mail("it accepts no new domains")  # is not delayed by the other target
    cluster.lab.kill(victim)
    (servers.directory / "hook-hangs").unlink()
    wait_until("the next leader has sent it", lambda: len(keys()) > 1, 90)
    assert keys()[0] == keys()[1]
    cluster.switch_on(victim)


def test_last_host_sends_quorum_loss_notification(cluster, servers):
    cluster.lab.kill("hostA", "hostB")
    assert servers.wait_mail("has no quorum")["Subject"] == "[demo] ERROR: hostC has no quorum"
