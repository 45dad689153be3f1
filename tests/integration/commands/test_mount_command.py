"""How `fs mount` finds the cluster key, and what becomes of its URI."""

import os
from pathlib import Path

import acached


def test_a_trailing_slash_is_not_doubled(cluster, bucket):
    bucket.put("data/file", b"content")
    cluster.start(mountpoint=False)
    cluster.mount_s3("/m", bucket.name + "/", bucket.proxy.endpoint)
    for command in "stat", "explain":
        assert cluster.fs_json(command, "/m/data/file")["uri"] == (
            bucket.uri + "/data/file")


def test_the_master_says_where_its_key_is(cluster, bucket, workdir):
    key, config = Path(workdir, "shared.key"), Path(workdir, "config")
    acached.write_key(str(key))
    config.write_text(f"cluster.key-file: {key}\n")
    cluster.start("--config", str(config), mountpoint=False)
    cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint)
    cluster.fs("ls", "/m")
    os.rename(key, str(key) + ".away")
    failed = cluster.mount_s3("/n", bucket.name, bucket.proxy.endpoint,
                              check=False)
    assert str(key) in failed.stderr and "--config" in failed.stderr
