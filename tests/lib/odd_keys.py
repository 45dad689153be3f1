"""Object keys that are not ordinary paths, and the tree expected from them."""

import os

import pytest

EMPTY = "empty path component"
DOTS = "path component is . or .."
LONG = "path component is longer than 255 bytes"
TWICE = "directory has the same name as a file"
MARKER = "directory marker contains data"

# (example keys, description, outcome).  For keys that are not simply shown, the
# description is the reason that the master logs.
KEYS = [
    (["a b", " x ", " ", "s p/in side"],
     "spaces, also leading and trailing", "shown"),
    (["a%20b", "a%b", "%2F", "%00", "a+b", "a#b", "a?b=c&d", "p%20q/%41+b",
      "a;b:c,d=e@f$g!h"],
     "characters that are special in URLs", "shown"),
    (["quote\"'<>&", "back\\slash", "star*[a-z]{b}~", "$(x)", "-rf"],
     "characters that are special in shells and markup", "shown"),
    (["\u00fc\u20ac", "e\u0301", "\u00e9", "\u6f22/\u5b57", "\U0001f600",
      "\ufffe", "\u2028/\uffff/x"],
     "Unicode, composed and decomposed", "shown"),
    (["new\nline", "\r\n", "tab\there", "\x01", "\x7f", "c\x02d/\x1f/f"],
     "control characters", "shown"),
    (["case", "CASE", "Case/x", "cASE/X", "cASE/x"],
     "names that differ in case", "shown"),
    ([("k" * 204 + "/") * 4 + "k" * 204, "l/" * 100 + "m" * 255,
      "\u00e9" * 127 + "x"],
     "keys of up to 1,024 bytes", "shown"),
    ([".hidden", "...", "..../..x/x.."],
     "leading dots, and more than two dots", "shown"),
    (["mark/", "mark/sub/"],
     "directory markers", "shown"),
    (["a//b", "a//c", "t//", "/lead", "/", "//"],
     EMPTY, "left out"),
    ([".", "..", "./a", "../a", "d/.", "d/../e"],
     DOTS, "left out"),
    (["n" * 256, "long/" + "n" * 256 + "/x", "\u00e9" * 128],
     LONG, "left out"),
    (["both", "both/in", "both/in/deep"],
     TWICE, "the file is shown"),
    (["full/"],
     MARKER, "an empty directory is shown"),
]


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


def walk(top):
    files, dirs = {}, set()
    for where, _, names in os.walk(top, onerror=pytest.fail):
        dirs.add(os.path.relpath(where, top) if where != top else b"")
        for name in names:
            path = os.path.join(where, name)
            with open(path, "rb") as f:
                files[os.path.relpath(path, top)] = f.read()
    return files, dirs
