"""Many small files are stored, moved and copied with many requests in flight,
unless the mount, the server or the process allows fewer."""

import collections
import threading
import time

import pytest
from amazon_s3 import AmazonS3, S3Error
from test_lone_writer import Job

FILES = 600
TRIP_S = 1  # A busy machine must not look like a queue in the server.
WRITE = "mkdir %s; seq %d | split -l1 -d -a4 - %s/f"


class SlowS3(AmazonS3):
    """Delays and counts the operations in `slow`."""

    def __init__(self):
        super().__init__()
        self.slow, self.work = (), lambda q: time.sleep(TRIP_S)
        self.now_serving, self.most = 0, 0
        self.before = self.delay

    def delay(self, q):
        if q.operation not in self.slow:
            return
        with self.lock:
            self.now_serving += 1
            self.most = max(self.most, self.now_serving)
        try:
            self.work(q)
        finally:
            with self.lock:
                self.now_serving -= 1

    def fill(self, files=FILES):
        for i in range(files):
            self.put("d/f%04d" % i, b"%d\n" % (i + 1))

    def check(self, directory, files=FILES):
        assert [self.get("%s/f%04d" % (directory, i)) for i in range(files)
                ] == [b"%d\n" % (i + 1) for i in range(files)]


@pytest.fixture
def s3():
    with SlowS3() as server:
        yield server


@pytest.fixture
def run(program, workdir, s3):
    """Runs a script in a job that can have only 1,024 open files."""
    def run(script, *options, theirs=lambda: None):
        job = Job(program, workdir, s3.environment(), "--ufs", "s3://bucket",
                  "out", *options)
        job.argv[:0] = ["prlimit", "--nofile=1024:1024"]
        status, messages = job.run(script, theirs)
        assert status == 0 and "not persisted" not in messages, messages
    return run


def write(directory, files=FILES):
    return WRITE % (directory, files, directory)


def test_a_marker_follows_a_wide_window_of_uploads(s3, run):
    s3.slow = ("put",)
    run(write("out/e") + "; : >out/e/_SUCCESS")
    s3.check("e")
    assert 128 < s3.most <= 256
    assert [q.key for q in s3.requests if q.operation == "put"][-1] == (
        "e/_SUCCESS")


def test_a_marker_follows_a_wide_window_of_copies(s3, run):
    s3.fill()
    s3.put("d/_SUCCESS", b"")
    s3.slow = ("copy",)
    run("mv out/d out/e")
    s3.check("e")
    assert 128 < s3.most <= 256 and not s3.keys("d/")
    assert [q.key for q in s3.requests if q.operation == "copy"][-1] == (
        "e/_SUCCESS")


def test_few_copies_pass_through_the_worker(s3, run):
    def refuse_copies(q):
        if q.operation == "copy":
            raise S3Error(412, "PreconditionFailed")
        s3.delay(q)

    s3.fill(80)
    s3.slow, s3.work = ("put",), lambda q: time.sleep(0.05)
    s3.before = refuse_copies
    run("mv out/d out/e")
    s3.check("e", 80)
    assert 1 < s3.most <= 4


@pytest.mark.parametrize("command", ["cp -R", "distributedCp"])
def test_a_copy_reads_many_files_at_once(program, s3, run, command):
    s3.fill()
    s3.slow = ("get",)
    run("%s fs %s out/d out/e >&2" % (program, command),
        "--option=acached.preload=false")
    s3.check("e")
    assert s3.most > 128


@pytest.mark.parametrize("script", [write("out/e", 60), "mv out/d out/e",
                                    "{} fs cp -R out/d out/e >&2"])
def test_the_limit_of_the_mount_holds(program, s3, run, script):
    s3.fill(60)
    s3.slow, s3.work = ("get", "put", "copy"), lambda q: time.sleep(0.05)
    if "cp" in script:  # Reading and persisting have a limit each.
        s3.slow = ("get",)
    run(script.format(program), "--option=acached.background-requests=6")
    s3.check("e", 60)
    assert 1 < s3.most <= 6


@pytest.mark.parametrize("command", ["checksum /b/*/f", "checkConsistency /b"])
def test_commands_that_read_keep_to_the_limit(cluster, s3, command):
    for i in range(20):
        s3.put("d%02d/f" % i, b"x")
    cluster.start(mountpoint=False)
    cluster.mount_s3("/b", "bucket", s3.endpoint,
                     "--option=acached.background-requests=3")
    cluster.fs("ls", "-R", "/b")
    s3.slow, s3.work = ("get", "list"), lambda q: time.sleep(0.1)
    cluster.fs(*command.split())
    assert 1 < s3.most <= 2 * 3  # The worker's read-ahead has its own limit.


def test_many_removed_trees_share_the_limit(cluster, s3):
    """The leader lists each of them for the versions that it may delete."""
    for i in range(30):
        s3.put("t/d%02d/f" % i, b"x")
    cluster.start(mountpoint=False)
    cluster.mount_s3("/b", "bucket", s3.endpoint, "--writable",
                     "--option=acached.background-requests=3")
    s3.slow, s3.work = ("list",), lambda q: time.sleep(0.05)
    cluster.fs("rm", "-R", "-f", "/b/t/*")
    cluster.fs("persist", "/b")
    assert 0 < s3.most <= 2 * 3  # The worker's checks have their own limit.
    assert not [key for key in s3.objects if key.endswith("/f")]


@pytest.mark.parametrize("path", ["/b/t", "/b/t/*"])
def test_a_user_who_removes_directories_keeps_to_the_limit(cluster, s3, path):
    """The leader lists each of them, to check the modes in it."""
    for i in range(30):
        s3.put("t/d%02d/f" % i, b"x")
    cluster.master_node()
    cluster.mount_s3("/b", "bucket", s3.endpoint, "--writable",
                     "--option=acached.background-requests=3")
    cluster.fs("chown", "1234:1234", "/b", "/b/t", "/b/t/*")
    ann = cluster.add_user("ann", "--uid", "1234", "--gid", "1234")
    env = cluster.env(ACACHED_ACCESS_KEY=ann["access_key"],
                      ACACHED_SECRET_KEY=ann["secret_key"])
    del env["ACACHED_CLUSTER_KEY_FILE"]
    s3.slow, s3.work = ("list",), lambda q: time.sleep(0.05)
    cluster.run("fs", "rm", "-R", "-f", path, "--master", cluster.master,
                env=env)
    assert 0 < s3.most <= 2 * 3  # Listing ahead has its own limit.


@pytest.mark.parametrize("script", [write("out/e"), "mv out/d out/e"])
def test_a_read_finds_no_long_queue_in_a_small_server(s3, run, script):
    """The server works on eight requests at a time, in order.  The window
    grows with the latency of the first ones, so they must take much longer
    than a stall of a busy machine."""
    ends = collections.deque([0.0] * 8)
    busy, ahead = threading.Event(), []

    def work(q):
        with s3.lock:
            end = max(ends.popleft(), time.monotonic()) + 0.4
            ends.append(end)
            if q.operation == "get":
                ahead.append(s3.now_serving)
            if len(s3.keys("e/")) > FILES // 3:
                busy.set()
        time.sleep(max(end - time.monotonic(), 0))

    s3.fill()
    s3.put("wanted", b"data")
    s3.slow, s3.work = ("get", "put", "copy"), work
    run(script + "; sync_ & theirs; grep -q data out/wanted; wait",
        theirs=lambda: busy.wait(100))
    s3.check("e")
    assert busy.is_set() and ahead and s3.most < 192


@pytest.mark.parametrize("script", [write("out/e"), "mv out/d out/e"])
def test_a_throttling_server_refuses_few_requests(s3, run, script):
    def work(q):
        if s3.now_serving > 40:
            raise S3Error(503, "SlowDown")
        time.sleep(0.1)

    s3.fill()
    s3.slow, s3.work = ("put", "copy"), work
    run(script)
    s3.check("e")
    assert sum(q.status == 503 for q in s3.requests) < FILES // 2


@pytest.mark.full
def test_several_mounts_do_not_use_up_the_descriptors(s3, run):
    s3.slow = ("put",)
    names = ["m%d" % i for i in range(4)]
    # In turn, one mount could be uploaded before the next is written.
    run("".join("(%s) & " % write(name + "/e") for name in names) + "wait", *(
        word for name in names
        for word in ("--ufs", "s3://bucket/" + name, name, "-o", "writable")))
    for name in names:
        s3.check(name + "/e")
    assert 256 < s3.most < 768
