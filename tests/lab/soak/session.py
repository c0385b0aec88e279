"""One run in a new lab: of random episodes, or of a script."""

import contextlib

from lab.soak.runner import Runner
from lab.soak.script import format_rounds
from lab.soak.subject import Violation
from lab.soak.subjects import SUBJECTS
from lab.soak.world import World
from lab.support.labs import keep_logs
from labkit.layout import LabError


@contextlib.contextmanager
def new_runner(results=None):
    """Yields the Runner of a new lab. After an error, the directory `results` gets its script and its logs."""
    with World(SUBJECTS) as world:
        world.start()
        runner = Runner(world)
        try:
            yield runner
        except (Exception, KeyboardInterrupt):
            if results:
                results.mkdir(parents=True, exist_ok=True)
                (results / "episode.soak").write_text(format_rounds(runner.rounds))
                with contextlib.suppress(OSError, LabError):
                    keep_logs(world.cluster, results)
            raise
        finally:
            print(runner.summary(), flush=True)


def violated_check(rounds):
    """Replays the rounds silently. Returns the name of the check that fails, or None."""
    try:
        with contextlib.redirect_stdout(None), new_runner() as runner:
            runner.replay(rounds)
    except Violation as violation:
        return violation.check
    except Exception as error:  # another failure than the one that is being shrunk
        return type(error).__name__
    return None
