"""A quick check of the benchmark harness.  Only `tests/run --long` runs
every benchmark."""

from bench_runs import rows_of, run_tiny


def test_a_bench_counts_requests_and_cpu(tmp_path):
    result = run_tiny("small", tmp_path)
    cold = rows_of(result, system="acached", case="cold")
    assert [r["GETs"] for r in cold] == [40]
    remote, = rows_of(result, case="cached on another host")
    assert remote["GETs"] == 0 and remote["FUSE requests"] >= 1
    assert all(r["system CPU us"] > 0 for r in cold)
    assert result["targets"]
