"""The reader of the benchmark `shards`: streams each file through Python's
default buffer, in one thread.  It compares the first word of each piece that
begins at a page.

lib/python_reader.py describes how it receives its jobs.
"""

import functools
import json
import sys
import time

from source import Source

PAGE, WORD = 4096, 8
# Making one reads the local files, so only the first job may do that.
source_of = functools.cache(Source)


def stream(path, piece, length, words):
    at = 0
    with open(path, "rb") as f:
        while got := f.read(piece):
            if not at % PAGE and not words.startswith(got[:WORD],
                                                      at // PAGE * WORD):
                raise ValueError("%s has wrong content at %d" % (path, at))
            at += len(got)
    if at != length:
        raise ValueError("%s ends at %d" % (path, at))
    return at


def run(source, top, piece):
    source = source_of(*source)
    began, cpu = time.monotonic(), time.process_time()
    total = sum(stream(path, piece, *expected) for path, expected in
                zip(source.paths(top), source.expected))
    return {"operations": total / (1 << 20), "bytes": total,
            "seconds": time.monotonic() - began,
            "cpu": time.process_time() - cpu}


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(run(**json.loads(line))), flush=True)
