"""The wheel works after `pip install` alone, on a host without acached."""

import glob
import os
import re
import shutil
import subprocess
import sys

import pytest

import acached
import clients
import library
from readtree import read_whole

SOURCE = os.path.join(acached.TOP, "contrib", "python")

# Prints a file, and then the shared libraries that were loaded to read it.
READ = """
import sys, acached
mapped = lambda: {line.split()[-1] for line in open("/proc/self/maps")
                  if ".so" in line}
before = mapped()
print(acached.Cluster(state_dir=sys.argv[1]).read(sys.argv[2]).hex())
print(*mapped() - before)
"""


def run(*argv, **more):
    env = {key: value for key, value in os.environ.items()
           if key not in ("LIBACACHED", "LD_LIBRARY_PATH", "PYTHONPATH")}
    return subprocess.run(argv, env={**env, **more}, check=True, text=True,
                          stdout=subprocess.PIPE, timeout=1200).stdout


def pip_install(what, site):
    run(sys.executable, "-m", "pip", "--isolated", "install", "--no-index",
        "--no-build-isolation", "--no-cache-dir", "--target", site, what,
        PATH="/usr/bin:/bin", MAMBA_EXE="")  # without micromamba


def libraries_that_read(site, served, tree):
    """Reads a file with the package in `site`, and checks its bytes."""
    top, names = tree
    name = max(names, key=lambda n: os.path.getsize(os.path.join(top, n)))
    body, libraries = run(sys.executable, "-c", READ, served.cluster.state,
                          "/s3/" + name, PYTHONPATH=site).splitlines()
    same = bytes.fromhex(body) == read_whole(os.path.join(top, name))
    assert same
    return libraries.split()


@pytest.fixture(scope="module")
def site(program, tmp_path_factory):
    """The directory into which the wheel is installed."""
    clients.skip_without("auditwheel")
    top = tmp_path_factory.mktemp("wheel")
    run(os.path.join(SOURCE, "build-wheel"), library.beside(program), top)
    wheel, = glob.glob(str(top / "acached-*-py3-none-manylinux*.whl"))
    pip_install(wheel, top / "site")
    return str(top / "site")


def test_the_wheel_brings_every_library_except_libc(site, served, tree):
    loaded = libraries_that_read(site, served, tree)
    assert site + "/acached/libacached.so.0" in loaded
    assert any("/libuv" in path for path in loaded)
    assert [path for path in loaded if not path.startswith(site) and
            not re.search(r"/lib(nss_\w+|gcc_s)\.so", path)] == []


def test_the_wheel_names_its_licence(site):
    metadata, = glob.glob(site + "/acached-*.dist-info/METADATA")
    assert b"License: Apache-2.0" in read_whole(metadata)


@clients.needs_debian("torch")
def test_the_wheel_has_the_prefetching_sampler(site):
    assert run(clients.DEBIAN_PYTHON, "-c", """
from acached.torch import PrefetchSampler
print(*PrefetchSampler([2, 0, 1], lambda index: "/%d" % index))
""", PYTHONPATH=site) == "2 0 1\n"


@pytest.mark.long
@pytest.mark.timeout(1500)
def test_pip_builds_the_library_of_a_fresh_source_tree(served, tree, tmp_path):
    source = tmp_path / "source"
    shutil.copytree(acached.TOP, source, ignore=shutil.ignore_patterns(
        "Makefile", "config.status", "build", ".git", "*.[oa]", "*.so.*"))
    site = str(tmp_path / "site")
    pip_install(source / "contrib/python", site)
    assert site + "/acached/libacached.so.0" in libraries_that_read(
        site, served, tree)
