"""Hosts and programs that have a token or a user's keys, and no cluster key:
joining, renewal, revocation, and the messages for unusable credentials."""

import errno
import glob
import os
import signal
import subprocess
import sys
import tarfile
import time

import pytest

import acached
import fstab
import joined
import library
from acached import wait_for
from clock import Clock
from joined import failed_start
from quorum import Masters
from readtree import read_whole

CONTENT = bytes(range(256)) * 1200


def long(test):
    return pytest.mark.long(pytest.mark.timeout(280)(test))


def mount_files(cluster):
    """Mounts a directory with the files a, b and c at /."""
    os.makedirs(cluster.storage)
    for name in "abc":
        with open(os.path.join(cluster.storage, name), "wb") as f:
            f.write(CONTENT)
    cluster.run("fs", "mount", "--master", cluster.master, "--writable", "/",
                "file://" + cluster.storage)


def start_master(cluster, *more):
    """A master that keeps its address when it is restarted."""
    masters = Masters(cluster, 1)
    masters["first"].state = cluster.state
    master = masters.start("first", *more)
    mount_files(cluster)
    return master


def identities(cluster):
    return cluster.admin_json("identity list")


def errno_of(action, *arguments):
    try:
        action(*arguments)
    except OSError as e:
        return e.errno
    return 0


def refusal(cluster, **variables):
    """The one line with which a command fails."""
    p = joined.run(cluster, "fs", "ls", "/", check=False, **variables)
    assert p.returncode == 1, p.stdout
    line, = p.stderr.splitlines()
    return line


def stored(node):
    file, = glob.glob(node.state + "/**/credential", recursive=True)
    return read_whole(file)


def run_python(cluster, script, *argv, **variables):
    """Runs a script with the Python package, and returns its output."""
    p = subprocess.run(
        [sys.executable, "-c", script, *argv], capture_output=True, text=True,
        timeout=120, env=joined.env(
            cluster, LIBACACHED=library.beside(cluster.program),
            PYTHONDONTWRITEBYTECODE="1",
            PYTHONPATH=os.path.join(acached.TOP, "contrib/python/src"),
            **variables))
    assert p.returncode == 0, p.stderr
    return p.stdout


def test_hosts_with_only_a_token_read_write_and_persist(cluster, bucket):
    cluster.master_node()
    bucket.put("old", CONTENT)
    cluster.mount_s3("/", bucket.name, bucket.proxy.endpoint, "--writable")
    tokens = [joined.token(cluster, role) for role in ("worker", "client")]
    worker = joined.worker(cluster, "w", tokens[0])
    host = joined.mountpoint(cluster, "f", tokens[1], "-o", "writable")

    assert read_whole(host.at("old")) == CONTENT
    with open(host.at("new"), "wb") as f:
        f.write(CONTENT[::-1])
    cluster.fs("persist", "/new")
    cluster.fs("free", "/new")
    assert cluster.fs("cat", "/new", text=False).stdout == CONTENT[::-1]
    assert joined.run(cluster, "fs", "ls", "/new",
                      ACACHED_TOKEN=tokens[1]).stdout.endswith("/new\n")
    assert sorted(i["role"] for i in identities(cluster)) == \
        ["client", "worker"]

    seen = cluster.log_text() + read_whole("/proc/self/mountinfo").decode() + \
        str([acached.argv_of(pid) for pid in cluster.pids()])
    assert not any(token[40:80] in seen for token in tokens)
    assert acached.SECRET_KEY not in seen
    for node in (worker, host):
        assert not os.path.exists(os.path.join(node.state, "cluster.key"))
    assert os.stat(worker.state + "/worker/credential").st_mode & 0o77 == 0


def test_a_revoked_mountpoint_fails_until_it_has_a_new_token(cluster):
    start_master(cluster)
    cluster.worker_node("w")
    host = joined.mountpoint(cluster, "f", joined.token(cluster, "client"))
    assert read_whole(host.at("a")) == CONTENT

    identity, = identities(cluster)
    cluster.admin("identity revoke", identity["id"])
    wait_for("a cached file is refused",
             lambda: errno_of(read_whole, host.at("a")) == errno.EACCES)
    wait_for("the message", lambda: "level=error" in host.started.tail())
    assert errno_of(read_whole, host.at("b")) == errno.EACCES
    assert errno_of(os.listdir, host.mountpoint) == errno.EACCES
    error, = [line for line in host.started.tail(10**6).splitlines()
              if "level=error" in line]
    assert "was revoked" in error and host.token_file in error

    # The token is still valid, but a restart does not undo the revocation.
    host.kill()
    assert "was revoked" in failed_start(host.restart(wait=False))
    host.give(joined.token(cluster, "client"))
    assert read_whole(host.restart().at("b")) == CONTENT


def test_each_unusable_credential_gives_one_message(clusters):
    cluster, other = clusters("ours"), clusters("other")
    start_master(cluster)
    other.master_node()
    good = joined.token(cluster, "client", "--name", "t")
    brief = joined.token(cluster, "client", "--ttl", "1ms")

    assert "ACACHED_TOKEN" in refusal(cluster, ACACHED_TOKEN=good[:-9])
    assert "expired" in refusal(cluster, ACACHED_TOKEN=brief)
    assert "another cluster" in refusal(
        cluster, ACACHED_TOKEN=joined.token(other, "client"),
        ACACHED_MASTER=cluster.master)
    assert "--role worker" in failed_start(
        joined.worker(cluster, "w", good, wait=False))
    assert "cannot join with a token" in failed_start(
        joined.Node(cluster, "m", good).start("master", wait=False))
    for mistake in ("--token=" + good, "--set=cluster.token-file=" + good):
        p = joined.run(cluster, "--role=worker", "--state", cluster.dir + "/x",
                       mistake, check=False)
        assert p.returncode and "file" in p.stderr and good not in p.stderr
    cluster.admin("token revoke", "t")
    assert "revoked" in refusal(cluster, ACACHED_TOKEN=good)


@long
def test_users_authenticate_with_their_keys(cluster):
    start_master(cluster)
    cluster.worker_node("w")
    file = os.path.join(cluster.dir, "keys")
    text = cluster.admin("user add", "ann").stdout
    acached.write_key(file, text)
    keys = dict(word.split("=") for word in text.split() if "_key=" in word)
    ann = dict(ACACHED_MASTER=cluster.master,
               ACACHED_ACCESS_KEY=keys["access_key"],
               ACACHED_SECRET_KEY=keys["secret_key"])
    by_file = dict(ACACHED_MASTER=cluster.master,
                   ACACHED_CLUSTER_USER_KEY_FILE=file)

    for variables in (ann, by_file):
        assert "/a" in joined.run(cluster, "fs", "ls", "/", **variables).stdout
    assert joined.run(cluster, "admin", "user", "add", "bob", check=False,
                      **ann).returncode == 1
    assert run_python(cluster, """if 1:
        import acached, sys
        c = acached.Cluster(sys.argv[1], access_key=sys.argv[2],
                            secret_key=sys.argv[3])
        sys.stdout.write(c.read("/a").hex())""", *ann.values()) == CONTENT.hex()
    assert "secret" in refusal(cluster, **ann | {"ACACHED_SECRET_KEY": "wrong"})
    assert "both" in refusal(cluster, **ann | {"ACACHED_SECRET_KEY": ""})
    cluster.admin("user rotate", "ann")
    assert "the user's keys in " + file in refusal(cluster, **by_file)
    assert not identities(cluster)


@long
def test_forked_children_outlive_the_token_but_not_its_revocation(cluster):
    start_master(cluster, "--set", "cluster.credential-life=4s")
    cluster.worker_node("w")
    token = joined.token(cluster, "client", "--ttl", "10s", "--name", "t")
    assert run_python(cluster, """if 1:
        import acached, os, subprocess, sys, time
        token, *revoke = sys.argv[1:]
        c = acached.Cluster(token=token)
        content = c.read("/a")

        def wait_for_refusal(read):
            while True:
                try:
                    read()
                except PermissionError as e:
                    return str(e)
                time.sleep(0.2)

        assert "expired" in wait_for_refusal(
            lambda: acached.Cluster(token=token).stat("/a"))
        for epoch in range(3):
            children = [os.fork() or os._exit(c.read("/b") != content)
                        for worker in range(3)]
            assert not any(os.waitpid(pid, 0)[1] for pid in children)
        subprocess.run(revoke, check=True, stdout=subprocess.DEVNULL)
        print("revoked" in wait_for_refusal(lambda: c.read("/a")))""",
        token, cluster.program, "admin", "token", "revoke", "t", "--state",
        cluster.state) == "True\n"


@long
@pytest.mark.failover
def test_a_revocation_takes_effect_within_five_seconds(cluster):
    start_master(cluster)
    workers = [joined.worker(cluster, name, joined.token(
        cluster, "worker", "--name", name)) for name in ("w1", "w2")]
    host = joined.mountpoint(cluster, "f", joined.token(
        cluster, "client", "--name", "c"), "--set", "fuse.passthrough=off")
    assert read_whole(host.at("a")) == CONTENT

    cluster.admin("token revoke", "w1")
    wait_for("the worker's message",
             lambda: "was revoked" in workers[0].started.tail(), 5)
    for name in "abc":
        acached.forget_pages(host.mountpoint, [name])
        assert read_whole(host.at(name)) == CONTENT

    with open(host.at("a"), "rb", buffering=0) as f:
        def read_again():
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            os.pread(f.fileno(), 10, 0)
        cluster.admin("token revoke", "c")
        began = time.monotonic()
        wait_for("an open file is refused", lambda: errno_of(read_again), 5)
        assert errno_of(os.stat, host.at("missing")) == errno.EACCES
        assert time.monotonic() - began < 5


@long
def test_credentials_renew_and_survive_restarts_without_the_token(cluster):
    start_master(cluster, "--set", "cluster.credential-life=3s",
                 "--set", "cluster.credential-grace=0s")
    node = joined.Node(cluster, "n", joined.token(cluster, "worker"))
    node.start("worker,fuse", "-o", "writable")
    file = node.state + "/worker/credential"
    before = [i["id"] for i in identities(cluster)]
    versions = set()

    def renewed_often():
        acached.forget_pages(node.mountpoint, ["a"])
        assert read_whole(node.at("a")) == CONTENT
        versions.add(read_whole(file))
        return len(versions) > 5
    wait_for("five renewals", renewed_often, 60, every=0.2)

    os.remove(node.token_file)
    with open(node.at("b"), "rb") as f:
        joined.run(cluster, "restart", "--state", node.state)
        old = node.started
        node.argv.insert(1, "--takeover")
        node.restart()
        assert old.process.wait(acached.PATIENCE_S) == 0
        assert f.read() == CONTENT
    assert read_whole(node.at("c")) == CONTENT
    assert [i["id"] for i in identities(cluster)] == before
    assert "level=error" not in cluster.log_text()
    assert joined.run(cluster, "status", "--state", node.state).returncode == 0


@long
def test_cached_data_stays_readable_for_the_grace_period(cluster):
    master = start_master(cluster, "--set", "cluster.credential-life=1h",
                          "--set", "cluster.credential-grace=10h")
    clock = Clock(os.path.join(cluster.dir, "clock"))
    worker = joined.worker(cluster, "w", joined.token(cluster, "worker"),
                           host=clock)
    worker.argv += ["--set", "worker.listen=" + worker.ready["worker"]]
    host = joined.mountpoint(cluster, "f", joined.token(cluster, "client"),
                             "-o", "dataset", "--set", "fuse.leader-wait=30s",
                             host=clock)

    def read_through_a_new_connection():
        worker.signal(signal.SIGTERM)
        worker.started.process.wait(acached.PATIENCE_S)
        worker.restart()
        acached.forget_pages(host.mountpoint, ["a"])
        return read_whole(host.at("a"))

    cluster.fs("load", "/a")
    assert read_whole(host.at("a")) == CONTENT
    master.kill()
    clock.jump(5 * 3600)
    assert read_through_a_new_connection() == CONTENT
    clock.jump(12 * 3600)
    assert errno_of(read_through_a_new_connection)
    assert "expired at" in host.started.tail()
    clock.jump(0)
    master.restart()
    assert read_through_a_new_connection() == CONTENT


@long
def test_a_host_that_was_off_beyond_the_grace_period_joins_again(cluster):
    clock = Clock(os.path.join(cluster.dir, "clock"))
    masters = Masters(cluster, 1)
    masters["first"].state = cluster.state
    masters["first"].host = clock
    masters.start("first")
    lasting, brief = [
        joined.worker(cluster, name, joined.token(cluster, "worker", *ttl),
                      host=clock)
        for name, ttl in (("w1", []), ("w2", ["--ttl", "1h"]))]
    lasting.kill()
    brief.kill()
    before = stored(lasting)
    clock.jump(6 * 24 * 3600)
    lasting.restart()
    wait_for("a new certificate", lambda: stored(lasting) != before)
    assert "expired" in failed_start(brief.restart(wait=False))


@long
@pytest.mark.parametrize("hours", [-48, 200])
def test_a_skewed_clock_is_named(cluster, hours):
    start_master(cluster)
    joined.worker(cluster, "w", joined.token(cluster, "worker"))
    clock = Clock(os.path.join(cluster.dir, "clock"))
    clock.jump(hours * 3600)
    p = subprocess.run(
        clock.argv([cluster.program, "fs", "cat", "/a"]), capture_output=True,
        env=joined.env(cluster, ACACHED_TOKEN=joined.token(cluster, "client")),
        timeout=20)
    assert p.returncode == 1
    line, = p.stderr.decode().splitlines()
    assert "clock" in line


@long
def test_hosts_join_and_read_through_a_failover(cluster):
    masters = Masters(cluster).start_all("--set", "cluster.credential-life=4s")
    mount_files(cluster)
    token = masters.run("admin", "token", "create", "--role",
                        "worker").stdout.strip()
    node = joined.Node(cluster, "n", token).start("worker,fuse")
    assert read_whole(node.at("a")) == CONTENT

    masters[masters.leader()].kill()
    acached.forget_pages(node.mountpoint, ["a"])
    assert read_whole(node.at("a")) == CONTENT
    late = joined.mountpoint(cluster, "f", token)
    assert read_whole(late.at("b")) == CONTENT
    before = stored(late)
    wait_for("a renewal", lambda: stored(late) != before)


@long
def test_a_new_token_works_at_once_at_a_follower(cluster):
    """A follower learns of the commit with the leader's next message."""
    masters = Masters(cluster).start_all()
    leader = masters[masters.leader()]
    follower = next(n for n in masters.nodes.values() if n is not leader)
    for _ in range(20):
        token = masters.run("admin", "token", "create", "--role",
                            "client").stdout.strip()
        joined.run(cluster, "fs", "ls", "/", ACACHED_TOKEN=token,
                   ACACHED_MASTER=follower.address)


@long
def test_fstab_a_pipe_and_the_environment_supply_the_token(cluster):
    start_master(cluster)
    token = joined.token(cluster, "worker")
    worker = cluster.spawn("--role=worker", "--state", cluster.dir + "/w",
                           "--set", "worker.listen=0.0.0.0:0",
                           env=joined.env(cluster, ACACHED_TOKEN=token))
    worker.wait_ready()
    by_fstab, by_pipe = [joined.Node(cluster, name, token) for name in "fp"]
    helper = fstab.make_helper(cluster.dir, os.path.dirname(cluster.program))
    subprocess.run(
        [helper, "none", by_fstab.mountpoint, "-o", "state=%s,token-file=%s" %
         (by_fstab.state, by_fstab.token_file)], env=joined.env(cluster),
        check=True, timeout=60)
    subprocess.run(
        [cluster.program, "--role=fuse", "--background", "--token-file=-",
         "--state", by_pipe.state, by_pipe.mountpoint], input=token.encode(),
        env=joined.env(cluster), check=True, timeout=60)
    for node in (by_fstab, by_pipe):
        assert read_whole(node.at("a")) == CONTENT

    with open(by_fstab.state + "/log/acached.log", "a") as f:
        f.write("someone pasted %s here\n" % token)
    archive = os.path.join(cluster.dir, "bundle.tar.gz")
    joined.run(cluster, "admin", "collect", "--state", by_fstab.state, archive,
               check=False, ACACHED_CLUSTER_TOKEN_FILE=by_fstab.token_file)
    with tarfile.open(archive) as tar:
        files = {m.name: tar.extractfile(m).read() for m in tar if m.isfile()}
    text = b"".join(files.values())
    assert b"someone pasted" in text and token[40:80].encode() not in text
    assert not any(name.endswith("/credential") for name in files)
