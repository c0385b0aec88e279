"""What a disk may contain. It has BLOCKS blocks, each filled with a stamp: the number of a write, or 0."""

import json
import os
import subprocess
import tempfile
import urllib.parse

BLOCKS = 32
BLOCK_BYTES = 4096
STRIDE_BYTES = 256 << 10
DISK_BYTES = BLOCKS * STRIDE_BYTES
GARBAGE = 0xFFFFFFFF  # in place of a stamp, if a block has anything else
ANY = -1  # among the stamps of a block: it is unknown


def block_bytes(stamp):
    """Returns a block with the zeros up to the next one."""
    return (stamp.to_bytes(4, "little") * (BLOCK_BYTES // 4)).ljust(STRIDE_BYTES, b"\0")


def stamp_of(data):
    stamp = int.from_bytes(data[:4], "little")
    return stamp if data == block_bytes(stamp) else GARBAGE


def block_node(image):
    """Returns QEMU's options for an image. A linked clone names its backing file by a host's path, or by a URL."""
    node = {"driver": image.suffix[1:], "file": {"driver": "file", "filename": str(image)}}
    if image.suffix == ".qcow2":
        with image.open("rb") as file:
            header = file.read(20)
            if length := header.startswith(b"QFI") and int.from_bytes(header[16:], "big"):
                file.seek(int.from_bytes(header[8:16], "big"))
                path = urllib.parse.urlsplit(file.read(length).decode()).path
                node["backing"] = block_node(image.with_name(os.path.basename(path)))
    return node


def read_stamps(image, *options):
    """image: a Path whose suffix is its format. options: of `qemu-img convert`. Raises OSError."""
    with tempfile.NamedTemporaryFile(dir="/dev/shm") as flat:
        if image.suffix != ".raw":
            argv = ["qemu-img", "convert", "-U", *options, f"json:{json.dumps(block_node(image))}", flat.name]
            if (result := subprocess.run(argv, capture_output=True, text=True, check=False, timeout=60)).returncode:
                raise OSError(result.stderr.strip())
        with open(image if image.suffix == ".raw" else flat.name, "rb") as raw:
            return [stamp_of(raw.read(STRIDE_BYTES)) for _ in range(BLOCKS)]


def virtual_size(image):
    """Returns the size of the disk in a raw or qcow2 image."""
    with image.open("rb") as file:
        return file.seek(0, os.SEEK_END) if image.suffix == ".raw" else int.from_bytes(file.read(32)[24:], "big")


class Content(tuple):
    """For each block the frozenset of its possible stamps."""

    @classmethod
    def exactly(cls, stamps):
        return cls(frozenset([stamp]) for stamp in stamps)

    @classmethod
    def any_of(cls, contents):
        return cls(frozenset().union(*set(stamps)) for stamps in zip(*contents))

    def __or__(self, other):
        return Content.any_of([self, other])

    def with_block(self, block, stamps):
        return Content((*self[:block], frozenset(stamps), *self[block + 1 :]))

    def block_mismatch(self, block, stamp):
        if self[block].isdisjoint((stamp, ANY)):
            return f"block {block} has {'garbage' if stamp == GARBAGE else stamp} instead of {sorted(self[block])}"
        return None

    def mismatch(self, image, *options):
        """Returns how an image differs, or None. The parameters are those of read_stamps()."""
        try:
            wrong = list(filter(None, map(self.block_mismatch, range(BLOCKS), read_stamps(image, *options))))
        except OSError as error:
            return str(error)
        return f"{image} differs in {len(wrong)} blocks: {', '.join(wrong[:4])}" if wrong else None


UNKNOWN = Content.exactly([ANY] * BLOCKS)
