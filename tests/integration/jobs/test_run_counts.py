"""The summary, `admin top` and the web UI count what a proxy counts."""

import contextlib
import json
import os
import subprocess

import pytest

import storages
import test_run
import test_run_s3
from acached import wait_for, write_key
from fileio import get
from google_bucket import GoogleBucket
from test_run_summary import JSON, load
from web_ui import Web, text_of

MIB = 1 << 20
ALL = {name: cls for name, cls in storages.find_all().items() if cls.writable}
BYTES = "read_bytes", "fetched_bytes", "written_bytes"
job = test_run.job


@pytest.fixture(scope="module")
def storage(request):
    cls = ALL[request.param]
    if cls.missing():
        pytest.skip("missing: " + ", ".join(cls.missing()))
    with storages.running(cls) as server:
        yield server


@contextlib.contextmanager
def started(cluster, group, command, *words):
    with subprocess.Popen(
            [cluster.program, group, command, "--state", cluster.state, *words],
            env=cluster.env(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True) as process:
        try:
            yield process.stdout
        finally:
            process.kill()


class Views:
    """The totals of `admin top` and of the web UI, since the start."""

    def __init__(self, cluster, top):
        self.top, self.ticks = top, [json.loads(top.readline())]
        self.web = Web(cluster, cluster.ready["api.web"],
                       "Bearer " + get(cluster.key).decode())

    def of_top(self):
        self.ticks.append(json.loads(self.top.readline()))
        return {**{k: sum(t[k] for t in self.ticks) for k in BYTES},
                **{k: sum(t["s3"][k] for t in self.ticks)
                   for k in ("requests", "failed")}}

    def of_web(self):
        total = self.web.get("cluster")["total"]
        return {**total, "requests": total["s3"]["requests"],
                "failed": total["s3"]["failed"]}

    def expect(self, requests=lambda: 0, **wanted):
        for view in self.of_top, self.of_web:
            seen = {}

            def agrees(view=view, seen=seen):
                seen.update(view())
                wanted["requests"] = requests()
                return wanted.items() <= seen.items()
            try:
                wait_for("the counts agree", agrees, 60, 0)
            finally:
                print(seen, wanted)


@pytest.fixture
def views(cluster):
    cluster.key = os.path.join(cluster.dir, "key")
    write_key(cluster.key)
    cluster.start("--set", "api.web=0", mountpoint=False)
    with started(cluster, "admin", "top", "--json", "-i", "0.2") as top:
        yield Views(cluster, top)


def save(cluster, workdir, path, size):
    source = os.path.join(workdir, "source")
    with open(source, "wb") as f:
        f.write(os.urandom(size))
    cluster.fs("copyFromLocal", source, path)


def read_and_save(cluster, workdir):
    """Returns the figures that the views must show."""
    assert len(cluster.fs("cat", "/m/old").stdout) == 70000
    assert cluster.fs("cat", "/m/missing", check=False).returncode
    for name, size in ("empty", 0), ("small", 5), ("large", 20 * MIB + 1):
        save(cluster, workdir, "/m/" + name, size)
    cluster.fs("persist", "/m")
    cluster.fs("mv", "/m/small", "/m/moved")
    cluster.fs("rm", "/m/empty")
    cluster.fs("persist", "/m")
    return {"read_bytes": 70000, "fetched_bytes": 70000,
            "written_bytes": 20 * MIB + 6, "failed": 0}


@pytest.mark.parametrize("storage", [
    pytest.param(name, marks=[] if name == "s3" else pytest.mark.full)
    for name in ALL], indirect=True)
def test_a_healthy_storage(cluster, workdir, views, storage):
    storage.put("healthy/old", b"x" * 70000)
    with contextlib.closing(storage.proxy()) as proxy:
        cluster.fs("mount", "/m", "--writable",
                   *storage.writable("healthy", proxy.port).words())
        views.expect(lambda: len(proxy.log()),
                     **read_and_save(cluster, workdir))


def test_a_mock_of_gcs(cluster, workdir, views):
    with contextlib.closing(GoogleBucket()) as bucket:
        bucket.put("old", b"x" * 70000)
        cluster.fs("mount", "/m", "--writable", *bucket.mount.words())
        views.expect(lambda: len(bucket.kinds),
                     **read_and_save(cluster, workdir))


def test_a_directory_as_the_storage(cluster, workdir, views):
    top = os.path.join(workdir, "top")
    os.mkdir(top)
    with open(top + "/old", "wb") as f:
        f.write(b"x" * 70000)
    os.utime(top + "/old", (1, 1))
    cluster.fs("mount", "/m", "file://" + top, "--writable")
    views.expect(**read_and_save(cluster, workdir))
    assert "Written to storages 20.0" in text_of(views.web.page("/"))


def test_failures_count_and_their_bytes_do_not(cluster, workdir, views, bucket):
    cluster.mount_s3("/m", bucket.name, bucket.proxy.endpoint, "--writable")
    bucket.proxy.inject(*(
        {"fault": "status", "kind": "put", "key": "saved", "count": 1, **fault}
        for fault in ({"status": 500}, {"status": 403, "code": "AccessDenied"})
    ))
    save(cluster, workdir, "/m/saved", 1000)
    cluster.fs("persist", "/m")
    assert any(entry[3] == 404 for entry in bucket.proxy.log())
    views.expect(lambda: len(bucket.proxy.log()), written_bytes=1000, failed=2)


@pytest.mark.parametrize("storage", ["s3"], indirect=True)
def test_the_progress_of_an_unfinished_upload(cluster, workdir, views, storage):
    """The storage holds the last part of each of two files."""
    with contextlib.closing(storage.proxy()) as proxy:
        cluster.fs("mount", "/m", "--writable",
                   *storage.writable("held", proxy.port).words())
        proxy.inject({"fault": "stall", "kind": "put", "key": "partNumber=3"})
        for name in "ab":
            cluster.fs("mkdir", "/m/" + name)
            save(cluster, workdir, f"/m/{name}/f", 19 * MIB)
        with started(cluster, "fs", "persist", "/m/b"), started(
                cluster, "fs", "persist", "/m/a") as said:
            def counts_down():
                print(line := said.readline())
                return line.endswith(
                    " and 3.00MB (3.00MB in flight) to be persisted: /m/a\n")
            wait_for("the line", counts_down, 60, 0)
        wait_for("the accepted parts and the backlog", lambda: (
            views.of_top()["written_bytes"] == 32 * MIB and
            views.ticks[-1]["unpersisted_bytes"] == 38 * MIB), 60, 0)
        proxy.clear()
        cluster.fs("persist", "/m")


def test_a_job_that_reads_with_a_command(job, bucket):
    job.use(bucket)
    bucket.put("a", b"a" * 1000)
    bucket.put("b", b"b" * 30)
    job.run('"$0" fs cat data/a; cat data/b; echo 1234 >data/new', *JSON)
    assert [load(job.dir)[k] for k in BYTES] == [1030, 1030, 5]


def test_what_the_jobs_s3_gateway_forwards(program, workdir, bucket):
    site = test_run_s3.Site(program, workdir, bucket)
    bucket.put("a", b"a" * 1000)
    bucket.put("b", b"b" * 30)
    with site.job(*JSON) as running:
        assert len(running.read(site.name, "a")) == 1000
        running.s3.get_object(**site.at("b"), VersionId="null")["Body"].read()
        running.s3.put_object(**site.at("new"), Body=b"n" * 200)
        running.s3.put_object_tagging(**site.at("new"), Tagging={"TagSet": []})
        running.s3.copy_object(**site.at("copy"), CopySource=site.at("new"))
    assert [load(site.dir)[k] for k in BYTES] == [1000, 1030, 200]
    assert "and wrote 200B to it" in running.log.read_text()
