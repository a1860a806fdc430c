"""Decrypts a data directory as docs/format/encryption.md, bolt.md and wal.md describe it.

usage: reader.py DATA_DIRECTORY KEY_FILE

The key file has keys in hexadecimal, one in each line. The output is JSON: the rows of each bucket, the
payloads of the log's entries, all in base64, and the numbers of the data keys that they needed.
"""

import base64
import json
import struct
import sys
from collections.abc import Iterator
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

BLOCK = 4096
TRAILER = 36
TAG = 16
ENTRY, HARD_STATE, SNAPSHOT, KEY = 2, 3, 5, 6


class FormatError(Exception):
    """The directory is not as the format says."""


def require(condition: bool, what: str) -> None:
    if not condition:
        raise FormatError(what)


def hkdf(key: bytes, salt: bytes | None, info: bytes) -> bytes:
    return HKDF(SHA256(), 32, salt, info).derive(key)


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def fnv1a(data: bytes) -> int:
    value = 0xCBF29CE484222325
    for byte in data:
        value = (value ^ byte) * 0x100000001B3 % 2**64
    return value


class Cursor:
    """Reads bytes from their beginning."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.at = 0

    def has_more(self) -> bool:
        return self.at < len(self.data)

    def take(self, length: int) -> bytes:
        self.at += length
        require(self.at <= len(self.data), "the bytes end too early")
        return self.data[self.at - length : self.at]

    def number(self, length: int) -> int:
        return int.from_bytes(self.take(length), "little")

    def field(self) -> bytes:
        return self.take(self.number(4))

    def varint(self) -> int:
        value = shift = 0
        while True:
            byte = self.number(1)
            value |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return value


class Ring:
    """The unwrapped data keys."""

    def __init__(self, member: Path, keys: list[bytes]) -> None:
        paths = [member / "keyring", member / "mainstay" / "keyring"]
        copies = [path.read_bytes() for path in paths if path.exists()]
        valid = [copy for copy in copies if copy[-4:] == struct.pack("<I", crc32c(copy[:-4]))]
        require(bool(valid), "there is no key ring")
        ring = Cursor(max(valid, key=lambda copy: int.from_bytes(copy[28:36], "little"))[:-4])
        require(ring.take(16) == b"mainstay keyring" and ring.number(4) == 2, "not a key ring of format 2")
        self.id = ring.take(8)
        ring.take(8)
        self.keys: dict[int, bytes] = {}
        self.used: set[int] = set()
        by_id = {"local:" + hkdf(key, None, b"mainstay key id")[:8].hex(): key for key in keys}
        for _ in range(ring.number(4)):
            number, _created, check = ring.number(4), ring.number(8), ring.take(16)
            key_id, wrapped = ring.field().decode(), ring.field()
            require(ring.number(4) == 0, "a local key has annotations")
            require(key_id in by_id, f"the key {key_id} is missing")
            key = AESGCM(hkdf(by_id[key_id], None, b"mainstay wrap")).decrypt(wrapped[:12], wrapped[12:], None)
            require(hkdf(key, self.id, b"mainstay check" + struct.pack("<I", number))[:16] == check, "wrong key")
            self.keys[number] = key
        require(not ring.has_more(), "the key ring has more bytes")

    def cipher(self, number: int, info: bytes) -> AESGCM:
        require(number in self.keys, f"the ring lacks data key {number}")
        self.used.add(number)
        return AESGCM(hkdf(self.keys[number], self.id, info))


class Database:
    """A bbolt file in an encrypted file."""

    def __init__(self, path: Path, ring: Ring) -> None:
        self.data = path.read_bytes()
        self.ring = ring
        header = self.data[:48]
        require(header == self.data[4096 : 4096 + 48], "the headers differ")
        require(header[:28] == b"mainstay blocks\n" + struct.pack("<I", 2) + ring.id, "not a file of this ring")
        require(header[44:] == struct.pack("<I", crc32c(header[:44])), "the header is damaged")
        self.id = header[28:44]
        metas = [meta for meta in map(self.meta, [0, 1]) if meta]
        require(bool(metas), "there is no meta page")
        _txid, self.root = max(metas)

    def block(self, number: int) -> bytes:
        at = 8192 * (number + 1) if number < 2 else 24576 + (BLOCK + TRAILER) * (number - 2)
        stored = self.data[at : at + BLOCK + TRAILER]
        key, inverted, nonce, tag = struct.unpack("<II12s16s", stored[-TRAILER:])
        require(key ^ inverted == 0xFFFFFFFF, f"block {number} names no key")
        cipher = self.ring.cipher(key, b"mainstay blocks" + self.id)
        return cipher.decrypt(nonce, stored[:-TRAILER] + tag, struct.pack("<Q", number))

    def meta(self, number: int) -> tuple[int, int] | None:
        """The txid and the root page of a valid meta page."""
        try:
            page = self.block(number)
        except FormatError, InvalidTag:
            return None
        magic, _, page_size, _, root, _, _, _, txid, checksum = struct.unpack_from("<IIIIQQQQQQ", page, 16)
        require(page_size == BLOCK, "this reader only knows pages of one block")
        return (txid, root) if magic == 0xED0CDAED and checksum == fnv1a(page[16:72]) else None

    def page(self, number: int) -> bytes:
        first = self.block(number)
        own, _, _, overflow = struct.unpack_from("<QHHI", first)
        require(own == number, f"page {number} calls itself {own}")
        return first + b"".join(self.block(number + 1 + more) for more in range(overflow))

    def rows(self, page: bytes) -> Iterator[tuple[bytes, bytes]]:
        flags, count = struct.unpack_from("<HH", page, 8)
        for at in range(16, 16 + 16 * count, 16):
            if flags == 1:
                yield from self.rows(self.page(struct.unpack_from("<Q", page, at + 8)[0]))
            else:
                _, position, key_length, value_length = struct.unpack_from("<IIII", page, at)
                value_at = at + position + key_length
                yield page[at + position : value_at], page[value_at : value_at + value_length]

    def buckets(self) -> Iterator[tuple[str, list[bytes]]]:
        """The name and the values of each bucket."""
        for name, bucket in self.rows(self.page(self.root)):
            root = int.from_bytes(bucket[:8], "little")
            yield name.decode(), [value for _, value in self.rows(self.page(root) if root else bucket[16:])]


def records(segment: bytes) -> Iterator[tuple[int, int, bytes]]:
    """The position, the type and the data of each record."""
    frames = Cursor(segment)
    while frames.has_more():
        position, length = frames.at, frames.number(8) % 2**56
        if length == 0:
            return
        record = Cursor(frames.take(length))
        frames.take(-length % 8)
        _, kind, _, _checksum = record.take(1), record.varint(), record.take(1), record.varint()
        yield position, kind, record.take(record.varint()) if record.has_more() and record.take(1) else b""


def clear_length(entry: bytes) -> int:
    """The length of an entry's encoding before its payload."""
    fields = Cursor(entry)
    while fields.has_more():
        tag, _value = fields.number(1), fields.varint()
        if tag == 0x22:
            break
    return fields.at


def payloads(path: Path, ring: Ring) -> Iterator[bytes]:
    """The payloads of a segment's entries. The tags of the other records are verified, too."""
    sequence = struct.pack("<Q", int(path.name[:16], 16))
    cipher = None
    for position, kind, data in records(path.read_bytes()):
        if kind == KEY:
            require(len(data) == 32 and data[:16] == b"\0mstkey2" + ring.id, "not a key record of this ring")
            cipher = ring.cipher(int.from_bytes(data[16:20], "little"), b"mainstay records" + sequence + data[20:])
        elif kind in (ENTRY, HARD_STATE, SNAPSHOT):
            if cipher is None:
                raise FormatError("a record comes before the key record")
            clear = clear_length(data[:-TAG]) if kind == ENTRY else len(data) - TAG
            secret = cipher.decrypt(struct.pack("<QB3x", position, kind), data[clear:], data[:clear])
            if secret:
                yield secret


def main(data_dir: str, key_file: str) -> None:
    member = Path(data_dir) / "member"
    ring = Ring(member, [bytes.fromhex(line) for line in Path(key_file).read_text().split()])
    buckets = dict(Database(member / "snap" / "db", ring).buckets())
    segments = sorted(path for path in (member / "wal").glob("*.wal") if path.is_file())
    entries = [payload for path in segments for payload in payloads(path, ring)]
    found = {"buckets": buckets, "entries": entries, "used": sorted(ring.used), "ring": sorted(ring.keys)}
    json.dump(found, sys.stdout, default=lambda value: base64.b64encode(value).decode())


if __name__ == "__main__":
    main(*sys.argv[1:])
