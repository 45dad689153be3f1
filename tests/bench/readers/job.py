"""Simulates a training job for the benchmark `loading`: it keeps one core busy
and reads 50 files per second.

    job.py TOP LIST

It prints an empty line once it has started.  For each line on its standard
input it prints, as JSON, the statistics of the reads since the previous line.
"""

import itertools
import json
import os
import select
import sys
import time

READS_PER_S = 50


def figures(seconds, began):
    seconds.sort()
    return {"operations": len(seconds), "seconds": time.monotonic() - began,
            "p50_us": seconds[len(seconds) // 2] * 1e6,
            "p99_us": seconds[(len(seconds) - 1) * 99 // 100] * 1e6}


def main(top, listing):
    with open(listing) as f:
        names = f.read().split()
    seconds, began = [], time.monotonic()
    print(flush=True)
    for name in itertools.cycle(names):
        start = time.monotonic()
        with open(os.path.join(top, name), "rb", buffering=0) as f:
            f.read()
            seconds.append(time.monotonic() - start)
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        while time.monotonic() < start + 1 / READS_PER_S:
            pass
        if select.select([sys.stdin], [], [], 0)[0]:
            if not sys.stdin.readline():
                return
            print(json.dumps(figures(seconds, began)), flush=True)
            seconds, began = [], time.monotonic()


if __name__ == "__main__":
    main(*sys.argv[1:])
