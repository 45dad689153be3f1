"""Benchmarks reading many small files in random order."""

import acached
from measure import (RAW, best_of, in_turns, medians, pick, ratio, raw,
                     repeated, target, together, value, warm)
from report import Figures
from settle import settle
from systems import RIVALS, find

TITLE = "Reading 100 KB files in random order: files/s, CPU time per file"
KEYS = ("case", "threads", "system")
SLOWER = 1.05
THREADS = 8
COLD, WARM = "cold", "warm"
RESTARTED, DROPPED = "after a restart", "page cache dropped"
REMOTE_COLD = "cold, worker on another host"
REMOTE = "cached on another host"


def add(world, rows, case, threads, name, r):
    rows.append({"case": case, "threads": threads, "system": name, **r})
    world.say("%s, %s, %d threads: %.0f files/s, %.0f us CPU per file" %
              (name, case, threads, r["per s"], r["CPU us"]))


def thread_counts(world):
    return (THREADS,) if world.brief else (1, THREADS)


class Turn:
    """One system in one round."""

    def __init__(self, world, system, turn, rows):
        self.world, self.system, self.rows = world, system, rows
        self.data, self.seed = world.small(system.divisor), turn + 1

    def read(self, threads, passes=1):
        return self.world.read("files", self.system.top, self.data.list,
                               threads, self.seed, passes)

    def add(self, case, threads, row):
        add(self.world, self.rows, case, threads, self.system.name, row)

    def row(self, case, prepare):
        self.add(case, THREADS, repeated(
            self.world, self.system, "%s %d" % (case, THREADS),
            lambda: self.read(THREADS), prepare))

    def start(self):
        self.system.start(self.data)

    def drop(self):
        self.world.drop_page_cache(self.system.stores())

    def restart(self):
        self.system.restart()
        self.drop()

    def run_local(self):
        if self.system.cold:
            self.row(COLD, self.start)
        else:
            self.start()
        for threads in thread_counts(self.world):
            self.add(WARM, threads, warm(
                self.world, self.system, "%s %d" % (WARM, threads),
                lambda passes: self.read(threads, passes)))
        if self.system.restarts and not self.world.brief:
            self.row(RESTARTED, self.restart)
        self.row(DROPPED, self.drop)

    def run_remote(self):
        """The worker has the files in its page cache; the reader never has."""
        world, system = self.world, self.system
        self.row(REMOTE_COLD, self.start)
        settle(world, system)
        acached.forget_pages(system.top, self.data.names)
        self.add(REMOTE, THREADS, repeated(
            world, system, REMOTE, lambda: world.read(
                "epochs", system.top, self.data.list, THREADS, self.seed,
                max(world.sizes.least_ms, world.sizes.phase_ms))))


def targets(rows):
    def of(system, case):
        return pick(rows, system=system, case=case, threads=THREADS)

    cold = of("acached", COLD)
    best = best_of(rows, RIVALS, case=COLD, threads=THREADS)
    return [
        together("cold 100 KB files, 8 readers",
                 target("÷ best rival", ratio(cold, best, "per s"), 2),
                 target("CPU time ÷ geesefs", ratio(
                     cold, of("geesefs", COLD), "system CPU us"), 0.333, True)),
        target("page cache dropped ÷ best rival", ratio(
            of("acached", DROPPED),
            best_of(rows, RIVALS, case=DROPPED, threads=THREADS), "per s"), 1),
        target("first read after a restart ÷ page cache dropped", ratio(
            of("acached", RESTARTED), of("acached", DROPPED), "per s"), 0.8),
        target("CPU µs of the S3 endpoint per GET",
               value(of(RAW, COLD), "S3 CPU us"), 100, True)]


def bench(world):
    rows = []

    def run_raw(_):
        add(world, rows, COLD, THREADS, RAW, raw(world, world.small(), THREADS))

    def run(turn, system):
        one = Turn(world, system, turn, rows)
        (one.run_remote if system.remote else one.run_local)()

    in_turns(world, find(world, remote=not world.brief), run, run_raw)
    rows = medians(rows, KEYS)
    for r in rows:
        r["shown"] = Figures({"files/s": r["per s"],
                              "CPU µs per file": r["CPU us"]})
    return rows, targets(rows)
