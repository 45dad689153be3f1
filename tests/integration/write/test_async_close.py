"""-o async_close: close returns before the commit.  Mountpoint a has the option
and b does not.  A suspended worker holds the commits back."""

import concurrent.futures
import contextlib
import fcntl
import itertools
import os
import random
import signal
import stat
import subprocess
import tarfile
import tempfile
import threading
import time

import acached
import pytest
from acached import wait_for
from fileio import MIB, errno_of, get, noise, put
from syscalls import checked, libc
from two_mountpoints import Two, fuse_pid

OPTIONS = "writable,async_close"
DATA = noise(50000)
AT_FDCWD, RENAME_EXCHANGE = -100, 2
LONG = [pytest.mark.long, pytest.mark.timeout(180)]
numbers = itertools.count()


def start(cluster, *more):
    """`more`: options of the first mountpoint."""
    os.makedirs(cluster.storage, exist_ok=True)
    cluster.leader = cluster.master_node("--set", "master.http=127.0.0.1:0")
    cluster.worker = cluster.worker_node("w")
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
    # The metrics of a must keep their address across its restarts.
    address = "127.%d.%d.%d:9650" % tuple(random.sample(range(1, 255), 3))
    # A commit waits until the names that b has cached expire.
    return cluster, [
        cluster.fuse_node("a", "-o", OPTIONS, "--set", "fuse.http=" + address,
                          *more),
        cluster.fuse_node("b", "-o", "writable", "--set", "fuse.attr-ttl=1ms")]


@pytest.fixture(scope="module")
def shared(program):
    top = tempfile.mkdtemp(prefix="ac-")
    os.chmod(top, 0o755)
    cluster = acached.Cluster(top, program)
    try:
        yield start(cluster)
        cluster.stop()
    finally:
        cluster.remove()


@contextlib.contextmanager
def suspended(node):
    node.signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.signal(signal.SIGCONT)


def deferred(two):
    return two.count("fuse_deferred_commits")


@contextlib.contextmanager
def commits_held(two):
    """Yields a function that starts a call and asserts that it blocks.  The
    call must succeed once the commits go on."""
    calls = []

    def assert_blocks(call, *args, node=two.nodes[0]):
        calls.append(pool.submit(call, *args))
        wait_for("the request", lambda: calls[-1].done() or node.metrics(
            "fuse")["acached_fuse_in_flight"], every=0.002)
        for _ in range(3):  # each is a round trip to the master
            os.mkdir(node.at("trip%d" % next(numbers)))
        assert not calls[-1].done()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        with suspended(two.cluster.worker):
            yield assert_blocks
        for call in calls:
            call.result()


def fsync(path):
    fd = os.open(path, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def attributes(path):
    st = os.stat(path)
    return (st.st_size, stat.S_IMODE(st.st_mode), st.st_uid, st.st_gid,
            st.st_mtime)


def extract(fd):
    """Makes the calls of tar(1); returns the file's attributes."""
    os.write(fd, DATA)
    os.utime(fd, (1, 1234))
    os.fchown(fd, 12, 34)
    os.fchmod(fd, 0o640)
    os.close(fd)
    return len(DATA), 0o640, 12, 34, 1234


def create(path):
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)


def kill_fuse(node):
    def serves():
        with contextlib.suppress(OSError):
            return fuse_pid(node) != old and node.metrics("fuse")

    old = fuse_pid(node)
    os.kill(old, signal.SIGKILL)
    wait_for("a new fuse process", serves, every=0.002)


def test_close_returns_before_the_commit_which_follows_by_itself(two):
    with commits_held(two):
        put(two.a("f"), DATA)
        assert os.stat(two.a("f")).st_size == len(DATA)
        assert os.stat(two.b("f")).st_size == 0
        assert deferred(two) == 1
    # The commit interval of open files is 20 s.
    wait_for("the commit", lambda: get(two.b("f")) == DATA, 10)


def test_close_waits_without_the_option(two):
    with commits_held(two) as assert_blocks:
        assert_blocks(put, two.b("f"), DATA, node=two.nodes[1])


def test_close_waits_for_the_storage_if_the_write_type_does(two):
    two.cluster.fs("setWriteType", two.path(), "cache_through")
    put(two.a("f"), DATA)
    assert get(two.stored("f")) == DATA


def test_creates_links_and_renames_are_visible_at_once(two):
    put(two.a("f"), DATA, "xb")
    assert errno_of(create, two.b("f")) == "EEXIST"
    os.link(two.a("f"), two.a("g"))
    os.rename(two.a("f"), two.a("h"))
    assert sorted(os.listdir(two.b())) == ["g", "h"]


def test_the_mountpoint_sees_its_own_writes_and_attributes(two):
    for i in range(10):
        path = two.a(str(i % 5))
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
        want = extract(create(path))
        assert attributes(path) == want and get(path) == DATA
        os.chmod(path, 0o604)
        put(path, b"+", "ab")
        assert get(path) == DATA + b"+"
        put(path, b"%d" % i)
        assert get(path) == b"%d" % i
        assert attributes(path)[1:4] == (0o604, 12, 34)
    fsync(two.a())
    assert attributes(two.b("4")) == attributes(two.a("4"))


def test_attributes_are_deferred_and_stay_in_order(two):
    fd = create(two.a("f"))
    with suspended(two.cluster.leader):
        want = extract(fd)
        os.chmod(two.a("f"), 0o640)
        assert attributes(two.a("f")) == want
    os.chmod(two.a("f"), 0o4750)  # This is never deferred.
    fsync(two.a("f"))
    assert attributes(two.b("f")) == (want[0], 0o4750) + want[2:]


def test_the_attributes_of_an_open_file_do_not_wait_for_its_close(two, opened):
    fd = opened(two.a("f"), os.O_WRONLY | os.O_CREAT)
    os.write(fd, DATA)
    os.fchmod(fd, 0o666)
    wait_for("the mode", lambda: attributes(two.b("f"))[1] == 0o666, 10)
    assert get(two.b("f")) == b""


@pytest.mark.parametrize("call, args", [(os.fchmod, [0o600]),
                                        (os.fchown, [-1, 34])])
def test_a_restriction_is_not_deferred(two, opened, call, args):
    fd = opened(two.a("f"), os.O_WRONLY | os.O_CREAT, 0o640)
    os.write(fd, DATA)
    call(fd, *args)
    assert attributes(two.b("f"))[1:4] == attributes(two.a("f"))[1:4]


def test_chmod_of_a_file_with_content_is_not_deferred(two):
    put(two.b("f"), DATA)
    with commits_held(two):
        put(two.a("f"), b"new")
        os.chmod(two.a("f"), 0o600)
        assert attributes(two.b("f"))[:2] == (len(DATA), 0o600)


def test_files_share_journal_entries(two, tmp_path):
    n = 100
    with tarfile.open(tmp_path / "t.tar", "w") as archive:
        put(tmp_path / "f", DATA)
        for i in range(n):
            info = archive.gettarinfo(tmp_path / "f", str(i))
            info.mode, info.uid, info.gid, info.mtime = 0o640, 12, 34, 1234
            with open(tmp_path / "f", "rb") as f:
                archive.addfile(info, f)

    def entries():
        return two.cluster.leader.metrics("master")[
            "acached_journal_entries_total"]

    before = entries()
    subprocess.run(["tar", "-xf", tmp_path / "t.tar", "--numeric-owner", "-C",
                    two.a()], check=True)
    fsync(two.a())
    assert entries() - before < 3 * n  # 4 n without the option
    for i in range(n):
        assert attributes(two.b(str(i))) == (len(DATA), 0o640, 12, 34, 1234)
        assert get(two.b(str(i))) == DATA


def exchange(a, b):
    checked(libc.renameat2(AT_FDCWD, a.encode(), AT_FDCWD, b.encode(),
                           RENAME_EXCHANGE))


# The call after the close of d/f, and the file's name afterwards.
WAITING_CALLS = {
    "fsync": (lambda at: fsync(at("d/f")), "d/f"),
    "fsync of the directory": (lambda at: fsync(at("d")), "d/f"),
    "rename": (lambda at: os.rename(at("d/f"), at("old")), "old"),
    "rename of the directory": (lambda at: os.rename(at("d"), at("e")), "e/f"),
    "rename of another": (lambda at: os.rename(at("old"), at("new")), "d/f"),
    "exchange": (lambda at: exchange(at("old"), at("d/f")), "old"),
    "link": (lambda at: os.link(at("d/f"), at("new")), "new"),
}


@pytest.mark.parametrize("name", WAITING_CALLS)
def test_a_call_that_publishes_waits_for_deferred_commits(two, name):
    call, then = WAITING_CALLS[name]
    os.mkdir(two.a("d"))
    put(two.b("old"), b"old")
    with commits_held(two) as assert_blocks:
        put(two.a("d/f"), DATA)
        assert_blocks(call, two.a)
        assert sorted(os.listdir(two.b())) == ["d", "old"]
        assert os.stat(two.b("old")).st_size == 3
    assert get(two.b(then)) == DATA


def test_an_unlock_waits_for_the_files_closed_under_the_lock(two, opened):
    put(two.b("lock"), b"")
    ours, theirs = (opened(at("lock"), os.O_RDONLY) for at in (two.a, two.b))
    fcntl.flock(ours, fcntl.LOCK_EX)
    with commits_held(two) as assert_blocks:
        put(two.a("f"), DATA)
        assert_blocks(fcntl.flock, ours, fcntl.LOCK_UN)
        assert errno_of(fcntl.flock, theirs,
                        fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"
    fcntl.flock(theirs, fcntl.LOCK_EX)
    assert get(two.b("f")) == DATA


@pytest.mark.parametrize("flags", [os.O_WRONLY, os.O_WRONLY | os.O_TRUNC])
def test_later_writes_are_not_part_of_a_deferred_commit(two, opened, flags):
    put(two.a("f"), DATA)
    fd = opened(two.a("f"), flags)
    os.write(fd, b"half")
    fsync(two.a())
    assert get(two.b("f")) == DATA


def test_appends_join_a_deferred_commit(two):
    """Only those wait that meet a commit which has started."""
    def records():
        return two.cluster.leader.metrics("master")[
            "acached_journal_records_total"]

    before = records()
    for i in range(100):
        put(two.a("log"), b"%02d" % i, "ab")
    fsync(two.a("log"))
    assert records() - before < 90
    assert get(two.b("log")) == b"".join(b"%02d" % i for i in range(100))


@pytest.mark.parametrize("n, size", [
    (256, 10), pytest.param(32, 2 * MIB, marks=LONG)])
def test_close_waits_when_too_much_is_deferred(two, n, size):
    two.cluster.fs("setWriteType", two.path(), "must_cache")
    wait_for("earlier commits", lambda: not deferred(two))
    data = noise(size)
    with commits_held(two) as assert_blocks:
        for i in range(n):
            put(two.a(str(i)), data)
        assert_blocks(put, two.a("last"), b"last")
        assert deferred(two) == n
    fsync(two.a())
    assert get(two.b("0")) == get(two.b(str(n - 1))) == data


def test_fs_persist_waits_for_deferred_commits(two):
    with commits_held(two):
        put(two.a("f"), DATA)
        p = two.cluster.fs("persist", "--timeout", "50ms", two.a(), check=False)
        assert p.returncode == 1 and "committing closed files" in p.stderr
    put(two.a("g"), DATA)
    two.cluster.fs("persist", two.a())
    assert get(two.stored("f")) == get(two.stored("g")) == DATA


def test_fs_persist_sends_no_statfs_without_the_option(two):
    def probes():
        return sum(v for k, v in two.nodes[1].metrics("fuse").items()
                   if "statfs" in k)

    before = probes()
    two.cluster.fs("persist", two.b())
    assert probes() == before


@pytest.mark.parametrize("how", [
    "kill", pytest.param("restart", marks=LONG)])
def test_the_next_fuse_process_makes_the_deferred_commits(two, how):
    a = two.nodes[0]
    put(two.b("f"), b"old")
    fd = create(two.a("t"))
    with commits_held(two) as assert_blocks:
        with suspended(two.cluster.leader):
            want = extract(fd)
            if how == "kill":
                kill_fuse(a)
        if how == "restart":
            two.cluster.run("restart", "--state", a.state)
        assert attributes(two.a("t")) == want
        assert_blocks(fsync, two.a())
    assert attributes(two.b("t")) == want and get(two.b("t")) == DATA


def test_a_late_error_is_reported_and_publishes_nothing(two):
    a, fs = two.nodes[0], two.cluster.fs
    for name in "d", "d2":
        os.mkdir(two.a(name))
    put(two.b("d/final"), b"old")
    before = two.count("late_errors_total")
    first, second = create(two.a("d/t")), create(two.a("d/u"))
    os.write(first, DATA)
    os.write(second, DATA)
    ino = os.fstat(first).st_ino
    fs("setQuota", two.path("d"), "10K")
    os.close(first)
    wait_for("the loss", lambda: "the writes to a closed file are lost" in
             a.started.tail(100000))
    assert "ino=%d" % ino in a.started.tail(100000)
    assert two.count("late_errors_total") == before + 1
    assert errno_of(os.close, second) == "EDQUOT"

    kill_fuse(a)
    assert os.stat(two.a("d/t")).st_size == 0
    for call, *names in ((os.rename, "d/t", "d/final"), (os.link, "d/t", "d/l"),
                         (exchange, "d/final", "d/t"), (os.rename, "d", "e"),
                         (fsync, "d/t"), (fsync, "d"), (fsync, "")):
        assert errno_of(call, *map(two.a, names)) == "EDQUOT", names
    assert get(two.b("d/final")) == b"old"
    p = fs("persist", two.a(), check=False)
    assert p.returncode == 1
    assert two.path("d/t") + " could not be committed" in p.stderr
    fsync(two.a("d2"))
    fs("persist", two.a("d2"))

    put(two.a("d/t"), b"new")
    os.rename(two.a("d/t"), two.a("d/final"))
    assert get(two.b("d/final")) == b"new"
    fsync(two.a())


@pytest.mark.parametrize("how", ["unmount", "stop"])
def test_the_process_ends_after_its_deferred_commits(two, how):
    node = two.cluster.fuse_node(how, "-o", OPTIONS)
    with commits_held(two):
        want = extract(create(node.at(two.name, "f")))
        if how == "unmount":
            checked(libc.umount(node.mountpoint.encode()))
        else:
            node.started.process.terminate()
        wait_for("the unmount", lambda: not acached.is_mounted(node.mountpoint))
        assert node.started.process.poll() is None
    assert node.started.process.wait(20) == 0
    assert attributes(two.b("f")) == want and get(two.b("f")) == DATA


def test_a_stop_fails_if_a_closed_file_is_lost(two):
    node = two.cluster.fuse_node("lossy", "-o", OPTIONS)
    fd = create(node.at(two.name, "f"))
    os.write(fd, DATA)
    two.cluster.fs("setQuota", two.path(), "10K")
    os.close(fd)
    p = two.cluster.run("stop", "--state", node.state, check=False)
    assert p.returncode == 1 and "1 closed file was not committed" in p.stderr
    assert node.started.process.wait(20) == 1
    two.cluster.started.remove(node.started)


@pytest.mark.long
@pytest.mark.timeout(180)
@pytest.mark.failover
def test_a_stop_without_progress_fails(clusters):
    two = Two(*start(clusters()))
    with commits_held(two):
        put(two.a("f"), DATA)
        p = two.cluster.run("stop", two.nodes[0].mountpoint, check=False)
    assert p.returncode == 1 and "1 closed file was not committed" in p.stderr
    assert two.nodes[0].started.process.wait(20) == 1


@pytest.mark.long
@pytest.mark.timeout(180)
@pytest.mark.failover
def test_an_unmount_waits_while_there_is_progress(clusters):
    """Each step takes less than the limit of 15 s, and both together more."""
    two = Two(*start(clusters()))
    a = two.nodes[0]
    put(two.b("emptied"), b"old")
    emptied = os.open(two.a("emptied"), os.O_WRONLY | os.O_TRUNC)
    with commits_held(two):
        written = create(two.a("f"))
        os.write(written, DATA)
        with suspended(two.cluster.leader):
            os.close(emptied)
            os.close(written)
            checked(libc.umount(a.mountpoint.encode()))
            time.sleep(8)
        time.sleep(9)
    assert a.started.process.wait(30) == 0
    assert get(two.b("f")) == DATA


@pytest.mark.long
@pytest.mark.timeout(180)
def test_a_wait_for_deferred_commits_ends_without_a_master(clusters):
    two = Two(*start(clusters(), "--set", "fuse.leader-wait=30s"))
    fd = create(two.a("f"))
    directory = os.open(two.a(), os.O_RDONLY)
    with suspended(two.cluster.leader):
        want = extract(fd)
        assert errno_of(os.fsync, directory) == "ETIMEDOUT"
    os.close(directory)
    wait_for("the commit", lambda: attributes(two.b("f")) == want, 60)


def test_stop_with_persist_stores_deferred_commits(clusters):
    c = clusters()
    c.start_writable("-o", "async_close")
    want = extract(create(c.at("f")))
    c.run("stop", "--persist", "--state", c.state)
    assert attributes(os.path.join(c.storage, "f"))[:2] == want[:2]
    assert get(os.path.join(c.storage, "f")) == DATA


@pytest.mark.long
@pytest.mark.timeout(600)
def test_kills_lose_no_closed_file_and_expose_no_partial_one(clusters):
    two = Two(*start(clusters()))
    over, want = threading.Event(), {}
    put(two.b("checkpoint"), DATA)

    def write():
        for i in itertools.takewhile(lambda _: not over.is_set(),
                                     itertools.count()):
            want[str(i)] = extract(create(two.a(str(i))))
            assert attributes(two.a(str(i))) == want[str(i)]
            if i % 50 == 0:
                put(two.a("t"), DATA)
                os.rename(two.a("t"), two.a("checkpoint"))

    def read():
        while not over.is_set():
            assert get(two.b("checkpoint")) == DATA

    with concurrent.futures.ThreadPoolExecutor() as pool:
        calls = [pool.submit(write), pool.submit(read)]
        try:
            for _ in range(20):
                goal = len(want) + random.randrange(10, 100)
                wait_for("progress", lambda n=goal: len(want) >= n or any(
                    c.done() for c in calls), 60, 0.001)
                kill_fuse(two.nodes[0])
        finally:
            over.set()
        for call in calls:
            call.result()
    fsync(two.a())
    for name, attrs in want.items():
        assert attributes(two.b(name)) == attrs and get(two.b(name)) == DATA
