"""A quick check of the benchmark harness.  Only `tests/run --long` runs
every benchmark."""

import pytest
import rgw
from bench_runs import rows_of, run_tiny


@pytest.mark.slow
@pytest.mark.skipif(bool(rgw.missing_programs()), reason="no S3 server")
def test_a_bench_counts_requests_and_cpu(tmp_path):
    result = run_tiny("small", tmp_path)
    cold = rows_of(result, system="acached", case="cold")
    assert [r["GETs"] for r in cold] == [40] * 3
    assert all(r["system CPU us"] > 0 for r in cold)
    assert result["targets"]
