"""A job waits for a storage that fails, and says so.

tests/unit/ufs/http/test_http_call.c checks the lengths of the waits.
"""

import os
import signal

import pytest
from test_run import Job

import acached
import untraceable
from amazon_s3 import AmazonS3, S3Error

program = untraceable.program
full = pytest.mark.full
ATTEMPTS = 10  # on a standing cluster


@pytest.fixture
def s3():
    with AmazonS3() as server:
        server.put("d/f", b"bytes")
        yield server


@pytest.fixture
def job(cluster, s3):
    made = Job(cluster)
    made.storage = ["--ufs", "s3://bucket", *acached.s3_options(s3.endpoint)]
    return made


def start_into_outage(job, s3, script, *options, operations=("get",)):
    """Returns the task, and the requests that have failed so far."""
    task = job.start("echo started; read line; " + script, "-q", *options)
    assert task.stdout.readline() == "started\n"
    failed = []

    def before(q):
        if q.operation in operations:
            failed.append(q)
            raise S3Error(503, "SlowDownRead")
    s3.before = before
    os.write(task.stdin.fileno(), b"\n")
    return task, failed


def await_notice(task):
    while "waiting for the storage" not in (line := task.stderr.readline()):
        assert line
    assert "s3://bucket/d" in line and "503" in line
    return line


def test_a_read_waits_and_names_its_object(job, s3):
    task, _ = start_into_outage(job, s3, "cat data/d/f")
    assert "s3://bucket/d/f: 503 SlowDownRead" in await_notice(task)
    s3.before = lambda q: None
    assert job.finish(task) == "bytes"
    assert "waiting for the storage" not in job.errors


def test_an_option_sets_the_time(job, s3):
    task, failed = start_into_outage(job, s3, "cat data/d/f",
                                     "--option=s3.retry-time=100ms")
    job.finish(task, 1)
    assert "Input/output error" in job.errors and "SlowDownRead" in job.errors
    assert len(failed) < ATTEMPTS


def test_a_wrong_time_is_refused(job):
    job.run("true", "--option=s3.retry-time=long", status=125)
    assert "s3.retry-time=long: expected" in job.errors


EVERYTHING = {"operations": ("get", "head", "list")}


@full
@pytest.mark.parametrize("script, output, options", [
    ("cat data/d/f", "bytes", ["--read-only"]),
    ("ls data/d", "f\n", ["--read-only"]),
    ("cat data/d/f", "bytes", [])])
def test_a_warm_run_outlasts_an_outage(job, s3, script, output, options):
    job.run("cat data/d/f", *options)
    task, _ = start_into_outage(job, s3, script, *options, **EVERYTHING)
    await_notice(task)
    s3.before = lambda q: None
    assert job.finish(task) == output


@full
def test_a_warm_writable_run_outlasts_failing_listings(job, s3):
    s3.put("d/sub/f", b"more")
    job.run("cat data/d/sub/f")
    task, _ = start_into_outage(job, s3, "cat data/d/sub/f",
                                operations=("list",))
    await_notice(task)
    s3.before = lambda q: None
    assert job.finish(task) == "more"


def test_a_missing_name_in_the_root_does_not_wait(job, s3):
    task, _ = start_into_outage(job, s3, "! cat data/unknown",
                                "--option=s3.retry-time=1h", **EVERYTHING)
    job.finish(task)
    assert "No such file" in job.errors


@full
@pytest.mark.parametrize("operations, options", [
    (("get",), ["--read-only"]), (("head", "list"), ["--read-only"]),
    (("head", "list"), [])])
def test_a_waiting_job_can_be_interrupted(job, s3, operations, options):
    task, failed = start_into_outage(
        job, s3, "exec cat data/d/f", *options,
        "--option=s3.retry-time=1h", operations=operations)
    acached.wait_for("retries", lambda: len(failed) > 6)
    task.terminate()
    job.finish(task, 128 + signal.SIGTERM)
