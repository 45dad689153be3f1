"""Compares `acached run --s3` with the storage, and runs real clients."""

import contextlib
import datetime
import glob
import json
import os
import random
import re
import shutil
import subprocess
import textwrap
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

import botocore.exceptions
import clients
import pytest
import s3_job
import s3_writes
import storages
from amazon_s3 import AmazonS3, S3Error
from s3proxy import S3Proxy
from storages.s3 import Minio

pytestmark = pytest.mark.full

KEYS = ["a", "a/b", "a/b/c", "d/", "d/e", "d/f", "x y+z%41&<?#\u00fc", "n//m",
        "d/../a", ".acached-x", "l.rclonelink", "w" * 300]
RANGES = ["bytes=0-0", "bytes=3-", "bytes=-7", "bytes=5-999999",
          "bytes=99999999-", "bytes=9-2", "bytes=-0", "bytes=0-1,4-5"]
# These differ between any two buckets.
VOLATILE = {"ResponseMetadata", "LastModified", "VersionId", "UploadId", "Name",
            "Bucket", "Location", "CopySourceVersionId", "ContinuationToken",
            "NextContinuationToken", "DeleteMarkerVersionId"}
VOLATILE_HEADERS = {"last-modified", "x-amz-version-id", "location",
                    "x-amz-copy-source-version-id"}
# For an encrypted object whose key ends in a slash, MinIO's HeadObject gives
# the ETag in its encrypted form, which differs between any two uploads.
ENCRYPTED_ETAG = re.compile(r'"2000[0-9a-f]{92}"')
# These describe the request or the connection.
TRANSIENT = ("date", "connection", "transfer-encoding", "x-amz-request-id",
             "x-amz-id-2", "x-ratelimit-")


@pytest.fixture(scope="module")
def minio():
    if Minio.missing():
        pytest.skip(Minio.absent)
    with storages.running(Minio) as server:
        yield server


def new_bucket(minio: Minio) -> str:
    name = uuid.uuid4().hex
    minio.client().create_bucket(Bucket=name)
    return name


def without(value, names: set[str]):
    if isinstance(value, dict):
        return {k: without(v, names) for k, v in value.items()
                if k not in names}
    if isinstance(value, list):
        return [without(v, names) for v in value]
    if isinstance(value, str) and ENCRYPTED_ETAG.fullmatch(value):
        return "encrypted"
    return value


def lasting(headers) -> dict[str, str]:
    return {name.lower(): value for name, value in headers.items()
            if not name.lower().startswith(TRANSIENT)}


class Program:
    """Makes seeded calls, and records their results.  `storage` is the way
    around the gateway."""

    def __init__(self, endpoint: s3_job.Endpoint, storage: s3_job.Endpoint,
                 bucket: str, seed: int) -> None:
        self.endpoint = endpoint
        self.s3, self.storage = endpoint.client(), storage.client()
        self.bucket, self.random = bucket, random.Random(seed)
        self.results, self.versions, self.etags = [], [], {}

    def call(self, name: str, **arguments) -> dict:
        try:
            got = getattr(self.s3, name)(Bucket=self.bucket, **arguments)
        except botocore.exceptions.ClientError as e:
            got = {"Code": e.response["Error"]["Code"],
                   "ResponseMetadata": e.response["ResponseMetadata"]}
        headers = lasting(got["ResponseMetadata"]["HTTPHeaders"])
        if "Body" in got:
            got["Body"] = s3_writes.etag(got["Body"].read())
            own = self.storage.get_object(Bucket=self.bucket, **arguments)
            assert s3_writes.etag(own["Body"].read()) == got["Body"]
            assert lasting(own["ResponseMetadata"]["HTTPHeaders"]) == headers
        elif ENCRYPTED_ETAG.fullmatch(headers.get("etag", "")):
            own = self.storage.head_object(Bucket=self.bucket, **arguments)
            assert own["ETag"] == headers.pop("etag")
        elif name != "head_object":
            headers.pop("content-length", None)  # of a volatile document
        self.results.append((
            name, arguments.get("Key"),
            got["ResponseMetadata"]["HTTPStatusCode"], without(got, VOLATILE),
            {k: k in VOLATILE_HEADERS or v for k, v in headers.items()}))
        return got

    def put_outside(self, key: str) -> None:
        """It may be seen late, but not after a response has shown it."""
        with contextlib.suppress(botocore.exceptions.ClientError):
            self.storage.put_object(Bucket=self.bucket, Key=key,
                                    Body=self.random.randbytes(30))
        self.call("head_object", Key=key)

    def put_expecting(self, _: str) -> None:
        """Records the statuses in their order."""
        target = "/%s/%s" % (self.bucket, self.random.choice(["a", "d/e"]))
        signed = self.endpoint.sign("PUT", target, body=b"body")
        head = self.random.choice([signed, {}]) | {
            "Expect": "100-continue", "Content-Length": 4}
        with (self.endpoint.send_head("PUT", target, head) as s,
              s.makefile("rb") as lines):
            while (status := int(next(lines).split()[1])) == 100:
                self.results.append(status)
                assert next(lines) == b"\r\n"
                s.sendall(b"body")
            self.results.append(status)

    def put(self, key: str) -> None:
        got = self.call(
            "put_object", Key=key,
            Body=self.random.randbytes(self.random.choice([0, 20, 70000])),
            **self.random.choice([
                {}, {"Metadata": {"a": "b  c"}, "ContentType": "text/x"},
                {"Tagging": "t=1"}, {"StorageClass": "REDUCED_REDUNDANCY"},
                {"ContentEncoding": "gzip", "CacheControl": "no-cache"},
                {"ChecksumAlgorithm": "CRC32"},
                {"ServerSideEncryption": "AES256"}]))
        self.etags[key] = got.get("ETag", '"0"')
        if "VersionId" in got:
            self.versions.append({"Key": key, "VersionId": got["VersionId"]})

    def get(self, key: str) -> None:
        etag = self.etags.get(key, '"0"')
        past = datetime.datetime(2001, 1, 1, tzinfo=datetime.UTC)
        self.call("get_object", Key=key, Range=self.random.choice(RANGES))
        self.call("get_object", Key=key, **self.random.choice([
            {"IfMatch": etag}, {"IfNoneMatch": etag}, {"PartNumber": 1},
            {"ChecksumMode": "ENABLED"},
            {"IfModifiedSince": past}, {"IfUnmodifiedSince": past}]))
        self.call("head_object", Key=key)

    def page(self, key: str) -> None:
        query = {"Prefix": key[:self.random.randrange(3)], "MaxKeys": 2,
                 "Delimiter": self.random.choice(["", "/"])}
        while token := self.call("list_objects_v2", **query).get(
                "NextContinuationToken"):
            query["ContinuationToken"] = token

    def upload(self, key: str) -> None:
        at = {"Key": key, "UploadId": self.call(
            "create_multipart_upload", Key=key).get("UploadId", "0")}
        parts = [{"PartNumber": n, "ETag": self.call(
            "upload_part", **at, PartNumber=n,
            Body=self.random.randbytes(size)).get("ETag", "0")}
            for n, size in enumerate(self.random.choice(
                [[9], [9, 9], [5 << 20, 9]]), 1)]
        self.call("complete_multipart_upload", **at,
                  MultipartUpload={"Parts": parts})

    def copy(self, key: str) -> None:
        self.call("copy_object", Key=key, CopySource={
            "Bucket": self.bucket, "Key": self.random.choice(KEYS)})

    def tag(self, key: str) -> None:
        self.call("get_object_tagging", Key=key)
        self.call("put_object_tagging", Key=key,
                  Tagging={"TagSet": [{"Key": "k", "Value": "v"}]})

    def delete(self, key: str) -> None:
        if self.random.randrange(2):
            self.call("delete_object", Key=key)
        else:
            self.call("delete_objects", Delete={"Objects": [{"Key": key}]})

    def version(self, _: str) -> None:
        if self.versions:
            at = self.versions.pop()
            self.call("get_object", **at)
            self.call("delete_object", **at)
            self.call("get_object", Key=at["Key"])

    def steps(self) -> Iterator[list]:
        for step in range(200):
            self.results = []
            if step == 100:
                self.call("put_bucket_versioning",
                          VersioningConfiguration={"Status": "Enabled"})
            key = self.random.choice(KEYS)
            self.random.choice([
                self.put, self.put, self.get, self.get, self.page, self.upload,
                self.copy, self.tag, self.delete, self.version,
                self.put_outside, self.put_expecting])(key)
            self.call("get_object", Key=key)
            yield self.results

    def contents(self) -> list:
        self.s3, self.results = self.storage, []
        self.call("list_object_versions")
        for key in KEYS:
            for name in "get_object", "head_object", "get_object_tagging":
                self.call(name, Key=key)
        return self.results


def job_on(minio: Minio, program: str, workdir: str):
    home = Path(workdir)
    return s3_job.running(s3_job.S3Job(
        program, home, s3_job.environment(home, minio.endpoint), []))


def compare(program: str, workdir: str, seed: int,
            places: list[tuple[str, str]]) -> None:
    """`places` has the endpoints and names of two empty buckets."""
    (url, bucket), (other_url, other_bucket) = places
    first, second = s3_job.Endpoint(url), s3_job.Endpoint(other_url)
    env = s3_job.environment(Path(workdir), other_url)
    with s3_job.running(s3_job.S3Job(program, Path(workdir), env, [])) as job:
        direct = Program(first, first, bucket, seed)
        cached = Program(job, second, other_bucket, seed)
        for want, got in zip(direct.steps(), cached.steps(), strict=True):
            assert got == want
        assert cached.contents() == direct.contents()
    assert "no S3 read" not in job.log.read_text()


@pytest.mark.parametrize("seed", [1, 2])
def test_the_same_calls_have_the_same_results(minio, program, workdir, seed):
    compare(program, workdir, seed,
            [(minio.endpoint, new_bucket(minio)) for _ in range(2)])


def test_the_same_results_from_a_slow_minio_that_refuses_listings(
        minio, program, workdir):
    with contextlib.closing(S3Proxy(minio.endpoint)) as proxy:
        proxy.inject({"fault": "status", "kind": "list", "status": 403},
                     {"fault": "latency", "kind": "any", "ms": 5})
        compare(program, workdir, 4,
                [(proxy.endpoint, new_bucket(minio)) for _ in range(2)])


def limit_credentials(q) -> None:
    """No listing, and only writes outside one prefix."""
    if q.method in ("GET", "HEAD") and not q.key.startswith("d/"):
        raise S3Error(403, "AccessDenied")


def throttle():
    """Refuses some writes, and some of the cache's own checks."""
    writes, checks = random.Random(1), random.Random(2)

    def before(q) -> None:
        time.sleep(0.005)
        if (checks.random() < 0.2 if q.method == "HEAD" and
                "x-amz-checksum-mode" in q.headers else
                q.method in ("PUT", "DELETE") and writes.random() < 0.2):
            raise S3Error(503, "SlowDown")
    return before


@pytest.mark.parametrize("kind", ["plain", "limited", "throttling"])
def test_the_same_results_under_amazons_rules(program, workdir, kind):
    with AmazonS3() as first, AmazonS3() as second:
        for s3 in first, second:
            s3.before = {"plain": s3.before, "limited": limit_credentials,
                         "throttling": throttle()}[kind]
        compare(program, workdir, 3,
                [(s3.endpoint, s3.name) for s3 in (first, second)])


def test_buckets_and_signed_trailers(minio, program, workdir):
    data = os.urandom(3 << 20)
    with job_on(minio, program, workdir) as job:
        assert b"NoSuchBucket" in job.ask("GET", "/made/k").body
        job.s3.create_bucket(Bucket="made")
        assert "made" in [b["Name"] for b in job.s3.list_buckets()["Buckets"]]
        for body, summed, status in ((b"x", b"x", 200), (data, data, 200),
                                     (b"x", b"y", 400)):
            answer = job.send("PUT", "/made/k", *s3_writes.chunked(
                job, "PUT", "/made/k", [body],
                "x-amz-checksum-crc32:" + s3_writes.crc32(summed)))
            assert answer.status == status, answer.body
        assert job.read("made", "k") == data
    assert "1 through the cache" in job.log.read_text()


# For each client: its installation, and scripts that set up, write and read.
BOTO3 = ("s3.upload_fileobj(io.BytesIO(DATA), B, 'k')",
         "f = io.BytesIO(); s3.download_fileobj(B, 'k', f)\n"
         "assert f.getvalue() == DATA")
CLIENTS = {
    "boto3": ("python", "import boto3; s3 = boto3.client('s3')", *BOTO3),
    # "pyarrow" selects Debian's Python, whose boto3 ignores the variable.
    "debian-boto3": ("pyarrow", "import boto3; s3 = boto3.client('s3', "
                     "endpoint_url=os.environ['AWS_ENDPOINT_URL_S3'])", *BOTO3),
    "s3fs": ("s3_readers", "import s3fs; fs = s3fs.S3FileSystem()",
             "fs.pipe(URI, DATA)", "assert fs.open(URI).read() == DATA"),
    "pyarrow": ("pyarrow_current", "from pyarrow.fs import FileSystem\n"
                "fs, k = FileSystem.from_uri(URI + '?region=us-east-1')",
                "with fs.open_output_stream(k) as f: f.write(DATA)",
                "assert fs.open_input_file(k).read() == DATA"),
    "polars": ("s3_readers", "import polars",
               "polars.DataFrame({'a': range(999)}).write_parquet(URI)",
               "assert polars.read_parquet(URI)['a'].sum() == 498501"),
    "obstore": ("s3_readers", "import obstore; s = obstore.store.S3Store(B)",
                "s.put('k', DATA)", "assert s.get('k').bytes() == DATA"),
    "duckdb": ("duckdb", clients.DUCKDB + textwrap.dedent("""
        host = os.environ["AWS_ENDPOINT_URL_S3"].removeprefix("http://")
        db.sql(f"SET s3_endpoint='{host}'; SET s3_url_style='path';"
               "SET s3_use_ssl=false")"""),
               "db.sql('FROM range(999)').write_parquet(URI)",
               "assert db.read_parquet(URI).fetchall()[-1] == (998,)"),
    "s3torch": ("s3torch", "import s3torchconnector as t\n"
                "c = t.S3Checkpoint('us-east-1', "
                "endpoint=os.environ['AWS_ENDPOINT_URL_S3'])",
                "with c.writer(URI) as f: f.write(DATA)",
                "assert c.reader(URI).read() == DATA"),
    "streamer": ("frameworks", "import runai_model_streamer as r", "",
                 textwrap.dedent("""
        with r.SafetensorsStreamer() as s:
            s.stream_file(URI)
            assert [t.tolist() for _, t in s.get_tensors()] == [[1, 2, 3]]""")),
}


@pytest.mark.root
@pytest.mark.parametrize("name", CLIENTS)
def test_a_real_client_without_fuse_or_root(minio, program, workdir, name):
    package, setup, write, read = CLIENTS[name]
    clients.skip_without(package)
    home, bucket = Path(workdir), new_bucket(minio)
    head = json.dumps({"t": {"dtype": "U8", "shape": [3],
                             "data_offsets": [0, 3]}}).encode()
    minio.client().put_object(Bucket=bucket, Key="k", Body=len(head).to_bytes(
        8, "little") + head + b"\1\2\3")
    program = shutil.copy(program, home)
    os.chown(home, 65534, 65534)
    httpfs = "".join(glob.glob(clients.home(
        "duckdb/env/duckdb/extensions/*/*/httpfs.duckdb_extension")))
    start = (f"import io, os; B = {bucket!r}; URI = f's3://{{B}}/k'\n"
             f"DATA = bytes(range(251)) * 50000; httpfs = {httpfs!r}")
    proxy = S3Proxy(minio.endpoint)
    try:
        for script in (write, read), (read,):
            proxy.reset()
            p = subprocess.run(
                [*s3_job.WITHOUT_FUSE, "setpriv", "--reuid=65534",
                 "--regid=65534", "--clear-groups", program, "run", "--s3",
                 "--cache-dir=cache", "--",
                 clients.python(package), "-c",
                 "\n".join([start, setup, *script])],
                env={**s3_job.environment(home, proxy.endpoint),
                     "PYTHONPATH": clients.home(package)},
                cwd=home, capture_output=True, text=True, check=False)
            assert p.returncode == 0, p.stderr
            assert "no S3 read" not in p.stderr
        assert proxy.gets() == 0, proxy.log()
    finally:
        proxy.close()
