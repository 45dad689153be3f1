"""What the summary of a job says about its storages, compared with a proxy."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

import test_run
import test_run_mount
import test_run_nodes
import test_run_s3
from test_run import Job

job, desk, site = test_run.job, test_run_mount.desk, test_run_nodes.site
JSON = "--summary-json", "logs/summary.json"
MANUAL = Path(__file__).resolve().parents[3] / "doc/man/acached-json.7"
# It deletes 8 objects, and replaces 3.
CHANGES = """cd data; cat kept >/dev/null; ! test -e missing
    rm single; rm -r tree; mv moved elsewhere; mv dir renamed; chmod 600 kept
    echo new >new; echo again >over; mv source target
    echo saved >tmp; mv tmp latest"""
KEYS = ["kept", "single", "moved", "dir/a", "over", "source", "target",
        "latest", *(f"tree/{i % 2}/{i}" for i in range(7))]


def load(top: Path) -> dict[str, Any]:
    return dict(json.loads((top / JSON[1]).read_text()))


def check_requests(summary: dict[str, Any], said: str, proxy: Any) -> None:
    seen = proxy.counts()["requests"]
    assert {k: n for k, n in summary["requests"].items() if n} == seen
    line = re.search(r"sent (\d+) requests to the storage: (.*)", said)
    assert line and int(line[1]) == sum(seen.values()), said
    assert sorted(line[2].split(", ")) == sorted(
        f"{n} {kind.upper()}" for kind, n in seen.items())


@pytest.mark.parametrize("options", [
    [], ["--option", "acached.last-upload-wins=true"],
    ["-o", "write_type=cache_through"]], ids=["default", "blind", "through"])
def test_requests_and_destroyed_objects(job: Job, bucket: Any,
                                        options: list[str]) -> None:
    job.use(bucket)
    for key in KEYS:
        bucket.put(key, key.encode())
    bucket.proxy.inject({"fault": "status", "kind": "get", "count": 1})
    job.run(CHANGES, *JSON, *options)
    assert f"{bucket.uri} is writable at {job.dir}/data" in job.errors
    assert "deleted 8 objects and replaced 3 objects in the" in job.errors
    summary = load(job.dir)
    check_requests(summary, job.errors, bucket.proxy)
    assert (summary["deleted_objects"], summary["replaced_objects"]) == (8, 3)
    assert summary["complete"] and summary["storages"] == [
        {"uri": bucket.uri, "mountpoint": f"{job.dir}/data", "writable": True}]
    manual = MANUAL.read_text().partition("SUMMARY OF A JOB")[2]
    assert all(name in manual.partition(".SH")[0] for name in summary)


def test_a_directory_as_the_storage(job: Job) -> None:
    for key in KEYS:
        (job.source / key).parent.mkdir(parents=True, exist_ok=True)
        (job.source / key).write_text(key)
    job.run(CHANGES)
    assert "deleted 8 objects and replaced 3 objects" in job.errors
    assert "requests" not in job.errors


def test_nothing_is_destroyed_without_cause(job: Job, bucket: Any) -> None:
    job.use(bucket)
    bucket.put("old", b"old")
    job.run("echo x >data/x; rm data/x; echo y >data/y", "-q", *JSON,
            "-o", "write_type=must_cache")
    summary = load(job.dir)
    assert summary["deleted_objects"] == summary["replaced_objects"] == 0
    assert job.errors == ""
    for option in "--read-only", "--scratch":
        job.run("! rm data/old", option, *JSON)
        assert not re.search("acached: .*(writable|deleted)", job.errors)
        assert not load(job.dir)["storages"][0]["writable"]


def test_the_leftovers_of_an_earlier_run(job: Job, bucket: Any) -> None:
    job.use(bucket)
    for key in "abcd":
        bucket.put(key, b"old")
    bucket.proxy.inject(*({"fault": "status", "kind": kind, "status": 503}
                          for kind in ("put", "post", "delete")))
    job.run("rm data/[ab]; echo new >data/c", "--persist-timeout=1s",
            status=125)
    bucket.proxy.clear()
    bucket.proxy.reset()
    job.run("rm data/d", *JSON)
    assert ("deleted 3 objects and replaced 1 object in the storage, 3 of them "
            "for an interrupted run") in job.errors
    summary = load(job.dir)
    assert summary["complete"] and summary["written_bytes"] == 4
    assert sum(summary["requests"].values()) == sum(
        bucket.proxy.counts()["requests"].values())


def test_a_mount(desk: Any, bucket: Any) -> None:
    desk.use(bucket)
    desk.mount(*JSON)
    desk.mount(status=125)
    (desk.data / "in").unlink()
    said = desk.unmount()
    assert "acached: deleted 1 object in the storage" in said
    check_requests(load(desk.dir), said, bucket.proxy)
    assert outcome(desk.dir) == (0, True, False)
    desk.await_end()


def test_several_nodes(site: Any) -> None:
    said = "".join(site.run([0, 1, 2], """cat data/f2* >/dev/null
        rm data/f0$RANK; echo new >data/f1$RANK""", *JSON))
    path, = site.dir.glob("*/" + JSON[1])
    summary = load(path.parent.parent)
    check_requests(summary, said, site.proxy)
    assert said.count("is writable") == 1 and summary["nodes"] == 3
    assert said.count("deleted 3 objects and replaced 3 objects") == 1


def test_the_status_of_several_nodes(site: Any) -> None:
    for rank, task in enumerate(site.start([0, 1, 2], "exit $RANK", *JSON)):
        task.finish(rank)
    path, = site.dir.glob("*/" + JSON[1])
    assert outcome(path.parent.parent) == (2, True, False)


def test_the_commands_own_s3_requests(program: str, workdir: str,
                                      bucket: Any) -> None:
    own = test_run_s3.Site(program, workdir, bucket)
    for key in "abcd":
        bucket.put(key, b"x")
    with own.job(*JSON) as running:
        assert running.read(own.name, "a") == b"x"
        running.s3.list_objects_v2(Bucket=own.name)
        running.s3.put_object(**own.at("e"), Body=b"e")
        running.s3.delete_object(**own.at("a"))
        running.s3.delete_objects(Bucket=own.name, Delete={
            "Quiet": True, "Objects": [{"Key": "b"}, {"Key": "c"}]})
    said = running.log.read_text()
    assert "each bucket is writable" in said and "deleted 3 objects in" in said
    check_requests(load(own.dir), said, bucket.proxy)


def test_a_query_is_not_shown(job: Job, bucket: Any) -> None:
    job.use(bucket)
    job.storage[1] += "/p?X-Amz-Signature=hidden"
    bucket.put("p?X-Amz-Signature=hidden/f", b"")
    job.run("true", *JSON)
    assert "/p?... is writable" in job.errors
    assert "hidden" not in job.errors + str(load(job.dir))


@pytest.mark.parametrize("name, cause", [
    ("data/s.json", "outside the mountpoints"), ("source", "Is a directory"),
    ("/dev/stdout", "a regular file"), ("/dev/null/s", "Not a directory")])
def test_a_bad_file_is_refused_at_the_start(job: Job, name: str,
                                            cause: str) -> None:
    assert job.run("echo ran", "--summary-json", name, status=2) == ""
    assert cause in job.errors


def test_a_late_failure_is_a_warning(job: Job) -> None:
    job.run("touch logs", *JSON)
    assert "warning: cannot write --summary-json" in job.errors


def outcome(top: Path) -> tuple[int, bool, bool]:
    summary = load(top)
    return (summary["exit_status"], summary["writes_stored"],
            bool(summary["error"]))


def test_the_outcome(job: Job, bucket: Any) -> None:
    job.use(bucket)
    for status in 0, 7:
        job.run(f"echo x >data/x; exit {status}", *JSON, status=status)
        assert outcome(job.dir) == (status, True, False)
    bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    job.run("echo y >data/y", *JSON, "--persist-timeout=1s", status=125)
    assert outcome(job.dir) == (125, False, True)


@pytest.mark.parametrize("option, status", [
    ("--no-such-option", 2), ("--cache-dir=/dev/null/x", 125)])
def test_a_failed_start_leaves_no_old_summary(job: Job, option: str,
                                              status: int) -> None:
    path = job.dir / JSON[1]
    job.run("true", *JSON)
    job.run("true", option, *JSON, status=status)
    assert not path.exists()
    path.write_text("{}")
    job.run("true", option, *JSON, status=status)
    assert path.exists()
