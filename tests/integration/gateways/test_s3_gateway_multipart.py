"""Multipart uploads through the S3 gateway."""

import concurrent.futures
import hashlib
import os
import signal
import zlib

import pytest
import s3_gateway
from acached import wait_for
from fileio import MIB
from s3_writes import (FIVE, OTHER, Folder, b64, code_of, content, crc32,
                       document, etag_of_parts, own_names)
from rgw import no_default_checksum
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


def test_the_attributes_of_an_object_list_its_parts(folder):
    def parts_of(key, **more):
        return folder.s3.get_object_attributes(
            **folder.key(key), ObjectAttributes=["ObjectParts"],
            **more).get("ObjectParts")

    bodies = FIVE, OTHER, b"end"
    upload = folder.begin("k", ChecksumAlgorithm="CRC32")
    folder.complete(upload, [
        folder.part(upload, n, body, ChecksumCRC32=crc32(body))
        for n, body in enumerate(bodies, 1)])
    parts = [{"PartNumber": n, "Size": len(body), "ChecksumCRC32": crc32(body)}
             for n, body in enumerate(bodies, 1)]
    assert parts_of("k")["Parts"] == parts and not parts_of("k")["IsTruncated"]
    assert parts_of("k", MaxParts=1, PartNumberMarker=1) == {
        "TotalPartsCount": 3, "PartNumberMarker": 1, "NextPartNumberMarker": 2,
        "MaxParts": 1, "IsTruncated": True, "Parts": parts[1:2]}
    assert "Parts" not in parts_of("k", PartNumberMarker=3)
    assert folder.head("k", PartNumber=3)["ContentLength"] == 3
    assert refusal(parts_of, key="k", MaxParts=-1)[1] == "InvalidArgument"


def test_parts_may_be_sent_in_any_order_twice_and_concurrently(folder, gateway):
    upload = folder.begin("d/k", ContentType="text/x", Tagging="t=1")
    folder.part(upload, 10000, b"replaced")
    folder.part(upload, 5, b"left out")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        last, second, first, _ = pool.map(
            lambda p: folder.part(upload, *p),
            [(10000, b"end"), (7, OTHER), (1, FIVE), (1, FIVE)])
    pages = folder.s3.get_paginator("list_parts").paginate(
        **upload, PaginationConfig={"PageSize": 3})
    assert [[(p["PartNumber"], p["Size"]) for p in page["Parts"]]
            for page in pages] == [[(1, 5 * MIB), (5, 8), (7, 5 * MIB)],
                                   [(10000, 3)]]
    assert folder.names() == []
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        made = list(pool.map(
            lambda _: folder.complete(upload, [first, second, last]), range(2)))
    made += [folder.complete(upload, [first, second, last]), folder.head("d/k")]
    assert {m["ETag"] for m in made} == {etag_of_parts(FIVE, OTHER, b"end")}
    assert content(folder.path("d/k")) == FIVE + OTHER + b"end"
    assert made[-1]["ContentType"] == "text/x"
    assert folder.tags("d/k") == {"t": "1"}
    assert folder.head("d/k", PartNumber=3)["ContentLength"] == 3
    assert refusal(folder.complete, upload=upload,
                   parts=[first])[1] == "NoSuchUpload"
    gateway.cluster.fs("persist", "/" + BUCKET)
    assert not own_names(gateway.at(BUCKET)) and not own_names(gateway.storage)


def test_a_wrong_complete_leaves_the_upload_as_it_was(folder, gateway):
    folder.put("k", b"old")
    upload = folder.begin("k")
    one, two, three = (folder.part(upload, *p)
                       for p in [(1, FIVE), (2, b"2"), (3, b"3")])
    for parts, code in [
            ([], "MalformedXML"), ([two, one], "InvalidPartOrder"),
            ([one, two, three], "EntityTooSmall"),
            ([one, {**three, "PartNumber": 4}], "InvalidPart"),
            ([one, {**two, "ETag": three["ETag"]}], "InvalidPart"),
            ([{**one, "ChecksumCRC32": "AAAAAA=="}], "InvalidPart")]:
        assert refusal(folder.complete, upload=upload, parts=parts)[1] == code
    target = folder.target("k") + "?uploadId=" + upload["UploadId"]
    for fields, code in [({"If-None-Match": "*"}, "PreconditionFailed"),
                         ({"x-amz-mp-object-size": "2"}, "InvalidRequest"),
                         ({"x-amz-checksum-crc32": "AAAAAA=="}, "BadDigest")]:
        assert code_of(gateway.ask("POST", target, fields,
                                   document([two])))[1] == code
    assert code_of(gateway.send(
        "POST", target, gateway.sign("POST", target, body=document([two])),
        document([three])))[1] == "XAmzContentSHA256Mismatch"
    assert refusal(folder.part, upload=upload, number=10001, body=b"")[0] == 400
    assert folder.get("k") == b"old"
    folder.complete(upload, [one, three])
    assert folder.get("k") == FIVE + b"3"


def test_the_checksum_of_an_upload_is_composed_from_its_parts(folder):
    upload = folder.begin("k", ChecksumAlgorithm="SHA256")
    assert refusal(folder.part, upload=upload, number=1, body=b"x",
                   ChecksumAlgorithm="CRC32")[1] == "InvalidRequest"
    plain = folder.gateway.client(**no_default_checksum())
    parts = [folder.part(upload, 1, FIVE, ChecksumAlgorithm="SHA256"),
             folder.part(upload, 2, b"end", plain)]
    expected = b64(hashlib.sha256(hashlib.sha256(FIVE).digest() +
                                  hashlib.sha256(b"end").digest()).digest())
    assert folder.complete(upload, parts)["ChecksumSHA256"] == expected + "-2"


def test_parts_are_copied_from_objects(folder):
    folder.put("a", FIVE)
    upload = folder.begin("k")
    copy = {**upload, "CopySource": folder.key("a")}
    for wrong in ("bytes=1-", "bytes=-1", "bytes=2-1",
                  "bytes=0-%d" % len(FIVE)):
        assert refusal(folder.s3.upload_part_copy, **copy, PartNumber=1,
                       CopySourceRange=wrong)[1] == "InvalidArgument"
    folder.complete(upload, [
        {"PartNumber": n, "ETag": folder.s3.upload_part_copy(
            **copy, PartNumber=n, **more)["CopyPartResult"]["ETag"]}
        for n, more in ((1, {}), (2, {"CopySourceRange": "bytes=7-99"}))])
    assert folder.get("k") == FIVE + FIVE[7:100]


def test_an_upload_belongs_to_its_key_and_user(folder, gateway, alice):
    hers = gateway.client(alice)
    twin = gateway.client(gateway.cluster.add_user("twin", "--uid", "4001",
                                                   "--rights", "read,write"))
    upload = folder.begin("k\n", hers)
    part = folder.part(upload, 1, b"hers", hers)
    for s3, wrong in [(twin, upload), (hers, {**upload, **folder.key("other")}),
                      (hers, {**upload, "UploadId": "../" + folder.name})]:
        for call, more in [
                (s3.upload_part, {"PartNumber": 1}), (s3.list_parts, {}),
                (s3.abort_multipart_upload, {}),
                (s3.complete_multipart_upload,
                 {"MultipartUpload": {"Parts": [part]}})]:
            assert refusal(call, **wrong, **more)[:2] == (404, "NoSuchUpload")
    assert "Uploads" not in twin.list_multipart_uploads(Bucket=BUCKET)
    folder.complete(upload, [part], hers)
    assert os.stat(folder.path("k\n")).st_uid == 4001


def test_uploads_are_listed_in_order_until_they_are_aborted(folder, gateway):
    uploads = [folder.begin(k) for k in ("b", "a/2", "b", "a/1", "c")]

    def listed(**more):
        pages = folder.s3.get_paginator("list_multipart_uploads").paginate(
            Bucket=BUCKET, Prefix=folder.name + "/", **more,
            PaginationConfig={"PageSize": 1})
        return [x for page in pages for x in
                [p["Prefix"] for p in page.get("CommonPrefixes", [])] +
                [(u["Key"], u["UploadId"]) for u in page.get("Uploads", [])]]

    expected = sorted((u["Key"], u["UploadId"]) for u in uploads)
    assert listed() == expected
    assert listed(Delimiter="/") == [folder.name + "/a/"] + expected[2:]
    folder.part(uploads[0], 1, b"x")
    for upload in uploads:
        folder.s3.abort_multipart_upload(**upload)
    assert listed() == []
    assert refusal(folder.part, upload=uploads[0], number=2,
                   body=b"x")[1] == "NoSuchUpload"


def test_processes_share_uploads_and_lose_nothing_when_killed(cluster):
    master = cluster.master_node("--set", "api.s3=0")
    worker = cluster.worker_node("w", "--set", "api.s3=0")
    cluster.wait_workers(1)
    fuse = cluster.fuse_node("f", "-o", "writable")
    user = cluster.add_user("boss", "--uid", "0", "--rights", "read,write")

    def client_of(node):
        gateway = s3_gateway.Gateway.__new__(s3_gateway.Gateway)
        gateway.cluster = node
        return gateway.client(user, retries={"max_attempts": 8})

    one, two = client_of(master), client_of(worker)
    one.create_bucket(Bucket="bucket")
    key = {"Bucket": "bucket", "Key": "k"}
    upload = {**key, "UploadId": one.create_multipart_upload(**key)["UploadId"]}
    parts = [{"PartNumber": n, "ETag": s3.upload_part(
        **upload, PartNumber=n, Body=body)["ETag"]}
        for n, s3, body in ((1, two, FIVE), (2, one, b"end"))]
    two.put_object(Bucket="bucket", Key="whole", Body=OTHER)
    os.kill(worker.child("api"), signal.SIGKILL)
    one.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    os.kill(master.child("api"), signal.SIGKILL)
    assert content(fuse.at("bucket", "k")) == FIVE + b"end"
    assert content(fuse.at("bucket", "whole")) == OTHER


def test_an_abandoned_upload_expires(cluster):
    gateway = s3_gateway.Gateway(cluster)
    gateway.s3.put_object(Bucket=BUCKET, Key="stays")
    gateway.s3.create_multipart_upload(Bucket=BUCKET, Key="k")
    assert own_names(gateway.at(BUCKET))
    gateway.argv += ["--set", "api.upload-expiry=500ms"]
    gateway.restart()
    wait_for("it is aborted", lambda: "Uploads" not in
             gateway.s3.list_multipart_uploads(Bucket=BUCKET), 30, every=0.1)
    assert os.listdir(gateway.at(BUCKET)) == ["stays"]
