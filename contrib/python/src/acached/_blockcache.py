"""The file object that fsspec's blockcache:: needs.

fsspec assigns an MMapCache to the file's `cache`, with the name of a local copy
and the set of its valid blocks.  This module fills the copy itself.  MMapCache
would count a block as valid although its download failed, and would mix the
blocks of two versions of a file.
"""

from __future__ import annotations

import ctypes as c
import fcntl
import os
from typing import Any, BinaryIO

from ._file import File, RawFile


class RawCachedFile(RawFile):
    """Reads through a local copy, once one is attached."""

    _copy: BinaryIO | None = None

    def attach(self, cache: Any) -> None:
        self._blocksize: int = cache.blocksize
        self._recorded: set[int] = cache.blocks
        # Readers of a later version may add to fsspec's set, but not to this.
        self._valid = set(cache.blocks)
        with open(cache.location + ".version", "a+") as stamp:
            fcntl.flock(stamp, fcntl.LOCK_EX)
            stamp.seek(0)
            # The last line counts, so a crash never leaves an empty stamp.
            last = stamp.read().split()[-1:]
            if last != [str(self.stat.version)]:
                if last:
                    print("replacing", file=stamp, flush=True)
                    self._replace(cache.location)
                print(self.stat.version, file=stamp)
            self._copy = open(cache.location, "r+b", buffering=0)

    def _replace(self, location: str) -> None:
        """Downloads every block, since fsspec never forgets a valid one."""
        with open(location + ".new", "wb") as new:
            for block in self._blocks(0, self.stat.size):
                self._download(new, block)
        os.replace(new.name, location)

    def _blocks(self, start: int, end: int) -> range:
        return range(start // self._blocksize, -(-end // self._blocksize))

    def _download(self, copy: BinaryIO, block: int) -> None:
        offset, buffer = block * self._blocksize, bytearray(self._blocksize)
        n = super()._fill((c.c_char * 0).from_buffer(buffer), len(buffer),
                          offset)
        done = 0
        while done < n:
            done += os.pwrite(copy.fileno(), memoryview(buffer)[done:n],
                              offset + done)
        self._valid.add(block)

    def _fill(self, memory: Any, size: int, offset: int) -> int:
        end = min(offset + size, self.stat.size)
        if self._copy is None or offset >= end:
            return super()._fill(memory, size, offset)
        address, at = c.cast(memory, c.c_void_p).value or 0, offset
        for block in self._blocks(offset, end):
            if block not in self._valid:
                self._download(self._copy, block)
            self._recorded.add(block)
            n = min(end, (block + 1) * self._blocksize) - at
            data = os.pread(self._copy.fileno(), n, at)
            if len(data) < n:  # Another program has truncated the copy.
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
            self.raw.attach(value)
        if name != "closed":  # fsspec sets this after it has called close().
            super().__setattr__(name, value)
