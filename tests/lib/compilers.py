"""The compiler for our C files, which Debian 12's `cc` is too old for."""

import functools
import pathlib
import subprocess
import sys

FINDER = pathlib.Path(__file__).resolve().parents[2] / "contrib/find-compiler"


@functools.cache
def find():
    """Returns $CC or the compiler that configure would choose.  Exits with a
    message if that is no C23 compiler."""
    done = subprocess.run([FINDER], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(done.stderr.strip())
    return done.stdout.strip()


def c23():
    """The start of a command that compiles C23."""
    return [*find().split(), "-std=gnu23"]
