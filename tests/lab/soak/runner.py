"""Draws and executes the rounds of a soak test, and calls the checks between them."""

import contextlib
import inspect
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import Future, wait

from lab.soak.script import REPAIR, Step, format_rounds
from lab.soak.subject import Action, Violation, require
from lab.soak.world import eventually, gantry
from labkit.linux import patience

STEP_TIMEOUT_S = 120
BLOCKED_S = 20  # an operation may wait for the repair of a fault
WITHDRAW_S = 10  # a domain may have waited for a host that is back now
FINDING_TIMEOUT_S = 90
DRAW_ATTEMPTS = 200
UNTRIED_FACTOR = 3
REUSE_PROBABILITY = 0.5  # of an object of the previous step, because faults are where operations meet
DELAYS_S = (0, 0, 0.05, 0.2, 0.5, 1)


def actions_of(subject_class):
    return {name: action for name, action in vars(subject_class).items() if isinstance(action, Action)}


def in_thread(function, *arguments):
    """Returns the Future of the call. Unlike an executor's thread, one that hangs does not keep the process alive."""
    future = Future()

    def run():
        try:
            future.set_result(function(*arguments))
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


class Runner:
    """rounds: those of this episode. outcomes: a Counter for each action. errors: the last one of each action."""

    def __init__(self, world):
        self.world, self.began = world, time.monotonic()
        self.actions = {
            name: (subject, action) for subject in world.subjects for name, action in actions_of(type(subject)).items()
        }
        self.rounds, self.episodes, self.is_settled = [], 0, True
        self.outcomes, self.errors = defaultdict(Counter), {}
        self._repairs, self._symptoms, self._recent = contextlib.ExitStack(), [], []

    def log(self, text):
        for line in text.splitlines():
            print(f"{time.strftime('%T')} {line}", flush=True)

    def action(self, step):
        return self.actions[step.name][1]

    # ---- drawing

    def _candidates(self, source, earlier):
        if not callable(source):
            return list(source)
        names = list(inspect.signature(source).parameters)[1:]
        return sorted(source(self.world, **{name: earlier[name] for name in names}), key=str)

    def _bind(self, name, choose):
        """Returns the step with choose(key, candidates) as each argument, or None if that is not possible now."""
        action, arguments = self.actions[name][1], {}
        if action.when and not action.when(self.world):
            return None
        for key, source in action.arguments.items():
            candidates = self._candidates(source, arguments)
            if not candidates or (value := choose(key, candidates)) not in candidates:
                return None
            arguments[key] = value
        return Step(name, arguments)

    def _objects(self, step):
        volume = self.world.view.volumes.get(step.arguments.get("volume"), {})
        return {*map(step.arguments.get, ("domain", "volume", "name")), *volume.get("used_by", [])} - {None}

    def _conflict(self, first, second):
        actions = self.action(first), self.action(second)
        if actions[0].is_fault != actions[1].is_fault:  # an operation that needs a healthy cluster is `alone`
            return any(action.alone for action in actions)
        is_shared = self._objects(first) & self._objects(second)
        return any(action.alone or (action.exclusive and is_shared) for action in actions)

    def _weight(self, name):
        """An action that is seldom possible would hardly occur otherwise."""
        return self.actions[name][1].weight * (1 if self.outcomes[name] else UNTRIED_FACTOR)

    def draw(self, random, emphasis, operations, faults):
        """Returns a round with up to so many operations and faults. emphasis: a factor for each action's weight."""

        def choose(key, candidates):
            recent = [value for value in candidates if value in self._recent]
            return random.choice(recent if recent and random.random() < REUSE_PROBABILITY else candidates)

        steps = []
        for is_fault in [False] * operations + [True] * faults:
            names = [name for name, (_, action) in self.actions.items() if action.is_fault == is_fault]
            weights = [self._weight(name) * emphasis[name] for name in names]
            for name in random.choices(names, weights, k=DRAW_ATTEMPTS) if any(weights) else ():
                step = self._bind(name, choose)
                if step and is_fault and self.action(step).alone:
                    steps = []
                if step and not any(self._conflict(step, other) for other in steps):
                    step.delay_s = random.choice(DELAYS_S) if steps else 0
                    steps.append(step)
                    domain = self.world.view.domains.get(step.arguments.get("domain"), {})
                    self._recent = [*self._objects(step), step.arguments.get("host"), domain.get("host")]
                    break
        return steps

    # ---- executing

    def _inject(self, step):
        subject, action = self.actions[step.name]
        self.world.faults.append(step)
        with contextlib.ExitStack() as repair:
            repair.callback(self.world.faults.remove, step)
            repair.callback(lambda: setattr(self.world, "repaired", time.monotonic()))
            if symptom := repair.enter_context(action.function(subject, **step.arguments)):
                self._symptoms.append((step, symptom, time.monotonic()))
                self._repairs.push(repair.pop_all())
        return "injected"

    def _operate(self, step):
        (subject, action), arguments = self.actions[step.name], dict(step.arguments)
        try:
            action.function(subject, self.world.api(arguments.pop("user")), **arguments)
        except gantry.Error as error:
            require(error.status != 500, "internal-error", f"{step}: {error}")
            require("unknown key" not in str(error), "malformed-request", f"{step}: {error}")
            self.errors[step.name] = " ".join(str(error).split())
            kind = {gantry.TaskFailed: "failed", gantry.OutcomeUnknown: "unknown"}.get(type(error), "refused")
            return f"{kind}: {self.errors[step.name]}"
        return "done"

    def _execute(self, step):
        time.sleep(step.delay_s)
        step.outcome = self._inject(step) if self.action(step).is_fault else self._operate(step)
        self.outcomes[step.name][step.outcome.partition(":")[0]] += 1

    def _repair(self):
        for step, symptom, injected_at in self._symptoms:
            if self.world.outages.began_since(injected_at, step.arguments.get("host")):
                continue  # that may hide or end it
            complaint = f"'cluster verify' does not show {step}"
            eventually(
                "fault-not-shown",
                lambda: not symptom(findings := self.world.findings()) and f"{complaint}, but {findings}",
                FINDING_TIMEOUT_S,
            )
        self._symptoms.clear()
        self._repairs.close()

    def run_round(self, steps):
        if not steps:
            return
        self.rounds.append(steps)
        self.is_settled = False
        self.world.is_sequential = len(steps) == 1 and not self.action(steps[0]).is_fault and not self.world.faults
        futures = [in_thread(self._execute, step) for step in steps]
        try:
            injections = [future for future, step in zip(futures, steps) if self.action(step).is_fault]
            wait(injections, patience(STEP_TIMEOUT_S))
            if wait(futures, BLOCKED_S).not_done and self._symptoms:
                self.log("# an operation waits, so the faults are repaired")
                self._repair()
            deadline = time.monotonic() + patience(STEP_TIMEOUT_S)
            while wait(futures, WITHDRAW_S).not_done and time.monotonic() < deadline:
                self.world.guests.withdraw_forbidden_starts()
        finally:
            self.world.is_sequential = False
            self.log(format_rounds([steps]))
        for future in (future for future in futures if future.done()):
            future.result()
        for future, step in zip(futures, steps):
            if not future.done():
                raise Violation("task-never-ends", f"{step}; {self._running_tasks()}")
        if injections:  # then the client tests its connection first, with a short timeout
            time.sleep(gantry.transport.QUORUM_VALID_S)
        self.world.refresh()
        for subject in self.world.subjects:
            subject.check_always()

    def _running_tasks(self):
        fields = ("state", "kind", "stage", "domain", "volume", "reason")
        return [task for task in self.world.admin.list("tasks", fields) if task["state"] == "running"]

    def _wait_for_tasks(self):
        """The cluster may begin others meanwhile, as for a backup plan."""
        ids = {task["id"] for task in self._running_tasks()}
        eventually("task-never-ends", lambda: [t for t in self._running_tasks() if t["id"] in ids], STEP_TIMEOUT_S)

    def settle(self):
        """Repairs all faults, and compares the cluster with the model."""
        if self.is_settled:
            return
        self.rounds.append([Step(REPAIR)])
        self.log(REPAIR)
        self._repair()
        self.world.cluster.switch_on()
        self.world.call("recover")
        self._wait_for_tasks()
        for request in self.world.journal:  # one without an end would excuse later changes for ever
            request.ended = min(request.ended, time.monotonic())
        self.world.call("check_settled")
        self.is_settled = True

    def begin_episode(self):
        self.rounds, self.episodes = [], self.episodes + 1
        self.log(f"# episode {self.episodes}")
        self.world.call("begin_episode")

    def end_episode(self):
        self.settle()
        self.log("# deleting everything")
        self.world.call("clean_up", reverse=True)
        self._wait_for_tasks()
        self.world.call("check_empty")

    def replay(self, rounds):
        """Runs an episode with these rounds. Omits and returns the steps that could not be drawn at their time."""
        omitted = []
        self.begin_episode()
        for steps in rounds:
            if steps[0].name == REPAIR:
                self.settle()
                continue
            possible = []
            for step in steps:
                if bound := self._bind(step.name, lambda key, candidates: step.arguments.get(key, candidates[0])):
                    possible.append(Step(bound.name, bound.arguments, step.delay_s))
                else:
                    self.log(f"# not possible now: {step}")
                    omitted.append(step)
            self.run_round(possible)
        self.end_episode()
        return omitted

    def summary(self):
        """Returns the outcomes of each action, and their totals."""
        lines = []
        for name in self.actions:
            counts = self.outcomes[name]
            error = f" ({self.errors[name]})" if name in self.errors and not counts["done"] else ""
            lines += [f"{name}: {', '.join(f'{n} {kind}' for kind, n in counts.items())}{error}"] * bool(counts)
        lines.append(f"not drawn: {', '.join(name for name in self.actions if not self.outcomes[name]) or 'none'}")
        total = sum(self.outcomes.values(), Counter())
        faults, minutes = total.pop("injected", 0), (time.monotonic() - self.began) / 60
        operations = f"{total.total()} operations {dict(total)}"
        lines.append(f"{minutes:.1f} minutes, {self.episodes} episodes, {faults} faults, {operations}")
        return "\n".join(lines)
