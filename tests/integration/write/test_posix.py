"""Each system call that writes, and each errno that it can return, on real
mountpoints.  The storage is a directory."""

import ctypes
import mmap
import os
import random
import shutil
import socket
import stat
import subprocess
import sys
import time

import kernels
import pytest
from acached import wait_for
from fileio import MIB, errno_of, get, noise, put
from syscalls import (COLLAPSE_RANGE, EXCHANGE, KEEP_SIZE, NOREPLACE,
                      PUNCH_HOLE, ZERO_RANGE, checked, fallocate, libc, rename2)


def as_nobody(code, *args):
    if os.geteuid():
        pytest.skip("only root becomes another user")
    return subprocess.run([sys.executable, "-c", code, *args], user=65534,
                          group=65534, extra_groups=[], text=True,
                          capture_output=True, timeout=30)


# the calls

@pytest.mark.parametrize("size", [0, 1, 4097, 5 * MIB + 3])
def test_a_closed_file_is_on_every_host_and_then_in_the_storage(two, size):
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
    if kernels.RUNNING >= (5, 14):  # Older kernels refuse it themselves.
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


def test_a_rename_commits_data_that_is_not_closed_yet(two, opened):
    put(two.a("f"), b"old")
    os.write(opened(two.a("tmp"), os.O_WRONLY | os.O_CREAT), b"new")
    os.rename(two.a("tmp"), two.a("f"))
    assert get(two.b("f")) == b"new"


def test_a_rename_commits_a_file_that_another_host_has_renamed(two, opened):
    """The writer's host last saw another file under the name "f"."""
    put(two.a("f"), b"other")
    put(two.a("tmp"), b"old")
    os.write(opened(two.a("tmp"), os.O_WRONLY), b"new")
    os.rename(two.b("tmp"), two.b("f"))
    os.rename(two.a("f"), two.a("published"))
    assert get(two.b("published")) == b"new"


def test_an_unlinked_file_can_still_be_read_and_written(two, opened):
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


@pytest.mark.root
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
def test_a_change_by_another_user_clears_set_user_id(two, change):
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
    wait_for("the commit at release", lambda: get(two.b("f"))[:3] == b"two", 10)


def test_through_types_wait_for_the_storage(two, opened):
    two.cluster.fs("setWriteType", two.path(), "cache_through")
    put(two.a("f"), b"there")
    assert get(two.stored("f")) == b"there"
    opened(two.a("unwritten"), os.O_WRONLY | os.O_CREAT)
    os.rename(two.a("f"), two.a("g"))
    os.fsync(opened(two.a(), os.O_RDONLY))
    assert get(two.stored("g")) == b"there"
    assert not os.path.exists(two.stored("f"))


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


@pytest.mark.root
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


def test_a_file_is_limited_to_4_tib(two, opened):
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
    wait_for("the old version", lambda: os.stat(node.at("f")).st_size == 3, 10)
    assert get(node.at("f")) == b"old"
