"""Measures what an epoch of a global shuffle costs the leader.  The master is
real, and each node is an emulated mountpoint (emulator/epochs.c).

One machine can hold neither a million connections nor the work of all nodes.
So there are only WORKERS workers, and an epoch is the sum of three parts:

* All nodes look up the first 1/FIRST of their files.  That touches every
  directory.
* One node in SAMPLE looks up the rest of its files, and stands for the others.
* All nodes read a whole tree of 1/SAMPLE of the size, whose names they have.
  That has the workers' calls, their block reports, and preloading.

In a part with only periodic calls, the time beyond the idle cost is noise,
which the sampling multiplies.  It is shown apart, as "us left out"."""

import collections
import contextlib
import shutil

from measure import pick, ratio, target, value
from scale_cluster import DIR_FILES, ScaleCluster
from scale_events import KEYS as SCALE_KEYS
from scale_job import Job
from scale_meter import names_of
from systems import RELEASES, available

TITLE = "A global shuffle: the leader's CPU time and calls for one epoch"
KEYS = SCALE_KEYS
ONCE = True
OURS, OLD = RELEASES
WORKERS, FIRST, SAMPLE = 4, 100, 100
KNOWN, UNLISTED, LATER = "names known", "names not listed", "later epoch"


class SampledJob(Job):
    def __init__(self, world, c, nodes):
        super().__init__(world, c, nodes, WORKERS)

    def look_up(self, seed):
        files, active = self.c.files("data"), -(-self.nodes // SAMPLE)

        def first():
            self.shuffle("data", seed, (0, files // FIRST), self.nodes)
            # A listing happens once, so it must not be part of the sample.
            if self.metric("acached_inodes") < files:
                self.c.fs("count", "/s3/data")

        return [self.cost(first, 1), self.cost(
            lambda: self.shuffle("data", seed, (files // FIRST, files), active),
            self.nodes / active)]

    def read_sample(self, seed):
        tree = "read%d" % self.nodes
        return self.read(tree, seed, self.c.files("data") / self.c.files(tree))


def make_row(job, system, case, lookups, reads):
    parts, us = [*lookups, reads], 1e6 / job.c.files("data")
    calls = sum((p.calls for p in parts), collections.Counter())
    row = {"case": case, "nodes": job.nodes, "system": system.name,
           "CPU s": sum(p.cpu_s for p in parts),
           "us per file": us * sum(p.main_s for p in parts),
           "us for reads": us * reads.main_s,
           "us left out": us * sum(p.left_out_s for p in parts),
           "calls": sum(calls.values()), "most calls": names_of(calls)}
    row["shown"] = ("%(us per file).2f us per file, %(us for reads).2f of them "
                    "for reads; %(calls)d calls" % row)
    job.world.say("%(system)s, %(nodes)d nodes, %(case)s: %(CPU s).1f s; "
                  "%(shown)s" % row)
    return row


def epochs(world, c, system, sizes):
    """The first job makes the leader list the names for the others."""
    c.start_masters()
    c.fs("ls", "/s3")
    for nodes in sizes:
        c.fs("loadMetadata", "-R", "/s3/read%d" % nodes)
    job = SampledJob(world, c, c.nodes)
    unlisted = job.look_up(1)
    for nodes in sizes:
        job.end()
        job = SampledJob(world, c, nodes)
        known, reads = job.look_up(1), job.read_sample(1)
        yield make_row(job, system, KNOWN, known, reads)
        if nodes != c.nodes:
            continue
        yield make_row(job, system, UNLISTED, unlisted, reads)
        if system is OURS:
            yield make_row(job, system, LATER, job.look_up(2),
                           job.read_sample(2))


def bench(world):
    dirs = -(-world.sizes.cached_files // DIR_FILES)
    small, large = min(world.sizes.nodes), max(world.sizes.nodes)
    trees = {"read%d" % nodes: (-(-dirs // SAMPLE), DIR_FILES)
             for nodes in world.sizes.nodes} | {"data": (dirs, DIR_FILES)}
    rows = []
    for system in available(world, RELEASES):
        with contextlib.closing(ScaleCluster(world, large, 1, trees)) as c:
            if system is OLD:
                c.cluster.program = shutil.which(system.program)
            rows += epochs(world, c, system,
                           world.sizes.nodes if system is OURS else [large])

    def row(case, nodes=large, system=OURS):
        return pick(rows, case=case, nodes=nodes, system=system.name)

    return rows, [
        target("CPU s, × that at %d nodes" % small,
               ratio(row(KNOWN), row(KNOWN, small), "CPU s"),
               1.5, True, case=KNOWN, nodes=large),
        *(target("main thread, × that of " + OLD.name,
                 ratio(row(case), row(case, system=OLD), "us per file"),
                 1.5, True, case=case, nodes=large)
          for case in (KNOWN, UNLISTED)),
        target("calls", value(row(LATER), "calls"), 0, True, case=LATER,
               nodes=large)]
