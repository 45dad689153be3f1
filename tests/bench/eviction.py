"""Plays the traces of traces/ to the eviction policies and to Belady's optimum.

No server runs.  The results are byte hit ratios, in percent.
"""

from measure import target

TITLE = "Eviction policies on simulated traces"
KEYS = ("case", "system")
ONCE = True
CLASS_DIRS = 2  # enum layout
SEED = 1
PAGES = 400  # of the cache in the generated traces
FIRST_SEED = 20000  # The policy was tuned on others.


def generated(world) -> tuple[dict, list]:
    seeds = world.sizes.trace_seeds
    case = "%d generated traces" % seeds
    got = world.ask("traces/simulate", "generated", PAGES, FIRST_SEED, seeds)
    return {"case": case, "system": "acached", **got}, [
        target("% within 3 points of LRU",
               100 - 100 * got["behind lru"] / seeds, 99, case=case),
        target("% within 3 points with preloading",
               100 - 100 * got["harmed by preloading"] / seeds, 100, case=case),
        target("% of gain kept", got["% of gain kept"], 90, case=case)]


def bench(world):
    rows, targets = [], []
    while got := world.ask("traces/simulate", len(rows),
                           world.sizes.trace_files, CLASS_DIRS, SEED):
        case, required = got.pop("trace"), got.pop("required")
        rows.append({"case": case, "system": "acached", **got})
        targets.append(target("% hits", got["retain"], required, case=case))
    row, more = generated(world)
    return [*rows, row], targets + more
