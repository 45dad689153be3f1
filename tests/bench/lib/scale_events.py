"""The events of the benchmarks `scale` and `scale_check`.  They run in order on
one cluster, and each gives a row with its cost for the leader."""

import contextlib
import os
import time
import types
from concurrent.futures import ThreadPoolExecutor

import acached
import scale_meter as meter
from profile_of import profiled
from report import show
from scale_cluster import DIR_FILES, HANG_S, EmulatedWorkers, ScaleCluster
from scale_meter import Interval, Sample

KEYS = ("case", "nodes", "system")
WAVE = 100  # nodes that start together
WRITES = 20
# For this long after a worker has registered, the leader asks it about each
# removed file (src/master/retention/readers.h).
UNSETTLED_S = 21
# Mountpoints connect to the followers within this time (src/cluster/masters.c).
FOLLOWERS_S = 61


class Events:
    def __init__(self, world, cluster, system):
        self.world = world
        self.c = cluster
        self.system = system
        self.live = 0  # the expected number of workers
        self.held = 0  # the expected number of cached files
        self.idle_cost = None
        self.last = None  # the interval of the last row
        self.rows = []
        self.terms = {}  # how often each master's process has become the leader
        self.registered_at = self.mounted_at = 0  # by time.monotonic()

    # ---- measuring ----

    def running_masters(self):
        return [n for n in self.c.masters.nodes.values()
                if n.started.process.poll() is None]

    def leader(self):
        return acached.wait_for("a leader", lambda: next(
            (n for n in self.running_masters()
             if n.metrics("master")["acached_master_leads"]), None), 120, 0.1)

    def has_all_workers(self):
        return self.leader().metrics("master")["acached_workers"] == self.live

    def wait_for_workers(self):
        acached.wait_for("%d live workers" % self.live, self.has_all_workers,
                         HANG_S, 0.1)
        self.registered_at = time.monotonic()

    def settle_until(self, at):
        if self.world.sizes.settles:
            time.sleep(max(0, at - time.monotonic()))

    def has_all_files(self, node):
        return node.metrics("master")["acached_held_files"] >= self.held

    def is_settled(self):
        return self.has_all_workers() and self.c.mountpoints.run("settled")

    def new_elections(self):
        before = sum(self.terms.values())
        for n in self.running_masters():
            metrics = n.metrics("master")
            self.terms[n.pid] = metrics["acached_master_terms_total"]
        return int(sum(self.terms.values()) - before)

    def add_row(self, case, interval, finished=True, **more):
        if elections := self.new_elections():
            more["elections"] = elections
        # The leader rightly gives up the workers of a starved emulator.
        if isinstance(self.c.workers, EmulatedWorkers):
            stall_s = self.c.workers.run("stall", combine=max) / 1000
            if stall_s >= 1:
                more["emulator's longest stall s"] = stall_s
        row = {"case": case, "nodes": self.c.nodes, "system": self.system,
               **meter.costs(interval, self.idle_cost), **more}
        row["shown"] = "%s s CPU, %s ms, %s MB, %s calls%s" % (
            *(show(float(row[k])) for k in (
                "CPU s", "longest iteration ms", "sent MB", "calls")),
            "" if finished else ", UNFINISHED")
        row["finished"] = "yes" if finished else "NO"
        self.rows.append(row)
        self.last = interval
        self.world.say("%d nodes, %s: %s (%s)%s" % (
            self.c.nodes, case, row["shown"], row["most calls"],
            "".join(", %s %s" % (k, show(v)) for k, v in more.items())))

    def profiled(self, case, nodes):
        return profiled(self.world, types.SimpleNamespace(
            name="scale-" + self.system, pids=lambda: [n.pid for n in nodes]),
            "%d %s" % (self.c.nodes, case))

    @contextlib.contextmanager
    def event(self, case, finished=None, limit_s=None):
        """Measures the body and all the work that follows it.  The body may put
        more columns into the dictionary that it gets.  An event during which
        the leader changes counts as unfinished."""
        leader, more = self.leader(), {}
        with self.profiled(case, [leader]):
            before = Sample(leader)
            yield more
            quiet = meter.wait_until_quiet(
                leader, self.idle_cost, finished or self.is_settled,
                limit_s or self.world.sizes.event_s)
            interval = Interval(before, Sample(leader))
        self.add_row(case, interval, quiet and self.leader() is leader, **more)

    # ---- the setup ----

    def start(self):
        self.c.start_masters()
        self.new_elections()
        with self.event("start of all nodes", limit_s=HANG_S):
            waves = [range(first, min(first + WAVE, self.c.nodes))
                     for first in range(0, self.c.nodes, WAVE)]
            for wave in waves:
                self.c.workers.start(wave)
                self.live = wave.stop
                self.wait_for_workers()
            for wave in waves:
                self.c.mountpoints.run("mount", "%d-%d" % (wave[0], wave[-1]))
        self.mounted_at = time.monotonic()

    def fill(self, by_load):
        self.held = self.c.files("data")
        with self.event("listing of the storage"):
            for tree in self.c.trees:
                self.c.fs("loadMetadata", "-R", "/s3/" + tree)
        if not by_load:
            assert self.c.workers.run("place", "/s3/data") == self.held
        with self.event("first block reports", lambda: all(
                map(self.has_all_files, self.running_masters())), HANG_S):
            if by_load:
                self.c.fs("load", "/s3/data")
            else:
                assert self.c.workers.run("adopt") == self.held
        self.c.fs("load", "/out")
        meter.wait_until_quiet(self.leader(), None, self.is_settled,
                               self.world.sizes.event_s)

    def idle(self):
        leader = self.leader()
        with self.profiled("idle", [leader]):
            before = Sample(leader)
            time.sleep(self.world.sizes.idle_s)
            idle = Interval(before, Sample(leader))
        calls = idle.by_label(meter.SERVED, meter.MADE)
        self.add_row("idle", idle, **{
            "% of a core": 100 * idle.cpu_s / idle.seconds,
            "calls/s": sum(calls.values()) / idle.seconds,
            "periodic calls": meter.names_of(calls)})
        self.idle_cost = idle

    # ---- the events ----

    def policy(self):
        with self.event("policy change, one directory"):
            self.c.fs("setReplication", "--min", "2", "/s3/data/00000")
        with self.event("policy change, all files"):
            self.c.fs("setTtl", "/s3/data", "7d")

    def join(self):
        with self.event("join"):
            self.c.workers.start([self.c.nodes])
            self.live += 1

    def loss(self):
        with self.event("loss"):
            self.c.workers.kill(self.c.nodes)
            self.live -= 1

    def restart(self):
        n = self.world.sizes.restarted_workers
        with self.event("rolling restart") as more:
            more["restarted"] = n
            before = self.emulated_count("fills")
            for node in range(n):
                self.c.workers.stop(node)
                self.c.workers.start([node])
                self.wait_for_workers()
        if before is not None:
            self.note("files moved", self.emulated_count("fills") - before)

    def emulated_count(self, counter):
        if isinstance(self.c.workers, EmulatedWorkers):
            return self.c.workers.run(counter)
        return None

    def note(self, column, value):
        self.rows[-1][column] = value
        self.world.say("    %s: %s" % (column, value))

    def most_in_flight(self, command):
        """Waits until the reads from a paused storage stop growing."""
        seen = [0]

        def is_steady():
            seen.append(self.emulated_count("in-flight"))
            return command.done() or seen[-1] and seen[-3:] == [seen[-1]] * 3
        acached.wait_for("a load reads the storage", is_steady, HANG_S,
                         meter.WINDOW_S)
        return seen[-1]

    def load(self):
        with self.event("load") as more, ThreadPoolExecutor() as pool:
            more["files"] = self.c.files("cold")
            is_paused = self.emulated_count("pause") is not None
            command = pool.submit(self.c.fs, "load", "/s3/cold")
            if is_paused:
                more["reads in flight"] = self.most_in_flight(command)
                self.emulated_count("resume")
            command.result()

    def remove(self):
        self.settle_until(self.registered_at + UNSETTLED_S)
        with self.event("removal of one file"):
            self.c.fs("rm", "/out/removed")
        source = os.path.join(self.c.cluster.dir, "new")
        with open(source, "w") as f:
            f.write("new")
        with self.event("replacement of one file"):
            self.c.fs("copyFromLocal", "-f", source, "/out/replaced")

    def list(self):
        self.settle_until(self.mounted_at + FOLLOWERS_S)
        files = self.c.files("job")
        with self.event("all hosts list one directory") as more:
            more["files"] = files
            listed = self.c.mountpoints.run("list", "/s3/job/00000")
            assert listed == files * self.c.nodes
        sent = self.last.by_label("acached_master_listed_entries_total")
        if sent:  # An older master does not count them.
            self.note("sends of each page", sent["leader"] / files)

    def write(self):
        """The mountpoints have listed the parent of the directory, so they know
        its time, which the first write changes."""
        self.c.mountpoints.run("list", "/")
        before = self.c.mountpoints.run("invalidations")
        with self.event("writes beside mountpoints") as more:
            more["writes"] = WRITES
            self.c.fs("mkdir", *("/out/d%d" % i for i in range(WRITES)))
        after = self.c.mountpoints.run("invalidations")
        self.note("invalidations each", (after - before) / self.c.nodes)

    def failover(self):
        """Ends when all workers and mountpoints have found the new leader."""
        old = self.leader()
        others = [n for n in self.running_masters() if n is not old]
        if not others:
            return
        self.settle_until(self.mounted_at + FOLLOWERS_S)
        with self.profiled("failover", others):
            before = {n: Sample(n) for n in others}
            old.kill()
            new = self.leader()
            quiet = meter.wait_until_quiet(
                new, self.idle_cost, lambda: self.has_all_workers() and
                Interval(before[new], Sample(new)).by_label(
                    meter.SERVED)["renew"] >= self.c.nodes,
                self.world.sizes.event_s)
            interval = Interval(before[new], Sample(new))
        self.add_row("failover", interval, quiet and self.leader() is new,
                     **{"total CPU s": interval.cpu_s})

    def master(self):
        """Restarts the master that the failover has killed, or else the leader.
        Ends when it knows all cached files again."""
        node = next((n for n in self.c.masters.nodes.values()
                     if n not in self.running_masters()), None)
        if not node:
            node = self.leader()
            node.kill()
        before = Sample()
        node.restart(wait=False)
        with self.profiled("master restart", [node]):
            node.ready = node.started.wait_ready(HANG_S)
            ready = Interval(before, Sample(node))
            quiet = meter.wait_until_quiet(
                node, self.idle_cost, lambda: self.has_all_files(node),
                self.world.sizes.event_s)
            interval = Interval(before, Sample(node))
        self.add_row("master restart", interval, quiet, **{
            "ready s": ready.seconds, "ready CPU s": ready.cpu_s})

    def delete(self):
        """Ends when the leader has freed the entries."""
        leader = self.leader()
        with self.event("removal of all files", lambda: leader.metrics(
                "master")["acached_inodes"] < DIR_FILES):
            self.c.fs("unmount", "/s3")


EVENTS = ("policy", "join", "loss", "restart", "load", "remove", "list",
          "write", "failover", "master", "delete")


def run(world, nodes, files, system, workers=EmulatedWorkers, by_load=False):
    """Returns the rows of one cluster.  With `by_load`, a load job fills the
    caches, which real workers need."""
    sizes = world.sizes
    cold = nodes * sizes.loaded_per_worker
    trees = {"data": (-(-files // DIR_FILES), DIR_FILES),
             "cold": (-(-cold // DIR_FILES), DIR_FILES),
             "job": (1, sizes.listed_files)}
    chosen = set(sizes.events or EVENTS)
    if "loss" in chosen:  # It loses the worker that has joined.
        chosen.add("join")
    with contextlib.closing(ScaleCluster(world, nodes, sizes.masters, trees,
                                         workers)) as cluster:
        events = Events(world, cluster, system)
        events.start()
        events.fill(by_load)
        events.idle()
        for name in EVENTS:
            if name in chosen:
                getattr(events, name)()
        return events.rows
