"""Benchmarks writes: how long the program waits, and how long the write-back to
S3 takes afterwards.

Each system runs with its defaults, so they guarantee different things when
close returns.  With native and geesefs the bytes are in memory; with rclone in
its cache directory; with acached synced to a worker's disk; with the others in
S3.  After fsync, all but rclone have the bytes on a disk.
"""

import concurrent.futures
import os
import statistics
import subprocess
import time

from measure import in_turns, measured, medians
from report import show
from systems import find
from world import FAILURES, MIB, TOP, Problem

TITLE = "Writing: throughput or latency, and time until the data is in S3"
KEYS = ("case", "system")
CLOSE = "close of a 100 KB file"
SYNCED = "fsync and close of a 100 KB file"
WRITERS = 8
NOISE = os.urandom(2 * MIB)


def piece(number, size):
    """Bytes that differ from those of the neighbouring numbers."""
    at = number * 4099 % MIB
    return memoryview(NOISE)[at:at + size]


def write(path, pieces, sync=False):
    """Writes a file; returns the seconds spent in fsync (if any) and close."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    try:
        for bytes_ in pieces:
            if os.write(fd, bytes_) != len(bytes_):
                raise Problem("a short write to " + path)
        begin = time.monotonic()
        if sync:
            os.fsync(fd)
    finally:
        os.close(fd)
    return time.monotonic() - begin


def compare(path, pieces):
    with open(path, "rb") as f:
        if any(f.read(len(p)) != p for p in pieces) or f.read(1):
            raise Problem(path + " is not what was written")


def mebibytes(n):
    return [piece(i, MIB) for i in range(n)]


class Turn:
    """One system in one round."""

    def __init__(self, world, system, archive):
        self.world = world
        self.sizes = world.sizes
        self.system = system
        self.archive = archive
        self.closes = {}  # case: the duration of each close, in seconds

    def at(self, *parts):
        return os.path.join(self.system.top, *parts)

    # Each case returns (operations, bytes, a function that verifies the data).

    def in_order(self):
        pieces = mebibytes(self.sizes.big_mb)
        write(self.at("big.bin"), pieces)
        return len(pieces), len(pieces) * MIB, \
            lambda: compare(self.at("big.bin"), pieces)

    def small_files(self, top, n, writers=1, sync=False, closes=None):
        size = self.sizes.file_bytes
        paths = [self.at("%s%02d" % (top, i * self.sizes.dirs // n), "f%d" % i)
                 for i in range(n)]
        for d in sorted({os.path.dirname(p) for p in paths}):
            os.mkdir(d)

        def write_share(k):
            return [write(paths[i], [piece(i, size)], sync)
                    for i in range(k * n // writers, (k + 1) * n // writers)]

        with concurrent.futures.ThreadPoolExecutor(writers) as pool:
            took = sum(pool.map(write_share, range(writers)), [])
        if closes:
            self.closes[closes] = sorted(took)
        return n, 0, lambda: [compare(paths[i], [piece(i, size)])
                              for i in range(0, n, 20)]

    def source_tree(self):
        p = subprocess.run(["tar", "-xf", self.archive[0], "-C", self.at()],
                           capture_output=True, text=True, timeout=900)
        if p.returncode:
            raise Problem((p.stderr + p.stdout).partition("\n")[0])
        return self.archive[1], 0, lambda: subprocess.run(
            ["diff", "-rq", os.path.join(TOP, "src"), self.at("src")],
            check=True, capture_output=True, timeout=900)

    def checkpoint(self):
        pieces = mebibytes(self.sizes.big_mb // 4)
        paths = [self.at("shard%d.pt" % i) for i in range(4)]
        for path in paths:
            write(path, pieces, sync=True)
        return 4 * len(pieces), 4 * len(pieces) * MIB, \
            lambda: compare(paths[-1], pieces)

    def wait_for_s3(self):
        """Returns the seconds from now until the last PUT to S3."""
        begin = last = time.monotonic()
        puts = self.world.relay.counts()["put"][0]
        self.system.write_back()
        while time.monotonic() - last < self.system.write_delay_s or \
                puts != self.world.relay.counts()["put"][0]:
            now = self.world.relay.counts()["put"][0]
            if now != puts:
                puts, last = now, time.monotonic()
            time.sleep(0.02)
        return last - begin

    def row(self, case, action):
        checks = []

        def timed():
            begin, cpu = time.monotonic(), sum(os.times()[:4])
            n, bytes_, check = action()
            checks.append(check)
            return {"operations": n, "seconds": time.monotonic() - begin,
                    "cpu": sum(os.times()[:4]) - cpu,
                    **({"bytes": bytes_} if bytes_ else {})}

        os.sync()
        row = measured(self.world, self.system, case, timed)
        row.pop("S3 bytes / data", None)
        if self.system.cold:
            row["write-back s"] = self.wait_for_s3()
        checks[0]()
        return row

    def rows(self):
        sizes, n = self.sizes, self.sizes.written_files
        self.system.start_writable()
        for case, action in (
                ("one file of %d MiB" % sizes.big_mb, self.in_order),
                ("%d files of 100 KB" % n,
                 lambda: self.small_files("a", n, closes=CLOSE)),
                ("%d files of 100 KB, %d writers" % (n, WRITERS),
                 lambda: self.small_files("b", n, WRITERS)),
                ("%d files of 100 KB with fsync" % (n // 10),
                 lambda: self.small_files("c", n // 10, 1, True, SYNCED)),
                ("extracting a source tree with tar", self.source_tree),
                ("checkpoint of 4 × %d MiB with fsync" % (sizes.big_mb // 4),
                 self.checkpoint)):
            try:
                yield {"case": case, **self.row(case, action)}
            except FAILURES as e:
                if not self.system.rival:
                    raise
                self.world.skipped["%s, %s" % (self.system.name, case)] = \
                    "failed: " + str(e).partition("\n")[0]
        for case, took in self.closes.items():
            p50 = statistics.median(took)
            yield {"case": case, "per s": 1 / p50, "p50 us": p50 * 1e6,
                   "p99 us": took[len(took) * 99 // 100] * 1e6}


def shown(r):
    """A table's cell."""
    if r["case"] in (CLOSE, SYNCED):
        return "p50 %s µs, p99 %s µs" % (show(r["p50 us"]), show(r["p99 us"]))
    rate = "%s MB/s" % show(r["MB/s"]) if "MB/s" in r else \
        "%s files/s" % show(r["per s"])
    more = r.get("write-back s", 0)
    return rate + (", in S3 %s s later" % show(round(more, 1))
                   if more >= 0.1 else "")


def make_archive(world):
    """Archives our sources; returns the path and the number of entries."""
    path = world.path("source.tar")
    names = subprocess.run(["tar", "-cvf", path, "-C", TOP, "src"], check=True,
                           capture_output=True).stdout
    return path, names.count(b"\n")


def bench(world):
    rows = []
    archive = make_archive(world)

    def run(turn, system):
        # The S3 server stores objects in memory, so each run gets a new one.
        with world.annex() as annex:
            own = type(system)(annex)
            try:
                for r in Turn(annex, own, archive).rows():
                    world.say("%s, %s: %s" % (own.name, r["case"], shown(r)))
                    rows.append({**r, "system": own.name, "round": turn})
            finally:
                own.destroy()

    in_turns(world, find(world), run)
    rows = medians(rows, KEYS)
    for r in rows:
        r["shown"] = shown(r)
    return rows, []
