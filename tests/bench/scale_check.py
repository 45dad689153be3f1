"""Checks the emulated workers of the benchmark `scale` against real ones.  Both
go through the same events, and the leader's counters are shown side by side."""

import scale_events
from measure import pick, ratio, target
from scale_cluster import EmulatedWorkers, RealWorkers

TITLE = "Emulated and real workers: the leader's cost of each event"
KEYS = scale_events.KEYS
ONCE = True
EMULATED, REAL = "emulated workers", "real workers"
COMPARED = [("idle", "calls/s"), ("idle", "sent MB"), ("idle", "received MB"),
            ("idle", "% of a core"),
            *((case, "calls") for case in (
                "policy change, one directory", "policy change, all files",
                "join", "loss", "rolling restart", "load", "failover"))]


def bench(world):
    nodes, rows, found = world.sizes.real_nodes, [], []
    for system, workers in ((EMULATED, EmulatedWorkers), (REAL, RealWorkers)):
        rows += scale_events.run(world, nodes, world.sizes.real_files, system,
                                 workers, by_load=True)
    for case, column in COMPARED:
        r = ratio(pick(rows, case=case, system=EMULATED),
                  pick(rows, case=case, system=REAL), column)
        found.append(target(column + ", larger / smaller", r and max(r, 1 / r),
                            1.5, True, case=case, nodes=nodes))
    return rows, found
