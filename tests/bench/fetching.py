"""Shows how a worker spreads cold fetches over its threads: `fs load` of large
files from nginx over HTTPS.  The busiest thread limits a node with many cores.
The threads that write to the cache disk are listed separately."""

import collections
import os
import pathlib
import time

import storages
from measure import medians, pick, ratio, target
from report import show
from systems import Acached
from world import MIB

TITLE = "Cold fetches over HTTPS: CPU time per MiB in each thread of the worker"
KEYS = ("case", "loops", "system")
CASE = "large files"
LOOPS = (1, 2, 4)
FILES = 4
BUSIEST = "busiest loop CPU us"


def threads_cpu(pid):
    """{thread name: seconds}; the main thread is called "main"."""
    used = collections.Counter()
    for task in pathlib.Path("/proc/%d/task" % pid).iterdir():
        name = "main" if task.name == str(pid) else \
            (task / "comm").read_text().strip()
        used[name] += int((task / "schedstat").read_text().split()[0]) / 1e9
    return used


def load(world, server, loops, mib):
    system = Acached(world)
    try:
        system.start_with(
            "--set", "worker.loops=%d" % loops,
            "--ufs", server.uri("plain", "bench", "https"),
            "--option", "http.ca-file=%s/cert.pem" % server.dir)
        pid = system.cluster.child("worker")
        before, began = threads_cpu(pid), time.monotonic()
        system.cluster.fs("load", "/", seconds=300)
        seconds = time.monotonic() - began
        us = {name: used / mib * 1e6
              for name, used in (threads_cpu(pid) - before).items()}
    finally:
        system.destroy()
    fetch = [n for name, n in us.items() if name.startswith("data/")]
    return {"case": CASE, "loops": loops, "system": system.name,
            "MB/s": mib * MIB / seconds / 1e6, "seconds": seconds,
            "main CPU us": us["main"], "fetch CPU us": sum(fetch),
            "fill CPU us": sum(n for name, n in us.items()
                               if name.startswith("fill/")),
            BUSIEST: max([us["main"], *fetch])}


def shown(r):
    return "%s MB/s; main loop %s µs, fetch loops %s, busiest %s; disk %s" % (
        *(show(r[field]) for field in (
            "MB/s", "main CPU us", "fetch CPU us", BUSIEST, "fill CPU us")),)


def bench(world):
    cls = storages.find_all()["http"]
    if cls.missing():
        world.skipped["fetching"] = "%s is not installed" % cls.missing()[0]
        return [], []
    file_mib = max(1, world.sizes.big_mb // FILES)
    with storages.running(cls) as server:
        for i in range(FILES):
            server.put("bench/%d.bin" % i, os.urandom(MIB) * file_mib)
        rows = medians([load(world, server, loops, FILES * file_mib)
                        for _ in range(world.rounds) for loops in LOOPS], KEYS)
    for r in rows:
        r["shown"] = shown(r)
        world.say("loops %d: %s" % (r["loops"], r["shown"]))
    return rows, [target(
        "busiest loop ÷ a single loop",
        ratio(pick(rows, loops=2), pick(rows, loops=1), BUSIEST), 0.6, True,
        case=CASE, loops=2)]
