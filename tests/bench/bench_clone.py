"""tools/bench clone: twenty linked clones on three hosts, compared with the same images and QEMUs created manually.

By hand there is a process for each, on the host that it had: all at once, as the agents do it, they make an image with
`qemu-img create -b` and start its QEMU with the very command line that the agent has used. What is compared is the time
from the command until all of them run.
"""

import os
import threading

from labkit import Lab
from labkit.cluster import POOL, STORE, Cluster, wait_until
from labkit.layout import LabError

from .bench_domains import FIRMWARE, FIRMWARE_BYTES, MEMORY_MIB, RAW_DIR, RESET_VECTOR, STAND_STILL, Stopwatch
from .bench_domains import raise_cpu_count, relocate_command, reported_domains
from .bench_log import BUSY_WARN, busy_elsewhere, middle

CLONES = 20
TEMPLATE = "mould"
VOLUME_MIB = 64
RATIO_MAX = 1.3


def make_template(cluster):
    rom = bytearray(FIRMWARE_BYTES)
    rom[RESET_VECTOR : RESET_VECTOR + len(STAND_STILL)] = STAND_STILL
    for host in cluster.lab.hosts:
        raise_cpu_count(cluster, CLONES, host)
        cluster.lab.exec(host, ["tee", FIRMWARE], input=bytes(rom), text=False)
        cluster.lab.exec(host, ["mkdir", "-p", RAW_DIR])
    cluster.ctl("vol", "create", f"{POOL}/{TEMPLATE}", f"{VOLUME_MIB}M")
    config = f'name = "{TEMPLATE}"\ntype = "hvm"\nmemory = {MEMORY_MIB}\nvcpus = 1\nfirmware = "{FIRMWARE}"\n'
    config += f"vif = []\nvnc = 0\ndisk = ['{POOL}/{TEMPLATE},qcow2,xvda,rw']\n"
    cluster.put_file("hostA", "/run/mould.cfg", config)
    cluster.ctl("create", "/run/mould.cfg", "--no-start", host="hostA")
    cluster.ctl("template", "create", TEMPLATE, "--from", TEMPLATE, host="hostA")


def commands_by_hand(cluster, run):
    """host -> [(its image, its QEMU's command line with sockets, logs and image elsewhere, the socket of QMP)]"""
    domains = wait_until("the hosts have told of their QEMUs", lambda: reported_domains(cluster), 20)
    commands = {host: [] for host in cluster.lab.hosts}
    for domain in domains:
        host, directory = domain["host"], f"{RAW_DIR}/{domain['name']}"
        cluster.lab.exec(host, ["mkdir", "-p", directory])
        line = cluster.lab.exec(host, ["cat", f"/proc/{domain['report']['pid']}/cmdline"]).stdout.split("\0")[:-1]
        own = f"/run/gantry/domains/{domain['spec']['uuid']}"
        image = f"/pool/by-hand-{run}-{domain['name']}.qcow2"
        line = relocate_command(line, own, directory)
        line = [arg.replace(f"/pool/{domain['name']}.qcow2", image) for arg in line]
        commands[host].append((f"nfs://{STORE}{image}", line, f"{directory}/qmp.sock"))
    return commands


def delete_clones(cluster):
    for name in [domain["name"] for domain in cluster.json("list")]:
        cluster.ctl("destroy", name)
        cluster.ctl("undefine", name)
        cluster.ctl("vol", "delete", f"{POOL}/{name}", "--yes")


def by_hand(lab, commands):
    """Milliseconds until the last one runs; what it takes to end them again is not in it."""
    base, took = f"nfs://{STORE}/pool/{TEMPLATE}.qcow2", []
    watches = [(Stopwatch(lab, host), command) for host, those in commands.items() for command in those]
    for watch, _ in watches:
        watch.ms("true")  # it has begun

    def work(watch, image, line, qmp):
        made = watch.ms("qemu-img", "create", "-q", "-f", "qcow2", "-b", base, "-F", "qcow2", image)
        took.append(made + watch.ms(*line, qmp=qmp))

    threads = [threading.Thread(target=work, args=(watch, *command)) for watch, command in watches]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for watch, _ in watches:
        watch.close()
    if len(took) != CLONES:
        raise LabError(f"by hand only {len(took)} of {CLONES} have begun")
    return max(took)


def bench_clone(build, runs):
    ours, theirs, busy = [], [], []
    with Lab(f"bench-clone-{os.getpid()}", hosts=3, build=build, with_parent=os.getpid()) as lab:
        cluster = Cluster(lab, print)
        cluster.create_all(fence=False)
        make_template(cluster)
        watch = Stopwatch(lab, "hostA")
        for run in range(runs):
            ours.append(watch.ms("clusterctl", "clone", TEMPLATE, f"web[1-{CLONES}]"))
            commands = commands_by_hand(cluster, run)
            delete_clones(cluster)
            theirs.append(by_hand(lab, commands))
            busy.append(busy_elsewhere())
            print(f"run {run + 1}: {ours[-1]:.0f} ms, by hand {theirs[-1]:.0f} ms", flush=True)
        watch.close()
    ratio = middle([own / other for own, other in zip(ours, theirs)], 2)
    print(f"{CLONES} clones to by hand: {ratio} (at most {RATIO_MAX}: {'' if ratio <= RATIO_MAX else 'NOT '}reached)")
    if middle(busy) > BUSY_WARN:
        print(f"other work used {middle(busy):.0%} of this machine's CPU time: the times are too long")
    return {
        "clones": CLONES,
        "ms": middle(ours, 1),
        "by_hand_ms": middle(theirs, 1),
        "busy_elsewhere": middle(busy),
        "figures": {f"clone.ratio_to_bare_{CLONES}": ratio},
        "runs": {"ms": ours, "by_hand_ms": theirs},
    }
