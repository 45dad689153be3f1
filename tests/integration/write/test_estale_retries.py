"""The kernel's retry after ESTALE loses no write and skips no permission check,
also for callers whose process IDs the mountpoint cannot see."""

import concurrent.futures
import contextlib
import itertools
import os
import socket
import subprocess
import tempfile

import acached
import kernels
import library
import pytest
from fileio import errno_of, get, put
from races import OwnPidNamespace, content, race, save

TEAM = 4100
numbers = itertools.count()


class Untraced:
    """A `host` that sees thread IDs but no system calls, as under Yama."""
    address = "127.0.0.1"

    @staticmethod
    def argv(argv):
        return ["env", "ACACHED_TEST_NO_PROC_SYSCALL=1", *argv]


@pytest.fixture(scope="module")
def shared(program):
    cluster = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    # A change does not wait for a mountpoint whose kernel caches names this
    # long.
    long_ttl = ("-o", "writable", "--set", "fuse.attr-ttl=600s")
    try:
        cluster.start_writable_nodes(1, 0)
        yield cluster, {
            "a": cluster.fuse_node("a", "-o", "writable", "--set",
                                   "fuse.attr-ttl=400ms"),
            "squash": cluster.fuse_node("squash", "-o", "writable,root_squash"),
            "visible": cluster.fuse_node("visible", *long_ttl),
            "untraced": cluster.fuse_node("untraced", *long_ttl, host=Untraced),
            "hidden": cluster.fuse_node("hidden", *long_ttl,
                                        host=OwnPidNamespace)}
    finally:
        cluster.remove()


@pytest.fixture
def dirs(shared):
    """A new directory, as a path on each mountpoint."""
    name = "d%d" % next(numbers)
    os.mkdir(shared[1]["a"].at(name))
    return {key: node.at(name) for key, node in shared[1].items()}


def replace(path, data):
    put(path + ".new", data)
    os.replace(path + ".new", path)


@pytest.mark.parametrize("caller, kind", [
    *itertools.product(["visible", "hidden"], ["file", "read", "listed"]),
    *itertools.product(["visible", "untraced"], [
        "written", "link", "listed link", "pipe", "hard link"]),
    ("visible", "directory")])
@pytest.mark.parametrize("new", ["todo/task.mine", "running/task"])
def test_only_one_host_renames_a_file(dirs, caller, kind, new):
    """The loser's kernel still has the old name when it looks up the new."""
    a, b = dirs["a"], dirs[caller]
    task = "/todo/task"
    for name in "/todo", "/running":
        os.mkdir(b + name)
    if kind in ("link", "listed link"):
        os.symlink("target", b + task)
    elif kind == "pipe":
        os.mkfifo(b + task)
    elif kind == "hard link":
        put(b + "/source", b"1")
        os.link(b + "/source", b + task)
    elif kind == "directory":
        os.mkdir(b + task)
    else:
        put(b + task, b"1")  # The kernel would not cache a new name of a's.
    with contextlib.ExitStack() as stack:
        os.lstat(b + task)
        if kind in ("read", "written"):
            f = stack.enter_context(
                open(b + task, "rb" if kind == "read" else "r+b", buffering=0))
        os.rename(a + task, f"{a}/{new}")
        if kind.startswith("listed"):
            os.listdir(os.path.dirname(f"{b}/{new}"))
        with pytest.raises(FileNotFoundError):
            os.rename(b + task, f"{b}/{new}")
        if kind in ("read", "written"):
            assert f.read() == b"1"
            with open(f"{b}/{new}", "ab") as log:
                log.write(b"2")
            acached.wait_for("the append", lambda: f.read() == b"2", 60)
    os.rename(f"{b}/{new}", b + "/done")
    assert os.lstat(b + "/done").st_ino == os.lstat(a + "/done").st_ino


def test_a_thread_loses_one_directory_after_another(dirs):
    a, b = dirs["a"], dirs["untraced"]
    tasks = ["/task-%d" % i for i in range(3)]
    for task in tasks:
        os.mkdir(b + task)
    for task in tasks:
        os.rename(a + task, a + task + ".running")
    for task in tasks:
        with pytest.raises(FileNotFoundError):
            os.rename(b + task, b + task + ".running")


@pytest.mark.parametrize("caller", ["untraced", "hidden"])
def test_a_path_may_have_several_new_names(dirs, caller):
    """The kernel retries an open only once."""
    a, b = dirs["a"], dirs[caller]
    os.makedirs(b + "/d/e")
    put(b + "/d/f", b"data")
    os.symlink("../f", b + "/d/e/link")
    for path in "/d/e/link", "/d/e", "/d":
        os.rename(a + path, a + path + "2")
    assert get(b + "/d2/e2/link2") == b"data"


def test_a_rename_onto_a_hard_link_does_nothing(dirs):
    a, b = dirs["a"], dirs["untraced"]
    put(b + "/one", b"data")
    os.link(b + "/one", b + "/two")
    os.rename(a + "/two", a + "/three")
    os.rename(b + "/one", b + "/three")
    assert os.path.samefile(b + "/one", b + "/three")
    assert sorted(os.listdir(a)) == ["one", "three"]


def bind(path):
    with socket.socket(socket.AF_UNIX) as s:
        s.bind(path)


def errno_in_new_thread(call, *args):
    """A thread that has just had ESTALE would not get it again."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        return pool.submit(errno_of, call, *args).result()


needs_proc = pytest.mark.skipif(not kernels.has("PROC_SYSCALL"),
                                reason="needs /proc/PID/syscall")
CREATE = {
    "link": lambda path: os.link(os.path.dirname(path) + "/source", path),
    "symlink": lambda path: os.symlink("target", path),
    "mkdir": os.mkdir,
    "mkfifo": os.mkfifo,
    "bind": bind,
    "open": lambda path: os.open(path, os.O_CREAT | os.O_EXCL)}


@needs_proc
@pytest.mark.parametrize("call", CREATE)
@pytest.mark.parametrize("kind", ["link", "symlink", "mkdir", "mkfifo"])
def test_a_name_is_taken_after_another_host_renames_onto_it(dirs, kind, call):
    """Of these calls, the kernel retries only open if the lookup of the new
    name gets ESTALE."""
    a, b = dirs["a"], dirs["visible"]
    put(b + "/source", b"data")
    CREATE[kind](b + "/old")
    os.rename(a + "/old", a + "/new")
    assert errno_in_new_thread(CREATE[call], b + "/new") == (
        "EADDRINUSE" if call == "bind" else "EEXIST")


@needs_proc
def test_a_link_onto_another_name_of_the_file_finds_it_taken(dirs):
    a, b = dirs["a"], dirs["visible"]
    put(b + "/one", b"data")
    os.link(b + "/one", b + "/two")
    os.link(a + "/one", a + "/three")
    os.unlink(a + "/two")
    assert errno_in_new_thread(os.link, b + "/one", b + "/three") == "EEXIST"


@pytest.mark.parametrize("caller", ["visible", "hidden"])
@pytest.mark.parametrize("looked_up", ["before", "after"])
def test_an_append_after_a_retry_goes_to_the_file_that_has_the_name(
        dirs, caller, looked_up):
    """The log is looked up before or after the retry for another file."""
    a, b = dirs["a"], dirs[caller]
    os.mkdir(a + "/logs")
    put(a + "/logs/f", b"1")
    put(a + "/other", b"1")
    os.stat(b + "/other")
    if looked_up == "before":
        os.stat(b + "/logs/f")
    replace(a + "/other", b"22")
    acached.wait_for("the retry", lambda: os.stat(b + "/other").st_size == 2,
                     10)
    os.stat(b + "/logs/f")
    replace(a + "/logs/f", b"333")
    put(b + "/logs/f", b"+", "ab")
    assert get(a + "/logs/f") == b"333+"


def test_callers_without_a_process_id_win_or_lose_races_cleanly(dirs):
    def use(directory, _):
        os.stat(directory + "/f")
        os.close(os.open(directory + "/f", os.O_RDWR))
        data = get(directory + "/f")
        if data != content(data[0]):
            return "wrong bytes"

    save(dirs["a"], 0)
    assert race((save, dirs["a"], 100), (use, dirs["hidden"], 0),
                (use, dirs["hidden"], 0)) == {"ok"}


def test_the_redirect_of_a_hidden_shell_empties_the_file_at_once(dirs):
    here, there = dirs["hidden"] + "/f", dirs["a"] + "/f"
    put(here, b"old\n")
    subprocess.run(["sh", "-c", '{ cat "$1"; echo new; } > "$0"', here, there],
                   check=True, timeout=30)
    assert get(there) == b"new\n"


@pytest.mark.parametrize("caller", ["visible", "hidden"])
def test_the_close_of_a_child_that_wrote_nothing_does_not_commit(dirs, caller):
    """With O_APPEND, writes bypass the page cache on every kernel."""
    here, there = dirs[caller] + "/f", dirs["a"] + "/f"
    put(here, b"old")
    fd = os.open(here, os.O_WRONLY | os.O_TRUNC | os.O_APPEND)
    os.write(fd, b"new")
    subprocess.run(["true"], check=True)
    during = get(there)
    os.close(fd)
    assert (during, get(there)) == (b"old", b"new")


def test_squashed_root_is_checked_against_the_latest_mode(dirs):
    """O_PATH separates the lookup from the open."""
    path = dirs["a"] + "/f"
    put(path, b"public")
    os.chmod(path, 0o666)
    found = os.open(dirs["squash"] + "/f", os.O_PATH)
    try:
        put(path, b"secret")
        os.chmod(path, 0o600)
        with pytest.raises(PermissionError):
            put("/proc/self/fd/%d" % found, b"+", "ab")
    finally:
        os.close(found)
    assert get(path) == b"secret"


def test_members_of_a_group_create_one_name_at_once(dirs):
    def create_as(uid):
        def create(directory, i):
            if not i:
                os.chdir(directory)
                os.umask(0)
                os.setgroups([TEAM])
                os.setgid(uid)
                os.setuid(uid)
            os.close(os.open("f", os.O_CREAT | os.O_RDWR, 0o660))
            with contextlib.suppress(FileNotFoundError):
                os.unlink("f")
        return create

    os.chown(dirs["a"], 0, TEAM)
    os.chmod(dirs["a"], 0o2775)
    assert race(*[(create_as(4001 + i), dirs[name], 150) for i, name in
                  enumerate(["a", "squash", "visible"])]) == {"ok"}


def test_the_library_reads_a_file_that_is_replaced_all_the_time(shared, dirs):
    cluster, connected = shared[0], []
    path = "/%s/f" % os.path.basename(dirs["a"])

    def read(_, i):
        if not i:
            connected.append(library.Library(
                library.beside(cluster.program), state_dir=cluster.state))
        for data in connected[0].read_many([path] * 200):
            if isinstance(data, int):
                return os.strerror(-data)
            if data != content(data[0]):
                return "wrong bytes"

    save(dirs["a"], 0)
    assert race((save, dirs["a"], 50), (save, dirs["visible"], 50),
                (save, dirs["hidden"], 50), (read, None, 0),
                (read, None, 0)) == {"ok"}


def test_a_cached_listing_continues_after_moved_entries(dirs):
    """A queue of files: another host moves each one away as soon as it is
    listed.  The long names do not fit into one getdents(2)."""
    a, b = dirs["a"], dirs["visible"]
    names = ["%0200d" % i for i in range(400)]
    os.mkdir(a + "/in")
    os.mkdir(a + "/out")
    for name in names:
        os.mknod(a + "/in/" + name)
    for _ in range(2):
        os.listdir(a + "/in")
    seen = []
    for entry in os.scandir(a + "/in"):
        seen.append(entry.name)
        os.rename(b + "/in/" + entry.name, b + "/out/" + entry.name)
    assert sorted(seen) == sorted(names)
