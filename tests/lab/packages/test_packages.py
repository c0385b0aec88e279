"""Tests the Debian packages on hosts with systemd, from the installation to the removal, in order."""

import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from labkit.cluster import Cluster, wait_until
from labkit.vm_lab import SystemdLab

GUEST = "10.80.0.51"
QUERY_HTTPD = """
import http.client, ssl
door = http.client.HTTPSConnection("127.0.0.1", 8443, context=ssl._create_unverified_context())
door.request("GET", "/api/v1/hosts", headers={"Authorization": "Bearer none"})
print(door.getresponse().status)
"""


def packages(directory="build-packages"):
    """What tools/build-debs has made: gantry and gantry-client."""
    return [next(Path(directory).glob(f"{name}_*.deb")) for name in ("gantry-client", "gantry")]


def is_alive(cluster):
    return cluster.lab.observer.wait_tick(GUEST, since=time.monotonic(), timeout=60)


def boot_id(cluster, host):
    return cluster.lab.exec(host, ["cat", "/proc/sys/kernel/random/boot_id"], check=False).stdout


def profile(cluster):
    """Of AppArmor, under which web1 runs."""
    return cluster.lab.exec(home(cluster), ["sh", "-c", "cat /proc/$(pgrep -f [g]uest=web1)/attr/current"]).stdout


def home(cluster, seen_from=None):
    return cluster.domain("web1", seen_from)["host"]


def wait_in_xenstore(cluster):
    """Until the store of its host has web1, and the daemon has reached the port of its QEMU from within its sandbox."""
    domain = cluster.domain("web1")
    sockets = "/proc/$(pidof gantry-xenstored)/net/unix"  # its sandbox has a network namespace
    script = f"xenstore-read /local/domain/{domain['id']}/name; grep -c ' 03 .*/xenstore.sock$' {sockets}"

    def is_there():
        return cluster.lab.exec(domain["host"], ["sh", "-c", script], check=False).stdout == "web1\n1\n"

    wait_until(f"XenStore on {domain['host']} has web1 and its port", is_there, 120, 1)


def wait_for_scope(cluster, weight="100", quota="max"):
    """Waits until the QEMU of web1 is in a scope with these limits in the kernel. Returns the name of the scope."""
    host = home(cluster)
    script = (
        "cd /sys/fs/cgroup$(cut -d: -f3 /proc/$(pgrep -f [g]uest=web1)/cgroup)"
        " && pwd && cat cpu.weight cpu.max memory.max"
    )
    expected = rf"/sys/fs/cgroup/machine\.slice/(gantry-\S+\.scope)\n{weight}\n{quota} 100000\n\d+\n"

    def match():
        return re.fullmatch(expected, cluster.lab.exec(host, ["sh", "-c", script], check=False).stdout)

    wait_until(f"web1 is in a scope with weight {weight} and quota {quota}", match, 120, 1)
    return match()[1]


def cluster_from(files):
    """Yields three hosts with these packages, and the guest web1."""
    with SystemdLab(f"test-packages-{os.getpid()}", with_parent=os.getpid()) as lab:
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda host: lab.install_packages(host, files), lab.hosts))
        began = time.monotonic()
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.add_guest("web1", host="hostB", memory=64, mb=4, rate=1, bare=True, disk=False)
        print(f"from the installed packages to a domain on three hosts: {time.monotonic() - began:.0f} s")
        yield cluster


@pytest.fixture(scope="module")
def cluster():
    yield from cluster_from(packages())


def test_xenstored_starts_with_agent_and_restarts_after_kill(cluster):
    host = home(cluster)
    assert cluster.lab.exec(host, ["systemctl", "is-active", "gantry-xenstored"], check=False).stdout == "active\n"
    wait_in_xenstore(cluster)
    cluster.lab.exec(host, ["systemctl", "kill", "--signal=KILL", "gantry-xenstored"])
    restarts = ["systemctl", "show", "-P", "NRestarts", "gantry-xenstored"]
    wait_until("systemd restarts it", lambda: cluster.lab.exec(host, restarts).stdout != "0\n", 120, 1)
    wait_in_xenstore(cluster)


def test_domain_systemd_scope_is_ordered_to_stop_after_host_drain(cluster):
    host = home(cluster)
    before = cluster.lab.exec(host, ["systemctl", "show", "-P", "Before", wait_for_scope(cluster)]).stdout.split()
    assert {"gantry-domains.service", "gantry-agent.service"} <= set(before)
    cluster.lab.exec(host, ["test", "!", "-e", "/sys/fs/cgroup/gantry"])


@pytest.mark.parametrize("unit", ["corosync", "clusterd", "gantry-agent"])
def test_daemons_come_before_guests_for_cpu_and_memory(cluster, unit):
    def read(path):
        return cluster.lab.exec("hostA", ["cat", path]).stdout.strip()

    pid = cluster.lab.exec("hostA", ["systemctl", "show", "-P", "MainPID", unit]).stdout.strip()
    assert int(read(f"/proc/{pid}/oom_score_adj")) <= -900
    assert read(f"/sys/fs/cgroup/system.slice/{unit}.service/cpu.weight") == "1000"
    protected = int(read(f"/sys/fs/cgroup/system.slice/{unit}.service/memory.min"))
    assert 128 << 20 <= protected <= int(read("/sys/fs/cgroup/system.slice/memory.min"))


def test_cpu_limits_survive_restarts_of_agent_and_systemd_and_can_still_change(cluster):
    host = home(cluster)
    cluster.ctl("sched", "web1", "--weight", "512", "--cap", "80")
    scope = wait_for_scope(cluster, "200", "80000")
    cluster.lab.exec(host, ["systemctl", "daemon-reexec"], timeout=120)
    cluster.lab.exec(host, ["systemctl", "restart", "gantry-agent"], timeout=120)
    assert wait_for_scope(cluster, "200", "80000") == scope
    cluster.wait_online(host)
    cluster.ctl("sched", "web1", "--weight", "256", "--cap", "0")
    assert wait_for_scope(cluster) == scope and is_alive(cluster)


def test_domain_migrates_between_packaged_hosts(cluster):
    assert profile(cluster) == f"gantry-{cluster.domain('web1')['spec']['uuid']} (enforce)\n"
    cluster.ctl("migrate", "web1", "hostA", timeout=180)
    assert home(cluster) == "hostA" and is_alive(cluster)
    wait_for_scope(cluster)
    scopes = ["systemctl", "list-units", "--all", "--no-legend", "gantry-*.scope"]
    wait_until("the source has no scope left", lambda: cluster.lab.exec("hostB", scopes).stdout == "", 120, 1)
    assert profile(cluster) == f"gantry-{cluster.domain('web1')['spec']['uuid']} (enforce)\n"
    wait_in_xenstore(cluster)


def test_https_is_served_without_root(cluster):
    pid = cluster.lab.exec("hostA", ["systemctl", "show", "-P", "MainPID", "gantry-httpd"]).stdout.strip()
    assert cluster.lab.exec("hostA", ["stat", "-c", "%U", f"/proc/{pid}"]).stdout == "gantry-httpd\n"
    # 401 is clusterd's answer, which knows no such token.
    assert cluster.lab.exec("hostA", ["python3", "-c", QUERY_HTTPD]).stdout == "401\n"


def test_clusterd_sandbox_permits_repository_creation_and_shows_host_kernel(cluster):
    """Its child gantry-backup writes into a directory, and guestfish makes a virtual machine of the host's kernel."""
    cluster.lab.exec("hostA", ["mkdir", "-p", "/srv/gantry-test"])
    cluster.ctl("repo", "create", "here", "dir:/srv/gantry-test", "--key-file", "/etc/gantry/here.key", host="hostA")
    cluster.ctl("repo", "delete", "here")
    pid = cluster.lab.exec("hostA", ["systemctl", "show", "-P", "MainPID", "clusterd"]).stdout.strip()
    script = ["nsenter", "-t", pid, "-m", "sh", "-c", "ls /boot/vmlinuz-* /lib/modules/*/modules.dep"]
    assert "modules.dep" in cluster.lab.exec("hostA", script).stdout


def test_first_nat_network_loads_its_modules_without_stalling_the_agent(cluster):
    """The watchdog of systemd ends an agent that stalls."""

    def agents():
        show = ["systemctl", "show", "-P", "MainPID", "gantry-agent"]
        return [cluster.lab.exec(host, show).stdout for host in cluster.hosts]

    def translates(host):
        return "masquerade" in cluster.lab.exec(host, ["nft", "-t", "list", "ruleset", "ip"]).stdout

    before = agents(), is_alive(cluster).boot
    cluster.ctl("net", "create", "lan", "nat:10.5.0.0/24", timeout=180)
    wait_until("the gateway has its rules", lambda: any(map(translates, cluster.hosts)), 180, 3)
    assert (agents(), is_alive(cluster).boot) == before
    cluster.ctl("net", "delete", "lan", timeout=180)


def test_rebooting_host_is_drained_first_and_rejoins(cluster):
    host = home(cluster)
    other = next(name for name in cluster.hosts if name != host)  # its clusterd answers all the time
    wait_for_scope(cluster)
    boot, guest_boot = boot_id(cluster, host), is_alive(cluster).boot
    cluster.lab.exec(host, ["systemctl", "--no-block", "reboot"])
    wait_until("its domain has left it", lambda: home(cluster, other) != host, 180, 1)
    wait_until(f"{host} has booted", lambda: boot_id(cluster, host) not in ("", boot), 300, 1)
    wait_until("it is online, and its domain back", lambda: home(cluster, other) == host, 180, 1)
    assert is_alive(cluster).boot == guest_boot


def test_packaged_host_power_loss_fails_over_its_domain(cluster):
    lost = home(cluster)
    cluster.lab.kill(lost)
    wait_until("its domain runs elsewhere", lambda: home(cluster) not in (None, lost), 180, 1)
    assert is_alive(cluster)
    cluster.switch_on(lost, timeout=300)


def test_package_removal_is_refused_while_domains_run_and_keeps_volumes(cluster):
    host = home(cluster)
    remove = ["dpkg", "--purge", "gantry"]
    refused = cluster.lab.exec(host, remove, check=False, timeout=300)
    assert refused.returncode != 0 and "clusterctl host drain" in refused.stderr
    assert is_alive(cluster)
    cluster.ctl("host", "drain", host, timeout=300)
    cluster.lab.exec(host, ["sh", "-c", "mkdir -p /var/lib/gantry/images && echo disk > /var/lib/gantry/images/a.raw"])
    cluster.lab.exec(host, remove, timeout=300)
    assert cluster.lab.exec(host, ["cat", "/var/lib/gantry/images/a.raw"]).stdout == "disk\n"
    assert cluster.lab.exec(host, ["ls", "/var/lib/gantry"]).stdout == "images\n"
    left = ["sh", "-c", "ls /etc/gantry /usr/sbin/clusterd; pgrep clusterd; grep /run/gantry/nfs /proc/mounts"]
    assert cluster.lab.exec(host, left, check=False).stdout == ""
    assert is_alive(cluster)
