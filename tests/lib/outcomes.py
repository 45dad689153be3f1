"""Passes each test's outcome from pytest to tests/run, and finds hung tests.

pytest-timeout raises one exception in a late test.  That does not end a test
that waits in the kernel for a mountpoint, that waits again while it cleans up,
or that leaves a thread behind.  So pytest appends each test's deadline and
outcome to a file, and tests/run ends a pytest that has missed a deadline.
"""

import contextlib
import itertools
import json
import os
import pathlib
import subprocess
import time

from process import tied

# How long a test may take to clean up after its timeout.
GRACE_S = 120
# How long pytest may take to collect the tests, and to exit.
SESSION_S = 300
NO_TESTS = 5  # an exit status of pytest


def short_name(nodeid):
    path, separator, test = nodeid.partition("::")
    return pathlib.Path(path).stem + separator + test


class Writer:
    """The plugin of pytest."""

    def __init__(self, path):
        self.path = path
        self.reports = []

    def write(self, **record):
        with open(self.path, "a") as f:
            print(json.dumps(record), file=f)

    def write_outcome(self, nodeid, reports):
        failed = [r.longreprtext for r in reports if r.failed]
        skipped = [getattr(r, "wasxfail", None) or r.longrepr[2]
                   for r in reports if r.skipped]
        self.write(name=short_name(nodeid),
                   verdict="FAIL" if failed else "SKIP" if skipped else "PASS",
                   text="\n".join(failed or skipped).removeprefix("Skipped: "))

    def pytest_collectreport(self, report):
        if not report.passed:
            self.write_outcome(report.nodeid, [report])

    def pytest_timeout_set_timer(self, item, settings):
        self.write(name=short_name(item.nodeid),
                   deadline=time.monotonic() + settings.timeout)

    def pytest_runtest_logreport(self, report):
        self.reports.append(report)
        if report.failed:  # Its cleanup may hang.
            self.write(failure=report.longreprtext)

    def pytest_runtest_logfinish(self, nodeid):
        self.write_outcome(nodeid, self.reports)
        self.reports = []

    def pytest_sessionfinish(self):
        self.write(name=None, deadline=time.monotonic() + SESSION_S)


class Watched:
    """A pytest process that was started with --outcomes=`path`."""

    def __init__(self, argv, path, grace_s=GRACE_S, **options):
        self.file = open(path, "w+")
        self.unread = ""
        self.grace_s = grace_s
        self.test = None  # the one that is running
        self.deadline = time.monotonic() + SESSION_S
        self.failures = []  # pytest itself prints these only at its end.
        self.has_hung = self.has_failed = False
        # Without a terminal, our process group is orphaned.  If a test had
        # stopped a member, the end of a job of release 0.8.0 would then make
        # the kernel send SIGHUP and SIGCONT to the whole group.  With one, the
        # lanes stay in the group, so that Ctrl-C reaches them.
        if not os.isatty(0):
            argv, options["process_group"] = tied(argv), 0
        self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL,
                                        **options)

    def has_ended(self):
        return self.file.closed

    def poll(self):
        """Returns the verdict, name and text of each new outcome."""
        status, found = self.process.poll(), []
        *lines, self.unread = (self.unread + self.file.read()).split("\n")
        for record in map(json.loads, lines):
            if "deadline" in record:
                self.test, self.deadline = record["name"], record["deadline"]
            elif "failure" in record:
                self.failures.append(record["failure"])
            else:
                self.has_failed |= record["verdict"] == "FAIL"
                found.append((record["verdict"], record["name"],
                              record["text"]))
        if status is None:
            if time.monotonic() < self.deadline + self.grace_s:
                return found
            self.end()
            found.append(("FAIL", "%s hung" % (self.test or "pytest"),
                          "The rest of its module did not run."))
        elif self.test or not (status in (0, NO_TESTS) or
                               status == 1 and self.has_failed):
            found.append(("FAIL", "pytest exit code %d" % status,
                          self.test or ""))
        self.file.close()
        return found

    def end(self):
        """apart.py passes this on as SIGKILL to all processes of the tests."""
        self.has_hung = True
        print(*self.failures, sep="\n", flush=True)
        self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(30)
        self.process.kill()


def watch(start, lanes):
    """Yields the outcomes of `lanes` processes, which start(number) returns.  A
    new lane replaces one in which a test has hung, and takes further modules.
    With 0 lanes, one process has all tests, and is not replaced."""
    numbers = itertools.count()
    running = [start(next(numbers)) for _ in range(lanes or 1)]
    while running:
        time.sleep(0.2)
        for lane in list(running):
            yield from lane.poll()
            if lane.has_ended():
                running.remove(lane)
            if lanes and lane.has_hung and lane.test:
                running.append(start(next(numbers)))
