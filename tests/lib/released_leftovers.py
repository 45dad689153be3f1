#!/usr/bin/python3
"""Creates the caches that jobs of a release leave, each with its bucket.

    released_leftovers.py PROGRAM NAME JOB...

creates tests/state/NAME-leftovers.tar.xz using the binary of a release.  Each
JOB names a function below.  The archive has its cache directory, which belongs
to root, and the objects with the ETags and times that they had at its end.
"""

import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time

import acached
import released
from amazon_s3 import AmazonS3, Object

SUFFIX = "-leftovers"
# The endpoint is part of the name under which a run finds its cache.
HOST, PORT = "127.0.20.9", 17000
BUCKET = "--ufs s3://bucket data"
RESULTS = ("--ufs s3://bucket/results out -o write_type=must_cache "
           "--ufs s3://bucket/set data")


class HeldS3(AmazonS3):
    """Until the kill, it holds the changes of the keys that match `stuck`, and
    the answer to a write of the key `lands`."""

    def __init__(self):
        super().__init__(host=HOST, port=PORT)
        self.stuck = self.lands = None
        self.holds, self.killed = threading.Event(), threading.Event()

    def answer(self, q):
        if q.method in ("GET", "HEAD"):
            return super().answer(q)
        if self.stuck is None or not re.search(self.stuck, q.key):
            reply = super().answer(q)
            if q.key != self.lands or q.operation not in ("put", "copy",
                                                          "complete"):
                return reply
        self.holds.set()
        self.killed.wait()
        raise ConnectionError


class Node:
    """Runs jobs in the cluster's directory.  `ended` is the time at which the
    release's job ended."""

    def __init__(self, cluster, s3):
        self.cluster, self.s3 = cluster, s3
        self.dir = pathlib.Path(cluster.dir)
        self.cache = self.dir / "cache"
        self.env = s3.environment() | {
            k: v for k, v in cluster.env(HOME=cluster.dir).items()
            if not k.startswith(("SLURM_", "AWS_")) and
            not k.lower().endswith("_proxy")}
        self.ended = self.errors = None

    def use_profiles(self, **endpoints):
        (self.dir / ".aws").mkdir()
        (self.dir / ".aws/config").write_text("".join(
            f"[profile {name}]\nendpoint_url = {endpoint}\n"
            for name, endpoint in endpoints.items()))
        del self.env["AWS_ENDPOINT_URL"]

    def start(self, script, options=BUCKET):
        program = os.path.abspath(self.cluster.program)
        return subprocess.Popen(
            [program, "run", "--cache-dir", self.cache, *options.split(), "--",
             "sh", "-ec", script, program],
            cwd=self.dir, env=self.env, text=True, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def run(self, script, options=BUCKET, status=0):
        task = self.start(script, options)
        out, self.errors = task.communicate(timeout=120)
        assert task.returncode == status, self.errors
        return out

    def interrupt(self, script, options=BUCKET):
        """Kills the job after its script, once the bucket holds a change."""
        task = self.start(script + "; echo saved; read line", options)
        assert task.stdout.readline() == "saved\n", task.stderr.read()
        if (self.s3.stuck, self.s3.lands) != (None, None):
            acached.wait_for("a change is held", self.s3.holds.is_set)
        self.cluster.kill_tree()
        task.communicate()

    def fill(self, keys):
        """Each object has its first key as its content."""
        for key in keys.split():
            self.s3.put(key, key.encode())

    def keep(self, to):
        for log in list(self.cache.rglob("log")):
            shutil.rmtree(log)
        os.renames(self.cache, to / "cache")
        (to / "bucket.json").write_text(json.dumps({
            "ended": int(time.time()),
            "objects": {key: o._replace(data=o.data.decode())
                        for key, o in self.s3.objects.items()}}))

    def restore(self, release, job):
        """Gives the node and the bucket what keep() has kept."""
        kept = self.dir / "kept" / job.__name__
        released.unpack(release + SUFFIX, kept.parent)
        os.rename(kept / "cache", self.cache)
        bucket = json.loads((kept / "bucket.json").read_text())
        self.ended = bucket["ended"]
        for key, (data, *more) in bucket["objects"].items():
            self.s3.change(key, Object(data.encode(), *more))
        self.s3.numbers = itertools.count(1 << 32)  # No ETag is used again.

    def renew(self):
        """Idle files expire.  Leftovers need their times, so leave those."""
        for path in self.cache.rglob("*"):
            path.touch()


# ---- the jobs ----

def save(node):
    """It replaces, moves, removes and adds, but stores nothing."""
    node.fill("last/model last/state next/state best/model old/model stale")
    node.s3.stuck = ""
    node.interrupt("""cd data; ls -R >&2; printf new >last/model
        printf extra >last/extra; mv next/state last/state; mv best first
        rm -r old stale; mkdir added; printf added >added/model
        set -C; printf exclusive >last/exclusive""")


def swap(node):
    """A copy for the move of a directory has arrived, but is not recorded."""
    node.fill("last/model last/state next/model next/state")
    node.s3.lands = "last/model"
    node.interrupt("cd data; ls last next >&2; mv last old; mv next last; "
                   "rm -r old")


def rotate(node):
    """The removal of a save waits for the upload of the next one."""
    node.fill("1/model 2/model best")
    node.s3.stuck = "3/model"
    node.interrupt("cd data; mkdir 3; printf new >3/model; ls >&2; rm -r 2")


def default_profile(node):
    """Release 0.4.0 did not record the server that a profile names."""
    node.use_profiles(default=node.s3.endpoint, lab=node.s3.endpoint)
    node.s3.stuck = ""
    node.interrupt("printf new >data/x")


def lab_profile(node):
    node.env["AWS_PROFILE"] = "lab"
    default_profile(node)


def read_with_profile(node):
    """It ends normally, and leaves a mode and a mount in its journal."""
    node.use_profiles(default=node.s3.endpoint)
    node.fill("d/f")
    node.run("cat data/d/f; chmod 600 data/d/f; mkdir source; "
             "$0 fs mount /m $PWD/source")


def read(node):
    """Release 0.8.0 did not record the times of the objects that it cached."""
    node.fill("d/f")
    node.run("cat data/f", "--ufs s3://bucket/d data --read-only")


def many_drafts(node):
    """Release 0.8.0 gave any ID to a draft, even one that now means scratch."""
    node.fill("set/f")
    node.interrupt("""n=0; until ls cache/*/*/worker/cache/drafts-*/5c* >&2
        do n=$((n + 1)); printf saved >out/$n; done 2>/dev/null
        printf $n >out/count""", RESULTS + " --read-only")


def main():
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    program, name, *jobs = sys.argv[1:]
    with tempfile.TemporaryDirectory(prefix="released-") as directory:
        top = pathlib.Path(directory)
        for job in jobs:
            with contextlib.ExitStack() as stack:
                cluster = acached.Cluster(str(top / job), program)
                stack.callback(cluster.destroy)
                s3 = stack.enter_context(HeldS3())
                stack.callback(s3.killed.set)
                s3.clock_error = -60  # Objects are older than the job's end.
                node = Node(cluster, s3)
                globals()[job](node)
                node.keep(top / "kept" / job)
        released.pack(top / "kept", name + SUFFIX)


if __name__ == "__main__":
    main()
