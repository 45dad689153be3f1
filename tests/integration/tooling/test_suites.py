"""tests/run divides the tests into suites without losing or repeating one."""

import os
import re
import subprocess
import sys

import pytest

import runner
import selection
import suites


def run_of(*argv):
    return runner.Run(runner.parse_arguments(argv))


STEPS = ([], ["--ci", "--rest"], ["--full", "--rest"])


def test_the_steps_run_each_stage_of_the_full_suite_once():
    def stages(argv):
        return [s for s in runner.STAGES
                if run_of(*argv).wants(s) and s not in runner.PYTEST_STAGES]

    assert sum(map(stages, STEPS), []) == stages(["--full"])
    assert stages(["--long"]) == stages(["--full"]) + ["fuzzing"]
    assert {"format", "lint", "asan", "tsan", "asan-roles"} <= \
        set(stages(["--ci"]))


def collect(argv, modules):
    run = run_of(*argv)
    marks = " or ".join("(%s)" % run.marks(s) for s in runner.PYTEST_STAGES)
    out = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-q",
         "--collect-only", "-m", marks, *modules],
        cwd=os.path.join(runner.TOP, "tests/integration"), check=True,
        capture_output=True, text=True).stdout
    return [line for line in out.splitlines() if "::" in line]


def test_the_steps_run_each_integration_test_of_the_full_suite_once():
    modules = ["faults/test_crash.py", "cluster/test_replicas.py",
               "cache/test_scrub.py"]
    basic, ci, full = (collect(argv, modules) for argv in STEPS)
    assert sorted(basic + ci + full) == sorted(collect(["--full"], modules))
    assert {name.partition("::")[0] for name in basic} == set(modules[:2])
    assert any("test_the_s3_server_is_killed" in name for name in ci)
    assert any(name.startswith(modules[2]) for name in full)


def test_ci_has_the_tests_of_all_guarantees_but_those_with_hadoop():
    def functions(module):
        with open(os.path.join(suites.TESTS, "integration", module)) as f:
            return re.findall(r"^def (test_\w+)", f.read(), re.M)

    wanted = {"%s::%s" % (module, name) for module in suites.all_modules()
              for name in functions(module) if name in suites.guaranteed()}
    run = {name.partition("[")[0]
           for name in collect(["--ci"], suites.modules_of("ci"))}
    assert len(wanted) > 100
    assert {name.partition("::")[0] for name in wanted - run} == {
        "storage/test_hdfs.py", "gateways/test_webhdfs_matches_hdfs.py"}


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


PROGRAMS = ["tests/lint/check-size", "tests/sim/test_cluster",
            "tests/unit/master/test_entry", "tests/unit/ufs/http/test_a"]


@pytest.mark.parametrize("name, targets, modules", [
    ("master/test_entry", [PROGRAMS[2]], []),
    ("tests/unit/master/test_entry.c", [PROGRAMS[2]], []),
    ("simulation", [PROGRAMS[1]], []),
    ("check-size", ["acached"], []),
    ("test_formats.py", ["all-am", "helper"], ["upgrade/test_formats.py"]),
    ("test_newer_state::test_a_role_refuses[worker-an_index]",
     ["all-am", "helper"], ["upgrade/test_newer_state.py"])],
    ids=range(6))  # With the default IDs, the names would select this test.
def test_a_name_builds_and_collects_only_its_tests(monkeypatch, name, targets,
                                                   modules):
    monkeypatch.setattr(runner, "known_tests", lambda _, which="TESTS":
                        PROGRAMS if which == "TESTS" else ["helper"])
    run = run_of(name)
    assert run.targets("build") == targets
    assert run.modules("integration") == modules and not run.modules("failover")
    assert set(selection.candidates(run.patterns, suites.all_modules())) <= {
        *modules, "tooling/test_suites.py"}


def test_a_name_finds_failover_tests_parameters_and_their_programs():
    run = run_of("unfinalized.py::test_a_new_leader_migrates")
    assert run.matching_modules == {
        "failover": ["upgrade/test_unfinalized.py"]}
    assert selection.candidates(["lighttpd"], ["storage/test_storages.py"])
    assert selection.programs_of("platforms/test_newest_libraries.py",
                                 PROGRAMS) == [PROGRAMS[3]]


def test_the_sources_are_found_without_git():
    found = set(runner.from_disk())
    assert {"src/runtime/config/config.h", *runner.source_files()} <= found
    assert not [name for name in found if name.startswith("build/")]
