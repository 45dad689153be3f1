"""Races between hosts in calls that the kernel does not retry after ESTALE, or
has retried already.  They must end as on a local disk, and not with ESTALE."""

import contextlib
import itertools
import os
import signal
import stat
import tempfile

import acached
import pytest
from fileio import ACCESS, acl, put
from races import race

ANN, BOB = 4001, 4002
numbers = itertools.count()


@pytest.fixture(scope="module")
def shared(program):
    cluster = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        cluster.start_writable_nodes(1, 0)
        # A change does not wait for a mountpoint whose kernel caches names for
        # 600 s.
        yield [cluster.fuse_node(name, "-o", "writable,acl", "--set",
                                 "fuse.attr-ttl=" + ttl)
               for name, ttl in (("a", "100ms"), ("b", "100ms"),
                                 ("c", "600s"))]
    finally:
        cluster.remove()


@pytest.fixture
def dirs(shared):
    """A new directory, as a path on each of the three mountpoints."""
    name = "d%d" % next(numbers)
    os.mkdir(shared[0].at(name))
    os.chmod(shared[0].at(name), 0o777)
    return [node.at(name) for node in shared]


def creator(uid, mode, flags=0, check=lambda st: None):
    """An action that opens a lock file as user `uid`, and removes it."""
    def create(directory, i):
        if not i:
            os.chdir(directory)
            os.umask(0)
            os.setgroups([])
            os.setgid(uid)
            os.setuid(uid)
        fd = os.open("f", os.O_CREAT | os.O_RDWR | flags, mode)
        try:
            return check(os.fstat(fd))
        finally:
            os.close(fd)
            with contextlib.suppress(FileNotFoundError):
                os.unlink("f")
    return create


def test_root_opens_the_private_file_that_a_user_has_just_created(dirs):
    def check(st):
        return st.st_uid != ANN and "opened the file of root"

    user = creator(ANN, 0o600, check=check)

    def try_create(directory, i):
        with contextlib.suppress(PermissionError):
            return user(directory, i)

    a, b, _ = dirs
    assert race((try_create, a, 0), (creator(0, 0o600), b, 1000)) == {"ok"}


@pytest.mark.parametrize("bits", [6, 4], ids=["grants", "denies"])
def test_the_acl_of_a_file_that_was_just_created_decides(dirs, bits):
    """If the ACL denies, the mode alone would let Bob in."""
    def check(st):
        return bits == 4 and st.st_uid != BOB and "opened Ann's file"

    def entry(tag, perm, who=0xffffffff):
        return (tag.to_bytes(2, "little") + perm.to_bytes(2, "little") +
                who.to_bytes(4, "little"))

    a, b, _ = dirs
    os.setxattr(a, "system.posix_acl_default", b"\2\0\0\0" + entry(1, 6) +
                entry(2, 6, ANN) + entry(2, bits, BOB) + entry(4, 0) +
                entry(16, 6) + entry(32, 0 if bits == 6 else 6))
    seen = race((creator(ANN, 0o666), a, 0),
                (creator(BOB, 0o666, check=check), b, 200))
    assert seen - ({"create: EACCES"} if bits == 4 else set()) == {"ok"}


def test_truncating_a_file_that_was_just_created_clears_set_user_id(dirs):
    def check(st):
        return st.st_mode & stat.S_ISUID and "still set-user-ID"

    a, b, _ = dirs
    assert race((creator(ANN, 0o4666), a, 0),
                (creator(BOB, 0o666, os.O_TRUNC, check), b, 200)) == {"ok"}


@pytest.mark.parametrize("mode", ["r+b", "ab"])
def test_many_programs_open_a_file_that_another_host_changes(dirs, mode):
    def change(directory, i):
        if i % 4:
            put(directory + "/f", b"x", mode)
        else:
            put(directory + "/new", b"x")
            os.replace(directory + "/new", directory + "/f")

    def open_to_write(directory, _):
        os.close(os.open(directory + "/f", os.O_RDWR))

    def hold(directory, i, fds=[]):  # noqa: B006
        fds.append(os.open(directory + "/f", os.O_RDONLY))
        if i > 8:
            os.close(fds.pop(0))

    a, _, c = dirs
    put(a + "/f", b"x")
    assert race((change, a, 400), (hold, c, 0),
                *[(open_to_write, c, 0)] * 4) == {"ok"}


def test_fstat_of_a_path_descriptor_while_the_kernel_has_the_name(dirs):
    a, _, c = dirs
    put(a + "/f", b"old")
    fd = os.open(c + "/f", os.O_PATH)
    try:
        os.unlink(a + "/f")
        acached.wait_for("the removal", lambda: os.fstat(fd).st_nlink == 0, 10)
        assert not os.path.exists(c + "/f")
    finally:
        os.close(fd)


def test_a_listing_continues_after_a_moved_entry_and_a_restart(shared, dirs):
    """The long names do not fit into one getdents(2)."""
    a, b, _ = dirs
    names = ["%0200d" % i for i in range(200)]
    os.mkdir(a + "/in")
    for name in names:
        os.mknod(a + "/in/" + name)
    seen = []
    for entry in os.scandir(b + "/in"):
        if not seen:
            old = shared[1].child("fuse")
            os.kill(old, signal.SIGKILL)
            acached.wait_for("a new fuse process", lambda old=old: shared[
                1].child("fuse") not in (None, old))
        seen.append(entry.name)
        os.rename(a + "/in/" + entry.name, a + "/" + entry.name)
    assert sorted(seen) == names


def test_a_removed_open_file_keeps_its_acl(dirs):
    a, b, _ = dirs
    put(a + "/f", b"old")
    os.setxattr(a + "/f", ACCESS, acl(BOB, 6))
    with open(b + "/f", "rb") as f:
        os.unlink(a + "/f")
        assert os.fstat(f.fileno()).st_nlink == 0
        assert os.getxattr(f.fileno(), ACCESS) == acl(BOB, 6)
        put(a + "/same", b"")
        os.setxattr(a + "/same", ACCESS, acl(BOB, 6))
        os.chmod(a + "/same", 0o600)
        os.fchmod(f.fileno(), 0o600)
        assert os.getxattr(f.fileno(), ACCESS) == \
            os.getxattr(a + "/same", ACCESS)
