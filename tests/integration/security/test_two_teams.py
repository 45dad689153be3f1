"""Two teams share a cluster.  Each is root on its own client-only host, and
uses ordinary commands."""

import os
import subprocess

import pytest

import acached
import joined
from capture import Capture

TEAMS = ("vision", "speech")


def name_of(team):
    return team + "-unannounced-model.bin"


def content_of(team):
    return (team + " has confidential weights. ") * 4000


class Team:
    def __init__(self, cluster, name, host):
        self.name, self.host, self.top = name, host, "/teams/" + name
        self.file = "%s/%s" % (self.top, name_of(name))
        token = joined.token(cluster, "client", "--path", self.top)
        self.node = joined.mountpoint(cluster, name, token, "-o", "writable",
                                      host=host)
        self.env = joined.env(
            cluster, ACACHED_TOKEN=token, MNT=self.node.mountpoint,
            PATH=os.path.dirname(cluster.program) + ":" + os.environ["PATH"])

    def shell(self, command, check=True):
        p = subprocess.run(self.host.argv(["bash", "-c", command]), text=True,
                           env=self.env, capture_output=True, timeout=60)
        assert not (check and p.returncode), (command, p.stderr)
        return p

    def check_file(self, command):
        assert self.shell(command + self.file).stdout == content_of(self.name)

    def load(self, cluster):
        self.shell("acached fs load " + self.top)
        acached.wait_for("it is cached", lambda: is_cached(cluster, self.file))


def start(cluster, make_hosts, *worker_options):
    """Returns the hosts and the teams."""
    hosts = make_hosts(3)
    for team in TEAMS:
        os.makedirs(os.path.join(cluster.storage, "teams", team))
        with open(os.path.join(cluster.storage, "teams", team, name_of(team)),
                  "w") as f:
            f.write(content_of(team))
    cluster.master_node(listen=hosts.gateway + ":0")
    joined.worker(cluster, "w", joined.token(cluster, "worker"),
                  *worker_options, host=hosts.all[0])
    cluster.fs("mount", "--writable", "/", "file://" + cluster.storage)
    return hosts, [Team(cluster, team, host)
                   for team, host in zip(TEAMS, hosts.all[1:])]


def is_cached(cluster, path):
    du, = cluster.fs_json("du", path)
    return du["cached"] == du["bytes"] > 0


def attempts(me, other):
    """Commands by which `me` tries to reach the files of `other`."""
    return [
        "cat $MNT" + other.file,
        "ls $MNT" + other.top,
        "stat $MNT" + other.top,
        "cat $MNT%s/../%s/%s" % (me.top, other.name, name_of(other.name)),
        "echo x >> $MNT" + other.file,
        "mkdir $MNT" + other.top,
        "mv $MNT/teams $MNT/elsewhere",
        "mv $MNT%s $MNT%s" % (me.file, other.file),
        "chmod 000 $MNT/teams",
        "ln -s ../%s $MNT%s/way && acached fs cat %s/way/%s" % (
            other.name, me.top, me.top, name_of(other.name)),
        "acached fs ls %s/way/%s" % (me.top, name_of(other.name)),
        "acached fs cp %s %s/loot" % (other.file, me.top),
        "acached fs mv %s %s/loot" % (other.file, me.top),
        "acached fs rm -R /teams",
        "acached fs chmod 777 " + other.file,
        "acached fs setTtl %s 1" % other.file,
        "acached fs mount %s/all file:///" % me.top,
        "acached admin user add intruder --uid 0",
        "acached admin token create --role worker",
        "acached admin journal dump",
        "acached admin tls allow-old",
    ] + ["acached fs %s %s" % (command, other.file) for command in (
        "cat", "ls", "stat", "du", "explain", "load", "free", "rm", "pin")]


def test_neither_team_reaches_the_files_of_the_other(cluster, make_hosts):
    _, teams = start(cluster, make_hosts)
    for team in teams:
        bucket = os.path.join(cluster.dir, team.name + "-bucket")
        os.mkdir(bucket)
        cluster.fs("mount", team.top + "/bucket", "file://" + bucket)
        assert bucket in team.shell("acached fs mount").stdout
        team.check_file("cat $MNT")
        team.load(cluster)
    for me, other in (teams, teams[::-1]):
        for command in attempts(me, other):
            p = me.shell(command, check=False)
            assert p.returncode == (2 if command.startswith("ls ") else 1), (
                command, p.stdout, p.stderr)
            assert "confidential" not in p.stdout + p.stderr, command
        assert me.shell("ls $MNT/teams").stdout == me.name + "\n"
        # Whether or not these succeed, they stay within the team's own paths.
        for command in ("find $MNT", "acached fs ls -R /", "acached fs mount",
                        "acached fs du /teams", "acached fs jobs",
                        "acached admin report", "acached fs free /"):
            p = me.shell(command, check=False)
            shown = p.stdout + p.stderr
            assert other.top not in shown, command
            assert name_of(other.name) not in shown, command
            assert other.name + "-bucket" not in shown, command
        assert is_cached(cluster, other.file)
        me.load(cluster)
    for team in teams:
        team.check_file("acached fs cat ")


@pytest.mark.parametrize("encrypt", ["on", "off"])
def test_the_network_carries_no_name_or_content(cluster, make_hosts, encrypt):
    """With `off` the capture has the content, so it does see the traffic."""
    hosts, (team, _) = start(cluster, make_hosts, "--set",
                             "worker.encrypt-contents=" + encrypt)
    written = team.top + "/notes-of-the-week"
    with Capture(hosts.bridge) as capture:
        team.check_file("cat $MNT")
        team.shell("ls -l $MNT%s; echo a written secret > $MNT%s" % (
            team.top, written))
        team.shell("acached fs persist " + written)
    assert len(capture.data) > len(content_of(team.name))
    for text in (b"vision-unannounced", b"notes-of-the-week", b"/teams",
                 b"a written secret", cluster.storage.encode()):
        assert text not in capture.data
    assert (b"confidential weights" in capture.data) == (encrypt == "off")
