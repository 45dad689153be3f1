"""The program of the jobs in test_run_pool_seeded.py, and the model of their
files.  It reads ./data in random ways, checks each byte, and saves to ./out.

    pool_job.py PLAN_AS_JSON
"""

import errno
import functools
import json
import mmap
import os
import random
import sys


@functools.cache
def content(name, version, size):
    """Long runs of zeros become holes in the cache."""
    rng = random.Random("%s %d" % (name, version))
    data = bytearray(rng.randbytes(size))
    if rng.random() < 0.3:
        at = rng.randrange(size)
        data[at:at + 300000] = bytes(min(300000, size - at))
    return bytes(data)


def read_ranges(f, rng, size, may_map):
    """Returns a list of offsets and bytes."""
    way = rng.choice(["whole", "whole", "ranges", "mapped"])
    if way == "ranges":
        starts = [rng.randrange(size) for _ in range(3)]
        return [(at, os.pread(f.fileno(), 200000, at)) for at in starts]
    if way == "mapped" and may_map:
        with mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as mapped:
            data = mapped[:]
    else:
        data = f.read()
    assert len(data) == size, f.name
    return [(0, data)]


def check(rng, path, name, size, versions):
    """An object with two versions is replaced while the job runs."""
    try:
        with open("data/" + path, "rb") as f:
            ranges = read_ranges(f, rng, size, len(versions) == 1)
    except OSError as e:
        if e.errno == errno.ESTALE and len(versions) > 1:
            return
        raise
    assert any(all(data and content(name, v, size).startswith(data, at)
                   for at, data in ranges) for v in versions), \
        "wrong bytes in " + name


def main(plan):
    rng = random.Random(plan["seed"])
    print("started", flush=True)
    for epoch in range(2):
        for file in rng.sample(plan["files"], len(plan["files"])):
            check(rng, *file)
        if epoch == 0:
            with open("out/new", "wb") as f:
                f.write(content(plan["save"], 0, plan["size"]))
                f.flush()
                os.fsync(f.fileno())
            os.rename("out/new", "out/save")
            print("saved", flush=True)


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
