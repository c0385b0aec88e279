"""Shortens the script of a failure. Each attempt needs a new lab, so likely reductions come first; then delta debugging
(Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002)."""

import re

from lab.soak.script import REPAIR


def steps_of(rounds):
    return [step for steps in rounds for step in steps]


def without(rounds, unwanted):
    unwanted = set(map(id, unwanted))
    return [kept for steps in rounds if (kept := [step for step in steps if id(step) not in unwanted])]


def before_last_check(steps, _):
    """Those up to the last comparison with the model that has passed."""
    return steps[: max((n + 1 for n, step in enumerate(steps[:-1]) if step.name == REPAIR), default=0)]


def of_other_domains(steps, message):
    named = set(re.findall(r"\w+", message))
    return [step for step in steps if "domain" in step.arguments and not named & set(step.arguments.values())]


def refused(steps, _):
    return [step for step in steps[:-1] if step.outcome.startswith("refused")]


def shrink(rounds, message, still_fails, has_time):
    """Returns the shortest rounds found for which still_fails(rounds), or the given ones. message: of the violation."""

    def drop(unwanted):
        nonlocal rounds
        shorter = without(rounds, unwanted)
        if unwanted and has_time() and still_fails(shorter):
            rounds = shorter
        return rounds is shorter

    for guess in (before_last_check, of_other_domains, refused):
        drop(guess(steps_of(rounds), message))
    size = len(steps_of(rounds))
    while size > 1:
        size, first = (size + 1) // 2, 0
        while chunk := steps_of(rounds)[first : first + size]:
            first += 0 if drop(chunk) else size
    return rounds
