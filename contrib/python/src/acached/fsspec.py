"""A read-only fsspec file system for acached:// URLs.

A URL has no host: acached://images/1.png and acached:///images/1.png both mean
/images/1.png in the namespace.  This module caches nothing, not even listings.

fsspec's base class treats most errors as missing files.  The methods here raise
them, so that an outage never looks like a smaller data set.
"""

from __future__ import annotations

import datetime
import errno
import fnmatch
import functools
import os
import posixpath
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NoReturn

from fsspec import AbstractFileSystem

from ._blockcache import CachedFile, RawCachedFile
from ._cluster import Cluster
from ._file import File
from ._library import CRange, Path, Stat, library

# This prefix stops the library from resolving a path through local mountpoints.
NAMESPACE = "acached:"
# These errors mean that the path does not exist.
ABSENT = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.EXDEV)
INT64_MAX = 2**63 - 1
# A longer range is not worth the copy that a batch makes.
BATCHED_MAX = 4 << 20


def _describe(path: str, stat: Stat) -> dict[str, Any]:
    kind = "file" if stat.is_file() else \
        "directory" if stat.is_dir() else "other"
    return {"name": path, "type": kind, "size": stat.size, "mode": stat.mode,
            "mtime": stat.mtime_ns / 1e9, "uid": stat.uid, "gid": stat.gid,
            "version": stat.version}


def _range(start: int | None, end: int | None) -> CRange:
    """ctypes would wrap huge bounds around."""
    return CRange(*(max(-INT64_MAX, min(bound, INT64_MAX)) for bound in
                    (start or 0, INT64_MAX if end is None else end)))


@functools.cache
def _cat_ranges_returns_errors() -> bool:
    """Older releases of fsspec raise them, whatever `on_error` says."""
    class Failing(AbstractFileSystem):
        def cat_file(self, *args: Any, **options: Any) -> NoReturn:
            raise FileNotFoundError

    try:
        Failing().cat_ranges(["/"], [0], [1])
    except FileNotFoundError:
        return False
    return True


def _may_contain(directory: str, pattern: str) -> bool:
    """Returns False only if no path below `directory` can match `pattern`."""
    for name, wanted in zip(filter(None, directory.split("/")),
                            filter(None, pattern.split("/"))):
        if "**" in wanted or "[" in wanted:  # fsspec's versions differ in "[".
            break
        if not fnmatch.fnmatchcase(name, wanted):
            return False
    return True


def _local_version(path: Any) -> tuple[int, int] | None:
    """Returns a value that changes when a local regular file is written."""
    if not isinstance(path, (str, os.PathLike)) or os.path.islink(path) or \
            not os.path.isfile(path):
        return None
    return os.path.getsize(path), os.stat(path).st_mtime_ns


class AcachedFileSystem(AbstractFileSystem):
    """An acached cluster.  Storage options are passed to acached.Cluster."""

    protocol = "acached"
    root_marker = "/"

    def __init__(self, masters: str | None = None,
                 state_dir: Path | None = None, config_file: Path | None = None,
                 wait: float = 30, token: str | None = None,
                 token_file: Path | None = None, access_key: str | None = None,
                 secret_key: str | None = None, **options: Any) -> None:
        super().__init__(**options)
        self.cluster = Cluster(masters, state_dir, config_file, wait, token,
                               token_file, access_key, secret_key)

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(one) for one in path]
        return "/" + super()._strip_protocol(path).lstrip("/")

    def _find_stat(self, path: str) -> Stat | None:
        """Returns None if the path does not exist.  Unlike fsspec's default, it
        raises other errors, so an outage does not look like a missing file."""
        try:
            return self.cluster.stat(NAMESPACE + self._strip_protocol(path))
        except OSError as e:
            if e.errno in ABSENT:
                return None
            raise

    def exists(self, path: str, **options: Any) -> bool:
        return self._find_stat(path) is not None

    def isfile(self, path: str) -> bool:
        stat = self._find_stat(path)
        return stat is not None and stat.is_file()

    def isdir(self, path: str) -> bool:
        stat = self._find_stat(path)
        return stat is not None and stat.is_dir()

    def info(self, path: str, **options: Any) -> dict[str, Any]:
        path = self._strip_protocol(path)
        return _describe(path, self.cluster.stat(NAMESPACE + path))

    def modified(self, path: str) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.info(path)["mtime"],
                                               datetime.timezone.utc)

    def _describe_entry(self, path: str, stat: Stat) -> dict[str, Any]:
        # Links to directories are not followed, so that a walk cannot loop.
        target = self._find_stat(path) if stat.is_symlink() else None
        return _describe(path, target if target and target.is_file() else stat)

    def ls(self, path: str, detail: bool = True, refresh: bool = False,
           **options: Any) -> list[Any]:
        path = self._strip_protocol(path)
        try:
            listed = self.cluster.listdir(NAMESPACE + path, refresh=refresh)
            entries = [self._describe_entry(posixpath.join(path, name), stat)
                       for name, stat in listed.items()]
        except NotADirectoryError:
            entries = [self.info(path)]
        return entries if detail else [entry["name"] for entry in entries]

    def _list_for_walk(self, path: str, siblings: set[str] | None,
                       refresh: bool) -> list[Any] | None:
        """Returns None for a missing directory, unless it may have been renamed
        since its parent was listed with the directories `siblings`."""
        try:
            return self.ls(path, refresh=refresh)
        except OSError as e:
            if e.errno not in ABSENT:
                raise
        if siblings is not None and any(
                entry["type"] == "directory" and entry["name"] not in siblings
                for entry in self._list_for_walk(posixpath.dirname(path), None,
                                                 refresh) or []):
            raise OSError(errno.ESTALE, "the directory may have been renamed "
                          "during the walk; try again", path)
        return None

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True,
             on_error: str | Callable[[OSError], object] | None = None, *,
             detail: bool = False, refresh: bool = False, _pattern: str = "",
             **options: Any) -> Iterator[tuple[str, Any, Any]]:
        """By default, raises every error except that a directory is missing.
        find(), glob(), du() and all recursive calls are built on this."""
        def visit(top: str, depth: int,
                  siblings: set[str] | None) -> Iterator[tuple[str, Any, Any]]:
            try:
                entries = self.ls(top, refresh=refresh) if on_error else \
                    self._list_for_walk(top, siblings, refresh)
            except OSError as e:
                if callable(on_error):
                    on_error(e)
                elif on_error in (None, "raise"):
                    raise
                return
            if entries is None:
                return
            dirs: Any = {}
            files: Any = {}
            for entry in entries:  # A file lists itself, with the name "".
                group = dirs if entry["type"] == "directory" else files
                group[entry["name"][len(top):].lstrip("/")] = entry
            known = {entry["name"] for entry in dirs.values()}
            if not detail:
                dirs, files = list(dirs), list(files)
            if topdown:
                yield top, dirs, files
            for name in dirs if maxdepth is None or depth < maxdepth else ():
                below = posixpath.join(top, name)
                if _may_contain(below, _pattern):
                    yield from visit(below, depth + 1, known)
            if not topdown:
                yield top, dirs, files

        return visit(self._strip_protocol(path), 1, None)

    def glob(self, path: str, *arguments: Any, **options: Any) -> Any:
        """Skips the directories that cannot match, and so their errors."""
        return super().glob(path, *arguments, **options,
                            _pattern=self._strip_protocol(path))

    def get_file(self, rpath: str, lpath: Any = None, *arguments: Any,
                 **options: Any) -> None:
        """Removes an incomplete copy, which simplecache:: would serve."""
        before = _local_version(lpath)
        try:
            super().get_file(rpath, lpath, *arguments, **options)
        except BaseException:
            if _local_version(lpath) not in (None, before):
                os.remove(lpath)
            raise

    def _open(self, path: str, mode: str = "rb", block_size: int | None = None,
              **options: Any) -> File:
        if mode != "rb":
            self._refuse()
        path = self._strip_protocol(path)
        if options.get("cache_type") == "none":  # blockcache:: passes this.
            return CachedFile(RawCachedFile(self.cluster, NAMESPACE + path),
                              path, block_size or self.blocksize)
        return self.cluster.open(NAMESPACE + path)

    def cat_file(self, path: str, start: int | None = None,
                 end: int | None = None, **options: Any) -> bytes:
        wanted = _range(start, end)
        longest = -wanted.start if wanted.start < 0 else \
            INT64_MAX if wanted.end < 0 else wanted.end - wanted.start
        # Opening the file would also read its first bytes.
        if longest <= BATCHED_MAX and hasattr(library(), "acached_read_ranges"):
            [data] = self.cat_ranges([path], start, end, on_error="raise")
            return bytes(data)
        with self._open(path) as file:
            start, end, _ = slice(start, end).indices(file.size)
            return file.pread(max(0, end - start), start)

    def cat_ranges(self, paths: list[str], starts: Any, ends: Any,
                   max_gap: int | None = None, on_error: str = "return",
                   **options: Any) -> Any:
        """Reads exactly these ranges, as one batch."""
        if not hasattr(library(), "acached_read_ranges"):
            return super().cat_ranges(paths, starts, ends, max_gap,
                                      on_error=on_error, **options)
        if not isinstance(paths, list):
            raise TypeError("expected a list of paths")
        starts, ends = (list(bounds) if isinstance(bounds, Iterable) else
                        [bounds] * len(paths) for bounds in (starts, ends))
        if not len(paths) == len(starts) == len(ends):
            raise ValueError("paths, starts and ends differ in length")
        results: list[Any] = self.cluster._fetch(
            [NAMESPACE + self._strip_protocol(path) for path in paths],
            list(map(_range, starts, ends)))
        for i, result in enumerate(results):
            if not isinstance(result, OSError):
                results[i] = bytes(result)
            elif on_error != "return" or not _cat_ranges_returns_errors():
                raise result
        return results

    def cat(self, path: str | list[str], recursive: bool = False,
            on_error: str = "raise", **options: Any) -> Any:
        """Reads the files of a list or a pattern as one batch."""
        if options:  # These select a range.
            return super().cat(path, recursive, on_error, **options)
        paths = self.expand_path(path, recursive=recursive)
        if paths == [self._strip_protocol(path)]:
            return self.cat_file(paths[0])
        results = self.cluster.read_many([NAMESPACE + one for one in paths],
                                         return_errors=True)
        found = {}
        for one, result in zip(paths, results):
            if recursive and isinstance(result, IsADirectoryError):
                continue
            if isinstance(result, bytes) or on_error == "return":
                found[one] = result
            elif on_error == "raise":
                raise result
        return found

    def _refuse(self, *arguments: Any, **options: Any) -> NoReturn:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS))

    mkdir = makedirs = rmdir = rm = rm_file = cp_file = mv = touch = _refuse
