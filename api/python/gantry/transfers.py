"""Sends the data of an upload and fetches those of an export. Both continue after a broken connection."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any, BinaryIO

from gantry.errors import Error, OutcomeUnknown, Unavailable
from gantry.transport import BROKEN, ROUND_PAUSE_S, Transport

PART_BYTES = 1 << 20

Progress = Callable[[int, int], object]


def _parts(file: BinaryIO, at: int, size: int, progress: Progress | None) -> Iterator[bytes]:
    file.seek(at)
    while at < size:
        part = file.read(min(PART_BYTES, size - at))
        if not part:
            raise Error(f"'{file.name}' has become shorter during its upload")
        yield part
        at += len(part)
        if progress:
            progress(at, size)


class _Patience:
    """Gives up when there has been no progress for retry_s."""

    def __init__(self, retry_s: float):
        self._retry_s = retry_s
        self._done, self._since = -1, 0.0

    def wait(self, done: int, what: str) -> None:
        if done > self._done:
            self._done, self._since = done, time.monotonic()
        elif time.monotonic() - self._since >= self._retry_s:
            raise Unavailable(what)
        time.sleep(ROUND_PAUSE_S)


def send(host: Transport, transfer: dict[str, Any], file: BinaryIO, progress: Progress | None) -> None:
    """Sends what the upload lacks. host: the one that has it."""
    path, size, patience = f"transfers/{transfer['id']}", transfer["size_bytes"], _Patience(host.retry_s)
    while (at := transfer["done_bytes"]) < size:
        try:
            transfer = host.put_data(f"{path}/data", _parts(file, at, size, progress), at, size)
        except (*BROKEN, Unavailable, OutcomeUnknown) as why:
            transfer, _ = host.read(path)
            if transfer["reason"]:  # the server has refused a part, and closed the connection
                raise Error(f"the upload to {host.host} has stopped: {transfer['reason']}") from why
            patience.wait(transfer["done_bytes"], f"the upload to {host.host} makes no progress ({why}): try again")


def fetch(host: Transport, transfer: dict[str, Any], file: BinaryIO, progress: Progress | None) -> None:
    """Writes the export to an empty file. host: the one that has it."""
    at, patience = 0, _Patience(host.retry_s)
    while True:
        link, reply = host.stream(f"transfers/{transfer['id']}/data", {"Range": f"bytes={at}-"})
        size = int(reply.headers["Content-Range"].rpartition("/")[2])
        with closing(link), reply:
            while part := _read(reply):
                file.write(part)
                at += len(part)
                if progress:
                    progress(at, size)
        if at == size:
            file.flush()
            os.fsync(file.fileno())
            return
        patience.wait(at, f"the download from {host.host} makes no progress: try again")


def _read(reply: BinaryIO) -> bytes:
    try:
        return reply.read(PART_BYTES)
    except BROKEN:
        return b""
