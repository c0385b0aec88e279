"""What a guest or a user can make a host keep or run has a bound, and ends with the domain or the right."""

import contextlib
import json
import os
from subprocess import PIPE

import pytest

from lab.support.labs import make_lab
from lab.support.round_trip import add_domain, sh
from labkit.cluster import POOL, STORE, Cluster, wait_until

HOST = "hostA"
LOGS = "/var/log/gantry"
MIB = 1 << 20
BARE = {"bare": True, "memory": 32, "mb": 1, "rate": 0, "disk": False}
EXIT_RETRY, EXIT_PERMISSION = os.EX_TEMPFAIL, os.EX_NOPERM


@pytest.fixture(scope="module")
def cluster():
    with make_lab("bounds", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        lab.store_path("backup").mkdir()
        cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
        yield cluster


def run(cluster, *argv, **more):
    return cluster.lab.exec(HOST, list(argv), check=False, **more)


def count(cluster, *pattern):
    return int(run(cluster, "pgrep", "-c", "-r", "R,S,D", *pattern).stdout)


def log_of(cluster, log, name):
    return cluster.lab.host_path(HOST, f"{LOGS}/{log}-{name}.log")


@contextlib.contextmanager
def clients(cluster):
    """Yields a function that starts clusterctl in the background."""
    with contextlib.ExitStack() as stack:

        def start(*arguments, token=None):
            argv = ["env", *([f"GANTRY_TOKEN={token}"] if token else []), "clusterctl", *arguments]
            process = stack.enter_context(cluster.lab.spawn(HOST, argv, stdin=PIPE, stdout=PIPE, stderr=PIPE))
            stack.callback(process.kill)
            return process

        yield start


def test_console_log_is_deleted_and_hidden_from_next_domain(cluster):
    cluster.add_guest("g", **BARE)
    uuid = cluster.domain("g")["spec"]["uuid"]
    cluster.put_file(HOST, f"/run/gantry/domains/{uuid}/console.fifo", "old-marker\n")
    old = log_of(cluster, "console", "g").resolve()
    wait_until("the marker is logged", lambda: b"old-marker" in old.read_bytes(), 30)
    cluster.ctl("destroy", "g")
    cluster.ctl("undefine", "g")
    cluster.add_guest("g", more=[f'uuid = "{uuid}"'], **BARE)
    cluster.put_file(HOST, f"/run/gantry/domains/{uuid}/console.fifo", "new-marker\n")
    cluster.lab.service(HOST, "restart", "gantry-agent")
    cluster.wait_online(HOST)
    with clients(cluster) as start:

        def first_marker():
            return next((line for line in start("console", "--read-only", "g").stdout if b"-marker" in line), None)

        assert b"new-marker" in wait_until("the agent has the console", first_marker, 30)
    wait_until("the old logs are deleted", lambda: not old.parent.exists(), 30)
    cluster.ctl("destroy", "g")
    cluster.ctl("undefine", "g")
    wait_until("the link is deleted", lambda: not log_of(cluster, "console", "g").is_symlink(), 30)
    assert count(cluster, "-x", "gantry-log") == 0


def test_logs_are_bounded_while_agent_is_down(cluster):
    """Writes to each descriptor of QEMU that leads to a log, which is faster than an emulated serial port."""
    cluster.add_guest("loud", **BARE)
    pid = wait_until("its pid is known", lambda: cluster.domain("loud").get("report", {}).get("pid"), 30)
    run(cluster, "pkill", "-x", "gantry-log")
    wait_until("the agent replaces gantry-log", lambda: count(cluster, "-x", "gantry-log") == 1, 30)
    cluster.lab.service(HOST, "stop", "gantry-agent")
    for fd in run(cluster, "find", f"/proc/{pid}/fd", "-lname", "*.fifo", "-o", "-lname", "*.log").stdout.split():
        sh(cluster, HOST, f"(yes | head -c {3 * MIB}; echo last) >> {fd}")
    for log in log_of(cluster, "qemu", "loud"), log_of(cluster, "console", "loud"):
        wait_until("the end is logged", lambda: b"last" in log.read_bytes(), 30)
    assert max(file.stat().st_size for file in log.resolve().parent.iterdir()) == MIB
    cluster.lab.service(HOST, "start", "gantry-agent")
    cluster.wait_online(HOST)
    cluster.ctl("destroy", "loud")


def test_viewers_and_log_lines_of_domain_are_limited(cluster):
    cluster.add_guest("watched", **BARE)
    sh(cluster, HOST, "for i in $(seq 60); do clusterctl sysrq watched h; done")
    assert 20 <= run(cluster, "cat", f"{LOGS}/gantry-agent.log").stdout.count("watched: guest_command") < 60
    with clients(cluster) as start:
        for _ in range(16):
            assert start("console", "--read-only", "watched").stdout.read(1)
        assert start("console", "--read-only", "watched").wait(60) == EXIT_RETRY
    cluster.ctl("destroy", "watched")


def test_viewer_is_disconnected_if_qemu_reads_no_input(cluster):
    cluster.put_file(HOST, "/run/deaf.cfg", "name = 'deaf'\ntype = 'hvm'\nmemory = 32\nvnc = 1\n")
    cluster.ctl("create", "/run/deaf.cfg", "--paused")
    cluster.ctl("user", "create", "viewer", "--no-password")
    cluster.ctl("grant", "viewer", "operator")
    token = cluster.ctl("token", "create", "viewer", "--user", "viewer").stdout.strip()
    pid = wait_until("its pid is known", lambda: cluster.domain("deaf").get("report", {}).get("pid"), 30)
    messages = [{"id": 1, "console_open": {"domain": "deaf", "vnc": True}}]
    messages += [{"console_data": {"data": "A" * 32768}}] * 800
    sh(cluster, HOST, f"kill -STOP {pid}")
    lines = "".join(json.dumps(message) + "\n" for message in messages)
    reply = run(cluster, cluster.lab.build / "tests/lab/ctl_poke", token, input=lines)
    sh(cluster, HOST, f"kill -CONT {pid}")
    assert "does not read the input" in reply.stdout, reply.stderr
    cluster.ctl("destroy", "deaf")


def test_crash_loop_keeps_two_cores(cluster):
    cluster.add_guest("sick", more=["on_poweroff = 'coredump-destroy'"], **BARE)
    for _ in range(3):
        with clients(cluster) as start:
            console = start("console", "sick")

            def powered_off():
                with contextlib.suppress(BrokenPipeError):
                    os.write(console.stdin.fileno(), b"poweroff\n")
                return cluster.domain("sick")["state"] == "stopped"

            wait_until("it has ended", powered_off, 60, interval=1)
        cluster.ctl("start", "sick")
    cluster.ctl("destroy", "sick")
    assert len(run(cluster, "ls", "/var/lib/gantry/cores").stdout.split()) == 2


@contextlib.contextmanager
def stand_in(cluster, program, script):
    cluster.put_file(HOST, "/var/lib/gantry/stand-in", f"#!/bin/sh\n{script}\n")
    sh(cluster, HOST, f"chmod 755 /var/lib/gantry/stand-in; mount --bind /var/lib/gantry/stand-in {program}")
    yield
    sh(cluster, HOST, f"umount -l {program}")


def test_file_restores_are_limited_and_end_with_right(cluster):
    name, _ = add_domain(cluster, POOL, "raw,rw")
    cluster.ctl("backup", "create", name)
    tokens = {}
    for user in "ann", "bob", "eve":
        cluster.ctl("user", "create", user, "--no-password")
        cluster.ctl("grant", user, "admin")
        tokens[user] = cluster.ctl("token", "create", user, "--user", user).stdout.strip()

    def wait_running(n):
        wait_until(f"{n} guestfish run", lambda: count(cluster, "-fx", "sleep 999") == n, 120)

    with stand_in(cluster, "/usr/bin/guestfish", "exec sleep 999"), clients(cluster) as start:

        def read(user):
            return start("backup", "files", f"{name}@last", "/file", token=tokens[user])

        running = [read("ann"), read("ann")]
        wait_running(2)
        assert read("ann").wait(60) == EXIT_RETRY
        running += [read("bob"), read("bob")]
        wait_running(4)
        assert read("eve").wait(60) == EXIT_RETRY
        cluster.ctl("revoke", "ann", "admin")
        wait_running(2)
        cluster.ctl("token", "delete", "bob")
        wait_running(0)
        assert [process.wait(60) for process in running] == [EXIT_PERMISSION] * 4


def test_volume_copies_beyond_limit_wait(cluster):
    name, _ = add_domain(cluster, POOL, "raw,rw")
    cluster.ctl("template", "create", "base", "--from", name)
    script = '[ "$1" != convert ] || exec sleep 998'
    with stand_in(cluster, "/usr/bin/qemu-img", script):
        for i in range(10):
            cluster.ctl("clone", "base", f"copy{i}", "--full", "--no-start", "--no-wait")
        cluster.ctl("vol", "create", f"{POOL}/meanwhile", "1M")
        wait_until("eight are copied", lambda: count(cluster, "-fx", "sleep 998") == 8, 60)
        run(cluster, "pkill", "-fx", "sleep 998")
        wait_until("the others follow", lambda: count(cluster, "-fx", "sleep 998") == 2, 60)
        run(cluster, "pkill", "-fx", "sleep 998")
