"""Jobs make each kind of change in each kind of bucket of each real S3
server.  The same scripts run in a local directory, which the bucket must then
equal.  Only a change that the server loses may be missing; the job then fails
and names it."""

import hashlib
import os
import pathlib
import subprocess

import pytest
from test_run import Job

import acached
import storages
from amazon_s3 import AmazonS3
from fileio import MIB, noise
from storages.s3 import (Ceph, EncryptingCeph, Garage, Minio, Rclone, Seaweed,
                         TieredCeph, TieredMinio)

LARGE = 9 * MIB  # It is uploaded in parts.
OLD = {"overwritten": 100, "overwritten-large": LARGE, "appended": 100,
       "appended-large": LARGE, "replaced": 100, "source": 100,
       "winner": 100, "loser": 200, "removed": 100, "recreated": 100}
TAGS = [{"Key": "keep", "Value": "for ever"}]
# These names inherit the tags and the storage class of an old object.
HEIRS = ("appended", "appended-large", "renamed", "loser")

# The scripts of three jobs, since a lost change holds back those after it.
# Their first argument stores the changes so far.
CHANGES = {
    "small": """
        rm recreated
        eval "$1"
        echo new >overwritten
        echo more >>appended
        echo new >replaced.tmp; mv replaced.tmp replaced
        mv source renamed
        mv winner loser
        rm removed
        echo again >recreated
        ln -s renamed link
        echo new >new""",
    "overwritten-large": "cat ../large >overwritten-large",
    "appended-large": "echo more >>appended-large"}

VERSIONS = ("versioned", "suspended", "locked")
BUCKETS = [(server, kind) for server, kinds in (
    (Ceph, ("plain", *VERSIONS)),
    (EncryptingCeph, ("encrypted",)),
    (TieredCeph, ("tiered",)),
    (Minio, ("plain", *VERSIONS, "encrypted")),
    (TieredMinio, ("tiered",)),
    (Seaweed, ("plain", *VERSIONS, "encrypted")),
    (Rclone, ("plain",)),
    (Garage, ("plain",))) for kind in kinds]
IN_CI = ((Ceph, "plain"), (Ceph, "versioned"))
# The server confirms an upload in parts, and keeps serving the old version.
LOST = {(Seaweed, "suspended"): ("overwritten-large", "appended-large")}


@pytest.fixture(scope="module")
def server(request):
    if request.param.missing():
        pytest.skip(request.param.absent)
    with storages.running(request.param) as started:
        yield started


def set_versioning(s3, bucket, status):
    s3.put_bucket_versioning(Bucket=bucket,
                             VersioningConfiguration={"Status": status})


def storage_class(s3, bucket, name):
    return s3.head_object(Bucket=bucket, Key="run/" + name).get(
        "StorageClass", "STANDARD")


def move_to_remote_tier(s3, bucket, put_all):
    """MinIO applies this rule as soon as an object is written."""
    s3.put_bucket_lifecycle_configuration(
        Bucket=bucket, LifecycleConfiguration={"Rules": [{
            "ID": "cold", "Status": "Enabled", "Filter": {"Prefix": "run/"},
            "Transitions": [{"Days": 0, "StorageClass": "COLD"}]}]})
    put_all()
    acached.wait_for("the transition", lambda: all(
        storage_class(s3, bucket, name) == "COLD" for name in OLD))
    s3.delete_bucket_lifecycle(Bucket=bucket)


def make_bucket(server, kind, local):
    """Creates the bucket named `kind`, with the files of `local` in run/."""
    def put_all(**more):
        if server.has_tags:
            more["Tagging"] = "keep=for%20ever"
        for name in OLD:
            s3.put_object(Bucket=kind, Key="run/" + name,
                          Body=(local / name).read_bytes(), **more)

    s3 = server.client()
    if kind == "locked":
        s3.create_bucket(Bucket=kind, ObjectLockEnabledForBucket=True)
        s3.put_object_lock_configuration(Bucket=kind, ObjectLockConfiguration={
            "ObjectLockEnabled": "Enabled",
            "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}})
    else:
        s3.create_bucket(Bucket=kind)
    if kind in ("versioned", "suspended"):
        set_versioning(s3, kind, "Enabled")
    if kind == "encrypted":
        server.encrypt(kind)
    if isinstance(server, TieredMinio):
        move_to_remote_tier(s3, kind, put_all)
    elif kind == "tiered":
        put_all(StorageClass="COLD")
    else:
        put_all()
    if kind == "suspended":
        set_versioning(s3, kind, "Suspended")


def digest(data):
    return len(data), hashlib.sha256(data).hexdigest()


def in_bucket(s3, bucket):
    return {o["Key"].removeprefix("run/"):
            digest(s3.get_object(Bucket=bucket, Key=o["Key"])["Body"].read())
            for o in s3.list_objects_v2(Bucket=bucket)["Contents"]
            if not o["Key"].endswith("/")}


def as_objects(directory: pathlib.Path):
    return dict(
        (path.name + ".rclonelink", digest(os.readlink(path).encode()))
        if path.is_symlink() else (path.name, digest(path.read_bytes()))
        for path in directory.iterdir())


@pytest.mark.parametrize("server, kind", [
    pytest.param(server, kind, id=server.name + "-" + kind,
                 marks=() if (server, kind) in IN_CI else pytest.mark.full)
    for server, kind in BUCKETS], indirect=["server"])
def test_each_change_is_stored(cluster, server, kind):
    job, s3 = Job(cluster), server.client()
    lost = LOST.get((type(server), kind), ())
    for seed, (name, size) in enumerate(OLD.items()):
        (job.source / name).write_bytes(noise(size, seed))
    (job.dir / "large").write_bytes(noise(LARGE, len(OLD)))
    make_bucket(server, kind, job.source)
    old = as_objects(job.source)
    job.storage = ["--ufs", "s3://%s/run" % kind, "--persist-timeout=90s",
                   *acached.s3_options(server.endpoint, *server.keys)]

    for name, script in CHANGES.items():
        subprocess.run(["sh", "-ec", script, "-", ":"], cwd=job.source,
                       check=True)
        job.run(["sh", "-ec", "cd data\n" + script, job.program,
                 '"$0" fs persist /'], "--cache-dir=cache-" + name,
                status=125 if name in lost else 0)
        assert (name in lost) == any(
            name in line and "still shows the old object" in line
            for line in job.errors.splitlines()), job.errors
        assert job.errors.count("default storage class") == (
            isinstance(server, TieredMinio) and name != "overwritten-large")

    assert in_bucket(s3, kind) == as_objects(job.source) | {
        name: old[name] for name in lost}
    for name in set(HEIRS) - set(lost):
        assert storage_class(s3, kind, name) == (
            "COLD" if isinstance(server, TieredCeph) else "STANDARD"), name
        assert not server.has_tags or TAGS == s3.get_object_tagging(
            Bucket=kind, Key="run/" + name)["TagSet"], name
    if not lost:
        job.run("diff -r --no-dereference source data", "--cache-dir=cold")


@pytest.mark.full
@pytest.mark.parametrize("server", [Seaweed], indirect=True)
def test_a_directory_is_no_object_on_versioned_seaweedfs(cluster, server):
    """That server answers a HEAD of the directory's name with status 200."""
    job, s3 = Job(cluster), server.client()
    s3.create_bucket(Bucket="directories")
    set_versioning(s3, "directories", "Enabled")
    for name in "moved/a", "moved/deep/b", "removed/c", "read/deep/d":
        s3.put_object(Bucket="directories", Key="run/" + name, Body=b"x")
    s3.put_object(Bucket="directories", Key="run/empty", Body=b"")
    job.storage = ["--ufs", "s3://directories/run", "--persist-timeout=30s",
                   *acached.s3_options(server.endpoint, *server.keys)]
    job.run("cd data && cat read/deep/d empty && mv moved new && rm -r removed")
    assert sorted(in_bucket(s3, "directories")) == [
        "empty", "new/a", "new/deep/b", "read/deep/d"]
    assert "warning" not in job.errors


def test_the_last_upload_can_still_warn(cluster):
    """With this write type, the upload begins after the command has ended."""
    job = Job(cluster)
    with AmazonS3() as s3:
        s3.put("a", b"old", {"x-amz-storage-class": "GLACIER"})
        job.storage = ["--ufs", "s3://" + s3.name,
                       *acached.s3_options(s3.endpoint)]
        job.run("printf er >>data/a", "-q", "-o", "write_type=must_cache")
        assert s3.get("a") == b"older"
    assert job.errors.count("\n") == 1, job.errors
    assert "default storage class" in job.errors
