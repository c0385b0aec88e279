"""What a subject of the soak test consists of: operations, faults, and a model with its checks."""

import contextlib
from dataclasses import dataclass
from typing import Callable

ADMINS = ("anna", "bob")  # of the whole cluster


class Violation(AssertionError):
    """The cluster has broken a promise. check: the name of that promise, the same in each run."""

    def __init__(self, check, message):
        super().__init__(f"{check}: {message}")
        self.check = check


def require(condition, check, message):
    if not condition:
        raise Violation(check, message)


@dataclass(frozen=True)
class Action:
    """See operation() and fault()."""

    function: Callable
    routes: tuple
    weight: float
    when: Callable | None
    exclusive: bool
    alone: bool
    arguments: dict
    is_fault: bool


def operation(*routes, weight=1, when=None, exclusive=False, alone=False, **arguments):
    """Declares the method (self, api, **arguments) of a Subject as an operation. `api` is a gantry.Cluster.

    A gantry.Error that it raises counts as a refusal or a failure, which is no violation. After OutcomeUnknown and
    TaskFailed the model must allow for the change as well as for its absence. It runs in a thread of its own.

    routes: the requests that it exercises, such as "POST domains/{}/start"; none for what a guest does.
    weight: how often it is drawn, relative to the others.
    when(world): whether it can be drawn now.
    exclusive: the model cannot follow it if another operation concerns the same domain. alone: if any other one runs.
    arguments: the candidates for each, in the order in which they are drawn: a sequence, or a function that returns
        one. That gets the world and the earlier arguments that it names: `lambda world, domain: [...]`. It sends no
        request. Values are strings, numbers or booleans that mean the same in a replay: names, never UUIDs or times.
        `domain` and `volume` (POOL/NAME) say what it concerns. `user` selects `api`, and is by default one of ADMINS,
        or for an operation on a domain perhaps a user with fewer rights.
    """
    users = (lambda world, domain: world.access.users_for(routes, domain)) if "domain" in arguments else ADMINS
    arguments.setdefault("user", users)
    return lambda function: Action(function, routes, weight, when, exclusive, alone, arguments, False)


def fault(weight=1, when=None, alone=False, **arguments):
    """Declares the generator method (self, **arguments) of a Subject as a fault: it injects it, yields, and repairs it.

    A lasting fault yields a function that gets the findings of `cluster verify`, and returns whether they show it.
    A transient one yields None, and is repaired at once. The parameters are those of operation().
    """
    return lambda function: Action(contextlib.contextmanager(function), (), weight, when, False, alone, arguments, True)


class Subject:
    """A part of the model. The world calls each hook of all subjects in the order of SUBJECTS; clean_up() in reverse.
    No operation runs meanwhile. Each hook may raise a Violation."""

    excused = {}  # route -> why no operation draws it

    def __init__(self, world):
        self.world = world

    @property
    def module_name(self):
        return type(self).__module__.rpartition(".")[2]

    def prepare_hosts(self):
        """Once, before the hosts form a cluster. They boot again afterwards, and then see the hub's mounts."""

    def set_up(self):
        """Once, in the new cluster."""

    def begin_episode(self):
        """Creates the objects with which each episode begins, always the same ones."""

    def check_always(self):
        """After each round, perhaps with faults and running tasks. It must be cheap."""

    def recover(self):
        """After the repair of all faults: does what the documentation requires of an administrator."""

    def check_settled(self):
        """After recover(), when all hosts are online and the tasks have ended."""

    def deserves(self, finding):
        """Whether what the users have done explains this finding of `cluster verify` although no fault is left."""
        return False

    def clean_up(self):
        """At the end of an episode: deletes its objects and resets its settings, through the API."""

    def check_empty(self):
        """After clean_up()."""
