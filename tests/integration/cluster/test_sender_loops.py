"""A worker that is busy serving other hosts sends from several event loops, and
still detects corrupt data."""

import glob
import os
import subprocess
import time

import pytest

import acached
from acached import wait_for
from process import die_with_parent

MIB = 1 << 20


def tool(name):
    """A sanitizer's build has only acached itself."""
    built = os.environ.get("top_builddir", os.path.dirname(acached.binary()))
    path = os.path.join(built, "tests/bench", name)
    if not os.path.exists(path):
        pytest.skip(path + ": not built")
    return path


def corrupt(worker, on_disk=False):
    for path in glob.glob(worker.state + "/worker/cache/*/*"):
        with open(path, "r+b") as f:
            f.read()  # Bring it into the page cache.
            f.seek(0)
            f.write(b"rotten")
            if on_disk:
                f.flush()
                os.fsync(f.fileno())
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def cached(cluster, tmp_path, size):
    """Returns a worker that has cached two files, and a list of their names."""
    top, names = tmp_path / "top", tmp_path / "names"
    top.mkdir()
    names.write_text("a\nb\n")
    subprocess.run([tool("reader"), "make", top, names, str(size)],
                   check=True, timeout=60)
    time.sleep(2.1)  # A younger file is not cached.
    cluster.master_node("--ufs", "file://%s" % top)
    worker = cluster.worker_node("w", "--set", "worker.loops=3")
    cluster.wait_workers(1)
    cluster.fs("load", "/")
    return worker, names


@pytest.mark.parametrize("size, on_disk", (
    (8192, False), (100000, False), (100000, True), (MIB, False)))
def test_a_remote_reader_accepts_no_corrupt_byte(cluster, tmp_path, size,
                                                 on_disk):
    worker, names = cached(cluster, tmp_path, size)
    argv = [tool("remote"), cluster.master, cluster.key, names, str(size),
            "1", "16", "0", "check"]
    assert not subprocess.run(argv, check=True, timeout=60,
                              capture_output=True).stderr.count(b"wrong")
    corrupt(worker, on_disk)
    subprocess.run(argv, check=True, timeout=60)
    wait_for("the damage is dropped", lambda: cluster.log_text().count(
        "cached file is corrupt") >= 2, 60)


def test_a_busy_worker_detects_corruption_and_stops_cleanly(cluster, tmp_path):
    worker, names = cached(cluster, tmp_path, 8 * MIB)
    assert worker.metrics()["acached_send_loops"] == 0
    readers = []

    def read(block, ms, mode):
        readers.append(subprocess.Popen(
            [tool("remote"), cluster.master, cluster.key, names, str(block),
             "4", "16", str(ms), mode], preexec_fn=die_with_parent))
        return readers[-1]

    try:
        load = read(MIB, 200000, "drop")
        wait_for("several loops send",
                 lambda: worker.metrics()["acached_send_loops"] > 1, 60)
        corrupt(worker)
        assert read(128 << 10, 500, "check").wait(60) == 0
        wait_for("the damage is found", lambda: cluster.log_text().count(
            "cached file is corrupt") >= 2, 60)
        wait_for("short reads share requests",
                 lambda: worker.metrics()["acached_rpc_bundles_total"] or
                 read(64 << 10, 500, "check").wait(60), 60)
        assert worker.metrics()["acached_send_loops"] <= 3
        assert load.poll() is None and not any(r.poll() for r in readers)
        cluster.stop(60)
    finally:
        for r in readers:
            r.kill()
            r.wait()
