"""Benchmarks write-back to an S3 with 20 ms of latency, and the cost of a
second replica.

Each row has a new cluster with workers under two host names, and a mountpoint
on the first.  All of it shares this machine's processors and disk, so a second
replica costs more here than between real hosts.

The rows "persisting" time the whole way from the first write to the last
upload.  They run no `fs persist` before that, since it changes the schedule.
The rows "backlog" time only `fs persist`, of files written as must_cache.
"""

import concurrent.futures
import os
import time

import acached
from measure import in_turns, measured, medians, pick, ratio, target
from settle import settle
from systems import Acached, PreviousRelease, available
from world import MIB
from writing import WRITERS, compare, piece, shown, write

TITLE = "Persisting: the bulk rate, and the cost of two replicas"
KEYS = ("case", "system")
LATENCY_MS = 20
SMALL, LARGE = "100 KB files", "a checkpoint of %d shards" % WRITERS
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


class Baseline(OneReplica, PreviousRelease):
    pass


def files_of(sizes, kind):
    """The pieces of each file."""
    if kind == SMALL:
        return [[piece(i, sizes.file_bytes)] for i in range(sizes.files)]
    return [[piece(shard + i, MIB) for i in range(sizes.big_mb // WRITERS)]
            for shard in range(WRITERS)]


def measure_kind(world, system, kind, backlog):
    """Yields (phase, row).  All files are in one directory, so that the order
    of write-back applies to all of them."""
    system.start_writable()
    cluster, files = system.cluster, files_of(world.sizes, kind)
    paths = [os.path.join(system.top, "out", "f%d" % i)
             for i in range(len(files))]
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

    def write_all():
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(write, paths, files, [False] * len(files)))

    def write_and_wait():
        timed(WRITING, write_all)
        acached.wait_for("the uploads", lambda: not cluster.fs_json(
            "stat", "/")["unpersisted_bytes"], 900, 0.1)

    if backlog:
        cluster.fs("setWriteType", "/out", "must_cache")
        write_all()
    settle(world, system)
    with world.relay.delayed(LATENCY_MS):
        if backlog:
            timed(BACKLOG, system.write_back)
        else:
            timed(PERSISTING, write_and_wait)
    for i in range(len(files)):
        world.server.request("HEAD", "written/out/f%d" % i)
    compare(paths[-1], files[-1])
    yield from rows.items()


def bench(world):
    rows = []
    classes = available(world, (OneReplica, Baseline))
    if OneReplica in classes:
        classes.append(TwoReplicas)

    def run(_, system):
        for kind in SMALL, LARGE:
            for backlog in (False, True) if system.replicas == 1 else (False,):
                for phase, row in measure_kind(world, system, kind, backlog):
                    row.update(case=phase + kind, system=system.name)
                    world.say("%s, %s: %s" % (system.name, row["case"],
                                              shown(row)))
                    rows.append(row)

    def compared(case, ours, other):
        return ratio(*(pick(rows, case=case, system=cls.name)
                       for cls in (ours, other)), "per s")

    in_turns(world, [cls(world) for cls in classes], run)
    rows = medians(rows, KEYS)
    for row in rows:
        row["shown"] = shown(row)
        if row["system"] == TwoReplicas.name:
            row["÷ one replica"] = compared(row["case"], TwoReplicas,
                                            OneReplica)
            row["shown"] += ", %.2f of one replica" % row["÷ one replica"]
    return rows, [
        target("%s%s ÷ %s" % (phase, kind, Baseline.name),
               compared(phase + kind, OneReplica, Baseline), 0.8)
        for phase in (PERSISTING, BACKLOG) for kind in (SMALL, LARGE)]
