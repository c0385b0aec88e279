"""The soak test notices a guest that runs twice, and takes no migration for that."""

from lab.soak.witness import GuestActivity


def duplicates(**seconds):
    """seconds: for each host, those in which the guest sends a frame there."""
    activity = GuestActivity()
    for now in range(1, 30):
        activity.add_sample({("vif1.0", host): sum(s <= now for s in sent) for host, sent in seconds.items()}, now)
    return activity.duplicates


def test_guest_that_sends_from_two_hosts_runs_twice():
    assert duplicates(hostA=range(16), hostB=range(10, 30))


def test_migrated_guest_does_not_run_twice():
    assert not duplicates(hostA=[*range(10), *range(20, 30)], hostB=range(10, 20))
    assert not duplicates(hostA=range(30), hostB=[10, 11])  # announced, and then aborted
