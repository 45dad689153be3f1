"""Benchmarks first reads and uploads against a storage that is slow for each
connection, where the number of requests in flight decides the speed.

lib/network_cases.py has the workloads.  --rows takes the names of GROUPS and of
their rows; all of them take about an hour.

Outside the group `real`, the server and acached's clock run in slow motion, and
the times are converted back.  Those rows say nothing about CPU cost, and are
disturbed if their column `machine busy %` is high."""

import collections
import time

import network_cases as cases
import slow_motion
from measure import RAW, in_turns, medians, pick, ratio, target
from report import Figures
from s3_model import REAL
from settle import USUAL_DATA_BYTES, settle
from systems import (CLIENTS, RELEASE, RELEASES, Acached, Crt, Geesefs, JuiceFS,
                     Raw, available, released_name)

TITLE = "First reads and uploads: what each system keeps in flight"
KEYS = ("case", "system")
ROUNDS = 1
WIDE = True

NEAR = REAL.but(slow=20)
FAR = REAL.but(latency_ms=(230, 300), slow=10)
SLOW_LINK = REAL.but(link_mbit=100, slow=2)
SHARED_LINK = REAL.but(link_mbit=10000, slow=10)
TAIL = REAL.but(tail_every=100, tail_s=5, slow=10)
# At 100 Gbit/s, acached would need some 30 cores in real time.
VERY_SLOW = REAL.but(slow=50)

OLD = released_name(Acached.name)
ONE_NODE = "one node"
BASELINES = {RAW: "a plain client's", Geesefs.name: "geesefs's",
             ONE_NODE: "one node's"}
SECONDS, GBITS, WAIT, FETCHED = "seconds", "Gbit/s", "seconds per read", "MiB"

# `limit` is the target: for the ratio to the system `against`, or else for the
# figure itself.
Row = collections.namedtuple("Row", "case workload model against limit unit",
                             defaults=(None, None, SECONDS))

MAIN = {
    "file": Row("one large file", cases.OneFile, NEAR, RAW, 1.2),
    "model": Row("a mapped model in two shards", cases.MappedModel, NEAR, RAW,
                 1.5),
    "shards": Row("eight shards in turn", cases.Shards, NEAR, RAW, 2.3),
    "checkpoint": Row("one checkpoint", cases.Checkpoint, NEAR, RAW, 1),
    "small": Row("small files", cases.SmallFiles, NEAR, RAW, 1.3),
    "duckdb": Row("DuckDB on two of eight columns", cases.DuckDB, NEAR,
                  Geesefs.name, 1)}


def variants(prefix, words, model, names=MAIN):
    return {"%s-%s" % (prefix, name): MAIN[name]._replace(
        case="%s, %s" % (MAIN[name].case, words), model=model,
        limit=None) for name in names}


GROUPS = {
    "near": MAIN,
    "wide": {
        "streams": Row("16 streams, 256 GB of memory", cases.Streams, VERY_SLOW,
                       None, 100, GBITS),
        "uploads": Row("8 uploads, 256 GB of memory", cases.Uploads, VERY_SLOW,
                       None, 100, GBITS),
        "nodes": Row("four nodes read one file", cases.FourNodes,
                     REAL.but(slow=30), ONE_NODE, 1)},
    "guards": {
        "first-bytes": Row("the first 16 MiB at 100 Mbit/s", cases.FirstBytes,
                           SLOW_LINK, OLD, 1.5),
        "beside-stream": Row("a small read beside a stream at 100 Mbit/s",
                             cases.BesideStream, SLOW_LINK, OLD, 1.5, WAIT),
        "beside-upload": Row("a small read beside an upload at 100 Mbit/s",
                             cases.BesideUpload, SLOW_LINK, OLD, 1.5, WAIT),
        "heads": Row("2 MiB of each of 20 files", cases.WasteOfHeads,
                     REAL.but(slow=4), OLD, 1.5, FETCHED),
        # Ten times the tensors, which have 16 MiB each.
        "tensors": Row("6 of a model's 64 tensors", cases.WasteOfTensors,
                       REAL.but(slow=10), None, 10 * 6 * 16, FETCHED),
        "first-head": Row("2 MiB of a job's first file", cases.WasteOfOneHead,
                          REAL.but(slow=4), None, 12, FETCHED)},
    "far": variants("far", "200 ms away", FAR),
    "options": {**variants("tail", "slow tail", TAIL, ("file", "small")),
                **variants("link", "10 Gbit/s link", SHARED_LINK,
                           ("file", "checkpoint"))},
    "real": variants("real", "real time", REAL)}
ROWS = {name: row for rows in GROUPS.values() for name, row in rows.items()}
CASES = [*GROUPS, *ROWS]


def systems_of(world, row):
    """The clocks of the rivals cannot be slowed.  geesefs has no timer that
    matters in the one row where it is the baseline."""
    classes = list(RELEASES)
    if row.model.slow == 1:
        classes += [JuiceFS, Geesefs, *CLIENTS * row.workload.with_crt]
    elif row.against == Geesefs.name:
        classes.append(Geesefs)
    return [cls(world) for cls in
            [Raw] * bool(row.workload.connections) + available(world, classes)]


def run_once(world, workload, system):
    """Returns the workload's figure, and the other columns of its row."""
    model, mounts = workload.model, not isinstance(system, (Raw, Crt))
    if isinstance(system, Acached):
        system.more_env = slow_motion.environment(world.scratch, model.slow)
    with world.relay.behaving(model.but(discards=True)):
        if mounts:
            workload.start(system)
        if model.slow == 1:
            settle(world, system, max(workload.data.bytes, USUAL_DATA_BYTES))
        began = time.monotonic()
        with slow_motion.Traffic(world.relay) as traffic:
            figure = (workload.mounted(system, traffic) if mounts else
                      workload.plain() if isinstance(system, Raw) else
                      workload.crt(system))
        seconds = time.monotonic() - began
        system.destroy()
    workload.wait_for("the server is idle", lambda: not world.relay.in_flight())
    return {"figure": figure, **traffic.columns(), "slow motion": model.slow,
            "seconds": figure if model.slow == 1 else seconds}


def measure_row(world, row):
    model = row.model.but(slow=min(row.model.slow, world.sizes.slowest))
    workload, rows = row.workload(world, model), []

    def run(_, system):
        got = run_once(world, workload, system)
        if row.against == ONE_NODE:
            got[ONE_NODE] = run_once(world, cases.OneNode(world, model),
                                     system)["figure"]
            got["S3 bytes / data"] = got["MB moved"] * 1e6 / workload.data.bytes
        elif row.unit == SECONDS and row.against != OLD:
            got["per s"] = 1 / got["figure"]
        rows.append({"case": row.case, "system": system.name, **got})
        world.say("%s, %s: %.3g %s, at most %d requests in flight" % (
            system.name, row.case, got["figure"], row.unit,
            got["most in flight"]))

    in_turns(world, systems_of(world, row), run)
    return medians(rows, KEYS)


def compared(row, rows, one):
    """The figure of `one`, divided by that of its baseline if it has one."""
    if row.against == ONE_NODE:
        return one["figure"] / one[ONE_NODE]
    if row.against:
        return ratio(one, pick(rows, system=row.against), "figure")
    return one["figure"]


def shown(row, rows, one):
    mode = "" if row.model.slow == 1 else " in slow motion"
    figures = Figures()
    if row.against in BASELINES and one["system"] != row.against and \
            (value := compared(row, rows, one)):
        figures["time ÷ " + BASELINES[row.against] + mode] = value
    unit = "MiB fetched" if row.unit == FETCHED else row.unit + mode
    figures[unit] = one["figure"]
    if "S3 bytes / data" in one:
        figures["bytes fetched ÷ the file's"] = one["S3 bytes / data"]
    return figures


def targets(row, rows):
    ours = pick(rows, system=Acached.name)
    if not ours or not row.limit:
        return
    against = RELEASE if row.against == OLD else row.against
    yield target(row.unit + (" ÷ " + against if against else ""),
                 compared(row, rows, ours), row.limit, row.unit != GBITS,
                 case=row.case)
    yield target("bytes fetched ÷ the file's", ours.get("S3 bytes / data"),
                 1.01, True, case=row.case)


def bench(world):
    all_rows, all_targets = [], []
    wanted = [name for word in world.sizes.rows or GROUPS if word in CASES
              for name in GROUPS.get(word, [word])]
    for name in dict.fromkeys(wanted):
        row = ROWS[name]
        if why := row.workload.missing():
            world.skipped[row.case] = why
            continue
        with world.part(name):
            rows = measure_row(world, row)
            all_rows += [{**r, "shown": shown(row, rows, r)} for r in rows]
            all_targets += targets(row, rows)
        world.discard_data()
    return all_rows, all_targets
