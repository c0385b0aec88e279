"""tools/bench replication: a volume on two hosts, beside one host's own disk, the network, NFS and DRBD.

The writes come from `qemu-img bench`, which is QEMU's block layer without a guest: an emulated guest is so slow that
it would hide the difference. It uses the socket that a domain's QEMU would get.
"""

import os
import re
import subprocess
import time

from labkit import Lab
from labkit.cluster import POOL, Cluster, wait_until
from labkit.layout import PYTHON, host_address
from labkit.vm_lab import VmLab

from .bench_log import middle

REPLICAS, DIRECTORY = "safe", "/var/lib/gantry/own"
MIB, VM_MIB, VERIFY_MIB = 256, 16, 1024
ROUNDS = 8  # of the latency, for each run
LINK = "1gbit"
WANTED = {
    "write_latency_to_local": ("at most", 2.5),
    "rate_to_wire": ("at least", 0.8),
    "failover_above_nfs_s": ("at most", 0.3),
    "resync_share": ("at most", 0.03),
    "verify_to_read": ("at most", 1.5),
    "verify_wire_share": ("at most", 0.01),
    "write_latency_to_drbd": ("at most", 1),
}
RECEIVER = """import socket
server = socket.create_server(("", 5201))
print(flush=True)
peer, buffer = server.accept()[0], bytearray(1 << 20)
while peer.recv_into(buffer): pass"""
SENDER = """import socket, sys, time
peer, began = socket.create_connection((sys.argv[1], 5201)), time.monotonic()
for _ in range(int(sys.argv[2])): peer.sendall(bytes(1 << 20))
peer.shutdown(socket.SHUT_WR)
peer.recv(1)
print(time.monotonic() - began)"""


def volume_uri(pool, name):
    return f"nbd+unix:///?socket=/run/gantry/replicas/{pool}/{name}.disk"


VOLUME = volume_uri(REPLICAS, "bench")


def write(lab, host, target, count, *options):
    """Returns the seconds for so many writes, past the page cache."""
    argv = ["qemu-img", "bench", "-w", "-f", "raw", "-t", "none", "-c", str(count), *map(str, options), target]
    if target != VOLUME:
        argv[2:2] = ["-i", "native"]
    return float(re.search(r"completed in ([\d.]+)", lab.exec(host, argv, timeout=300).stdout)[1])


def fill(lab, host, target, mib):
    """Returns MiB per second, with a flush at the end."""
    return mib / write(lab, host, target, mib, "-s", "1M", "-d", 8, "--flush-interval", mib, "--pattern", 1)


def volume(cluster, name="bench"):
    return next(v for v in cluster.json("vol", "list") if v["name"] == name)


def wait_current(cluster, name="bench"):
    wait_until("both are current", lambda: volume(cluster, name).get("replica", {}).get("state") == "current", 300)


def add_volume(cluster, mib, pool=REPLICAS, name="bench"):
    """Returns its two hosts."""
    cluster.ctl("vol", "create", f"{pool}/{name}", f"{mib}M", "--format", "raw", timeout=300)
    wait_current(cluster, name)
    hosts = volume(cluster, name)["host"], volume(cluster, name)["replica"]["host"]
    probe = ["qemu-io", "-f", "raw", "-c", "write 0 4k", "-c", "flush", volume_uri(pool, name)]
    wait_until("it can be written", lambda: not cluster.lab.exec(hosts[0], probe, check=False).returncode, 120)
    wait_current(cluster, name)
    return hosts


def latencies(lab, host, targets, rounds, count):
    """Milliseconds for a write of 4 KiB and its flush, by target. They take turns."""
    ms = {name: [] for name in targets}
    for number in range(rounds):
        for name in list(targets)[:: -1 if number % 2 else 1]:
            took = write(lab, host, targets[name], count, "-s", "4k", "-d", 1, "--flush-interval", 1, "--pattern", 2)
            ms[name].append(round(took * 1000 / count, 4))
        print("4 KiB and a flush: " + ", ".join(f"{name} {those[-1]} ms" for name, those in ms.items()), flush=True)
    return ms


def ratio(ours, theirs):
    return middle([a / b for a, b in zip(ours, theirs)])


def link_rate(lab, home, second):
    receiver = lab.spawn(second, [PYTHON, "-c", RECEIVER], stdout=subprocess.PIPE)
    receiver.stdout.readline()
    took = float(lab.exec(home, [PYTHON, "-c", SENDER, host_address(second), str(MIB)]).stdout)
    receiver.wait()
    return MIB / took


def rates(lab, home, second, local, runs):
    """MiB per second. The lab's network has no speed of its own, so it is given one."""
    every = {"unlimited": [fill(lab, home, VOLUME, MIB) for _ in range(runs)], "replicas": [], "disk": [], "link": []}
    lab.exec(home, ["tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", LINK, "burst", "512k", "limit", "4m"])
    for _ in range(runs):
        every["replicas"].append(fill(lab, home, VOLUME, MIB))
        every["disk"].append(fill(lab, home, local, MIB))
        every["link"].append(link_rate(lab, home, second))
        print("MiB/s: " + ", ".join(f"{name} {those[-1]:.0f}" for name, those in every.items()), flush=True)
    lab.exec(home, ["tc", "qdisc", "del", "dev", "eth0", "root"])
    return every


def wire_bytes(lab, host):
    """All bytes on the host's cable since its boot, in both directions."""
    counters = [f"/sys/class/net/eth0/statistics/{way}_bytes" for way in ("rx", "tx")]
    return sum(map(int, lab.exec(host, ["cat", *counters]).stdout.split()))


def resync_share(cluster, home, second):
    """Every hundredth block of 4 KiB changes while the other host is off. Counts all bytes on that host's cable, in
    both directions, from its boot until its replica is current."""
    cluster.lab.kill(second)
    write(cluster.lab, home, VOLUME, (MIB << 20) // 409600, "-s", "4k", "-S", 409600, "--pattern", 3)
    cluster.switch_on(second)
    wait_current(cluster)
    return round(wire_bytes(cluster.lab, second) / (MIB << 20), 4)


def seconds_of(lab, hosts, argv):
    """Runs a command on these hosts at the same time. The time is taken in them, without that for entering a host."""
    timed = ["bash", "-c", 'TIMEFORMAT=%R; time "$@" >/dev/null', "-", *argv]
    running = [lab.spawn(host, timed, stderr=subprocess.PIPE, text=True) for host in hosts]
    outputs = [process.communicate()[1] for process in running]
    assert not any(process.returncode for process in running), outputs
    return max(float(output.split()[-1]) for output in outputs)


def verification_times(cluster, pool, directory, rounds):
    """`vol verify` of a volume full of random data, in turns with reading its image past the page cache: on one host,
    and on both at once. Returns the seconds, and the largest share of the volume that was on the cable."""
    lab, name = cluster.lab, "verified"
    home, second = add_volume(cluster, VERIFY_MIB, pool, name)
    source = "/var/lib/gantry/random.raw"
    lab.exec(home, ["sh", "-c", f"head -c {VERIFY_MIB}M /dev/urandom > {source}"], timeout=600)
    copy = ["qemu-img", "convert", "-n", "-t", "none", "-f", "raw", "-O", "raw", source, volume_uri(pool, name)]
    lab.exec(home, copy, timeout=600)
    lab.exec(home, ["sh", "-c", f"rm {source} && sync -f {directory}"], timeout=600)
    wait_current(cluster, name)
    read = ["qemu-img", "bench", "-f", "raw", "-t", "none", "-i", "native", "-s", "1M", "-d", "8"]
    read += ["-c", str(VERIFY_MIB), f"{directory}/{name}.raw"]
    seconds, shares = {"read": [], "verify": [], **({"read_on_both": []} if pool == REPLICAS else {})}, []
    for _ in range(rounds):
        seconds["read"].append(seconds_of(lab, [home], read))
        before = wire_bytes(lab, second)
        seconds["verify"].append(seconds_of(lab, [home], ["clusterctl", "vol", "verify", f"{pool}/{name}"]))
        shares.append((wire_bytes(lab, second) - before) / (VERIFY_MIB << 20))
        if "read_on_both" in seconds:
            seconds["read_on_both"].append(seconds_of(lab, [home, second], read))
        print(f"{pool}: " + ", ".join(f"{what} {those[-1]} s" for what, those in seconds.items()), flush=True)
    cluster.ctl("vol", "delete", f"{pool}/{name}", "--yes")
    return seconds, max(shares)


def verifications(cluster, rounds):
    """Real hosts read their own disks at the same time. Those of the lab share one, which has to deliver the volume
    twice. So there are two measurements, and the worse one counts: with the secondary in memory, beside one read of the
    primary; and with both on the shared disk, beside one read on each host."""
    shared, shared_wire = verification_times(cluster, REPLICAS, DIRECTORY, rounds)
    directory, home = "/var/lib/gantry/apart", cluster.any_host()
    for host in cluster.lab.hosts:
        cluster.lab.exec(host, ["mkdir", directory])
        if host != home:
            cluster.lab.exec(host, ["mount", "-t", "tmpfs", "-o", f"size={2 * VERIFY_MIB}m,mode=755", "own", directory])
    cluster.ctl("pool", "create", "apart", f"dir:{directory}", "--replicas", "2")
    apart, apart_wire = verification_times(cluster, "apart", directory, rounds)
    ratios = {
        "secondary_in_memory_to_read": ratio(apart["verify"], apart["read"]),
        "shared_disk_to_read_on_both": ratio(shared["verify"], shared["read_on_both"]),
    }
    return {
        "verify_to_read": max(ratios.values()),
        "verify_wire_share": round(max(shared_wire, apart_wire), 4),
        "verify": {
            **ratios,
            "shared_disk_to_read": ratio(shared["verify"], shared["read"]),
            "runs": {"shared_disk": shared, "secondary_in_memory": apart},
        },
    }


def failovers(cluster, runs):
    """Seconds from the loss of a host until its domains run again: one with replicas, one on NFS."""
    pools, seconds = {"on-replicas": REPLICAS, "on-nfs": POOL}, {"on-replicas": [], "on-nfs": []}
    for name, pool in pools.items():
        cluster.ctl("vol", "create", f"{pool}/{name}", "16M", "--format", "raw")
        disk = [f"disk = ['{pool}/{name},raw,xvda,rw']"]
        cluster.add_guest(name, memory=32, mb=4, rate=0, disk=False, bare=True, more=disk)
    for _ in range(runs):
        wait_current(cluster, "on-replicas")
        home = cluster.domain("on-replicas")["host"]
        if cluster.domain("on-nfs")["host"] != home:
            cluster.ctl("migrate", "on-nfs", home)
        killed_ms = time.time() * 1000
        cluster.lab.kill(home)
        for name in pools:
            started = wait_until(
                f"{name} runs again",
                lambda: [e for e in cluster.events("domain-started", killed_ms) if e["subject"] == f"domain {name}"],
                120,
                1,
            )
            seconds[name].append(round((int(started[0]["time_ms"]) - killed_ms) / 1000, 3))
        print("failover: " + ", ".join(f"{name} {those[-1]} s" for name, those in seconds.items()), flush=True)
        cluster.switch_on(home)
    return seconds["on-replicas"], seconds["on-nfs"]


def in_namespaces(build, runs):
    with Lab(f"bench-replicas-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        cluster, local = Cluster(lab, print), "/var/lib/gantry/local.raw"
        cluster.create_all()
        for host in lab.hosts:
            lab.exec(host, ["mkdir", "-p", DIRECTORY])
        cluster.ctl("pool", "create", REPLICAS, f"dir:{DIRECTORY}", "--replicas", "2")
        home, second = add_volume(cluster, MIB)
        lab.exec(home, ["truncate", "-s", f"{MIB}M", local])
        for target in (VOLUME, local):  # a block that was never written costs more
            fill(lab, home, target, MIB)
        ms = latencies(lab, home, {"local": local, "replicas": VOLUME}, runs * ROUNDS, 1000)
        mib_s = rates(lab, home, second, local, runs)
        share = resync_share(cluster, home, second)
        verified = verifications(cluster, runs * 2)
        ours, nfs = failovers(cluster, runs)
    return {
        "write_latency_to_local": ratio(ms["replicas"], ms["local"]),
        "write_ms": {name: middle(those) for name, those in ms.items()},
        "rate_to_wire": ratio(mib_s["replicas"], map(min, mib_s["disk"], mib_s["link"])),
        "mib_per_s": {name: middle(those, 0) for name, those in mib_s.items()},
        "resync_share": share,
        **verified,
        "failover_s": middle(ours),
        "failover_nfs_s": middle(nfs),
        "failover_above_nfs_s": middle([a - b for a, b in zip(ours, nfs)]),
        "runs": {"write_ms": ms, "mib_per_s": mib_s, "failover_s": ours, "failover_nfs_s": nfs},
    }


# ---- beside DRBD


def set_up_drbd(lab, home):
    """Protocol C with its defaults, on a logical volume of the same group."""
    sides = "".join(f"on {host} {{ address {host_address(host)}:7788; }}\n" for host in lab.hosts)
    conf = "global { usage-count no; }\nresource r0 { net { protocol C; }\n"
    conf += f"device /dev/drbd0; disk /dev/vg0/drbd; meta-disk internal;\n{sides}}}\n"
    for host in lab.hosts:
        lab.exec(host, ["tee", "/etc/drbd.conf"], input=conf)
        lab.exec(host, ["lvcreate", "-y", "-L", f"{2 * VM_MIB}m", "-n", "drbd", "vg0"], timeout=300)
        lab.exec(host, ["sh", "-c", "modprobe drbd && drbdadm create-md --force r0 && drbdadm up r0"], timeout=300)

    def drbd_status_has(expected):
        return lambda: expected in lab.exec(home, ["cat", "/proc/drbd"]).stdout

    wait_until("DRBD is connected", drbd_status_has("cs:Connected"), 120, 1)
    lab.exec(home, ["sh", "-c", "drbdadm new-current-uuid --clear-bitmap r0/0 && drbdadm primary r0"], timeout=300)
    wait_until("both sides of DRBD are equal", drbd_status_has("UpToDate/UpToDate C"), 120, 1)
    return "/dev/drbd0"


def beside_drbd(build, runs):
    """On two virtual machines with LVM. They are emulated, so their processors are slow and their disks are not."""
    with VmLab(f"bench-drbd-{os.getpid()}", hosts=2, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print)
        cluster.create_all(pool=False, fence=False)
        for host in lab.hosts:
            group = "truncate -s 512M /srv/vg0 && vgcreate vg0 $(losetup -f --show --direct-io=on /srv/vg0)"
            lab.exec(host, ["sh", "-c", group], timeout=300)
        cluster.ctl("pool", "create", REPLICAS, "lvm:vg0", "--replicas", "2", timeout=300)
        home, _ = add_volume(cluster, VM_MIB)
        lab.exec(home, ["lvcreate", "-y", "-L", f"{VM_MIB}m", "-n", "local", "vg0"], timeout=300)
        targets = {"local": "/dev/vg0/local", "drbd": set_up_drbd(lab, home), "replicas": VOLUME}
        for target in targets.values():
            fill(lab, home, target, VM_MIB)
        ms = latencies(lab, home, targets, runs * 2, 200)
    return {
        "write_latency_to_drbd": ratio(ms["replicas"], ms["drbd"]),
        "vm": {
            "write_ms": {name: middle(those) for name, those in ms.items()},
            "write_latency_to_local": ratio(ms["replicas"], ms["local"]),
            "drbd_latency_to_local": ratio(ms["drbd"], ms["local"]),
            "runs": ms,
        },
    }


def bench_replication(build, runs, peers):
    result = {**in_namespaces(build, runs), **(beside_drbd(build, runs) if peers else {})}
    for name, (way, limit) in WANTED.items():
        if name in result:
            reached = result[name] <= limit if way == "at most" else result[name] >= limit
            print(f"replication.{name}: {result[name]} ({way} {limit}: {'reached' if reached else 'NOT reached'})")
    return result
