"""What works with the AWS tools works under `acached run`
(doc/storage/s3.md#aws-settings), and names that S3 cannot hold."""

import hashlib
import os
import random
import socket
import ssl
import subprocess
import sys
from pathlib import Path

import pytest
import s3_job
from amazon_s3 import AmazonS3, Reply, S3Error, xml
from rgw import ACCESS_KEY, SECRET_KEY
from s3_gateway import refusal

LARGE = random.Random(1).randbytes(17 << 20)  # Workers fetch most of it.
ACL = "bucket-owner-full-control"
UFS = ("--ufs", "s3://bucket/out", "out")
NOWHERE = "http://127.0.0.1:1"


class Site:
    def __init__(self, program, workdir, s3):
        self.program, self.dir, self.s3 = program, Path(workdir), s3
        self.env = s3_job.environment(self.dir, s3.endpoint)

    def profile(self, text):
        (self.dir / ".aws").mkdir(exist_ok=True)
        (self.dir / ".aws/config").write_text("[default]\n" + text)

    def job(self, *options):
        return s3_job.running(
            s3_job.S3Job(self.program, self.dir, self.env, options))

    def run(self, *argv):
        return subprocess.run(
            [self.program, "run", "--cache-dir=cache", "--cache-size=200M",
             *argv], cwd=self.dir, env=self.env, capture_output=True,
            text=True, check=False, timeout=120)

    def sent(self, *operations):
        return [q for q in self.s3.requests if q.operation in operations]


@pytest.fixture
def site(program, workdir):
    with AmazonS3() as s3:
        yield Site(program, workdir, s3)


def at(key):
    return {"Bucket": "bucket", "Key": key}


# ---- settings and options ----

def test_the_profile_puts_the_bucket_into_the_host_name(site):
    def take_bucket(q):
        if not q.headers["Host"].startswith("bucket."):
            raise S3Error(400, "PathStyleRequestNotAllowed")
        q.bucket, q.key = "bucket", "/".join(filter(None, (q.bucket, q.key)))
        q.operation = q.operations()[q.method]
    site.s3.before = take_bucket
    site.s3.put("out/a", b"a")
    site.s3.put("large", LARGE)
    host = "localhost:%d" % site.s3.port  # curl knows *.localhost itself.
    site.env["AWS_ENDPOINT_URL"] = "http://" + host
    assert "addressing_style" in site.run(*UFS, "--", "true").stderr
    site.profile("s3 =\n  addressing_style = virtual\n")
    with site.job(*UFS) as job:
        assert (site.dir / "out/a").read_bytes() == b"a"
        assert job.read("bucket", "large") == LARGE
        refusal(job.s3.list_buckets)
        assert site.s3.requests[-1].headers["Host"] == host


def test_options_lead_the_gateway_to_its_storage(site):
    site.s3.put("large", LARGE)
    site.env["AWS_ENDPOINT_URL"] = NOWHERE
    (site.dir / "keys").write_text(
        f"# keys\n\naws.accessKeyId = {ACCESS_KEY}\n"
        f"aws.secretKey = '{SECRET_KEY}'\naws.sessionToken=hush%20\n")
    options = ("--option-file=keys", "--option=s3.requester-pays=true",
               "--s3-option=s3.endpoint=" + site.s3.endpoint)
    for warm in False, True:
        with site.job(*options) as job:
            assert job.read("bucket", "large") == LARGE
            job.s3.list_objects_v2(Bucket="bucket")
        assert "1 through the cache" in job.log.read_text()
        assert {(q.headers["x-amz-security-token"],
                 q.headers["x-amz-request-payer"])
                for q in site.s3.requests} == {("hush%20", "requester")}
        assert bool(site.sent("get")) != warm
        site.s3.requests.clear()
    assert not [f for f in (site.dir / "cache").rglob("*")
                if f.is_file() and b"hush%2" in f.read_bytes()]
    with AmazonS3() as other:
        other.put("large", LARGE[::-1])  # with the same ETag
        with site.job("--option=s3.endpoint=" + other.endpoint) as job:
            assert job.read("bucket", "large") == LARGE[::-1]


def test_unfit_options_are_refused_before_the_job(site):
    for option in ("s3.nonsense=1", "s3.path-style=maybe", "s3.acl=mine",
                   "s3.custom-domain=true", "s3.kms-key=k",
                   "fs.s3a.bucket.b.endpoint=" + NOWHERE):
        done = site.run("--s3", "--option", option, "--", "echo", "ran")
        assert done.returncode and not done.stdout
        assert option.partition("=")[0] in done.stderr
    assert "need --s3" in site.run(*UFS, "--s3-option=a=b", "--", "true").stderr


def test_requester_pays_reads_are_cached(site):
    def charge(q, serve=site.s3.serve):
        if q.headers["x-amz-request-payer"] != "requester":
            raise S3Error(403, "AccessDenied")
        reply = serve(q)
        return reply._replace(
            headers=reply.headers | {"x-amz-request-charged": "requester"})
    site.s3.serve = charge
    objects = {"small": b"small", "large": LARGE}
    for key, data in objects.items():
        site.s3.put(key, data)
    for run in range(2):
        with site.job() as job:
            assert refusal(job.s3.get_object, **at("other"))[0] == 403
            for epoch in range(2):
                site.s3.requests.clear()
                for key, data in objects.items():
                    got = job.s3.get_object(**at(key), RequestPayer="requester")
                    assert got["Body"].read() == data
                    assert got["RequestCharged"] == "requester"
                assert bool(site.sent("get")) == (run == epoch == 0)
            assert refusal(job.s3.get_object, **at("small"))[0] == 403
        assert "4 through the cache" in job.log.read_text()


def test_new_objects_get_the_canned_acl_and_signed_payloads(site):
    site.profile("s3 =\n  payload_signing_enabled = true\n")
    site.s3.put("out/old", b"old")
    with site.job(*UFS, "--option=s3.acl=" + ACL,
                  "--s3-option=s3.acl=" + ACL) as job:
        out = site.dir / "out"
        assert (out / "old").read_bytes() == b"old"
        (out / "small").write_bytes(b"small")
        (out / "large").write_bytes(LARGE)
        (out / "old").rename(out / "new")
        (out / "link").symlink_to("new")
        (out / "empty").mkdir()
        job.s3.put_object(**at("put"), Body=b"x")
        job.s3.put_object(**at("own"), Body=b"x", ACL="private")
        upload = job.s3.create_multipart_upload(**at("parts"))["UploadId"]
        job.s3.upload_part(**at("parts"), UploadId=upload, PartNumber=1)
    creates = site.sent("put", "copy", "begin")
    assert len({q.key for q in creates}) >= 8
    for q in site.s3.requests:
        assert q.headers["x-amz-acl"] == (
            "private" if q.key == "own" else ACL if q in creates else None)
    assert hashlib.sha256(b"small").hexdigest() in {
        q.headers["x-amz-content-sha256"] for q in creates}


def test_errors_name_the_settings_that_are_not_followed(site):
    def deny(_):
        raise S3Error(403, "AccessDenied")
    site.s3.put("out/k", b"k", {"x-amz-checksum-crc32c": "AAAAAA=="})
    site.profile("response_checksum_validation = when_required\n")
    assert "response_checksum_validation" in site.run(
        *UFS, "--option=s3.retry-time=1s", "--", "cat", "out/k").stderr
    site.s3.before = deny
    assert "s3.requester-pays" in site.run(*UFS, "--", "true").stderr
    site.profile("s3 =\n  signature_version = s3\n")
    assert "signature_version" in site.run(*UFS, "--", "true").stderr
    del site.env["AWS_ACCESS_KEY_ID"]
    site.env["BOTO_CONFIG"] = "boto.cfg"
    assert "BOTO_CONFIG" in site.run(*UFS, "--", "true").stderr


# ---- clients ----

def test_the_storage_sees_the_clients_user_agent_and_keys(site):
    site.s3.put("k", b"k")
    with site.job() as job:
        secret = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
        for more in {}, {"IfNoneMatch": '"0"'}, secret, secret:
            assert job.read("bucket", "k", **more) == b"k"
    assert len(site.s3.requests) == 4
    for q in site.s3.requests:
        assert "Botocore" in q.headers["User-Agent"]
        assert "user-agent" not in q.headers["Authorization"]


def test_a_read_with_a_referer_is_cached(site):
    site.s3.put("k", b"k")
    with site.job() as job:
        for _ in range(2):
            assert job.ask("GET", "/bucket/k", {"Referer": "a"}).status == 200
    assert [q.headers["Referer"] for q in site.s3.requests] == ["a"]


def test_downloads_follow_a_redirect_with_an_error_body(site):
    def redirect_to(server):
        return lambda q: Reply(
            307, xml("Error", Code="TemporaryRedirect").encode(),
            {"Location": f"{server.endpoint}/bucket/{q.key}"})
    site.env["AWS_SESSION_TOKEN"] = "token"
    with AmazonS3() as target, site.job(*UFS) as job:
        for key in "k", "out/k":
            target.objects[key] = site.s3.put(key, b"data")
        site.s3.serve_get = redirect_to(target)
        assert job.read("bucket", "k") == job.read("bucket", "out/k") == b"data"
        assert job.read("bucket", "k") == (site.dir / "out/k").read_bytes()
        assert len(target.requests) == 2
        assert job.read("bucket", "k", IfNoneMatch='"0"',
                        Range="bytes=1-2") == b"at"
        assert job.ask("GET", "/bucket/k", headers={
            "x-amz-server-side-encryption-customer-key": "k"}).status == 307
        target.serve_get = redirect_to(target)
        assert job.ask("GET", "/bucket/k?versionId=1").status == 307
    assert {name.lower() for q in target.requests for name in q.headers} <= {
        "host", "accept", "user-agent", "range", "if-match", "if-none-match"}


def test_a_client_that_cannot_use_the_gateway_is_explained_once(site):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    with site.job("-q") as job:
        for _ in range(3):
            with (socket.create_connection(job.address.split(":"), 20) as s,
                  pytest.raises((ssl.SSLError, ConnectionError))):
                tls.wrap_socket(s, server_hostname="localhost")
            with job.send_head("GET", "/bucket/k",
                               {"Authorization": "AWS a:b"}) as s:
                assert b" 400 " in s.recv(100)
    for setting in "preferred_transfer_client", "signature_version":
        assert job.log.read_text().count(setting) == 1


# ---- writes ----

def test_the_error_about_unequal_parts_names_the_remedy(site):
    site.s3.serve_complete = lambda q: Reply(400, xml(
        "Error", Code="InvalidPart",
        Message="All non-trailing parts must have the same length.").encode())
    done = site.run("--cache-size=16M", "--set=block.size=4M", *UFS, "-o",
                    "write_type=through", "--persist-timeout=1s", "--", "dd",
                    "if=/dev/zero", "of=out/f", "bs=1M", "count=33")
    assert done.returncode and "s3.spill-part-size" in done.stderr


NAMES = """
import errno, os
os.chdir("out")
deep = "/".join(["d" * 249] * 4) + "/"  # With "out/", 20 bytes are left.
os.makedirs(deep)
for make, left in ((lambda p: open(p, "w").close(), 20), (os.mkdir, 19),
                   (lambda p: os.symlink("x", p), 9)):
    for path in b"caf\\xe9", deep + "n" * (left + 1), deep + "y" * left:
        try:
            make(path)
        except OSError as e:
            print(errno.errorcode[e.errno])
open("results.json", "w").write("0.93")
"""


def test_a_name_that_s3_cannot_hold_is_not_created(site):
    done = site.run(*UFS, "--", sys.executable, "-c", NAMES)
    assert done.stdout.split() == ["EILSEQ", "ENAMETOOLONG"] * 3
    assert done.returncode == 0 and "UTF-8" in done.stderr
    assert r"caf\351: " in done.stderr and "rename" not in done.stderr
    assert site.s3.get("out/results.json") == b"0.93"
    assert [len(key) for key in site.s3.keys("out/d")].count(1024) == 3


def test_a_must_cache_mountpoint_creates_any_name(site):
    with site.job(*UFS, "-o", "write_type=must_cache"):
        odd = site.dir / "out" / os.fsdecode(b"caf\xe9")
        odd.write_bytes(b"x")
        odd.rename(site.dir / "out/cafe")
    assert site.s3.get("out/cafe") == b"x"


@pytest.mark.parametrize("code", ["InvalidObjectName", "AccessDenied"])
def test_a_failed_run_names_the_files_that_are_held(site, code):
    def refuse(q):
        if q.method == "PUT" and "odd" in q.key:
            raise S3Error(403, code)
    site.s3.before = refuse
    done = site.run(*UFS, "--persist-timeout=1s", "--", "sh", "-c",
                    "cd out; mkdir d; echo >d/odd; echo >results.json")
    assert done.returncode == 125 and not site.s3.get("out/results.json")
    for name in "/d/odd", "/results.json":
        assert done.stderr.count(name + " is not persisted") == 1
