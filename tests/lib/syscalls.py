"""System calls that Python does not offer with all their flags, or that a
Python lacks if it was built for an old glibc."""

import ctypes
import os

NOREPLACE, EXCHANGE = 1, 2
KEEP_SIZE, PUNCH_HOLE, COLLAPSE_RANGE, ZERO_RANGE = 1, 2, 8, 16
MFD_CLOEXEC = 1
SYS_PIDFD_OPEN = 434  # on all processors
libc = ctypes.CDLL(None, use_errno=True)


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def memfd_create(name):
    return checked(libc.memfd_create(name.encode(), MFD_CLOEXEC))


def pidfd_open(pid):
    return checked(libc.syscall(SYS_PIDFD_OPEN, pid, 0))


def rename2(old, new, flags):
    checked(libc.renameat2(-100, old.encode(), -100, new.encode(), flags))


def fallocate(fd, mode, offset, length):
    checked(libc.fallocate(fd, mode, ctypes.c_int64(offset),
                           ctypes.c_int64(length)))
