"""Deleting objects through the S3 gateway, and the implicit directories that
disappear with their last key."""

import concurrent.futures
import os
import zlib

import pytest
import s3_gateway
from acached import wait_for
from fileio import ACCESS, DEFAULT, acl
from s3_writes import Folder, audited
from s3_gateway import BUCKET, refusal


@pytest.fixture(scope="module")
def gateway(program):
    yield from s3_gateway.serve(program, "-o", "acl")


@pytest.fixture(scope="module")
def alice(gateway):
    return gateway.cluster.add_user("alice", "--uid", "4001",
                                    "--rights", "read,write")


@pytest.fixture
def folder(gateway, request):
    return Folder(gateway, "r%08x" % zlib.crc32(request.node.name.encode()))


def test_a_prefix_ends_with_its_last_key(folder):
    for key in ("a/b/c/1", "a/b/c/2", "a/3"):
        folder.put(key)
    for key, left in [("a/b/c/none", 6), ("a/3/x", 6), ("a/3/", 6), ("a/b", 6),
                      ("a/b/", 6), ("a/b/c/1", 5), ("a/b/c/2", 2), ("a/3", 0)]:
        answer = folder.s3.delete_object(**folder.key(key))
        assert answer["ResponseMetadata"]["HTTPStatusCode"] == 204
        assert len(folder.names()) == left, key


def test_an_explicitly_created_or_modified_directory_stays(folder, gateway):
    folder.put("marked/", b"")
    folder.put("unmarked/", b"")
    kept = ["marked", "owned", "private", "ruled"]
    for name in kept + ["unmarked"]:
        folder.put(name + "/k")
    folder.s3.delete_object(**folder.key("unmarked/"))
    os.chown(folder.path("owned"), 4001, 4001)
    os.chmod(folder.path("private"), 0o700)
    gateway.cluster.fs("setWriteType", folder.target("ruled"), "cache_through")
    for name in kept + ["unmarked"]:
        folder.s3.delete_object(**folder.key(name + "/k"))
    assert folder.names() == kept
    folder.s3.delete_object(**folder.key("marked/"))
    assert folder.names() == kept[1:]


def listed(folder, prefix, **more):
    pages = folder.s3.get_paginator("list_objects_v2").paginate(
        Bucket=BUCKET, Prefix=folder.key(prefix)["Key"], **more)
    return [o["Key"].partition("/")[2] for page in pages
            for o in page.get("Contents", [])]


def delete_at_once(folder, keys):
    objects = [{"Key": folder.key(key)["Key"]} for key in keys]
    assert folder.s3.delete_objects(
        Bucket=BUCKET, Delete={"Objects": objects})["Deleted"] == objects


TREE = ["out/", "out/a-b", "out/a/", "out/a/1", "out/b/c/", "out/b/c/d/2",
        "out/e/"]


@pytest.mark.parametrize("parent", ["plain", "setgid", "acl"])
def test_deleting_the_listed_keys_leaves_nothing(folder, parent):
    if parent == "setgid":
        os.chmod(folder.path(), 0o2777)
    if parent == "acl":
        os.setxattr(folder.path(), DEFAULT, acl(4001, 7))
    for batches in [TREE], zip(TREE), zip(reversed(TREE)):
        for key in TREE:
            folder.put(key, b"")
        for prefix, page in ("out", 1), ("out/", 2), ("", 1000):
            assert listed(folder, prefix, MaxKeys=page) == TREE
        assert listed(folder, "out/", Delimiter="/") == ["out/", "out/a-b"]
        for keys in batches:
            delete_at_once(folder, keys)
        assert folder.names() == []


def test_a_batch_removes_nested_directories_of_another_user(folder, gateway,
                                                            alice):
    for key in "a/", "a/b/", "a/b/1":
        gateway.client(alice).put_object(**folder.key(key))
    delete_at_once(folder, listed(folder, "a/"))
    assert folder.names() == []


def test_a_directory_stays_if_its_acl_is_not_the_inherited_one(folder):
    os.setxattr(folder.path(), DEFAULT, acl(4001, 5))
    kept = ["access", "default", "removed"]
    for name in kept:
        folder.put(name + "/k")
    os.setxattr(folder.path("access"), ACCESS, acl(4002, 5))
    os.setxattr(folder.path("default"), DEFAULT, acl(4002, 5))
    os.removexattr(folder.path("removed"), ACCESS)
    delete_at_once(folder, listed(folder, ""))
    assert folder.names() == kept


def test_a_directory_stays_for_keys_that_only_its_storage_knows(folder, gateway,
                                                                workdir):
    stored = os.path.join(workdir, "unlisted")
    os.mkdir(stored)
    for name in "ab":
        open(os.path.join(stored, name), "w").close()
    gateway.cluster.fs("mount", "--writable", "/again", "file://" + workdir)
    folder.s3.delete_object(Bucket="again", Key="unlisted/a")
    gateway.cluster.fs("persist", "/again")
    folder.s3.head_object(Bucket="again", Key="unlisted/b")
    assert os.listdir(stored) == ["b"]
    gateway.cluster.fs("unmount", "/again")


def test_puts_succeed_while_their_directory_is_being_removed(folder):
    def come_and_go(n):
        for _ in range(10):
            folder.put("a/b/%d" % n)
            assert folder.get("a/b/%d" % n) == b"x"
            folder.s3.delete_object(**folder.key("a/b/%d" % n))

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        list(pool.map(come_and_go, range(3)))
    assert folder.names() == []


def test_delete_objects_reports_each_key(folder, gateway, alice):
    hers = gateway.client(alice)
    folder.put("his/k")
    mine = ["a/1", "a/<2>&", "b/c/3", "a/4"]
    for key in mine + ["kept"]:
        hers.put_object(**folder.key(key))
    objects = [{"Key": folder.key(k)["Key"]} for k in mine + ["none", "his/k"]]
    objects.append({"Key": folder.key("kept")["Key"], "VersionId": "7"})
    done = hers.delete_objects(Bucket=BUCKET, Delete={"Objects": objects})
    assert done["Deleted"] == objects[:5]
    assert [e["Code"] for e in done["Errors"]] == ["AccessDenied",
                                                   "NoSuchVersion"]
    assert folder.names() == ["his", "his/k", "kept"]
    wait_for("the audit log tells of each", lambda: {
        (folder.target("a/1"), "ok"), (folder.target("his/k"), "refused")} <=
        set(audited(gateway, "DeleteObjects").items()), 30)
    assert refusal(hers.delete_objects, Bucket=BUCKET, Delete={
        "Objects": objects[:1] * 1001})[1] == "MalformedXML"
    many = ["m/"] + ["m/%d/%d" % (n % 3, n) for n in range(999)]
    for key in many[::10]:
        hers.put_object(**folder.key(key))
    quiet = hers.delete_objects(
        Bucket=BUCKET, Delete={
            "Objects": [{"Key": folder.key(k)["Key"]} for k in many], "Quiet":
            True})
    assert "Deleted" not in quiet and "Errors" not in quiet
    assert folder.names() == ["his", "his/k", "kept"]
