"""Watches what may limit a pass: a system's threads, the S3 server, the disk.

A preload may fill a thread for a part of the pass only.  So the meter also
keeps each thread's busiest second."""

import collections
import threading
import time

from settle import BUSY_MS, disk_stat
from systems import cpu_of

TICK_S = 0.1  # between two samples of the requests in flight
TICKS = 10  # between two readings of the threads
LEAST_CPU_S = 0.05
S3, DISK = "S3", "disk"


class LoadMeter:
    """A context manager.  Afterwards, columns() has the results."""

    def __init__(self, world, system):
        self.world, self.system = world, system
        self.readings = []  # (time, {thread, S3 or DISK: busy seconds})
        self.in_flight = []
        self.requests = []  # at each reading
        self.ended = threading.Event()
        self.watcher = threading.Thread(target=self.watch)

    def __enter__(self):
        self.roles = self.system.roles()
        self.before = self.system.cpu()
        self.read()
        self.watcher.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.watcher.join()
        self.read()
        self.used = collections.Counter(self.system.cpu())
        self.used.subtract(self.before)

    def read(self):
        busy = self.system.thread_seconds(self.roles)
        busy[S3] = cpu_of(self.world.relay.process.pid)
        busy[DISK] = disk_stat(self.world.scratch, BUSY_MS) / 1000
        self.readings.append((time.monotonic(), busy))
        self.requests.append(sum(n for n, _ in
                                 self.world.relay.counts().values()))

    def watch(self):
        while not self.ended.wait(TICK_S):
            self.in_flight.append(self.world.relay.in_flight())
            if len(self.in_flight) % TICKS == 0:
                self.read()

    def percent(self, key):
        """How busy it was in the whole pass, and in its busiest second."""
        seen = [(at, busy[key]) for at, busy in self.readings if key in busy]
        steps = [(end - start, after - before) for (start, before), (end, after)
                 in zip(seen, seen[1:])]
        mean = sum(busy for _, busy in steps) / (self.readings[-1][0] -
                                                 self.readings[0][0])
        peak = max([mean, *(busy / seconds for seconds, busy in steps
                            if seconds >= TICK_S * TICKS)])
        return round(100 * mean), round(100 * peak)

    def busiest(self, role):
        threads = {key for _, busy in self.readings for key in busy
                   if key not in (S3, DISK) and key.role == role}
        thread = max(threads, key=self.percent)
        return "%s (%s) %d/%d" % (role, thread.name, *self.percent(thread))

    def timeline(self):
        """The requests to S3 in each second."""
        return [b - a for a, b in zip(self.requests, self.requests[1:])]

    def columns(self):
        roles = [role for role, seconds in self.used.most_common()
                 if role in self.roles.values() and seconds >= LEAST_CPU_S]
        return {"CPU s": ["%s %.1f" % (r, self.used[r]) for r in roles],
                "busiest thread %": list(map(self.busiest, roles)),
                "disk %": self.percent(DISK)[0],
                "S3 %": self.percent(S3)[0], "S3 peak %": self.percent(S3)[1],
                "requests": self.requests[-1] - self.requests[0],
                "most in flight": max(self.in_flight, default=0)}
