"""Looking at a tree: ls -lR, find and du, the first and the second time; and
at a larger one, of a local storage, that the master has listed before.  That
storage itself shows what the commands cost without acached."""

import os
import resource
import subprocess
import time

import many
from measure import in_turns, medians, pick, repeated, target, value
from systems import Acached, Native, find
from world import Problem, remove

TITLE = "Walking a directory tree: entries/s, CPU time per entry"
KEYS = ("case", "system")
COMMANDS = (("ls -lR", ("ls", "-lR")), ("find", ("find",)),
            ("du", ("du", "-al")))
LISTED_FILES = 100000
LISTED = "%s, first run, metadata preloaded, -o %s"
PROFILES = ("general", "dataset")


def run(argv, top):
    """The command's entries and time, as the reader has them.  What find and du
    print must have as many lines as there are entries."""
    began = time.monotonic()
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    p = subprocess.run([*argv, "."], cwd=top, stdout=subprocess.PIPE,
                       stderr=subprocess.PIPE, check=False, timeout=300,
                       env={**os.environ, "LC_ALL": "C"})
    seconds = time.monotonic() - began
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    if p.returncode:
        raise Problem("%s: %s" % (argv[0], p.stderr.decode()[-300:]))
    return {"operations": p.stdout.count(b"\n"), "seconds": seconds,
            "cpu": used.ru_utime + used.ru_stime - before.ru_utime -
            before.ru_stime}


def count(got, name, entries, dirs):
    """What ls prints besides entries is taken away."""
    n = got["operations"]
    if name == "ls -lR":  # "DIR:", "total N" and an empty line between
        n -= 3 * dirs - 1 - 1
    if n != entries:
        raise Problem("%s shows %d entries, not %d" % (name, n, entries))
    got["operations"] = n
    return got


def walk(world, rows, system, label, action, prepare=None):
    r = repeated(world, system, label, action, prepare)
    rows.append({"case": label, "system": system.name, **r})
    world.say("%s, %s: %.0f entries/s" % (system.name, label, r["per s"]))


def one_system(world, system, rows):
    data = world.tree(system.divisor)
    dirs = len({os.path.dirname(n) for n in data.names}) + 1  # "."
    for name, argv in COMMANDS:
        def action():
            return count(run(argv, system.top), name, len(data.names) + dirs,
                         dirs)

        if system.cold:
            walk(world, rows, system, name + ", first run", action,
                 lambda: system.start(data))
        else:
            system.start(data)
            action()
        walk(world, rows, system, name + ", second run", action)


def listed_tree(world, system, top, files, rows):
    dirs = len(os.listdir(top)) + 1
    system.start_with("--ufs", "file://" + top)
    system.cluster.fs("loadMetadata", "-R", "/")

    def restart(profile):
        system.stop()
        system.start_cluster("-o", profile)

    for name, argv in COMMANDS:
        def action(where):
            return count(run(argv, where), name, files + dirs, dirs)

        for profile in PROFILES:
            label = LISTED % (name, profile)
            walk(world, rows, system, label, lambda: action(system.top),
                 lambda: restart(profile))
            walk(world, rows, Native(world), label, lambda: action(top))


def bench(world):
    rows = []
    in_turns(world, find(world),
             lambda _, system: one_system(world, system, rows))
    top, files = world.path("listed"), min(LISTED_FILES, world.sizes.many)
    many.make(top, files)
    in_turns(world, [Acached(world)],
             lambda _, system: listed_tree(world, system, top, files, rows))
    remove(top)
    rows = medians(rows, KEYS)
    cases = ["ls -lR, second run"] + [
        LISTED % (name, p) for p in PROFILES for name, _ in COMMANDS]
    return rows, [target("entries/s", value(
        pick(rows, system="acached", case=case), "per s"), 100000, case=case)
        for case in cases]
