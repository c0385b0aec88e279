"""The steps of an episode, as text. Steps that are joined by `&` form a round, and run concurrently:

    migrate user=anna domain=d1 host=hostB &
    @0.5 power_loss host=hostA          # begins 0.5 s later
    repair
"""

import json
import shlex
from dataclasses import dataclass, field

REPAIR = "repair"  # all lasting faults


@dataclass
class Step:
    name: str
    arguments: dict = field(default_factory=dict)
    delay_s: float = 0
    outcome: str = field(default="", compare=False)

    def __str__(self):
        arguments = (f"{key}={shlex.quote(format_value(value))}" for key, value in self.arguments.items())
        return " ".join([*([f"@{self.delay_s:g}"] if self.delay_s else []), self.name, *arguments])


def parse_value(text):
    try:
        return json.loads(text)
    except ValueError:
        return text


def format_value(value):
    return value if isinstance(value, str) and parse_value(value) == value else json.dumps(value)


def format_rounds(rounds):
    """rounds: lists of steps."""
    return "".join(
        f"{step}{'' if step is steps[-1] else ' &'}{f'  # {step.outcome}' if step.outcome else ''}\n"
        for steps in rounds
        for step in steps
    )


def parse_rounds(text):
    rounds, is_continued = [], False
    for tokens in filter(None, (shlex.split(line, comments=True) for line in text.splitlines())):
        if not is_continued:
            rounds.append([])
        if is_continued := tokens[-1] == "&":
            tokens.pop()
        delay_s = float(tokens.pop(0)[1:]) if tokens[0].startswith("@") else 0
        arguments = {key: parse_value(value) for key, _, value in (token.partition("=") for token in tokens[1:])}
        rounds[-1].append(Step(tokens[0], arguments, delay_s))
    return rounds
