"""Runs `acached mount` and `acached unmount`."""

from __future__ import annotations

import os
import pathlib
import subprocess
import sys
from collections.abc import Mapping, Sequence

from ._library import Path
from ._program import find_program


class MountError(OSError):
    """A command has failed with the exit status `status`."""

    status = 0


def _run(arguments: Sequence[str], given: str = "") -> None:
    """Passes messages to sys.stderr, which is the cell in a notebook."""
    errors = []
    with subprocess.Popen([find_program(), *arguments], stdin=subprocess.PIPE,
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                          bufsize=0) as command:
        assert command.stdin and command.stderr
        try:
            try:
                command.stdin.write(os.fsencode(given))
            except BrokenPipeError:
                pass  # The command says why it has ended.
            command.stdin.close()
            for raw in command.stderr:
                line = raw.decode(errors="replace")
                if line.startswith("acached: ") or ": warning: " in line:
                    print(line, end="", file=sys.stderr, flush=True)
                else:
                    errors.append(line)
        except BaseException:
            command.kill()
            raise
    if command.returncode:
        error = MountError("".join(errors).strip() or
                           f"acached ended with status {command.returncode}")
        error.status = command.returncode
        raise error
    print("".join(errors), end="", file=sys.stderr)  # of an earlier mount


def _expand(path: Path) -> str:
    return os.path.expanduser(os.fsdecode(path))


def _is_served(folder: str) -> bool:
    try:
        os.statvfs(folder)  # A dead mountpoint may still answer stat().
    except OSError:
        return False
    return os.path.ismount(os.path.realpath(folder))


class Mount:
    """The result of mount().  You can use it as the path of the folder."""

    def __init__(self, path: pathlib.Path, is_new: bool, quiet: bool,
                 scratch: bool = False) -> None:
        self.path = path
        self._is_new = is_new
        self._quiet = quiet
        self._scratch = scratch
        self._has_ended = False

    def unmount(self) -> None:
        """Like acached.unmount(), but does nothing after its first success."""
        if not self._has_ended:
            unmount(self.path, quiet=self._quiet)
            self._has_ended = True

    def __enter__(self) -> Mount:
        return self

    def __exit__(self, *exception: object) -> None:
        # Other code relies on an earlier mount, and would write below it.
        if not self._is_new and not self._has_ended:
            self._persist("--strict")
            return
        try:
            self.unmount()
        except MountError:
            if _is_served(str(self.path)):  # It is in use.
                self._persist()
            raise

    def _persist(self, *flags: str) -> None:
        if not (self._scratch or os.statvfs(self.path).f_flag & os.ST_RDONLY):
            _run(["fs", "persist", *flags, str(self.path)])

    def __fspath__(self) -> str:
        return str(self.path)

    __str__ = __fspath__

    def __truediv__(self, name: str | os.PathLike[str]) -> pathlib.Path:
        return self.path / name

    def __repr__(self) -> str:
        return f"<acached.Mount at {self.path}>"


def mount(storage: Path, folder: Path, *, read_only: bool = False,
          scratch: bool = False, refresh: str | float | None = None,
          cache_dir: Path | None = None, cache_size: str | int | None = None,
          options: Mapping[str, object] | None = None,
          flags: Sequence[str] = (), quiet: bool = False) -> Mount:
    """Shows `storage`, a URI or a directory, in `folder`; see acached-mount(1).

    The mount outlives this process, and repeating the call succeeds.  The end
    of a `with` block persists all writes.  It also unmounts, unless the folder
    was mounted before the call.  It raises MountError if the uploads make no
    progress for the --persist-timeout of `flags`; the writes are kept then.

    With `scratch`, the storage is never changed, but the folder takes new files
    until it is unmounted.

    `refresh` is a time such as "30s", or a number of seconds.  `options` are
    those of the storage, and appear in no command line; one that is None is
    left out.  `flags` are further arguments of the command.  A failure raises
    MountError.
    """
    if isinstance(flags, str):
        raise TypeError('flags must be a list, such as ["-o", "dataset"]')
    lines = [f"{key}={str(value).lower() if isinstance(value, bool) else value}"
             .strip() for key, value in (options or {}).items()
             if value is not None]
    if any("\n" in line for line in lines):
        raise ValueError("each of the options must fit on one line")
    if isinstance(refresh, (int, float)):
        refresh = f"{round(refresh * 1000)}ms" if refresh else "0"
    values = {"refresh": refresh, "cache-size": cache_size,
              "cache-dir": None if cache_dir is None else _expand(cache_dir),
              "option-file": "/dev/stdin" if lines else None}
    arguments = [f"--{name}={value}" for name, value in values.items()
                 if value is not None]
    if read_only:
        arguments.append("--read-only")
    if scratch:
        arguments.append("--scratch")
    if quiet:
        arguments.append("--quiet")
    point = _expand(folder)
    is_new = not _is_served(point)
    _run(["mount", *arguments, *flags, "--", _expand(storage), point],
         "\n".join(lines))
    return Mount(pathlib.Path(point).resolve(), is_new, quiet,
                 scratch or "--scratch" in flags)


def unmount(folder: Path, *, quiet: bool = False) -> None:
    """Persists all writes, and ends the mount; see acached-unmount(1).

    Raises MountError if the folder is in use, or if a write is not persisted.
    """
    _run(["unmount", *(["--quiet"] if quiet else []), "--", _expand(folder)])
