"""Before Linux 6.9 a direct read can return old bytes if another thread forks.
So only the descriptors that have to be direct bypass the page cache there.
test_local_pages.py and test_read_ahead.py cover data beyond the memory."""

import os

import kernels
from acached import wait_for
from fileio import put

READS = 'acached_fuse_upcalls_total{kind="read"}'
LINES = b"one\ntwo\n"
APPENDS = os.O_RDWR | os.O_APPEND


def is_direct(cluster, fd):
    """Whether each of many reads reaches the fuse process."""
    def reads():
        metrics = cluster.admin_json("metrics", "--target", "fuse", READS)
        return sum(n for of in metrics.values() for n in of.values())

    wait_for("the lines", lambda: os.pread(fd, 99, 0) == LINES, 60)
    before = reads()
    for _ in range(50):
        assert os.pread(fd, len(LINES), 0) == LINES
    return reads() - before >= 50


def test_plain_reads_are_not_direct_before_linux_6_9(cluster, opened,
                                                     monkeypatch):
    kernels.act_as((6, 8), monkeypatch)
    cluster.start_writable()

    put(cluster.at("empty"), b"")
    fds = {"empty": opened(cluster.at("empty"), os.O_RDONLY)}
    put(cluster.at("empty"), LINES, "ab")
    put(cluster.at("growing"), LINES[:4])
    put(cluster.at("growing"), LINES[4:], "ab")
    fds["growing"] = opened(cluster.at("growing"), os.O_RDONLY)
    for name, flags in {"r+": os.O_RDWR, "a+": APPENDS,
                        "O_SYNC alone": os.O_RDWR | os.O_SYNC,
                        "O_SYNC": APPENDS | os.O_SYNC,
                        "O_DSYNC": APPENDS | os.O_DSYNC}.items():
        put(cluster.at(name), LINES)
        fds[name] = opened(cluster.at(name), flags)
        fds["beside " + name] = opened(cluster.at(name), os.O_RDONLY)
    assert [name for name, fd in fds.items() if is_direct(cluster, fd)] == [
        "O_SYNC", "O_DSYNC"]
