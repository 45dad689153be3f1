#!/usr/bin/python3
"""Creates the state of a released cluster that uses the features of 0.5.0.

    released_staged.py PROGRAM NAME [OLDER]

creates tests/state/NAME-staged.tar.xz using the binary of a release.  The
archive has one state directory after a clean stop and one after kill -9.  The
cluster has stored a link, and has a step in which one of two shards is staged.
"""

import os
import pathlib
import shutil

import acached
import released
import rgw
import s3proxy

SUFFIX = "-staged"
BUCKET = "released-staged"

STAGED, DELAYED = "run/step-2/staged", "run/step-2/delayed"
OLD_SHARD = {"run/step-1/shard": 2000000}
LINKS = {"best.rclonelink": b"run/latest", "run/latest.rclonelink": b"step-1"}
# The bucket before and after the step.
BEFORE = {name: released.content(name, size)
          for name, size in OLD_SHARD.items()} | LINKS
AFTER = {**LINKS, "run/latest.rclonelink": b"step-2",
         **{name: released.content(name, 9 << 20)
            for name in (STAGED, DELAYED)}}


def uploads(s3, bucket):
    return s3.list_multipart_uploads(Bucket=bucket).get("Uploads", [])


def delay(proxy):
    proxy.inject({"fault": "status", "kind": "put", "key": "delayed",
                  "status": 500})


def stage_a_step(cluster, s3, bucket, proxy):
    """Mounts an empty bucket at /s3.  The step waits for proxy.clear()."""
    def is_journaled():
        return any(upload["UploadId"].encode() in segment.read_bytes()
                   for upload in uploads(s3, bucket) if upload["Key"] == STAGED
                   for segment in journal.glob("open-*"))

    top = pathlib.Path(cluster.at("s3"))
    journal = pathlib.Path(cluster.state, "master/raft")
    rgw.upload(s3, bucket, [(name, BEFORE[name]) for name in OLD_SHARD])
    cluster.mount_s3("/s3", bucket, proxy.endpoint, "--writable",
                     "--option=acached.links-and-dirs=true")
    (top / "run/latest").symlink_to("step-1")
    (top / "best").symlink_to("run/latest")
    cluster.fs("persist", "/s3")
    delay(proxy)
    (top / "run/step-2").mkdir()
    for name in DELAYED, STAGED:
        (top / name).write_bytes(AFTER[name])
    (top / "run/next").symlink_to("step-2")
    (top / "run/next").rename(top / "run/latest")
    shutil.rmtree(top / "run/step-1")
    acached.wait_for("the staged upload is journaled", is_journaled, 60, 0.2)


def assert_files(cluster):
    top = pathlib.Path(cluster.at("s3"))
    assert os.readlink(top / "best") == "run/latest"
    for name in STAGED, DELAYED:
        path = top / "best" / os.path.basename(name)
        same = path.read_bytes() == AFTER[name]
        assert same, name


def keep(program, top, how, older=None):
    """Leaves the state in top/kept/HOW.  After a stop, the step is in the
    checkpoint; after a kill, it is only in the journal."""
    server = rgw.Rgw(str(top / ("ceph-" + how))).start()
    proxy = s3proxy.S3Proxy(server.endpoint)
    cluster = acached.Cluster(str(top / how), program)
    try:
        s3 = released.fill_bucket(server, BUCKET, {})
        cluster.key = str(top / how / "key")
        released.write_key(cluster.key)
        if older:
            released.create_with(older, cluster, cluster.start)
        cluster.start("--set", "worker.capacity=1G", "-o", "writable")
        stage_a_step(cluster, s3, BUCKET, proxy)
        assert_files(cluster)
        if how == "stopped":
            cluster.mount_s3("/gone", BUCKET, server.endpoint)
            released.make_checkpoint(cluster)
            cluster.stop(120)
        else:
            cluster.kill_tree()
        released.assert_stored(s3, BUCKET, BEFORE)
        assert STAGED in [upload["Key"] for upload in uploads(s3, BUCKET)]
        shutil.rmtree(os.path.join(cluster.state, "log"), True)
        os.renames(cluster.state, top / "kept" / how)
    finally:
        cluster.destroy()
        proxy.close()
        server.stop()


if __name__ == "__main__":
    released.main(__doc__, keep, SUFFIX)
