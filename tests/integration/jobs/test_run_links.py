"""The warning of `acached run` about links that leave a directory."""

import contextlib
import glob
from pathlib import Path

import pytest
from test_run import Job

from acached import Cluster

BYPASS = "bypass the cache"


@pytest.fixture
def job(cluster: Cluster) -> Job:
    made = Job(cluster)
    for name in "blobs", "source/d", "second":
        (made.dir / name).mkdir()
        (made.dir / name / "f").write_text("x")
    (made.dir / "alias").symlink_to("data")
    for name, target in {
            "relative": "../../none/f", "d/deep": "../../none/f",
            "absolute": made.dir / "blobs/f", "dir": made.dir / "blobs",
            "chain": "d/deep", "d/inside": "../d/f",
            "mounted": made.dir / "data/d/f", "aliased": made.dir / "alias/d/f",
            "beside": made.dir / "other/f"}.items():
        (made.source / name).symlink_to(target)
    return made


@pytest.mark.parametrize("script, options, link, remedy", [
    ("! cat relative absolute", [], "relative", "2 levels higher"),
    ("! cat chain", ["--read-only"], "d/deep", "1 level higher"),
    ("! cat chain", ["--read-only", "-o", "dataset"], "d/deep", "1 level"),
    ("cat dir/f", ["--set=log.format=json"], "dir", BYPASS),
    ("mkdir e; ln -s ../../no e/l; stat e; ! cat e/l", [], "e/l", "1 level"),
    ("ls -l; until grep -qs leaves $(find ../cache -name fuse.log); "
     "do cat absolute; done", [], "absolute", BYPASS)])
def test_the_first_link_that_is_followed_is_reported(
        job: Job, script: str, options: list, link: str, remedy: str) -> None:
    job.run("exec 2>&1; cd data; " + script, "-q", *options)
    assert job.errors.count("\n") == 1, job.errors
    assert f"/data/{link} -> " in job.errors and remedy in job.errors


def test_other_uses_of_links_are_not_reported(job: Job) -> None:
    job.storage = ["--ufs", "./second", "./other", *job.storage]
    assert job.run("""cd data; (perl -e 'readlink "absolute"'
        ls -lRF; find -ls) >/dev/null
        cat d/inside mounted aliased beside""", "-q") == "xxxx"
    assert job.errors == ""


def reads_for_checks(pid: int) -> int:
    reads = 0
    for thread in glob.glob(f"/proc/{pid}/task/*"):
        with contextlib.suppress(OSError):  # Other threads may end.
            if Path(thread, "comm").read_text().startswith("links/"):
                words = Path(thread, "io").read_text().split()
                reads += int(words[words.index("syscr:") + 1])
    return reads


def test_only_samples_of_many_links_are_checked(job: Job) -> None:
    for i in range(4000):
        (job.source / f"d/{i}").symlink_to(job.dir / "blobs/f")
        (job.source / str(i)).symlink_to(job.dir / "blobs/f")
    task = job.start("""find data/d -printf %l >/dev/null; echo; read go
        for link in data/[0-9]*; do
            cat $link >/dev/null
            ! grep -qs leaves $(find cache -name fuse.log) || break
        done""", "-q")
    task.stdout.readline()
    reads = sum(map(reads_for_checks, job.processes()))
    job.finish(task, text="\n")
    assert 0 < reads < 2 * 4000  # Each check makes at least two.
    assert job.errors.count(BYPASS) == 1


def test_an_old_kernel_goes_by_the_name_of_the_program(job: Job) -> None:
    job.env["ACACHED_TEST_NO_PROC_SYSCALL"] = "1"
    job.run("cd data; ls -l relative; readlink dir; cat absolute", "-q")
    assert job.errors.count("\n") == job.errors.count("/absolute -> ") == 1
