"""Compares acached with other builds of it, on jobs that are drawn from seeds.

Each binary runs each job once.  While a cost looks worse than another binary's,
both run the job again, for up to --rounds runs.  A cost that is still worse
then is a missed target.  A failed job or a wrong byte fails the benchmark.
"""

import os
import shutil
import statistics

from compare_jobs import FLOORS, RATIO, describe, draw, worse
from compare_runs import Runs
from measure import target
from systems import RELEASE
from world import Problem

TITLE = "Drawn jobs beside other releases"
KEYS = ("case", "system")
ROUNDS = 4
NOTE = "Each job changes that behaviour as its `storage` says."
OURS = "acached"


def other_programs(world):
    found = {name: shutil.which(name)
             for name in world.sizes.against or ["acached-" + RELEASE]}
    if missing := [name for name, path in found.items() if not path]:
        raise Problem("no such program: %s; name the binaries to compare with "
                      "in AGAINST" % ", ".join(missing))
    return {"other: " + name: os.path.abspath(path)
            for name, path in found.items()}


def measure(world, runs, case, job, programs):
    """The costs of each run, for each binary that has completed one."""
    costs = {name: [] for name in programs}
    names = list(programs)
    for turn in range(world.rounds):
        for name in reversed(names) if turn % 2 else names:
            try:
                costs[name].append(runs.costs(programs[name], job))
            except Problem as e:
                if name == OURS:
                    raise
                world.say("%s, %s failed: %s" % (case, name, e))
                world.skipped["%s, %s" % (case, name)] = "failed: %s" % e
        better = [name for name in names
                  if costs[name] and worse(costs[OURS], costs[name])]
        names = better and [OURS, *better]
    return {name: of for name, of in costs.items() if of}


def misses(world, case, costs):
    for name in costs:
        for cost, (ours, theirs) in worse(costs[OURS], costs[name]).items():
            text = "%s: %.4g against %.4g (%s)" % (cost, ours, theirs, name)
            world.say("%s is worse in %s" % (case, text))
            yield {**target(text, ours / theirs if theirs else float("inf"),
                            RATIO, at_most=True, case=case), "result": "MISS"}


def typical(rows, name):
    """Yields the median of each cost's ratio, over all jobs."""
    ours = {r["case"]: r for r in rows if r["system"] == OURS}
    for cost in FLOORS:
        if ratios := [ours[r["case"]][cost] / r[cost] for r in rows
                      if r["system"] == name and r[cost]]:
            yield target("%s: median ratio (%s)" % (cost, name),
                         statistics.median(ratios), RATIO, at_most=True,
                         case="%d jobs" % len(ratios))


def bench(world):
    others = other_programs(world)
    runs, rows, targets = Runs(world), [], []
    for seed in world.sizes.seeds:
        job, case = draw(seed, world.sizes.drawn_scale), "seed %d" % seed
        world.say("%s: %s" % (case, describe(job)))
        with world.part(case), runs.data_of(job):
            costs = measure(world, runs, case, job,
                            {OURS: world.program, **others})
            targets += misses(world, case, costs)
            rows += [{"case": case, "system": name, "runs": len(of),
                      **{cost: statistics.median(run[cost] for run in of)
                         for cost in FLOORS},
                      "job": describe(job) if name == OURS else ""}
                     for name, of in costs.items()]
    if rows and (failed := others.keys() - {r["system"] for r in rows}):
        raise Problem("%s has failed every job" % min(failed))
    return rows, targets + [t for name in others for t in typical(rows, name)]
