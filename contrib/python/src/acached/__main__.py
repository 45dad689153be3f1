"""The `acached` command that pip installs, and `python -m acached`."""

from __future__ import annotations

import os
import signal
import sys

from ._program import find_program


def main() -> None:
    try:
        program = find_program()
    except FileNotFoundError as e:
        sys.exit(f"acached: {e}")
    # The binary behaves differently if a link to it is named alluxio.
    name = program if __name__ == "__main__" else sys.argv[0]
    # Undo Python's start, which the command of `acached run` would inherit:
    # it ignores two signals, and may set LC_CTYPE.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
    try:
        with open("/proc/self/environ", "rb") as file:
            entries = [e.partition(b"=") for e in file.read().split(b"\0")]
        os.execve(program, [name, *sys.argv[1:]],
                  {key: value for key, _, value in entries if key})
    except OSError as e:
        sys.exit(f"acached: cannot start: {e}")


if __name__ == "__main__":
    main()
