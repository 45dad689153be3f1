"""The line with the main cause of a job's wait (cli/run/keeper/wait_cause.h).

The proxy's delays are far longer than the job's other waits."""

import json
import os
import random
from typing import Any

import pytest

import test_run
from test_run import Job

job = test_run.job
NAMES = random.Random(1).sample([f"d/{i:02}" for i in range(30)], 30)


def cause(job: Job, bucket: Any, script: str, *options: str,
          ms: int = 200) -> Any:
    job.use(bucket)
    bucket.proxy.inject({"fault": "latency", "kind": "any", "ms": ms})
    job.run("cd data; " + script, "--summary-json=s.json",
            "--option=acached.preload=false", *options)
    summary = json.loads((job.dir / "s.json").read_text())
    lines = [s for s in job.errors.splitlines() if "waited mostly" in s]
    assert lines == ([f"acached: {summary['advice']}"]
                     if summary["wait_cause"] else [])
    print(job.errors)
    return summary["wait_cause"]


def test_shuffled_files(job: Job, bucket: Any) -> None:
    for name in NAMES:
        bucket.put(name, name.encode())
    script = "ls d; cat " + " ".join(NAMES)
    assert cause(job, bucket, script) == "unforeseen_reads"
    assert "PrefetchSampler" in job.errors


def test_missing_names_and_their_remedy(job: Job, bucket: Any) -> None:
    for name in NAMES:
        bucket.put(name + "/image", b"x")
    script = f"for d in {' '.join(NAMES)}; do ! test -e $d/label; done"
    # Otherwise one listing soon answers for all these directories.
    at_once = "--set=master.negative-ttl=0"
    assert cause(job, bucket, script, at_once) == "missing_names"
    assert "-o dataset" in job.errors
    assert not cause(job, bucket, "ls -R; " + script, at_once, "-odataset",
                     ms=50)


def test_new_files_are_no_missing_names(job: Job, bucket: Any) -> None:
    script = "for i in $(seq 30); do echo >$i; done"
    assert cause(job, bucket, script, "-o", "write_type=cache_through",
                 ms=100) in ("writes", None)


def test_one_slow_object_is_no_pattern(job: Job, bucket: Any) -> None:
    bucket.put("f", b"x")
    assert not cause(job, bucket, "cat f", ms=1000)


@pytest.mark.full
def test_a_small_cache(job: Job, bucket: Any) -> None:
    for name in NAMES:
        bucket.put(name, os.urandom(6 << 20))
    script = f"""ls d; for epoch in 1 2; do for f in {' '.join(NAMES)}; do
        dd if=$f of=/dev/null bs=6M iflag=direct status=none; done; done"""
    assert cause(job, bucket, script, "--cache-size=32M",
                 "--set=memory.limit=128M", ms=100) == "small_cache"
