"""Steps the wall clock of one node's processes, using libfaketime."""

import glob
import os


class Clock:
    """Pass it as a node's `host`: processes started through `argv()` see this
    clock.  Only the time of day jumps; the monotonic clock is unaffected."""

    address = "127.0.0.1"

    def __init__(self, path):
        self.path = path
        self.jump(0)

    def jump(self, seconds):
        """Sets the offset from the machine's clock, effective immediately."""
        with open(self.path + ".new", "w") as f:
            f.write("%+d\n" % seconds)
        os.replace(self.path + ".new", self.path)

    def argv(self, argv):
        """Wraps `argv` to use this clock.  The PID does not change."""
        [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        return ["env", "LD_PRELOAD=" + library, "NO_FAKE_STAT=1",
                "FAKETIME_TIMESTAMP_FILE=" + self.path, "FAKETIME_NO_CACHE=1",
                "FAKETIME_DONT_FAKE_MONOTONIC=1"] + argv
