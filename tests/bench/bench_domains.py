"""tools/bench domains: a hundred domains on one host, and their cost in addition to their QEMUs.

The guest is a firmware of four instructions that stands still at once, so that a hundred QEMUs fit on two cores. Each
`create` is
timed as the command that a user types; after every fifth one the same QEMU is started by hand, and those two are
compared. Then
nothing happens for a while, and what every daemon uses meanwhile is read from the kernel's own count of nanoseconds.
"""

import json
import os
import subprocess
import time
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster, wait_until
from labkit.layout import PYTHON, LabError

from .bench_log import BUSY_WARN, busy_elsewhere, middle

DOMAINS = 100
HOST = "hostA"
MEMORY_MIB = 16
RAW_EVERY = 5
RAW_DIR = "/run/by-hand"
LISTS = 20
SETTLE_S = 5

LIST_MS = 50
AGENT_PERCENT = 1
AGENT_MIB, AGENT_DOMAIN_KIB = 32, 100
CREATE_MS = 150

FIRMWARE = "/run/halt.rom"
FIRMWARE_BYTES = 64 << 10  # the least that QEMU maps at the end of the first 4 GiB
RESET_VECTOR = -16
# cli; mov al, 0x30; out 0x43, al; hlt: the timer that a PC begins with would wake QEMU 36 times a second.
STAND_STILL = b"\xfa\xb0\x30\xe6\x43\xf4"


class Stopwatch:
    """stopwatch.py in a host."""

    def __init__(self, lab, host):
        self.process = lab.spawn(
            host,
            [PYTHON, "-ISB", str(Path(__file__).with_name("stopwatch.py"))],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def ms(self, *argv, qmp=None):
        self.process.stdin.write(json.dumps({"argv": argv} | ({"qmp": qmp} if qmp else {})) + "\n")
        self.process.stdin.flush()
        reply = json.loads(self.process.stdout.readline())
        if reply["status"] != 0:
            raise LabError(f"{' '.join(argv)} ended with {reply['status']}: {reply['output']}")
        return reply["ms"]

    def close(self):
        self.process.stdin.close()
        self.process.wait()


def raise_cpu_count(cluster, count, host=HOST):
    """The host says that it has processors and memory enough: what is placed on it here stands still."""
    edits = f"s/^cpus:.*/cpus: {count}/; s/^memory_mib:.*/memory_mib: {count * 128}/"
    cluster.lab.exec(host, ["sed", "-i", edits, "/etc/gantry/host.yaml"])
    cluster.lab.service(host, "restart", "gantry-agent")
    wait_until("the cluster knows of them", lambda: cluster.host(host).get("cpus") == count, 20)


def make_guest(lab):
    rom = bytearray(FIRMWARE_BYTES)
    rom[RESET_VECTOR : RESET_VECTOR + len(STAND_STILL)] = STAND_STILL
    lab.exec(HOST, ["tee", FIRMWARE], input=bytes(rom), text=False)
    lab.exec(HOST, ["mkdir", RAW_DIR])


def relocate_command(argv, run_directory, directory):
    """QEMU's command line with sockets and logs in `directory`. It does not wait for an agent's QMP sessions."""
    argv = [arg.replace(run_directory, directory).replace("/var/log/gantry", directory) for arg in argv]
    return [arg.replace(",wait=on", ",wait=off") for arg in argv]


def command_by_hand(cluster, name):
    """The command line of a domain's QEMU as it runs, with sockets and logs in a place of its own."""
    wait_until("the host has told of its QEMU", lambda: reported_domains(cluster), 10)
    domain = cluster.domain(name)
    argv = cluster.lab.exec(HOST, ["cat", f"/proc/{domain['report']['pid']}/cmdline"]).stdout.split("\0")[:-1]
    directory = f"/run/gantry/domains/{domain['spec']['uuid']}"
    return relocate_command(argv, directory, RAW_DIR)


def create_all(cluster, watch, count):
    """Milliseconds of every create, and of every QEMU by hand."""
    created, by_hand, raw = [], [], None
    for number in range(count):
        name = f"tiny{number}"
        cluster.put_file(
            HOST,
            f"/run/{name}.cfg",
            f'name = "{name}"\ntype = "hvm"\nmemory = {MEMORY_MIB}\nvcpus = 1\n'
            f'firmware = "{FIRMWARE}"\nvif = []\nvnc = 0\n',
        )
        created.append(watch.ms("clusterctl", "create", f"/run/{name}.cfg"))
        if number % RAW_EVERY == 0:
            raw = raw or command_by_hand(cluster, name)
            by_hand.append(watch.ms(*raw, qmp=f"{RAW_DIR}/qmp.sock"))
    return created, by_hand


def cpu_ns(lab, groups):
    """Processor time that the threads of each group of processes have used so far."""
    each = "read ns rest < $task/schedstat && echo $pid $ns"
    script = f'for pid in "$@"; do for task in /proc/$pid/task/*; do {each}; done; done'
    used = {}
    for line in lab.exec(
        HOST, ["sh", "-c", script, "sh", *(str(pid) for group in groups.values() for pid in group)]
    ).stdout.splitlines():
        pid, ns = map(int, line.split())
        used[pid] = used.get(pid, 0) + ns
    return {name: sum(used[pid] for pid in group) for name, group in groups.items()}


def reported_domains(cluster):
    """All domains, once the host has told of each one's QEMU."""
    domains = cluster.json("list")
    return all(domain.get("report", {}).get("pid") for domain in domains) and domains


def idle_percent(cluster, seconds):
    """What each daemon, and all QEMUs together, take of one core while nobody asks anything."""
    groups = {name: [service["pid"]] for name, service in cluster.lab.services(HOST).items()}
    groups["qemu"] = [
        domain["report"]["pid"]
        for domain in wait_until("the host has told of all QEMUs", lambda: reported_domains(cluster), 20)
    ]
    time.sleep(SETTLE_S)
    began, before = time.monotonic(), cpu_ns(cluster.lab, groups)
    time.sleep(seconds)
    after, passed_ns = cpu_ns(cluster.lab, groups), (time.monotonic() - began) * 1e9
    return {name: round(100 * (after[name] - before[name]) / passed_ns, 2) for name in groups}


def resident_mib(lab, service, host=HOST):
    status = lab.exec(host, ["cat", f"/proc/{lab.services(host)[service]['pid']}/status"]).stdout
    return round(int(status.split("VmRSS:")[1].split()[0]) / 1024, 1)


def targets(result):
    """(what, figure, target, reached)"""
    count, memory_limit = result["domains"], AGENT_MIB + result["domains"] * AGENT_DOMAIN_KIB / 1024
    beyond = result["create"]["beyond_qemu_ms"]
    return [
        (
            f"clusterctl list, {count} domains, ms",
            result["list_ms"],
            f"at most {LIST_MS}",
            result["list_ms"] <= LIST_MS,
        ),
        (
            "agent when nothing happens, % of a core",
            result["idle_percent"]["gantry-agent"],
            f"at most {AGENT_PERCENT}",
            result["idle_percent"]["gantry-agent"] <= AGENT_PERCENT,
        ),
        (
            "agent's memory, MiB",
            result["memory_mib"]["gantry-agent"],
            f"at most {memory_limit:.1f}",
            result["memory_mib"]["gantry-agent"] <= memory_limit,
        ),
        ("create to running beyond QEMU's own start, ms", beyond, f"at most {CREATE_MS}", beyond <= CREATE_MS),
    ]


def bench_domains(build, count, seconds):
    with Lab(f"bench-domains-{os.getpid()}", hosts=1, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print)
        cluster.create_all(pool=False, fence=False)
        raise_cpu_count(cluster, count)
        make_guest(lab)
        watch = Stopwatch(lab, HOST)
        busy = [busy_elsewhere()]
        created, by_hand = create_all(cluster, watch, count)
        lists = [watch.ms("clusterctl", "list") for _ in range(LISTS)]
        busy.append(busy_elsewhere())
        idle = idle_percent(cluster, seconds)
        watch.close()
        beyond = [ours - raw for ours, raw in zip(created[::RAW_EVERY], by_hand)]
        result = {
            "domains": count,
            "list_ms": middle(lists, 1),
            "create": {
                "beyond_qemu_ms": middle(beyond, 1),
                "ms": middle(created, 1),
                "last_ten_ms": middle(created[-10:], 1),
                "qemu_by_hand_ms": middle(by_hand, 1),
            },
            "idle_percent": idle,
            "memory_mib": {name: resident_mib(lab, name) for name in ("gantry-agent", "clusterd")},
            "seconds": seconds,
            "cores": os.cpu_count(),
            "busy_elsewhere": middle(busy),
            "runs": {"create_ms": created, "qemu_by_hand_ms": by_hand, "list_ms": lists},
        }
    result["targets"] = []
    for what, figure, target, reached in targets(result):
        print(f"{what}: {figure} ({target}: {'reached' if reached else 'NOT reached'})")
        result["targets"].append({"what": what, "figure": figure, "target": target, "reached": reached})
    if result["busy_elsewhere"] > BUSY_WARN:
        print(f"other work used {result['busy_elsewhere']:.0%} of this machine's CPU time: the times are too long")
    return result
