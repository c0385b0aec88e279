"""Workers: hosts without corosync and log, beside three members. The guests have no operating system."""

import subprocess
import time

import pytest

from lab.support.labs import make_lab
from lab.support.packet_filter import dropped
from labkit.cluster import Cluster, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import HOST_BIN, host_address
from lab.api.test_api import Api

MEMBERS = ("hostA", "hostB", "hostC")
WORKERS = ("hostD", "hostE")
BARE = {"bare": True, "memory": 64, "mb": 4, "rate": 1}
LOST_S, RETURN_S = 5, 23  # lib/base/deadlines.h
WORKER_FILE = "/var/lib/gantry/worker"
USAGE_FILE = "/var/lib/gantry/usage.db"
MEMBER_FILES = (
    "/etc/corosync/corosync.conf",
    "/etc/corosync/authkey",
    "/etc/gantry/pki/ca.key",
    "/var/lib/gantry/clusterd.db",
)


@pytest.fixture(scope="module")
def cluster():
    """web1 runs on hostD, with a volume. Each test leaves it so."""
    with make_lab("workers", hosts=5) as lab:
        cluster = Cluster(lab, workers=WORKERS)
        cluster.create_all()
        cluster.add_guest("web1", host="hostD", at="hostD", **BARE)
        yield cluster


def files_of(cluster, host):
    return {path for path in (WORKER_FILE, *MEMBER_FILES) if cluster.lab.host_path(host, path).exists()}


def wait_role(cluster, host, role):
    """Until its files and its corosync are those of the role."""
    files = {WORKER_FILE} if role == "worker" else set(MEMBER_FILES)
    wait_until(f"{host} has the files of a {role}", lambda: files_of(cluster, host) == files, 30)
    assert bool(cluster.lab.services(host)["corosync"]["pid"]) == (role == "member")
    assert cluster.host(host)["role"] == role


def ticks(cluster, name="web1"):
    return cluster.lab.observer.wait_tick(cluster.guests[name], timeout=30)


def run_of(cluster, name="web1"):
    """What stays the same while nobody starts or moves the domain."""
    domain = cluster.domain(name)
    return domain["state"], domain["host"], domain["generation"]


def uses_usage_file(cluster, host):
    """Whether its clusterd has the file open. A worker that was once a member still has the file."""
    pid = cluster.lab.services(host)["clusterd"]["pid"]
    # find fails if clusterd closes another file meanwhile.
    return bool(cluster.lab.exec(host, ["find", f"/proc/{pid}/fd", "-lname", USAGE_FILE], check=False).stdout)


def now_ms():
    return time.time() * 1000


def move_home(cluster):
    if cluster.domain("web1")["host"] != "hostD":
        cluster.ctl("migrate", "web1", "hostD")


def test_worker_has_no_corosync_no_log_and_no_keys(cluster):
    for host in WORKERS:
        wait_role(cluster, host, "worker")
        assert cluster.lab.services(host)["corosync"]["starts"] == 0
        assert "corosync" not in cluster.lab.host_path(host, "/var/log/gantry/clusterd.log").read_text()
        assert host not in cluster.lab.host_path("hostA", MEMBER_FILES[0]).read_text()
    status = cluster.cluster_status("hostD")
    assert status["worker"] and status["follows"] in MEMBERS
    assert tuple(member["name"] for member in status["members"]) == MEMBERS
    assert "2 of 2 online" in cluster.ctl("cluster", "status").stdout
    assert 'gantry_host_role{host="hostE",role="worker"} 1' in cluster.ctl("metrics").stdout
    found = set(cluster.ctl("cluster", "verify", "-o", "name", check=False).stdout.split())
    assert not found & {"host-awaited", "not-synced", "host-not-online", "role"}


def test_worker_refers_member_only_commands_to_members(cluster):
    backup = ["backup", "/run/backup", cluster.passphrase("hostD")]
    for args in (["token"], backup, ["recover", "hostA", "--yes"]):
        done = cluster.ctl("cluster", *args, host="hostD", check=False)
        assert_refused(done, Status.CONSTRAINT, "hostD", "hostA, hostB, hostC")
    done = cluster.ctl("--host", host_address("hostA"), "cluster", *backup, host="hostD", check=False)
    assert_refused(done, Status.PERMISSION, "hostD", "worker")


def test_domains_migrate_between_workers_and_members(cluster):
    began = time.monotonic()
    for host in ("hostE", "hostB", "hostD"):
        cluster.ctl("migrate", "web1", host, host="hostE")
        assert cluster.domain("web1", "hostE")["host"] == host and ticks(cluster)
    assert not cluster.lab.observer.faults(cluster.guests["web1"], since=began)


def test_worker_host_runs_domain_on_virtual_network_and_can_be_drained(cluster):
    cluster.ctl("net", "create", "quiet", "isolated", host="hostE")
    config = cluster.guest_config("lone", "10.80.0.99", disk=False, **BARE).replace("['']", "['bridge=quiet']")
    cluster.put_file("hostE", "/run/lone.cfg", config)
    cluster.ctl("create", "/run/lone.cfg", "--host", "hostE", host="hostE")
    cluster.ctl("host", "drain", "hostE", host="hostE")
    assert cluster.wait_state("lone", "running")["host"] != "hostE"
    cluster.ctl("host", "return", "hostE", "--stay")
    cluster.ctl("destroy", "lone")


def test_worker_whose_clusterd_restarts_is_not_fenced(cluster):
    before, began = run_of(cluster), now_ms()
    cluster.lab.service("hostD", "kill", "clusterd")
    cluster.wait_online("hostD")
    assert run_of(cluster) == before and ticks(cluster)
    assert not cluster.events("host-dead", began)


def test_worker_without_clusterd_is_not_fenced(cluster):
    before, began = run_of(cluster), now_ms()
    cluster.lab.service("hostD", "pause", "clusterd")
    wait_until("the leader asks its agent", lambda: cluster.events("clusterd-gone", began), 30)
    cluster.lab.service("hostD", "cont", "clusterd")
    cluster.lab.service("hostD", "stop", "clusterd")
    time.sleep(RETURN_S + 3)
    cluster.lab.service("hostD", "stop", "gantry-agent")
    time.sleep(LOST_S + 3)
    cluster.lab.service("hostD", "start", "gantry-agent")
    assert cluster.host("hostD")["state"] == "online" and ticks(cluster)
    cluster.lab.service("hostD", "start", "clusterd")
    cluster.wait_online("hostD")
    assert run_of(cluster) == before and ticks(cluster)
    assert not cluster.events("host-lost", began)


def test_worker_power_loss_fails_over_its_domain(cluster):
    began = now_ms()
    cluster.lab.kill_silently("hostD")
    wait_until("web1 runs elsewhere", lambda: (run := run_of(cluster))[0] == "running" and run[1] != "hostD", 90)
    assert ticks(cluster)
    print(f"web1 runs elsewhere after {(now_ms() - began) / 1000:.1f} s")
    assert [event["subject"] for event in cluster.events("host-dead", began)] == ["host hostD"]
    cluster.lab.heal()
    cluster.switch_on("hostD")
    move_home(cluster)


def test_worker_reconnects_to_another_member_after_member_failure(cluster):
    before, member = run_of(cluster), cluster.cluster_status("hostD")["follows"]
    log = cluster.lab.host_path("hostD", "/var/log/gantry/clusterd.log")
    changes = log.read_text().count("this worker follows")
    began = time.monotonic()
    cluster.lab.kill_silently(member)
    wait_until("it follows another", lambda: log.read_text().count("this worker follows") > changes, 60, 0.01)
    print(f"hostD follows another member after {time.monotonic() - began:.2f} s")
    wait_until(f"{member} is dead", lambda: cluster.host(member, "hostD")["state"] == "dead", 60)
    assert cluster.cluster_status("hostD")["follows"] != member
    assert run_of(cluster) == before and ticks(cluster)
    cluster.lab.heal()
    cluster.switch_on(member)


def test_hosts_are_promoted_and_demoted_while_domains_run(cluster):
    before, began = run_of(cluster), now_ms()
    assert cluster.json("host", "promote", "hostD", host="hostD")["role"] == "member"
    wait_role(cluster, "hostD", "member")
    cluster.wait_synced(4)
    others = cluster.lab.host_path("hostE", WORKER_FILE)
    wait_until("hostE knows the new member", lambda: "hostD" in others.read_text(), 30)
    wait_until("it keeps the usage history", lambda: uses_usage_file(cluster, "hostD"), 30)
    assert cluster.json("host", "demote", "hostD")["role"] == "worker"
    wait_role(cluster, "hostD", "worker")
    wait_until("hostE forgets it", lambda: "hostD" not in others.read_text(), 30)
    cluster.wait_online("hostD")
    assert cluster.lab.host_path("hostD", USAGE_FILE).exists(), "it may be the only copy of the history"
    assert not uses_usage_file(cluster, "hostD")
    assert run_of(cluster) == before and ticks(cluster)
    assert not cluster.events("host-dead", began)


def test_demoted_host_that_is_slow_to_stop_corosync_does_not_break_the_ring(cluster):
    tool, log = f"{HOST_BIN}/corosync-cfgtool", cluster.lab.host_path("hostA", "/var/log/gantry/corosync.log")
    # Completes the rotation that follows an earlier demotion: a new key alone can split the ring (corosync-key.md).
    cluster.ctl("cluster", "rotate-key")
    cluster.ctl("host", "promote", "hostE")
    wait_role(cluster, "hostE", "member")
    delay = '[ "$1" != -H ] || { touch /run/stopping; sleep 3; }'
    cluster.put_file("hostE", tool, f'#!/bin/sh\n{delay}\nexec /usr/sbin/corosync-cfgtool "$@"\n')
    cluster.lab.exec("hostE", ["chmod", "755", tool])
    before = len(log.read_text())
    cluster.ctl("host", "demote", "hostE", "--no-wait")
    wait_until("it begins to stop", lambda: "stopping" in cluster.lab.exec("hostE", ["ls", "/run"]).stdout, 30, 0.05)
    # A member that is still busy with an earlier change makes all of them read their files.
    for _ in range(3):
        time.sleep(0.4)
        cluster.lab.exec("hostB", ["corosync-cfgtool", "-R"], check=False)
    wait_role(cluster, "hostE", "worker")
    cluster.lab.exec("hostE", ["rm", tool])
    wait_until("it has left the ring", lambda: "Members left: 5" in log.read_text()[before:], 30)
    nodes = ["corosync-cmapctl", "nodelist"]
    wait_until("corosync forgets it", lambda: "hostE" not in cluster.lab.exec("hostA", nodes).stdout, 30)
    assert "failed: 5" not in log.read_text()[before:]
    cluster.wait_online("hostE")


def test_demoted_host_that_cannot_write_its_system_disk_is_not_fenced(cluster):
    before, began = run_of(cluster), now_ms()
    cluster.ctl("host", "promote", "hostD")
    wait_role(cluster, "hostD", "member")
    cluster.wait_synced(4)

    def reports_failure():
        issues = cluster.ctl("cluster", "verify", check=False).stdout
        return f"cannot complete its demotion: cannot write {WORKER_FILE}" in issues

    directory = cluster.lab.host_path("hostD", WORKER_FILE).parent
    subprocess.run(["chattr", "+i", directory], check=True)  # as on a full disk: no new file, but the log goes on
    try:
        cluster.ctl("host", "demote", "hostD", "--no-wait")
        wait_until("it follows a member", lambda: cluster.cluster_status("hostD").get("follows"), 30)
        wait_until("cluster verify reports it", reports_failure, 30)
        cluster.lab.service("hostD", "restart", "clusterd")
        wait_until("it follows a member again", lambda: cluster.cluster_status("hostD").get("follows"), 30)
        assert files_of(cluster, "hostD") == set(MEMBER_FILES), "after a reboot it would need them"
    finally:
        subprocess.run(["chattr", "-i", directory], check=True)
    wait_role(cluster, "hostD", "worker")
    cluster.wait_online("hostD")
    wait_until("cluster verify forgets it", lambda: not reports_failure(), 30)
    assert run_of(cluster) == before and ticks(cluster)
    assert not cluster.events("host-dead", began)


def test_clusterd_of_worker_starts_on_a_read_only_system_disk(cluster):
    directory = "/var/lib/gantry"
    cluster.lab.service("hostE", "stop", "clusterd")
    cluster.lab.exec("hostE", ["mount", "--bind", "-o", "ro", directory, directory])
    try:
        cluster.lab.service("hostE", "start", "clusterd")
        wait_until("it follows a member", lambda: cluster.cluster_status("hostE").get("follows"), 30)
    finally:
        cluster.lab.exec("hostE", ["umount", "--lazy", directory])
        cluster.lab.service("hostE", "restart", "clusterd")
    cluster.wait_online("hostE")


def test_worker_promotion_reports_stopped_corosync_and_can_be_retried(cluster):
    before = run_of(cluster)
    cluster.lab.service("hostD", "stop", "corosync")
    cluster.ctl("host", "promote", "hostD", "--no-wait")
    verify = ["cluster", "verify"]
    wait_until("it says why", lambda: "corosync does not run" in cluster.ctl(*verify, check=False).stdout, 60)
    assert cluster.host("hostD")["role"] == "promoting" and cluster.cluster_status("hostD")["quorate"]
    cluster.ctl("host", "demote", "hostD")
    wait_role(cluster, "hostD", "worker")
    cluster.ctl("host", "promote", "hostD", "--no-wait")
    wait_until("it has corosync's files", lambda: MEMBER_FILES[0] in files_of(cluster, "hostD"), 30)
    cluster.lab.service("hostD", "kill", "clusterd")
    cluster.lab.service("hostD", "start", "corosync")
    cluster.ctl("host", "promote", "hostD")
    wait_role(cluster, "hostD", "member")
    cluster.ctl("host", "demote", "hostD", host="hostD")
    wait_role(cluster, "hostD", "worker")
    assert run_of(cluster) == before and ticks(cluster)


def test_promotion_outlasts_a_rotation_of_the_corosync_key(cluster):
    cluster.lab.service("hostD", "stop", "corosync")
    cluster.ctl("host", "promote", "hostD", "--no-wait")
    wait_until("it has corosync's files", lambda: MEMBER_FILES[0] in files_of(cluster, "hostD"), 30)
    cluster.ctl("cluster", "rotate-key")
    cluster.lab.service("hostD", "start", "corosync")
    cluster.ctl("host", "promote", "hostD")
    wait_role(cluster, "hostD", "member")
    cluster.ctl("host", "demote", "hostD")
    wait_role(cluster, "hostD", "worker")


def test_host_without_clusterd_is_not_fenced_during_its_promotion(cluster):
    cluster.ctl("cluster", "rotate-key")  # completes the rotation that follows each demotion
    before, began = run_of(cluster), now_ms()
    cluster.lab.service("hostD", "stop", "corosync")
    cluster.ctl("host", "promote", "hostD", "--no-wait")
    wait_until("it has corosync's files", lambda: MEMBER_FILES[0] in files_of(cluster, "hostD"), 30)
    cluster.lab.service("hostD", "stop", "clusterd")
    time.sleep(RETURN_S + 3)
    assert not cluster.events("host-lost", began)
    cluster.lab.service("hostD", "start", "corosync")
    nodes = ["corosync-quorumtool", "-l"]
    wait_until("it is in the ring", lambda: "hostD" in cluster.lab.exec("hostA", nodes, check=False).stdout, 30)
    cluster.lab.service("hostD", "start", "clusterd")  # it stops that corosync, and begins again
    cluster.ctl("host", "promote", "hostD")
    wait_role(cluster, "hostD", "member")
    assert not cluster.events("host-lost", began)
    cluster.ctl("host", "demote", "hostD")
    wait_role(cluster, "hostD", "worker")
    assert run_of(cluster) == before and ticks(cluster)


def test_leader_and_offline_member_can_be_demoted_to_worker(cluster):
    cluster.wait_synced(3)
    leader = next(host["name"] for host in cluster.json("host", "list") if host["leader"])
    cluster.ctl("host", "demote", leader, host="hostE")
    wait_role(cluster, leader, "worker")
    cluster.ctl("host", "promote", leader, host="hostE")
    cluster.wait_synced(3)
    cluster.lab.kill("hostC")
    wait_until("hostC is dead", lambda: cluster.host("hostC")["state"] == "dead", 60)
    cluster.ctl("host", "demote", "hostC")
    cluster.switch_on("hostC")
    wait_until("hostC is a worker", lambda: cluster.cluster_status("hostC").get("follows"), 60)
    wait_role(cluster, "hostC", "worker")
    cluster.ctl("host", "promote", "hostC")
    wait_role(cluster, "hostC", "member")


def test_worker_with_stale_member_list_learns_members_from_another_worker(cluster):
    cluster.lab.service("hostE", "stop", "clusterd")
    file = cluster.lab.host_path("hostE", WORKER_FILE)
    file.write_text(f"node {cluster.host('hostE')['node_id']}\nmember 4 hostD {host_address('hostD')}\n")
    cluster.lab.service("hostE", "start", "clusterd")
    cluster.switch_on("hostE")
    wait_until("its file names the members", lambda: all(host in file.read_text() for host in MEMBERS), 30)


def test_hosts_are_promoted_and_demoted_through_rest_api_of_worker_host(cluster):
    cluster.ctl("user", "create", "boss", "--no-password")
    cluster.ctl("grant", "boss", "admin")
    boss = Api(cluster, "hostD", cluster.ctl("token", "create", "boss-t", "--user", "boss").stdout.strip())
    wait_until("it answers", lambda: boss.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30, 1)
    for verb, role in (("promote", "member"), ("demote", "worker")):
        assert boss.request("POST", f"hosts/hostE/{verb}", {})[0] == 200
        wait_until(f"hostE is a {role}", lambda role=role: boss.get("hosts/hostE")["role"] == role, 60)
        wait_role(cluster, "hostE", role)
    cluster.wait_online("hostE")


def test_rolling_maintenance_covers_members_and_workers(cluster):
    began = time.monotonic()
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", "/etc/gantry/maintenance.d"])
        cluster.put_file(host, "/etc/gantry/maintenance.d/mark", "#!/bin/sh\ntouch /etc/gantry/maintained\n")
        cluster.lab.exec(host, ["chmod", "755", "/etc/gantry/maintenance.d/mark"])
    cluster.ctl("cluster", "roll", host="hostE", timeout=240)
    assert all(cluster.lab.host_path(host, "/etc/gantry/maintained").exists() for host in cluster.hosts)
    assert cluster.domain("web1")["host"] == "hostD" and ticks(cluster)
    assert not cluster.lab.observer.faults(cluster.guests["web1"], since=began)


def test_isolated_worker_self_fences_its_ha_domain(cluster):
    """Nobody can fence it, so only the worker itself can."""
    cluster.ctl("ha", "set", "web1", "--isolation", "stop")
    cluster.ctl("fence", "set", "hostD", "fence_lab", "ip=10.79.0.254", "ipport=1", "plug=hostD")
    cluster.lab.cut("hostD")
    qemu = ["pgrep", "-f", "guest=web1"]
    wait_until("its QEMU ends", lambda: cluster.lab.exec("hostD", qemu, check=False).returncode, 60)
    assert "reaches no member" in cluster.cluster_status("hostD")["log_state"]
    cluster.lab.heal()
    cluster.wait_online("hostD")
    cluster.ctl("fence", "set", "hostD", "fence_lab", "ip=10.79.0.254", "ipport=6230", "plug=hostD")
    wait_until("web1 runs again", lambda: cluster.lab.observer.wait_tick(cluster.guests["web1"], timeout=1), 90)
    cluster.wait_state("web1", "running")
    cluster.ctl("ha", "set", "web1", "--isolation", "leave")
    move_home(cluster)


def test_worker_is_removed_and_replaced(cluster):
    cluster.ctl("host", "delete", "hostE")
    wait_until("hostE knows that it is out", lambda: cluster.cluster_status("hostE").get("out"), 60)
    cluster.lab.kill("hostE")
    cluster.lab.wipe("hostE")
    cluster.lab.on("hostE")
    cluster.join("hostE")
    cluster.lab.kill_silently("hostE")
    wait_until("hostE is missed", lambda: cluster.host("hostE")["state"] != "online", 60)
    cluster.ctl("fence", "confirm", "hostE", "--yes")
    cluster.lab.heal()
    cluster.lab.wipe("hostE")
    cluster.lab.on("hostE")
    cluster.join("hostE", "--replace")
    wait_role(cluster, "hostE", "worker")


def test_worker_rejoins_although_it_has_not_heard_of_its_removal_yet(cluster):
    token = cluster.ctl("cluster", "token").stdout.split()[-1]
    options = [host_address("hostA"), "--token", token, "--worker", "--replace"]
    with dropped(cluster, "hostE", ["tcp sport 8001"]):
        cluster.ctl("host", "delete", "hostE")
        join = cluster.start_ctl("cluster", "join", *options, host="hostE")
        assert "waiting for this host to learn" in join.stderr.readline()
    cluster.finish_rejoin(join, "hostE")
    assert join.returncode == 0
    wait_role(cluster, "hostE", "worker")


def test_first_query_on_worker_includes_status_of_all_hosts(cluster):
    def reporting(host):
        return {one["name"] for one in cluster.json("host", "list", host=host) if "memory_free_bytes" in one}

    cluster.lab.service("hostE", "restart", "clusterd")  # it listens no more
    wait_until("hostE is back", lambda: cluster.is_quorate("hostE"), 60)
    member = cluster.cluster_status("hostE")["follows"]
    wait_until("its member has all reports", lambda: reporting(member) == set(cluster.hosts), 60)
    assert reporting("hostE") | {"hostE"} == set(cluster.hosts)


def test_members_serve_usage_history_of_workers(cluster):
    def measured(host):
        totals = cluster.json("top", "--since", "1h", host=host)
        return {one["name"] for one in totals["hosts"] + totals["domains"]}

    wait_until("hostE was measured", lambda: {"hostE", "web1"} <= measured("hostB"), 60, 0.5)
    wait_until("hostE knows of hostA", lambda: {"hostA", "hostE", "web1"} <= measured("hostE"), 60, 0.5)
    assert uses_usage_file(cluster, "hostB") and not uses_usage_file(cluster, "hostE")


def test_user_actions_on_worker_are_audited(cluster):
    def deeds(host):
        found = cluster.json("audit", "--since", "1d", "--user", "thief", host=host)
        return [(one["action"], one["outcome"], one["by"]["address"].split()[-1]) for one in found]

    cluster.ctl("user", "create", "thief", "--no-password", host="hostE")
    token = cluster.ctl("token", "create", "loot", "--user", "thief", host="hostE").stdout.strip()
    attacker = Api(cluster, "hostE", token)
    wait_until("it answers", lambda: attacker.send("GET", "/api/v1/me").stdout.startswith("200"), 30, 0.5)
    usage = attacker.get("cluster/usage")
    assert usage["hosts"] == usage["domains"] == [], "the member has answered with the rights of the worker's user"
    assert attacker.request("GET", "audit")[0] == 403
    refusal = [("audit_query", "refused", "hostE")]
    wait_until("the members have fetched it", lambda: deeds("hostB") == refusal, 60, 0.5)
    assert attacker.request("GET", "audit")[0] == 403
    assert deeds("hostE") == 2 * refusal
    denied, added = sorted(
        cluster.json("audit", "--since", "1d", "--action", "user_set", "--object", "thief", host="hostE"),
        key=lambda one: one["outcome"] != "refused",
    )
    assert (added["by"]["user"], added["by"]["address"]) == ("lab", "hostE")
    assert (denied["outcome"], denied["writer"]) == ("refused", "hostE")
    assert cluster.json("audit", "verify", host="hostE")["faults"] == []


def test_worker_completes_handshake_with_slow_member():
    """A worker that started anew every 2 s kept an overloaded member busy with handshakes, and was fenced."""
    with make_lab("slow-member", hosts=2) as lab:
        cluster = Cluster(lab, workers=("hostB",))
        cluster.create_all(pool=False)

        def connections():
            listed = lab.exec("hostB", ["ss", "-Htn", "state", "established", "dport", "=", "8001"]).stdout
            return {line.split()[2] for line in listed.splitlines()}

        lab.service("hostB", "stop", "clusterd")
        lab.service("hostA", "pause", "clusterd")
        lab.service("hostB", "start", "clusterd")
        first = wait_until("the worker connects", connections, 10)
        time.sleep(3)
        lab.service("hostA", "cont", "clusterd")
        wait_until("the worker follows", lambda: (cluster.cluster_status("hostB") or {}).get("follows"), 30)
        assert first & connections()
