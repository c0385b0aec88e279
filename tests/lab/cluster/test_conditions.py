"""Real faults raise the conditions of docs/admin/conditions.md, and their repair resolves them."""

import contextlib
import json

import pytest

from lab.support.labs import make_lab
from labkit.cluster import Cluster, wait_until

HOST = "hostA"  # has the faults
OTHER = "hostB"
STATE = "/var/lib/gantry"
BARE = {"bare": True, "disk": False, "memory": 32, "mb": 1, "rate": 0}


@pytest.fixture(scope="module")
def cluster():
    with make_lab("conditions") as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        cluster.ctl("cluster", "set", "evacuate-after=never", "balance=off")
        yield cluster


def sh(cluster, script, host=HOST):
    return cluster.lab.exec(host, ["bash", "-ec", script]).stdout


def findings(cluster, kind):
    output = cluster.ctl("cluster", "verify", "-o", "json", host=OTHER, check=False).stdout
    return {found["subject"]: found["text"] for found in json.loads(output)["findings"] if found["kind"] == kind}


def wait_raised(cluster, kind, subject=f"host {HOST}"):
    """Returns its message."""
    return wait_until(f"{subject} has {kind}", lambda: findings(cluster, kind).get(subject), 60, 0.3)


def wait_resolved(cluster, kind):
    wait_until(f"{kind} is resolved", lambda: not findings(cluster, kind), 60, 0.3)


def restart(cluster, service="gantry-agent"):
    cluster.lab.service(HOST, "restart", service)
    cluster.wait_online(HOST)


@contextlib.contextmanager
def fault(cluster, damage, repair, host=HOST):
    sh(cluster, damage, host)
    try:
        yield
    finally:
        sh(cluster, repair, host)


def running(cluster, command):
    """The command runs in the background, and prints something when it is ready."""
    start = f"rm -f /run/ready; {command} > /run/ready 2>&1 & echo $! > /run/fault.pid"
    return fault(cluster, f"{start}; until [ -s /run/ready ]; do sleep 0.1; done", "kill $(cat /run/fault.pid)")


def broken_program(cluster, name, host=HOST):
    path = f"$(realpath $(which {name}))"
    return fault(cluster, f"mount --bind /bin/false {path}", f"umount -l {path}", host)


@contextlib.contextmanager
def configured(cluster, key, value):
    path = "/etc/gantry/host.yaml"
    with fault(cluster, f"sed -i.old -e '$a {key}: {value}' -e '/^{key}:/d' {path}", f"mv {path}.old {path}"):
        restart(cluster)
        yield
    restart(cluster)


@contextlib.contextmanager
def guest(cluster, name, *lines, **options):
    """Yields its directory on the host."""
    cluster.add_guest(name, host=HOST, more=lines, **BARE | options)
    try:
        yield f"/run/gantry/domains/{cluster.domain(name)['spec']['uuid']}"
    finally:
        cluster.ctl("destroy", name, check=False)


def qemu_pids(cluster, directory):
    return cluster.lab.exec(HOST, ["pgrep", "-f", f"{directory}/qmp[.]sock"], check=False).stdout.split()


# ---- hosts


def test_unusable_audit_log_and_usage_history_are_conditions(cluster):
    cluster.lab.service(HOST, "stop", "clusterd")
    each = f"cd {STATE}; for db in audit.db usage.db; do"
    with fault(cluster, f"{each} touch $db; mount --bind -o ro $db $db; done", f"{each} umount -l $db; done"):
        cluster.lab.service(HOST, "start", "clusterd")
        cluster.wait_online(HOST)
        cluster.ctl("cluster", "set", "notify-after=2", host=HOST)
        wait_raised(cluster, "audit-log-failing")
        wait_raised(cluster, "usage-history-failing")
    wait_resolved(cluster, "usage-history-failing")
    wait_resolved(cluster, "audit-log-failing")
    assert "audit_gap" in cluster.ctl("audit", "-o", "json", host=HOST).stdout


@pytest.mark.parametrize("device, message", [("/dev/missing", "cannot be opened"), ("/dev/full", "keepalive")])
def test_unusable_watchdog_is_a_condition(cluster, device, message):
    sh(cluster, f"ln -sf {device} /run/watchdog")
    with configured(cluster, "watchdog", "/run/watchdog"):
        assert message in wait_raised(cluster, "watchdog-unavailable")
        sh(cluster, "ln -sf /dev/null /run/watchdog")
        wait_resolved(cluster, "watchdog-unavailable")


@pytest.mark.parametrize("service, port, kind", [
    ("gantry-agent", 8002, "migration-port-unavailable"),
    ("clusterd", 8001, "api-port-unavailable"),
])
def test_occupied_port_is_a_condition(cluster, service, port, kind):
    listen = f"import signal, socket; s = socket.create_server(('', {port})); print(s, flush=True); signal.pause()"
    cluster.lab.service(HOST, "stop", service)
    with running(cluster, f'python3 -c "{listen}"'):
        cluster.lab.service(HOST, "start", service)
        assert str(port) in wait_raised(cluster, kind)
    wait_resolved(cluster, kind)
    cluster.wait_online(HOST)


def test_refused_nftables_rules_are_a_condition(cluster):
    """Only its owner may change a table that has one."""
    seize = "delete table bridge gantry; add table bridge gantry { flags owner; }"
    program = (
        "import ctypes, signal; nft = ctypes.CDLL('libnftables.so.1'); nft.nft_ctx_new.restype = ctypes.c_void_p; "
        f"print(nft.nft_run_cmd_from_buffer(ctypes.c_void_p(nft.nft_ctx_new(0)), b'{seize}'), flush=True); "
        "signal.pause()"
    )
    with guest(cluster, "limited", "vif = ['ip=10.80.0.99']", address="10.80.0.99"):
        with running(cluster, f'python3 -c "{program}"'):
            assert "not enforced" in wait_raised(cluster, "firewall-failing")
        wait_resolved(cluster, "firewall-failing")


def test_gateway_without_dnsmasq_is_a_condition(cluster):
    with contextlib.ExitStack() as faults:
        for host in cluster.hosts:
            faults.enter_context(broken_program(cluster, "dnsmasq", host))
        cluster.ctl("net", "create", "lan", "nat:10.99.0.0/24")
        gateway = wait_until("it has a gateway", lambda: cluster.json("net", "show", "lan")["gateway"], 30)
        assert "dnsmasq" in wait_raised(cluster, "gateway-failing", f"host {gateway}")
    wait_resolved(cluster, "gateway-failing")
    cluster.ctl("net", "delete", "lan")


def test_domain_with_damaged_record_keeps_running_and_gets_no_second_qemu(cluster):
    with guest(cluster, "lost", disk=True) as directory, guest(cluster, "beside", disk=True) as other:
        pids, other_pids = qemu_pids(cluster, directory), qemu_pids(cluster, other)
        sh(cluster, f"echo damaged > {directory}/state.json")
        cluster.lab.service(HOST, "restart", "gantry-agent")
        assert f"process ID {pids[0]}" in wait_raised(cluster, "domain-unmanaged")
        wait_raised(cluster, "goals-refused")
        assert qemu_pids(cluster, directory) == pids and cluster.domain("lost")["state"] == "running"
        assert cluster.lab.observer.wait_tick(cluster.guests["lost"])
        sh(cluster, f"kill -KILL {pids[0]}")
        wait_resolved(cluster, "domain-unmanaged")
        wait_resolved(cluster, "goals-refused")
        assert cluster.lab.observer.wait_tick(cluster.guests["lost"]) and len(qemu_pids(cluster, directory)) == 1
        assert qemu_pids(cluster, other) == other_pids


def test_undeletable_image_is_a_condition(cluster):
    image = f"{STATE}/saved.img"
    with guest(cluster, "saved"):
        cluster.ctl("save", "saved", image, host=HOST)
        with fault(cluster, f"mount --bind {image} {image}", f"umount {image}"):
            cluster.ctl("image", "delete", "--yes", cluster.json("image", "list")[0]["place"])
            assert image in wait_raised(cluster, "image-removal-failing")
        wait_resolved(cluster, "image-removal-failing")


def test_leader_that_cannot_verify_has_a_condition(cluster):
    leader = next(member["name"] for member in cluster.cluster_status(HOST)["members"] if member.get("leader"))
    other = next(host for host in cluster.hosts if host != leader)
    cluster.ctl("cluster", "set", "notify-after=1")
    cluster.ctl("notify", "create", "chat", "https://127.0.0.1:9/hook")
    with broken_program(cluster, "clusterctl", leader):
        wait_until("it is a condition", lambda: cluster.events("health-check-failing", host=other), 60)
    wait_resolved(cluster, "health-check-failing")
    cluster.ctl("notify", "delete", "chat")


# ---- domains


def test_refused_vnc_password_is_a_condition_until_the_domain_migrates(cluster):
    cluster.put_file(HOST, f"{STATE}/qemu", '#!/bin/bash\nexec qemu-system-x86_64 "${@/,password=on/}"\n')
    sh(cluster, f"chmod +x {STATE}/qemu")
    with configured(cluster, "qemu_binary", f"{STATE}/qemu"):
        with guest(cluster, "screen", "vfb = ['vnc=1,vncunused=1,vncpasswd=sesame']"):
            assert "VNC password" in wait_raised(cluster, "qemu-setup-failed", "domain screen")
            restart(cluster)
            cluster.ctl("pause", "screen")
            cluster.ctl("unpause", "screen")
            assert findings(cluster, "qemu-setup-failed")
            cluster.ctl("migrate", "screen", OTHER)
            assert not findings(cluster, "qemu-setup-failed")


def test_lost_share_is_a_condition_until_the_domain_stops(cluster):
    sh(cluster, f"mkdir -m 700 {STATE}/shares {STATE}/shares/data")
    with configured(cluster, "share_directories", f"[{STATE}/shares]"):
        with guest(cluster, "sharing", f"share = ['tag=data,path={STATE}/shares/data']"):
            sh(cluster, "kill -KILL $(pgrep virtiofsd)")
            assert "share data" in wait_raised(cluster, "share-lost", "domain sharing")
        assert not findings(cluster, "share-lost")


def test_pinning_to_missing_processor_is_a_condition(cluster):
    with configured(cluster, "cpus", 1000), guest(cluster, "pinned"):
        cluster.ctl("vcpu-pin", "pinned", "0", "999")
        assert "999" in wait_raised(cluster, "pinning-failing", "domain pinned")
        cluster.ctl("vcpu-pin", "pinned", "0", "all")
        wait_resolved(cluster, "pinning-failing")


def test_unreachable_systemd_and_console_are_conditions(cluster):
    with guest(cluster, "adopted") as directory:
        socket = sh(cluster, f"find {directory} -type s -name console.sock").strip()
        with fault(cluster, "mkdir -p /run/systemd/system", "rmdir /run/systemd/system"):
            with fault(cluster, f"mv {socket} /run/socket", f"mv /run/socket {socket}"):
                restart(cluster)
                wait_raised(cluster, "console-unreachable", "domain adopted")
                assert "systemd" in wait_raised(cluster, "limits-failing", "domain adopted")
        restart(cluster)
        wait_resolved(cluster, "console-unreachable")
        wait_resolved(cluster, "limits-failing")


def test_frozen_qemu_is_a_condition(cluster):
    with guest(cluster, "frozen") as directory:
        (pid,) = qemu_pids(cluster, directory)
        with fault(cluster, f"kill -STOP {pid}", f"kill -CONT {pid}"):
            wait_raised(cluster, "qemu-unresponsive", "domain frozen")
        wait_resolved(cluster, "qemu-unresponsive")
