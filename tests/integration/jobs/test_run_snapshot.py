"""--ufs with a snapshot's manifest, and --scratch in snapshots."""

import json
import os
import re
import sys

import pytest

import released
import scratch_model
import test_run
import test_run_mount
import test_run_nodes
from test_run_nodes import AWAIT_NODES, PAUSE
from test_run_scratch import CHANGES, fill, kill, methods, pause, state

full = pytest.mark.full
job, desk, site = test_run.job, test_run_mount.desk, test_run_nodes.site


def freeze(job, manifest="v1", directory="/set"):
    """Returns the digest.  The manifest is in the root of job.storage."""
    out = job.run(f"$0 fs snapshot create {directory} /{manifest}")
    return re.search("[0-9a-f]{64}", out)[0]


def local_snapshot(job):
    (job.source / "set").mkdir()
    fill(job.source / "set")
    digest = freeze(job)
    job.storage = ["--ufs", "source/v1"]
    return digest


def test_a_manifest_in_a_bucket_follows_its_uri(job, bucket):
    job.use(bucket)
    live = job.storage
    frozen = ["--ufs", bucket.uri + "/v1", *live[2:]]
    bucket.put("set/d/f", b"stored\n")
    job.storage = frozen
    assert job.run("ls data") == ""  # This cache takes it for a directory.
    job.storage = live
    digest = freeze(job)
    bucket.put("set/later", b"later\n")

    job.storage = frozen
    bucket.proxy.reset()
    assert job.run("ls -A data; cat data/d/f; ! touch data/x; $0 fs cat /d/f"
                   ) == "d\nstored\nstored\n"
    assert digest in job.errors and "warning" not in job.errors
    assert "writable" not in job.errors
    assert methods(bucket.proxy) <= {"get", "head", "list"}

    # Only the cache still has the file.
    bucket.put("set/d/f", b"changed\n")
    bucket.proxy.reset()
    assert job.run("echo own >data/d/x; cat data/d/*", "--scratch") == \
        "stored\nown\n"
    assert "discarded 1 scratch file" in job.errors
    assert methods(bucket.proxy) <= {"get", "head", "list"}

    job.storage = live
    job.run("rm data/v1; $0 fs persist /")
    freeze(job)
    job.storage = frozen
    assert job.run("cat data/d/* data/later") == "changed\nlater\n"

    bucket.s3.delete_object(Bucket=bucket.name, Key="v1")
    bucket.put("v1/plain", b"")
    assert job.run("ls -A data") == "plain\n"


def test_scratch_files_change_nothing(job):
    local_snapshot(job)
    # Its directory also contains the cache and the mountpoint.
    (job.source / "v1").rename(job.dir / "v1")
    job.storage = ["--ufs", "v1"]
    before = state(job.source)
    assert job.run([sys.executable, "-c", CHANGES], "--scratch") == ""
    assert "warning" not in job.errors
    assert job.run("ls -A data; cat data/link") == "d\nempty\nlink\nstored\n"
    assert state(job.source) == before


@pytest.mark.parametrize("options, out", [
    (["--scratch"], "own\n"), (["--read-only"], ""), ([], "")])
def test_a_snapshot_that_the_command_mounts(job, options, out):
    local_snapshot(job)
    job.storage = ["--ufs", "source"]
    before = state(job.source)
    for _ in range(2):
        assert job.run("""$0 fs snapshot mount data/old data/v1 >&2
            test ! -e data/old/d/x; ! rm -f data/old/d/f
            ! echo own >data/old/d/x || cat data/old/d/x""", *options) == out
    assert state(job.source) == before


def test_refusals(job):
    digest = local_snapshot(job)
    manifest = job.source / "v1"

    def refused(*options):
        job.run("true", *options, status=125)
        assert ".acached-manifest" not in job.errors
        return job.errors

    assert "its digest is " + digest in refused("--option=snapshot.digest=00")
    assert "not in file:///else" in refused(
        "--option=snapshot.storage=file:///else")
    assert "give only" in refused("--option=snapshot.prefix=d")
    manifest.chmod(0o666)
    assert "--option snapshot.digest=" in refused()
    job.run("test -d data/d", "--option=snapshot.digest=" + digest)
    manifest.chmod(0o644)
    job.storage = ["--ufs", "source/v1", "source/set", "--ufs", "source/v1"]
    assert "overlap" in refused()
    job.storage = ["--ufs", "source/set/d/f"]
    assert "not a snapshot's manifest" in refused()
    job.storage = ["--ufs", "source/v1"]
    os.truncate(manifest, manifest.stat().st_size - 1)
    assert "source/v1: the manifest" in refused()


@full
def test_a_manifest_chooses_no_other_storage(job, bucket):
    local_snapshot(job)
    bucket.put("v1", (job.source / "v1").read_bytes())
    job.use(bucket)
    job.storage[1] += "/v1"
    job.run("true", status=125)
    assert "--option snapshot.storage=" in job.errors
    job.storage[1] += "2.manifest"
    job.run("true")
    assert "there is no manifest at" in job.errors


@full
def test_a_local_manifest_of_a_bucket_beside_a_writable_storage(job, bucket):
    job.use(bucket)
    bucket.put("set/f", b"stored\n")
    freeze(job)
    (job.dir / "v1").write_bytes(test_run.stored(bucket, "v1"))
    (job.dir / "v1").chmod(0o644)
    job.storage = ["--ufs", "source", "out", "--ufs", "v1", *job.storage[2:]]
    assert job.run("cp data/f data/g; cp data/g out; $0 fs cat /data/f",
                   "--scratch") == "stored\n"
    assert (job.source / "g").read_text() == "stored\n"


@full
@pytest.mark.parametrize("by_last_release", [False, True])
def test_the_run_after_a_kill(job, by_last_release):
    local_snapshot(job)
    before = state(job.source)
    kill(job, pause(job, "echo own >data/d/x", "--scratch"))
    if by_last_release:
        job.program, reason = released.program(released.PREVIOUS)
        if not job.program:
            pytest.skip(reason)
        job.storage = ["--ufs", "source/set"]
    assert job.run("ls data/d") == "f\n"
    assert "warning" not in job.errors
    assert state(job.source) == before


def test_a_mount(desk):
    desk.mount()
    test_run_mount.finish(desk.start(
        "acached", "fs", "snapshot", "create", "data", "data/v1"))
    desk.unmount()
    desk.storage = ["source/v1"]
    for _ in range(2):
        desk.mount("--scratch")
    (desk.data / "own").write_text("own")
    assert sorted(os.listdir(desk.data)) == ["in", "own"]
    assert "discarded 1 scratch file (3B)" in desk.unmount()
    assert sorted(os.listdir(desk.source)) == ["in", "v1"]


def test_a_mount_of_a_remote_manifest_is_read_only(desk, bucket):
    """Its messages also omit a query, which may be a credential."""
    prefix = "/p?X-Amz-Signature=hidden"
    desk.use(bucket)
    desk.storage[0] += prefix
    bucket.put(prefix[1:] + "/in", b"input")
    assert "which is writable" in desk.mount()
    test_run_mount.finish(desk.start(
        "acached", "fs", "snapshot", "create", "data", "data/v1"))
    desk.unmount()
    desk.storage[0] += "/v1"
    said = desk.mount()
    assert "read-only snapshot" in said
    said += desk.mount() + desk.mount("--scratch", status=125)
    assert "writable" not in said and "hidden" not in said, said
    mounts = json.loads(test_run_mount.finish(desk.start(
        "acached", "cache", "--json", "--cache-dir=cache")))["mounts"]
    assert [m["writable"] for m in mounts
            if m["folder"] == str(desk.data)] == [False]
    desk.unmount()


@full
@pytest.mark.parametrize("site", [4], indirect=True)
def test_generated_operations_on_four_nodes(site):
    """Workers then serve the names, and trust that a snapshot gains none."""
    for name, data in scratch_model.STORED.items():
        site.put("set/" + name, data)
    site.run([0], f"{site.program} fs snapshot create /set /v1")
    before = site.stored()
    site.uri += "/v1"
    site.proxy.reset()
    tasks = site.pause(
        [0, 1, 2, 3], AWAIT_NODES.format(program=site.program, nodes=4) + PAUSE,
        "--scratch")
    files = scratch_model.compare(
        [f"/proc/{t.process.pid}/root{t.dir}/data" for t in tasks],
        str(site.dir / "local"), 1, 300)
    for task in tasks:
        task.resume()
    assert f"discarded {files} scratch" in "".join(t.finish() for t in tasks)
    assert site.stored() == before
    assert methods(site.proxy) <= {"get", "head", "list"}


def test_a_refused_removal_leaves_the_files_to_other_jobs(job, bucket):
    job.use(bucket)
    bucket.put("set/d/f", b"stored\n")
    freeze(job)
    rest = job.storage[2:]
    job.storage = ["--ufs", bucket.uri + "/v1", *rest]
    job.run("cat data/d/f; ! $0 fs rm -R /d && sleep 1")
    (job.dir / "v1").write_bytes(test_run.stored(bucket, "v1"))
    bucket.s3.delete_object(Bucket=bucket.name, Key="set/d/f")
    job.storage = ["--ufs", "v1", *rest]
    assert job.run("cat data/d/f") == "stored\n"
