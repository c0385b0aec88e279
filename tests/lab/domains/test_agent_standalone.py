"""Tests the agent without a cluster: goals in, reports out, with real QEMUs. Run as root after a build."""
import os
import signal
import subprocess
import time

from lab.support.agentbox import AGENT, BOOT_SECTOR, BUILD, Poke, goal, spec, uuid_of, wait_until
from labkit.accel import machine_accel
from labkit.codes import Status
from labkit.linux import patience

DOM = uuid_of(1)


def boot_disk(box, name="boot.img"):
    box.write(f"/run/{name}", BOOT_SECTOR.ljust(1 << 20, b"\0"))
    return {"vdev": "xvda", "path": f"/run/{name}", "format": "raw"}


def bios_spec(box, n=1, **more):
    return spec(n, disks=[boot_disk(box, f"boot{n}.img")], **more)


def running(poke, box, generation=1, **more):
    poke.push(domains=[goal(bios_spec(box, **more), generation)])
    return poke.wait_domain(DOM, "running", generation)


def test_agent_reports_host_capabilities(box, poke):
    host = poke.report()["host"]
    assert host["name"] == "hostA" and host["accel"] == machine_accel(BUILD) and host["qemu_version"].startswith("7.")
    assert int(host["memory_bytes"]) == 4096 << 20 and int(host["cpus"]) > 0


def test_agent_starts_pauses_unpauses_and_destroys_domain(box, poke):
    d = running(poke, box)
    assert int(d["pid"]) > 0 and d["accel"] == machine_accel(BUILD) and len(box.qemus()) == 1
    g = poke.goals["domains"]
    g[0]["goal"] = "paused"
    poke.push()
    poke.wait_domain(DOM, "paused")
    g[0]["goal"] = "running"
    poke.push()
    poke.wait_domain(DOM, "running")
    assert int(poke.domain(DOM)["pid"]) == int(d["pid"])
    g[0].update(goal="stopped", stop_how="destroy")
    poke.push()
    poke.wait_domain(DOM, "stopped")
    assert box.qemus() == [] and os.listdir(box.path("/run/gantry/domains")) == []


def test_repeated_desired_state_is_idempotent(box, poke):
    pid = running(poke, box)["pid"]
    for _ in range(20):
        poke.push()
    time.sleep(0.5)
    assert poke.domain(DOM)["pid"] == pid and len(box.qemus()) == 1


def test_stale_desired_state_is_rejected_even_after_agent_restart(box, poke):
    poke.push(epoch=5, index=10)
    running(poke, box)
    poke.goals.update(epoch=4, index=500)
    poke.push(domains=[])
    wait_until("the refusal", lambda: poke.errors)
    assert "older" in poke.errors[0]["text"] and len(box.qemus()) == 1
    record = "/var/lib/gantry/agent/goals"  # written a moment after the goals
    wait_until("the record", lambda: os.path.exists(box.path(record)) and " 5 12" in box.read(record))
    box.kill_agent()
    box.start_agent()
    again = Poke(box)
    again.goals.update(epoch=4, index=900)
    again.push(domains=[])
    wait_until("the refusal", lambda: again.errors)
    assert "older" in again.errors[0]["text"] and len(box.qemus()) == 1


def test_newer_domain_generation_replaces_running_qemu(box, poke):
    pid = running(poke, box)["pid"]
    d = running(poke, box, 2)
    assert d["pid"] != pid and len(box.qemus()) == 1
    poke.push(domains=[goal(bios_spec(box), 1)])
    time.sleep(0.5)
    assert len(box.qemus()) == 1, "a goal of an older generation touches nothing"


def test_domain_missing_from_desired_state_is_killed(box, poke):
    running(poke, box)
    poke.push(domains=[])
    wait_until("no QEMU", lambda: not box.qemus())
    wait_until("a clean directory", lambda: os.listdir(box.path("/run/gantry/domains")) == [])


def test_start_error_names_missing_kernel_or_disk(box, poke):
    poke.push(
        domains=[
            goal(spec(1, kernel="/boot/no-such-kernel")),
            goal(spec(2, disks=[{"vdev": "xvda", "path": "/run/none.img", "format": "raw"}])),
            goal(spec(3, disks=[{"vdev": "xvda", "pool": "fast", "volume": "web"}])),
        ]
    )
    assert "/boot/no-such-kernel" in poke.wait_domain(uuid_of(1), "failed")["reason"]
    assert "/run/none.img" in poke.wait_domain(uuid_of(2), "failed")["reason"]
    assert "fast" in poke.wait_domain(uuid_of(3), "failed")["reason"]
    assert box.qemus() == [] and os.listdir(box.path("/run/gantry/domains")) == []


def test_failed_qemu_start_reports_its_stderr(box, poke):
    poke.push(domains=[goal(bios_spec(box, machine="pc-q35-99.9"))])
    reason = poke.wait_domain(DOM, "failed")["reason"]
    assert "unsupported machine type" in reason
    # The same generation is not tried again; a new one is.
    time.sleep(0.5)
    assert box.qemus() == []
    running(poke, box, 2)


def test_guest_shutdown_panic_and_reboot_are_reported(box, poke):
    def typed(generation, key):
        running(poke, box, generation)
        console = Poke(box, "test")
        console.send({"console_open": {"domain": "dom1", "history_bytes": 65536}})
        wait_until("dots", lambda: "." in console.console)
        box_type(console, key)
        return console

    console = typed(1, "q")
    d = poke.wait_domain(DOM, "stopped", 1)
    assert d["guest_shutdown"]
    wait_until("the end of the console", lambda: "[closed: " in console.console)
    typed(2, "p")
    assert "panicked" in poke.wait_domain(DOM, "crashed", 2)["reason"]
    pid = typed(3, "r") and poke.domain(DOM)["pid"]
    wait_until("the word of the restart", lambda: poke.domain(DOM).get("guest_restarts"))
    assert poke.domain(DOM)["state"] == "running" and poke.domain(DOM)["pid"] == pid, "a reset stays in its QEMU"


def box_type(console, text):
    console.send("type " + text)


def test_killed_qemu_is_reported_as_crash(box, poke):
    running(poke, box)
    os.kill(box.qemus()[0], signal.SIGKILL)
    assert "signal 9" in poke.wait_domain(DOM, "crashed", 1)["reason"]
    time.sleep(0.5)
    assert box.qemus() == []
    running(poke, box, 2)


def test_restarts_of_the_agent_do_not_touch_the_guest(box, poke):
    pid = running(poke, box)["pid"]
    for sig in (signal.SIGKILL, signal.SIGTERM, signal.SIGKILL):
        box.kill_agent(sig)
        assert len(box.qemus()) == 1
        box.start_agent()
        time.sleep(0.5)
        assert len(box.qemus()) == 1, "without goals nothing is killed"
        again = Poke(box)
        again.goals.update(index=poke.goals["index"], domains=poke.goals["domains"])
        poke.goals["index"] += 1
        again.push()
        d = again.wait_domain(DOM, "running", 1)
        assert d["pid"] == pid
        console = Poke(box, "test")
        console.open_console(DOM, history_bytes=65536, read_only=True)
        wait_until("history and dots", lambda: len(console.console) > 5)


def test_restarted_agent_does_not_revive_domain_reported_stopped(box, poke):
    """The cluster may act on the word long after it was said: a new agent must not start the same generation again."""
    running(poke, box)
    os.kill(box.qemus()[0], signal.SIGKILL)
    poke.wait_domain(DOM, "crashed", 1)
    box.kill_agent()
    box.start_agent()
    again = Poke(box)
    again.goals.update(index=50, domains=poke.goals["domains"])
    again.push()
    assert "signal 9" in again.wait_domain(DOM, "crashed", 1)["reason"]
    time.sleep(0.5)
    assert box.qemus() == []
    running(again, box, 2)
    again.push(domains=[])
    wait_until("the note is gone", lambda: not os.listdir(box.path("/run/gantry/ended")))


def test_qemu_death_during_agent_downtime_is_reported_as_crash(box, poke):
    running(poke, box)
    box.kill_agent()
    qemu = box.qemus()[0]
    os.kill(qemu, signal.SIGKILL)
    # qemus() knows it by its arguments, which go before the process does; an agent that still finds it sees it end.
    wait_until("no QEMU", lambda: not os.path.exists(f"/proc/{qemu}"))
    box.start_agent()
    again = Poke(box)
    again.goals.update(index=50, domains=poke.goals["domains"])
    again.push()
    assert "gantry-agent was not running" in again.wait_domain(DOM, "crashed", 1)["reason"]
    running(again, box, 2)


def test_self_fence_kills_only_ha_domains(box, poke):
    stop = {"policy": {"isolation": "stop"}}
    poke.push(domains=[goal(bios_spec(box)) | stop, goal(bios_spec(box, 2)) | stop | {"ha": False}])
    poke.wait_domain(DOM, "running")
    poke.wait_domain(uuid_of(2), "running")
    since = time.monotonic()
    poke.send("quorum on")  # the last word of one comes after `since`, however late the heartbeats are
    poke.send("quorum off")
    time.sleep(15)
    # A restart in the middle does not begin the countdown anew, and the fence needs no goals.
    restarted = time.monotonic()
    box.kill_agent()
    box.start_agent()
    again = Poke(box, quorum="off")
    wait_until("one QEMU left", lambda: len(box.qemus()) == 1)
    assert (
        time.monotonic() - since > 18 and time.monotonic() - restarted < 20
    ), "20 s after the last word of a quorum, and not after the restart"
    assert "are ended now (1)" in box.log() and "has to be ended" not in box.log(), "counted without goals, too"
    again.goals.update(index=50, domains=poke.goals["domains"])
    again.push()
    assert "self-fence" in again.wait_domain(DOM, "crashed", 1)["reason"]
    again.wait_domain(uuid_of(2), "running")
    assert again.report()["self_fenced"]
    again.goals["domains"][0] = goal(bios_spec(box), 2)
    again.push()
    time.sleep(0.5)
    assert len(box.qemus()) == 1
    again.send("quorum on")
    again.wait_domain(DOM, "running", 2)
    assert not again.report()["self_fenced"]


def test_agent_does_not_self_fence_while_clusterd_is_down(box, poke):
    poke.push(domains=[goal(bios_spec(box)) | {"policy": {"isolation": "stop"}}])
    poke.wait_domain(DOM, "running")
    poke.close()
    time.sleep(23)
    assert len(box.qemus()) == 1, "a clusterd that is away must not cost a domain"
    # As in an upgrade: the new agent meets a clusterd that has no quorum yet.
    box.kill_agent()
    box.start_agent()
    again = Poke(box, quorum="off")
    again.report()
    time.sleep(2)
    assert len(box.qemus()) == 1, "the pause of the countdown must outlast the agent"


def test_console_allows_one_writer_and_many_readers(box, poke):
    running(poke, box)
    first, second, third = (Poke(box, "test") for _ in range(3))
    first.send({"console_open": {"domain": "dom1", "history_bytes": 0}})
    wait_until("dots", lambda: "." in first.console)
    second.send({"console_open": {"domain": "dom1", "history_bytes": 65536}})
    wait_until("the refusal", lambda: second.errors)
    assert "read-only" in second.errors[0]["text"]
    third.send({"console_open": {"domain": "dom1", "history_bytes": 65536, "read_only": True}})
    box_type(first, "hallo")
    wait_until("the echo", lambda: all("h" in p.console and "o" in p.console for p in (first, third)))
    first.close()

    def takes_over():  # refused until the agent has heard that the first is gone
        second.send({"console_open": {"domain": "dom1"}})
        box_type(second, "Z")
        time.sleep(0.2)
        return "Z" in second.console

    wait_until("the echo", takes_over)
    nobody = Poke(box, "test")
    nobody.send({"console_open": {"domain": "nix"}})
    wait_until("the refusal", lambda: nobody.errors)
    assert "nix" in nobody.errors[0]["text"]


def test_uuid_lookup_wins_over_domain_named_like_that_uuid(box, poke):
    """The agent does not rely on the model, which refuses a name that is a uuid."""
    running(poke, box, name=uuid_of(2))
    console = Poke(box, "test")
    console.send({"console_open": {"domain": uuid_of(2)}})
    wait_until("the refusal", lambda: console.errors)
    assert uuid_of(2) in console.errors[0]["text"]
    console.open_console(DOM)


def test_agent_rejects_and_reports_malformed_messages(box, poke):
    pid = running(poke, box)["pid"]
    bad = Poke(box, "test")
    bad.send("raw ffffffffff")
    assert bad.proc.wait(30) == 3
    poke.push(host="hostB")
    wait_until("the refusal", lambda: poke.errors)
    assert poke.errors[0]["goals_index"]
    poke.goals["host"] = box.name
    # One that is none does not keep its host from all others.
    kept = poke.goals["domains"]
    for other in (goal(spec(7, uuid="../../../etc")), goal(spec(7, name="a/b")), goal(spec(7), 0)):
        poke.push(domains=[*kept, other])
        output = poke.wait_domain(other["spec"]["uuid"], "failed")
        assert output["reason"] and poke.domain(DOM)["pid"] == pid
    assert len(poke.errors) == 1


def test_orphan_qemu_without_pid_file_is_killed(box, poke):
    running(poke, box)
    box.kill_agent()
    note = "/run/gantry/domains/" + DOM
    os.unlink(box.path(note + "/pid"))
    box.write(note + "/state.json", box.read(note + "/state.json").replace('"running"', '"starting"'))
    box.start_agent()
    wait_until("no QEMU", lambda: not box.qemus())
    again = Poke(box)
    again.goals.update(index=50, domains=poke.goals["domains"])
    again.push()
    again.wait_domain(DOM, "running", 1)


def test_tap_devices_are_created_and_removed_with_domain(box, poke):
    def taps():
        return [
            line.split(":")[1].strip()
            for line in box.run("ip", "-o", "link", "show", "master", "gbr0", check=False).splitlines()
        ]

    running(poke, box, nics=[{"mac": "00:16:3e:00:00:01"}, {"mac": "00:16:3e:00:00:02", "ifname": "web0"}])
    assert len(taps()) == 2 and "web0" in taps()
    # Killed together with its agent: the next one cleans what the note names.
    box.kill_agent()
    os.kill(box.qemus()[0], signal.SIGKILL)
    wait_until("no QEMU", lambda: not box.qemus())
    box.run("ip", "tuntap", "add", "dev", "vif99.0", "mode", "tap")
    box.start_agent()
    again = Poke(box)
    again.goals.update(index=50, domains=poke.goals["domains"])
    again.push()
    again.wait_domain(DOM, "crashed", 1)
    assert taps() == []
    assert "vif99.0" not in box.run("ip", "-o", "link")


def test_vnc_is_reported_and_its_password_set(box, poke):
    d = running(poke, box, displays=[{"vnc": True, "vnc_unused": True, "vnc_password": "secret"}], vga="stdvga")
    d = wait_until("the address", lambda: poke.domain(DOM).get("vnc"))
    assert d == f"/run/gantry/domains/{DOM}/vnc.sock"
    assert "secret" not in box.read("/var/log/gantry/qemu-dom1.log") and "not set" not in box.log()


def test_agent_rejects_bad_option_and_second_instance_and_exits_on_sigterm(box, poke):
    assert subprocess.run([AGENT, "--version"], capture_output=True, text=True).stdout.startswith("gantry-agent ")
    assert "--config" in subprocess.run([AGENT, "--help"], capture_output=True, text=True).stdout
    assert subprocess.run([AGENT, "--nonsense"], capture_output=True).returncode == Status.USAGE
    second = box.run(AGENT, check=False, stderr=subprocess.STDOUT)
    assert "agent.sock" in second, "one agent a host"
    since = time.monotonic()
    assert box.kill_agent(signal.SIGTERM) == 0 and time.monotonic() - since < patience(5), "it waits for nothing"
