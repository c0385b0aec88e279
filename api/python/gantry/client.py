"""A cluster as its users see it: objects, lists, changes, tasks and events."""

import hashlib
import json
import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from typing import Any
from urllib.parse import quote, urlencode

from gantry import transfers
from gantry.errors import Error, NotFound, OutcomeUnknown, TaskFailed, TaskTimeout, error_of
from gantry.transport import BROKEN, ROUND_PAUSE_S, Transport

HOSTS_CA = "/etc/gantry/pki/ca.crt"
POLL_S = 1
# The fields by which a list is sorted, if that is not the name.
SORTED_BY = {
    "volumes": ("pool", "name"),
    "images": ("place",),
    "tasks": ("id",),
    "events": ("id",),
    "objectives": ("who",),
    "fence-devices": ("host",),
}


class Object(dict[str, Any]):
    """What get() returns: a dict that remembers which version of the object it is, for patch()."""

    etag = ""


def _target(path: str, **query: object) -> str:
    given = {key: value for key, value in query.items() if value is not None}
    return quote(path) + (f"?{urlencode(given, safe=',/', quote_via=quote)}" if given else "")


class Cluster:
    """The API of one cluster. A path is what follows /api/v1/, such as "domains/web1". All errors are gantry.Error.

    hosts: names or addresses, with :PORT if it is not 8443; default: $GANTRY_HOSTS, separated by commas.
    token: from 'clusterctl token create'; default: $GANTRY_TOKEN.
    ca: the file of the cluster's CA; default: $GANTRY_CA, or its place on a host.
    retry_s: how long a request tries the hosts again if none of them answers.
    project: of new domains and volumes, as --project of clusterctl.
    """

    def __init__(
        self,
        hosts: Sequence[str] | None = None,
        token: str | None = None,
        ca: str | None = None,
        retry_s: float = 30,
        project: str | None = None,
    ):
        hosts = hosts or os.environ.get("GANTRY_HOSTS", "")
        if isinstance(hosts, str):
            hosts = hosts.replace(",", " ").split()
        token = (token or os.environ.get("GANTRY_TOKEN") or "").strip()
        if not hosts:
            raise Error("the cluster's hosts are missing: name them, or set GANTRY_HOSTS=hostA,hostB,hostC")
        if not token:
            raise Error("the token is missing: pass it, or set GANTRY_TOKEN; 'clusterctl token create' makes one")
        self._transport = Transport(hosts, token, ca or os.environ.get("GANTRY_CA") or HOSTS_CA, retry_s)
        self._project = project or None

    @property
    def uuid(self) -> str:
        """The cluster's UUID according to its CA; empty if `ca` is another one."""
        return self._transport.cluster_uuid

    @property
    def host(self) -> str:
        """The host that has answered last. The next request goes there first."""
        return self._transport.host

    def get(self, path: str) -> Object:
        """Returns one object. Raises NotFound if there is none."""
        body, etag = self._transport.read(_target(path))
        if not isinstance(body, dict):
            raise Error(f"'{path}' is a list: use list()")
        found = Object(body)
        found.etag = etag
        return found

    def find(self, path: str) -> Object | None:
        """Like get(), but returns None if there is no such object."""
        try:
            return self.get(path)
        except NotFound:
            return None

    def list(
        self, kind: str, fields: Iterable[str] = (), *, reverse: bool = False, page_size: int = 1000
    ) -> Iterator[dict[str, Any]]:
        """Yields all objects of a kind, such as "domains", sorted by name or id. Reads a page when it needs it.

        fields: only these, and those by which the list is sorted. reverse: the last one first.
        """
        keys = SORTED_BY.get(kind, ("name",))
        chosen = ",".join(dict.fromkeys([*keys, *fields])) if fields else None
        order, after = "desc" if reverse else None, None
        while True:
            page, _ = self._transport.read(_target(kind, fields=chosen, limit=page_size, order=order, after=after))
            if isinstance(page, dict):
                raise Error(f"'{kind}' is one object: use get()")
            yield from page
            if len(page) < page_size:
                return
            after = "/".join(str(page[-1][key]) for key in keys)

    def post(
        self,
        path: str,
        body: Mapping[str, Any] | None = None,
        *,
        wait: bool = True,
        dry_run: bool = False,
        idempotency_key: str = "",
    ) -> dict[str, Any]:
        """Creates an object or acts on one. If that begins a task, waits for it and returns it, like wait().

        wait=False: returns at once, with the task's number under "task".
        dry_run: raises what the real request would, and changes nothing.
        idempotency_key: a later call with the same key gets the first one's reply; default: a random one.
        """
        return self._change("POST", path, body, wait, dry_run, idempotency_key)

    def put(
        self, path: str, body: Mapping[str, Any], *, wait: bool = True, dry_run: bool = False, idempotency_key: str = ""
    ) -> dict[str, Any]:
        """Sets an object or a part of one, such as "rule-sets/db" or "domains/db1/replication". See post()."""
        return self._change("PUT", path, body, wait, dry_run, idempotency_key)

    def patch(
        self,
        path: str,
        changes: Mapping[str, Any],
        *,
        seen: Object | None = None,
        dry_run: bool = False,
        idempotency_key: str = "",
    ) -> dict[str, Any]:
        """Changes only the given fields. See post().

        seen: the object from get(). Raises Changed if somebody else has changed it since.
        """
        return self._change("PATCH", path, changes, True, dry_run, idempotency_key, seen.etag if seen else "")

    def delete(
        self,
        path: str,
        *,
        wait: bool = True,
        force: bool = False,
        volumes: bool = False,
        dry_run: bool = False,
        idempotency_key: str = "",
    ) -> dict[str, Any]:
        """Deletes an object. See post(). force: confirms the loss that NeedsForce has named. volumes: also deletes the
        volumes that only this domain or template uses; that is such a loss."""
        body = {name: True for name, given in (("force", force), ("volumes", volumes)) if given}
        return self._change("DELETE", path, body or None, wait, dry_run, idempotency_key)

    def upload(
        self,
        file: str | os.PathLike[str],
        volume: str,
        *,
        format: str = "",
        sha256: str = "",
        progress: transfers.Progress | None = None,
    ) -> Object:
        """Creates the volume POOL/NAME from a disk image, or from an ISO image if NAME ends in .iso, and returns it.

        Continues after a broken connection, and when it is called again with the same file at the same host.
        format: needed for "raw", and "vpc" for a VHD of fixed size. sha256: that the file must have; by default it is
        calculated here. progress: is called with the bytes that were sent and those of the file.
        """
        pool, _, name = volume.partition("/")
        host, upload = self._send(self._transport, file, {"pool": pool, "name": name}, sha256, progress)
        path = f"transfers/{upload['id']}"
        self._wait_for_own(upload["task"] or host.change("POST", f"{path}/finish", {"format": format})[0]["task"])
        return self.get(f"volumes/{volume}")

    def import_machine(
        self,
        *files: str | os.PathLike[str],
        wait: bool = True,
        sha256: str = "",
        idempotency_key: str = "",
        progress: transfers.Progress | None = None,
        **request: Any,
    ) -> dict[str, Any]:
        """Imports a machine of another platform, and returns the task like post(). See task["import"]["plan"].

        files: are uploaded: an OVA or a description, then the files that it names. Without them the request needs
        `path`, `url` or `esxi`. request: the fields of POST imports, such as pool, name, settings, start,
        target="template" and plan_only. progress: as for upload(), for each file. sha256: of the first one.
        """
        host = self._transport
        uploads: list[str] = []
        begun: dict[str, Any]
        for file in files:
            body = {"pool": request.get("pool", ""), "name": os.fspath(file), "for_import": True}
            host, upload = self._send(host, file, body, "" if uploads else sha256, progress)
            uploads.append(upload["id"])
        target = _target("imports", project=self._project)
        begun, _ = host.change("POST", target, {"uploads": uploads, **request}, key=idempotency_key)
        return self._wait_for_own(begun["task"]) if wait else begun

    def _send(
        self,
        hosts: Transport,
        file: str | os.PathLike[str],
        body: Mapping[str, Any],
        sha256: str,
        progress: transfers.Progress | None,
    ) -> tuple[Transport, dict[str, Any]]:
        """Uploads a file. Returns like _begin()."""
        with open(file, "rb") as image:
            size = image.seek(0, os.SEEK_END)
            image.seek(0)
            body = {**body, "size_bytes": size, "sha256": sha256 or hashlib.file_digest(image, "sha256").hexdigest()}
            upload, _ = hosts.change("POST", _target("uploads", project=self._project), body)
            host = hosts.pinned()
            transfers.send(host, upload, image, progress)
        return host, upload

    def download(
        self,
        volume: str,
        file: str | os.PathLike[str],
        *,
        format: str = "",
        compress: bool = False,
        progress: transfers.Progress | None = None,
    ) -> None:
        """Writes the volume POOL/NAME, which no running domain may write, to a new file; or a stopped domain.

        format: as for `vol export`; the default is raw for an ISO image, else qcow2. With "ova", volume is the name of
        a domain. progress: as for upload().
        """
        with open(file, "xb") as image:
            try:
                options = {"format": format, "compress": compress}
                kind = "domains" if format == "ova" else "volumes"
                host, export = self._begin(_target(f"{kind}/{volume}/export"), options)
                try:
                    self.wait(export["task"])
                    transfers.fetch(host, export, image, progress)
                finally:
                    with suppress(Error):  # the host deletes it later
                        host.change("DELETE", f"transfers/{export['id']}", None)
            except BaseException:
                os.unlink(file)
                raise

    def _begin(self, target: str, body: Mapping[str, Any]) -> tuple[Transport, dict[str, Any]]:
        """Begins a transfer. Returns it, and the way to the only host that knows it."""
        transfer, _ = self._transport.change("POST", target, body)
        return self._transport.pinned(), transfer

    def wait(
        self, task_id: int, timeout_s: float | None = None, progress: Callable[[Object], object] | None = None
    ) -> Object:
        """Waits until a task is done and returns it. Raises TaskFailed, or TaskTimeout after timeout_s.

        progress: is called with the task while it runs, about once a second.
        """
        began, path = time.monotonic(), f"tasks/{task_id}"
        target = _target(path, wait=POLL_S if timeout_s != 0 else None)
        while (task := Object(self._transport.read(target)[0]))["state"] == "running":
            if progress:
                progress(self.get(path))
            if timeout_s is not None and time.monotonic() - began >= timeout_s:
                raise TaskTimeout(task, timeout_s)
        if task["state"] != "done":
            raise TaskFailed(task)
        return task

    def events(self, after: int | None = None) -> Iterator[dict[str, Any]]:
        """Yields the events as they happen, without end, each once and in order, also when a host fails.

        after: the id of the last event that the caller knows; 0: all stored ones; default: from this call on.
        """
        if after is None:
            after = next(self.list("events", ["id"], reverse=True, page_size=1), {"id": 0})["id"]
        return self._follow(after)

    def _follow(self, after: int) -> Iterator[dict[str, Any]]:
        while True:
            link, reply = self._transport.stream(_target("stream", after=after))
            with closing(link), reply:
                try:
                    for event in _events_of(reply):
                        after = event["id"]
                        yield event
                except BROKEN:
                    pass
            time.sleep(ROUND_PAUSE_S)

    def _wait_for_own(self, task: int) -> dict[str, Any]:
        """Waits for the task of a request. Any other error than its failure would suggest that nothing has changed."""
        try:
            return self.wait(task)
        except TaskFailed:
            raise
        except Error as why:
            raise OutcomeUnknown(f"task {task} has begun, but its end cannot be seen: {why}") from why

    def _change(
        self, method: str, path: str, body: Any, wait: bool, dry_run: bool, key: str, etag: str = ""
    ) -> dict[str, Any]:
        # The server's ?wait= would tie the answer to one host for as long as the task runs.
        target = _target(path, dry_run="true" if dry_run else None, project=self._project)
        reply: dict[str, Any]
        reply, status = self._transport.change(method, target, body, etag, key)
        if status != 202 or not wait:
            return reply
        for volume in reply.get("deleted_volumes", [])[:-1]:  # the last one has the reply's task
            self._wait_for_own(volume["task"])
        task = self._wait_for_own(reply["task"])
        lists = ("created", "deleted_volumes", "kept_volumes", "warnings")
        task.update({name: reply[name] for name in lists if name in reply})
        return task


def _events_of(lines: Iterable[bytes]) -> Iterator[dict[str, Any]]:
    """Yields the events of a stream as long as it is sure that the host is in the cluster.

    A host without quorum sends only heartbeats. So a heartbeat ends the stream, and the next one is opened at a host
    that has the quorum.
    """
    ends = False
    for line in lines:
        if line.startswith(b":") or not line.endswith(b"\n"):
            return
        if line.startswith(b"event: end"):
            ends = True
        elif line.startswith(b"data: "):
            data = json.loads(line.removeprefix(b"data: "))
            if not ends:
                yield data
            elif data["status"] < 500:
                raise error_of(data)
            else:
                return
