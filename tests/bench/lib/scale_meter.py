"""Measures what an event costs a master, from its metrics and its CPU clock."""

import collections
import re
import time

WINDOW_S = 0.5
LONGEST = 'acached_master_longest_turn_microseconds{clock="cpu"}'
TURNS = "acached_master_turn_cpu_seconds_bucket"
SERVED, MADE = "acached_rpc_calls_served_total", "acached_rpc_calls_made_total"
SENT, RECEIVED = ("acached_rpc_sent_bytes_total",
                  "acached_rpc_received_bytes_total")
# Calls that go on without any event, and those of the benchmark itself.
PERIODIC = {"heartbeat", "holds", "ping", "quorum", "raft", "renew", "trust",
            "replication"}


def cpu_seconds(pid):
    """Of all threads.  The clock's id is that of clock_getcpuclockid(3)."""
    return time.clock_gettime(~pid << 3 | 2)


class Sample:
    """The counters of a master at one moment, or zeros before it starts."""

    def __init__(self, node=None):
        self.metrics = node.metrics("master") if node else {}
        self.cpu_s = cpu_seconds(node.pid) if node else 0
        self.at = time.monotonic()


class Interval:
    """The difference between two samples."""

    def __init__(self, before, after):
        self.before, self.after = before, after
        self.seconds = after.at - before.at
        self.cpu_s = after.cpu_s - before.cpu_s

    def by_label(self, *names):
        found = collections.Counter()
        for key, value in self.after.metrics.items():
            m = re.match(r'(\w+){\w+="(.*)"}', key)
            if m and m[1] in names:
                found[m[2]] += int(value - self.before.metrics.get(key, 0))
        return found

    def total(self, *names):
        return sum(self.by_label(*names).values())

    def event_calls(self):
        """The calls served and made that are not periodic, by name."""
        return collections.Counter({
            name: n for name, n in self.by_label(SERVED, MADE).items()
            if n and name not in PERIODIC})

    def longest_ms(self):
        """The CPU time of the longest loop iteration.  It is exact if it is the
        longest since the start, and otherwise rounded up to a bucket."""
        longest = self.after.metrics[LONGEST]
        if longest > self.before.metrics.get(LONGEST, 0):
            return longest / 1000
        turns = self.by_label(TURNS)
        return min([longest / 1000, *(
            max(0.5, float(bound) * 1000) for bound, n in turns.items()
            if n == turns["+Inf"])])


def wait_until_quiet(node, idle, finished, limit_s):
    """Waits until finished() is true, and the master has then been about as
    busy as in the interval `idle` for a moment.  Returns whether that happened
    within `limit_s`."""
    end = time.monotonic() + limit_s
    busy = 1.5 * idle.cpu_s / idle.seconds + 0.05 if idle else 1
    while time.monotonic() < end:
        if not finished():
            time.sleep(WINDOW_S / 5)
            continue
        before = Sample(node)
        time.sleep(WINDOW_S)
        window = Interval(before, Sample(node))
        if not window.event_calls() and window.cpu_s < busy * window.seconds:
            return True
    return False


def costs(event, idle):
    """The columns of a row.  CPU time and bytes are those beyond `idle`."""
    share = event.seconds / idle.seconds if idle else 0

    def beyond_idle(of):
        return max(0.0, of(event) - (share * of(idle) if idle else 0))

    calls = event.event_calls()
    return {
        "s": event.seconds,
        "CPU s": beyond_idle(lambda i: i.cpu_s),
        "longest iteration ms": event.longest_ms(),
        "sent MB": beyond_idle(lambda i: i.total(SENT)) / 1e6,
        "received MB": beyond_idle(lambda i: i.total(RECEIVED)) / 1e6,
        "calls": sum(calls.values()),
        "most calls": names_of(calls),
    }


def names_of(calls):
    return ", ".join("%s %d" % c for c in calls.most_common(4) if c[1])
