"""Mounting a prefix of a bucket: common typing mistakes, and how to correct
them."""

import os

import pytest

import acached


@pytest.fixture
def up(cluster, bucket, tree):
    """up(uri, argument...) starts all roles in the background and returns
    stderr."""
    top, names = tree
    bucket.upload(top, names, "train/")

    def start(uri, *more, check=True):
        p = cluster.run("--role=master,worker,fuse", "--state", cluster.state,
                        "--ufs", uri, *acached.s3_options(
                            bucket.proxy.endpoint),
                        *more, "--background", cluster.mountpoint, check=check)
        return p.stderr

    return start


def test_a_mistyped_prefix_is_reported_and_can_be_replaced(
        cluster, bucket, tree, up):
    output = up(bucket.uri + "/trian")
    assert "warning: " in output and bucket.uri + "/trian" in output
    assert os.listdir(cluster.mountpoint) == []
    cluster.run("stop", cluster.state)
    output = up(bucket.uri + "/train", check=False)
    assert bucket.uri + "/trian is mounted there" in output
    assert "--replace" in output
    assert up(bucket.uri + "/train", "--replace") == ""
    acached.read_all(cluster.mountpoint, tree[0])
    # `fs mount` on a running cluster gives the same advice.
    p = cluster.fs("mount", "/", bucket.uri, *acached.s3_options(
        bucket.proxy.endpoint), check=False)
    assert p.returncode == 1 and "--replace" in p.stderr
    cluster.fs("mount", "--replace", "/", bucket.uri, *acached.s3_options(
        bucket.proxy.endpoint))
    acached.wait_for("the other", lambda: os.listdir(cluster.mountpoint) ==
                     ["train"], 10)


def test_an_unreadable_replacement_leaves_the_mount_unchanged(
        cluster, bucket, tree, up):
    up(bucket.uri + "/train")
    p = cluster.fs("mount", "--replace", "/", "s3://no-such-bucket",
                   *acached.s3_options(bucket.proxy.endpoint), check=False)
    assert p.returncode == 1
    acached.read_all(cluster.mountpoint, tree[0])


def test_an_empty_prefix_replaces_nothing(cluster, bucket, tree, up):
    up(bucket.uri + "/train")
    before = cluster.fs_json("mount")
    p = cluster.fs("mount", "--replace", "/", bucket.uri + "/trian",
                   *acached.s3_options(bucket.proxy.endpoint), check=False)
    assert p.returncode == 1
    assert "%s/trian is empty" % bucket.uri in p.stderr
    assert cluster.fs_json("mount") == before
    acached.read_all(cluster.mountpoint, tree[0])


def test_a_replacement_is_listed_once(cluster, bucket, tree, up):
    up(bucket.uri + "/train")
    bucket.proxy.inject({"fault": "status", "status": 403, "kind": "any",
                         "after": 1})
    cluster.fs("mount", "--replace", "/", bucket.uri,
               *acached.s3_options(bucket.proxy.endpoint))
    bucket.proxy.clear()
    acached.read_all(cluster.at("train"), tree[0])


def test_a_trailing_slash_is_the_same_prefix(cluster, bucket, tree, up):
    for uri in "/train", "/train/", "/train":
        assert up(bucket.uri + uri) == ""
        acached.read_all(cluster.mountpoint, tree[0])
        cluster.run("stop", cluster.state)


def test_an_object_cannot_be_mounted_as_a_prefix(bucket, tree, up):
    uri = bucket.uri + "/train/" + tree[1][0]
    output = up(uri, check=False)
    assert uri in output and "is an object, not a directory" in output


def test_a_file_cannot_be_mounted_as_a_directory(cluster, tree):
    top, names = tree
    cluster.start()
    p = cluster.fs("mount", "/x", "file://" + os.path.join(top, names[0]),
                   check=False)
    assert p.returncode == 1 and "Not a directory" in p.stderr
