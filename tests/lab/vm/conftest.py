"""One cluster of virtual machines for all files of this directory, because it takes a minute and a half to create."""

import pytest
import san_by_hand
import san_pool

from labkit.vm_lab import vm_cluster


def is_discarded(request):
    """Whether the lab ends because a test has failed. Tidying up a broken cluster would only wait for timeouts."""
    return request.session.testsfailed > request.session.failed_before and not request.config.getoption("--vm-lab")


@pytest.fixture(scope="session")
def cluster(request):
    """Three hosts with kernels of their own, fence devices, an NFS pool. Each test that passes leaves it as found."""
    with vm_cluster(request.config.getoption("--vm-lab"), "test-vm") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def disk(cluster):
    """The WWID of a disk that every host is logged in to, by hand."""
    lab = cluster.lab
    wwid = san_by_hand.create_disk(lab, 1, mib=1024)
    san_by_hand.on_all(lab, lambda host: san_by_hand.log_in(lab, host, wwid))
    yield wwid
    san_by_hand.on_all(lab, lambda host: san_by_hand.log_out(lab, host))
    lab.san("remove", number=1)


@pytest.fixture(scope="session")
def san(request, cluster):
    """The pool `san`, on every host."""
    san_pool.add_pool(cluster)
    yield "san"
    if not is_discarded(request):
        san_pool.delete_pool(cluster)


@pytest.fixture(scope="session")
def guest(request, cluster, san):
    """It runs on hostB, with a disk of the pool."""
    san_pool.add_guest(cluster)
    yield "web1"
    if not is_discarded(request):
        san_pool.delete_guest(cluster)
