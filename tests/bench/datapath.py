"""Benchmarks reading from another host's cache.

CPU time is that of all processes, including the reader.  Contents are encrypted
unless a row says otherwise.  --rows selects the rows by their names in CASES.
"A local read" is a C program's read of such a file from the page cache.
"""

import collections
import contextlib
import itertools
import os
import random
import time

import acached
from far_host import FarHost
from measure import Passes, measured, medians, pick, repeated, target, warm
from report import Figures
from settle import settle
from systems import RELEASES, Native, available
from two_hosts import TwoHosts
from world import MIB, DataSet, drop_pages_below, remove

TITLE = "Reading from another host's cache"
KEYS = ("case", "system")
BUCKET = "datapath"
YOUNG_S = 2.1  # acached does not cache a local file younger than this.
PARTS = 3  # of an epoch
READERS, CROWD, LOOPS = 8, 64, 16
# So long that the window limits a stream, and not this machine's CPUs.
ROUND_TRIP_S = 0.1
TOKENS_BYTES, SAMPLE_BYTES = 100 << 30, 8 << 10
ROLES = ("fuse", "worker")

# `limited` names the hosts that have less memory than a data set.
Setup = collections.namedtuple("Setup", "settings limited far",
                               defaults=((), (), False))
ON_DISK = Setup(limited=ROLES)
LARGE_HOST = Setup(tuple("%s.loops=%d" % (r, LOOPS) for r in ROLES), ROLES)


class Bench:
    def __init__(self, world):
        self.world, self.sizes = world, world.sizes
        self.top = world.path("native", BUCKET)
        self.sets, self.rows, self.far = {}, [], None
        self.offsets = []  # of the samples: for a warm-up, and for each round

    def create(self, directory):
        sizes, total = self.sizes, self.sizes.beyond_memory_mb * MIB
        size = {"large": 4 * MIB, "shards": total // (PARTS * READERS),
                "stream": total}.get(directory, sizes.file_bytes)
        count = {"few": sizes.files, "tokens": 1}.get(directory, total // size)
        names = ["%s/%05d" % (directory, i) for i in range(count)]
        random.Random(1).shuffle(names)
        data = self.sets[directory] = DataSet(self.world, BUCKET, names)
        data.size, data.list = size, self.world.path(directory + ".names")
        data.write(data.list, names)
        if directory == "tokens":
            self.create_tokens(os.path.join(self.top, names[0]))
        else:
            self.world.read("make", self.top, data.list, size, json_out=False)

    def create_tokens(self, path):
        """A sparse file, with data only where the samples are."""
        rng = random.Random(1)
        self.offsets = [
            rng.sample(range(TOKENS_BYTES - SAMPLE_BYTES), self.sizes.samples)
            for _ in range(1 + self.world.rounds)]
        with open(path, "wb") as f:
            f.truncate(TOKENS_BYTES)
            for at in itertools.chain(*self.offsets):
                os.pwrite(f.fileno(), rng.randbytes(SAMPLE_BYTES), at)

    # Each of these generators yields a row as a warm-up, and then one a round.

    def epochs(self, system, case, data, readers=READERS):
        """Reads an epoch in parts, and drops only the next part's pages.
        So the reader's memory stays full, and it pays for reclaiming pages."""
        world, listing = self.world, self.world.path("part.names")

        def read():
            before = system.thread_cpu()
            got = world.read("files", system.top, listing, readers, 1, 1,
                             wrap=system.reading.argv)
            threads.update(system.thread_cpu() - before)
            return {**got, "operations": got["bytes"] / MIB} \
                if case.unit == "MiB" else got

        while True:
            passes, threads = Passes(system), collections.Counter()
            disk = 0
            while not passes.have_lasted(world):
                if "worker" in case.setup.limited:
                    drop_pages_below(system.cache)
                else:
                    read_pages_below(system.cache)
                disk -= system.disk_bytes()
                for part in (data.names[i::PARTS] for i in range(PARTS)):
                    data.write(listing, part)
                    acached.forget_pages(system.top, part)
                    passes.run(world, case.title, read)
                disk += system.disk_bytes()
            yield {**passes.row(),
                   **thread_columns(threads, passes.total("operations")),
                   "disk bytes / data": disk / passes.total("bytes")}

    def beside_local(self, system, case, data, readers=READERS):
        """Each row has its own baseline, since the CPUs' speed varies."""
        listing = self.world.path("local.names")
        data.write(listing, data.names[:self.sizes.files])
        for row in self.epochs(system, case, data, readers):
            row["acached's processes CPU us"] = \
                row["CPU us"] - row["reader CPU us"]
            local = warm(self.world, Native(self.world), None,
                         lambda passes: self.world.read(
                             "files", self.top, listing, READERS, 1, passes))
            yield {**row, "local read CPU us": local["CPU us"], **{
                name.replace("CPU us", "÷ a local read"): us / local["CPU us"]
                for name, us in row.items() if "'s " in name}}

    def crowd(self, system, case, data):
        return self.beside_local(system, case, data, CROWD)

    def stream(self, system, case, data):
        def read(trips, end):
            return reader.read(data, pattern="stream", top=system.top, end=end,
                               name=data.names[0], seconds=trips * ROUND_TRIP_S)

        self.far.round_trip_s = ROUND_TRIP_S
        while True:
            acached.forget_pages(system.top, data.names)
            with system.python_reader() as reader:
                # The windows open.  While the reader pauses between the two
                # jobs they are refilled, so that time counts.
                read(self.sizes.round_trips, data.size // 2)
                paused = time.monotonic()
                row = measured(self.world, system, case.title, lambda: {
                    **read(self.sizes.round_trips, data.size),
                    "seconds": time.monotonic() - paused})
            yield {**row, "MiB per round trip": row["per s"] * ROUND_TRIP_S}

    def samples(self, system, case, data):
        def moved():
            return {"KiB over the network": self.far.bytes,
                    "KiB from the storage":
                    system.worker.metrics()["acached_fetched_bytes_total"]}

        reader = system.stack.enter_context(system.python_reader())
        for offsets in self.offsets:
            before = moved()
            row = measured(self.world, system, case.title, lambda: reader.read(
                data, pattern="samples", top=system.top, name=data.names[0],
                offsets=offsets, size=SAMPLE_BYTES))
            yield {**row, **{name: (n - before[name]) / 1024 / len(offsets)
                             for name, n in moved().items()}}

    def library(self, system, case, data):
        def calls():
            return system.master.metrics("master")["acached_rpcs_total"]

        if not system.library():
            self.world.skipped["the library of " + system.name] = \
                "no libacached.so beside its program"
            return
        reader = system.stack.enter_context(system.python_reader())
        reader.env["LIBACACHED"] = system.library()
        while True:
            before = calls()
            row = repeated(self.world, system, case.title, lambda: reader.read(
                data, pattern="library", masters=system.cluster.master))
            yield {**row, "leader calls per 1,000 reads":
                   (calls() - before) * 1000 / len(data.names) / row["passes"]}

    def run_case(self, systems, case):
        if case.data != "tokens":
            for system in systems:
                system.cluster.fs("load", "/" + case.data, seconds=300)
                settle(self.world, system)
        runs = [(s, case.measure(self, s, case, self.sets[case.data]))
                for s in reversed(systems)]
        for turn in range(1 + self.world.rounds):
            for system, run in runs:
                if (row := next(run, None)) and turn:
                    if case.setup == LARGE_HOST:
                        row["loops"] = LOOPS
                    self.rows.append({"case": case.title,
                                      "system": system.name, **row})
                    self.world.say("%s, %s: %s" % (system.name, case.title,
                                                   shown(case, row)))
            runs.reverse()

    def run_setup(self, setup, cases):
        """The releases run side by side, so that their rounds can alternate."""
        mb = dict.fromkeys(setup.limited, self.sizes.memory_mb)
        with contextlib.ExitStack() as stack:
            self.far = stack.enter_context(contextlib.closing(FarHost())) \
                if setup.far else None
            systems = [TwoHosts(self.world, release, stack) for release in
                       available(self.world, RELEASES)]
            for system in systems:
                system.start_over(self.top, setup.settings, mb.get("worker"),
                                  mb.get("fuse"), self.far)
            for case in cases:
                self.run_case(systems, case)


def read_pages_below(top):
    for where, _, names in os.walk(top):
        for name in names:
            with contextlib.suppress(OSError), \
                    open(os.path.join(where, name), "rb") as f:
                while f.read(MIB):
                    pass


def thread_columns(seconds, operations):
    return {"%s's %s thread CPU us" % (role, which): s / operations * 1e6
            for role in ROLES for which, s in (
                ("main", seconds[role, "main"]),
                ("busiest", max(s for (r, _), s in seconds.items()
                                if r == role)))}


# `figures` are the columns that are shown in place of the rate, each with its
# limit.
Case = collections.namedtuple(
    "Case", "title measure data setup unit figures", defaults=({},))
AT_LEAST = ("MiB per round trip",)
CASES = {
    "large": Case("4 MiB files on disk", Bench.epochs, "large", ON_DISK, "MiB"),
    "shards": Case("%d shards on disk" % (PARTS * READERS), Bench.epochs,
                   "shards", ON_DISK, "MiB"),
    "small": Case("100 KB files on disk", Bench.epochs, "small", ON_DISK,
                  "file"),
    "plain": Case(
        "4 MiB files in memory, unencrypted", Bench.epochs, "large",
        Setup(("worker.encrypt-contents=off",), ("fuse",)), "MiB"),
    "serial": Case(
        "100 KB files on disk, %d readers, %d loops" % (CROWD, LOOPS),
        Bench.crowd, "small", LARGE_HOST, "file",
        figures={"%s's %s thread ÷ a local read" % (role, which): 0.4
                 for role in ROLES for which in ("main", "busiest")}),
    "loops": Case("4 MiB files on disk, %d loops" % LOOPS, Bench.epochs,
                  "large", LARGE_HOST, "MiB"),
    "stream": Case("one stream with a network delay", Bench.stream, "stream",
                   Setup(far=True), "MiB", figures={"MiB per round trip": 12}),
    "mapped": Case(
        "random 8 KiB samples of a mapped file", Bench.samples, "tokens",
        Setup(("worker.capacity=32M",), far=True), "sample",
        figures={"KiB over the network": 256, "KiB from the storage": 256}),
    "memory": Case("100 KB files in memory", Bench.beside_local, "few", Setup(),
                   "file", figures={"acached's processes ÷ a local read": 10}),
    "library": Case("100 KB files in memory, with the library", Bench.library,
                    "few", Setup(), "file",
                    figures={"leader calls per 1,000 reads": 10})}


def shown(case, row):
    figures = {name.replace(" ÷", ": CPU time ÷"): row[name]
               for name in case.figures}
    return Figures({**(figures or {"MB/s": row["MB/s"]}),
                    "CPU µs per " + case.unit: row["CPU us"]})


def targets(rows, case):
    ours = pick(rows, case=case.title, system="acached")
    for name, limit in case.figures.items():
        yield target(name, ours and ours[name], limit, name not in AT_LEAST,
                     case=case.title)


def bench(world):
    cases = {case.title: case for name, case in CASES.items()
             if name in (world.sizes.rows or CASES)}
    one = Bench(world)
    try:
        for directory in {case.data for case in cases.values()}:
            one.create(directory)
        time.sleep(YOUNG_S)
        for setup, group in itertools.groupby(cases.values(),
                                              lambda case: case.setup):
            group = list(group)
            with world.part("; ".join(case.title for case in group)):
                one.run_setup(setup, group)
    finally:
        remove(one.top)
    rows = [{**r, "shown": shown(cases[r["case"]], r)}
            for r in medians(one.rows, KEYS)]
    return rows, [t for case in cases.values() for t in targets(rows, case)]
