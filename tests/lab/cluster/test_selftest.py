"""`cluster selftest` passes on a healthy cluster, finds faults that are really there, and leaves nothing behind."""

import contextlib
import json
import re
import struct
import subprocess

import pytest

from lab.support.failover import leader
from lab.support.labs import make_lab
from labkit.cluster import POOL, STORE, Cluster, wait_until
from labkit.codes import finding_kinds
from labkit.layout import HOST_BIN

GUEST = f"{HOST_BIN}/gantry-selftest-guest"
CLIENT_PID = "/run/selftest.pid"


@pytest.fixture(scope="module")
def three_hosts():
    with make_lab("selftest", hosts=3) as lab:
        lab.store_path("second").mkdir()
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("pool", "create", "second", f"nfs://{STORE}/pool/second")
        yield cluster


@pytest.fixture
def cluster(three_hosts):
    yield three_hosts
    wait_for_end(three_hosts)
    assert_nothing_left(three_hosts)


def last_test(cluster):
    tasks = json.loads(cluster.ctl("task", "list", "-o", "json").stdout)
    return max((task for task in tasks if task["kind"] == "selftest"), key=lambda task: task["id"], default=None)


def wait_for_end(cluster):
    return wait_until("the test ends", lambda: (task := last_test(cluster))["state"] != "running" and task, 120)


def steps(task, action):
    return [(step["host"], step["state"]) for step in task["steps"] if step["action"] == action]


def assert_nothing_left(cluster):
    assert not [thing for thing in cluster.json("list") + cluster.json("vol", "list") if "selftest" in thing["name"]]
    assert not list(cluster.lab.store_path().rglob("*selftest*"))
    for host in cluster.lab.hosts:
        assert "guest=selftest-" not in cluster.lab.exec(host, ["ps", "-eo", "args"]).stdout


@contextlib.contextmanager
def held_on(cluster, host, *options, at="hostA"):
    """Starts a test, and holds it when its guest has arrived on the host: without XenStore it gets no request."""
    cluster.lab.service(host, "stop", "gantry-xenstored")
    argv = ["sh", "-c", f'echo $$ > {CLIENT_PID}; exec clusterctl cluster selftest "$@"', "sh", *options]
    process = cluster.lab.spawn(at, argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def waiting():
        task = last_test(cluster)
        return task and (host, "running") in steps(task, "verify") and task

    try:
        yield process, wait_until(f"the guest waits on {host}", waiting, 90)["domain"]
    finally:
        if any(each["name"] == host and each["power"] == "on" for each in cluster.status()):
            cluster.lab.service(host, "start", "gantry-xenstored")


def signal_client(cluster, name):
    cluster.lab.exec("hostA", ["sh", "-c", f"kill -{name} $(cat {CLIENT_PID})"])


def failure(process):
    """Returns the last line of a test that has to fail."""
    _, output = process.communicate(timeout=240)
    assert process.returncode == 1, output
    return " ".join(output[output.index("the self-test has failed") :].split())


def test_guest_visits_all_hosts_and_pools(cluster):
    done = cluster.ctl("cluster", "selftest", "-o", "json", timeout=240)
    task = json.loads(done.stdout)["task"]
    assert task["state"] == "done" and {step["state"] for step in task["steps"]} == {"passed"}
    assert "selftest" in [step["id"] for step in cluster.json("status")["checklist"] if step["done"]]
    assert [host for host, _ in steps(task, "query_fence")] == ["hostA", "hostB", "hostC"]
    assert [host for host, _ in steps(task, "verify")] == ["hostA", "hostB", "hostC", "hostA"]
    assert all(step["downtime_ms"] and step["took_ms"] for step in task["steps"] if step["action"] == "migrate")
    assert "verify the guest on hostC: memory and 2 disks" in done.stderr
    assert re.search(r"ok +migrate to hostB: from hostA \(.*, downtime .*\)", done.stderr)
    assert not [event for event in cluster.events(after_ms=task["created_ms"]) if event["severity"] != "info"]


def test_damaged_disk_is_found(cluster):
    with held_on(cluster, "hostB") as (process, name):
        with open(cluster.lab.store_path(f"second/{name}.qcow2"), "r+b") as volume:
            volume.seek(volume.read().index(struct.pack("<QQ", 600, 1)) + 1000)  # page 600, as round 1 has left it
            volume.write(b"damage")
    output = failure(process)
    assert f"on hostB did not read what it had written at byte {600 * 4096} of its disk in pool second" in output


def test_damaged_memory_is_found(cluster):
    with held_on(cluster, "hostB") as (process, name):
        pid = cluster.lab.exec("hostB", ["pgrep", "-f", f"guest={name}"]).stdout.split()[0]
        maps = cluster.lab.exec("hostB", ["cat", f"/proc/{pid}/maps"]).stdout
        ranges = [[int(end, 16) for end in pair] for pair in re.findall(r"^(\w+)-(\w+) rw", maps, re.MULTILINE)]
        ram = next(begin for begin, end in ranges if abs(end - begin - (128 << 20)) < 1 << 20)
        write = ["if=/dev/urandom", f"of=/proc/{pid}/mem", "bs=4096", "count=16", f"seek={(ram + (32 << 20)) // 4096}"]
        cluster.lab.exec("hostB", ["dd", *write, "conv=notrunc"])
    assert "memory is damaged on hostB" in failure(process)


def test_failing_migration_and_fence_device_are_both_found(cluster):
    cluster.lab.exec("hostB", ["mv", GUEST, f"{GUEST}.away"])
    cluster.ctl("fence", "set", "hostC", "fence_lab", f"ip={STORE}", "ipport=6231", "plug=hostC")
    try:
        done = cluster.ctl("cluster", "selftest", "--fence", "hostA", "--yes", "-o", "json", check=False, timeout=240)
    finally:
        cluster.lab.exec("hostB", ["mv", f"{GUEST}.away", GUEST])
        cluster.ctl("fence", "set", "hostC", "fence_lab", f"ip={STORE}", "ipport=6230", "plug=hostC")
    task = json.loads(done.stdout)["task"]
    assert done.returncode == 1 and task["state"] == "failed" and "fence test hostC" in task["reason"]
    assert steps(task, "query_fence") == [("hostA", "passed"), ("hostB", "passed"), ("hostC", "failed")]
    assert steps(task, "migrate") == [("hostB", "failed"), ("hostC", "passed"), ("hostA", "passed")]
    assert re.search(r"FAILED +migrate to hostB: .*gantry-selftest-guest", done.stderr)
    assert steps(task, "failover") == [("hostA", "skipped")]


def test_ctrl_c_cancels_and_second_test_is_refused(cluster):
    with held_on(cluster, "hostB", "--fence", "hostC", "--yes") as (process, _):
        second = cluster.ctl("cluster", "selftest", check=False)
        assert second.returncode and "in progress already" in second.stderr
        signal_client(cluster, "INT")
        assert "is cancelled" in process.communicate(timeout=60)[1] and process.returncode == 130
        task = wait_for_end(cluster)
    assert task["state"] == "cancelled" and steps(task, "failover") == [("hostC", "skipped")]


def test_export_leaves_out_the_guest(cluster):
    with held_on(cluster, "hostB") as (process, _):
        exported = cluster.ctl("cluster", "export").stdout
    process.communicate(timeout=120)
    assert "selftest-" not in exported


def test_next_leader_continues_without_client(cluster):
    first = leader(cluster)
    with held_on(cluster, "hostB"):
        signal_client(cluster, "KILL")
        cluster.lab.service(first, "kill", "clusterd")
        cluster.wait_synced()
        cluster.wait_online(first)
    assert wait_for_end(cluster)["state"] == "done"


def test_user_needs_the_right_hosts(cluster):
    cluster.ctl("user", "create", "olga", "--no-password")
    cluster.ctl("grant", "olga", "operator")
    token = cluster.ctl("token", "create", "try", "--user", "olga").stdout.split()[-1]
    before = last_test(cluster)
    argv = ["env", f"GANTRY_TOKEN={token}", "clusterctl", "cluster", "selftest"]
    refused = cluster.lab.exec("hostA", argv, check=False)
    assert refused.returncode and "'hosts'" in refused.stderr, refused.stderr
    assert last_test(cluster) == before


def test_saved_guest_fails_and_its_image_is_deleted(cluster):
    with held_on(cluster, "hostB") as (process, name):
        assert "self-test" in cluster.ctl("vol", "move", f"second/{name}", POOL, check=False).stderr
        cluster.ctl("save", name)
        assert "the guest has ended" in failure(process)
    wait_until("the image is deleted", lambda: not cluster.json("image", "list"), 30)


def test_death_of_the_guests_host_fails_and_cleans_up(cluster):
    with held_on(cluster, "hostB") as (process, _):
        cluster.lab.kill("hostB")
        assert "hostB" in failure(process)
    cluster.switch_on()


def test_fence_needs_confirmation_and_an_empty_host(cluster):
    unconfirmed = cluster.ctl("cluster", "selftest", "--fence", "hostB", check=False)
    assert unconfirmed.returncode and "--yes" in unconfirmed.stderr
    cluster.add_guest("shop", host="hostB", bare=True, disk=False, memory=32, mb=4)
    refused = cluster.ctl("cluster", "selftest", "--fence", "hostB", "--yes", check=False)
    assert refused.returncode and "runs domains: shop" in " ".join(refused.stderr.split())
    cluster.ctl("host", "drain", "hostB")
    skipping = cluster.ctl("cluster", "selftest", timeout=240)
    assert "skipped  migrate to hostB: it is in maintenance" in skipping.stderr
    assert "2 skipped" in skipping.stdout
    cluster.ctl("host", "return", "hostB", "--stay")
    cluster.ctl("destroy", "shop")


def test_failover_of_the_leader_keeps_acknowledged_writes(cluster):
    victim = leader(cluster)
    other = next(host for host in cluster.hosts if host != victim)
    boots = {host["name"]: host["boots"] for host in cluster.status()}
    done = cluster.ctl("cluster", "selftest", "--fence", victim, "--yes", host=other, timeout=300)
    assert "the self-test has passed" in done.stdout
    task = last_test(cluster)
    assert [step["action"] for step in task["steps"][-4:]] == ["failover", "verify", "power_on", "clean_up"]
    assert {step["state"] for step in task["steps"]} == {"passed"} and task["steps"][-3]["host"] != victim
    assert {host["name"]: host["boots"] for host in cluster.status()} == boots | {victim: boots[victim] + 1}
    assert cluster.is_online(victim)


def test_write_that_is_lost_in_the_failover_is_found(cluster):
    cluster.ctl("host", "cordon", "hostC")
    with held_on(cluster, "hostB", "--fence", "hostA", "--yes", at="hostC") as (process, name):
        cluster.lab.power("delay 5")
    volume = cluster.lab.store_path(f"{name}.qcow2")
    wait_until("hostA is being fenced", lambda: ("hostA", "running") in steps(last_test(cluster), "failover"), 90)
    with open(volume, "r+b") as file:
        file.seek(file.read().index(struct.pack("<QQ", 600, 3)) + 8)
        file.write(struct.pack("<Q", 1))
    cluster.lab.power("delay 0")
    assert "did not read what it had written" in failure(process)
    assert steps(last_test(cluster), "power_on") == [("hostA", "passed")]
    cluster.ctl("host", "uncordon", "hostC")


def test_fence_device_that_cannot_switch_off_is_found(cluster):
    with held_on(cluster, "hostB", "--fence", "hostC", "--yes") as (process, _):
        cluster.lab.power("fail on")
    try:
        assert "hostC could not be fenced" in failure(process)
    finally:
        cluster.lab.power("fail off")
    assert steps(last_test(cluster), "power_on") == [("hostC", "skipped")]


def test_fence_device_without_effect_is_reported_until_it_passes(cluster):
    arguments = ("cluster", "selftest", "--fence", "hostC", "--yes")
    cluster.lab.power("lie on")
    try:
        assert cluster.ctl(*arguments, host="hostA", check=False, timeout=300).returncode
    finally:
        cluster.lab.power("lie off")
    assert "fence-ineffective" in finding_kinds(cluster.ctl("cluster", "verify", "-o", "json", check=False))
    cluster.ctl(*arguments, host="hostA", timeout=300)
    assert "fence-ineffective" not in finding_kinds(cluster.ctl("cluster", "verify", "-o", "json", check=False))


def test_one_host_is_tested_alone_and_one_of_two_can_be_fenced():
    with make_lab("selftest-two", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.init()
        alone = cluster.ctl("cluster", "selftest", timeout=120).stderr
        assert "only one host" in alone and "no shared pool" in alone and "memory and 0 disks" in alone
        cluster.join("hostB")
        for host in cluster.hosts:
            cluster.ctl("fence", "set", host, "fence_lab", f"ip={STORE}", "ipport=6230", f"plug={host}")
        cluster.ctl("pool", "create", "vms", f"nfs://{STORE}/pool")
        victim = leader(cluster)
        other = next(host for host in cluster.hosts if host != victim)
        done = cluster.ctl("cluster", "selftest", "--fence", victim, "--yes", host=other, timeout=300)
        assert f"restarted on {other}" in done.stderr and cluster.is_online(victim)
        assert_nothing_left(cluster)
