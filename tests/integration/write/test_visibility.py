"""When written data becomes visible to other descriptors and to other hosts.
The storage is a directory."""

import concurrent.futures
import fcntl
import mmap
import os
import sqlite3
import subprocess
import sys
import threading

import pytest
from acached import wait_for
from fileio import MIB, get, noise, put


def test_a_descriptor_opened_before_reads_what_is_written(two, opened):
    put(two.a("log"), noise(MIB))
    tail = opened(two.a("log"), os.O_RDONLY)
    ino = os.fstat(tail).st_ino
    assert len(os.read(tail, 2 * MIB)) == MIB
    for i in range(5):
        with open(two.a("log"), "ab", buffering=0) as f:
            f.write(b"line %d" % i)
            assert os.stat(two.a("log")).st_size == MIB + 6 * (i + 1)
            assert os.read(tail, 100) == b"line %d" % i
    assert os.fstat(tail).st_ino == os.stat(two.b("log")).st_ino == ino


def test_a_synchronous_write_is_committed_when_it_returns(two, opened):
    for name, flag in ("sync", os.O_SYNC), ("dsync", os.O_DSYNC):
        fd = opened(two.a(name), os.O_WRONLY | os.O_CREAT | flag)
        os.write(fd, b"abc")
        assert get(two.b(name)) == b"abc"


def test_a_synchronous_write_does_not_wait_for_its_own_page(two):
    """The kernel keeps a partly written page locked, and a commit on top of
    another host's version invalidates all pages."""
    put(two.a("f"), b"." * 10000)
    subprocess.run([sys.executable, "-c", """if True:
        import os, sys
        ours = os.open(sys.argv[1], os.O_RDWR | os.O_SYNC)
        os.write(os.open(sys.argv[2], os.O_WRONLY | os.O_SYNC), b"b")
        os.pwrite(ours, b"a", 5000)
        """, two.a("f"), two.b("f")], check=True, timeout=20)
    assert get(two.b("f")) == b"b" + b"." * 4999 + b"a" + b"." * 4999


@pytest.mark.parametrize("call", ["fsync", "unlock"])
def test_a_descriptor_of_an_earlier_version_commits_the_file(two, opened, call):
    put(two.a("f"), b"one")
    early = opened(two.a("f"), os.O_RDONLY)
    fcntl.flock(early, fcntl.LOCK_EX)
    put(two.b("f"), b"two")
    os.write(opened(two.a("f"), os.O_WRONLY), b"three")
    if call == "fsync":
        os.fsync(early)
    else:
        fcntl.flock(early, fcntl.LOCK_UN)
    assert get(two.b("f")) == b"three"


def test_a_lock_on_an_older_descriptor_shows_writers_the_latest(two, opened):
    put(two.a("f"), b"one")
    early = opened(two.a("f"), os.O_RDONLY)
    put(two.b("f"), b"two")
    late = opened(two.a("f"), os.O_RDWR)
    assert os.pread(late, 3, 0) == b"two"
    put(two.b("f"), b"six")
    fcntl.flock(early, fcntl.LOCK_EX)
    assert os.pread(late, 3, 0) == os.pread(early, 3, 0) == b"six"


def test_other_hosts_keep_the_old_content_until_the_close(two):
    put(two.a("f"), b"old content")
    with open(two.a("f"), "wb", buffering=0) as f:
        f.write(b"new")
        assert get(two.a("f")) == b"new"
        subprocess.run(["true"], check=True)  # closes its inherited descriptors
        assert get(two.b("f")) == b"old content"
    assert get(two.b("f")) == b"new"


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_other_hosts_keep_the_old_content_during_a_shell_redirect(two, shell):
    put(two.a("f"), b"old\n")
    subprocess.run([shell, "-c", 'cat "$1" > "$0"; cat "$1" "$1" > "$0"',
                    two.a("f"), two.b("f")], check=True, timeout=30)
    assert get(two.b("f")) == b"old\nold\n"
    subprocess.run([shell, "-c", ': > "$0"; test ! -s "$1"', two.a("f"),
                    two.b("f")], check=True, timeout=30)


def test_a_close_commits_what_another_thread_has_written(two, opened):
    fd = opened(two.a("f"), os.O_WRONLY | os.O_CREAT)
    os.fsync(fd)
    with concurrent.futures.ThreadPoolExecutor(1) as other:
        other.submit(os.write, fd, b"one").result()
        os.close(os.dup(fd))
        assert get(two.b("f")) == b"one"
        os.write(fd, b"two")
        other.submit(os.close, os.dup(fd)).result()
        assert get(two.b("f")) == b"onetwo"


def test_a_write_that_bypasses_the_page_cache_leaves_no_stale_page(two):
    put(two.a("f"), b"." * 10000)
    assert get(two.a("f")) == b"." * 10000
    fd = os.open(two.a("f"), os.O_WRONLY)
    os.pwrite(fd, b"new", 5000)
    os.pwrite(fd, b"end", 10000)
    os.close(fd)
    assert get(two.a("f")) == b"." * 5000 + b"new" + b"." * 4997 + b"end"


@pytest.mark.parametrize("how", ["rewritten", "renamed over"])
def test_a_reader_keeps_its_version(two, opened, how):
    old, new = noise(MIB, 1), noise(MIB + 5, 2)
    put(two.b("f"), old)
    fd = opened(two.b("f"), os.O_RDONLY)
    if how == "rewritten":
        put(two.a("f"), new)
    else:
        put(two.b("tmp"), new)
        os.rename(two.b("tmp"), two.b("f"))
    assert get(two.b("f")) == new
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    assert os.fstat(fd).st_size == MIB and os.pread(fd, 2 * MIB, 0) == old


def test_hosts_that_write_in_turns_never_see_old_pages(two, opened):
    put(two.a("f"), bytes(8192))
    for i in range(1, 12):
        here, there = (two.a, two.b) if i % 2 else (two.b, two.a)
        # From now on an open writer keeps one FUSE node for all versions.
        if i == 6:
            opened(two.a("f"), os.O_RDWR)
        put(here("f"), bytes([i]) * (8192 + i // 3), "r+b")
        assert os.stat(there("f")).st_size == 8192 + i // 3
        assert get(there("f")) == get(here("f")) == bytes([i]) * (8192 + i // 3)


@pytest.mark.parametrize("call", ["open", "lock"])
def test_a_file_has_the_length_of_the_version_it_moves_to(two, opened, call):
    put(two.a("f"), b"0")
    fd = opened(two.a("f"), os.O_RDWR)
    for size in range(2, 40):
        data = noise(size, size)
        put(two.b("f"), data)
        if call == "open":
            fd = opened(two.a("f"), os.O_RDWR)
        else:
            fcntl.lockf(fd, fcntl.LOCK_EX)
        assert os.lseek(fd, 0, os.SEEK_END) == size
        assert os.pread(fd, 100, 0) == data


def test_edits_of_two_hosts_are_both_kept(two, opened):
    put(two.a("f"), b"." * 10)
    fds = [opened(at("f"), os.O_RDWR) for at in (two.a, two.b)]
    for i, fd in enumerate(fds):
        assert os.pread(fd, 10, 0) == b"." * 10
        os.pwrite(fd, b"%d" % i, 5 * i)
    for fd in fds:
        os.fsync(fd)
    assert os.pread(fds[1], 10, 0) == get(two.a("f")) == b"0....1...."


@pytest.mark.parametrize("keep_open", [False, True])
def test_appends_of_two_hosts_are_all_kept(two, keep_open):
    failures = []

    def append(path, who):
        try:
            f = None
            for i in range(25):
                f = f or open(path, "ab", buffering=0)
                f.write(b"%d %d\n" % (who, i))
                if keep_open:
                    os.fsync(f.fileno())
                else:
                    f = f.close()
            if f:
                f.close()
        except OSError as e:
            failures.append(e)

    threads = [threading.Thread(target=append, args=(at("f"), who))
               for who, at in enumerate([two.a, two.b] * 2)]
    for t in threads:
        t.start()
    for t in threads:
        t.join()
    assert not failures
    assert get(two.a("f")) == get(two.b("f"))
    lines = [tuple(map(int, x.split())) for x in get(two.a("f")).splitlines()]
    for who in range(4):
        assert [i for w, i in lines if w == who] == list(range(25))


@pytest.mark.parametrize("grown", [-9000, -260, 260, 9000])
@pytest.mark.parametrize("size", [10, 20000])
def test_an_append_after_another_hosts_end_is_read_at_once(two, grown, size):
    """The kernel puts the append into its pages at the last size that it
    knew."""
    put(two.a("f"), noise(50000))
    with open(two.a("f"), "r+b", buffering=0) as held:
        for i in range(20):
            want = noise(50000 + grown * (i % 4), i)
            put(two.b("f"), want)
            fd = os.open(two.a("f"), os.O_RDWR | os.O_APPEND)  # without fstat
            try:
                if i % 3:  # It reads ahead, to the last page.
                    assert os.pread(fd, 14000, 0) == want[:14000]
                want += noise(size, 100 + i)
                os.write(fd, want[-size:])
                assert os.pread(held.fileno(), len(want), 0) == want, i
            finally:
                os.close(fd)


def test_repeated_appends_after_another_hosts_end_are_read_at_once(two):
    """The next append locks the page for which the last one's invalidation
    waits."""
    put(two.a("f"), noise(5000))
    with open(two.a("f"), "r+b", buffering=0) as held:
        for i in range(1, 9):
            want = noise(5000 + 2000 * i, i)
            put(two.b("f"), want)
            fd = os.open(two.a("f"), os.O_RDWR | os.O_APPEND)  # without fstat
            try:
                for j in range(10):
                    want += noise(10, j)
                    os.write(fd, want[-10:])
                assert os.pread(held.fileno(), len(want), 0) == want, i
            finally:
                os.close(fd)


def test_an_appender_reads_a_shared_log_correctly_at_once(two):
    """Each fsync commits its line on top of the other host's line."""
    put(two.a("f"), b"")
    want = b""
    with open(two.a("f"), "a+b", buffering=0) as f:
        fd = f.fileno()
        for i in range(40):
            os.write(fd, b"a %d\n" % i)
            put(two.b("f"), b"b %d\n" % i, "ab")
            os.fsync(fd)
            assert os.pread(fd, 1, 0) == b"b"
            os.write(fd, b"c %d\n" % i)
            want += b"b %d\na %d\nc %d\n" % (i, i, i)
            assert os.pread(fd, len(want), 0) == want
            os.fsync(fd)


def test_an_append_with_o_sync_is_read_after_that_of_another_host(two):
    put(two.a("f"), b"first\n")
    want = b"first\n"
    fd = os.open(two.a("f"), os.O_RDWR | os.O_APPEND | os.O_SYNC)
    try:
        for i in range(40):
            put(two.b("f"), b"b %d\n" % i, "ab")
            assert os.pread(fd, 1, 0) == b"f"
            os.write(fd, b"a %d\n" % i)
            want += b"b %d\na %d\n" % (i, i)
            assert os.pread(fd, len(want), 0) == want
    finally:
        os.close(fd)


APPENDER = """
import os, random, sys, time
fd = os.open(sys.argv[1], os.O_RDWR | os.O_APPEND | os.O_SYNC)
end, written = time.monotonic() + 4, 0
while time.monotonic() < end or written < 20000:
    written += os.write(fd, b"x" * random.choice((64, 64, 1024, 6400)))
"""


def test_a_follower_of_a_log_of_two_hosts_reads_no_zeros(two):
    put(two.a("f"), b"x")
    with open(two.a("f"), "r+b", buffering=0) as f:
        writers = [subprocess.Popen([sys.executable, "-c", APPENDER, at("f")])
                   for at in (two.a, two.b)]
        wrong = 0
        while any(w.poll() is None for w in writers):
            near_end = max(0, os.fstat(f.fileno()).st_size - 9000)
            wrong += b"\0" in os.pread(f.fileno(), 30000, near_end)
    assert [w.returncode for w in writers] == [0, 0]
    assert near_end and not wrong


def test_a_file_that_another_host_rewrites_is_always_whole(two):
    put(two.a("f"), b"\0" * 100)

    def rewrite():
        for i in range(1, 100):
            put(two.a("f"), bytes([i]) * (100 + i))

    writer = threading.Thread(target=rewrite)
    writer.start()
    last = 0
    try:
        while writer.is_alive():
            data = get(two.b("f"))
            assert data == data[:1] * (100 + data[0]) and data[0] >= last
            last = data[0]
    finally:
        writer.join()
    assert get(two.b("f"))[0] == 99


def test_a_backing_file_is_never_written(two, opened):
    data = noise(MIB)
    put(two.a("f"), data)
    os.utime(two.a("f"), (1, 1))
    used = 'passthrough_total{outcome="used"}'

    def passes():
        before = two.count(used)
        assert get(two.a("f")) == data
        if two.count('"no_kernel"') or two.count('"no_privilege"'):
            pytest.skip("no passthrough on this machine")
        return two.count(used) > before

    wait_for("passthrough", passes)
    reader = opened(two.a("f"), os.O_RDONLY)
    with open(two.a("f"), "r+b") as f, mmap.mmap(f.fileno(), 0) as m:
        m[:3] = b"new"
        # Closing this descriptor could commit the mapping's changes.
        assert os.read(opened(two.a("f"), os.O_RDONLY), 3) == b"new"
        assert get(two.b("f")) == data
        m.flush()
    assert os.pread(reader, MIB, 0) == data
    assert get(two.a("f")) == get(two.b("f")) == b"new" + data[3:]


SQLITE = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None)
for i in range(30):
    db.execute("insert into t values (?)", (i,))
"""


def test_processes_share_a_database_with_a_write_ahead_log(two):
    db = sqlite3.connect(two.a("db"), isolation_level=None)
    assert db.execute("pragma journal_mode=wal").fetchone() == ("wal",)
    db.execute("create table t (n)")
    others = [subprocess.Popen([sys.executable, "-c", SQLITE, two.a("db")])
              for _ in range(3)]
    assert [p.wait(120) for p in others] == [0] * 3
    assert db.execute("select count(*) from t").fetchone() == (90,)
    db.close()
    db = sqlite3.connect(two.b("db"))
    assert db.execute("pragma integrity_check").fetchone() == ("ok",)
    assert db.execute("select count(*) from t").fetchone() == (90,)
    db.close()


def test_a_name_from_another_host_appears_in_a_fully_cached_directory(two):
    for i in range(3):
        put(two.a("mine%d" % i), b"")
        assert not os.path.exists(two.a("theirs%d" % i))
        put(two.b("theirs%d" % i), b"x")
        assert get(two.a("theirs%d" % i)) == b"x"
    os.rename(two.b("mine0"), two.b("moved"))
    assert not os.path.exists(two.a("mine0"))
    assert len(os.listdir(two.a())) == 6


@pytest.mark.parametrize("moved_by", ["append", "lock"])
def test_a_descriptor_keeps_the_version_that_it_has_moved_to(two, opened,
                                                             moved_by):
    """With `through`, that version is only in the storage when the next commit
    replaces it."""
    two.cluster.fs("setWriteType", two.path(), "through")
    put(two.a("f"), b"first")
    fd = opened(two.b("f"), os.O_RDONLY)
    if moved_by == "append":
        put(two.a("f"), b" second", "ab")
        wait_for("the append", lambda: os.fstat(fd).st_size == 12)
    else:
        put(two.a("f"), b"first second")
        fcntl.flock(fd, fcntl.LOCK_SH)
    put(two.a("f"), b"third")
    assert os.pread(fd, 100, 0) == b"first second"
