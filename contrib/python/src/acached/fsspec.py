"""A read-only fsspec file system for acached:// URLs.

A URL has no host: acached://images/1.png and acached:///images/1.png both mean
/images/1.png in the namespace.  This module caches nothing, not even listings.
"""

from __future__ import annotations

import datetime
import errno
import os
import posixpath
from typing import Any, NoReturn

from fsspec import AbstractFileSystem

from ._cluster import Cluster
from ._file import File
from ._library import Path, Stat

# This prefix stops the library from resolving a path through local mountpoints.
NAMESPACE = "acached:"
# These errors mean that the path does not exist.
ABSENT = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.EXDEV)


def _describe(path: str, stat: Stat) -> dict[str, Any]:
    kind = "file" if stat.is_file() else \
        "directory" if stat.is_dir() else "other"
    return {"name": path, "type": kind, "size": stat.size, "mode": stat.mode,
            "mtime": stat.mtime_ns / 1e9, "uid": stat.uid, "gid": stat.gid,
            "version": stat.version}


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

    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        path = self._strip_protocol(path)
        try:
            entries = [self._describe_entry(posixpath.join(path, name), stat)
                       for name, stat
                       in self.cluster.listdir(NAMESPACE + path).items()]
        except NotADirectoryError:
            entries = [self.info(path)]
        return entries if detail else [entry["name"] for entry in entries]

    def _open(self, path: str, mode: str = "rb", **options: Any) -> File:
        if mode != "rb":
            self._refuse()
        return self.cluster.open(NAMESPACE + self._strip_protocol(path))

    def cat_file(self, path: str, start: int | None = None,
                 end: int | None = None, **options: Any) -> bytes:
        with self._open(path) as file:
            start, end, _ = slice(start, end).indices(file.size)
            return file.pread(max(0, end - start), start)

    def cat(self, path: str | list[str], recursive: bool = False,
            on_error: str = "raise", **options: Any) -> Any:
        """Reads the files of a list or a pattern as one batch."""
        if options:  # These select a range, but a batch reads only whole files.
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
