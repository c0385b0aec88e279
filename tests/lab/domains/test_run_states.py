"""What the cluster makes of QEMU's run states and failures. tests/lab/support/qemu_double.py pretends them."""

import contextlib
import time
from pathlib import Path

import pytest

from lab.support.labs import make_lab
from labkit.cluster import POOL, Cluster, wait_until

DOUBLE = Path(__file__).parents[1] / "support/qemu_double.py"
CONTROL = "/run/qemu-double"
SHARES = "/run/shares"
SHARE = f"path={SHARES}/data,tag=data"
HOSTS = ("hostA", "hostB", "hostC")
KVM_ERROR = "KVM internal error. Suberror: 1; emulation failure"
BARE = {"bare": True, "memory": 128, "mb": 4, "rate": 0, "disk": False}


@pytest.fixture(scope="module")
def cluster():
    with make_lab("run-states") as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        for host in HOSTS:
            lab.exec(host, ["mkdir", "-m", "700", CONTROL, SHARES, f"{SHARES}/data"])
            lab.exec(host, ["sed", "-i", f"s,^qemu_binary:.*,qemu_binary: {DOUBLE},", "/etc/gantry/host.yaml"])
            lab.exec(host, ["sh", "-c", f"echo 'share_directories: [{SHARES}]' >> /etc/gantry/host.yaml"])
            lab.service(host, "restart", "gantry-agent")
        for host in HOSTS:
            cluster.wait_online(host)
        yield cluster


@pytest.fixture
def guest(cluster):
    """Returns a function that starts a domain on hostA, and returns its name."""
    names = []

    def create(*more, **config):
        names.append(f"vm{len(cluster.guests)}")
        cluster.add_guest(names[-1], host="hostA", more=more, **{**BARE, **config})
        return names[-1]

    yield create
    for host in HOSTS:
        cluster.lab.exec(host, ["find", CONTROL, "-type", "f", "-delete"])
    for name in names:
        cluster.ctl("destroy", name, check=False)


@contextlib.contextmanager
def control(cluster, file, text="", hosts=HOSTS):
    for host in hosts:
        cluster.put_file(host, f"{CONTROL}/{file}", text)
    yield
    for host in hosts:
        cluster.lab.exec(host, ["rm", f"{CONTROL}/{file}"])


def state_file(cluster, name):
    pid = wait_until("its host has told its pid", lambda: cluster.domain(name).get("report", {}).get("pid"), 30)
    return f"state-{pid}"


def events_of(cluster, name, *kinds):
    return [e for e in cluster.events() if e["subject"] == f"domain {name}" and e["kind"] in kinds]


def wait_restarted_after_one_crash(cluster, name):
    wait_until(f"{name} runs again", lambda: len(events_of(cluster, name, "domain-started")) == 2, 90)
    (event,) = events_of(cluster, name, "domain-crashed", "domain-restarting", "domain-paused", "domain-unpaused")
    assert KVM_ERROR in event["text"] and "RAX" not in event["text"], event


def finding(cluster, name, text):
    """Waits for the finding of `cluster verify` about a standing guest, and returns its whole output."""

    def found():
        output = " ".join(cluster.ctl("cluster", "verify", check=False).stdout.split())
        return output if name in output and text in output else None

    return wait_until(f"'cluster verify' says '{text}'", found, 40, 0.5)


def test_internal_error_is_a_crash_with_the_output_of_qemu(cluster, guest):
    name = guest("on_crash = 'restart'")
    with control(cluster, state_file(cluster, name), "internal-error", ["hostA"]):
        wait_restarted_after_one_crash(cluster, name)


def test_guest_that_starts_or_arrives_paused_is_never_reported_as_running(cluster, guest):
    """The agent asks a new QEMU for its state, and sends its first report before the reply."""
    name = guest()
    for _ in range(5):
        cluster.ctl("destroy", name)
        cluster.ctl("start", name, "--paused")
        assert cluster.domain(name)["state"] == "paused"
        cluster.ctl("migrate", name, next(host for host in HOSTS if host != cluster.domain(name)["host"]))
    assert events_of(cluster, name, "domain-paused", "domain-unpaused") == []


def test_internal_error_during_a_migration_is_a_crash(cluster, guest):
    name = guest("on_crash = 'restart'", mb=64, rate=8)
    file = state_file(cluster, name)
    slow = ("--bandwidth", "1M", "--no-post-copy", "--max-downtime", "1")
    with cluster.start_ctl("migrate", name, "hostB", *slow) as migrate:
        wait_until("it copies", lambda: any(t.get("stage") == "pre_copy" for t in cluster.json("task", "list")), 60)
        with control(cluster, file, "internal-error", ["hostA"]):
            wait_restarted_after_one_crash(cluster, name)
        assert migrate.wait(60) != 0


def test_internal_error_while_the_agent_was_away_follows_on_crash(cluster, guest):
    name = guest("on_crash = 'preserve'")
    file = state_file(cluster, name)
    cluster.lab.service("hostA", "stop", "gantry-agent")
    cluster.put_file("hostA", f"{CONTROL}/{file}", "internal-error")
    cluster.lab.service("hostA", "start", "gantry-agent")
    wait_until("it is kept", lambda: cluster.domain(name).get("kept") == "crash", 60)
    assert KVM_ERROR in cluster.domain(name)["reason"]


def test_refused_cont_is_not_reported_as_running(cluster, guest):
    name = guest()
    cluster.ctl("pause", name)
    with control(cluster, "refuse-cont"):
        unpause = cluster.start_ctl("unpause", name)
        output = finding(cluster, name, "refused by the test")
        assert "remove the cause that QEMU names" in output and "storage" not in output, output
        time.sleep(3)  # the agent tries every second
        assert not events_of(cluster, name, "domain-unpaused")
    assert unpause.wait(60) == 0
    assert [int(e["count"]) for e in events_of(cluster, name, "domain-unpaused")] == [1]


@pytest.mark.parametrize("state", ["debug", "of-a-later-qemu"])
def test_guest_in_a_foreign_run_state_is_neither_resumed_nor_ended(cluster, guest, state):
    name = guest()
    with control(cluster, state_file(cluster, name), state, ["hostA"]):
        assert "let the tool that has stopped its QEMU resume it" in finding(cluster, name, f"run state '{state}'")
    cluster.wait_state(name, "running")
    assert len(events_of(cluster, name, "domain-started")) == 1


def test_suspended_guest_sleeps_until_it_is_woken_or_shut_down(cluster, guest):
    name = guest(bare=False, memory=160)

    def suspend():
        cluster.console(name, "echo AWA''KE", "AWAKE")  # until then its UART drops input
        cluster.console(name, "echo SLE''EP; (sleep 1; echo mem > /sys/power/state) &", "SLEEP", again=90)
        finding(cluster, name, f"clusterctl trigger {name} s3resume")

    suspend()
    assert not events_of(cluster, name, "domain-unpaused")
    cluster.ctl("trigger", name, "s3resume")
    cluster.wait_state(name, "running")
    suspend()
    cluster.ctl("shutdown", "--wait", name)


def test_balloon_gets_more_time_while_it_makes_progress(cluster, guest):
    name = guest()
    with control(cluster, "slow-balloon"):
        cluster.ctl("mem-set", name, "100")  # 27 s
    assert int(cluster.domain(name)["spec"]["memory_bytes"]) == 100 << 20


def failure(cluster, *arguments, host=None):
    done = cluster.ctl(*arguments, host=host, check=False, timeout=180)
    assert done.returncode != 0, done
    return " ".join(done.stderr.split())


def test_guest_accepts_commands_as_soon_as_a_command_that_resumes_it_has_returned(cluster, guest):
    name = guest(disk=True, volume_mib=8)
    with control(cluster, "slow-cont"):
        for commands in (["migrate", "hostB"],), (["pause"], ["unpause"]), (["save"], ["start"]):
            for command, *arguments in commands:
                cluster.ctl(command, name, *arguments)
            cluster.ctl("sysrq", name, "h")


def test_failed_boot_quotes_a_qemu_that_exits_slowly(cluster, guest):
    name = guest()
    cluster.ctl("destroy", name)
    with control(cluster, "arguments", "-device no-such-card"), control(cluster, "slow-exit"):
        assert "'no-such-card' is not a valid device model name" in failure(cluster, "start", name)


def test_failed_migration_and_restore_quote_the_receiving_qemu(cluster, guest):
    name = guest(disk=True, volume_mib=8)
    with control(cluster, "arguments", "-device no-such-card"), control(cluster, "slow-exit"):
        assert "'no-such-card' is not a valid device model name" in failure(cluster, "migrate", name, "hostB")
    with control(cluster, "arguments", "-m 96M"):
        assert "pc.ram" in failure(cluster, "migrate", name, "hostB")
        cluster.ctl("save", name)
        assert "pc.ram" in failure(cluster, "start", name)


@pytest.mark.parametrize("helper", ["swtpm", "virtiofsd"])
def test_failed_start_quotes_its_helper(cluster, helper):
    programs, config = {
        "swtpm": (["/usr/bin/swtpm"], "firmware = 'uefi'\ntpm = 1"),
        "virtiofsd": (["/usr/lib/qemu/virtiofsd", "/usr/libexec/virtiofsd"], f"share = ['{SHARE}']"),
    }[helper]
    program = next(path for path in programs if Path(path).exists())
    cluster.ctl("vol", "create", f"{POOL}/{helper}", "8M")
    config += f"\nname = '{helper}'\ntype = 'hvm'\nmemory = 128\nvnc = 0\ndisk = ['{POOL}/{helper},,xvda,rw']\n"
    cluster.put_file("hostA", "/run/helper.cfg", config)
    for host in HOSTS:
        cluster.put_file(host, f"/run/{helper}", f"#!/bin/sh\necho '{helper} has its own reason' >&2\nexit 1\n")
        cluster.lab.exec(host, ["sh", "-c", f"chmod 755 /run/{helper} && mount --bind /run/{helper} {program}"])
    assert f"{helper} has its own reason" in failure(cluster, "create", "/run/helper.cfg", host="hostA")
