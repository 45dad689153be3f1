"""A linearizability checker for a grow-only set.

It checks that the adds and reads that clients observed could have happened in
one order, each between its call and its reply."""

import threading
import time


class History:
    """Records the adds and reads of many threads.  An add without a reply may
    take effect at any time after its call, or never."""

    def __init__(self):
        self.adds = []   # [item, begin, end or None]
        self.reads = []  # (begin, end, frozenset)
        self.lock = threading.Lock()

    def add(self, item, run):
        """`run()` adds the item, and raises if the outcome is unknown."""
        entry = [item, time.monotonic(), None]
        with self.lock:
            self.adds.append(entry)
        run()
        entry[2] = time.monotonic()

    def read(self, run):
        begin = time.monotonic()
        items = frozenset(run())
        with self.lock:
            self.reads.append((begin, time.monotonic(), items))

    def faults(self):
        """Descriptions of all violations; empty if linearizable."""
        wrong = []
        for item, begin, end in self.adds:
            for r_begin, r_end, items in self.reads:
                if end and end < r_begin and item not in items:
                    wrong.append("%s was acknowledged %.3f s before a read "
                                 "that lacks it" % (item, r_begin - end))
                if begin > r_end and item in items:
                    wrong.append("%s was read before it was written" % item)
        known = {item for item, _, _ in self.adds}
        order = sorted(self.reads, key=lambda r: len(r[2]))
        for a, b in zip(order, order[1:]):
            if not a[2] <= b[2]:
                wrong.append("two reads saw different orders: %s and %s" % (
                    sorted(a[2] - b[2]), sorted(b[2] - a[2])))
        most, by_end = frozenset(), sorted(self.reads, key=lambda r: r[1])
        for begin, _, items in sorted(self.reads):
            while by_end and by_end[0][1] < begin:
                most = max(most, by_end.pop(0)[2], key=len)
            if not most <= items:
                wrong.append("a read lacks what an earlier one had: %s" %
                             sorted(most - items))
        wrong += ["%s was never written" % i for _, _, items in self.reads
                  for i in items - known]
        return wrong
