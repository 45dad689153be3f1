"""Some servers keep an ETag when the content changes, so that only
Last-Modified shows it (doc/storage/s3-compatible.md)."""

import contextlib
import errno
import itertools
import os
import pathlib
import random

import pytest
import test_run_peers
import test_run_pool
from test_run_pool import MIB, storage

import s3_job
from acached import wait_for

full = pytest.mark.full
node, site = test_run_pool.node, test_run_peers.site
WRITABLE = "--ufs s3://bucket/d data "
MINIO = {"Server": "MinIO", "x-amz-id-2": "5a" * 32}
RCLONE = {"Server": "AmazonS3",
          "Access-Control-Allow-Headers": "x-amz-meta-from, x-amz-meta-private"}


def rewrite(s3, key, data, later_s=2):
    old = s3.objects[key]
    assert len(data) == len(old.data)
    s3.change(key, old._replace(data=data, modified=old.modified + later_s))


def add_headers(s3, headers):
    def answer(q, plain=s3.answer):
        reply = plain(q)
        return reply._replace(headers=reply.headers | headers)
    s3.answer = answer


def mount(cluster, s3):
    cluster.start("-o", "writable")
    cluster.mount_s3("/d", s3.name, s3.endpoint, "--writable", "--option",
                     "acached.preload=false")
    return pathlib.Path(cluster.at("d"))


def read(node, prefix="d", options=""):
    """Another prefix has another slot, and so reads the pool."""
    return node.sh(storage(prefix) + options,
                   "cat data/" + ("f" if prefix else "d/f"))


@pytest.mark.parametrize("later_s, n, prefixes", [(2, 1, ["d", ""]),
                                                  (-2, MIB, ["", "d"])])
def test_the_next_jobs_fetch_the_new_bytes_once(node, later_s, n, prefixes):
    node.s3.put("d/f", b"o" * 2 * n)
    read(node)
    rewrite(node.s3, "d/f", b"n" * 2 * n, later_s)
    for prefix in prefixes:
        assert set(read(node, prefix)) == {"n"}
    assert node.s3.fetched() == 4 * n and len(node.pool_files()) == 1


def test_one_second_is_no_change_but_two_of_them_are(node):
    node.s3.put("d/f", b"old")
    read(node)
    rewrite(node.s3, "d/f", b"old", 1)
    assert read(node) == "old" and node.s3.fetched() == 3
    rewrite(node.s3, "d/f", b"new", 1)
    assert read(node) == "new"


@pytest.mark.parametrize("headers, options", [
    ({"Server": "MinIO"}, "--option s3.trust-etags=true"),
    ({"x-amz-request-id": "tx00000c0ffee0123456789-006b3a1f00-10-zone"}, "")])
def test_a_safe_server_gets_no_miss(node, headers, options):
    add_headers(node.s3, headers)
    node.s3.put("d/f", b"old")
    for prefix in "d", "d", "":
        assert read(node, prefix, options) == "old"
        rewrite(node.s3, "d/f", b"old", 60)
    assert node.s3.fetched() == 3


@pytest.mark.parametrize("headers, options", [
    (MINIO, ""), (MINIO, "--option s3.dialect=minio"),
    ({"Server": "Ceph Object Gateway (squid)"}, "")],
    ids=["minio", "dialect", "proxy"])
def test_a_server_may_show_a_file_system(node, headers, options):
    add_headers(node.s3, headers)
    node.s3.put("d/f", b"old")
    assert read(node, "d", options) == "old"
    rewrite(node.s3, "d/f", b"new", 60)
    assert read(node, "d", options) == "new"


def test_only_the_listings_of_rclone_count(node):
    add_headers(node.s3, RCLONE | {
        "Last-Modified": "Mon, 01 Jan 2024 00:00:00 GMT"})
    node.s3.put("d/f", b"old")
    assert read(node) == node.sh(storage("d"), "cat data/*") == "old"
    assert node.s3.fetched() == 3
    rewrite(node.s3, "d/f", b"new")
    assert node.sh(storage("d"), "cat data/*") == "new"


@pytest.mark.parametrize("options", [
    "", pytest.param("--option s3.metadata=rclone", marks=full)])
def test_our_own_times_are_never_compared(node, options):
    names = "saved", "dated", "touched", "renamed", "moved/f", "linked"
    for name in "touched", "a", "b/f", "c":
        node.s3.put("d/" + name, b"old")
    node.s3.clock_error = 3600
    node.sh(WRITABLE + options, f"""cd data; cat touched a b/f c
        printf old | tee saved dated; touch -d @1000 dated touched
        mv a renamed; mv b moved; ln c linked; {node.program} fs persist /
        rm c""")
    node.s3.fetched()
    node.sh(WRITABLE + options, "true")
    script = "cd data; cat " + " ".join(names)
    assert node.sh(WRITABLE + options, script) == "old" * 6
    assert node.s3.fetched() == 0
    for name in names:
        rewrite(node.s3, "d/" + name, b"new")
    assert node.sh(WRITABLE + options, script) == "new" * 6


def test_a_time_in_the_metadata_hides_no_change(node):
    node.s3.put("d/f", b"old", {"x-amz-meta-mtime": "1000"})
    assert read(node, "d", "--option s3.metadata=s3fs") == "old"
    rewrite(node.s3, "d/f", b"new")
    assert read(node, "d", "--option s3.metadata=s3fs") == "new"


@pytest.mark.parametrize("prefix", ["d", ""])
def test_a_large_save_has_its_time_at_once(node, prefix):
    node.sh(WRITABLE, "yes | head -c 9M >data/f")
    rewrite(node.s3, "d/f", b"n" * 9 * MIB)
    assert set(read(node, prefix)) == {"n"}


def test_a_change_of_name_or_time_hides_no_change(node):
    keys = "d/a", "d/b/f", "d/c"
    for key in keys:
        node.s3.put(key, b"old")
    task = node.launch(WRITABLE, """cd data; cat * b/* || echo; read line
        mv a x; mv b y; touch c""")
    assert task.stdout.readline()
    for key in keys:
        rewrite(node.s3, key, b"new")
    node.s3.clock_error = 60
    node.finish(task, text="\n")
    assert node.sh(WRITABLE, "cd data; cat x y/f c") == "new" * 3


def test_the_pools_of_other_nodes_have_times(site):
    keys = ["sets/a/%d" % i for i in range(20)]
    for key in keys:
        site.s3.put(key, b"old\n")
    site.read([0], "cat data/*")
    site.forget_journals()
    for key in keys[:10]:
        rewrite(site.s3, key, b"new\n")
    job = site.job([0, 1])
    assert job.sh("cat data/*", 1).count("new") == 10
    job.end()
    assert site.s3.fetched() == 40


def test_programs_that_speak_s3_get_the_new_bytes(node):
    def job():
        return s3_job.running(s3_job.S3Job(
            node.program, node.dir,
            s3_job.environment(node.dir, node.s3.endpoint), ()))

    def get(client):
        return client.get_object(Bucket="bucket", Key="f")["Body"].read()

    node.s3.put("f", b"one")
    with job() as first:
        assert get(first.client()) == b"one"
        rewrite(node.s3, "f", b"two")
        first.client().list_objects_v2(Bucket="bucket")
        assert get(first.client()) == b"two"
        rewrite(node.s3, "f", b"six")
        with job() as beside:
            assert get(beside.client()) == b"six"
    rewrite(node.s3, "f", b"ten")
    with job() as later:
        assert get(later.client()) == b"ten"


@pytest.mark.parametrize("headers", [RCLONE, {}], ids=["rclone", "other"])
def test_a_range_with_status_200_is_not_the_object(node, headers):
    def serve_get(q, plain=node.s3.serve_get):
        return plain(q)._replace(status=200)

    def get(**more):
        return job.client().get_object(Bucket="bucket", Key="f",
                                       **more)["Body"].read()

    data = random.Random(1).randbytes(20 * MIB)
    node.s3.put("f", data)
    node.s3.serve_get = serve_get
    add_headers(node.s3, headers)
    with s3_job.running(s3_job.S3Job(
            node.program, node.dir,
            s3_job.environment(node.dir, node.s3.endpoint), ())) as job:
        for first in 9 * MIB, 0:
            assert get(Range="bytes=%d-%d" % (first, first + 9)) == \
                data[first:first + 10]
        same = get() == data
        assert same


def test_an_open_file_mixes_no_contents(cluster, node):
    node.s3.put("f", b"o" * 32 * MIB)
    top = mount(cluster, node.s3)
    with open(top / "f", "rb") as f:
        assert os.pread(f.fileno(), 1, 9 * MIB) == b"o"
        rewrite(node.s3, "f", b"n" * 32 * MIB)
        with pytest.raises(OSError) as raised:
            os.pread(f.fileno(), 1, 30 * MIB)
        assert raised.value.errno == errno.ESTALE
    cluster.fs("ls", "-f", "/d")
    assert b"o" not in (top / "f").read_bytes()


@pytest.mark.parametrize("source_stays", [True, False])
def test_a_rename_mixes_no_contents(cluster, node, source_stays):
    """All objects have one ETag, and the copy has another time."""
    def has_other_bytes():
        with contextlib.suppress(OSError), open(top / "b", "rb") as f:
            return f.read(1) == b"b"

    s3, size = node.s3, 32 * MIB
    s3.numbers = itertools.repeat(1)
    for name in "ab":
        s3.put(name, name.encode() * size)
        s3.clock_error += 60
    top = mount(cluster, s3)
    with open(top / "a", "rb") as f:
        assert os.pread(f.fileno(), 1, 9 * MIB) == b"a"
        if not source_stays:
            s3.delete("a")
        (top / "a").rename(top / "b")
        persisted = cluster.fs("persist", "/d", check=False)
        assert persisted.returncode == (0 if source_stays else 1)
        with contextlib.suppress(*[] if source_stays else [OSError]):
            assert os.pread(f.fileno(), 1, size - 1) == b"a"
    if not source_stays:
        wait_for("the other object", has_other_bytes)
    assert (top / "b").read_bytes().count(b"a") == size * source_stays


def test_a_new_time_is_no_conflict(cluster, node):
    for name in "aw":
        node.s3.put(name, b"old")
    top = mount(cluster, node.s3)
    assert (top / "a").read_bytes() == (top / "w").read_bytes()
    cluster.wait_idle()
    for name in "aw":
        rewrite(node.s3, name, b"old", 60)
        with open(top / name, name) as f:
            f.write("ours")
    cluster.fs("ls", "-f", "/d")
    cluster.fs("persist", "/d")
    assert list(map(node.s3.get, node.s3.keys())) == [b"oldours", b"ours"]
