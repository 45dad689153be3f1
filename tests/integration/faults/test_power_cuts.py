"""Nothing that was acknowledged is lost when the power of a host is cut under
writers.  POWER_CUT_SEED chooses other operations."""

import concurrent.futures
import contextlib
import itertools
import multiprocessing
import os
import random
import signal
import subprocess
import threading

import acached
import pytest
from acached import wait_for
from power_cuts import Disk, Writer, differences, files_below

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not os.path.exists("/dev/loop-control"),
    reason="a loop device needs root")

# The disk of the master's state, of the cache and of the storage.  Disks of
# their own are the strictest: on one ext4, any fsync commits every name.
LAYOUTS = {"three_disks": ("a", "b", "c"),
           "one_disk": ("a", "a", "a"),
           "storage_outside": ("a", "a", None)}
# One writer each; the name is that of its directory.
WRITE_TYPES = {"async1": "async_through", "async2": "async_through",
               "sync": "cache_through", "through": "through",
               "cached": "must_cache"}
WAITING_TYPES = ("cache_through", "through")

# For LD_PRELOAD: syncs below the cache directory do nothing.
NO_SYNC = """
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
int fsync(int fd)
{
    char link[32], path[4096] = "";
    sprintf(link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, "/b/cache"))
        return 0;
    return syscall(SYS_fsync, fd);
}
int fdatasync(int fd) { return fsync(fd); }
"""


class Host:
    """All roles of a cluster, their disks, and the writers."""

    def __init__(self, cluster, layout):
        self.cluster = c = cluster
        self.rng = random.Random(os.environ.get("POWER_CUT_SEED", "") +
                                 os.path.basename(c.dir))
        state, cache, storage = LAYOUTS[layout]
        self.disks = [Disk(os.path.join(c.dir, name))
                      for name in sorted({state, cache, storage} - {None})]
        c.state = os.path.join(c.dir, state, "state")
        c.storage = os.path.join(c.dir, storage or "", "storage")
        os.mkdir(c.storage)
        subprocess.run(["sync", c.storage, os.path.dirname(c.storage)],
                       check=True)
        self.argv = ["--role=master,worker,fuse", "--state", c.state, "--set",
                     "worker.dirs=%s/%s/cache=256M" % (c.dir, cache), "-o",
                     "writable", "--ufs", "file://" + c.storage, c.mountpoint]
        self.writers = {}

    def start(self):
        self.cluster.spawn(*self.argv).wait_ready(60)

    def make_writers(self):
        for name, write_type in WRITE_TYPES.items():
            self.writers[name] = Writer(self.cluster.at(name),
                                        self.rng.random())
            self.cluster.fs("setWriteType", "/" + name, write_type)

    def kill(self):
        """kill_tree() alone would miss a process that is just starting."""
        for started in self.cluster.started:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(started.pid, signal.SIGKILL)
        self.cluster.kill_tree()

    def cut(self, processes_first):
        """The kill and the cuts cannot be simultaneous.  A kill first lets the
        system calls in flight end, and a cut first makes them fail.  The
        master's disk goes first, so it cannot record that the others fail."""
        if processes_first:
            self.kill()
        for disk in self.disks:
            disk.cut()
        self.kill()
        acached.clear_mounts(self.cluster.mountpoint)

    def reboot(self):
        for disk in self.disks:
            disk.reboot()

    def write_and_cut(self, persisting):
        """A restarted master persists nothing until the fencing leases of its
        predecessor have expired.  Unless that has happened (`persisting`), the
        cut does not wait for the writers that wait for the storage."""
        off, writers = threading.Event(), self.writers.values()
        goals = {w: w.acknowledged + self.rng.randrange(1, 8)
                 for name, w in self.writers.items()
                 if persisting or WRITE_TYPES[name] not in WAITING_TYPES}
        for w in writers:
            w.start(off)
        try:
            # Uploads in the background would begin only after 2 s.
            self.cluster.spawn("fs", "persist", "--state", self.cluster.state,
                               "/async1")
            wait_for("writes", lambda: any(w.failure for w in writers) or all(
                w.acknowledged >= n for w, n in goals.items()), 90, 0.003)
        finally:
            off.set()
            self.cut(self.rng.random() < 0.5)
        for w in writers:
            w.join()
        self.reboot()

    def cut_during_recovery(self):
        started = self.cluster.spawn(*self.argv)
        started.seen.wait(self.rng.random() / 5)
        self.cut(self.rng.random() < 0.5)
        self.reboot()

    def verify_storage(self):
        """Also frees the cache, so that the next cut finds fetched files."""
        self.cluster.fs("persist", "/", seconds=120)
        for name, w in self.writers.items():
            # A new file that was never closed is persisted only by name.
            for empty in [n for n, data in w.files.items() if not data]:
                self.cluster.fs("persist", "--unclosed",
                                "/%s/%s" % (name, empty))
            stored = files_below(os.path.join(self.cluster.storage, name))
            assert not differences(stored, w.files), name
        self.cluster.fs("free", "/")

    def run(self, rounds, period):
        """Compares the storage too, after the last round and every `period`
        rounds before it.  Returns the number of acknowledged operations."""
        self.start()
        self.make_writers()
        persisting = True
        for left in reversed(range(rounds)):
            self.write_and_cut(persisting)
            if self.rng.randrange(4) == 0:
                self.cut_during_recovery()
            self.start()
            for w in self.writers.values():
                w.verify()
            persisting = left % period == 0
            if persisting:
                self.verify_storage()
        return sum(w.acknowledged for w in self.writers.values())


def run_host(cluster, layout, rounds, period):
    try:
        return Host(cluster, layout).run(rounds, period)
    except Exception as e:
        logs = "".join(started.tail() for started in cluster.started)
        raise AssertionError("%s: %r\n%s" % (cluster.dir, e, logs)) from e


def run_hosts(clusters, hosts, rounds, period):
    """Independent hosts run in parallel, since each mostly waits for leases."""
    with concurrent.futures.ProcessPoolExecutor(
            hosts, multiprocessing.get_context("fork")) as pool:
        runs = [pool.submit(run_host, clusters("%s%d" % (layout, i)), layout,
                            rounds, period)
                for i, layout in zip(range(hosts), itertools.cycle(LAYOUTS))]
    for run in runs:
        print(run.exception() or "a host has lost nothing")
    print("%d rounds, %d acknowledged operations" % (
        hosts * rounds, sum(run.result() for run in runs)))


def test_20_power_cuts_lose_nothing(clusters):
    run_hosts(clusters, hosts=4, rounds=5, period=3)


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_500_power_cuts_lose_nothing(clusters):
    run_hosts(clusters, hosts=10, rounds=50, period=2)


def test_power_cuts_expose_a_missing_fsync(cluster, workdir):
    library = os.path.join(workdir, "no_sync.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-x", "c", "-o", library, "-"],
                   input=NO_SYNC, text=True, check=True)
    host = Host(cluster, "three_disks")
    host.start()
    host.make_writers()
    host.cut(True)
    host.reboot()
    cluster.spawn(*host.argv, env=cluster.env(LD_PRELOAD=library)).wait_ready()
    host.write_and_cut(False)
    host.start()
    with pytest.raises((AssertionError, OSError)) as e:
        for w in host.writers.values():
            w.verify()
    print(e.value)
