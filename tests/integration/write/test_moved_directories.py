"""Calls through a directory that another host has moved end as on a local disk,
although the kernel still has the directory under its old parent."""

import contextlib
import ctypes
import itertools
import os
import random
import tempfile
import time

import acached
import pytest
from fileio import get, put
from races import OwnPidNamespace, race

numbers = itertools.count()
callers = pytest.mark.parametrize("caller", ["visible", "hidden"])


@pytest.fixture(scope="module")
def shared(program):
    cluster = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    options = ("-o", "writable", "--set", "fuse.attr-ttl=100ms")
    try:
        cluster.start_writable_nodes(1, 0)
        yield {"a": cluster.fuse_node("a", *options),
               "visible": cluster.fuse_node("visible", *options),
               "hidden": cluster.fuse_node("hidden", *options,
                                           host=OwnPidNamespace),
               "long_ttl": cluster.fuse_node("long_ttl", "-o", "writable",
                                             "--set", "fuse.attr-ttl=10s",
                                             host=OwnPidNamespace)}
    finally:
        cluster.remove()


@pytest.fixture
def dirs(shared):
    """A new queue with the job todo/x, as a path on each mountpoint."""
    name = "d%d" % next(numbers)
    for path in ("todo/x", "running", "done"):
        os.makedirs(shared["a"].at(name, path))
    put(shared["a"].at(name, "todo/x/f"), b"job")
    return {key: node.at(name) for key, node in shared.items()}


def move(top, old, new):
    os.rename(os.path.join(top, old), os.path.join(top, new))


@callers
@pytest.mark.parametrize("seen", ["read", "listed", "moved"])
def test_a_directory_that_another_host_has_moved_is_moved_on(dirs, caller,
                                                             seen):
    a, b = dirs["a"], dirs[caller]
    if seen == "read":
        get(b + "/todo/x/f")
    elif seen == "listed":
        os.listdir(b + "/todo")
    else:
        move(b, "todo/x", "running/x")
        move(b, "running/x", "todo/x")
    move(a, "todo/x", "running/x")
    move(b, "running/x", "done/x")
    assert get(b + "/done/x/f") == get(a + "/done/x/f") == b"job"
    assert os.listdir(b + "/todo") == os.listdir(b + "/running") == []


@callers
def test_a_moved_directory_is_moved_back(dirs, caller):
    """The rename holds the lock of the old parent."""
    a, b = dirs["a"], dirs[caller]
    get(b + "/todo/x/f")
    move(a, "todo/x", "running/x")
    move(b, "running/x", "todo/x")
    assert get(b + "/todo/x/f") == b"job"


def test_a_moved_directory_is_moved_back_without_a_path_walk(dirs):
    """With descriptors and cached attributes, the kernel's retry takes the lock
    of the old parent again at once, unless the fuse process delays it."""
    a, b = dirs["a"], dirs["long_ttl"]
    todo = os.open(b + "/todo", os.O_PATH)
    running = os.open(b + "/running", os.O_PATH)
    try:
        for _ in range(3):
            get(b + "/todo/x/f")
            move(a, "todo/x", "running/x")
            os.rename("x", "x", src_dir_fd=running, dst_dir_fd=todo)
            assert get(a + "/todo/x/f") == b"job"
    finally:
        os.close(todo)
        os.close(running)


def test_a_rename_stops_waiting_for_its_own_lock(dirs):
    """Without the old dentry, the first attempt continues.  Its permission
    check waits for an invalidation that needs the rename's lock."""
    a, b = dirs["a"], dirs["hidden"]
    get(b + "/todo/x/f")
    move(a, "todo/x", "running/x")
    assert not os.path.exists(b + "/todo/x")
    began = time.monotonic()
    move(b, "running/x", "todo/x")
    assert time.monotonic() - began < 20  # 2 s on an idle machine
    assert get(a + "/todo/x/f") == b"job"


def test_a_moved_directory_with_an_open_file_is_moved_on(dirs):
    a, b = dirs["a"], dirs["visible"]
    with open(b + "/todo/x/f", "r+b", buffering=0) as f:
        for old, new in (("todo", "running"), ("done", "running")):
            move(a, old + "/x", new + "/x")
            move(b, new + "/x", "done/x")
        f.write(b"J")
    assert get(a + "/done/x/f") == b"Job"


def test_a_working_directory_follows_a_move(dirs):
    a, b = dirs["a"], dirs["visible"]
    with contextlib.chdir(b + "/todo/x"):
        move(a, "todo/x", "running/x")
        os.stat("f")
        move(b, "running/x/f", "running/x/g")
        assert not os.path.exists("f") and get("g") == b"job"
        assert os.listdir(b + "/running/x") == ["g"]
        assert os.getcwd() == b + "/running/x"


@pytest.mark.parametrize("how", ["created", "exchanged"])
def test_a_working_directory_under_the_old_name_stays(dirs, how):
    a, b = dirs["a"], dirs["visible"]
    get(b + "/todo/x/f")
    if how == "created":
        move(a, "todo/x", "running/x")
        os.mkdir(b + "/todo/x")
    else:
        os.mkdir(b + "/running/x")
        at_cwd, exchange = -100, 2
        assert not ctypes.CDLL(None).renameat2(
            at_cwd, (b + "/running/x").encode(), at_cwd,
            (b + "/todo/x").encode(), exchange)
    with contextlib.chdir(b + "/todo/x"):
        assert get(b + "/running/x/f") == b"job"
        assert os.getcwd() == b + "/todo/x"


@callers
def test_a_moved_directory_is_read_during_other_renames(dirs, caller):
    def rename(top, _):
        move(top, "done/g", "g")
        move(top, "g", "done/g")

    def read(top, i):
        if i % 2:
            move(a, "running/x", "todo/x")
        else:
            move(a, "todo/x", "running/x")
        get(top + ("/todo/x/f" if i % 2 else "/running/x/f"))

    a, b = dirs["a"], dirs[caller]
    get(b + "/todo/x/f")
    put(b + "/done/g", b"")
    assert race((rename, b, 0), (read, b, 4)) == {"ok"}


@pytest.mark.long
@pytest.mark.timeout(600)
def test_two_hosts_move_directories_with_open_files_at_random(dirs):
    rng, hosts = random.Random(1), [dirs["a"], dirs["visible"]]
    parents = dict.fromkeys("01234")  # None is the top
    files = []

    def at(name):
        return at(parents[name]) + name + "/" if name else "/"

    for name in parents:
        os.mkdir(hosts[0] + at(name))
        put(hosts[0] + at(name) + "f", name.encode())
    for _ in range(300):
        host, name = rng.choice(hosts), rng.choice(list(parents))
        parent, choice = rng.choice([None, *parents]), rng.random()
        if choice < 0.5 and not at(parent).startswith(at(name)):
            os.rename(host + at(name), host + at(parent) + name)
            parents[name] = parent
        elif choice < 0.7:
            files.append(os.open(host + at(name) + "f", os.O_RDONLY))
            assert os.read(files[-1], 9) == name.encode()
        elif choice < 0.9 and files:
            os.close(files.pop(rng.randrange(len(files))))
        else:
            assert set(os.listdir(host + at(name))) == {
                "f", *(n for n in parents if parents[n] == name)}
    for fd in files:
        os.close(fd)
