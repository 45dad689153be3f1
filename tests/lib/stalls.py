"""Runs a command in which acached's roles pause at random, to expose races.

    stalls.py COMMAND [ARGUMENT...]

A busy machine sometimes leaves a thread without CPU time between two steps,
and a busy disk delays a sync.  stalls.c makes both frequent.  The tests and
the commands keep their speed, because most races need a fast client and a slow
server.
"""

import os
import subprocess
import sys
import tempfile

import compilers
from process import tied

SOURCE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "stalls.c")


def main(argv):
    if not argv or argv[0] == "--help":
        print(__doc__.strip())
        return 0 if argv else 2
    with tempfile.NamedTemporaryFile(suffix=".so") as library:
        subprocess.run([*compilers.c23(), "-O2", "-shared", "-fPIC", "-o",
                        library.name, SOURCE], check=True)
        os.chmod(library.name, 0o755)  # Some roles run as other users.
        status = subprocess.call(
            tied(argv), env=dict(os.environ, LD_PRELOAD=library.name))
    return status if status >= 0 else 128 - status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
