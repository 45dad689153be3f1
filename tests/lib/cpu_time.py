"""A bound on the master's CPU time that holds on a busy or virtual machine."""

# The aim is 10 ms, but the bound applies to the longest of thousands of turns.
MAX_TURN_US = 50000
ATTEMPTS = 3


def longest_turn_us(cluster, clock):
    """The longest turn of the master's event loop, by "cpu" or "wall" clock."""
    (metrics,) = cluster.admin_json("metrics", "--target", "master").values()
    return metrics['acached_master_longest_turn_microseconds{clock="%s"}' %
                   clock]


def assert_short_turns(clusters, scenario):
    """Calls scenario(cluster), which starts the cluster, and asserts that no
    turn of its master took MAX_TURN_US of CPU time.

    A virtual machine charges a thread for pauses that it did not cause, such as
    page faults on the host.  They inflate one measurement, while slow code
    inflates all of them, so the scenario is repeated on a new cluster.  Its own
    assertions must hold each time."""
    longest = []
    for attempt in range(ATTEMPTS):
        cluster = clusters("c%d" % attempt)
        scenario(cluster)
        longest.append(longest_turn_us(cluster, "cpu"))
        if longest[-1] < MAX_TURN_US:
            return
        cluster.remove()
    raise AssertionError("the master's longest turns took %s us" % longest)
