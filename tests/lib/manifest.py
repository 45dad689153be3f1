"""Writes and reads snapshot manifests as doc/reference/manifest-format.md
describes them.  The writer checks nothing, so that tests can make invalid
manifests with valid checksums."""

import collections
import hashlib
import io
import os
import stat
import struct

from fileio import common_length

MAGIC, END = b"\x89ACM\r\n\x1a\n", b"ACM-END\n"
TRAILER = struct.Struct("<7Q32s32s8s")
NO_OWNER = -1

Entry = collections.namedtuple(
    "Entry", "path size mtime_ns mode uid gid etag version_id target",
    defaults=(0, 0, stat.S_IFREG, NO_OWNER, NO_OWNER, b"", "", ""))
Manifest = collections.namedtuple("Manifest", "uri entries digest checksum")


def directory(path):
    return Entry(path, mode=stat.S_IFDIR)


def sha256(data):
    return hashlib.sha256(data).digest()


def numbers(*values):
    out = bytearray()
    for n in values:
        while n >= 128:
            out.append(n & 127 | 128)
            n >>= 7
        out.append(n)
    return bytes(out)


def string(s):
    return numbers(len(s)) + s


def completed(entries):
    """The entries and their missing parents, in order."""
    out = list(entries)
    known = {e.path for e in out}
    for path in ["x", *known]:
        while path:
            path = path.rpartition("/")[0]
            if path not in known:
                known.add(path)
                out.append(directory(path))
    return sorted(out, key=lambda e: os.fsencode(e.path).rpartition(b"/")[::2])


class Tree:
    def __init__(self, block_records):
        self.block_records = block_records
        self.body = bytearray()
        self.records = collections.defaultdict(list)  # by level
        self.text = collections.Counter()

    def add(self, level, path, fields, text=0):
        if (len(self.records[level]) == self.block_records or
                self.text[level] >= 131072):
            self.close(level)
        self.records[level].append((path, fields))
        self.text[level] += len(path) + text

    def put(self, level):
        records, offset, last = self.records.pop(level), len(self.body), b""
        self.body += numbers(level, len(records), self.text.pop(level))
        for path, fields in records:
            shared = common_length(last, path)
            self.body += numbers(shared) + string(path[shared:]) + fields
            last = path
        return offset, sha256(self.body[offset:])

    def close(self, level):
        first = self.records[level][0][0]
        offset, digest = self.put(level)
        self.add(level + 1, first,
                 numbers(offset, len(self.body) - offset) + digest)

    def finish(self):
        while len(self.records) > 1:
            self.close(min(self.records))
        return self.put(min(self.records))


def write(uri, entries, *, as_given=False, version=1, block_records=1024,
          **wrong_totals):
    """Sorts the entries and adds their parents, unless `as_given`."""
    entries = entries if as_given else completed(entries)
    tree = Tree(block_records)
    for e in entries:
        strings = [os.fsencode(s) for s in (e.etag, e.version_id, e.target)]
        tree.add(0, os.fsencode(e.path),
                 numbers(e.mode, e.uid + 1, e.gid + 1, e.size, e.mtime_ns) +
                 b"".join(map(string, strings)), sum(map(len, strings)))
    root, digest = tree.finish()
    files = [e for e in entries if stat.S_ISREG(e.mode)]
    totals = {"files": len(files),
              "directories": sum(stat.S_ISDIR(e.mode) for e in entries),
              "links": sum(stat.S_ISLNK(e.mode) for e in entries),
              "versioned": sum(bool(e.version_id) for e in files),
              "bytes": sum(e.size for e in files) % 2**64, **wrong_totals}
    uri = os.fsencode(uri)
    header = MAGIC + struct.pack("<II", version, len(uri)) + uri
    fields = struct.pack("<7Q", len(header) + len(tree.body) + TRAILER.size,
                         root, *totals.values()) + digest
    return header + tree.body + fields + sha256(header + fields) + END


class Block(io.BytesIO):
    def number(self):
        byte = self.read(1)[0]
        return byte if byte < 128 else byte - 128 + 128 * self.number()

    def string(self):
        return self.read(self.number())


def entries_below(body, offset, length, digest):
    b, path = Block(body[offset:offset + length]), b""
    assert sha256(b.getvalue()) == digest
    level, records, _ = (b.number() for _ in range(3))
    for _ in range(records):
        path = path[:b.number()] + b.string()
        if level:
            yield from entries_below(body, b.number(), b.number(), b.read(32))
            continue
        mode, uid, gid, size, mtime_ns = (b.number() for _ in range(5))
        yield Entry(os.fsdecode(path), size, mtime_ns, mode, uid - 1, gid - 1,
                    b.string(), b.string().decode(), os.fsdecode(b.string()))


def read(data):
    magic, version, uri_length = struct.unpack_from("<8sII", data)
    header, trailer = data[:16 + uri_length], data[-TRAILER.size:]
    body = data[len(header):-TRAILER.size]
    size, root, *_, digest, checksum, end = TRAILER.unpack(trailer)
    assert (magic, version, size, end) == (MAGIC, 1, len(data), END)
    assert checksum == sha256(header + trailer[:-40])
    return Manifest(os.fsdecode(header[16:]),
                    list(entries_below(body, root, len(body) - root, digest)),
                    digest.hex(), checksum.hex())
