"""Clients with a scoped token read and write through tickets, as those with the
cluster key do without them."""

import contextlib
import errno
import json
import os
import signal
import struct
import subprocess
import sys
import time

import acached
import joined
import library
import pytest
import scoped_tokens
from fileio import get, noise, put

SIZE = 300000
FETCHED = "acached_tickets_fetched_total"
REFUSED = "acached_tickets_refused_total"
FILES = 20
READ = 1  # enum ticket_right


class Team:
    """A cluster whose mountpoints have a token for /team."""

    def __init__(self, cluster, monkeypatch):
        self.cluster = cluster
        os.makedirs(self.stored())
        for i in range(FILES):
            put(self.stored(str(i)), self.content(i))
        self.master = cluster.master_node()
        self.worker = cluster.worker_node("w")
        cluster.wait_workers(1)
        cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
        scoped_tokens.restrict_mountpoints(monkeypatch, "/team")

    def stored(self, *name):
        return os.path.join(self.cluster.storage, "team", *name)

    @staticmethod
    def content(i):
        return b"%d" % i + noise(SIZE)

    def mountpoint(self, name, *options):
        return self.cluster.fuse_node(name, "--set", "fuse.passthrough=off",
                                      *options)

    def load(self):
        """Caches the files, so that they outlive their removal."""
        self.cluster.fs("load", "/team")

    def remove(self, i):
        """After this the leader no longer knows the file."""
        os.unlink(self.stored(str(i)))
        self.cluster.fs("loadMetadata", "/team")
        assert self.cluster.fs("stat", "/team/%d" % i, check=False).returncode


@pytest.fixture
def team(cluster, monkeypatch):
    return Team(cluster, monkeypatch)


def kill_fuse(node):
    old = node.child("fuse")
    os.kill(old, signal.SIGKILL)
    acached.wait_for("a new fuse process",
                     lambda: node.child("fuse") not in (None, old))


def hand_over(node):
    old = node.child("fuse")
    node.cluster.run("restart", node.state, env=joined.env(node.cluster))
    assert node.child("fuse") != old


def read_uncached(fd):
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    return os.pread(fd, 2 * SIZE, 0)


def test_replies_bring_all_the_tickets_for_reading_and_writing(team):
    a, b = (team.mountpoint(n, "-o", "writable") for n in "ab")
    assert get(a.at("team/0")) == team.content(0)  # after a lookup
    for name in os.listdir(b.at("team")):
        assert get(b.at("team", name)) == team.content(int(name))

    # The second host appends to a draft of the first, and then they merge.
    team.cluster.fs("setWriteType", "/team", "must_cache")
    put(a.at("team/log"), b"a")
    with open(b.at("team/log"), "ab") as of_b, \
            open(a.at("team/log"), "ab") as of_a:
        os.write(of_a.fileno(), b"+")
        os.write(of_b.fileno(), b"+")
    with open(a.at("team/1"), "r+b") as f:
        f.write(b"x")
    assert get(a.at("team/log")) == get(b.at("team/log")) == b"a++"
    assert get(b.at("team/1")) == b"x" + team.content(1)[1:]

    assert a.metrics("fuse")[FETCHED] == b.metrics("fuse")[FETCHED] == 0
    assert team.worker.metrics()[REFUSED] == 0


@pytest.mark.parametrize("replace", [kill_fuse, pytest.param(
    hand_over, marks=[pytest.mark.long, pytest.mark.timeout(300)])])
def test_removed_open_files_survive_a_new_fuse_process(team, replace):
    a = team.mountpoint("a", "-o", "writable")
    team.load()
    with open(a.at("team/0"), "rb") as read, \
            open(a.at("team/temporary"), "w+b", buffering=0) as written:
        team.remove(0)
        os.unlink(a.at("team/temporary"))
        replace(a)
        assert read_uncached(read.fileno()) == team.content(0)
        written.write(team.content(1))
        assert read_uncached(written.fileno()) == team.content(1)


def test_a_merge_tells_a_moved_file_from_a_removed_one(team):
    """A mountpoint's writes to a removed file are discarded without an error.
    Those to a file that has left its scope must not be."""
    a = team.mountpoint("a", "-o", "writable")
    fs = team.cluster.fs
    with open(a.at("team/0"), "r+b", buffering=0) as moved, \
            open(a.at("team/1"), "r+b", buffering=0) as removed:
        fs("mv", "/team/0", "/other")
        fs("rm", "/team/1")
        # Without a ticket for its base, a draft is merged at the commit.
        forget_tickets(a, only=READ)
        removed.write(b"x")
        os.fsync(removed.fileno())
        moved.write(b"x")
        with pytest.raises(PermissionError):
            os.fsync(moved.fileno())
        with contextlib.suppress(PermissionError):
            moved.close()


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_snapshot_keeps_the_tickets_that_the_table_has_lost(team):
    a = team.mountpoint("a", "-o", "dataset")
    assert len(os.listdir(a.at("team"))) == FILES
    team.load()
    team.remove(0)
    forget_tickets(a)
    for i in range(FILES):
        assert get(a.at("team/%d" % i)) == team.content(i)
    assert a.metrics("fuse")[FETCHED] == 0


def is_memory_file(path):
    """The process may close its other descriptors meanwhile."""
    with contextlib.suppress(FileNotFoundError):
        return "memfd:" in os.readlink(path) and \
            os.stat(path).st_size > 640 << 20
    return False


def forget_tickets(node, only=None):
    """Empties the table in the mountpoint's memory file, as an overflow does.
    See src/fuse/session/memory_file.h."""
    fds = "/proc/%d/fd" % node.child("fuse")
    memory, = {os.stat(p).st_ino: p for p in (
        os.path.join(fds, fd) for fd in os.listdir(fds))
        if is_memory_file(p)}.values()
    with open(memory, "r+b") as f:
        f.seek((640 << 20) + 8)
        entries = struct.iter_unpack("16xI4x", f.read((24 << 20) - 24))
        lost = [i for i, (right,) in enumerate(entries)
                if right and only in (None, right)]
        assert lost
        for i in lost:
            os.pwrite(f.fileno(), bytes(24), (640 << 20) + 8 + 24 * i)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_open_files_are_read_without_a_leader(team):
    a = team.mountpoint("a")
    team.load()
    with open(a.at("team/0"), "rb") as f:
        team.master.kill()
        # The grant is lost with the connection, so the worker is asked.
        team.worker.kill()
        team.worker.restart(wait=False)
        assert read_uncached(f.fileno()) == team.content(0)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_open_files_survive_a_rotation_of_the_cluster_key(team):
    a = team.mountpoint("a", "-o", "writable")
    b = team.mountpoint("b", "-o", "dataset")
    assert len(os.listdir(b.at("team"))) == FILES
    team.load()
    with open(a.at("team/0"), "rb") as removed, \
            open(a.at("team/1"), "rb") as kept, \
            open(a.at("team/new"), "wb", buffering=0) as written:
        written.write(team.content(3))
        team.remove(0)
        for step in ("add", "activate", "retire"):
            team.cluster.admin("key " + step, seconds=180)
        kill_fuse(a)  # Its grants end with it.
        assert read_uncached(removed.fileno()) == team.content(0)
        assert read_uncached(kept.fileno()) == team.content(1)
        written.write(team.content(4))
    assert get(a.at("team/new")) == team.content(3) + team.content(4)
    assert get(b.at("team/0")) == team.content(0)
    assert get(b.at("team/2")) == team.content(2)
    # The old ticket of "2", unless the worker has yet to learn of `retire`.
    assert b.metrics("fuse")[FETCHED] <= 1

    # The leader keeps a version without readers for only 4 s.
    fuse = b.child("fuse")
    os.kill(fuse, signal.SIGSTOP)
    try:
        team.cluster.fs("rm", "/team/5")
        time.sleep(8)
    finally:
        os.kill(fuse, signal.SIGCONT)
    assert get(b.at("team/5")) == team.content(5)


def mountpoint_of_user(team, monkeypatch, *options):
    monkeypatch.undo()
    return team.cluster.add_weak_user("ann"), team.mountpoint(
        "a", *options, "--set",
        "cluster.user-key-file=%s/ann.keys" % team.cluster.dir)


def test_a_user_reopens_a_removed_file_in_a_new_fuse_process(team, monkeypatch):
    team.cluster.fs("chmod", "777", "/team")
    _, host = mountpoint_of_user(team, monkeypatch, "-o", "writable")
    team.load()
    with open(host.at("team/0"), "rb") as f:
        os.unlink(f.name)
        kill_fuse(host)
        assert get("/proc/self/fd/%d" % f.fileno()) == team.content(0)


def test_a_user_runs_a_program_that_it_made_execute_only(team, monkeypatch):
    team.cluster.fs("chmod", "777", "/team")
    _, host = mountpoint_of_user(team, monkeypatch, "-o", "writable")
    program = host.at("team/true")
    put(program, get("/bin/true"))
    os.chmod(program, 0o111)
    subprocess.run([program], check=True)
    with pytest.raises(PermissionError):
        get(program)


def test_new_opens_fail_after_a_move_to_a_private_directory(team, monkeypatch):
    """The path from a working directory does not cross the private one."""
    _, host = mountpoint_of_user(team, monkeypatch)
    team.cluster.fs("mkdir", "/private", "/team/below")
    team.cluster.fs("mv", "/team/0", "/team/below/0")
    team.cluster.fs("chmod", "700", "/private")
    with monkeypatch.context() as inside:
        inside.chdir(host.at("team/below"))
        assert get("0") == team.content(0)
        team.cluster.fs("mv", "/team", "/private/team")
        with pytest.raises(PermissionError):
            get("0")


@pytest.mark.parametrize("options", [(), ("-o", "writable")])
def test_new_opens_fail_after_a_chmod(team, monkeypatch, options):
    """The kernel would let the test's account read all of these files."""
    cluster = team.cluster
    ann, host = mountpoint_of_user(team, monkeypatch, *options)
    monkeypatch.setenv("ACACHED_ACCESS_KEY", ann["access_key"])
    monkeypatch.setenv("ACACHED_SECRET_KEY", ann["secret_key"])
    lib = library.Library(library.beside(cluster.program),
                          masters=cluster.master)
    team.load()
    for i, changed in enumerate(("/team/0", "/team")):
        name, content = "team/%d" % i, team.content(i)
        assert get(host.at(name)) == content
        with open(host.at(name), "rb") as f, \
                contextlib.closing(lib.open("/" + name)) as by_library:
            cluster.fs("chmod", "700", changed)
            with pytest.raises(PermissionError):
                get(host.at(name))
            if options:
                with pytest.raises(PermissionError):
                    os.close(os.open(host.at(name), os.O_RDWR))
            assert lib.read_many(["/" + name]) == [-errno.EACCES]
            assert read_uncached(f.fileno()) == content
            assert by_library.read(2 * SIZE, 0) == content
        cluster.fs("chmod", "755", changed)
        assert get(host.at(name)) == content
    lib.disconnect()


def test_new_opens_fail_after_a_move_out_of_the_scope(team):
    a = team.mountpoint("a")
    for i, moved in enumerate(("/team/0", "/team")):
        name = a.at("team/%d" % i)
        assert get(name) == team.content(i)
        with open(name, "rb") as f:
            team.cluster.fs("mv", moved, "/other%d" % i)
            with pytest.raises(FileNotFoundError):
                get(name)
            assert read_uncached(f.fileno()) == team.content(i)


def test_the_jobs_of_a_revoked_token_end(team):
    cluster = team.cluster
    roles = ("client", "worker", "client")
    for i in range(len(roles)):
        os.mkdir(team.stored("job%d" % i))
        for n in range(3):
            put(team.stored("job%d" % i, str(n)), bytes(4 << 20))
    for i, role in enumerate(roles):
        token = joined.token(cluster, role, "--name", "t%d" % i)
        joined.run(cluster, "fs", "load", "--submit", "--bandwidth", "1000",
                   "/team/job%d" % i, ACACHED_TOKEN=token)

    def states():
        return [json.loads(cluster.fs(
            "load", "--progress", "--json", "/team/job%d" % i,
            check=False).stdout)["state"] for i in range(len(roles))]

    cluster.admin("token revoke", "t0")
    cluster.admin("token revoke", "t1")
    acached.wait_for("their jobs end", lambda: states() == [
        "cancelled", "cancelled", "running"])


FORKS = """
import os, sys
import library
lib = library.Library(sys.argv[1])
f = lib.open("/team/0")
print("open", flush=True)
sys.stdin.readline()
if os.fork() == 0:
    sys.stdout.buffer.write(f.read(1 << 20, 0))
    sys.stdout.flush()
    os._exit(0)
sys.exit(os.wait()[1] != 0)
"""


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_forked_child_reads_a_removed_file_that_it_inherits(team):
    cluster = team.cluster
    team.load()
    env = joined.env(cluster)
    env["ACACHED_CLUSTER_TOKEN_FILE"] = scoped_tokens.token_file(
        cluster, "--path", "/team", "--read-only")
    env["PYTHONPATH"] = acached.HERE
    with subprocess.Popen(
            [sys.executable, "-c", FORKS, library.beside(cluster.program)],
            env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as p:
        assert p.stdout.readline() == b"open\n"
        team.remove(0)
        assert p.communicate(b"\n", 120)[0] == team.content(0)
    assert p.returncode == 0


EXISTING = ["read/test_replaced_open_files.py", "read/test_prefetch.py",
            "read/test_dataset.py::test_a_dataset_keeps_what_it_has_shown",
            "write/test_posix.py", "write/test_visibility.py",
            "write/test_shared_files.py", "write/test_fuse_restart.py",
            "persist/test_larger_than_cache.py"]


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("module", EXISTING)
def test_existing_tests_pass_with_a_token(module):
    subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p",
         "scoped_tokens", "-q", "--tb=short", "-m", "not long", module,
         # It sets the set-group-ID bit, which a client's token may not.
         "-k", "not test_owner_mode_and_time_are_set"],
        cwd=os.path.join(acached.TOP, "tests/integration"), check=True,
        env={**os.environ, "PYTHONPATH": acached.HERE})
