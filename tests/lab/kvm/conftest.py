"""One cluster of two hosts with KVM for all files of this directory."""

import pytest

from lab.support.kvm_guest import Guests
from labkit.kvm_lab import KvmLab
from labkit.vm_lab import vm_cluster


@pytest.fixture(scope="session")
def cluster(request):
    """It has fence devices and an NFS pool. A test may leave pools and repositories behind, but no domain."""
    with vm_cluster(request.config.getoption("--vm-lab"), "test-kvm", kind=KvmLab, hosts=2) as cluster:
        yield cluster


@pytest.fixture
def guests(request, cluster):
    """Creates guests, and deletes them after the test."""
    guests = Guests(cluster)
    yield guests
    if request.session.testsfailed == request.session.failed_before or request.config.getoption("--vm-lab"):
        guests.delete_all()
