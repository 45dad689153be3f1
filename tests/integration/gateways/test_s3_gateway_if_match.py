"""If-Match on writes and deletes of the S3 gateway."""

import concurrent.futures
import hashlib
import os
import re

import pytest
import s3face
from s3face import BUCKET

OK, GONE = (200, None), (204, None)
FAILED, MISSING = (412, "PreconditionFailed"), (404, "NoSuchKey")


@pytest.fixture(scope="module")
def face(program):
    yield from s3face.serve(program)


def etag(body):
    return '"%s"' % hashlib.md5(body).hexdigest()


def ask(face, method, key, headers=None, body=b""):
    answer = face.ask(method, "/%s/%s" % (BUCKET, key), headers, body)
    code = re.search(rb"<Code>(\w+)</Code>", answer.body)
    return answer.status, code and code[1].decode()


def body_of(face, key):
    return face.ask("GET", "/%s/%s" % (BUCKET, key)).body


def test_put_copy_and_delete_compare_the_etag(face):
    one, two = {"If-Match": etag(b"one")}, {"If-Match": etag(b"two")}
    assert ask(face, "PUT", "k", one, b"x") == MISSING
    assert ask(face, "PUT", "k", body=b"one") == OK
    assert ask(face, "PUT", "k", two, b"x") == FAILED
    assert ask(face, "PUT", "k", one, b"two") == OK
    assert ask(face, "PUT", "k", {"If-Match": "*"}, b"two") == OK
    assert ask(face, "PUT", "source", body=b"one") == OK
    copy = {"x-amz-copy-source": "/%s/source" % BUCKET}
    assert ask(face, "PUT", "k", {**copy, **one}) == FAILED
    assert ask(face, "PUT", "k", {**copy, **two}) == OK
    assert ask(face, "DELETE", "k", two) == FAILED
    assert body_of(face, "k") == b"one"
    assert ask(face, "DELETE", "k", one) == GONE
    assert ask(face, "DELETE", "k", one) == MISSING


def test_a_write_through_the_mountpoint_changes_the_etag(face):
    assert ask(face, "PUT", "log", body=b"one") == OK
    with open(face.at(BUCKET, "log"), "ab") as f:
        f.write(b"two")
    assert ask(face, "PUT", "log", {"If-Match": etag(b"one")}, b"x") == FAILED
    now = face.s3.head_object(Bucket=BUCKET, Key="log")["ETag"]
    assert ask(face, "PUT", "log", {"If-Match": now}, b"x") == OK


def test_a_multipart_upload_compares_when_it_completes(face):
    key = {"Bucket": BUCKET, "Key": "parts"}
    upload = face.s3.create_multipart_upload(**key)["UploadId"]
    face.s3.upload_part(**key, UploadId=upload, PartNumber=1, Body=b"new")
    face.s3.put_object(**key, Body=b"old")
    parts = ("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s"
             "</ETag></Part></CompleteMultipartUpload>" % etag(b"new")).encode()
    # The last is a repetition, as after an answer that was lost.
    for tag, expected in ((b"other", FAILED), (b"old", OK), (b"old", OK)):
        assert ask(face, "POST", "parts?uploadId=" + upload,
                   {"If-Match": etag(tag)}, parts) == expected
    assert body_of(face, "parts") == b"new"


def test_delete_objects_compares_each_etag(face):
    for key in "ab":
        assert ask(face, "PUT", key, body=b"one") == OK
    objects = "".join("<Object><Key>%s</Key><ETag>%s</ETag></Object>" % pair
                      for pair in (("a", etag(b"one")), ("b", etag(b"two"))))
    answer = face.ask("POST", "/%s?delete" % BUCKET, {},
                      ("<Delete>%s</Delete>" % objects).encode()).body
    assert b"<Deleted><Key>a</Key>" in answer
    assert b"<Key>b</Key><Code>PreconditionFailed" in answer
    assert ask(face, "GET", "a") == MISSING and body_of(face, "b") == b"one"


def test_concurrent_increments_lose_none(face):
    def increment(_):
        while True:
            old = body_of(face, "counter")
            code = ask(face, "PUT", "counter", {"If-Match": etag(old)},
                       b"%d" % (int(old) + 1))
            assert code in (OK, FAILED)
            if code == OK:
                return

    assert ask(face, "PUT", "counter", body=b"0") == OK
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(increment, range(20)))
    face.cluster.fs("persist", "/" + BUCKET)
    with open(os.path.join(face.storage, "counter"), "rb") as f:
        assert f.read() == b"20"
    assert not [n for n in os.listdir(face.storage) if "counter." in n]


def test_two_gateways_let_one_writer_of_a_version_win(cluster):
    os.makedirs(cluster.storage)
    nodes = [cluster.master_node("--set", "api.s3=0"),
             cluster.worker_node("w", "--set", "api.s3=0")]
    cluster.wait_workers(1)
    cluster.fs("mount", "--writable", "/" + BUCKET, "file://" + cluster.storage)
    user = cluster.add_user("boss", "--uid", "0", "--rights", "read,write")
    gateways = [s3face.Face.__new__(s3face.Face) for _ in nodes]
    for gateway, node in zip(gateways, nodes):
        gateway.cluster, gateway.root = node, user

    def replace(gateway, old, new):
        return ask(gateway, "PUT", "head", {"If-Match": etag(old)}, new)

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


def test_the_condition_reaches_the_storage(face):
    os.mkdir(face.at(BUCKET, "through"))
    face.cluster.fs("setWriteType", "/%s/through" % BUCKET, "cache_through")
    assert ask(face, "PUT", "through/head", body=b"one") == OK
    stored = os.path.join(face.storage, "through")
    for name, condition in (("head", {"If-Match": etag(b"one")}),
                            ("new", {"If-None-Match": "*"})):
        with open(os.path.join(stored, name), "wb") as f:
            f.write(b"theirs")
        assert ask(face, "PUT", "through/" + name, condition, b"x") == FAILED
        assert body_of(face, "through/" + name) == b"theirs"
    face.cluster.fs("persist", "/" + BUCKET)
    assert sorted(os.listdir(stored)) == ["head", "new"]
