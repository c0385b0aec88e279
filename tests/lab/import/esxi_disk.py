"""A disk as ESXi stores it: a flat base, and a delta for each snapshot. qemu-img reads these files as well."""

import itertools
import struct

SECTOR = 512
GRAIN = 4096
TABLE_ENTRIES = 4096
DESCRIPTOR = """# Disk DescriptorFile
version=1
encoding="UTF-8"
CID={cid:08x}
parentCID={parent_cid:08x}
createType="{kind}"
{hint}# Extent description
RW {sectors} {extent_type} "{extent}"

# The Disk Data Base
#DDB

ddb.adapterType = "lsilogic"
ddb.thinProvisioned = "1"
ddb.virtualHWVersion = "19"
"""
content_ids = itertools.count(0x52F7A3D0)


def sectors_for(size):
    return -(-size // SECTOR)


def se_sparse(size, grains):
    """grains: number -> its data, or None if the guest has unmapped it; in the order in which they were written."""
    table_bytes = TABLE_ENTRIES * 8
    directory_sectors = sectors_for(-(-size // (TABLE_ENTRIES * GRAIN)) * 8)
    directory, tables, places, data = bytearray(directory_sectors * SECTOR), bytearray(), {}, bytearray()
    for number, grain in grains.items():
        table = number // TABLE_ENTRIES
        if table not in places:
            places[table] = len(places)
            struct.pack_into("<Q", directory, table * 8, 1 << 60 | places[table])
            tables += bytes(table_bytes)
        place = len(data) // GRAIN
        entry = 3 << 60 | (place & 0xFFF) << 48 | place >> 12 if grain else (1 + number % 2) << 60
        struct.pack_into("<Q", tables, places[table] * table_bytes + number % TABLE_ENTRIES * 8, entry)
        data += grain or b""
    tables_at = 4 + directory_sectors
    grains_at = tables_at + len(tables) // SECTOR
    header = [0xCAFEBABE, 0x200000001, size // SECTOR, 8, 64, 0, 0, 0, 0, 0, 1, 1, 2, 1, 3, 1, 4, directory_sectors]
    header += [tables_at, len(tables) // SECTOR, 0, 0, 0, 0, grains_at, len(data) // SECTOR]
    first = struct.pack("<26Q", *header).ljust(SECTOR, b"\0")
    state = struct.pack("<4Q", 0xCAFECAFE, len(places), 1, 0).ljust(3 * SECTOR, b"\0")
    return first + state + directory + tables + data


def vmfs_sparse(size, grains):
    """The deltas of VMFS 5 and NFS, whose grains are single sectors."""
    n_tables = -(-size // (TABLE_ENTRIES * SECTOR))
    file = bytearray((4 + sectors_for(n_tables * 4)) * SECTOR)
    struct.pack_into("<4s6I", file, 0, b"COWD", 1, 3, size // SECTOR, 1, 4, n_tables)
    for number, grain in grains.items():
        table, first = divmod(number * GRAIN // SECTOR, TABLE_ENTRIES)
        (place,) = struct.unpack_from("<I", file, 4 * SECTOR + table * 4)
        if not place:
            place = len(file) // SECTOR
            struct.pack_into("<I", file, 4 * SECTOR + table * 4, place)
            file += bytes(TABLE_ENTRIES * 4)
        at = len(file) // SECTOR
        struct.pack_into("<8I", file, place * SECTOR + first * 4, *range(at, at + 8))
        file += grain or bytes(GRAIN)
    return bytes(file)


# createType -> the type of its extent, the end of that file's name, and its writer
KINDS = {
    "vmfs": ("VMFS", "flat", None),
    "seSparse": ("SESPARSE", "sesparse", se_sparse),
    "vmfsSparse": ("VMFSSPARSE", "delta", vmfs_sparse),
}


class Layer:
    def __init__(self, descriptor, kind, size, parent):
        self.descriptor, self.kind, self.size, self.parent = descriptor, kind, size, parent
        self.extent = descriptor.with_name(f"{descriptor.stem}-{KINDS[kind][1]}.vmdk")
        self.cid = parent.cid if parent else next(content_ids)
        self.grains = {}
        self.written = False  # since it was opened

    def write(self, number, grain):
        if not self.written:
            self.cid, self.written = next(content_ids), True
        if self.parent:
            self.grains[number] = grain
            return
        with self.extent.open("r+b") as file:
            file.seek(number * GRAIN)
            file.write(grain or bytes(GRAIN))

    def close(self):
        extent_type, _, writer = KINDS[self.kind]
        self.written = False
        if writer:
            self.extent.write_bytes(writer(self.size, self.grains))
        self.descriptor.write_text(
            DESCRIPTOR.format(
                cid=self.cid,
                parent_cid=self.parent.cid if self.parent else 0xFFFFFFFF,
                kind=self.kind,
                hint=f'parentFileNameHint="{self.parent.descriptor.name}"\n' if self.parent else "",
                sectors=self.size // SECTOR,
                extent_type=extent_type,
                extent=self.extent.name,
            )
        )


class Disk:
    def __init__(self, descriptor, image):
        """The raw image becomes the base."""
        self.size = image.stat().st_size
        self.layers = [Layer(descriptor, "vmfs", self.size, None)]
        image.rename(self.top.extent)
        self.top.close()

    @property
    def top(self):
        return self.layers[-1]

    def add_delta(self, kind):
        base = self.layers[0].descriptor
        self.top.close()
        self.layers.append(Layer(base.with_stem(f"{base.stem}-{len(self.layers):06}"), kind, self.size, self.top))
        self.top.close()

    def merge_delta(self):
        """The content ID of the parent stays, which is the worst case for a reader."""
        delta = self.layers.pop()
        self.top.written = True
        for number, grain in delta.grains.items():
            self.top.write(number, grain)
        self.top.close()
