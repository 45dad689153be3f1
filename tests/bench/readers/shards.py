"""The reader of the benchmark `shards`: streams each file through Python's
default buffer in one thread, or without it in several.  It compares the first
word of each piece that begins at a page.

lib/python_reader.py describes how it receives its jobs.
"""

import functools
import json
import mmap
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from source import Source

PAGE, WORD = 4096, 8
# Making one reads the local files, so only the first job may do that.
source_of = functools.cache(Source)


def buffered(path, piece):
    with open(path, "rb") as f:
        while got := f.read(piece):
            yield got


@functools.cache
def buffer_of(thread, piece):
    return memoryview(mmap.mmap(-1, piece, mmap.MAP_PRIVATE))


def unbuffered(path, piece):
    buffer = buffer_of(threading.get_ident(), piece)
    with open(path, "rb", 0) as f:
        while n := f.readinto(buffer):
            yield buffer[:n]


def stream(path, pieces, length, words):
    at = 0
    for got in pieces:
        if not at % PAGE and not words.startswith(got[:WORD],
                                                  at // PAGE * WORD):
            raise ValueError("%s has wrong content at %d" % (path, at))
        at += len(got)
    if at != length:
        raise ValueError("%s ends at %d" % (path, at))
    return at


def run(source, top, piece, threads=1):
    def read(path, expected):
        pieces = buffered if threads == 1 else unbuffered
        return stream(path, pieces(path, piece), *expected)

    source = source_of(*source)
    began, cpu = time.monotonic(), time.process_time()
    with ThreadPoolExecutor(threads) as pool:
        each = map if threads == 1 else pool.map
        total = sum(each(read, source.paths(top), source.expected))
    return {"operations": total / (1 << 20), "bytes": total,
            "seconds": time.monotonic() - began,
            "cpu": time.process_time() - cpu}


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(run(**json.loads(line))), flush=True)
