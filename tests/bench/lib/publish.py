"""Writes results into the manual and the README (make bench-readme).

--published runs the benchmarks of PLAN, and only their main rows.  --readme
replaces the text between `<!-- bench: NAME... -->` and `<!-- bench: end -->`
with the tables of those benchmarks.  The name `headline` stands for a summary.
"""

import glob
import json
import os
import re
import sys
import textwrap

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
# Options by benchmark.  All of them together may take 40 minutes on two cores.
PLAN = {"small": SYSTEMS, "latency": SYSTEMS, "big": SYSTEMS,
        "listing": SYSTEMS, "epochs": SYSTEMS, "writing": SYSTEMS,
        "mlperf": {"systems": ["native", "acached"]},
        "storages": {"size": "quick"}, "mountpoint": {},
        "many": {"size": "quick"},
        "loading": ONE_ROUND, "neighbours": ONE_ROUND, "gateway": ONE_ROUND,
        "tls": {"size": "quick"}}

BLOCK = re.compile(
    r"(<!-- bench: (?!end)([\w ]+) -->\n).*?(<!-- bench: end -->)", re.S)
# The benchmarks in which the headline looks for rows that a rival wins.
HEADLINE = ("epochs", "small", "latency", "big", "listing", "writing")


def our_rows(result):
    """Yields each row of acached, and the values that identify its case."""
    for row in result["rows"]:
        if row["system"] == "acached":
            yield row, {k: row.get(k) for k in result["keys"] if k != "system"}


def epochs_table(result):
    def speed(row):
        return report.with_spread(result, row, "%.0f" % row["per s"]) \
            if row else ""

    rows, lines = result["rows"], []
    for ours, case in our_rows(result):
        other = best_of(rows, RIVALS.keys() - {"alluxio"}, **case)
        lines.append({
            "PyTorch epoch, samples/s": ours["case"], "acached": speed(ours),
            "Alluxio": speed(pick(rows, system="alluxio", **case)),
            "best other rival":
                "%s: %s" % (other["system"], speed(other)) if other else "",
            "local files": speed(pick(rows, system="native", **case))})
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
        return "No rival was faster in any row of the benchmarks.\n"
    return "A rival was faster in these rows of the benchmarks:\n\n" + \
        report.table(lines)


def headline(results):
    epochs = results[0]
    return "\n".join(part for part in (
        "A cold epoch reads from S3, with 20 ms of latency.\n",
        epochs_table(epochs), report.rough_note(epochs), lost_rows(results),
        textwrap.fill(report.about(epochs), 100) + "\n") if part)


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
        names = HEADLINE if label == "headline" else label.split()
        if absent := [name for name in names if name not in results]:
            print("bench: %s keeps its tables of %s: this commit has no result "
                  "of %s" % (path, label, ", ".join(absent)), file=sys.stderr)
            return block.group()
        formatter = headline if label == "headline" else report.short
        return "%s\n%s\n%s" % (begin, formatter([results[n] for n in names]),
                               end)

    with open(path) as f:
        text, blocks = BLOCK.subn(replace, f.read())
    if not blocks:
        raise Problem("%s lacks the marker lines <!-- bench: NAME --> and "
                      "<!-- bench: end -->" % path)
    with open(path, "w") as f:
        f.write(text)
