"""A job watches the files that another job saves."""

import os
import subprocess
import sys
from typing import Any

import pytest

import acached
from test_run import Job


@pytest.fixture
def job(cluster: acached.Cluster) -> Job:
    return Job(cluster)


def test_refresh_shows_the_changes_in_its_own_storage(job: Job) -> None:
    (job.dir / "other").mkdir()
    (job.dir / "options").write_text("acached.sync.interval=1h\n")
    job.storage = ["--ufs", "other", "fixed", *job.storage]
    assert job.run("""ls data fixed >&2; touch other/new source/new
        until ls data | grep new; do sleep .1; done; ls fixed""",
                   "--refresh", "1s", "--option-file", "options") == "new\n"
    assert "interval" not in job.run("$0 fs mount")


def test_refresh_needs_a_unit_and_a_storage(job: Job) -> None:
    job.run("true", "--refresh", "30", status=2)
    assert '--refresh: "30" is not a time such as 90s' in job.errors
    job.storage = ["--s3"]
    job.run("true", "--refresh", "30s", status=2)
    assert "give --s3-max-age" in job.errors


SIZES = (3, 200_000, 2_000_000, 6_000_000)
# Each file is named after the way in which it is read, and its size.
WATCHER = """
import concurrent.futures, mmap, os, sys
os.chdir("data")
names = os.listdir()
for name in names:
    os.stat(name)
with open("partly-6000000", "rb") as f:
    f.read(10)
print(flush=True)
sys.stdin.readline()

def read(name):
    how, size, *_ = name.split("-")
    try:
        f = open(name, sys.argv[1] if how == "update" else "rb")
    except FileNotFoundError:
        assert how == "removed"
        return
    with f:
        if how == "footer":
            f.seek(-1, os.SEEK_END)
            assert f.read() == b"n"
            f.seek(0)
        data = (mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ)[:]
                if how == "mapped" else f.read())
    assert data == b"n" * (int(size) + 1), name

for name in names:
    print(name, file=sys.stderr)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(read, [name] * (8 if "shared" in name else 1)))
"""


@pytest.mark.parametrize("storage, mode, interval", [
    ("file", "rb", "never"), ("file", "r+b", "never"),
    ("s3", "r+b", "never"), ("s3", "rb", "auto"),
    pytest.param("s3", "rb", "1h", marks=pytest.mark.full)])
def test_a_file_that_was_replaced_before_its_open_is_read(
        job: Job, bucket: Any, storage: str, mode: str, interval: str) -> None:
    def put(name: str, data: bytes) -> None:
        if storage == "s3":
            bucket.put(name, data)
        else:
            (job.dir / "new").write_bytes(data)
            os.rename(job.dir / "new", job.source / name)

    options = ["--option", "acached.preload=false",
               "--option", "acached.sync.interval=" + interval]
    options += ["--read-only"] * (mode == "rb")
    if storage == "s3":
        job.use(bucket)
    files = {f"{how}-{size}": size for size in SIZES
             for how in ("whole", "footer", "mapped", "shared", "update")}
    files["partly-6000000"] = files["footer-6000000-t.parquet"] = 6_000_000
    for name, size in {**files, "removed-3": 3}.items():
        put(name, b"o" * size)
    task = job.start([sys.executable, "-c", WATCHER, mode], *options)
    task.stdout.readline()
    for name, size in files.items():
        put(name, b"n" * (size + 1))
    if storage == "s3":
        bucket.s3.delete_object(Bucket=bucket.name, Key="removed-3")
    else:
        (job.source / "removed-3").unlink()
    job.finish(task, text="\n")


def test_the_check_is_the_first_get_and_spares_cached_files(
        job: Job, bucket: Any) -> None:
    job.use(bucket)
    for size in SIZES[:3]:
        bucket.put(f"small{size}", bytes(size))
    bucket.put("large", bytes(SIZES[3]))
    task = job.start("""ls -l data >&2; echo; read go
        cat data/small* | wc -c; read go
        $0 fs load / >&2; echo; read go; cat data/* | wc -c""",
                     "-oro", "--option=acached.preload=false")
    counts = []
    for _ in range(3):
        task.stdout.readline()
        counts.append(bucket.proxy.reset()["requests"])
        print(file=task.stdin, flush=True)
    assert int(job.finish(task)) == sum(SIZES)
    assert counts[1] == {"get": 3}
    assert not bucket.proxy.counts()["requests"]


def test_files_that_an_earlier_run_has_cached_need_no_check(
        job: Job, bucket: Any) -> None:
    job.use(bucket)
    for size in SIZES:
        bucket.put(f"f{size}", bytes(size))
    job.run("cat data/* >/dev/null", "--set", "cluster.timeout-scale=10")
    task = job.start("""ls -l data >&2; echo; read go
        for f in data/*; do head -c1 $f; cat $f; done | wc -c""")
    task.stdout.readline()
    bucket.proxy.reset()
    assert int(job.finish(task, text="\n")) == sum(SIZES) + len(SIZES)
    assert not bucket.proxy.counts()["requests"]


def test_a_signal_ends_an_open_that_waits_for_the_storage(
        job: Job, bucket: Any) -> None:
    job.use(bucket)
    bucket.put("f", b"late")
    bucket.proxy.inject({"kind": "get", "fault": "stall"})
    task = job.start("""cat data/f & read go; kill $!; wait $! || echo $?
        read go; cat data/f""")
    acached.wait_for("the GET of the open", bucket.proxy.held)
    print(file=task.stdin, flush=True)
    assert task.stdout.readline() == "143\n"
    bucket.proxy.clear()
    assert job.finish(task, text="\n") == "late"


def test_the_head_of_an_earlier_open_proves_nothing(
        job: Job, bucket: Any) -> None:
    job.use(bucket)
    bucket.put("f", b"o" * SIZES[2])
    task = job.start("""exec 3<data/f
        until $0 fs du /f | grep -qF '(100%)'; do sleep .1; done
        until $0 fs du /f | grep -qF '(0%)'
        do $0 fs free /f; sleep .1; done >&2
        echo; read go; cat data/f""", "--refresh=1h")
    task.stdout.readline()
    bucket.put("f", b"new")
    assert job.finish(task, text="\n") == "new"


def test_an_open_does_not_wait_for_a_missing_worker(
        cluster: acached.Cluster, job: Job) -> None:
    """The kernel may have all the pages that the program needs."""
    names = [f"f{i}" for i in range(20)]
    for name in names:
        (job.source / name).write_text("x")
    cluster.master_node()
    cluster.fs("mount", "/m", f"file://{job.source}")
    node = cluster.fuse_node("fuse")
    subprocess.run(["sh", "-ec", 'for f; do : <"$f"; done', "-", *names],
                   cwd=node.at("m"), check=True, timeout=30)
