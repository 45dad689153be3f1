"""Benchmarks write-back to an S3 as slow as a real one, and the cost of a
second replica.

Each row has a new cluster with workers under two host names, and a mountpoint
on the first.  All of it shares this machine's processors and disk, so a second
replica costs more here than between real hosts.

The rows "persisting" time the whole way from the first write to the last
upload.  They run no `fs persist` before that, since it changes the schedule.
The rows "backlog" time only `fs persist`, of files written as must_cache.
The baseline is an optimized build of the last release, if it is in $PATH.
"""

import concurrent.futures
import os
import statistics
import time

import acached
from measure import in_turns, measured, medians, pick, ratio, target
from settle import settle
from systems import Acached, available, released
from world import MIB, Problem, World
from writing import WRITERS, compare, piece, shown, write

TITLE = "Persisting: rate, requests, delay, and the cost of two replicas"
KEYS = ("case", "system")
SMALL_BYTES = 4096
SMALL = {"4 KiB files in directories of %d" % n: n for n in (1000, 2)}
LARGE = "a checkpoint of %d shards" % WRITERS
KINDS = (*SMALL, LARGE)
LONE, LONE_FILES = "a lone small file", 3
REQUESTS = "requests per operation"
WRITING, PERSISTING, BACKLOG = "writing ", "persisting ", "backlog of "


class OneReplica(Acached):
    replicas = 1

    def start(self, data):
        cluster = self.new_cluster()
        cluster.master_node("--set=replication.durable=%s" % self.replicas)
        for host in "ab":
            cluster.worker_node(host, "--set=host.name=" + host)
        cluster.wait_workers(2)
        cluster.mount_s3("/", data.bucket, self.world.relay.endpoint,
                         "--writable")
        fuse = cluster.fuse_node("fuse", "--set=host.name=a", "-o", "writable")
        self.top, self.http = fuse.mountpoint, fuse.ready["fuse.http"]


class TwoReplicas(OneReplica):
    name = "acached (two replicas)"
    replicas = "auto"


Baseline = released(OneReplica)


def files_of(sizes, kind):
    """The pieces of each file."""
    if kind in SMALL:
        return [[piece(i, SMALL_BYTES)] for i in range(sizes.persisted_files)]
    return [[piece(shard + i, MIB) for i in range(sizes.big_mb // WRITERS)]
            for shard in range(WRITERS)]


def measure_kind(world, system, kind, backlog):
    """Yields (phase, row)."""
    system.start_writable()
    cluster, files = system.cluster, files_of(world.sizes, kind)
    names = ["out/d%d/f%d" % (i // SMALL.get(kind, WRITERS), i)
             for i in range(len(files))]
    paths = [os.path.join(system.top, name) for name in names]
    made = set()
    os.mkdir(os.path.join(system.top, "out"))
    rows = {}

    def timed(phase, action):
        def run():
            begin, cpu = time.monotonic(), time.process_time()
            action()
            return {"operations": len(files),
                    "seconds": time.monotonic() - begin,
                    "cpu": time.process_time() - cpu}
        rows[phase] = row = measured(world, system, phase + kind, run)
        if kind == LARGE:
            row["MB/s"] = row["per s"] * len(files[0]) * MIB / 1e6

    def write_one(path: str, pieces: list[memoryview]) -> None:
        if (directory := os.path.dirname(path)) not in made:
            os.makedirs(directory, exist_ok=True)
            made.add(directory)
        write(path, pieces, False)

    def write_all():
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(write_one, paths, files))

    def write_and_wait():
        timed(WRITING, write_all)
        acached.wait_for("the uploads", lambda: not cluster.fs_json(
            "stat", "/")["unpersisted_bytes"], 900, 0.1)
        system.write_back()  # Requests for directories count too.

    if backlog:
        cluster.fs("setWriteType", "/out", "must_cache")
        write_all()
    settle(world, system)
    if backlog:
        timed(BACKLOG, system.write_back)
    else:
        timed(PERSISTING, write_and_wait)
    for name in names:
        world.server.request("HEAD", "written/" + name)
    compare(paths[-1], files[-1])
    yield from rows.items()


def measure_lone(world: World, system: OneReplica) -> dict:
    """The time from the close of a file until the storage has it."""
    def is_stored(name: str) -> bool:
        try:
            world.server.request("HEAD", "written/" + name)
        except Problem:
            return False
        return True

    def delay_s(name: str) -> float:
        write(os.path.join(system.top, name), [piece(0, SMALL_BYTES)], False)
        begin = time.monotonic()
        acached.wait_for("the upload", lambda: is_stored(name), every=0.01)
        return time.monotonic() - begin

    system.start_writable()
    settle(world, system)
    delays = [delay_s("f%d" % i) for i in range(LONE_FILES)]
    return {"case": LONE, "system": system.name,
            "delay s": statistics.median(delays)}


def cell(row: dict) -> str:
    if row["case"] == LONE:
        return "stored after %.2f s" % row["delay s"]
    if row["case"].startswith(WRITING):
        return shown(row)
    return "%s, %.3f requests per file" % (shown(row), row[REQUESTS])


def bench(world):
    rows = []
    classes = available(world, (OneReplica, Baseline))
    if OneReplica in classes:
        classes.append(TwoReplicas)

    def run(_, system):
        if system.replicas == 1:
            rows.append(measure_lone(world, system))
        for kind in KINDS:
            for backlog in (False, True) if system.replicas == 1 else (False,):
                for phase, row in measure_kind(world, system, kind, backlog):
                    row.update(case=phase + kind, system=system.name)
                    world.say("%s, %s: %s" % (system.name, row["case"],
                                              cell(row)))
                    rows.append(row)

    def compared(case, ours, other, field="per s"):
        return ratio(*(pick(rows, case=case, system=cls.name)
                       for cls in (ours, other)), field)

    in_turns(world, [cls(world) for cls in classes], run)
    rows = medians(rows, KEYS)
    for row in rows:
        row["shown"] = str(cell(row))
        if row["system"] == TwoReplicas.name:
            row["÷ one replica"] = compared(row["case"], TwoReplicas,
                                            OneReplica)
            row["shown"] += ", %.2f of one replica" % row["÷ one replica"]
    limits = [(phase + kind, REQUESTS, 1.1)
              for phase in (PERSISTING, BACKLOG) for kind in KINDS]
    limits.append((LONE, "delay s", 1.05))  # 5 % is for noise.
    return rows, [
        target("%s: %s ÷ %s" % (case, field, Baseline.name),
               compared(case, OneReplica, Baseline, field), limit, True)
        for case, field, limit in limits]
