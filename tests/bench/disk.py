"""Benchmarks reads from a cache disk with a long latency and a deep queue
(tests/lib/slow_disk.py).  Neither data nor names are in memory.  The readers
are on another host, where the inodes must be read too, or on the same one
without passthrough, as without root.

The latency is so long that the CPU is no limit.  The rate then shows how many
bytes are in flight to the disk, which bounds the rate of a fast disk too.
"""

import collections
import os
import time

import systems
from measure import medians, pick, ratio, target, value
from report import Figures
from slow_disk import SlowDisk
from world import MIB, DataSet, drop_pages_below, remove

TITLE = "Reading from a slow cache disk"
KEYS = ("case", "system")
ONCE = True
READERS = 32
LARGE, SMALL = ("4 MiB files, 32 readers, 80 ms per read",
                "100 KB files, 32 readers, 20 ms per read")
LOCAL = ", same host, no passthrough"
DELAY_S = {LARGE: 0.08, SMALL: 0.02}
FILE_BYTES = {LARGE: 4 * MIB, SMALL: 100000}
FILES = {LARGE: 32, SMALL: 1024}
DIRECTORIES = 256  # as in a cache directory
IN_FLIGHT = "MB in flight"
YOUNG_S = 2.1  # acached does not cache a local file younger than this.


class Bench:
    def __init__(self, world, disk):
        self.world, self.disk = world, disk
        self.divisor = 32 if world.size == "tiny" else 1
        self.names = {case: ["%02x/%d-%d" % (i % DIRECTORIES, n, i)
                             for i in range(n // self.divisor)]
                      for case, n in FILES.items()}
        self.rows = []
        self.sums = collections.defaultdict(collections.Counter)  # by case

    def list_of(self, case):
        return self.world.path("disk.%d.list" % FILES[case])

    def make(self, top):
        for case, names in self.names.items():
            for name in names:
                os.makedirs(os.path.join(top, os.path.dirname(name)),
                            exist_ok=True)
            DataSet.write(self.list_of(case), names)
            self.world.read("make", top, self.list_of(case), FILE_BYTES[case],
                            json_out=False)

    def measure(self, top, where=""):
        """The small files come first, while no inode is in memory."""
        for case in (SMALL, LARGE):
            delay = DELAY_S[case] / self.divisor
            before = self.disk.delay(delay).read_bytes
            got = self.world.read("files", top, self.list_of(case), READERS, 1,
                                  1)
            read = self.disk.delay(0).read_bytes - before
            self.sums[case + where].update(
                {k: got[k] for k in ("operations", "bytes", "seconds")},
                read=read, byte_seconds=got["bytes"] * delay)

    def repeat(self, system, one_pass, *args):
        """Adds the system's rows, once each case has lasted long enough."""
        self.sums.clear()
        while not self.sums or any(
                got["seconds"] * 1000 < self.world.sizes.least_ms
                for got in self.sums.values()):
            one_pass(*args)
        for case, got in self.sums.items():
            self.rows.append({
                "case": case, "system": system, "seconds": got["seconds"],
                "per s": got["operations"] / got["seconds"],
                IN_FLIGHT: got["byte_seconds"] / got["seconds"] / 1e6,
                "disk bytes / data": got["read"] / got["bytes"]})
            self.world.say("%s, %s: %s" % (case, system, shown(self.rows[-1])))

    def forget_while_mounted(self, top):
        drop_pages_below(top)
        self.disk.forget_names()

    def native(self):
        top = os.path.join(self.disk.top, "native")
        self.make(top)
        self.disk.forget()
        self.measure(top)
        self.forget_while_mounted(top)
        self.measure(top, LOCAL)
        remove(top)

    def mounted(self, where, node):
        for name in self.names[SMALL] + self.names[LARGE]:
            os.stat(node.at(name))
        self.measure(node.mountpoint, where)

    def cached(self, system, source):
        cache = os.path.join(self.disk.top, "cache")
        os.mkdir(cache, 0o700)
        cluster = system.new_cluster()
        cluster.master_node("--ufs", "file://" + source)
        worker = cluster.worker_node("worker", "--set",
                                     "worker.dirs=%s=512M" % cache)
        cluster.fs("load", "/")
        self.disk.restart(worker)
        self.mounted("", cluster.fuse_node("fuse", host=systems.OtherHost))
        # Those reads have verified the files, so the worker now grants them.
        self.forget_while_mounted(cache)
        self.mounted(LOCAL,
                     cluster.fuse_node("local", "--set=fuse.passthrough=off"))
        system.destroy()
        remove(cache)


def shown(row):
    if row["case"].startswith(LARGE):
        return Figures({IN_FLIGHT: row[IN_FLIGHT]})
    return Figures({"files/s": row["per s"]})


def bench(world):
    if os.geteuid():
        world.skipped["acached"] = "a loop device needs root"
        return [], []
    source = world.path("disk", "source")
    with SlowDisk(world.path("disk", "slow"), 1024 * MIB) as disk:
        run = Bench(world, disk)
        run.make(source)
        old_at = time.monotonic() + YOUNG_S
        run.repeat("native", run.native)
        time.sleep(max(0, old_at - time.monotonic()))
        for cls in systems.available(world, systems.RELEASES):
            system = cls(world)
            try:
                run.repeat(system.name, run.cached, system, source)
            finally:
                system.destroy()
    remove(world.path("disk"))
    rows = [{**r, "shown": shown(r)} for r in medians(run.rows, KEYS)]
    large, small, local = (pick(rows, case=case, system="acached")
                           for case in (LARGE, SMALL, SMALL + LOCAL))
    native, local_native = (pick(rows, case=case, system="native")
                            for case in (SMALL, SMALL + LOCAL))
    return rows, [
        target(IN_FLIGHT, value(large, IN_FLIGHT), 8, case=LARGE),
        target("× native", ratio(small, native, "per s"), 0.8, case=SMALL),
        target("× native", ratio(local, local_native, "per s"), 0.8,
               case=SMALL + LOCAL)]
