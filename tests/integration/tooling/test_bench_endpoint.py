"""The S3 endpoint of the benchmarks, tests/bench/s3, behaves as S3 does.

A busy machine only adds time, so the tests of its delays check lower bounds."""

import base64
import concurrent.futures
import contextlib
import hashlib
import http.client
import os
import random
import select
import socket
import subprocess
import sys
import time

import acached
import pytest
import rgw
from bench_runs import bench_module

botocore = pytest.importorskip("botocore.exceptions")
models, slow_motion = map(bench_module, ("s3_model", "slow_motion"))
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


@pytest.mark.parametrize("mb_per_s", [0, 90])
def test_https_moves_the_same_bytes(server, mb_per_s):
    server.counted.behave(models.Model(mb_per_s=(mb_per_s, mb_per_s)))
    tls = http.client.HTTPSConnection(
        "127.0.0.1", server.counted.port, timeout=60,
        context=server.authority.context())

    def ask(*request):
        tls.request(*request)
        return tls.getresponse().read()

    for body in b"x", BODY[:(1 << 20) + 5], BODY * 6:
        # One write makes TLS records that end elsewhere than the paced steps.
        tls.send(b"PUT /bucket/f HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s" %
                 (len(body), body))
        assert tls.sock.recv(4096).startswith(b"HTTP/1.1 200")
        assert ask("GET", "/bucket/f") == body
    tls.close()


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


def test_the_crc_of_a_part_is_verified(s3) -> None:
    at = {"Bucket": "bucket", "Key": "f"}
    begun = s3.create_multipart_upload(**at, ChecksumAlgorithm="CRC32C")
    assert begun["ChecksumAlgorithm"] == "CRC32C"
    at.update(UploadId=begun["UploadId"], PartNumber=1)
    with pytest.raises(botocore.ClientError, match="InvalidRequest"):
        s3.upload_part(Body=b"123456789", **at)
    at["ChecksumCRC32C"] = crc = "4waSgw=="
    assert s3.upload_part(Body=b"123456789", **at)["ChecksumCRC32C"] == crc
    with pytest.raises(botocore.ClientError, match="BadDigest"):
        rgw.boto_client(s3.meta.endpoint_url, attempts=1).upload_part(
            Body=b"123456780", **at)


def test_clients_that_leave_or_send_nonsense_harm_nobody(server, s3):
    server.request("PUT", "bucket/f", BODY)
    with server.counted.behaving(models.REAL):
        for request in (b"GET /bucket/f HTTP/1.1\r\n\r\n", b"nonsense\r\n\r\n",
                        b"PUT /bucket/f HTTP/1.1\r\n"
                        b"Content-Length: 9\r\n\r\nx"):
            with socket.create_connection(("127.0.0.1",
                                           server.counted.port)) as s:
                s.sendall(request)
        assert get(s3, "f") == BODY
    acached.wait_for("no request is left",
                     lambda: not server.counted.in_flight())


def exchange(server, method, path, body=None, **headers):
    """Returns the seconds that it took, the response's body and its ETag."""
    with contextlib.closing(http.client.HTTPConnection(
            "127.0.0.1", server.counted.port, timeout=60)) as connection:
        began = time.monotonic()
        connection.request(method, "/bucket" + path, body, headers)
        response = connection.getresponse()
        body = response.read()
    assert response.status < 300
    return time.monotonic() - began, body, response.headers["ETag"]


def at_once(*calls):
    with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
        return list(pool.map(lambda call: exchange(*call), calls))


@pytest.mark.parametrize("slow", [1, 3])
def test_a_connection_has_a_rate_in_both_directions(server, slow):
    server.counted.behave(models.Model(mb_per_s=(20, 30), slow=slow))
    least_s = slow * len(BODY) / 30e6
    assert exchange(server, "PUT", "/f", BODY)[0] > 0.99 * least_s
    assert server.counted.upload_seconds() > 0.99 * least_s
    assert server.counted.uploaded() == len(BODY)
    seconds, body, _ = exchange(server, "GET", "/f")
    assert seconds > 0.99 * least_s and body == BODY


def test_the_time_of_an_upload_is_that_of_its_parts(server):
    exchange(server, "POST", "/f?uploads")
    assert not server.counted.upload_seconds()
    exchange(server, "PUT", "/f?uploadId=1&partNumber=1", BODY)
    seconds = server.counted.upload_seconds()
    exchange(server, "POST", "/f?uploadId=1", b"<CompleteMultipartUpload/>")
    assert server.counted.upload_seconds() == seconds > 0


def test_connections_share_a_link(server):
    server.request("PUT", "bucket/f", BODY)
    server.counted.behave(models.Model(link_mbit=200))
    began = time.monotonic()
    got = at_once(*[(server, "GET", "/f"), (server, "PUT", "/g", BODY)] * 2)
    assert time.monotonic() - began > 0.7 * 4 * len(BODY) / 25e6
    assert got[0][1] == got[2][1] == exchange(server, "GET", "/g")[1] == BODY


def test_latencies_are_spread_over_their_range(server):
    """The first of many responses comes long before most others."""
    server.counted.behave(models.Model(latency_ms=(200, 200000)))
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_connection(
            ("127.0.0.1", server.counted.port))) for _ in range(500)]
        began = time.monotonic()
        for s in sockets:
            s.sendall(b"HEAD /bucket HTTP/1.1\r\n\r\n")
        assert select.select(sockets, [], [], 60)[0]
        assert time.monotonic() - began >= 0.2
        assert len(select.select(sockets, [], [], 0)[0]) < 250


def test_a_listing_pays_for_each_name(server):
    for i in range(30):
        server.request("PUT", "bucket/%d" % i)
    server.counted.behave(models.Model(listed_name_us=10000))
    assert exchange(server, "GET", "?list-type=2")[0] >= 0.3
    server.counted.behave(models.Model(listed_name_us=3600e6))
    exchange(server, "GET", "?list-type=2&prefix=none")


def test_a_response_of_the_tail_holds_up_no_other(server):
    server.counted.behave(models.Model(tail_every=3, tail_s=3600))
    for late in 1, 2:
        exchange(server, "HEAD", "")
        exchange(server, "HEAD", "")
        with socket.create_connection(("127.0.0.1", server.counted.port)) as s:
            s.sendall(b"HEAD /bucket HTTP/1.1\r\n\r\n")
            acached.wait_for("the request", lambda n=late: (
                server.counted.counts()["head"][0] == 3 * n))
        assert server.counted.in_flight() == late


def test_requests_beyond_the_limit_are_throttled(server):
    server.counted.behave(models.Model(latency_ms=(3600000, 3600000),
                                       most_in_flight=1))
    address = "127.0.0.1", server.counted.port
    with socket.create_connection(address) as first, \
            socket.create_connection(address, 60) as second:
        first.sendall(b"HEAD /bucket HTTP/1.1\r\n\r\n")
        acached.wait_for("the first request", server.counted.in_flight)
        second.sendall(b"GET /bucket HTTP/1.1\r\n\r\n")
        assert b"<Code>SlowDown<" in second.recv(4096)


def test_a_generated_object_is_the_same_in_any_range(server, s3, tmp_path):
    server.request("PUT", "bucket/d/f?generate=%d" % len(BODY))
    body = get(s3, "d/f")
    assert get(s3, "d/f", Range="bytes=4099-2000000") == body[4099:2000001]
    (tmp_path / "list").write_text("/bucket/d/f\td/f\n")
    world = bench_module("world").World(tmp_path, None, os.path.join(
        os.path.dirname(acached.binary()), "tests/bench"))
    assert world.read("http", server.port, "GET", tmp_path, tmp_path / "list",
                      1, 1)["bytes"] == len(BODY)


def test_a_discarded_upload_keeps_its_size_and_its_stated_md5(server):
    server.counted.behave(models.Model(discards=True))
    md5 = hashlib.md5(BODY)
    assert exchange(server, "PUT", "/f", BODY, **{
        "Content-MD5": base64.b64encode(md5.digest())})[2] == \
        '"%s"' % md5.hexdigest()
    assert exchange(server, "GET", "/f")[1] == bytes(len(BODY))


def test_slow_motion_slows_the_clock_and_the_event_loop(tmp_path):
    own, real = map(float, subprocess.check_output([sys.executable, "-c", """
import select, time
real, own = time.time(), time.monotonic()
select.epoll().poll(0.02)
print(time.monotonic() - own, time.time() - real)
"""], env=slow_motion.environment(tmp_path, 10)).split())
    assert 0.019 < own < real / 9
