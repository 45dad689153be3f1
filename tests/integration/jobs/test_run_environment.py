"""`acached run` with the resource limits and proxy variables of a site."""

import os
import resource
import subprocess
import sys

import pytest

import acached
from tinyproxy import tinyproxy

GIB = 1 << 30
SPACE, SIZE = resource.RLIMIT_AS, resource.RLIMIT_FSIZE
# The threads and malloc arenas of a host with 64 cores.
MANY_CORES = ("--set", "fuse.loops=64", "--set", "worker.loops=64")

WRITE_MANY = """
import os
files = [open("data/%d" % i, "wb", buffering=0) for i in range(200)]
for f in files:
    f.write(f.name.encode())
for f in files:
    f.close()
print(open("data/file").read())
"""


def run(cluster, *argv, limits=(), **env):
    def set_limits():
        for which, limit in dict(limits).items():
            resource.setrlimit(which, (limit, limit))

    plain = {k: v for k, v in cluster.env(HOME=cluster.dir).items()
             if not k.startswith("SLURM_") and not k.lower().endswith("_proxy")}
    return subprocess.run(
        [os.path.abspath(cluster.program), "run", "--cache-dir", "cache",
         *argv], cwd=cluster.dir, env={**plain, **env}, preexec_fn=set_limits,
        text=True, capture_output=True, timeout=240, check=False)


@pytest.fixture
def source(cluster, tmp_path):
    (tmp_path / "file").write_text("hello")
    return tmp_path


def test_it_works_with_16_gib_of_each(cluster, source):
    done = run(cluster, "--ufs", source, *MANY_CORES, "data", "--",
               sys.executable, "-c", WRITE_MANY,
               limits={SPACE: 16 * GIB, SIZE: 16 * GIB,
                       resource.RLIMIT_STACK: GIB},
               MALLOC_ARENA_MAX="512")
    assert (done.returncode, done.stdout) == (0, "hello\n"), done.stderr
    for i in range(200):
        assert (source / str(i)).read_text() == "data/%d" % i


def test_several_storages_work_with_16_gib_of_each(cluster, source,
                                                   tmp_path_factory):
    """The command gets the limits as they were."""
    out = tmp_path_factory.mktemp("out")
    done = run(cluster, "--ufs", source, "in", "-o", "dataset", "--ufs", out,
               "out", "--", "sh", "-ec", "cp in/file out; ulimit -s",
               limits={SPACE: 16 * GIB, SIZE: 16 * GIB,
                       resource.RLIMIT_STACK: GIB})
    assert (done.returncode, done.stdout) == (0, "1048576\n"), done.stderr
    assert (out / "file").read_text() == "hello"


def test_a_file_above_the_size_limit_is_read(cluster, source):
    with open(source / "large", "wb") as f:
        f.seek(17 * GIB)
        f.write(b"end")
    done = run(cluster, "--ufs", source, "data", "--", "sh", "-ec",
               "tail -c3 data/large; cp data/file data/copy",
               limits={SIZE: 16 * GIB})
    assert (done.returncode, done.stdout) == (0, "end"), done.stderr
    assert (source / "copy").read_text() == "hello"


@pytest.mark.parametrize("which, limit, name", [
    (SPACE, GIB, "ulimit -v"), (SPACE, GIB // 4, "ulimit -v"),
    (SIZE, GIB // 2, "ulimit -f"), (SIZE, 1 << 20, "ulimit -f")])
def test_a_limit_that_is_too_low_is_named(cluster, source, which, limit, name):
    done = run(cluster, "--ufs", source, "data", "--", "true",
               limits={which: limit})
    assert done.returncode == 125 and name in done.stderr, done.stderr


@pytest.fixture
def cat(cluster, bucket):
    """cat(VARIABLE=VALUE...) runs a job that reads a file from S3."""
    def read(endpoint=bucket.proxy.endpoint, **env):
        return run(cluster, "--ufs", bucket.uri, *acached.s3_options(endpoint),
                   "--option=s3.attempts=1", "data", "--", "cat", "data/file",
                   **env)
    bucket.put("file", b"hello")
    return read


SOCKS = "socks5h://ann:hush@127.0.0.1:9"


@pytest.mark.parametrize("env", [
    {"https_proxy": SOCKS}, {"all_proxy": SOCKS},
    {"http_proxy": SOCKS, "no_proxy": "127.0.0.1"}], ids="+".join)
def test_an_unused_proxy_stops_nothing(cat, env):
    done = cat(**env)
    assert (done.returncode, done.stdout) == (0, "hello"), done.stderr


@pytest.mark.parametrize("name", ["http_proxy", "ALL_PROXY"])
def test_a_proxy_of_no_use_is_named(cat, name):
    done = cat("http://127.0.0.1:9", **{name: SOCKS})
    assert done.returncode == 125
    assert name + " does not name an HTTP proxy" in done.stderr
    assert "hush" not in done.stderr


def test_all_proxy_is_used(cat):
    with tinyproxy("BasicAuth ann hush") as proxy:
        assert "(407)" in cat(all_proxy=proxy.url).stderr
        done = cat(all_proxy=proxy.url.replace("//", "//ann:hush@"))
    assert (done.returncode, done.stdout) == (0, "hello"), done.stderr
