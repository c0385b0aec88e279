"""Migrations and failovers of a domain with eight disks. tests/unit/storage/test_concurrent_leases.c has the faults."""

from lab.storage.test_thin_volumes import pool_of_loop_devices

DISKS = 8
# Each exclusive activation waits until all have begun.
BARRIER = """\
case "$*" in lvchange*-aey*)
    echo >> {arrived}
    timeout 30 sh -c 'until [ $(wc -l < {arrived}) -ge {disks} ]; do sleep 0.1; done' || touch {missed}
esac
"""


def holders(cluster, name):
    """Returns the host of the newest lease record of each disk."""
    records = (cluster.lab.store_path(f".gantry/{name}{disk}").iterdir() for disk in range(DISKS))
    return {max(paths, key=lambda path: int(path.name.split(".")[1])).suffix[1:] for paths in records}


def fail_over(cluster, name):
    """Returns the domain's new host."""
    home = cluster.domain(name)["host"]
    cluster.lab.kill(home)
    assert cluster.lab.observer.wait_tick(cluster.guests[name], timeout=120)
    return cluster.wait_state(name, "running")["host"]


def test_all_leases_follow_migration_and_failover(cluster):
    address = cluster.add_guest_with_disks("wide", "hostA", DISKS)
    cluster.ctl("migrate", "wide", "hostB")
    assert holders(cluster, "wide") == {"hostB"}
    host = fail_over(cluster, "wide")
    assert holders(cluster, "wide") == {host} and not cluster.lab.observer.faults(address)
    cluster.ctl("destroy", "wide")
    cluster.switch_on("hostB")


def test_failover_activates_logical_volumes_concurrently(cluster, tmp_path):
    arrived, missed, program = (tmp_path / name for name in ("arrived", "missed", "lvm"))
    with pool_of_loop_devices(cluster, cluster.lab.hosts, tmp_path):
        cluster.add_guest_with_disks("onsan", "hostC", DISKS, pool="san")
        barrier = BARRIER.format(arrived=arrived, missed=missed, disks=DISKS)
        program.write_text(program.read_text().replace("exec ", barrier + "exec "))
        fail_over(cluster, "onsan")
        assert arrived.read_text().count("\n") >= DISKS and not missed.exists()
        cluster.ctl("destroy", "onsan")
    cluster.switch_on("hostC")
