"""The readers of the benchmark `datapath` that reader.c lacks.

Each compares what it reads with the local files, and returns its numbers of
operations and bytes.  lib/python_reader.py describes how jobs arrive.
"""

import functools
import json
import mmap
import os
import random
import sys
import time

sys.path.append(os.path.join(os.path.dirname(__file__), "..", "..", "lib"))

from library import Library  # noqa: E402
from source import Source, fingerprint  # noqa: E402

MIB = 1 << 20
opened, expected, connected = map(functools.cache, (os.open, Source, Library))


@functools.cache
def mapped(path):
    return mmap.mmap(opened(path, os.O_RDONLY), 0, prot=mmap.PROT_READ)


def stream(source, top, name, seconds, end):
    """Reads on from the previous job's offset, for a time or up to `end`."""
    fd = opened(os.path.join(top, name), os.O_RDONLY)
    local = memoryview(mapped(os.path.join(source[0], name)))
    buffer, deadline = mmap.mmap(-1, MIB), time.monotonic() + seconds
    at = start = os.lseek(fd, 0, os.SEEK_CUR)
    while at < end and time.monotonic() < deadline:
        if os.readv(fd, [buffer]) != MIB or \
                fingerprint(buffer) != fingerprint(local[at:at + MIB]):
            raise ValueError("%s is wrong at offset %d" % (name, at))
        at += MIB
    return (at - start) // MIB, at - start


def samples(source, top, name, offsets, size):
    tokens = mapped(os.path.join(top, name))
    local = opened(os.path.join(source[0], name), os.O_RDONLY)
    for at in offsets:
        if tokens[at:at + size] != os.pread(local, size, at):
            raise ValueError("%s is wrong at offset %d" % (name, at))
    return len(offsets), len(offsets) * size


def library(source, masters):
    """Opens, reads and closes each file through libacached."""
    files = expected(*source)
    cluster = connected(os.environ["LIBACACHED"], masters=masters)
    n = len(files.names)
    for i in random.sample(range(n), n):
        file = cluster.open("/" + files.names[i])
        files.check(i, file.read(files.size, 0))
        file.close()
    return n, n * files.size


def run(pattern, **job):
    began, cpu = time.monotonic(), time.process_time()
    operations, size = {"stream": stream, "samples": samples,
                        "library": library}[pattern](**job)
    return {"operations": operations, "bytes": size,
            "seconds": time.monotonic() - began,
            "cpu": time.process_time() - cpu}


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(run(**json.loads(line))), flush=True)
