"""Simulated hosts that start to read the same file at the same moment.

Each host runs a worker and a reader.  The readers use libacached, so the
kernel's read-ahead plays no part."""

import os
import subprocess
import sys
import time

import library
from process import die_with_parent

# For each "PATH SIZE" on stdin, reads the file sequentially in 1 MiB pieces and
# prints its SHA-256.
READER = """
import hashlib, sys
sys.path.insert(0, sys.argv[1])
import library
lib = library.Library(sys.argv[2], masters=sys.argv[3])
lib.stat("/")
print("ready", flush=True)
for line in sys.stdin:
    path, size = line.split()
    f, seen = lib.open(path), hashlib.sha256()
    for at in range(0, int(size), 1 << 20):
        seen.update(f.read(1 << 20, at))
    f.close()
    print(seen.hexdigest(), flush=True)
"""


class Reader:
    def __init__(self, cluster, host):
        self.process = subprocess.Popen(
            host.argv([sys.executable, "-c", READER,
                       os.path.dirname(library.__file__),
                       library.beside(cluster.program), cluster.master]),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            env=cluster.env(), preexec_fn=die_with_parent)

    def begin(self, path, size):
        print(path, size, file=self.process.stdin, flush=True)

    def line(self):
        return self.process.stdout.readline().strip()


def start(cluster, hosts, bucket, endpoint):
    """Starts the cluster with the bucket mounted at /s3, and returns one reader
    per host.  The readers are killed with the cluster."""
    cluster.master_node(listen=hosts.gateway + ":0")
    for worker in [cluster.worker_node("worker%d" % i, host=h, wait=False)
                   for i, h in enumerate(hosts.all)]:
        worker.wait_ready()
    cluster.wait_workers(len(hosts.all))
    cluster.mount_s3("/s3", bucket, endpoint)
    cluster.fs("ls", "/s3")
    readers = [Reader(cluster, h) for h in hosts.all]
    assert [r.line() for r in readers] == ["ready"] * len(readers)
    return readers


def read(readers, path, size, sha256):
    """Makes all readers read the file and checks its SHA-256.  Returns the
    seconds until the last one finished."""
    began = time.monotonic()
    for r in readers:
        r.begin(path, size)
    assert [r.line() for r in readers] == [sha256] * len(readers)
    return time.monotonic() - began
