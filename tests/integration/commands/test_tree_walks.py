"""A walk over a tree is complete or fails, despite renames and outages."""

import concurrent.futures
import contextlib
import itertools
import json
import os

import acached
import boto3
import botocore.config
import botocore.exceptions
import library
import pytest
import s3proxy
import webhdfs

FILES = ["a/first", "m/middle", "z/last", "z/sub/deep"]


class Trees:
    """Gives each walk a tree of its own, which has never been listed."""

    def __init__(self, cluster, bucket, proxy):
        self.cluster, self.bucket, self.proxy = cluster, bucket, proxy
        self.numbers = itertools.count()
        self.web = webhdfs.start(cluster, "--set", "api.s3=0")

    def new(self):
        name = "t%d" % next(self.numbers)
        for f in FILES:
            self.bucket.put("%s/tree/%s" % (name, f), b"x")
        # With s3.metadata, each directory has a listing that a test can hold.
        self.cluster.mount_s3("/" + name, self.bucket.name + "/" + name,
                              self.proxy.endpoint, "--writable",
                              "--option", "s3.metadata=rclone")
        return "/%s/tree" % name

    def run(self, command, top):
        words = command.format(top=top, local=self.cluster.dir + top[:-5])
        return self.cluster.fs(*words.split(), check=False)

    def during(self, walk, change, kind="list", key="tree%2Fm%2F"):
        """Calls change(top) while walk(top) waits for the directory m."""
        top = self.new()
        self.proxy.inject({"fault": "stall", "kind": kind, "key": key})
        with concurrent.futures.ThreadPoolExecutor() as pool:
            result = pool.submit(walk, top)
            try:
                acached.wait_for("the walk is at m", self.proxy.held)
                change(top)
            finally:
                self.proxy.clear()
            return top, result.result()

    def command_during(self, command, change, **where):
        return self.during(lambda top: self.run(command, top), change, **where)

    def move_behind(self, top):
        """One of the two is missed, whichever direction the walk takes."""
        self.cluster.fs("mv", top + "/a/first", top + "/0first")
        self.cluster.fs("mv", top + "/z/last", top + "/0last")

    def change_harmlessly(self, top):
        self.cluster.fs("touch", top + "/0temporary")
        self.cluster.fs("mv", top + "/0temporary", top + "/0saved")
        self.cluster.fs("mv", top + "/z", top + "/y")
        self.cluster.fs("mv", top + "/a", top + "/b")

    def files(self, top):
        found = os.walk(self.cluster.mountpoint + top)
        return sorted(n for _, _, names in found for n in names)


@pytest.fixture
def trees(cluster, bucket):
    proxy = s3proxy.S3Proxy(bucket.server.endpoint, more=["--storage", "s3"])
    with contextlib.closing(proxy):
        yield Trees(cluster, bucket, proxy)


COMMANDS = ["ls -R {top}", "du {top}", "count {top}", "chmod -R 700 {top}",
            "setfacl -R -b {top}", "cp -R {top} {top}-copy",
            "copyToLocal {top} {local}"]


def test_a_command_that_misses_a_renamed_entry_fails(trees):
    for command in COMMANDS:
        _, p = trees.command_during(command, trees.move_behind)
        assert p.returncode and "renamed meanwhile" in p.stderr, command
    _, answer = trees.during(
        lambda top: trees.web.ask("GETCONTENTSUMMARY", top), trees.move_behind)
    assert answer.exception == "RetriableException"


def test_other_changes_do_not_fail_a_command(trees):
    _, p = trees.command_during("count {top}", trees.change_harmlessly)
    assert (p.returncode, p.stdout.split()[-3:]) == (0, ["4", "4", "4"])
    top, p = trees.command_during("chmod -R 700 {top}", trees.change_harmlessly)
    assert p.returncode == 0
    assert trees.run("ls -R {top}", top).stdout.count("rwx------") == 8


@pytest.mark.parametrize("renames, rewrites", [
    (False, False), (True, False), (True, True)])
def test_a_walk_is_checked_across_a_restart_of_the_master(trees, renames,
                                                          rewrites):
    def change(top):
        if renames:
            trees.move_behind(top)
        cluster = trees.cluster
        # A file that is examined while it is written has its mtime as ctime.
        for name in ("/0first", "/0last") if rewrites else ():
            with open(cluster.mountpoint + top + name, "wb", buffering=0) as f:
                f.write(b"y")
                os.fstat(f.fileno())
        cluster.fs("mkdir", "/elsewhere")
        cluster.admin("backup", cluster.dir + "/backup")  # takes a checkpoint
        cluster.wait_restarted("master", cluster.kill("master"))

    _, p = trees.command_during("count {top}", change)
    assert p.returncode == (3 if renames else 0), p.stderr


def test_rm_does_not_call_a_mount_empty_after_a_rename(cluster):
    os.makedirs(cluster.storage)
    for i in range(5000):
        open("%s/f%04d" % (cluster.storage, i), "w").close()
    cluster.start_writable()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        rm = pool.submit(cluster.fs, "rm", "-R", "-f", "/", check=False)
        acached.wait_for("rm has begun", lambda: cluster.fs(
            "test", "-e", "/f0000", check=False).returncode, every=0)
        too_late = cluster.fs("mv", "/f4999", "/a", check=False).returncode
        assert rm.result().returncode == (0 if too_late else 3)


def test_loading_metadata_finds_a_renamed_directory(trees):
    _, p = trees.command_during(
        "loadMetadata -R --json {top}",
        lambda top: trees.cluster.fs("mv", top + "/z", top + "/0"))
    assert p.returncode == 0 and json.loads(p.stdout)["files"] == len(FILES)


@pytest.mark.parametrize("command", ["distributedCp", "distributedMv"])
def test_a_copy_job_finds_renamed_entries(trees, command):
    def walk(top):
        trees.cluster.fs("updateMount", top[:-5], "--option",
                         "acached.background-requests=1")
        return trees.run(command + " {top} /copy", top)

    def change(top):
        trees.cluster.fs("mkdir", top + "/a/new")
        trees.cluster.fs("mv", top + "/z/sub", top + "/a/new/sub")
        trees.cluster.fs("touch", top + "/z/added")  # keeps the count right

    _, p = trees.during(walk, change, kind="get", key="m/middle")
    assert p.returncode == 0 and "5 of 5 files" in p.stdout, p.stderr
    assert trees.files("/copy") == ["added", "deep", "first", "last", "middle"]


def test_a_directory_that_cannot_be_listed_fails_every_walk(trees):
    top = trees.new()
    trees.proxy.inject({"fault": "status", "status": 400, "code": "Broken",
                        "kind": "list", "key": "tree%2Fm%2F"})
    more = ["ls {top}/*/*", "load {top}", "loadMetadata -R {top}",
            "distributedCp {top} /copy", "mv {top} /moved"]
    assert [c for c in COMMANDS + more
            if trees.run(c, top).returncode not in (1, 3)] == []
    assert trees.web.ask("GETCONTENTSUMMARY", top).status >= 400

    user = trees.cluster.add_user("reader", "--uid", "0")
    s3 = boto3.client(
        "s3", "us-east-1",
        endpoint_url="http://" + trees.cluster.ready["api.s3"],
        aws_access_key_id=user["access_key"],
        aws_secret_access_key=user["secret_key"],
        config=botocore.config.Config(retries={"max_attempts": 0}))
    assert s3.list_objects_v2(Bucket="t0", Prefix="tree/z/")["KeyCount"] == 2
    with pytest.raises(botocore.exceptions.ClientError):
        s3.list_objects_v2(Bucket="t0")

    client = library.Library(library.beside(trees.cluster.program),
                             state_dir=trees.cluster.state)
    with pytest.raises(library.Error):
        client.list(top + "/m")
    client.disconnect()

    trees.proxy.inject({"fault": "status", "status": 400, "code": "Broken",
                        "kind": "list", "key": "tree%2Fz%2F"})
    assert trees.run("checkConsistency {top}", top).returncode in (1, 3)
