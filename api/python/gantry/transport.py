"""Brings a request to a host that answers for the cluster: TLS, the choice of the host, what may be sent again."""

import copy
import http.client
import json
import os
import re
import ssl
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from typing import Any, TypeVar
from urllib.parse import urlsplit

from gantry.errors import Denied, Error, OutcomeUnknown, Unavailable, error_of

PORT = 8443
PREFIX = "/api/v1/"
CONNECT_S = 5
REPLY_S = 45  # gantry-httpd gives clusterd 30 s, and sends a stream's heartbeat every 15 s
ROUND_PAUSE_S = 1
QUORUM_VALID_S = 0.25  # less than a host needs to notice that it has lost the quorum
EXIT_RETRY = 75  # the cluster has refused a change for now, for example while a domain is busy
BROKEN = (OSError, http.client.HTTPException)
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")

T = TypeVar("T")


class Link(http.client.HTTPSConnection):
    """A connection to one host."""

    checked_at = 0.0  # when the host has last shown its quorum, by time.monotonic()


def tls_context(ca: str) -> ssl.SSLContext:
    """Trusts only the certificates in the file ca.

    A cluster's own CA, whose organization is the cluster's UUID, signs only its hosts, and each of them may answer. So
    the name is not compared, and may be one for all hosts. Any other CA also signs other servers: it is.
    """
    try:
        context = ssl.create_default_context(cafile=ca)
    except OSError as why:
        raise Error(f"cannot read the CA '{ca}': {why.strerror}; copy /etc/gantry/pki/ca.crt from a host") from None
    context.check_hostname = not cluster_uuid(context)
    return context


def cluster_uuid(context: ssl.SSLContext) -> str:
    """Returns the UUID of the only cluster that the context trusts, or "". During a rotation that has several CAs."""
    trusted: list[Any] = context.get_ca_certs()
    owners = " ".join({dict(part[0] for part in one["subject"]).get("organizationName", "") for one in trusted})
    return owners if UUID.fullmatch(owners) else ""


def address_of(host: str) -> tuple[str, int]:
    """Splits NAME, NAME:PORT, an IPv6 address or [ADDRESS]:PORT."""
    try:
        url = urlsplit(f"//[{host}]" if host.count(":") > 1 and "[" not in host else f"//{host}")
        if url.hostname and not url.path:
            return url.hostname, url.port or PORT
    except ValueError:
        pass
    raise Error(f"'{host}' is not a host: use a name or an address, such as hostA or 192.0.2.1:{PORT}")


def _result_of_stream(body: bytes) -> Any:
    """A verification of backups sends events with its progress, and then one with its result or its error."""
    _, end, data = body.rpartition(b"event: end\ndata: ")
    if not end:
        raise http.client.IncompleteRead(body)
    result = json.loads(data)
    if "exit_status" in result:
        raise error_of(result)
    return result


def read_json(reply: http.client.HTTPResponse) -> Any:
    """Returns the body. Raises the error that the answer reports."""
    body = reply.read()
    kind = reply.headers.get_content_type()
    if kind == "application/problem+json":
        raise error_of(json.loads(body))
    if kind == "text/event-stream":
        return _result_of_stream(body)
    if kind != "application/json":
        raise Error(f"the answer is {kind}, not JSON: {reply.status} {reply.reason}", reply.status)
    return json.loads(body)


class Transport:
    """Stays with one host as long as it answers. A connection serves one request at a time: threads can share this."""

    def __init__(self, hosts: Sequence[str], token: str, ca: str, retry_s: float):
        self._addresses = {host: address_of(host) for host in hosts}
        self._headers = {"Authorization": f"Bearer {token}"}
        self._tls = tls_context(ca)
        # By process, because a child must not use its parent's.
        self._idle: dict[tuple[int, str, int], list[Link]] = {}
        self.cluster_uuid = cluster_uuid(self._tls)
        self.retry_s = retry_s
        self.host = hosts[0]

    def pinned(self) -> "Transport":
        """Returns a transport that asks only the host which has answered last."""
        one = copy.copy(self)
        one._addresses = {one.host: self._addresses[one.host]}
        return one

    def read(self, target: str) -> tuple[Any, str]:
        """GET. Returns the body and its ETag. If a host fails, the next one is asked."""

        def send_request(link: Link) -> tuple[Any, str]:
            with self._reusing(link):
                reply = self._send(link, "GET", target)
                return read_json(reply), reply.headers.get("ETag", "")

        return self._at_any_host(send_request)

    def change(self, method: str, target: str, body: Any, etag: str = "", key: str = "") -> tuple[Any, int]:
        """Sends a change until a host answers. Its idempotency key lets it happen once. Returns body and status."""
        headers = {"Idempotency-Key": key or str(uuid.uuid4()), **({"If-Match": etag} if etag else {})}
        sent, last_refusal = False, ""

        def send_request(link: Link) -> tuple[Any, int] | OutcomeUnknown:
            nonlocal sent, last_refusal
            with self._reusing(link):
                sent_before, sent = sent, True
                reply = self._send(link, method, target, body, headers)
                try:
                    return read_json(reply), reply.status
                except Unavailable as refusal:
                    sent = sent_before or refusal.exit_status != EXIT_RETRY
                    last_refusal = str(refusal)
                    raise
                except OutcomeUnknown as unknown:
                    if "Idempotent-Replayed" in reply.headers:
                        return unknown  # every host would say the same
                    raise

        try:
            outcome = self._at_any_host(send_request)
        except Unavailable as why:
            if not sent:
                raise
            raise OutcomeUnknown(
                f"{method} {target}: {why}; the cluster may have made the change: "
                f"send it again with idempotency_key='{headers['Idempotency-Key']}'"
            ) from why
        if isinstance(outcome, OutcomeUnknown):
            if last_refusal:
                outcome.args = (f"{outcome}; an earlier try was refused: {last_refusal}",)
            raise outcome
        return outcome

    def put_data(self, target: str, parts: Iterable[bytes], first: int, size: int) -> Any:
        """PUT of a file of this size from the offset first on. Returns the body. Raises BROKEN."""
        headers = {
            "Content-Type": "application/octet-stream",
            "Content-Length": str(size - first),
            "Content-Range": f"bytes {first}-{size - 1}/{size}",
        }
        with closing(self._at_any_host(lambda link: link)) as link:
            link.request("PUT", PREFIX + target, parts, {**self._headers, **headers})
            return read_json(link.getresponse())

    def stream(self, target: str, headers: Mapping[str, str] | None = None) -> tuple[Link, http.client.HTTPResponse]:
        """GET of server-sent events, or of a file. The caller closes the connection and the answer."""

        def send_request(link: Link) -> tuple[Link, http.client.HTTPResponse]:
            link.request("GET", PREFIX + target, None, {**self._headers, **(headers or {})})
            reply = link.getresponse()
            if reply.status not in (200, 206):
                read_json(reply)
            return link, reply

        return self._at_any_host(send_request)

    def _send(
        self,
        link: Link,
        method: str,
        target: str,
        body: Any = None,
        extra_headers: Mapping[str, str] | None = None,
    ) -> http.client.HTTPResponse:
        headers = {**self._headers, **(extra_headers or {})}
        if body is not None:
            headers["Content-Type"] = "application/json"
        link.request(method, PREFIX + target, None if body is None else json.dumps(body).encode(), headers)
        return link.getresponse()

    @contextmanager
    def _reusing(self, link: Link) -> Iterator[None]:
        """Keeps the connection for another request. After an error _at_any_host() closes it."""
        yield
        self._idle.setdefault((os.getpid(), link.host, link.port), []).append(link)

    def _link_to(self, host: str) -> Link:
        """Returns an idle connection, or one that is not connected yet."""
        with suppress(LookupError):
            return self._idle[(os.getpid(), *self._addresses[host])].pop()
        return Link(*self._addresses[host], context=self._tls)

    def _prepare(self, link: Link) -> None:
        """Connects, unless the connection still works, and checks the quorum."""
        if link.sock and time.monotonic() - link.checked_at > QUORUM_VALID_S:
            try:
                link.sock.settimeout(CONNECT_S)
                self._check_quorum(link)
            except BROKEN:
                link.close()
        if link.sock:
            link.sock.settimeout(REPLY_S)
            return
        link.timeout = CONNECT_S
        link.connect()
        link.timeout = REPLY_S
        link.sock.settimeout(REPLY_S)
        self._check_quorum(link)

    def _check_quorum(self, link: Link) -> None:
        """Without the quorum a host answers with what it knew last."""
        try:
            if not read_json(self._send(link, "GET", "cluster"))["quorate"]:
                raise Unavailable("it has no quorum")
        except Denied as denied:
            if denied.status != 403:  # a user who may see only some domains cannot ask
                raise
        link.checked_at = time.monotonic()

    def _at_any_host(self, use: Callable[[Link], T]) -> T:
        """Calls use() with a connection to one host after the other, until it succeeds or retry_s is over."""
        deadline = time.monotonic() + self.retry_s
        hosts = list(self._addresses)
        first = hosts.index(self.host)
        while True:
            failures: dict[str, Exception] = {}
            for host in hosts[first:] + hosts[:first]:
                link = self._link_to(host)
                try:
                    self._prepare(link)
                    result = use(link)
                except (*BROKEN, Unavailable, OutcomeUnknown) as why:
                    link.close()
                    failures[host] = why
                except Error:
                    link.close()
                    raise
                else:
                    self.host = host
                    return result
            reasons = "; ".join(f"{host}: {why}" for host, why in failures.items())
            if all(isinstance(why, ssl.SSLCertVerificationError) for why in failures.values()):
                raise Unavailable(f"no host has a certificate of this CA ({reasons}): use the cluster's ca.crt")
            if time.monotonic() >= deadline:
                raise Unavailable(
                    f"no host answers for the cluster ({reasons}): see 'clusterctl cluster status' on a host"
                )
            time.sleep(ROUND_PAUSE_S)
