"""`clusterctl live-update`, its API, and `cluster roll --live-update`. The tests depend on each other, in order."""

import json
import shlex
from pathlib import Path

import pytest

from lab.support import failover
from lab.support.labs import make_lab
from labkit import qemu_release
from labkit.cluster import wait_until
from labkit.codes import Status

HOOKS = "/etc/gantry/maintenance.d"
PYTHON = Path(__file__).resolve().parents[3] / "api/python"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("update-commands") as lab:
        for host in lab.hosts:
            lab.install_qemu(host, "7.2")
        yield failover.make_cluster(lab, {"shared": "hostA", "private": "hostA"})


def plan(cluster, *command):
    done = cluster.ctl(*command, "--dry-run", "-o", "json", check=False)
    assert done.stdout, done.stderr
    return {update["domain"]: update["method"] for update in json.loads(done.stdout)}


def install_qemu_10_in_rolls(cluster):
    for host in cluster.hosts:
        cluster.lab.exec(host, ["mkdir", "-p", HOOKS])
        cluster.put_file(host, f"{HOOKS}/qemu", f"#!/bin/sh\nexec {shlex.join(qemu_release.argv('10'))}\n")
        cluster.lab.exec(host, ["chmod", "755", f"{HOOKS}/qemu"])
    for host in cluster.hosts:
        wait_until(f"{host} has reported the step", lambda: cluster.host(host).get("maintenance_steps"), 10)


def wait_for_process_of_qemu_10(cluster, name):
    def is_new():
        domain = cluster.domain(name)
        program = f"/proc/{domain.get('report', {}).get('pid')}/exe"
        return "version 10." in cluster.lab.exec(domain["host"], [program, "--version"], check=False).stdout

    wait_until(f"{name} runs in QEMU 10", is_new, 30)


def test_domain_without_shared_memory_migrates_and_gets_it(cluster):
    assert plan(cluster, "live-update", "shared") == {"shared": "migration"}
    refused = cluster.ctl("live-update", "shared", "--in-place", check=False)
    assert refused.returncode == Status.CONSTRAINT and "gantry_live_update=1" in refused.stderr
    cluster.ctl("edit", "shared", "gantry_live_update=1")
    done = cluster.ctl("live-update", "shared")
    assert "no shared memory" in done.stderr and "shared migrated from hostA" in done.stdout
    assert plan(cluster, "live-update", "shared", "private") == {"shared": "in_place", "private": "migration"}


def test_refused_domain_does_not_stop_update_of_others(cluster):
    done = cluster.ctl("live-update", "private", "shared", "--in-place", check=False)
    assert done.returncode == Status.CONSTRAINT and "'private' cannot be updated" in done.stderr
    assert "shared updated on" in done.stdout and "downtime" in done.stdout


def test_host_updates_only_outdated_domains_unless_forced(cluster):
    host = cluster.domain("shared")["host"]
    assert plan(cluster, "live-update", "--host", host) == {"shared": "current"}
    assert "shared already has" in cluster.ctl("live-update", "--host", host).stdout
    assert f"shared updated on {host}" in cluster.ctl("live-update", "--host", host, "--force").stdout


def test_python_client_plans_and_updates_with_right_on_one_domain(cluster):
    cluster.ctl("user", "create", "olga", "--no-password")
    cluster.ctl("grant", "olga", "operator", "--domain", "shared")
    token = cluster.ctl("token", "create", "olga", "--user", "olga").stdout.strip()
    script = (
        "import gantry, sys; cluster, path = gantry.Cluster(), f'domains/{sys.argv[1]}/live-update';"
        "print(cluster.post(path, {'in_place': True}, dry_run=True)['updates'][0]['method']);"
        "print(cluster.post(path)['new_qemu'][:3])"
    )
    env = ["env", f"PYTHONPATH={PYTHON}", "GANTRY_HOSTS=hostB", f"GANTRY_TOKEN={token}"]
    argv = [*env, "/usr/bin/python3", "-B", "-c", script]
    assert cluster.lab.exec("hostA", [*argv, "shared"], timeout=90).stdout.split() == ["in_place", "7.2"]
    refused = cluster.lab.exec("hostA", [*argv, "private"], check=False)
    assert not refused.stdout and "gantry.errors." in refused.stderr


def test_roll_installs_qemu_and_leaves_domains_on_their_hosts(cluster):
    install_qemu_10_in_rolls(cluster)
    watch, generation = failover.Watch(cluster), cluster.domain("shared")["generation"]
    assert plan(cluster, "cluster", "roll", "--live-update") == {"shared": "in_place", "private": "migration"}
    cluster.ctl("cluster", "roll", "--live-update", timeout=300)
    for name in cluster.guests:
        wait_for_process_of_qemu_10(cluster, name)
    assert cluster.domain("shared")["generation"] == generation
    assert "qemu-outdated" not in cluster.ctl("cluster", "verify", "-o", "json", check=False).stdout
    watch.check()


def test_roll_on_single_host_names_domain_that_it_cannot_update():
    with make_lab("update-single", hosts=1) as lab:
        lab.install_qemu("hostA", "7.2")
        single = failover.make_cluster(lab, {})
        single.add_guest("private", bare=True, disk=False, memory=64, mb=8)
        single.ctl("cluster", "set", "live-update=on")
        single.add_guest("shared", bare=True, disk=False, memory=64, mb=8)
        install_qemu_10_in_rolls(single)
        done = single.ctl("cluster", "roll", "--live-update", timeout=200, check=False)
        assert done.returncode == 1 and "1 domain was not updated" in done.stderr
        wait_for_process_of_qemu_10(single, "shared")
        assert "says why): private" in single.ctl("events").stdout
        assert plan(single, "live-update", "--host", "hostA") == {"shared": "current", "private": "impossible"}
