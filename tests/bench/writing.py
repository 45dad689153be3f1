"""Benchmarks writes: how long the program waits, and how long the write-back to
S3 takes afterwards.

Each system runs with its defaults, so they guarantee different things when
close returns.  With native and geesefs the bytes are in memory; with rclone in
its cache directory; with acached synced to a worker's disk; with the others in
S3.  After fsync, all but rclone have the bytes on a disk.

Each row starts with a new instance of the system and an empty bucket.
"""

import concurrent.futures
import mmap
import os
import statistics
import subprocess
import time

from measure import (in_turns, medians, pick, ratio, repeated, target,
                     together)
from report import Figures
from s3_model import INSTANT
from settle import FLUSHES, disk_stat, settle
from systems import RELEASES, AsyncClose, Native, available, find, released
from world import FAILURES, MIB, TOP, Problem

TITLE = "Writing: throughput or latency, and time until the data is in S3"
KEYS = ("case", "system")
S3 = INSTANT  # It measures writes to the cache, and the CPU time of uploads.
WRITERS = 8
SOURCES = "src/master"  # the tree that tar extracts
LARGE, LARGE_SYNCED = "one large file", "one large file with fsync"
SMALL, SMALL_SYNCED = "100 KB files", "100 KB files with fsync"
PARALLEL = "100 KB files, %d writers" % WRITERS
TAR = "extracting a source tree with tar"
CASES = (LARGE, LARGE_SYNCED, SMALL, PARALLEL, SMALL_SYNCED, TAR)
# The rows that show the latency of the last calls for each file of a case.
CLOSES = {SMALL: "close of a 100 KB file",
          SMALL_SYNCED: "fsync and close of a 100 KB file"}

# O_DIRECT needs buffers that start at a page.
PAGE, NOISE_PAGES = 4096, 1021
NOISE = mmap.mmap(-1, NOISE_PAGES * PAGE + MIB)
NOISE.write(os.urandom(len(NOISE)))


class Direct(Native):
    name = "native (O_DIRECT)"
    cases = (LARGE_SYNCED,)
    open_flags = os.O_DIRECT


class Deferring(AsyncClose):
    cases = (SMALL, PARALLEL, TAR)


def piece(number, size):
    """Bytes that differ from those of the neighbouring numbers."""
    at = number % NOISE_PAGES * PAGE
    return memoryview(NOISE)[at:at + size]


def write(path, pieces, sync, flags=0):
    """Writes a file; returns the seconds spent in fsync (if any) and close."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | flags, 0o644)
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
        if any(f.read(len(p)) != bytes(p) for p in pieces) or f.read(1):
            raise Problem(path + " is not what was written")


class Row:
    """One case of one system in one round.  Each pass has its own directory."""

    def __init__(self, world, system, archive, case):
        self.world, self.sizes = world, world.sizes
        self.system, self.archive, self.case = system, archive, case
        self.passes = self.operations = self.flushes = 0
        self.closes = []  # the duration of each close, in seconds
        self.verify = None  # a function that checks the data of the last pass

    def at(self, *parts):
        return os.path.join(self.system.top, "pass%d" % self.passes, *parts)

    def large_file(self):
        pieces = [piece(i, MIB) for i in range(self.sizes.big_mb)]
        write(self.at("big.bin"), pieces, self.case == LARGE_SYNCED,
              getattr(self.system, "open_flags", 0))
        self.verify = lambda: compare(self.at("big.bin"), pieces)
        return {"operations": len(pieces), "bytes": len(pieces) * MIB}

    def small_files(self):
        n, size = self.sizes.written_files, self.sizes.file_bytes
        writers = WRITERS if self.case == PARALLEL else 1
        paths = [self.at("d%d" % (i % writers), "f%d" % i) for i in range(n)]

        def write_share(k):
            os.mkdir(os.path.dirname(paths[k]))
            return [write(paths[i], [piece(i, size)], self.case == SMALL_SYNCED)
                    for i in range(k, n, writers)]

        with concurrent.futures.ThreadPoolExecutor(writers) as pool:
            self.closes += sum(pool.map(write_share, range(writers)), [])
        self.verify = lambda: [compare(paths[i], [piece(i, size)])
                               for i in range(0, n, 19)]
        return {"operations": n}

    def source_tree(self):
        p = subprocess.run(["tar", "-xf", self.archive[0], "-C", self.at()],
                           capture_output=True, text=True, timeout=900)
        if p.returncode:
            raise Problem((p.stderr + p.stdout).partition("\n")[0])
        self.verify = lambda: subprocess.run(
            ["diff", "-rq", os.path.join(TOP, SOURCES), self.at(SOURCES)],
            check=True, capture_output=True, timeout=900)
        return {"operations": self.archive[1]}

    def one_pass(self):
        action = {LARGE: self.large_file, LARGE_SYNCED: self.large_file,
                  TAR: self.source_tree}.get(self.case, self.small_files)
        self.passes += 1
        os.mkdir(self.at())
        flushes = disk_stat(self.world.scratch, FLUSHES)
        begin, cpu = time.monotonic(), sum(os.times()[:4])
        got = {**action(), "seconds": time.monotonic() - begin,
               "cpu": sum(os.times()[:4]) - cpu}
        self.flushes += disk_stat(self.world.scratch, FLUSHES) - flushes
        self.operations += got["operations"]
        return got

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

    def measure(self):
        """Yields the row, and for some cases a row about close."""
        world, system = self.world, self.system
        if self.case in (LARGE, LARGE_SYNCED):
            # No pass competes with the write-back of the previous one.
            row = repeated(world, system, self.case, self.one_pass,
                           system.start_writable)
        else:
            system.start_writable()
            settle(world, system)
            row = repeated(world, system, self.case, self.one_pass)
        row.pop("S3 bytes / data", None)
        row["disk flushes"] = self.flushes / self.operations
        if system.cold:
            row["write-back s"] = self.wait_for_s3()
        self.verify()
        yield {"case": self.case, **row}
        if self.case in CLOSES:
            took = sorted(self.closes)
            p50 = statistics.median(took)
            yield {"case": CLOSES[self.case], "per s": 1 / p50,
                   "seconds": row["seconds"], "p50 us": p50 * 1e6,
                   "p99 us": took[len(took) * 99 // 100] * 1e6}


def shown(r):
    if r["case"] in CLOSES.values():
        return Figures({"median µs": r["p50 us"], "p99 µs": r["p99 us"]})
    figures = Figures({"MB/s": r["MB/s"]} if "MB/s" in r else
                      {"files/s": r["per s"]})
    if r.get("write-back s", 0) >= 0.1:
        figures["further seconds until in S3"] = round(r["write-back s"], 1)
    return figures


def make_archive(world):
    """Archives our sources; returns the path and the number of entries."""
    path = world.path("source.tar")
    names = subprocess.run(["tar", "-cvf", path, "-C", TOP, SOURCES],
                           check=True, capture_output=True).stdout
    return path, names.count(b"\n")


def targets(rows):
    def compared(ours, other, field="per s"):
        return ratio(*(pick(rows, system=system, case=case)
                       for system, case in (ours, other)), field)

    return [
        target("large write with fsync ÷ native O_DIRECT", compared(
            ("acached", LARGE_SYNCED), (Direct.name, LARGE_SYNCED)), 0.7),
        together(
            "small files, durable at close",
            target("÷ native create, write and fsync", compared(
                ("acached", SMALL), ("native", SMALL_SYNCED)), 0.5),
            target("disk flushes per file, 8 writers ÷ one", compared(
                ("acached", PARALLEL), ("acached", SMALL), "disk flushes"),
                0.5, True)),
        together("with async_close ÷ geesefs", *(
            target(what, compared((AsyncClose.name, case), ("geesefs", case)),
                   1)
            for what, case in (("small files", SMALL), ("tar x", TAR))))]


def bench(world):
    rows, archive = [], make_archive(world)
    variants = {Native: Direct,
                **dict(zip(RELEASES, (Deferring, released(Deferring))))}
    systems = [s for s in find(world) if s.writes] + [
        variants[base](world) for base in available(world, variants)]

    def run(_, system):
        for case in getattr(system, "cases", CASES):
            try:
                for r in Row(world, system, archive, case).measure():
                    world.say("%s, %s: %s" % (system.name, r["case"], shown(r)))
                    rows.append({**r, "system": system.name})
            except FAILURES as e:
                if not system.rival:
                    raise
                world.skipped["%s, %s" % (system.name, case)] = \
                    "failed: " + str(e).partition("\n")[0]

    in_turns(world, systems, run)
    rows = medians(rows, KEYS)
    for r in rows:
        r["shown"] = shown(r)
    return rows, targets(rows)
