"""Benchmarks cold reads of 100 KB files from each of tests/lib/storages,
with 20 ms of added latency: acached with 64 readers against 64 raw connections.

The raw client knows all names, signs nothing and stores nothing.  For HDFS it
contacts the NameNode and then the DataNode, each with the added latency.  Where
acached needs more requests per file, to learn a file's size or to confirm its
version, a second raw client sends as many."""

import contextlib
import os
import pathlib

import storages
from measure import medians, pick, ratio, repeated, target, together
from report import show
from systems import NO_PRELOAD, Acached, Raw
from world import DataSet, Problem, Relay, remove

TITLE = ("Cold reads by storage, 64 readers, 20 ms latency: files/s, "
         "requests per file")
KEYS = ("case", "system")
MS = 20
READERS = 64
PER_DIRECTORY = 100
SAME = "raw client, as many requests"
REQUESTS = "requests per operation"
TARGET = 0.85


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
        """The bytes that the relays have seen."""
        return sum(size for relay in self.relays
                   for _, size in relay.counts().values())

    def read(self, *argv):
        before = self.passed()
        got = self.world.read(*argv)
        if not self.passed() - before >= got["bytes"] == self.data.bytes:
            raise Problem("%s: bytes are missing or bypassed the relay" %
                          self.storage.name)
        return got

    def measure(self, system, action, prepare=None):
        system.proxies = lambda: self.relays
        row = repeated(self.world, system, self.storage.name, action, prepare)
        return {"case": self.storage.name, "system": system.name, **row}

    def raw(self, extra_requests=0):
        return self.measure(Raw(self.world), lambda: self.read(
            "http", self.port, "GET", self.storage.dir, self.data.targets,
            READERS, 1, extra_requests))

    def cold(self, turn):
        system = Acached(self.world)
        try:
            return self.measure(
                system, lambda: self.read("files", system.top, self.data.list,
                                          READERS, turn + 1, 1),
                lambda: system.start_with(
                    "--ufs", *self.storage.mount("bench", self.port).words(),
                    *NO_PRELOAD))
        finally:
            system.destroy()

    def rows(self):
        self.raw()  # Warms up the JIT compilers of Java and Node.
        rows = []
        for turn in range(self.world.rounds):
            ours, plain = self.cold(turn), self.raw()
            extra = max(0, round(ours[REQUESTS] - plain[REQUESTS]))
            rows += [ours, plain,
                     {**(self.raw(extra) if extra else plain), "system": SAME}]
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
            rows += Stage(world, storage, stack).rows()
        times = ratio(pick(rows, case=name, system="acached"),
                      pick(rows, case=name, system=SAME), "per s")
        targets.append(target(name, times, TARGET))
        world.say("%s: %.2f × %s" % (name, times, SAME))
    for r in rows:
        r["shown"] = "%s, %.2f" % (show(r["per s"]), r[REQUESTS])
    return rows, [together("cold ÷ the raw client at the same concurrency and "
                           "request count", *targets)]
