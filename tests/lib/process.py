"""Helpers that reduce the CPU cost of test processes, that signal them, and
that kill child processes when their parent exits."""

import contextlib
import ctypes
import os
import shutil
import signal

PR_SET_PDEATHSIG = 1
M_TRIM_THRESHOLD, M_MMAP_THRESHOLD = -1, -3  # see mallopt(3)
SETPRIV = shutil.which("setpriv")  # Some tests start programs without a PATH.


def keep_freed_memory():
    """Lets malloc reuse large buffers.  By default it maps fresh memory for
    each, and the page faults cost more CPU time than filling the buffer."""
    libc = ctypes.CDLL(None)
    libc.mallopt(M_MMAP_THRESHOLD, 32 << 20)
    libc.mallopt(M_TRIM_THRESHOLD, 128 << 20)


def send(pids, number):
    """Signals the processes that still exist: the end of one may end the next.
    Returns whether `pids` is empty."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)
    return not pids


def die_with_parent():
    """A preexec_fn: the child gets SIGKILL when the thread that started it
    ends."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def tied(argv):
    """Wraps a command so that it dies with its parent, like die_with_parent().
    Without a preexec_fn, subprocess can use vfork(), which is much cheaper for
    a large parent."""
    return [SETPRIV, "--pdeathsig", "KILL", *argv]
