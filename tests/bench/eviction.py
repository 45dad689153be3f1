"""Plays the traces of traces/ to the eviction policies and to Belady's optimum.

No server runs.  The results are byte hit ratios, in percent.
"""

from measure import target

TITLE = "Eviction policies on simulated traces"
KEYS = ("case", "system")
ONCE = True
CLASS_DIRS = 2  # enum layout
SEED = 1


def bench(world):
    rows, targets = [], []
    while got := world.ask("traces/simulate", len(rows),
                           world.sizes.trace_files, CLASS_DIRS, SEED):
        case, required = got.pop("trace"), got.pop("required")
        rows.append({"case": case, "system": "acached", **got})
        targets.append(target("% hits", got["retain"], required, case=case))
    return rows, targets
