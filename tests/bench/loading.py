"""`fs load` by two workers: how fast it is beside `rclone copy`, and what it
costs those who read meanwhile.

Both tools begin with nothing known or cached, ask the S3 server directly, and
write to the same file system; the time is that of the command.  Every page of
what they brought is checked afterwards.  Raw GETs, which list and keep nothing,
show what the server allows: it runs on the same processors.

Readers are measured in short phases, with and without a load in turns.  The
load has no options, and S3 takes 20 ms for each answer then.  Last, a whole
load is timed alone and beside a training job (readers/job.py).
"""

import json
import os
import resource
import subprocess
import sys
import time
from functools import partial

from measure import (RAW, in_phases, in_turns, latencies, medians, pick, ratio,
                     target)
from process import die_with_parent
from systems import Acached, Rclone, available, cpu_of
from world import READER_S, remove

TITLE = "Loading files of 100 KB with 2 workers"
KEYS = ("case", "system")
WORKERS = 2
TRANSFERS = 64
MS = 20
LOAD = "load"
# The directories that are read beside a load, and by how many threads.
READERS = {"cached": 1, "uncached": 8}
JOB = os.path.join(os.path.dirname(os.path.abspath(__file__)), "readers",
                   "job.py")


class TwoWorkers(Acached):
    def begin(self):
        c = self.new_cluster()
        c.master_node()
        for i in range(WORKERS):
            c.worker_node("worker%d" % i)
        c.wait_workers(WORKERS)
        self.top = c.fuse_node("fuse").mountpoint

    def prepare(self, data):
        self.begin()
        self.cluster.mount_s3("/data", data.bucket, self.world.server.endpoint)

    def load(self, _):
        """Returns the directory that has the files then."""
        self.cluster.fs("load", "/data", seconds=READER_S)
        return os.path.join(self.top, "data")


class RcloneCopy(Rclone):
    def load(self, data):
        # It has a session of its own as our daemons do, since the kernel may
        # share the processors out by sessions.
        subprocess.run(
            ["rclone", "copy", "--transfers", str(TRANSFERS), "--config",
             "/dev/null", "bench:" + data.bucket, self.cache],
            env=self.env(**self.remote(self.world.server.endpoint)),
            stdin=subprocess.DEVNULL, check=True, timeout=READER_S,
            preexec_fn=die_with_parent, start_new_session=True)
        return self.cache


def server_cpu(world):
    return sum(cpu_of(pid) for pid in world.server.pids())


def commands_cpu():
    """Seconds of all commands that have ended."""
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return ended.ru_utime + ended.ru_stime


def speeds(world, data, systems):
    rows, n = [], len(data.names)

    def timed(name, action, own_cpu):
        os.sync()  # Nobody pays for what the one before has written.
        cpu, server, began = own_cpu(), server_cpu(world), time.monotonic()
        result = action()
        seconds = time.monotonic() - began
        rows.append({"case": LOAD, "system": name, "per s": n / seconds,
                     "seconds": seconds, "CPU us": (own_cpu() - cpu) / n * 1e6,
                     "S3 CPU us": (server_cpu(world) - server) / n * 1e6})
        world.say("%s: %d files in %.1f s" % (name, n, seconds))
        return result

    def raw(_):
        timed(RAW, lambda: world.read("http", world.server.port, "GET",
                                      data.top, data.targets, TRANSFERS, 1),
              commands_cpu)

    def run(_, system):
        system.prepare(data)
        top = timed(system.name, lambda: system.load(data),
                    lambda: commands_cpu() + sum(system.cpu().values()))
        world.read("files", top, data.list, 4, 1, 1)
        system.destroy()
        remove(system.dir)

    in_turns(world, systems, run, raw)
    return medians(rows, KEYS)


class Training:
    """Readers of one part of a mount, while the rest is loaded now and then."""

    def __init__(self, world, system, data):
        self.world = world
        self.phases = 0
        system.begin()
        system.cluster.mount_s3("/data", data.bucket, world.relay.endpoint)
        self.top = os.path.join(system.top, "data")
        self.fs = system.cluster.fs
        self.fs("load", "--metadata-only", "/data")
        self.fs("load", "/data/cached")
        for kind in READERS:
            data.write(world.path(kind + ".list"),
                       [n for n in data.names if n.startswith(kind)])

    def gets(self):
        return self.world.relay.counts()["get"][0]

    def read(self, kind):
        self.phases += 1
        before = self.gets()
        got = self.world.read(
            "epochs", self.top, self.world.path(kind + ".list"), READERS[kind],
            self.phases, self.world.sizes.phase_ms)
        own = got["operations"] if kind == "uncached" else 0
        return {**latencies(got), "loaded per s":
                max(0, self.gets() - before - own) / got["seconds"]}

    def pair(self, kind):
        """A phase alone and one beside a load, after one that warms up."""
        self.fs("free", "/data/rest")
        self.read(kind)
        self.fs("free", "/data/uncached")
        alone = self.read(kind)
        self.fs("free", "/data/uncached")
        self.fs("load", "--submit", "/data/rest")
        beside = self.read(kind)
        self.fs("load", "--stop", "/data/rest", check=False)
        return alone, beside

    def loaded_per_s(self):
        """Times a whole load of the rest."""
        self.fs("free", "/data/rest")
        os.sync()
        began = time.monotonic()
        job = json.loads(self.fs("load", "--json", "/data/rest",
                                 seconds=READER_S).stdout)
        return job["files_done"] / (time.monotonic() - began)

    def job_pair(self):
        """The job alone and beside a load, each with the load's speed."""
        speed = self.loaded_per_s()
        with subprocess.Popen(
                [sys.executable, JOB, self.top, self.world.path("cached.list")],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                preexec_fn=die_with_parent, start_new_session=True) as job:

            def figures():
                print(file=job.stdin, flush=True)
                return latencies(json.loads(job.stdout.readline()))

            job.stdout.readline()
            time.sleep(4 * self.world.sizes.phase_ms / 1000)
            alone = {**figures(), "loaded per s": speed}
            speed = self.loaded_per_s()
            return alone, {**figures(), "loaded per s": speed}


def beside_readers(world, data):
    rows, targets = [], []
    system = TwoWorkers(world)
    world.relay.delay(MS)
    try:
        training = Training(world, system, data)
        for kind in READERS:
            cases = ["%s reads %s" % (kind, how)
                     for how in ("alone", "beside a load")]
            both = in_phases(world, partial(training.pair, kind), cases)
            both[1]["shown"] += "; %.0f loaded/s" % both[1]["loaded per s"]
            rows += both
            targets.append(target("× p99 alone", both[1]["× p99"], 3, True,
                                  case=cases[1]))
        cases = ["a job alone", "a job beside a load"]
        alone, beside = in_phases(world, training.job_pair, cases)
        rows += alone, beside
        targets += [
            target("× p99 alone", beside["× p99"], 3, True, case=cases[1]),
            target("× the load alone", ratio(beside, alone, "loaded per s"),
                   1 / 3, case=cases[1])]
    finally:
        world.relay.delay(0)
        system.destroy()
        remove(system.dir)
    return rows, targets


def bench(world):
    parts = list(READERS) + ["rest/d%d" % i for i in range(8)]
    names = ["%s/f%05d.bin" % (parts[i % len(parts)], i)
             for i in range(world.sizes.loaded_files)]
    data = world.data("loaded", names, lambda d: d.make(world.sizes.file_bytes))
    classes = available(world, (TwoWorkers, RcloneCopy))
    rows = speeds(world, data, [cls(world) for cls in classes])
    faster = ratio(pick(rows, system="acached"), pick(rows, system="rclone"),
                   "per s")
    more, targets = beside_readers(world, data)
    return rows + more, [target("× rclone copy", faster, 1.5, case=LOAD),
                         *targets]
