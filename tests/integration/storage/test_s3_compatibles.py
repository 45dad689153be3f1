"""S3-compatible storages can be read with their default options.

Ceph and MinIO are real servers; cloud services are the fakes of s3_dialects.py.
Each mount names an endpoint on loopback; test_s3_config.c checks the vendors'
real host names."""

import gzip
import os
import pathlib
import random
import re

import pytest

import acached
import s3_dialects
import doctable
from rgw import ACCESS_KEY, SECRET_KEY, free_ports
from storages.s3 import Minio

DOC = "storage/s3-compatible.md"
BUCKET = "pictures-1250000000"
FILES = {"train/0001.jpg": random.Random(1).randbytes(5000),
         "train/labels.gz": gzip.compress(b"cat\n" * 1000), "train/empty": b"",
         **{"odd/%02d a+b%%41&<\u00fc%s" % (i, "/f" * (i % 2)): b"%d" % i
            for i in range(25)}}
HEADINGS = {"oss": "Aliyun OSS", "cos": "Tencent COS", "obs": "Huawei OBS",
            "r2": "Cloudflare R2", "gcs": "Google's XML API", "minio": "MinIO",
            "rgw": "Ceph Object Gateway"}


@pytest.fixture
def fake(request):
    def start(dialect):
        server = s3_dialects.Fake(dialect, BUCKET, FILES)
        request.addfinalizer(server.close)
        return server
    return start


def read_tree(top):
    return {str(p.relative_to(top)): p.read_bytes()
            for p in pathlib.Path(top).rglob("*") if p.is_file()}


def quick_start(cluster, dialect, endpoint, bucket=BUCKET):
    """Runs the manual's quick start against `endpoint`; returns the mounted
    files."""
    lines = doctable.block(DOC, "### " + HEADINGS[dialect])
    script = re.sub(r"--option s3\.endpoint=\S+", "", "\n".join(lines))
    script, mounts = re.subn(r"://\S+", "://%s --option s3.endpoint=%s" % (
        bucket, endpoint), script)
    assert len(lines) <= 5 and mounts == 1
    script = script.replace("ACCESS_KEY", ACCESS_KEY).replace(
        "SECRET_KEY", SECRET_KEY)
    cluster.start()
    cluster.shell(script)
    return read_tree(cluster.at("pictures"))


@pytest.mark.parametrize("dialect", s3_dialects.DIALECTS)
def test_a_compatible_service_is_read_without_any_refusal(
        dialect, fake, cluster):
    server = fake(dialect)
    if server.traits.checksum:
        server.damage_once.add("train/0001.jpg")
    assert quick_start(cluster, dialect, server.endpoint) == FILES
    assert not server.refused and not server.damage_once


def test_the_checksum_of_an_object_is_not_applied_to_a_range(fake, cluster):
    server = fake("oss")
    server.objects["large"] = bytes(range(251)) * 40000
    assert quick_start(cluster, "oss", server.endpoint) == server.objects


def fill(client, bucket):
    """Puts the empty object last: after it, boto's next request to MinIO would
    wait 30 s."""
    for key, body in sorted(FILES.items(), key=lambda item: not item[1]):
        client.put_object(Bucket=bucket, Key=key, Body=body, **(
            {"ContentEncoding": "gzip"} if key.endswith(".gz") else {}))


def check_empty_directories(cluster, client, bucket, endpoint):
    """A job lists the tree recursively, and must find the markers."""
    for key in "a/empty/", "a/f", "b/", "b/c/d/", "b/c-f", "e/":
        client.copy_object(Bucket=bucket, Key="marked/" + key, CopySource={
            "Bucket": bucket, "Key": min(FILES, key=lambda k: len(FILES[k]))})
    cluster.mount_s3("/marked", bucket + "/marked", endpoint)
    cluster.fs("loadMetadata", "-R", "/marked")
    top = cluster.at("marked")
    assert {where[len(top):]: files for where, _, files in os.walk(top)} == {
        "": [], "/a": ["f"], "/a/empty": [], "/b": ["c-f"], "/b/c": [],
        "/b/c/d": [], "/e": []}


def test_cephs_gateway_is_read_in_each_dialect(rgw, bucket, cluster):
    """Ceph accepts virtual-hosted requests too, and both listing versions."""
    fill(bucket.s3, bucket.name)
    assert quick_start(cluster, "rgw", rgw.endpoint, bucket.name) == FILES
    for scheme in "s3a", "oss", "cosn", "obs", "r2":
        cluster.fs("mount", "/" + scheme, "%s://%s" % (scheme, bucket.name),
                   *acached.s3_options("http://localhost:%d" % rgw.port))
        assert read_tree(cluster.at(scheme)) == FILES
    check_empty_directories(cluster, bucket.s3, bucket.name, rgw.endpoint)


@pytest.mark.skipif(bool(Minio.missing()), reason=Minio.absent)
def test_minio_itself_is_read(cluster, workdir, request):
    server = Minio(os.path.join(workdir, "minio"))
    request.addfinalizer(server.stop)
    server.start()
    client, endpoint = server.client(), server.endpoint
    client.create_bucket(Bucket=BUCKET)
    fill(client, BUCKET)
    assert quick_start(cluster, "minio", endpoint) == FILES
    check_empty_directories(cluster, server.client(), BUCKET, endpoint)


# (dialect, URI, common prefix of the options, the options without it)
ALIASES = [
    ("minio", "s3a://{bucket}", "fs.s3a.", "access.key={id} secret.key=other "
     "bucket.{bucket}.secret.key={secret} endpoint={host} list.version=1 "
     "connection.ssl.enabled=false path.style.access=true fast.upload=true"),
    ("oss", "oss://{bucket}", "fs.oss.", "accessKeyId={id} endpoint={host} "
     "accessKeySecret={secret} region={region} "
     "connection.secure.enabled=false block.size=1 impl.disable.cache=true"),
    ("cos", "cosn://{bucket}", "fs.cosn.", "userinfo.secretId={id} impl=x "
     "userinfo.secretKey={secret} bucket.region={region} useHttps=false "
     "bucket.endpoint_suffix={host} userinfo.endpoint_suffix={host}"),
    ("cos", "cos://pictures", "", "fs.cos.access.key={id} s3.endpoint={url} "
     "fs.cos.secret.key={secret} fs.cos.region={region} "
     "fs.cos.app.id=1250000000"),
    ("obs", "obs://{bucket}", "", "fs.obs.access.key={id} s3.region={region} "
     "fs.obs.secret.key={secret} fs.obs.endpoint={url}"),
    ("obs", "obs://{bucket}", "", "fs.obs.accessKey={id} s3.region={region} "
     "fs.obs.secretKey={secret} fs.obs.endpoint={url} fs.obs.bucketType=pfs"),
]


def test_the_options_of_hadoop_and_alluxio_work(fake, cluster):
    cluster.start()
    for i, (dialect, uri, prefix, options) in enumerate(ALIASES):
        server = fake(dialect)
        words = [uri] + ["--option=" + prefix + o for o in options.split()]
        cluster.fs("mount", "/%d" % i, *(w.format(
            bucket=BUCKET, id=ACCESS_KEY, secret=SECRET_KEY,
            url=server.endpoint, host=server.endpoint[len("http://"):],
            region=server.traits.region) for w in words))
        assert read_tree(cluster.at(str(i))) == FILES
    shown = cluster.fs("mount").stdout + cluster.log_text()
    assert ACCESS_KEY not in shown and SECRET_KEY not in shown


def test_a_vendor_gets_its_own_variables_and_not_amazons(fake, cluster):
    cluster.spawn("--role=master", "--state", cluster.state, env=cluster.env(
        AWS_ACCESS_KEY_ID="amazon", AWS_SECRET_ACCESS_KEY="amazon",
        OSS_ACCESS_KEY_ID=ACCESS_KEY, OSS_ACCESS_KEY_SECRET=SECRET_KEY + "\r",
    )).wait_ready()

    def mount(dialect):
        server = fake(dialect)
        return cluster.fs(
            "mount", "/" + dialect, "%s://%s" % (dialect, BUCKET), "--option",
            "s3.endpoint=" + server.endpoint, "--option",
            "s3.region=" + server.traits.region, check=False)

    assert mount("oss").returncode == 0
    assert "obs://%s/: 403 AccessDenied; no credentials were found" % \
        BUCKET in mount("obs").stderr


def test_a_secret_in_a_visible_place_is_refused(cluster):
    cluster.start(mountpoint=False)
    endpoint = "--option=s3.endpoint=http://127.0.0.1:%d" % free_ports(1)[0]
    mount = ["fs", "mount", "--state", cluster.state, "--no-check", "/m"]
    start = ["--role=master", "--state", cluster.state + "2", "--ufs"]
    for words, message in (
            ([*mount, "s3a://id:hid/den@bucket", endpoint], "password"),
            ([*mount, "s3://bucket", endpoint + "?sig=hid"], "password"),
            ([*start, "s3://id:hid@bucket", endpoint], "password"),
            ([*start, "s3://bucket", endpoint,
              "--option=aws.secretKey=a\nhid="], "one line")):
        p = cluster.run(*words, check=False)
        assert p.returncode == 2 and message in p.stderr, p
        assert "hid" not in p.stdout + p.stderr


def test_one_option_may_hold_the_lines_of_a_file(fake, cluster):
    cluster.start(
        "--ufs", "s3://" + BUCKET,
        "--option=s3.endpoint=" + fake("minio").endpoint,
        "--option=aws.accessKeyId=%s\r\n\r\n# ours\n aws.secretKey = %s\n"
        "umask=022\n" % (ACCESS_KEY, SECRET_KEY))
    assert read_tree(cluster.mountpoint) == FILES


def test_a_relative_path_is_made_absolute_unless_it_is_per_role(
        fake, cluster, workdir):
    for name in "keys", "authority":
        pathlib.Path(workdir, name).touch()
    cluster.start(mountpoint=False)
    cluster.fs("mount", "/m", "s3://" + BUCKET,
               *acached.s3_options(fake("minio").endpoint),
               "--option=aws.credentialsFile=keys",
               "--option=s3.ca-file=authority", cwd=workdir)
    options = cluster.fs_json("mount")[0]["options"]
    assert options["aws.credentialsFile"] == "keys"
    assert options["s3.ca-file"] == os.path.realpath(workdir) + "/authority"


def test_a_bucket_name_is_not_mistaken_for_an_error_text(cluster):
    cluster.start(mountpoint=False)
    words = ["/m", "s3://certificates", "--option=s3.attempts=1",
             *acached.s3_options("http://127.0.0.1:%d" % free_ports(1)[0])]
    cluster.fs("mount", "--no-check", *words)
    assert "with the new, unchecked options" in cluster.fs(
        "mount", "--keep", *words).stderr
