"""Small helpers for tests that read and write files."""

import errno
import random
import struct

import pytest

MIB = 1 << 20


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
