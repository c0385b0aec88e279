"""The lab's part of tools/bench scale: three members and a hundred workers, with the real daemons and commands. Only
the guests are fakes that answer QMP (tests/bench/fake_qemu.c). One worker is killed at the end.

All hosts share this machine's processors, and each worker applies each command. So the times are longer than those of
as many real hosts; the processor time of a daemon is not.
"""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from labkit import Lab
from labkit.cluster import STORE, Cluster, wait_until
from labkit.layout import HOST_BIN, POWER_PORT, LabError
from labkit.log_load import LogLoad

from .bench_api import run_script
from .bench_domains import Stopwatch, raise_cpu_count, resident_mib
from .bench_log import middle

HOSTS, MEMBERS = 103, 3
JOINS_AT_ONCE = 4
DOMAINS_EACH, DOMAINS_OF_VICTIM = 4, 40
IDLE_S, LOAD_S, LISTS = 10, 3, 3
COMMANDS = {"list": "list", "host_list": "host list", "show": "show hostA-0", "verify": "cluster verify || [ $? = 1 ]"}
CONFIG = 'name = "%s"\\ntype = "hvm"\\nmemory = 16\\nvcpus = 1\\nvif = []\\nvnc = 0\\n'
CREATE = f'printf \'{CONFIG}\' "$1" > /run/$1.cfg && clusterctl create /run/$1.cfg --host "$2"'


def each(lab, script, rows):
    """Runs the script in hostA for each row of two words, four at a time."""
    lines = "".join(f"{first} {second}\n" for first, second in rows)
    lab.exec("hostA", ["xargs", "-n2", "-P4", "sh", "-c", script, "sh"], input=lines, timeout=600)


def prepare(lab):
    for host in lab.hosts:
        lab.exec(host, ["ln", "-s", str(lab.build / "tests/bench/fake_qemu"), f"{HOST_BIN}/qemu-system-x86_64"])


def used_ms(lab, hosts, service):
    """The processor time that this service has used so far, on average over the hosts."""
    inits = {host["name"]: host["pid"] for host in lab.status()["hosts"]}
    tasks = (Path(f"/proc/{inits[host]}/root/proc/{lab.services(host)[service]['pid']}/task") for host in hosts)
    used_ns = sum(int(path.read_text().split()[0]) for task in tasks for path in task.glob("*/schedstat"))
    return used_ns / 1e6 / len(hosts)


def daemons_ms(lab, action):
    """Returns what action() returns, and the processor time that each kind of daemon has used meanwhile."""
    members, workers = lab.hosts[:MEMBERS], lab.hosts[MEMBERS:][-5:]
    kinds = {
        "member": (members, "clusterd"),
        "corosync": (members, "corosync"),
        "worker": (workers, "clusterd"),
        "agent": (workers, "gantry-agent"),
    }
    before = {name: used_ms(lab, *kind) for name, kind in kinds.items()}
    result = action()
    return result, {name: used_ms(lab, *kind) - before[name] for name, kind in kinds.items()}


def commits(lab, host, name, token=""):
    return LogLoad(lab, [host], token).run("--clients", 1, "--seconds", LOAD_S, "--name", name)


def read_times(cluster):
    """Milliseconds of clusterctl's commands and of HTTPS requests on a member, and of a worker's first `list`."""
    lab = cluster.lab
    watch, idle = Stopwatch(lab, "hostA"), Stopwatch(lab, lab.hosts[MEMBERS])
    times = {
        f"{name}_ms": [watch.ms("sh", "-c", f"clusterctl {lines}") for _ in range(LISTS)]
        for name, lines in COMMANDS.items()
    }
    times["first_list_on_worker_ms"] = [idle.ms("clusterctl", "list")]
    watch.close()
    idle.close()
    cluster.ctl("user", "create", "bench", "--no-password")
    cluster.ctl("grant", "bench", "admin")
    token = cluster.ctl("token", "create", "bench", "--user", "bench").stdout.strip()
    https = run_script(cluster, "api_load.py", "lists", token, LISTS)
    times |= {f"https_{name}": values for name, values in https.items()}
    return {name: middle(values, 1) for name, values in times.items()}


def failover(cluster, victim):
    """Kills the worker. Returns the seconds until it is lost, until it is fenced, and until its last domain runs."""
    names = {domain["name"] for domain in cluster.json("list") if domain["host"] == victim}
    killed_ms = time.time() * 1000
    cluster.lab.cut(victim)  # or the lab's kernel would close its connections, which looks like a restart of clusterd
    cluster.lab.kill(victim)

    def elsewhere():
        return names <= {d["name"] for d in cluster.json("list") if d["state"] == "running" and d["host"] != victim}

    wait_until(f"the {len(names)} domains of {victim} run elsewhere", elsewhere, 90, interval=1)
    events = cluster.events(after_ms=killed_ms)
    kinds = {"lost_s": "host-lost", "fenced_s": "host-dead", "restarted_s": "domain-started"}
    return {
        name: round((max(int(e["time_ms"]) for e in events if e["kind"] == kind) - killed_ms) / 1000, 2)
        for name, kind in kinds.items()
    } | {"domains": len(names)}


def measure(lab):
    cluster, workers, victim = Cluster(lab, hosts=lab.hosts[:MEMBERS]), lab.hosts[MEMBERS:], lab.hosts[-1]
    prepare(lab)
    cluster.create_all(fence=False)
    alone = commits(lab, "hostA", "alone")
    began = time.monotonic()
    with ThreadPoolExecutor(JOINS_AT_ONCE) as pool:
        list(pool.map(lambda host: cluster.join(host, "--worker"), workers))
    result = {"all_joins_s": round(time.monotonic() - began, 1)}
    print(f"{len(workers)} workers have joined", flush=True)
    each(lab, f"clusterctl fence set $1 fence_lab ip={STORE} ipport={POWER_PORT} plug=$2", zip(lab.hosts, lab.hosts))
    domains = [(f"{h}-{i}", h) for h in lab.hosts for i in range(DOMAINS_OF_VICTIM if h == victim else DOMAINS_EACH)]
    raise_cpu_count(cluster, DOMAINS_OF_VICTIM, victim)
    began = time.monotonic()
    each(lab, CREATE, domains)
    result["all_creates_s"] = round(time.monotonic() - began, 1)
    print(f"{len(domains)} domains run", flush=True)
    _, idle = daemons_ms(lab, lambda: time.sleep(IDLE_S))
    crowded, busy = daemons_ms(lab, lambda: commits(lab, "hostA", "crowded"))
    result |= {
        "domains": len(domains),
        "idle_percent": {name: round(ms / IDLE_S / 10, 2) for name, ms in idle.items()},
        "commit": {
            "p50_ms_without_workers": alone["p50_ms"],
            "p50_ms": crowded["p50_ms"],
            "p50_ms_on_worker": commits(lab, workers[1], "worker", cluster.admin_token())["p50_ms"],
            "member_us": round(busy["member"] * 1000 / crowded["commits"]),
            "worker_us": round(busy["worker"] * 1000 / crowded["commits"]),
        },
        "read": read_times(cluster),
    }
    online = [host for host in cluster.json("host", "list") if host["state"] == "online"]
    if len(online) < len(lab.hosts):
        raise LabError(f"only {len(online)} of {len(lab.hosts)} hosts are still online")
    result["memory_mib"] = {"member": resident_mib(lab, "clusterd"), "worker": resident_mib(lab, "clusterd", victim)}
    return result | {"hosts": len(online), "failover": failover(cluster, victim)}


def bench_crowd(build, hosts):
    if hosts < MEMBERS + 3:
        raise LabError(f"--hosts: at least {MEMBERS + 3}")
    with Lab(f"bench-crowd-{os.getpid()}", hosts=hosts, build=build, with_parent=os.getpid()) as lab:
        return measure(lab)
