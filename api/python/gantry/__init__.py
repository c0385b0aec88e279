"""The HTTPS API of a Gantry cluster.

    cluster = gantry.Cluster(["hostA", "hostB", "hostC"], token, ca="ca.crt")
    for domain in cluster.list("domains"):
        if domain["host"] == "hostB":
            cluster.post(f"domains/{domain['name']}/migrate", {"destination": "hostC"})

Paths and objects are those of /api/v1/openapi.json.
"""

from gantry.client import Cluster, Object
from gantry.errors import (
    BadRequest,
    Changed,
    Conflict,
    Denied,
    Error,
    NeedsForce,
    NotFound,
    OutcomeUnknown,
    TaskFailed,
    TaskTimeout,
    Unavailable,
)

__version__ = "1.0.0"
__all__ = [
    "BadRequest",
    "Changed",
    "Cluster",
    "Conflict",
    "Denied",
    "Error",
    "NeedsForce",
    "NotFound",
    "Object",
    "OutcomeUnknown",
    "TaskFailed",
    "TaskTimeout",
    "Unavailable",
]
