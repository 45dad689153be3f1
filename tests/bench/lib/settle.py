"""Waits until earlier work no longer disturbs the next measurement."""

import os
import time

INTERVAL_S = 0.04
PATIENCE_S = 3
IDLE = 0.1  # the share of a core, or of the disk's time, that counts as idle

# Columns of /sys/dev/block/*/stat (Documentation/block/stat.rst of Linux).
IN_FLIGHT, BUSY_MS, FLUSHES = 8, 9, 15


def disk_stat(path, column):
    """A counter of the block device that holds `path`, or 0 without one."""
    device = os.stat(path).st_dev
    try:
        with open("/sys/dev/block/%d:%d/stat" % (os.major(device),
                                                 os.minor(device))) as f:
            return int(f.read().split()[column])
    except (OSError, IndexError):
        return 0


def is_idle(world, system):
    def busy_s():
        return (sum(system.cpu().values()),
                disk_stat(world.scratch, BUSY_MS) / 1000)

    before = busy_s()
    time.sleep(INTERVAL_S)
    return not disk_stat(world.scratch, IN_FLIGHT) and all(
        now - then <= IDLE * INTERVAL_S for now, then in zip(busy_s(), before))


def settle(world, system):
    """Writes all dirty pages, and waits until the system and the disk are idle.
    The disk stays busy after a sync while it discards the blocks of deleted
    files.  A tiny run does not wait, since other tests run beside it."""
    if world.size == "tiny":
        return
    os.sync()
    deadline = time.monotonic() + PATIENCE_S
    while not is_idle(world, system) and time.monotonic() < deadline:
        pass
