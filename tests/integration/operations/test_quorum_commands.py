"""`admin quorum` right after a master has joined, and while the
leader changes."""

import concurrent.futures
import json
import os
import re
import signal
import threading

import pytest

import acached
from quorum import Masters, keeps_pausing, times


def roles(masters, asked):
    """The role of each address, according to one master."""
    p = masters.cluster.run("admin", "quorum", "--json", "--master",
                            masters[asked].address)
    assert not p.stderr
    return {m["address"]: m["role"] for m in json.loads(p.stdout)["masters"]}


def test_the_list_is_current_after_a_join_and_during_an_election(cluster):
    masters = Masters(cluster)
    first = masters.start("first")
    for n, name in enumerate(("second", "third"), 2):
        masters.start(name, "--join", first.address)
        assert sorted(roles(masters, name).values()) == \
            ["follower"] * (n - 1) + ["leader"]
    masters.kill_all()
    for node in masters.nodes.values():
        node.restart(wait=False)
    assert "leader" in roles(masters, "first").values()


@pytest.mark.failover
def test_a_transfer_without_a_target_happens_once(cluster):
    """The old leader may step down before it knows the new one.  The command
    is then retried at the new leader."""
    masters = Masters(cluster).start_all()

    def terms():
        return sum(len(times(node, "elected leader"))
                   for node in masters.nodes.values())

    for _ in range(10):
        before, old = terms(), masters.leader()
        masters.run("admin", "quorum", "transfer")
        acached.wait_for("the term begins", lambda n=before: terms() > n)
        assert masters.leader() != old and terms() == before + 1


@pytest.mark.failover
def test_a_new_leader_waits_to_hear_from_the_others_before_a_removal(cluster):
    """Followers do not talk to each other, so a new leader knows nothing about
    a master that is a little slow.  Every removal of a leader meets that."""
    masters = Masters(cluster).start_all()
    old = masters.leader()
    new, slow = (name for name in masters.nodes if name != old)
    masters[slow].signal(signal.SIGSTOP)
    cluster.run("admin", "quorum", "transfer", "--master", masters[old].address,
                masters[new].address)
    resume = threading.Timer(0.7, masters[slow].signal, [signal.SIGCONT])
    resume.start()
    p = cluster.run("admin", "quorum", "remove", "--master",
                    masters[new].address, masters[old].address, check=False)
    resume.join()
    assert "is no longer a master" in p.stdout, p.stderr


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_a_removal_succeeds_if_the_leader_steps_down_meanwhile(cluster):
    """The leader cannot commit the removal while the other master hangs.  The
    command must arrive before the leader counts that master as unreachable."""
    masters = Masters(cluster).start_all()

    def remove():
        leader = masters[masters.leader()]
        hangs, gone = (n for n in masters.nodes.values() if n is not leader)
        before = times(leader, "no longer the leader")
        hangs.signal(signal.SIGSTOP)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            done = pool.submit(cluster.run, "admin", "quorum", "remove",
                               "--master", leader.address, gone.address,
                               check=False)
            acached.wait_for("the leader steps down", lambda: done.done() or
                             times(leader, "no longer the leader") != before)
            hangs.signal(signal.SIGCONT)
        return "would remain" not in done.result().stderr and done.result()

    p = acached.wait_for("the removal is accepted", remove, 120)
    assert p.returncode == 0 and "is no longer a master" in p.stdout, p.stderr


@pytest.mark.full
def test_a_master_without_the_storage_is_named_and_hands_over(cluster, bucket,
                                                              workdir):
    if os.geteuid():
        pytest.skip("only root can hide a directory from a master")
    secrets = os.path.join(workdir, "secrets")
    os.mkdir(secrets)
    with open(secrets + "/keys", "w") as f:
        f.write("[mine]\naws_access_key_id=%s\naws_secret_access_key=%s\n" % (
            acached.ACCESS_KEY, acached.SECRET_KEY))

    class Bare:
        address = "127.0.0.1"

        @staticmethod
        def argv(argv):
            return ["unshare", "--mount", "sh", "-c",
                    'mount -t tmpfs none "$0" && exec "$@"', secrets, *argv]

    masters = Masters(cluster, hosts=[None, Bare, None]).start_all()
    bare = masters["second"]
    masters.run("fs", "mount", "/s3", "s3://" + bucket.name,
                "--option=aws.profile=mine",
                "--option=s3.endpoint=" + bucket.proxy.endpoint,
                "--option=aws.credentialsFile=%s/keys" % secrets)
    said = masters.run("admin", "doctor", check=False).stdout
    assert re.search(r"warning +storage +/s3: master %s: .*/keys" %
                     bare.address, said), said

    masters.transfer("second")
    acached.wait_for("the storage can be listed", lambda: not masters.run(
        "fs", "ls", "/s3", check=False).returncode)
    assert masters.leader() != "second"
    assert len(times(bare, "transferring leadership")) == 1


@pytest.mark.full
@pytest.mark.failover
def test_a_pausing_leader_hands_over_but_its_successor_does_not(cluster):
    def hand_overs():
        return [name for name, node in masters.nodes.items()
                if times(node, "transferring leadership")]

    masters = Masters(cluster).start_all()
    masters.write("/d", cluster.storage)
    old = masters.leader()
    with keeps_pausing(masters[old]):
        acached.wait_for("another master leads",
                         lambda: masters.leader() != old, 60, 0.5)
    with keeps_pausing(masters[masters.leader()]):
        acached.wait_for("health reports the leader", lambda: (
            "keeps pausing, and handovers have stopped" in
            masters.run("admin", "report", check=False).stdout), 90, 0.5)
    assert hand_overs() == [old]
