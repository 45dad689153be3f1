"""ctypes bindings for libacached, and ownership of the objects it allocates.

Library calls release the GIL, so other threads run while a call waits.
"""

from __future__ import annotations

import ctypes as c
import errno
import functools
import multiprocessing.util
import os
import stat
import sys
from collections.abc import Callable
from typing import Any, NamedTuple, Union

SONAME = "libacached.so.0"

Path = Union[str, bytes, "os.PathLike[str]", "os.PathLike[bytes]"]


class Stat(NamedTuple):
    """The attributes of a file or a directory."""

    size: int
    mtime_ns: int
    version: int  # Changes whenever the file's contents change; never reused.
    mode: int
    uid: int
    gid: int

    def is_file(self) -> bool:
        return stat.S_ISREG(self.mode)

    def is_dir(self) -> bool:
        return stat.S_ISDIR(self.mode)

    def is_symlink(self) -> bool:
        return stat.S_ISLNK(self.mode)


class COptions(c.Structure):
    _fields_ = [("masters", c.c_char_p), ("state_dir", c.c_char_p),
                ("config_file", c.c_char_p), ("wait_ms", c.c_uint64),
                ("token", c.c_char_p), ("token_file", c.c_char_p),
                ("access_key", c.c_char_p), ("secret_key", c.c_char_p)]


class CStat(c.Structure):
    _fields_ = [("length", c.c_uint64), ("mtime_ns", c.c_int64),
                ("version", c.c_uint64), ("mode", c.c_uint32),
                ("uid", c.c_uint32), ("gid", c.c_uint32),
                ("reserved", c.c_uint32)]

    def to_stat(self) -> Stat:
        return Stat(self.length, self.mtime_ns, self.version, self.mode,
                    self.uid, self.gid)


class CItem(c.Structure):
    _fields_ = [("path", c.c_char_p), ("buf", c.c_void_p),
                ("room", c.c_uint64), ("length", c.c_uint64),
                ("error", c.c_int32), ("reserved", c.c_int32)]


class CRange(c.Structure):
    _fields_ = [("start", c.c_int64), ("end", c.c_int64)]


POINTER, SIZE = c.c_void_p, c.c_size_t

# Each entry is the result type followed by the argument types.
PROTOTYPES: dict[str, tuple[Any, ...]] = {
    "acached_connect": (c.c_int, POINTER, SIZE, POINTER),
    "acached_disconnect": (None, POINTER),
    "acached_stat": (c.c_int, POINTER, c.c_char_p, POINTER, SIZE),
    "acached_read_many": (c.c_int64, POINTER, POINTER, SIZE, SIZE),
    "acached_read_ranges": (c.c_int64, POINTER, POINTER, SIZE, POINTER, SIZE),
    "acached_release_leases": (None,),
    "acached_free": (None, POINTER),
    "acached_open": (c.c_int, POINTER, c.c_char_p, POINTER),
    "acached_read": (c.c_int64, POINTER, POINTER, SIZE, c.c_uint64),
    "acached_fstat": (c.c_int, POINTER, POINTER, SIZE),
    "acached_close": (None, POINTER),
    "acached_list": (c.c_int, POINTER, c.c_char_p, POINTER),
    "acached_list_refreshed": (c.c_int, POINTER, c.c_char_p, POINTER),
    "acached_list_next": (c.c_int, POINTER, POINTER, POINTER, SIZE),
    "acached_list_close": (None, POINTER),
    "acached_error": (c.c_char_p,),
}

# Called with None, this allocates an uninitialized bytes object to be filled.
new_bytes: Callable[[None, int], bytes] = c.PYFUNCTYPE(
    c.py_object, POINTER, c.c_ssize_t)(
        ("PyBytes_FromStringAndSize", c.pythonapi))


def _release_leases_at_exit(loaded: c.CDLL) -> None:
    """A child of multiprocessing, such as a DataLoader worker, ends with
    os._exit(), which skips the library's own exit handler."""
    multiprocessing.util.Finalize(None, loaded.acached_release_leases,
                                  exitpriority=0)


@functools.cache
def library() -> c.CDLL:
    """Loads libacached on first use: $LIBACACHED if that is set, otherwise the
    package's own copy, otherwise the system's."""
    own = (os.path.join(os.path.dirname(__file__), directory, SONAME)
           for directory in ("bundle/lib", ""))
    try:
        loaded = c.CDLL(os.environ.get("LIBACACHED") or
                        next((p for p in own if os.path.exists(p)), SONAME))
    except OSError as e:
        raise ImportError(f"{e}: install acached and run ldconfig, or set "
                          f"LIBACACHED to the path of {SONAME}") from None
    for name, (result, *arguments) in PROTOTYPES.items():
        # A function that an older library lacks fails only when it is used.
        if function := getattr(loaded, name, None):
            function.restype, function.argtypes = result, arguments
    if hasattr(loaded, "acached_release_leases"):
        _release_leases_at_exit(loaded)
        multiprocessing.util.register_after_fork(loaded,
                                                 _release_leases_at_exit)
    return loaded


def encode(path: Path) -> bytes:
    encoded = os.fsencode(path)
    if 0 in encoded:  # C would truncate the path there and read another file.
        raise ValueError("embedded null byte")
    return encoded


def last_error(code: int, path: Path | None) -> OSError:
    """Returns an OSError for this thread's last failed library call."""
    message = os.fsdecode(library().acached_error())
    if path is None:
        return OSError(-code, message)
    name = os.fsdecode(path)
    return OSError(-code, message.removeprefix(name + ": "), name)


def call(function: Callable[..., int], *arguments: object,
         path: Path | None = None) -> int:
    """Calls a library function, and returns its result or raises its error.
    Like Python's own calls, it retries after a signal whose handler returns."""
    while (result := function(*arguments)) == -errno.EINTR:
        pass
    if result < 0:
        raise last_error(result, path)
    return result


class Handle(c.c_void_p):
    """A pointer to a library object, which is freed with the last reference.

    A running call holds references to its arguments.  So one thread may close a
    file while another reads it, which the C library itself does not allow.
    """

    # A cluster must outlive its files.  An attribute would not ensure that,
    # since the collector finalizes the members of a cycle in any order.
    parents: dict[int, Handle | None] = {}

    def __init__(self, free: Callable[[int | None], None],
                 parent: Handle | None = None) -> None:
        super().__init__()
        self.free = free
        self.parents[id(self)] = parent

    def __del__(self, exiting: Callable[[], bool] = sys.is_finalizing) -> None:
        if exiting():  # Daemon threads may still be in the library.
            return
        address, self.value = self.value, None
        self.free(address)
        del self.parents[id(self)]


class Block(c.Array):  # type: ignore[type-arg]
    """Owns the buffer that the library allocated for one file of a batch.

    The type has the maximum length, and callers get views of the real length.
    Creating a ctypes type for each length would cost more than the read.
    """

    _type_ = c.c_ubyte
    _length_ = sys.maxsize

    @classmethod
    def take(cls, item: CItem) -> memoryview:
        address, item.buf = item.buf, None
        if not address:
            return memoryview(bytearray())
        return memoryview(cls.from_address(address))[:item.length].cast("B")

    def __del__(self, exiting: Callable[[], bool] = sys.is_finalizing) -> None:
        if not exiting():
            library().acached_free(c.addressof(self))


def alive(handle: Handle | None, what: str) -> Handle:
    if not handle:
        raise ValueError(f"I/O operation on closed {what}")
    return handle
