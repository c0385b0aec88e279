"""Fixtures for the lab tests. A lab ends with this process, however that ends."""

import contextlib
import fcntl
import os
import signal
import sys
import time
from pathlib import Path

import pytest

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests"))
# Agents of the labs look here for the fault that a test wants (lib/base/fault.h).
os.environ["GANTRY_FAULT_FILE"] = "/run/gantry/fault"
pytest.register_assert_rewrite("lab.support.kvm_guest")

import suites  # noqa: E402
from lab.support.agentbox import Box, Pair, poke_of  # noqa: E402
from lab.support.labs import DEADLINE_SCALE, make_lab  # noqa: E402
from labkit import Lab, linux  # noqa: E402
from labkit.cluster import Cluster  # noqa: E402
from labkit.layout import LabError  # noqa: E402
from labkit.vm_lab import VmLab  # noqa: E402

# Tests do not measure pauses, and an emulated guest costs CPU time whenever it wakes up.
Cluster.tick_ms = 40
REALTIME = {TREE / suites.node_id(file) for suite in suites.load().values() if suite.realtime for file in suite.lab}


def pytest_addoption(parser):
    parser.addoption("--soak-seed", type=int, default=1, help="what tests at random draw their steps from")
    parser.addoption("--soak-steps", type=int, default=30, help="how many steps; some 10 s each")
    parser.addoption("--soak-minutes", type=float, default=5, help="no step begins later than that")
    parser.addoption("--soak-first", type=int, default=0, help="the first step's number, to have a later one again")
    parser.addoption(
        "--soak-fault",
        action="append",
        default=[],
        help="only faults of this kind, one in every step; may be given again: soak_plan.py has them",
    )
    parser.addoption("--soak-logs", help="a directory for the lab's logs when a step fails")
    parser.addoption("--vm-lab", metavar="NAME", help="use the lab of this name, made if it is not up, and leave it up")
    parser.addoption("--remote", action="store_true", help="clusterctl runs outside the hosts (labkit/laptop.py)")
    parser.addoption("--screenshots", help="a directory for a picture of each inspected view, and of each failure")
    parser.addoption("--all-ways", action="store_true", help="the console's jobs in all eight ways, not in two")
    parser.addoption(
        "--pictures", help="a directory in which the console's jobs save the pictures of the documentation"
    )


def pytest_configure(config):
    config.option.strict_markers = True
    Cluster.remote = config.option.remote
    if hasattr(config, "workerinput"):  # a worker of pytest-xdist
        linux.die_with_parent(signal.SIGKILL)
    config.addinivalue_line(
        "markers",
        "alone: measures short times, or changes what all labs share; no scenario of another file runs beside it",
    )


def fail_if_skipped(report):
    """Each suite installs what it needs, so a test that cannot run is a fault of the suite or of the machine."""
    if report.skipped:
        report.outcome, report.longrepr = "failed", f"a lab test must not be skipped: {report.longrepr}"


def fail_if_denied(report, cluster):
    """Virtual hosts run QEMU under Gantry's AppArmor profile. QEMU survives some denials, with a feature less."""
    if not isinstance(getattr(cluster, "lab", None), VmLab) or not cluster.lab.is_up():
        return
    if denials := "\n".join(cluster.lab.take_denials()):
        report.outcome, report.longrepr = "failed", f"AppArmor has denied:\n{denials}\n{report.longrepr or ''}"


def log_tails(cluster):
    """Yields (title, text): the guests' last ticks, and the end of each log of the daemons and guests."""
    lab = cluster.lab
    for guest, address in cluster.guests.items():
        yield f"the last tick of {guest}, at {time.monotonic():.1f}", str(lab.observer.last_tick(address))
    yield from lab.log_tails()


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item):
    """Adds the logs to the report of a failed test or fixture, because the lab is gone afterwards."""
    report = (yield).get_result()
    fail_if_skipped(report)
    fail_if_denied(report, (item.funcargs or {}).get("cluster"))
    if report.failed and "cluster" in (item.funcargs or {}):
        with contextlib.suppress(OSError, LabError):  # the lab itself has failed
            report.sections.extend(log_tails(item.funcargs["cluster"]))


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report():
    fail_if_skipped((yield).get_result())


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    """Takes turns with the other workers of pytest-xdist: a test marked alone waits until theirs have ended, and
    they for it.

    Whoever waits for the run lock holds the queue lock, so that no later one slips in before it.
    """
    if not hasattr(item.config, "workerinput"):
        yield
        return
    directory = Path(item.config.option.basetemp).parent
    with open(f"{directory}/run.lock", "w") as run_lock:
        with open(f"{directory}/queue.lock", "w") as queue_lock:
            fcntl.flock(queue_lock, fcntl.LOCK_EX)
            fcntl.flock(run_lock, fcntl.LOCK_EX if item.get_closest_marker("alone") else fcntl.LOCK_SH)
        yield


@pytest.hookimpl(tryfirst=True)  # also for a test that will be skipped: its teardown runs all the same
def pytest_runtest_setup(item):
    item.session.failed_before = item.session.testsfailed
    Lab.deadline_scale = 1 if item.path.resolve() in REALTIME else DEADLINE_SCALE


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_teardown(item):
    """A test that failed may leave anything behind (cables, settings, domains): the next one gets a lab of its own.

    What the files share among their tests is taken down as at the end of the file, and made anew.
    """
    outcome = yield
    if outcome.excinfo or item.session.testsfailed > item.session.failed_before:
        item.session._setupstate.teardown_exact(None)


@pytest.fixture(scope="module")
def cluster(request):
    """Three hosts, fence devices, an NFS pool: one for all tests of a file, left as found by each that passes.

    A file whose tests need hosts without KVM sets ACCEL = "tcg".
    """
    with make_lab(request.module.__name__) as lab:
        cluster = Cluster(lab, accel=getattr(request.module, "ACCEL", None))
        cluster.create_all()
        yield cluster


@pytest.fixture
def box():
    """One host with its agent, and no cluster."""
    with Box("hostA") as box:
        yield box.start_agent()


@pytest.fixture
def poke(box):
    """What stands in for that agent's clusterd."""
    return poke_of(box)


@pytest.fixture
def pair():
    with Pair() as pair:
        yield pair
