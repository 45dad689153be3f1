"""Benchmarks later epochs over shards that are larger than the job's memory.

The readers and the system share one memory cgroup, as in a Slurm job.  Every
epoch has the same order, so that no shard is still in the page cache when its
turn comes, as in a far larger data set.

A process gets direct I/O from its third file on, and the targets count from
there: their reader has already made the epoch that fills the cache.  The row
with a new process for each epoch includes the first files, and has no target.

The rows "from disk" have one reader and no limit.  The shards' pages are
dropped before each pass, and acached has no passthrough.
"""

import contextlib
import tarfile

import kernels
from measure import in_turns, measured, medians, pick, ratio, target
from python_reader import PythonReader
from report import Figures
from settle import settle
from systems import Acached, Alluxio, Native, find
from two_hosts import memory_group
from world import MIB, Problem, drop_pages_below

TITLE = "Cached shards that are larger than memory: throughput, CPU time"
KEYS = ("case", "system")
SECOND = "shards larger than memory, second epoch"
LATER = "shards larger than memory, later epochs"
FRESH = "shards larger than memory, a new process for each epoch"
SHARDS, READERS = 24, 4
DISK_SHARDS = 8
# case: (the size of its reads, its kernel, its limit on CPU time ÷ local files)
FROM_DISK = {
    "from disk, reads of 1 MiB": (MIB, kernels.RUNNING, 2.5),
    "from disk, Python's default buffer": (tarfile.RECORDSIZE,
                                           kernels.RUNNING, 5),
    "from disk, reads of 1 MiB, as before Linux 6.9": (MIB, (6, 8), 7),
}


def shown(row):
    figures = Figures({"MB/s": row["MB/s"], "CPU µs per MiB": row["CPU us"]})
    if "S3 bytes / data" in row:
        figures["% fetched again"] = round(100 * row["S3 bytes / data"])
    return figures


def check_kills(group):
    if group.kills():
        raise Problem("the kernel killed a process for lack of memory")


def from_disk(world, reader):
    """Each row is the first pass after the one that has filled the cache."""
    rows = []
    data = world.spread("disk-shards", DISK_SHARDS, 1,
                        world.sizes.shard_mb * MIB, 1)

    def run_case(system, case, piece, kernel):
        def epoch():
            return reader.read(data, top=system.top, piece=piece)

        system.more_env = {**kernels.switches(kernel),
                           "ACACHED_TEST_NO_PASSTHROUGH": "1"}
        system.start(data)
        epoch()
        settle(world, system)
        for top in system.top, *system.stores():
            drop_pages_below(top)
        rows.append({"case": case, "system": system.name,
                     **measured(world, system, case, epoch)})
        world.say("%s, %s: %s" % (system.name, case, shown(rows[-1])))

    def run(_, system):
        for case, (piece, kernel, _) in FROM_DISK.items():
            run_case(system, case, piece, kernel)

    in_turns(world, [s for s in find(world)
                     if isinstance(s, (Native, Acached))], run)
    return rows


def beyond_memory(world):
    rows = []
    data = world.spread("shards", SHARDS, 1, world.sizes.shard_mb * MIB, 1)

    def epoch(system, reader, case=None):
        if case != FRESH:
            return reader.read(data, top=system.top, piece=MIB, threads=READERS)
        got = world.read("shards", system.top, data.list, READERS, MIB,
                         wrap=system.confine)
        return {**got, "operations": got["bytes"] / MIB}

    def run(_, system):
        """A round is one more epoch, as filling a cache takes long."""
        system.start(data)  # JuiceFS imports the files without the limit.
        settle(world, system)
        drop_pages_below(data.top)
        with contextlib.ExitStack() as stack:
            system.memory_mb = world.sizes.job_memory_mb
            group = memory_group(stack, system.memory_mb)
            system.confine = group.argv
            stack.callback(check_kills, group)
            stack.callback(system.destroy)
            system.start(data)
            reader = stack.enter_context(
                PythonReader(world, "shards.py", group.argv))
            epoch(system, reader)
            settle(world, system)
            for case in [SECOND] + [LATER] * world.rounds + [FRESH]:
                rows.append({"case": case, "system": system.name, **measured(
                    world, system, case, lambda: epoch(system, reader, case))})
                world.say("%s: %s" % (system.name, shown(rows[-1])))

    # Alluxio's heaps alone exceed the limit.
    in_turns(world, [s for s in find(world) if not isinstance(s, Alluxio)], run,
             rounds=1)
    return rows


def bench(world):
    rows = beyond_memory(world)
    if not world.brief:
        with PythonReader(world, "shards.py") as reader:
            rows += from_disk(world, reader)
    rows = [{**r, "shown": shown(r)} for r in medians(rows, KEYS)]
    limits = {LATER: 4, **{case: how[-1] for case, how in FROM_DISK.items()}}
    return rows, [
        target("CPU time ÷ local files",
               ratio(pick(rows, system="acached", case=case),
                     pick(rows, system="native", case=case), "CPU us"),
               limit, True, case=case) for case, limit in limits.items()]
