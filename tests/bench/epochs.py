"""Benchmarks real PyTorch epochs: examples/train.py trains on pictures.

S3 has 20 ms of added latency.  In the rows with another host, the reading host
has no worker, and its page cache is emptied before each epoch."""

import os

import acached
from mainjob import PICTURES, is_usable
from measure import in_turns, medians, pick, repeated, target, value
from python_reader import PythonReader
from readtree import files_of
from systems import find

TITLE = "PyTorch epochs over pictures: samples/s, CPU time per sample"
KEYS = ("case", "system")
MS = 20
COLD, WARM = "cold", "warm"
REMOTE_COLD = "cold, worker on another host"
REMOTE = "cached on another host"


def pictures(world):
    names = [n for n in files_of(PICTURES)
             if is_usable(os.path.join(PICTURES, n))]
    return world.copied("pictures", PICTURES, names[::world.sizes.picture_step])


def cases(system, data):
    """Returns {case: the preparation for each of its epochs}."""
    if system.remote:
        return {REMOTE_COLD: lambda: system.start(data),
                REMOTE: lambda: acached.forget_pages(system.top, data.names)}
    found = {COLD: lambda: system.start(data)} if system.cold else {}
    return {**found, WARM: lambda: None}


def bench(world):
    rows, data = [], pictures(world)

    def epoch(top, seed):
        with world.relay.delayed(MS):
            return trainer.read(data, top=top, seed=seed)

    def run(turn, system):
        if not system.cold:
            system.start(data)
            epoch(system.top, turn)
        for case, prepare in cases(system, data).items():
            r = repeated(world, system, "epoch " + case,
                         lambda: epoch(system.top, turn), prepare)
            rows.append({"case": case, "system": system.name, **r})
            world.say("%s, %s: %.0f samples/s" % (system.name, case,
                                                  r["per s"]))

    with PythonReader(world, "epoch.py") as trainer:
        epoch(data.top, 0)  # PyTorch's first steps are slow.
        in_turns(world, find(world, remote=True), run)
    rows = medians(rows, KEYS)
    return rows, [target("GETs", value(pick(
        rows, system="acached", case=WARM), "GETs"), 0, True, case=WARM)]
