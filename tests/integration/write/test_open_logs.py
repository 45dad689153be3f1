"""Files that stay open are committed in the background, and descriptors on
other hosts follow what is appended."""

import fcntl
import os
import signal
import subprocess
import sys
import tempfile
import time

import acached
import pytest
from acached import wait_for
from fileio import get, noise, put

MIB = 1 << 20
NEW = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
APPEND = os.O_WRONLY | os.O_CREAT | os.O_APPEND
USED = 'passthrough_total{outcome="used"}'


@pytest.fixture(scope="module")
def shared(program):
    """Two writable mountpoints, the first with a short commit interval, and a
    read-only one."""
    c = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        other, = c.start_writable_nodes(1, 1)[1]
        yield c, [c.fuse_node("soon", "-o", "writable", "--set",
                              "fuse.commit-interval=200ms"),
                  other, c.fuse_node("reads")]
        c.stop()
    finally:
        c.remove()


def stored(two, name):
    return get(two.stored(name)) if os.path.exists(two.stored(name)) else None


def wait_content(path, want):
    wait_for("the content of " + path, lambda: get(path) == want, 60)


def let_commits_pass(two):
    """Waits for two consecutive background commits."""
    fd = os.open(two.a("clock"), NEW)
    try:
        os.fsync(fd)
        for i in 1, 2:
            os.write(fd, b".")
            wait_content(two.b("clock"), b"." * i)
    finally:
        os.close(fd)


@pytest.mark.parametrize("host", ["a", "b"])
def test_a_close_keeps_a_time_set_after_a_background_commit(two, host):
    with open(two.a("log"), "ab", buffering=0) as f:
        f.write(b"line\n")
        wait_content(two.b("log"), b"line\n")
        let_commits_pass(two)
        os.utime(getattr(two, host)("log"), (1000, 1000))
    assert [os.stat(at("log")).st_mtime for at in (two.a, two.b)] == [1000] * 2


def test_new_and_appended_files_are_committed_while_they_stay_open(two, opened):
    put(two.a("old"), b"old\n")
    put(two.a("at end"), b"old\n")
    fds = {"new": opened(two.a("new"), NEW),
           "old": opened(two.a("old"), APPEND),
           "at end": opened(two.a("at end"), os.O_RDWR)}
    os.lseek(fds["at end"], 0, os.SEEK_END)
    want = {"new": b"", "old": b"old\n", "at end": b"old\n"}
    for line in b"one\n", b"two\n":
        for name, fd in fds.items():
            os.write(fd, line)
            want[name] += line
        for name in fds:
            wait_content(two.b(name), want[name])
    wait_for("the storage",
             lambda: all(stored(two, x) == want[x] for x in fds), 60)


def test_replaced_edited_and_locked_files_wait_for_their_program(two, opened):
    names = "replaced", "cut", "edited", "locked"
    for name in names:
        put(two.a(name), b"old")
    os.write(opened(two.a("replaced"), NEW), b"new content")
    cut = opened(two.a("cut"), APPEND)
    os.ftruncate(cut, 0)
    os.write(cut, b"new content")
    os.write(opened(two.a("edited"), os.O_WRONLY), b"new content")
    locked = opened(two.a("locked"), APPEND)
    fcntl.flock(locked, fcntl.LOCK_EX)
    os.write(locked, b"er")
    let_commits_pass(two)
    assert [get(two.b(x)) for x in names] == [b"old"] * 4
    fcntl.flock(locked, fcntl.LOCK_UN)
    assert get(two.b("locked")) == b"older"


def test_persist_stores_open_logs(two, opened):
    """Mountpoint b would wait 20 s for its own commits."""
    put(two.b("old"), b"old\n")
    want = {"new": b"", "old": b"old\n", "large": b""}
    fds = {name: opened(two.b(name), NEW if name == "new" else APPEND)
           for name in want}
    for path, size in (two.b(), 17 * MIB + 1), (two.b("new"), 1):
        for name, fd in fds.items():
            data = noise(size) if name == "large" else b"line\n"
            assert os.write(fd, data) == len(data)
            want[name] += data
        assert two.cluster.fs("persist", "--strict", path).stdout.endswith(
            " is persisted\n")
        for name in want if path == two.b() else ["new"]:
            assert stored(two, name) == want[name]


WRITERS = {
    "replaced": "f = open(path, 'wb', 0); f.write(b'new')",
    "edited": "f = open(path, 'r+b', 0); f.write(b'new')",
    "locked": "f = open(path, 'ab', 0); fcntl.flock(f, 2); f.write(b'new')",
    "mapped": "f = open(path, 'r+b'); m = mmap.mmap(f.fileno(), 3); m[0] = 1",
    "large": "f = open(path, 'wb', 0); f.write(bytes(17 << 20))",
    "empty": "f = open(path, 'wb', 0)"}


@pytest.mark.parametrize("kind", WRITERS)
def test_persist_reports_other_open_files(two, kind):
    old = None if kind in ("large", "empty") else b"old"
    if old:
        put(two.b("f"), old)
    os.mkdir(two.b("beside"))
    two.persist()
    script = (f"import fcntl, mmap, sys; path = sys.argv[1]; {WRITERS[kind]}; "
              "print(flush=True); sys.stdin.read()")
    with subprocess.Popen([sys.executable, "-c", script, two.b("f")],
                          stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as writer:
        assert writer.stdout.readline()
        p = two.cluster.fs("persist", two.b())
        assert "only in part" in p.stdout
        assert two.path("f") + " is not persisted" in p.stderr
        for words in ["--strict", two.b()], [two.b("f")]:
            p = two.cluster.fs("persist", *words, check=False)
            assert p.returncode == 1 and not p.stdout
        two.cluster.fs("persist", "--strict", two.b("beside"))
        assert stored(two, "f") == old


def test_half_a_checkpoint_does_not_reach_the_storage(two):
    data = noise(17 * MIB)
    with open(two.a("ckpt"), "wb", buffering=0) as f:
        f.write(data)
        wait_for("a commit", lambda: os.stat(two.b("ckpt")).st_size, 60)
        assert get(two.b("ckpt")) == data
        put(two.a("later"), b"later")
        two.cluster.fs("persist", "--timeout", "2s", two.path(), check=False)
        wait_for("a later file", lambda: stored(two, "later"), 60)
        assert stored(two, "ckpt") is None
    two.persist()
    assert stored(two, "ckpt") == data


def test_an_open_during_a_background_commit_publishes_nothing(two):
    """The commit's reply waits for a stopped mountpoint that has a lease."""
    data, opens = noise(17 * MIB), 'acached_fuse_upcalls_total{kind="open"}'
    stopped = two.nodes[2].child("fuse")
    with open(two.a("ckpt"), "wb", buffering=0) as f:
        f.write(data)
        wait_for("a commit", lambda: os.stat(two.b("ckpt")).st_size, 60)
        let_commits_pass(two)
        os.listdir(two.nodes[2].at(two.name))
        os.stat(two.nodes[2].at(two.name, "ckpt"))
        os.kill(stopped, signal.SIGSTOP)
        try:
            f.write(b"more")
            wait_for("the next commit",
                     lambda: os.stat(two.b("ckpt")).st_size > len(data), 60)
            before = two.nodes[0].metrics("fuse").get(opens, 0)
            reader = subprocess.Popen(["head", "-c1", two.a("ckpt")],
                                      stdout=subprocess.DEVNULL)
            wait_for("the open", lambda: before <
                     two.nodes[0].metrics("fuse").get(opens, 0), 60)
        finally:
            os.kill(stopped, signal.SIGCONT)
        assert reader.wait(60) == 0
        put(two.a("later"), b"later")
        two.cluster.fs("persist", "--timeout", "2s", two.path(), check=False)
        wait_for("a later file", lambda: stored(two, "later"), 60)
        assert not os.path.exists(two.stored("ckpt"))


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_large_log_reaches_the_storage_at_a_limited_rate(two):
    """A 40 MiB log is persisted every 40 s, or when it is closed."""
    data = noise(MIB) * 40
    with open(two.a("log"), "ab", buffering=0) as f:
        f.write(data)
        wait_for("a commit", lambda: os.stat(two.b("log")).st_size, 60)
        put(two.a("later"), b"later")
        wait_for("a later file", lambda: stored(two, "later"), 60)
        assert not os.path.exists(two.stored("log"))
        two.persist()
        assert stored(two, "log") == data
        f.write(b"end")
        wait_for("a commit",
                 lambda: os.stat(two.b("log")).st_size > len(data), 60)
    wait_for("the closed log", lambda: stored(two, "log") == data + b"end", 30)


def test_a_file_outgrows_the_cache_after_a_background_commit(cluster):
    os.makedirs(cluster.storage)
    cluster.master_node("--set", "block.size=4M")
    cluster.worker_node("w", "--set", "worker.capacity=16M")
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "--write-type", "through", "/",
               "file://" + cluster.storage)
    a = cluster.fuse_node("a", "-o", "writable", "--set",
                          "fuse.commit-interval=200ms")
    data, path = noise(40 * MIB), os.path.join(cluster.storage, "f")
    with open(a.at("f"), "wb", buffering=0) as f:
        f.write(data[:MIB])
        wait_for("a commit", lambda: os.path.exists(path), 60)
        for at in range(MIB, len(data), MIB):
            f.write(data[at:at + MIB])
    same = get(path) == data
    assert same


def test_background_commits_fall_between_write_calls(two):
    """Each write call takes three FUSE requests."""
    record = noise(2 * MIB + 12345)
    sizes = set()
    with open(two.a("f"), "ab", buffering=0) as f:
        def write_and_stat():
            if f.tell() < 40 * MIB:
                f.write(record)
            sizes.add(os.stat(two.b("f")).st_size)
            return max(sizes) > 40 * MIB

        wait_for("all commits", write_and_stat, 60, 0.03)
    assert {size % len(record) for size in sizes} == {0}


@pytest.mark.parametrize("host", [1, 2], ids=["writable", "read-only"])
@pytest.mark.parametrize("size", [0, 10, MIB])
def test_a_descriptor_on_another_host_follows_appends(two, opened, host, size):
    first = noise(size)
    put(two.a("log"), first, "ab")
    os.utime(two.a("log"), (os.stat(two.a("log")).st_mtime - 60,) * 2)
    path = two.nodes[host].at(two.name, "log")
    assert get(path) == get(path) == first  # It is cached now.
    fd = opened(path, os.O_RDONLY)
    seen = bytearray(os.read(fd, 2 * MIB))
    want = first
    for i in range(3):
        for j in range(i + 1):
            want += noise(3000, j)
            put(two.a("log"), want[-3000:], "ab")
        wait_for("the appends", lambda n=len(want): seen.extend(
            os.read(fd, MIB)) or len(seen) >= n, 30)
        assert seen == want == get(path)
        assert os.fstat(fd).st_size == len(want)
    put(two.a("log"), noise(len(want) + 5, 9))
    put(two.a("log"), b"more", "ab")
    let_commits_pass(two)
    assert os.fstat(fd).st_size == len(want)
    assert os.pread(fd, 2 * MIB, 0) == want


@pytest.mark.parametrize("host", [1, 2], ids=["writable", "read-only"])
def test_a_follower_sees_an_append_soon_after_its_commit(two, opened, host):
    """The guarantee is 2 s.  A busy machine may stall a single round."""
    log = opened(two.a("log"), APPEND | os.O_SYNC)
    os.write(log, noise(MIB))
    fd = opened(two.nodes[host].at(two.name, "log"), os.O_RDONLY)
    delays = []
    for at in range(MIB, MIB + 5):
        os.write(log, b"x")
        committed = time.monotonic()
        wait_for("the append", lambda n=at: os.pread(fd, 1, n) == b"x", 30)
        delays.append(time.monotonic() - committed)
    delays.sort()
    print("appends seen after: median %.2f s, longest %.2f s" %
          (delays[2], delays[-1]))
    assert delays[2] < 2 and delays[-1] < 10


def test_tail_follows_an_open_log_over_a_crash_of_its_mountpoint(two, opened):
    node = two.nodes[2]
    log = opened(two.a("log"), NEW)
    tail = subprocess.Popen(["tail", "-n", "+1", "-s", "0.1", "-F",
                             node.at(two.name, "log")], stdout=subprocess.PIPE)
    try:
        for i in range(4):
            os.write(log, b"step %d\n" % i)
            assert tail.stdout.readline() == b"step %d\n" % i
            if i == 1:
                os.kill(node.child("fuse"), signal.SIGKILL)
    finally:
        tail.kill()
        tail.communicate()


def test_a_follower_beside_a_writer_sees_the_appends_of_both_hosts(two, opened):
    """The second host would commit its own line only after 20 s."""
    put(two.a("log"), b"0\n")
    os.write(opened(two.b("log"), APPEND), b"b\n")
    fd = opened(two.b("log"), os.O_RDONLY)
    put(two.a("log"), b"a\n", "ab")
    wait_for("both", lambda: os.pread(fd, 100, 0) == b"0\na\nb\n", 15)


@pytest.mark.parametrize("write_type, size", [("cache_through", 10),
                                              ("async_through", 16 * MIB)])
def test_a_reader_beside_an_idle_writer_follows(two, opened, write_type, size):
    """After these background commits, the writer's close still has to persist
    the file."""
    put(two.a("log"), b"")
    os.setxattr(two.a("log"), "user.acached.write_type", write_type.encode())
    with open(two.a("log"), "ab", buffering=0) as log:
        log.write(b"a" * size)
        wait_for("the commit",
                 lambda: os.stat(two.b("log")).st_size == size, 60)
        let_commits_pass(two)
        fd = opened(two.a("log"), os.O_RDONLY)
        os.removexattr(two.b("log"), "user.acached.write_type")
        put(two.b("log"), b"b", "ab")
        wait_for("the append", lambda: os.pread(fd, 9, size - 1) == b"ab", 15)
    if write_type == "cache_through":
        assert stored(two, "log") == b"a" * size + b"b"


def test_a_descriptor_with_passthrough_keeps_its_version(two, opened):
    data = noise(MIB)
    put(two.b("f"), data)
    os.utime(two.b("f"), (1, 1))

    def passes():
        before = two.count(USED)
        assert get(two.a("f")) == data
        if two.count('"no_kernel"') or two.count('"no_privilege"'):
            pytest.skip("no passthrough on this machine")
        return two.count(USED) > before

    wait_for("passthrough", passes)
    fd = opened(two.a("f"), os.O_RDONLY)
    put(two.b("f"), b"more", "ab")
    let_commits_pass(two)
    assert os.fstat(fd).st_size == MIB and os.pread(fd, 2 * MIB, 0) == data
    assert get(two.a("f")) == data + b"more"
