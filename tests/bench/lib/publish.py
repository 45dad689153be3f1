"""Writes results into the manual and the README (make bench-readme).

--published runs the main rows of the benchmarks of PLAN, with acached under an
ordinary account.  --readme replaces the text between `<!-- bench: NAME... -->`
and `<!-- bench: end -->` with the tables of those benchmarks.  SUMMARIES has
further names.
"""

import glob
import json
import math
import os
import pathlib
import re
import sys

import headline
import report
from measure import pick
from systems import CLIENTS
from world import MIB, Problem

# s3fs and rclone are left out to save time.  They read more slowly.
MOUNTED = ["acached", "native", "juicefs", "mountpoint-s3", "geesefs"]
SHORT = {"least_ms": 500}
WITH_ALLUXIO = {"systems": ["acached", "acached as root", "native", "alluxio"],
                "sizes": {**SHORT, "files": 1500}}
# Options by benchmark, for about 45 minutes on two cores.  The text of
# results.md states these sizes.  Alluxio comes last, because its processes
# keep their memory until the run ends.
PLAN = {"overview": {"systems": MOUNTED},
        "shards": {"systems": [*MOUNTED, "acached as root"], "sizes": SHORT},
        "workloads": {"systems": [*MOUNTED, "direct S3", "acached --s3"],
                      "workloads": ["pictures", "WebDataset", "pyarrow",
                                    "DuckDB", "sparse-Zarr", "HDF5"],
                      "sizes": SHORT},
        "network": {"systems": [*MOUNTED, *(cls.name for cls in CLIENTS)],
                    "rows": ["real-file", "real-shards", "real-checkpoint",
                             "real-small"],
                    "sizes": {"real_time_scale": 1}},
        "https": {"systems": ["acached", "CRT"]},
        "datapath": {"systems": ["acached"], "rows": ["serial", "loops"],
                     "sizes": {**SHORT, "memory_mb": 256,
                               "beyond_memory_mb": 384}},
        "saving": {"systems": ["acached"], "sizes": SHORT},
        "small": WITH_ALLUXIO,
        "big": WITH_ALLUXIO}
GBITS = (10, 25, 100)
WORDS = {"DuckDB": "Parquet with DuckDB"}

BLOCK = re.compile(
    r"(<!-- bench: (?!end)([\w ]+) -->\n).*?(<!-- bench: end -->)", re.S)


def our_rows(result):
    return [row for row in result["rows"] if row["system"] == "acached"]


def main_figure(row):
    return next(iter(report.figures(row).values())) if row else "–"


def run_s3(results):
    """Compares `acached run --s3` with no cache and with a mountpoint."""
    columns = {"direct S3": ("direct S3", "cold"),
               "`--s3`, cold": ("acached --s3", "cold"),
               "`--s3`, warm": ("acached --s3", "warm"),
               "mountpoint, cold": ("acached", "cold"),
               "mountpoint, warm": ("acached", "warm")}
    return report.table([
        {"reader": WORDS.get(reader, reader),
         **{title: main_figure(pick(results[0]["rows"], system=system,
                                    case="%s, %s" % (reader, state)))
            for title, (system, state) in columns.items()}}
        for reader in ("pictures", "sparse-Zarr", "DuckDB")])


def calculated(result: dict, rows: list[dict]) -> str:
    return "%s\nCalculated from a run on %s.\n" % (report.table(rows),
                                                   result["machine"])


def rates(result: dict, threads: dict[str, str]) -> str:
    """`threads` names the columns that have single threads' µs per MiB."""
    def gb_per_s(us: float) -> float:
        return MIB / us / 1000

    return calculated(result, [
        {"calculated for": row["case"],
         "cores for each GB/s": "%.1f" % (1 / gb_per_s(row["CPU us"])),
         **{"GB/s that fill " + thread: "%.1f" % gb_per_s(row[column])
            for thread, column in threads.items()}}
        for row in our_rows(result)])


def https_rates(results: list[dict]) -> str:
    return rates(results[0], {"the busiest thread": "busiest thread us",
                              "the worker's main thread": "worker main us"})


def saving_rates(results: list[dict]) -> str:
    return rates(results[0], {"one mountpoint": "fuse main us"})


def cores(results):
    """Scales the CPU time to faster links.  Only the rows with as many loops
    as a large host show the rate at which a main thread is full."""
    def bound_gbits(row: dict) -> float:
        us = max(row[role + "'s main thread CPU us"]
                 for role in ("fuse", "worker"))
        return row["MB/s"] / 125 / row["per s"] * 1e6 / us

    def needed(row, gbits):
        if gbits > bound_gbits(row):
            return "out of reach"
        per_s = row["per s"] * gbits * 125 / row["MB/s"]
        parts = [row[part + " CPU us"] * per_s / 1e6
                 for part in ("reader", "fuse", "worker")]
        return math.ceil(sum(parts))

    return calculated(results[0], [
        {"cores, calculated (reader + fuse + worker)": row["case"],
         **{"%d Gbit/s" % n: needed(row, n) for n in GBITS},
         "Gbit/s that fill a main thread": round(bound_gbits(row))}
        for row in our_rows(results[0]) if "loops" in row])


# name: (the function that formats it, the benchmarks that it needs)
SUMMARIES = {"headline": (headline.table, ("overview",)),
             "cores": (cores, ("datapath",)),
             "https_rates": (https_rates, ("https",)),
             "saving_rates": (saving_rates, ("saving",)),
             "run_s3": (run_s3, ("workloads",))}


def load(out):
    """The results in `out` that are from the same commit as the newest one."""
    results = []
    for path in sorted(glob.glob(os.path.join(out, "*.json")),
                       key=os.path.getmtime):
        with open(path) as f:
            results.append(json.load(f))
    return {r["bench"]: r for r in results
            if r["commit"] == results[-1]["commit"]}


def merged(earlier, result):
    """Adds the cases that only an earlier run of the same kind has measured."""
    if any(earlier[k] != result[k] for k in ("commit", "size", "rounds")):
        return result
    cases = {r["case"] for r in result["rows"]}
    rows = [r for r in earlier["rows"] if r["case"] not in cases] + \
        result["rows"]
    if order := result.get("order"):
        rows.sort(key=lambda r: order.index(r["case"]))
    return {**result, "rows": rows,
            "targets": [t for t in earlier["targets"]
                        if t["row"].get("case") not in {None, *cases}] +
            result["targets"],
            "duration_s": earlier["duration_s"] + result["duration_s"],
            **{k: {**earlier[k], **result[k]} for k in ("skipped", "versions")}}


def write(path, out):
    results = load(out)

    def replace(block):
        begin, label, end = block.groups()
        formatter, names = SUMMARIES.get(label, (report.short, label.split()))
        if absent := [name for name in names if name not in results]:
            print("bench: %s keeps its tables of %s: this commit has no result "
                  "of %s" % (path, label, ", ".join(absent)), file=sys.stderr)
            return block.group()
        if formatter is headline.table:
            chart = pathlib.Path(path).parent / headline.CHART
            chart.parent.mkdir(parents=True, exist_ok=True)
            chart.write_text(headline.chart(results["overview"]))
        return "%s\n%s\n%s" % (begin, formatter([results[n] for n in names]),
                               end)

    with open(path) as f:
        text, blocks = BLOCK.subn(replace, f.read())
    if not blocks:
        raise Problem("%s lacks the marker lines <!-- bench: NAME --> and "
                      "<!-- bench: end -->" % path)
    with open(path, "w") as f:
        f.write(text)
