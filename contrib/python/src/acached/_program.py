"""Finds the acached binary."""

import os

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
    raise FileNotFoundError(
        "this package was built without the command, which needs "
        "micromamba and access to conda-forge. Put micromamba into your "
        "PATH, and repeat `pip install` with `--force-reinstall "
        "--no-cache-dir -v`; or install the wheel of `make bundle`.")
