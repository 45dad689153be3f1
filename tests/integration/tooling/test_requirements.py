"""What the build asks of a system, and what it says to one that lacks it."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import acached
import clients
import runner
import suites

TOP = Path(acached.TOP)
needs_clang = pytest.mark.skipif(not shutil.which("clang-22"),
                                 reason="no clang-22")


def test_the_source_names_no_enum_that_libraft_0_22_0_lacks():
    named = re.compile(r"enum raft_\w+")
    for path in [*TOP.glob("src/**/*.c"), *TOP.glob("tests/**/*.[ch]")]:
        assert not named.findall(path.read_text()), path


def test_each_library_has_the_same_oldest_version_in_the_rpm():
    needs = re.findall(r"^ACACHED_NEED\(\[\w+\], \[(\S+?)\]?(?:,| >= ([\d.]+))",
                       (TOP / "configure.ac").read_text(), re.M)
    spec = (TOP / "contrib/rpm/acached.spec").read_text()
    assert len(needs) > 10
    for name, version in needs:
        assert version and f"pkgconfig({name}) >= {version}\n" in spec, name


@pytest.mark.parametrize("uid, programs", [
    (0, []), (1000, ["apt-get", "dpkg-query"])], ids=["system", "account"])
def test_a_refusal_of_install_deps_names_the_bundle(tmp_path, uid, programs):
    for name in ("dirname", "sort"):
        os.symlink(shutil.which(name), tmp_path / name)
    for name in ("id", *programs):
        (tmp_path / name).write_text(f"#!/bin/sh\necho {uid}\n")
        (tmp_path / name).chmod(0o755)
    done = subprocess.run([shutil.which("bash"), TOP / "contrib/install-deps"],
                          env={"PATH": str(tmp_path)}, capture_output=True,
                          text=True)
    assert done.returncode == 1 and "make-bundle" in done.stderr, done.stderr


@pytest.mark.parametrize("compiler", [
    "gcc", pytest.param("clang-22", marks=needs_clang)])
@pytest.mark.parametrize("language, standard", [("c", "c99"), ("c++", "c++11")])
def test_the_public_header_needs_no_new_standard(compiler, language, standard):
    subprocess.run(
        [compiler, "-x", language, "-std=" + standard, "-pedantic-errors",
         "-Wall", "-Wextra", "-Werror", "-fsyntax-only", "-I", TOP / "include",
         "-"],
        input="#include <acached/acached.h>\n", text=True, check=True)


@needs_clang
def test_clang_accepts_the_flags_of_the_unit_tests():
    subprocess.run(["clang-22", "-Werror", *runner.CHEAP_CFLAGS.split(),
                    "-fsyntax-only", "-xc", os.devnull], check=True)


@pytest.fixture
def configure(program, tmp_path):
    """Runs configure where the names in `new` are C23 compilers, and all others
    accept -std=gnu23 but compile C17.  Returns the process, and CC."""
    script = Path(program).resolve().parent.parent / "source/configure"
    if not script.exists():
        pytest.skip("no configure script of tests/run beside the program")
    real = shutil.which("clang-22")

    def run(new, *arguments):
        for name in "gcc gcc-16 gcc-15 gcc-14 clang-22 clang cc".split():
            (tmp_path / name).write_text('#!/bin/sh\nexec %s "$@" %s\n' % (
                real, "" if name in new else "-std=gnu17"))
            (tmp_path / name).chmod(0o755)
        done = subprocess.run([script, *arguments], cwd=tmp_path, text=True,
                              env={"PATH": f"{tmp_path}:/usr/bin:/bin"},
                              capture_output=True, check=False)
        return done, not done.returncode and re.search(
            r"^CC = (.*)", (tmp_path / "Makefile").read_text(), re.M)[1]

    return run


@needs_clang
@pytest.mark.parametrize("new, arguments, chosen", [
    (["gcc", "clang-22"], [], "gcc"),
    (["gcc-14", "clang-22"], [], "gcc-14"),
    (["clang-22"], [], "clang-22"),
    (["gcc", "clang"], ["CC=env clang"], "env clang")])
def test_configure_finds_a_c23_compiler(configure, new, arguments, chosen):
    done, compiler = configure(new, "--disable-dependency-tracking", *arguments)
    assert compiler == chosen + " -std=gnu23", done.stderr


@needs_clang
@pytest.mark.parametrize("new, arguments, cause", [
    ([], [], "no C23 compiler was found"),
    (["gcc"], ["CC=cc"], "error: cc is not a C23 compiler")])
def test_configure_refuses_an_older_compiler(configure, new, arguments, cause):
    done, _ = configure(new, *arguments)
    assert done.returncode == 1
    assert cause in done.stderr and "install-deps --build" in done.stderr


@pytest.mark.parametrize("variables, security", [
    ({}, "file:///debian-security"),
    ({"DEB_SECURITY_MIRROR": "file:///other"}, "file:///other")])
def test_a_new_debian_12_root_gets_the_archive_of_its_compiler(
        tmp_path, variables, security):
    os.symlink(shutil.which("sed"), tmp_path / "sed")  # This host has no apt.
    env = {"PATH": str(tmp_path), "DEB_MIRROR": "file:///debian/", **variables}
    assert f"deb {security} bookworm-security main\n" in \
        subprocess.check_output([TOP / "contrib/apt-sources", "bookworm"],
                                env=env, text=True)


def test_the_tests_run_on_the_python_of_the_project():
    wanted = re.search(r"^PYTHON=(.*)",
                       (TOP / "contrib/install-deps").read_text(), re.M)[1]
    clients.skip_without("python")
    assert "%d.%d" % sys.version_info[:2] == wanted


def test_the_basic_suite_still_runs_on_the_python_of_debian():
    """A fresh Debian 12 has no other.  This imports all basic modules, and runs
    a few tests with Debian's boto3."""
    subprocess.run(
        [clients.DEBIAN_PYTHON, "-B", "-m", "pytest", "-p", "no:cacheprovider",
         "-m", "basic", "-k", "test_s3_gateway_read", *suites.BASIC_MODULES],
        cwd=TOP / "tests/integration", check=True)


def test_the_move_to_c23_is_no_change_for_the_linters(tmp_path, monkeypatch):
    def commit(**files):
        for name, text in files.items():
            (tmp_path / (name + ".c")).write_text(text)
        runner.git("add", ".")
        runner.git("-c", "user.name=t", "-c", "user.email=t@test", "commit",
                   "-m", "change")
        return runner.git("rev-parse", "HEAD").strip()

    def lint_after(release):
        (tmp_path / "contrib/install-deps").write_text(
            f"PREVIOUS_RELEASE={release}\n")
        return runner.files_to_lint()

    monkeypatch.setattr(runner, "TOP", str(tmp_path))
    (tmp_path / "contrib").mkdir()
    runner.git("init")
    earlier = commit(respelled="_Bool a;\n", changed="int b;\n")
    monkeypatch.setattr(runner, "C23_COMMIT", commit(respelled="bool a;\n"))
    later = commit(changed="long b;\n", added="char c;\n")
    (tmp_path / "untracked.c").write_text("short d;\n")
    added = {"ADDED_FILES": "added.c untracked.c"}
    assert lint_after(earlier) == {
        "CHANGED_FILES": "added.c changed.c untracked.c", **added}
    assert lint_after(later) == {"CHANGED_FILES": "untracked.c", **added}


@pytest.mark.skipif(not (TOP / ".git").exists(), reason="not a git checkout")
def test_the_history_has_the_commits_that_lint_starts_from():
    assert runner.files_to_lint()["ADDED_FILES"]
