#!/usr/bin/python3
"""Creates the state of a released cluster with a writable file:// mount.  Up to
release 0.8.0, it has no record of the storage's file system.

    released_export.py PROGRAM NAME

creates tests/state/NAME-export.tar.xz, as released.py does.
"""

import os
import shutil

import acached
import released

SUFFIX = "-export"
PATH = "/tmp/released-export"  # A test mounts its directory there.


def keep(program, top, how):
    """Leaves the state in top/kept/HOW."""
    cluster = acached.Cluster(str(top / how), program)
    os.makedirs(PATH, exist_ok=True)
    try:
        cluster.key = str(top / how / "key")
        released.write_key(cluster.key)
        cluster.start(mountpoint=False)
        cluster.fs("mount", "--writable", "/m", "file://" + PATH)
        cluster.stop() if how == "stopped" else cluster.kill_tree()
        shutil.rmtree(os.path.join(cluster.state, "log"), True)
        os.renames(cluster.state, top / "kept" / how)
    finally:
        cluster.destroy()


if __name__ == "__main__":
    released.main(__doc__, keep, SUFFIX)
