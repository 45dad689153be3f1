"""Benchmarks real PyTorch jobs on a GPU.  gpu.md describes them.

The jobs are in readers/gpu_jobs.py.  --rows selects tasks by their names in
CASES.  Without a GPU, the tiny form runs on the CPU.

lib/gpu_archives.py packs this benchmark for a node that has only PyTorch.  So
it must not import pytest, or any other package."""

import concurrent.futures
import contextlib
import json
import os
import select
import shutil
import subprocess
import sys
import tempfile
import time

import acached
import s3_model
import systems
from account import Account
from load_meter import LoadMeter
from measure import best_of, in_turns, pick, ratio, target
from process import die_with_parent
from report import Figures
from settle import settle
from world import MIB, READER_S, Problem

TITLE = "PyTorch jobs on a GPU"
KEYS = ("case", "system")
ONCE = WIDE = True
JOBS = os.path.join(os.path.dirname(__file__), "readers", "gpu_jobs.py")
PYTHONS = ("python3", sys.executable, "/usr/bin/python3")
DISTINCT_PICTURES, PER_CLASS, SHARDS = 64, 1000, 4
THREADS = 16  # that copy files, or fill a cache
BUSY_S3 = 80  # percent of its one thread

FIRST, TRAINING = "training, first epoch", "training, cached"
LOADERS, INFERENCE = "loaders only, cached", "inference in order, cold"
COLD_SAMPLES, SAMPLES = "large samples, cold", "large samples, cached"
MODEL, SAVE = "loading a model, cold", "torch.save"
WRITERS = {"small results, one thread": 1, "small results, eight threads": 8}
# name: its rows
CASES = {"pictures": (FIRST, TRAINING, LOADERS, INFERENCE),
         "samples": (COLD_SAMPLES, SAMPLES),
         "model": (MODEL,),
         "writing": (SAVE, *WRITERS)}
ORDER = [case for cases in CASES.values() for case in cases]
CACHED = (TRAINING, LOADERS, SAMPLES)

LOCAL, RIVAL, PLAIN = "a local folder", "the best rival", "a plain client"
# case: acached's least rate ÷ that of others
TARGETS = {TRAINING: {LOCAL: 0.97},
           FIRST: {LOCAL: 0.75, RIVAL: 5},
           INFERENCE: {LOCAL: 0.75, RIVAL: 5},
           LOADERS: {LOCAL: 0.5, RIVAL: 2},
           COLD_SAMPLES: {RIVAL: 2},
           SAMPLES: {LOCAL: 0.8},
           MODEL: {RIVAL: 2, PLAIN: 1 / 1.5}}


class JuiceFS(systems.JuiceFS):
    """Its names are in memory, as with Redis.  That shortens its import."""

    def names_of(self, own):
        return os.path.join(self.world.services[JOBS].memory.name, own.bucket)


OURS = (systems.Run, systems.RunAsRoot)
RIVALS = (JuiceFS, systems.Geesefs)


def find_python():
    probe = "import importlib.util as u; exit(not u.find_spec('torchvision'))"
    for python in filter(shutil.which, PYTHONS):
        if not subprocess.call([python, "-c", probe]):
            return python
    raise Problem("no python3 has PyTorch and torchvision: activate an "
                  "environment with them, or run contrib/install-deps --bench")


class Jobs:
    """The process that runs the jobs.  It is replaced if a job hangs."""

    def __init__(self):
        self.python, self.process = find_python(), None
        self.memory = tempfile.TemporaryDirectory(dir="/dev/shm")

    def start(self):
        self.process = subprocess.Popen(
            [self.python, "-B", JOBS], stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent)
        return self.call("warm_up")

    def call(self, job, **arguments):
        if not self.process:
            self.start()
        print(json.dumps([job, arguments]), file=self.process.stdin, flush=True)
        ready = select.select([self.process.stdout], [], [], READER_S)[0]
        if not (line := ready and self.process.stdout.readline()):
            self.kill()
            raise Problem("the job %s %s" % (job, "has crashed" if ready else
                                             "hangs"))
        answer = json.loads(line)
        if "error" in answer:
            raise Problem("the job %s failed: %s" % (job, answer["error"]))
        return answer

    def kill(self):
        """It does not wait, since only an unmount may free the process."""
        if self.process:
            self.process.kill()
        self.process = None

    def close(self):
        self.kill()
        self.memory.cleanup()


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(THREADS) as pool:
        list(pool.map(function, items))


def extrapolated(seconds, start_s, done):
    """The time of a complete pass, of which the share `done` was measured."""
    return start_s + (seconds - start_s) / done


class Task:
    """create() makes `data`, and run() yields the rows of one system."""

    more_systems = ()

    def __init__(self, world, name):
        self.world, self.name, self.sizes = world, name, world.sizes
        self.jobs = world.services[JOBS]

    def make(self, names, distinct, maker, **arguments):
        """The files are copies of `distinct` ones, so that they take little
        time to make, and little of the S3 server's memory."""
        def copy(data):
            server = self.world.server
            data.empty()
            server.request("PUT", "originals")
            for i, path in enumerate(paths):
                with open(path, "rb") as f:
                    server.request("PUT", "originals/%d" % i, f.read())
            server.copy(("originals/%d" % i, "%s/%s" % (data.bucket, name))
                        for name, i in sorted(originals.items()))
            server.request("DELETE", "originals")
            in_parallel(lambda name: shutil.copyfile(
                paths[originals[name]], os.path.join(data.top, name)), names)
            data.size = os.path.getsize(paths[0])
            data.bytes = data.size * len(names)
            return data

        paths = [self.world.path("originals", str(i)) for i in range(distinct)]
        originals = {name: i % distinct for i, name in enumerate(names)}
        self.expected = self.jobs.call(maker, paths=paths, **arguments)
        self.data = self.world.data(self.name, names, copy)
        in_parallel(os.remove, paths)

    def fill(self, system):
        """Completes the cache, since the first pass may have been stopped."""
        def read(name):
            with open(os.path.join(system.top, name), "rb", 0) as f:
                while f.read(MIB):
                    pass

        if system.cold:
            with self.world.relay.behaving(s3_model.INSTANT):
                in_parallel(read, self.data.names)

    def measure(self, system, case, action, files=None):
        """The row of action(), which starts with an empty page cache.
        Its amount counts bytes, unless a complete pass has `files`."""
        # Dropping the pages of a file opens it, which may fetch it.
        filled = [system.top] if case in CACHED else []
        self.world.drop_page_cache([*filled, *system.stores()])
        settle(self.world, system, self.data_bytes())
        with LoadMeter(self.world, system) as meter:
            got = action()
        amount, seconds = got.pop("amount"), got.pop("seconds")
        waited = round(100 * got.pop("waited"))
        whole = files or self.data_bytes()
        rate = whole / extrapolated(seconds, got.get("start s", 0),
                                    amount / whole)
        unit, rate = ("files/s", rate) if files else ("GB/s", rate / 1e9)
        row = {"case": case, "system": system.name, "per s": rate,
               "unit": unit, "seconds": seconds, "shortest s": seconds,
               "done %": round(100 * amount / whole),
               "waited %": waited, **got, **meter.columns(),
               "RSS MB": system.memory()["rss"] // MIB, "uid": system.uid()}
        # The node's time may run out before the results are written.
        self.world.say(json.dumps({**row, "timeline": meter.timeline()}))
        return {**row, "shown": Figures({unit: rate, "% waited": waited})}

    def read(self, system, case, job, files=None, **arguments):
        """acached preloads, so its first seconds do not show its rate."""
        limit_s = self.sizes.gpu_limit_s * (1 if system.rival else 3)
        return self.measure(system, case, lambda: self.jobs.call(
            job, top=system.top, limit_s=limit_s, **arguments), files)

    def data_bytes(self):
        return self.data.bytes


class Pictures(Task):
    def create(self):
        files = self.sizes.gpu_pictures
        self.make(["n%08d/%016x.JPEG" % (i % max(2, files // PER_CLASS),
                                         i * 0x9E3779B97F4A7C15 % (1 << 64))
                   for i in range(files)], DISTINCT_PICTURES, "make_pictures")
        # PyTorch's first epoch allocates its pinned memory.
        self.jobs.call("train", top=self.data.top,
                       limit_s=self.sizes.gpu_limit_s / 4)

    def run(self, system):
        files = len(self.data.names)
        system.start(self.data)
        yield self.read(system, FIRST, "train", files)
        self.fill(system)
        yield self.read(system, TRAINING, "train", files)
        yield self.read(system, LOADERS, "feed", files, **self.expected)
        system.start(self.data)
        yield self.read(system, INFERENCE, "infer", files)


class Samples(Task):
    def create(self):
        self.make(["case_%05d.bin" % i for i in range(self.sizes.gpu_samples)],
                  1, "make_sample", size=self.sizes.unet_bytes)

    def run(self, system):
        system.start(self.data)
        yield self.read(system, COLD_SAMPLES, "samples", **self.expected)
        self.fill(system)
        yield self.read(system, SAMPLES, "samples", **self.expected)


class Model(Task):
    more_systems = (systems.Raw,)

    def create(self):
        self.make(["model-%05d-of-%05d.safetensors" % (i + 1, SHARDS)
                   for i in range(SHARDS)], 1, "make_shard",
                  size=self.sizes.gpu_shard_mb * MIB)

    def run(self, system):
        if isinstance(system, systems.Raw):
            yield self.measure(system, MODEL, lambda: self.jobs.call(
                "plain", port=self.world.relay.port, size=self.data.size,
                keys=["%s/%s" % (self.data.bucket, n) for n in self.data.names],
                limit_s=self.sizes.gpu_limit_s))
        else:
            system.start(self.data)
            yield self.read(system, MODEL, "model", **self.expected)


class Writing(Task):
    def create(self):
        """Each system gets a new bucket when it starts."""

    def data_bytes(self):
        return self.sizes.gpu_save_mb * MIB

    def save(self, system):
        """A local folder has stored the file when it is synced."""
        relay = self.world.relay
        path, before = os.path.join(system.top, "last.pt"), relay.uploaded()
        got = self.jobs.call("save", path=path, mib=self.sizes.gpu_save_mb)
        returned = time.monotonic()
        if system.cold:
            acached.wait_for("the upload", lambda: (
                relay.uploaded() >= before + got["amount"] and
                not relay.in_flight()), READER_S)
        else:
            with open(path, "rb") as f:
                os.fsync(f)
        return {**got, "stored s": got["seconds"] + time.monotonic() - returned}

    def run(self, system):
        relay = self.world.relay
        system.start_writable()
        with relay.behaving(relay.model.but(discards=True)):
            yield self.measure(system, SAVE, lambda: self.save(system))
        for case, threads in WRITERS.items():
            yield self.measure(system, case, lambda: self.jobs.call(
                "results", top=os.path.join(system.top, str(threads)),
                limit_s=self.sizes.gpu_limit_s / 4, threads=threads,
                files=self.sizes.gpu_results), self.sizes.gpu_results)


TASKS = dict(zip(CASES, (Pictures, Samples, Model, Writing)))


def targets(rows):
    others = {LOCAL: [systems.Native.name], PLAIN: [systems.Raw.name],
              RIVAL: [cls.name for cls in RIVALS]}
    for case in ORDER:
        for cls in OURS:
            ours = pick(rows, system=cls.name, case=case)
            for other, least in TARGETS.get(case, {}).items():
                yield target("%s: × rate of %s" % (cls.name, other), ratio(
                    ours, best_of(rows, others[other], case=case), "per s"),
                    round(least, 3), case=case)
        yield target("% of a core for the model of S3", max(
            (r["S3 peak %"] for r in rows if r["case"] == case), default=None),
            BUSY_S3, at_most=True, case=case)


@contextlib.contextmanager
def ordinary_account(world):
    """Only root can measure both accounts."""
    before = world.account
    if not before and os.geteuid() == 0:
        world.account = Account(world.path("gpu-account", ""))
    try:
        yield
    finally:
        world.account = before


def start_jobs(world):
    jobs = world.services[JOBS] = Jobs()
    node = jobs.start()
    if not node["gpu"]:
        world.say("there is no GPU, so only the tiny form runs")
        wanted = world.sizes.rows
        world.configure("tiny", 1, world.wanted)
        world.sizes.rows = wanted
    world.note = ("%s, PyTorch %s, %d loader processes; without a loader it "
                  "trains on %.0f pictures per second." % (
                      node["gpu"] or "No GPU", node["torch"], node["workers"],
                      node["alone"]))
    world.say(world.note)
    return jobs


def bench(world):
    rows = []
    with ordinary_account(world), contextlib.closing(start_jobs(world)):
        for name in world.sizes.rows or CASES:
            task = TASKS[name](world, name)
            with world.part(name):
                task.create()
                classes = systems.available(world, (
                    systems.Native, *OURS, *RIVALS)) + list(task.more_systems)
                in_turns(world, [cls(world) for cls in classes],
                         lambda _, s: rows.extend(task.run(s)), rounds=1)
            world.discard_data()
    return rows, list(targets(rows))
