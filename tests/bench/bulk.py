"""Benchmarks storing, moving and copying many small files against s5cmd.

Each row is the time from the end of the command until the bucket has all files,
with no `fs persist`.  For s5cmd that is the time of its command.  The column
"whole s" includes acached's command.

s5cmd needs DeleteObjects, so the server is that of the tests, with a latency of
30 to 100 ms.  It shares this machine's processors with its clients.
"""

import os
import random
import shutil
import subprocess
import time

import acached
from amazon_s3 import AmazonS3
from measure import in_turns, medians, pick, ratio, target
from systems import Acached, System, available, released

TITLE = "Many small files: the time until they are stored"
KEYS = ("case", "system")
CASES = TAR, MOVE, COPY, JOB = ("tar x", "mv of a tree", "fs cp -R",
                                "fs distributedCp")
FILE_BYTES, DIRECTORY_FILES = 4096, 100
LATENCY_S = 0.03, 0.1


class Mounted(Acached):
    def connect(self, s3):
        cluster = self.new_cluster()
        cluster.start("--ufs", "s3://bucket", *acached.s3_options(s3.endpoint),
                      "-o", "writable")

    def run(self, case, tree):
        if case == TAR:
            os.mkdir(self.cluster.at("to"))
            subprocess.run(["tar", "xf", tree + ".tar", "--no-same-owner", "-C",
                            self.cluster.at("to")], check=True)
        elif case == MOVE:
            os.rename(self.cluster.at("from"), self.cluster.at("to"))
        else:
            self.cluster.fs(*case.split()[1:], "/from", "/to", seconds=900)


class S5cmd(System):
    name = program = "s5cmd"

    @classmethod
    def version(cls):
        return subprocess.check_output([cls.program, "version"],
                                       text=True).strip()

    def connect(self, s3):
        self.s3 = s3

    def run(self, case, tree):
        subprocess.run(
            [self.program, "--endpoint-url", self.s3.endpoint,
             "mv" if case == MOVE else "cp",
             tree + "/" if case == TAR else "s3://bucket/from/*",
             "s3://bucket/to/"], env=self.env(**self.s3.environment()),
            stdout=subprocess.DEVNULL, check=True)


def make_tree(tree, names):
    """Also makes an archive of it."""
    for name in names:
        path = os.path.join(tree, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "wb") as f:
            f.write(bytes([1]) * FILE_BYTES)
    shutil.make_archive(tree, "tar", tree)


def measure_case(system, case, tree, names):
    with AmazonS3() as s3:
        for name in names:
            s3.put("from/" + name, bytes([1]) * FILE_BYTES)
        left = {"to/" + name for name in names}
        if case == MOVE:
            left.update(s3.keys())
        s3.changed = left.discard
        s3.before = lambda _: time.sleep(random.uniform(*LATENCY_S))
        system.connect(s3)
        begin = time.monotonic()
        system.run(case, tree)
        returned = begin if system.rival else time.monotonic()
        acached.wait_for("the files", lambda: not left, 900, 0.01)
        end = time.monotonic()
        system.destroy()
    return {"case": case, "system": system.name, "seconds": end - returned,
            "whole s": end - begin}


def bench(world):
    names = ["d%d/f%d" % (i // DIRECTORY_FILES, i)
             for i in range(world.sizes.persisted_files)]
    tree, rows = world.path("tree"), []
    make_tree(tree, names)

    def run(_, system):
        for case in CASES:
            rows.append(measure_case(system, case, tree, names))
            world.say("%s, %s: %.2f s" % (system.name, case,
                                          rows[-1]["seconds"]))

    in_turns(world, [cls(world) for cls in available(
        world, (Mounted, released(Mounted), S5cmd))], run)
    rows = medians(rows, KEYS)
    for row in rows:
        row["shown"] = "%.1f s, %.1f s in all" % (row["seconds"],
                                                  row["whole s"])
    return rows, [
        target(case + ": time until stored ÷ s5cmd",
               ratio(*(pick(rows, case=case, system=cls.name)
                       for cls in (Mounted, S5cmd)), "seconds"), 2, True)
        for case in CASES]
