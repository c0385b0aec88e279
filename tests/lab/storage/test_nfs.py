"""Tests the NFS driver against a real server, with those unit tests that skip themselves without one."""

import subprocess

import pytest

from lab.support.labs import make_lab
from labkit.cluster import STORE, wait_until
from labkit.linux import patience


@pytest.fixture
def lab():
    with make_lab("nfs", hosts=1) as lab:
        yield lab


def start(lab, program, *environment):
    argv = ["env", f"GANTRY_TEST_NFS=nfs://{STORE}/pool", *environment, str(lab.build / "tests/unit" / program)]
    return lab.spawn("hostA", argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def assert_passes(process):
    output = process.communicate(timeout=patience(180))[0]
    assert process.returncode == 0 and "SKIPPED" not in output, output


def test_nfs_file_operations_survive_server_restart(lab):
    process = start(lab, "test_pool_fs", "GANTRY_TEST_NFS_RESTART=8")
    written = lab.store_path("r")
    wait_until("it writes", lambda: written.exists() and written.read_text() == "1", 120)
    lab.store("kill")
    assert written.exists(), "the writes had ended before the server did"
    lab.store("start")
    assert_passes(process)


def test_storage_async_unit_tests_pass_against_real_nfs_server(lab):
    assert_passes(start(lab, "test_storage_async"))


def test_leases_are_written_concurrently_on_real_nfs_server(lab):
    assert_passes(start(lab, "test_concurrent_leases"))


def test_leases_take_few_requests_and_use_no_outdated_handle(lab):
    assert_passes(start(lab, "test_nfs_leases"))
