"""The life of a standing cluster that two teams share.

A seed draws procedures of the runbooks, changes in the bucket, and faults
(life_steps.py).  After each step, the teams must see the right bytes with the
right permissions, the bucket must have their results, and all hosts must report
a healthy cluster.  If a fault makes a job fail or wait, the health or the
status of the job's host must name that fault within 30 s.

LIFE_SEEDS, such as 7 or 1-30, chooses the seeds of the long tests.
"""

import collections
import json
import os
import random
import re
import time

import pytest

import acached
import hosts
import life_steps as steps
from life_site import HOSTS, WORKER_PORT, Site
from life_teams import SETS, Load, Teams

NAMED_S = 30
CLEARED_S = 90  # The fault of a storage can last for a minute after its end.
# After so long, a job that waits counts as failed.  The longer time lets calls
# time out.
WAITS_S = (5, 5, 5, 40)
KINDS = steps.PROCEDURES, steps.CHANGES, steps.FAULTS
ALL_STEPS = [step for kind in KINDS for step in kind]


def seeds(default):
    first, _, last = os.environ.get("LIFE_SEEDS", default).partition("-")
    return range(int(first), int(last or first) + 1)


def wait_for(what, condition, seconds, shown):
    """A failure includes the outputs that `condition` has left in `shown`."""
    try:
        acached.wait_for(what, condition, seconds, 0.5)
    except AssertionError as e:
        raise AssertionError("%s\n%s" % (e, "".join(shown))) from None


class Life:
    def __init__(self, site, seed):
        self.site, self.rng = site, random.Random(seed)
        self.teams = Teams(site, random.Random(seed))
        self.data_set = SETS[0]  # It is read in full after the step.
        self.named = 0  # faults that a job has noticed
        self.begun = time.monotonic()
        site.start()
        self.teams.save_private_files()
        self.check()

    def say(self, *words):
        print("%7.1f" % (time.monotonic() - self.begun), *words, flush=True)

    def one(self, choices):
        found = self.rng.choice(choices)
        self.say("   ", found)
        return found

    def some(self, choices, n=None):
        """By default one, two or all of them."""
        found = self.rng.sample(
            choices, n or self.rng.choice((1, 2, len(choices), len(choices))))
        self.say("   ", found)
        return found

    def draw(self, without=()):
        kind, = self.rng.choices(KINDS, (3, 1, 4))
        return self.rng.choice([s for s in kind if s not in without])

    def take(self, step):
        self.say(step.__name__)
        self.data_set = self.rng.choice(SETS)
        # Some reads shall need the storage.
        self.site.fs("free", "/" + self.rng.choice(SETS[1:]))
        if step in steps.FAULTS:
            self.suffer(step)
        elif step in steps.CHANGES:
            step(self)
        else:
            self.work_during(step)
        self.check()

    def work_during(self, procedure):
        jobs = self.teams.start_jobs()
        procedure(self)
        assert [job.finish() for job in jobs] == [[]] * len(jobs)

    def suffer(self, fault):
        end = self.rng.choice(WAITS_S)
        with fault(self) as pattern:
            end += time.monotonic()
            jobs = self.teams.start_jobs()
            acached.wait_for("a job fails, or all end", lambda: (
                time.monotonic() > end or any(job.errors for job in jobs) or
                not any(job.is_running() for job in jobs)), max(WAITS_S) + 1)
            self.expect_named(jobs, pattern)
        for job in jobs:
            job.finish()
        acached.wait_for("jobs succeed after the repair", lambda: not [
            error for job in self.teams.start_jobs() for error in job.finish()],
            CLEARED_S, 1)

    def expect_named(self, jobs, pattern):
        """A job that has succeeded after all needs no explanation."""
        def is_named_at(node):
            if not any(job.errors or job.is_running() for job in jobs
                       if job.node is node):
                return True
            for ask in node.status, self.site.health:
                shown.append(ask())
                if found := re.search(pattern, shown[-1]):
                    self.say("    named on", node, found[0])
                    self.named += 1
                    return True
            return False

        def all_are_named():
            nodes[:] = [node for node in nodes if not is_named_at(node)]
            return not nodes

        for job in jobs:
            if job.errors or job.is_running():
                self.say("    on", job.node, job.errors[:1] or "a job waits")
        nodes, shown = list(self.site.clients), collections.deque(maxlen=2)
        wait_for("the fault is named", all_are_named, NAMED_S, shown)

    def check(self):
        def is_healthy():
            shown[:] = [node.status() for node in self.site.running()]
            return all(re.fullmatch(r".*\n.*: runs since .*\n"
                                    r"  cluster: healthy\n", s) for s in shown)

        shown = []
        wait_for("all hosts are healthy", is_healthy, CLEARED_S, shown)
        self.teams.check_files(self.data_set)
        self.teams.check_bucket()


@pytest.fixture
def site(rgw, workdir, program):
    if hosts.names_missing():
        pytest.skip("no named hosts: " + hosts.names_missing())
    network = hosts.Hosts(HOSTS)
    made = Site(network, rgw, workdir, program)
    yield made
    made.save_logs(os.path.join(workdir, "logs"))
    made.close()
    network.close()


@pytest.mark.failover
def test_a_short_life(site):
    life = Life(site, 1)
    life.take(steps.a_client_cannot_connect_to_the_workers)
    assert life.named
    for _ in range(5):
        life.take(life.draw(without=steps.SLOW))


@pytest.mark.failover
def test_closed_ports_are_named(site):
    life = Life(site, 1)
    for node in site.workers[0], site.clients[0]:
        node.close_port("input" if node.role == "worker" else "output",
                        WORKER_PORT, "reject with tcp reset")
    jobs = life.teams.start_jobs()
    jobs += [Load(site.clients[1], directory) for directory in SETS]
    acached.wait_for("the leader names the worker", lambda: re.search(
        r"worker \d \(node4, .* the leader cannot connect", site.health()))
    acached.wait_for("the client names them", lambda: re.search(
        r"cannot reach the workers at node\d:7001, node\d:7001",
        site.clients[0].status()))
    role, = json.loads(site.clients[0].run("status", "--json").stdout)
    assert role["unreachable_workers"]
    for node in site.workers[0], site.clients[0]:
        node.open_ports()
    for job in jobs:
        job.finish()
    life.check()


@pytest.mark.full
@pytest.mark.failover
@pytest.mark.timeout(600)
def test_a_disk_fails_and_workers_move(site):
    life = Life(site, 1)
    life.take(steps.a_cache_disk_vanishes)
    life.take(steps.masters_and_workers_end_under_an_open_file)


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.failover
@pytest.mark.parametrize("seed", seeds("1-%d" % len(ALL_STEPS)))
def test_a_life(site, seed):
    """The first step goes through the list, so that the seeds cover it."""
    life = Life(site, seed)
    life.take(ALL_STEPS[seed % len(ALL_STEPS)])
    for _ in range(7):
        life.take(life.draw())


@pytest.mark.long
@pytest.mark.timeout(4500)
@pytest.mark.failover
def test_resources_level_off_within_an_hour(site):
    """No process restarts.  The peak of the last third may exceed that of the
    second by a tenth, and by a small constant."""
    slack = {"memory": 2 << 20, "descriptors": 8, "disk": 4 << 20}
    life = Life(site, seeds("31")[0])
    peaks = [{}, {}, {}]
    while (third := int(time.monotonic() - life.begun) // 1200) < 3:
        life.take(life.draw(without=steps.RESTARTING))
        for node in site.running():
            for name, value in node.usage().items():
                key = node, name
                peaks[third][key] = max(peaks[third].get(key, 0), value)
    for key in peaks[0]:
        print(*key, *(peak[key] for peak in peaks))
    assert not [key for key, value in peaks[2].items()
                if value > 1.1 * peaks[1][key] + slack[key[1]]]
