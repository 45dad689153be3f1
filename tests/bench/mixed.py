"""Benchmarks small cached reads while the same mountpoint is being written.

The main thread's share of the fuse process's CPU time shows how much of the
work more cores cannot take.  The time under the receivers' lock is serial too.
"""

import collections
import concurrent.futures
import contextlib
import os
import re
import threading
import time

import acached
from measure import in_turns, medians, pick, repeated, target, value
from report import Figures
from s3_model import INSTANT
from systems import RELEASES, available, cpu_of

TITLE = "Small reads beside a log"
KEYS = ("case", "system")
S3 = INSTANT  # It reads only cached files.
ALONE, BESIDE = "readers alone", "beside a log"
SHARE, LOCKED = "main thread's share", "share under the lock"
READERS, LOOPS, FILES, FILE_BYTES, LINES_PER_S = 8, 4, 400, 30000, 30
# A writable mountpoint treats younger files as possible lock files, and keeps
# their names out of the kernel's cache.  A real data set is older.
AGE_S = 31


@contextlib.contextmanager
def logging_to(path):
    def write():
        while not stop.wait(1 / LINES_PER_S):
            log.write(b"step 1 loss 0.5\n")

    stop = threading.Event()
    with open(path, "ab", 0) as log, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
        writer.result()


def fuse_seconds(system):
    pid = system.cluster.child("fuse")
    locked = re.findall(r"^acached_fuse_lock_seconds_total (\S+)",
                        system.metrics(), re.M)
    with open("/proc/%d/task/%d/schedstat" % (pid, pid)) as f:
        return collections.Counter({
            SHARE: int(f.read().split()[0]) / 1e9,
            LOCKED: sum(map(float, locked)), "all": cpu_of(pid)})


def bench(world):
    data, rows = world.spread("mixed", FILES, 1, FILE_BYTES, 1), []
    world.say("waiting %d s for the data set to age" % AGE_S)
    time.sleep(AGE_S)

    def measure(system, case):
        before = fuse_seconds(system)
        row = repeated(world, system, case, lambda: world.read(
            "epochs", system.top, data.list, READERS, 1, world.sizes.least_ms))
        used = fuse_seconds(system) - before
        rows.append({"case": case, "system": system.name, **row,
                     **{k: used[k] / used["all"] for k in (SHARE, LOCKED)}})
        world.say("%s, %s: %s" % (system.name, case, shown(rows[-1])))

    def run(_, system):
        system.start_with("--ufs", "s3://" + data.bucket, "-o", "writable",
                          "--set=fuse.loops=%d" % LOOPS,
                          *acached.s3_options(world.relay.endpoint))
        system.cluster.fs("load", "/")
        world.read("files", system.top, data.list, READERS, 1, 1)
        measure(system, ALONE)
        with logging_to(os.path.join(system.top, "train.log")):
            measure(system, BESIDE)

    in_turns(world, [cls(world) for cls in available(world, RELEASES)], run)
    rows = [{**r, "shown": shown(r)} for r in medians(rows, KEYS)]
    ours = pick(rows, case=BESIDE, system="acached")
    return rows, [target(SHARE, value(ours, SHARE), 0.2, True, case=BESIDE)]


def shown(row):
    return Figures({"CPU µs per file": row["CPU us"],
                    "main thread's share": "%.2f" % row[SHARE],
                    "share under the lock": "%.2f" % row[LOCKED]})
