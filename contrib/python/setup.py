"""Adds libacached to the Python package; pyproject.toml has the rest.

The package gets the library that $LIBACACHED names.  If that variable is not
set, it gets the library of the surrounding source tree, which is built if
necessary.  If the variable is empty, or the library cannot be built, the
package has no library of its own and uses the system's.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

TOP = Path(__file__).resolve().parent.parent.parent
SONAME = "libacached.so.0"


def build_library(version: str, scratch: Path) -> Path:
    """Builds the source tree's library, and returns its path."""
    name = "libacached.so." + version
    # A tree that is configured in place cannot be built anywhere else.
    directory = TOP if (TOP / "Makefile").exists() else scratch
    if directory == scratch:
        if not (TOP / "configure").exists():
            subprocess.run(["autoreconf", "--install"], cwd=TOP, check=True)
        subprocess.run([TOP / "configure"], cwd=scratch, check=True)
    subprocess.run(["make", f"-j{os.cpu_count() or 1}", name], cwd=directory,
                   check=True)
    return directory / name


def find_library(version: str, scratch: Path) -> Path | None:
    given = os.environ.get("LIBACACHED")
    if given is not None:
        return Path(given) if given else None
    if not (TOP / "configure.ac").exists():
        return None
    try:
        return build_library(version, scratch)
    except (OSError, subprocess.CalledProcessError) as e:
        print(f"warning: cannot build libacached ({e}); the package will use "
              "the system's library", file=sys.stderr)
        return None


class BuildWithLibrary(build_py):
    def run(self) -> None:
        if "LIBACACHED" not in os.environ and not shutil.which("acached"):
            # pip hides our warnings, so let the command say why it is missing.
            self.distribution.entry_points["console_scripts"] = [
                "acached = acached.__main__:main"]
        super().run()
        if getattr(self, "editable_mode", False):
            return  # `pip install -e` uses the system's library.
        target = Path(self.build_lib, "acached", SONAME)
        target.unlink(missing_ok=True)  # left by an earlier build
        with tempfile.TemporaryDirectory() as scratch:
            library = find_library(self.distribution.get_version(),
                                   Path(scratch))
            if library:
                shutil.copy(library, target)
                # The wheel now fits one platform, but still any Python.
                wheel = self.distribution.get_command_obj("bdist_wheel")
                wheel.plat_name = sysconfig.get_platform()
                wheel.plat_name_supplied = True


setup(license="Apache-2.0", cmdclass={"build_py": BuildWithLibrary})
