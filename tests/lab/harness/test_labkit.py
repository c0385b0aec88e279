"""Tests the lab itself, which all other lab tests rely on. Needs root, and only the observer and the guest of the
build."""

import contextlib
import os
import select
import signal
import statistics
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

TREE = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(TREE / "tests"))

from labkit import Lab, LabError  # noqa: E402
from labkit.layout import HOST_BIN, host_address  # noqa: E402
from labkit.linux import patience  # noqa: E402

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="the lab needs root")

NAME = f"selftest{os.getpid()}"
GUEST = "10.80.0.51"


def wait_until(what, condition, timeout=60):
    """timeout: s, on an idle machine."""
    began = time.monotonic()
    while not condition():
        assert time.monotonic() - began < patience(timeout), f"not within {time.monotonic() - began:.0f} s: {what}"
        time.sleep(0.05)


def members(lab, host):
    """Names of the hosts that corosync on `host` sees in a quorate membership, else an empty set."""
    output = lab.exec(host, ["corosync-quorumtool", "-s"], check=False).stdout
    return {name for name in lab.hosts if f" {name}" in output} if "Quorate:          Yes" in output else set()


def wait_itself(lab, host):
    """A service has its PID before it is the program: what gives up the realtime priority runs first."""
    wait_until("corosync is itself", lambda: lab.exec(host, ["pgrep", "-x", "corosync"], check=False).returncode == 0)


def reachable(lab, host, other):
    """Whether a datagram makes the way and its answer comes back; nobody listens, so the answer is a refusal."""
    # 3 s: the kernel may take a moment to bring a new host's link up, and sends again after 1 s what was lost until
    # then
    probe = (
        "import socket,sys; s=socket.socket(socket.AF_INET, socket.SOCK_STREAM); s.settimeout(3)\n"
        "try: s.connect((sys.argv[1], 9))\n"
        "except ConnectionRefusedError: sys.exit(0)\n"
        "except OSError: sys.exit(1)\n"
    )
    return lab.exec(host, ["/usr/bin/python3", "-ISEc", probe, other], check=False).returncode == 0


@pytest.fixture(scope="module")
def lab():
    with Lab(NAME, hosts=3, with_parent=os.getpid()) as made:
        made.write_corosync()
        wait_until("three quorate members", lambda: all(members(made, host) == set(made.hosts) for host in made.hosts))
        yield made


@pytest.fixture(autouse=True)
def whole_again(request):
    """Every test leaves the shared lab as it found it, also when it fails."""
    yield
    if "lab" not in request.fixturenames:
        return
    lab = request.getfixturevalue("lab")
    for line in ("delay 0", "fail off", "lie off"):
        lab.power(line)
    lab.heal()
    lab.store("start")
    for host in lab.hosts:
        lab.on(host)
        lab.thaw(host)
        lab.service(host, "start", "corosync")
    wait_until("the cluster is whole again", lambda: all(members(lab, host) == set(lab.hosts) for host in lab.hosts))


def test_duplicate_lab_name_is_rejected(lab):
    with pytest.raises(LabError, match="up already"):
        Lab(NAME).up()
    assert lab.is_up()


def test_lab_hosts_have_private_files_but_reach_each_other(lab):
    assert lab.exec("hostB", ["hostname"]).stdout == "hostB\n"
    paths = (f"/run/{NAME}.only-here", f"/dev/shm/{NAME}.only-here")
    lab.exec("hostA", ["touch", *paths])
    for path in paths:
        assert lab.exec("hostB", ["test", "-e", path], check=False).returncode == 1
        assert not Path(path).exists()
    assert reachable(lab, "hostA", "hostB")
    lab.host_path("hostA", "/etc/gantry/mark").write_text("A")
    assert lab.exec("hostA", ["cat", "/etc/gantry/mark"]).stdout == "A"
    assert lab.exec("hostB", ["test", "-e", "/etc/gantry/mark"], check=False).returncode == 1


@pytest.mark.alone
def test_lab_exec_is_fast_and_times_out(lab):
    took = []
    for _ in range(10):
        started = time.monotonic()
        lab.exec("hostA", ["true"])
        took.append(time.monotonic() - started)
    assert statistics.median(took) < patience(0.05), took
    with pytest.raises(LabError, match="did not end within"):
        lab.exec("hostA", ["sleep", "1234.5"], timeout=0.3)
    wait_until(
        "the command died with its caller", lambda: "1234.5" not in lab.exec("hostA", ["ps", "-eo", "args"]).stdout
    )


def test_lab_host_kill_acts_as_power_loss(lab):
    lab.exec("hostB", ["sh", "-c", "echo kept > /var/lib/gantry/disk; echo lost > /run/memory"])
    orphan = lab.spawn("hostB", ["sleep", "600"])
    lab.kill("hostB")
    assert orphan.wait(timeout=30) != 0
    with pytest.raises(LabError, match="is off"):
        lab.exec("hostB", ["true"])
    wait_until("the others see it gone", lambda: members(lab, "hostA") == {"hostA", "hostC"})
    lab.on("hostB")
    assert lab.exec("hostB", ["cat", "/var/lib/gantry/disk"]).stdout == "kept\n"
    assert lab.exec("hostB", ["test", "-e", "/run/memory"], check=False).returncode == 1


def test_rebooted_lab_host_is_reachable_immediately(lab):
    """NICs and bridges keep their addresses: whatever the others remember of a neighbour stays true."""
    for _ in range(3):
        for host in ("hostB", "10.79.0.254"):
            assert reachable(lab, "hostA", host)
        lab.kill("hostB")
        lab.on("hostB")
        assert reachable(lab, "hostA", "hostB")
        assert reachable(lab, "hostA", "10.79.0.254")


def test_lab_partitions_and_heals_network(lab):
    lab.cut("hostC")
    assert not reachable(lab, "hostA", "hostC")
    wait_until("the majority goes on", lambda: members(lab, "hostA") == {"hostA", "hostB"})
    wait_until("the minority is not quorate", lambda: not members(lab, "hostC"))
    lab.heal("hostC")
    wait_until("all are back", lambda: members(lab, "hostC") == set(lab.hosts))


@pytest.mark.parametrize("direction, sent_arrives, received_arrives", [("out", False, True), ("in", True, False)])
def test_lab_one_way_partition_drops_only_one_direction(lab, direction, sent_arrives, received_arrives):
    """Counts what really crosses: one datagram each way between hostA and hostC."""
    receiver = (
        "import socket; s=socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.bind(('', 7))\n"
        "print('ready', flush=True); print(s.recv(9).decode(), flush=True)\n"
    )
    sender = "import socket; socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(b'datagram', ('%s', 7))"
    # neighbours must be known beforehand, and for good: a one-way cable cannot ask for them
    for here, there in (("hostA", "hostC"), ("hostC", "hostA")):
        assert reachable(lab, here, there)
        lab.exec(here, ["ip", "neigh", "change", host_address(there), "dev", "eth0", "nud", "permanent"])
    lab.cut("hostC", direction)
    for here, there, arrives in (("hostC", "hostA", sent_arrives), ("hostA", "hostC", received_arrives)):
        listening = lab.spawn(there, ["/usr/bin/python3", "-c", receiver], stdout=subprocess.PIPE, text=True)
        assert listening.stdout.readline() == "ready\n"
        lab.exec(here, ["/usr/bin/python3", "-c", sender % there])
        heard = select.select([listening.stdout], [], [], 30 if arrives else 1)[0]
        assert bool(heard) == arrives
        listening.kill()
        assert listening.communicate()[0] == ("datagram\n" if arrives else "")


def test_lab_switch_failure_cuts_all_hosts_and_the_hub(lab):
    tool("cut-switch")
    assert not reachable(lab, "hostA", "hostB")
    assert not reachable(lab, "hostC", "hub")
    assert lab.exec("hostB", ["cat", "/sys/class/net/eth0/carrier", "/sys/class/net/eth1/carrier"]).stdout == "0\n1\n"


def test_lab_partial_partition_separates_only_two_hosts(lab):
    tool("cut-pair", "hostA", "hostC")
    assert not reachable(lab, "hostA", "hostC")
    assert all(reachable(lab, host, other) for host in ("hostA", "hostC") for other in ("hostB", "hub"))
    lab.heal("hostC")
    assert reachable(lab, "hostA", "hostC")
    with pytest.raises(LabError, match="name two hosts"):
        lab.cut_pair("hostA", "hostA")


def test_lab_one_way_partial_partition_keeps_the_other_direction(lab):
    send = "import socket,sys; socket.socket(type=socket.SOCK_DGRAM).sendto(sys.argv[1].encode(), (sys.argv[2], 7))"
    tool("cut-pair", "hostA", "hostC", "--one-way")
    with lab.capture("hostA") as at_a, lab.capture("hostC") as at_c:
        lab.exec("hostA", ["/usr/bin/python3", "-ISEc", send, "said-by-A", "hostC"])
        lab.exec("hostC", ["/usr/bin/python3", "-ISEc", send, "said-by-C", "hostA"])
    assert at_a.holds(b"said-by-C") and not at_c.holds(b"said-by-A")


def test_lab_packet_capture_records_host_traffic(lab):
    send = (
        "import socket,sys; word,there=sys.argv[1:]\n"
        "socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(word.encode() * 50, (there, 7))"
    )
    with lab.capture("hostB") as wire:
        for host, marker, there in (
            ("hostA", "heard-by-B", "hostB"),
            ("hostB", "said-by-B", "hostC"),
            ("hostA", "not-for-B", "hostC"),
        ):
            lab.exec(host, ["/usr/bin/python3", "-ISEc", send, marker, there])
    assert wire.holds(b"heard-by-B", b"said-by-B") == 2
    assert wire.holds(b"not-for-B") == 0


def test_lab_partition_persists_across_reboot(lab):
    lab.cut("hostB")
    lab.kill("hostB")
    lab.on("hostB")
    assert not reachable(lab, "hostA", "hostB")
    assert lab.status()["hosts"][1]["cuts"] == ["both"]


def test_lab_freezes_and_thaws_host(lab):
    ticking = lab.spawn("hostC", ["sh", "-c", "while :; do echo x; sleep 0.02; done"], stdout=subprocess.PIPE)
    ticking.stdout.readline()
    brief = lab.spawn("hostC", ["sh", "-c", "echo; read word"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    brief.stdout.readline()  # who enters the host later is not frozen
    lab.freeze("hostC")

    # who has been sent SIGSTOP stops when it is given the processor; who had ended (Z) waits for its parent, which is
    # frozen; a shell waits (D) for a child that was stopped between vfork and exec
    def awake():
        return [
            line
            for line in lab.exec("hostC", ["ps", "-eo", "stat=,args="]).stdout.splitlines()
            if line[0] not in "TZD" and "ps -eo" not in line
        ]

    wait_until("nothing moves", lambda: not awake())
    assert lab.exec("hostC", ["pgrep", "-x", "corosync"]).stdout
    wait_until("the others give up on it", lambda: members(lab, "hostA") == {"hostA", "hostB"})
    brief.stdin.write(b"end\n")
    brief.stdin.close()
    with pytest.raises(subprocess.TimeoutExpired):
        brief.wait(timeout=1)
    lab.thaw("hostC")
    ticking.stdout.readline()
    assert brief.wait(timeout=30) == 0, "whoever ran a command in the host is told its end after all"
    wait_until("all are back", lambda: members(lab, "hostC") == set(lab.hosts))
    ticking.kill()
    ticking.wait(timeout=30)


def test_frozen_lab_host_can_be_powered_off(lab):
    lab.spawn("hostB", ["sleep", "600"])
    time.sleep(0.5)
    lab.freeze("hostB")
    lab.kill("hostB")
    assert lab.power("status hostB") == "ok off"


def test_lab_supervises_and_restarts_services(lab):
    before, killed = lab.services("hostA")["corosync"], time.monotonic()
    assert lab.service("hostA", "kill", "corosync")["pid"] == 0
    wait_until("it is restarted", lambda: lab.services("hostA")["corosync"]["pid"] != 0)
    assert time.monotonic() - killed > 0.9
    assert lab.services("hostA")["corosync"]["starts"] == before["starts"] + 1
    wait_until(
        "it serves", lambda: members(lab, "hostA") == set(lab.hosts)
    )  # before that, the signal that ends it can find no handler
    assert lab.service("hostA", "stop", "corosync")["last_exit"] == 0, "an orderly end, not the kill after the deadline"
    time.sleep(1.5)
    assert lab.services("hostA")["corosync"]["pid"] == 0
    assert lab.service("hostA", "restart", "corosync")["pid"] != 0
    wait_itself(lab, "hostA")
    lab.service("hostA", "pause", "corosync")
    wait_until(
        "it stands still", lambda: lab.exec("hostA", ["ps", "-C", "corosync", "-o", "stat="]).stdout.startswith("T")
    )
    lab.service("hostA", "cont", "corosync")
    assert "host.yaml" in lab.services("hostA")["clusterd"]["missing"]
    with pytest.raises(LabError, match="no service"):
        lab.service("hostA", "stop", "nonsense")


def test_starved_lab_service_runs_only_now_and_then(lab):
    def stands_still():
        return lab.exec("hostA", ["ps", "-C", "corosync", "-o", "stat="]).stdout.startswith("T")

    def switches():
        return lab.exec("hostA", ["sh", "-c", "grep ctxt_switches /proc/$(pidof corosync)/status"]).stdout

    tool("service", "hostA", "starve", "corosync")
    wait_until("it stands still", stands_still)
    before = switches()
    wait_until("it has run, and stands still again", lambda: switches() != before and stands_still())
    lab.service("hostA", "cont", "corosync")
    assert not stands_still()


def test_slow_lab_disk_delays_only_syncs_of_the_system_disk(lab):
    def sync_seconds(path):
        preload = [f"LD_PRELOAD={lab.build}/tests/lab/libslow-sync.so", "LAB_SYNC_DELAY=/run/lab/sync-delay"]
        probe = (
            "import os,sys,time; fd=os.open(sys.argv[1], os.O_RDONLY)\n"
            "began=time.monotonic(); os.fdatasync(fd); os.fsync(fd); print(time.monotonic() - began)"
        )
        return float(lab.exec("hostB", ["env", *preload, "/usr/bin/python3", "-ISEc", probe, path]).stdout)

    tool("slow-disk", "hostB", "1")
    assert sync_seconds("/var/lib/gantry") >= 2 > sync_seconds("/run")
    lab.slow_disk("hostB", 0)
    assert sync_seconds("/var/lib/gantry") < 2
    with pytest.raises(LabError, match="not -1"):
        lab.slow_disk("hostB", -1)


FEED = (
    "import sys,time; fifo=open('/run/lab/watchdog','wb',buffering=0)\n"
    "for word in sys.argv[1:]: fifo.write(word.encode()); time.sleep(0.4)\n"
)


def tool(*args):
    return subprocess.run(
        [TREE / "tools" / "lab", "--name", NAME, *args], capture_output=True, text=True, check=True
    ).stdout


def power(lab, host):
    return next(known["power"] for known in lab.status()["hosts"] if known["name"] == host)


def test_unfed_emulated_watchdog_powers_lab_host_off(lab):
    settings = lab.host_path("hostB", "/etc/gantry/host.yaml")
    limit = int(patience(2))  # s; on a busy machine the food is late
    settings.write_text(
        f"watchdog_timeout_s: {limit}\n"
    )  # without a name in it our daemons, if they are built, end at once
    try:
        lab.exec("hostB", ["/usr/bin/python3", "-ISEc", FEED, *"111111V"])
        time.sleep(limit + 0.5)
        assert power(lab, "hostB") == "on", "fed, then disarmed by a V before the close"
        assert "watchdog armed" not in tool("status")
        began = time.monotonic()
        lab.exec("hostB", ["/usr/bin/python3", "-ISEc", FEED, *"V1"])
        wait_until("armed, and closed without a V", lambda: power(lab, "hostB") == "off")
        assert time.monotonic() - began > limit
        lab.on("hostB")
        lab.exec("hostB", ["sh", "-c", '"$@" >/dev/null 2>&1 &', "sh", "/usr/bin/python3", "-ISEc", FEED, *("1" * 200)])
        wait_until("it is fed", lambda: "watchdog armed" in tool("status"))
        time.sleep(limit + 0.5)
        assert power(lab, "hostB") == "on", "not armed by the last boot, and fed"
        assert "watchdog armed" in tool("status")
        lab.freeze("hostB")
        wait_until("frozen, it feeds nothing", lambda: power(lab, "hostB") == "off")
        assert [e["host"] for e in lab.events() if e["event"] == "watchdog-fired"] == ["hostB"] * 2
    finally:
        lab.on("hostB")
        settings.unlink()


def test_lab_host_clock_can_be_skewed(lab):
    library = lab.build / "tests" / "lab" / "libshift-clock.so"
    read = ["env", f"LD_PRELOAD={library}", "LAB_CLOCK=/run/lab/clock", "date", "+%s"]
    for seconds in (0, -3600, 7200):
        lab.clock("hostB", seconds)
        assert abs(int(lab.exec("hostB", read).stdout) - (time.time() + seconds)) < 60
    lab.service("hostB", "restart", "corosync")
    wait_itself(lab, "hostB")
    environment = lab.exec("hostB", ["sh", "-c", "tr '\\0' '\\n' < /proc/$(pidof corosync)/environ"]).stdout
    assert "LAB_CLOCK=/run/lab/clock" in environment
    assert "LAB_CLOCK" not in lab.exec("hostA", ["sh", "-c", "tr '\\0' '\\n' < /proc/$(pidof corosync)/environ"]).stdout
    lab.kill("hostB")  # a new boot has the right time again


def test_orphan_processes_on_lab_host_keep_running_and_leave_no_zombies(lab):
    with pytest.raises(LabError, match="did not end"):
        lab.exec("hostA", ["sh", "-c", "setsid sleep 5431 &"], timeout=0.5)
    lab.exec("hostA", ["sh", "-c", "(setsid sleep 0.7 & setsid sleep 5432 &) >/dev/null 2>&1"])
    assert "sleep 5432" in lab.exec("hostA", ["ps", "-eo", "args"]).stdout
    wait_until(
        "no zombie is left",
        lambda: " Z" not in " " + lab.exec("hostA", ["ps", "-eo", "stat="]).stdout
        and "sleep 0.7" not in lab.exec("hostA", ["ps", "-eo", "args"]).stdout,
    )
    lab.exec("hostA", ["pkill", "-f", "sleep 543"])


def fence(lab, action, plug, host="hostA"):
    return lab.exec(host, ["fence_lab"], check=False, input=f"action={action}\nplug={plug}\nip=10.79.0.254\n")


def test_lab_fence_agent_controls_host_power(lab):
    assert fence(lab, "status", "hostB").returncode == 0
    assert fence(lab, "off", "hostB").returncode == 0
    with pytest.raises(LabError, match="is off"):
        lab.exec("hostB", ["true"])
    assert fence(lab, "status", "hostB").returncode == 2
    assert fence(lab, "off", "2").returncode == 0, "off of what is off is success"
    assert fence(lab, "on", "hostB").returncode == 0
    assert lab.exec("hostB", ["hostname"]).stdout == "hostB\n"
    assert fence(lab, "off", "hostZ").returncode == 1
    metadata = lab.exec("hostA", ["fence_lab", "-o", "metadata"]).stdout
    assert subprocess.run(["xmllint", "--noout", "-"], input=metadata, text=True).returncode == 0


def test_power_controller_injects_failure_false_success_and_delay(lab):
    lab.power("fail on")
    assert fence(lab, "off", "hostB").returncode == 1
    lab.power("fail off")
    lab.power("lie on")
    assert fence(lab, "off", "hostB").returncode == 0
    assert fence(lab, "status", "hostB").returncode == 2
    assert lab.exec("hostB", ["hostname"]).stdout == "hostB\n", "it was a lie"
    lab.power("lie off")
    lab.power("delay 1")
    started = time.monotonic()
    assert fence(lab, "status", "hostB").returncode == 0
    assert time.monotonic() - started >= 1
    assert [event for event in lab.events() if event["event"] == "power"][-1]["command"] == "status hostB"


def test_lab_host_power_off_returns_only_after_all_processes_exit(lab):
    """The file stops growing before the answer: checked against the answer's own time."""
    mark = lab.host_path("hostB", "/var/lib/gantry/heart")
    writer = lab.spawn("hostB", ["sh", "-c", "while :; do echo x >> /var/lib/gantry/heart; done"])
    wait_until("it beats", mark.exists)
    assert fence(lab, "off", "hostB").returncode == 0
    size = mark.stat().st_size
    time.sleep(0.3)
    assert mark.stat().st_size == size
    writer.wait(timeout=30)


def test_lab_nfs_server_serves_images(lab):
    url = "nfs://10.79.0.254/pool/disk.qcow2"
    lab.exec("hostA", ["qemu-img", "create", "-f", "qcow2", url, "1G"])
    assert "virtual size: 1 GiB" in lab.exec("hostC", ["qemu-img", "info", url]).stdout
    assert lab.store_path("disk.qcow2").exists()
    for action in ("kill", "stop"):
        lab.store(action)
        assert lab.status()["store"] == "off"
        lab.store("start")
        assert "virtual size: 1 GiB" in lab.exec("hostB", ["qemu-img", "info", url], timeout=30).stdout


QEMU = [
    "qemu-system-x86_64",
    "-M",
    "pc-q35-7.2",
    "-accel",
    "tcg",
    "-cpu",
    "max",
    "-m",
    "160",
    "-nodefaults",
    "-display",
    "none",
    "-serial",
    "stdio",
]


@contextlib.contextmanager
def running_guest(lab, host, volume="guest.qcow2"):
    """A guest on `host`, bridged to the guests' network, its disk in the store; yields its Popen after READY."""
    kernel, initrd = lab.guest_files()
    lab.exec(
        host,
        ["ip", "-batch", "-"],
        input="link add gbr0 type bridge\nlink set eth1 master gbr0\n"
        "link set gbr0 up\ntuntap add tap0 mode tap\nlink set tap0 master gbr0 up\n",
    )
    guest = lab.spawn(
        host,
        [
            *QEMU,
            "-kernel",
            str(kernel),
            "-initrd",
            str(initrd),
            "-append",
            f"console=ttyS0 quiet gw.ip={GUEST} gw.mb=16 gw.rate=2 gw.disk_ms=50",
            "-netdev",
            "tap,id=n,ifname=tap0,script=no,downscript=no",
            "-device",
            "virtio-net-pci,netdev=n",
            "-blockdev",
            f'{{"driver":"{volume.rpartition(".")[2]}","node-name":"d","file":{{"driver":"nfs","server":'
            f'{{"type":"inet","host":"10.79.0.254"}},"path":"/pool/{volume}"}}}}',
            "-device",
            "virtio-blk-pci,drive=d",
        ],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        bufsize=1,
    )
    alarm = threading.Timer(180, guest.kill)  # a guest that hangs must not hang the test
    alarm.start()
    try:
        read_console(guest, "READY boot=")
        yield guest
    finally:
        alarm.cancel()
        guest.kill()
        guest.wait()


def read_console(guest, marker):
    for line in guest.stdout:
        if marker in line:
            return line.strip()
    raise AssertionError(f"the guest ended before it said {marker}")


def ticks_sent(guest):
    guest.stdin.write("status\n")
    return int(read_console(guest, "STATUS ").split("ticks=")[1].split()[0])


def test_lab_guest_reports_heartbeats_and_logs_disk_writes(lab):
    lab.exec("hostA", ["qemu-img", "create", "-f", "qcow2", "nfs://10.79.0.254/pool/guest.qcow2", "64M"])
    with running_guest(lab, "hostA") as guest:
        assert "DISK ok 0 records boots 0" in read_console(guest, "DISK")
        assert lab.observer.wait_tick(GUEST)
        time.sleep(1)
        guest.stdin.write("verify\n")
        assert "VERIFY ok pages=4096" in read_console(guest, "VERIFY ")
        heard = lab.observer.wait_tick(GUEST).time
        lab.cut("hostA", "guest")
        sent = ticks_sent(guest)
        time.sleep(0.5)
        wait_until("it ticks on, unheard", lambda: ticks_sent(guest) > sent + 10)
        lab.heal("hostA")
        assert lab.observer.wait_tick(GUEST)
        # on a busy machine the guest itself may have stood still for longer, before or after
        gaps = lab.observer.gaps(heard, None, GUEST)
        assert any(gap.seconds > 0.4 and gap.same_boot and gap.seq_after > gap.seq_before + 10 for gap in gaps), gaps
        assert not lab.observer.faults(GUEST, heard)
        guest.stdin.write("damage\nverify\n")
        assert "VERIFY BAD" in read_console(guest, "VERIFY ")
        wait_until("its disk has some records", lambda: lab.observer.last_tick(GUEST).disk_records > 10)
        lab.kill("hostA")
        killed = time.monotonic()
    last = lab.observer.last_tick(GUEST)
    assert last.time < killed and last.disk_records > 10
    lab.on("hostA")
    checked = subprocess.run(
        [TREE / "tests/lab/support/guest/disklog", lab.store_path("guest.qcow2")], capture_output=True, text=True
    )
    assert checked.returncode == 0, checked.stdout
    assert int(checked.stdout.split("records=")[1].split()[0]) >= last.disk_records, "an acknowledged write is lost"
    with running_guest(lab, "hostA") as guest:
        assert "boots 1" in read_console(guest, "DISK ok")
        first = lab.observer.wait_tick(GUEST, since=killed)
        assert first.boot != last.boot
        wait_until(
            "the disk's records are counted on", lambda: lab.observer.last_tick(GUEST).disk_records > last.disk_records
        )


def test_lab_guest_detects_second_disk_writer(lab):
    lab.exec("hostB", ["qemu-img", "create", "-f", "raw", "nfs://10.79.0.254/pool/shared.raw", "16M"])
    volume = lab.store_path("shared.raw")
    with running_guest(lab, "hostB", "shared.raw") as guest:
        # the tests before left ticks of the same address
        started = lab.observer.wait_tick(GUEST)
        wait_until(
            "it writes",
            lambda: lab.observer.last_tick(GUEST).boot == started.boot
            and lab.observer.last_tick(GUEST).disk_records > 10,
        )
        assert not lab.observer.last_tick(GUEST).disk_errors
        with open(volume, "r+b") as other:
            record = other.read(512)
            other.seek(lab.observer.last_tick(GUEST).disk_records * 512)
            other.write(record * 2000)  # so many that the guest, which writes on, is not past them yet
        assert "changed by somebody else" in read_console(guest, "DISK BAD")
        wait_until("the ticks tell", lambda: lab.observer.last_tick(GUEST).disk_errors > 0)
        assert lab.observer.faults(GUEST, started.time)


def test_guest_disk_write_checker_detects_missing_and_corrupt_records(tmp_path):
    """The checker against a log made here: whole, with a hole, with a changed record, and foreign data."""
    import importlib.machinery
    import importlib.util

    loader = importlib.machinery.SourceFileLoader("disklog", str(TREE / "tests/lab/support/guest/disklog"))
    disklog = importlib.util.module_from_spec(importlib.util.spec_from_loader("disklog", loader))
    sys.dont_write_bytecode, before = True, sys.dont_write_bytecode
    loader.exec_module(disklog)
    sys.dont_write_bytecode = before
    assert disklog.crc32c(b"123456789") == 0xE3069283
    blocks, crc = [], 0
    for seq in range(9):
        block = disklog.RECORD.pack(disklog.MAGIC, 7, seq, 1, 0, crc, 512, b"", 0)[:-4]
        crc = disklog.crc32c(block)
        blocks.append(block + crc.to_bytes(4, "little"))
    zero = bytes(512)
    hole = [*blocks[:4], zero, *blocks[5:]]
    swapped = [*blocks[:4], blocks[5], blocks[4], *blocks[6:]]
    for content, ok, marker in (
        (blocks, True, None),
        ([zero], True, None),
        (hole, False, "missing"),
        (swapped, False, "chain"),
        ([b"x" * 512], False, "no disk of a lab guest"),
    ):
        volume = tmp_path / "volume.raw"
        volume.write_bytes(b"".join(content).ljust(1 << 20, b"\0"))
        result = disklog.check_volume(volume)
        assert result["ok"] is ok, result
        assert ok or marker in result["error"]
    assert disklog.check(open(tmp_path / "volume.raw", "rb"))["records"] == 0


def processes_of(state):
    """Pids of all processes of the machine that have the lab's directory on their command line."""
    found = []
    for process in Path("/proc").iterdir():
        with contextlib.suppress(OSError):
            if process.name.isdigit() and str(state).encode() in (process / "cmdline").read_bytes():
                found.append(int(process.name))
    return found


def test_killed_lab_supervisor_leaves_no_processes_or_mounts():
    lab = Lab(NAME + "k", hosts=2).up()
    try:
        lab.spawn("hostA", ["sleep", "4321"]).poll()
        pid = int(lab.state.joinpath("supervisor.json").read_text().split('"pid": ')[1].split(",")[0])
        assert len(processes_of(lab.state)) >= 5
        os.kill(pid, signal.SIGKILL)
        wait_until("every process is gone", lambda: not processes_of(lab.state))
        assert str(lab.state) not in Path("/proc/self/mountinfo").read_text()
        # Its PID 1 is there, without a command line, until the kernel has ended all others.
        wait_until("the supervisor is gone", lambda: not lab.is_up())
        with pytest.raises(LabError, match="is not up"):
            lab.exec("hostA", ["true"])
        again = Lab(NAME + "k", hosts=1).up()
        assert again.hosts == ["hostA"], "what the dead lab left does not count"
    finally:
        lab.down()
    assert not lab.state.exists()


def test_lab_stops_when_parent_process_exits():
    parent = subprocess.Popen(["sleep", "600"])
    lab = Lab(NAME + "p", hosts=1, with_parent=parent.pid).up()
    try:
        assert lab.exec("hostA", ["hostname"]).stdout == "hostA\n"
        parent.kill()
        parent.wait()
        wait_until("it is gone with its directory", lambda: not lab.state.exists() and not processes_of(lab.state))
    finally:
        lab.down()


SLOW_STARTER = """\
#!/usr/bin/python3
import os, runpy, sys, time
fork = os.fork
def slow_parent():
    pid = fork()
    time.sleep(0.5 if pid else 0)
    return pid
os.fork = slow_parent
del sys.argv[1:4]
runpy.run_module("labkit.supervisor", run_name="__main__", alter_sys=True)
"""


def test_lab_starts_despite_slow_launcher(tmp_path, monkeypatch):
    """On a busy machine the new PID 1 may be ahead of the process that notes which one it is."""
    starter = tmp_path / "starter"
    starter.write_text(SLOW_STARTER)
    starter.chmod(0o755)
    monkeypatch.setattr("labkit.lab.PYTHON", str(starter))
    with Lab(NAME + "s", hosts=1, with_parent=os.getpid()) as lab:
        assert lab.is_up()


def test_concurrent_labs_do_not_interfere(lab):
    with Lab(NAME + "b", hosts=1, with_parent=os.getpid()) as other:
        other.exec("hostA", ["qemu-img", "create", "-q", "nfs://10.79.0.254/pool/theirs", "1M"])
        assert other.store_path("theirs").exists() and not lab.store_path("theirs").exists()
        other.kill("hostA")
        assert lab.exec("hostA", ["hostname"]).stdout == "hostA\n"


def test_web_console_of_a_private_build_directory_is_readable_without_root(tmp_path):
    """As for a clone in /root: gantry-httpd drops its privileges."""
    tmp_path.chmod(0o700)
    (tmp_path / "web").mkdir()
    (tmp_path / "web/index.html").write_text("console")
    with Lab(NAME + "w", hosts=1, build=tmp_path, with_parent=os.getpid()) as other:
        read = ["setpriv", "--reuid=65534", "cat", f"{HOST_BIN}/web/index.html"]
        assert other.exec("hostA", read).stdout == "console"


def test_lab_command_line_controls_hosts():
    def run(*args):
        return subprocess.run([TREE / "tools/lab", "--name", NAME + "c", *args], capture_output=True, text=True)

    try:
        assert "is not up" in run("status").stderr
        assert run("up", "--hosts", "2").returncode == 0
        assert "up already" in run("up").stderr
        assert run("exec", "hostB", "--", "hostname").stdout == "hostB\n"
        assert run("exec", "hostB", "--", "false").returncode == 1
        assert run("cut", "hostB", "--in").returncode == 0
        assert "cut:in" in run("status").stdout
        assert run("kill", "hostB").returncode == 0
        assert "hostB is off" in run("exec", "hostB", "--", "true").stderr
        assert "waits for /etc/corosync/corosync.conf" in run("service", "hostA", "status").stdout
        assert run("power", "on", "hostB").stdout == "ok on\n"
    finally:
        assert run("down").returncode == 0
    assert "is not up" in run("exec", "hostB", "--", "true").stderr
