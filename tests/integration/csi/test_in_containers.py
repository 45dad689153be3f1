"""The fast paths work when the worker, the mountpoint and the job are in three
containers, and the job has nothing but its volume."""

import errno
import hashlib
import os
import random
import shutil
import signal
import tempfile

import pytest

import acached
import fuse_counters
import hosts
import kernels
from container_node import JOB_UID, WORKER_UID, ContainerNode

LARGE = 3 << 20
PASSTHROUGH = 'acached_fuse_passthrough_total{outcome="used"}'
SHORT_CIRCUIT = 'acached_read_bytes_total{source="local"}'
FILES = {"plain/0": LARGE, "plain/1": 1000, "library/0": LARGE,
         "edited/0": LARGE, "mapped/0": LARGE, "mapped/1": 10, "own/0": 10,
         "other/0": 10, "names/0": 10, "listed/0": 1000, "listed/1": 1000,
         "replaced/general": LARGE, "replaced/dataset": LARGE,
         "shared/0": LARGE, "closed/sub/0": 10,
         **{"many/%d" % i: 128 << 10 for i in range(20)}}
PRIVATE = ("own/0", "mapped/1")
CONNECT = "c = acached.Cluster()"


def content(name):
    return random.Random(name).randbytes(FILES[name])


def digest(name):
    return hashlib.sha256(content(name)).hexdigest()


def make_files(top):
    """They are old, since a recently written file gets no passthrough."""
    for name in FILES:
        path = os.path.join(top, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        os.chmod(os.path.dirname(path), 0o777)
        with open(path, "wb") as f:
            f.write(content(name))
        os.chown(path, WORKER_UID, WORKER_UID)
        os.chmod(path, 0o600 if name in PRIVATE else 0o666)
        os.utime(path, (1e9, 1e9))
    os.chown(top + "/closed", WORKER_UID, WORKER_UID)
    os.chmod(top + "/closed", 0o700)


def is_cached(node, name):
    found = node.cluster.fs_json("explain", "/team/" + name)
    return [w["present"] for w in found["workers"]] == [FILES[name]]


@pytest.fixture(scope="module")
def node(program):
    if hosts.missing():
        pytest.skip(hosts.missing())
    top, network = tempfile.mkdtemp(prefix="ac-"), hosts.Hosts(3)
    cluster = acached.Cluster(top + "/c", program)
    try:
        make_files(top + "/storage/team")
        made = ContainerNode(cluster, network, top + "/storage").start(
            "-o", "writable", path="/team")
        fuse_counters.settle(made.storage)
        for directory in ("plain", "library", "edited", "mapped", "replaced",
                          "shared", "many"):
            cluster.fs("load", "/team/" + directory)
        yield made
    finally:
        cluster.destroy()
        network.close()
        shutil.rmtree(top)


def hashed(expression):
    return "__import__('hashlib').sha256(%s).hexdigest()" % expression


def traffic(node, action):
    """The bytes that the worker and the mountpoint send over TCP meanwhile."""
    def total():
        return node.hosts[0].bytes_sent() + node.hosts[1].bytes_sent()

    before = total()
    action()
    return total() - before


def wait_local(node, action):
    """The worker verifies a large file in the background before it passes the
    descriptor."""
    acached.wait_for("a local read", lambda: traffic(node, action) < LARGE / 4)


def counted(node, name):
    return node.fuse.metrics("fuse")[name]


def test_files_are_read_and_written_without_the_network(node):
    with node.job(sub_path="plain") as job:
        def read(name):
            assert job(hashed("read(%r)" % name)) == digest("plain/" + name)

        def write():
            assert job("f = open(DATA + '/new', 'wb'); f.write(read('0'))",
                       "f.close()") is None

        before = counted(node, SHORT_CIRCUIT)
        read("1")
        acached.wait_for("a short-circuit read", lambda:
                         counted(node, SHORT_CIRCUIT) >= before + 1000)
        if kernels.has("PASSTHROUGH"):
            before = counted(node, PASSTHROUGH)
            acached.wait_for("passthrough", lambda: read("0") or
                             counted(node, PASSTHROUGH) > before)
        assert traffic(node, write) < LARGE / 4
        assert job(hashed("read('new')")) == digest("plain/0")


@pytest.mark.parametrize("uid", [JOB_UID, 0])
def test_the_library_reads_cached_files_without_the_network(node, uid):
    with node.job(sub_path="library", read_only=True, uid=uid) as job:
        def batch():
            assert job(hashed("c.read(DATA + '/0')")) == digest("library/0")

        def stream():
            assert job("f = c.open('/team/library/0')",
                       "data = f.read(1000) + f.read(); f.close()",
                       hashed("data")) == digest("library/0")

        job(CONNECT, "0")
        wait_local(node, batch)
        wait_local(node, stream)
        # A descriptor of the cache file could be reopened for writing.
        assert job("f = c.open(DATA + '/0'); f.read(1)",
                   "fds = ['/proc/self/fd/%d' % n for n in range(99)]",
                   "{os.stat(p).st_dev for p in fds if os.path.isfile(p) and "
                   "os.stat(p).st_size == %d}" % LARGE) == \
            {job("os.stat(DATA).st_dev")}


def test_the_library_has_only_the_rights_of_the_volume(node):
    for uid in JOB_UID, 0:
        with node.job(sub_path="own", read_only=True, uid=uid) as job:
            assert job(CONNECT, "list(c.listdir(DATA))") == ["0"]
            assert job("c.read('/team/other/0')") == -errno.ENOENT
            assert job("c.read(DATA + '/0')") == -errno.EACCES
            assert job("read('0')") == -errno.EACCES


def test_the_library_needs_no_right_above_a_sub_path(node):
    with node.job(sub_path="closed/sub") as job:
        assert job("read('0')") == content("closed/sub/0")
        assert job(CONNECT, "c.read(DATA + '/0')") == content("closed/sub/0")


def hold_open(job, times):
    """Opens the files in many/ with a limit of 64 descriptors.  Returns how
    many descriptors are then on the volume."""
    assert job(
        "import resource; resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))",
        CONNECT, "files = [c.open('%s/%d' % (DATA, i % 20)) for i in "
        + "range(%d)]" % (20 * times), "[f.pread(4, 100000) for f in files]"
    ) == [content("many/%d" % i)[100000:100004] for i in range(20)] * times
    return job("device = os.stat(DATA).st_dev",
               "sum(os.path.isfile(n) and os.stat(n).st_dev == device "
               "for n in range(64))")


def test_the_library_leaves_the_program_most_of_its_descriptors(node):
    with node.job(sub_path="many") as job:
        assert hold_open(job, 4) == 16
        job("[f.close() for f in files]")
        assert hold_open(job, 1) == 16


def test_with_the_workers_socket_the_library_avoids_the_mountpoint(node):
    with node.job(sub_path="many", uid=WORKER_UID, sees_socket=True) as job:
        assert hold_open(job, 1) == 0


@pytest.mark.skipif(not kernels.has("PASSTHROUGH"), reason="needs passthrough")
def test_root_cannot_change_a_cached_file_through_passthrough(node):
    with node.job(sub_path="shared", uid=0) as job:
        def opens_with_passthrough():
            before = counted(node, PASSTHROUGH)
            job("f = None; f = open(DATA + '/0', 'rb', buffering=0)", "0")
            return counted(node, PASSTHROUGH) > before

        acached.wait_for("passthrough", opens_with_passthrough)
        for path in "'/proc/self/fd/%d' % f.fileno()", "DATA + '/0'":
            job("import mmap; w = os.open(%s, os.O_RDWR)" % path,
                "m = mmap.mmap(w, 0); m[:4] = b'edit'; m.flush()", "0")
            assert job("os.pread(f.fileno(), 4, 0)") == content("shared/0")[:4]
        assert job("m[:4]") == b"edit"


def test_the_library_never_shows_the_mountpoints_other_bytes(node):
    with node.job(sub_path="edited") as job:
        def batch():
            assert job(hashed("c.read(DATA + '/0')")) == digest("edited/0")

        job(CONNECT, "0")
        wait_local(node, batch)
        start = job("f = c.open(DATA + '/0')", "f.pread(4, 0)")
        job("w = os.open(DATA + '/0', os.O_WRONLY)", "os.write(w, b'edit')")
        # Another process reads, since a close by the writer would commit.
        with node.job(sub_path="edited") as other:
            assert other("read('0')[:4]") == b"edit"
            assert other(CONNECT, hashed("c.read(DATA + '/0')")) == \
                digest("edited/0")
        assert job("f.pread(4, 0)") == start
        job("os.close(w)")
        assert job("f.pread(4, 0)") in (start, -errno.ESTALE)
        assert job("c.read(DATA + '/0')[:4]") == b"edit"


def test_a_prefetch_list_works_in_a_read_only_sub_path(node):
    with node.job(sub_path="listed", read_only=True) as job:
        job("fd = os.open(DATA + '/.acached/prefetch', os.O_RDWR)",
            "os.write(fd, b'0\\n')")
        acached.wait_for("a fetch", lambda: is_cached(node, "listed/0"))
        assert not is_cached(node, "listed/1")
        os.kill(node.fuse.child("fuse"), signal.SIGKILL)
        job("os.write(fd, b'1\\n')")
        acached.wait_for("a fetch after the restart",
                         lambda: is_cached(node, "listed/1"))
        with node.job() as whole:
            assert not whole("os.path.exists(DATA + '/listed/.acached')")
            assert whole("os.mkdir(DATA + '/listed/.acached')") is None


def test_the_library_needs_no_name_that_only_the_mountpoint_resolves(node):
    table = node.outside + "/hosts"
    with open(table, "w") as f:
        f.write(node.hosts.gateway + " only-here.invalid\n")
    fuse = node.mountpoint(
        "named", path="/team", setup=[["mount", "--bind", table, "/etc/hosts"]],
        masters="only-here.invalid:" + node.cluster.master.rpartition(":")[2])
    with open(table, "w") as f:
        f.write("\n")
    with node.job(fuse=fuse) as job:
        assert job(CONNECT, hashed("c.read(DATA + '/names/0')")) == \
            digest("names/0")


@pytest.mark.parametrize("profile", ["general", "dataset"])
def test_the_library_sees_a_newer_version_than_a_read_only_mountpoint(node,
                                                                      profile):
    name = "replaced/" + profile
    fuse = node.mountpoint(profile, "-o", profile, path="/team")
    with node.job(fuse=fuse) as reader, node.job() as writer:
        def batch():
            assert reader(hashed("c.read(DATA + %r)" % ("/" + name))) == wanted

        wanted = digest(name)
        reader(CONNECT, "kept = open(DATA + %r, 'rb')" % ("/" + name), "0")
        wait_local(node, batch)
        writer("f = open(DATA + %r, 'r+b')" % ("/" + name),
               "f.write(b'edit')", "f.close()")
        wanted = hashlib.sha256(b"edit" + content(name)[4:]).hexdigest()
        node.cluster.fs("persist", "/team/" + name)
        batch()
        batch()


def test_root_of_a_user_namespace_has_the_rights_of_its_real_uid(node):
    with node.job(["unshare", "--map-root-user"], sub_path="mapped") as job:
        def batch():
            assert job(hashed("c.read(DATA + '/0')")) == digest("mapped/0")

        assert job(CONNECT, "os.getuid()") == 0
        wait_local(node, batch)
        assert job("c.read(DATA + '/1')") == -errno.EACCES
