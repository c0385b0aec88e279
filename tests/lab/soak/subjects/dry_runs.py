"""A dry run agrees with the real request. While only one operation runs, one precedes each change of any subject."""

import contextlib
import re

from lab.soak.subject import Subject, require
from lab.soak.world import gantry

# Their dry runs answer with a predicted effect, or QEMU decides (docs/admin/api.md).
PREDICTED = re.compile(r"/(migrate|live-update|mode|s3resume)$| rule-sets/")
ACCEPTED = "accepted"
TRANSIENT = (gantry.Unavailable, gantry.OutcomeUnknown)


def verdict_of(dry_run):
    """Returns ACCEPTED, the refusal, or None if that is open."""
    try:
        dry_run()
    except TRANSIENT:
        return None
    except gantry.Error as error:
        return None if "no dry run" in str(error) else error
    return ACCEPTED


class DryRuns(Subject):
    @contextlib.contextmanager
    def comparing(self, request, dry_run):
        """The block sends the real request."""
        if not self.world.is_sequential or PREDICTED.search(request.route):
            yield
            return
        before, what = verdict_of(dry_run), f"{request.route} {request.body}"
        # A task or a returning host can remove the reason of a refusal at any moment.
        is_refused = before not in (None, ACCEPTED) and self._is_idle() and str(verdict_of(dry_run)) == str(before)
        try:
            yield
        except (gantry.TaskFailed, *TRANSIENT):
            raise
        except gantry.Error as error:
            is_accepted = before == ACCEPTED and verdict_of(dry_run) == ACCEPTED
            require(not is_accepted, "dry-run-differs", f"{what} passes as a dry run, but is refused: {error}")
            raise
        require(not is_refused, "dry-run-differs", f"{what} succeeds, but its dry run is refused: {before}")

    def _is_idle(self):
        return all(task["state"] != "running" for task in self.world.admin.list("tasks", ["state"])) and all(
            host["state"] == "online" and host["agent_connected"] for host in self.world.admin.list("hosts")
        )
