"""What a warm `acached run` reads from a slow cache disk, and says about it."""

import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import pytest
from test_run import Job

from slow_disk import MIB, SlowDisk

pytestmark = pytest.mark.root
SIZE = 32 * MIB
BLAME = "waited mostly for the cache disk"

# Reads the same block from the disk for some seconds, past any page cache.
REREAD = """
import mmap, os, sys, time
block, end = mmap.mmap(-1, 1 << 20), time.monotonic() + float(sys.argv[2])
fd = os.open(sys.argv[1], os.O_RDONLY | os.O_DIRECT)
while time.monotonic() < end:
    os.preadv(fd, [block], 0)
"""


@pytest.fixture
def disk(tmp_path: pathlib.Path) -> Iterator[SlowDisk]:
    with SlowDisk(tmp_path / "slow", 1024 * MIB) as made:
        yield made


@pytest.fixture
def job(cluster: Any, bucket: Any, disk: SlowDisk) -> Job:
    """An earlier job has cached data/d/shard, which equals ./shard."""
    made = Job(cluster)
    made.use(bucket)
    (made.dir / "cache").symlink_to(disk.top)
    (made.dir / "shard").write_bytes(os.urandom(SIZE))
    bucket.put("d/shard", (made.dir / "shard").read_bytes())
    made.run("$0 fs load data/d", "--read-only")
    bucket.proxy.reset()
    return made


@pytest.mark.parametrize("origin", ["clean stop", "kill", "pool"])
def test_a_header_and_a_footer_cost_little(job: Job, bucket: Any,
                                           disk: SlowDisk, origin: str) -> None:
    path = "data/d/shard"
    if origin == "pool":
        job.storage[1] = bucket.uri.rstrip("/") + "/d"
        path = "data/shard"
    if origin == "kill":  # The last record says that the stop was clean.
        index, = job.dir.glob("cache/*/*/worker/cache/index")
        os.truncate(index, index.stat().st_size - 1)
    disk.forget()
    before = disk.counters().read_bytes
    # The pause gives a verification in the background its chance.
    job.run(f"cmp -n 65536 shard {path}; cmp -i {SIZE - 65536} shard {path};"
            "sleep 1", "--read-only")
    assert disk.counters().read_bytes - before < SIZE / 4
    assert bucket.proxy.gets() == 0


def run_slowly(job: Job, disk: SlowDisk, script: str, first: str = ":",
               delay: float = 0.3) -> None:
    """The disk is slow only while `script` runs."""
    task = job.start(f"{first}; echo; read x; {script}; echo", "--read-only")
    assert task.stdout.readline()
    for path in job.dir.glob("cache/*/*/worker/cache/??/*"):
        with open(path, "rb") as f:
            os.fsync(f.fileno())
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    disk.delay(delay)
    print(file=task.stdin, flush=True)
    task.stdout.readline()
    disk.delay(0)
    job.finish(task)


@pytest.mark.parametrize("first", [":", "cmp shard data/d/shard"],
                         ids=["through the worker", "granted"])
def test_the_summary_names_a_slow_disk(job: Job, bucket: Any, disk: SlowDisk,
                                       first: str) -> None:
    run_slowly(job, disk, "for i in $(seq 2 2 24); do dd if=data/d/shard bs=4k "
               "skip=$((i * 256)) count=1 iflag=direct status=none | "
               "cmp -n 4096 -i 0:${i}M - shard; done", first)
    assert re.search(rf"to finish\nacached: the job {BLAME}: [\d.]+ s at "
                     rf"\d\.\d MB/s for {disk.top}/.*--cache-dir", job.errors)
    assert bucket.proxy.gets() == 0


def test_a_single_stream_is_enough(job: Job, disk: SlowDisk) -> None:
    run_slowly(job, disk, "timeout 4 cat data/d/shard >/dev/null || :", delay=1)
    assert BLAME in job.errors


@pytest.mark.parametrize("script", [
    "timeout 2 sh -c 'while :; do :; done' || :", "cat data/late"],
    ids=["computing", "slow storage"])
def test_other_waits_are_not_blamed_on_a_busy_disk(
        job: Job, bucket: Any, disk: SlowDisk, script: str) -> None:
    bucket.put("late", b"x")
    bucket.proxy.inject({"fault": "latency", "key": "late", "ms": 1500})
    with subprocess.Popen([sys.executable, "-c", REREAD, disk.device.name,
                           "120"]) as neighbour:
        try:
            run_slowly(job, disk, script)
        finally:
            neighbour.kill()
    assert BLAME not in job.errors
