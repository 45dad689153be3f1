"""Emulates RetinaNet and U-Net3D workloads of MLPerf Storage v3.0 on a B200
accelerator, using PyTorch's DataLoader (readers/trainer.py).  doc/training.md
describes the measurement and how it differs from MLPerf."""

import collections
import os

from measure import (RAW, in_turns, measured, medians, pick, ratio, target,
                     words_of)
from python_reader import PythonReader
from report import show
from systems import find
from world import PART

TITLE = "MLPerf Storage (emulated): accelerator utilization, MB/s"
KEYS = ("case", "system")
MS = 20
COLD, WARM = "cold (20 ms S3 latency)", "warm"
USE = "accelerator utilization %"

# The data set has `cold_steps` batches.  A warm run may take several epochs.
Workload = collections.namedtuple(
    "Workload", "name batch file_bytes step_s workers cold_steps warm_steps")


def workloads(sizes):
    return (Workload("RetinaNet", 24, 323000, 0.04755, 8,
                     sizes.retinanet_cold_steps, sizes.retinanet_warm_steps),
            Workload("U-Net3D", 7, sizes.unet_bytes, 0.162, 4,
                     sizes.unet_cold_steps, sizes.unet_warm_steps))


def case_of(workload, state, package=False):
    return "%s, %s%s" % (workload.name, state,
                         ", Python package" if package else "")


class Training:
    """Measures one workload."""

    def __init__(self, world, trainer, workload):
        self.world, self.trainer, self.workload = world, trainer, workload
        names = ["train/f%06d.bin" % i
                 for i in range(workload.batch * workload.cold_steps)]
        self.data = world.data(workload.name.lower(), names,
                               lambda d: d.make(workload.file_bytes))
        self.rows = []

    def train(self, state, **job):
        w = self.workload
        self.world.relay.delay(MS)
        try:
            return self.trainer.read(
                self.data, batch=w.batch, step_s=w.step_s, workers=w.workers,
                steps=w.cold_steps if state == COLD else w.warm_steps, **job)
        finally:
            self.world.relay.delay(0)

    def add(self, case, name, row):
        use = 100 * row["per s"] / self.workload.batch * self.workload.step_s
        self.rows.append({"case": case, "system": name, USE: use, **row})
        self.world.say("%s, %s: %.1f %%" % (name, case, use))

    def run_raw(self, turn):
        for package in (False, True):
            # Large files are read one by one with the package too.
            if not package or self.workload.file_bytes <= PART:
                got = self.train(COLD, package=package, seed=turn, gets=(
                    self.world.relay.port, self.data.targets))
            self.add(case_of(self.workload, COLD, package), RAW, words_of(got))

    def run(self, turn, system):
        for package in (False, True) if system.name == "acached" else (False,):
            system.start(self.data)
            # A job lists its data set before it trains.
            os.listdir(os.path.join(system.top, "train"))
            for state in (COLD, WARM) if system.cold else (WARM,):
                case = case_of(self.workload, state, package)
                self.add(case, system.name, measured(
                    self.world, system, case, lambda: self.train(
                        state, top=system.top, package=package, seed=turn)))


def targets(rows, workload):
    native = pick(rows, system="native", case=case_of(workload, WARM))
    for package in (False, True):
        cold, warm = (case_of(workload, s, package) for s in (COLD, WARM))
        for what, case, other in (
                ("× raw", cold, pick(rows, system=RAW, case=cold)),
                ("× native", warm, native)):
            mine = pick(rows, system="acached", case=case)
            yield target(what, ratio(mine, other, USE), 0.98, case=case)


def bench(world):
    rows = []
    with PythonReader(world, "trainer.py") as trainer:
        for workload in workloads(world.sizes):
            with world.annex() as annex:
                training = Training(annex, trainer, workload)
                in_turns(annex, find(annex), training.run, training.run_raw)
            rows += medians(training.rows, KEYS)
    for r in rows:
        r["shown"] = "%.1f %%, %s MB/s" % (r[USE], show(r["MB/s"]))
    return rows, [t for w in workloads(world.sizes) for t in targets(rows, w)]
