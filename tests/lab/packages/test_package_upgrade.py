"""Tests an upgrade of the Debian packages on hosts with systemd, under a running guest."""

from test_packages import cluster, home, is_alive, packages  # noqa: F401 (cluster is a fixture)


def main_pids(cluster, host):
    argv = ["systemctl", "show", "-P", "MainPID", "clusterd", "gantry-agent"]
    return set(cluster.lab.exec(host, argv).stdout.split())


def test_package_upgrade_leaves_guests_running(cluster):
    """One host after the other, back to the commit before and up again, with a client that is connected all the time.

    In the commit that raises the feature level it fails, as it must: there is no way back.
    """
    pid = cluster.lab.exec(home(cluster), ["pgrep", "-f", "guest=web1"]).stdout
    for files in (packages("build-packages-before"), packages()):
        for host in cluster.lab.hosts:
            before = main_pids(cluster, host)
            cluster.lab.install_packages(host, files)
            assert before.isdisjoint(main_pids(cluster, host))
            cluster.wait_online(host, 120)
            assert is_alive(cluster)
            assert cluster.lab.exec(home(cluster), ["pgrep", "-f", "guest=web1"]).stdout == pid
