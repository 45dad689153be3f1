"""Slow motion: the S3 server and acached's clock run several times more slowly
than real time, and the CPUs and the disk do not.

So a small machine shows what a system keeps in flight on a fast network.  It
shows nothing about the system's CPU cost.  All times are converted back."""

import collections
import os
import subprocess
import threading
import time

import compilers

SOURCE = os.path.join(os.path.dirname(os.path.abspath(__file__)),
                      "slow_clock.c")
LONGEST_RUN_S = 86400
SAMPLE_S = 0.01

Sample = collections.namedtuple("Sample", "at in_flight moved")


def environment(directory, factor):
    """The variables that slow a process down.  The library that does it is
    built in `directory`."""
    if factor == 1:
        return {}
    library = os.path.join(directory, "slow_clock.so")
    if not os.path.exists(library):
        subprocess.run([*compilers.c23(), "-O2", "-shared", "-fPIC", "-o",
                        library, SOURCE, "-ldl"], check=True)
        os.chmod(library, 0o755)
    return {"LD_PRELOAD": library, "SLOW_FACTOR": str(factor),
            "SLOW_UNTIL": str(int(time.monotonic()) + LONGEST_RUN_S)}


def machine_ticks():
    """The busy and the total time of all CPUs."""
    with open("/proc/stat") as f:
        ticks = [int(word) for word in f.readline().split()[1:9]]
    return sum(ticks) - ticks[3] - ticks[4], sum(ticks)


class Traffic:
    """Samples the requests in flight at a server (world.ModelPort) and the
    bytes that it has moved, for the duration of a `with` block."""

    def __init__(self, server):
        self.server, self.slow = server, server.model.slow
        self.samples, self.ended = [], threading.Event()
        self.thread = threading.Thread(target=self.watch, daemon=True)

    def __enter__(self):
        self.ticks = machine_ticks()
        self.sample()
        self.thread.start()
        return self

    def __exit__(self, *exception):
        self.ended.set()
        self.thread.join()
        self.sample()
        busy, total = (a - b for a, b in zip(machine_ticks(), self.ticks))
        self.busy = busy / max(1, total)

    def sample(self):
        self.samples.append(Sample(
            time.monotonic() / self.slow, self.server.in_flight(),
            self.server.counts()["get"][1] + self.server.uploaded()))

    def watch(self):
        while not self.ended.wait(SAMPLE_S * self.slow):
            self.sample()

    def moved(self):
        return self.samples[-1].moved - self.samples[0].moved

    def best_gbits(self, seconds):
        """The highest rate over any period of that length.  Nothing moves after
        the last sample."""
        best, end = 0, 0
        for first in self.samples:
            while end + 1 < len(self.samples) and \
                    self.samples[end + 1].at <= first.at + seconds:
                end += 1
            best = max(best, self.samples[end].moved - first.moved)
        return best * 8 / seconds / 1e9

    def columns(self):
        counts = [s.in_flight for s in self.samples]
        return {"MB moved": self.moved() / 1e6, "most in flight": max(counts),
                "mean in flight": sum(counts) / len(counts),
                "machine busy %": round(100 * self.busy)}
