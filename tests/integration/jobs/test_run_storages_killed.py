"""A job trains, saves, is killed and resumes, on each kind of storage but S3,
which test_run_killed.py covers.  The full suite adds real servers."""

import contextlib
import hashlib
import random
import sys

import pytest
import resumable_job
import storages
from counting_storages import COUNTING
from storages.azure import Azure
from storages.gcs import FakeGcsServer
from storages.hdfs import Hdfs
from test_run import Job
from test_run_killed import kill_marked

import acached

REAL = {"Azurite": Azure, "fake-gcs-server": FakeGcsServer, "Hadoop": Hdfs}
SAMPLES = [random.Random(n).randbytes(size)
           for n, size in enumerate([1, 9 << 20] + [30000] * 20)]
SAVE_BYTES = 34 << 20  # Every object store takes this in parts.
TRAIN = """
test $(ls data/train | wc -l) = %d
(cd data/train; ls | shuf | sed 's/.*/&  &/' | md5sum -c --quiet)
mkdir -p data/out
"$@"
""" % len(SAMPLES)


@pytest.fixture(params=[*COUNTING, *(
    pytest.param(name, marks=pytest.mark.full) for name in REAL)])
def mount(request, workdir):
    with contextlib.ExitStack() as stack:
        if cls := REAL.get(request.param):
            if cls.missing():
                pytest.skip("needs contrib/install-deps --test")
            server = stack.enter_context(storages.running(cls))
            mount = server.writable("job", server.port)
        else:
            server = COUNTING[request.param](workdir)
            stack.callback(server.close)
            mount = server.mount._replace(uri=server.mount.uri + "/job")
        for data in SAMPLES:
            server.put("job/train/" + hashlib.md5(data).hexdigest(), data)
        yield mount


@pytest.mark.parametrize("layout", ["pointer", pytest.param(
    "highest", marks=pytest.mark.full)])
def test_a_killed_job_resumes(cluster, mount, layout):
    job = Job(cluster)
    job.storage = ["--ufs", *mount.words()]

    def run(name, node, last, is_killed=False):
        """Saves up to step `last`, and returns the step that it resumed."""
        control = job.dir / name
        control.mkdir()
        job.env[acached.MARK] = mark = "%s/%s/" % (cluster.mark, name)
        task = job.start(
            ["sh", "-ec", TRAIN + "read line" * is_killed, "sh", sys.executable,
             resumable_job.__file__, "data/out", control, layout, "0", "1",
             str(last), "0", str(SAVE_BYTES)],
            "--cache-dir", node, "--cache-size=500M")
        if is_killed:
            acached.wait_for("the save", lambda: task.poll() is not None or (
                control / ("cleaned-%d" % last)).exists(), 120)
            assert task.poll() is None, task.communicate()
            kill_marked(mark)
            acached.clear_mounts(cluster.dir)
            task.communicate()
        else:
            job.finish(task)
        found, = control.glob("found-*")
        return int(found.name.removeprefix("found-"))

    assert run("first", "node1", 2, is_killed=True) == 0
    assert run("same node", "node1", 3, is_killed=True) == 2
    # The lost node may have had the only replica of its newest save.
    assert run("other node", "node2", 4) in (2, 3)
    assert run("evaluation", "node3", 0) == 4
