"""tests/run divides the tests into suites without losing or repeating one."""

import os
import subprocess
import sys

import pytest

import runner
import suites


def run_of(*argv):
    return runner.Run(runner.parse_arguments(argv))


def test_ci_runs_each_stage_of_the_full_suite_once():
    basic, rest, full = (set(filter(run_of(*argv).wants, runner.STAGES))
                         for argv in ([], ["--rest"], ["--full"]))
    assert basic | rest == full == set(runner.STAGES) - {"fuzzing"}
    assert basic & rest == set(runner.PYTEST_STAGES)


def test_ci_runs_each_integration_test_of_the_full_suite_once():
    def collect(suite):
        out = subprocess.run(
            [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-q",
             "--collect-only", "-m", " and ".join(runner.SUITES[suite][1]),
             "faults/test_crash.py", "cluster/test_replicas.py",
             "cache/test_scrub.py"],
            cwd=os.path.join(runner.TOP, "tests/integration"), check=True,
            capture_output=True, text=True).stdout
        return [line for line in out.splitlines() if "::" in line]

    basic, rest = collect("basic"), collect("rest")
    assert sorted(basic + rest) == sorted(collect("full"))
    assert {name.partition("::")[0] for name in basic} == {
        "faults/test_crash.py", "cluster/test_replicas.py"}
    assert any("test_the_s3_server_is_killed" in name for name in rest)


@pytest.mark.parametrize("argv, reason, status", [
    ([], "no pyspark (contrib/install-deps --test)", 0),
    (["--strict"], "no pyspark (contrib/install-deps --test)", 1),
    (["--strict"], "", 1),
    (["--strict"], suites.EXPECTED_SKIPS[-1], 0)])
def test_a_skip_is_named_and_fails_a_strict_run(argv, reason, status, capsys):
    run = run_of(*argv)
    run.results.add("PASS", "test_one")
    run.results.add("SKIP", "test_other", reason)
    assert run.report() == status
    out = capsys.readouterr().out
    assert "test_other" in out and reason in out
    assert out.endswith("1 passed, %d failed, %d skipped\n" % (status,
                                                               1 - status))


def test_the_sources_are_found_without_git():
    found = set(runner.from_disk())
    assert {"src/runtime/config.h", *runner.source_files()} - found == set()
    assert not [name for name in found if name.startswith("build/")]
