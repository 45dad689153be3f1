"""Benchmarks the tasks that users choose a cache by, for the README.

All run in real time, and every system has the same number of rounds.
doc/development/benchmarks.md describes them."""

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
from settle import settle
from world import MIB, DataSet, drop_pages_below

TITLE = "The tasks of the README"
KEYS = ("case", "system")
BUCKET = "overview"
SYSTEMS = (systems.Native, *systems.RELEASES, systems.JuiceFS, systems.MountS3,
           systems.Geesefs)
TENSORS = 32  # in each shard
WRITERS = 8


class Task:
    """Each of `cases` is one call of seconds(), on the same cache."""

    def __init__(self, world, *cases):
        self.world, self.cases = world, cases

    def classes(self) -> list[type]:
        return systems.available(self.world, SYSTEMS)

    def row(self, system: systems.System, case: str, seconds: float) -> dict:
        self.world.say("%s, %s: %.2f s" % (system.name, case, seconds))
        return {"case": case, "system": system.name, "seconds": seconds,
                "per s": 1 / seconds, "uid": system.uid()}

    def call(self, function, **arguments):
        return self.world.ask(sys.executable, "-B", PROGRAMS, function,
                              json.dumps(arguments))["seconds"]

    def start(self, system):
        system.start(self.data)

    def run(self, system):
        """Real data sets exceed the memory, so no pass finds the pages of an
        earlier one."""
        self.start(system)
        for i, case in enumerate(self.cases):
            settle(self.world, system)
            if i:
                acached.forget_pages(system.top, self.data.names)
            for top in system.stores():
                drop_pages_below(top)
            yield self.row(system, case, self.seconds(system))


class Epochs(Task):
    def __init__(self, world, formats, workload, *cases):
        super().__init__(world, *cases)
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


class Model(Task):
    def create(self):
        self.data = self.world.data(
            BUCKET, ["model-%05d-of-00002.safetensors" % i for i in (1, 2)],
            lambda d: d.make(2 * self.world.sizes.big_mb * MIB))

    def seconds(self, system):
        return self.call("load_model", top=system.top, names=self.data.names,
                         tensor=self.data.size // TENSORS)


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

    def saved_bytes(self) -> int:
        return 2 * self.world.sizes.big_mb * MIB

    def save(self, system: systems.System, syncs: bool) -> tuple[float, float]:
        """The seconds until `close` returns, and those of the write-back."""
        server = self.world.relay
        with server.behaving(server.model.but(discards=True)):
            stalled = self.call("save", top=system.top, names=["last.pt"],
                                size=self.saved_bytes(), syncs=syncs)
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
            before + self.saved_bytes(), "the checkpoint is not stored"
        return seconds


class SmallWrites(Writing):
    def classes(self) -> list[type]:
        found = super().classes()
        return found + [systems.AsyncClose] * (systems.Acached in found)

    def seconds(self, system):
        sizes = self.world.sizes
        return self.call("write_files", top=system.top, threads=WRITERS,
                         count=sizes.latency_files, size=sizes.file_bytes)


def tasks(world, formats):
    return [Epochs(world, formats, "pictures", "small files, first epoch",
                   "small files, later epoch"),
            Epochs(world, formats, "WebDataset", "shards, first epoch",
                   "shards, later epoch"),
            Sweep(world, "a sweep of 8 jobs, a mountpoint each"),
            SharedSweep(world, "a sweep of 8 jobs on one mountpoint"),
            Model(world, "loading a model"),
            Epochs(world, formats, "pyarrow", "reading Parquet"),
            Stall(world, "saving a checkpoint until the job goes on"),
            Checkpoint(world, "saving a checkpoint until it is stored"),
            SmallWrites(world, "writing small files")]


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
