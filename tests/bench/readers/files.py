"""The reader of the benchmark `python`: reads shuffled batches of whole files
in one thread.

lib/python_reader.py describes how it receives its jobs.
"""

import json
import random
import sys
import time

import acached
from source import Source

BATCH = 64


def read_file(path):
    # Unbuffered, so that Python does not cause a FUSE request with isatty().
    with open(path, "rb", buffering=0) as f:
        return f.read()


def run(cluster, source, top, method, passes, seed):
    source = Source(*source)
    paths, rng = source.paths(top), random.Random(seed)
    order = [i for _ in range(passes)
             for i in rng.sample(range(len(paths)), len(paths))]
    total, began, cpu = 0, time.monotonic(), time.process_time()
    for at in range(0, len(order), BATCH):
        indices = order[at:at + BATCH]
        batch = [paths[i] for i in indices]
        files = getattr(cluster, method)(batch) if method else \
            [read_file(path) for path in batch]
        total += sum(map(source.check, indices, files))
    return {"operations": len(order), "bytes": total,
            "seconds": time.monotonic() - began,
            "cpu": time.process_time() - cpu}


if __name__ == "__main__":
    with acached.Cluster() as shared:
        for line in sys.stdin:
            print(json.dumps(run(shared, **json.loads(line))), flush=True)
