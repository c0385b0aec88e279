"""The state machine from which Hypothesis draws the rounds.

An example, or a series of short ones, ends with a repair and a comparison with the model. A real cluster is not
deterministic, and Hypothesis rejects a test whose draws depend on such a state. So a rule draws a number, and the
runner derives from it one of the steps that are possible now. For the same reason Hypothesis does not shrink.
"""

import random
import time

import hypothesis
from hypothesis import HealthCheck, Phase, stateful, strategies

from lab.soak.script import REPAIR, Step

ROUNDS_MIN = 12  # between two comparisons with the model, which take as long as many rounds
ROUNDS_PER_EXAMPLE = 25
ROUNDS_PER_EPISODE = 100
# Each episode emphasizes other actions and omits some: Groce et al., "Swarm Testing", ISSTA 2012.
EMPHASES = (0, 1, 1, 1, 4)
FAULT_PROBABILITY = 0.3  # a fault takes as long as many operations
NUMBERS = strategies.integers(0, 2**32)


class Stop(BaseException):
    """Passes through Hypothesis, which would run an example again after an Exception."""


def run_machine(runner, seed, minutes, only):
    """Runs episodes until the time is over, or raises the first error. only: a pattern of SUBJECT.ACTION."""
    deadline, emphasis, errors = time.monotonic() + minutes * 60, {}, []

    def begin_episode():
        runner.begin_episode()
        source = random.Random(f"{seed} {runner.episodes}")
        for name, (subject, _) in runner.actions.items():
            emphasis[name] = source.choice(EMPHASES) * bool(only.search(f"{subject.module_name}.{name}"))

    def run_round(number, operations, with_fault):
        source = random.Random(f"{seed} {runner.episodes} {len(runner.rounds)} {number}")
        faults = int(with_fault and source.random() < FAULT_PROBABILITY)
        runner.run_round(runner.draw(source, emphasis, max(operations, 1 - faults), faults))

    def end_example():
        if len(runner.rounds) >= ROUNDS_PER_EPISODE:
            runner.end_episode()
            begin_episode()
        elif len(recent := runner.rounds[-ROUNDS_MIN:]) == ROUNDS_MIN and [Step(REPAIR)] not in recent:
            runner.settle()

    def guarded(function, *arguments):
        if errors or time.monotonic() > deadline:
            raise Stop
        try:
            function(*arguments)
        except (Exception, KeyboardInterrupt) as error:
            errors.append(error)
            raise Stop from None

    class Machine(stateful.RuleBasedStateMachine):
        @stateful.rule(number=NUMBERS)
        def operation_or_fault(self, number):
            guarded(run_round, number, 0, True)

        @stateful.rule(number=NUMBERS, count=strategies.integers(2, 4))
        def concurrent_operations(self, number, count):
            guarded(run_round, number, count, False)

        @stateful.rule(number=NUMBERS, count=strategies.integers(1, 3))
        def fault_during_operations(self, number, count):
            guarded(run_round, number, count, True)

        def teardown(self):
            guarded(end_example)

    settings = hypothesis.settings(
        max_examples=20,  # with more, it begins with many very short ones
        stateful_step_count=ROUNDS_PER_EXAMPLE,
        phases=[Phase.generate],
        deadline=None,
        database=None,
        suppress_health_check=list(HealthCheck),
    )
    hypothesis.configuration.set_hypothesis_home_dir(str(runner.world.directory / "hypothesis"))
    begin_episode()
    try:
        while True:
            seeded = hypothesis.seed(f"{seed} {runner.episodes} {len(runner.rounds)}")(Machine)
            stateful.run_state_machine_as_test(seeded, settings=settings)
    except Stop:
        pass
    if errors:
        raise errors[0]
    runner.end_episode()
