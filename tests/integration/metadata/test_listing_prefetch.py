"""Listing prefetch: which directories the master lists in advance, counted by a
proxy in front of S3."""

import os


def test_a_mount_lists_its_root_and_a_walk_nothing_twice(cluster, bucket):
    names = ["d%02d/sub/f" % i for i in range(20)] + ["top"]
    for name in names:
        bucket.put(name, b"123")
    cluster.start()
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    top = cluster.at("s3")
    assert os.path.isdir(os.path.join(top, "d07"))
    assert os.path.getsize(os.path.join(top, "top")) == 3
    assert bucket.proxy.counts()["requests"] == {"list": 1}

    bucket.put("uploaded later", b"")
    found = [os.path.relpath(os.path.join(where, name), top)
             for where, _, files in os.walk(top) for name in files]
    assert sorted(found) == names + ["uploaded later"]
    assert bucket.proxy.counts()["requests"] == {"list": 2 + 2 * 20}
