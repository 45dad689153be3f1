"""A job removes and renames directories while another program changes the
bucket (doc/reference/write-path.md)."""

import os
import shutil
from pathlib import Path

import pytest
from amazon_s3 import AmazonS3
from test_lone_writer import Job, stored

SEEN = "cat out/d/* out/d/sub/* >/dev/null 2>&1 || :; theirs; "


@pytest.fixture
def s3():
    with AmazonS3() as server:
        for key in ("d/one", "d/two", "d/sub/three"):
            server.put(key, b"first")
        yield server


@pytest.fixture
def job(program, workdir, s3):
    return Job(program, workdir, s3.environment(),
               "--ufs", "s3://bucket", "out")


def test_a_recursive_removal_leaves_unseen_versions(program, job, s3):
    status, messages = job.run(SEEN + program + " fs rm -R out/d >&2",
                               lambda: s3.put("d/two", b"theirs"))
    assert status == 0 and "not removed" in messages, messages
    assert stored(s3) == {"d/two": b"theirs"}


def test_an_unlisted_tree_is_removed_without_a_warning(program, job, s3):
    assert job.run(program + " fs rm -R out/d >/dev/null")[0] == 0
    assert not stored(s3)


def test_a_renamed_directory_replaces_nothing(job, s3):
    answer = s3.answer

    def write_first(q):
        if q.operation == "copy" and "e/two" not in s3.keys():
            s3.put("e/two", b"theirs")
        return answer(q)
    s3.answer = write_first
    status, messages = job.run("move out/d out/e")
    assert status == 125 and "e/two.conflict-" in messages, messages
    assert stored(s3) == {"e/one": b"first", "e/sub/three": b"first",
                          "e/two": b"theirs", "e/two.conflict": b"first"}


@pytest.mark.parametrize("source", ["d", "d/two"])
def test_a_vanished_source_fails_the_run(job, s3, source):
    status, messages = job.run(
        SEEN + "move out/%s out/e; sync_ || echo persist failed >&2" % source,
        lambda: s3.delete("d/two"))
    assert status == 125 and "persist failed" in messages, messages
    assert "removed its source" in messages
    assert job.run(":")[0] == 0


def test_a_native_rename_moves_a_changed_directory_as_it_is(program, workdir):
    top = Path(workdir, "storage")
    for name in "changed/one", "changed/two", "gone/one":
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_bytes(b"first")
    job = Job(program, workdir, {}, "--ufs", top.as_uri(), "out")
    script = "cat out/%s/* >/dev/null; theirs; move out/%s out/%s"
    status, messages = job.run(script % ("changed", "changed", "e"),
                               (top / "changed/two").unlink)
    assert (status, os.listdir(top / "e")) == (0, ["one"]), messages
    status, messages = job.run(script % ("gone", "gone", "f"),
                               lambda: shutil.rmtree(top / "gone"))
    assert status == 125 and "removed its source" in messages, messages


def test_a_foreign_shard_keeps_the_previous_checkpoint(job, s3):
    """Each name ends as on a local disk, and the old directory stays too."""
    s3.put("latest", b"d\n")
    before = stored(s3)
    status, messages = job.run(
        """cat out/latest >&2; mkdir out/e; echo 1 >out/e/one; echo 2 >out/e/two
        echo e >out/latest; rm -r out/d; theirs""",
        lambda: s3.put("e/two", b"theirs"))
    assert status == 125 and "was not removed" in messages, messages
    assert stored(s3) == before | {
        "latest": b"e\n", "e/one": b"1\n", "e/two": b"theirs",
        "e/two.conflict": b"2\n"}
