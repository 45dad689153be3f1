"""Measures `tar x` under `acached run`, until the files are stored.

The CPU time is that of all processes of the run, including its start.
"""

import ctypes
import os
import subprocess
import tarfile
import tempfile
import time

import acached
import rgw
from measure import in_turns, medians, pick, ratio, target
from report import Figures
from s3_model import INSTANT
from systems import find, released_name
from world import TOP, Problem

TITLE = "Extracting a source tree under acached run: CPU time until it is in S3"
KEYS = ("case", "system")
S3 = INSTANT  # It measures CPU time.
CASE = "tar x"
NAMES = ("acached", released_name("acached"))
PR_SET_CHILD_SUBREAPER = 36


def reap_run():
    """Runs before exec, and stays as the parent of the command's orphans.  So
    the CPU time of the detached roles is counted too."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    if not (command := os.fork()):
        return
    statuses = {}
    try:
        while True:
            statuses.update([os.wait()])
    finally:
        os._exit(statuses.get(command) != 0)


def bench(world):
    rows, archive = [], world.path("extracted.tar")
    with tarfile.open(archive, "w") as tar:
        tar.add(os.path.join(TOP, "src"), "src", filter=lambda m:
                m if m.isdir() or m.name.endswith((".c", ".h")) else None)
        files = sum(m.isfile() for m in tar.getmembers())

    def counters():
        return (time.monotonic(), sum(os.times()[2:4]),
                world.relay.counts()["put"][0])

    def run(_, system):
        bucket = "extracted-%d" % len(rows)
        world.server.request("PUT", bucket)
        with tempfile.TemporaryDirectory(dir=world.scratch) as top:
            before = counters()
            subprocess.run(
                [system.binary(), "run", "-q", "--cache-dir", "cache", "--ufs",
                 "s3://" + bucket, *acached.s3_options(world.relay.endpoint),
                 "out", "--", "tar", "--no-same-owner", "--no-same-permissions",
                 "-xf", archive, "-C", "out"], cwd=top, check=True,
                env={**rgw.clean_env(), "HOME": top}, preexec_fn=reap_run)
            seconds, cpu, puts = (b - a for a, b in zip(before, counters()))
        if puts < files:
            raise Problem("%d of %d files were stored" % (puts, files))
        rows.append({"case": CASE, "system": system.name,
                     "per s": files / seconds, "CPU us": cpu / files * 1e6})

    in_turns(world, [s for s in find(world) if s.name in NAMES], run)
    found = [{**r, "shown": Figures({"files/s": r["per s"],
                                     "CPU µs per file": r["CPU us"]})}
             for r in medians(rows, KEYS)]
    cpu = ratio(*(pick(found, system=name) for name in NAMES), "CPU us")
    return found, [target("CPU time ÷ " + NAMES[1], cpu, 0.7, True, case=CASE)]
