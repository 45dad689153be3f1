"""Measures what TLS costs: the CPU time of remote reads, and the effect on a
new leader of all its clients reconnecting at once.

The baseline for reads, bare_tls.c, is a loop of pread and SSL_write over the
worker's own backing file, with its reader.
"""

import glob
import json
import os
import time

import acached
from measure import medians, pick, ratio, target, words_of
from quorum import Masters
from report import show
from systems import cpu_of
from world import MIB, DataSet, remove

TITLE = "The cost of TLS"
KEYS = ("case", "system")
NAME = "big.bin"
BARE = "pread and SSL_write"
ENCRYPTED = "1 MiB reads"
CLEAR = "1 MiB reads, worker.encrypt-contents=off"
CONNECTIONS = 1000
RECONNECTING = "1,000 connections to a new leader"
DEPTH = 4  # reads in flight
YOUNG_S = 2.1  # acached does not cache a local file younger than this.
LONGEST_TURN = 'acached_master_longest_turn_microseconds{clock="cpu"}'


def read_once(world, cluster, worker, big, encrypt):
    """Returns the rows of one run of the worker."""
    load_ms = world.sizes.load_ms
    worker.start("worker", "--set", "worker.encrypt-contents=" + encrypt)
    cluster.fs("load", "/")
    files = glob.glob(worker.state + "/worker/cache/*/*")
    for path in files:
        with open(path, "rb") as f:
            while f.read(MIB):
                pass
    before = cpu_of(worker.pid)
    got = world.ask("remote", cluster.master, cluster.key, big.list, MIB, 1,
                    DEPTH, load_ms, "check")
    rows = [{"case": ENCRYPTED if encrypt == "on" else CLEAR,
             "system": "acached", **words_of(got, cpu_of(worker.pid) - before)}]
    if encrypt == "on":
        got = world.ask("bare_tls", max(files, key=os.path.getsize), NAME, MIB,
                        DEPTH, load_ms)
        rows.append({"case": ENCRYPTED, "system": BARE,
                     **words_of(got, got["server_cpu"])})
    cluster.fs("free", "/")
    worker.kill()
    return rows


def reads(world):
    cluster = acached.Cluster(world.path("tls"), world.program)
    big = DataSet(world, "tls-data", [NAME])
    rows = []
    try:
        world.read("make", big.top, big.list, world.sizes.big_mb * MIB,
                   json_out=False)
        time.sleep(YOUNG_S)
        cluster.master_node("--ufs", "file://" + big.top)
        worker = acached.Node(cluster, "worker", None)
        for _ in range(world.rounds):
            for encrypt in ("on", "off"):
                rows += read_once(world, cluster, worker, big, encrypt)
    finally:
        cluster.remove()
        remove(big.top)
    rows = medians(rows, KEYS)
    for r in rows:
        r["shown"] = "%s/s; CPU of server + reader %s + %s µs" % (
            show(r["per s"]), show(r["system CPU us"]),
            show(r["reader CPU us"]))
    return rows


def term_of(masters):
    return json.loads(masters.run("admin", "quorum", "--json").stdout)["term"]


def reconnections(world):
    cluster = acached.Cluster(world.path("tls-failover"), world.program)
    masters = Masters(cluster)
    try:
        masters.start_all()
        masters[masters.leader()].kill()
        leader = masters[masters.leader()]
        term = term_of(masters)
        before = cpu_of(leader.pid)
        got = world.ask("reconnect", leader.address, cluster.key, CONNECTIONS)
        row = {"case": RECONNECTING, "system": "acached",
               "seconds": got["seconds"], "longest call ms": got["longest_ms"],
               "CPU us": (cpu_of(leader.pid) - before) / CONNECTIONS * 1e6,
               "longest turn ms": leader.metrics("master")[LONGEST_TURN] / 1e3,
               "elections": term_of(masters) - term}
    finally:
        cluster.remove()
    row["shown"] = "%.1f s, %s µs of CPU each; other calls within %.0f ms" % (
        row["seconds"], show(row["CPU us"]), row["longest call ms"])
    return row


def bench(world):
    storm = reconnections(world)
    rows = [*reads(world), storm]
    for r in rows:
        world.say("%s, %s: %s" % (r["system"], r["case"], r["shown"]))
    cpu = ratio(pick(rows, case=ENCRYPTED, system="acached"),
                pick(rows, case=ENCRYPTED, system=BARE), "CPU us")
    return rows, [
        target("× the CPU of the bare loop", cpu, 1.3, True, case=ENCRYPTED),
        target("longest loop iteration, ms of CPU", storm["longest turn ms"],
               50, True, case=RECONNECTING),
        target("elections", storm["elections"], 0, True, case=RECONNECTING)]
