"""Lock files that two hosts compete for.

A release must not wait until the name has expired in the other host's kernel.
The TTL is long here, so that such a wait stands out.
"""

import os
import tempfile
import time

import acached
import pytest

TTL_S = 4


@pytest.fixture(scope="module")
def shared(program):
    top = tempfile.mkdtemp(prefix="ac-")
    os.chmod(top, 0o755)
    cluster = acached.Cluster(top, program)
    try:
        cluster.start_writable_nodes(mountpoints=0)
        yield cluster, [cluster.fuse_node(name, "-o", "writable", "--set",
                                          f"fuse.attr-ttl={TTL_S}s")
                        for name in "ab"]
        cluster.stop()
    finally:
        cluster.remove()


def create(path):
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL))


def link(path):
    fd, own = tempfile.mkstemp(dir=os.path.dirname(path))
    os.close(fd)
    os.link(own, path)


TAKE = {"symlink": lambda path: os.symlink("holder", path), "link": link,
        "O_EXCL": create, "mkdir": os.mkdir}


@pytest.mark.parametrize("release", ["rename", "remove"])
@pytest.mark.parametrize("take", TAKE)
def test_a_waiting_host_does_not_delay_the_release(two, take, release):
    for turn, (holder, waiter) in enumerate([(two.a, two.b), (two.b, two.a)]):
        TAKE[take](holder("lock"))
        with pytest.raises(FileExistsError):
            TAKE[take](waiter("lock"))
        os.lstat(waiter("lock"))
        assert "lock" in [e.name for e in os.scandir(waiter())]
        began = time.monotonic()
        if release == "rename":
            os.rename(holder("lock"), holder(f"released-{turn}"))
        else:
            (os.rmdir if take == "mkdir" else os.unlink)(holder("lock"))
        assert time.monotonic() - began < TTL_S - 1
        assert not os.path.lexists(waiter("lock"))
