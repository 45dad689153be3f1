"""Measurements, their medians over rounds, and targets."""

import collections
import math
import os
import statistics
import time

from profile_of import profiled
from settle import settle
from systems import RELEASE, Raw, cpu_of, released_name
from world import FAILURES, MIB, remove

RAW = Raw.name
SAVED = "raw GETs into files"
# Repeating ends after this long, even if preparing has taken most of the time.
REPEAT_S = 60


def words_of(got, system_cpu=0):
    """The columns for what the reader says of itself."""
    n = got["operations"]
    row = {"per s": n / got["seconds"], "seconds": got["seconds"]}
    if "bytes" in got:
        row["MB/s"] = got["bytes"] / got["seconds"] / 1e6
    if "p50_us" in got:
        row.update({"p50 us": got["p50_us"], "p99 us": got["p99_us"]})
    row.update({"reader CPU us": got["cpu"] / n * 1e6,
                "system CPU us": system_cpu / n * 1e6,
                "CPU us": (got["cpu"] + system_cpu) / n * 1e6})
    return row


def counters(system):
    """The system's running totals, as {(group, name): value}."""
    now = collections.Counter(
        {("cpu", part): seconds for part, seconds in system.cpu().items()})
    if (upcalls := system.upcalls()) is not None:
        now["fuse", "requests"] = upcalls
    for proxy in system.proxies():
        now["proxy", "cpu"] += cpu_of(proxy.process.pid)
        for kind, (requests, size) in proxy.counts().items():
            now["requests", kind] += requests
            now["bytes", kind] += size
    return now


class Passes:
    """The sum of one or more passes of a measurement."""

    def __init__(self, system):
        self.system = system
        self.results = []  # of the actions
        self.used = collections.Counter()

    def run(self, world, label, action):
        before = counters(self.system)
        with profiled(world, self.system, None if self.results else label):
            self.results.append(action())
        self.used.update({key: value - before[key] for key, value in
                          counters(self.system).items()})

    def total(self, field):
        return sum(got[field] for got in self.results)

    def have_lasted(self, world) -> bool:
        return bool(self.results) and \
            self.total("seconds") * 1000 >= world.sizes.least_ms

    def group(self, wanted):
        return {name: value for (group, name), value in self.used.items()
                if group == wanted}

    def row(self):
        """Counts of requests are per pass, and CPU times per operation."""
        got = {field: self.total(field) if not field.endswith("_us") else
               statistics.median(r[field] for r in self.results)
               for field in ("operations", "seconds", "cpu", "bytes", "p50_us",
                             "p99_us") if field in self.results[0]}
        n, passes, cpu = got["operations"], len(self.results), self.group("cpu")
        row = {**words_of(got, sum(cpu.values())), "passes": passes}
        if len(cpu) > 1:
            row.update({part + " CPU us": seconds / n * 1e6
                        for part, seconds in cpu.items()})
        if fuse := self.group("fuse"):
            row["FUSE requests"] = fuse["requests"] / n
        if requests := self.group("requests"):
            row.update({"GETs": requests["get"] / passes,
                        "HEADs": requests["head"] / passes,
                        "lists": requests["list"] / passes,
                        "requests per operation": sum(requests.values()) / n,
                        "S3 CPU us": self.used["proxy", "cpu"] / n * 1e6})
            if got.get("bytes"):
                fetched = self.used["bytes", "get"]
                row["S3 bytes / data"] = fetched / got["bytes"]
        memory = self.system.memory()
        if memory["pss"]:
            row.update({"RSS MB": memory["rss"] / MIB,
                        "PSS MB": memory["pss"] / MIB,
                        "uid": self.system.uid()})
        return row


def measured(world, system, label, action):
    """Returns the row for one call of `action`, which returns the same fields
    as reader.c.  `label` names the profile."""
    passes = Passes(system)
    passes.run(world, label, action)
    return passes.row()


def repeated(world, system, label, action, prepare=None):
    """Like measured(), but repeats `action` until it has run for `least_ms`.
    If there is a `prepare`, each pass starts with it and a settled machine."""
    passes, deadline = Passes(system), time.monotonic() + REPEAT_S
    while True:
        if prepare:
            prepare()
            settle(world, system)
        passes.run(world, label, action)
        if passes.have_lasted(world) or time.monotonic() > deadline:
            return passes.row()


def warm(world, system, label, action):
    """Measures reads from the page cache.  action(n) reads the data n times."""
    settle(world, system)
    # Some kernels reclaim idle pages, so the measurement follows at once.
    once_ms = action(1)["seconds"] * 1000
    n = max(1, math.ceil(world.sizes.least_ms / 4 / once_ms))
    return repeated(world, system, label, lambda: action(n))


def raw(world, data, connections, targets=None, save=False):
    """Measures GETs by the reader itself, optionally into new local files."""
    top = world.path("downloaded")

    def prepare():
        remove(top)
        for directory in {os.path.dirname(name) for name in data.names}:
            os.makedirs(os.path.join(top, directory), exist_ok=True)

    row = repeated(world, Raw(world), RAW, lambda: world.read(
        "http", world.relay.port, "SAVE" if save else "GET",
        top if save else data.top, targets or data.targets, connections, 1),
        prepare if save else None)
    remove(top)
    return row


def medians(rows, keys):
    """Rows with equal `keys` become one, with the median of each number.  Its
    spread is half the range of the rates, relative to their median."""
    groups = {}
    for r in rows:
        groups.setdefault(tuple(r.get(k) for k in keys), []).append(r)
    found = []
    for key, group in groups.items():
        one = {k: v for k, v in zip(keys, key) if v is not None}
        for field in dict.fromkeys(f for g in group for f in g):
            values = [g[field] for g in group if field in g]
            if field not in keys and field != "round":
                one[field] = statistics.median(values)
        one["rounds"] = len(group)
        if len(group) > 1 and one.get("per s"):
            rates = [g["per s"] for g in group]
            one["spread %"] = 50 * (max(rates) - min(rates)) / one["per s"]
        if "seconds" in one:
            one["shortest s"] = min(g["seconds"] for g in group)
        found.append(one)
    return found


def in_turns(world, systems, run, begin=None, rounds=None, equal_rounds=False):
    """run(round, system), each system in another place each round, and
    begin(round) before.  A rival takes no part in later rounds if it fails.
    A brief run has one round of `begin`, the rivals and acached as root, unless
    `equal_rounds` is set."""
    systems, brief = list(systems), world.brief and not equal_rounds
    for turn in range(rounds or world.rounds):
        if begin and not (turn and brief):
            begin(turn)
        at = turn % max(1, len(systems))
        for system in systems[at:] + systems[:at]:
            if turn and brief and (system.rival or system.as_root):
                continue
            try:
                run(turn, system)
            except FAILURES as e:
                if not system.rival:
                    raise
                world.failed(system, e)
                systems.remove(system)
            finally:
                system.destroy()


def latencies(got):
    """The columns of a phase, from what the reader says of itself."""
    return {"per s": got["operations"] / got["seconds"],
            "p50 us": got["p50_us"], "p99 us": got["p99_us"]}


def in_phases(world, turn, cases, times=1):
    """Calls turn() many times, which measures a short phase of each case.
    Returns a row for each case.  Its "× p99" is the median ratio to the first
    case of the same turn, since what else the machine does is much the same
    within a turn."""
    turns = [turn() for _ in range(times * world.rounds * world.sizes.turns)]
    rows = medians([{"case": case, "system": "acached", **row,
                     "× p99": row["p99 us"] / phases[0]["p99 us"]}
                    for phases in turns for case, row in zip(cases, phases)],
                   ("case", "system"))
    for r in rows:
        r["shown"] = "%.0f/s, p99 %.0f µs" % (r["per s"], r["p99 us"])
        world.say("%s: %s" % (r["case"], r["shown"]))
    return rows


def pick(rows, **want):
    """The row with these values, or None."""
    for r in rows:
        if all(r.get(k) == v for k, v in want.items()):
            return r
    return None


def target(what, value, limit, at_most=False, **row):
    """A line of the table of targets, which says which row of acached's it is
    about; None where nothing was measured."""
    if value is None:
        return None
    hit = value <= limit if at_most else value >= limit
    return {"target": what, "limit": ("<= %g" if at_most else ">= %g") % limit,
            "measured": value, "result": "hit" if hit else "MISS", "row": row}


def together(what, *targets):
    """One line for several targets.  It is a hit if all of them were measured
    and are hits.  Returns None if none was measured."""
    found = [t for t in targets if t]
    if not found:
        return None
    missed = any(t["result"] == "MISS" for t in found)
    return {"target": "%s: %s" % (what, "; ".join(t["target"] for t in found)),
            "limit": "; ".join(t["limit"] for t in found),
            "measured": [t["measured"] for t in found],
            "result": "MISS" if missed else
            "hit" if len(found) == len(targets) else "incomplete", "row": {}}


def rate(row):
    """A raw client may read in other pieces, so bytes count where known."""
    return row.get("MB/s") or row.get("per s")


def best_of(rows, names, **want):
    """The fastest row with these values among the systems `names`, or None."""
    found = (pick(rows, system=name, **want) for name in sorted(names))
    return max((r for r in found if r and rate(r)), key=rate, default=None)


def ratio(a, b, field):
    return a[field] / b[field] if a and b and b.get(field) else None


def no_slower(rows, keys, limit):
    """Yields a target for each row that the last release has too."""
    for ours in rows:
        case = {k: ours.get(k) for k in keys if k != "system"}
        old = pick(rows, system=released_name(ours["system"]), **case)
        if not ours.get("per s") or not old:
            continue
        yield {**target("%s: × time of %s" % (ours["system"], RELEASE),
                        ratio(old, ours, "per s"), limit, True, **case),
               "× CPU time": ratio(ours, old, "CPU us") or "",
               "spread %": ours.get("spread %", "")}


def value(row, field):
    return row.get(field) if row else None


MARGIN = 1.3


def places(rows, keys, rivals):
    """A target for each rate of acached's that rivals have too: first place,
    by MARGIN unless the raw client or the disk is not so far ahead itself."""
    found = []
    for ours in rows:
        case = {k: ours[k] for k in keys
                if k != "system" and ours.get(k) is not None}
        # A raw client may read in other pieces.
        field = "MB/s" if "MB/s" in ours else "per s"
        rates = {r["system"]: r[field] for r in rows if r.get(field) and
                 all(r.get(k) == v for k, v in case.items())}
        best = max(rates.keys() & rivals, key=rates.get, default=None)
        if ours["system"] != "acached" or not best:
            continue
        bound = rates.get(RAW) or rates.get("native")
        headroom = not bound or bound >= MARGIN * rates[best]
        found.append(target("× best rival (%s)" % best,
                            ours[field] / rates[best],
                            MARGIN if headroom else 1, **case))
    return found
