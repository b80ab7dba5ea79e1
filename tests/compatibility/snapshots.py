"""Reads from a backup's snapshots the facts that no command shows, such as the stored form of a customer.

Only the recording of a release uses it. The field numbers are those of shard/src/machine/encoding/wire_state.rs.
"""

import struct
from collections import defaultdict
from collections.abc import Iterator
from io import BytesIO
from pathlib import Path
from typing import Any

# Sections below this number are slots.
SLOTS = 4096
OUTBOX_SECTION = SLOTS + 4

# A part begins with its format and its checksum.
PART_HEADER_BYTES = 5

# The variant `BooksPart::Pages`, which lists the pages of archived payments.
PAYMENT_PAGES = 5

Message = defaultdict[int, list[Any]]


def varint(stream: BytesIO) -> int:
    value, shift = 0, 0
    while (byte := stream.read(1)[0]) >= 0x80:
        value, shift = value | (byte & 0x7F) << shift, shift + 7
    return value | byte << shift


def decode(data: bytes) -> Message:
    """The values of a protobuf message by field number: an integer for a varint, and otherwise bytes."""
    stream, message = BytesIO(data), Message(list)
    while stream.tell() < len(data):
        number, kind = divmod(varint(stream), 8)
        value = varint(stream) if kind == 0 else stream.read({1: 8, 5: 4}.get(kind) or varint(stream))
        message[number].append(value)
    return message


def parts(image: Path) -> Iterator[tuple[int, Message]]:
    """The parts of a shard's snapshot, each with its section."""
    with image.open("rb") as file:
        while frame := file.read(8):
            section, length = struct.unpack("<II", frame)
            yield section, decode(file.read(length)[PART_HEADER_BYTES:])


def plain_rows(packed: bytes) -> Iterator[tuple[str, bool]]:
    """The name in each row of a plain customer, and whether a bulk close has cut its cycle off."""
    stream = BytesIO(packed)
    while stream.tell() < len(packed):
        varint(stream)
        name = stream.read(varint(stream)).decode()
        _profile, cut, *_ = [varint(stream) for _ in range(6)]
        stream.read(varint(stream))
        yield name, cut > 0


class Snapshots:
    """The snapshots of all shards."""

    def __init__(self, backup: Path) -> None:
        # By customer: its form, its slot, and the step that has not issued its bills yet.
        self.forms: dict[str, str] = {}
        self.slots: dict[str, int] = {}
        self.unfinished: dict[str, str] = {}
        self.slots_with_holds: set[int] = set()
        self.slots_with_payment_pages: set[int] = set()
        self.outbox_parts: list[Message] = []
        for image in backup.glob("shard-*.image"):
            for section, part in parts(image):
                if section < SLOTS:
                    self.read_slot(section, part)
                elif section == OUTBOX_SECTION:
                    self.outbox_parts.append(part)

    def read_slot(self, slot: int, part: Message) -> None:
        if part[51]:
            self.slots_with_holds.add(slot)
        if any(books[0] == PAYMENT_PAGES for books in part[30]):
            self.slots_with_payment_pages.add(slot)

        for packed in (rows for plain in part[29] for rows in decode(plain)[3]):
            for name, is_cut in plain_rows(packed):
                self.forms[name], self.slots[name] = "row", slot
                if is_cut:
                    self.unfinished[name] = "bulk close"

        for root in map(decode, part[6]):
            name = decode(root[1][0])[1][0].decode()
            self.forms[name], self.slots[name] = "packed" if root[11] else "full", slot
            for cycles in map(decode, root[5]):
                # A cut cycle gets its archive of counters together with its bills.
                if any(not decode(cut)[12] for cut in cycles[3]):
                    self.unfinished[name] = "close"

    def has_sealed_block(self) -> bool:
        """Whether rows wait for the usage archive in a file of their own."""
        return any(part[8] for part in self.outbox_parts)

    def has_open_block(self) -> bool:
        """Whether rows wait for the usage archive in a snapshot itself."""
        return any(part[7] for part in self.outbox_parts)
