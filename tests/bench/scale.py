"""Measures what each event in a large cluster costs its leader.  The masters
are real, and each node is an emulated worker and an emulated mountpoint
(emulator/emulator.h)."""

import scale_events
from measure import pick, ratio, target, value

TITLE = ("Scale: the leader's CPU time, longest loop iteration, bytes sent "
         "and calls")
KEYS = scale_events.KEYS
ONCE = True
SHORT_ITERATIONS = ("join", "loss", "rolling restart", "load",
                    "removal of all files",
                    "policy change, one directory", "policy change, all files")
LIMITS = [("idle", "% of a core", 20),
          *((case, "longest iteration ms", 50) for case in SHORT_ITERATIONS),
          ("rolling restart", "files moved", 0),
          ("removal of one file", "calls", 20),
          ("replacement of one file", "calls", 40),
          ("all hosts list one directory", "sends of each page", 3),
          ("writes beside mountpoints", "invalidations each", 1),
          ("failover", "total CPU s", 3),
          ("master restart", "ready s", 5)]


def targets(rows, sizes, masters):
    small, large = min(sizes), max(sizes)
    found = [target(column, value(pick(rows, case=case, nodes=large), column),
                    limit, True, case=case, nodes=large)
             for case, column, limit in LIMITS]
    found.append(target("unfinished events", sum(
        r["finished"] != "yes" for r in rows), 0, True, case="all"))
    # A killed leader causes one election.  A lone master is killed only there.
    killed = "failover" if masters > 1 else "master restart"
    found.append(target("other elections", sum(
        max(0, r.get("elections", 0) - (r["case"] == killed)) for r in rows),
        0, True, case="all"))
    if small < large:
        found.append(target(
            "reads in flight, × those at %d nodes" % small,
            ratio(pick(rows, case="load", nodes=large),
                  pick(rows, case="load", nodes=small), "reads in flight"),
            0.8 * large / small, case="load", nodes=large))
    return found


def bench(world):
    rows = []
    for nodes in world.sizes.nodes:
        rows += scale_events.run(world, nodes, world.sizes.cached_files,
                                 "acached")
    return rows, targets(rows, world.sizes.nodes, world.sizes.masters)
