"""Prepares hosts that have kernels of their own for post-copy."""


def allow_post_copy(cluster):
    """Does what the manual asks for with QEMU 7.2, which cannot use /dev/userfaultfd."""
    for host in cluster.lab.hosts:
        if cluster.host(host)["qemu_version"].startswith("7."):
            cluster.lab.exec(host, ["sysctl", "vm.unprivileged_userfaultfd=1"])
