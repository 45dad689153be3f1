"""Real client programs read through the S3 gateway."""

import json
import os
import random
import shutil
import subprocess

import pytest
import s3_gateway
from clients import Client

# The largest file is read in several concurrent ranges.
SIZES = {"a-b": 1, "a/x": 100_000, "a/y/\u00e4 +%20&=.bin": 5000, "empty": 0,
         "large": 20 << 20}
FILES = {key: random.Random(size).randbytes(size)
         for key, size in SIZES.items()}


def files_below(top):
    found = {}
    for where, _, names in os.walk(top):
        for name in names:
            with open(os.path.join(where, name), "rb") as f:
                found[os.path.relpath(f.name, top)] = f.read()
    return found


@pytest.fixture(scope="module")
def gateway(program):
    for f in s3_gateway.serve(program):
        os.makedirs(os.path.join(f.storage, "set/a/y"))
        os.makedirs(os.path.join(f.storage, "hollow"))
        for key, content in FILES.items():
            with open(os.path.join(f.storage, "set", key), "wb") as out:
                out.write(content)
        yield f


def run(gateway, program, *argv):
    if not shutil.which(program):
        pytest.skip("no %s (contrib/install-deps --test)" % program)
    p = subprocess.run([program, *argv], env=gateway.env(), capture_output=True,
                       text=True, timeout=120)
    assert p.returncode == 0, p.stderr
    return p.stdout


def client(gateway, *names):
    return Client(*names, env={k: v for k, v in gateway.env().items()
                               if k.startswith("AWS_")})


def test_aws_lists_copies_and_presigns(gateway, tmp_path):
    def aws(*argv):
        return run(gateway, "/usr/bin/aws", "--endpoint-url", gateway.url, "s3",
                   *argv)

    assert aws("ls", "s3://data/").split() == ["PRE", "hollow/", "PRE", "set/"]
    aws("cp", "--recursive", "s3://data/set", str(tmp_path))
    assert files_below(tmp_path) == FILES
    url = aws("presign", "s3://data/set/a/x").strip()
    assert gateway.send("GET", url[len(gateway.url):]).body == FILES["a/x"]


@pytest.mark.parametrize("how", [[], ["--fast-list", "--s3-list-version=2"]])
def test_rclone_copies_and_finds_nothing_changed(gateway, tmp_path, how):
    how = how + ["--s3-list-chunk=2", "--retries=1"]
    run(gateway, "rclone", "copy", "gateway:data/set", str(tmp_path), *how)
    assert files_below(tmp_path) == FILES
    run(gateway, "rclone", "check", "gateway:data/set", str(tmp_path), *how)
    listed = json.loads(run(gateway, "rclone", "lsjson", "gateway:data", *how))
    assert sorted((e["Path"], e["IsDir"]) for e in listed) == [
        ("hollow", True), ("set", True)]


def test_curl_reads_by_its_own_signature(gateway, tmp_path):
    run(gateway, "curl", "-sSf", "--aws-sigv4", "aws:amz:any:s3",
        "--user", "%(access_key)s:%(secret_key)s" % gateway.root, "-o",
        str(tmp_path / "x"), gateway.url + "/data/set/a/x")
    assert files_below(tmp_path) == {"x": FILES["a/x"]}


def test_a_current_boto3_downloads_all(gateway, tmp_path):
    with client(gateway) as c:
        assert c.run('''
            import os, boto3
            s3 = boto3.client("s3", endpoint_url=url)
            page = s3.list_objects_v2(Bucket="data", Prefix="set/")
            for o in page["Contents"]:
                path = os.path.join(to, o["Key"])
                os.makedirs(os.path.dirname(path), exist_ok=True)
                s3.download_file("data", o["Key"], path)
            result = s3.list_buckets(Prefix="d")["Buckets"][0]["Name"]
        ''', url=gateway.url, to=str(tmp_path)) == "data"
    assert files_below(tmp_path / "set") == FILES


def test_duckdb_reads_partitions_of_parquet(gateway):
    os.mkdir(gateway.at("tables"))
    with client(gateway, "duckdb") as c:
        sums = c.run(
            '''
            db.sql(f"""COPY (SELECT range AS n, range % 3 AS part
                             FROM range(300000))
                       TO '{to}' (FORMAT parquet, PARTITION_BY part,
                                  ROW_GROUP_SIZE 20000)""")
            db.sql(f"""CREATE SECRET (TYPE s3, KEY_ID '{user["access_key"]}',
                       SECRET '{user["secret_key"]}', ENDPOINT '{address}',
                       URL_STYLE 'path', USE_SSL false)""")
            result = db.sql("""SELECT part, sum(n)
                               FROM 's3://tables/t/*/*.parquet'
                               GROUP BY part ORDER BY part""").fetchall()
        ''', to=gateway.at("tables", "t"), user=gateway.root,
            address=gateway.address)
    assert sums == [[p, sum(range(p, 300000, 3))] for p in range(3)]


def test_pyarrow_sees_files_and_directories(gateway):
    with client(gateway, "pyarrow_current") as c:
        found, part = c.run('''
            from pyarrow.fs import FileSelector, S3FileSystem
            fs = S3FileSystem(endpoint_override=address, scheme="http",
                              region="us-east-1")
            infos = fs.get_file_info(FileSelector("data", recursive=True))
            result = [{i.path: i.size for i in infos},
                      fs.open_input_file("data/set/large").read_at(9, 77).hex()]
        ''', address=gateway.address)
    assert found == {
        **dict.fromkeys(["data/hollow", "data/set", "data/set/a",
                         "data/set/a/y"]),
        **{"data/set/" + key: size for key, size in SIZES.items()}}
    assert part == FILES["large"][77:86].hex()


def test_the_connector_of_pytorch_reads_a_dataset(gateway, tmp_path):
    with client(gateway, "s3torch") as c:
        assert c.run('''
            import os
            from s3torchconnector import S3ClientConfig, S3MapDataset
            result = []
            for o in S3MapDataset.from_prefix(
                    "s3://data/set/", region="us-east-1", endpoint=url,
                    s3client_config=S3ClientConfig(force_path_style=True)):
                path = os.path.join(to, o.key)
                os.makedirs(os.path.dirname(path), exist_ok=True)
                with open(path, "wb") as f:
                    f.write(o.read())
                result.append(o.key)
        ''', url=gateway.url, to=str(tmp_path)) == ["set/" + k for k in FILES]
    assert files_below(tmp_path / "set") == FILES
