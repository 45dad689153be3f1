"""A job of emulated mountpoints that shuffle a tree (emulator/epochs.c), and
what it costs a lone master."""

import collections
import time

import acached
from scale_cluster import HANG_S, Emulators
from scale_events import WAVE
from scale_meter import Interval, Sample, names_of

REPORT_S = 2  # until the last block reports have arrived

Cost = collections.namedtuple("Cost", "main_s cpu_s left_out_s calls")


def main_thread_s(node):
    with open("/proc/%d/schedstat" % node.pid) as f:
        return int(f.read().split()[0]) / 1e9


class Job:
    """Nodes with empty name caches."""

    def __init__(self, world, c, nodes, workers):
        self.world, self.c, self.nodes, self.workers = world, c, nodes, workers
        (self.leader,) = c.masters.nodes.values()
        c.workers.start(range(workers))
        acached.wait_for("the workers", lambda: self.metric(
            "acached_workers") == workers, HANG_S, 0.1)
        for first in range(0, nodes, WAVE):
            c.mountpoints.run("mount",
                              "%d-%d" % (first, min(first + WAVE, nodes) - 1))
        time.sleep(world.sizes.idle_s)
        self.idle = self.measure(lambda: time.sleep(world.sizes.idle_s))

    def end(self):
        c = self.c
        c.mountpoints.close()
        c.mountpoints = Emulators(c.tools, c.cluster, "mountpoints", c.nodes)
        c.workers.kill("0-%d" % (self.workers - 1))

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

    def read(self, tree, seed, times):
        """The cost of reading the tree, after its names were looked up."""
        files = self.c.files(tree)

        def work():
            self.shuffle(tree, seed, (0, files), self.nodes, reads=True)
            time.sleep(REPORT_S)

        self.shuffle(tree, seed, (0, files), self.nodes)
        return self.cost(work, times)
