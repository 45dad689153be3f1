"""Runs a command under a seccomp filter that refuses every system call newer
than Linux 4.18.

    old_kernel.py ENOSYS COMMAND...    as that kernel does
    old_kernel.py EPERM COMMAND...     as an old container profile does
"""

import ctypes
import errno
import os
import signal
import struct
import sys

from syscalls import checked, libc

# On x86-64 and on arm64, the calls that were added later start at this number.
FIRST_NEW, CLONE3 = 424, 435
LOAD, IF_EQUAL, IF_AT_LEAST, RETURN = 0x20, 0x15, 0x35, 0x06
ALLOW, FAIL = 0x7fff0000, 0x50000
PR_SET_SECCOMP, MODE_FILTER = 22, 2


def refuse_new_calls(error):
    """It needs root, because it leaves set-user-ID programs working."""
    steps = [(LOAD, 0, 0, 0),
             (IF_AT_LEAST, 1, 0, FIRST_NEW),
             (RETURN, 0, 0, ALLOW),
             # After EPERM from clone3, glibc starts no thread in any program.
             (IF_EQUAL, 0, 1, CLONE3),
             (RETURN, 0, 0, FAIL | errno.ENOSYS),
             (RETURN, 0, 0, FAIL | error)]
    code = ctypes.create_string_buffer(
        b"".join(struct.pack("HBBI", *step) for step in steps))
    checked(libc.prctl(PR_SET_SECCOMP, ctypes.c_ulong(MODE_FILTER),
                       struct.pack("HP", len(steps), ctypes.addressof(code))))
    assert libc.syscall(FIRST_NEW, -1, 0, 0, 0) == -1
    assert ctypes.get_errno() == error


def prefix(error):
    """The words to put before a command."""
    return [sys.executable, "-SB", os.path.abspath(__file__), error]


if __name__ == "__main__":
    refuse_new_calls(getattr(errno, sys.argv[1]))
    for ignored_by_python in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(ignored_by_python, signal.SIG_DFL)
    os.execvp(sys.argv[2], sys.argv[2:])
