"""A cluster of the previous release is upgraded host by host and rolled back,
as upgrading.md describes.  The long tests then upgrade it again.

Jobs read and save on every mountpoint throughout (rolling_job.py).  None of
their calls may fail, and the bucket must end up with exactly their saves.
While the releases are mixed, leaders are killed during a load.

A seed chooses the order of the hosts and the moments of the kills.  With every
third seed, one job waits for its uploads.  ROLLING_SEEDS, such as 7 or 1-30,
chooses the seeds of the long tests.
"""

import concurrent.futures
import contextlib
import json
import os
import random
import re
import secrets
import shutil
import subprocess
import threading
import time

import pytest

import acached
import hosts
import released
import rolling_job
from life_site import KEY, MASTERS, Storage
from life_teams import Load
from machines import Machine
from process import tied

TOKEN = "/etc/acached/token"
CONFIG = {  # by roles, in the order of an upgrade
    "master": "cluster.key-file: %s\nmaster.listen: 0.0.0.0\nmaster.join: %s\n"
              % (KEY, MASTERS),
    "worker,fuse": "cluster.token-file: %s\nworker.listen: 0.0.0.0\n"
                   "worker.dirs: /disk1/acached=1G\n" % TOKEN,
    "fuse": "cluster.token-file: %s\n" % TOKEN,
}
# It keeps requests to the storage in flight when a process ends.
LATENCY = {"fault": "latency", "kind": "any", "ms": 20}
LOADED_FILES = 12
THEIRS = b"another program's object"


def seeds(default):
    first, _, last = os.environ.get("ROLLING_SEEDS", default).partition("-")
    return range(int(first), int(last or first) + 1)


def version_of(program):
    return subprocess.check_output([program, "--version"], text=True).split()[1]


class Node(Machine):
    """A machine with its own copy of acached."""

    def __init__(self, host, top, program, roles):
        super().__init__(host, top, program, "umount opt/bin/acached")
        self.roles, self.options = roles, "writable"
        self.install(program)
        self.write("/etc/acached/acached.conf",
                   "master.addresses: %s\n%s" % (MASTERS, CONFIG[roles]))

    def __repr__(self):
        return "%s (%s, %s)" % (self.name, self.roles, self.version)

    def write(self, path, text):
        acached.write_key(self.path(path), text)

    def install(self, program):
        """Replaces the file by a rename, as a package manager does."""
        path = self.path("/opt/bin/acached")
        shutil.copy(program, path + ".new")
        os.replace(path + ".new", path)
        self.version, self.inode = version_of(program), os.stat(path).st_ino

    def start(self, *more, roles=None):
        roles = roles or self.roles
        if "fuse" in roles:
            more += ("-o", self.options, "/mnt/data")
        self.run("--role=" + roles, "--background", *more)

    def ask(self, *words):
        return json.loads(self.sh('acached "$@" --json 2>/dev/null',
                                  *words).stdout)

    def assert_runs_installed_binary(self):
        """Covers the roles and their supervisors."""
        inodes = []
        for pid in self.pids():
            if any(word.startswith(("--role=", "--child="))
                   for word in acached.argv_of(pid)):
                with contextlib.suppress(OSError):  # A helper has just exited.
                    inodes.append(os.stat("/proc/%d/exe" % pid).st_ino)
        assert set(inodes) == {self.inode}, self
        assert len(inodes) >= len(self.roles.split(",")), self


class Job:
    """Runs rolling_job.py.  `steps` has the durations of each activity."""

    def __init__(self, node, seed, peers):
        self.node = node
        self.steps = {a.__name__: [] for a in rolling_job.ACTIVITIES}
        self.errors = []
        shutil.copy(rolling_job.__file__, node.path("/opt"))
        self.process = subprocess.Popen(
            tied(node.argv(["python3", "-IS", "/opt/rolling_job.py", str(seed),
                            node.name, *(peer.name for peer in peers)])),
            env=node.env(), text=True, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.follower = threading.Thread(target=self.follow, daemon=True)
        self.follower.start()

    def follow(self):
        for line in self.process.stdout:
            if line.startswith('["'):
                activity, seconds = json.loads(line)
                self.steps[activity].append(seconds)
            else:
                self.errors.append(line)

    def counts(self):
        assert self.follower.is_alive(), "the job on %r failed:\n%s" % (
            self.node, "".join(self.errors))
        return {name: len(steps) for name, steps in self.steps.items()}

    def finish(self):
        """Returns the files that it has left, according to the model."""
        self.process.stdin.close()
        self.follower.join(acached.PATIENCE_S)
        assert (self.process.wait(acached.PATIENCE_S), self.errors) == (0, [])
        return rolling_job.results(self.node.name, len(self.steps["save"]))


class Site:
    def __init__(self, nodes, storage, seed):
        self.nodes, self.storage = nodes, storage
        self.masters, self.clients = nodes[:3], nodes[3:]
        self.seed, self.rng = seed, random.Random(seed)
        self.jobs, self.persists, self.loads = [], [], 0
        self.fetched_again = 0
        self.pool = concurrent.futures.ThreadPoolExecutor(8)
        self.begun = time.monotonic()

    def say(self, *words):
        print("%6.1f" % (time.monotonic() - self.begun), *words, flush=True)

    def start(self):
        """Follows deployment.md, but without systemd."""
        first, key = self.masters[0], secrets.token_hex(32)
        for node in self.masters:
            node.write(KEY, key)
            node.start(*["--bootstrap"] * (node is first))
        first.run("admin", "tls", "require")
        token = first.sh("acached admin token create --role worker --name "
                         "training 2>/dev/null").stdout
        if self.seed % 3 == 1:
            self.rng.choice(self.clients).options += ",write_type=cache_through"
        for node in self.clients:
            node.write(TOKEN, token)
            for roles in self.rng.choice(([node.roles], node.roles.split(","))):
                node.start(roles=roles)
        # Write-back would wait for a new directory that a job keeps filling.
        self.upload("out/%s/config" % node.name for node in self.clients)
        self.upload(rolling_job.WARM + rolling_job.COLD)
        first.write("/run/secrets/s3", "aws.accessKeyId=%s\naws.secretKey=%s\n"
                    % self.storage.add_key())
        self.mount("data")
        self.mount("out", "--writable")
        first.run("fs", "load", "/data/warm")
        self.storage.proxy.reset()
        self.storage.proxy.inject(LATENCY)
        self.jobs = [Job(node, self.seed, self.clients)
                     for node in self.clients]
        self.check()

    def mount(self, name, *more):
        self.masters[0].run(
            "fs", "mount", "/" + name, "s3://%s/%s" % (self.storage.name, name),
            *more, "--option-file=/run/secrets/s3",
            "--option=s3.path-style=true",
            "--option=s3.endpoint=" + self.storage.proxy.endpoint)

    def upload(self, keys):
        for key in keys:
            self.storage.put(key, rolling_job.content(key))

    def gets(self, directory):
        return sum("/%s/" % directory in entry[1]
                   for entry in self.storage.proxy.log("get"))

    def check(self):
        """Every activity of every job begins and ends another step, and some
        read needs the storage."""
        def have_advanced():
            return all([job.counts()[name] >= count + 2
                        for job, counts in zip(self.jobs, before, strict=True)
                        for name, count in counts.items()])

        before = [job.counts() for job in self.jobs]
        self.masters[0].run("fs", "load", "/data/warm")
        self.fetched_again += self.gets("data/warm")
        self.storage.proxy.reset()
        self.masters[0].run("fs", "free", "/data/cold")
        acached.wait_for("the jobs advance", have_advanced, 60)
        acached.wait_for("a read needs the storage",
                         lambda: self.gets("data/cold"))
        for node in self.nodes:
            node.assert_runs_installed_binary()

    def leader(self, asked):
        name, = acached.wait_for("a master leads", lambda: [
            m["address"].partition(":")[0]
            for m in asked.ask("admin", "quorum")["masters"]
            if m["role"] == "leader"])
        return next(node for node in self.masters if node.name == name)

    def make_leader(self, node, asked):
        """A busy leader can lose its leadership."""
        def leads():
            if self.leader(asked) is node:
                return True
            asked.run("admin", "quorum", "transfer", node.name)
            return False

        acached.wait_for("%r leads" % node, leads)

    def wait_for_doctor(self, node):
        def finds_no_problem():
            p = node.run("admin", "doctor", check=False)
            for line in re.findall(r"^problem.*", p.stdout, re.M):
                self.say("    doctor:", line)
            return p.returncode == 0

        acached.wait_for("the doctor finds no problem", finds_no_problem,
                         every=0.5)

    def persist(self, node):
        """Afterwards the bucket has the saves that were acknowledged before."""
        keys = [key for job in self.jobs for key in rolling_job.last_kept(
            job.node.name, job.counts()["save"] - 1)]
        node.run("fs", "persist", "/out", seconds=120)
        assert not self.wrong_objects({key: rolling_job.content(key)
                                       for key in keys})

    def start_uploads(self):
        """The jobs never pause, so write-back would rarely be at work."""
        if self.rng.random() < 0.75:
            self.persists.append(
                self.pool.submit(self.persist, self.rng.choice(self.clients)))
        time.sleep(self.rng.uniform(0, 0.4))

    def wrong_objects(self, expected):
        return [key for key, data in expected.items()
                if self.storage.get(key) != data]

    def hand_over(self, node, program):
        self.say("restart", node)
        if node.roles != "fuse":
            self.wait_for_doctor(node)
        before = node.version
        node.install(program)
        self.start_uploads()
        said = node.run("restart", seconds=120).stdout
        assert set(re.findall(r": (\S+) -> (\S+)", said)) == {
            (before, node.version)}, said
        self.check()

    def kill_leader(self, victim):
        """Makes `victim` the leader, and kills it while the storage holds a
        load up.  Returns its successor."""
        rng, proxy = self.rng, self.storage.proxy
        other = rng.choice([m for m in self.masters if m is not victim])
        client = rng.choice(self.clients)
        self.say("kill", victim, "under a load from", client)
        self.loads += 1
        directory = "data/load-%d" % self.loads
        keys = ["%s/shard-%d" % (directory, i) for i in range(LOADED_FILES)]
        self.upload(keys)
        self.make_leader(victim, other)
        proxy.inject({"fault": "stall", "key": "/%s/" % directory,
                      "after": rng.randrange(LOADED_FILES)}, LATENCY)
        load = Load(client, directory)
        acached.wait_for("the load is held up",
                         lambda: proxy.held() or not load.is_running())
        self.make_leader(victim, other)
        self.start_uploads()
        assert load.is_running(), load.finish()
        victim.kill_tree()
        proxy.inject(LATENCY)
        proxy.release()
        assert load.finish() == []
        successor = self.leader(other)
        self.say("    its successor is", successor)
        victim.start()
        self.check()
        for key in keys:
            assert rolling_job.read(client.path("/mnt/data/" + key)) == \
                rolling_job.content(key), key
        assert not self.gets(directory)
        return successor

    def upgrade_order(self):
        return sorted(self.rng.sample(self.nodes, len(self.nodes)),
                      key=lambda node: list(CONFIG).index(node.roles))

    def roll(self, nodes, program, kills=True):
        """With `kills`, a leader of each release is succeeded by the other
        release.  Another one dies while the other nodes are mixed."""
        mixed = self.rng.choice([n for n in nodes if n in self.clients][:-1])
        for node in nodes:
            self.hand_over(node, program)
            versions = [master.version for master in self.masters]
            if kills and len(set(versions)) == 2:
                odd = min(self.masters, key=lambda m: versions.count(m.version))
                assert self.kill_leader(odd).version != odd.version
            elif kills and node is mixed:
                self.kill_leader(self.rng.choice(self.masters))

    def format(self):
        return self.masters[0].ask("admin", "upgrade")["format"]

    def finalize(self):
        assert self.masters[0].run("admin", "upgrade", "finalize").stdout == \
            released.FINALIZED
        assert self.format() == released.NEWEST_FORMAT
        self.check()

    def finish(self):
        for persist in self.persists:
            persist.result()
        expected = {}
        for job in self.jobs:
            expected |= job.finish()
            self.say(job.node, *("%s: %d steps of up to %.1f s;" % (
                name, len(steps), max(steps))
                for name, steps in job.steps.items()))
        acached.wait_for("the bucket catches up by itself", lambda:
                         self.storage.keys("out/") >= set(expected), 60, 0.5)
        first = self.masters[0]
        first.run("fs", "persist", "--strict", "/out", seconds=120)
        first.run("admin", "fsck")
        self.wait_for_doctor(first)
        assert self.storage.keys("out/") == set(expected)
        assert not self.wrong_objects(expected)
        # A reader may turn to another worker while the first one restarts.
        self.say("cached files that were fetched again:", self.fetched_again)
        assert self.fetched_again < len(rolling_job.WARM)


class Unpersisted:
    """Files in a mount of their own, which only the worker of `node` holds.
    Another program then writes those whose uploads have a condition."""

    def __init__(self, site, node, name):
        self.site, self.node, self.name = site, node, name
        self.files, self.objects = {}, {}
        site.upload(name + "/" + file
                    for file in ("appended", "contested", "replaced"))
        site.mount(name, "--writable", "--write-type=must_cache")
        self.write("new", "wb", contested=False)
        self.write("appended", "ab", contested=False)
        self.write("exclusive", "xb", contested=True)
        self.write("contested", "ab", contested=True)
        for file in "large", "replaced":  # Format 12 implies a condition.
            self.write(file, "wb", contested=True)
        self.assert_only_on_node()

    def write(self, file, mode, contested):
        key = self.name + "/" + file
        data = rolling_job.content(key)[::-1]
        with open(self.node.path("/mnt/data/" + key), mode) as f:
            f.write(data)
        if mode == "ab":
            data = rolling_job.content(key) + data
        self.files[key] = data
        self.objects[key + ".conflict" * contested] = data
        if contested:
            self.site.storage.put(key, THEIRS)
            self.objects[key] = THEIRS

    def stored(self):
        storage = self.site.storage
        return {re.sub(r"(?<=\.conflict)-.*", "", key): storage.get(key)
                for key in storage.keys(self.name + "/")}

    def assert_only_on_node(self):
        ask = self.site.masters[0].ask
        worker, = (w["id"] for w in ask("admin", "report")["workers"]
                   if w["host"] == self.node.name)
        stored = self.stored().values()
        for key, data in self.files.items():
            stat = ask("fs", "stat", "/" + key)
            assert (stat["persistence"], stat["holders"], data in stored) == (
                "NOT_PERSISTED", [worker], False), key

    def persist(self):
        self.site.say("persist", self.name, "from", self.node)
        self.assert_only_on_node()
        reader = self.site.clients[-1]
        assert not [key for key, data in self.files.items() if data !=
                    rolling_job.read(reader.path("/mnt/data/" + key))]
        self.site.masters[0].run("fs", "persist", "/" + self.name)
        self.assert_stored()

    def assert_stored(self):
        stored = self.stored()
        assert not [key for key in stored | self.objects
                    if stored.get(key) != self.objects.get(key)]


@pytest.fixture
def old():
    found, why = released.program(released.PREVIOUS)
    if not found:
        pytest.skip(why)
    return found


@pytest.fixture
def site(rgw, workdir, old, seed, workers):
    roles_of_hosts = ["master"] * 3 + ["worker,fuse"] * workers + ["fuse"]
    if hosts.names_missing():
        pytest.skip("no named hosts: " + hosts.names_missing())
    with contextlib.ExitStack() as stack:
        network = hosts.Hosts(len(roles_of_hosts))
        stack.callback(network.close)
        storage = Storage(rgw, network.gateway)
        stack.callback(storage.proxy.close)
        nodes = []
        for host, roles in zip(network.all, roles_of_hosts, strict=True):
            nodes.append(Node(host, workdir, old, roles))
            stack.callback(nodes[-1].close)
        made = Site(nodes, storage, seed)
        stack.callback(made.pool.shutdown, wait=False, cancel_futures=True)
        yield made


@pytest.mark.failover
@pytest.mark.parametrize("seed, workers", [(0, 2)])
def test_jobs_outlast_a_rolling_upgrade_and_its_rollback(site, old, program):
    site.start()
    order = site.upgrade_order()
    site.roll(order, program)
    assert site.format() == released.NEWEST_FORMAT
    site.roll(order[::-1], old, kills=False)
    site.finish()


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.failover
@pytest.mark.parametrize("workers", [3])
@pytest.mark.parametrize("seed", seeds("1-10"))
def test_leaders_are_killed_in_every_round(site, old, program):
    site.start()
    order = site.upgrade_order()
    site.roll(order, program)
    assert site.format() == released.NEWEST_FORMAT
    site.roll(order[::-1], old)
    site.masters[0].run("admin", "fsck")
    site.roll(site.upgrade_order(), program)
    site.finalize()
    site.finish()


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.failover
@pytest.mark.parametrize("workers", [2])
@pytest.mark.parametrize("seed", seeds("1"))
def test_an_old_worker_keeps_its_unpersisted_files(site, old, program):
    """One host stays on the last release until the end."""
    for node in site.masters:
        node.sh("echo 'replication.durable: 1' >>/etc/acached/acached.conf")
    site.start()
    # A mountpoint's write type would override that of a mount.
    last = next(node for node in site.clients if node.options == "writable")
    order = [node for node in site.upgrade_order() if node is not last]
    mixed, rolled_back, finalized, upgraded = saves = [
        Unpersisted(site, last, name)
        for name in ("mixed", "rolled-back", "finalized", "upgraded")]

    site.roll(order, program)
    mixed.persist()
    site.roll(order[::-1], old)
    rolled_back.persist()

    site.roll(order, program, kills=False)
    site.finalize()
    implied = Unpersisted(site, last, "implied")
    site.kill_leader(site.rng.choice(site.masters))
    finalized.persist()
    implied.persist()

    site.hand_over(last, program)
    upgraded.persist()
    site.finish()
    for save in *saves, implied:
        save.assert_stored()
