"""Records each creation before it is sent, until OpenTofu's state has the object.

The protocol gives a provider no way to store anything during a creation, and no name for the resource. So without this
record, an object that a killed apply has left could not be told from somebody else's.
"""

import hashlib
import json
import os
import secrets
import threading
from pathlib import Path

from gantry import Error


def digest(*values):
    return hashlib.sha256(json.dumps(values).encode()).hexdigest()


class Entry:
    """key: the idempotency key. values: what was planned, without secrets. reply: the cluster's, once it has come."""

    def __init__(self, path):
        self.path = path
        try:
            self.key, self.values, self.reply = json.loads(path.read_bytes())
        except FileNotFoundError:
            self.key = self.values = self.reply = None

    @property
    def receipt(self):
        """For the private data of the resource, and from there for Journal.confirm()."""
        return f"{self.path.name} {self.key}"

    def begin(self, values):
        self.key, self.values = secrets.token_hex(16), values
        self.save(None)

    def save(self, reply):
        self.reply = reply
        self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with open(self.path.with_suffix(".new"), "w") as file:
            json.dump([self.key, self.values, reply], file)
            file.flush()
            os.fsync(file.fileno())
        os.replace(file.name, self.path)

    def delete(self):
        self.path.unlink(missing_ok=True)


class Journal:
    """The entries of this working directory and workspace. Its methods raise OSError."""

    def __init__(self):
        data = Path(os.environ.get("TF_DATA_DIR") or ".terraform")
        selected = data / "environment"
        self._workspace = os.environ.get("TF_WORKSPACE") or (selected.read_text() if selected.exists() else "default")
        self._directory = data / "gantry"
        self._claimed, self._lock = set(), threading.Lock()

    def claim(self, cluster, title):
        """Returns the entry for an object, such as "domain 'web1'". It has a key if an earlier apply has left it."""
        with self._lock:
            if title in self._claimed:
                raise Error(f"two resources describe {title}: give one of them another name")
            self._claimed.add(title)
        # A copy of the directory is another configuration, and has created nothing.
        return Entry(self._directory / digest(os.getcwd(), self._workspace.strip(), cluster, title))

    def confirm(self, receipt):
        """Deletes the entry of an object that a state has. A later creation under the same name keeps its own."""
        name = receipt.partition(" ")[0]
        if name.isalnum() and (entry := Entry(self._directory / name)).receipt == receipt:
            entry.delete()
