"""The `acached` command that pip installs, and `python -m acached`."""

from __future__ import annotations

import os
import signal
import sys

BUNDLED = os.path.join(os.path.dirname(__file__), "bundle", "bin", "acached")


def find_program() -> str:
    """The package's own binary, or else one in PATH, which also has us."""
    for path in BUNDLED, *(os.path.join(directory, "acached")
                           for directory in os.get_exec_path()):
        try:
            with open(path, "rb") as file:
                if file.read(4) == b"\x7fELF":
                    return path
        except OSError:
            continue
    sys.exit("acached: this package was built without the command, which needs "
             "micromamba and access to conda-forge. Put micromamba into your "
             "PATH, and repeat `pip install` with `--force-reinstall "
             "--no-cache-dir -v`; or install the wheel of `make bundle`.")


def main() -> None:
    program = find_program()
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
