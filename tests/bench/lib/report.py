"""Formats results as Markdown: a full report with the internal targets, and
summary tables without them for the manual."""

LEAST_S = 2
LEAST_ROUNDS = 3
ROUGH = "†"
SPREAD = "spread, ±%"


def show(value):
    if isinstance(value, list):
        return "; ".join(map(show, value))
    if not isinstance(value, float):
        return str(value)
    if abs(value) >= 100 or value == int(value):
        return "{:,.0f}".format(value).replace(",", " ")
    return "%.3g" % value


class Figures(dict):
    """The figures that the manual shows of a row, the main one first.  A key is
    "UNIT", or "LABEL: UNIT" if the row has several figures of that unit."""

    def __str__(self):
        return "; ".join("%s %s" % (show(v), k) for k, v in self.items())


def table(rows):
    columns = [c for c in dict.fromkeys(k for r in rows for k in r)
               if c not in ("shown", "row")]
    lines = ["| " + " | ".join(columns) + " |", "|" + "---|" * len(columns)]
    lines += ["| " + " | ".join(show(r.get(c, "")) for c in columns) + " |"
              for r in rows]
    return "\n".join(lines) + "\n"


def about(result):
    rivals = ", ".join(map(" ".join, result.get("versions", {}).items()))
    return "%s UTC, commit %s, %s, %s%s%s.%s" % (
        result["date"], result["commit"], result["machine"],
        "one round" if result["rounds"] == 1 else
        "medians of %d rounds" % result["rounds"],
        "" if result["size"] == "full" else
        ", reduced data set (--size %s)" % result["size"],
        rivals and "; compared with " + rivals,
        "\n" + result["method"] if result.get("method") else "")


def skipped(result):
    return "".join("Skipped: %s (%s).\n" % i
                   for i in result["skipped"].items())


def least_s(result):
    return result.get("least_s") or LEAST_S


def is_rough(result, row):
    """Whether a row of a comparing benchmark rests on too little."""
    return result["compares"] and (row.get("rounds", 1) < LEAST_ROUNDS or
                                   row.get("shortest s", 0) < least_s(result))


def rough_note(result):
    if not any(is_rough(result, r) for r in result["rows"]):
        return ""
    return "%s Measured for less than %g s, or in fewer than %d rounds.\n" % (
        ROUGH, least_s(result), LEAST_ROUNDS)


def targets_table(results):
    return table([
        {"benchmark": r["bench"], "case": name_of(t["row"], r["keys"]), **t}
        for r in results for t in r["targets"]])


def full(result):
    rows = [{**r, ROUGH: ROUGH} if is_rough(result, r) else r
            for r in sorted(result["rows"], key=lambda r: [
                str(r.get(k, "")) for k in result["keys"]])]
    parts = ["# %s\n" % result["title"], about(result) + "\n", skipped(result),
             table(rows), result.get("wide") and wide(result),
             rough_note(result),
             result["targets"] and targets_table([result])]
    return "\n".join(part for part in parts if part)


def figures(row):
    """Benchmarks that are not published may have a text in place of Figures."""
    shown = row.get("shown") or {"per s": row["per s"], "CPU µs": row["CPU us"]}
    return shown if isinstance(shown, dict) else {"result": shown}


def name_of(row, keys):
    """A case as people say it."""
    words = []
    for k in keys:
        if k == "system" or row.get(k) is None:
            continue
        if k == "case":
            words.append(str(row[k]))
        elif k in ("threads", "readers", "clients", "servers", "loops",
                   "files"):
            words.append("%s %s" % (row[k], k if row[k] != 1 else k[:-1]))
        else:
            words.append("%s: %s" % (k, row[k]))
    return ", ".join(words)


def unit_table(result, unit, cases):
    """`cases` has the row and its figure, by case and system."""
    headings = {}
    for system in dict.fromkeys(r["system"] for r in result["rows"]):
        if rough := [is_rough(result, of[system][0]) for of in cases.values()
                     if system in of]:
            headings[system] = system + ROUGH * all(rough)
    lines = []
    for name, of in cases.items():
        line = {unit: name, **dict.fromkeys(headings.values(), "")}
        for system, (row, figure) in of.items():
            line[headings[system]] = show(figure) + ROUGH * (
                is_rough(result, row) and ROUGH not in headings[system])
            if "spread %" in row and next(iter(figures(row))).endswith(unit):
                line[SPREAD] = max(line.get(SPREAD, 0), round(row["spread %"]))
        lines.append(line)
    return table(lines)


def wide(result):
    """A table for each unit, with a row per case and a column per system."""
    units = {}
    for row in sorted(result["rows"], key=lambda r: r["system"] != "acached"):
        case = name_of(row, result["keys"])
        for key, figure in figures(row).items():
            label, _, unit = key.rpartition(": ")
            name = "%s: %s" % (case, label) if label else case
            cases = units.setdefault(unit, {})
            cases.setdefault(name, {})[row["system"]] = row, figure
    return "\n".join(unit_table(result, *item) for item in units.items())


def notes(results):
    """How the results were measured, with each distinct text once."""
    said = {}
    for r in results:
        said.setdefault(about(r) + "\n" + skipped(r), []).append(r["bench"])
    return ["%s: %s" % (", ".join(names), text) for text, names in said.items()
            ] + sorted({rough_note(r) for r in results} - {""})


def short(results):
    return "\n".join([wide(r) for r in results] + notes(results))
