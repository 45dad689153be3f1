"""The benches measure: each gives its rows, and the README gets the tables.

test_bench_runs.py has the one bench that runs without --long.
"""

import json
import os
import re
import shutil
import subprocess
import sys

import acached
import clients
import hosts
import pytest
import storages
from bench_runs import HANG_S, RUN, rows_of, run_tiny

pytestmark = [pytest.mark.long, pytest.mark.failover,
              pytest.mark.timeout(2 * HANG_S)]
BENCHES = {"serving": 5, "tls": 3,
           "small": 6, "latency": 1, "big": 9, "listing": 3, "many": 3,
           "neighbours": 5, "loading": 5, "masters": 6, "failover": 2,
           "datapath": 9, "eviction": 39, "snapshot": 3, "mixed": 2}


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    program = acached.binary()
    tools = os.path.join(os.path.dirname(program), "tests", "bench")
    if not os.path.exists(os.path.join(tools, "relay")):
        pytest.skip("%s/relay: not built" % tools)
    top = tmp_path_factory.mktemp("bench")
    readme = top / "README.md"
    readme.write_text("before\n<!-- bench: small big -->\n"
                      "what was there\n<!-- bench: end -->\nafter\n")
    rival = top / "bin" / "geesefs"
    rival.parent.mkdir()
    rival.write_text("#!/bin/sh\necho it is broken\nexit 1\n")
    rival.chmod(0o755)
    path = "%s:%s" % (rival.parent, os.environ["PATH"])
    # After a second without its disk etcd would elect, and fail what is asked.
    env = {**os.environ, "PATH": path, "ETCD_ELECTION_TIMEOUT": "5000"}
    p = subprocess.run(
        [sys.executable, RUN, "--program", program, "--size", "tiny",
         "--rounds", "1", "--systems", "native,acached,geesefs,etcd", "--out",
         str(top / "out"), "--scratch", str(top), "--readme", str(readme),
         *BENCHES], env=env, capture_output=True, text=True, timeout=HANG_S,
        check=False)
    assert p.returncode == 0, p.stdout[-2000:] + p.stderr
    return {n: json.loads((top / "out" / (n + ".json")).read_text())
            for n in BENCHES}, readme.read_text(), top


def test_every_bench_has_rows_of_all_its_cases(results):
    for name, cases in BENCHES.items():
        result = results[0][name]
        mine = rows_of(result, system="acached")
        assert len({r["case"] for r in mine}) >= cases, name
        assert result["targets"], name


def test_a_cold_file_is_one_get_and_a_warm_one_none(results):
    small = results[0]["small"]
    assert [r["GETs"] for r in rows_of(small, system="acached",
                                       case="cold")] == [40]
    assert [r["GETs"] for r in rows_of(small, system="acached",
                                       case="after a restart")] == [0]
    assert all(0.99 < r["S3 bytes / data"] < 1.01 for r in rows_of(
        small, system="raw GETs"))


def test_cpu_of_reader_and_daemons_is_seen(results):
    for r in rows_of(results[0]["small"], system="acached"):
        assert 0 < r["system CPU us"] < 1e6 and 0 < r["reader CPU us"] < 1e6
        assert r["FUSE requests"] > 0 and r["PSS MB"] > 1


def test_latency_before_s3_is_felt(results):
    rows = rows_of(results[0]["latency"], system="raw GETs")
    assert [r["readers"] for r in rows] == [8, 64]
    for r in rows:
        assert r["p50 us"] >= 30000
        assert r["per s"] <= r["readers"] / 0.03


def test_names_are_kept_by_one_server_and_by_three(results):
    masters = results[0]["masters"]
    systems = {"acached", "etcd"} - set(masters["skipped"])
    assert "acached" in systems
    assert "etcd" in systems or \
        masters["skipped"]["etcd"] == "etcd is not installed"
    for name in systems:
        for servers in (1, 3):
            for case in ("create", "stat", "list", "rename", "delete"):
                rows = rows_of(masters, system=name, servers=servers,
                               case=case)
                assert [r["clients"] for r in rows] == [1, 8, 64]
                assert all(r["per s"] > 0 and r["system CPU us"] > 0
                           for r in rows)
    assert rows_of(masters, system="disk")[0]["per s"] > 0


def test_readers_are_measured_with_and_without_a_neighbour(results):
    for name, n in (("loading", 3), ("neighbours", 12)):
        ratios = [t["measured"] for t in results[0][name]["targets"]
                  if t["target"] == "× p99 alone"]
        assert len(ratios) == n and min(ratios) > 0, name


def test_a_load_is_compared_with_rclone_where_that_is(results, tmp_path):
    subprocess.run(
        [sys.executable, RUN, "--program", acached.binary(), "--size", "tiny",
         "--rounds", "1", "--out", str(tmp_path), "loading"],
        timeout=HANG_S, check=True)
    result = json.loads((tmp_path / "loading.json").read_text())
    compared = "× rclone copy" in [t["target"] for t in result["targets"]]
    assert compared == bool(shutil.which("rclone")), result["skipped"]
    assert compared != ("rclone" in result["skipped"])
    ratios = {t["target"]: t["measured"] for t in result["targets"]}
    assert ratios.get("× best rival (rclone)") == ratios.get("× rclone copy")
    assert compared == result["versions"].get("rclone", "?")[0].isdigit()


def test_the_python_package_is_compared_with_the_mountpoint(tmp_path):
    result = run_tiny("python", tmp_path)
    assert len(result["targets"]) == 6
    for row in rows_of(result, case="cold"):
        assert row["GETs"] == 40
        assert (row["FUSE requests"] >= 1) == ("mountpoint" in row["system"])


@clients.needs_debian("torch")
def test_accelerator_use_is_compared_with_raw_and_native(tmp_path):
    result = run_tiny("mlperf", tmp_path)
    assert [len(t["measured"]) for t in result["targets"]] == [2]
    assert all(0 < r["accelerator utilization %"] < 100 for r in result["rows"])
    for row in rows_of(result, system="acached"):
        assert (row["S3 bytes / data"] > 0.99) == ("cold" in row["case"])
    # A worker reads the 24 files of a batch one after the other.
    raw, = rows_of(result, system="raw GETs", case="RetinaNet, cold")
    assert raw["seconds"] > 24 * 0.03


@pytest.mark.skipif(not os.path.exists(clients.home("workloads/versions")),
                    reason="needs contrib/install-deps --bench")
def test_real_libraries_are_compared_with_direct_s3(tmp_path):
    result = run_tiny("workloads", tmp_path, "--systems",
                      "acached,direct S3,acached --s3")
    assert len(rows_of(result, system="acached --s3")) == 20
    assert len(rows_of(result, system="direct S3")) == 10
    assert len(rows_of(result, system="acached")) == 43
    for row in result["rows"]:
        if row["system"] == "acached --s3" and "Zarr, warm" in row["case"]:
            assert row["MB fetched"] < 0.05  # the errors for missing keys
            continue
        assert (row["MB fetched"] > 0) == (
            "cold" in row["case"] and "os.walk" not in row["case"]), row


@pytest.mark.skipif(not os.path.exists(clients.home("workloads/versions")),
                    reason="needs contrib/install-deps --bench")
def test_the_overview_has_each_task_under_an_ordinary_account(tmp_path):
    result = run_tiny("overview", tmp_path, "--published")
    for system in "acached", "native":
        assert len(rows_of(result, system=system)) == 13
    ours = rows_of(result, system="acached")
    assert all(r["uid"] for r in ours)
    assert sum("checkpoint" in r["case"] for r in ours) == 2
    deferred = rows_of(result, system="acached (async_close)")
    assert [r["case"] for r in deferred] == [
        "writing small files", "writing small files, one writer"]

    again = run_tiny("overview", tmp_path, "--published", "--rows", "in-order")
    assert [r["case"] for r in again["rows"] if r not in result["rows"]] == \
        ["small files in order"] * 2
    assert [r["case"] for r in rows_of(again, system="acached")] == \
        [r["case"] for r in ours]


def test_the_second_wave_of_a_sweep_fetches_nothing(tmp_path):
    first, second = rows_of(run_tiny("sweep", tmp_path), system="acached")
    assert first["fetched"] >= 1 and first["on disk"] >= 1
    assert second["fetched"] == 0


def test_the_busiest_thread_has_a_part_of_the_cpu_time_of_https(tmp_path):
    rows = rows_of(run_tiny("https", tmp_path), system="acached")
    assert len(rows) == 3
    assert all(0 < r["busiest thread us"] < r["CPU us"] for r in rows)


def test_each_workload_of_the_network_has_its_figure(tmp_path):
    result = run_tiny("network", tmp_path, "--rows", "near,wide,guards")
    mine = rows_of(result, system="acached")
    assert len(mine) + len(result["skipped"]) == 15
    assert all(r["figure"] > 0 and r["MB moved"] > 0 for r in mine)
    assert len(rows_of(result, system="raw GETs")) == 6
    assert "50 to 90 MB/s per connection" in result["method"]

    result = run_tiny("network", tmp_path, "--systems", "acached,CRT", "--rows",
                      "real-file,real-checkpoint")
    assert len(rows_of(result, system="acached")) == len(mine) + 2
    assert len(rows_of(result, system="CRT")) == (
        0 if "CRT" in result["skipped"] else 2)


def test_weights_are_loaded_beside_a_download(tmp_path):
    pytest.importorskip("numpy")
    result = run_tiny("weights", tmp_path)
    mine = {r["case"]: r for r in rows_of(result, system="acached")}
    assert 0.99 < mine["mmap, cold"]["S3 bytes / data"] < 1.01
    assert ("safe_open, cold" in mine) != ("safetensors" in result["skipped"])
    assert "× time of a download" in [t["target"] for t in result["targets"]]


def test_a_published_run_has_an_ordinary_account(tmp_path):
    result = run_tiny("shards", tmp_path, "--published", "--systems",
                      "acached,acached as root")
    assert {(r["system"], r["uid"] == 0) for r in result["rows"]} == {
        ("acached", False), ("acached as root", True)}


def test_each_storage_is_compared_with_its_raw_client(tmp_path):
    result = run_tiny("storages", tmp_path)
    for name, storage in storages.find_all().items():
        assert (name in result["skipped"]) == bool(storage.missing())
        if storage.missing():
            continue
        assert name in result["targets"][0]["target"]
        trips = 2 if storage.prefix == "hdfs" else 1
        ours, plain, same = (r["requests per operation"]
                             for r in rows_of(result, case=name))
        assert trips <= plain < trips + 1 and abs(ours - same) <= 0.5
        for row in rows_of(result, case=name, system="raw GETs"):
            assert row["p50 us"] >= trips * 20000


def test_writing_is_measured_beside_native(program, tmp_path):
    subprocess.run(
        [sys.executable, RUN, "--program", program, "--size", "tiny",
         "--rounds", "1", "--systems", "native,acached", "--out", str(tmp_path),
         "--scratch", str(tmp_path), "writing"], timeout=HANG_S, check=True)
    result = json.loads((tmp_path / "writing.json").read_text())
    for system in ("native", "acached"):
        rows = rows_of(result, system=system)
        assert len(rows) == 8 and all(r["per s"] > 0 for r in rows)
    assert len(result["targets"]) == 2  # The third needs geesefs.


def test_small_files_are_timed_until_they_are_stored(program, tmp_path):
    rows = rows_of(run_tiny("bulk", tmp_path), system="acached")
    assert len(rows) == 4 and all(r["whole s"] > r["seconds"] for r in rows)


def test_two_replicas_are_compared_with_one(program, tmp_path):
    result = run_tiny("persisting", tmp_path)
    assert len(rows_of(result, system="acached")) == 10
    rows = rows_of(result, system="acached (two replicas)")
    assert len(rows) == 6 and all(r["÷ one replica"] > 0 for r in rows)


def test_the_readme_has_the_tables_between_its_markers(results):
    _, readme, _ = results
    assert readme.startswith("before\n<!-- bench") and \
        readme.endswith("<!-- bench: end -->\nafter\n")
    assert "what was there" not in readme
    assert "| native† | " in readme and "commit " in readme
    assert not re.search(r"targets|MISS|\*\*hit", readme)


def test_a_rival_that_fails_is_named_and_the_others_go_on(results):
    rows, readme, _ = results
    for name in ("small", "big", "listing"):
        said = rows[name]["skipped"]["geesefs"]
        assert said == "failed: geesefs failed to mount: it is broken"
    assert "Skipped: geesefs (failed: geesefs failed to mount" in readme


def test_nothing_is_left_of_a_bench(results):
    top = str(results[2])
    assert not acached.mounts_below(top)
    assert sorted(os.listdir(top)) == ["README.md", "bin", "out"]


@pytest.mark.skipif(not shutil.which("wrk"), reason="no wrk")
def test_gets_of_s3_are_compared_with_nginx(tmp_path):
    result = run_tiny("gateway", tmp_path)
    assert len(rows_of(result, system="acached")) == 3
    assert all(r["system CPU us"] > 0 for r in result["rows"])
    assert len(result["targets"]) == (0 if "nginx" in result["skipped"] else 2)


def test_a_save_is_measured_on_three_main_threads(tmp_path):
    result = run_tiny("saving", tmp_path)
    assert all(result["targets"][i]["measured"] > 0 for i in range(3))


@pytest.mark.long
def test_gateways_are_compared_on_one_and_two_loops(tmp_path):
    result = run_tiny("gateway_loops", tmp_path)
    assert len(rows_of(result, loops=2)) == len(result["targets"]) == 6


@pytest.mark.skipif(bool(storages.find_all()["http"].missing()),
                    reason="no web server")
def test_cold_fetches_are_compared_on_one_and_several_loops(tmp_path):
    result = run_tiny("fetching", tmp_path)
    assert {r["loops"]: r["fetch CPU us"] > 0 for r in result["rows"]} == \
        {1: False, 2: True, 4: True}
    assert len(result["targets"]) == 1


def test_all_hosts_at_once_are_compared_with_one(tmp_path):
    if hosts.missing():
        pytest.skip("no hosts")
    result = run_tiny("broadcast", tmp_path)
    assert [r["hosts"] for r in result["rows"]] == [1, 3]
    assert all(r["S3 bytes / data"] >= 1 for r in result["rows"])
    assert [t["target"] for t in result["targets"]] == ["× time of one host"]
