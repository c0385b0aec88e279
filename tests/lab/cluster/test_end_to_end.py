"""Tests the main functions: a live migration, a host failure, killed daemons."""

import json
import subprocess
import time

import pytest

from labkit.cluster import console_talk, wait_until
from labkit.codes import Status
from labkit.linux import patience


@pytest.fixture(scope="module")
def guest(cluster):
    cluster.add_guest("web1", host="hostB")
    return "web1"


def no_fault(cluster, guest, since=None):
    faults = cluster.lab.observer.faults(cluster.guests[guest], since=since)
    assert not faults, faults[:3]


def boots_since(cluster, guest, since):
    return {tick.boot for tick in cluster.lab.observer.ticks(cluster.guests[guest], since=since)}


def usage(cluster, host, *what):
    """The measured steps of the last hour that a host has, by their start in seconds."""
    lists = cluster.json("top", *what, host=host)
    steps = [{key: values[i] for key, values in lists.items() if isinstance(values, list)}
             for i in range(len(lists["time_ms"]))]
    return {step["time_ms"] // 1000: step for step in steps if step["measured_s"]}


def test_all_hosts_report_same_domain_state(cluster, guest):
    for host in cluster.lab.hosts:
        wait_until(
            f"{host} says so",
            lambda: [(d["name"], d["host"], d["state"]) for d in cluster.json("list", host=host)]
            == [("web1", "hostB", "running")],
            30,
        )


def test_scripted_console_input_survives_slow_agent(cluster, guest):
    """The agent of the guest's host is held up for longer than a console without a terminal waits for more."""
    typed = ["sh", "-c", f"echo status | clusterctl console {guest}"]
    cluster.lab.exec("hostB", ["pkill", "-STOP", "-x", "gantry-agent"])
    with cluster.lab.spawn("hostA", typed, stdout=subprocess.PIPE, text=True) as console:
        time.sleep(3)
        cluster.lab.exec("hostB", ["pkill", "-CONT", "-x", "gantry-agent"])
        assert "STATUS boot=" in console.communicate()[0]


def test_migration_dry_run_reports_checks_and_estimate(cluster, guest):
    """Everything is looked at, on both hosts, and the guest is measured; what would be refused is refused with every
    reason."""

    def check_migration():
        """The agents compare their clocks and listen for each other for a second: one that is held up meanwhile is a
        warning, or a slow network."""
        checked = cluster.json("migrate", guest, "hostC", "--dry-run", host="hostA")
        print(checked)
        well = (
            all(f["result"] == "ok" for f in checked["findings"])
            and checked["prediction"]["bandwidth_bytes_per_s"] > 10 << 20
        )
        # the guest of this lab writes to 4 MiB a second, or less on a busy machine
        return checked if well and 1 << 18 <= checked["prediction"]["dirty_rate_bytes_per_s"] <= 40 << 20 else None

    checked = wait_until("nothing speaks against it, and what was measured can be", check_migration, 60)
    findings = {f["check"]: f for f in checked["findings"]}
    assert not checked["failed"]
    assert {"capacity", "cpu", "machine", "volumes", "files", "network", "certificate", "clock", "prediction"} <= set(
        findings
    )
    assert "in one network" in findings["network"]["text"]
    expected = checked["prediction"]
    assert expected["completes"] and 0 < expected["total_ms"] < 60000, expected

    baseline = cluster.json("cpu-baseline")["baselines"]
    assert [b["accel"] for b in baseline] == [cluster.accel]
    assert baseline[0]["model"] == cluster.domain(guest)["run"]["cpu"]["model"]

    refused = cluster.ctl("migrate", guest, "hostB", "--dry-run", check=False)
    assert refused.returncode == Status.CONSTRAINT and "runs there already" in refused.stdout, refused


def test_live_migration_keeps_guest_intact(cluster, guest):
    began = time.monotonic()
    done = cluster.ctl("migrate", guest, "hostC", "--bandwidth", "20M")  # some seconds, in which its progress is told
    assert cluster.domain(guest)["host"] == "hostC"
    for expected in ("round", "remaining"):
        assert expected in done.stderr, done.stderr
    time.sleep(1)
    assert len(boots_since(cluster, guest, began)) == 1, "the guest must not have booted again"
    no_fault(cluster, guest)
    assert "VERIFY ok" in cluster.console(guest, "verify", "VERIFY")
    wait_until(
        "nothing of it is left at the source",
        lambda: not cluster.lab.exec("hostB", ["pgrep", "-f", "guest=web1"], check=False).stdout.strip(),
        30,
    )


def test_benchmark_guest_migrates_and_detects_corruption(cluster, guest):
    """The bare guest, without an operating system: its ticks are those of the Linux guest, and it hears its
    power button."""
    began = time.monotonic()
    address = cluster.add_guest("bare", host="hostB", memory=64, mb=56, disk=False, bare=True, extra="gw.tick_ms=1")
    cluster.ctl("migrate", "bare", "hostC")
    assert cluster.lab.observer.wait_tick(address)
    assert "VERIFY ok pages=14336" in cluster.console("bare", "verify", "VERIFY")
    assert len(boots_since(cluster, "bare", began)) == 1
    no_fault(cluster, "bare")
    assert "bad=1 errors=1" in cluster.console(
        "bare", "damage\nverify", "VERIFY BAD", again=60
    )  # typed again it is another fault
    wait_until("its ticks speak of the damage", lambda: cluster.lab.observer.last_tick(address).verify_errors == 1, 60)
    cluster.ctl("shutdown", "bare")
    cluster.ctl("undefine", "bare")
    del cluster.guests["bare"]


def test_guest_stalled_after_migration_is_reported(cluster, guest):
    cluster.add_guest("frozen", host="hostB", memory=64, mb=8, disk=False, bare=True)
    cluster.console("frozen", "freeze", "FROZEN")
    cluster.ctl("migrate", "frozen", "hostC")
    wait_until("the cluster says so", lambda: cluster.events("domain-stands-still"), 60)
    assert "have not run since the migration" in cluster.domain("frozen")["reason"]
    cluster.ctl("destroy", "frozen")
    cluster.ctl("undefine", "frozen")
    del cluster.guests["frozen"]


def test_pause_stops_guest_and_unpause_resumes_it(cluster, guest):
    cluster.ctl("pause", guest)
    assert cluster.domain(guest)["state"] == "paused"
    time.sleep(0.3)
    silent = time.monotonic()
    time.sleep(0.5)
    assert not cluster.lab.observer.ticks(cluster.guests[guest], since=silent), "a paused guest ticks"
    cluster.ctl("unpause", guest)
    assert cluster.domain(guest)["state"] == "running"
    assert cluster.lab.observer.wait_tick(cluster.guests[guest])


def test_xen_config_file_creates_domain_and_round_trips(cluster, guest):
    """`create -c` of a file with Xen's names: the guest's console is at hand. An export is the same domain again."""
    text = cluster.guest_config("xen1", "10.80.0.90", memory=96, mb=8, disk=False).replace(
        "console=ttyS0", "console=hvc0"
    )
    cluster.put_file("hostA", "/run/xen1.cfg", text)
    process = cluster.lab.spawn(
        "hostA",
        ["clusterctl", "create", "-c", "/run/xen1.cfg"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    assert "VERIFY ok" in console_talk(process, "verify", "VERIFY", 60)
    cluster.put_file("hostA", "/run/again.cfg", cluster.ctl("export", "xen1").stdout)
    again = cluster.json("create", "-n", "/run/again.cfg", host="hostA")
    assert again == cluster.json("export", "--format", "json", "xen1") and again["type"] == "pv"
    assert " -append 'console=ttyS0 quiet " in cluster.ctl("showcmd", "xen1").stdout
    cluster.ctl("destroy", "xen1")
    cluster.ctl("undefine", "xen1")


def test_usage_history_continues_across_migration(cluster, guest):
    """The guest ran on hostB, and has moved to hostC. hostA has only heard of it."""
    tasks = json.loads(cluster.ctl("task", "list", "-o", "json").stdout)
    task = next(task for task in tasks if (task["kind"], task["domain"]) == ("migrate", guest))
    wait_until("hostC has measured a step", lambda: max(usage(cluster, "hostA", guest), default=0) * 1000
               > task["ended_ms"], 90, 0.5)
    steps = usage(cluster, "hostA", guest)
    assert min(steps) * 1000 < task["created_ms"]
    assert list(steps) == list(range(min(steps), max(steps) + 10, 10)), "there is a gap"
    for key in ("cpu_percent", "disk_written_bytes_per_s", "disk_writes_per_s", "disk_write_latency_ms"):
        assert any(step[key] for step in steps.values()), key
    last = steps[max(steps)]
    assert last["net_sent_bytes_per_s"] > last["net_received_bytes_per_s"], "it sends ticks, and gets no answers"
    assert (last["cpus"], last["memory_bytes"]) == (1, 160 << 20) and 32 << 20 < last["memory_used_bytes"] < 2 << 30
    totals = cluster.json("top", "--since", "1d")
    assert guest in [domain["name"] for domain in totals["domains"]]
    assert sorted(host["name"] for host in totals["hosts"]) == list(cluster.lab.hosts)
    assert all(host["cpu_percent"] and host["memory_used_bytes"] for host in totals["hosts"]), totals
    assert any(step["net_sent_bytes_per_s"] for step in usage(cluster, "hostA", "--of-host", "hostC").values())
    assert guest in cluster.ctl("top", "--since", "366d").stdout
    wait_until("its address is known", lambda: cluster.guests[guest] in cluster.ctl("list", "-v").stdout, 60)


@pytest.mark.parametrize("host", ["hostC", "hostA"])
def test_killed_daemons_leave_the_guest_running_and_managed(cluster, guest, host):
    """SIGKILL to clusterd and agent of the guest's host, then of another one."""
    began = time.monotonic()
    for service in ("clusterd", "gantry-agent"):
        cluster.lab.service(host, "kill", service)
    cluster.wait_online(host)
    wait_until("the domain is known as running", lambda: cluster.domain(guest)["state"] == "running", 60)
    assert len(boots_since(cluster, guest, began)) == 1
    gap = cluster.lab.observer.gaps(since=began, guest=cluster.guests[guest])[0]
    assert gap.seconds < patience(5), f"the guest was silent for {gap.seconds} s"
    cluster.ctl("pause", guest)
    cluster.ctl("unpause", guest)
    no_fault(cluster, guest)


def test_killed_corosync_is_restarted_and_host_recovers(cluster, guest):
    began = time.monotonic()
    home = cluster.domain(guest)["host"]
    other = next(host for host in cluster.lab.hosts if host != home)
    cluster.lab.service(other, "kill", "corosync")
    time.sleep(5)
    # Its corosync was away: the others fence it, which leaves it off, or find it back in time.
    if cluster.was_fenced(other):
        cluster.switch_on(other)
    assert cluster.domain(guest)["host"] == home and len(boots_since(cluster, guest, began)) == 1


def test_domain_of_failed_host_restarts_elsewhere_once(cluster, guest):
    home = cluster.domain(guest)["host"]
    starts = int(cluster.domain(guest)["starts"])
    history = usage(cluster, home, guest)
    cluster.lab.kill(home)
    killed = time.monotonic()
    domain = wait_until(
        "it runs elsewhere",
        lambda: (lambda d: d if d and d["state"] == "running" and d["host"] != home else None)(cluster.domain(guest)),
        90,
    )
    assert cluster.lab.observer.wait_tick(cluster.guests[guest], since=killed + 0.5, timeout=60)
    assert int(domain["starts"]) == starts + 1
    assert len(boots_since(cluster, guest, killed + 0.5)) == 1, "two of it ran"
    kinds = [event["kind"] for event in cluster.events()]
    assert "host-dead" in kinds
    no_fault(cluster, guest, since=killed + 0.5)
    assert "disk" in cluster.console(guest, "status", "STATUS", timeout=60)
    other = next(host for host in cluster.lab.hosts if host != home)
    assert history.keys() <= usage(cluster, other, guest).keys(), "the history has outlived the host"
    assert usage(cluster, other, "--of-host", home)
    cluster.lab.host_path(home, "/var/lib/gantry/usage.db").write_bytes(b"damaged" * 1000)
    cluster.lab.host_path(home, "/var/lib/gantry/usage.db-wal").unlink(missing_ok=True)
    history = usage(cluster, other, guest)
    cluster.switch_on(home)
    wait_until("it has copied the history", lambda: not cluster.ctl("top", guest, host=home, check=False).stderr, 90,
               0.5)
    assert history.keys() <= usage(cluster, home, guest).keys()


def test_command_without_quorum_fails_and_names_missing_host(cluster, guest):
    """Two of three hosts without power: the last one accepts nothing and says why (exit status 106)."""
    here = cluster.domain(guest)["host"]
    others = [host for host in cluster.lab.hosts if host != here]
    cluster.lab.kill(*others)
    try:
        done = wait_until(
            "status 106",
            lambda: (lambda d: d if d.returncode == Status.NO_QUORUM else None)(
                cluster.ctl("pause", guest, host=here, check=False)
            ),
            60,
        )
        assert "quorum" in done.stderr and others[0] in done.stderr, done.stderr
    finally:
        cluster.switch_on()


def test_shutdown_and_destroy_stop_domain(cluster, guest):
    wait_until("it runs", lambda: cluster.domain(guest)["state"] == "running", 60)
    cluster.lab.observer.wait_tick(cluster.guests[guest], timeout=60)
    cluster.ctl("shutdown", guest, timeout=90)
    assert cluster.domain(guest)["state"] == "stopped"
    cluster.ctl("start", guest)
    assert cluster.domain(guest)["state"] == "running"
    cluster.ctl("destroy", guest)
    assert cluster.domain(guest)["state"] == "stopped"
    cluster.ctl("undefine", guest)
    assert cluster.domain(guest) is None
    cluster.ctl("vol", "delete", f"vms/{guest}", "--yes")
    assert not cluster.json("vol", "list")
