"""The benchmark `compare` finds higher costs and wrong bytes, and no noise."""

import collections
import json
import os
import re
import shutil
import subprocess
import zlib

import pytest

import acached
import cgroup
from bench_runs import bench_module, run_tiny

jobs = bench_module("compare_jobs")
sequences = bench_module("compare_sequences")


def test_the_jobs_have_every_choice_and_repeat_by_their_seeds():
    drawn = [jobs.draw(seed) for seed in range(1, 151)]
    for name, values in jobs.CHOICES.items():
        assert {getattr(job, name) for job in drawn} == set(values)
    assert drawn[6] == jobs.draw(7) != drawn[7]


def test_only_high_seeds_have_uneven_storages():
    assert {jobs.draw(n).storage for n in range(1001, 1061)} == \
        jobs.STORAGES.keys()
    job = jobs.draw(123)  # Commit messages describe it.
    assert (job.shape, job.readers, job.storage) == ("samples", 128, "far")


def test_low_seeds_keep_their_jobs():
    drawn = [(jobs.describe(job), job.reads, job.others, job.saves, job.records)
             for job in map(jobs.draw, (*range(1, 21), *range(1980, 2000)))]
    assert zlib.crc32(repr(drawn).encode()) == 1372227106


@pytest.fixture(scope="module")
def by_kind():
    found = collections.defaultdict(list)
    for job in map(jobs.draw, range(2001, 2151)):
        found[job.kind].append(job)
    return found


@pytest.mark.parametrize("kind", jobs.KINDS)
def test_the_seeds_of_a_release_vary_each_kind(by_kind, kind):
    assert len(by_kind[kind]) == 25
    for name, values in jobs.KINDS[kind].items():
        missing = set(values) - {getattr(job, name) for job in by_kind[kind]}
        assert len(missing) <= (2 if name == "storage" else 0), name


def test_a_job_in_order_reads_every_nth_file_by_name_or_number(by_kind):
    def numbers(name):
        return [int(digits) for digits in re.findall(r"\d+", name)]

    for job in by_kind["in-order"]:
        names = sorted(job.reads | job.others,
                       key=numbers if job.order == "numbered" else None)
        assert list(job.reads) == names[::job.every][:len(job.reads)]
    assert any(list(job.reads) != sorted(job.reads)
               for job in by_kind["in-order"])


def test_the_sequences_of_a_release_have_every_choice():
    drawn = [sequences.draw(seed) for seed in range(1001, 1151)
             if seed % sequences.EVERY == 0]
    for name, values in sequences.CHOICES.items():
        assert {getattr(sequence, name) for sequence in drawn} == set(values)
    for name, values in sequences.JOB_CHOICES.items():
        assert {getattr(job, name) for sequence in drawn
                for job in sequence.jobs} == set(values)
    assert drawn[0] == sequences.draw(1005) != drawn[1]


@pytest.mark.parametrize("ours, theirs, is_worse", [
    ([150, 160, 170], [100, 100, 100], True),
    ([149, 149, 900], [100, 100, 100], False),
    ([200, 200, 200], [100, 100, 195], False),
    ([100, 100, 100], [200, 200, 200], False),
    ([6], [2], False),
    ([50], [0], True)])
def test_a_cost_is_worse_only_beyond_noise(ours, theirs, is_worse):
    found = jobs.worse(*([{**jobs.FLOORS, "requests": n} for n in counts]
                         for counts in (ours, theirs)))
    assert list(found) == ["requests"] * is_worse


@pytest.fixture
def compare_seed(workdir, tmp_path):
    """Compares a wrapper that runs a shell script with acached itself."""
    try:
        cgroup.MemoryGroup(1 << 30).remove()
    except cgroup.Unavailable as e:
        pytest.skip("no memory cgroup: %s" % e)
    os.chmod(workdir, 0o755)
    program = shutil.copy(acached.binary(), workdir)

    def run(seed, script, *options):
        wrapper = tmp_path / "wrapper"
        wrapper.write_text('#!/bin/sh\nrun() { %s "$@"; }\n%s\n' % (program,
                                                                   script))
        wrapper.chmod(0o755)
        return run_tiny("compare", tmp_path, "--seeds", str(seed), "--rounds=2",
                        "--program", str(wrapper), "--against", program,
                        "--tools", os.path.dirname(acached.binary()) +
                        "/tests/bench", *options)
    return run


@pytest.fixture
def compare(compare_seed):
    """Compares a single job that has the wanted properties."""
    def run(script, *options, **wanted):
        wanted = {"kind": "general", "storage": "near", **wanted}
        seed = next(n for n in range(10000) if n % sequences.EVERY and
                    vars(jobs.draw(n, 0.001)).items() >= wanted.items())
        return compare_seed(seed, script, *options)
    return run


def seed_of_sequence(scale, **wanted):
    """The first seed whose sequence has those properties."""
    wanted["storage"] = "near"
    return next(n for n in range(0, 10000, sequences.EVERY)
                if jobs.draw(n, 0.001).storage == "near" and
                vars(sequences.draw(n, scale)).items() >= wanted.items())


def missed_in_sequence(result):
    return {t["target"].partition(":")[0] for t in result["targets"]
            if t["result"] == "MISS" and "sequence" in t["row"]["case"]}


@pytest.mark.parametrize("script, missed", [
    ('run "$@"', set()),
    ('run "$@" && fallocate -l 50M cache/$$', {"MiB left"}),
    ('rm -rf cache/acached-$(id -u); run "$@"', {"MiB fetched again"})],
    ids=["same", "space", "cold"])
def test_a_sequence_shows_what_jobs_leave_behind(compare_seed, script, missed):
    seed = seed_of_sequence(1 / 16, accounts=2, data_sets=1, sizes="medium")
    result = compare_seed(seed, script)
    assert missed_in_sequence(result) & {"MiB left",
                                         "MiB fetched again"} == missed


@pytest.mark.parametrize("access", ["read", "mmap", "--s3"])
def test_a_binary_that_loses_its_cache_is_reported(compare, access):
    result = compare('rm -rf cache; run "$@"', access=access, cache="warm",
                     sizes="medium", reading="all")
    assert "MiB fetched" in [t["target"].partition(":")[0]
                             for t in result["targets"]
                             if t["result"] == "MISS" and t["measured"] > 100]
    assert [row["runs"] for row in result["rows"]] == [2, 2]


def test_a_slow_first_epoch_is_reported_and_kept(compare, tmp_path):
    """Each of the job's opens waits for two seconds."""
    script = ("for a; do case $a in */drawn.py) p=$a;; esac; done; "
              "sed 's/^        files.read(/        time.sleep(2)\\n&/' "
              "$p >s.py\n"
              'for a; do shift; [ "$a" = "$p" ] && a=s.py; set -- "$@" "$a"; '
              'done; run "$@"')
    wanted = dict(cache="cold", reading="all", sizes="medium", epochs=1)
    result = compare(script, **wanted)
    worst, = [t for t in result["targets"] if "ideal" in t["target"]]
    assert worst["result"] == "MISS" and worst["lost s"] > 1
    assert compare(script, "--resume", **wanted)["rows"] == result["rows"]


def test_a_heuristic_that_acts_is_turned_off(compare):
    result = compare('run "$@"', "--heuristics", "--size=quick", "--rounds=1",
                     access="read", cache="cold", shape="samples",
                     finding="manifest", sizes="tiny", percent=100)
    requests = {row["system"]: row["requests"] for row in result["rows"]}
    assert requests["without: neighbours"] > requests["acached"] + 100
    assert "without: sweep" not in requests


def failure(compare, tmp_path, script, **wanted):
    """Returns why the benchmark has failed."""
    with pytest.raises(subprocess.CalledProcessError):
        compare(script, **wanted)
    result = json.loads((tmp_path / "compare.json").read_text())
    why, = result["skipped"].values()
    return why


DAMAGE = """/usr/bin/python3 -c '
import json, os, urllib.request as u
url = "%%s/drawn/%%s" %% (os.environ["AWS_ENDPOINT_URL"],
                      min(json.load(open("job.json"))["%s"]))
data = bytearray(u.urlopen(url).read())
data[-1] ^= 1
u.urlopen(u.Request(url, bytes(data), method="PUT"))'"""


@pytest.mark.parametrize("script", [DAMAGE % "reads" + '; run "$@"',
                                    'run "$@"; ' + DAMAGE % "saves"],
                         ids=["read", "saved"])
def test_one_wrong_bit_fails_the_benchmark(compare, tmp_path, script):
    assert "wrong bytes in" in failure(compare, tmp_path, script, cache="cold",
                                       reading="all", saving="checkpoint")


def storing(name):
    """A command that stores one byte, unless it runs with the earlier job.
    Takes an expression for the object's name."""
    return """/usr/bin/python3 -c '
import json, os, urllib.request as u
job = json.load(open("job.json"))
if not job["salt"]:
    url = os.environ["AWS_ENDPOINT_URL"] + "/drawn/" + %s
    u.urlopen(u.Request(url, b"x", method="PUT"))'""" % name


@pytest.mark.parametrize("access", ["read", "--s3"])
@pytest.mark.parametrize("kind", jobs.KINDS)
def test_each_kind_of_job_succeeds(compare, kind, access):
    result = compare('run "$@"', "--rounds=1", kind=kind, access=access,
                     pause=0)
    assert len(result["rows"]) == 2 and not result["skipped"]


def test_a_pause_is_taken_but_not_counted(compare):
    result = compare('run "$@"', "--rounds=1", kind="overwriting", pause=6)
    counted = sum(row["seconds"] for row in result["rows"])
    assert result["duration_s"] - counted > 2 * 6


@pytest.mark.parametrize("access", ["read", "--s3"])
def test_a_wrong_answer_to_a_probe_fails_the_benchmark(compare, tmp_path,
                                                       access):
    script = storing('min(job["reads"]) + ".caption"') + '; run "$@"'
    assert "wrong answer for" in failure(
        compare, tmp_path, script, kind="probing", access=access, probe="stat",
        captioned=0, finding="manifest", cache="cold", pause=0)


@pytest.mark.parametrize("kind, name, why", [
    ("extracting", 'max(job["saves"])', "wrong bytes in"),
    ("overwriting", 'max(job["saves"]) + ".conflict-1"', ".conflict-1"),
    ("overwriting", 'min(job["stored"].keys() - job["saves"])',
     "wrong bytes in")], ids=["saved", "surplus", "untouched"])
def test_a_wrong_object_fails_the_benchmark(compare, tmp_path, kind, name, why):
    assert why in failure(compare, tmp_path, 'run "$@" && ' + storing(name),
                          kind=kind, pause=0,
                          every=2 if kind == "overwriting" else 1)


def test_a_lost_overwrite_of_the_same_size_fails_the_benchmark(compare,
                                                               tmp_path):
    script = """sed -i '/"salt": ""/s/"saves":/"saves": {}, "lost":/' job.json
    run "$@" """
    assert "wrong bytes in" in failure(compare, tmp_path, script, pause=0,
                                       kind="overwriting", resized=False)
