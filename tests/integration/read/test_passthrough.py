"""FUSE passthrough: the kernel reads large cached files directly from the
cache.  Where it cannot, they are read through the fuse process."""

import contextlib
import json
import mmap
import os
import pathlib
import random
import signal
import subprocess

import acached
import pytest
from fileio import files_below

SIZES = {"small": 20000, "large": 3000001}
BYTES = {name: random.Random(n).randbytes(n) for name, n in SIZES.items()}
LARGE = BYTES["large"]
TIGHT = ("--set", "worker.capacity=8M", "--set", "worker.evictor=lru")


class Host:
    """A one-host cluster over a directory with a small and a large file."""

    def __init__(self, cluster, workdir):
        self.cluster = cluster
        self.source = pathlib.Path(workdir, "source")
        self.source.mkdir()
        for name, content in BYTES.items():
            (self.source / name).write_bytes(content)
        # Create these early, because a file that just changed is not cached.
        self.more = pathlib.Path(workdir, "more")
        self.more.mkdir()
        for i in range(8):
            with open(self.more / str(i), "wb") as f:
                f.write(b"x" * 2000000)  # Zeros would take no space.
        self.files = contextlib.ExitStack()

    def start(self, *more, load=True):
        self.cluster.start("--ufs", self.source.as_uri(), *more)
        self.open(flags=os.O_ASYNC).close()  # FILE_OPEN_UNCHECKED: no read
        if self.opens("no_kernel"):
            pytest.skip("the kernel has no FUSE passthrough")
        if load:
            self.cluster.fs("load", "/")

    def open(self, name="large", flags=0):
        fd = os.open(self.cluster.at(name), os.O_RDONLY | flags)
        return self.files.enter_context(open(fd, "rb", 0))

    def metric(self, name):
        found = self.cluster.admin_json("metrics", "--target", "fuse", name)
        return sum(n for of in found.values() for n in of.values())

    def opens(self, outcome):
        return self.metric('acached_fuse_passthrough_total{outcome="%s"}'
                           % outcome)

    def reads(self):
        return self.metric("acached_reads_total")

    def sent_by_the_worker(self):
        (of,) = self.cluster.admin_json("metrics", "--target",
                                        "worker").values()
        return of['acached_read_bytes_total{source="local"}']

    def is_granted(self):
        return "granted to a reader" in self.cluster.fs(
            "explain", "/large", check=False).stdout

    def crowd(self):
        """Loads more than the cache holds, so that the worker must evict."""
        self.cluster.fs("mount", "/more", self.more.as_uri())
        for name in os.listdir(self.more):
            self.cluster.fs("load", "/more/" + name)

    def doctor(self):
        output = self.cluster.admin("doctor", "--json", check=False).stdout
        return {f["check"]: f for f in json.loads(output)}["passthrough"]

    def backing(self):
        (path,) = [p for p, st in files_below(self.cluster.state).items()
                   if "/cache/" in p and st.st_size == len(LARGE)]
        return path


@pytest.fixture
def host(cluster, workdir):
    if os.geteuid():
        pytest.skip("passthrough needs root")
    made = Host(cluster, workdir)
    with made.files:
        yield made


def content(f):
    return os.pread(f.fileno(), 2 * len(LARGE), 0)


def mapped(f):
    with mmap.mmap(f.fileno(), 0, mmap.MAP_SHARED, mmap.PROT_READ) as m:
        return m[:]


@pytest.mark.parametrize("name,requests", [("small", 4), ("large", 3)])
def test_other_threads_send_the_replies(host, monkeypatch, name, requests):
    """The requests are LOOKUP, OPEN, RELEASE, and without passthrough READ."""
    def sent():
        tasks = pathlib.Path("/proc/%d/task" % host.cluster.child("fuse"))
        return sum(int((t / "io").read_text().split("syscw:")[1].split()[0])
                   for t in tasks.iterdir()
                   if (t / "comm").read_text().startswith("receive/"))

    def all_come_from_other_threads():
        before = sent()
        for _ in range(20):
            with host.open(name) as f:
                assert f.read() == BYTES[name]
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return sent() - before >= 19 * requests

    monkeypatch.setenv("FUSE_LOOPS", "3")
    host.start("--set", "fuse.attr-ttl=0")
    acached.wait_for("other threads reply", all_come_from_other_threads, 10)


def test_a_large_file_is_read_without_the_fuse_process(host):
    host.start()
    f = host.open()
    assert host.opens("used") == 1
    child = host.cluster.child("fuse")
    os.kill(child, signal.SIGSTOP)
    try:
        assert content(f) == LARGE
    finally:
        os.kill(child, signal.SIGCONT)
    assert mapped(f) == LARGE and host.reads() == 0
    assert mapped(host.open("small")) == BYTES["small"] and host.reads() > 0
    assert host.doctor()["found"].startswith("used by 1 opens")
    direct = host.open(flags=os.O_DIRECT)
    assert os.pread(direct.fileno(), 1001, 7) == LARGE[7:1008]


def test_o_direct_uses_passthrough_on_request(host):
    host.start("-o", "aligned_direct")
    with mmap.mmap(-1, 4 << 20) as aligned:
        assert aligned[:host.open(flags=os.O_DIRECT).readinto(aligned)] == LARGE
    assert os.pread(host.open().fileno(), 1001, 7) == LARGE[7:1008]
    assert (host.opens("used"), host.reads()) == (2, 0)


def test_o_direct_works_on_a_cache_disk_that_lacks_it(host, workdir):
    disk = os.path.join(workdir, "disk")
    os.mkdir(disk)
    subprocess.run(["mount", "-t", "ramfs", "none", disk], check=True)
    host.start("-o", "aligned_direct", "--set", "worker.dirs=%s=32M" % disk)
    assert content(host.open(flags=os.O_DIRECT)) == LARGE
    assert host.opens("file_system") == 1


def test_overlapping_opens_use_the_same_mode_even_across_a_crash(host):
    def crash():
        host.cluster.wait_restarted("fuse", host.cluster.kill("fuse"))

    host.start(load=False)
    with host.open() as cold:
        host.cluster.fs("load", "/")
        crash()
        with host.open() as second:
            assert mapped(cold) == mapped(second) == LARGE
        assert (host.opens("busy"), host.opens("used")) == (1, 0)
    first = host.open()
    assert host.opens("used") == 1
    crash()
    assert content(host.open()) == content(first) == LARGE
    assert (host.opens("used"), host.reads()) == (1, 0)


def test_a_file_that_stays_open_is_granted_once_fully_cached(host):
    def needs_no_worker():
        before = host.sent_by_the_worker()
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert content(f) == LARGE
        return host.sent_by_the_worker() == before

    host.start("--set", "fuse.loops=1", load=False)
    f = host.open()
    host.cluster.fs("load", "/")
    assert not needs_no_worker()
    acached.wait_for("its descriptor is granted", needs_no_worker)


def test_a_file_read_by_an_additional_loop_is_granted_too(host):
    def raises(count, at):
        before = count()
        assert os.pread(f.fileno(), 4096, at) == LARGE[at:at + 4096]
        return count() > before

    host.start("--set", "fuse.loops=2", load=False)
    f = host.open(flags=os.O_DIRECT)
    host.cluster.fs("load", "/")
    # A read at offset 0 selects the loop for the following reads.
    acached.wait_for("the other loop reads", lambda: raises(
        lambda: host.metric("acached_fuse_handed_total"), 0), 30)
    acached.wait_for("its descriptor is granted", lambda: not raises(
        host.sent_by_the_worker, 5 << 19), 30)


def test_an_open_file_keeps_passthrough_under_cache_pressure(host):
    host.start(*TIGHT)
    with host.open():
        host.crowd()
        before = host.reads()
        with host.open() as second:
            assert content(second) == LARGE and host.reads() == before
    acached.wait_for("it is given back", lambda: not host.is_granted(), 30)


@pytest.mark.parametrize("role", ["fuse", "worker"])
def test_the_space_of_an_open_file_counts_after_a_crash(host, role):
    host.start(*TIGHT)
    with host.open() as f:
        path = host.backing()
        host.cluster.wait_restarted(role, host.cluster.kill(role))
        acached.wait_for("it is granted again", host.is_granted, 30, 0.2)
        host.crowd()
        assert os.path.exists(path) and content(f) == LARGE
    acached.wait_for("it is given back", lambda: not host.is_granted(), 30)


def test_a_freed_file_stays_readable_until_it_is_closed(host, workdir):
    disk = os.path.join(workdir, "disk")
    os.mkdir(disk)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "none", disk],
                   check=True)

    def is_on_disk():
        s = os.statvfs(disk)
        return (s.f_blocks - s.f_bfree) * s.f_frsize > len(LARGE)

    host.start("--set", "worker.dirs=%s=32M" % disk)
    with host.open() as f:
        host.cluster.fs("free", "/")
        assert content(f) == LARGE and is_on_disk() and host.reads() == 0
    acached.wait_for("its space is free", lambda: not is_on_disk(), 10)


@pytest.mark.parametrize("crowded", [False, True])
def test_a_new_open_does_not_read_what_was_found_damaged(host, crowded):
    host.start(*TIGHT)
    host.open()
    if crowded:
        host.crowd()
    path = host.backing()
    with open(path, "r+b") as f:
        f.write(b"rotten")
    host.cluster.admin("scrub", "start", "--rate", "1G")
    acached.wait_for("it is dropped", lambda: not os.path.exists(path))
    acached.wait_for("right bytes", lambda: content(host.open()) == LARGE)


def test_a_truncated_backing_file_is_not_used_for_passthrough(host):
    host.start()
    host.open().close()
    os.truncate(host.backing(), 1000)
    assert content(host.open()) == LARGE


def test_passthrough_can_be_turned_off(host):
    host.start("--set", "fuse.passthrough=off")
    assert mapped(host.open()) == LARGE
    assert host.opens("used") == 0 and host.reads() > 0


def test_a_cache_on_overlayfs_is_read_without_passthrough(host, workdir):
    dirs = [os.path.join(workdir, d) for d in ("low", "up", "work", "disk")]
    for d in dirs:
        os.mkdir(d)
    if subprocess.call(["mount", "-t", "overlay", "none", dirs[3], "-o",
                        "lowerdir=%s,upperdir=%s,workdir=%s" % (*dirs[:3],)]):
        pytest.skip("overlayfs cannot be mounted here")
    host.start("--set", "worker.dirs=%s=32M" % dirs[3])
    assert mapped(host.open()) == LARGE and host.opens("file_system") == 1
    assert "overlayfs" in host.doctor()["mend"]


class UserNamespace:
    """A process in it may mount FUSE, but lacks the host's CAP_SYS_ADMIN."""

    @staticmethod
    def argv(argv):
        return ["unshare", "--map-root-user", "--mount", *argv]


def test_without_the_privilege_it_is_read_without_passthrough(host):
    if subprocess.call(UserNamespace.argv(["true"])):
        pytest.skip("no user namespaces")
    c = host.cluster
    host.start()
    other = os.path.join(c.dir, "other")
    os.mkdir(other)
    node = c.spawn("--role=fuse", "--state", c.state, other, host=UserNamespace)
    node.wait_ready()
    assert LARGE == subprocess.check_output(
        ["nsenter", "--user", "--mount", "--preserve-credentials", "--target",
         str(node.pid), "cat", other + "/large"], timeout=30)
    found = host.doctor()
    assert found["level"] == "warning" and "CAP_SYS_ADMIN" in found["found"]
