"""Completing a multipart upload does not copy the object."""

import glob
import os
import re
import zlib

import pytest
import s3_gateway
from acached import wait_for
from fileio import MIB
from s3_writes import FIVE, OTHER, Folder, content

# The second part starts in the middle of a page.
BODIES = FIVE + b"odd", OTHER, b"end"
WHOLE = b"".join(BODIES)


@pytest.fixture(scope="module")
def gateway(program):
    yield from s3_gateway.serve(program)


@pytest.fixture
def folder(gateway, request):
    return Folder(gateway, "r%08x" % zlib.crc32(request.node.name.encode()))


def file_bytes(pids):
    """The bytes that the processes have read from and written to files."""
    total = 0
    for pid in pids:
        with open("/proc/%d/io" % pid) as f:
            total += sum(int(f.readline().split()[1]) for _ in range(2))
    return total


def complete(s3, upload, parts, pids):
    """Returns the bytes that the processes have read and written for it."""
    before = file_bytes(pids)
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    return file_bytes(pids) - before


def test_parts_from_several_gateways_are_joined_on_two_workers(cluster):
    master = cluster.master_node("--set", "api.s3=0",
                                 "--set", "replication.durable=2")
    workers = [cluster.worker_node(
        name, "--set", "api.s3=0", "--set", "host.name=" + name,
        "--set", "worker.dirs=" + ",".join(
            "%s/%s%d=256M" % (cluster.dir, name, i) for i in range(2)))
        for name in "abc"]
    cluster.wait_workers(3)
    user = cluster.add_user("boss", "--uid", "0", "--rights", "read,write")

    def client_of(node):
        gateway = s3_gateway.Gateway.__new__(s3_gateway.Gateway)
        gateway.cluster = node
        return gateway.client(user)

    def links():
        return glob.glob(cluster.dir + "/[abc][01]/drafts-*/*.*-*")

    a, b, c, reader = map(client_of, [*workers, master])
    a.create_bucket(Bucket="bucket")
    key = {"Bucket": "bucket", "Key": "k"}
    upload = {**key, "UploadId": a.create_multipart_upload(**key)["UploadId"]}
    etags = {n: s3.upload_part(**upload, PartNumber=n, Body=body)["ETag"]
             for n, s3, body in ((3, a, BODIES[2]), (2, a, b"replaced"),
                                 (1, b, BODIES[0]), (2, c, BODIES[1]))}
    parts = [{"PartNumber": n, "ETag": etags[n]} for n in (1, 2, 3)]
    moved = complete(c, upload, parts,
                     [w.child(r) for w in workers for r in ("worker", "api")])
    assert moved < MIB
    assert len(links()) == 2 * len(parts)
    wait_for("the parts are dropped", lambda: all(
        os.stat(path).st_nlink == 1 for path in links()))
    workers[0].kill()
    assert reader.get_object(**key)["Body"].read() == WHOLE


def test_a_joined_object_is_modified_persisted_and_cached(folder, gateway):
    upload = folder.begin("k")
    folder.complete(upload, [folder.part(upload, n, body)
                             for n, body in enumerate(BODIES, 1)])
    with open(folder.path("k"), "r+b") as f:
        f.seek(6 * MIB - 4)
        f.write(b"edit")
    edited = WHOLE[:6 * MIB - 4] + b"edit" + WHOLE[6 * MIB:]
    gateway.cluster.fs("persist", "/data/%s/k" % folder.name)
    assert content(os.path.join(gateway.storage, folder.name, "k")) == edited
    wait_for("all drafts are dropped", lambda: not glob.glob(
        gateway.cluster.state + "/**/drafts-*/*", recursive=True))
    assert content(folder.path("k")) == edited


@pytest.mark.parametrize("algorithm", ["CRC32", "CRC32C", "CRC64NVME"])
def test_a_full_checksum_follows_from_those_of_the_parts(gateway, algorithm):
    """The bucket has no storage, so nothing is persisted meanwhile."""
    key = {"Bucket": algorithm.lower(), "Key": "k"}
    target, header = "/%(Bucket)s/%(Key)s" % key, "x-amz-checksum-" + algorithm
    gateway.s3.create_bucket(Bucket=key["Bucket"])
    whole = gateway.ask("PUT", target + "whole",
                        {"x-amz-sdk-checksum-algorithm": algorithm}, WHOLE)
    began = gateway.ask("POST", target + "?uploads=", {
        "x-amz-checksum-algorithm": algorithm,
        "x-amz-checksum-type": "FULL_OBJECT"})
    upload = {**key, "UploadId": re.search(
        "<UploadId>(.*)</UploadId>", began.body.decode())[1]}
    parts = [{"PartNumber": n, "ETag": gateway.s3.upload_part(
        **upload, PartNumber=n, Body=body)["ETag"]}
        for n, body in enumerate(BODIES, 1)]
    pids = [gateway.cluster.child(role) for role in ("worker", "api")]
    assert complete(gateway.s3, upload, parts, pids) < MIB
    got = gateway.ask("GET", target, {"x-amz-checksum-mode": "ENABLED"})
    assert got.body == WHOLE
    assert got.headers[header] == whole.headers[header] is not None


def test_parts_that_are_no_longer_drafts_are_copied(folder, gateway):
    upload = folder.begin("k")
    parts = [folder.part(upload, n, body) for n, body in enumerate(BODIES, 1)]
    gateway.cluster.fs("persist", "/data/.acached-parts-" + upload["UploadId"])
    folder.complete(upload, parts)
    assert content(folder.path("k")) == WHOLE
