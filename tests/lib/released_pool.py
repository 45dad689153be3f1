#!/usr/bin/python3
"""Creates the cache of several jobs of a release that share a pool.

    released_pool.py PROGRAM NAME

creates tests/state/NAME-pool.tar.xz, as released_run.py does.  One job has read
a data set, and one has stored a checkpoint.  The last one has read that
checkpoint and replaced it, but has persisted nothing.
"""

import pathlib
import shutil

import acached
import released
import released_run
import rgw

SUFFIX = "-pool"
ADDRESS = "127.0.20.8:17000"

# The pool has the checksums of a small file in an extended attribute, and those
# of a large one in a second file.  Only one range of PARTLY is cached.
DATA_SET = {"set/one byte": 1, "set/small": 100000, "set/large": 3000000}
PARTLY = "set/partly"
READ_PARTLY = "dd if=mnt/%%s bs=%d skip=%d count=1 status=none" % (
    released.PARTLY_READ, released.PARTLY_AT // released.PARTLY_READ)
SAVED = {"run/best": 2000000, "run/step-1": 5000}
LEFT_OVER = {"run/step-2": 300000}  # It replaces step-1.


def fill_bucket(server, saved):
    return released.fill_bucket(server, released_run.BUCKET, {
        **DATA_SET, PARTLY: released.PARTLY_SIZE, **saved})


def start(cluster, cache, prefix, script, *options):
    return released_run.start(cluster, cache, script, *options,
                              address=ADDRESS, prefix=prefix)


def use(cluster, cache, proxy, how):
    pathlib.Path(cluster.dir, "run").mkdir()
    for name, size in (SAVED | LEFT_OVER).items():
        pathlib.Path(cluster.dir, name).write_bytes(
            released.content(name, size))
    read = "{ cat mnt/[los]*; %s; } >/dev/null" % (READ_PARTLY % "partly")
    assert start(cluster, cache, "/set", read, "--read-only", "--option",
                 "acached.preload=false").wait(120) == 0
    assert start(cluster, cache, "/run",
                 "cp %s mnt" % " ".join(SAVED)).wait(120) == 0
    proxy.inject(*({"fault": "status", "kind": kind, "status": 503,
                    "code": "ServiceUnavailable"}
                   for kind in ("put", "post", "delete")))
    task = start(cluster, cache, "/run", "cmp run/step-1 mnt/step-1; "
                 "cp run/step-2 mnt; rm mnt/step-1; echo saved; cat",
                 "--persist-timeout", "1s")
    assert task.stdout.readline() == b"saved\n"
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
        s3 = fill_bucket(server, {})
        with released_run.proxy_for(server, ADDRESS) as proxy:
            use(cluster, kept, proxy, how)
        stored = released.stored(s3, released_run.BUCKET, "run/")
        assert stored.keys() == SAVED.keys()
    finally:
        cluster.destroy()
        server.stop()
    for log in list(kept.rglob("log")):
        shutil.rmtree(log)


if __name__ == "__main__":
    released.main(__doc__, keep, SUFFIX)
