"""The soak test accepts a fence only where the injected faults call for one, and knows where each guest was."""

from lab.soak.oracle import ALIVE, DEAD, SILENT, Outage, Placements, cause_of_fence


def may_fence(at, *outages, host="hostA"):
    return bool(cause_of_fence(outages, host, at, late_s=20))


def test_host_that_is_off_may_be_fenced_at_once_but_not_long_after_its_return():
    outage = Outage("hostA", DEAD, 100, 105)
    assert [may_fence(at, outage) for at in (99, 101, 124, 126)] == [False, True, True, False]
    assert not may_fence(101, outage, host="hostB")


def test_ten_seconds_of_silence_justify_no_fence():
    assert not may_fence(115, Outage("hostA", SILENT, 100, 110))
    assert [may_fence(at, Outage("hostA", SILENT, 100)) for at in (109, 112)] == [False, True]


def test_gaps_add_up_only_if_the_host_cannot_rejoin_between_them():
    first = Outage("hostA", SILENT, 100, 108)
    assert may_fence(116, first, Outage("hostA", SILENT, 110, 118))
    assert not may_fence(127, first, Outage("hostA", SILENT, 120, 128))
    assert not may_fence(116, first, Outage("hostB", SILENT, 110, 118))


def test_stopped_daemon_never_justifies_a_fence():
    assert not may_fence(5000, Outage("hostA", DEAD, 10, 20), Outage("hostA", ALIVE, 25))


def test_only_one_end_of_a_partial_partition_may_be_fenced():
    here, there = Outage("hostA", SILENT, 100), Outage("hostB", SILENT, 100)
    here.rival, there.rival = there, here
    assert may_fence(130, here, there)
    there.was_fenced = True
    assert not may_fence(130, here, there) and may_fence(130, here, there, host="hostB")


def test_placements_follow_a_migration_and_a_restart():
    placements, runs = Placements(), {("hostA", 7): range(11), ("hostB", 8): range(9, 20), ("hostB", 9): range(25, 30)}
    for now in range(40):
        placements.add_sample([("d1", *qemu) for qemu, seconds in runs.items() if now in seconds], now)
    hosts = [sorted(placements.hosts("d1", at, at)) for at in (5, 10, 15, 22)]
    assert hosts == [["hostA"], ["hostA", "hostB"], ["hostB"], []]
    assert [placements.next_host("d1", at) for at in (19, 29)] == ["hostB", None]
    assert placements.last_seen("d1") == 29
