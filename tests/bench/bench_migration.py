"""tools/bench migration: migrations compared with plain QEMU over TCP (and, with --peers, with libvirt), in turn in
one run.

Every source is a QEMU that has been migrated to before, for all alike: QEMU's first look at memory that was never
migrated takes long under TCG. Each kind has a first run that is not counted.

silence.py explains the downtime and the longest silence. A run ends with the table for docs/admin/migration.md.
--qemu measures another QEMU, --capabilities what each of QEMU's capabilities adds to its own downtime.

The guest is the one without an operating system (bareguest): without KVM a good part of a Linux guest's
silence is its new QEMU translating the kernel's code anew. --linux measures that too.
"""

import contextlib
import os
import shutil
import statistics
import tempfile
import time
from pathlib import Path

from labkit import Lab, linux, qemu_release
from labkit.cluster import Cluster, wait_until
from labkit.layout import GUEST_OPTIONS, host_address
from labkit.qmp import Qmp

from . import bench_libvirt, silence

RAW_PORT = 7001
RAW_ADDRESS = "10.80.0.249"  # the cluster's guests count up from 51
RAW_LIMIT_MS = 1  # as ours begins: with more, QEMU would pause an idle guest for that long
RAW_TAP = f"""\
[ -e /sys/class/net/{bench_libvirt.BRIDGE} ] || ip link add {bench_libvirt.BRIDGE} up type bridge forward_delay 0
ip link set eth1 master {bench_libvirt.BRIDGE}
ip tuntap add raw0 mode tap vnet_hdr
ip link set raw0 master {bench_libvirt.BRIDGE} up
"""
SETTLE_S = 0.3
CAPABILITIES = (
    (),
    ("return-path",),
    ("pause-before-switchover",),
    ("postcopy-ram",),
    ("multifd",),
    ("return-path", "switchover-ack"),
)
BARE_MIB = 8  # of the bare guest and of the firmware
PLANES = ("direct", "secure")
HOSTS = ("hostA", "hostB")
TABLE_ROWS = {
    "secure": "Gantry, encrypted (default)",
    "libvirt_tls": "libvirt, encrypted",
    "direct": "Gantry, unencrypted",
    "libvirt": "libvirt, unencrypted",
    "raw": "plain QEMU, unencrypted",
}


class RawGuest:
    """The same guest without anything of ours: each migration starts a QEMU on the other host and ends the old one."""

    def __init__(self, lab, memory, command_line, bare):
        self.lab, self.turn, self.memory = lab, 0, memory
        self.directory = Path(tempfile.mkdtemp(prefix="gantry-bench-"))
        kernel, initrd = lab.guest_files(bare)
        self.argv = [
            "qemu-system-x86_64",
            "-accel",
            lab.accel,
            "-M",
            "pc-q35-7.2",
            "-cpu",
            "qemu64",
            "-display",
            "none",
            "-nodefaults",
            "-no-user-config",
            "-m",
            f"{qemu_release.safe_memory_kib(memory, lab.accel)}k",
            "-kernel",
            str(kernel),
            *(["-initrd", str(initrd)] if initrd else []),
            "-append",
            f"{GUEST_OPTIONS} gw.ip={RAW_ADDRESS} gw.tick_ms=1 {command_line}",
            "-netdev",
            "tap,id=net,ifname=raw0,script=no,downscript=no",
            "-device",
            "virtio-net-pci,netdev=net,romfile=",
        ]
        for host in HOSTS:
            lab.exec(host, ["sh", "-ec", RAW_TAP])
        self.process, self.qmp = self.start([])
        wait_until("the raw guest is up", lambda: b"READY" in (self.directory / "0.serial").read_bytes(), 180)

    def start(self, extra):
        name = self.directory / str(self.turn)
        process = self.lab.spawn(
            HOSTS[self.turn % 2],
            [*self.argv, "-qmp", f"unix:{name}.qmp,server=on,wait=off", "-serial", f"file:{name}.serial", *extra],
            start_new_session=True,
        )  # its share of the processors, as a host's has
        return process, Qmp(f"{name}.qmp")

    def migrate(self, capabilities=()):
        """QEMU's own total time and the downtime, ms, and the destination's processor time: a yardstick for ours, as
        machines differ by far."""
        linux.warm_memory(self.memory)
        self.turn += 1
        process, destination = self.start(["-incoming", "defer"])
        cpu = cpu_s(process)
        wanted = [
            {"capability": name, "state": name in ("events", *capabilities)} for name in self.capabilities()
        ]
        for side in (self.qmp, destination):
            side.run("migrate-set-capabilities", capabilities=wanted)
        self.qmp.events.clear()
        self.qmp.run("migrate-set-parameters", **{"max-bandwidth": 1 << 40, "downtime-limit": RAW_LIMIT_MS})
        destination.run("migrate-incoming", uri=f"tcp:0.0.0.0:{RAW_PORT}")
        began = time.monotonic()
        self.qmp.run("migrate", uri=f"tcp:{host_address(HOSTS[self.turn % 2])}:{RAW_PORT}")
        if "pause-before-switchover" in capabilities:
            self.qmp.wait("pre-switchover")
            self.qmp.run("migrate-continue", state="pre-switchover")
        self.qmp.wait("completed")
        cpu = cpu_s(process) - cpu
        time.sleep(SETTLE_S)  # freeing the source's memory would take a CPU from the guest
        info = self.qmp.run("query-migrate")
        stopped = self.qmp.events["STOP"]
        self.end()
        self.process, self.qmp = process, destination
        return {
            "total_ms": info["total-time"],
            **silence.of_run(self.lab.observer.silences(RAW_ADDRESS, began, stopped)),
            "cpu_s_per_gib": cpu / (info["ram"]["transferred"] / (1 << 30)),
        }

    def capabilities(self):
        return [row["capability"] for row in self.qmp.run("query-migrate-capabilities")]

    def end(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        self.end()
        shutil.rmtree(self.directory, ignore_errors=True)


def stat_cpu_s(stat):
    fields = stat.rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def cpu_s(process):
    """Of the one process that a process in a host (lab.spawn) has started there."""
    child = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()[0]
    return stat_cpu_s(Path(f"/proc/{child}/stat").read_text())


def agent_cpu_s(lab, host):
    """Seconds of processor time that a host's agent has used so far."""
    pid = lab.services(host)["gantry-agent"]["pid"]
    return stat_cpu_s(lab.exec(host, ["cat", f"/proc/{pid}/stat"]).stdout)


def agent_peak_mib(lab, host):
    pid = lab.services(host)["gantry-agent"]["pid"]
    status = lab.exec(host, ["cat", f"/proc/{pid}/status"]).stdout
    return int(status.split("VmHWM:")[1].split()[0]) / 1024


def migrate_ours(cluster, name, address, memory, options):
    """One move to the other host by the command that a user types; its figures. address: None for a guest that stands
    still anyway."""
    source = cluster.domain(name)["host"]
    target = HOSTS[source == HOSTS[0]]
    linux.warm_memory(memory)
    cpu = {host: agent_cpu_s(cluster.lab, host) for host in HOSTS}
    began = time.monotonic()
    cluster.ctl("migrate", name, target, *options, host=source, timeout=300)
    ended = time.monotonic()
    time.sleep(1)
    task = [task for task in cluster.json("task", "list") if task["kind"] == "migrate"][-1]
    figures = task["figures"]
    gib = int(figures["transferred_bytes"]) / (1 << 30)
    ms = {key: int(figures.get(key, 0)) / 1000 for key in ("last_copy_us", "verify_us", "commit_us", "activation_us")}
    return {
        "total_ms": int(figures["active_ms"]),
        "command_ms": (ended - began) * 1000,
        **silence.of_run(cluster.silences(address, began) if address else (0, 0)),
        "cpu_s_per_gib": max(agent_cpu_s(cluster.lab, host) - cpu[host] for host in HOSTS) / gib,
        "rounds": int(figures["rounds"]),
        "gib": gib,
        "parts_ms": ms,
        "post_copy": figures.get("post_copy", False),
    }


def median(values):
    return round(statistics.median(values), 2)


def summary(runs):
    over = [run["command_ms"] - run["total_ms"] for run in runs]
    return {
        "total_ms": median([run["total_ms"] for run in runs]),
        "command_ms": median([run["command_ms"] for run in runs]),
        "beyond_qemu_ms": median(over),
        **silence.summary(runs),
        "downtime_parts_ms": {key: median([run["parts_ms"][key] for run in runs]) for key in runs[0]["parts_ms"]},
        "cpu_s_per_gib": median([run["cpu_s_per_gib"] for run in runs]),
        "rounds": median([run["rounds"] for run in runs]),
        "runs_ms": [run["total_ms"] for run in runs],
    }


def format_run(name, run):
    return (
        f"{name} {run['total_ms']} ms (command {run['command_ms']:.0f}, {silence.describe(run)}, "
        f"{run['cpu_s_per_gib']:.2f} CPU s/GiB, "
        f"{run['rounds']} rounds)"
    )


def print_table(result):
    print("| | duration | downtime at switchover | longest silence |\n|---|---|---|---|")
    for kind, title in TABLE_ROWS.items():
        if row := result.get(kind):
            downtime, longest = (row[name]["median"] for name in silence.FIGURES.values())
            print(f"| {title} | {row['total_ms'] / 1000:.1f} s | {downtime:.0f} ms | {longest:.0f} ms |")


def beside_raw(cluster, address, options, work, result):
    """An idle guest: raw QEMU, each plane and, if asked for, libvirt in turn."""
    libvirt = (
        bench_libvirt.LibvirtGuest(cluster.lab, HOSTS, options.memory, work, not options.linux)
        if options.peers
        else None
    )
    raw = RawGuest(cluster.lab, options.memory, work, not options.linux)
    runs = {kind: [] for kind in ("raw", *PLANES, *bench_libvirt.KINDS)}
    try:
        for run in range(options.runs + 1):
            plain = raw.migrate()
            ours = {
                plane: migrate_ours(cluster, "bench", address, options.memory, ["--plane", plane]) for plane in PLANES
            }
            peers = libvirt.migrate_each() if libvirt else {}
            print(
                f"run {run or 'warm-up'}: raw {plain['total_ms']} ms ({silence.describe(plain)}, "
                f"{plain['cpu_s_per_gib']:.2f} CPU s/GiB), "
                + ", ".join(
                    [
                        *(format_run(*item) for item in ours.items()),
                        *(bench_libvirt.format_run(*item) for item in peers.items()),
                    ]
                ),
                flush=True,
            )
            if run:
                runs["raw"].append(plain)
                for kind, figures in {**ours, **peers}.items():
                    runs[kind].append(figures)
    finally:
        raw.close()
    result["raw"] = {
        "total_ms": median([run["total_ms"] for run in runs["raw"]]),
        **silence.summary(runs["raw"]),
        "destination_cpu_s_per_gib": median([run["cpu_s_per_gib"] for run in runs["raw"]]),
        "runs_ms": [run["total_ms"] for run in runs["raw"]],
    }
    for plane in PLANES:
        result[plane] = summary(runs[plane])
        result[plane]["ratio_to_raw"] = median(
            [ours["total_ms"] / theirs["total_ms"] for ours, theirs in zip(runs[plane], runs["raw"])]
        )
        result[plane]["downtime_to_raw"] = round(
            result[plane]["downtime_ms"]["median"] / result["raw"]["downtime_ms"]["median"], 2
        )
    if libvirt:
        bench_libvirt.add_results(result, runs)
    print_table(result)


def by_itself(cluster, address, options, work, result):
    """A guest that dirties much: raw pre-copy would not come to an end."""
    runs = []
    for run in range(options.runs + 1):
        limits = ["--max-downtime", "100", "--post-copy", "--deadline", "60s"]
        ours = migrate_ours(cluster, "bench", address, options.memory, limits)
        print(
            f"run {run or 'warm-up'}: " + format_run("secure", ours) + (", post-copy" if ours["post_copy"] else ""),
            flush=True,
        )
        runs += [ours] * bool(run)
    result["secure"] = {**summary(runs), "post_copy_runs": sum(bool(run["post_copy"]) for run in runs)}


def hardly_used(cluster, options, result):
    """Guests whose memory is mostly zeros: little is on the wire, and nothing is a reason for post-copy. Each kind in
    turn."""
    kinds = {"untouched": [], "ballooned": [f"maxmem = {4 * options.memory}"], "paused": []}
    addresses = {
        kind: cluster.add_guest(
            kind,
            host=HOSTS[0],
            memory=options.memory,
            mb=16,
            rate=1,
            disk=False,
            extra="gw.tick_ms=1",
            bare=not options.linux,
            more=more,
        )
        for kind, more in kinds.items()
    }
    cluster.ctl("pause", "paused")
    runs = {kind: [] for kind in kinds}
    for run in range(options.runs + 1):
        for kind, address in addresses.items():
            ours = migrate_ours(
                cluster,
                kind,
                address if kind != "paused" else None,
                options.memory * (4 if kind == "ballooned" else 1),
                [],
            )
            print(
                f"run {run or 'warm-up'}: " + format_run(kind, ours) + (", post-copy" if ours["post_copy"] else ""),
                flush=True,
            )
            runs[kind] += [ours] * bool(run)
    for kind in kinds:
        result[kind] = {**summary(runs[kind]), "post_copy_runs": sum(bool(run["post_copy"]) for run in runs[kind])}


def by_capability(lab, options, work):
    """Raw QEMU with each capability that it has, in turn."""
    raw = RawGuest(lab, options.memory, work, not options.linux)
    try:
        runs = {names: [] for names in CAPABILITIES if set(names) <= set(raw.capabilities())}
        raw.migrate()
        for _ in range(options.runs):
            for names, measured in runs.items():
                measured.append(raw.migrate(names))
    finally:
        raw.close()
    return {", ".join(names) or "none": silence.summary(measured) for names, measured in runs.items()}


@contextlib.contextmanager
def migration_cluster(build):
    """A new cluster of three hosts that allows both planes."""
    with Lab(f"bench-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print)
        cluster.create_all(fence=False)
        cluster.ctl("cluster", "set", "migration-trusted=yes")
        # The agents avoid BBR, and so does what is measured beside them. A namespace may not be allowed to use cubic.
        for host in HOSTS:
            lab.exec(host, ["sysctl", "-qw", "net.ipv4.tcp_congestion_control=reno"])
        yield cluster


def bench_migration(options):
    with migration_cluster(options.build) as cluster:
        lab = cluster.lab
        if options.unused:
            result = {"memory_mib": options.memory}
            hardly_used(cluster, options, result)
            return result
        # All but what the guest's own system needs is random bytes.
        fill = options.memory - (max(160, options.memory // 12) if options.linux else BARE_MIB)
        work = f"gw.mb={fill} gw.rate=1 gw.touch={options.rate}"
        if options.capabilities:
            return {"memory_mib": options.memory, "capabilities": by_capability(lab, options, work)}
        address = cluster.add_guest(
            "bench",
            host=HOSTS[0],
            memory=options.memory,
            mb=fill,
            rate=1,
            extra=f"gw.tick_ms=1 gw.touch={options.rate}",
            bare=not options.linux,
        )
        result = {"memory_mib": options.memory, "dirtied_mib_per_s": options.rate}
        measure = beside_raw if not options.rate else by_itself
        measure(cluster, address, options, work, result)
        result["agent_peak_mib"] = round(max(agent_peak_mib(lab, host) for host in HOSTS), 1)
        return result
