"""Tests what users do with running domains: restarts, keys, screenshots, core files, edits; and what happens when the
guest ends. All commands go to a host that does not run the domain."""

import contextlib
import json
import struct
import subprocess
import time
import zlib
from pathlib import Path

import pytest

from labkit.cluster import console_talk, wait_until
from labkit.codes import Status, assert_refused
from labkit.layout import HOST_BIN, HUB_ADDRESS, POWER_PORT

HOME = "hostB"
AWAY = "hostA"
PNG = b"\x89PNG\r\n\x1a\n"


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.add_guest(
        "life",
        host=HOME,
        memory=128,
        mb=8,
        extra="gw.listen=2222",
        more=["vfb = ['vnc=1,vncunused=1,vncpasswd=sesame']", "on_crash = 'coredump-restart'"],
    )
    return "life"


def boots(cluster, guest, since):
    return [tick.boot for tick in cluster.lab.observer.ticks(cluster.guests[guest], since=since)]


def wait_boot(cluster, guest, old, since):
    """A boot of the guest that is not `old`."""
    return wait_until(
        "the guest has booted anew", lambda: next((b for b in boots(cluster, guest, since) if b != old), None), 60
    )


def pid_of(cluster, guest):
    """Its host tells it once a second, by the way."""
    return wait_until("its host has told its pid", lambda: cluster.domain(guest).get("report", {}).get("pid"), 30)


def test_reboot_keeps_qemu_process_and_host(cluster, guest):
    pid, first = pid_of(cluster, guest), boots(cluster, guest, 0)[-1]
    assert "has restarted" in cluster.ctl("reboot", guest, host=AWAY).stdout
    cluster.ctl("reboot", "-F", guest, host=AWAY)  # it boots, and does so again
    wait_boot(cluster, guest, first, time.monotonic())  # the last one: that between the two may have ticked
    domain = cluster.domain(guest)
    assert (pid_of(cluster, guest), domain["host"], domain["generation"]) == (pid, HOME, 1)
    assert not cluster.events("domain-guest-restarted"), "it did not restart itself: it was restarted"


def restart_agent(cluster, guest):
    for action in ("kill", "start"):
        cluster.lab.service(HOME, action, "gantry-agent")


def migrate_away_and_back(cluster, guest):
    for host in (AWAY, HOME):
        cluster.ctl("migrate", guest, host)


def save_and_restore(cluster, guest):
    cluster.ctl("save", guest)
    cluster.ctl("start", guest, "--host", HOME)


@pytest.mark.parametrize("interruption", [restart_agent, migrate_away_and_back, save_and_restore])
def test_pending_reboot_survives(cluster, guest, interruption):
    old = boots(cluster, guest, 0)[-1]
    cluster.ctl("destroy", guest)  # after a reset, SeaBIOS's second one would count as the reboot
    cluster.ctl("start", guest, "--host", HOME)
    cluster.ctl("reboot", "--no-wait", guest, host=AWAY)  # the firmware ignores the button
    cluster.ctl("pause", guest)
    since = time.monotonic()
    interruption(cluster, guest)
    cluster.ctl("unpause", guest, check=False)  # a restored guest runs
    generation = cluster.domain(guest)["generation"]
    wait_until("the guest has booted twice", lambda: len(set(boots(cluster, guest, since)) - {old}) == 2, 60)
    assert cluster.domain(guest)["generation"] == generation


def test_sysrq_nmi_keys_and_dumps_work_on_running_domain(cluster, guest):
    cluster.ctl("sysrq", guest, "h", host=AWAY)
    cluster.ctl("trigger", guest, "nmi", host=AWAY)
    cluster.ctl("send-key", guest, "ctrl-alt-f1", "ret", host=AWAY)
    refused = cluster.ctl("send-key", guest, "ctrl-nonsense", host=AWAY, check=False)
    assert refused.returncode != 0 and "nonsense" in refused.stderr
    wait_until(
        "the guest tells of the NMI", lambda: "NMI" in cluster.ctl("console", guest, host=AWAY, timeout=20).stdout, 30
    )
    picture = cluster.lab.exec(AWAY, ["clusterctl", "screenshot", guest, "-"], text=False).stdout
    assert picture.startswith(PNG) and picture.endswith(b"IEND\xaeB`\x82")
    cluster.ctl("dump-core", guest, "/run/life.core", host=AWAY)
    head = cluster.lab.exec(AWAY, ["head", "-c", "20", "/run/life.core"], text=False).stdout
    size = int(cluster.lab.exec(AWAY, ["stat", "-c", "%s", "/run/life.core"]).stdout)
    assert head[:4] == b"\x7fELF" and struct.unpack_from("<H", head, 16)[0] == 4 and size > 120 << 20  # ET_CORE
    cluster.lab.exec(AWAY, ["rm", "/run/life.core"])
    assert cluster.lab.observer.wait_tick(
        cluster.guests[guest], since=time.monotonic()
    ), "the guest does not go on after the dump"


@contextlib.contextmanager
def typed(cluster, guest, line):
    """The console stays open meanwhile: clusterctl leaves it a second after the end of its input, and what has not
    arrived by then is lost."""
    console = cluster.lab.spawn(
        AWAY,
        ["clusterctl", "console", guest, "--history", "0"],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        text=True,
    )
    try:
        console.stdin.write(line + "\n")
        console.stdin.flush()
        yield
    finally:
        console.kill()
        console.wait()


def test_guest_initiated_reboot_is_logged_as_event(cluster, guest):
    last_event, old, since = cluster.events()[-1]["id"], boots(cluster, guest, 0)[-1], time.monotonic()
    with typed(cluster, guest, "reboot"):
        wait_boot(cluster, guest, old, since)
    news = [e["text"] for e in cluster.events() if int(e["id"]) > int(last_event) and e["subject"] == f"domain {guest}"]
    assert news == [f"{guest}: its guest rebooted (on {HOME})"]


class Viewer:
    """tests/lab/domains/rfb_viewer.py on a host, at a port of `clusterctl vnc --listen`."""

    def __init__(self, cluster, host, guest, password):
        self.door = cluster.start_ctl("vnc", guest, "--listen", "0", host=host)
        port = self.door.stdout.readline().split()[0].split(":")[1]
        self.eye = cluster.lab.spawn(
            host,
            ["/usr/bin/python3", str(Path(__file__).with_name("rfb_viewer.py")), port, password],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def send_command(self, line):
        try:
            self.eye.stdin.write(line + "\n")
            self.eye.stdin.flush()
        except BrokenPipeError:
            raise AssertionError(f"the viewer has ended: {self.eye.stderr.read()}; {self.door.stderr.read()}") from None

    def picture(self):
        self.send_command("picture")
        width, height, pixels = self.eye.stdout.readline().split()
        return int(width), int(height), zlib.decompress(bytes.fromhex(pixels))

    def shows(self, picture):
        """But for the cursor, which blinks."""
        width, height, pixels = self.picture()
        if (width, height) != picture[:2]:
            return False
        return sum(pixels[i : i + 4] != picture[2][i : i + 4] for i in range(0, len(pixels), 4)) <= 2 * 9 * 16

    def close(self):
        for process in (self.eye, self.door):
            process.kill()
            process.wait()


def test_console_and_vnc_sessions_survive_migration_and_failover(cluster, guest):
    """The viewer's connection is the same to the end: over a migration, and over the death of the host."""
    watcher = cluster.lab.spawn(
        AWAY,
        ["clusterctl", "console", guest, "--history", "0"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    viewer = Viewer(cluster, AWAY, guest, "sesame")
    first = wait_until("there is a picture", lambda: (lambda p: p if any(p[2]) else None)(viewer.picture()), 60)
    viewer.send_command("forget")
    cluster.ctl("migrate", guest, "hostC")
    wait_until("the same picture comes from the new host", lambda: viewer.shows(first), 60)
    assert console_talk(watcher, "echo still-$((40 + 2))", "still-42", 30, again=60) == "still-42"
    viewer.send_command("forget")
    cluster.lab.kill("hostC")
    killed = time.monotonic()
    wait_until("it boots elsewhere, before the eyes of the viewer", lambda: viewer.shows(first), 90)
    viewer.close()
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=killed, timeout=60), "it does not come up"
    cluster.switch_on("hostC")
    if cluster.domain(guest)["host"] != HOME:
        cluster.ctl("migrate", guest, HOME)


def test_guest_panic_dumps_core_and_restart_applies_pending_config(cluster, guest):
    assert (
        "at its next start: memory"
        in cluster.ctl("edit", guest, "memory=144", "on_crash=preserve", host=AWAY).stdout
    )
    assert (
        cluster.domain(guest)["pending"]["on_crash"] == "preserve"
        and cluster.domain(guest)["spec"]["memory_bytes"] == 128 << 20
    )
    cluster.ctl("rename", guest, "other", host=AWAY)
    cluster.ctl("rename", "other", guest, host=AWAY)
    old, crashed = boots(cluster, guest, 0)[-1], time.monotonic()
    with typed(cluster, guest, "crash"):
        wait_boot(cluster, guest, old, crashed)
    wait_until("it runs again", lambda: cluster.domain(guest)["state"] == "running", 60)
    domain = cluster.domain(guest)
    assert domain["spec"]["memory_bytes"] == 144 << 20 and not domain["pending"] and domain["generation"] > 1
    last_event = next(event["text"] for event in reversed(cluster.events()) if "panicked" in event["text"])
    core = last_event.split("its memory is in ")[1].split(" on ")[0]
    assert cluster.lab.exec(HOME, ["head", "-c", "4", core], text=False).stdout == b"\x7fELF"

    # Now it is kept.
    with typed(cluster, guest, "crash"):
        wait_until("it is kept", lambda: cluster.domain(guest).get("kept") == "crash", 60)
    assert "---sc-" in cluster.ctl("list", guest, host=AWAY).stdout
    assert cluster.ctl("unpause", guest, check=False).returncode == Status.CONSTRAINT
    cluster.ctl("destroy", guest, host=AWAY)
    assert cluster.domain(guest)["state"] == "stopped"


def test_new_anti_affinity_rule_migrates_one_domain(cluster, guest):
    """Nobody asks for the move; and the one that balancing shall leave alone stays."""
    cluster.ctl("start", guest, "--host", HOME, check=False)  # it may run there already
    cluster.add_guest("mate", host=HOME, memory=128, mb=8)
    assert cluster.domain(guest)["host"] == HOME
    cluster.ctl("cluster", "set", f"balance-never={guest}", host=AWAY)
    cluster.ctl("rule", "create", "two", "apart", guest, "mate", host=AWAY)
    wait_until("the other one has moved", lambda: cluster.domain("mate")["host"] != HOME, 60)
    assert cluster.lab.observer.wait_tick(cluster.guests["mate"], since=time.monotonic(), timeout=30)
    assert cluster.domain(guest)["host"] == HOME
    reason = f"rule 'two' (apart): '{guest}' is on {HOME}"
    assert [reason in e["text"] for e in cluster.events("balance-move")] == [True]
    cluster.ctl("rule", "delete", "two", host=AWAY)
    cluster.ctl("destroy", "mate", host=AWAY)


def test_maintenance_drains_host_and_migrates_domains_back(cluster, guest):
    """The leader empties it, and brings back what has left it; the guest notices nothing."""
    cluster.ctl("start", guest, "--host", HOME, check=False)  # it may run there already
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=time.monotonic(), timeout=30)
    boot = boots(cluster, guest, 0)[-1]
    done = cluster.ctl("host", "drain", HOME, "--reason", "new disks", host=AWAY)
    assert f"{HOME} is drained" in done.stdout and "draining 0 of 1" in done.stderr, done
    assert cluster.domain(guest)["host"] != HOME
    assert "safe to switch off: new disks" in cluster.ctl("host", "list", host=AWAY).stdout
    cluster.ctl("host", "return", HOME, host=AWAY)
    wait_until("it is back", lambda: cluster.domain(guest)["host"] == HOME, 60)
    back = time.monotonic()
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=back, timeout=30)
    assert set(boots(cluster, guest, back)) == {boot}


TALK = """
import socket, sys, time
peer = socket.create_connection((sys.argv[1], 2222), timeout=20)
print("connected", flush=True)
for n in range(100000):
    peer.sendall(b"%6d" % n)
    answer = b""
    while len(answer) < 6:
        part = peer.recv(6 - len(answer))
        if not part:
            sys.exit("the guest has closed the connection")
        answer += part
    assert int(answer) == n, (n, answer)
    print(n, time.monotonic(), flush=True)
    time.sleep(0.1)
"""


def add_step(cluster, host, text):
    path = "/etc/gantry/maintenance.d/10-firmware"
    cluster.lab.exec(host, ["install", "-D", "-m", "755", "/dev/stdin", path], input=f"#!/bin/sh\n{text}\n")


def test_rolling_maintenance_keeps_guest_tcp_connection(cluster, guest):
    """Each host is maintained, and somebody who talks to the guest by TCP all the time notices nothing."""
    cluster.ctl("start", guest, "--host", HOME, check=False)  # it may run there already
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=time.monotonic(), timeout=30)
    for host in cluster.lab.hosts:
        add_step(cluster, host, f"echo new firmware on {host}")
    cluster.ctl("cluster", "set", "migration-bandwidth=30M")  # what is over between two looks is not told
    argv = ["/usr/bin/python3", "-c", TALK, cluster.guests[guest]]
    with cluster.lab.spawn_in_hub(argv, stdout=subprocess.PIPE, text=True) as talk:
        assert talk.stdout.readline() == "connected\n"
        done = cluster.ctl("cluster", "roll", "--reason", "new firmware", host=AWAY, timeout=180)
        over = time.monotonic()
        replies = (line.split() for line in iter(talk.stdout.readline, ""))
        assert any(int(n) > 10 and float(at) > over for n, at in replies), "the connection did not last"
        talk.terminate()
    cluster.ctl("cluster", "set", "migration-bandwidth=0")
    assert "3 hosts are maintained" in done.stdout and f"{HOME} (2 of 3): draining 0 of 1" in done.stderr, done
    assert [e["text"].split(": ")[-1] for e in cluster.events("host-maintained", host=AWAY)] == [
        f"new firmware on {host}" for host in cluster.lab.hosts
    ]
    assert cluster.domain(guest)["host"] == HOME


def test_two_hosts_are_maintained_at_the_same_time(cluster, guest):
    """One of them has the guest. What would cost the quorum is refused."""
    cluster.ctl("start", guest, "--host", HOME, check=False)  # it may run there already
    began, boot = time.time() * 1000, boots(cluster, guest, 0)[-1]
    refused = cluster.ctl("cluster", "roll", "--at-once", 2, "--reboot", host=AWAY, check=False)
    assert_refused(refused, Status.CONSTRAINT, "--at-once 1")
    plan = json.loads(cluster.ctl("plan", "drain", HOME, "-o", "json", host=AWAY).stdout)
    assert [(step["action"], step["domain"]) for step in plan["steps"]] == [("migrate", guest)]
    done = cluster.ctl("cluster", "roll", "--at-once", 2, "--hosts", f"{HOME},hostC", host=AWAY, timeout=180)
    assert "2 hosts are maintained" in done.stdout and f"{HOME}, hostC (1 to 2 of 2)" in done.stderr, done
    assert len(cluster.events("host-maintained", began, host=AWAY)) == 2
    assert cluster.domain(guest)["host"] == HOME
    assert set(boots(cluster, guest, time.monotonic() - 1)) <= {boot}


def test_failed_step_pauses_rolling_maintenance(cluster, guest):
    add_step(cluster, "hostC", "echo no image for this board; exit 3")
    failed = cluster.ctl("cluster", "roll", "--hosts", "hostC", host=AWAY, check=False)
    assert failed.returncode == 1 and "failed with status 3: no image for this board" in failed.stderr, failed
    assert cluster.host("hostC")["mode"] == "maintenance"
    add_step(cluster, "hostC", "true")
    assert "1 host is maintained" in cluster.ctl("cluster", "roll", "resume", host=AWAY).stdout
    assert cluster.host("hostC")["mode"] == "active"


def test_rolling_maintenance_reboots_host_without_fencing(cluster, guest):
    """It is away for a while, and nobody fences it for that. Hosts of the lab have no systemd: the power controller
    does it."""
    reboot = f"#!/bin/bash\nexec 3<>/dev/tcp/{HUB_ADDRESS}/{POWER_PORT}\necho $1 hostC >&3\nread -u 3\n"
    cluster.lab.exec("hostC", ["install", "-m", "755", "/dev/stdin", f"{HOST_BIN}/systemctl"], input=reboot)
    began, before = time.time() * 1000, {host["name"]: host["boots"] for host in cluster.lab.status()["hosts"]}
    done = cluster.ctl("cluster", "roll", "--reboot", "--hosts", "hostC", host=AWAY, timeout=180)
    assert "1 host is maintained" in done.stdout, done
    assert {host["name"]: host["boots"] for host in cluster.lab.status()["hosts"]} == before | {
        "hostC": before["hostC"] + 1
    }
    assert cluster.host("hostC", seen_from=AWAY)["mode"] == "active"
    assert not cluster.events("host-fencing", began, host=AWAY)


def test_drain_saves_unmigratable_domain_and_resumes_it_after_reboot(cluster, guest):
    """One that may not move is saved, and goes on from there when the host has lost its power and is back."""
    cluster.ctl("destroy", guest, check=False)
    cluster.ctl("edit", guest, "nomigrate=1", "memory=128")
    cluster.ctl("start", guest, "--host", HOME)
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=time.monotonic(), timeout=30)
    assert f"{guest} will be saved" in cluster.ctl("host", "drain", "--dry-run", "--may-stop", HOME, host=AWAY).stderr
    done = cluster.ctl("host", "drain", "--until-boot", HOME, host=AWAY)
    assert f"{HOME} is drained" in done.stdout, done
    assert f"{guest} will be saved, because it cannot migrate" in done.stderr, done
    boot, domain = boots(cluster, guest, 0)[-1], cluster.domain(guest)
    assert domain["state"] == "stopped" and domain["ended_by_host"]
    assert (
        cluster.ctl("start", guest, "--host", HOME, host=AWAY, check=False).returncode == Status.CONSTRAINT
    ), "it is cordoned until it has booted"
    cluster.lab.kill(HOME)
    wait_until("it is missed", lambda: cluster.host(HOME, seen_from=AWAY)["state"] == "lost", 60)
    time.sleep(5)
    assert cluster.host(HOME, seen_from=AWAY)["state"] == "lost", "it is empty: nobody fences it"
    assert cluster.domain(guest, seen_from=AWAY)["state"] == "stopped"
    back = time.monotonic()
    cluster.lab.on(HOME)
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=back, timeout=90), "it does not go on"
    assert set(boots(cluster, guest, back)) == {boot} and cluster.domain(guest, seen_from=AWAY)["host"] == HOME
