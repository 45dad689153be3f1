"""The lists and option files that users give to `acached run` and `acached fs`,
and the messages about them."""

import pytest

import acached
from test_run import Job


@pytest.fixture
def job(cluster: acached.Cluster) -> Job:
    return Job(cluster)


@pytest.mark.parametrize("words", ["ro", "dataset"])
def test_prefetch_counts_missing_paths_in_any_encoding(
        job: Job, words: str) -> None:
    (job.source / "größe ").touch()
    lines = ["# order", "größe ", "", "data/größe ", "../x", "x" * 5000,
             f"{job.dir}/data/größe "]
    forms = [(mark + end.join(lines)).encode(encoding)
             for end in ("\n", "\r\n", "\r")
             for mark, encoding in (("", "utf-8"), ("\ufeff", "utf-8"),
                                    ("\ufeff", "utf-16-le"),
                                    ("\ufeff", "utf-16-be"))]
    for i, form in enumerate(forms):
        (job.dir / f"list{i}").write_bytes(form)
    out = job.run("""for f in list*; do
            ($0 fs prefetch --list $f data 2>$f.log; echo $?) &
        done; wait; cat list*.log >&2
        echo "größe " | $0 fs prefetch --list - data 2>&1""", "-o", words)
    assert out == "0\n" * len(forms)
    for i in range(len(forms)):
        assert f"list{i}:4: no such file; 3 of 5 paths were not" in job.errors


def test_prefetch_warns_before_its_list_ends(job: Job) -> None:
    job.run("""touch log; until grep -q found log; do echo x; sleep .1; done |
        $0 fs prefetch --list - data 2>log; cat log >&2""")
    assert "standard input:1: no such file; at least" in job.errors


@pytest.mark.parametrize("line", [
    "words", "colour=red", "uid=me", "acached.sync.interval=soon"])
def test_run_names_the_line_of_a_wrong_option(job: Job, line: str) -> None:
    (job.dir / "first").write_text("acached.sync.interval=1h\n")
    (job.dir / "second").write_text(f"# options\n\n{line}\n")
    job.run("true", "--option-file=first", "--option-file=second", status=125)
    assert "second:3: " in job.errors and "/proc" not in job.errors


@pytest.mark.parametrize("line", ["words", "colour=red", "s3.path-style=7"])
def test_run_names_the_line_of_a_wrong_s3_option(job: Job, line: str) -> None:
    (job.dir / "s3").write_text(f"s3.endpoint=http://127.0.0.1:1\n{line}\n")
    job.run("true", "--s3", "--s3-option-file=s3", status=2)
    assert "s3:2: " in job.errors


def test_fs_names_the_line_of_each_kind_of_file(job: Job) -> None:
    (job.source / "a").write_text("a")
    uses = {
        "mount /m $PWD/source --option-file": "umask=22\ncolour=red",
        "mount /s s3://bucket --option-file":
            "s3.endpoint=http://127.0.0.1:1\naws.profile=none",
        "updateMount / --option-file": "umask=22\nacached.preload=7",
        "load / --host-file": "\nnowhere",
        "load --index": "/a\nrelative",
        "load --verify --index": "/a\n/missing\n\n/a",
        "prefetch --list": "\n/elsewhere"}
    for i, text in enumerate(uses.values()):
        (job.dir / f"file{i}").write_text(f"# comment\n{text}\n")
    job.run("".join(f"! $0 fs {use} file{i}\n" for i, use in enumerate(uses))
            + "echo /a | $0 fs load --index /dev/stdin")
    for i in range(len(uses)):
        assert f"file{i}:3: " in job.errors
