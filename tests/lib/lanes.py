"""Shares the integration test modules among several pytest processes.

Each process, a lane, collects all tests and takes the longest module that no
other lane has taken.  A lane takes a module by creating a file in the directory
that --lanes names.  tests/integration/durations has the length of each module;
a module that it lacks counts as the longest.

The lanes of tests/run have a PID namespace each, so the CPU time of all
processes that a lane sees is that of its tests.  The lane writes both times
into the file of the module.
"""

import glob
import os
import time

DURATIONS = os.path.join(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))), "integration", "durations")
HEADING = """\
# Seconds of wall time and of CPU time that each module takes in its lane.
# tests/run starts the longest first, and leaves new figures in
# build/log/durations.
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
    """Yields (module, test), taking each module when its first test is due."""
    modules = {}
    for item in items:
        modules.setdefault(item.path.stem, []).append(item)
    seconds = read_durations()
    for name in sorted(modules, key=lambda n: -seconds.get(n, float("inf"))):
        try:
            open(os.path.join(directory, name), "x").close()
        except FileExistsError:
            continue
        for item in modules[name]:
            yield name, item


def run_lane(directory, items):
    """Runs this lane's share of the collected tests."""
    taken = take(directory, items)
    name, item = next(taken, (None, None))
    wall, cpu = time.monotonic(), cpu_seconds()
    while item:
        # pytest needs the next test, to know which fixtures to keep.
        next_name, next_item = next(taken, (None, None))
        item.config.hook.pytest_runtest_protocol(item=item, nextitem=next_item)
        if next_name != name:
            with open(os.path.join(directory, name), "w") as f:
                f.write("%-28s %4.0f %4.0f\n" % (
                    name, time.monotonic() - wall, cpu_seconds() - cpu))
            wall, cpu = time.monotonic(), cpu_seconds()
        name, item = next_name, next_item
