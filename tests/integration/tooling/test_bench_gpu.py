"""The benchmark `gpu` runs from its archive, in its tiny form."""

import json
import os
import subprocess
import sys
import tempfile

import acached
import clients
import pytest
from bench_runs import HANG_S, RUN, rows_of

pytestmark = [clients.needs_debian("torch", "torchvision"),
              pytest.mark.timeout(HANG_S)]
SYSTEMS = "--systems=native,acached,acached as root"
NOBODY = 65534


@pytest.fixture(scope="module")
def result(tmp_path_factory):
    """As on a GPU node, Python lacks the libraries of the tests."""
    if os.geteuid() != 0:
        pytest.skip("needs root, to measure two accounts")
    if not os.path.isdir(clients.home("safetensors")):
        pytest.skip("no safetensors (contrib/install-deps --test)")
    out = tmp_path_factory.mktemp("gpu")
    subprocess.run([sys.executable, RUN, "--program", acached.binary(), SYSTEMS,
                    "--out", out, "--pack"], check=True)
    for library in ("pytest", "boto3"):
        (out / (library + ".py")).write_text("raise ImportError")
    (out / "python3").symlink_to(clients.DEBIAN_PYTHON)
    env = {**os.environ, "PATH": "%s:%s" % (out, os.environ["PATH"]),
           "PYTHONPATH": str(out), "CUDA_VISIBLE_DEVICES": ""}
    with tempfile.TemporaryDirectory() as node:
        os.chmod(node, 0o755)
        subprocess.run(["tar", "-xf", out / "gpu-bench.tar.xz", "-C", node],
                       check=True)
        subprocess.run([node + "/gpu-bench/run", SYSTEMS, "--out", out],
                       env=env, check=True)
    return json.loads((out / "gpu.json").read_text())


def test_a_run_without_a_gpu_says_so(result):
    assert result["size"] == "tiny" and "No GPU" in result["method"]


def test_each_account_completes_every_job(result):
    for system, uid in (("acached", NOBODY), ("acached as root", 0)):
        rows = rows_of(result, system=system)
        assert [r["case"] for r in rows] == result["order"]
        assert {(r["uid"], r["done %"]) for r in rows} == {(uid, 100)}
        assert all(0 <= r["waited %"] <= 100 for r in rows)
        assert any(r["busiest thread %"] and r["CPU s"] for r in rows)


def test_only_cold_rows_read_from_the_storage(result):
    for row in rows_of(result, system="acached"):
        if row["case"].endswith(("cold", "first epoch")):
            assert row["requests"] > 0, row
        elif row["case"].endswith("cached"):
            assert row["requests"] == 0, row


def test_rates_are_compared_with_a_local_folder_and_a_plain_client(result):
    names = [t["target"] for t in result["targets"]]
    assert names.count("acached: × rate of a local folder") == 5
    assert names.count("acached: × rate of a plain client") == 1
