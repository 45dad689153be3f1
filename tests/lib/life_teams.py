"""The teams' jobs in test_life.py, and a model of the files that they see.

A wrong byte, a wrong name or a right that a user must not have fails the test
at any time.  An operation that ends with an error is only recorded, because a
fault may cause that.
"""

import concurrent.futures
import functools
import itertools
import json
import shutil
import subprocess

import life_job
from life_site import TEAMS
from process import tied

SETS = ["data/set%d" % i for i in range(3)]
SHARDS = 16  # names in each set
CHECKPOINTS = 3
MEMBERS = {"vision": (4001, 4002), "speech": (4003, 4004)}
JOB_S = 180
REFUSALS = ("EACCES", "EROFS")


@functools.lru_cache(1000)
def digest(tag):
    return life_job.digest(life_job.content(tag))


class Job:
    """A process on a machine, and the errors that it has had so far."""

    def __init__(self, node, argv):
        self.node = node
        self.errors, self.wrong = [], []
        self.process = subprocess.Popen(
            tied(node.argv(argv)), env=node.env(), text=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT)
        self.pool = concurrent.futures.ThreadPoolExecutor(1)
        self.followed = self.pool.submit(self.follow)
        self.pool.shutdown(wait=False)

    def is_running(self):
        return not self.followed.done()

    def finish(self):
        """Returns the errors."""
        self.followed.result(JOB_S)
        assert not self.wrong, (self.node, self.wrong)
        return self.errors


class Load(Job):
    def __init__(self, node, path):
        super().__init__(node, ["acached", "fs", "load", "/" + path])

    def follow(self):
        output = self.process.communicate()[0]
        if self.process.returncode:
            self.errors.append(output)


class Program(Job):
    """Runs life_job.py.  Each operation is paired with a function, which gets
    its result and returns whether that is right; None: it must be refused."""

    def __init__(self, node, team, uid, operations):
        self.uid, self.operations = uid, operations
        super().__init__(node, [
            "python3", "-IS", "/opt/life_job.py", str(uid), str(TEAMS[team]),
            json.dumps([operation for operation, _ in operations])])

    def follow(self):
        for operation, is_right in self.operations:
            line = self.process.stdout.readline()
            error, result = json.loads(line) if line.startswith("[") else (
                "ended: " + line, None)
            if error and (is_right or error not in REFUSALS):
                self.errors.append((self.uid, operation, error))
            elif not error and not (is_right and is_right(result)):
                self.wrong.append((self.uid, operation, result))
        self.process.communicate()


class Teams:
    def __init__(self, site, rng):
        self.site, self.rng = site, rng
        # By key, the versions that a file may have.  It has several after a
        # save has failed.
        self.versions = {}
        self.tags = map("version %d".__mod__, itertools.count())
        for node in site.clients:
            shutil.copy(life_job.__file__, node.path("/opt"))
        for directory, i in itertools.product(SETS, range(SHARDS - 4)):
            self.upload("%s/shard-%d" % (directory, i))
        for team in TEAMS:
            for key in self.checkpoints(team):
                self.upload(key)

    def upload(self, key):
        tag = next(self.tags)
        self.site.storage.put(key, life_job.content(tag))
        self.versions[key] = {digest(tag)}

    def delete(self, key):
        self.site.storage.delete(key)
        self.versions.pop(key, None)

    def below(self, directory):
        return sorted(k for k in self.versions if k.startswith(directory + "/"))

    @staticmethod
    def checkpoints(team):
        return ["%s/run/step-%d" % (team, i) for i in range(CHECKPOINTS)]

    # ---- operations of a Program ----

    def read(self, key):
        return ["read", key], lambda found: found in self.versions[key]

    def save(self, key, mode=0o666):
        def acknowledged(_):
            self.versions[key] = {digest(tag)}
            return True

        tag = next(self.tags)
        self.versions.setdefault(key, set()).add(digest(tag))
        return ["save", key, tag, mode], acknowledged

    def list(self, directory):
        names = [k.rpartition("/")[2] for k in self.below(directory)]
        return ["list", directory], names.__eq__

    @staticmethod
    def forbidden(team):
        other, = set(TEAMS) - {team}
        return [(operation, None) for operation in (
            ["read", other + "/run/step-0"], ["list", other],
            ["save", other + "/run/step-1", "intruder", 0o666],
            ["save", SETS[0] + "/shard-0", "intruder", 0o666])]

    # ---- jobs ----

    def save_private_files(self):
        for node, team in zip(self.site.clients, TEAMS, strict=True):
            job = Program(node, team, MEMBERS[team][0],
                          [self.save(team + "/private", 0o600)])
            assert not job.finish()

    def start_jobs(self):
        """On each team's host, a member trains.  Someone loads a data set."""
        rng, jobs = self.rng, []
        for node, team in zip(self.site.clients, TEAMS, strict=True):
            operations = []
            for key in rng.sample(self.checkpoints(team), 2):
                shards = rng.sample(self.below(rng.choice(SETS)), 4)
                operations += [*map(self.read, shards), self.save(key),
                               self.read(key)]
            jobs.append(Program(node, team, rng.choice(MEMBERS[team]),
                                operations + self.forbidden(team)))
        return [*jobs, Load(rng.choice(self.site.clients), rng.choice(SETS))]

    def check_files(self, directory):
        """Each user reads on the other team's host, and one reads all of the
        data set `directory`."""
        jobs = []
        for node, team in zip(self.site.clients[::-1], TEAMS, strict=True):
            owner, teammate = MEMBERS[team]
            private = self.read(team + "/private")
            jobs += [
                Program(node, team, owner, [private, self.list(directory)]),
                Program(node, team, teammate, [
                    *map(self.read, self.checkpoints(team)),
                    (private[0], None), *self.forbidden(team)])]
        jobs.append(Program(
            self.rng.choice(self.site.clients), "vision", MEMBERS["vision"][0],
            [*map(self.read, self.below(directory))]))
        assert [job.finish() for job in jobs] == [[]] * len(jobs)

    def check_bucket(self):
        storage = self.site.storage
        self.site.fs("persist", "/", seconds=JOB_S)
        for team in TEAMS:
            assert sorted(k for k in storage.keys(team) if
                          not k.endswith((".tmp", "/"))) == self.below(team)
            for key in self.below(team):
                assert life_job.digest(storage.get(key)) in \
                    self.versions[key], key
