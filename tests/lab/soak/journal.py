"""The changes that the clients have requested. A subject reads there what the other subjects have done."""

import contextlib
import math
import time
from dataclasses import dataclass

from lab.soak.api import gantry


@dataclass
class Request:
    """route: its method and path, with {} for the name of a domain or template. uuid: of that one, if it is known.
    outcome: "done", "refused", "failed" (its task) or "unknown". The last ends when the cluster has settled."""

    route: str
    body: dict
    uuid: str | None
    began: float
    ended: float = math.inf
    outcome: str = "unknown"
    user: str = ""
    status: int | None = None  # of a refusal

    @contextlib.contextmanager
    def running(self):
        """Records how the block ends."""
        try:
            yield self
        except gantry.OutcomeUnknown:
            raise
        except gantry.Error as error:
            self.outcome = "failed" if isinstance(error, gantry.TaskFailed) else "refused"
            self.ended, self.status = time.monotonic(), error.status
            raise
        self.outcome, self.ended = "done", time.monotonic()


def possible_values(initial, writes):
    """Returns what a value can be after concurrent writes: [(Request, the values that it may write)]."""
    last = max((request.began for request, _ in writes if request.outcome == "done"), default=None)
    effective = [values for request, values in writes if request.outcome != "refused" and request.ended >= (last or 0)]
    return [value for values in effective + ([] if last else [initial]) for value in values]


class RecordingClient(gantry.Cluster):
    """Appends its changes to world.journal."""

    def __init__(self, world, *arguments, **options):
        super().__init__(*arguments, **options)
        self.world = world

    def _record(self, method, path, body):
        parts, uuid = path.split("/"), None
        if parts[0] in ("domains", "templates") and len(parts) > 1:
            known = self.world.view.domains | self.world.view.templates
            uuid, parts[1] = known[parts[1]]["uuid"] if parts[1] in known else parts[1], "{}"
        request = Request(f"{method} {'/'.join(parts)}", dict(body or {}), uuid, time.monotonic(), user=self.user)
        self.world.journal.append(request)
        return request.running()

    def _change(self, method, path, body, wait, dry_run, key, etag=""):
        change = super()._change
        if dry_run:
            return change(method, path, body, wait, True, key, etag)
        with self._record(method, path, body) as request:
            with self.world.dry_runs.comparing(request, lambda: change(method, path, body, False, True, "", etag)):
                reply = change(method, path, body, wait, False, key, etag)
        if not wait:
            request.outcome, request.ended = "unknown", math.inf
        return reply

    def import_machine(self, *files, **request):
        with self._record("POST", "imports", request):
            return super().import_machine(*files, **request)
