"""Writes results into the manual and the README (make bench-readme).

--published runs the benchmarks of PLAN, and only their main rows.  --readme
replaces the text between `<!-- bench: NAME... -->` and `<!-- bench: end -->`
with the tables of those benchmarks.  SUMMARIES has further names.
"""

import glob
import json
import os
import re
import sys

import report
from measure import best_of, pick, rate
from systems import RIVALS
from world import Problem

# s3fs and rclone are left out to save time.  They are not the fastest readers,
# and rclone does not sync what it writes.
SYSTEMS = {"systems": ["native", "acached", "alluxio", "juicefs",
                       "mountpoint-s3", "geesefs"]}
# For the benchmarks that alternate between their cases within a round.
ONE_ROUND = {"size": "quick", "rounds": 1}
# Options by benchmark.  All of them together may take an hour on two cores.
PLAN = {"workloads": {"systems": [
            "direct S3", "acached 0.3.0", "native", "acached", "juicefs",
            "mountpoint-s3", "geesefs"]},
        "small": SYSTEMS, "latency": SYSTEMS, "big": SYSTEMS,
        "listing": SYSTEMS, "epochs": SYSTEMS, "writing": SYSTEMS,
        "mlperf": {"systems": ["native", "acached"]},
        "storages": {"size": "quick"}, "mountpoint": {},
        "many": {"size": "quick"},
        "loading": ONE_ROUND, "neighbours": ONE_ROUND, "gateway": ONE_ROUND,
        "tls": {"size": "quick"}}

BLOCK = re.compile(
    r"(<!-- bench: (?!end)([\w ]+) -->\n).*?(<!-- bench: end -->)", re.S)


def our_rows(result):
    """Yields each row of acached, and the values that identify its case."""
    for row in result["rows"]:
        if row["system"] == "acached":
            yield row, {k: row.get(k) for k in result["keys"] if k != "system"}


def headline(results):
    def seconds(system, state):
        row = pick(rows, system=system, case="%s, %s" % (workload, state))
        return "%.2f" % row["seconds"] if row else ""

    rows, lines = results[0]["rows"], []
    for workload in dict.fromkeys(r["case"].partition(", ")[0] for r in rows):
        rival = best_of(rows, RIVALS, case=workload + ", cold")
        lines.append({
            "seconds per epoch": workload,
            "first epoch": seconds("acached", "cold"),
            "first, cache full": seconds("acached", "cold in a full cache"),
            "second epoch": seconds("acached", "warm"),
            "direct S3": seconds("direct S3", "cold"),
            "best rival, first epoch":
                "%(seconds).2f (%(system)s)" % rival if rival else "",
            "local files": seconds("native", "warm")})
    return report.table(lines)


def lost_rows(results):
    lines = []
    for result in results:
        for ours, case in our_rows(result):
            best = best_of(result["rows"], RIVALS, **case)
            if best and rate(best) > rate(ours):
                lines.append({
                    "benchmark": result["bench"],
                    "case": report.name_of(ours, result["keys"]),
                    "faster rival": best["system"],
                    "acached ÷ rival": "%.2f" % (rate(ours) / rate(best))})
    if not lines:
        return "No rival was faster in any row of the other benchmarks.\n"
    return "A rival was faster in these rows of the other benchmarks:\n\n" + \
        report.table(lines)


# name: (the function that formats it, the benchmarks that it needs)
SUMMARIES = {"headline": (headline, ("workloads",)),
             "losses": (lost_rows, ("epochs", "small", "latency", "big",
                                    "listing", "writing"))}


def load(out):
    """The results in `out` that are from the same commit as the newest one."""
    results = []
    for path in sorted(glob.glob(os.path.join(out, "*.json")),
                       key=os.path.getmtime):
        with open(path) as f:
            results.append(json.load(f))
    return {r["bench"]: r for r in results
            if r["commit"] == results[-1]["commit"]}


def write(path, out):
    results = load(out)

    def replace(block):
        begin, label, end = block.groups()
        formatter, names = SUMMARIES.get(label, (report.short, label.split()))
        if absent := [name for name in names if name not in results]:
            print("bench: %s keeps its tables of %s: this commit has no result "
                  "of %s" % (path, label, ", ".join(absent)), file=sys.stderr)
            return block.group()
        return "%s\n%s\n%s" % (begin, formatter([results[n] for n in names]),
                               end)

    with open(path) as f:
        text, blocks = BLOCK.subn(replace, f.read())
    if not blocks:
        raise Problem("%s lacks the marker lines <!-- bench: NAME --> and "
                      "<!-- bench: end -->" % path)
    with open(path, "w") as f:
        f.write(text)
