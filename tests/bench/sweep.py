"""Benchmarks eight jobs that read one data set on a node at the same time.

Each job has its own mountpoint, and its own random order.  All use one cache
directory, except with geesefs, whose cache belongs to a single process.  The
second wave starts new jobs on the caches of the first."""

import concurrent.futures
import os
import subprocess
import time

import systems
from measure import in_turns, medians, target
from report import Figures
from settle import settle
from systems import Run
from world import DataSet, World, remove

TITLE = "A sweep of eight jobs"
KEYS = ("case", "system")
JOBS, THREADS = 8, 4
WAVES = ("first wave", "second wave")
SYSTEMS = (Run, systems.released(Run), systems.JuiceFS, systems.Geesefs)


def make_jobs(system, data):
    """`system` owns their directories and processes."""
    system.start(data)
    system.stop()
    remove(system.cache)
    jobs = [type(system)(system.world) for _ in range(JOBS)]
    for n, job in enumerate(jobs):
        job.mark, job.bucket = system.mark, data.bucket
        job.top = job.mountpoint = system.mountpoint + str(n)
        if isinstance(job, systems.Geesefs):
            job.cache = os.path.join(system.cache, str(n))
        for directory in job.top, job.cache:
            os.makedirs(directory, exist_ok=True)
        job.prepare(data)
    return jobs


def read_together(world: World, tops: list[str], data: DataSet) -> float:
    """Returns the seconds until each job has read all files below its top."""
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(JOBS) as pool:
        list(pool.map(lambda n: world.read("files", tops[n], data.list, THREADS,
                                           n + 1, 1), range(JOBS)))
    return time.monotonic() - began


def wave(world, system, jobs, data):
    before = world.relay.counts()["get"][1]
    for job in jobs:
        job.serve()
    settle(world, system)
    seconds = read_together(world, [job.top for job in jobs], data)
    uid = system.uid()
    for job in jobs:
        job.stop()
    disk = subprocess.check_output(["du", "-sB1", system.cache]).split()[0]
    return {"seconds": seconds, "per s": 1 / seconds, "uid": uid,
            "fetched": (world.relay.counts()["get"][1] - before) / data.bytes,
            "on disk": int(disk) / data.bytes}


def bench(world):
    def run(_, system):
        jobs = make_jobs(system, data)
        rows.extend({"case": case, "system": system.name,
                     **wave(world, system, jobs, data)} for case in WAVES)

    rows, data = [], world.few()
    in_turns(world, [s(world) for s in systems.available(world, SYSTEMS)], run,
             equal_rounds=True)
    rows = [{**r, "shown": Figures({"seconds": r["seconds"],
                                    "data sets fetched": r["fetched"],
                                    "data sets on the disk": r["on disk"]})}
            for r in medians(rows, KEYS)]
    return rows, [target("data sets " + what, r[what], limit, at_most=True,
                         case=r["case"])
                  for r in rows if r["system"] == Run.name
                  for what, limit in (("fetched", 1.1), ("on disk", 1.4))]
