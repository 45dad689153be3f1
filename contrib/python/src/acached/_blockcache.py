"""The file object that fsspec's blockcache:: needs.

fsspec assigns an MMapCache to the file's `cache`, which names a local copy.
Its record of valid blocks survives a failed download, a new version of the file
and the removal of the copy.  So that record stays empty, and the copy describes
itself: the data is followed by a stamp that names the version, and then by one
byte for each block, which is 1 if the block is valid.

Processes share a copy without locks, because each version gets a new inode.
"""

from __future__ import annotations

import ctypes as c
import os
import uuid
from typing import Any, BinaryIO

from ._file import File, RawFile


def _write(fd: int, data: bytes | memoryview, offset: int) -> None:
    done = 0
    while done < len(data):
        done += os.pwrite(fd, data[done:], offset + done)


class RawCachedFile(RawFile):
    """Reads through a local copy, once one is attached."""

    _copy: BinaryIO | None = None

    def attach(self, location: str, blocksize: int) -> None:
        self._blocksize = blocksize
        self._stamp = b"acached %d %d %d %d\n" % (
            self.stat.version, self.stat.mtime_ns, self.stat.size, blocksize)
        self._copy = open(location, "r+b", buffering=0)
        if self._has_stamp(self._copy.fileno()):
            return
        self._copy.close()
        new = f"{location}.{uuid.uuid4().hex}"
        self._copy = open(new, "x+b", buffering=0)
        try:
            _write(self._copy.fileno(), self._stamp, self.stat.size)
            os.replace(new, location)
        except OSError:
            os.remove(new)
            raise

    def _has_stamp(self, fd: int) -> bool:
        return os.pread(fd, len(self._stamp), self.stat.size) == self._stamp

    def _download_if_missing(self, fd: int, block: int) -> None:
        flag = self.stat.size + len(self._stamp) + block
        if os.pread(fd, 1, flag) == b"\1":
            return
        offset = block * self._blocksize
        buffer = bytearray(min(self._blocksize, self.stat.size - offset))
        n = super()._fill((c.c_char * 0).from_buffer(buffer), len(buffer),
                          offset)
        _write(fd, memoryview(buffer)[:n], offset)
        os.fdatasync(fd)  # A crash must not leave the flag without the data.
        _write(fd, b"\1", flag)

    def _fill(self, memory: Any, size: int, offset: int) -> int:
        end = min(offset + size, self.stat.size)
        if self._copy is None or offset >= end:
            return super()._fill(memory, size, offset)
        address, at = c.cast(memory, c.c_void_p).value or 0, offset
        fd = self._copy.fileno()
        while at < end:
            block = at // self._blocksize
            self._download_if_missing(fd, block)
            n = min(end, (block + 1) * self._blocksize) - at
            data = os.pread(fd, n, at)
            # MMapCache truncates the copy if two processes create it at once.
            if len(data) < n or not self._has_stamp(fd):
                return super()._fill(memory, size, offset)
            c.memmove(address + at - offset, data, n)
            at += n
        return end - offset

    def close(self) -> None:
        if self._copy:
            self._copy.close()
        super().close()


class CachedFile(File):
    """A File with the members that fsspec's CachingFileSystem uses."""

    raw: RawCachedFile

    def __init__(self, raw: RawCachedFile, path: str, blocksize: int) -> None:
        super().__init__(raw)
        self.path = path
        self.blocksize = blocksize

    def _fetch_range(self, start: int, end: int) -> bytes:
        return self.pread(end - start, start)

    def __setattr__(self, name: str, value: Any) -> None:
        if name == "cache" and self.size:
            self.raw.attach(value.location, value.blocksize)
        # For an empty file, fsspec's close() would record the copy as complete.
        if name != "close":
            super().__setattr__(name, value)
