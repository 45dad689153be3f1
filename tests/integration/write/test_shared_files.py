"""A file that is open on one host while another host changes it: the page cache
shows no wrong byte, appended records stay whole, and a stop releases all
waiting programs."""

import fcntl
import mmap
import os
import random
import signal
import subprocess
import sys
import tempfile

import acached
import pytest
from acached import wait_for
from fileio import get, noise, put

MIB = 1 << 20


@pytest.fixture(scope="module", params=["this kernel", "no direct mmap"])
def shared(request, program):
    """Before Linux 6.9 a descriptor that may be mapped uses the page cache."""
    cluster = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    if request.param != "this kernel":
        env = cluster.env
        cluster.env = lambda **more: env(ACACHED_TEST_NO_DIRECT_MMAP="1",
                                         **more)
    try:
        yield cluster, cluster.start_writable_nodes()[1]
        cluster.stop()
    finally:
        cluster.remove()


def python(code, *args, **kw):
    return subprocess.Popen([sys.executable, "-c", code, *map(str, args)], **kw)


RECORDS = """
import os, sys
fd = os.open(sys.argv[1], int(sys.argv[2]) | os.O_APPEND | os.O_SYNC)
for size in [5000, 100, 9000, 70000, 4096, 12289] * 3:
    os.write(fd, sys.argv[3].encode() * (size - 1) + b"\\n")
"""


@pytest.mark.parametrize("access", [os.O_WRONLY, os.O_RDWR])
def test_synchronous_records_longer_than_a_page_stay_whole(two, opened, access):
    put(two.a("f"), b"first\n")
    for at in two.a, two.b:  # Use the page cache on both hosts.
        opened(at("f"), os.O_RDWR)
    writers = [python(RECORDS, at("f"), access, letter)
               for at, letter in ((two.a, "a"), (two.b, "b"))]
    assert [w.wait(120) for w in writers] == [0, 0]
    lines = get(two.a("f")).splitlines(keepends=True)[1:]
    for letter in b"a", b"b":
        assert [len(x) for x in lines if x.strip(letter) == b"\n"] == [
            5000, 100, 9000, 70000, 4096, 12289] * 3
    assert len(lines) == 36


@pytest.mark.parametrize("how", ["open", "fcntl"])
def test_an_append_after_any_change_is_read_in_its_place(two, opened, how):
    """The kernel picks the offset from a size that is too small or too large.
    Before Linux 6.9 the append goes through the page cache too."""
    rng = random.Random(1)
    put(two.a("f"), noise(50000))
    held = opened(two.a("f"), os.O_RDONLY)  # It uses the page cache.
    fd = opened(two.a("f"), os.O_RDWR | (os.O_APPEND if how == "open" else 0))
    fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
    for i in range(20):
        want = noise(rng.choice([10, 4096, 9000, 50000, 50010, 200000]), i)
        put(two.b("f"), want)
        fcntl.flock(fd, fcntl.LOCK_EX)
        if i % 2:
            assert os.pread(held, 5, 0) == want[:5]
        for _ in range(rng.randrange(1, 3)):
            more = rng.randbytes(rng.choice([3, 4096, 20000]))
            os.write(fd, more)
            want += more
        assert os.pread(held, len(want), 0) == want, i
        assert os.pread(held, 100, len(want)) == b"", i
        fcntl.flock(fd, fcntl.LOCK_UN)
    assert get(two.b("f")) == want


APPENDER = """
import os, select, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND | os.O_SYNC)
while not select.select([0], [], [], 0)[0]:
    os.write(fd, b"x" * 700)
"""


def test_a_host_that_appends_without_pause_starves_no_other(two, opened):
    """Counts the other host's records during each of ours."""
    put(two.a("f"), b"")
    fd = opened(two.b("f"), os.O_WRONLY | os.O_APPEND | os.O_SYNC)
    appender = python(APPENDER, two.a("f"), stdin=subprocess.PIPE)
    theirs = opened(two.a("f"), os.O_RDONLY)
    passed = []

    def records():
        return os.fstat(theirs).st_size // 700

    try:
        for _ in range(5):
            before = records()
            wait_for("appends", lambda n=before: records() > n + 3, 60)
            before = records()
            os.write(fd, b"|")
            passed.append(records() - before)
    finally:
        appender.communicate(b"\n", timeout=60)
    assert appender.returncode == 0
    print("records of the other host during each of ours:", passed)
    assert get(two.a("f")).count(b"|") == 5 and sorted(passed)[3] < 100


@pytest.mark.parametrize(
    "rounds", [1, pytest.param(50, marks=pytest.mark.full)])
def test_a_log_truncated_by_another_host_shows_nothing_beyond_its_end(
        two, opened, rounds):
    """Each append again gives the kernel a size that is too large."""
    put(two.a("f"), b"x" * 300000)
    held = opened(two.a("f"), os.O_RDONLY)  # It uses the page cache.
    opened(two.a("f"), os.O_RDWR)
    appender = python(APPENDER, two.a("f"), stdin=subprocess.PIPE)

    def read_all():
        data = os.pread(held, 4 * MIB, 0)
        assert b"\0" not in data
        return data

    try:
        for letter in [b"y", b"z"] * rounds:
            wait_for("appends", lambda: read_all().endswith(b"x" * 2100), 60)
            put(two.b("f"), b"x" * 300000)
            wait_for("growth", lambda: len(read_all()) > 300000, 60, 0)
            put(two.b("f"), letter * 10)
            wait_for("the cut",
                     lambda x=letter: read_all().startswith(x), 60, 0)
            for _ in range(4):
                read_all()
    finally:
        appender.communicate(b"\n", timeout=60)
    assert appender.returncode == 0
    assert read_all() == get(two.b("f"))


def test_a_descriptor_that_appends_can_be_mapped(two, opened):
    put(two.a("f"), b"." * 5000)
    fd = opened(two.a("f"), os.O_RDWR | os.O_APPEND)
    with mmap.mmap(fd, 5000) as m:
        m[4990:4993] = b"map"
        os.write(fd, b"end")
        m[0:1] = b"M"
        want = b"M" + b"." * 4989 + b"map" + b"." * 7 + b"end"
        assert os.pread(fd, 6000, 0) == want and m[:] == want[:5000]
        m.flush()
    os.fsync(fd)
    assert get(two.b("f")) == want


def test_a_mapping_does_not_undo_the_truncation_of_another_host(two, opened):
    put(two.a("f"), b"." * 9000)
    fd = opened(two.a("f"), os.O_RDWR)
    with mmap.mmap(fd, 9000) as m:
        m[0:1] = m[8000:8001] = b"M"
        os.truncate(two.b("f"), 10)
        fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.flock(fd, fcntl.LOCK_UN)
    assert get(two.b("f")) == b"M" + b"." * 9


def test_a_read_after_a_lock_does_not_end_at_an_older_size(two, opened):
    fd = opened(two.a("f"), os.O_RDWR | os.O_CREAT)
    os.fsync(fd)
    put(two.b("f"), b"1" * 3000)
    fcntl.flock(fd, fcntl.LOCK_EX)
    put(two.b("f"), b"2" * 400)
    assert os.pread(fd, 5000, 0) in (b"1" * 3000, b"2" * 400)


@pytest.mark.parametrize("call", ["pwrite", "fallocate", "ftruncate", "cut"])
def test_extending_from_a_stale_size_clears_no_byte(two, opened, call):
    """The kernel treats everything beyond its cached size of 48 as a hole."""
    put(two.a("f"), b"." * 48)
    cached = opened(two.a("f"), os.O_RDONLY)
    fd = opened(two.a("f"), os.O_RDWR)
    want = bytearray(noise(3000))
    put(two.b("f"), want)
    fcntl.flock(fd, fcntl.LOCK_EX)
    assert os.pread(cached, 10, 0) == want[:10]
    if call == "pwrite":
        os.pwrite(fd, b"new", 800)
        want[800:803] = b"new"
    elif call == "fallocate":
        os.posix_fallocate(fd, 0, 2000)
    elif call == "cut":
        os.ftruncate(fd, 48)
        os.pwrite(fd, b"new", 800)
        want[48:803] = bytes(752) + b"new"
    else:
        os.ftruncate(fd, 2000)
    assert os.pread(cached, 803, 0) == os.pread(fd, 803, 0) == want[:803]


READER = """
import os, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
os.open(sys.argv[1], os.O_RDWR)
print(flush=True)
input()
os.pread(fd, 10, 0)
"""


def test_a_stop_releases_programs_that_an_invalidation_waits_for(clusters):
    """A READ locks a page and is never answered.  The helper process that
    invalidates the page waits for it, and keeps /dev/fuse open."""
    c = clusters()
    (worker,), (a, b) = c.start_writable_nodes()
    size = 8 * mmap.PAGESIZE - 100  # The read-ahead does not reach the end.
    put(b.at("f"), noise(20000))
    reader = python(READER, a.at("f"), stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    reader.stdout.readline()
    put(b.at("f"), noise(size, 1))
    fuse = a.child("fuse")
    worker.signal(signal.SIGSTOP)
    try:
        wait_for("the move", lambda: os.stat(a.at("f")).st_size == size, 10)
        reads = a.metrics("fuse")['acached_fuse_upcalls_total{kind="read"}']
        reader.stdin.write(b"\n")
        reader.stdin.flush()
        wait_for("the READ", lambda: reads < a.metrics("fuse")[
            'acached_fuse_upcalls_total{kind="read"}'])
        put(b.at("f"), b"")  # It needs no worker.
        stat = subprocess.Popen(["stat", a.at("f")], stdout=subprocess.DEVNULL)
        wait_for("the helper", lambda: acached.descendants(fuse))
        a.started.process.terminate()
        assert a.started.process.wait(60) == 0
        reader.communicate(timeout=20)
        assert reader.returncode == 1
        stat.wait(20)
    finally:
        worker.signal(signal.SIGCONT)
        reader.kill()


KEEP_STORING = """
import mmap, sys
page = mmap.mmap(int(sys.argv[1]), 4096)
page[0] = 1
print(flush=True)
while True:
    page[0] = 1
"""


def test_a_mapping_does_not_undo_a_write_to_its_page(two, opened):
    """The write bypasses the page cache."""
    writer = opened(two.a("f"), os.O_WRONLY | os.O_CREAT)
    os.write(writer, bytes(4096))
    fd = opened(two.a("f"), os.O_RDWR)
    with subprocess.Popen([sys.executable, "-c", KEEP_STORING, str(fd)],
                          pass_fds=[fd], stdout=subprocess.PIPE) as mapper:
        try:
            mapper.stdout.readline()
            for i in range(5000):
                record = b"%08d" % i
                os.pwrite(writer, record, 2000)
                assert os.pread(fd, 8, 2000) == record
        finally:
            mapper.kill()
    os.fsync(fd)
    assert get(two.b("f")) == b"\1" + bytes(1999) + record + bytes(2088)
