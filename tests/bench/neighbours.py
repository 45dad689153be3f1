"""Benchmarks the isolation of two data sets with quotas in one cache.

One data set ("ours") is read repeatedly.  The other ("theirs") is ten times its
quota and is scanned from an S3 server that is as slow as a real one.

The hit rate is measured over one epoch before and after a complete scan.
Latency is measured in short phases in which the scan alternately runs and is
paused.  In a third phase the same scan bypasses acached with raw GETs, which
shows how much the S3 server slows the readers just by sharing their CPUs.

The scanning job has its own mountpoint, as it would on another node.  In a
real cluster that job and S3 would also have their own CPUs; the table
PLACES lists the ways in which the processes are pinned to the two halves of
this machine's CPUs.  Everything is measured both without a limit on the
scan and with `worker.scan-rate`."""

import contextlib
import glob
import os
import signal
import subprocess
import time
from functools import partial

import acached
from measure import in_phases, latencies, target
from process import die_with_parent
from systems import Acached
from world import Problem, Relay, remove

TITLE = "Isolation by quotas: effect of a scan on another data set"
KEYS = ("case", "readers", "CPUs", "scan rate", "system")
SCANNERS = 2
LIMITS = {"unlimited": (), "400K": ("--set", "worker.scan-rate=400K")}
# Phases are shorter than usual, and more numerous, by this factor.
SHORTER = 4
# The disk space of a file relative to its length.
OVERHEAD = 1.1
READERS = (1, 8)
BEFORE, AFTER = "before a scan", "after a scan"
ALONE, BESIDE, BESIDE_RAW = "alone", "during a scan", "during raw GETs"
# The halves of the CPUs for three groups: the readers and their mountpoint; the
# worker and the master; the scanning job, its mountpoint and S3.
FIRST, SECOND, BOTH = (0,), (1,), (0, 1)
PLACES = {"dedicated": (FIRST, SECOND, SECOND),
          "shared with the worker": (FIRST, FIRST, SECOND),
          "shared with all": (BOTH, BOTH, BOTH)}


def gets(relay):
    return relay.counts()["get"][0]


class Neighbours:
    def __init__(self, world):
        self.world = world
        n, size = world.sizes.latency_files // 5, world.sizes.file_bytes
        self.ours, self.theirs = (world.data(
            bucket, ["f%05d.bin" % i for i in range(files)],
            lambda d: d.make(size))
            for bucket, files in (("ours", n), ("theirs", 10 * n)))
        self.share = int(n * size * OVERHEAD)
        self.relay = Relay(os.path.join(world.tools, "relay"),
                           world.server.port, world.path("relay.ours"))
        self.system = Acached(world)
        self.scans = {}
        self.phases = 0
        self.cpus = sorted(os.sched_getaffinity(0))
        self.their_top = os.path.join(self.system.dir, "other")
        self.their_halves = BOTH
        self.their_node = None

    def start(self, *more):
        s = self.system
        s.start_with("--set", "worker.capacity=%d" % (2.2 * self.share), *more)
        s.cluster.mount_s3("/ours", "ours", self.relay.endpoint)
        s.cluster.mount_s3("/theirs", "theirs", self.world.relay.endpoint)
        for path in ("/ours", "/theirs"):
            s.cluster.fs("setQuota", path, str(self.share))
        os.mkdir(self.their_top)
        self.their_node = s.cluster.spawn("--role=fuse", "--state",
                                          s.cluster.state, self.their_top)
        self.their_node.wait_ready()
        self.hits()

    def confine(self, pids, halves):
        cpus = [cpu for half in halves for cpu in self.cpus[half::2]]
        for pid in pids:
            for thread in glob.glob("/proc/%d/task/*" % pid):
                with contextlib.suppress(ProcessLookupError):
                    os.sched_setaffinity(int(os.path.basename(thread)),
                                         cpus or self.cpus)

    def place(self, readers, worker, others):
        """Sets CPU affinities.  Readers inherit that of this process."""
        c = self.system.cluster
        self.confine([os.getpid(), *c.pids()], readers)
        self.confine([c.child("worker"), c.child("master")], worker)
        self.confine(self.s3_pids() + acached.descendants(self.their_node.pid),
                     others)
        self.their_halves = others

    def s3_pids(self):
        return self.world.server.pids()

    def hits(self):
        """Reads our data set once and returns the hit rate in percent."""
        top = os.path.join(self.system.top, "ours")
        acached.forget_pages(top, self.ours.names)
        before = gets(self.relay)
        got = self.world.read("files", top, self.ours.list, 1, 0, 1)
        return 100 * (1 - (gets(self.relay) - before) / got["operations"])

    def scan_all(self):
        """Scans theirs while ours is idle, so only the quota protects ours."""
        self.world.read("files", os.path.join(self.their_top, "theirs"),
                        self.theirs.list, 32, 0, 1)

    def spawn(self, *argv):
        return subprocess.Popen(
            [os.path.join(self.world.tools, "reader"), *map(str, argv)],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            preexec_fn=die_with_parent)

    def begin_scan(self, case):
        theirs = self.theirs
        if case == BESIDE_RAW:
            return self.spawn("http", self.world.relay.port, "GET", theirs.top,
                              theirs.targets, SCANNERS, self.phases)
        top = os.path.join(self.their_top, "theirs")
        acached.forget_pages(top, theirs.names)
        return self.spawn("files", top, theirs.list, SCANNERS, self.phases, 1)

    def read(self, readers):
        """Reads our data set for one phase."""
        self.phases += 1
        before = gets(self.world.relay)
        got = self.world.read(
            "epochs", os.path.join(self.system.top, "ours"), self.ours.list,
            readers, self.phases, self.world.sizes.phase_ms // SHORTER)
        return {**latencies(got), "scanned per s":
                (gets(self.world.relay) - before) / got["seconds"]}

    def read_beside(self, case, readers):
        """Reads for one phase while the scan runs, restarting it if needed."""
        scan = self.scans.get(case)
        if scan and scan.poll():
            raise Problem("the scan has failed")
        if not scan or scan.returncode == 0:
            scan = self.scans[case] = self.begin_scan(case)
        self.confine([scan.pid], self.their_halves)
        scan.send_signal(signal.SIGCONT)
        row = self.read(readers)
        scan.send_signal(signal.SIGSTOP)
        # Let its requests in flight complete.
        time.sleep(2 * max(self.world.model.latency_ms) / 1000)
        return row

    def turn(self, readers):
        return (self.read(readers), self.read_beside(BESIDE, readers),
                self.read_beside(BESIDE_RAW, readers))

    def close(self):
        self.confine([os.getpid(), *self.s3_pids()], BOTH)
        for scan in self.scans.values():
            scan.kill()
            scan.wait()
        self.system.destroy()
        remove(self.system.dir)
        self.relay.close()


def with_limit(world, more):
    both = Neighbours(world)
    try:
        both.start(*more)
        before = both.hits()
        both.scan_all()
        after = both.hits()
        rows = [{"case": case, "system": "acached", "hits %": hits,
                 "shown": "%.1f %% hits" % hits}
                for case, hits in ((BEFORE, before), (AFTER, after))]
        for cpus, halves in PLACES.items():
            both.place(*halves)
            for n in READERS:
                rows += [{**r, "readers": n, "CPUs": cpus} for r in in_phases(
                    world, partial(both.turn, n), (ALONE, BESIDE, BESIDE_RAW),
                    SHORTER)]
    finally:
        both.close()
    return rows, [
        target("percentage points of hit rate lost", before - after, 1, True,
               case=AFTER),
        *(target("× p99 alone", r["× p99"], 1.2, True, case=BESIDE,
                 readers=r["readers"], CPUs=r["CPUs"])
          for r in rows if r["case"] == BESIDE)]


def bench(world):
    rows, targets = [], []
    for rate, more in LIMITS.items():
        found, aims = with_limit(world, more)
        for row in found + [t["row"] for t in aims]:
            row["scan rate"] = rate
        rows += found
        targets += aims
    return rows, targets
