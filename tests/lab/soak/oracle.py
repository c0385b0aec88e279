"""Decides from the injected faults alone whether a host may be fenced, and which faults have hit a guest.

Times are those of time.monotonic(). Nothing here reads the cluster, or the lab.
"""

import math
from dataclasses import dataclass, field

# How long an outage has to last before fencing helps more than it harms.
DEAD = 0  # the host is off, or a user wants that
SILENT = 11  # it may be alive, and 10 s must cost nothing
ALIVE = math.inf  # its guests run, and the other hosts can know it

REJOIN_S = 10  # outages with a shorter pause between them are one for the cluster
SAMPLE_SLACK_S = 1


@dataclass(eq=False)
class Outage:
    """rival: the outage at the other end of a partial partition. It is enough to fence one of them."""

    host: str
    tolerated_s: float
    began: float
    ended: float = math.inf
    rival: "Outage | None" = field(default=None, repr=False)
    was_fenced: bool = False


def span_around(outage, outages):
    """Returns when the host's trouble began and ended, with the outages that adjoin this one."""
    spans = []
    for other in sorted((other for other in outages if other.host == outage.host), key=lambda other: other.began):
        if spans and other.began < spans[-1][1] + REJOIN_S:
            spans[-1][1] = max(spans[-1][1], other.ended)
        else:
            spans.append([other.began, other.ended])
    return next(span for span in reversed(spans) if span[0] <= outage.began)


def cause_of_fence(outages, host, at, late_s):
    """Returns an outage that justifies a fence at this time, or None. late_s: how long after its end it still does."""
    for outage in outages:
        if outage.host == host and outage.began < at and not (outage.rival and outage.rival.was_fenced):
            began, ended = span_around(outage, outages)
            if min(at, ended) - began > outage.tolerated_s and at < outage.ended + late_s:
                return outage
    return None


class Placements:
    """When each domain had a QEMU on which host."""

    def __init__(self):
        self._spans, self.sampled = {}, 0

    def add_sample(self, qemus, now):
        """qemus: (the domain's UUID, host, process ID) of each, several times a second."""
        for qemu in qemus:
            self._spans[qemu] = self._spans.get(qemu, (now,))[0], now
        self.sampled = now

    def _of(self, uuid):
        return [(host, *span) for (its, host, _), span in self._spans.copy().items() if its == uuid]

    def hosts(self, uuid, since, until):
        spans = self._of(uuid)
        return {host for host, first, last in spans if first - SAMPLE_SLACK_S < until and since < last + SAMPLE_SLACK_S}

    def last_seen(self, uuid):
        return max((last for _, _, last in self._of(uuid)), default=math.inf)

    def next_host(self, uuid, after):
        """Returns the host of its first QEMU that began after this time, or None."""
        return min(((first, host) for host, first, _ in self._of(uuid) if first > after), default=(0, None))[1]
