#!/usr/bin/python3
"""Models many hosts reading one file at once, to compare broadcast topologies.

Every host sends and receives at the same rate.  A host requests one range after
another, in parts, and forwards each part as soon as it has arrived.  For each
topology, prints the time until the last host has the file, relative to the time
that a single host would need.
"""

import heapq
import itertools
import random

MIB = 1 << 20
RATE = 2.5e6
FILE, RANGE = 32 * MIB, 4 * MIB

# Chooses the source of a range from the hosts that have already requested it.
# The first of these is the home worker.
WHOM = {
    "the home": lambda sent, chance: sent[0],
    "a binary tree": lambda sent, chance: sent[(len(sent) - 1) // 2],
    "any": lambda sent, chance: chance.choice(sent),
    "the last": lambda sent, chance: sent[-1],
}


def last_has_it(hosts, whom, part):
    chance, number = random.Random(1), itertools.count()
    parts, took = RANGE // part, part / RATE
    sends, gets = [0.0] * hosts, [0.0] * hosts  # busy until then
    # Host 0 is the home worker, and reads the file from the storage.
    here = {(0, at): (at + 1) * took for at in range(FILE // part)}
    sent = [[0] for _ in range(FILE // RANGE)]
    waiting, events, end = {}, [], 0

    def ask(now, host, at, other):
        if at % parts == 0:
            if at == FILE // part:
                return
            other = whom(sent[at // parts], chance)
            sent[at // parts].append(host)
        heapq.heappush(events, (now, next(number), host, at, other))

    for host in range(1, hosts):
        ask(chance.random() / 2, host, 0, None)
    while events:
        now, _, host, at, other = heapq.heappop(events)
        if (other, at) not in here:
            waiting.setdefault((other, at), []).append(host)
            continue
        sends[other] = max(now, sends[other], here[other, at]) + took
        gets[host] = max(gets[host] + took, sends[other])
        here[host, at] = end = gets[host]
        ask(end, host, at + 1, other)
        for follower in waiting.pop((host, at), []):
            ask_again = (end, next(number), follower, at, host)
            heapq.heappush(events, ask_again)
    return max(here.values()) / (FILE / RATE)


if __name__ == "__main__":
    for hosts in (16, 64):
        for name, whom in WHOM.items():
            print("%d hosts, each asks %-13s" % (hosts, name), "  ".join(
                "%4d KiB %5.2f" % (part >> 10, last_has_it(hosts, whom, part))
                for part in (RANGE, MIB, MIB // 8)))
