"""Compares acached with other builds of it, on jobs that are drawn from seeds.

Each binary runs each job once.  While a cost looks worse than another binary's,
both run the job again, for up to --rounds runs.  A cost that is still worse
then is a missed target.  A failed job or a wrong result fails the benchmark.

Some seeds also draw a sequence of jobs on one cache, which is compared as a
whole (lib/compare_sequences.py).

A cold job is also compared with an ideal (lib/compare_ideal.py).  With
--heuristics, a job also runs without each heuristic that acts in it
(tests/lib/heuristics.c).  The heuristic wins if a cost is then worse.
"""

import functools
import hashlib
import json
import os
import pathlib
import shutil
import statistics

import compare_ideal
import compare_sequences
from compare_jobs import FLOORS, RATIO, describe, draw, worse
from compare_runs import Runs
from measure import target
from systems import RELEASE
from world import Problem

TITLE = "Drawn jobs beside other releases"
KEYS = ("case", "system")
ROUNDS = 4
NOTE = "Each job changes that behaviour as its `storage` says."
OURS, WITHOUT = "acached", "without: "
HEURISTICS = ("sweep", "pager", "direct-io", "neighbours", "preload")


def other_programs(world):
    found = {name: shutil.which(name)
             for name in world.sizes.against or ["acached-" + RELEASE]}
    if missing := [name for name, path in found.items() if not path]:
        raise Problem("no such program: %s; name the binaries to compare with "
                      "in AGAINST" % ", ".join(missing))
    return {"other: " + name: os.path.abspath(path)
            for name, path in found.items()}


def heuristics_program(world):
    path = os.path.join(world.tools, os.pardir, "lib", "acached_heuristics")
    if not os.path.exists(path):
        raise Problem("no such program: %s; run make bench HEURISTICS=1" % path)
    return os.path.abspath(path)


def is_suspect(costs, name):
    return worse(costs[OURS], costs[name]) or \
        name.startswith(WITHOUT) and worse(costs[name], costs[OURS])


def measure(world, case, run, programs):
    """Calls run() with the path and the variables of each binary.  Returns the
    costs of each run, for each binary that has completed one."""
    costs = {name: [] for name in programs}
    names = list(programs)
    for turn in range(world.rounds):
        for name in reversed(names) if turn % 2 else names:
            try:
                costs[name].append(run(*programs[name]))
            except Problem as e:
                if name == OURS:
                    raise
                world.say("%s, %s failed: %s" % (case, name, e))
                world.skipped["%s, %s" % (case, name)] = "failed: %s" % e
        suspects = [n for n in names if costs[n] and is_suspect(costs, n)]
        names = suspects and [OURS, *suspects]
    return {name: of for name, of in costs.items() if of}


def measure_job(world, runs, case, job, programs):
    with runs.data_of(job):
        if world.sizes.heuristics:
            path = heuristics_program(world)
            programs = programs | {
                WITHOUT + name: (path, {"WITHOUT_HEURISTIC": name})
                for name in runs.used_heuristics(job, path)}
        run = functools.partial(runs.costs, job)
        return {"costs": measure(world, case, run, programs),
                "ideal": compare_ideal.has_ideal(job) and
                compare_ideal.measure_ideal(world, job)}


def measure_sequence(world, runs, case, sequence, programs):
    with runs.data_of(*sequence.jobs):
        run = functools.partial(runs.sequence_costs, sequence)
        return {"costs": measure(world, case, run, programs), "ideal": None}


def drawn_cases(world):
    """Yields each case's name, what was drawn, its description, and the
    function that measures it."""
    scale = world.sizes.drawn_scale
    for seed in world.sizes.seeds:
        job = draw(seed, scale)
        yield "seed %d" % seed, job, describe(job), measure_job
        if seed % compare_sequences.EVERY == 0:
            sequence = compare_sequences.draw(seed, scale)
            yield ("sequence %d" % seed, sequence,
                   compare_sequences.describe(sequence), measure_sequence)


class Saved:
    """The measurements of each finished case, for --resume."""

    def __init__(self, world, paths):
        self.dir = pathlib.Path(world.out, "compare-seeds")
        self.dir.mkdir(exist_ok=True)
        self.resumes = world.sizes.resume
        self.setup = [world.size, world.rounds, world.sizes.heuristics, {
            name: hashlib.sha256(pathlib.Path(path).read_bytes()).hexdigest()
            for name, path in paths.items()}]

    def path(self, case):
        return self.dir / (case.replace(" ", "-") + ".json")

    def load(self, case, description):
        if not self.resumes or not self.path(case).exists():
            return None
        key, found = json.loads(self.path(case).read_text())
        return found if key == [self.setup, description] else None

    def save(self, case, description, found):
        new = self.dir / "new"
        new.write_text(json.dumps([[self.setup, description], found]))
        new.replace(self.path(case))


def rows_of(case, description, found):
    for name, runs in found["costs"].items():
        row = {"case": case, "system": name, "runs": len(runs),
               **{cost: statistics.median(run[cost] for run in runs)
                  for cost in (*FLOORS, "listing s", "first epoch s")
                  if cost in runs[0]},
               "job": description if name == OURS else ""}
        if found["ideal"]:
            row["× ideal"] = row["first epoch s"] / found["ideal"]["seconds"]
        yield row


def misses(world, case, costs):
    for name in costs:
        for cost, (ours, theirs) in worse(costs[OURS], costs[name]).items():
            text = "%s: %.4g against %.4g (%s)" % (cost, ours, theirs, name)
            world.say("%s is worse in %s" % (case, text))
            yield {**target(text, ours / theirs if theirs else float("inf"),
                            RATIO, at_most=True, case=case), "result": "MISS"}


def typical(rows, name):
    """Yields the median of each cost's ratio, over all cases."""
    ours = {r["case"]: r for r in rows if r["system"] == OURS}
    for cost in FLOORS:
        if ratios := [ours[r["case"]][cost] / r[cost] for r in rows
                      if r["system"] == name and r.get(cost)]:
            yield target("%s: median ratio (%s)" % (cost, name),
                         statistics.median(ratios), RATIO, at_most=True,
                         case="%d cases" % len(ratios))


def wins(cases, heuristic):
    """Takes the costs of each case.  Returns a target."""
    name = WITHOUT + heuristic
    acted = {case: costs for case, costs in cases.items() if name in costs}
    won = ["%s (%s)" % (case, ", ".join(lower)) for case, costs in acted.items()
           if (lower := worse(costs[name], costs[OURS]))]
    return {**target("jobs that %s wins" % heuristic, len(won), 1,
                     case="%d jobs in which it acts" % len(acted)), "wins": won}


def bench(world):
    others = other_programs(world)
    paths = {OURS: world.program, **others}
    runs, saved = Runs(world), Saved(world, paths)
    rows, targets, cold, cases = [], [], [], {}
    programs = {name: (path, {}) for name, path in paths.items()}
    for case, job, description, measure_case in drawn_cases(world):
        world.say("%s: %s" % (case, description))
        with world.part(case):
            if not (found := saved.load(case, description)):
                found = measure_case(world, runs, case, job, programs)
                found["skipped"] = {k: why for k, why in world.skipped.items()
                                    if k.startswith(case + ",")}
                saved.save(case, description, found)
            world.skipped.update(found["skipped"])
            cases[case] = found["costs"]
            targets += misses(world, case, found["costs"])
            rows += (own := list(rows_of(case, description, found)))
            if found["ideal"]:
                cold.append((job, found["ideal"], own))
    for kind in "seed", "sequence":
        ran = {r["system"] for r in rows if r["case"].startswith(kind)}
        if ran and (failed := others.keys() - ran):
            raise Problem("%s has failed every %s" % (min(failed), kind))
    targets += [t for name in others for t in typical(rows, name)]
    targets += compare_ideal.worst(cold)
    if world.sizes.heuristics:
        targets += [wins(cases, name) for name in HEURISTICS]
    return rows, targets
