"""Benchmarks whole epochs of real libraries.

readers/formats.py has the workloads, except `training`, which is
examples/train.py.  Each runs with an empty cache, and with one that is full of
another data set.  A published run has only the empty cache, and no FACTORS."""

import itertools
import os
import shutil
import time
import types

import acached
import clients
import systems
from mainjob import PICTURES, is_usable
from measure import Passes, best_of, in_turns, medians, pick, ratio, target
from python_reader import PythonReader
from readtree import files_of
from report import LEAST_S, Figures
from settle import settle
from world import MIB, WORKLOADS, DataSet, Problem

TITLE = "An epoch of real libraries: time, requests to S3, MB fetched"
KEYS = ("case", "system")
SLOWER = 1.05
# With these multiples of `records`, the first epoch should take even the best
# system LEAST_S.  A target checks that.
FACTORS = {"pictures": 2, "WebDataset": 4, "np.memmap": 8, "pyarrow": 4,
           "DuckDB": 4, "Zarr": 1, "sparse-Zarr": 2, "HDF5": 8, "zip": 8,
           "os.walk": 8}
BUCKET = "workloads"
TRAINING = "training"
COLD, WARM = "cold", "warm"
FULL_COLD, FULL_WARM = "cold in a full cache", "warm in a full cache"
LOADED = "cold beside fs load"
FILLER_BYTES = MIB // 2


def case_of(workload, state):
    return "%s, %s" % (workload, state)


class Bench:
    def __init__(self, world, formats, trainer):
        self.world, self.formats, self.trainer = world, formats, trainer
        self.workloads = world.sizes.workloads or WORKLOADS
        self.top = world.path("native", BUCKET)
        self.pictures = types.SimpleNamespace(
            top=self.top, list=world.path("training.list"))
        self.filler = world.path("filler.list")
        self.checksums, self.rows = {}, []
        self.multiplies = world.size == "full" and not world.brief
        os.makedirs(self.top)
        if not world.brief:
            self.create_filler()
        for workload in self.workloads:
            self.create(workload)
        self.data = world.data(BUCKET, files_of(self.top), DataSet.adopt)

    def create_filler(self):
        """A data set that is a fifth larger than the cache."""
        n = self.world.sizes.full_cache_mb * MIB * 6 // 5 // FILLER_BYTES
        os.makedirs(os.path.join(self.top, "filler"))
        DataSet.write(self.filler, ["filler/%d" % i for i in range(n)])
        self.world.read("make", self.top, self.filler, FILLER_BYTES,
                        json_out=False)

    def create(self, workload):
        self.world.say("creating the data set of " + workload)
        if workload != TRAINING:
            self.epoch(workload, self.top, create=True)
            return
        usable = [n for n in files_of(PICTURES)
                  if is_usable(os.path.join(PICTURES, n))]
        names = []
        for i, source in zip(range(self.world.sizes.trained_pictures),
                             itertools.cycle(usable)):
            names.append("%s/%d.png" % (source.partition("/")[0], i))
            shutil.copyfile(os.path.join(PICTURES, source), self.world.path(
                "native", BUCKET, TRAINING, names[-1]))
        DataSet.write(self.pictures.list, names)
        self.epoch(workload, self.top)  # PyTorch's first steps are slow.

    def epoch(self, workload, top, endpoint=None, **more):
        top = os.path.join(top, workload)
        if workload == TRAINING:
            return self.trainer.read(self.pictures, top=top, seed=1, batch=64,
                                     workers=2)  # the script's defaults
        got = self.formats.read(
            self.pictures, workload=workload, top=top, **more,
            records=self.world.sizes.records * (
                FACTORS[workload] if self.multiplies else 1),
            endpoint=endpoint or self.world.relay.endpoint)
        if got["checksum"] != self.checksums.setdefault(workload,
                                                        got["checksum"]):
            raise Problem("%s differs from the local files" % top)
        return got

    def prepare(self, system, workload: str, state: str) -> None:
        if state not in (WARM, FULL_WARM):
            self.start(system, full=state == FULL_COLD)
        elif not system.cold:
            self.start(system)
        elif workload != "os.walk" and not system.endpoint:
            # The reader's page cache would hide what the system has not kept.
            acached.forget_pages(system.top, [
                n for n in self.data.names if n.startswith(workload + "/")])

    def measure(self, system, workload, state):
        """The requests are those of the first pass, since later warm passes
        find what it has fetched."""
        def action():
            if state == LOADED:
                system.cluster.fs("load", "--async", "/" + workload)
            return self.epoch(workload, system.top, system.endpoint)

        case, passes, first = case_of(workload, state), Passes(system), None
        while not passes.have_lasted(self.world):
            self.prepare(system, workload, state)
            settle(self.world, system)
            passes.run(self.world, case, action)
            first = first or {
                "requests": sum(passes.group("requests").values()),
                "MB fetched": passes.used["bytes", "get"] / 1e6}
        row = {"case": case, "system": system.name, **passes.row(), **first}
        row["epoch s"] = row["seconds"] / row["passes"]
        self.rows.append(row)
        self.world.say("%s, %s: %s" % (system.name, case, shown(row)))

    def start(self, system, full=False):
        system.cache_mb = self.world.sizes.full_cache_mb if full else None
        system.start(self.data)
        if full:
            self.world.read("files", system.top, self.filler, 4, 1, 1)
            time.sleep(system.idle_s)

    def run_format(self, system, workload, turn):
        brief, ours = self.world.brief, isinstance(system, systems.Acached)
        if brief and turn and not ours:
            return
        if system.cold:
            self.measure(system, workload, COLD)
        if type(system) is not systems.Direct:
            self.measure(system, workload, WARM)
        if system.limits_cache and not brief:
            self.measure(system, workload, FULL_COLD)
            self.measure(system, workload, FULL_WARM)

    def run_training(self, system):
        """Only first epochs, since each takes up to two minutes."""
        states = [COLD if system.cold else WARM]
        if system.name == "acached":
            states += [FULL_COLD, LOADED]
        for state in states:
            self.measure(system, TRAINING, state)

    def run(self):
        world = self.world
        found = [cls(world) for cls in systems.available(
            world, systems.ALL + systems.BASELINES)]
        for workload in self.workloads:
            with world.part(workload):
                if workload == TRAINING:
                    in_turns(world, [s for s in found
                                     if not isinstance(s, systems.Direct)],
                             lambda _, s: self.run_training(s), rounds=1)
                else:
                    in_turns(world, found, lambda turn, s, w=workload:
                             self.run_format(s, w, turn))
        return [{**r, "shown": shown(r)} for r in medians(self.rows, KEYS)]


def shown(row):
    figures = Figures({"seconds": "%.2f" % row["epoch s"]})
    if row["requests"]:
        figures["requests to S3"] = round(row["requests"])
    if fetched := round(row["MB fetched"]):
        figures["MB fetched"] = fetched
    return figures


def targets_of(rows, ours):
    case = ours["case"]
    workload, state = case.split(", ")
    cold = case_of(workload, COLD)
    prefix = "--s3: " if ours["system"] == systems.RunS3.name else ""

    def time_of(system, their_case, limit):
        return target(prefix + "× time of " + system.name, ratio(
            ours, pick(rows, system=system.name, case=their_case), "epoch s"),
            limit, True, case=case)

    if state in (WARM, FULL_WARM):
        yield target(prefix + "MB fetched", ours["MB fetched"], 0, True,
                     case=case)
    elif workload != TRAINING:
        yield time_of(systems.Direct, cold, 1.2)
        if state == COLD and not prefix:
            yield target("seconds of the best system", min(
                r["epoch s"] for r in rows if r["case"] == case), LEAST_S,
                case=case)
    elif state != LOADED:
        yield target("× rate beside fs load", ratio(ours, pick(
            rows, case=case_of(workload, LOADED)), "per s"), 0.85, case=case)
        yield target("× best rival", ratio(ours, best_of(
            rows, systems.RIVALS, case=cold), "per s"), 1.7, case=case)


def format_reader(world):
    python = clients.home("workloads/env/bin/python")
    if not os.path.exists(python):
        raise Problem("%s is missing: install micromamba, and run "
                      "contrib/install-deps --bench" % python)
    reader = PythonReader(world, "formats.py", python=python)
    reader.env.update(systems.LOCAL)
    return reader


def bench(world):
    with format_reader(world) as formats, \
            PythonReader(world, "epoch.py",
                         python=clients.DEBIAN_PYTHON) as trainer:
        rows = Bench(world, formats, trainer).run()
    return rows, [t for r in rows
                  if r["system"] in ("acached", systems.RunS3.name)
                  for t in targets_of(rows, r)]
