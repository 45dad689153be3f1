"""Benchmarks cold reads of small files, where S3's latency is the limit.

The raw clients have as many connections as the other systems have readers.  Raw
GETs into files do the least that a cache on a disk must do: they sign nothing,
list nothing, verify nothing and have no reader to hand the bytes to."""

from measure import (RAW, SAVED, in_turns, medians, pick, ratio, raw, repeated,
                     target)
from systems import find

TITLE = "Cold reads by many readers: files/s, CPU time per file"
KEYS = ("case", "readers", "system")
READERS = 64
CASE = "100 KB files"


def bench(world):
    rows = []
    counts = (8, READERS)

    def add(readers, name, r):
        rows.append({"case": CASE, "readers": readers, "system": name, **r})
        world.say("%s, %d readers: %.0f files/s, %.0f us CPU per file" % (
            name, readers, r["per s"], r["CPU us"]))

    def run_raw(_):
        for n in counts:
            add(n, RAW, raw(world, world.few(), n))
            add(n, SAVED, raw(world, world.few(), n, save=True))

    def read(turn, system, data, readers):
        return world.read("files", system.top, data.list, readers, turn + 1, 1)

    def run(turn, system):
        data = world.few(system.divisor)
        for n in counts:
            add(n, system.name, repeated(
                world, system, "cold %d" % n,
                lambda: read(turn, system, data, n),
                lambda: system.start(data)))

    in_turns(world, [s for s in find(world) if s.cold], run, run_raw)
    rows = medians(rows, KEYS)
    return rows, [target(
        "cold 100 KB files, 64 readers ÷ raw GETs into files", ratio(
            pick(rows, system="acached", readers=READERS),
            pick(rows, system=SAVED, readers=READERS), "per s"), 0.85)]
