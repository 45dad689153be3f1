"""Benchmarks the tasks that users choose a cache by, for the README.

All run in real time, and every system has the same number of rounds.
tests/bench/results.md describes them.  --rows selects tasks by their
names in CASES."""

import json
import sys
import time
import types
from collections.abc import Iterator

import acached
import sweep
import systems
import workloads
from measure import in_turns, medians, rate, target
from network_cases import PROGRAMS
from readtree import files_of
from report import LEAST_S, Figures
from settle import touch_memory, wait_for_deleted_inodes, wait_until_idle
from world import MIB, DataSet, drop_pages_below

TITLE = "The tasks of the README"
KEYS = ("case", "system")
BUCKET = "overview"
SYSTEMS = (systems.Native, *systems.RELEASES, systems.JuiceFS, systems.MountS3,
           systems.Geesefs)
TENSORS = 32  # in each shard
WRITERS = 8
IN_ORDER_LIMIT_S = 10
# name: its rows
CASES = {"small-files": ("small files, first epoch",
                         "small files, later epoch"),
         "in-order": ("small files in order",),
         "webdataset": ("shards, first epoch", "shards, later epoch"),
         "sweep": ("a sweep of 8 jobs, a mountpoint each",),
         "shared-sweep": ("a sweep of 8 jobs on one mountpoint",),
         "model": ("loading a model",),
         "parquet": ("reading Parquet",),
         "save": ("saving a checkpoint until the job goes on",),
         "store": ("saving a checkpoint until it is stored",),
         "small-writes": ("writing small files",),
         "one-writer": ("writing small files, one writer",)}
ORDER = [case for cases in CASES.values() for case in cases]


class Task:
    """Each of `cases` is one call of seconds(), on the same cache."""

    def __init__(self, world, name):
        self.world, self.name, self.cases = world, name, CASES[name]

    def classes(self) -> list[type]:
        return systems.available(self.world, SYSTEMS)

    def row(self, system: systems.System, case: str, seconds: float) -> dict:
        self.world.say("%s, %s: %.2f s" % (system.name, case, seconds))
        return {"case": case, "system": system.name, "seconds": seconds,
                "per s": 1 / seconds, "uid": system.uid()}

    def call(self, function, **arguments):
        return self.world.ask(sys.executable, "-B", PROGRAMS, function,
                              json.dumps(arguments))

    def data_bytes(self) -> int:
        return self.data.bytes

    def start(self, system):
        system.start(self.data)

    def run(self, system):
        """Real data sets exceed the memory, so no pass finds the pages of an
        earlier one."""
        self.start(system)
        for i, case in enumerate(self.cases):
            wait_until_idle(self.world, system)
            if i:
                acached.forget_pages(system.top, self.data.names)
            for top in system.stores():
                drop_pages_below(top)
            touch_memory(self.world, self.data_bytes())
            yield self.row(system, case, self.seconds(system))


class Epochs(Task):
    def __init__(self, world, name, formats, workload):
        super().__init__(world, name)
        self.formats, self.workload = formats, workload

    def epoch(self, top, **more):
        return self.formats.read(
            types.SimpleNamespace(top=None, list=None), workload=self.workload,
            top=top, records=4 * self.world.sizes.records, **more)

    def create(self):
        top = self.world.path("native", BUCKET)
        self.checksum = self.epoch(top, create=True)["checksum"]
        self.data = self.world.data(BUCKET, files_of(top), DataSet.adopt)

    def seconds(self, system):
        got = self.epoch(system.top)
        assert got["checksum"] == self.checksum, "the bytes are wrong"
        return got["seconds"]


class InOrder(Task):
    """A system that waits for each file would take minutes over all rounds."""

    def create(self) -> None:
        sizes = self.world.sizes
        self.data = self.world.data(
            BUCKET, ["samples/%05d.bin" % i
                     for i in range(sizes.latency_files // 4)],
            lambda d: d.make(sizes.file_bytes))

    def seconds(self, system: systems.System) -> float:
        got = self.call("read_in_order", top=system.top, folder="samples",
                        limit_s=IN_ORDER_LIMIT_S)
        assert got["files"] == len(self.data.names), "the listing is wrong"
        self.extrapolated_s = got["extrapolated s"]
        return got["seconds"] + self.extrapolated_s

    def row(self, system: systems.System, case: str, seconds: float) -> dict:
        return {**super().row(system, case, seconds),
                "extrapolated s": self.extrapolated_s}


class Model(Task):
    def create(self):
        self.data = self.world.data(
            BUCKET, ["model-%05d-of-00002.safetensors" % i for i in (1, 2)],
            lambda d: d.make(2 * self.world.sizes.big_mb * MIB))

    def seconds(self, system):
        return self.call("load_model", top=system.top, names=self.data.names,
                         tensor=self.data.size // TENSORS)["seconds"]


class SharedSweep(Task):
    """All jobs use one mountpoint, which suits the rivals best."""

    def create(self) -> None:
        self.data = self.world.few(2)

    def seconds(self, system: systems.System) -> float:
        return sweep.read_together(self.world, [system.top] * sweep.JOBS,
                                   self.data)


class Sweep(SharedSweep):
    """The first wave of the benchmark `sweep`.  The second would be unfair to
    geesefs, whose cache ends with its process."""

    def classes(self) -> list[type]:
        return systems.available(self.world, (systems.Native, *sweep.SYSTEMS))

    def run(self, system: systems.System) -> Iterator[dict]:
        if not system.cold:
            yield from super().run(system)
            return
        got = sweep.wave(self.world, system, sweep.make_jobs(system, self.data),
                         self.data)
        yield {**self.row(system, self.cases[0], got["seconds"]), **got}


class Writing(Task):
    def create(self):
        """Each system gets a new bucket when it starts."""

    def start(self, system):
        system.start_writable()

    def data_bytes(self) -> int:
        return 2 * self.world.sizes.big_mb * MIB

    def save(self, system: systems.System, syncs: bool) -> tuple[float, float]:
        """The seconds until `close` returns, and those of the write-back."""
        server = self.world.relay
        with server.behaving(server.model.but(discards=True)):
            stalled = self.call("save", top=system.top, names=["last.pt"],
                                size=self.data_bytes(), syncs=syncs)["seconds"]
            began = time.monotonic()
            system.write_back()
            return stalled, time.monotonic() - began


class Stall(Writing):
    """Like torch.save, the program does not call fsync."""

    def classes(self) -> list[type]:
        found = super().classes()
        return found + [systems.JuiceFSWriteback] * (systems.JuiceFS in found)

    def seconds(self, system: systems.System) -> float:
        return self.save(system, syncs=False)[0]


class Checkpoint(Writing):
    def seconds(self, system: systems.System) -> float:
        before = self.world.relay.uploaded()
        seconds = sum(self.save(system, syncs=True))
        assert not system.cold or self.world.relay.uploaded() >= \
            before + self.data_bytes(), "the checkpoint is not stored"
        return seconds


class SmallWrites(Writing):
    writers = WRITERS

    def start(self, system):
        super().start(system)
        wait_for_deleted_inodes(self.world)

    def files(self) -> int:
        return self.world.sizes.latency_files

    def classes(self) -> list[type]:
        found = super().classes()
        return found + [systems.AsyncClose] * (systems.Acached in found)

    def data_bytes(self) -> int:
        return self.files() * self.world.sizes.file_bytes

    def seconds(self, system):
        return self.call("write_files", top=system.top, threads=self.writers,
                         count=self.files(),
                         size=self.world.sizes.file_bytes)["seconds"]


class OneWriter(SmallWrites):
    """No files share a sync, so this shows the latency of each.  There are
    fewer files, since some rivals wait for S3 at each close."""

    writers = 1

    def files(self) -> int:
        return super().files() // 4


def tasks(world, formats):
    found = [Epochs(world, "small-files", formats, "pictures"),
             InOrder(world, "in-order"),
             Epochs(world, "webdataset", formats, "WebDataset"),
             Sweep(world, "sweep"), SharedSweep(world, "shared-sweep"),
             Model(world, "model"),
             Epochs(world, "parquet", formats, "pyarrow"),
             Stall(world, "save"), Checkpoint(world, "store"),
             SmallWrites(world, "small-writes"), OneWriter(world, "one-writer")]
    return [task for task in found if task.name in (world.sizes.rows or CASES)]


def bench(world):
    rows = []
    with workloads.format_reader(world) as formats:
        for task in tasks(world, formats):
            with world.part(task.cases[0]):
                task.create()
                in_turns(world, [cls(world) for cls in task.classes()],
                         lambda _, s, task=task: rows.extend(task.run(s)),
                         equal_rounds=True)
            world.discard_data()
    rows = [{**r, "shown": Figures(seconds=r["seconds"])}
            for r in medians(rows, KEYS)]
    best = {r["case"]: r["seconds"] for r in sorted(rows, key=rate)
            if r["system"] != systems.Native.name}
    return rows, [target("seconds of the best cache", s, LEAST_S, case=case)
                  for case, s in best.items()]
