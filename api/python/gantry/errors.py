"""The exceptions of the package. The text of each names the thing, the reason and the remedy."""

from typing import Any


class Error(Exception):
    """The base of all others. status: of HTTP; exit_status: as clusterctl's. Both are None without an answer."""

    def __init__(self, text: str, status: int | None = None, exit_status: int | None = None):
        super().__init__(text)
        self.status = status
        self.exit_status = exit_status


class BadRequest(Error):
    """The cluster does not understand a field, a value or the method."""


class Denied(Error):
    """The token is not valid, or its user lacks a right."""


class NotFound(Error):
    """The object does not exist, or the user may not see it."""


class Conflict(Error):
    """The request is not possible now: the name is taken, a rule forbids it, the object is in use."""


class Changed(Conflict):
    """Somebody else has changed the object since it was read."""


class NeedsForce(Conflict):
    """The request would give up data that the text names. Repeat it with `force` to confirm that."""


class Unavailable(Error):
    """No host answers for the cluster, or the cluster cannot take a change now."""


class OutcomeUnknown(Error):
    """A change was sent and no answer came, or its task cannot be followed. The cluster may have made it."""


class TaskFailed(Error):
    """A task has failed or was cancelled. task: the task as it ended."""

    def __init__(self, task: dict[str, Any]):
        ended = "has failed" if task["state"] == "failed" else "was cancelled"
        super().__init__(f"{_title(task)} {ended}: {task['reason']}")
        self.task = task


class TaskTimeout(Error):
    """The time to wait is over, and the task goes on. task: the task as it was last seen."""

    def __init__(self, task: dict[str, Any], timeout_s: float):
        super().__init__(
            f"{_title(task)} still runs after {timeout_s:g} s: see 'clusterctl task watch {task['id']}'"
        )
        self.task = task


def _title(task: dict[str, Any]) -> str:
    subject = task["domain"] or task["volume"]
    return f"task {task['id']} ({task['kind']}{' ' if subject else ''}{subject})"


_EXIT_NEEDS_FORCE = 107
_BY_STATUS = {
    400: BadRequest,
    401: Denied,
    403: Denied,
    404: NotFound,
    405: BadRequest,
    409: Conflict,
    412: Changed,
    413: BadRequest,
    422: BadRequest,
    503: Unavailable,
    504: OutcomeUnknown,
}


def error_of(problem: dict[str, Any]) -> Error:
    """Returns the exception for an answer of the type application/problem+json."""
    exit_status = problem.get("exit_status")
    kind = NeedsForce if exit_status == _EXIT_NEEDS_FORCE else _BY_STATUS.get(problem["status"], Error)
    return kind(problem["detail"], problem["status"], exit_status)
