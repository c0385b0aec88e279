"""What the cluster knows of a host's QEMU follows upgrades, boots and faults.

hostB's QEMU is a script in front of the machine's. It also stands in for KVM, by running the emulator instead.
"""

import json

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until

HOST = "hostB"
HOME = "/var/lib/gantry"  # survives a boot
QEMU = f"{HOME}/qemu"
CALLS = "/run/qemu-calls"
BARE = {"bare": True, "disk": False, "memory": 64, "mb": 4, "rate": 1}

# Files in HOME change its behaviour without changing the program.
WRAPPER = """\
#!/bin/bash
echo "$*" >> {calls}
[ -e {home}/broken ] && echo "error while loading shared libraries: libfdt.so.1" >&2 && exit 127
if [ "$1" = --version ]; then
    while [ -e {home}/hold ]; do sleep 0.1; done
    [ -n "{version}" ] && echo "QEMU emulator version {version}" && exit
fi
if [[ "$*" = *isa-debug-exit* ]]; then
    [ -e {home}/kvm-fails ] && echo "failed to initialize kvm: Cannot allocate memory" >&2 && exit 1
    exit 85
fi
arguments=()
while [ $# -gt 0 ]; do
    case "$1 $2" in
    "-accel kvm"*) arguments+=(-accel tcg); shift ;;
    "-cpu "*) arguments+=(-cpu qemu64); shift ;;
    {identity}
    *) arguments+=("$1") ;;
    esac
    shift
done
exec qemu-system-x86_64 "${{arguments[@]}}"
"""
# The other release knows only its own option for QEMU's user, and translates it for the machine's QEMU.
AS_10 = """"-runas "*) echo "-runas: invalid option" >&2; exit 1 ;;
    "-run-with user="*) arguments+=(-runas "${2#user=}"); shift ;;"""
AS_7 = """"-run-with user="*) echo "-run-with: invalid option" >&2; exit 1 ;;
    "-runas "*) arguments+=(-run-with "user=$2"); shift ;;"""

# The hosts of a lab share the machine's /dev.
DEV_WITHOUT_KVM = """
mkdir /run/dev && mount -t tmpfs none /run/dev
cp -a /dev/{null,zero,full,random,urandom,tty,ptmx,fd,stdin,stdout,stderr,net} /run/dev
for name in shm pts; do mkdir /run/dev/$name; mount --rbind /dev/$name /run/dev/$name; done
mount --rbind /run/dev /dev
"""


def sh(cluster, script, host=HOST):
    return cluster.lab.exec(host, ["bash", "-ec", script]).stdout


def install_qemu(cluster, version="", identity=""):
    """Replaces the program as dpkg does."""
    cluster.put_file(HOST, f"{QEMU}.new", WRAPPER.format(home=HOME, calls=CALLS, version=version, identity=identity))
    sh(cluster, f"chmod 700 {QEMU}.new; mv {QEMU}.new {QEMU}")  # the next agent would change a wider mode in HOME


def configure(cluster, accel):
    sh(cluster, "sed -i '/^accel:/d; /^qemu_binary:/d' /etc/gantry/host.yaml")
    sh(cluster, f"printf 'accel: {accel}\\nqemu_binary: {QEMU}\\n' >> /etc/gantry/host.yaml")
    cluster.lab.service(HOST, "restart", "gantry-agent")


def shown(cluster):
    """The host as scripts see it."""
    return json.loads(cluster.ctl("host", "show", HOST, "-o", "json", host="hostA").stdout)


def conditions(cluster):
    return {condition["type"]: condition["message"] for condition in shown(cluster)["conditions"]}


def wait_for(cluster, what, **fields):
    wait_until(what, lambda: fields.items() <= cluster.host(HOST, "hostA").items(), 60)


def destroy(cluster, *names):
    for name in names:
        cluster.ctl("destroy", name)
        cluster.ctl("delete", name)


@pytest.fixture(scope="module")
def cluster():
    with make_lab("host-probe") as lab:
        cluster = Cluster(lab, accel="tcg")
        cluster.create_all()
        install_qemu(cluster)
        configure(cluster, "tcg")
        wait_until("the script is probed", lambda: "--version" in sh(cluster, f"cat {CALLS} || true"), 60)
        cluster.wait_online(HOST)
        yield cluster


def test_start_right_after_qemu_upgrade_uses_new_arguments(cluster):
    before = cluster.host(HOST)["qemu_version"]
    version, identity = ("10.0.2", AS_10) if before.startswith("7.") else ("7.2.22", AS_7)
    cluster.put_file(HOST, "/run/new.cfg", cluster.guest_config("new", "10.80.0.60", **BARE))
    install_qemu(cluster, version, identity)
    cluster.ctl("create", "/run/new.cfg", "--host", HOST, host=HOST)
    assert cluster.domain("new")["starts"] == 1 and cluster.host(HOST)["qemu_version"] == version
    assert ("-runas" if identity == AS_7 else "-run-with user=") in sh(cluster, f"grep -e -name {CALLS}")

    destroy(cluster, "new")
    install_qemu(cluster)
    wait_for(cluster, "the old version is back", qemu_version=before, probing=False)


def test_restarted_agent_does_not_wait_for_probe(cluster):
    sh(cluster, f"touch {HOME}/hold; : > {CALLS}")
    cluster.lab.service(HOST, "restart", "gantry-agent")
    cluster.wait_online(HOST)
    cluster.add_guest("soon", host=HOST, **BARE)
    assert "--version" not in sh(cluster, f"cat {CALLS}")
    sh(cluster, f"rm {HOME}/hold")
    destroy(cluster, "soon")


def test_facts_of_previous_boot_do_not_count(cluster):
    cluster.add_guest("mover", host="hostA", **BARE)
    baseline = cluster.json("cpu-baseline")
    sh(cluster, f"touch {HOME}/hold")
    boot = cluster.host(HOST)["boot"]
    cluster.lab.kill(HOST)
    wait_until("it is fenced", lambda: cluster.host(HOST, "hostA")["state"] == "dead", 90)
    cluster.lab.on(HOST)
    wait_for(cluster, "its agent is back", state="online", agent_connected=True)
    assert cluster.host(HOST)["boot"] != boot

    refused = cluster.ctl("migrate", "mover", HOST, "--dry-run", check=False)
    assert refused.returncode != 0 and "still probing QEMU" in refused.stdout + refused.stderr
    assert "QEMU is being probed" in cluster.ctl("host", "list").stdout
    assert cluster.json("cpu-baseline") == baseline
    cluster.put_file("hostA", "/run/waits.cfg", cluster.guest_config("waits", "10.80.0.61", **BARE))
    creates = cluster.start_ctl("create", "/run/waits.cfg", "--host", HOST, host="hostA")
    wait_until("it waits", lambda: "still probing QEMU" in (cluster.domain("waits") or {}).get("reason", ""), 30)

    sh(cluster, f"rm {HOME}/hold")
    assert creates.wait(60) == 0, creates.stderr.read()
    cluster.ctl("migrate", "mover", HOST)
    destroy(cluster, "mover", "waits")


def test_roll_waits_for_probe_of_upgraded_qemu(cluster):
    step = "/etc/gantry/maintenance.d/upgrade"
    sh(cluster, "mkdir -p /etc/gantry/maintenance.d")
    cluster.put_file(HOST, step, f"#!/bin/sh\ntouch {HOME}/hold\ncp {QEMU} {QEMU}.new\nmv {QEMU}.new {QEMU}\n")
    sh(cluster, f"chmod +x {step}")
    rolls = cluster.start_ctl("cluster", "roll", "--hosts", HOST, host="hostA")
    wait_for(cluster, "the step has replaced QEMU", probing=True)
    wait_until("the step is done", lambda: "1 step done" in cluster.ctl("events").stdout, 30)
    assert cluster.host(HOST)["mode"] == "maintenance"
    sh(cluster, f"rm {HOME}/hold {step}")
    assert rolls.wait(60) == 0, rolls.stderr.read()
    assert cluster.host(HOST)["mode"] == "active"


def test_unusable_qemu_is_condition_until_it_works_again(cluster):
    cluster.add_guest("leaves", host=HOST, **BARE)
    sh(cluster, f"touch {HOME}/broken")
    install_qemu(cluster)
    cluster.lab.service(HOST, "restart", "gantry-agent")
    assert "libfdt" in wait_until("the condition", lambda: conditions(cluster).get("qemu-unusable"), 60)
    cluster.put_file("hostA", "/run/not.cfg", cluster.guest_config("not", "10.80.0.62", **BARE))
    refused = cluster.ctl("create", "/run/not.cfg", "--host", HOST, host="hostA", check=False)
    assert refused.returncode != 0 and "libfdt" in refused.stderr
    assert "qemu-unusable" in cluster.ctl("cluster", "verify", "-o", "json", check=False).stdout
    cluster.ctl("migrate", "leaves", "hostA")
    destroy(cluster, "leaves")

    sh(cluster, f"rm {HOME}/broken")
    wait_until("it is resolved", lambda: not conditions(cluster) and cluster.is_online(HOST), 60)


def test_missing_components_are_known_before_start(cluster):
    modules = "/usr/lib/x86_64-linux-gnu/qemu"
    sh(cluster, f"cp -a {modules} /run/modules; rm -f /run/modules/{{hw-display-qxl,block-rbd}}.so")
    sh(cluster, f"mount --bind /run/modules {modules}; mount --bind /dev/null /usr/bin/swtpm")
    lacks = {"qxl", "block-rbd", "swtpm"}
    wait_until("they are missed", lambda: lacks <= set(shown(cluster)["missing_components"]), 60)
    assert not {"block-nfs", "usb-host", "virtio-vga", "ovmf"} & set(shown(cluster)["missing_components"])

    cluster.put_file("hostA", "/run/qxl.cfg", "name = 'qxl'\ntype = 'hvm'\nmemory = 64\nvnc = 0\nvga = 'qxl'\n")
    refused = cluster.ctl("create", "/run/qxl.cfg", "--host", HOST, host="hostA", check=False)
    assert refused.returncode != 0 and "qemu-system-modules-spice" in refused.stderr
    cluster.ctl("create", "/run/qxl.cfg", "--no-start", host="hostA")
    assert "qemu-system-modules-spice" in cluster.ctl("plan", "start", "qxl").stdout
    cluster.ctl("start", "qxl")
    refused = cluster.ctl("migrate", "qxl", HOST, "--dry-run", check=False)
    assert refused.returncode != 0 and "qemu-system-modules-spice" in refused.stdout + refused.stderr
    destroy(cluster, "qxl")

    sh(cluster, f"umount -l {modules} /usr/bin/swtpm")
    wait_until("they are found", lambda: not {"block-rbd", "swtpm"} & set(shown(cluster)["missing_components"]), 60)
    cluster.wait_online(HOST)


def test_kvm_failure_is_condition_and_is_not_cached(cluster):
    sh(cluster, DEV_WITHOUT_KVM + f"touch {HOME}/kvm-fails")
    configure(cluster, "auto")
    assert "no /dev/kvm" in wait_until("the condition", lambda: conditions(cluster).get("kvm-unavailable"), 60)
    assert "kvm-unavailable" in cluster.ctl("host", "list").stdout
    assert f'gantry_condition{{type="kvm-unavailable",object="{HOST}"}} 1' in cluster.ctl("metrics").stdout
    assert "kvm_intel" in cluster.ctl("cluster", "verify", check=False).stdout

    sh(cluster, "touch /dev/kvm")
    wait_until("KVM is tried", lambda: "Cannot allocate" in conditions(cluster)["kvm-unavailable"], 60)
    sh(cluster, f"rm {HOME}/kvm-fails")
    wait_for(cluster, "KVM is tried again", accel="kvm", probing=False)
    assert not conditions(cluster) and len(cluster.events("kvm-unavailable")) == 1

    # A busy host would fail the speed test now.
    sh(cluster, f"touch {HOME}/kvm-fails")
    install_qemu(cluster, cluster.host(HOST)["qemu_version"].rsplit(".", 1)[0] + ".99")
    wait_until("the new version", lambda: cluster.host(HOST)["qemu_version"].endswith(".99"), 60)
    assert cluster.host(HOST)["accel"] == "kvm"

    for name in ("one", "two"):
        cluster.add_guest(name, wait=False, **BARE)
        assert cluster.domain(name)["host"] == HOST
    cluster.put_file("hostA", "/run/slow.cfg", cluster.guest_config("slow", "10.80.0.63", **BARE))
    assert "hostA has no KVM" in cluster.ctl("create", "/run/slow.cfg", "--host", "hostA", host="hostA").stdout
    wait_until("its process is known", lambda: cluster.domain("slow").get("report", {}).get("pid"), 30)
    cluster.lab.exec("hostA", ["kill", "-KILL", str(cluster.domain("slow")["report"]["pid"])])
    wait_until("it restarts with KVM", lambda: cluster.domain("slow")["host"] == HOST, 60)
    destroy(cluster, "one", "two", "slow")
