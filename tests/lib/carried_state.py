"""One step in the life of a cluster whose disk moves between machines.

    carried_state.py DIRECTORY STEP

starts the cluster in DIRECTORY, reads all that the earlier steps have written,
and adds to it: cached files, unpersisted files, a checkpoint, and journal
entries after it.  It ends with kill -9, and prints the machine's page size.
"""

import contextlib
import mmap
import os
import random
import sys

import acached
import released

SIZES = (1, 4095, 4097, 16385, 65537, 300001)


def content(step, size):
    return random.Random(step).randbytes(size)


def verify(cluster, step):
    for folder in "stored", "unpersisted":
        for size in SIZES:
            with open(cluster.at(folder + str(step), str(size)), "rb") as f:
                assert f.read() == content(step, size), (folder, step, size)


def write(cluster, folder, step):
    for size in SIZES:
        with open(cluster.at(folder, str(size)), "wb") as f:
            f.write(content(step, size))


def make_checkpoint(cluster):
    def checkpoints():
        return {name for name in os.listdir(cluster.state + "/master")
                if name.startswith("ckpt-") and not name.endswith(".part")}

    released.request_checkpoint(cluster.state)
    before = checkpoints()
    cluster.admin("fsck", check=False)
    os.utime(cluster.at())  # Any change begins it.
    acached.wait_for("a checkpoint", lambda: checkpoints() - before, 60)
    with contextlib.suppress(FileNotFoundError):
        os.unlink(released.damaged_checkpoint(cluster.state))


def main(directory, step):
    cluster = acached.Cluster(directory)
    stored, unpersisted = "stored%d" % step, "unpersisted%d" % step
    try:
        cluster.start_writable(seconds=120)
        for earlier in range(step):
            verify(cluster, earlier)
        os.mkdir(cluster.at(stored))
        write(cluster, stored, step)
        cluster.fs("persist", "/" + stored)
        make_checkpoint(cluster)
        os.mkdir(cluster.at(unpersisted))
        cluster.fs("setWriteType", "/" + unpersisted, "must_cache")
        write(cluster, unpersisted, step)
        verify(cluster, step)
        cluster.admin("fsck")
    finally:
        cluster.destroy()
    print("step %d done with pages of %d bytes" % (step, mmap.PAGESIZE))


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
