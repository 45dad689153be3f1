"""Emulates RetinaNet and U-Net3D workloads of MLPerf Storage v3.0 on a B200
accelerator, using PyTorch's DataLoader (readers/trainer.py)."""

import collections
import os

from clients import DEBIAN_PYTHON
from measure import (RAW, SAVED, in_turns, medians, pick, ratio, repeated,
                     target, together)
from python_reader import PythonReader
from report import show
from settle import settle
from systems import Raw, find
from world import PART, remove

TITLE = "MLPerf Storage (emulated): accelerator utilization, MB/s"
KEYS = ("case", "system")
COLD, WARM = "cold", "warm"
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

    def train(self, system, steps, **job):
        w = self.workload
        return self.trainer.read(self.data, batch=w.batch, step_s=w.step_s,
                                 workers=w.workers, steps=steps, top=system.top,
                                 **job)

    def add(self, case, name, row):
        use = 100 * row["per s"] / self.workload.batch * self.workload.step_s
        self.rows.append({"case": case, "system": name, USE: use, **row})
        self.world.say("%s, %s: %.1f %%" % (name, case, use))

    def measure(self, system, name, state, prepare, **job):
        w = self.workload
        case = case_of(w, state, job["package"])
        steps = w.cold_steps if state == COLD else w.warm_steps
        self.add(case, name, repeated(
            self.world, system, case, lambda: self.train(system, steps, **job),
            prepare))

    def run_raw(self, turn):
        world, save = self.world, self.world.path("downloaded")

        def prepare():
            remove(save)
            os.mkdir(save)

        # Large files are read one by one with the package too.
        batched = self.workload.file_bytes <= PART
        for name, package in [(SAVED, False), (RAW, False)] + \
                [(RAW, True)] * batched:
            self.measure(Raw(world), name, COLD, prepare, package=package,
                         seed=turn, gets=(world.relay.port, self.data.targets,
                                          name == SAVED and save))
        remove(save)

    def run(self, turn, system):
        def start():
            system.start(self.data)
            # A job lists its data set before it trains.
            os.listdir(os.path.join(system.top, "train"))

        both = system.name == "acached"
        for package in (False, True) if both else (False,):
            job = {"package": package, "seed": turn}
            if system.cold:
                self.measure(system, system.name, COLD, start, **job)
            else:
                start()
            settle(self.world, system)
            self.train(system, self.workload.cold_steps, **job)
            self.measure(system, system.name, WARM, None, **job)


def targets(rows, workload):
    def compared(state, other):
        return ratio(*(pick(rows, system=name, case=case_of(workload, state))
                       for name in ("acached", other)), USE)

    return [together(
        "MLPerf " + workload.name,
        target("warm ÷ local files", compared(WARM, "native"), 0.95),
        target("cold ÷ raw GETs into files that are then read",
               compared(COLD, SAVED), 0.8))]


def bench(world):
    rows = []
    with PythonReader(world, "trainer.py", python=DEBIAN_PYTHON) as trainer:
        for workload in workloads(world.sizes):
            training = Training(world, trainer, workload)
            in_turns(world, find(world), training.run, training.run_raw)
            world.discard_data()
            rows += medians(training.rows, KEYS)
    for r in rows:
        r["shown"] = "%.1f %%, %s MB/s" % (r[USE], show(r["MB/s"]))
    return rows, targets(rows, workloads(world.sizes)[-1])
