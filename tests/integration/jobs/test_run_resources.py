"""The memory that `acached run` takes, and its fetches for writers."""

import os
import sys

import pytest
from test_run import Job, stored

import acached

MIB, GIB = 1 << 20, 1 << 30
WARNING = "may exceed its memory budget of 96 MiB"
# Prints the limit of the worker's buffers, and then that of the mountpoint's.
LIMITS = """
for role in worker fuse; do
    $0 admin metrics -t $role | sed -n 's/^acached_buffer_limit_bytes //p'
done
"""


@pytest.fixture
def job(cluster):
    return Job(cluster)


def add_names(job, folders):
    """Each folder takes a third of a MiB of the namespace."""
    for folder in range(folders):
        top = job.source / str(folder)
        top.mkdir()
        (top / "0").touch()
        for n in range(1, 1000):
            os.link(top / "0", top / f"{n:0250}")


def test_a_large_node_keeps_wide_buffers(job):
    job.env["ACACHED_TEST_MEMORY"] = str(256 * GIB)
    assert job.run(LIMITS).split() == [str(14 * GIB), str(2 * GIB)]


@pytest.mark.full
def test_buffers_get_what_names_leave(job):
    job.env["ACACHED_TEST_MEMORY"] = str(512 * MIB)
    add_names(job, 50)
    task = job.start(f'while read c; do eval "$c"; echo $({LIMITS}); done')

    def buffers(command=""):
        print(command, file=task.stdin, flush=True)
        return int(task.stdout.readline().split()[0])

    assert buffers() > 96 * MIB
    buffers("ls -R data >/dev/null")
    acached.wait_for("smaller buffers", lambda: buffers() < 90 * MIB)
    job.finish(task)
    assert "memory budget" not in job.errors


def test_a_chosen_limit_stays(job):
    job.env["ACACHED_TEST_MEMORY"] = str(256 * MIB)
    assert job.run(LIMITS, "--set=memory.limit=8G",
                   "--set=metadata.cache-disk=1G").split() == [
        str(7 * GIB), str(GIB)]


@pytest.mark.full
@pytest.mark.parametrize("option, warnings", [("ro", 0), ("dataset", 1)])
def test_only_needed_names_exceed_the_budget(job, option, warnings):
    job.env["ACACHED_TEST_MEMORY"] = str(256 * MIB)
    add_names(job, 90)
    assert job.run("find data -type f | wc -l", "-o", option) == "90000\n"
    assert job.errors.count(WARNING) == warnings


def test_large_files_pass_through_the_least_budget(job, bucket):
    job.env["ACACHED_TEST_MEMORY"] = str(256 * MIB)
    job.use(bucket)
    content = os.urandom(40 * MIB)
    bucket.put("in", content)
    job.run("cat data/in >data/out")
    assert stored(bucket, "out") == content


WRITER = """
import os, sys
files = [open("data/" + name, mode, buffering=0) for name, mode in
         [("log", "ab"), ("table", "w+b"), ("followed", "wb")]]
reader = open("data/followed", "rb", buffering=0)
for line in sys.stdin.buffer:
    files[1].seek(0)
    for f in files:
        f.write(line)
        os.fsync(f.fileno())
    assert reader.read() == line
"""


@pytest.mark.full
def test_open_files_are_not_fetched_for_their_writer(job, bucket):
    def has_all():
        try:
            return all(stored(bucket, k) == v for k, v in wanted.items())
        except bucket.s3.exceptions.NoSuchKey:
            return False

    job.use(bucket)
    task = job.start([sys.executable, "-c", WRITER])
    log = b""
    for n in range(4):
        print(n, file=task.stdin, flush=True)
        log += b"%d\n" % n
        wanted = {"log": log, "followed": log, "table": log[-2:]}
        acached.wait_for("the uploads", has_all, 60)
    job.finish(task)
    assert bucket.proxy.gets() == 0
