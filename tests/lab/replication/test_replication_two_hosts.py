"""Two hosts with their own disks: runs the commands of docs/admin/two-hosts.md, and then the failures that it lists."""

import re
import time

import pytest

from lab.support import replicated_disks
from lab.support.labs import make_lab
from lab.support.replicated_disks import DIRECTORY, GUEST, assert_both_have_all, roles, wait_replica, wait_writes
from lab.support.failover import query_domain, power, whole_again
from labkit.cluster import STORE, Cluster, wait_until
from labkit.layout import TREE, host_address

PAGE = (TREE / "docs/admin/two-hosts.md").read_text()
ADDRESS = "10.80.0.51"


def follow(cluster, heading, first=0, last=None):
    """Runs the commands under this heading, with the lab's devices; returns their outputs."""
    section, output = PAGE.split(f"## {heading}\n")[1].split("\n## ")[0], []
    for host, command in re.findall(r"^    (host.)# clusterctl (.*?)(?:  .*)?$", section, re.M)[first:last]:
        own = f"--address {host_address(host)} --host-name {host} --uplink eth1 --accel {cluster.accel}"
        for page, lab in {
            "init pair": f"init pair --token {cluster.lab.token}",
            "--bridge br0": own,
            r"192\.0\.2\.1 ": f"{host_address('hostA')} ",
            "TOKEN": re.search(r"--token (\S+)", output[0])[1] if "TOKEN" in command else "",
            r"(host.) fence_ipmilan .*": rf"\1 fence_lab ip={STORE} ipport=6230 plug=\1",
            "lvm:vg0": f"dir:{DIRECTORY}",
            "20G": "64M",
            "db1.cfg": f"/run/{GUEST}.cfg",
            "db1": GUEST,
        }.items():
            command = re.sub(page, lab, command)
        output.append(cluster.ctl(*command.split(), host=host).stdout)
    assert output, heading
    return output


@pytest.fixture(scope="module")
def cluster():
    with make_lab("replicas-two", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.guests[GUEST] = ADDRESS
        for host in lab.hosts:
            lab.exec(host, ["mkdir", "-p", DIRECTORY])
        cluster.put_file("hostA", f"/run/{GUEST}.cfg", cluster.guest_config(GUEST, ADDRESS, **replicated_disks.CONFIG))
        follow(cluster, "2. Form the cluster")
        follow(cluster, "3. Let each host switch the other one off")
        follow(cluster, "4. Add the pool and a domain", last=3)
        yield cluster


@pytest.fixture(autouse=True)
def nothing_is_lost(cluster):
    began = time.monotonic()
    wait_replica(cluster, "current")
    wait_writes(cluster)
    yield
    whole_again(cluster)
    assert_both_have_all(cluster, lambda host: replicated_disks.image(cluster, host), began)


def runs_on(cluster, host):
    def there():
        domain = query_domain(cluster, GUEST, host) or {}
        return (domain.get("state"), domain.get("host")) == ("running", host)

    wait_until(f"the domain runs on {host}", there, 90)
    wait_writes(cluster)


def test_two_node_guide_works_from_init_to_failover(cluster):
    volumes, whatif = follow(cluster, "4. Add the pool and a domain", first=3)
    assert "hostA, hostB" in volumes and re.search(f"{GUEST}.*hostB", whatif), (volumes, whatif)
    cluster.lab.kill("hostA")
    runs_on(cluster, "hostB")
    domains, volumes = follow(cluster, "5. The first failover", last=2)
    assert re.search(f"{GUEST}.*hostB", domains) and "hostB (hostA: old)" in volumes, (domains, volumes)
    cluster.switch_on("hostA")
    follow(cluster, "5. The first failover", first=2)
    runs_on(cluster, "hostA")


def test_replicated_domain_migrates_back_after_host_maintenance_reboot(cluster):
    if roles(cluster)[0] != "hostA":
        cluster.ctl("migrate", GUEST, "hostA")
    starts = cluster.domain(GUEST)["starts"]
    follow(cluster, "Maintenance", last=1)
    cluster.lab.kill("hostA")
    runs_on(cluster, "hostB")
    cluster.switch_on("hostA")
    follow(cluster, "Maintenance", first=1)
    runs_on(cluster, "hostA")
    assert cluster.domain(GUEST)["starts"] == starts


@pytest.mark.parametrize("fault", ["kill", "cut", "freeze"])
@pytest.mark.parametrize("role", [0, 1], ids=["home", "second"])
def test_replicated_guest_runs_on_surviving_host(cluster, fault, role):
    getattr(cluster.lab, fault)(roles(cluster)[role])
    off = wait_until("one host is off", lambda: [h for h in cluster.lab.hosts if power(cluster, h) != "on"], 90)
    (left,) = set(cluster.lab.hosts) - set(off)
    runs_on(cluster, left)


def test_replicated_guest_continues_after_manual_fence_confirmation(cluster):
    home, second = roles(cluster)
    cluster.lab.power("fail on")
    cluster.lab.kill(second)
    wait_until("the quorum is lost", lambda: not cluster.is_quorate(home), 60)
    confirm = ("fence", "confirm", second, "--yes")
    wait_until("it is confirmed", lambda: cluster.ctl(*confirm, host=home, check=False).returncode == 0, 60)
    runs_on(cluster, home)


def test_replicas_survive_power_loss_of_both_hosts(cluster):
    cluster.lab.kill(*cluster.lab.hosts)
