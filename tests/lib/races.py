"""Runs file operations in concurrent processes and collects their outcomes."""

import collections
import errno
import itertools
import multiprocessing
import os

from fileio import put

fork = multiprocessing.get_context("fork")


class OwnPidNamespace:
    """A `host` for fuse_node() to which the tests' requests appear with PID
    0."""
    address = "127.0.0.1"

    @staticmethod
    def argv(argv):
        return ["unshare", "--pid", "--fork", "--kill-child", *argv]


def repeat(action, directory, rounds, leaders, results):
    seen = collections.Counter()
    try:
        for i in range(rounds) if rounds else itertools.count():
            if not rounds and i and not leaders.value:
                break
            try:
                seen[action(directory, i) or "ok"] += 1
            except OSError as e:
                seen["%s: %s" % (action.__name__,
                                 errno.errorcode[e.errno])] += 1
    except Exception as e:
        seen[repr(e)] += 1
    with leaders.get_lock():
        leaders.value -= bool(rounds)
    results.put(seen)


def race(*runners):
    """Runs each (action, directory, rounds) in its own process.  Runners with 0
    rounds continue until the others finish.  Returns the set of outcomes: "ok",
    an action's return value, or "action: ERRNO"."""
    leaders = fork.Value("i", sum(bool(r[2]) for r in runners))
    results = fork.Queue()
    processes = [fork.Process(target=repeat, args=(*r, leaders, results))
                 for r in runners]
    for p in processes:
        p.start()
    try:
        seen = sum((results.get(timeout=240) for _ in processes),
                   collections.Counter())
    finally:
        for p in processes:
            p.kill()
            p.join()
    print(dict(seen))
    return set(seen)


def content(i):
    """Content whose length can be derived from its first byte."""
    return bytes([i % 251]) * (1000 + i % 251 * 400)


def save(directory, i):
    temporary = "%s/tmp%d" % (directory, os.getpid())
    put(temporary, content(i))
    os.replace(temporary, directory + "/f")
