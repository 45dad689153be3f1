"""Programs without a key get a certificate from a mountpoint, and have the
rights that their account has there."""

import ctypes
import errno
import fcntl
import os
import pickle
import shutil
import struct
import subprocess
import sys
import time
import traceback

import pytest

import acached
import joined
import library
import quorum

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("setpriv"),
    reason="needs root, to be somebody else")

ANN, BOB, TEAM = 4001, 4002, 4100
FILES = {"a/open": (0, 0, 0o644), "a/root": (0, 0, 0o600),
         "a/ann": (ANN, ANN, 0o600), "a/bob": (BOB, BOB, 0o600),
         "a/team": (0, TEAM, 0o640), "a/not-team": (0, TEAM, 0o604),
         "b/open": (0, 0, 0o644)}
CLONE_NEWNS = 0x20000
REQUEST_SIZE = 16064  # of struct local_certificate
REQUEST = 3 << 30 | REQUEST_SIZE << 16 | ord("A") << 8 | 2


def content(name):
    return name.encode() * 20000


class Host:
    """A cluster whose storage has FILES, and ways to use it without a key."""

    def __init__(self, cluster, workdir):
        self.cluster = cluster
        self.program = shutil.copy(cluster.program, workdir + "/acached")
        self.uri = "file://" + cluster.storage
        for name, (uid, gid, mode) in FILES.items():
            path = os.path.join(cluster.storage, name)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb") as f:
                f.write(content(name))
            os.chown(path, uid, gid)
            os.chmod(path, mode)
        os.chmod(cluster.storage + "/a", 0o1777)
        for d in workdir, cluster.dir:
            os.chmod(d, 0o755)

    def library(self):
        return library.Library(library.beside(self.cluster.program))

    def run(self, *argv, uid=ANN, status=0, before=()):
        p = subprocess.run(
            [*before, "setpriv", "--reuid=%d" % uid, "--regid=%d" % uid,
             "--clear-groups", self.program, *argv],
            env=joined.env(self.cluster, HOME="/"), capture_output=True,
            text=True, timeout=120, check=False)
        assert p.returncode == status, (argv, p.stdout[:200], p.stderr)
        return p

    def readable(self, top, uid, groups=(), names=FILES):
        """The files that the account can read.  The library and the mountpoint
        must agree."""
        def compare():
            lib = self.library()
            become(uid, groups)
            paths = [os.path.join(top, n) for n in names]
            found = dict(zip(names, lib.read_many(paths), strict=True))
            for name, path in zip(names, paths, strict=True):
                assert found[name] == read_or_errno(path), name
            return {n for n in names if found[n] == content(n)}
        return in_child(compare)


@pytest.fixture
def host(cluster, workdir):
    return Host(cluster, workdir)


def become(uid, groups=()):
    os.environ["HOME"] = "/"
    os.setgroups(groups)
    os.setgid(uid)
    os.setuid(uid)


def read_or_errno(path):
    try:
        with open(path, "rb") as f:
            return f.read()
    except OSError as e:
        return -e.errno


def in_child(function):
    """Returns the result of the function, which runs in a forked process."""
    r, w = os.pipe()
    pid = os.fork()
    if not pid:
        try:
            result = function(), None
        except BaseException:
            result = None, traceback.format_exc()
        with open(w, "wb") as f:
            pickle.dump(result, f)
        os._exit(0)
    os.close(w)
    with open(r, "rb") as f:
        result, failure = pickle.load(f)
    os.waitpid(pid, 0)
    assert not failure, failure
    return result


def enter_container(*mounts):
    """Enters a mount namespace, and runs mount(8) with each argument list."""
    assert ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0
    for argv in (["--make-rprivate", "/"], *mounts):
        subprocess.run(["mount", *argv], check=True)


def ask(point):
    """Requests a certificate, and returns the reply's code."""
    message = bytearray(os.urandom(32) + bytes(REQUEST_SIZE - 32))
    fd = os.open(point, os.O_RDONLY)
    fcntl.ioctl(fd, REQUEST, message)
    os.close(fd)
    return struct.unpack_from("i", message, 32)[0]


def test_an_account_has_the_rights_that_the_mountpoint_gives_it(host, cluster):
    cluster.start_writable()
    top = cluster.mountpoint
    everyone = {"a/open", "b/open"}
    assert host.readable(top, ANN) == everyone | {"a/ann", "a/not-team"}
    assert host.readable(top, BOB, [TEAM]) == everyone | {"a/bob", "a/team"}
    assert host.readable(top, 0) == set(FILES)
    assert "not-team" in host.run("fs", "ls", "/a").stdout
    assert host.run("fs", "cat", top + "/a/ann").stdout.startswith("a/ann")
    assert "permission" in host.run("fs", "cat", "/a/bob", status=1).stderr
    host.run("fs", "cp", "/a/ann", "/a/copy")
    assert os.stat(top + "/a/copy").st_uid == ANN
    host.run("fs", "rm", "/a/bob", status=1)
    host.run("fs", "mkdir", "/b/new", status=1)
    assert "admin commands need the cluster key" in host.run(
        "admin", "report", status=1).stderr


def test_a_child_that_drops_privileges_loses_the_key(host, cluster):
    cluster.start("--ufs", host.uri)
    secret, shared = cluster.at("a/root"), cluster.at("a/open")

    def worker(lib, file):
        become(ANN)
        assert lib.read_many([secret]) == [-errno.EACCES]
        assert file.read(6, 60000) == b"a/open"
        return in_child(lambda: lib.read_many([shared, "/a/ann"]))

    def parent():
        lib = host.library()
        assert lib.read_many([secret]) == [content("a/root")]
        file = lib.open(shared)
        return in_child(lambda: worker(lib, file))

    assert in_child(parent) == [content("a/open"), content("a/ann")]


def test_others_get_only_the_workers_socket_and_address(host, cluster):
    before = os.umask(0)
    try:
        cluster.start("--ufs", host.uri)
    finally:
        os.umask(before)
    assert read_or_errno(cluster.at("a/root")) == content("a/root")
    cluster.stop()
    top = os.path.join(cluster.state, "worker")
    others = {e.name: e.stat().st_mode & 0o077 for e in os.scandir(top)
              if e.name != "sock"}
    assert "stop-status" in others
    assert {n: m for n, m in others.items() if m} in ({}, {"address": 0o044})


def test_a_container_gets_only_what_its_bind_mount_shows(host, cluster,
                                                         workdir):
    cluster.start_writable()
    data = workdir + "/data"
    os.mkdir(data)

    def contained(mode):
        enter_container(["--bind", "-o", mode, cluster.at("a"), data],
                        ["-t", "tmpfs", "none", cluster.dir])
        lib = host.library()
        assert lib.read_many([data + "/open", "/b/open"]) == [
            content("a/open"), -errno.ENOENT]
        host.run("fs", "mkdir", data + "/" + mode, status=int(mode == "ro"))
        assert "permission" in host.run(
            "fs", "cat", data + "/ann", uid=0, status=1,
            before=["setpriv", "--bounding-set=-dac_override"]).stderr

    def partly_read_only():
        enter_container(["--bind", "-o", "ro", cluster.at("a"),
                         cluster.at("a")])
        host.run("fs", "mkdir", "/a/nested", status=1)

    in_child(partly_read_only)
    in_child(lambda: contained("ro"))
    in_child(lambda: contained("rw"))
    assert os.path.isdir(cluster.at("a/rw"))


def test_each_mountpoint_gives_its_own_rights(host, cluster):
    cluster.master_node("--ufs", host.uri)
    cluster.worker_node("w")
    keys = cluster.add_user("ann", "--uid", str(ANN), "--gid", str(ANN))
    key_file = os.path.join(cluster.dir, "ann.keys")
    acached.write_key(key_file, "access_key=%(access_key)s\n"
                      "secret_key=%(secret_key)s\n" % keys)
    by_user = cluster.fuse_node(
        "user", "--set", "cluster.user-key-file=" + key_file).mountpoint
    by_client = joined.mountpoint(
        cluster, "client", joined.token(cluster, "client", "--path", "/a"),
        "-o", "root_squash").mountpoint
    by_worker = joined.mountpoint(
        cluster, "worker", joined.token(cluster, "worker"), "-o", "dataset",
        path="/b/").mountpoint
    everyone = {"a/open", "a/not-team"}
    assert host.readable(by_client, ANN) == everyone | {"a/ann"}
    assert host.readable(by_client, 0) == everyone
    assert host.readable(by_user, ANN) == everyone | {"a/ann", "b/open"}
    assert host.readable(by_user, BOB) == everyone | {"b/open"}
    assert host.run("fs", "cat", by_worker + "/open").stdout[:6] == "b/open"
    host.run("fs", "cat", by_worker + "/open", "/a/open", status=3)
    assert "works through one mountpoint" in host.run(
        "fs", "cat", by_worker + "/open", by_client + "/a/open",
        status=1).stderr


@pytest.mark.long
@pytest.mark.timeout(300)
def test_namespaces_give_no_further_rights(host, cluster):
    cluster.start("--ufs", host.uri)
    own_pids = ["unshare", "--pid", "--fork", "--mount-proc"]
    host.run("fs", "cat", "/a/ann", before=own_pids)
    for name, status in ("ann", 0), ("root", 1):
        assert subprocess.run(
            ["setpriv", "--reuid=%d" % ANN, "--regid=%d" % ANN,
             "--clear-groups", "unshare", "--map-root-user", host.program,
             "fs", "cat", cluster.at("a", name)], capture_output=True,
            check=False).returncode == status
    hidden = os.path.join(cluster.dir, "hidden")
    os.mkdir(hidden)
    cluster.started.append(acached.Started(
        ["unshare", "--pid", "--fork", "--kill-child", cluster.program,
         "--role=fuse", "--state", cluster.state, hidden], cluster.env(),
        hidden + ".log"))
    acached.wait_for("the mountpoint", lambda: acached.is_mounted(hidden))
    assert "cannot see the groups" in host.run(
        "fs", "ls", hidden, status=1).stderr


@pytest.mark.long
@pytest.mark.timeout(300)
def test_cached_files_are_read_from_the_local_disk(host, cluster):
    cluster.start("--ufs", host.uri)

    def has_descriptor():
        lib = host.library()
        become(ANN)
        file = lib.open("/a/ann")
        assert file.read(5, 0) == b"a/ann"
        size = len(content("a/ann"))
        return any(os.path.isfile(fd) and os.stat(fd).st_size == size and
                   os.stat(fd).st_uid == 0 for fd in range(1024))

    acached.wait_for("a descriptor of the cached file",
                     lambda: in_child(has_descriptor), 60, every=0.5)


def keep_reading(host, path, steps):
    """Reads as an ordinary account before and after each step, with one
    connection to the cluster."""
    go, done = os.pipe(), os.pipe()
    pid = os.fork()
    if not pid:
        try:
            os.close(go[1])
            lib = host.library()
            become(ANN)
            while os.read(go[0], 1):
                ok = lib.read_many([path]) == [content("a/ann")]
                os.write(done[1], b"ok" if ok else lib.so.acached_error())
        finally:
            os._exit(0)
    os.close(done[1])
    try:
        for step in (lambda: None, *steps):
            step()
            os.write(go[1], b".")
            assert os.read(done[0], 1000) == b"ok"
    finally:
        os.close(go[1])
        os.waitpid(pid, 0)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_program_outlives_its_certificate_and_every_process(host, cluster):
    cluster.start("--ufs", host.uri, "--set", "cluster.credential-life=3s",
                  "--set", "cluster.credential-grace=1s")

    def restart(role):
        old = cluster.child(role)
        cluster.kill(role)
        cluster.wait_restarted(role, old)

    def outlive():
        time.sleep(8)  # Twice the life and the grace period.
        restart("worker")

    keep_reading(host, cluster.at("a/ann"), [
        lambda: restart("fuse"), outlive, lambda: restart("master"), outlive])


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_program_follows_a_failover(host, cluster):
    masters = quorum.Masters(cluster).start_all()
    masters.run("fs", "mount", "/", host.uri)
    cluster.worker_node("w")
    leader = masters[masters.leader()]
    cluster.master = leader.address
    top = cluster.fuse_node("f").mountpoint
    keep_reading(host, top + "/a/ann", [leader.kill])
    host.run("fs", "ls", top)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_flood_of_requests_is_throttled_for_its_user_only(host, cluster):
    cluster.start("--ufs", host.uri)

    def codes(uid, n):
        become(uid)
        return [ask(cluster.mountpoint) for _ in range(n)]

    flood = in_child(lambda: codes(BOB, 3000))
    assert set(flood) == {0, -errno.EAGAIN}
    assert flood.count(0) < 1000
    assert in_child(lambda: codes(ANN, 50)) == [0] * 50
    host.run("fs", "ls", "/", uid=BOB)


PYTHON_JOB = """
import functools, multiprocessing, acached

def head(cluster, path):
    return bytes(cluster.read_many([path])[0][:5]).decode()

if __name__ == "__main__":
    with multiprocessing.get_context("spawn").Pool(2) as pool:
        print(*pool.map(functools.partial(head, acached.Cluster()),
                        ["/a/ann", "/b/open"]))
"""


@pytest.mark.long
@pytest.mark.timeout(300)
def test_python_needs_no_key_in_spawned_workers(host, cluster, workdir):
    cluster.start("--ufs", host.uri)
    site = shutil.copytree(os.path.join(acached.TOP, "contrib/python/src"),
                           workdir + "/site")
    so = shutil.copy(library.beside(cluster.program), site)
    with open(site + "/job.py", "w") as f:
        f.write(PYTHON_JOB)
    p = subprocess.run(
        [sys.executable, site + "/job.py"], user=ANN, group=ANN, cwd="/",
        extra_groups=[], env=joined.env(cluster, HOME="/", LIBACACHED=so),
        capture_output=True, text=True, timeout=120, check=False)
    assert p.stdout == "a/ann b/ope\n", p.stderr
