"""tools/bench log: commits of the replicated log compared with etcd and Pacemaker's cibadmin in the same lab.

Three hosts of a lab have their state on a disk (GANTRY_LAB_DIR, else below /var/tmp). Every client has one command
under way. 64 clients are spread over the hosts. A lone client talks to the leader or to a follower, and so does
etcd's. etcd is measured over its JSON gateway, and over gRPC, which is faster. Rounds of ours and of etcd alternate;
each begins when the machine is idle again.

Three corosyncs with real-time priority take most of one machine's few cores for their token, which on hosts of their
own is nobody's loss. So they run with normal priority here, for cibadmin too, and `realtime` has the figures with the
priority that they have in the field.
"""

import json
import os
import statistics
import subprocess
import time
from collections import defaultdict
from pathlib import Path

from labkit import Lab
from labkit.cluster import Cluster, wait_until
from labkit.layout import LabError, host_address
from labkit.log_load import LogLoad

COMMAND_BYTES = 200
WARM_S = 1
SLOW_MS = 5
FSYNCS = 200
QUIET_S = 0.5
BUSY_WARN = 0.1
REALTIME_ROUNDS = 2
CIBADMIN_S = 8
IDLE_TRIES = 8
DOMAINS = 1000
# Each member takes a snapshot within so many commands (is_snapshot_due() in clusterd/core/member/node_snapshot.c).
SNAPSHOT_COMMANDS = 21000
# A member that has missed so many commands gets entries, or a snapshot (LIMIT_CLOG_KEPT_ENTRIES).
MISSED = {"catching_up_entries": 15000, "catching_up_snapshot": 45000}
CATCH_UP_S = 2
STATE_DIR = "/var/tmp/gantry-bench"

ETCD_LEADS = """
import json, sys, urllib.request
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
status = json.load(opener.open(f"http://{sys.argv[1]}:2379/v3/maintenance/status", b"{}"))
print(status["leader"] == status["header"]["member_id"])
"""

CIBADMIN = """
import subprocess, sys, time
count, began = 0, time.monotonic()
while time.monotonic() - began < float(sys.argv[1]):
    count += 1
    value = f"{count}-".ljust(100, "x")
    pair = f'<nvpair id="bench-x" name="bench-x" value="{value}"/>'
    properties = f'<cluster_property_set id="bench">{pair}</cluster_property_set>'
    subprocess.run(["cibadmin", "--modify", "--allow-create", "--scope", "crm_config", "-X", properties], check=True)
print(count / (time.monotonic() - began))
"""


def middle(values, digits=3):
    return round(statistics.median(values), digits)


def fsync_ms(directory):
    """Milliseconds of each of some appends with fdatasync, as the log makes them, in a directory."""
    path = Path(directory) / "fsync.probe"
    times = []
    file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    try:
        for _ in range(FSYNCS):
            os.write(file, bytes(4096))
            began = time.monotonic()
            os.fdatasync(file)
            times.append((time.monotonic() - began) * 1000)
    finally:
        os.close(file)
        path.unlink()
    return times


def busy_elsewhere():
    """Part of the machine's CPU time that is used while nothing of ours is measured."""

    def ticks():
        with open("/proc/stat") as stat:
            numbers = [int(number) for number in stat.readline().split()[1:9]]
        return sum(numbers), numbers[3] + numbers[4]

    total, idle = ticks()
    time.sleep(QUIET_S)
    total_after, idle_after = ticks()
    return round(1 - (idle_after - idle) / max(1, total_after - total), 3)


def wait_idle():
    """Waits for what the last load has left to do, such as copies of the audit log. Returns busy_elsewhere()."""
    for _ in range(IDLE_TRIES):
        busy = busy_elsewhere()
        if busy <= BUSY_WARN:
            break
    return busy


def placed(who, where):
    """The hosts to which the clients talk. where: "all", "leader" or "follower"."""
    if where == "all":
        return who.lab.hosts
    leader = who.leader()
    return [leader if where == "leader" else next(host for host in who.lab.hosts if host != leader)]


def schedule(lab, realtime):
    """Priority of every corosync of the lab."""
    policy = ["-r", "-p", "99"] if realtime else ["-o", "-p", "0"]
    for host in lab.hosts:
        lab.exec(host, ["chrt", "-a", *policy, str(lab.services(host)["corosync"]["pid"])])


class Ours:
    """Gantry's own log in a lab."""

    def __init__(self, lab, progress, kind=Cluster):
        self.lab = lab
        self.cluster = kind(lab, progress)
        self.cluster.create_all(pool=False, fence=False)
        self.cluster.wait_quorate()
        self.count = 0

    def leader(self):
        members = self.cluster.cluster_status(self.lab.hosts[0])["members"]
        return next(member["name"] for member in members if member.get("leader"))

    def start(self, clients, where, *options):
        self.count += 1
        load = LogLoad(self.lab, placed(self, where))
        load.start("--clients", clients, "--bytes", COMMAND_BYTES, "--name", f"bench{self.count}", *options)
        return load

    def run(self, clients, seconds, where="all"):
        return self.start(clients, where, "--seconds", seconds, "--warm", WARM_S).wait(seconds + 90)


class Etcd:
    """Three members, one a host, with their data beside the log's."""

    def __init__(self, lab):
        self.lab = lab
        self.processes = []
        members = ",".join(f"{host}=http://{host_address(host)}:2380" for host in lab.hosts)
        for host in lab.hosts:
            address = host_address(host)
            self.processes.append(
                lab.spawn(
                    host,
                    [
                        "etcd",
                        "--name",
                        host,
                        "--data-dir",
                        "/var/lib/gantry/etcd",
                        "--logger",
                        "zap",
                        "--log-level",
                        "error",
                        "--listen-peer-urls",
                        f"http://{address}:2380",
                        "--initial-advertise-peer-urls",
                        f"http://{address}:2380",
                        "--listen-client-urls",
                        f"http://{address}:2379",
                        "--advertise-client-urls",
                        f"http://{address}:2379",
                        "--initial-cluster",
                        members,
                        "--initial-cluster-state",
                        "new",
                    ],
                    stdout=open(lab.state / f"etcd-{host}.log", "w"),
                    stderr=subprocess.STDOUT,
                )
            )
        wait_until("etcd answers", self.is_responding, 30, interval=0.5)

    def is_responding(self):
        return self.call(self.lab.hosts, "--clients", 3, "--seconds", 0.1, check=False).returncode == 0

    def leader(self):
        def leads(host):
            return self.lab.exec(host, ["/usr/bin/python3", "-ISc", ETCD_LEADS, host_address(host)]).stdout == "True\n"

        return next(filter(leads, self.lab.hosts))

    def call(self, hosts, *options, check=True, timeout=60):
        addresses = [part for host in hosts for part in ("--address", host_address(host))]
        program = self.lab.build / "tests" / "bench" / "etcd_load"
        argv = [program, *addresses, "--bytes", COMMAND_BYTES, *options]
        return self.lab.exec(hosts[0], list(map(str, argv)), check=check, timeout=timeout)

    def run(self, clients, seconds, where, *options):
        options = ("--clients", clients, "--seconds", seconds, "--warm", WARM_S, *options)
        return json.loads(self.call(placed(self, where), *options, timeout=seconds + 60).stdout)

    def stop(self):
        for process in self.processes:
            process.kill()
            process.wait()


class Pacemaker:
    """Debian's Pacemaker on the lab's corosync, with its state on the hosts' disks."""

    def __init__(self, lab):
        self.lab = lab
        self.processes = []
        own = "/var/lib/gantry/pacemaker"
        for host in lab.hosts:
            lab.exec(
                host, ["mkdir", "-p", *(f"{own}/{directory}" for directory in ("cib", "pengine", "blackbox", "cores"))]
            )
            lab.exec(host, ["chown", "-R", "hacluster:haclient", own])
            lab.exec(host, ["mount", "--bind", own, "/var/lib/pacemaker"])
            self.processes.append(
                lab.spawn(
                    host,
                    ["env", "PCMK_logfile=/var/log/gantry/pacemaker.log", "PCMK_logpriority=error", "pacemakerd"],
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                )
            )
        wait_until("Pacemaker has its coordinator", self.has_coordinator, 90, interval=1)
        lab.exec(lab.hosts[0], ["crm_attribute", "-n", "stonith-enabled", "-v", "false"])

    def has_coordinator(self):
        try:
            done = self.lab.exec(self.lab.hosts[0], ["crm_mon", "-1"], check=False, timeout=10)
        except LabError:
            return False  # it hangs while the cluster forms
        return f"Online: [ {' '.join(self.lab.hosts)} ]" in done.stdout and "Current DC: NONE" not in done.stdout

    def run(self, seconds):
        """Updates a second, a process each, one after another."""
        done = self.lab.exec(
            self.lab.hosts[0], ["/usr/bin/python3", "-ISc", CIBADMIN, str(seconds)], timeout=seconds + 30
        )
        return float(done.stdout)

    def stop(self):
        for process in self.processes:
            process.kill()
            process.wait()


def summary(runs):
    return {
        "per_s": middle([run["per_s"] for run in runs], 1),
        "p50_ms": middle([run["p50_ms"] for run in runs]),
        "p99_ms": middle([run["p99_ms"] for run in runs]),
    }


def print_run(what, run):
    print(f"{what}: {run['per_s']:.0f} commits/s, p50 {run['p50_ms']:.2f} ms, p99 {run['p99_ms']:.2f} ms", flush=True)


def measure_beside(lab, rounds, seconds):
    """Rounds of ours and of etcd in turn, then real-time scheduling, then cibadmin."""
    runs = defaultdict(list)
    ours = Ours(lab, print)
    etcd = Etcd(lab)
    schedule(lab, realtime=False)
    try:
        for number in range(1, rounds + 1):
            runs["fsync_ms"].append(middle(fsync_ms(lab.host_path("hostA", "/var/lib/gantry"))))
            for name, who, clients, *how in (
                ("clients64", ours, 64, "all"),
                ("grpc64", etcd, 64, "all"),
                ("etcd64", etcd, 64, "all", "--gateway"),
                ("clients1", ours, 1, "leader"),
                ("grpc1", etcd, 1, "leader"),
                ("etcd1", etcd, 1, "leader", "--gateway"),
                ("follower1", ours, 1, "follower"),
                ("grpc_follower1", etcd, 1, "follower"),
            ):
                runs["busy_elsewhere"].append(wait_idle())
                runs[name].append(who.run(clients, seconds, *how))
                print_run(f"round {number}, {name}", runs[name][-1])
    finally:
        etcd.stop()
    schedule(lab, realtime=True)
    for _ in range(REALTIME_ROUNDS):
        for name, clients in (("realtime64", 64), ("realtime1", 1)):
            runs[name].append(ours.run(clients, seconds))
            print_run(name, runs[name][-1])
    schedule(lab, realtime=False)
    pacemaker = Pacemaker(lab)
    try:
        runs["cibadmin_per_s"] = [round(pacemaker.run(CIBADMIN_S / 2), 1) for _ in range(2)]
    finally:
        pacemaker.stop()
    print(f"cibadmin: {runs['cibadmin_per_s']} updates/s", flush=True)
    return runs


def measure_slow(build, rounds, seconds):
    """A lab whose disks need SLOW_MS longer for each sync."""
    with Lab(f"bench-slow-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        for host in lab.hosts:
            lab.slow_disk(host, SLOW_MS / 1000)
        ours = Ours(lab, lambda text: None)
        schedule(lab, realtime=False)
        runs = []
        for _ in range(rounds):
            runs.append(ours.run(64, seconds))
            print_run(f"{SLOW_MS} ms slower fsync", runs[-1])
        return runs


def measure_disturbed(build):
    """A lone client of the leader in a cluster with DOMAINS domains, during snapshots and while a member catches up."""
    with Lab(f"bench-calm-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        ours = Ours(lab, lambda text: None)
        schedule(lab, realtime=False)
        leader, (away,) = ours.leader(), placed(ours, "follower")
        ours.cluster.put_file(leader, "/run/bench.cfg", 'type = "hvm"\nmemory = 64\n')
        create = 'clusterctl create -q --no-start /run/bench.cfg "name=\\"d$n\\""'
        lab.exec(leader, ["sh", "-ec", f"for n in $(seq {DOMAINS}); do {create}; done"], timeout=300)
        wait_idle()
        runs = {"snapshots": ours.start(1, "leader", "--commands", SNAPSHOT_COMMANDS).wait()}
        for name, missed in MISSED.items():
            lab.service(away, "stop", "clusterd")
            ours.cluster.wait_synced(2, leader)
            ours.start(64, "leader", "--commands", missed).wait()
            wait_idle()
            load = ours.start(1, "leader", "--seconds", CATCH_UP_S)
            began = time.monotonic()
            lab.service(away, "start", "clusterd")
            ours.cluster.wait_synced(3, leader)
            runs[name] = {"synced_s": round(time.monotonic() - began, 2), **load.wait()}
            wait_idle()
    keys = ("p50_ms", "p99_ms", "p999_ms", "max_ms", "synced_s")
    figures = {name: {key: run[key] for key in keys if key in run} for name, run in runs.items()}
    for name, run in figures.items():
        print(f"1 client, {name}: {run}", flush=True)
    return figures


def versions():
    def first_line(*argv):
        return subprocess.run(argv, capture_output=True, text=True, check=True).stdout.splitlines()[0]

    return {
        "corosync": first_line("/usr/sbin/corosync", "-v"),
        "pacemaker": first_line("/usr/sbin/pacemakerd", "--version"),
        "etcd": first_line("/usr/bin/etcd", "--version"),
    }


def beside_etcd(runs):
    """Each round's ratio to etcd's next to it, so that what else the machine does weighs on both."""

    def ratio(ours, theirs, key):
        return middle([our[key] / their[key] for our, their in zip(runs[ours], runs[theirs])], 2)

    return {
        "log.p50_to_etcd_1_client": ratio("clients1", "etcd1", "p50_ms"),
        "log.rate_to_etcd_64_clients": ratio("clients64", "etcd64", "per_s"),
        "log.p50_to_etcd_grpc_1_client": ratio("clients1", "grpc1", "p50_ms"),
        "log.p50_to_etcd_grpc_1_client_of_follower": ratio("follower1", "grpc_follower1", "p50_ms"),
        "log.rate_to_etcd_grpc_64_clients": ratio("clients64", "grpc64", "per_s"),
    }


def targets(result):
    """(what, figure, target, reached)"""
    commits, alone, fsync = result["clients64"]["per_s"], result["clients1"]["p50_ms"], result["fsync_p50_ms"]
    p50, rate = (result["figures"][f"log.{name}"] for name in ("p50_to_etcd_1_client", "rate_to_etcd_64_clients"))
    return [
        ("64 clients, commits/s", commits, "at least 8000", commits >= 8000),
        ("64 clients, rate beside etcd's", f"{rate} x", "at least 1.5 x", rate >= 1.5),
        ("1 client, p50 beside etcd's", f"{p50} x", "at most 0.8 x", p50 <= 0.8),
        ("1 client, p50 ms", alone, f"at most 1.5 + the disk's {fsync}", alone <= 1.5 + fsync),
        (
            f"64 clients, fsync {SLOW_MS} ms slower, commits/s",
            result["slow_fsync"]["per_s"],
            "at least 4000",
            result["slow_fsync"]["per_s"] >= 4000,
        ),
        (
            "64 clients beside cibadmin",
            f"{commits / result['cibadmin']['per_s']:.0f} x",
            "at least 100 x",
            commits >= 100 * result["cibadmin"]["per_s"],
        ),
    ]


def bench_log(build, rounds, seconds):
    os.environ.setdefault("GANTRY_LAB_DIR", STATE_DIR)
    with Lab(f"bench-log-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        runs = measure_beside(lab, rounds, seconds)
    runs["slow_fsync"] = measure_slow(build, max(1, rounds // 2), seconds)
    etcd = {**summary(runs["etcd64"]), "clients1": summary(runs["etcd1"])}
    etcd["grpc"] = {name: summary(runs[name]) for name in ("grpc64", "grpc1", "grpc_follower1")}
    result = {
        "figures": beside_etcd(runs),
        "clients64": summary(runs["clients64"]),
        "clients1": summary(runs["clients1"]),
        "follower1": summary(runs["follower1"]),
        **measure_disturbed(build),
        "fsync_p50_ms": middle(runs["fsync_ms"]),
        "cibadmin": {"per_s": middle(runs["cibadmin_per_s"], 1)},
        "etcd": etcd,
        "slow_fsync": {**summary(runs["slow_fsync"]), "added_ms": SLOW_MS},
        "realtime": {"clients64": summary(runs["realtime64"]), "clients1": summary(runs["realtime1"])},
        "command_bytes": COMMAND_BYTES,
        "seconds": seconds,
        "cores": os.cpu_count(),
        "corosync_scheduling": "normal",
        "versions": versions(),
        "busy_elsewhere": middle(runs["busy_elsewhere"]),
        "runs": runs,
    }
    result["targets"] = []
    for what, figure, target, reached in targets(result):
        print(f"{what}: {figure} ({target}: {'reached' if reached else 'NOT reached'})")
        result["targets"].append({"what": what, "figure": figure, "target": target, "reached": reached})
    if result["busy_elsewhere"] > BUSY_WARN:
        print(
            f"other work used {result['busy_elsewhere']:.0%} of this machine's CPU time between the measurements: "
            f"only the ratios mean much"
        )
    return result
