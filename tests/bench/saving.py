"""Measures the CPU time of a checkpoint that is saved with two replicas and
uploaded, and the share of it that falls on main threads.

One worker is on the writers' host.  The other is reached over TCP, with TLS.
"""

import collections
import concurrent.futures
import os
import time

import acached
from measure import in_turns, medians, pick, repeated, target
from report import Figures
from s3_model import INSTANT
from systems import RELEASES, Acached, OtherHost, available, cpu_of
from world import MIB, Problem

TITLE = "Saving with two replicas, and uploading"
KEYS = ("case", "system")
S3 = INSTANT  # It measures CPU time.
WRITERS = LOOPS = 4
CASE = "%d writers, %d loops" % (WRITERS, LOOPS)
ROLES = ("fuse", "local worker", "remote worker")
CHUNK = 4 * MIB


class Saving(Acached):
    def __init__(self, world, release):
        self.name, self.program = release.name, release.program
        super().__init__(world)
        self.chunk = os.urandom(CHUNK)
        self.chunks = world.sizes.big_mb * MIB // CHUNK // WRITERS
        self.used = collections.Counter()

    def start(self, data):
        cluster = self.new_cluster()
        cluster.master_node("--set=replication.durable=2")
        loops = "--set=worker.loops=%d" % LOOPS
        local = cluster.worker_node("local", loops)
        remote = cluster.worker_node("remote", loops, host=OtherHost)
        cluster.wait_workers(2)
        cluster.fs("mount", "--writable", "/saved", "s3://" + data.bucket,
                   *acached.s3_options(self.world.relay.endpoint))
        self.fuse = cluster.fuse_node("fuse", "-o", "writable",
                                      "--set=fuse.loops=%d" % LOOPS)
        self.http = self.fuse.ready["fuse.http"]
        self.roles = dict(zip((self.fuse.child("fuse"), local.pid, remote.pid),
                              ROLES))
        self.paths = ["%s/saved/shard-%d" % (self.fuse.mountpoint, n)
                      for n in range(WRITERS)]

    def part_of(self, pid):
        return self.roles.get(pid, "other")

    def thread_cpu(self):
        """"main" includes the time for which other threads hold its lock."""
        found = collections.Counter()
        found["fuse", "main"] = self.fuse.metrics("fuse").get(
            "acached_fuse_lock_seconds_total", 0)
        for pid, role in self.roles.items():
            with open("/proc/%d/task/%d/schedstat" % (pid, pid)) as f:
                found[role, "main"] += int(f.read().split()[0]) / 1e9
            found[role, "all"] = cpu_of(pid)
        return found

    def write(self, path):
        with open(path, "wb") as f:
            for _ in range(self.chunks):
                f.write(self.chunk)

    def save(self):
        before = self.thread_cpu()
        begin, cpu = time.monotonic(), time.process_time()
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(self.write, self.paths))
        self.write_back()
        size = WRITERS * self.chunks * CHUNK
        got = {"operations": size // MIB, "bytes": size,
               "seconds": time.monotonic() - begin,
               "cpu": time.process_time() - cpu}
        self.used += self.thread_cpu() - before
        return got

    def verify(self):
        with open(self.paths[0], "rb") as f:
            if any(f.read(CHUNK) != self.chunk for _ in range(self.chunks)):
                raise Problem(self.paths[0] + " is not what was written")

    def measure(self):
        self.used.clear()
        row = repeated(self.world, self, CASE, self.save, self.start_writable)
        self.verify()
        row.pop("S3 bytes / data", None)
        for role in ROLES:
            share = self.used[role, "main"] / self.used[role, "all"]
            row[role + " main share"] = share
            row[role + " main us"] = share * row[role + " CPU us"]
        return {"case": CASE, "system": self.name, **row}


def shown(row):
    figures = Figures({"MB/s": row["MB/s"], "CPU µs per MiB": row["CPU us"]})
    for role in ROLES:
        figures[role + ": main thread's µs per MiB"] = row[role + " main us"]
        figures[role + ": main thread's share"] = \
            "%.2f" % row[role + " main share"]
    return figures


def bench(world):
    rows = []

    def run(_, system):
        rows.append(system.measure())
        world.say("%s: %s" % (system.name, shown(rows[-1])))

    in_turns(world, [Saving(world, release) for release in
                     available(world, RELEASES)], run)
    rows = [{**r, "shown": shown(r)} for r in medians(rows, KEYS)]
    ours = pick(rows, system=Acached.name) or {}
    return rows, [
        target("main thread's share: " + role, ours.get(role + " main share"),
               0.25, True, case=CASE) for role in ROLES]
