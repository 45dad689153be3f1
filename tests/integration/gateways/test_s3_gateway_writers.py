"""Real client programs write through the S3 gateway, each as its users run
it."""

import filecmp
import os
import random
import shutil
import subprocess

import pytest
import rgw
import s3_gateway
from clients import Client, home
from tls_forwarder import TLS_FORWARDER
from s3_gateway import BUCKET


SIZES = {"empty": 0, "a/b/small one+%": 1000, "a/\u00fc": 1, "large": 11 << 20}


@pytest.fixture(scope="module")
def gateway(program):
    yield from s3_gateway.serve(program)


@pytest.fixture
def source(workdir):
    top = os.path.join(workdir, "source")
    for name, size in SIZES.items():
        os.makedirs(os.path.dirname(os.path.join(top, name)), exist_ok=True)
        with open(os.path.join(top, name), "wb") as f:
            f.write(random.Random(size).randbytes(size))
    return top


def runner(gateway, program, *first):
    if not shutil.which(program):
        pytest.skip(program + " is not installed")

    def run(*argv):
        done = subprocess.run([program, *first, *argv], env=gateway.env(),
                              capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout + done.stderr

    return run


def assert_copied(source, copy):
    assert filecmp.cmpfiles(source, copy, SIZES, False)[0] == list(SIZES)


def assert_nothing_left(gateway, *names):
    gateway.cluster.fs("persist", "/" + BUCKET)
    for top in (gateway.at(BUCKET), gateway.storage):
        assert not [n for n in os.listdir(top)
                    if n in names or n.startswith(".acached-")]


def test_aws_copies_syncs_moves_and_removes(gateway, source):
    aws = runner(gateway, "/usr/bin/aws", "--endpoint-url", gateway.url, "s3")
    aws("cp", "--recursive", source, "s3://data/aws")
    assert_copied(source, gateway.at(BUCKET, "aws"))
    with open(os.path.join(source, "empty"), "w") as f:
        f.write("no more")
    assert aws("sync", "--size-only", "--no-progress", source,
               "s3://data/aws").count("upload:") == 1
    aws("mv", "--recursive", "s3://data/aws", "s3://data/moved")
    assert_copied(source, gateway.at(BUCKET, "moved"))
    aws("rm", "--recursive", "s3://data/moved")
    assert_nothing_left(gateway, "aws", "moved")


def test_rclone_copies_checks_syncs_and_purges(gateway, source):
    rclone = runner(gateway, "rclone", "--retries=1", "--low-level-retries=1",
                    "--s3-upload-cutoff=6M")
    rclone("copy", source, "gateway:data/rclone")
    assert_copied(source, gateway.at(BUCKET, "rclone"))
    checked = rclone("check", source, "gateway:data/rclone")
    assert "4 matching files" in checked and "could not be" not in checked
    os.utime(os.path.join(source, "large"), (1e9, 1e9))
    shutil.rmtree(os.path.join(source, "a"))
    assert "Updated modification time" in rclone("sync", "-v", source,
                                                 "gateway:data/rclone")
    assert sorted(os.listdir(gateway.at(BUCKET,
                                        "rclone"))) == ["empty", "large"]
    assert "2001-09-" in rclone("lsl", "gateway:data/rclone/large")
    rclone("purge", "gateway:data/rclone")
    assert_nothing_left(gateway, "rclone")


@pytest.mark.parametrize("client", ["s5cmd", "rclone"])
def test_a_move_tells_a_space_from_a_plus_sign(gateway, client):
    names = ["a b", "a+b", "a%20b", "a%2Bb", "c d+/e&f=\u00fc;#"]
    for name in names:
        gateway.s3.put_object(Bucket=BUCKET, Key="from/" + name, Body=name)
    if client == "s5cmd":
        runner(gateway, home("s5cmd/env/bin/s5cmd"))(
            "--endpoint-url", gateway.url, "mv", "s3://data/from/*",
            "s3://data/to/")
    else:
        runner(gateway, "rclone")("move", "--retries=1", "gateway:data/from",
                                  "gateway:data/to")
    for name in names:
        moved = {"Bucket": BUCKET, "Key": "to/" + name}
        assert gateway.s3.get_object(**moved)["Body"].read().decode() == name
        gateway.s3.delete_object(**moved)
    assert_nothing_left(gateway, "from", "to")


@pytest.fixture
def behind_tls(gateway, workdir):
    """(URL, certificate) of a TLS proxy.  boto3 sends trailers only over
    TLS."""
    if not shutil.which("openssl"):
        pytest.skip("openssl is not installed")
    cert, key = (os.path.join(workdir, n) for n in ("cert.pem", "key.pem"))
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
         "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=localhost",
         "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key,
         "-out", cert], check=True, capture_output=True)
    port = rgw.free_ports(1)[0]
    with subprocess.Popen(["/usr/bin/python3", "-c", TLS_FORWARDER, cert, key,
                           str(port), gateway.address.rsplit(":", 1)[1]],
                          stdout=subprocess.PIPE) as proxy:
        proxy.stdout.readline()
        yield "https://127.0.0.1:%d" % port, cert
        proxy.kill()


def test_a_current_boto3_sends_checksums_in_headers_and_trailers(
        gateway, source, behind_tls):
    with Client(env=gateway.env()) as client:
        for name, (url, cert) in (("http", (gateway.url, None)),
                                  ("https", behind_tls)):
            forms, checksums = client.run("""
                import base64, boto3, zlib
                s3 = boto3.client("s3", endpoint_url=url, verify=cert)
                forms = set()
                s3.meta.events.register(
                    "before-send.s3.UploadPart", lambda request, **_: forms.add(
                        request.headers.get("X-Amz-Trailer", b"").decode()))
                for n in files:
                    s3.upload_file(source + "/" + n, "data", top + "/" + n)
                data = open(source + "/large", "rb").read()
                crc = base64.b64encode(zlib.crc32(data).to_bytes(4, "big"))
                s3.upload_file(source + "/large", "data", top + "/whole",
                               {"ChecksumCRC32": crc.decode()})
                checksums = []
                for n in ("empty", "large", "whole"):
                    got = s3.get_object(Bucket="data", Key=top + "/" + n)
                    got["Body"].read()
                    checksums.append(got["ChecksumType"])
                s3.delete_objects(Bucket="data", Delete={
                    "Objects": [{"Key": top + "/whole"}]})
                result = list(forms), checksums
            """, url=url, cert=cert, source=source, files=list(SIZES), top=name)
            assert forms == ["x-amz-checksum-crc32" if cert else ""]
            assert checksums == ["FULL_OBJECT", "COMPOSITE", "FULL_OBJECT"]
            assert_copied(source, gateway.at(BUCKET, name))
            assert not os.path.exists(gateway.at(BUCKET, name, "whole"))


def test_pytorch_writes_a_checkpoint(gateway):
    with Client("s3torch", env=gateway.env()) as client:
        assert client.run("""
            import torch
            from s3torchconnector import S3Checkpoint, S3ClientConfig
            state = {"weights": torch.rand(5 << 20)}
            checkpoint = S3Checkpoint(
                "us-east-1", endpoint=url,
                s3client_config=S3ClientConfig(force_path_style=True))
            with checkpoint.writer("s3://data/run/1.pt") as writer:
                torch.save(state, writer)
            result = torch.equal(torch.load(path)["weights"], state["weights"])
        """, url=gateway.url, path=gateway.at(BUCKET, "run", "1.pt"))
    assert_nothing_left(gateway)


def test_duckdb_copies_a_table_to_parquet(gateway):
    with Client("duckdb", env=gateway.env()) as client:
        assert client.run("""
            db.execute(f'''CREATE SECRET (TYPE s3,
                KEY_ID '{user["access_key"]}',
                SECRET '{user["secret_key"]}', ENDPOINT '{address}',
                URL_STYLE 'path', USE_SSL false, REGION 'us-east-1')''')
            db.execute('''COPY (SELECT range AS n, range % 3 AS p
                FROM range(100000)) TO 's3://data/table'
                (FORMAT parquet, PARTITION_BY p)''')
            result = [db.execute(f"SELECT sum(n) FROM '{top}/*/*.parquet'")
                      .fetchone()[0] for top in ("s3://data/table", path)]
        """, user=gateway.root, address=gateway.address,
            path=gateway.at(BUCKET, "table")) == [sum(range(100000))] * 2


def test_a_bucket_behind_the_gateway_gets_no_parts(gateway, bucket, source):
    def stored():
        return [o["Key"] for o in bucket.s3.list_objects_v2(
            Bucket=bucket.name).get("Contents", [])]

    bucket.put("there/before", b"x")
    gateway.cluster.mount_s3("/far/away", bucket.name, bucket.proxy.endpoint,
                             "--writable", "--write-type", "cache_through")
    large = os.path.join(source, "large")
    gateway.s3.upload_file(large, "far.away", "new/large")
    assert stored() == ["new/large", "there/before"]
    with open(large, "rb") as f:
        assert f.read() == bucket.s3.get_object(
            Bucket=bucket.name, Key="new/large")["Body"].read()
    gateway.s3.delete_objects(Bucket="far.away", Delete={
        "Objects": [{"Key": k} for k in stored()]})
    assert os.listdir(gateway.at("far", "away")) == []
    gateway.cluster.fs("persist", "/far/away")
    assert stored() == []
    gateway.cluster.fs("unmount", "/far/away")
