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
import time

import acached
from measure import pick, ratio, target, value
from scale_cluster import DIR_FILES, HANG_S, Emulators, ScaleCluster
from scale_events import KEYS as SCALE_KEYS, WAVE
from scale_meter import Interval, Sample, names_of
from systems import Acached, available

TITLE = "A global shuffle: the leader's CPU time and calls for one epoch"
KEYS = SCALE_KEYS
ONCE = True
WORKERS, FIRST, SAMPLE = 4, 100, 100
REPORT_S = 2  # until the last block reports have arrived
KNOWN, UNLISTED, LATER = "names known", "names not listed", "later epoch"

Cost = collections.namedtuple("Cost", "main_s cpu_s left_out_s calls")


class Unshared(Acached):
    """The last release whose leader serves all names."""

    name = "acached 0.5.0"
    program = "acached-0.5.0"


def main_thread_s(node):
    with open("/proc/%d/schedstat" % node.pid) as f:
        return int(f.read().split()[0]) / 1e9


class Job:
    """Nodes with empty name caches."""

    def __init__(self, world, c, nodes):
        self.world, self.c, self.nodes = world, c, nodes
        (self.leader,) = c.masters.nodes.values()
        c.workers.start(range(WORKERS))
        acached.wait_for("the workers", lambda: self.metric(
            "acached_workers") == WORKERS, HANG_S, 0.1)
        for first in range(0, nodes, WAVE):
            c.mountpoints.run("mount",
                              "%d-%d" % (first, min(first + WAVE, nodes) - 1))
        time.sleep(world.sizes.idle_s)
        self.idle = self.measure(lambda: time.sleep(world.sizes.idle_s))

    def end(self):
        c = self.c
        c.mountpoints.close()
        c.mountpoints = Emulators(self.world, c.cluster, "mountpoints", c.nodes)
        c.workers.kill("0-%d" % (WORKERS - 1))

    def metric(self, name):
        return self.leader.metrics("master")[name]

    def measure(self, work):
        before, main_s = Sample(self.leader), main_thread_s(self.leader)
        work()
        main_s = main_thread_s(self.leader) - main_s
        interval = Interval(before, Sample(self.leader))
        interval.main_s = main_s
        return interval

    def cost(self, work, times):
        """Beyond that of the idle cluster."""
        part = self.measure(work)
        calls, share = part.event_calls(), part.seconds / self.idle.seconds
        self.world.say("  %.0f s: main thread %.2f s, idle %.2f s; %s" % (
            part.seconds, part.main_s, share * self.idle.main_s,
            names_of(calls)))
        main_s = times * (part.main_s - share * self.idle.main_s)
        cpu_s = times * (part.cpu_s - share * self.idle.cpu_s)
        if not calls:
            return Cost(0, 0, main_s, calls)
        return Cost(max(0, main_s), max(0, cpu_s), 0,
                    collections.Counter({name: round(times * n)
                                         for name, n in calls.items()}))

    def shuffle(self, tree, seed, places, active, reads=False):
        self.c.mountpoints.run("shuffle", "%s,%d,%d,%d,%d,%d,%d,%d" % (
            tree, self.c.files(tree), self.nodes, seed, *places, active, reads))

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

    def read(self, seed):
        tree = "read%d" % self.nodes
        files = self.c.files(tree)

        def work():
            self.shuffle(tree, seed, (0, files), self.nodes, reads=True)
            time.sleep(REPORT_S)

        self.shuffle(tree, seed, (0, files), self.nodes)
        return self.cost(work, self.c.files("data") / files)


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
    job = Job(world, c, c.nodes)
    unlisted = job.look_up(1)
    for nodes in sizes:
        job.end()
        job = Job(world, c, nodes)
        known, reads = job.look_up(1), job.read(1)
        yield make_row(job, system, KNOWN, known, reads)
        if nodes != c.nodes:
            continue
        yield make_row(job, system, UNLISTED, unlisted, reads)
        if system is Acached:
            yield make_row(job, system, LATER, job.look_up(2), job.read(2))


def bench(world):
    dirs = -(-world.sizes.cached_files // DIR_FILES)
    small, large = min(world.sizes.nodes), max(world.sizes.nodes)
    trees = {"read%d" % nodes: (-(-dirs // SAMPLE), DIR_FILES)
             for nodes in world.sizes.nodes} | {"data": (dirs, DIR_FILES)}
    rows = []
    for system in available(world, (Acached, Unshared)):
        with contextlib.closing(ScaleCluster(world, large, 1, trees)) as c:
            if system is Unshared:
                c.cluster.program = shutil.which(system.program)
            rows += epochs(world, c, system,
                           world.sizes.nodes if system is Acached else [large])

    def row(case, nodes=large, system=Acached):
        return pick(rows, case=case, nodes=nodes, system=system.name)

    return rows, [
        target("CPU s, × that at %d nodes" % small,
               ratio(row(KNOWN), row(KNOWN, small), "CPU s"),
               1.5, True, case=KNOWN, nodes=large),
        *(target("main thread, × that of " + Unshared.name,
                 ratio(row(case), row(case, system=Unshared), "us per file"),
                 limit, True, case=case, nodes=large)
          for case, limit in ((KNOWN, 1 / 20), (UNLISTED, 1 / 5))),
        target("calls", value(row(LATER), "calls"), 0, True, case=LATER,
               nodes=large)]
