"""How the benchmarks add up passes and rounds, and what they publish."""

import json
import os
import pathlib
import re
import runpy
import types
from xml.etree import ElementTree

import pytest

import acached
from bench_runs import bench_module

measure, publish, report = map(bench_module, ("measure", "publish", "report"))


def result_of(name, rates, seconds=2.0, commit="abc"):
    """`rates` has the rate of each round, by system."""
    rows = measure.medians(
        [{"case": "cold", "system": system, "per s": rate, "CPU us": 1.0,
          "seconds": seconds} for system, rounds in rates.items()
         for rate in rounds], ("case", "system"))
    return {"bench": name, "title": name, "keys": ["case", "system"],
            "rows": rows, "compares": True, "rounds": 3, "size": "full",
            "date": "today", "commit": commit, "machine": "a machine",
            "skipped": {}, "targets": []}


def test_short_passes_are_repeated_and_added_up():
    world = types.SimpleNamespace(
        size="tiny", profiles=None, sizes=types.SimpleNamespace(least_ms=2000))
    system = types.SimpleNamespace(
        cpu=dict, upcalls=lambda: None, proxies=list, memory=lambda: {"pss": 0})
    prepared, seconds = [], iter((0.5, 0.5, 1.5, 9))
    row = measure.repeated(
        world, system, "", lambda: {"operations": 100, "seconds": next(seconds),
                                    "cpu": 0.25}, lambda: prepared.append(1))
    assert (row["passes"], len(prepared)) == (3, 3)
    assert (row["seconds"], row["per s"], row["CPU us"]) == (2.5, 120, 2500)


def test_tables_show_the_spread_and_flag_rough_rows():
    rounds = {"acached": (90.0, 100.0, 130.0)}
    text = report.short([result_of("small", rounds)])
    assert "| per s | acached | spread, ±% |" in text and "†" not in text
    assert "| cold | 100 | 20 |\n" in text and "| cold | 1 |\n" in text
    for rough in (result_of("small", rounds, seconds=1.9),
                  result_of("small", {"acached": (1.0, 2.0)})):
        assert "| acached† |" in report.short([rough])
        assert "† Measured for less" in report.full(rough)


def overview(case, **seconds):
    """The keywords have the time of each round, by system."""
    return {**result_of("overview", {}), "rows": measure.medians(
        [{"case": case, "system": system, "per s": 1 / s, "seconds": s}
         for system, rounds in seconds.items() for s in rounds],
        ("case", "system"))}


@pytest.mark.parametrize("rivals, cells", [
    ({"juicefs": (8, 8, 9), "geesefs": (9, 9, 9)},
     "8.0 (JuiceFS) | 1.0 | 2.0 times as fast"),
    ({"juicefs": (3.5, 5, 6)}, "5.0 (JuiceFS) | 1.0 | tie"),
    ({"juicefs": (2, 3, 5)}, "3.0 (JuiceFS) | 1.0 | tie"),
    ({"geesefs": (2, 2, 2)}, "2.0 (geesefs, which reads from its own memory) | "
     "1.0 | **takes 2.0 times as long**"),
    ({}, "– | 1.0 | –")])
def test_the_headline_judges_the_best_rival(rivals, cells):
    result = overview("later epoch", acached=(4, 4, 4.1), native=(1,), **rivals)
    assert bench_module("headline").table([result]).splitlines()[-1] == \
        "| later epoch | 4.0 | %s |" % cells


def test_the_headline_marks_an_extrapolated_time():
    result = overview("in order", acached=(1,), geesefs=(35.2,))
    result["rows"][1]["extrapolated s"] = 25.1
    headline = bench_module("headline")
    assert "| 1.0 | about 35 (geesefs) |" in headline.table([result])
    assert ">about 35 geesefs<" in headline.chart(result)


def test_a_slow_reader_in_order_is_stopped_and_extrapolated(tmp_path):
    transfers = runpy.run_path(bench_module("network_cases").PROGRAMS)
    (tmp_path / "d").mkdir()
    for name in "abc":
        (tmp_path / "d" / name).write_text("wrong")

    def read(limit_s, checked):
        function = transfers["read_in_order"]
        function.__globals__["check"] = lambda name, *_: checked.append(name)
        return list(function(tmp_path, "d", limit_s))[-1]

    whole, part = [], []
    assert read(3600, whole) == {"files": 3, "extrapolated s": 0}
    assert read(0, part)["extrapolated s"] > 0
    assert (whole, part) == (["d/a", "d/b", "d/c"], ["d/a"])


def test_the_memory_for_a_pass_is_touched_and_freed(monkeypatch):
    settle = bench_module("settle")
    monkeypatch.setattr(settle, "BUFFER_BYTES", 0)
    pathlib.Path("/proc/self/clear_refs").write_text("5")  # resets the peak
    settle.touch_memory(types.SimpleNamespace(size="full"), 32 << 20)
    peak_kib, now_kib = map(int, re.findall(
        r"Vm(?:HWM|RSS):\s*(\d+)",
        pathlib.Path("/proc/self/status").read_text()))
    assert peak_kib - now_kib > 48 << 10


def test_a_published_cell_has_one_figure_and_no_unit():
    with open(os.path.join(acached.TOP, "tests/bench/results.md")) as f:
        text = "".join(block[0] for block in publish.BLOCK.finditer(f.read()))
    rows = re.findall(r"^\| [^|]*(.*)\n(?!\|-)", text, re.M)
    assert rows
    for cells in rows:
        assert re.fullmatch(r"(\| (\d+( \d{3})*(\.\d+)?†?)? )+\|", cells)


def test_cores_are_calculated_from_the_cpu_time_per_byte():
    result = result_of("datapath", {"acached": [1000.0]})
    result["rows"][0].update({
        "MB/s": 100, "disk bytes / data": 1, "reader CPU us": 16,
        "fuse CPU us": 32, "worker CPU us": 64, "loops": 16,
        "fuse's main thread CPU us": 20, "worker's main thread CPU us": 5})
    assert "| 4 | out of reach | 40 |" in publish.cores([result])


def test_rates_are_calculated_from_the_cpu_time_per_mib():
    result = result_of("https", {"acached": [1.0], "CRT": [1.0]})
    result["rows"][0].update({"CPU us": 5243, "busiest thread us": 524,
                              "worker main us": 131, "fuse main us": 262})
    assert "| cold | 5.0 | 2.0 | 8.0 |\n\n" in publish.https_rates([result])
    assert "| cold | 5.0 | 4.0 |\n\n" in publish.saving_rates([result])


def test_a_failed_part_is_recorded_and_the_run_goes_on(tmp_path):
    world = bench_module("world").World(tmp_path, None, None)
    with world.part("zip"):
        raise ValueError("a bug")
    assert world.failures == ["zip"]
    assert world.skipped == {"zip": "failed: a bug"}


def test_the_readme_gets_a_chart_and_mixes_no_commits(tmp_path):
    def save(age, result):
        path = tmp_path / (result["bench"] + ".json")
        path.write_text(json.dumps(result))
        os.utime(path, (0, 100 - age))

    save(0, overview("a < b", acached=(4,), juicefs=(2,)))
    save(1, result_of("tls", {"acached": [1.0]}, commit="older"))
    kept = "<!-- bench: tls -->\nkept\n<!-- bench: end -->\n"
    page = tmp_path / "page.md"
    page.write_text("<!-- bench: headline -->\nstale\n<!-- bench: end -->\n" +
                    kept)
    publish.write(page, tmp_path)
    text = page.read_text()
    assert "| a < b | 4.0 | 2.0 (JuiceFS) |" in text
    assert "stale" not in text and text.endswith(kept)
    chart = ElementTree.parse(tmp_path / re.search(r"\((\S+svg)\)", text)[1])
    ours, rival = (int(r.get("width")) for r in chart.findall("{*}rect")[-2:])
    assert ours == 2 * rival


def test_the_last_release_is_in_the_targets():
    old = bench_module("systems").released_name
    result = result_of("small", {
        "acached": [100.0], old("acached"): [125.0], "native": [1.0],
        "acached --s3": [10.0], old("acached --s3"): [5.0]})
    assert [(t["measured"], t["result"]) for t in measure.no_slower(
        result["rows"], result["keys"], 1.1)] == [(1.25, "MISS"), (0.5, "hit")]


def test_some_rows_are_added_to_those_of_the_same_commit():
    def result(case, figure, commit="abc"):
        return {**result_of("network", {}, commit=commit), "duration_s": 1,
                "rows": [{"case": case, "figure": figure}], "versions": {},
                "targets": [{"row": {"case": case}}]}

    both = publish.merged(result("a", 1), result("b", 2))
    again = publish.merged(both, result("a", 3))
    assert [r["figure"] for r in again["rows"]] == [2, 3]
    assert len(again["targets"]) == 2
    ordered = publish.merged(both, {**result("a", 3), "order": ["a", "b"]})
    assert [r["figure"] for r in ordered["rows"]] == [3, 2]
    assert len(publish.merged(both, result("c", 4, "other"))["rows"]) == 1


def test_a_rate_is_that_of_the_best_period():
    motion = bench_module("slow_motion")
    traffic = types.SimpleNamespace(samples=[
        motion.Sample(at, 0, n * 1e9) for at, n in enumerate((0, 1, 5, 7, 8))])
    assert motion.Traffic.best_gbits(traffic, 2) == 24


def test_the_published_benchmarks_are_those_that_the_pages_show():
    def names_in(path):
        with open(os.path.join(acached.TOP, path)) as f:
            return [name for block in publish.BLOCK.findall(f.read())
                    for name in block[1].split()]

    assert sorted(names_in("tests/bench/results.md")) == \
        sorted(publish.PLAN)
    assert names_in("README.md") == ["headline"]
    assert names_in("doc/operators/sizing.md") == [
        "https_rates", "cores", "saving_rates"]


def test_the_guide_to_s3_gets_the_gateways_rows():
    row = {"case": "pictures, warm", "system": "acached --s3",
           "shown": {"seconds": "4.92"}}
    assert "| pictures | – | – | 4.92 | – | – |" in publish.run_s3(
        [{"rows": [row]}])
