"""Read-only file objects.  Each reads the file version that was opened."""

from __future__ import annotations

import ctypes as c
import errno
import io
import operator
import os
import threading
from typing import TYPE_CHECKING, Any

from ._library import (CStat, Handle, Path, Stat, alive, call, encode, library,
                       new_bytes)

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

    from ._cluster import Cluster


class RawFile(io.RawIOBase):
    """An unbuffered file that reads directly into the caller's buffer."""

    mode = "rb"

    def __init__(self, owner: Cluster, path: Path) -> None:
        cluster = alive(owner._handle, "cluster")
        handle, attributes = Handle(library().acached_close, cluster), CStat()
        call(library().acached_open, cluster, encode(path), c.byref(handle),
             path=path)
        call(library().acached_fstat, handle, c.byref(attributes),
             c.sizeof(attributes))
        self.cluster = owner
        self.name = os.fsdecode(path)
        self.stat = attributes.to_stat()
        self._handle: Handle | None = handle
        self._position = 0

    def close(self) -> None:
        self._handle = None
        super().close()

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def tell(self) -> int:
        alive(self._handle, "file")
        return self._position

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        alive(self._handle, "file")
        origins = {os.SEEK_SET: 0, os.SEEK_CUR: self._position,
                   os.SEEK_END: self.stat.size}
        if whence not in origins or origins[whence] + offset < 0:
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL), self.name)
        self._position = origins[whence] + operator.index(offset)
        return self._position

    def _fill(self, memory: object, size: int, offset: int) -> int:
        # Without min(), ctypes would wrap a huge offset around.
        return call(library().acached_read, alive(self._handle, "file"), memory,
                    size, min(offset, self.stat.size), path=self.name)

    def pread(self, size: int, offset: int) -> bytes:
        if size < 0 or offset < 0:
            raise ValueError("size and offset must not be negative")
        data = new_bytes(None, max(0, min(size, self.stat.size - offset)))
        return data[:self._fill(data, len(data), offset)]

    def readinto(self, buffer: WriteableBuffer) -> int:
        size = memoryview(buffer).nbytes
        # An empty array gives the address without a ctypes type for each size.
        memory = (c.c_char * 0).from_buffer(buffer)
        n = self._fill(memory, size, self._position)
        self._position += n
        return n

    def readall(self) -> bytes:
        data = self.pread(self.stat.size, self._position)
        self._position += len(data)
        return data


class File(io.BufferedReader):
    """A binary file like that of open(path, "rb"), but without fileno()."""

    raw: RawFile

    def __init__(self, raw: RawFile) -> None:
        super().__init__(raw)
        self._reading = threading.RLock()  # read() takes several steps

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        """A pickled copy opens the same version at the same position."""
        return _reopen, (self.raw.cluster, self.raw.name, self.raw.stat.version,
                         self.tell())

    def read(self, size: int | None = -1, /) -> bytes:
        # BufferedReader splits a long read in two, and the second part would
        # start read-ahead.  With an empty buffer, read1() makes one exact read.
        with self._reading:
            if size is None or size <= io.DEFAULT_BUFFER_SIZE or \
                    self.tell() != self.raw._position:
                return super().read(size)
            data = self.read1(size)
            return data + super().read(size - len(data))

    @property
    def size(self) -> int:
        return self.raw.stat.size

    def stat(self) -> Stat:
        """Returns the attributes of the version that was opened."""
        return self.raw.stat

    def pread(self, size: int, offset: int) -> bytes:
        """Reads at `offset` without moving the file position, so threads can
        share the file.  Returns fewer bytes only at the end of the file."""
        return self.raw.pread(size, offset)


def _reopen(cluster: Cluster, path: str, version: int, position: int) -> File:
    file = cluster.open(path)
    if file.stat().version != version:
        file.close()
        raise OSError(errno.ESTALE, "the file was replaced after it was "
                      "opened; open it again", path)
    file.seek(position)
    return file
