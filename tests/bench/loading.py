"""Benchmarks `fs load` on two workers: its speed against `rclone copy`, and
its effect on concurrent readers.

Both tools start with no metadata and no cached data, contact the S3 server
directly, and write to the same file system.  The time is that of the command.
Every page that they fetched is verified afterwards.  Raw GETs, which list and
store nothing, show the limit of the S3 server, which shares the same CPUs.

Readers are measured in short phases that alternate with and without a load.
That load uses default options, and S3 is as slow as a real one.  Finally, a
complete load is timed alone and during a training job (readers/job.py).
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
from systems import NO_PRELOAD, Acached, Rclone, available, cpu_of
from world import READER_S, remove

TITLE = "fs load of 100 KB files on 2 workers"
KEYS = ("case", "system")
WORKERS = 2
TRANSFERS = 64
LOAD = "load"
# The directories that are read during a load, and the threads for each.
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
        self.cluster.mount_s3("/data", data.bucket, self.world.relay.endpoint)

    def load(self, _):
        """Loads the data set; returns the directory in which it can be read."""
        self.cluster.fs("load", "/data", seconds=READER_S)
        return os.path.join(self.top, "data")


class RcloneCopy(Rclone):
    def load(self, data):
        # Like our daemons, rclone gets its own session, because the kernel may
        # schedule CPU time per session (autogroups).
        subprocess.run(
            ["rclone", "copy", "--transfers", str(TRANSFERS), "--config",
             "/dev/null", "bench:" + data.bucket, self.cache],
            env=self.env(**self.remote_env(self.world.relay.endpoint)),
            stdin=subprocess.DEVNULL, check=True, timeout=READER_S,
            preexec_fn=die_with_parent, start_new_session=True)
        return self.cache


def server_cpu(world):
    return sum(cpu_of(pid) for pid in world.server.pids())


def commands_cpu():
    """The CPU seconds of all child processes that have exited."""
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return ended.ru_utime + ended.ru_stime


def speeds(world, data, systems):
    rows, n = [], len(data.names)

    def timed(name, action, own_cpu):
        os.sync()  # Do not charge this run for the previous run's writes.
        cpu, server, began = own_cpu(), server_cpu(world), time.monotonic()
        result = action()
        seconds = time.monotonic() - began
        rows.append({"case": LOAD, "system": name, "per s": n / seconds,
                     "seconds": seconds, "CPU us": (own_cpu() - cpu) / n * 1e6,
                     "S3 CPU us": (server_cpu(world) - server) / n * 1e6})
        world.say("%s: %d files in %.1f s" % (name, n, seconds))
        return result

    def raw(_):
        timed(RAW, lambda: world.read("http", world.relay.port, "GET",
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
    """Reads one part of a mount while the rest is loaded intermittently."""

    def __init__(self, world, system, data):
        self.world = world
        self.phases = 0
        system.begin()
        system.cluster.mount_s3("/data", data.bucket, world.relay.endpoint,
                                *NO_PRELOAD)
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
        """After a warm-up, measures one phase alone and one during a load."""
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
        """Measures the job alone and during a load; each row also has the
        load's speed."""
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
    try:
        training = Training(world, system, data)
        for kind in READERS:
            cases = ["%s reads %s" % (kind, how)
                     for how in ("alone", "during a load")]
            both = in_phases(world, partial(training.pair, kind), cases)
            both[1][
                "shown"] += "; %.0f files/s loaded" % both[1]["loaded per s"]
            rows += both
            targets.append(target("× p99 alone", both[1]["× p99"], 3, True,
                                  case=cases[1]))
        cases = ["training job alone", "training job during a load"]
        alone, beside = in_phases(world, training.job_pair, cases)
        rows += alone, beside
        targets += [
            target("× p99 alone", beside["× p99"], 3, True, case=cases[1]),
            target("× the load alone", ratio(beside, alone, "loaded per s"),
                   1 / 3, case=cases[1])]
    finally:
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
