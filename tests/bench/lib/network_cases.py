"""The workloads of the benchmark `network`.

A Workload creates its data set, and runs once with a plain client, with CRT, or
on a mountpoint.  Each run returns its figure in the model's time."""

import contextlib
import json
import os
import subprocess
import sys
import time
import types

import acached
import clients
from process import die_with_parent
from systems import NO_PRELOAD, Acached
from world import MIB, READER_S, TOP, Problem

PROGRAMS = os.path.join(TOP, "tests", "bench", "readers", "transfers.py")
DUCKDB = clients.home("duckdb/env/bin/python")
PIECE, PART = 4 * MIB, 8 * MIB
SMALL_BYTES = 20000
# Makes acached take its defaults as on a machine with so many bytes of memory.
MACHINE_MEMORY = "ACACHED_TEST_MEMORY"


class Workload:
    connections = 32  # of the plain client; None if that takes no part
    with_crt = True

    def __init__(self, world, model):
        self.world, self.model, self.server = world, model, world.relay
        # In real time the storage is faster than the CPUs, which get more data.
        self.scale = world.sizes.network_scale * (
            world.sizes.real_time_scale if model.slow == 1 else 1)
        self.data = self.create()

    @classmethod
    def missing(cls):
        return None

    def mib(self, n):
        return max(1, round(n * self.scale)) * MIB

    def files(self, names, size):
        """JuiceFS, which runs only in real time, imports local files."""
        return self.world.data("network", names, lambda d: (
            d.make if self.model.slow == 1 else d.generate)(size))

    def argv(self, function, python=sys.executable, **arguments):
        return [python, "-B", PROGRAMS, function, json.dumps(arguments)]

    def call(self, function, wrap=list, **arguments):
        return self.world.ask(*self.argv(function, **arguments),
                              wrap=wrap)["seconds"] / self.model.slow

    @contextlib.contextmanager
    def background(self, system, function, **arguments):
        """Runs a program for the duration of the block, and then ends the
        system, since the program may be waiting for it."""
        process = subprocess.Popen(self.argv(function, **arguments),
                                   stdout=subprocess.DEVNULL,
                                   preexec_fn=die_with_parent)
        try:
            yield
            if process.poll():
                raise Problem("the program %s has failed" % function)
        finally:
            process.kill()
            system.destroy()
            process.wait()

    def sleep(self, seconds):
        time.sleep(seconds * self.model.slow)

    def wait_for(self, what, condition):
        acached.wait_for(what, condition, READER_S)

    def begin_upload(self, system):
        """Spares the delay before an upload, and waits for its first part."""
        cluster = system.cluster
        cluster.spawn("fs", "persist", "--state", cluster.state, "/")
        self.wait_for("the first part", self.server.upload_seconds)

    def start(self, system):
        """A job lists its data set before it reads."""
        system.start(self.data)
        list(os.walk(system.top))

    def requests(self, method, lines):
        self.data.write(self.data.targets, lines)
        return self.world.read("http", self.server.port, method, self.data.top,
                               self.data.targets, self.connections,
                               1)["seconds"] / self.model.slow

    def plain(self):
        size = self.data.size
        return self.requests("GET", [
            "%s\t%d\t%d" % (line, at, min(PIECE, size - at))
            for line in self.data.signed("GET")
            for at in range(0, size, PIECE)])

    def crt(self, client, at_once=1, **more):
        return self.call("crt", client.command, **{
            "port": self.server.port, "gbits": client.gbits, "at_once": at_once,
            "bucket": self.data.bucket, "listing": self.data.list, **more})

    def mounted(self, system, traffic):
        return self.call("stream", tops=[system.top], names=self.data.names,
                         size=self.data.size)


class OneFile(Workload):
    def create(self):
        return self.files(["a.bin"], self.mib(1024))


class Shards(Workload):
    def create(self):
        return self.files(["shard-%d.tar" % i for i in range(8)], self.mib(128))


class MappedModel(Workload):
    TENSORS = 32  # in each shard
    every = 1

    def create(self):
        return self.files(["model-%05d-of-00002.safetensors" % i
                           for i in (1, 2)], self.TENSORS * self.mib(16))

    def start(self, system):
        system.start(self.data)

    def mounted(self, system, traffic):
        return self.call("load_model", top=system.top, names=self.data.names,
                         tensor=self.mib(16), every=self.every)


class SmallFiles(Workload):
    connections = 128

    def create(self):
        return self.files(["c%d/%d.jpg" % (i % 20, i) for i in
                           range(round(3000 * self.scale))], SMALL_BYTES)

    def crt(self, client):
        return super().crt(client, len(self.data.names))

    def mounted(self, system, traffic):
        return self.world.read("files", system.top, self.data.list, 8, 1,
                               1)["seconds"] / self.model.slow


class DuckDB(Workload):
    connections, with_crt = None, False
    GROUPS = 4  # of 8 MiB in each file

    @classmethod
    def missing(cls):
        return None if os.path.exists(DUCKDB) else "DuckDB is not installed"

    def create(self):
        def write(data):
            self.call("write_parquet", python=DUCKDB, top=data.top,
                      names=data.names, groups=self.GROUPS)
            return data.adopt()

        return self.world.data("network", [
            "%d.parquet" % i for i in range(max(1, round(4 * self.scale)))],
            write)

    def start(self, system):
        system.start(self.data)

    def mounted(self, system, traffic):
        return self.call("query", python=DUCKDB, top=system.top,
                         files=len(self.data.names), groups=self.GROUPS)


class Checkpoint(Workload):
    """In slow motion, writing takes no time to speak of, so the time is that
    from the first part to the last.  In real time it includes the writing."""

    names, mb = ["last.pt"], 512

    def create(self):
        self.size = self.mib(self.mb)
        return self.world.data("network", [], lambda d: d.empty())

    def start(self, system):
        system.read_only = []
        system.start(self.data)

    def local_file(self, size):
        """Its pages are in the page cache, and take no space on the disk."""
        with open(os.path.join(self.data.top, "source"), "w+b") as f:
            f.truncate(size)
            while f.read(PART):
                pass
        return f.name

    def plain(self):
        self.local_file(min(PART, self.size))
        return self.requests("PUT", ["/network/plain-%d\tsource" % at
                                     for at in range(0, self.size, PART)])

    def crt(self, client):
        self.data.write(self.data.list, self.names)
        return super().crt(client, source=self.local_file(self.size))

    def save(self, system):
        """Each run has new names, because the bucket keeps the earlier ones."""
        return self.call("save", top=system.top, size=self.size, names=[
            "%s-%s" % (system.mark, name) for name in self.names])

    def mounted(self, system, traffic):
        self.server.forget_uploads()
        writing_s = self.save(system)
        began = time.monotonic()
        system.write_back()
        if self.model.slow == 1:
            seconds = writing_s + time.monotonic() - began
        else:
            seconds = self.server.upload_seconds() / self.model.slow
        traffic.sample()
        if traffic.moved() < self.size:
            raise Problem("%s has not uploaded all bytes" % system.name)
        return seconds


class Wide(Workload):
    """Returns the best rate of a large node within a limited time."""

    connections, with_crt = None, False

    def start(self, system):
        system.more_env[MACHINE_MEMORY] = str(256 * 10 ** 9)
        super().start(system)

    def best_gbits(self, traffic):
        seconds = self.world.sizes.wide_ms / 1000
        self.sleep(seconds)
        return traffic.best_gbits(seconds / 4)


class Streams(Wide):
    def create(self):
        return self.files(["shard-%02d.tar" % i for i in range(16)],
                          self.mib(4096))

    def mounted(self, system, traffic):
        with self.background(system, "stream", tops=[system.top], threads=16,
                             names=self.data.names, size=self.data.size):
            self.wait_for("the first GET", self.server.in_flight)
            return self.best_gbits(traffic)


class Uploads(Wide, Checkpoint):
    names, mb = ["rank-%d.pt" % i for i in range(8)], 2048

    def mounted(self, system, traffic):
        self.server.forget_uploads()
        self.save(system)
        self.begin_upload(system)
        return self.best_gbits(traffic)


class FourNodes(OneFile):
    """Each node has a worker and a mountpoint, with its own host name and
    address."""

    connections, with_crt = None, False
    nodes = 4

    def start(self, system):
        cluster = system.new_cluster()
        cluster.master_node("--ufs", "s3://" + self.data.bucket,
                            *acached.s3_options(self.server.endpoint))
        hosts = [types.SimpleNamespace(
            address="127.0.1.%d" % (i + 1),
            argv=acached.NamedHost("node%d" % i).argv)
            for i in range(self.nodes)]
        for i, host in enumerate(hosts):
            cluster.worker_node("worker%d" % i, host=host)
        cluster.wait_workers(self.nodes)
        self.tops = [cluster.fuse_node("fuse%d" % i, host=host).mountpoint
                     for i, host in enumerate(hosts)]
        for top in self.tops:
            os.listdir(top)

    def mounted(self, system, traffic):
        return self.call("stream", tops=self.tops, names=self.data.names,
                         size=self.data.size, threads=self.nodes)


class OneNode(FourNodes):
    nodes = 1


class FirstBytes(OneFile):
    connections, with_crt = 1, False

    def plain(self):
        return self.requests("GET", ["%s\t0\t%d" % (line, self.mib(16))
                                     for line in self.data.signed("GET")])

    def mounted(self, system, traffic):
        return self.call("stream", tops=[system.top], names=self.data.names,
                         size=self.mib(16))


class BesideStream(Workload):
    """Returns the mean wait for a small file, once a transfer has had time to
    widen.  The small files are not preloaded, so that each read is a miss."""

    connections, with_crt = None, False
    SMALL = ["small/%d" % i for i in range(10)]

    def create(self):
        data = self.files(["a.bin"], self.mib(1024))
        for name in self.SMALL:
            data.generate_one(name, SMALL_BYTES)
        return data

    def start(self, system: Acached):
        system.start_with("--ufs", "s3://" + self.data.bucket, *NO_PRELOAD,
                          *acached.s3_options(self.server.endpoint),
                          "-o", "writable")
        list(os.walk(system.top))

    def small_reads(self, system):
        self.sleep(5 * self.scale)
        return self.call("stream", tops=[system.top], names=self.SMALL,
                         size=SMALL_BYTES) / len(self.SMALL)

    def mounted(self, system, traffic):
        with self.background(system, "stream", tops=[system.top],
                             names=self.data.names, size=self.data.size):
            self.wait_for("the first GET", self.server.in_flight)
            return self.small_reads(system)


class BesideUpload(BesideStream):
    def mounted(self, system, traffic):
        self.server.forget_uploads()
        self.call("save", top=system.top, names=[system.mark],
                  size=self.data.size)
        self.begin_upload(system)
        return self.small_reads(system)


class Waste(Workload):
    """Returns the MiB that were fetched until the system fell silent."""

    connections, with_crt = None, False

    def mounted(self, system, traffic):
        super().mounted(system, traffic)
        while True:
            before = traffic.moved()
            self.sleep(0.3)
            if traffic.moved() == before and not self.server.in_flight():
                return before / MIB


class FirstHead(Workload):
    count = 1

    def create(self):
        return self.files(["large-%02d.bin" % i for i in range(self.count)],
                          self.mib(1024))

    def mounted(self, system, traffic):
        return self.call("stream", tops=[system.top], names=self.data.names,
                         size=2 * MIB)


class WasteOfOneHead(Waste, FirstHead):
    pass


class WasteOfHeads(Waste, FirstHead):
    count = 20


class WasteOfTensors(Waste, MappedModel):
    every = 11
