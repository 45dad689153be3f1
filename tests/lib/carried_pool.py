"""One job of an ordinary account, whose cache disk moves between machines.

    carried_pool.py DIRECTORY STEP

Steps 0 and 1 add a data set to the bucket.  Each job reads all data sets and
all earlier saves, and saves too.  It may fetch only its own step's data set.
The pool's keys include the server's address, so this needs a loopback of its
own, on which PORT is free.
"""

import itertools
import mmap
import os
import pathlib
import pickle
import random
import sys

import acached
from amazon_s3 import AmazonS3, byte_range
from user_hosts import UID, UserHosts

PORT = 9000
KIB = 1 << 10
SIZES = [1, 3072 * KIB + 5] + [kib * KIB + more for more in (-1, 0, 1)
                               for kib in (4, 16, 64, 128, 1024)]
FOLDERS = ["a", "b", "c"]

# ./source has the files that the folder must have, and ./new those to save.
JOB = """
import mmap, os, pathlib, sys
top = pathlib.Path(sys.argv[1])

def by_read(f):
    return b"".join(iter(lambda: f.read(60001), b""))

def by_mmap(f):
    with mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as m:
        return m[:]

def by_direct_read(f):
    fd, got = os.open(f.name, os.O_RDONLY | os.O_DIRECT), b""
    with mmap.mmap(-1, 1 << 20) as aligned:
        while n := os.readv(fd, [aligned]):
            got += aligned[:n]
    os.close(fd)
    return got

ways = [by_read, by_mmap, by_direct_read]
assert sorted(os.listdir(top)) == sorted(os.listdir("source"))
for source in sorted(pathlib.Path("source").iterdir()):
    ways.append(ways.pop(0))
    for way in ways:
        with open(top / source.name, "rb", buffering=0) as f:
            assert way(f) == source.read_bytes(), (source.name, way)
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
for n, new in enumerate(sorted(pathlib.Path("new").iterdir())):
    data = new.read_bytes()
    with open(top / new.name, "w+b") as f:
        if n % 2:
            f.write(data)
            continue
        f.truncate(len(data))
        with mmap.mmap(f.fileno(), 0) as m:
            m[:] = data
print("account", os.getuid(), "is done")
"""


def make_files(stem):
    """One file has runs of zeros, which become holes within larger pages."""
    rng = random.Random(stem)
    files = {"%s-%d" % (stem, size): rng.randbytes(size) for size in SIZES}
    files[stem + "-sparse"] = b"".join(
        rng.randbytes(5000) + bytes(kib * KIB) for kib in range(32, 200, 20))
    return files


def write_files(folder, files):
    folder.mkdir()
    for name, data in files.items():
        (folder / name).write_bytes(data)


def fetched_bytes(s3):
    """Workers probe a silent storage with a range of one byte."""
    total = 0
    for q in s3.requests:
        if q.operation == "get" and q.status in (200, 206):
            size = len(s3.get(q.key))
            begin, end = byte_range(q.headers.get("Range", "0-"), size)
            if q.status == 200 or end - begin > 1 or 1 < end == size:
                total += end - begin
    return total


def run_job(hosts, s3, cache, step):
    """Each step has another prefix, so it inherits no job's state."""
    prefix = "/".join(FOLDERS) + "/"
    data_set = make_files("set%d" % step) if step < 2 else {}
    saves = make_files("save%d" % step)
    for name, data in data_set.items():
        s3.put(prefix + name, data)
    write_files(hosts.home / "source",
                {key.removeprefix(prefix): s3.get(key) for key in s3.keys()})
    write_files(hosts.home / "new", saves)
    (hosts.home / "job.py").write_text(JOB)
    hosts.env.update(s3.environment(), ACACHED_WORKER_CAPACITY="200M")

    output = hosts.sh(
        "acached run --cache-dir %s --ufs s3://bucket/%s data -- "
        "python3 job.py data/%s" % (cache, "/".join(FOLDERS[:step]),
                                    "/".join(FOLDERS[step:])))
    fetched = fetched_bytes(s3)
    print("%sfetched %d bytes" % (output, fetched))
    assert "account %d is done\n" % UID in output
    assert fetched == sum(map(len, data_set.values()))
    assert ("from the caches of your other jobs" in output) == (step > 0)
    for name, data in saves.items():
        assert s3.get(prefix + name) == data, name


def main(directory, step):
    cluster = acached.Cluster(str(directory / str(step)))
    cache, bucket = directory / "cache", directory / "bucket"
    cache.mkdir(exist_ok=True)
    os.chown(cache, UID, UID)
    with AmazonS3(port=PORT) as s3:
        s3.numbers = itertools.count(step << 20 | 1)  # for unique ETags
        if step:
            s3.objects = pickle.loads(bucket.read_bytes())
        try:
            run_job(UserHosts(cluster), s3, cache, step)
        finally:
            cluster.destroy()
        bucket.write_bytes(pickle.dumps(s3.objects))
    print("step %d done with pages of %d bytes" % (step, mmap.PAGESIZE))


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), int(sys.argv[2]))
