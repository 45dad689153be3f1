"""Turns the result of the benchmark `overview` into the README's table and
chart."""

import collections
import html

import report
from measure import best_of, pick
from systems import RIVALS

CHART = "doc/images/speed.svg"  # relative to the README
NAMES = {"juicefs": "JuiceFS", "juicefs --writeback": "JuiceFS --writeback"}
# Where a rival works in another way: (the end of a case, the rival, a note).
CAVEATS = (("later epoch", "geesefs", "reads from its own memory"),
           ("the job goes on", "geesefs", "keeps closed files in memory"),
           ("the job goes on", "juicefs", "waits for S3"),
           ("writing small files", "geesefs", "keeps closed files in memory"),
           ("writing small files", "juicefs", "waits for S3"),
           ("one writer", "geesefs", "keeps closed files in memory"),
           ("one writer", "juicefs", "waits for S3"))
COLOURS = {"acached": "#0b6bcb", "best rival": "#d9822b",
           "local disk": "#9aa4ae"}
# The chart's layout, in pixels.
WIDTH, LEFT, LONGEST, TOP, BAR, GROUP = 780, 270, 380, 44, 13, 54

Line = collections.namedtuple("Line", "case ours rival local")


def lines(result):
    rows = result["rows"]
    return [Line(r["case"], r, best_of(rows, RIVALS, case=r["case"]),
                 pick(rows, system="native", case=r["case"]))
            for r in rows if r["system"] == "acached"]


def seconds(row):
    """A time that is partly extrapolated is marked as approximate."""
    if not row:
        return "–"
    if row.get("extrapolated s"):
        return "about %.0f" % row["seconds"]
    return "%.*f" % (1 + (row["seconds"] < 1), row["seconds"])


def name_of(row):
    return NAMES.get(row["system"], row["system"])


def verdict(ours, rival):
    """A difference within the spreads of the two systems is a tie."""
    fast, slow = sorted((ours, rival), key=lambda r: r["seconds"])
    spread = sum(r["per s"] * r.get("spread %", 0) / 100 for r in (fast, slow))
    factor = round(slow["seconds"] / fast["seconds"], 1)
    if fast["per s"] - slow["per s"] <= spread or factor == 1:
        return "tie"
    return ("%.1f times as fast" if fast is ours else
            "**takes %.1f times as long**") % factor


def rival_cell(line):
    notes = [note for end, system, note in CAVEATS
             if line.case.endswith(end) and line.rival["system"] == system]
    return "%s (%s)" % (seconds(line.rival),
                        ", which ".join([name_of(line.rival), *notes]))


def table(results):
    failures = "".join("\n%s %s.\n" % item for item in
                       results[0]["skipped"].items() if "failed" in item[1])
    return "![A bar chart of the table below](%s)\n\n%s%s" % (
        CHART, report.table([
            {"seconds for": line.case, "acached": seconds(line.ours),
             "best rival": rival_cell(line) if line.rival else "–",
             "local disk": seconds(line.local),
             "acached against the rival":
                 verdict(line.ours, line.rival) if line.rival else "–"}
            for line in lines(results[0])]), failures)


def text(x, y, words, anchor="start"):
    return '<text x="%d" y="%d" text-anchor="%s">%s</text>' % (
        x, y, anchor, html.escape(words))


def bar(x, y, width, colour, label):
    return '<rect x="%d" y="%d" width="%d" height="%d" fill="%s"/>%s' % (
        x, y, max(1, width), BAR - 2, colour,
        text(x + width + 6, y + BAR - 3, label))


def chart(result):
    """Returns an SVG picture in which all bars have the same scale."""
    found = lines(result)
    scale = LONGEST / max((r["seconds"] for line in found for r in line[1:]
                           if r), default=1)
    parts = [text(LEFT - 12, 24, "seconds; shorter is better", "end")]
    parts += [bar(LEFT + 110 * i, 14, BAR, colour, name)
              for i, (name, colour) in enumerate(COLOURS.items())]
    for i, line in enumerate(found):
        y = TOP + i * GROUP
        parts.append(text(LEFT - 12, y + 2 * BAR - 3, line.case, "end"))
        parts += [
            bar(LEFT, y + j * BAR, row["seconds"] * scale, colour,
                seconds(row) + (" " + name_of(row)) * (row is line.rival))
            for j, (row, colour) in enumerate(zip(line[1:], COLOURS.values()))
            if row]
    return ('<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" '
            'font-family="sans-serif" font-size="12">\n'
            '<rect width="100%%" height="100%%" fill="#fff"/>\n%s\n</svg>\n' % (
                WIDTH, TOP + len(found) * GROUP, "\n".join(parts)))
