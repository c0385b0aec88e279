"""Tests an upgrade from the Debian packages of the last release, on hosts with systemd, under a running guest."""

import pytest

from test_packages import cluster_from, home, is_alive, packages

RELEASED = "build-packages-before"


@pytest.fixture(scope="module")
def cluster():
    yield from cluster_from(packages(RELEASED))


def main_pids(cluster, host):
    argv = ["systemctl", "show", "-P", "MainPID", "clusterd", "gantry-agent"]
    return set(cluster.lab.exec(host, argv).stdout.split())


def test_package_upgrade_leaves_guests_running(cluster):
    """The guest's host goes up and back, which is allowed while the others are old. Then all go up, one by one."""
    first = home(cluster)
    pid = cluster.lab.exec(first, ["pgrep", "-f", "guest=web1"]).stdout
    steps = [(first, packages()), (first, packages(RELEASED)), *((host, packages()) for host in cluster.lab.hosts)]
    for host, files in steps:
        before = main_pids(cluster, host)
        cluster.lab.install_packages(host, files)
        assert before.isdisjoint(main_pids(cluster, host))
        cluster.wait_online(host, 120)
        assert is_alive(cluster)
        assert cluster.lab.exec(home(cluster), ["pgrep", "-f", "guest=web1"]).stdout == pid
