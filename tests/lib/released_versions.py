#!/usr/bin/python3
"""Creates the cache and the version log of a release's `acached run` that has
replaced, moved and removed stored objects, but has persisted none of that.

    released_versions.py PROGRAM NAME

creates tests/state/NAME-versions.tar.xz, as released_run.py does.  A checkpoint
follows the changes, so a replay of the journal cannot rebuild the log.
"""

import shutil

import acached
import released
import released_run
import rgw

SUFFIX = "-versions"
ADDRESS = "127.0.20.7:17000"

STORED = {"input": 100000, "last/model": 5000, "last/state": 10,
          "next/state": 20, "old/model": 30}
SAVE = ("cat input >/dev/null; echo new >last/model; "
        "mv next/state last/state; rm -r old")
SAVED = {"input": released.content("input", 100000), "last/model": b"new\n",
         "last/state": released.content("next/state", 20), "done": b""}


def fill_bucket(server):
    return released.fill_bucket(server, released_run.BUCKET, STORED)


def use(cluster, cache, proxy, how):
    proxy.inject(*({"fault": "status", "kind": kind, "status": 503,
                    "code": "ServiceUnavailable"}
                   for kind in ("put", "post", "delete")))
    task = released_run.start(
        cluster, cache, "cd mnt; %s; echo saved; read line; : >done; "
        "echo done; cat" % SAVE, "--persist-timeout", "1s", address=ADDRESS)
    assert task.stdout.readline() == b"saved\n"
    log, = cache.glob("*/*/versions")
    cluster.state = str(log.parent)
    released.request_checkpoint(cluster.state)
    cluster.admin("fsck", check=False)
    task.stdin.write(b"\n")
    task.stdin.flush()
    assert task.stdout.readline() == b"done\n"
    released.wait_for_checkpoint(cluster.state)
    if how == "killed":
        cluster.kill_tree()
    task.communicate(timeout=120)
    assert task.returncode == (125 if how == "stopped" else -9)
    assert log.stat().st_size


def keep(program, top, how):
    """Leaves the cache in top/kept/HOW."""
    kept = top / "kept" / how
    kept.mkdir(parents=True)
    server = rgw.Rgw(str(top / ("ceph-" + how))).start()
    cluster = acached.Cluster(str(top / how), program)
    try:
        s3 = fill_bucket(server)
        with released_run.proxy_for(server, ADDRESS) as proxy:
            use(cluster, kept, proxy, how)
        released.assert_stored(s3, released_run.BUCKET, {
            name: released.content(name, n) for name, n in STORED.items()})
    finally:
        cluster.destroy()
        server.stop()
    for log in list(kept.rglob("log")):
        shutil.rmtree(log)


if __name__ == "__main__":
    released.main(__doc__, keep, SUFFIX)
