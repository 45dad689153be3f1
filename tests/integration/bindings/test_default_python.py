"""The Python package in the current Python, which runs the tests."""

import os
import shutil
import subprocess
import sys

import acached
import library

# From Python 3.14 on, forkserver is the default way to start workers.
SCRIPT = """
import multiprocessing, pathlib
import acached

def read(cluster, path):
    with cluster.open(path) as file:
        return cluster.read(path), file.read()

if __name__ == "__main__":
    stored = {"/" + file.name: file.read_bytes()
              for file in pathlib.Path("storage").iterdir()}
    with acached.Cluster() as cluster:
        paths = ["/" + name for name in cluster.listdir("/")]
        assert dict(zip(paths, cluster.read_many(paths))) == stored
        with multiprocessing.get_context("forkserver").Pool(2) as pool:
            got = pool.starmap(read, [(cluster, path) for path in paths], 1)
            pool.close()
            pool.join()
    assert got == [(stored[path], stored[path]) for path in paths]
"""

# The sampler looks into running generators, which differ between Pythons.  This
# Python may have no PyTorch, and these samplers need none of it.
SAMPLER = """
import sys, types

torch = sys.modules["torch"] = types.ModuleType("torch")
data = sys.modules["torch.utils.data"] = types.ModuleType("data")
for name in ("BatchSampler", "Dataset", "RandomSampler", "Sampler", "Subset",
             "SubsetRandomSampler"):
    setattr(data, name, type(name, (list,), {}))
from acached.sampler import _rest_of_list

def indices(sequence):
    yield from sequence

for kind in list, tuple, lambda same: same:
    for source in indices(kind(range(4))), indices(indices(kind(range(4)))):
        assert next(source) == 0
        assert list(_rest_of_list(source)) == list(source) == [1, 2, 3]
"""


def test_the_sampler_sees_what_a_generator_will_yield():
    subprocess.run([sys.executable, "-BWerror", "-c", SAMPLER], check=True,
                   env=dict(os.environ,
                            PYTHONPATH=acached.TOP + "/contrib/python/src"))


def test_the_installed_package_works_in_forkserver_workers_without_warnings(
        program, cluster, tmp_path):
    shutil.copytree(acached.TOP + "/contrib/python", tmp_path / "source")
    subprocess.run(
        [sys.executable, "-m", "pip", "--isolated", "install", "--no-index",
         "--no-cache-dir", "--no-build-isolation", "--target", "site",
         "./source"], cwd=tmp_path, check=True,
        env=dict(os.environ, LIBACACHED=library.beside(program)))

    (tmp_path / "storage").mkdir()
    for size in 0, 1, 5000, 3 << 20:
        (tmp_path / "storage" / str(size)).write_bytes(os.urandom(size))
    cluster.start("--ufs", "file://%s/storage" % tmp_path, mountpoint=False)
    (tmp_path / "script.py").write_text(SCRIPT)
    done = subprocess.run(
        [sys.executable, "-Werror", "script.py"], cwd=tmp_path, text=True,
        stderr=subprocess.PIPE, env=dict(
            os.environ, PYTHONPATH="site",
            ACACHED_MASTER="unix:%s/master/sock" % cluster.state))
    assert done.returncode == 0 and not done.stderr, done.stderr
