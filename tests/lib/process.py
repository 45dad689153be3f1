"""Keeps the processes of the tests cheap, and ends them with their parent."""

import ctypes
import shutil
import signal

PR_SET_PDEATHSIG = 1
M_TRIM_THRESHOLD, M_MMAP_THRESHOLD = -1, -3  # see mallopt(3)
SETPRIV = shutil.which("setpriv")  # Some tests start programs without a PATH.


def keep_freed_memory():
    """Lets malloc reuse large buffers.  By default it maps each one anew, and
    the page faults cost more CPU time than reading into the buffer does."""
    libc = ctypes.CDLL(None)
    libc.mallopt(M_MMAP_THRESHOLD, 32 << 20)
    libc.mallopt(M_TRIM_THRESHOLD, 128 << 20)


def die_with_parent():
    """A preexec_fn: the child gets SIGKILL when the thread that started it
    ends."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def tied(argv):
    """The command, tied to its parent as by die_with_parent().  subprocess can
    then use vfork(), which is much cheaper for a large parent."""
    return [SETPRIV, "--pdeathsig", "KILL", *argv]
