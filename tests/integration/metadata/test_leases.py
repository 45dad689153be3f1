"""Directory leases: a mountpoint does not contact the master while nothing
changes, and a command's change is visible as soon as the command returns."""

import ctypes
import os
import signal
import subprocess
import threading
import time

import acached
import joined
import pytest
from fuse_counters import wait_sessions
from quorum import Masters


def read(path):
    with open(path, "rb") as f:
        return f.read()


@pytest.fixture
def mounted(cluster, bucket):
    """Starts a node with a mounted bucket, and reads the directory d once."""
    def start(*more):
        for name in ("changed", "gone", "same"):
            bucket.put("d/" + name, b"first")
        cluster.start(*more)
        wait_sessions(cluster, 1)
        cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
        cluster.fs("ls", "-R", "/s3")
        top = cluster.at("s3/d")
        assert [read(top + "/" + n) for n in os.listdir(top)] == [b"first"] * 3
        return top
    return start


@pytest.mark.parametrize("command", [("ls", "-f"), ("syncMetadata",)])
def test_a_change_is_pushed_to_the_kernel(cluster, bucket, mounted, command):
    """Without invalidation the kernel would cache all of it for an hour."""
    top = mounted("--set", "fuse.attr-ttl=1h")
    assert not os.path.exists(top + "/new")
    before = os.stat(top).st_mtime_ns
    bucket.put("d/changed", b"another content")
    bucket.put("d/new", b"new")
    bucket.s3.delete_object(Bucket=bucket.name, Key="d/gone")
    cluster.fs(*command, "/s3/d")
    assert read(top + "/changed") == b"another content"
    assert read(top + "/new") == b"new"
    with pytest.raises(FileNotFoundError):
        os.stat(top + "/gone")
    assert os.stat(top).st_mtime_ns > before
    assert sorted(os.listdir(top)) == ["changed", "new", "same"]


def test_each_command_is_seen_when_it_returns(cluster, bucket, mounted):
    top = mounted()
    assert not os.path.exists(cluster.at("a"))
    cluster.fs("mkdir", "-p", "/a/b")
    assert os.listdir(cluster.at("a")) == ["b"]
    cluster.fs("chmod", "700", "/a")
    assert os.stat(cluster.at("a")).st_mode & 0o777 == 0o700
    cluster.fs("mv", "/a", "/z")
    assert not os.path.exists(cluster.at("a"))
    assert os.path.isdir(cluster.at("z/b"))
    cluster.fs("rm", "-R", "/z")
    assert not os.path.exists(cluster.at("z/b"))
    with open(top + "/changed", "rb") as old:
        bucket.put("d/changed", b"another content")
        cluster.fs("ls", "-f", "/s3/d")
        assert read(top + "/changed") == b"another content"
        assert old.read() == b"first"
    cluster.fs("unmount", "/s3")
    assert not os.path.exists(top + "/changed")
    assert os.listdir(cluster.mountpoint) == []


def test_a_directory_that_is_rewound_has_the_new_name(cluster, mounted):
    """Avoids os.listdir(), whose stat of the directory would alert the
    kernel."""
    mounted()
    fd = os.open(cluster.mountpoint, os.O_RDONLY | os.O_DIRECTORY)

    def entries():
        os.lseek(fd, 0, os.SEEK_SET)
        buf, found = ctypes.create_string_buffer(4096), b""
        while (n := ctypes.CDLL(None).getdents64(fd, buf, len(buf))) > 0:
            found += buf.raw[:n]
        return found

    try:
        assert b"s3" in entries()
        cluster.fs("mkdir", "/latecomer")
        assert b"latecomer" in entries()
    finally:
        os.close(fd)


def test_a_leased_directory_needs_no_master(cluster, mounted):
    """The kernel caches nothing, so each name reaches the fuse process."""
    top = mounted("--set", "fuse.attr-ttl=0")
    master = cluster.child("master")
    os.kill(master, signal.SIGSTOP)
    try:
        assert subprocess.run(["cat", top + "/same"], capture_output=True,
                              timeout=10, check=True).stdout == b"first"
    finally:
        os.kill(master, signal.SIGCONT)


def test_a_mountpoint_has_one_session_and_gives_it_back(cluster):
    cluster.master_node()
    node = cluster.fuse_node("reader")
    wait_sessions(cluster, 1)
    cluster.wait_restarted("fuse", cluster.kill("fuse"))
    cluster.fs("mkdir", "/a")
    assert os.listdir(node.mountpoint) == ["a"]
    assert cluster.report()["numbers"]["lease_sessions"] == 1
    node.started.process.terminate()
    node.started.process.wait(20)
    wait_sessions(cluster, 0, seconds=3)


def test_a_frozen_mountpoint_delays_no_writer_elsewhere(cluster):
    def invalidations():
        return master.metrics("master")["acached_master_invalidations_total"]

    master = cluster.master_node("--set", "master.http=127.0.0.1:0")
    node = cluster.fuse_node("reader")
    wait_sessions(cluster, 1)
    for path in "/out/a", "/out/b/c":
        cluster.fs("mkdir", "-p", path)
    assert os.listdir(node.at("out/b")) == ["c"]
    before = invalidations()
    node.signal(signal.SIGSTOP)
    try:
        cluster.fs("mkdir", "-p", "/out/a/new/tree")
        cluster.fs("rm", "-R", "/out/a/new")
        assert invalidations() == before
    finally:
        node.signal(signal.SIGCONT)
    mtime = os.stat(node.at("out/a")).st_mtime_ns
    cluster.fs("mkdir", "/out/a/newer")
    assert os.stat(node.at("out/a")).st_mtime_ns > mtime


def test_followers_send_the_pages_that_many_mountpoints_want(cluster):
    """The mountpoints have a token, so they need the followers' tickets."""
    def sent(role):
        name = 'acached_master_listed_entries_total{as="%s"}' % role
        return sum(n.metrics("master")[name] for n in masters.nodes.values())

    names = ["%04d" % i for i in range(1500)]
    os.makedirs(os.path.join(cluster.storage, "d"))
    for name in names:
        with open(os.path.join(cluster.storage, "d", name), "w") as f:
            f.write(name)
    masters = Masters(cluster).start_all()
    masters.write("/data", cluster.storage)
    cluster.worker_node("w")
    token = cluster.run("admin", "token", "create", "--master", cluster.master,
                        "--role", "client", "--path", "/data/d").stdout.strip()
    nodes = [joined.mountpoint(cluster, "m%d" % i, token, "-o", profile)
             for i, profile in enumerate(["general"] * 3 + ["dataset"] * 2)]
    masters.run("fs", "ls", "/data/d")
    before = sent("leader")
    for node in nodes:
        assert sorted(os.listdir(node.at("data/d"))) == names
        assert read(node.at("data/d/1234")) == b"1234"
    assert sent("leader") - before <= 3 * len(names)
    assert sent("follower") >= 2 * len(names)


class Watcher(threading.Thread):
    """Polls the size of a file.  `least` is the last acknowledged size."""

    def __init__(self, path):
        super().__init__(daemon=True)
        self.path = path
        self.least = self.seen = self.polls = 0
        self.wrong = []
        self.over = threading.Event()
        self.start()

    def run(self):
        while not self.over.wait(0.002):
            least = self.least
            try:
                self.seen = os.stat(self.path).st_size
            except OSError as e:
                self.wrong.append(e)
            if self.seen < least:
                self.wrong.append((self.seen, least))
            self.polls += 1


@pytest.mark.failover
def test_nothing_stale_is_seen_in_a_partition_or_a_failover(
        cluster, make_hosts, workdir):
    source = os.path.join(workdir, "source")
    os.mkdir(source)
    hosts = make_hosts(4)
    masters = Masters(cluster, hosts=hosts).start_all()
    node = cluster.fuse_node("reader", host=hosts[3])
    masters.write("/data", source)

    def grow():
        with open(source + "/file", "a") as f:
            f.write("x")
        masters.run("fs", "ls", "-f", "/data")
        return os.path.getsize(source + "/file")

    def kill_leader():
        leader = masters[masters.leader()]
        leader.kill()
        return leader.restart

    def cut_off():
        hosts[3].unplug()
        return hosts[3].plug

    def freeze():
        node.signal(signal.SIGSTOP)
        return lambda: node.signal(signal.SIGCONT)

    grow()
    watcher = Watcher(node.at("data/file"))
    try:
        for faults in ([], [kill_leader], [cut_off], [freeze],
                       [cut_off, kill_leader]):
            repairs = [fault() for fault in faults]
            start = time.monotonic()
            watcher.least = grow()
            print("\n    %s: answered after %.1f s" % (
                [f.__name__ for f in faults], time.monotonic() - start))
            masters.quorum()  # Let the watcher poll during the fault.
            for repair in repairs:
                repair()
            enough = watcher.polls + 200
            acached.wait_for("polls", lambda n=enough: watcher.polls > n, 30)
            assert watcher.seen == watcher.least
    finally:
        watcher.over.set()
    watcher.join(30)
    assert not watcher.wrong


@pytest.mark.root
def test_the_first_access_while_the_root_changes(cluster):
    """The kernel starts with mode 0 for the root, and ignores attributes that
    an invalidation has overtaken.  The opens lack root's privileges."""
    _, (writer, *fresh) = cluster.start_writable_nodes(1, 7)
    changing = subprocess.Popen(
        ["/usr/bin/python3", "-c", "import os, sys\n"
         "while True: os.utime(sys.argv[1]); print(flush=True)", writer.at()],
        stdout=subprocess.PIPE)
    try:
        assert changing.stdout.readline()
        for node in fresh:
            subprocess.run(["setpriv", "--bounding-set=-all",
                            "sh", "-c", ': <"$0"', node.at()], check=True)
    finally:
        changing.kill()
        changing.wait()
