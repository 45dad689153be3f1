"""The build backend that pip calls (PEP 517).

With micromamba it builds the bundle's wheel, which has the acached command.
Otherwise, or if $LIBACACHED is set, setup.py builds the package alone.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from setuptools import build_meta

BUILD = Path(__file__).resolve().parent.parent / "bundle" / "make-bundle"


def build_wheel(wheel_directory: str, config_settings: Any = None,
                metadata_directory: str | None = None) -> str:
    if "LIBACACHED" not in os.environ and BUILD.exists():
        with tempfile.TemporaryDirectory() as scratch:
            if subprocess.call([BUILD, scratch]) == 0:
                wheel, = Path(scratch).glob("*.whl")
                shutil.copy(wheel, wheel_directory)
                return wheel.name
        print("warning: the package will lack the acached command",
              file=sys.stderr)
    return build_meta.build_wheel(wheel_directory, config_settings)


def __getattr__(hook: str) -> Any:
    """The other hooks are setuptools'.  A wheel's metadata is known only after
    the build, so that optional hook is missing."""
    if hook == "prepare_metadata_for_build_wheel":
        raise AttributeError(hook)
    return getattr(build_meta, hook)
