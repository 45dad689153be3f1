"""Benchmarks a mountpoint on a host without a worker, which reads files from
another host's page cache.  The other host is simulated over loopback.

The unit is the CPU time of the fuse process and the worker, per file or MiB.
The baselines are a read of the same files from the local page cache, and
bare.c, a plain sendfile loop with its reader.

With four or more loops, the first one only receives the kernel's requests.  Its
CPU time is the part that more loops cannot spread, which bounds a large host.
"""

import collections
import glob
import math
import time
import types

import acached
from measure import medians, pick, ratio, target, words_of
from profile_of import profiled
from report import show
from systems import OtherHost, cpu_of
from world import MIB, DataSet, remove

TITLE = "Reading from a remote worker through a mountpoint"
KEYS = ("case", "loops", "encryption", "system")
SMALL, CROWD, LARGE = ("100 KB files, 8 readers", "100 KB files, 64 readers",
                       "4 MiB files, 8 readers")
READERS = {SMALL: 8, CROWD: 64, LARGE: 8}
BARE = "epoll and sendfile"
BIG = "big.bin"
FILE_MIB = 4
YOUNG_S = 2.1  # acached does not cache a local file younger than this.
COST, FIRST = "fuse and worker CPU us", "first loop CPU us"

# The (case, fuse.loops) that are measured without and with encryption.
JUDGED = [(SMALL, "auto"), (CROWD, 4), (LARGE, "auto")]
RUNS = {"off": [*JUDGED, (LARGE, 1)], "on": JUDGED}


def cpu_by_thread(pid, main, others):
    """Returns the seconds of a process's main thread and of all others."""
    with open("/proc/%d/task/%d/schedstat" % (pid, pid)) as f:
        first = int(f.read().split()[0]) / 1e9
    return {main: first, others: max(0, cpu_of(pid) - first)}


def fuse_requests(node):
    return sum(n for name, n in node.metrics("fuse").items()
               if name.startswith("acached_fuse_upcalls_total"))


def per_mib(got):
    return {**got, "operations": got["bytes"] / MIB}


class Remote:
    def __init__(self, world):
        self.world = world
        self.rows = []
        self.ms = max(world.sizes.phase_ms, world.sizes.least_ms)
        self.cluster = acached.Cluster(world.path("remote"), world.program)
        self.big = DataSet(world, "remote", [BIG])
        self.small = world.path("remote.small")
        self.lists = {SMALL: self.small, CROWD: self.small,
                      LARGE: world.path("remote.large")}
        self.worker = None
        self.mountpoints = {}

    def start(self):
        world, top, sizes = self.world, self.big.top, self.world.sizes
        DataSet.write(self.small, ["s%05d" % i for i in range(sizes.files)])
        DataSet.write(self.lists[LARGE], [
            "l%04d" % i for i in range(sizes.big_mb // FILE_MIB)])
        for names, size in ((self.small, sizes.file_bytes),
                            (self.lists[LARGE], FILE_MIB * MIB),
                            (self.big.list, sizes.big_mb * MIB)):
            world.read("make", top, names, size, json_out=False)
        time.sleep(YOUNG_S)
        self.cluster.master_node("--ufs", "file://" + top)
        self.worker = acached.Node(self.cluster, "worker", None)

    def serve(self, encryption):
        """Starts the worker with everything cached, and new mountpoints.  Their
        names expire between two reads, as in the epochs of a real data set."""
        self.worker.start("worker", "--set",
                          "worker.encrypt-contents=" + encryption)
        self.cluster.fs("load", "/")
        self.mountpoints = {loops: self.cluster.fuse_node(
            "fuse-%s-%s" % (encryption, loops),
            "--set", "fuse.loops=%s" % loops, "--set", "fuse.attr-ttl=50ms",
            host=OtherHost) for loops in {n for _, n in RUNS[encryption]}}

    def add(self, row, **keys):
        self.rows.append({**keys, **row})
        self.world.say("%s: %s" % (", ".join(map(str, keys.values())),
                                   shown(self.rows[-1])))

    def cpu(self, node):
        return collections.Counter({
            **cpu_by_thread(node.child("fuse"), FIRST, "other loops CPU us"),
            **cpu_by_thread(self.worker.pid, "worker's loop CPU us",
                            "worker's threads CPU us")})

    def remote(self, case, loops, encryption):
        node = self.mountpoints[loops]
        system = types.SimpleNamespace(
            name="acached", pids=lambda: [node.child("fuse"), self.worker.pid])

        def read(ms):
            return self.world.read("epochs", node.mountpoint, self.lists[case],
                                   READERS[case], 1, ms)

        for path in glob.glob(self.worker.state + "/worker/cache/*/*"):
            with open(path, "rb") as f:  # Idle pages may have been reclaimed.
                while f.read(MIB):
                    pass
        read(self.ms // 4)
        before, requests = self.cpu(node), fuse_requests(node)
        with profiled(self.world, system, "mountpoint %s %s %s" % (
                case, loops, encryption)):
            got = read(self.ms)
        used = self.cpu(node) - before
        got = per_mib(got) if case == LARGE else got
        n = got["operations"]
        self.add({**words_of(got, used.total()), COST: used.total() / n * 1e6,
                  **{name: s / n * 1e6 for name, s in used.items()},
                  "FUSE requests": (fuse_requests(node) - requests) / n},
                 case=case, loops=loops, encryption=encryption,
                 system="acached")

    def baselines(self):
        world, top = self.world, self.big.top

        def local(passes):
            return world.read("files", top, self.small, READERS[SMALL], 1,
                              passes)

        local(1)
        got, passes = local(1), 1
        while got["seconds"] * 1000 < self.ms:
            passes = math.ceil(1.2 * passes * self.ms / 1000 / got["seconds"])
            got = local(passes)
        self.add(words_of(got), case=SMALL, system="native")
        world.read("stream", top, BIG, MIB)
        got = world.ask("bare", top + "/" + BIG, BIG, MIB, 1, 4, self.ms)
        self.add(words_of(got, got["server_cpu"]), case=LARGE, system=BARE)

    def run(self):
        for encryption, runs in RUNS.items():
            self.serve(encryption)
            for _ in range(self.world.rounds):
                if encryption == "off":
                    self.baselines()
                for case, loops in runs:
                    self.remote(case, loops, encryption)
            self.worker.kill()


def shown(r):
    text = "%s MB/s, %s µs per %s" % (
        show(r["MB/s"]), show(r.get(COST, r["CPU us"])),
        "MiB" if r["case"] == LARGE else "file")
    if FIRST in r:
        text += ", %s on the first loop" % show(r[FIRST])
    return text


def targets(rows):
    def ours(case, loops):
        return pick(rows, case=case, loops=loops, encryption="off")

    def cost(what, case, loops, column, baseline, limit):
        return target(what, ours(case, loops)[column] / baseline["CPU us"],
                      limit, True, case=case, loops=loops, encryption="off")

    local, bare = pick(rows, system="native"), pick(rows, system=BARE)
    return [
        cost("CPU × a local read", SMALL, "auto", COST, local, 4),
        cost("CPU of the first loop × a local read", CROWD, 4, FIRST, local, 1),
        cost("CPU × the bare loop", LARGE, "auto", COST, bare, 1.4),
        target("× one loop", ratio(ours(LARGE, "auto"), ours(LARGE, 1),
                                   "per s"),
               1, case=LARGE, loops="auto", encryption="off")]


def bench(world):
    remote = Remote(world)
    try:
        remote.start()
        remote.run()
    finally:
        remote.cluster.remove()
        remove(remote.big.top)
    rows = medians(remote.rows, KEYS)
    for r in rows:
        r["shown"] = shown(r)
    return rows, targets(rows)
