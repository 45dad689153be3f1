"""The S3 endpoint of the benchmarks, tests/bench/s3, behaves as S3 does."""

import hashlib
import os
import random
import socket

import acached
import pytest
import rgw
from bench_runs import bench_module

botocore = pytest.importorskip("botocore.exceptions")
BODY = random.Random(1).randbytes(3 << 20)
KEYS = ["a", "a b+c&<é>%41", "a.x", "a/1", "a/2", "a/z/3", "a0", "b/", "b/4"]


@pytest.fixture
def server(tmp_path):
    endpoint = bench_module("world").Endpoint(
        os.path.join(os.path.dirname(acached.binary()),
                     "tests/bench/s3/endpoint"), str(tmp_path / "control"))
    endpoint.request("PUT", "bucket")
    yield endpoint
    endpoint.counted.close()
    assert endpoint.counted.process.returncode == 0


@pytest.fixture
def s3(server):
    return rgw.boto_session().client(
        "s3", endpoint_url=server.counted.endpoint, region_name="us-east-1",
        aws_access_key_id=rgw.ACCESS_KEY, aws_secret_access_key=rgw.SECRET_KEY)


def get(s3, key, **more):
    return s3.get_object(Bucket="bucket", Key=key, **more)["Body"].read()


def error_of(s3, key, **more):
    with pytest.raises(botocore.ClientError) as e:
        get(s3, key, **more)
    return e.value.response["Error"]["Code"]


def test_gets_honour_ranges_and_conditions_and_are_counted(server, s3):
    server.request("PUT", "bucket/f", BODY)
    head = s3.head_object(Bucket="bucket", Key="f")
    assert head["ETag"] == '"%s"' % hashlib.md5(BODY).hexdigest()
    assert head["ContentLength"] == len(BODY)
    assert get(s3, "f", IfMatch=head["ETag"]) == BODY
    assert get(s3, "f", Range="bytes=5-9") == BODY[5:10]
    assert get(s3, "f", Range="bytes=-3") == BODY[-3:]
    assert get(s3, "f", Range="bytes=7-99999999") == BODY[7:]
    counts = server.counted.counts()
    assert counts["get"] == (4, 2 * len(BODY) + 1)
    assert (counts["head"], counts["put"]) == ((1, 0), (0, 0))
    assert error_of(s3, "f", IfMatch='"other"') == "PreconditionFailed"
    assert error_of(s3, "f", Range="bytes=%d-" % len(BODY)) == "InvalidRange"
    assert error_of(s3, "g") == "NoSuchKey"


@pytest.mark.parametrize("call", ["list_objects", "list_objects_v2"])
def test_listings_have_each_name_once_at_any_page_size(s3, call):
    def listed(size, **more):
        pages = list(s3.get_paginator(call).paginate(
            Bucket="bucket", PaginationConfig={"PageSize": size}, **more))
        return ([o["Key"] for p in pages for o in p.get("Contents", [])],
                [o["Prefix"] for p in pages
                 for o in p.get("CommonPrefixes", [])])

    for key in reversed(KEYS):
        s3.put_object(Bucket="bucket", Key=key)
    for size in (1, 2, 1000):
        assert listed(size) == (KEYS, [])
        assert listed(size, Delimiter="/") == (
            [k for k in KEYS if "/" not in k], ["a/", "b/"])
        assert listed(size, Delimiter="/", Prefix="a/") == (["a/1", "a/2"],
                                                            ["a/z/"])


def test_a_copy_of_a_multipart_upload_outlives_its_source(s3):
    at = {"Bucket": "bucket", "Key": "f"}
    at["UploadId"] = s3.create_multipart_upload(**at)["UploadId"]
    for number, part in ((2, BODY[5000:]), (1, BODY[:5000])):
        s3.upload_part(PartNumber=number, Body=part, **at)
    s3.complete_multipart_upload(**at)
    s3.copy_object(Bucket="bucket", Key="g", CopySource="bucket/f")
    s3.delete_object(Bucket="bucket", Key="f")
    assert error_of(s3, "f") == "NoSuchKey"
    assert get(s3, "g") == BODY
    assert get(s3, "g", Range="bytes=4990-5010") == BODY[4990:5011]


def test_clients_that_leave_or_send_nonsense_harm_nobody(server, s3):
    server.request("PUT", "bucket/f", BODY)
    with server.counted.delayed(20):
        for request in (b"GET /bucket/f HTTP/1.1\r\n\r\n", b"nonsense\r\n\r\n",
                        b"PUT /bucket/f HTTP/1.1\r\n"
                        b"Content-Length: 9\r\n\r\nx"):
            with socket.create_connection(("127.0.0.1",
                                           server.counted.port)) as s:
                s.sendall(request)
        assert get(s3, "f") == BODY
