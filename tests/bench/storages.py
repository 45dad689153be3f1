"""Benchmarks cold reads of 100 KB files from each of tests/lib/storages,
with 20 ms of added latency: acached with 64 readers against raw GETs.

The raw client knows all names, signs nothing and stores nothing.  For HDFS it
contacts the NameNode and then the DataNode, each with the added latency."""

import contextlib
import os
import pathlib

import storages
from measure import RAW, medians, pick, ratio, target, words_of
from profile_of import profiled
from report import show
from systems import Acached
from world import DataSet, Problem, Relay, remove

TITLE = "Cold reads by storage, 20 ms latency: files/s, CPU time per file"
KEYS = ("case", "readers", "system")
MS = 20
READERS = 64
CONNECTIONS = (32, 64, 128, 256)
PER_DIRECTORY = 100
TARGET = 0.9


class Stage:
    """A storage with the data set, behind relays that `stack` closes."""

    def __init__(self, world, storage, stack):
        self.world = world
        self.storage = storage
        self.relays = []
        self.data = self.upload()
        ports = ()
        if storage.data_port:
            ports = storage.data_port, self.relay(stack, storage.data_port)
        self.port = self.relay(stack, storage.port,
                               *(":%05d/" % port for port in ports))

    def upload(self):
        world, storage = self.world, self.storage
        data = DataSet(world, "storages", [
            "d%02d/f%05d.bin" % (i // PER_DIRECTORY, i)
            for i in range(min(world.sizes.files, storage.bench_files))])
        data.bytes = len(data.names) * world.sizes.file_bytes
        world.say("%s: uploading %d files" % (storage.name, len(data.names)))
        world.read("make", data.top, data.list, world.sizes.file_bytes,
                   json_out=False)
        storage.put_all({"bench/" + n: pathlib.Path(data.top, n).read_bytes()
                         for n in data.names})
        data.write(data.targets, [storage.raw_target("bench/" + n) + "\t" + n
                                  for n in data.names])
        remove(data.top)
        return data

    def relay(self, stack, port, *rewritten):
        relay = Relay(os.path.join(self.world.tools, "relay"), port,
                      os.path.join(self.storage.dir, "relay.%d" % port),
                      *rewritten)
        stack.callback(relay.close)
        relay.delay(MS)
        self.relays.append(relay)
        return relay.port

    def passed(self):
        """(requests, bytes) that the relays have seen."""
        counts = [c for relay in self.relays for c in relay.counts().values()]
        return [sum(column) for column in zip(*counts)]

    def measure(self, system, readers, argv, cpu=lambda: 0):
        os.sync()  # Do not charge this run for earlier writes.
        before, cpu_before = self.passed(), cpu()
        got = self.world.read(*argv)
        requests, size = (a - b for a, b in zip(self.passed(), before))
        if not size >= got["bytes"] == self.data.bytes:
            raise Problem("%s, %s: bytes are missing or bypassed the relay" % (
                self.storage.name, system))
        return {"case": self.storage.name, "readers": readers, "system": system,
                **words_of(got, cpu() - cpu_before), "files": got["operations"],
                "requests per file": requests / got["operations"]}

    def raw(self, connections):
        return self.measure(RAW, connections, (
            "http", self.port, "GET", self.storage.dir, self.data.targets,
            connections, 1))

    def cold(self, turn):
        system = Acached(self.world)
        try:
            system.start_with(
                "--ufs", *self.storage.mount("bench", self.port).words())
            with profiled(self.world, system, self.storage.name):
                return self.measure(system.name, READERS, (
                    "files", system.top, self.data.list, READERS, turn + 1, 1),
                    lambda: sum(system.cpu().values()))
        finally:
            system.destroy()

    def rows(self):
        # Warm up the JIT compilers of Java and Node.
        self.raw(READERS)
        self.cold(0)
        rows = []
        for turn in range(self.world.rounds):
            rows += [*map(self.raw, CONNECTIONS), self.cold(turn)]
        return medians(rows, KEYS)


def bench(world):
    rows, targets = [], []
    for name, cls in storages.find_all().items():
        if world.storages and name not in world.storages:
            continue
        if cls.missing():
            world.skipped[name] = "%s is not installed" % cls.missing()[0]
            continue
        with storages.running(cls) as storage, contextlib.ExitStack() as stack:
            all_rows = Stage(world, storage, stack).rows()
        ours = pick(all_rows, system="acached")
        same = pick(all_rows, system=RAW, readers=READERS)
        best = max((r for r in all_rows if r is not ours),
                   key=lambda r: r["per s"])
        rows += [r for r in all_rows if r in (ours, same, best)]
        for what, raw in (("× 64 raw connections", same), ("× best raw", best)):
            times = ratio(ours, raw, "per s")
            targets.append(target(what, times, TARGET, case=name,
                                  readers=READERS))
            world.say("%s: %s/s, %.2f %s" % (name, show(ours["per s"]), times,
                                             what))
    return rows, targets
