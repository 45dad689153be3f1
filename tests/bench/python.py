"""Benchmarks one Python thread that reads batches of small files.

In the results, the column "acached" measures view_many() of contrib/python.
The other columns measure open(), on acached's mountpoint and on the other
file systems that the benchmarks compare."""

from measure import in_turns, measured, medians, pick, ratio, target
from python_reader import PythonReader
from report import show
from s3_model import INSTANT
from systems import find

TITLE = "Python, 100 KB files in batches of 64: files/s, CPU time per file"
KEYS = ("case", "system")
S3 = INSTANT  # It compares the CPU time of single threads.
MOUNTPOINT = "acached (mountpoint)"
METHODS = {"acached": "view_many", "acached (read_many)": "read_many"}
# A new process holds no descriptors of cached files yet.  The same is true of a
# DataLoader worker in each epoch, and of a reader that has more files than it
# can keep open.
COLD, NEW, AGAIN = "cold", "warm, new process", "warm, same process"
PASSES = {COLD: 1, NEW: 1, AGAIN: 5}


def read_cases(world, system, name, turn):
    data = world.small()
    system.start(data)
    with PythonReader(world, "files.py") as reader:
        for case, passes in PASSES.items():
            if case == NEW:
                reader.stop()
            row = measured(
                world, system, "python %s %s" % (name, case),
                lambda: reader.read(data, top=system.top, passes=passes,
                                    method=METHODS.get(name), seed=turn))
            if system.cold or case != COLD:
                world.say("%s, %s: %s/s" % (name, case, show(row["per s"])))
                yield {"case": case, "system": name, "round": turn, **row}


def bench(world):
    rows = []

    def run(turn, system):
        ours = system.name == "acached"
        for name in [*METHODS, MOUNTPOINT] if ours else [system.name]:
            rows.extend(read_cases(world, system, name, turn))

    in_turns(world, find(world), run)
    rows = medians(rows, KEYS)
    return rows, [
        target(method + " × mountpoint", ratio(
            pick(rows, system=name, case=case),
            pick(rows, system=MOUNTPOINT, case=case), "per s"), 1, case=case)
        for case in PASSES for name, method in METHODS.items()]
