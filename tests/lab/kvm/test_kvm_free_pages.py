"""Tests free page reporting with KVM and under AppArmor."""

from labkit.guest_memory import fill_and_free, rss_mib, set_ballast

FREED_MIB = 96


def test_freed_memory_returns_to_host_and_stays_free_in_migration(cluster, guests):
    guest = guests.add("sparse", linux=True, pool=None, memory=256)
    full = fill_and_free(cluster, guest.name, FREED_MIB)
    guest.migrate()
    assert rss_mib(cluster, guest.name, "RssAnon") < full - FREED_MIB / 2
    for mib in (FREED_MIB, 0):
        set_ballast(cluster, guest.name, mib)
    guest.assert_intact()
