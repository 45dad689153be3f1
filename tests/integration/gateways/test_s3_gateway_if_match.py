"""If-Match on writes and deletes of the S3 gateway."""

import concurrent.futures
import hashlib
import os
import re

import pytest
import s3_gateway
from s3_gateway import BUCKET

OK, GONE = (200, None), (204, None)
FAILED, MISSING = (412, "PreconditionFailed"), (404, "NoSuchKey")


@pytest.fixture(scope="module")
def gateway(program):
    yield from s3_gateway.serve(program)


def etag(body):
    return '"%s"' % hashlib.md5(body).hexdigest()


def ask(gateway, method, key, headers=None, body=b""):
    answer = gateway.ask(method, "/%s/%s" % (BUCKET, key), headers, body)
    code = re.search(rb"<Code>(\w+)</Code>", answer.body)
    return answer.status, code and code[1].decode()


def body_of(gateway, key):
    return gateway.ask("GET", "/%s/%s" % (BUCKET, key)).body


def test_put_copy_and_delete_compare_the_etag(gateway):
    one, two = {"If-Match": etag(b"one")}, {"If-Match": etag(b"two")}
    assert ask(gateway, "PUT", "k", one, b"x") == MISSING
    assert ask(gateway, "PUT", "k", body=b"one") == OK
    assert ask(gateway, "PUT", "k", two, b"x") == FAILED
    assert ask(gateway, "PUT", "k", one, b"two") == OK
    assert ask(gateway, "PUT", "k", {"If-Match": "*"}, b"two") == OK
    assert ask(gateway, "PUT", "source", body=b"one") == OK
    copy = {"x-amz-copy-source": "/%s/source" % BUCKET}
    assert ask(gateway, "PUT", "k", {**copy, **one}) == FAILED
    assert ask(gateway, "PUT", "k", {**copy, **two}) == OK
    assert ask(gateway, "DELETE", "k", two) == FAILED
    assert body_of(gateway, "k") == b"one"
    assert ask(gateway, "DELETE", "k", one) == GONE
    assert ask(gateway, "DELETE", "k", one) == MISSING


def test_a_write_through_the_mountpoint_changes_the_etag(gateway):
    assert ask(gateway, "PUT", "log", body=b"one") == OK
    with open(gateway.at(BUCKET, "log"), "ab") as f:
        f.write(b"two")
    assert ask(gateway, "PUT", "log", {"If-Match": etag(b"one")},
               b"x") == FAILED
    now = gateway.s3.head_object(Bucket=BUCKET, Key="log")["ETag"]
    assert ask(gateway, "PUT", "log", {"If-Match": now}, b"x") == OK


def test_a_multipart_upload_compares_when_it_completes(gateway):
    key = {"Bucket": BUCKET, "Key": "parts"}
    upload = gateway.s3.create_multipart_upload(**key)["UploadId"]
    gateway.s3.upload_part(**key, UploadId=upload, PartNumber=1, Body=b"new")
    gateway.s3.put_object(**key, Body=b"old")
    parts = ("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s"
             "</ETag></Part></CompleteMultipartUpload>" % etag(b"new")).encode()
    # The last request is a retry, as after a lost reply.
    for tag, expected in ((b"other", FAILED), (b"old", OK), (b"old", OK)):
        assert ask(gateway, "POST", "parts?uploadId=" + upload,
                   {"If-Match": etag(tag)}, parts) == expected
    assert body_of(gateway, "parts") == b"new"


def test_delete_objects_compares_each_etag(gateway):
    for key in "ab":
        assert ask(gateway, "PUT", key, body=b"one") == OK
    objects = "".join("<Object><Key>%s</Key><ETag>%s</ETag></Object>" % pair
                      for pair in (("a", etag(b"one")), ("b", etag(b"two"))))
    answer = gateway.ask("POST", "/%s?delete" % BUCKET, {},
                         ("<Delete>%s</Delete>" % objects).encode()).body
    assert b"<Deleted><Key>a</Key>" in answer
    assert b"<Key>b</Key><Code>PreconditionFailed" in answer
    assert ask(gateway, "GET", "a") == MISSING and body_of(gateway,
                                                           "b") == b"one"


def test_concurrent_increments_lose_none(gateway):
    def increment(_):
        while True:
            old = body_of(gateway, "counter")
            code = ask(gateway, "PUT", "counter", {"If-Match": etag(old)},
                       b"%d" % (int(old) + 1))
            assert code in (OK, FAILED)
            if code == OK:
                return

    assert ask(gateway, "PUT", "counter", body=b"0") == OK
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(increment, range(20)))
    gateway.cluster.fs("persist", "/" + BUCKET)
    with open(os.path.join(gateway.storage, "counter"), "rb") as f:
        assert f.read() == b"20"
    assert not [n for n in os.listdir(gateway.storage) if "counter." in n]


def test_two_gateways_let_one_writer_of_a_version_win(cluster):
    os.makedirs(cluster.storage)
    nodes = [cluster.master_node("--set", "api.s3=0"),
             cluster.worker_node("w", "--set", "api.s3=0")]
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "/" + BUCKET, "file://" + cluster.storage)
    user = cluster.add_user("boss", "--uid", "0", "--rights", "read,write")
    gateways = [s3_gateway.Gateway.__new__(s3_gateway.Gateway) for _ in nodes]
    for each, node in zip(gateways, nodes):
        each.cluster, each.root = node, user

    def replace(each, old, new):
        return ask(each, "PUT", "head", {"If-Match": etag(old)}, new)

    body = b"first"
    assert ask(gateways[0], "PUT", "head", body=body) == OK
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        for turn in range(10):
            offers = [b"%d from %d" % (turn, i) for i in range(4)]
            answers = list(pool.map(replace, gateways * 2, [body] * 4, offers))
            assert sorted(answers) == [OK] + [FAILED] * 3
            body = offers[answers.index(OK)]
            assert [body_of(g, "head") for g in gateways] == [body] * 2
        answers = pool.map(
            lambda g: ask(g, "DELETE", "head", {"If-Match": etag(body)}),
            gateways * 2)
        assert list(answers).count(GONE) == 1
    cluster.fs("persist", "/" + BUCKET)
    assert os.listdir(cluster.storage) == []


def test_the_condition_is_also_checked_against_the_storage(gateway):
    os.mkdir(gateway.at(BUCKET, "through"))
    gateway.cluster.fs("setWriteType", "/%s/through" % BUCKET, "cache_through")
    assert ask(gateway, "PUT", "through/head", body=b"one") == OK
    stored = os.path.join(gateway.storage, "through")
    for name, condition in (("head", {"If-Match": etag(b"one")}),
                            ("new", {"If-None-Match": "*"})):
        with open(os.path.join(stored, name), "wb") as f:
            f.write(b"theirs")
        assert ask(gateway, "PUT", "through/" + name, condition, b"x") == FAILED
        assert body_of(gateway, "through/" + name) == b"theirs"
    gateway.cluster.fs("persist", "/" + BUCKET)
    assert sorted(os.listdir(stored)) == ["head", "new"]
