"""One ordinary job saves, is killed and resumes on each real S3 server.  boto3
checks the bytes in the bucket."""

import contextlib
import hashlib
import random

import pytest
from test_run import Job

import acached
import s3proxy
import storages
from storages.s3 import Ceph, EncryptingCeph, Garage, Minio, Rclone, Seaweed

pytestmark = pytest.mark.full

BUCKET = "jobs"
MIB = 1 << 20
# Amazon would get a copy in parts for 64 MiB.
CHECKPOINT = {"model": 65 * MIB, "optimizer": 9 * MIB + 1, "state": 5000,
              "empty": 0}
INPUT = {"base.tmp": 65 * MIB, "labels": 100000}

# `fs persist` makes the renames that follow it copy objects in the bucket.
JOB = """
persist() { "$0" fs persist / >&2; }
cd data
cmp labels ../source/labels
step=$(cat latest 2>/dev/null || echo 0)
if [ $step = 0 ]; then
    mv base.tmp base
else
    diff -r step-$step ../source/step-$step
fi
while [ $step -lt 3 ]; do
    old=$step step=$((step + 1))
    cp -r ../source/step-$step saving
    [ $step = 2 ] || persist
    mv saving step-$step
    echo $step >latest.tmp
    [ $step = 2 ] || persist
    mv latest.tmp latest
    echo step $step >>log
    rm -rf step-$old
    [ $step = 2 ] || persist
    echo $step
    read line
done
"""


SERVERS = [(Ceph, False), (EncryptingCeph, True), (Minio, False), (Minio, True),
           (Seaweed, False), (Seaweed, True), (Rclone, False), (Garage, False)]


def digest(data):
    return len(data), hashlib.sha256(data).hexdigest()


def stored(s3):
    return {o["Key"].removeprefix("run/"):
            digest(s3.get_object(Bucket=BUCKET, Key=o["Key"])["Body"].read())
            for o in s3.list_objects_v2(Bucket=BUCKET)["Contents"]
            if not o["Key"].endswith("/")}


def prepare(job, s3):
    for name, size in {**INPUT, **{
            "step-%d/%s" % (step, name): size for step in (1, 2, 3)
            for name, size in CHECKPOINT.items()}}.items():
        (job.source / name).parent.mkdir(exist_ok=True)
        (job.source / name).write_bytes(random.Random(name).randbytes(size))
    for name in INPUT:
        s3.put_object(Bucket=BUCKET, Key="run/" + name,
                      Body=(job.source / name).read_bytes())


def after(job, step):
    """Returns what the bucket has when a step is complete."""
    saved = ["step-%d/%s" % (step, name) for name in CHECKPOINT]
    return {
        **{name.removesuffix(".tmp"): digest((job.source / name).read_bytes())
           for name in (*INPUT, *saved)},
        "latest": digest(b"%d\n" % step),
        "log": digest(b"".join(b"step %d\n" % (n + 1) for n in range(step)))}


def kill_in_the_second_save(job, s3, proxy):
    task = job.start(JOB)
    assert task.stdout.readline() == "1\n", task.stderr.read()
    assert stored(s3) == after(job, 1)
    proxy.inject({"fault": "status", "kind": "put", "key": "optimizer",
                  "status": 500})
    before = len(proxy.log("put"))
    print(file=task.stdin, flush=True)
    assert task.stdout.readline() == "2\n", task.stderr.read()
    acached.wait_for("an upload", lambda: any(
        "model" in request[1] for request in proxy.log("put")[before:]))
    job.cluster.kill_tree()
    acached.clear_mounts(job.cluster.dir)
    task.communicate()
    proxy.clear()
    assert stored(s3).items() >= {
        name: data for name, data in after(job, 1).items()
        if name != "log"}.items()


@pytest.mark.parametrize("kind, is_encrypted", SERVERS, ids=[
    kind.name + "-encrypted" * is_encrypted for kind, is_encrypted in SERVERS])
def test_a_job_is_killed_and_resumes(cluster, kind, is_encrypted):
    if kind.missing():
        pytest.skip(kind.absent)
    job = Job(cluster)
    with storages.running(kind) as server, contextlib.closing(
            s3proxy.S3Proxy(server.endpoint)) as proxy:
        s3 = server.client()
        s3.create_bucket(Bucket=BUCKET)
        if is_encrypted:
            server.encrypt(BUCKET)
        job.storage = ["--ufs", "s3://%s/run" % BUCKET,
                       *acached.s3_options(proxy.endpoint, *server.keys)]
        prepare(job, s3)
        kill_in_the_second_save(job, s3, proxy)
        assert job.finish(job.start(JOB), text="\n") == "3\n"
        want = after(job, 3)
        assert stored(s3) == want
        listed = s3.list_objects_v2(Bucket=BUCKET, Prefix="run/", Delimiter="/")
        assert listed["CommonPrefixes"] == [{"Prefix": "run/step-3/"}]

        # The server's times cause no miss, and no error without a cache.
        check = "cd data; ls -lR >/dev/null; sha256sum " + " ".join(want)
        sums = "".join("%s  %s\n" % (d[1], name) for name, d in want.items())
        before = len(proxy.log("get"))
        assert job.run(check) == sums
        assert not [request for request in proxy.log("get")[before:]
                    if "/base" not in request[1]]
        assert job.run(check, "--cache-dir=cold") == sums
