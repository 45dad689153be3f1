"""Measures what each cold file of a first epoch costs the leader's main thread.
The master is real.  The workers and mountpoints are emulated, and read a tree
whose names they already have, in a random order (emulator/epochs.c).

The last release takes part with its own emulator, so its program must be a link
into its build directory."""

import contextlib
import os
import shutil
import types

from measure import pick, ratio, target
from profile_of import profiled
from scale_cluster import DIR_FILES, ScaleCluster
from scale_job import Job
from scale_meter import names_of
from systems import NO_PRELOAD, RELEASES, available

TITLE = "A first epoch: the leader's main thread for each cold file"
KEYS = ("case", "workers", "system")
ONCE = True
NODES = 16
OURS, OLD = RELEASES
ON, OFF = "preloading", "no preloading"


def program_of(world, system):
    return (world.program if system is OURS
            else os.path.realpath(shutil.which(system.program)))


def tools_of(world, system):
    return (world.tools if system is OURS else os.path.join(
        os.path.dirname(program_of(world, system)), "tests", "bench"))


def find_systems(world):
    for system in available(world, RELEASES):
        emulator = os.path.join(tools_of(world, system), "emulator", "emulator")
        if os.path.exists(emulator):
            yield system
        else:
            world.skipped[system.name] = emulator + " is not built"


def first_epoch(world, system, workers, case):
    trees = {"data": (-(-world.sizes.cold_files // DIR_FILES), DIR_FILES)}
    with contextlib.closing(ScaleCluster(
            world, workers, 1, trees, tools=tools_of(world, system))) as c:
        c.cluster.program = program_of(world, system)
        c.start_masters(*NO_PRELOAD if case == OFF else ())
        c.fs("loadMetadata", "-R", "/s3/data")
        job, files = Job(world, c, NODES, workers), c.files("data")
        with profiled(world, types.SimpleNamespace(
                name="cold", pids=lambda: [job.leader.pid]),
                "%s %d %s" % (system.name, workers, case)):
            cost = job.read("data", 1, 1)
        row = {"case": case, "workers": workers, "system": system.name,
               "us per file": 1e6 * cost.main_s / files,
               "calls": sum(cost.calls.values()),
               "reports": cost.calls["first_reads"],
               "fetches per file": c.workers.run("fills") / files,
               "most calls": names_of(cost.calls)}
    row["shown"] = "%(us per file).1f us per file, %(calls)d calls" % row
    world.say("%(system)s, %(workers)d workers, %(case)s: %(shown)s" % row)
    return row


def bench(world):
    rows = [first_epoch(world, system, workers, case)
            for workers in world.sizes.cold_workers for case in (ON, OFF)
            for system in find_systems(world)]
    targets = []
    for workers in world.sizes.cold_workers:
        ours, old, off = (
            pick(rows, case=case, workers=workers, system=system.name)
            for case, system in ((ON, OURS), (ON, OLD), (OFF, OURS)))
        targets += [
            target("main thread, × that of " + OLD.name,
                   ratio(ours, old, "us per file"), 1 / 3, True, case=ON,
                   workers=workers),
            target("reports", off and off["reports"], 0, True, case=OFF,
                   workers=workers)]
    return rows, targets
