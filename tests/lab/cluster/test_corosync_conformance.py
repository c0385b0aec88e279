"""Checks three real corosyncs, through clusterd's own connection, against the rules for the simulated group.

Bare corosync, no clusterd: cpg_probe on each host writes down what it is told, group_rules.py judges it. The
simulated side is
tests/sim/group_trace.c, with the same scenarios. hostC is the one that suffers.
"""

import contextlib
import os
import subprocess
import time

import pytest
from lab.support.group_rules import SIGHTS, Trace, changes, sights, violations
from lab.support.labs import make_lab

from labkit import LabError
from labkit.cluster import wait_until
from labkit.linux import patience

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="the lab needs root")

HOSTS = ("hostA", "hostB", "hostC")
TRACE = "/var/log/gantry/probe.trace"


@pytest.fixture(scope="module")
def lab():
    with make_lab("conformance") as made:
        assert probe_of(made).exists(), "build it first"
        made.write_corosync()
        yield made


def probe_of(lab):
    return lab.build / "tests" / "lab" / "cpg_probe"


def ring_of(lab):
    """Each change of corosync's membership makes another one, also where a busy machine kept a corosync from the
    token for too long."""
    output = lab.exec("hostA", ["corosync-quorumtool", "-s"], check=False).stdout
    return next((line for line in output.splitlines() if line.startswith("Ring ID")), None)


class Group:
    """The probes of one scenario."""

    def __init__(self, lab):
        self.lab = lab
        self.probes = {}
        for host in HOSTS:
            lab.host_path(host, TRACE).unlink(missing_ok=True)
            self.begin(host)
        self.wait_together(40)

    def begin(self, host):
        self.probes[host] = self.lab.spawn(
            host, [str(probe_of(self.lab)), TRACE], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )

    def kill(self, host):
        """Until its pipe is closed: nsenter ends before it does, and it would still be in the group when the next
        ones begin."""
        probe = self.probes.pop(host)
        probe.kill()
        probe.communicate()

    def send(self, n, *hosts):
        for host in hosts or HOSTS:
            self.probes[host].stdin.write(b"send %d\n" % n)
            self.probes[host].stdin.flush()

    def traffic(self, seconds, *hosts):
        """A few messages of each all the time."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            if hosts:
                self.send(2, *hosts)
            time.sleep(0.02)

    def lines(self, host):
        """What is whole; a line may be half there."""
        path = self.lab.host_path(host, TRACE)
        return path.read_text().split("\n")[:-1] if path.exists() else []

    def views(self, host):
        """(id, members) of each, the oldest first."""
        return [tuple(line.split()[2:]) for line in self.lines(host) if " view " in line]

    def last_view(self, host):
        return (self.views(host) or [("", "")])[-1]

    def wait_members(self, members, *hosts, sending=(), timeout=40):
        def there():
            self.traffic(0.02, *sending)
            return all(self.last_view(host)[1] == members for host in hosts)

        wait_until(f"{hosts} are in a view of {members}", there, timeout, interval=0)

    def wait_passed(self, members, known, sending=()):
        """Until there was such a view behind the first known[host] of each host; it may be over already."""

        def there():
            self.traffic(0.02, *sending)
            return all(members in [view[1] for view in self.views(host)[n:]] for host, n in known.items())

        wait_until(f"{[*known]} were in a view of {members}", there, 40, interval=0)

    def wait_together(self, timeout=30, sending=()):
        def together():
            self.traffic(0.02, *sending)
            views = {self.last_view(host) for host in HOSTS}
            return len(views) == 1 and views.pop()[1] == "1,2,3"

        wait_until("one view of all three", together, timeout, interval=0)

    def end(self):
        """All is well again: a last word of everybody, heard by everybody; then the trace."""
        for _ in range(10):
            self.wait_together()
            if self.heard_by_all():
                break
        else:
            raise LabError("what everybody says is not heard by everybody, again and again")
        trace = self.trace()
        self.close()
        return trace

    def heard_by_all(self):
        """False as soon as the view changes, which may have swallowed it, or if it takes too long."""

        def last_views():
            return [self.last_view(host) for host in HOSTS]

        def sent():
            return [[line.split()[2:] for line in self.lines(host) if " sent " in line] for host in HOSTS]

        seen = last_views()
        before = output = sent()
        self.send(50)
        deadline = time.monotonic() + patience(15)
        while time.monotonic() < deadline:
            time.sleep(0.2)
            if last_views() != seen:
                return False
            earlier, output = output, sent()
            if output != earlier or any(len(now) < len(then) + 50 for now, then in zip(output, before)):
                continue  # they have not said all
            heard = [[line.split()[3:] for line in self.lines(host) if " msg " in line] for host in HOSTS]
            if all(messages[-1] in received for messages in output for received in heard):
                return True
        return False

    def trace(self):
        return Trace(line for host in HOSTS for line in self.lines(host))

    def close(self):
        for host in list(self.probes):
            self.kill(host)


@pytest.fixture
def group(lab):
    lab.heal()
    made = Group(lab)
    yield made
    lab.heal()
    lab.thaw("hostC")
    made.close()


def judge(name, group):
    trace = group.end()
    count = sights(trace)
    messages = sum(len(view.messages) for view in trace.views())
    print(f"{name}: messages {messages}, " + ", ".join(f"{sight} {count[sight]}" for sight in SIGHTS))
    assert not violations(trace)
    assert messages
    return trace, count


def in_one_ring(name, play):
    """Plays a scenario that corosync is not to notice: (the trace's changes before, its trace, the counts). The token
    timeout is so long that a busy machine does not change the ring either."""
    with make_lab("one-ring", token=4000) as lab:
        lab.write_corosync()
        with contextlib.closing(Group(lab)) as group:
            ring, before = ring_of(lab), changes(group.trace())
            play(group)
            trace, count = judge(name, group)
            assert ring_of(lab) == ring
            return before, trace, count


def test_corosync_membership_is_stable_without_faults():
    before, trace, count = in_one_ring("quiet", lambda group: group.send(300))
    assert changes(trace) == before
    assert not count["late"] and not count["kept_to_itself"]
    assert sum(len(view.messages) for view in trace.views()) >= 3 * 3 * 300


def test_real_corosync_matches_simulator_across_partition_and_merge(lab, group):
    group.traffic(0.1, *HOSTS)
    group.send(200, "hostA", "hostB")
    group.send(6000, "hostC")  # so many that the cut falls into the middle of them
    lab.cut("hostC")
    group.wait_members("1,2", "hostA", "hostB", sending=HOSTS)
    group.wait_members("3", "hostC", sending=HOSTS)
    group.traffic(0.3, *HOSTS)
    lab.heal()
    group.wait_together(sending=HOSTS)
    _, count = judge("cut_and_merge", group)
    # Self-delivery proves nothing: what the simulated group must show as well.
    assert count["kept_to_itself"] or count["late"]


@pytest.mark.parametrize("seconds", [0.3, 1.3])
def test_real_corosync_matches_simulator_across_brief_partition(lab, group, seconds):
    """Over before it is noticed, or about when it is."""
    group.traffic(0.1, *HOSTS)
    group.send(200, "hostA", "hostB")
    group.send(2000, "hostC")
    lab.cut("hostC")
    group.traffic(seconds, *HOSTS)
    lab.heal()
    group.traffic(0.5, *HOSTS)
    group.wait_together(sending=HOSTS)
    judge(f"cut_briefly, {seconds} s", group)


def test_real_corosync_matches_simulator_across_long_host_freeze(lab, group):
    group.traffic(0.1, *HOSTS)
    group.send(400, "hostC")
    lab.freeze("hostC")
    group.traffic(0.3, "hostA", "hostB")
    group.send(100, "hostC")  # read when it thaws, and sent before it knows what happened
    group.wait_members("1,2", "hostA", "hostB", sending=("hostA", "hostB"))
    group.traffic(0.3, "hostA", "hostB")
    lab.thaw("hostC")
    group.wait_together(sending=HOSTS)
    judge("frozen_long", group)


def test_brief_host_freeze_changes_no_membership():
    """Shorter than the token: nobody notices."""

    def play(group):
        group.traffic(0.1, *HOSTS)
        group.send(400, "hostC")
        group.lab.freeze("hostC")
        group.traffic(0.2, "hostA", "hostB")
        group.lab.thaw("hostC")
        group.traffic(0.2, *HOSTS)

    before, trace, count = in_one_ring("frozen_briefly", play)
    assert changes(trace) == before
    assert not count["late"] and not count["kept_to_itself"]


def test_hung_cpg_client_changes_no_membership():
    def play(group):
        group.traffic(0.1, *HOSTS)
        group.lab.exec("hostC", ["pkill", "-STOP", "cpg_probe"])
        group.traffic(1.5 * group.lab.token / 1000, *HOSTS)
        group.lab.exec("hostC", ["pkill", "-CONT", "cpg_probe"])

    before, trace, _ = in_one_ring("process_hung", play)
    assert changes(trace) == before


def test_real_corosync_matches_simulator_when_cpg_client_is_killed(group):
    group.traffic(0.1, *HOSTS)
    group.send(400)
    group.kill("hostC")
    group.wait_members("1,2", "hostA", "hostB")
    group.traffic(0.2, "hostA", "hostB")
    group.begin("hostC")
    group.wait_together(sending=("hostA", "hostB"))
    group.traffic(0.2, *HOSTS)
    judge("process_killed", group)


def test_real_corosync_matches_simulator_when_cpg_clients_join_and_leave(group):
    """Within one ring: the others are in views of the same members again and again, and each is another view."""
    for _ in range(3):
        group.kill("hostC")
        group.wait_members("1,2", "hostA", "hostB")
        group.traffic(0.1, "hostA", "hostB")
        group.begin("hostC")
        group.wait_together()
    judge("processes_come_and_go", group)


def test_real_corosync_matches_simulator_when_corosync_is_killed(lab, group):
    group.traffic(0.1, *HOSTS)
    group.send(400)
    known = {host: len(group.views(host)) for host in ("hostA", "hostB")}
    lab.service("hostC", "kill", "corosync")
    group.wait_passed(
        "1,2", known, sending=HOSTS
    )  # for a moment only, as corosync and the probe come back by themselves
    group.wait_together(sending=HOSTS)
    group.traffic(0.2, *HOSTS)
    judge("corosync_killed", group)
