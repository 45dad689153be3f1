"""Writing through real mountpoints: each call, each errno, two hosts, and a
fuse child that is killed meanwhile.  The storage is a directory."""

import concurrent.futures
import ctypes
import errno
import fcntl
import itertools
import mmap
import os
import random
import shutil
import signal
import socket
import sqlite3
import stat
import subprocess
import sys
import tempfile
import threading
import time

import acached
import pytest
from acached import wait_for

MIB = 1 << 20
NOREPLACE, EXCHANGE = 1, 2
KEEP_SIZE, PUNCH_HOLE, COLLAPSE_RANGE, ZERO_RANGE = 1, 2, 8, 16
libc = ctypes.CDLL(None, use_errno=True)
numbers = itertools.count()


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def rename2(old, new, flags):
    checked(libc.renameat2(-100, old.encode(), -100, new.encode(), flags))


def fallocate(fd, mode, offset, length):
    checked(libc.fallocate(fd, mode, ctypes.c_int64(offset),
                           ctypes.c_int64(length)))


def errno_of(call, *args):
    with pytest.raises(OSError) as e:
        call(*args)
    return errno.errorcode[e.value.errno]


def put(path, data, mode="wb"):
    with open(path, mode) as f:
        f.write(data)


def get(path):
    with open(path, "rb") as f:
        return f.read()


def noise(n, seed=0):
    return random.Random(seed).randbytes(n)


class Two:
    """A directory of its own as two mountpoints show it."""

    def __init__(self, cluster, nodes):
        self.cluster = cluster
        self.nodes = nodes
        self.name = "d%d" % next(numbers)
        os.mkdir(self.a())

    def a(self, *parts):
        return self.nodes[0].at(self.name, *parts)

    def b(self, *parts):
        return self.nodes[1].at(self.name, *parts)

    def path(self, *parts):
        return os.path.join("/", self.name, *parts)

    def stored(self, *parts):
        return os.path.join(self.cluster.storage, self.name, *parts)

    def persist(self):
        self.cluster.fs("persist", self.path())

    def count(self, name):
        return sum(v for k, v in self.nodes[0].metrics("fuse").items()
                   if name in k)


@pytest.fixture(scope="module")
def shared(program):
    top = tempfile.mkdtemp(prefix="ac-")
    os.chmod(top, 0o755)
    cluster = acached.Cluster(top, program)
    try:
        yield cluster, cluster.start_writable_nodes()[1]
        cluster.stop()
    finally:
        cluster.remove()


@pytest.fixture
def two(shared):
    return Two(*shared)


@pytest.fixture
def opened():
    """os.open() of descriptors that are closed after the test."""
    fds = []

    def open_one(path, flags, mode=0o644):
        fds.append(os.open(path, flags, mode))
        return fds[-1]

    yield open_one
    for fd in fds:
        os.close(fd)


def as_nobody(code, *args):
    if os.geteuid():
        pytest.skip("only root becomes another user")
    return subprocess.run([sys.executable, "-c", code, *args], user=65534,
                          group=65534, extra_groups=[], text=True,
                          capture_output=True, timeout=30)


# the calls

@pytest.mark.parametrize("size", [0, 1, 4097, 5 * MIB + 3])
def test_what_is_closed_is_on_every_host_and_then_in_the_storage(two, size):
    data = noise(size)
    put(two.a("f"), data)
    assert get(two.b("f")) == data
    assert get(two.a("f")) == data
    two.persist()
    assert get(two.stored("f")) == data


@pytest.mark.parametrize("access", [os.O_RDWR, os.O_WRONLY])
def test_random_edits_are_those_of_a_local_file(two, workdir, opened, access):
    rng = random.Random(access)
    paths = [os.path.join(workdir, "f"), two.a("f")]
    fds = [opened(p, access | os.O_CREAT) for p in paths]
    readers = [opened(p, os.O_RDONLY) for p in paths]
    for i in range(300):
        at, n = rng.randrange(300000), rng.randrange(1, 40000)
        what = rng.randrange(10)
        for fd in fds:
            if what < 5:
                assert os.pwrite(fd, noise(n, i), at) == n
            elif what == 5:
                os.ftruncate(fd, at)
            elif what == 6:
                fallocate(fd, PUNCH_HOLE | KEEP_SIZE, at, n)
            elif what == 7:
                fallocate(fd, i % 2 * KEEP_SIZE, at, n)
            elif what == 8:
                (os.fsync if i % 2 else os.fdatasync)(fd)
        at = rng.randrange(300000)
        assert len({os.pread(fd, 50000, at) for fd in readers}) == 1, i
        assert len({os.stat(p).st_size for p in paths}) == 1, i
    os.fsync(fds[1])
    assert get(two.b("f")) == get(paths[0])


def test_a_range_is_zeroed_and_a_sparse_file_has_zeros(two, opened):
    fd = opened(two.a("f"), os.O_RDWR | os.O_CREAT)
    os.write(fd, b"abcdef")
    fallocate(fd, ZERO_RANGE, 4, 4)
    assert get(two.a("f")) == b"abcd\0\0\0\0"
    assert errno_of(fallocate, fd, COLLAPSE_RANGE, 0, 4096) == "ENOTSUP"
    os.pwrite(fd, b"end", 20 * MIB)
    os.fsync(fd)
    other = opened(two.b("f"), os.O_RDONLY)
    assert os.pread(other, 5, 20 * MIB - 2) == b"\0\0end"
    assert os.lseek(other, 0, os.SEEK_DATA) == 0
    assert os.lseek(other, 0, os.SEEK_HOLE) <= 20 * MIB + 3


def test_truncating_by_path_is_seen_when_it_returns(two):
    put(two.a("f"), b"0123456789")
    os.truncate(two.a("f"), 4)
    assert get(two.b("f")) == b"0123"
    os.truncate(two.a("f"), 6)
    assert get(two.b("f")) == get(two.a("f")) == b"0123\0\0"


def test_a_file_of_the_storage_is_changed_in_place(two):
    two.persist()
    data = noise(300000)
    put(two.stored("f"), data)
    two.cluster.fs("ls", "-f", two.path())
    ino = os.stat(two.a("f")).st_ino
    with open(two.a("f"), "r+b") as f:
        f.seek(1000)
        f.write(b"new")
    two.persist()
    want = data[:1000] + b"new" + data[1003:]
    assert get(two.b("f")) == get(two.stored("f")) == want
    assert os.stat(two.b("f")).st_ino == ino


def test_entries_of_each_kind_are_made_and_removed(two):
    os.mkdir(two.a("d"), 0o750)
    os.symlink("d/../target", two.a("l"))
    os.mkfifo(two.a("p"))
    os.mknod(two.a("r"), stat.S_IFREG | 0o600)
    with socket.socket(socket.AF_UNIX) as s:
        s.bind(two.a("s"))
    kinds = {n: stat.filemode(os.lstat(two.b(n)).st_mode)[0]
             for n in os.listdir(two.b())}
    assert kinds == {"d": "d", "l": "l", "p": "p", "r": "-", "s": "s"}
    assert stat.S_IMODE(os.stat(two.b("d")).st_mode) == 0o750
    assert os.readlink(two.b("l")) == os.readlink(two.a("l")) == "d/../target"
    assert errno_of(os.mknod, two.a("c"), stat.S_IFCHR, 259) == "EPERM"
    assert errno_of(os.link, two.a("d"), two.a("h")) == "EPERM"
    assert errno_of(os.mkdir, two.a("d")) == "EEXIST"
    assert errno_of(os.open, two.b("r"), os.O_CREAT | os.O_EXCL) == "EEXIST"
    assert errno_of(os.rmdir, two.a()) == "ENOTEMPTY"
    for name in "lprs":
        os.unlink(two.a(name))
    os.rmdir(two.a("d"))
    assert os.listdir(two.a()) == os.listdir(two.b()) == []
    assert not os.path.lexists(two.a("l")) and not os.path.exists(two.b("d"))
    assert os.statvfs(two.a()).f_bavail > 0


def test_renames_replace_refuse_and_exchange(two):
    os.mkdir(two.a("d"))
    for name in "x", "y", "d/z":
        put(two.a(name), name.encode())
    ino = os.stat(two.a("x")).st_ino
    assert errno_of(rename2, two.a("x"), two.a("y"), NOREPLACE) == "EEXIST"
    rename2(two.a("x"), two.a("y"), EXCHANGE)
    os.rename(two.a("d"), two.a("e"))
    for at in two.a, two.b:
        assert [get(at(n)) for n in ("x", "y", "e/z")] == [b"y", b"x", b"d/z"]
    os.rename(two.a("y"), two.a("e/z"))
    rename2(two.a("x"), two.a("w"), NOREPLACE)
    for at in two.a, two.b:
        assert sorted(os.listdir(at())) == ["e", "w"]
        assert get(at("e/z")) == b"x" and os.stat(at("e/z")).st_ino == ino
        assert not any(os.path.exists(at(n)) for n in "dxy")
    os.mkdir(two.a("f"))
    assert errno_of(os.rename, two.a("f"), two.a("e")) == "ENOTEMPTY"


def test_a_rename_takes_along_what_is_not_closed_yet(two, opened):
    put(two.a("f"), b"old")
    os.write(opened(two.a("tmp"), os.O_WRONLY | os.O_CREAT), b"new")
    os.rename(two.a("tmp"), two.a("f"))
    assert get(two.b("f")) == b"new"


def test_an_unlinked_file_goes_on_being_read_and_written(two, opened):
    data = noise(3 * MIB)
    fd = os.open(two.a("f"), os.O_RDWR | os.O_CREAT)
    reader = opened(two.a("f"), os.O_RDONLY)
    os.write(fd, data[:MIB])
    os.fsync(fd)
    os.unlink(two.a("f"))
    os.write(fd, data[MIB:])
    os.fsync(fd)
    os.fchmod(fd, 0o600)
    st = os.fstat(fd)
    assert (st.st_nlink, st.st_size, st.st_mode & 0o777) == (0, 3 * MIB, 0o600)
    os.close(fd)
    os.posix_fadvise(reader, 0, 0, os.POSIX_FADV_DONTNEED)
    assert os.pread(reader, 4 * MIB, 0) == data
    assert os.listdir(two.b()) == []


def test_a_removed_pipe_or_directory_that_is_open_keeps_its_attributes(
        two, opened):
    os.mkfifo(two.a("p"))
    os.mkdir(two.a("d"))
    pipe, folder = opened(two.a("p"), os.O_RDWR), opened(two.a("d"), 0)
    os.unlink(two.a("p"))
    os.rmdir(two.a("d"))
    os.write(pipe, b"x")
    assert os.read(pipe, 1) == b"x" and stat.S_ISFIFO(os.fstat(pipe).st_mode)
    assert os.fstat(folder).st_nlink == 0


def test_owner_mode_and_time_are_set(two):
    put(two.a("f"), b"x")
    os.symlink("f", two.a("l"))
    os.chown(two.a("f"), 12, 34)
    os.chmod(two.a("f"), 0o2640)
    os.lchown(two.a("l"), 56, -1)
    for ns in 0, -10**9, 1234567890123456789:
        for name in "f", "":
            os.utime(two.a(name), ns=(1, ns))
            assert os.stat(two.b(name)).st_mtime_ns == ns
    for at in two.a, two.b:
        st = os.stat(at("f"))
        assert (st.st_uid, st.st_gid, st.st_mode) == (12, 34, 0o102640)
        assert os.lstat(at("l")).st_uid == 56
    put(two.a("f"), b"y", "ab")
    assert abs(os.stat(two.b("f")).st_mtime - time.time()) < 60


@pytest.mark.parametrize("ns", [0, 1234567890123456789])
def test_a_time_set_before_the_close_outlives_commit_and_persist(two, ns):
    def seen(st):
        return st.st_ino, st.st_size, st.st_mtime_ns, st.st_ctime_ns, st.st_mode

    with open(two.a("f"), "wb", buffering=0) as f:
        f.write(b"abc")
        os.utime(f.fileno(), ns=(ns, ns))
        before = seen(os.fstat(f.fileno()))
    assert before[2] == ns and seen(os.stat(two.a("f"))) == before
    there = seen(os.stat(two.b("f")))
    assert there[:3] == before[:3]
    two.persist()
    two.cluster.fs("ls", "-f", two.path())
    assert seen(os.stat(two.a("f"))) == before
    assert seen(os.stat(two.b("f"))) == there


@pytest.mark.parametrize("change", ["open(p, 'ab').write(b'x')",
                                    "open(p, 'r+b').write(b'x')",
                                    "open(p, 'wb')", "os.truncate(p, 1)"])
def test_a_file_that_others_change_is_set_user_id_no_more(two, change):
    put(two.a("f"), b"program")
    os.chmod(two.a("f"), 0o6777)
    p = as_nobody("import os, sys; p = sys.argv[1]; " + change, two.a("f"))
    assert p.returncode == 0, p.stderr
    assert [os.stat(at("f")).st_mode for at in (two.a, two.b)] == [0o100777] * 2


def test_a_shared_mapping_is_committed_though_its_file_is_closed(two):
    put(two.a("f"), bytes(3 * 4096))
    fd = os.open(two.a("f"), os.O_RDWR)
    libc.mmap.restype = ctypes.c_void_p
    at = libc.mmap(None, 3 * 4096, mmap.PROT_READ | mmap.PROT_WRITE,
                   mmap.MAP_SHARED, fd, ctypes.c_int64(0))
    os.close(fd)
    ctypes.memmove(at + 5000, b"one", 3)
    assert get(two.a("f"))[5000:5003] == b"one"
    checked(libc.msync(ctypes.c_void_p(at), 3 * 4096, 4))
    assert get(two.b("f"))[5000:5003] == b"one"
    ctypes.memmove(at, b"two", 3)
    checked(libc.munmap(ctypes.c_void_p(at), 3 * 4096))
    wait_for("the commit at release", lambda: get(two.b("f"))[:3] == b"two")


def test_through_types_wait_for_the_storage(two, opened):
    two.cluster.fs("setWriteType", two.path(), "cache_through")
    put(two.a("f"), b"there")
    assert get(two.stored("f")) == b"there"
    opened(two.a("unwritten"), os.O_WRONLY | os.O_CREAT)
    os.rename(two.a("f"), two.a("g"))
    os.fsync(opened(two.a(), os.O_RDONLY))
    assert get(two.stored("g")) == b"there"
    assert not os.path.exists(two.stored("f"))


# who sees what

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
    """The kernel keeps a page locked that is written in part, and a commit over
    the version of another host drops all pages."""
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


def test_a_lock_by_such_a_descriptor_shows_writers_the_latest(two, opened):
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
        subprocess.run(["true"], check=True)  # closes what it has inherited
        assert get(two.b("f")) == b"old content"
    assert get(two.b("f")) == b"new"


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_so_they_do_while_a_shell_redirects_into_the_file(two, shell):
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


def test_a_write_past_the_page_cache_leaves_no_old_page(two):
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
        if i == 6:  # from now on a writer keeps one node for all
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
def test_an_append_behind_another_hosts_end_is_read_at_once(two, grown, size):
    """The kernel puts it into its pages at the end that it knew last."""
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


def test_appends_in_a_row_behind_another_hosts_end_are_read_at_once(two):
    """The next one locks the page at which the drop of the last one waits."""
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


def test_a_shared_log_is_read_at_once_by_who_appends(two):
    """Each fsync lays its line over that of the other host."""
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


def test_an_append_with_o_sync_is_read_behind_that_of_another_host(two):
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
end = time.monotonic() + 4
while time.monotonic() < end:
    os.write(fd, b"x" * random.choice((64, 64, 1024, 6400)))
"""


@pytest.mark.slow
def test_who_follows_a_log_of_two_hosts_reads_no_zeros(two):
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
        assert get(two.a("f"))[:3] == b"new"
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


def test_a_name_of_another_host_is_seen_in_a_directory_known_in_full(two):
    for i in range(3):
        put(two.a("mine%d" % i), b"")
        assert not os.path.exists(two.a("theirs%d" % i))
        put(two.b("theirs%d" % i), b"x")
        assert get(two.a("theirs%d" % i)) == b"x"
    os.rename(two.b("mine0"), two.b("moved"))
    assert not os.path.exists(two.a("mine0"))
    assert len(os.listdir(two.a())) == 6


# errors

def test_names_are_bytes_and_at_most_255(two):
    for name in b"\xff\xfe\n", b"n" * 255:
        put(os.path.join(two.a().encode(), name), name)
        assert get(os.path.join(two.b().encode(), name)) == name
    two.persist()
    assert sorted(os.listdir(two.stored().encode())) == [b"n" * 255,
                                                         b"\xff\xfe\n"]
    long = two.a("n" * 256)
    assert errno_of(put, long, b"") == "ENAMETOOLONG"
    assert errno_of(os.mkdir, long) == "ENAMETOOLONG"
    assert errno_of(os.rename, two.a("n" * 255), long) == "ENAMETOOLONG"


def test_other_mounts_give_erofs_and_exdev(two, workdir):
    for name in "ro", "rw":
        os.makedirs(os.path.join(workdir, name, "d"))
        put(os.path.join(workdir, name, "f"), b"theirs")
    two.cluster.fs("mount", two.path("ro"), "file://%s/ro" % workdir)
    two.cluster.fs("mount", "--writable", two.path("rw"),
                   "file://%s/rw" % workdir)
    f = two.a("ro/f")
    for call in [(open, f, "r+"), (open, f, "w"), (os.truncate, f, 0),
                 (open, two.a("ro/new"), "w"), (os.mkdir, two.a("ro/new")),
                 (os.symlink, "f", two.a("ro/new")), (os.unlink, f),
                 (os.rmdir, two.a("ro/d")), (os.rename, f, two.a("ro/new")),
                 (os.chmod, f, 0o600), (os.chown, f, 1, 1), (os.utime, f)]:
        assert errno_of(*call) == "EROFS", call
    assert get(f) == b"theirs"
    assert errno_of(os.rename, two.a("rw/f"), two.a("f")) == "EXDEV"
    assert errno_of(os.rename, two.a("rw"), two.a("moved")) == "EBUSY"
    for name in "ro", "rw":
        two.cluster.fs("unmount", two.path(name))


def test_a_file_has_4_tib_at_most(two, opened):
    fd = opened(two.a("f"), os.O_RDWR | os.O_CREAT)
    assert errno_of(os.pwrite, fd, b"x", 1 << 42) == "EFBIG"
    assert errno_of(os.ftruncate, fd, (1 << 42) + 1) == "EFBIG"
    assert errno_of(fallocate, fd, 0, 1 << 42, 1) == "EFBIG"
    os.write(fd, b"fine")
    os.fsync(fd)
    assert get(two.b("f")) == b"fine"


def test_a_quota_gives_edquot(two):
    two.cluster.fs("setWriteType", two.path(), "must_cache")
    two.cluster.fs("setQuota", two.path(), "1M")
    assert errno_of(put, two.a("f"), bytes(2 * MIB)) == "EDQUOT"
    os.unlink(two.a("f"))
    put(two.a("g"), b"fits")


def test_a_mountpoint_without_the_option_writes_nothing(two):
    put(two.a("f"), b"x")
    f = two.cluster.fuse_node("reader").at(two.name, "f")
    assert errno_of(open, f, "r+") == errno_of(os.unlink, f) == "EROFS"
    assert get(f) == b"x"
    put(two.a("f"), b"y")
    assert get(f) == b"y"


def test_bytes_that_are_lost_fail_the_close(clusters):
    c = clusters()
    (worker,), (node,) = c.start_writable_nodes(1, 1)
    put(node.at("f"), b"old")
    c.fs("persist", "/")
    fd = os.open(node.at("f"), os.O_WRONLY | os.O_TRUNC)
    os.write(fd, noise(16 * MIB))
    worker.kill()
    for where, names, _ in os.walk(worker.state):
        for name in [n for n in names if n.startswith("drafts-")]:
            shutil.rmtree(os.path.join(where, name))
    worker.restart()
    assert errno_of(os.fsync, fd) == "EIO"
    assert errno_of(os.write, fd, b"more") == "EIO"
    assert errno_of(os.close, fd) == "EIO"
    wait_for("the old version", lambda: os.stat(node.at("f")).st_size == 3)
    assert get(node.at("f")) == b"old"


# what it costs

def test_a_change_is_one_call_and_asks_nothing_first(clusters):
    c = clusters()
    master = c.master_node("--set", "master.http=127.0.0.1:0")
    c.worker_node("w")
    c.wait_workers(1)
    node = c.fuse_node("f", "-o", "writable")  # no storage: nothing persists

    def counts():
        return {**node.metrics("fuse"),
                "calls": master.metrics("master")["acached_rpcs_total"]}

    def costs(steps):
        began, before = time.monotonic(), counts()
        for i in range(100):
            steps(node.at("d/%d" % i))
        more = {k: v - before[k] for k, v in counts().items()}
        beats = 20 + 30 * (time.monotonic() - began)  # of the worker
        return (more["calls"] - beats) / 100, more

    def untar(path):
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
        for _ in range(5):
            os.write(fd, b"x" * 1000)
        os.utime(fd, (1, 1))
        os.fchown(fd, 0, 0)
        os.fchmod(fd, 0o644)
        os.close(fd)
        assert os.lstat(path).st_size == 5000

    def move(path):
        os.rename(path, path + "x")
        assert not os.path.exists(path) and os.path.exists(path + "x")

    os.mkdir(node.at("d"))
    calls, more = costs(untar)
    assert calls < 2.5  # create and commit
    assert more['acached_fuse_upcalls_total{kind="write"}'] == 500
    assert more['acached_fuse_upcalls_total{kind="getxattr"}'] <= 200
    assert costs(move)[0] < 1.5
    assert costs(lambda path: os.unlink(path + "x"))[0] < 1.5


def test_a_write_of_1_mib_is_one_up_call(two):
    before = two.count("upcalls_total")
    with open(two.a("f"), "wb", buffering=0) as f, mmap.mmap(-1, MIB) as pages:
        for _ in range(32):
            f.write(pages)
    assert two.count("upcalls_total") - before <= 32 + 12


@pytest.mark.slow
def test_many_open_files_take_little_memory(two, opened):
    memory = "/proc/%d/fd/6" % child_of(two.nodes[0])
    assert "memfd" in os.readlink(memory)
    before = os.stat(memory).st_blocks * 512
    fds = [opened(two.a(str(i)), os.O_RDWR | os.O_CREAT) for i in range(300)]
    for i, fd in enumerate(fds):
        os.write(fd, bytes([i % 251]) * MIB)
    assert os.stat(memory).st_blocks * 512 - before < 160 * MIB
    for i in 0, 150, 299:
        os.write(fds[i], b"more")
        os.fsync(fds[i])
        assert get(two.b(str(i))) == bytes([i % 251]) * MIB + b"more"
    for i in range(300):
        os.unlink(two.a(str(i)))


# the process of the mountpoint

def child_of(node):
    return acached.wait_for("a fuse child", lambda: node.child("fuse"))


@pytest.mark.slow
@pytest.mark.parametrize("kernel", ["resends", "does not resend"])
def test_a_child_that_is_killed_loses_nothing_and_does_nothing_twice(
        clusters, kernel):
    c = clusters()
    if kernel != "resends":
        env = c.env
        c.env = lambda **more: env(ACACHED_TEST_NO_RESEND="1", **more)
    a, b = c.start_writable_nodes()[1]
    over = threading.Event()
    want, failures, rounds = {}, [], [0] * 4

    def append():
        with open(a.at("log"), "ab", buffering=0) as f:
            for i in itertools.count():
                f.write(b"%d\n" % i)
                if i % 50 == 0:
                    os.fsync(f.fileno())
                want["log"] = want.get("log", b"") + b"%d\n" % i
                yield

    def overwrite():
        data = want["big"] = bytearray(8 * MIB)
        with open(a.at("big"), "wb", buffering=0) as f:
            f.truncate(len(data))
            for i in itertools.count():
                at, part = i * 700001 % (7 * MIB), bytes([i % 251]) * 900000
                assert os.pwrite(f.fileno(), part, at) == len(part)
                data[at:at + len(part)] = part
                time.sleep(0.01)
                yield

    def replace():
        for i in itertools.count():
            put(a.at("t" * 250), noise(5000, i), "xb")
            os.rename(a.at("t" * 250), a.at("c" * 250))
            want["c" * 250] = noise(5000, i)
            yield

    def make_and_remove():
        while True:
            os.mkdir(a.at("d"))
            os.symlink("x" * 1000, a.at("d/l"))
            os.unlink(a.at("d/l"))
            os.rmdir(a.at("d"))
            yield

    def run(i, steps):
        try:
            for _ in steps:
                rounds[i] += 1
                if over.is_set():
                    steps.close()
        except Exception as e:
            failures.append(e)

    threads = [threading.Thread(target=run, args=(i, f())) for i, f in
               enumerate([append, overwrite, replace, make_and_remove])]
    for t in threads:
        t.start()
    try:
        for _ in range(int(os.environ.get("POSIX_KILLS", 6))):
            before = list(rounds)
            wait_for("all go on", lambda: failures or all(
                now > was + 2 for now, was in zip(rounds, before)), 60, 0.001)
            os.kill(child_of(a), signal.SIGKILL)
    finally:
        over.set()
        for t in threads:
            t.join()
    assert not failures
    assert sorted(os.listdir(b.at())) == sorted(want)
    for name, data in want.items():
        assert get(b.at(name)) == get(a.at(name)) == data, name


def test_an_append_to_what_has_changed_in_the_storage_is_not_dropped(clusters):
    c = clusters()
    a, = c.start_writable_nodes(1, 1)[1]
    put(os.path.join(c.storage, "f"), b"old")
    assert os.stat(a.at("f")).st_size == 3
    put(os.path.join(c.storage, "f"), b"newer")
    assert errno_of(put, a.at("f"), b"+", "ab") == "ESTALE"
    wait_for("the new version", lambda: os.stat(a.at("f")).st_size == 5)
    put(a.at("f"), b"+", "ab")
    assert get(a.at("f")) == b"newer+"


def edit_at_random(rng, path, model, held):
    """Opens the file somehow, changes it and `model` alike, and compares."""
    flags = rng.choice([os.O_RDWR, os.O_RDWR | os.O_TRUNC, os.O_WRONLY,
                        os.O_WRONLY | os.O_APPEND, os.O_RDWR | os.O_APPEND])
    fd = os.open(path, flags)
    try:
        if flags & os.O_TRUNC:
            model.clear()
        for _ in range(rng.randrange(6)):
            at, data = rng.randrange(100000), rng.randbytes(rng.randrange(9000))
            what = rng.randrange(6)
            if what == 0:
                os.ftruncate(fd, at)
                model[:] = model[:at].ljust(at, b"\0")
            elif what == 1 and flags & os.O_RDWR and at < len(model):
                data = data[:len(model) - at]
                with mmap.mmap(fd, 0) as m:
                    m[at:at + len(data)] = model[at:at + len(data)] = data
            elif what == 2:
                os.fsync(fd)
            elif flags & os.O_APPEND:
                os.write(fd, data)
                model += data
            elif data:
                os.pwrite(fd, data, at)
                model[:] = model.ljust(at, b"\0")
                model[at:at + len(data)] = data
            assert os.fstat(fd).st_size == len(model)
            if rng.randrange(3) == 0:
                assert get(path) == model
            if held is not None:
                assert os.pread(held, MIB, 0) == model
    finally:
        os.close(fd)


@pytest.mark.slow
def test_hosts_take_turns_at_a_file_while_their_children_are_killed(clusters):
    nodes = clusters().start_writable_nodes()[1]
    rng = random.Random(int(os.environ.get("POSIX_SEED", 1)))
    model = bytearray()
    held = [None, None]  # a descriptor for writing that stays open
    put(nodes[0].at("f"), b"")
    killer = None
    for i in range(int(os.environ.get("POSIX_TURNS", 100))):
        k = rng.randrange(2)
        path = nodes[k].at("f")
        if i % 25 == 10:
            killer = threading.Timer(rng.random() / 100, os.kill,
                                     (child_of(nodes[k]), signal.SIGKILL))
            killer.start()
        if rng.randrange(8) == 0:
            held[k] = (os.open(path, os.O_RDWR) if held[k] is None else
                       os.close(held[k]))
        edit_at_random(rng, path, model, held[k])
        if rng.randrange(2):
            there = nodes[rng.randrange(2)].at("f")
            assert os.stat(there).st_size == len(model), i
            assert get(there) == model, i
    killer.join()
    for fd in held:
        if fd is not None:
            os.close(fd)


def test_an_unmount_waits_for_the_commit_of_a_mapping(clusters):
    c = clusters()
    (worker,), (a, b) = c.start_writable_nodes()
    put(a.at("f"), b"old")
    fd = os.open(a.at("f"), os.O_RDWR)
    libc.mmap.restype = ctypes.c_void_p
    at = libc.mmap(None, 3, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED,
                   fd, ctypes.c_int64(0))
    os.close(fd)
    ctypes.memmove(at, b"new", 3)
    worker.signal(signal.SIGSTOP)
    checked(libc.munmap(ctypes.c_void_p(at), 3))
    checked(libc.umount(a.mountpoint.encode()))
    assert a.started.process.poll() is None
    worker.signal(signal.SIGCONT)
    assert a.started.process.wait(20) == 0
    assert get(b.at("f")) == b"new"


def test_a_stop_commits_what_is_dirty(clusters):
    c = clusters()
    a, b = c.start_writable_nodes()[1]
    holder = subprocess.Popen(
        [sys.executable, "-c", "import os, sys; os.write(os.open(sys.argv[1], "
         "os.O_WRONLY | os.O_CREAT), b'dirty'); print(flush=True); input()",
         a.at("f")], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        holder.stdout.readline()
        assert get(b.at("f")) == b""
        a.started.process.terminate()
        assert a.started.process.wait(20) == 0
        assert get(b.at("f")) == b"dirty"
    finally:
        holder.kill()
        holder.communicate()
