"""Benchmarks a worker that serves data from its page cache over loopback TCP.

remote.c reads like a mountpoint on another host.  The baseline, bare.c, is a
plain epoll and sendfile loop over the worker's own backing file.  When numbers
of event loops are compared, the client discards the bytes, because copying them
would occupy a core of a small machine; the worker then verifies the checksums.
The worker does not encrypt contents here; tls.py measures that.
"""

import glob
import os
import time
import types

import acached
from measure import medians, pick, ratio, target, words_of
from profile_of import profiled
from report import show
from systems import cpu_of
from world import MIB, DataSet, remove

TITLE = "Serving remote reads: reads/s, CPU time per read of server + reader"
KEYS = ("case", "loops", "system")
NAME = "big.bin"
BARE = "epoll and sendfile"
LONG, SHORT, DROPPED = "1 MiB", "64 KiB", ", discarded by the reader"
YOUNG_S = 2.1  # acached does not cache a local file younger than this.

# (bytes per read, clients, reads in flight per client)
LOADS = {LONG: (MIB, 1, 4), SHORT: (64 << 10, 4, 16),
         LONG + DROPPED: (MIB, 4, 8), SHORT + DROPPED: (64 << 10, 4, 64)}


class Serving:
    def __init__(self, world):
        self.world = world
        self.rows = []
        self.cluster = acached.Cluster(world.path("serving"), world.program)
        self.big = DataSet(world, "serving", [NAME])
        self.small = world.path("serving.small")
        self.worker = None

    def start(self):
        world, top, sizes = self.world, self.big.top, self.world.sizes
        DataSet.write(self.small, ["f%05d" % i for i in range(sizes.files)])
        world.read("make", top, self.big.list, sizes.big_mb * MIB,
                   json_out=False)
        world.read("make", top, self.small, sizes.file_bytes, json_out=False)
        time.sleep(YOUNG_S)
        self.cluster.master_node("--ufs", "file://" + top)
        self.worker = acached.Node(self.cluster, "worker", None)

    def add(self, case, system, loops, r):
        self.rows.append({"case": case, "system": system, "loops": loops, **r})
        self.world.say("%s, %s, loops %d: %s" % (system, case, loops, shown(r)))

    def remote(self, case, loops, names, load):
        pid = self.worker.pid
        system = types.SimpleNamespace(name="acached", pids=self.worker.pids)
        before = cpu_of(pid)
        with profiled(self.world, system, "serving %s %d" % (case, loops)):
            got = self.world.ask(
                "remote", self.cluster.master, self.cluster.key, names, *load,
                self.world.sizes.load_ms,
                "drop" if DROPPED in case else "check")
        self.add(case, "acached", loops, words_of(got, cpu_of(pid) - before))

    def baselines(self):
        world = self.world
        backing = max(glob.glob(self.worker.state + "/worker/cache/*/*"),
                      key=os.path.getsize)
        for case in (SHORT, LONG):
            got = world.ask("bare", backing, NAME, *LOADS[case],
                            world.sizes.load_ms)
            self.add(case, BARE, 1, words_of(got, got["server_cpu"]))
        world.read("stream", self.big.top, NAME, MIB)
        self.add(LONG, "native", 1,
                 words_of(world.read("stream", self.big.top, NAME, MIB)))

    def turn(self, loops):
        self.worker.start("worker", "--set", "worker.loops=%d" % loops,
                          "--set", "worker.encrypt-contents=off")
        self.cluster.fs("load", "/")
        for path in glob.glob(self.worker.state + "/worker/cache/*/*"):
            with open(path, "rb") as f:
                while f.read(MIB):
                    pass
        if loops == 1:
            self.baselines()
        for case, load in LOADS.items():
            self.remote(case, loops, self.big.list, load)
        self.remote("100 KB files", loops, self.small,
                    (self.world.sizes.file_bytes, 1, 32))
        self.cluster.fs("free", "/")
        self.worker.kill()


def shown(r):
    return "%s, %s + %s µs" % (show(r["per s"]), show(r["system CPU us"]),
                               show(r["reader CPU us"]))


def targets(rows):
    def row(case, system="acached", loops=1):
        return pick(rows, case=case, system=system, loops=loops)

    return [target("× native CPU", ratio(row(LONG, loops=loops), row(
        LONG, "native"), "CPU us"), 3.5, True, case=LONG, loops=loops)
        for loops in (1, 2)] + [
        target("× the bare loop, per CPU second", ratio(row(SHORT, BARE), row(
            SHORT), "system CPU us"), 1, case=SHORT, loops=1),
        target("× one loop", ratio(row(LONG + DROPPED, loops=2), row(
            LONG + DROPPED), "per s"), 1.3, case=LONG + DROPPED, loops=2)]


def bench(world):
    serving = Serving(world)
    try:
        serving.start()
        for _ in range(world.rounds):
            for loops in (1, 2):
                serving.turn(loops)
    finally:
        serving.cluster.remove()
        remove(serving.big.top)
    rows = medians(serving.rows, KEYS)
    for r in rows:
        r["shown"] = shown(r)
    return rows, targets(rows)
