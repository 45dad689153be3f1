"""Benchmarks reading one large file, sequentially and at random."""

import acached
from measure import (RAW, best_of, in_turns, medians, pick, ratio, raw,
                     repeated, target, together, warm)
from report import Figures
from s3_model import INSTANT, REAL
from settle import settle
from systems import RIVALS, find
from world import MIB

TITLE = "Reading one large file: throughput or latency, CPU time"
KEYS = ("case", "system")
NAME = "big.bin"
COLD_READS = 100
SEQUENTIAL, RANDOM = "sequential 1 MiB reads, ", "random 4 KiB reads, "
COLD = SEQUENTIAL + "cold"
UNLIMITED = SEQUENTIAL + "cold, S3 without latency or limit"
RESTARTED = SEQUENTIAL + "after a restart"
DROPPED = SEQUENTIAL + "page cache dropped"
# case: (the storage, connections of the raw client)
COLD_CASES = {COLD: (REAL, 32), UNLIMITED: (INSTANT, 8)}


def add(world, rows, case, name, r):
    rows.append({"case": case, "system": name, **r})
    world.say("%s, %s: %s" % (name, case, shown(rows[-1])))


class Turn:
    """One system in one round."""

    def __init__(self, world, system, turn, rows):
        self.world, self.system, self.rows = world, system, rows
        self.seed = turn + 1

    def stream(self, model=REAL):
        with self.world.relay.behaving(model):
            return self.world.read("stream", self.system.top, NAME, MIB)

    def random(self, count):
        return self.world.read("random", self.system.top, NAME, 4096, count,
                               self.seed)

    def row(self, case, action, prepare=None):
        add(self.world, self.rows, case, self.system.name,
            repeated(self.world, self.system, case, action, prepare))

    def start(self):
        self.system.start(self.world.big(self.system.divisor))

    def drop(self):
        self.world.drop_page_cache(self.system.stores())

    def restart(self):
        self.system.restart()
        self.drop()

    def run_cold(self):
        if not self.world.brief:
            self.row(RANDOM + "cold", lambda: self.random(COLD_READS),
                     self.start)
        for case, (model, _) in COLD_CASES.items():
            self.row(case, lambda: self.stream(model), self.start)

    def run_local(self):
        world, system = self.world, self.system
        reads = world.sizes.random_reads
        (self.run_cold if system.cold else self.start)()
        settle(world, system)
        self.stream()
        self.row(SEQUENTIAL + "warm", self.stream)
        add(world, self.rows, RANDOM + "warm", system.name, warm(
            world, system, RANDOM + "warm", lambda n: self.random(n * reads)))
        if system.restarts and not world.brief:
            self.row(RESTARTED, self.stream, self.restart)
        self.row(DROPPED, self.stream, self.drop)
        if not world.brief:
            self.row(RANDOM + "page cache dropped", lambda: self.random(reads),
                     self.drop)

    def run_remote(self):
        self.start()
        self.stream()
        self.row(SEQUENTIAL + "cached on another host", self.stream,
                 lambda: acached.forget_pages(self.system.top, [NAME]))


def shown(r):
    if r["case"].startswith(RANDOM):
        return Figures({"median µs": r["p50 us"],
                        "CPU µs per read": r["CPU us"]})
    us_per_mib = r["CPU us"] * r["per s"] / r["MB/s"] * MIB / 1e6
    return Figures({"MB/s": r["MB/s"], "CPU µs per MiB": us_per_mib})


def targets(rows):
    def ours(case):
        return pick(rows, system="acached", case=case)

    return [
        together("cold large file ÷ best rival", *(
            target(what, ratio(ours(case), best_of(rows, RIVALS, case=case),
                               "MB/s"), 1.4)
            for what, case in (("real S3", COLD), ("no limit", UNLIMITED)))),
        target("first read after a restart ÷ page cache dropped",
               ratio(ours(RESTARTED), ours(DROPPED), "MB/s"), 0.8)]


def bench(world):
    rows = []

    def run_raw(_):
        for case, (model, connections) in COLD_CASES.items():
            parts = world.big_parts()
            with world.relay.behaving(model):
                add(world, rows, case, RAW,
                    raw(world, world.big(), connections, parts))

    def run(turn, system):
        one = Turn(world, system, turn, rows)
        (one.run_remote if system.remote else one.run_local)()

    in_turns(world, find(world, remote=not world.brief), run, run_raw)
    rows = medians(rows, KEYS)
    for r in rows:
        r["shown"] = shown(r)
    return rows, targets(rows)
