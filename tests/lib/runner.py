"""What tests/run does after installing: stages, counts, the last line.

Everything is built outside of the source tree, from a mirror of it below
build/, so that a tree that is configured already is no obstacle and nothing in
it is touched.
"""

import argparse
import concurrent.futures
import contextlib
import filecmp
import functools
import glob
import importlib.util
import json
import multiprocessing
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time

import compilers
import lanes
import outcomes
import selection
import suites
from process import die_with_parent

TOP = os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))))
BUILD = os.path.join(TOP, "build")
MIRROR = os.path.join(BUILD, "source")
JOBS = str(len(os.sched_getaffinity(0)))
# SIM_SEEDS by stage.  Unit tests try every fault from 500 on.
SEEDS = {"unit": 500, "simulation": 150, "sanitizer": 20}
LONG_SEEDS = {"unit": 20000, "simulation": 20000, "sanitizer": 2000}
PROGRESS_S = 30
TAIL = 60  # lines of a log that failed
# This commit respelled the source for C23 with a tool, which is no change for
# the linters.  Files that were added later also get newer checks.
C23_COMMIT = "c0184e55f"

# What a build in the source tree leaves in any folder, and only at the top.
MADE = {"build", ".git", ".deps", ".dirstamp", "__pycache__", "build-aux"}
MADE_AT_TOP = {"autom4te.cache", "aclocal.m4", "configure", "Makefile",
               "Makefile.in", "config.h", "config.h.in", "config.status",
               "stamp-h1", "bench-results", "generated", "build-bundle"}

# The folders of tests that `make check` knows, and the stage of each.
FOLDERS = (("tests/lint/", "lint"), ("tests/unit/", "unit"),
           ("tests/sim/", "simulation"), ("tests/fuzz/", "fuzz"),
           ("tests/integration/", "cli"))
SANITIZERS = ("asan", "tsan")
BASIC_STAGES = ("unit", "simulation", "fuzz", "cli")
PYTEST_STAGES = ("integration", "failover")
# The stages that each suite adds.  Each also adds tests to PYTEST_STAGES.
ADDED_STAGES = {"basic": BASIC_STAGES,
                "ci": ("format", "lint", *SANITIZERS, "asan-roles"),
                "full": ("tsan-roles", "distcheck"),
                "long": ("fuzzing",)}
STAGES = sum(ADDED_STAGES.values(), PYTEST_STAGES)
# A substring of test names selects tests in these stages.
MATCHED_STAGES = (*BASIC_STAGES, *PYTEST_STAGES, "lint")
SANITIZED_STAGES = (*SANITIZERS, "asan-roles", "tsan-roles")
SANITIZER_ENV = {
    "ASAN_OPTIONS": "detect_stack_use_after_return=1",
    "LSAN_OPTIONS": "print_suppressions=0 suppressions=%s/tests/lsan.supp" %
                    MIRROR,
    # Tests with threads fork children of their own.  The log's thread never
    # ends, which would delay each exit by a second.
    "TSAN_OPTIONS": "die_after_fork=0 atexit_sleep_ms=0 "
                    "suppressions=%s/tests/tsan.supp" % MIRROR}

# Most integration tests wait, so they run in more lanes than there are cores.
# A failover test has the real timeouts, and gets two cores to itself.  Under a
# sanitizer, tests need several times the processor time.
LANES = {"integration": min(2 * int(JOBS), 8),
         "asan-roles": min(int(JOBS), 4), "tsan-roles": min(int(JOBS), 4),
         "failover": min(max(int(JOBS) // 2, 1), 8)}
# The suite ci mostly waits for leases and retries, and starts no large servers.
CI_LANES = {**LANES, "integration": min(3 * int(JOBS), 8)}
# -O2 would take longer.  At -Og gcc has false warnings; build/ci has none.
SANITIZER_CFLAGS = "CFLAGS=-Og -g1 -Wno-error"
# Gold links test programs several times as fast.
GOLD = "-fuse-ld=gold" if shutil.which("ld.gold") else ""
SANITIZER_LDFLAGS = ["LDFLAGS=" + GOLD] if GOLD else []
# The unit tests' own files compile in half the time at -Og.  GCC then has false
# warnings, whose names Clang does not know.
CHEAP_CFLAGS = ("-Og -Wno-unknown-warning-option -Wno-maybe-uninitialized "
                "-Wno-format-truncation")
CHEAP_TESTS = ("--eval=tests/unit/%.o: override CFLAGS += " + CHEAP_CFLAGS,
               "--eval=tests/%: private override LDFLAGS += " + GOLD)
# The options of each build.
OPTIONS = {"ci": ["CFLAGS=-O2 -g1"], "fuzzers": ["--enable-fuzzers"],
           "asan": ["--enable-asan", SANITIZER_CFLAGS, *SANITIZER_LDFLAGS],
           "tsan": ["--enable-tsan", SANITIZER_CFLAGS, *SANITIZER_LDFLAGS]}
PYTEST = [sys.executable, "-B", "-m", "pytest", "-p", "no:cacheprovider", "-q"]


class Results:
    def __init__(self):
        self.passed = 0
        self.failed = []   # sentences
        self.skipped = []  # (name, reason)
        self.seconds = []  # (stage, seconds, summary)

    def count(self):
        return (self.passed, len(self.failed), len(self.skipped))

    def merge(self, other):
        self.passed += other.passed
        self.failed += other.failed
        self.skipped += other.skipped

    def add(self, verdict, name, reason=""):
        if verdict == "PASS":
            self.passed += 1
        elif verdict == "SKIP":
            self.skipped.append((name, reason))
        else:
            self.failed.append(name + (": " + reason if reason else ""))

    def fail_unexpected_skips(self):
        for name, reason in list(self.skipped):
            if not suites.is_expected_skip(name, reason):
                self.skipped.remove((name, reason))
                self.add("FAIL", name, "unexpected skip: " + reason)


def say(text=""):
    print(text, flush=True)


def quietly(argv, log, cwd=TOP, env=None):
    """Runs a command with its output in the file `log`; its exit code."""
    os.makedirs(os.path.dirname(log), exist_ok=True)
    with open(log, "wb") as out:
        return subprocess.run(argv, cwd=cwd, stdout=out, stderr=out, env=env,
                              stdin=subprocess.DEVNULL, check=False).returncode


@contextlib.contextmanager
def progress(describe):
    """Prints the result of `describe()` now and then."""
    done = threading.Event()

    def report():
        while not done.wait(PROGRESS_S):
            say("   " + describe())

    thread = threading.Thread(target=report)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def show_tail(log, lines=TAIL):
    with open(log, errors="replace") as f:
        text = f.read().splitlines()
    for line in text[-lines:]:
        say("    " + line)


def show_errors(log):
    """What a compiler or linker said, else the end of the log."""
    with open(log, errors="replace") as f:
        lines = f.read().splitlines()
    bad = [i for i, line in enumerate(lines) if re.search(
        r"error:|undefined reference|No rule to make target", line)]
    if not bad:
        show_tail(log)
    for line in lines[bad[0]:bad[0] + TAIL] if bad else []:
        say("    " + line)


# the mirror and the builds

def from_git():
    """The files that git would commit; None without git or its data."""
    if not shutil.which("git"):
        return None
    git = subprocess.run(["git", "ls-files", "-z", "--cached", "--others",
                          "--exclude-standard"], cwd=TOP, check=False,
                         capture_output=True)
    if git.returncode:
        return None
    return [n for n in set(git.stdout.decode().split("\0")) if n]


def is_made(path):
    """Whether a build made this file or folder, as far as one can tell
    without git."""
    name = os.path.basename(path)
    if name in MADE or name.endswith((".o", ".a", ".log", ".trs")) or \
            os.path.relpath(path, TOP) in MADE_AT_TOP:
        return True
    if not os.path.isfile(path):
        return False
    with open(path, "rb") as f:
        return f.read(4) == b"\x7fELF"


def from_disk():
    found = []
    for where, dirs, names in os.walk(TOP):
        dirs[:] = [d for d in dirs if not is_made(os.path.join(where, d))]
        found += [os.path.relpath(os.path.join(where, n), TOP) for n in names]
    return [n for n in found if not is_made(os.path.join(TOP, n))]


def git(*argv):
    return subprocess.check_output(["git", *argv], cwd=TOP, text=True,
                                   errors="replace", stderr=subprocess.DEVNULL)


def files_to_lint():
    """The variables that tell tests/lint/check-faults which files were changed
    and added.  Without the git history there are none, and it checks all files.

    Changes count from the last release or from C23_COMMIT, whichever is later.
    A move of files changes only #include lines and comments, which do not
    count."""
    with open(os.path.join(TOP, "contrib/install-deps")) as f:
        release = re.search(r"^PREVIOUS_RELEASE=(\w+)", f.read(), re.M)[1]
    try:
        base = git("merge-base", "--independent", release, C23_COMMIT).strip()
        diff = git("diff-index", "-M", "-U0", "-I", '^#include "', "-I",
                   "^\t*(/| )[*]( |/|$)", base, "--")
        added = git("diff-index", "-M", "--name-only", "--diff-filter=A",
                    C23_COMMIT, "--").splitlines()
        untracked = git("ls-files", "-o", "--exclude-standard").splitlines()
    except (OSError, subprocess.CalledProcessError):
        return {}
    changed = re.findall(r"^\+\+\+ b/(.*)", diff, re.M)
    return {variable: " ".join(name for name in names + untracked
                               if name.endswith((".c", ".h", "-tidy")))
            for variable, names in (("CHANGED_FILES", changed),
                                    ("ADDED_FILES", added))}


def source_files():
    """The files of the source tree, without what is made from them."""
    names = from_git()
    if names is None:
        names = from_disk()
    return sorted(n for n in names if os.path.isfile(os.path.join(TOP, n)))


def same(a, b):
    return os.path.exists(b) and filecmp.cmp(a, b, shallow=False) and \
        os.access(a, os.X_OK) == os.access(b, os.X_OK)


def update_mirror():
    names = source_files()
    for name in names:
        a, b = os.path.join(TOP, name), os.path.join(MIRROR, name)
        if not same(a, b):
            os.makedirs(os.path.dirname(b), exist_ok=True)
            shutil.copy(a, b)  # newer now than what was built from it
    manifest = os.path.join(BUILD, "source.files")
    if os.path.exists(manifest):
        with open(manifest) as f:
            for name in set(f.read().splitlines()).difference(names):
                old = os.path.join(MIRROR, name)
                if os.path.exists(old):
                    os.unlink(old)
    with open(manifest, "w") as f:
        f.write("\n".join(names))


def compiler(name):
    cc = "clang-22" if name == "fuzzers" else compilers.find()
    is_cached = shutil.which("ccache") and "ccache" not in cc
    return "ccache " + cc if is_cached else cc


def has_library(name):
    return bool(shutil.which("pkg-config")) and subprocess.run(
        ["pkg-config", "--exists", name], check=False).returncode == 0


def configure(name):
    """Makes or updates build/NAME; True if it can be built in."""
    where = os.path.join(BUILD, name)
    log = os.path.join(BUILD, "log", name + ".configure")
    os.makedirs(where, exist_ok=True)
    # With a relative path, the compiler's flags are the same in every clone.
    argv = ["../source/configure", "--enable-werror", "--quiet",
            *OPTIONS[name], "CC=" + compiler(name)]
    # The tests' optional libraries may be installed between two runs.
    wanted = " ".join([*argv, *filter(has_library, ("cmocka", "libnfs"))])
    stamp = os.path.join(where, "configured-as")
    if os.path.exists(os.path.join(where, "Makefile")) and \
            os.path.exists(stamp) and open(stamp).read() == wanted:
        return True
    if not shutil.which("autoreconf"):
        say("autoreconf is missing: run contrib/install-deps --build as root")
        return False
    if not os.path.exists(os.path.join(MIRROR, "configure")) and \
            quietly(["autoreconf", "-fi"], log, MIRROR):
        say("autoreconf failed:")
        show_tail(log)
        return False
    if quietly(argv, log, where):
        say("configure failed:")
        show_tail(log)
        return False
    with open(stamp, "w") as f:
        f.write(wanted)
    return True


def everything(_where):
    return ["check", "TESTS="]


def roles(_where):
    return ["acached"]


def sanitized_tests(suite, patterns, where):
    """The tests to run in a sanitizer's build directory."""
    which = "THREADED" if where.endswith("tsan") else "TESTS"
    return [t for t in known_tests(where, which)
            if stage_of(t) in ("unit", "simulation", "fuzz") and
            (not patterns or selection.matches(patterns, t)) and
            (suite != "ci" or t not in suites.SLOW_PROGRAMS)]


def is_stale(log):
    """Whether make missed a file that an older tree had."""
    with open(log, errors="replace") as f:
        return "No rule to make target" in f.read()


def build(name, results, targets=everything, fallback=()):
    """Configures build/NAME, and makes what `targets(directory)` returns.
    After a failure it tries make's further arguments `fallback`.  Returns that
    directory or None."""
    def make(*more):
        try:
            wanted = targets(where)
        except subprocess.CalledProcessError as e:  # The Makefile is broken.
            with open(log, "w") as f:
                f.write(e.stdout + e.stderr)
            return False
        return not quietly(["make", "-k", "-j" + JOBS, "config.h", *wanted,
                            *(CHEAP_TESTS if name == "ci" else ()), *more],
                           log, where)

    where = os.path.join(BUILD, name)
    log = os.path.join(BUILD, "log", name + ".make")
    if not configure(name):
        results.add("FAIL", "configure " + name)
        return None
    good = make()
    if not good and is_stale(log):
        shutil.rmtree(where)
        os.unlink(os.path.join(MIRROR, "configure"))
        good = configure(name) and make()
    if not good and not (fallback and make(*fallback)):
        results.add("FAIL", "build " + name)
        say("make failed in build/%s:" % name)
        show_errors(log)
        return None
    return where


def compiled():
    n = len(glob.glob(os.path.join(BUILD, "ci/*/**/*.o"), recursive=True))
    return "%d files compiled" % n if n else "configuring"


def build_program():
    """Builds build/ci/acached for examples/prepare.  The warnings of a newer
    compiler must not fail that."""
    os.makedirs(os.path.join(BUILD, "log"), exist_ok=True)
    update_mirror()
    with progress(compiled):
        return build("ci", Results(), roles, ["CPPFLAGS=-w"]) is not None


# tests that automake runs

@functools.cache
def known_tests(where, which="TESTS"):
    """Every test that `make check` would run, sorted, or those of them that
    another variable has."""
    make = subprocess.run(
        ["make", "-s", "-f", "Makefile", "-f", "-", "show-tests"], cwd=where,
        input="show-tests:\n\t@echo show-tests: $(%s)\n" % which,
        capture_output=True, text=True, check=True)
    # If make has to run configure again, its output comes first.
    return sorted(make.stdout.rpartition("show-tests:")[2].split())


def stage_of(test):
    for prefix, stage in FOLDERS:
        if test.startswith(prefix):
            return stage
    return "unit"


def read_result(stem, test):
    """[(verdict, name, reason)] of one test program: automake's .trs file
    counts, its .log file has the names."""
    if not all(os.path.exists(stem + end) for end in (".trs", ".log")):
        return []  # make removes what it was interrupted in
    with open(stem + ".trs", errors="replace") as f:
        verdicts = re.findall(r"^:test-result: (\w+)", f.read(), re.M)
    with open(stem + ".log", errors="replace") as f:
        named = re.findall(r"^(X?PASS|X?FAIL|SKIP|ERROR): %s(?: \d+)?(?: -)?"
                           r" ?(.*)$" % re.escape(test), f.read(), re.M)
    if [v for v, _ in named] != verdicts:
        named = [(v, "") for v in verdicts]
    found = []
    for verdict, text in named:
        # cmocka prints the name in place of a reason.
        name, _, reason = text.removeprefix("# SKIP ").partition(" # ")
        found.append(("PASS" if verdict == "XFAIL" else verdict, name,
                      re.sub(r"^SKIP\s*", "", reason)))
    return found


def run_checks(where, tests, results, label="", env=None, jobs=JOBS):
    """Runs automake tests and counts every result line of theirs."""
    if not tests:
        return
    stems = {t: re.sub(r"\.(sh|py)$", "", t) for t in tests}
    for stem in stems.values():
        for end in (".log", ".trs"):
            if os.path.exists(os.path.join(where, stem + end)):
                os.unlink(os.path.join(where, stem + end))
    log = os.path.join(BUILD, "log", "check.%d" % os.getpid())
    # The target check-TESTS would first build all other programs too.
    quietly(["make", "-k", "-j" + jobs,
             *(stem + ".log" for stem in stems.values())], log, where,
            dict(os.environ, **(env or {})))
    for test in tests:
        found = read_result(os.path.join(where, stems[test]), test) or \
            [("FAIL", "did not run", "")]
        for verdict, name, reason in found:
            results.add(verdict, "%s%s: %s" % (label, test, name), reason)
        if any(v not in ("PASS", "SKIP") for v, _, _ in found):
            say("%s%s failed:" % (label, test))
            log = os.path.join(where, stems[test] + ".log")
            if os.path.exists(log):
                show_tail(log)


# work for the processor time that the tests leave idle

def take_lowest_priority():
    """Tests never run so: they might stand still for longer than their
    time-outs.  The kernel may share the processors out by sessions first."""
    die_with_parent()
    os.setsid()
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    with contextlib.suppress(OSError), open("/proc/self/autogroup", "w") as f:
        f.write("19")


def prepare_sanitizer(stage, tests):
    results = Results()
    build(stage.partition("-")[0], results,
          tests if stage in SANITIZERS else roles)
    return results


def lint(where, tests):
    results = Results()
    env = {"TEST_TIMEOUT_S": "7200",
           "SOURCE_FILES": os.path.join(BUILD, "source.files"),
           **files_to_lint()}
    run_checks(where, tests, results, env=env)
    return results


def distcheck(where, cmocka):
    """Builds, checks and installs the tarball.  Without cmocka it runs only one
    short test, so that it may run at the lowest priority."""
    results = Results()
    name = "distcheck" if cmocka else "distcheck-without-cmocka"
    log = os.path.join(BUILD, "log", name)
    flags = "DISTCHECK_CONFIGURE_FLAGS=CFLAGS=-O0"
    arguments = [flags] if cmocka else [flags + " --without-cmocka",
                                        "TESTS=tests/integration/test_main"]
    bad = quietly(["make", "-j" + JOBS, "distcheck", *arguments], log, where,
                  dict(os.environ, XZ_OPT="-0", CC=compiler("ci"),
                       TEST_TIMEOUT_S="3600"))
    results.add("FAIL" if bad else "PASS", "make " + name)
    if bad:
        show_tail(log)
    return results


# stages

class Run:
    def __init__(self, args):
        self.args = args
        names = args.names
        self.suite = args.suite or ("full" if names else "basic")
        last = suites.SUITES.index(self.suite)
        self.suites = suites.SUITES[last if args.rest else 0:last + 1]
        self.stages = [n for n in names if n in STAGES]
        self.patterns = [n for n in names if n not in STAGES]
        self.results = Results()
        self.ci = None
        self.ahead = {}  # by stage, the futures of work_ahead()
        self.sanitized_tests = functools.partial(sanitized_tests, self.suite,
                                                 self.patterns)

    def wants(self, stage):
        if not self.stages and not self.patterns:
            return stage in PYTEST_STAGES or any(
                stage in ADDED_STAGES[suite] for suite in self.suites)
        if set(self.stages) & set(SANITIZED_STAGES):
            return stage in self.stages
        return stage in self.stages or bool(
            self.patterns and stage in MATCHED_STAGES)

    def marks(self, stage):
        """The expression that selects a stage's integration tests."""
        if stage not in PYTEST_STAGES:
            return "not long"
        return "(%s) and %s" % (
            " or ".join(self.suites),
            "failover" if stage == "failover" else "not failover")

    def is_filtered(self, stage):
        return bool(self.patterns) and stage not in self.stages

    def programs(self, stage, where):
        """The tests of `make check` that this run has in a stage."""
        return [t for t in known_tests(where)
                if stage_of(t) == stage and self.wants(stage) and
                (not self.is_filtered(stage) or
                 selection.matches(self.patterns, t))]

    @functools.cached_property
    def matching_modules(self):
        """{stage: the integration modules with tests that match a pattern}"""
        modules = selection.candidates(self.patterns,
                                       suites.modules_of(self.suite))
        if not modules:
            return {}
        with tempfile.NamedTemporaryFile() as stages:
            collected = subprocess.run(
                [*PYTEST, "--collect-only", "--stages-to=" + stages.name,
                 "-m", " or ".join(self.suites),
                 *("--select=" + p for p in self.patterns),
                 *(selection.FOLDER + m for m in modules)],
                cwd=TOP, capture_output=True, check=False)
            if collected.returncode in (0, 5):
                return json.load(stages)
        return dict.fromkeys(PYTEST_STAGES, modules)  # They report the error.

    def modules(self, stage):
        """What pytest collects in a stage."""
        if not self.wants(stage):
            return []
        if stage not in PYTEST_STAGES:
            return suites.SANITIZED[stage.partition("-")[0]]
        if self.is_filtered(stage):
            return self.matching_modules.get(stage, [])
        return suites.modules_of(self.suite)

    def targets(self, where):
        """What this run needs of build/ci."""
        if not self.args.names:
            return everything(where)
        found = [t for s in BASIC_STAGES for t in self.programs(s, where)]
        modules = {m.partition("::")[0]
                   for s in (*PYTEST_STAGES, "asan-roles", "tsan-roles")
                   for m in self.modules(s)}
        if modules or self.programs("cli", where):
            found += ["all-am", *known_tests(where, "EXTRA_PROGRAMS")]
        elif self.programs("lint", where):
            found += roles(where)
        for module in modules:
            found += selection.programs_of(module, known_tests(where))
        return found

    def timed(self, stage, work):
        if not self.wants(stage):
            return
        before = self.results.count()
        started = time.monotonic()
        say("== %s" % stage)
        work()
        passed, failed, skipped = (b - a for a, b in
                                   zip(before, self.results.count()))
        seconds = time.monotonic() - started
        summary = "%d passed, %d failed, %d skipped" % (passed, failed,
                                                        skipped)
        if not passed + failed + skipped:
            summary = "no tests match" if self.patterns else "no tests"
        self.results.seconds.append((stage, seconds, summary))
        say("   %s: %s, %.1f s" % (stage, summary, seconds))

    def format(self):
        files = [f for f in source_files() if re.match(
            r"(src|include|tests|examples)/.*\.[ch]$", f)]
        log = os.path.join(BUILD, "log", "format")
        if not shutil.which("clang-format-22"):
            self.results.add("SKIP", "format", "clang-format-22 is not "
                             "installed; other versions format differently")
            return
        bad = quietly(["clang-format-22", "--dry-run", "-Werror"] + files, log)
        self.results.add("FAIL" if bad else "PASS", "format: clang-format-22")
        if bad:
            show_tail(log)

    def seeds(self, stage):
        if self.suite == "long":
            return {"SIM_SEEDS": str(LONG_SEEDS.get(stage, 0)),
                    "TEST_TIMEOUT_S": "7200"}
        return {"SIM_SEEDS": str(SEEDS.get(stage, 0))}

    def work_ahead(self, pool):
        """Starts what needs only processor time."""
        if self.wants("lint"):
            self.ahead["lint"] = pool.submit(lint, self.ci,
                                             self.programs("lint", self.ci))
        for stage in filter(self.wants, SANITIZED_STAGES):
            self.ahead[stage] = pool.submit(prepare_sanitizer, stage,
                                            self.sanitized_tests)
        if self.wants("distcheck"):
            self.ahead["distcheck"] = pool.submit(distcheck, self.ci, False)

    def join(self, stage):
        """Waits for the work ahead of a stage; returns whether it went well."""
        results = self.ahead[stage].result() if stage in self.ahead else \
            Results()
        self.results.merge(results)
        return not results.failed

    def distcheck(self):
        if self.join("distcheck"):
            self.results.merge(distcheck(self.ci, True))

    def checks(self, stage):
        def work():
            if stage not in map(stage_of, known_tests(self.ci)):
                self.results.add("SKIP", stage, "libcmocka-dev is missing")
            # Many wait, for time-outs or disks.
            run_checks(self.ci, self.programs(stage, self.ci), self.results,
                       env=self.seeds(stage), jobs=str(2 * int(JOBS)))
        return work

    def sanitized(self, name):
        def work():
            if not self.join(name):
                return
            where = os.path.join(BUILD, name)
            run_checks(where, self.sanitized_tests(where), self.results,
                       name + ": ",
                       {**SANITIZER_ENV, **self.seeds("sanitizer")},
                       jobs=str(int(JOBS) + 1))
        return work

    def pytest(self, stage, name, more=(), out=None):
        """Starts pytest in namespaces of its own; its results will be in
        build/log/NAME.outcomes."""
        report = os.path.join(BUILD, "log", name + ".outcomes")
        where = self.ci
        if stage not in PYTEST_STAGES:
            where = os.path.join(BUILD, stage.partition("-")[0])
            more = ["--sanitized", *more]
        stalls = [sys.executable, "tests/lib/stalls.py"] \
            if self.args.stall else []
        argv = [sys.executable, "tests/lib/apart.py", *stalls, *PYTEST, "-rfE",
                "--durations=5", "--timeout=300", "--outcomes=" + report,
                "-m", self.marks(stage), *more,
                *(selection.FOLDER + m for m in self.modules(stage))]
        if self.is_filtered(stage):
            argv += ["--select=" + p for p in self.patterns]
        env = dict(os.environ, ACACHED=os.path.join(where, "acached"),
                   PYTHONDONTWRITEBYTECODE="1", top_builddir=self.ci,
                   **SANITIZER_ENV)
        return outcomes.Watched(argv, report, cwd=TOP, env=env, stdout=out,
                                stderr=out)

    def count(self, stage, start, lane_count):
        """Runs pytest, and names each failure at once."""
        before = self.results.count()
        for verdict, name, text in outcomes.watch(start, lane_count):
            test = "%s: %s" % (stage, name)
            if verdict == "FAIL":
                say("   FAILED: %s\n      %s" % (test, text.split("\n")[-1]))
                self.results.add(verdict, test)
            # Each lane reports the modules that it could not import.
            elif (test, text) not in self.results.skipped:
                self.results.add(verdict, test, text)
        if self.results.count() == before and not self.patterns:
            self.results.add("FAIL", stage + ": pytest found no tests")

    def run_lanes(self, stage):
        """Runs the stage's tests in parallel (lanes.py)."""
        prefix = "%s-%s" % (self.suite, stage)
        taken = os.path.join(BUILD, "log", prefix + ".modules")
        shutil.rmtree(taken, ignore_errors=True)
        os.makedirs(taken)
        names = []

        def start(number):
            names.append("%s.%d" % (prefix, number))
            with open(os.path.join(BUILD, "log", names[-1]), "wb") as out:
                return self.pytest(stage, names[-1], ["--lanes=" + taken], out)

        with progress(lambda: "%d modules started" % len(os.listdir(taken))):
            self.count(stage, start,
                       (CI_LANES if self.suite == "ci" else LANES)[stage])
        for name in names:
            with open(os.path.join(BUILD, "log", name), errors="replace") as f:
                say("-- %s\n%s" % (name, f.read()))
        lanes.write_durations(
            taken, os.path.join(BUILD, "log", prefix + ".durations"))

    def integration(self, stage):
        def work():
            if not self.join(stage) or not self.modules(stage):
                return
            missing = [m for m in ("pytest", "pytest_timeout", "boto3")
                       if not importlib.util.find_spec(m)]
            if missing:
                self.results.add("SKIP", stage, "missing Python packages: " +
                                 ", ".join(missing))
            elif self.is_filtered(stage):
                self.count(stage, lambda _: self.pytest(stage, stage), 0)
            else:
                self.run_lanes(stage)
        return work

    def fuzzing(self):
        """A minute of each fuzzer, from its corpus."""
        where = build("fuzzers", self.results)
        programs = glob.glob(os.path.join(where or "", "tests/fuzz/fuzz_*"))
        for p in sorted(f for f in programs if os.access(f, os.X_OK) and
                        os.path.isfile(f) and "." not in os.path.basename(f)):
            name = os.path.basename(p)
            corpus = os.path.join(MIRROR, "tests/fuzz/corpus",
                                  name.replace("fuzz_", ""))
            scratch = os.path.join(BUILD, "log", name + ".corpus")
            os.makedirs(scratch, exist_ok=True)
            log = os.path.join(BUILD, "log", name)
            replay = p.replace("/fuzz_", "/replay_")
            argv = [p, "-max_total_time=60", scratch]
            argv += [corpus] if os.path.isdir(corpus) else []
            bad = quietly([replay, scratch], log) or \
                quietly(argv, log, env=dict(
                    os.environ, ASAN_OPTIONS="allocator_may_return_null=1"))
            self.results.add("FAIL" if bad else "PASS", "fuzzing: " + name)
            if bad:
                show_tail(log)

    def build_ci(self):
        if not any(self.wants(s) for s in STAGES if s not in
                   ("format", "asan", "tsan", "fuzzing")):
            return True
        started = time.monotonic()
        say("== build")
        with progress(compiled):
            self.ci = build("ci", self.results, self.targets)
        self.results.seconds.append(("build", time.monotonic() - started,
                                     "ok" if self.ci else "failed"))
        return self.ci is not None

    def all(self):
        os.makedirs(os.path.join(BUILD, "log"), exist_ok=True)
        update_mirror()
        self.timed("format", self.format)
        if not self.build_ci():
            return self.report()
        for stage in BASIC_STAGES:
            self.timed(stage, self.checks(stage))
        self.timed("failover", self.integration("failover"))
        # From here on, linters and compilers run beside the tests.
        with concurrent.futures.ProcessPoolExecutor(
                1, multiprocessing.get_context("fork"),
                die_with_parent if self.args.names else
                take_lowest_priority) as pool:
            self.work_ahead(pool)
            self.timed("integration", self.integration("integration"))
            self.timed("lint", lambda: self.join("lint"))
            for name in SANITIZERS:
                self.timed(name, self.sanitized(name))
            for stage in ("asan-roles", "tsan-roles"):
                self.timed(stage, self.integration(stage))
            self.timed("distcheck", self.distcheck)
        self.timed("fuzzing", self.fuzzing)
        return self.report()

    def report(self):
        r = self.results
        if self.args.strict:
            r.fail_unexpected_skips()
        say()
        for stage, seconds, summary in r.seconds:
            say("%-12s %7.1f s  %s" % (stage, seconds, summary))
        say("%-12s %7.1f s" % ("total", sum(s for _, s, _ in r.seconds)))
        for name, reason in r.skipped:
            say("skipped: " + name + (" (%s)" % reason if reason else ""))
        for name in r.failed:
            say("FAILED: " + name)
        passed, failed, skipped = r.count()
        if not passed + failed:
            say("nothing ran: no stage or test matches the given names")
        say("%d passed, %d failed, %d skipped" % (passed, failed, skipped))
        return 1 if failed or not passed else 0


def parse_arguments(argv):
    p = argparse.ArgumentParser(prog="tests/run")
    for option, suite in (("--quick", "basic"), ("--ci", "ci"),
                          ("--full", "full"), ("--long", "long")):
        p.add_argument(option, dest="suite", action="store_const", const=suite)
    for option in ("--rest", "--strict", "--stall", "--no-install"):
        p.add_argument(option, action="store_true")
    p.add_argument("names", nargs="*", metavar="NAME")
    args = p.parse_intermixed_args(argv)
    if args.rest and args.suite in (None, "basic"):
        p.error("--rest needs --ci, --full or --long")
    return args


def main():
    os.environ["CCACHE_DEPEND"] = "1"  # A miss then preprocesses once.
    # Checkouts in different directories share their compiled files.
    os.environ.update(CCACHE_BASEDIR=TOP, CCACHE_NOHASHDIR="1")
    if sys.argv[1:] == ["--program"]:
        return 0 if build_program() else 1
    return Run(parse_arguments(sys.argv[1:])).all()


if __name__ == "__main__":
    sys.exit(main())
