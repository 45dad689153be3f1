#!/usr/bin/python3
"""Creates the cache that `acached run` of a release leaves with unpersisted
writes.

    released_run.py PROGRAM NAME

creates tests/state/NAME-run.tar.xz using the binary of a release.  The archive
has the cache directory of a run that gave up persisting, and of one that was
killed.  They belong to root.
"""

import contextlib
import os
import shutil
import subprocess

import acached
import released
import rgw
import s3proxy

SUFFIX = "-run"
BUCKET = "released-run"
# The endpoint is part of the name under which a run finds its cache.
ADDRESS = "127.0.20.6:17000"

STORED = {"input": 100000}
WRITTEN = {"out/small": 4096, "out/3 MB": 3000000}


def fill_bucket(server):
    return released.fill_bucket(server, BUCKET, STORED)


def proxy_for(server, address=ADDRESS):
    """A context with the proxy at that address."""
    return contextlib.closing(s3proxy.S3Proxy(server.endpoint,
                                              more=("--listen", address)))


def start(cluster, cache, script, *options, address=ADDRESS, prefix=""):
    """Runs a shell script with the bucket at ./mnt."""
    env = {k: v for k, v in cluster.env(HOME=cluster.dir).items()
           if not k.startswith("SLURM_")}
    return subprocess.Popen(
        [os.path.abspath(cluster.program), "run", "--cache-dir", cache,
         "--ufs", "s3://" + BUCKET + prefix,
         *acached.s3_options("http://" + address), *options, "./mnt", "--",
         "sh", "-ec", script], cwd=cluster.dir, env=env,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def use(cluster, cache, proxy, how):
    os.mkdir(os.path.join(cluster.dir, "out"))
    for name, size in WRITTEN.items():
        with open(os.path.join(cluster.dir, name), "wb") as f:
            f.write(released.content(name, size))
    assert start(cluster, cache, "cat mnt/input >/dev/null").wait(120) == 0
    proxy.inject({"fault": "status", "kind": "put", "status": 403,
                  "code": "AccessDenied"})
    task = start(cluster, cache, "cp -r out mnt; echo written; cat",
                 "--persist-timeout", "1s")
    assert task.stdout.readline() == b"written\n"
    if how == "killed":
        cluster.kill_tree()
    task.communicate(timeout=120)
    assert task.returncode == (125 if how == "stopped" else -9)


def keep(program, top, how):
    """Leaves the cache in top/kept/HOW."""
    kept = top / "kept" / how
    kept.mkdir(parents=True)
    server = rgw.Rgw(str(top / ("ceph-" + how))).start()
    cluster = acached.Cluster(str(top / how), program)
    try:
        fill_bucket(server)
        with proxy_for(server) as proxy:
            use(cluster, kept, proxy, how)
    finally:
        cluster.destroy()
        server.stop()
    for log in list(kept.rglob("log")):
        shutil.rmtree(log)


if __name__ == "__main__":
    released.main(__doc__, keep, SUFFIX)
