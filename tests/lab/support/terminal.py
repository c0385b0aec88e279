"""Reads what an interactive program prints."""

import os
import select

from labkit.linux import patience


def read_until(fd, text):
    seen = ""
    while text not in seen:
        assert select.select([fd], [], [], patience(60))[0] and (data := os.read(fd, 65536)), f"no {text!r} in {seen!r}"
        seen += data.decode(errors="replace")
    return seen
