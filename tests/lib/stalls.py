"""Runs a command while pausing random threads, to expose races in tests.

    apart.py python3 stalls.py COMMAND [ARGUMENT...]

A busy machine sometimes leaves a thread without CPU time for a moment.  This
program makes that frequent: it pauses one thread after another, of acached, of
Python or of a test program.  It uses ptrace, because SIGCONT would also resume
a process that a test has stopped.  It runs only under apart.py, where all
visible processes belong to COMMAND.
"""

import ctypes
import multiprocessing
import os
import random
import subprocess
import sys
import time

PROGRAMS = ("acached", "python", "test_")  # prefixes of executables' names
MEAN_PAUSE_S, LONGEST_PAUSE_S = 0.08, 0.4
GAP_S = 0.02
MAIN_THREAD_SHARE = 0.7  # The main thread runs the event loop.

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WAIT_ALL = 0x40000000  # __WALL
libc = ctypes.CDLL(None)


def ptrace(request, tid, data=0):
    """Returns whether the request succeeded."""
    return libc.ptrace(*map(ctypes.c_long, (request, tid, 0, data))) == 0


def pause(tid, seconds):
    """Pauses a thread, unless it is gone or is traced already."""
    if not ptrace(PTRACE_SEIZE, tid):
        return
    ptrace(PTRACE_INTERRUPT, tid)
    try:
        status = os.waitpid(tid, WAIT_ALL)[1]
        if not os.WIFSTOPPED(status):
            return
        time.sleep(seconds)
        # A stop without a ptrace event holds a signal, which must go on.
        signal = 0 if status >> 16 else os.WSTOPSIG(status)
        if not ptrace(PTRACE_DETACH, tid, signal):
            os.waitpid(tid, WAIT_ALL)  # It was killed meanwhile.
    except ChildProcessError:
        pass


def choose_thread():
    """The id of a random thread to pause, or None."""
    pids = [int(name) for name in os.listdir("/proc") if name.isdigit()]
    pid = random.choice(pids)
    try:
        program = os.path.basename(os.readlink("/proc/%d/exe" % pid))
        if pid in (os.getpid(), os.getppid()) or \
                not program.startswith(PROGRAMS):
            return None
        tid = pid if random.random() < MAIN_THREAD_SHARE else \
            int(random.choice(os.listdir("/proc/%d/task" % pid) or [pid]))
        with open("/proc/%d/task/%d/wchan" % (pid, tid)) as f:
            # A pause would interrupt a FUSE request, as a signal does.
            return None if f.read() == "request_wait_answer" else tid
    except OSError:
        return None


def pause_threads():
    while True:
        tid = choose_thread()
        if tid:
            pause(tid, min(random.expovariate(1 / MEAN_PAUSE_S),
                           LONGEST_PAUSE_S))
        time.sleep(GAP_S if tid else GAP_S / 10)


def main(argv):
    if not argv or "TESTS_OWN_ETC_HOSTS" not in os.environ:
        print(__doc__.strip(), file=sys.stderr)
        return 2
    multiprocessing.Process(target=pause_threads, daemon=True).start()
    status = subprocess.call(argv)
    return status if status >= 0 else 128 - status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
