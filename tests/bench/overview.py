"""Benchmarks the tasks that users choose a cache by, for the README.

All run in real time, and every system has the same number of rounds.
doc/development/benchmarks.md describes them."""

import json
import sys
import time
import types

import acached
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
            seconds = self.seconds(system)
            self.world.say("%s, %s: %.2f s" % (system.name, case, seconds))
            yield {"case": case, "system": system.name, "seconds": seconds,
                   "per s": 1 / seconds}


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


class Writing(Task):
    def create(self):
        """Each system gets a new bucket when it starts."""

    def start(self, system):
        system.start_writable()


class Checkpoint(Writing):
    def seconds(self, system):
        size, server = 2 * self.world.sizes.big_mb * MIB, self.world.relay
        before = server.uploaded()
        with server.behaving(server.model.but(discards=True)):
            seconds = self.call("save", top=system.top, names=["last.pt"],
                                size=size)
            began = time.monotonic()
            system.write_back()
            seconds += time.monotonic() - began
        assert not system.cold or server.uploaded() >= before + size, \
            "the checkpoint is not stored"
        return seconds


class SmallWrites(Writing):
    def seconds(self, system):
        sizes = self.world.sizes
        return self.call("write_files", top=system.top, threads=WRITERS,
                         count=sizes.latency_files, size=sizes.file_bytes)


def tasks(world, formats):
    return [Epochs(world, formats, "pictures", "small files, first epoch",
                   "small files, later epoch"),
            Epochs(world, formats, "WebDataset", "shards, first epoch",
                   "shards, later epoch"),
            Model(world, "loading a model"),
            Epochs(world, formats, "pyarrow", "reading Parquet"),
            Checkpoint(world, "saving a checkpoint until it is stored"),
            SmallWrites(world, "writing small files")]


def bench(world):
    rows = []
    with workloads.format_reader(world) as formats:
        for task in tasks(world, formats):
            with world.part(task.cases[0]):
                task.create()
                in_turns(world,
                         [s(world) for s in systems.available(world, SYSTEMS)],
                         lambda _, s, task=task: rows.extend(task.run(s)),
                         equal_rounds=True)
            world.discard_data()
    rows = [{**r, "shown": Figures(seconds=r["seconds"])}
            for r in medians(rows, KEYS)]
    best = {r["case"]: r["seconds"] for r in sorted(rows, key=rate)
            if r["system"] != systems.Native.name}
    return rows, [target("seconds of the best cache", s, LEAST_S, case=case)
                  for case, s in best.items()]
