"""A job trains and rotates checkpoints on four hosts, while hosts vanish with
their disks and new ones join.  After the mount, the only command that runs is
`admin report`.

CHURN_SEED chooses the victims, the moments, and how each checkpoint is saved.
"""

import collections
import concurrent.futures
import itertools
import os
import random
import re
import shutil

import pytest
from fileio import get, noise, put
from spot import SpotCluster

SEED = int(os.environ.get("CHURN_SEED", 1))
RANKS = 4
SAMPLES, SAMPLE_BYTES = 16, 20000
# The default is too long for a test that waits for health to return.
FORGET = "--set=master.forget-workers-after=10s"


class Checkpoint(collections.namedtuple("Checkpoint", "step attempt size")):
    """A job that resumes from an older step saves the same names again.
    `attempt` makes their contents differ."""

    @classmethod
    def parse(cls, text):
        return cls(*map(int, text.split()))

    def text(self):
        return b"%d %d %d" % self

    def directory(self):
        return "run/step%d" % self.step

    def shard(self, rank):
        return noise(1000, "%d %d" % (self.attempt, rank)) * self.size

    def verify(self, read):
        for rank in range(RANKS):
            path = "%s/shard%d" % (self.directory(), rank)
            same = read(path) == self.shard(rank)
            assert same, "%s is missing or wrong in %s" % (path, self)
        assert read(self.directory() + "/_SUCCESS") == self.text(), self
        return self


def load_latest(read):
    return Checkpoint.parse(read("run/latest")).verify(read)


class Job:
    def __init__(self, spot):
        self.spot, self.bucket = spot, spot.bucket
        self.random = random.Random(SEED)
        self.attempts = itertools.count(1)
        self.latest = self.stored = Checkpoint(0, 0, 0)
        self.marked = set()  # the checkpoints with a marker in the bucket
        self.acknowledged = {}  # path: content
        self.has_restarted = False

        for i in range(SAMPLES):
            self.bucket.request("PUT", "/%s/data/%d" % (self.bucket.name, i),
                                noise(SAMPLE_BYTES, i))
        os.mkdir(self.at("run"))
        self.train()
        spot.wait("the first checkpoint", lambda: self.bucket.get("run/latest"))
        with self.bucket.lock:
            self.bucket.check = self.check_bucket
            self.check_bucket()

    def check_bucket(self):
        stored = load_latest(self.bucket.get)
        assert stored.attempt >= self.stored.attempt
        self.stored = stored
        # Only new markers count: rmtree may remove a marker after its data.
        marked = {Checkpoint.parse(self.bucket.get(key))
                  for key in self.bucket.keys("run/step")
                  if key.endswith("/_SUCCESS")}
        for new in marked - self.marked:
            if new.attempt > stored.attempt:
                new.verify(self.bucket.get)
        self.marked = marked

    def wait_stored(self):
        self.spot.wait("the bucket has %s" % (self.latest,),
                       lambda: self.stored == self.latest)

    # File operations, which keep `acknowledged` up to date.

    def at(self, path, rank=0):
        return self.spot.hosts[rank % len(self.spot.hosts)].at(path)

    def write(self, path, content, rank=0):
        put(self.at(path, rank), content)
        self.acknowledged[path] = content

    def pop_below(self, top):
        return {path[len(top):]: self.acknowledged.pop(path)
                for path in list(self.acknowledged)
                if (path + "/").startswith(top + "/")}

    def rename(self, old, new):
        os.rename(self.at(old), self.at(new))
        for rest, content in self.pop_below(old).items():
            self.acknowledged[new + rest] = content

    def remove_other_checkpoints(self):
        def on_error(_, name, error):
            """Recovery may remove older files at any time."""
            if error[0] is not FileNotFoundError or not self.has_restarted or \
                    os.path.relpath(name, self.at("")) in self.acknowledged:
                raise error[1]

        for path in ("run/" + name for name in os.listdir(self.at("run"))):
            if re.fullmatch(r"run/(tmp|step\d+)", path) and \
                    path != self.latest.directory():
                shutil.rmtree(self.at(path), onerror=on_error)
                self.pop_below(path)

    def verify_acknowledged(self, read):
        assert not [path for path, content in self.acknowledged.items()
                    if read(path) != content]

    # Training.

    def next_checkpoint(self):
        return Checkpoint(self.latest.step + 1, next(self.attempts),
                          self.random.choice((3, 200, 1100)))

    def save(self, new):
        """Yields at each moment at which the job may be killed."""
        directory = self.random.choice(("run/tmp", new.directory()))
        pointer = self.random.choice(("run/latest.tmp", "run/latest"))
        os.mkdir(self.at(directory))
        for rank in self.random.sample(range(RANKS), RANKS):
            self.write("%s/shard%d" % (directory, rank), new.shard(rank), rank)
        yield
        self.write(directory + "/_SUCCESS", new.text())
        self.rename(directory, new.directory())
        yield
        self.write(pointer, new.text())
        self.rename(pointer, "run/latest")
        self.latest = new
        yield
        self.remove_other_checkpoints()

    def train(self):
        for rank, i in enumerate(self.random.sample(range(SAMPLES), RANKS)):
            same = get(self.at("data/%d" % i, rank)) == noise(SAMPLE_BYTES, i)
            assert same
        self.remove_other_checkpoints()
        list(self.save(self.next_checkpoint()))

    def lose_host_while_saving(self):
        """The victim's shard has not reached the bucket."""
        new, rank = self.next_checkpoint(), self.random.randrange(RANKS)
        shard = new.shard(rank)
        self.bucket.hold(lambda _, body: body == shard)
        list(itertools.islice(self.save(new), self.random.randint(1, 6)))
        if self.random.random() < 0.5:
            self.spot.wait("the upload has begun", lambda: self.bucket.held)
        self.spot.lose(self.spot.hosts[rank])

    def add_host(self):
        host = self.spot.new_host()
        self.spot.hosts.insert(self.random.randrange(RANKS), host)
        return host

    def finish(self):
        self.wait_stored()
        self.spot.wait("old checkpoints are removed", lambda: all(
            key.startswith(self.latest.directory() + "/")
            for key in self.bucket.keys("run/step")))
        self.verify_acknowledged(self.bucket.get)
        self.spot.wait("health returns", lambda: self.spot.cluster.report()[
            "health"]["verdict"] == "healthy")


def reader_on(host):
    return lambda path: get(host.at(path))


def churn_with_defaults(cluster, s3_server, losses):
    """The job goes on at once, and loses nothing."""
    with SpotCluster(cluster, s3_server, "defaults", RANKS, [FORGET]) as spot:
        job = Job(spot)
        os.mkdir(job.at("results"))
        for loss in range(losses):
            for rank in range(RANKS):
                path = "results/%d-%d" % (loss, rank)
                job.write(path, noise(100, path), rank)
            job.lose_host_while_saving()
            job.verify_acknowledged(reader_on(job.random.choice(spot.hosts)))
            job.train()
            job.verify_acknowledged(reader_on(job.add_host()))
            job.train()
            spot.wait_members()
            spot.wait("the replicas are restored",
                      lambda: cluster.report()["numbers"]["replicas_restored"])
        job.finish()


def resume(job, host):
    """Restarts the job until it can load a checkpoint, as a scheduler does."""
    def load():
        try:
            return load_latest(reader_on(host))
        except OSError:
            return None

    job.latest = job.spot.wait("the job resumes", load)
    job.acknowledged = {}
    job.has_restarted = True


def churn_with_one_replica(cluster, s3_server, losses):
    """The job loses only the checkpoint that it was saving."""
    with SpotCluster(cluster, s3_server, "single", RANKS,
                     [FORGET, "--set=replication.durable=1"],
                     ["--option", "acached.recover=auto"]) as spot:
        job = Job(spot)
        for _ in range(losses):
            stored = job.stored
            job.lose_host_while_saving()
            host = job.add_host()
            spot.wait_members()
            resume(job, host)
            assert job.latest.attempt >= stored.attempt
            job.train()
            job.wait_stored()
        job.finish()


@pytest.mark.parametrize("losses", [
    pytest.param(10, marks=pytest.mark.timeout(600)),
    pytest.param(100, marks=[pytest.mark.long, pytest.mark.timeout(3600)])])
def test_a_job_outlives_its_nodes(clusters, s3_server, losses):
    """Both clusters mostly wait for failure detection, so they run together."""
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        runs = [pool.submit(churn, clusters(name), s3_server, losses)
                for name, churn in (("defaults", churn_with_defaults),
                                    ("single", churn_with_one_replica))]
        for run in runs:
            run.result()
