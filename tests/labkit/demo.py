"""tools/demo: a cluster of three hosts, a live migration, a host failure, a switch reboot, maintenance, balancing."""

import argparse
import json
import os
import secrets
import signal
import subprocess
import sys
import time
from pathlib import Path

from . import Lab
from .cluster import POOL, Cluster, wait_until
from .layout import PYTHON, TREE, LabError, host_address

GUEST = "web1"
DEFAULT_NAME = "demo"
WEB_PORT = 8443
USES = ("migrate", "failover", "switch", "roll", "balance")
SWITCH_BOOT_S = 25
SILENCE_MAX_S = 5


class Show:
    """Prints a timeline: seconds since the start, what happens."""

    def __init__(self):
        self.start = time.monotonic()

    def __call__(self, text):
        print(f"{time.monotonic() - self.start:7.1f} s  {text}", flush=True)


def migrate(cluster, progress, result):
    lab, address = cluster.lab, cluster.guests[GUEST]
    progress(f"clusterctl migrate {GUEST} hostC      (the guest keeps running)")
    began = time.monotonic()
    process = cluster.start_ctl("migrate", GUEST, "hostC")
    out, err = process.communicate(timeout=180)
    total = time.monotonic() - began
    for line in err.strip().splitlines()[-4:]:
        progress("    " + line)
    if process.returncode:
        raise LabError(f"migrate failed ({process.returncode}): {err.strip()}")
    time.sleep(2)
    gap = lab.observer.gaps(since=began, guest=address)[0]
    downtime, longest = cluster.silences(address, began)
    ok = gap.same_boot and not lab.observer.faults(address, since=began)
    verify = cluster.console(GUEST, "verify", "VERIFY")
    progress(
        f"migrated in {total:.1f} s; downtime at switchover {downtime:.0f} ms, longest silence {longest:.0f} ms; "
        f"memory: {verify}"
    )
    task = [task for task in cluster.json("task", "list") if task["kind"] == "migrate"][-1]
    result["migrate"] = {
        "ok": bool(ok and "VERIFY ok" in verify),
        "downtime_ms": round(downtime, 1),
        "longest_silence_ms": round(longest, 1),
        "total_ms": round(total * 1000),
        "rounds": int(task.get("figures", {}).get("rounds", 0)),
    }


def failover(cluster, progress, result):
    lab, address = cluster.lab, cluster.guests[GUEST]
    progress("power failure of hostC          (SIGKILL to all of its processes)")
    killed_ms, killed = time.time() * 1000, time.monotonic()
    lab.kill("hostC")
    domain = wait_until(
        f"{GUEST} restarts on another host",
        lambda: (lambda d: d if d and d["state"] == "running" and d["host"] != "hostC" else None)(
            cluster.domain(GUEST)
        ),
        120,
    )
    tick = lab.observer.wait_tick(address, since=killed + 0.5, timeout=60)
    if not tick:
        raise LabError(f"{GUEST} should run on {domain['host']} but sends nothing")
    at = {
        kind: [int(event["time_ms"]) for event in cluster.events(kind, killed_ms)]
        for kind in ("host-lost", "host-dead", "domain-placed", "domain-started")
    }
    lost, dead = at["host-lost"][0], at["host-dead"][0]
    placed = max(t for t in at["domain-placed"] if t >= dead)
    running = min(t for t in at["domain-started"] if t >= placed)
    parts = {
        "detect_s": (lost - killed_ms) / 1000,
        "fence_s": (dead - lost) / 1000,
        "decide_s": (placed - dead) / 1000,
        "start_s": (running - placed) / 1000,
    }
    result["failover"] = {
        "ok": True,
        "total_s": round((running - killed_ms) / 1000, 2),
        **{name: round(value, 2) for name, value in parts.items()},
    }
    progress(
        f"{GUEST} runs on {domain['host']} again after {result['failover']['total_s']} s: "
        f"detection {parts['detect_s']:.2f}, "
        f"fencing {parts['fence_s']:.2f}, decision {parts['decide_s']:.2f}, start {parts['start_s']:.2f} s; "
        f"its first packet came after {tick.time - killed:.1f} s (including its boot)"
    )


def check_disk(cluster, progress, result):
    line = cluster.console(GUEST, "status", "STATUS", timeout=60)
    time.sleep(1)
    check = subprocess.run(
        [TREE / "tests/lab/support/guest/disklog", "--json", cluster.lab.store_path(f"{GUEST}.raw")],
        capture_output=True,
        text=True,
    )
    progress(f"guest: {line}")
    progress(f"disk of {GUEST}, read from the storage: {check.stdout.strip()}")
    report = json.loads(check.stdout)
    result["disk_ok"] = check.returncode == 0 and report.get("boots", 0) >= 2


def reboot_switch(cluster, progress, result):
    lab, address = cluster.lab, cluster.guests[GUEST]
    progress(f"the cluster's switch reboots     (for {SWITCH_BOOT_S} s no host reaches another one, or the storage)")
    boot, boots = lab.observer.wait_tick(address).boot, [host["boots"] for host in cluster.status()]
    began = time.monotonic()
    lab.cut_switch()
    time.sleep(SWITCH_BOOT_S)
    lab.heal()
    cluster.wait_synced()
    tick = lab.observer.wait_tick(address)
    gap = lab.observer.gaps(since=began, guest=address)[0]
    is_fenced = [host["boots"] for host in cluster.status() if host["power"] == "on"] != boots
    ran_on = bool(tick) and tick.boot == boot and gap.seconds < SILENCE_MAX_S
    progress(
        f"the quorum is back; {GUEST} {'has run on' if ran_on else 'was stopped'}, longest silence "
        f"{gap.seconds * 1000:.0f} ms; {'a' if is_fenced else 'no'} host was fenced"
    )
    result["switch"] = {"ok": ran_on and not is_fenced, "longest_silence_ms": round(gap.seconds * 1000, 1)}
    wait_until("the pool is back", lambda: all(host.get("ok") for host in cluster.json("pool", "list")[0]["hosts"]), 60)


def maintain(cluster, progress, result):
    address, began = cluster.guests[GUEST], time.monotonic()
    progress("clusterctl cluster roll        (drains and maintains each host, then migrates its domains back)")
    done = cluster.ctl("cluster", "roll", timeout=180)
    seconds = time.monotonic() - began
    gap = cluster.lab.observer.gaps(since=began, guest=address)[0]
    longest = round(gap.seconds * 1000, 1)
    progress(f"{done.stdout.strip()} in {seconds:.1f} s; longest silence of {GUEST} in this time: {longest:.0f} ms")
    result["roll"] = {"ok": gap.same_boot, "total_s": round(seconds, 1), "longest_silence_ms": longest}


def apply_policy(cluster, progress, settings, effect):
    config = f"settings: {{{settings}}}"
    progress(f"clusterctl cluster apply cluster.yaml      ({config}: {effect})")
    cluster.put_file("hostA", "/run/cluster.yaml", config + "\n")
    cluster.ctl("cluster", "apply", "/run/cluster.yaml", host="hostA")


def balance(cluster, progress, result):
    source, third = (host for host in cluster.hosts if host != cluster.domain(GUEST)["host"])
    progress(f"clusterctl create small1.cfg --host {source}; clusterctl create small2.cfg --host {third}")
    address = cluster.add_guest("small1", host=source, memory=32, mb=4, disk=False, bare=True)
    cluster.add_guest("small2", host=third, memory=64, mb=4, disk=False, bare=True)
    began = time.monotonic()
    apply_policy(cluster, progress, "balance: pack, balance-warmup: 5s", "use few hosts")
    wait_until(f"small1 has left {source}", lambda: cluster.domain("small1")["host"] != source, 60)
    destination = cluster.wait_state("small1", "running")["host"]
    seconds = time.monotonic() - began
    alive = cluster.lab.observer.wait_tick(address)
    gap = cluster.lab.observer.gaps(since=began, guest=address)[0]
    progress(
        f"balancing has migrated small1 to {destination}, to empty {source}; longest gap: {gap.seconds * 1000:.0f} ms"
    )
    result["balance"] = {"ok": bool(alive and gap.same_boot), "total_s": round(seconds, 1)}
    apply_policy(cluster, progress, "balance: rules", "the default, so domains stay where you put them")


def create_cluster(lab, progress):
    cluster = Cluster(lab, progress)
    cluster.create_all()
    cluster.overstate_cpus()
    how = "with KVM" if cluster.accel == "kvm" else "in QEMU's emulator, because KVM does not work here"
    progress(f"three hosts with fence devices and the NFS pool '{POOL}'; guests run {how}")
    return cluster


def open_console(cluster, progress):
    """The web console for a browser of this machine; returns what to tell its user."""
    lab = cluster.lab
    if not (lab.build / "web").exists():
        return "For the web console, which needs Node.js, replace this cluster: tools/demo --web"
    password = secrets.token_urlsafe(9)
    cluster.put_file("hostA", "/run/password", password)
    cluster.ctl("user", "create", "demo", "--password-file", "/run/password", host="hostA")
    cluster.ctl("grant", "demo", "admin")
    supervisor = json.loads((lab.state / "supervisor.json").read_text())["pid"]
    argv = [PYTHON, "-B", "-m", "labkit.web_door", str(WEB_PORT), str(supervisor), *map(host_address, lab.hosts)]
    with open(lab.state / "web_door.log", "wb") as log:
        door = subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=log, start_new_session=True)
    if not door.stdout.readline():
        progress(f"cannot forward a port to the web console: {(lab.state / 'web_door.log').read_text().strip()[-200:]}")
        return ""
    return f"""In a browser on this machine: https://127.0.0.1:{WEB_PORT}, as user demo with password {password}
(from elsewhere: ssh -L {WEB_PORT}:127.0.0.1:{WEB_PORT} THIS-MACHINE; the certificate is the demo cluster's own)"""


def run(name, json_path):
    result = {**{use: {"ok": False} for use in USES}, "disk_ok": False}
    progress, failed = Show(), []
    lab = Lab(name, hosts=3)
    if lab.is_up():
        progress(f"removing an existing lab named {name}")
        lab.down()
    try:
        progress("tools/lab up                    (three hosts, a network, NFS storage, a power controller)")
        lab.up()
        cluster = create_cluster(lab, progress)
        progress(f"clusterctl vol create {POOL}/{GUEST} 64M; clusterctl create {GUEST}.cfg --host hostB")
        cluster.add_guest(GUEST, host="hostB", memory=256, mb=64, rate=8)
        progress(f"{GUEST} (Debian's kernel, a disk in the pool) runs and sends a packet every 10 ms")
        time.sleep(2)
        migrate(cluster, progress, result)
        failover(cluster, progress, result)
        check_disk(cluster, progress, result)
        progress("hostC is powered on again")
        cluster.switch_on("hostC")
        reboot_switch(cluster, progress, result)
        maintain(cluster, progress, result)
        balance(cluster, progress, result)
        console = open_console(cluster, progress)
        print(cluster.ctl("list").stdout, end="")
        print(cluster.ctl("host", "list").stdout, end="")
        print(
            f"""
The cluster is running. Try, as root in {TREE}:
  tools/lab --name {name} exec hostA -- clusterctl list
  tools/lab --name {name} exec hostA -- clusterctl migrate {GUEST} hostC
  tools/lab --name {name} exec hostA -- clusterctl events
{console}
To remove it: tools/demo{'' if name == DEFAULT_NAME else f' --name {name}'} --down"""
        )
    except KeyboardInterrupt:
        progress("interrupted; removing the cluster")
        lab.down()
        return 128 + signal.SIGINT
    except (LabError, subprocess.SubprocessError, KeyError, IndexError, ValueError) as error:
        progress(f"FAILED: {error!r}")
        failed.append("the step above")
        output = getattr(error, "stderr", None)
        if output:
            progress(output)
        progress(f"the lab is still running for analysis: tools/lab --name {name} status; logs: {lab.state}")
    json_path.write_text(json.dumps(result, indent=1) + "\n")
    failed += [use for use in USES if not result[use]["ok"]] + ([] if result["disk_ok"] else ["the check of the disk"])
    return f"tools/demo: not successful: {', '.join(failed)}" if failed else 0


def main():
    parser = argparse.ArgumentParser(prog="tools/demo", description=__doc__)
    parser.add_argument("--name", default=DEFAULT_NAME, help=f"name of the lab (default {DEFAULT_NAME})")
    parser.add_argument("--json", metavar="FILE", type=Path, default=os.devnull, help="write the figures here")
    parser.add_argument("--down", action="store_true", help="take the demo's cluster down and leave nothing")
    options = parser.parse_args()
    if options.down:
        Lab(options.name).down()
        return 0
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    options.json.open("a").close()  # a path that cannot be written fails now, and its content stays until the end
    return run(options.name, options.json)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (LabError, OSError) as error:
        sys.exit(f"tools/demo: {error}")
