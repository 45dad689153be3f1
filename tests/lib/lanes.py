"""Distributes the integration test modules over parallel pytest processes.

Each process, called a lane, collects all tests and repeatedly claims the
longest module that no other lane has claimed.  It claims a module by creating a
file in the directory given by --lanes.  tests/integration/durations lists the
run time of each module; an unlisted module counts as the longest.

Under tests/run each lane has its own PID namespace, so all processes that a
lane can see belong to its tests.  The lane writes the module's wall time and
CPU time into the claim file.
"""

import glob
import os
import time

DURATIONS = os.path.join(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))), "integration", "durations")
HEADING = """\
# Seconds of wall time and of CPU time that each module takes in its lane.
# tests/run starts the longest first, and leaves new figures in
# build/log/*-integration.durations.
"""


def read_durations(path=DURATIONS):
    """{module: seconds of wall time}"""
    with open(path) as f:
        rows = [line.split() for line in f if not line.startswith("#")]
    return {row[0]: float(row[1]) for row in rows}


def write_durations(directory, path):
    """Collects what the lanes have measured in `directory`."""
    with open(path, "w") as out:
        out.write(HEADING)
        for name in sorted(os.listdir(directory)):
            with open(os.path.join(directory, name)) as f:
                out.write(f.read())


def cpu_seconds():
    """The CPU time of all visible processes and their reaped children."""
    ticks = 0
    for path in glob.glob("/proc/[0-9]*/stat"):
        try:
            with open(path) as f:
                fields = f.read().rpartition(")")[2].split()
            ticks += sum(map(int, fields[11:15]))
        except OSError:
            pass
    return ticks / os.sysconf("SC_CLK_TCK")


def take(directory, items):
    """Claims one module at a time, and yields its name and its tests."""
    modules = {}
    for item in items:
        modules.setdefault(item.path.stem, []).append(item)
    seconds = read_durations()
    for name in sorted(modules, key=lambda n: -seconds.get(n, float("inf"))):
        try:
            open(os.path.join(directory, name), "x").close()
        except FileExistsError:
            continue
        yield name, modules[name]


def run_lane(directory, items):
    """Runs this lane's share of the collected tests."""
    for name, tests in take(directory, items):
        wall, cpu = time.monotonic(), cpu_seconds()
        # pytest keeps the fixtures that the next item shares.  After a module's
        # last test, those are the fixtures of the session.
        for item, following in zip(tests, [*tests[1:], tests[0].session]):
            item.config.hook.pytest_runtest_protocol(item=item,
                                                     nextitem=following)
        with open(os.path.join(directory, name), "w") as f:
            f.write("%-28s %4.0f %4.0f\n" % (
                name, time.monotonic() - wall, cpu_seconds() - cpu))
