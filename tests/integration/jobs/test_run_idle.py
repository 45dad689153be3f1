"""With --refresh, a mount or run lists only the directories that are in use."""

import contextlib
import os
import time
import urllib.parse

import pytest

import acached
from test_run_mount import Desk
from user_hosts import finish

INTERVAL = 2
OPTIONS = f"--refresh={INTERVAL}s", "--option=acached.preload=false"


@pytest.fixture
def desk(cluster, bucket):
    desk = Desk(cluster)
    desk.use(bucket)
    return desk


@contextlib.contextmanager
def mounted(desk, command="mount"):
    if command == "mount":
        desk.mount(*OPTIONS)
        yield
        desk.unmount()
        return
    job = desk.start("acached", "run", "-q", "--cache-dir=cache", "--ufs",
                     *desk.storage, *OPTIONS, "data", "--", "sh", "-c",
                     "echo; cat")
    while job.stdout.readline().strip():
        pass
    yield
    finish(job)


def walk(top):
    return sorted(os.path.join(d, f) for d, _, fs in os.walk(top) for f in fs)


def requests_during(bucket, intervals, work=lambda: None):
    bucket.proxy.reset()
    end = time.monotonic() + intervals * INTERVAL
    while time.monotonic() < end:
        work()
        time.sleep(0.1)
    return bucket.proxy.log()


@pytest.mark.parametrize("command", [
    "mount", pytest.param("run", marks=pytest.mark.full)])
def test_idle_directories_cost_nothing_and_are_fresh(desk, bucket, command):
    def lists_only_a():
        log = requests_during(bucket, 2, lambda: os.listdir(desk.data / "a"))
        return log and not any("b/" in urllib.parse.unquote(e[1]).split(
            "?")[-1] for e in log)

    for key in "a/old", *(f"b/{i:02}" for i in range(40)):
        bucket.put(key, b"old")
    with mounted(desk, command):
        assert len(walk(desk.data)) == 42
        with open(desk.data / "a/old"):
            acached.wait_for("two intervals without a request",
                             lambda: not requests_during(bucket, 2))
        acached.wait_for("the listings of a alone", lists_only_a)

        # No reply may bring the stale neighbours of a name along.
        for i in range(39):
            bucket.put(f"b/{i:02}", b"newer")
        bucket.s3.delete_object(Bucket=bucket.name, Key="b/39")
        bucket.put("a/new", b"")
        requests_during(bucket, 1.1)
        assert {(desk.data / f"b/{i:02}").stat().st_size
                for i in range(39)} == {5}
        assert not (desk.data / "b/39").exists()
        assert sorted(os.listdir(desk.data / "a")) == ["new", "old"]


def test_an_open_directory_is_fresh_when_it_is_rewound(desk, bucket):
    """The kernel would answer from its cache, without asking."""
    with mounted(desk), contextlib.ExitStack() as stack:
        directory = os.open(desk.data, os.O_RDONLY)
        stack.callback(os.close, directory)
        assert os.listdir(directory) == os.listdir(directory) == ["in"]
        acached.wait_for("an interval without a request",
                         lambda: not requests_during(bucket, 1.5))
        bucket.put("new", b"")
        requests_during(bucket, 1.1)
        assert sorted(os.listdir(directory)) == ["in", "new"]


@pytest.mark.full
def test_a_walk_after_a_pause_lists_many_directories_at_once(desk, bucket):
    for i in range(120):
        bucket.put(f"d{i:03}/f", b"")
    with mounted(desk):
        files = walk(desk.data)
        bucket.put("d119/new", b"")
        requests_during(bucket, 5)
        bucket.proxy.reset()
        bucket.proxy.inject({"fault": "latency", "kind": "list", "ms": 20})
        assert len(walk(desk.data)) == len(files) + 1
        assert len(bucket.proxy.log()) < 80


@pytest.mark.full
def test_the_first_use_waits_for_a_slow_storage(desk, bucket):
    with mounted(desk):
        assert os.listdir(desk.data) == ["in"]
        requests_during(bucket, 1)
        bucket.put("new", b"")
        requests_during(bucket, 1.1)
        bucket.proxy.inject({"fault": "latency", "kind": "list", "ms": 4000})
        assert sorted(os.listdir(desk.data)) == ["in", "new"]
        bucket.proxy.clear()


@pytest.mark.full
@pytest.mark.parametrize("pattern", ["{0}{1}/{2}", "{0}/{1}/{2}"],
                         ids=["flat", "nested"])
def test_directories_in_use_share_their_listings(desk, bucket, pattern):
    def use_all():
        for key in keys:
            (desk.data / key).stat()

    keys = [pattern.format(i, j, k)
            for i in range(5) for j in range(10) for k in range(2)]
    for key in keys:
        bucket.put(key, b"")
    with mounted(desk):
        walk(desk.data)
        # Lookups find stale names while a slow listing is in flight.
        bucket.proxy.inject({"fault": "latency", "kind": "list", "ms": 400})
        requests_during(bucket, 3, use_all)
        bucket.proxy.clear()
        requests_during(bucket, 1, use_all)
        log = requests_during(bucket, 4, use_all)
        assert len(log) < 50  # the number of directories


@pytest.mark.full
def test_a_past_outage_does_not_outlast_a_pause(desk, bucket):
    with mounted(desk):
        assert os.listdir(desk.data) == ["in"]
        requests_during(bucket, 3)
        bucket.proxy.inject({"fault": "status", "kind": "list", "status": 400,
                             "code": "InvalidRequest"})
        assert os.listdir(desk.data) == ["in"]
        requests_during(bucket, 3)
        bucket.proxy.clear()
        bucket.put("new", b"")
        requests_during(bucket, 6)
        assert sorted(os.listdir(desk.data)) == ["in", "new"]
