"""The Cluster class: a connection that reads and lists files by path."""

from __future__ import annotations

import ctypes as c
import math
import os
from collections.abc import Iterable
from typing import Literal, overload

from ._file import File, RawFile
from ._library import (Block, CItem, COptions, CRange, CStat, Handle, Path,
                       Stat, alive, call, encode, last_error, library)

FOR_EVER_MS = 2**64 - 1


class Cluster:
    """A connection to an acached cluster.

    `masters` is "HOST:PORT[,HOST:PORT...]" or "unix:/PATH".  Without it, the
    cluster is found in the same way as by `acached fs`.  `wait` is the number
    of seconds that a call waits for an unreachable master or worker; it may be
    math.inf.  The connection is opened by the first call.

    Authenticate with a `token`, a `token_file`, or a user's `access_key` and
    `secret_key`.  Without them, the credential is found as by `acached fs`.  A
    pickled Cluster contains these arguments.

    A Cluster is thread-safe.  A forked child or an unpickled copy opens its own
    connections.  Failures raise OSError with the errno of the cause.
    """

    def __init__(self, masters: str | None = None,
                 state_dir: Path | None = None,
                 config_file: Path | None = None, wait: float = 30,
                 token: str | None = None, token_file: Path | None = None,
                 access_key: str | None = None,
                 secret_key: str | None = None) -> None:
        if not wait > 0:
            raise ValueError("wait must be more than 0 seconds")
        self._arguments = (masters, state_dir, config_file, wait, token,
                           token_file, access_key, secret_key)
        # An older libacached accepts these fields only if they are NULL.
        secrets = (encode(value) if value else None
                   for value in (token, token_file, access_key, secret_key))
        options = COptions(encode(masters or ""), encode(state_dir or ""),
                           encode(config_file or ""),
                           math.ceil(min(wait * 1000, FOR_EVER_MS)), *secrets)
        handle = Handle(library().acached_disconnect)
        call(library().acached_connect, c.byref(options), c.sizeof(options),
             c.byref(handle))
        self._handle: Handle | None = handle

    def __reduce__(self) -> tuple[type[Cluster], tuple[object, ...]]:
        return type(self), self._arguments

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Disconnects once running calls finish and open files are closed."""
        self._handle = None

    def stat(self, path: Path) -> Stat:
        """Returns the attributes of a path; symbolic links are followed."""
        found = CStat()
        call(library().acached_stat, alive(self._handle, "cluster"),
             encode(path), c.byref(found), c.sizeof(found), path=path)
        return found.to_stat()

    def listdir(self, path: Path, *, refresh: bool = False) -> dict[str, Stat]:
        """Returns a directory's entries as a dict from name to attributes,
        sorted by name.  Symbolic links among the entries are not followed.
        With `refresh`, the master first lists the storage again."""
        cluster = alive(self._handle, "cluster")
        listing = Handle(library().acached_list_close, cluster)
        call(library().acached_list_refreshed if refresh
             else library().acached_list,
             cluster, encode(path), c.byref(listing), path=path)
        name, found, entries = c.c_char_p(), CStat(), []
        while call(library().acached_list_next, listing, c.byref(name),
                   c.byref(found), c.sizeof(found), path=path):
            entries.append((os.fsdecode(name.value or b""), found.to_stat()))
        return dict(sorted(entries))

    def open(self, path: Path) -> File:
        """Opens a file in binary mode.  For text, use io.TextIOWrapper."""
        return File(RawFile(self, path))

    def read(self, path: Path) -> bytes:
        """Reads one whole file."""
        return self.read_many([path])[0]

    @overload
    def read_many(self, paths: Iterable[Path], *,
                  return_errors: Literal[False] = False) -> list[bytes]: ...

    @overload
    def read_many(self, paths: Iterable[Path], *,
                  return_errors: Literal[True]) -> list[bytes | OSError]: ...

    def read_many(self, paths: Iterable[Path], *, return_errors: bool = False
                  ) -> list[bytes] | list[bytes | OSError]:
        """Reads whole files in parallel, and returns them in the given order.

        Raises the first error.  With `return_errors`, each error is returned in
        place of that file's contents instead.
        """
        if not return_errors:
            return [bytes(view) for view in self.view_many(paths)]
        results: list[bytes | OSError] = [
            result if isinstance(result, OSError) else bytes(result)
            for result in self._fetch(paths)]
        return results

    def view_many(self, paths: Iterable[Path]) -> list[memoryview]:
        """Like read_many(), but returns memoryviews and avoids a copy.  A
        buffer is reused only after its last view has been released."""
        views = []
        for result in self._fetch(paths):
            if isinstance(result, OSError):
                raise result
            views.append(result)
        return views

    def _fetch(self, paths: Iterable[Path], ranges: list[CRange] | None = None
               ) -> list[memoryview | OSError]:
        """Reads a batch, and retries the files that a signal interrupted."""
        if isinstance(paths, (str, bytes)):
            raise TypeError("expected a list of paths, not a single path")
        names = [encode(path) for path in paths]
        results = self._fetch_once(names, ranges)
        while again := [i for i, result in enumerate(results)
                        if isinstance(result, InterruptedError)]:
            retried = self._fetch_once([names[i] for i in again],
                                       ranges and [ranges[i] for i in again])
            for i, result in zip(again, retried):
                results[i] = result
        return results

    def _fetch_once(self, names: list[bytes], ranges: list[CRange] | None
                    ) -> list[memoryview | OSError]:
        array = (CItem * len(names))()
        items = array[:]
        for item, name in zip(items, names):
            item.path = name
        results: list[memoryview | OSError] = []
        explained = False  # The library has a message for the first error only.
        batch = alive(self._handle, "cluster"), array, c.sizeof(CItem)
        try:
            if ranges:
                call(library().acached_read_ranges, *batch,
                     (CRange * len(items))(*ranges), len(items))
            else:
                call(library().acached_read_many, *batch, len(items))
            for item in items:
                if not item.error:
                    results.append(Block.take(item))
                elif explained:
                    results.append(OSError(-item.error,
                                           os.strerror(-item.error),
                                           os.fsdecode(item.path)))
                else:
                    results.append(last_error(item.error, item.path))
                    explained = True
        except BaseException:
            for item in items:
                library().acached_free(item.buf)
            raise
        return results
