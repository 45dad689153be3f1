"""Object keys that are not ordinary paths, and the tree expected from them."""

import os

import doctable
import pytest

EMPTY = "an empty component"
DOTS = "the component . or .."
LONG = "a component of more than 255 bytes"
TWICE = "a directory of the name of a file"
MARKER = "bytes of the marker of a directory"


class Expected:
    """The tree expected for a set of keys, computed from the documented rules
    independently of acached's code."""

    def __init__(self, keys):
        self.keys = [k.encode() for k in keys]
        self.files, self.dirs, self.left_out = {}, {b""}, {}
        for key in self.keys:
            self.add(key)

    def why_not(self, at, component, last):
        if component == b"":
            return EMPTY
        if component in (b".", b".."):
            return DOTS
        if len(component) > 255:
            return LONG
        return TWICE if not last and at in self.keys else None

    def add(self, key):
        parts = key.split(b"/")
        for i, part in enumerate(parts):
            last = i + 1 == len(parts)
            at = b"/".join(parts[:i + 1])
            if last and i and part == b"":
                if body(key):
                    self.left_out[key] = MARKER
                return
            reason = self.why_not(at, part, last)
            if reason:
                self.left_out[at if last else at + b"/"] = reason
                return
            if not last:
                self.dirs.add(at)
        self.files[key] = body(key)


def body(key):
    """Distinct bytes for each key.  Directory markers but full/ are empty."""
    return b"" if key.endswith(b"/") and key != b"full/" else b"<%s>" % key


def table():
    """The manual's table: [(example keys, description, outcome), …]"""
    return [([eval(c, {"__builtins__": {}})  # pylint: disable=eval-used
              for c in doctable.code(r["for example"])], r["keys"],
             r["what becomes of them"])
            for r in doctable.rows("under-storage.md", "### Odd keys")]


def walk(top):
    files, dirs = {}, set()
    for where, _, names in os.walk(top, onerror=pytest.fail):
        dirs.add(os.path.relpath(where, top) if where != top else b"")
        for name in names:
            path = os.path.join(where, name)
            with open(path, "rb") as f:
                files[os.path.relpath(path, top)] = f.read()
    return files, dirs
