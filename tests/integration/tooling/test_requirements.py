"""What the build asks of a system, and what it says to one that lacks it."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

import acached

TOP = Path(acached.TOP)


def test_the_source_names_no_enum_that_libraft_0_22_0_lacks():
    named = re.compile(r"enum raft_\w+")
    for path in [*TOP.glob("src/**/*.c"), *TOP.glob("tests/**/*.[ch]")]:
        assert not named.findall(path.read_text()), path


def test_each_library_has_the_same_oldest_version_in_the_rpm():
    needs = re.findall(r"^ACACHED_NEED\(\[\w+\], \[(\S+?)\]?(?:,| >= ([\d.]+))",
                       (TOP / "configure.ac").read_text(), re.M)
    spec = (TOP / "contrib/rpm/acached.spec").read_text()
    assert len(needs) > 10
    for name, version in needs:
        assert version and f"pkgconfig({name}) >= {version}\n" in spec, name


@pytest.mark.parametrize("uid, programs", [
    (0, []), (1000, ["apt-get", "dpkg-query"])], ids=["system", "account"])
def test_a_refusal_of_install_deps_names_the_bundle(tmp_path, uid, programs):
    for name in ("dirname", "sort"):
        os.symlink(shutil.which(name), tmp_path / name)
    for name in ("id", *programs):
        (tmp_path / name).write_text(f"#!/bin/sh\necho {uid}\n")
        (tmp_path / name).chmod(0o755)
    done = subprocess.run([shutil.which("bash"), TOP / "contrib/install-deps"],
                          env={"PATH": str(tmp_path)}, capture_output=True,
                          text=True)
    assert done.returncode == 1 and "make-bundle" in done.stderr, done.stderr
