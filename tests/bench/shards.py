"""Benchmarks later epochs over shards that are larger than the job's memory.

The readers and the system share one memory cgroup, as in a Slurm job.  Every
epoch has the same order, so that no shard is still in the page cache when its
turn comes, as in a far larger data set.
"""

import contextlib

from measure import in_turns, measured, medians, pick, ratio, target
from report import Figures
from settle import settle
from systems import Alluxio, find
from two_hosts import memory_group
from world import MIB, Problem, drop_pages_below

TITLE = "Cached shards that are larger than memory: throughput, CPU time"
KEYS = ("case", "system")
SECOND = "shards larger than memory, second epoch"
LATER = "shards larger than memory, later epochs"
SHARDS, READERS = 24, 4


def shown(row):
    figures = Figures({"MB/s": row["MB/s"], "CPU µs per MiB": row["CPU us"]})
    if "S3 bytes / data" in row:
        figures["% fetched again"] = round(100 * row["S3 bytes / data"])
    return figures


def check_kills(group):
    if group.kills():
        raise Problem("the kernel killed a process for lack of memory")


def bench(world):
    rows = []
    data = world.spread("shards", SHARDS, 1, world.sizes.shard_mb * MIB, 1)

    def epoch(system):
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
            epoch(system)
            settle(world, system)
            for case in [SECOND] + [LATER] * world.rounds:
                rows.append({"case": case, "system": system.name, **measured(
                    world, system, case, lambda: epoch(system))})
                world.say("%s: %s" % (system.name, shown(rows[-1])))

    # Alluxio's heaps alone exceed the limit.
    in_turns(world, [s for s in find(world) if not isinstance(s, Alluxio)], run,
             rounds=1)
    rows = [{**r, "shown": shown(r)} for r in medians(rows, KEYS)]
    ours, native = (pick(rows, system=name, case=LATER)
                    for name in ("acached", "native"))
    return rows, [target("CPU time ÷ local files",
                         ratio(ours, native, "CPU us"), 4, True, case=LATER)]
