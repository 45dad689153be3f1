"""Workers serve the names of a read-only mount to several mountpoints."""

import collections
import contextlib
import os
import random
import re
import signal
import subprocess

import pytest

import joined
from acached import wait_for
from fileio import get, put
from fuse_counters import wait_sessions
from pages import A_DIR, Pages

CROWD = 8  # SHARE_CROWD
FEW = 3  # FEW_MOUNTPOINTS
FILES = ["f%02d" % i for i in range(20)]
LEADER_CALLS = ("lookup", "list", "getattr")


def calls(node, role, kind="served"):
    return collections.Counter({
        m[1]: int(n) for key, n in node.metrics(role).items()
        if (m := re.match(r'acached_rpc_calls_%s_total{call="(\w+)' % kind,
                          key))})


def asked_leader(node):
    made = calls(node, "fuse", "made")
    return sum(made[call] for call in LEADER_CALLS)


def wait_renewed(*nodes):
    """Until they know what the leader knows now."""
    def renewals(node):
        return calls(node, "fuse", "made")["renew"]

    before = {n: renewals(n) for n in nodes}
    wait_for("renewals", lambda: all(renewals(n) > before[n] + 1
                                     for n in nodes), every=0.1)


class Nodes:
    def __init__(self, cluster, workers, mountpoints, *master_options):
        self.cluster = cluster
        self.master = cluster.master_node("--set", "master.http=127.0.0.1:0",
                                          *master_options)
        self.workers = [cluster.worker_node("w%d" % i) for i in range(workers)]
        self.readers = [cluster.fuse_node("r%d" % i)
                        for i in range(mountpoints)]
        wait_sessions(cluster, mountpoints)
        wait_renewed(*self.readers)
        self.probes = collections.Counter()

    def restart_master(self):
        self.master.argv = [a.replace("listen=127.0.0.1:0",
                                      "listen=" + self.cluster.master)
                            for a in self.master.argv]
        self.master.kill()
        self.master.restart()

    def mount_pages(self, pages):
        self.cluster.fs("mount", "/s3", "s3://bucket", "--option",
                        "s3.anonymous=true", "--option",
                        "s3.endpoint=" + pages.endpoint)

    def stored(self, *parts):
        return os.path.join(self.cluster.storage, *parts)

    def mount_files(self):
        for name in ["probe/%d/x" % i for i in range(300)] + [
                d + "/" + f for d in ("a", "b", "c/d") for f in FILES]:
            os.makedirs(os.path.dirname(self.stored(name)), exist_ok=True)
            put(self.stored(name), b"first")
        os.symlink("f00", self.stored("b/link"))
        self.cluster.fs("mount", "/ro", "file://" + self.stored())
        self.cluster.fs("ls", "-R", "/ro")

    def leases_expired(self):
        """A mountpoint must ask the leader after a stall of some seconds,
        because no setting prolongs a lease."""
        wait_renewed(*self.readers)
        return any(b"leases expired" in get(r.started.log)
                   for r in self.readers)

    def without_leader(self, action):
        """Adds a reader that does `action` without the leader."""
        reader = self.cluster.fuse_node("r%d" % len(self.readers))
        self.readers.append(reader)
        self.wait_sharing(reader)
        before = asked_leader(reader)
        action(reader)
        assert asked_leader(reader) == before or self.leases_expired()
        return reader

    def wait_sharing(self, *readers):
        """A cached name needs no leader either, and so proves nothing."""
        def asks_only_workers(reader):
            before = calls(reader, "fuse", "made")
            self.probes[reader] += 1
            os.stat(reader.at("ro/probe/%d/x" % self.probes[reader]))
            made = calls(reader, "fuse", "made") - before
            return made["names"] and not any(made[c] for c in LEADER_CALLS)

        wait_renewed(*readers)
        for r in readers:
            wait_for("names from a worker", lambda r=r: asks_only_workers(r),
                     every=0.1)


@pytest.fixture
def pair(cluster):
    """The first reader has all names from a worker.  The second has none, and
    so depends on the worker's old pages being refused."""
    nodes = Nodes(cluster, 2, FEW)
    nodes.mount_files()
    nodes.readers = [
        nodes.without_leader(lambda r: assert_shows_storage(nodes, r)),
        nodes.readers[0]]
    nodes.wait_sharing(nodes.readers[1])
    return nodes


def tree_of(top):
    return {os.path.relpath(path, top): (
        st.st_mode & 0o170700, name in files and st.st_size)
        for d in "abc" for at, dirs, files in os.walk(os.path.join(top, d))
        for name in dirs + files
        for path in [os.path.join(at, name)] for st in [os.lstat(path)]}


def assert_shows_storage(nodes, *readers):
    for r in readers:
        assert (os.stat(r.at("ro/a/f00")).st_size ==
                os.stat(nodes.stored("a/f00")).st_size)
        assert tree_of(r.at("ro")) == tree_of(nodes.stored())


def change_and_check(nodes, content):
    put(nodes.stored("a/f00"), content)
    put(nodes.stored("a", content.decode()), content)
    gone = "a/" + FILES[len(content)]
    os.remove(nodes.stored(gone))
    nodes.cluster.fs("ls", "-f", "/ro/a")
    assert not any(os.path.exists(r.at("ro", gone)) for r in nodes.readers)
    assert_shows_storage(nodes, *nodes.readers)
    assert all(get(r.at("ro/a/f00")) == content for r in nodes.readers)


def test_changes_are_seen_when_their_command_returns(cluster, pair):
    change_and_check(pair, b"second")
    os.chmod(pair.stored("c/d"), 0o500)
    cluster.fs("ls", "-f", "/ro/c")
    assert_shows_storage(pair, *pair.readers)
    os.chmod(pair.stored("c/d"), 0o755)
    os.rename(pair.stored("c/d"), pair.stored("c/e"))
    cluster.fs("ls", "-f", "/ro/c")
    assert_shows_storage(pair, *pair.readers)

    put(pair.stored("b/f00"), b"before the latecomer")
    cluster.fs("ls", "-f", "/ro/b")
    late = cluster.fuse_node("late")
    pair.wait_sharing(late)
    assert_shows_storage(pair, late)
    put(pair.stored("b/unlisted"), b"new")
    wait_for("a new name", lambda: os.path.exists(late.at("ro/b/unlisted")))

    cluster.fs("unmount", "/ro")
    assert not any(os.path.exists(r.at("ro/b/f01")) for r in pair.readers)


def test_a_mount_becomes_writable(cluster, pair):
    cluster.fs("updateMount", "--writable", "/ro")
    assert_shows_storage(pair, *pair.readers)
    wait_renewed(*pair.readers)
    cluster.fs("rm", "/ro/a/f01")
    assert not any(os.path.exists(r.at("ro/a/f01")) for r in pair.readers)


def test_names_outlast_the_leader_and_the_workers(cluster, pair):
    pair.restart_master()
    pair.wait_sharing(*pair.readers)
    change_and_check(pair, b"another leader")
    for w in pair.workers:
        w.kill()
    assert all(os.listdir(pair.readers[0].at("ro/probe/%d" % i)) == ["x"]
               for i in range(290, 300))


@pytest.mark.full
def test_a_snapshot_is_shared(cluster):
    nodes = Nodes(cluster, 1, CROWD, "--set", "master.negative-ttl=1ms")
    nodes.mount_files()
    manifests = os.path.join(cluster.dir, "manifests")
    os.mkdir(manifests)
    cluster.fs("mount", "--writable", "/out", "file://" + manifests)
    cluster.fs("snapshot", "create", "/ro", "/out/manifest")
    cluster.fs("snapshot", "mount", "/ro/v1", "/out/manifest")
    cluster.fs("ls", "-R", "/ro/v1")

    def use(reader):
        assert tree_of(reader.at("ro/v1")) == tree_of(nodes.stored())
        assert not os.path.exists(reader.at("ro/v1/a/label"))

    nodes.without_leader(use)


def test_links_and_missing_names_need_no_leader(cluster):
    nodes = Nodes(cluster, 1, FEW, "--set", "master.negative-ttl=1h")
    nodes.mount_files()
    new = ["a/file", "b/dir", "c/mount"]

    def use(reader):
        assert os.readlink(reader.at("ro/b/link")) == "f00"
        for name in new + ["a/%s.txt" % f for f in FILES]:
            assert not os.path.exists(reader.at("ro", name))

    reader = nodes.without_leader(use)
    put(nodes.stored("a/file"), b"new")
    os.mkdir(nodes.stored("b/dir"))
    for name, command in zip(new, (
            ("ls", "-f", "/ro/a"), ("ls", "-f", "/ro/b"),
            ("mount", "/ro/c/mount", "file://" + nodes.master.mountpoint))):
        assert not os.path.exists(reader.at("ro", name))
        cluster.fs(*command)
        assert os.path.exists(reader.at("ro", name))
    os.remove(nodes.stored("b/link"))
    os.symlink("another", nodes.stored("b/link"))
    cluster.fs("ls", "-f", "/ro/b")
    assert os.readlink(reader.at("ro/b/link")) == "another"


@pytest.mark.full
def test_an_expired_lease_hides_no_new_name(cluster):
    nodes = Nodes(cluster, 1, FEW, "--set", "master.negative-ttl=1h")
    nodes.mount_files()
    reader = nodes.without_leader(lambda r: os.path.exists(r.at("ro/a/new")))
    put(nodes.stored("a/new"), b"new")
    reader.signal(signal.SIGSTOP)
    try:
        cluster.fs("ls", "-f", "/ro/a")
        wait_sessions(cluster, FEW)
    finally:
        reader.signal(signal.SIGCONT)
    assert os.path.exists(reader.at("ro/a/new"))
    assert nodes.leases_expired()


@pytest.mark.full
def test_missing_names_appear_after_a_restart_or_a_write(cluster):
    nodes = Nodes(cluster, 1, FEW, "--set", "master.negative-ttl=1h")
    nodes.mount_files()
    reader = nodes.without_leader(lambda r: os.path.exists(r.at("ro/a/new")))
    nodes.restart_master()
    put(nodes.stored("a/new"), b"new")
    cluster.fs("ls", "-f", "/ro/a")
    nodes.wait_sharing(*nodes.readers)
    assert all(os.path.exists(r.at("ro/a/new")) for r in nodes.readers)
    assert not os.path.exists(reader.at("ro/b/new"))
    cluster.fs("updateMount", "--writable", "/ro")
    cluster.fs("mkdir", "/ro/b/new")
    assert all(os.path.exists(r.at("ro/b/new")) for r in nodes.readers)


def test_few_mountpoints_rarely_ask_a_worker_in_vain(cluster):
    nodes = Nodes(cluster, 1, FEW, "--set", "master.negative-ttl=1ms")
    nodes.mount_files()
    reader = nodes.readers[0]
    for i in range(300):
        assert not os.path.exists(reader.at("ro/a/missing%d" % i))
        assert os.listdir(reader.at("ro/probe/%d" % i)) == ["x"]
    assert calls(reader, "fuse", "made")["names"] < 60


@pytest.mark.root
def test_permissions_and_scopes_hold(cluster, pair):
    def nobody_finds(name):
        """Its working directory saves it the way to the mountpoint."""
        return not subprocess.call(["test", "-e", name], cwd=public.at("ro"),
                                   user=65534, group=65534, extra_groups=[])

    token = joined.token(cluster, "client", "--path", "/ro/probe")
    scoped = joined.mountpoint(cluster, "scoped", token)
    wait_renewed(scoped)
    for i in range(20):
        assert os.listdir(scoped.at("ro/probe/%d" % i)) == ["x"]
    assert os.listdir(scoped.at("ro")) == ["probe"]
    assert not os.path.exists(scoped.at("ro/a/f00"))
    assert not calls(scoped, "fuse", "made")["names"]

    public = cluster.fuse_node("public", "-o", "allow_other")
    pair.wait_sharing(public)
    assert nobody_finds("c/d/f00")
    os.chmod(pair.stored("c/d"), 0o700)
    cluster.fs("ls", "-f", "/ro/c")
    assert not nobody_finds("c/d/f00")


@pytest.mark.full
def test_frozen_workers_only_delay_names(pair):
    for w in pair.workers:
        w.signal(signal.SIGSTOP)
    try:
        assert_shows_storage(pair, pair.readers[1])
    finally:
        for w in pair.workers:
            w.signal(signal.SIGCONT)


@pytest.mark.full
def test_shared_names_can_be_forgotten(cluster):
    nodes = Nodes(cluster, 1, FEW, "--set", "master.memory-limit=8M")
    nodes.mount_files()
    reader = nodes.without_leader(lambda r: assert_shows_storage(nodes, r))
    held = os.open(reader.at("ro/c/d"), os.O_PATH)
    ino = os.stat(reader.at("ro/b/f01")).st_ino
    with contextlib.closing(Pages(100000, "x" * 100)) as pages:
        nodes.mount_pages(pages)
        for i in range(100):
            cluster.fs("ls", "/s3/t/%05d" % i)
    try:
        assert os.stat(reader.at("ro/b/f01")).st_ino != ino
        assert get(reader.at("ro/b/f01")) == b"first"
        assert sorted(os.listdir("/proc/self/fd/%d" % held)) == FILES
    finally:
        os.close(held)
    change_and_check(nodes, b"second")


def test_the_leader_sends_each_name_once(cluster):
    """Each mountpoint acts as one node of 1,000, and the leader has yet to list
    the names.  FILES in the environment sets their number."""
    files = int(os.environ.get("FILES", 8000))
    nodes = Nodes(cluster, 4, CROWD)
    rng = random.Random(1)

    def epoch(reader):
        for i in rng.sample(range(files), files // 1000):
            path = "s3/t/%05d/image-%06d.png" % divmod(i, A_DIR)
            assert os.stat(reader.at(path)).st_size == 100000 + i % A_DIR
            assert os.stat(reader.at("s3/p/%07d" % i)).st_size == 1

    def walk(reader):
        assert os.listdir(reader.at("s3/p")) == ["%07d" % i
                                                 for i in range(files)]
        assert sum(len(f) for _, _, f in os.walk(reader.at("s3/t"))) == files

    def cost(what, readers):
        before = calls(nodes.master, "master")
        for reader in readers:
            what(reader)
        made = calls(nodes.master, "master") - before
        made = {call: made[call] for call in (
            "lookup", "list", "getattr", "join_share", "share_page")}
        print(what.__name__, made)
        return sum(made.values())

    with contextlib.closing(Pages(files)) as pages:
        nodes.mount_pages(pages)
        first = cost(epoch, nodes.readers)
        cached = max(r.metrics("fuse")["acached_metadata_cache_bytes"]
                     for r in nodes.readers)
        cost(walk, nodes.readers[:1])
        later = cost(walk, nodes.readers[1:3]) + cost(epoch, nodes.readers)
    sent = nodes.master.metrics("master")[
        'acached_master_listed_entries_total{as="leader"}']
    assert (first <= 5 * CROWD + 4 * files / A_DIR and cached < 20 * files and
            later == 0 and sent < 2.1 * files) or nodes.leases_expired()


def test_opening_a_replaced_file_renews_the_name_for_everyone(pair):
    put(pair.stored("a/f01"), b"replaced")
    assert get(pair.readers[0].at("ro/a/f01")) == b"replaced"
    for path in (r.at("ro/a/f01") for r in pair.readers):
        wait_for("the new version",
                 lambda path=path: os.stat(path).st_size == len(b"replaced"))
        assert get(path) == b"replaced"


def test_a_mount_comes_and_goes_in_a_shared_directory(cluster, pair):
    other = os.path.join(cluster.dir, "other")
    os.mkdir(other)
    put(os.path.join(other, "x"), b"nested")
    cluster.fs("mount", "/ro/c/m", "file://" + other)
    for r in pair.readers:
        assert sorted(os.listdir(r.at("ro/c"))) == ["d", "m"]
        assert get(r.at("ro/c/m/x")) == b"nested"
    cluster.fs("unmount", "/ro/c/m")
    assert not any(os.path.exists(r.at("ro/c/m")) for r in pair.readers)
    assert_shows_storage(pair, *pair.readers)
