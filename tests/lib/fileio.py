"""Small helpers for tests that read and write files."""

import contextlib
import errno
import os
import random
import stat
import struct

import pytest

MIB = 1 << 20


def common_length(a, b):
    """The length of the prefix that two sequences share."""
    return next((i for i, (x, y) in enumerate(zip(a, b)) if x != y),
                min(len(a), len(b)))


def errno_of(call, *args):
    with pytest.raises(OSError) as e:
        call(*args)
    return errno.errorcode[e.value.errno]


def put(path, data, mode="wb"):
    with open(path, mode) as f:
        f.write(data)


def get(path):
    with open(path, "rb") as f:
        return f.read()


def paths_below(top):
    """Returns all paths below `top`.  Unlike Path.rglob(), it tolerates
    directories that are removed meanwhile."""
    return sorted(os.path.join(where, name)
                  for where, dirs, files in os.walk(top)
                  for name in dirs + files)


def files_below(top):
    """Returns {path: os.stat_result} of the regular files below `top`, except
    those that are removed meanwhile."""
    found = {}
    for path in paths_below(top):
        with contextlib.suppress(FileNotFoundError):
            found[path] = os.lstat(path)
    return {path: st for path, st in found.items() if stat.S_ISREG(st.st_mode)}


def noise(n, seed=0):
    return random.Random(seed).randbytes(n)


ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"


def acl(uid, bits):
    """A POSIX ACL xattr: rwx for the owner, `bits` for `uid`, none for
    others."""
    entries = [(1, 7, -1), (2, bits, uid), (4, 0, -1), (16, bits, -1),
               (32, 0, -1)]
    return struct.pack("<I", 2) + b"".join(
        struct.pack("<HHi", *e) for e in entries)
