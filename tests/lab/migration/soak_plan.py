"""Chooses the steps of a soak test from its seed: the same seed and step number always give the same step.

Hosts are named by the part they have in the step's first move: where a guest will be by then follows from what
happened before.
"""

import random
from dataclasses import dataclass

# name -> how its guest loads its memory and its disk
GUESTS = {
    "idle": {"mb": 32, "rate": 1},
    "steady": {"mb": 48, "rate": 8},
    "busy": {"mb": 64, "rate": 4, "extra": "gw.touch=80"},
    "grower": {"mb": 16, "rate": 2, "volume_format": "qcow2"},
}

# way -> (weight, options of `clusterctl migrate`); the last ones are no plain migration
WAYS = {
    "secure": (5, []),
    "direct": (3, ["--plane", "direct"]),
    "two channels": (1, ["--channels", "2", "--max-pause", "10s"]),
    "compressed": (1, ["--compression", "zstd"]),
    "offline": (1, ["--offline"]),
    "post-copy": (4, ["--post-copy", "--deadline", "2s", "--bandwidth", "16M"]),
    "direct post-copy": (2, ["--plane", "direct", "--post-copy", "--deadline", "2s", "--bandwidth", "16M"]),
    "cancelled": (1, ["--bandwidth", "8M", "--no-post-copy"]),
    "saved": (1, []),
    "host drain --migrate-only": (1, []),
    "host drain": (1, []),
}
POST_COPY = ("post-copy", "direct post-copy")
DRAINS = ("host drain --migrate-only", "host drain")

# kind -> (weight, parts of the hosts that it can strike, seconds that it lasts)
FAULTS = {
    "agent dies": (5, ["source", "destination"], [0]),
    "agent hangs": (1, ["source", "destination"], [9]),
    "clusterd dies": (4, ["source", "destination", "leader"], [0]),
    "every clusterd dies": (1, ["source"], [0]),
    "corosync dies": (1, ["source", "destination", "leader"], [0]),
    "QEMU dies": (3, ["source", "destination"], [0]),
    "host loses power": (5, ["source", "destination", "leader", "third"], [0]),
    "host freezes": (2, ["source", "destination", "leader"], [0.4, 2, 10]),
    "cluster network is cut": (2, ["source", "destination", "leader"], [0.3, 1.5, 10]),
    "migrations are cut": (3, ["source", "destination"], [0.5, 3, 20]),
    "store is away": (1, ["source"], [3, 7]),
}
# Where an agent stands still in the meantime: each has its fault point (lib/base/fault.h).
STAGES = ["pre-migration", "reservation", "pre-copy", "hand-over", "stop-and-copy", "verification", "commitment"]
FOLLOWS = "memory follows"  # the guest runs at the destination, and the source still has some of its memory
FAULTS_SHARE = 0.65
SECOND_FAULT_SHARE = 0.15
HARMLESS = ["agent dies", "clusterd dies"]  # which may come on top of another one: two hosts off at once are no quorum


@dataclass(frozen=True)
class Move:
    guest: str
    way: str
    to: int  # which of the other two hosts

    def __str__(self):
        return f"{self.guest}: {self.way}"


@dataclass(frozen=True)
class Fault:
    kind: str
    part: str
    lasts_s: float
    point: str  # the fault point of an agent at which it strikes, or FOLLOWS; "": after a time
    after_s: float

    def __str__(self):
        when = f"at {self.point}" if self.point else f"after {self.after_s:.1f} s"
        return f"{self.kind} ({self.part}{f', for {self.lasts_s:g} s' if self.lasts_s else ''}) {when}"


@dataclass(frozen=True)
class Step:
    number: int
    moves: tuple
    faults: tuple

    def __str__(self):
        return f"{'; '.join(map(str, self.moves))} | {'; '.join(map(str, self.faults)) or 'nothing fails'}"


def pick(draw, table, names=None):
    names = names or list(table)
    return draw.choices(names, [table[name][0] for name in names])[0]


def draw_move(draw, guests):
    way = pick(draw, WAYS)
    # Only a guest that is faster than the network gets to post-copy.
    guest = "busy" if way in POST_COPY and "busy" in guests else draw.choice(guests)
    return Move(guest, way, draw.randrange(2))


def draw_point(draw, way):
    """Where in the first move it strikes; "" if that move has no such points, or by chance."""
    if way in ("", "saved", "cancelled", *DRAINS) or draw.random() < 0.4:
        return ""
    if way in POST_COPY and draw.random() < 0.6:
        return FOLLOWS
    stage = draw.choice(STAGES)
    side = (
        "source" if stage == "hand-over" else draw.choice(["source", "destination"])
    )  # only a source hands leases over
    return f"migrate.{side}.{stage}"


def draw_fault(draw, kinds, way):
    kind = pick(draw, FAULTS, kinds)
    _, parts, times = FAULTS[kind]
    return Fault(kind, draw.choice(parts), draw.choice(times), draw_point(draw, way), draw.uniform(0, 4))


def draw_step(seed, number, kinds=()):
    """kinds: one of these faults strikes in every step; none: any, or nothing fails."""
    draw = random.Random(f"{seed}/{number}")
    moves = [draw_move(draw, list(GUESTS))]
    if moves[0].way not in DRAINS and draw.random() < 0.4:
        left = [guest for guest in GUESTS if guest != moves[0].guest]
        second = draw_move(draw, left)
        if second.way not in DRAINS:
            moves.append(second)
    faults = []
    if draw.random() < FAULTS_SHARE or kinds:
        faults.append(draw_fault(draw, list(kinds or FAULTS), moves[0].way))
        if draw.random() < SECOND_FAULT_SHARE:
            faults.append(draw_fault(draw, HARMLESS, ""))
    return Step(number, tuple(moves), tuple(faults))
