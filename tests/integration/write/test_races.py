"""Races between mountpoints on one name end as they do on a local disk, and
never with ESTALE."""

import contextlib
import ctypes
import errno
import fcntl
import itertools
import os
import tempfile
import threading

import acached
import pytest
from fileio import get, put
from races import content, race, save

numbers = itertools.count()


@pytest.fixture(scope="module")
def shared(program):
    cluster = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        cluster.start_writable_nodes(1, 0)
        # A short TTL, because most tests wait once for the kernel to drop a
        # name.
        yield cluster, [cluster.fuse_node(name, "-o", "writable", "--set",
                                          "fuse.attr-ttl=400ms")
                        for name in "abc"]
        cluster.stop()
    finally:
        cluster.remove()


@pytest.fixture
def dirs(shared):
    """A new directory, as a path on each of the three mountpoints."""
    name = "d%d" % next(numbers)
    os.mkdir(shared[1][0].at(name))
    return [node.at(name) for node in shared[1]]


def overwrite(directory, i):
    put(directory + "/f", content(i))


def load(directory, _):
    os.stat(directory + "/f")
    with open(directory + "/f", "rb") as f:
        data = f.read()
        if data != content(data[0]) or \
                os.fstat(f.fileno()).st_size != len(data):
            return "wrong bytes"


@pytest.mark.parametrize("write_type", ["async_through", "through"])
def test_a_file_that_is_saved_by_rename_is_always_read(shared, dirs,
                                                       write_type):
    a, b, c = dirs
    shared[0].fs("setWriteType", "/" + os.path.basename(a), write_type)
    save(a, 0)
    assert race((save, a, 100), (load, a, 0), (load, b, 0),
                (load, c, 0)) == {"ok"}


def test_a_file_that_is_overwritten_is_always_read(dirs):
    a, b, c = dirs
    overwrite(a, 0)
    assert race((overwrite, a, 100), (load, b, 0), (load, c, 0)) == {"ok"}


def test_creating_a_name_that_others_create_and_remove_succeeds(dirs):
    def create(directory, i):
        mode = [os.O_RDWR, os.O_WRONLY | os.O_TRUNC, os.O_WRONLY | os.O_APPEND]
        fd = os.open(directory + "/f", os.O_CREAT | mode[i % 3])
        try:
            os.write(fd, b"x")
            os.fstat(fd)
            os.fchmod(fd, 0o600)
        finally:
            os.close(fd)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(directory + "/f")

    assert race(*[(create, d, 100) for d in dirs]) == {"ok"}


def test_a_name_that_is_renamed_over_can_always_be_changed(dirs):
    def change(directory, _):
        path = directory + "/f"
        os.close(os.open(path, os.O_RDWR))
        os.chmod(path, 0o640)
        os.utime(path)
        os.setxattr(path, "user.a", b"1")
        os.listxattr(path)
        os.truncate(path, 10)

    a, b, c = dirs
    save(a, 0)
    assert race((save, a, 0), (change, b, 30), (change, c, 30)) == {"ok"}


def test_appends_are_kept_while_readers_hold_older_versions(dirs):
    def append(directory, _):
        put(directory + "/f", b"12345678", "ab")

    def read(directory, _):
        if get(directory + "/f").replace(b"12345678", b""):
            return "wrong bytes"

    a, b, _ = dirs
    put(a + "/f", b"")
    assert race((append, a, 60), (append, b, 60), (read, a, 0),
                (read, b, 0)) == {"ok"}
    assert get(a + "/f") == b"12345678" * 120


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_symbolic_link_that_is_replaced_can_always_be_followed(dirs):
    def relink(directory, i):
        temporary = "%s/tmp%d" % (directory, os.getpid())
        os.symlink("v%d" % (i % 2), temporary)
        os.replace(temporary, directory + "/f")

    def follow(directory, _):
        os.readlink(directory + "/f")
        get(directory + "/f")

    a, b, c = dirs
    put(a + "/v0", b"0")
    put(a + "/v1", b"1")
    relink(a, 0)
    assert race((relink, a, 2), (relink, a, 2), (relink, b, 2),
                (follow, c, 0)) == {"ok"}


def test_a_removed_directory_is_empty_and_takes_no_names(dirs):
    a, b, _ = dirs
    os.mkdir(a + "/d")
    fd = os.open(b + "/d", os.O_RDONLY)
    os.rmdir(a + "/d")
    assert os.fstat(fd).st_nlink == 0
    assert os.listdir(fd) == []
    for call in (lambda: os.stat("x", dir_fd=fd),
                 lambda: os.mkdir("x", dir_fd=fd),
                 lambda: os.open("x", os.O_CREAT | os.O_RDWR, dir_fd=fd)):
        with pytest.raises(FileNotFoundError):
            call()
    os.close(fd)


def test_a_path_may_lead_through_two_removed_directories(dirs):
    """O_PATH holds a directory as a working directory does.  The kernel retries
    a call only once, so only one of the two may answer ESTALE."""
    a, b, _ = dirs
    os.makedirs(a + "/d/e")
    fd = os.open(b + "/d/e", os.O_PATH)
    os.rmdir(a + "/d/e")
    os.rmdir(a + "/d")
    assert os.stat("..", dir_fd=fd).st_nlink == 0
    with pytest.raises(FileNotFoundError):
        os.open("../x", os.O_RDONLY, dir_fd=fd)
    os.close(fd)


@pytest.mark.parametrize("flags", [os.O_RDONLY, os.O_RDWR, os.O_PATH],
                         ids=["reading", "writing", "path"])
def test_a_file_has_no_links_once_another_host_has_removed_it(dirs, flags):
    a, b, _ = dirs
    for name in ("removed", "renamed over", "written"):
        put(os.path.join(a, name), b"old")
    fds = {name: os.open(os.path.join(b, name), flags)
           for name in os.listdir(b)}
    put(a + "/new", b"new")
    os.rename(a + "/new", a + "/renamed over")
    put(a + "/written", b"new")
    # Last, because O_PATH does not keep its bytes for more than a few seconds.
    os.unlink(a + "/removed")
    assert {name: os.fstat(fd).st_nlink for name, fd in fds.items()} == \
        {"removed": 0, "renamed over": 0, "written": 1}
    again = "/proc/self/fd/%d" % fds["removed"]
    assert get(again) == b"old"
    os.chmod(again, 0o600)
    with open(again, "r+b") as f:
        f.write(b"b")
        f.flush()
        assert os.pread(f.fileno(), 9, 0) == b"bld"
        assert os.fstat(f.fileno()).st_mode & 0o777 == 0o600
    for fd in fds.values():
        os.close(fd)
    assert sorted(os.listdir(a)) == ["renamed over", "written"]


def test_a_version_that_was_replaced_after_its_lookup_is_opened(dirs):
    """O_PATH separates the lookup from the open."""
    a, b, _ = dirs
    save(a, 0)
    found = os.open(b + "/f", os.O_PATH)
    save(a, 1)
    assert get(b + "/f") == content(1)
    again = "/proc/self/fd/%d" % found
    assert os.stat(again).st_size == len(content(0))
    assert get(again) == content(0)
    with pytest.raises(OSError) as e:
        os.getxattr(again, "user.acached.persistence")
    assert e.value.errno == errno.ENODATA
    os.close(found)


@pytest.mark.parametrize("changer", [0, 1], ids=["other-host", "same-host"])
def test_a_new_writer_reads_a_file_that_only_the_storage_had(shared, dirs,
                                                             changer):
    """No worker knows of the open when the file is renamed over.  The file is
    also too young to be cached, and names are not leased where other hosts
    write."""
    cluster, name = shared[0], os.path.basename(dirs[0])
    cluster.fs("setWriteType", "/" + name, "through")
    save(dirs[0], 0)
    os.stat(dirs[1] + "/f")
    put(dirs[0] + "/f", content(1))
    acached.wait_for("the draft to go", lambda: not cluster.fs(
        "free", "/" + name, check=False).returncode and
        os.getxattr(dirs[0] + "/f", "user.acached.cached") == b"none")
    fd = os.open(dirs[1] + "/f", os.O_RDWR)
    save(dirs[changer], 2)
    cluster.fs("persist", "/" + name)
    assert os.pread(fd, 1 << 20, 0) == content(1)
    os.close(fd)


def test_a_rename_shows_the_file_that_it_has_moved(shared, dirs):
    """Another host swaps the source while the kernel has its name cached."""
    a, b, _ = dirs
    put(a + "/x", b"x")
    put(a + "/y", b"yy")
    at_cwd, exchange = -100, 2
    swap = threading.Thread(target=ctypes.CDLL(None).renameat2, args=(
        at_cwd, (a + "/x").encode(), at_cwd, (a + "/y").encode(), exchange))
    assert get(b + "/x") == b"x"
    swap.start()
    acached.wait_for("the swap", lambda: shared[0].fs(
        "cat", "/%s/x" % os.path.basename(a)).stdout == "yy", 10)
    os.rename(b + "/x", b + "/z")
    assert get(b + "/z") == b"yy"
    swap.join()


@contextlib.contextmanager
def lock_and_remove(path):
    """A lock file that its holder removes.  A waiter must see from st_nlink
    that it has locked an unlinked file."""
    while True:
        fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX)
            if os.fstat(fd).st_nlink:
                yield
                os.unlink(path)
                return
        finally:
            os.close(fd)


def lock_by_package(path):
    import filelock
    return filelock.FileLock(path)


@pytest.mark.parametrize("lock", [lock_and_remove, lock_by_package])
def test_a_lock_file_has_one_holder(dirs, lock):
    if lock is lock_by_package:
        pytest.importorskip("filelock", reason="python3-filelock is missing")

    def count(directory, _):
        with lock(directory + "/lock"):
            put(directory + "/n", b"%d" % (int(get(directory + "/n")) + 1))

    put(dirs[0] + "/n", b"0")
    assert race(*[(count, d, 15) for d in dirs + dirs[:1]]) == {"ok"}
    assert get(dirs[1] + "/n") == b"60"
