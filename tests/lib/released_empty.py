#!/usr/bin/python3
"""Creates the state of a released cluster without mounts.  Tests start from it
to get that release's format.

    released_empty.py PROGRAM NAME

creates tests/state/NAME-empty.tar.xz, as released.py does.
"""

import os
import shutil

import acached
import released


def keep(program, top, how):
    """Leaves the state in top/kept/HOW."""
    cluster = acached.Cluster(str(top / how), program)
    try:
        cluster.key = str(top / how / "key")
        released.write_key(cluster.key)
        cluster.start(mountpoint=False)
        cluster.stop() if how == "stopped" else cluster.kill_tree()
        shutil.rmtree(os.path.join(cluster.state, "log"), True)
        os.renames(cluster.state, top / "kept" / how)
    finally:
        cluster.destroy()


if __name__ == "__main__":
    released.main(__doc__, keep, "-empty")
