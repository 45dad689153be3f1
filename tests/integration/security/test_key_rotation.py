"""The cluster key and the CA rotate as doc/runbooks/keys.md says, under
readers that compare every byte."""

import contextlib
import hashlib
import json
import os
import shutil
import subprocess
import sys
import threading

import pytest

import acached
import readtree
import runbooks
from quorum import Masters
from rgw import free_ports
from webhdfs import request
from webhdfs_auth import ask, basic, user_of

MANUAL = runbooks.load("runbooks/keys.md")
# Runs in place of scp: all "hosts" are directories.
SCP = 'scp() { local to=${*: -1}; cp -p "${@:2:$#-2}" "$TOP/${to%%:*}/etc"; }\n'


class Site:
    """Three hosts with the cluster key, each with its own /etc/acached: a
    master, a worker and a mountpoint.  `join()` adds hosts with tokens."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.nodes = {name: acached.Node(cluster, name, None)
                      for name in ("node1", "node2", "node3")}
        self.own_ca = False
        key = os.urandom(32).hex()
        for name in self.nodes:
            os.mkdir(self.etc(name))
            acached.write_key(self.etc(name, "cluster.key"), key)
        self.old_key = os.path.join(cluster.dir, "old.key")
        acached.write_key(self.old_key, key)
        cluster.master = "127.0.0.1:%d" % free_ports(1)[0]

    def etc(self, name, *file):
        return os.path.join(self.cluster.dir, name, "etc", *file)

    def env(self, name="node1"):
        env = self.cluster.env(
            ACACHED_CLUSTER_KEY_FILE=self.etc(name, "cluster.key"),
            ACACHED_MASTER=self.cluster.master)
        if self.own_ca:
            env.update(ACACHED_CLUSTER_CA_CERT_FILE=self.etc(name, "ca.crt"),
                       ACACHED_CLUSTER_CA_KEY_FILE=self.etc(name, "ca.key"))
        return env

    def spawn(self, node, role, env, *more):
        settings = {"master": ["--set", "master.listen=" + self.cluster.master],
                    "worker": ["--set", "worker.listen=127.0.0.1:0"],
                    "fuse": ["--set", "fuse.passthrough=off", node.mountpoint]}
        # Under another host name, a worker is reached by TCP.
        node.started = self.cluster.spawn(
            "--role=" + role, "--state", node.state, *more, *settings[role],
            env=env, host=acached.NamedHost(node.name))
        return node.wait_ready()

    def start(self, name, *more):
        role = {"node1": "master", "node2": "worker", "node3": "fuse"}[name]
        if role != "master":
            more += ("--master", self.cluster.master)
        return self.spawn(self.nodes[name], role, self.env(name), *more)

    def join(self, name, role):
        token = self.run("admin", "token", "create", "--role",
                         "worker" if role == "worker" else "client")
        self.nodes[name] = acached.Node(self.cluster, name, None)
        return self.spawn(self.nodes[name], role,
                          self.cluster.env(ACACHED_TOKEN=token.stdout.strip()))

    def run(self, *argv, **kw):
        return self.cluster.run(*argv, **{"env": self.env(), **kw})

    def key(self, *argv):
        return json.loads(self.run("admin", "key", *argv, "--json").stdout)

    def refusal(self, *argv, **kw):
        p = self.run(*argv, check=False, **kw)
        assert p.returncode == 1, (p.stdout, p.stderr)
        return p.stderr

    def follow(self, title):
        script, expected = MANUAL[title]
        env = self.env()
        env.update(TOP=self.cluster.dir, PATH="%s:%s" % (
            os.path.dirname(self.cluster.program), env["PATH"]))
        p = subprocess.run(
            ["bash", "-euc",
             SCP + script.replace(" /etc/acached", " " + self.etc("node1"))
             .replace(">/etc/acached", ">" + self.etc("node1"))],
            env=env, cwd=self.cluster.dir, text=True, timeout=180,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        out = p.stdout.replace(self.etc("node1"), "/etc/acached")
        assert p.returncode == 0, out
        assert runbooks.as_pattern(expected).match(out), out


@contextlib.contextmanager
def readers(source, names, *trees):
    """Reads the trees past the page cache until the block ends."""
    stop, wrong, passes = threading.Event(), [], dict.fromkeys(trees, 0)

    def read(tree):
        while not stop.wait(0.05):
            try:
                acached.forget_pages(tree, names)
                wrong.extend(
                    readtree.compare_all(tree, source, names, 2)["wrong"])
            except OSError as e:
                wrong.append(repr(e))
            passes[tree] += 1

    threads = [threading.Thread(target=read, args=(t,), daemon=True)
               for t in trees]
    for t in threads:
        t.start()
    try:
        yield
        before = dict(passes)
        acached.wait_for("two more passes of each reader", lambda: all(
            passes[t] >= before[t] + 2 for t in trees), 120)
    finally:
        stop.set()
        for t in threads:
            t.join(120)
    assert not wrong


def make_ca(top, name, *key_options):
    """Makes NAME.key, and NAME.crt with an issuing CA and its root."""
    def openssl(*argv):
        subprocess.run(["openssl", "req", "-x509", "-nodes", "-days", "30",
                        *argv], cwd=top, check=True, capture_output=True)

    openssl("-newkey", "ed25519", "-subj", "/CN=Root", "-keyout", "root.key",
            "-out", "root.crt")
    openssl("-newkey", *key_options, "-subj", "/CN=" + name, "-keyout",
            name + ".key", "-out", name + ".crt", "-CA", "root.crt", "-CAkey",
            "root.key", "-addext", "basicConstraints=CA:TRUE,pathlen:0")
    with open(os.path.join(top, "root.crt")) as root, \
            open(os.path.join(top, name + ".crt"), "a") as chain:
        chain.write(root.read())


@pytest.fixture
def site(cluster):
    made = Site(cluster)
    for name in made.nodes:
        made.start(name)
    return made


def mount_bucket(site, bucket, tree):
    bucket.upload(*tree)
    site.run("fs", "mount", "/data", bucket.uri,
             *acached.s3_options(bucket.server.endpoint))


def test_a_host_that_lacks_the_key_holds_up_the_rotation(site, tree):
    source, names = tree
    site.run("fs", "mount", "/data", "file://" + source)
    site.run("admin", "user", "add", "ann")
    with readers(source, names[:4], site.nodes["node3"].at("data")):
        added = site.key("add")
        assert site.key("add") == added
        shutil.copy(added["file"], site.etc("node2"))
        acached.wait_for("only the mountpoint is behind", lambda: [
            text.split()[0] for text in site.key("status")["not_ready"]] ==
            ["mountpoint"])
        assert "lacks the key " + added["key"] in site.refusal(
            "admin", "key", "activate", "--timeout", "1ms")
        assert "not active yet" in site.refusal("admin", "key", "retire")

        shutil.copy(added["file"], site.etc("node3"))
        done = site.key("activate", "--timeout", "2m")
        assert (done["key"], done["encrypted_secrets"]) == (added["key"], 1)
        with_old_key = dict(site.env(), ACACHED_CLUSTER_KEY_FILE=site.old_key)
        site.run("admin", "user", "add", "bob", env=with_old_key)
        assert site.key("retire", "--timeout", "2m")["encrypted_secrets"] == 0
    assert "cluster keys do not match" in site.refusal(
        "fs", "ls", "/", env=with_old_key)
    site.run("admin", "user", "add", "cy", env=site.env("node2"))
    site.run("admin", "fsck")


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.failover
def test_the_key_rotates_as_the_manual_says(site, bucket, tree):
    source, names = tree
    mount_bucket(site, bucket, tree)
    user = json.loads(site.run("admin", "user", "add", "ann", "--json").stdout)
    token = site.run("admin", "token", "create", "--role=client").stdout.strip()
    site.join("node4", "worker")
    mounted = [site.nodes["node3"], site.join("node5", "fuse")]
    absent = site.join("node6", "worker")
    backup = os.path.join(site.cluster.dir, "backup")
    site.run("admin", "backup", backup)
    with readers(source, names, *(node.at("data") for node in mounted)):
        site.follow("Add a key")
        site.follow("Activate the new key")
        absent.kill()
        acached.wait_for("the worker is lost", lambda: any(
            "is lost" in text for text in site.key("status")["not_ready"]), 60)
        assert "removeWorker" in site.refusal("admin", "key", "retire",
                                              "--timeout", "1ms")
        site.spawn(absent, "worker", site.cluster.env())
        site.follow("Retire the old key")
        site.run("fs", "free", "/data")

    # Only the new key is left, and it decrypts everything.
    site.cluster.kill_tree()
    acached.clear_mounts(site.cluster.dir)
    shutil.copy(site.etc("node1", "cluster.key"), site.etc("node2"))
    site.start("node1")
    site.start("node2")
    site.run("fs", "free", "/data")
    acached.read_all(site.start("node3").at("data"), source)
    for secrets in ({"ACACHED_TOKEN": token},
                    {"ACACHED_ACCESS_KEY": user["access_key"],
                     "ACACHED_SECRET_KEY": user["secret_key"],
                     "ACACHED_MASTER": site.cluster.master}):
        site.run("fs", "ls", "/", env=site.cluster.env(**secrets))
    site.run("admin", "backup", backup + ".new")

    site.cluster.kill_tree()
    acached.clear_mounts(site.cluster.dir)
    shutil.rmtree(site.nodes["node1"].state)
    with pytest.raises(acached.Failed, match="made with another key"):
        site.start("node1", "--restore", backup)
    [retired] = [site.etc("node1", name) for name in
                 os.listdir(site.etc("node1")) if ".retired-" in name]
    with open(retired) as old, open(site.etc("node1", "cluster.key")) as new:
        both = old.read() + new.read()
    acached.write_key(site.etc("node1", "cluster.key"), both)
    site.start("node1", "--restore", backup)
    site.key("activate", "--timeout", "2m")
    site.start("node2")
    site.key("retire", "--timeout", "2m")
    acached.read_all(site.start("node3").at("data"), source)

    site.cluster.kill_tree()
    shutil.rmtree(site.nodes["node1"].state)
    acached.write_key(site.etc("node1", "cluster.key"), both)
    site.start("node1", "--restore", backup + ".new")


@pytest.mark.long
@pytest.mark.timeout(600)
def test_an_own_ca_is_adopted_and_replaced(site, bucket, tree):
    source, names = tree
    make_ca(site.cluster.dir, "issuing", "rsa:2048")
    make_ca(site.cluster.dir, "next", "ec", "-pkeyopt",
            "ec_paramgen_curve:P-256")
    mount_bucket(site, bucket, tree)
    site.join("node4", "worker")
    with_derived_ca = site.env()
    with readers(source, names, site.join("node5", "fuse").at("data")):
        site.follow("Move a running cluster to your CA")
        site.own_ca = True
        for name in "node1", "node2", "node3":
            site.nodes[name].kill()
            acached.clear_mounts(site.nodes[name].dir)
            site.start(name)
        site.key("activate", "--timeout", "2m")
        site.key("retire", "--timeout", "2m")
        assert "CAs do not match" in site.refusal("fs", "ls", "/",
                                                  env=with_derived_ca)
        with readers(source, names, site.nodes["node3"].at("data")):
            site.follow("Replace your CA")
            site.join("node6", "worker")
    assert [k["subject"] for k in site.key("status")["keys"]
            if k["kind"] == "ca" and k["state"] == "active"] == ["CN=next"]


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.failover
def test_a_rotation_survives_the_loss_of_the_leader(cluster, bucket, tree):
    source, names = tree
    masters = Masters(cluster).start_all()
    bucket.upload(*tree)
    for i in range(600):  # more than one batch of secrets
        masters.run("fs", "mount", "--no-check", "/m%d" % i,
                    bucket.uri, *acached.s3_options(bucket.server.endpoint))
    cluster.worker_node("w")
    with readers(source, names, cluster.fuse_node("f").at("m0")):
        masters.run("admin", "key", "add")
        leader = masters.leader()
        command = subprocess.Popen(
            [cluster.program, "admin", "key", "activate", "--master",
             cluster.master], env=cluster.env(), stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True)
        acached.wait_for("the activation has begun", lambda: '"reseal"' in
                         masters.run("admin", "journal", "dump").stdout, 60, 0)
        masters[leader].kill()
        command.communicate(timeout=120)
        assert "master " + masters[leader].address in masters.run(
            "admin", "key", "retire", "--timeout", "1ms", check=False).stderr
        masters[leader].restart()
        masters.run("admin", "key", "retire", "--timeout", "2m")
    masters.kill_all()
    for node in masters.nodes.values():
        node.restart(wait=False)
    for i in 0, 499, 500, 599:
        assert masters.run("fs", "cat", "/m%d/%s" % (i, names[0]), text=False)
    masters.run("admin", "fsck")


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_key_that_a_secret_may_need_is_not_retired(cluster):
    site = Site(cluster)

    def restart_with(*keys):
        site.nodes["node1"].kill()
        acached.write_key(site.etc("node1", "cluster.key"), "\n".join(keys))
        site.start("node1")

    site.start("node1")
    with open(site.key("add")["file"]) as f:
        old, new = f.read().split()
    site.key("activate", "--force", "--timeout", "2m")
    # This leaves a secret under the old key, as an interrupted activation does.
    restart_with(old)
    user = json.loads(site.run("admin", "user", "add", "ann", "--json").stdout)
    restart_with(new)
    assert "put it back" in site.refusal("admin", "key", "retire")

    restart_with(old, new)
    assert site.key("retire", "--force")["encrypted_secrets"] == 1
    site.run("fs", "ls", "/", env=cluster.env(
        ACACHED_ACCESS_KEY=user["access_key"], ACACHED_MASTER=cluster.master,
        ACACHED_SECRET_KEY=user["secret_key"]))


@contextlib.contextmanager
def writer(top):
    """Writes and syncs files below `top` until the block ends, and yields the
    contents that were acknowledged."""
    stop, written, errors = threading.Event(), {}, []

    def write():
        while not stop.wait(0.01):
            name, data = "w%d" % len(written), os.urandom(300_000)
            try:
                with open(os.path.join(top, name), "wb", 0) as f:
                    f.write(data[:1000])
                    os.fsync(f.fileno())
                    f.write(data[1000:])
                written[name] = hashlib.sha256(data).digest()
            except OSError as e:
                errors.append(repr(e))

    thread = threading.Thread(target=write, daemon=True)
    thread.start()
    try:
        yield written
        before = len(written)
        acached.wait_for("more writes",
                         lambda: errors or len(written) > before + 100, 120)
    finally:
        stop.set()
        thread.join(120)
    assert not errors


@pytest.mark.long
@pytest.mark.timeout(600)
def test_writers_and_the_library_outlast_rotations(cluster):
    site = Site(cluster)
    site.start("node1")
    site.start("node2")
    os.mkdir(cluster.storage)
    site.run("fs", "mount", "--writable", "/", "file://" + cluster.storage)
    top = site.start("node3", "-o", "writable").mountpoint
    program = subprocess.Popen(
        [sys.executable, "-u", "-c", """if True:
            import sys, library
            handle = library.Library(library.beside(sys.argv[1]))
            for line in sys.stdin:
                print(len(handle.read_many(["/w0"])[0]))
         """, cluster.program], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        env=dict(site.env("node3"), PYTHONPATH=acached.HERE), text=True,
        bufsize=1)
    with program, writer(top) as written:
        acached.wait_for("a first file", lambda: written)
        for step in 3 * ("add", "activate", "retire") + ("status",):
            print(file=program.stdin)
            assert program.stdout.readline() == "300000\n"
            site.key(step)
            for name in ("node2", "node3") if step == "add" else ():
                shutil.copy(site.etc("node1", "cluster.key"), site.etc(name))
    site.run("fs", "persist", "/")
    for name, digest in written.items():
        with open(os.path.join(cluster.storage, name), "rb") as f:
            assert hashlib.sha256(f.read()).digest() == digest, name


@pytest.mark.long
@pytest.mark.timeout(300)
def test_the_gateways_of_a_single_node_follow_a_rotation(cluster):
    cluster.start("--set", "api.web=127.0.0.1:0", "--set",
                  "api.webhdfs=127.0.0.1:0", "--set", "api.webhdfs-auth=secret")
    login = basic("ann", cluster.add_user("ann")["secret_key"])

    def delegation_token():
        return ask(cluster.ready["api.webhdfs"], "GETDELEGATIONTOKEN",
                   login).json["Token"]["urlString"]

    def owner_of(token):
        return user_of(cluster.ready["api.webhdfs"], delegation=token)

    def bearer_status(key):
        url = "http://%s/api/v1/jobs" % cluster.ready["api.web"]
        return request("GET", url, None,
                       {"Authorization": "Bearer " + key}).status

    old_token = delegation_token()
    with open(cluster.admin_json("key add")["file"]) as f:
        old_key, new_key = f.read().split()
    cluster.admin("key activate")
    assert owner_of(old_token) == "ann"
    assert bearer_status(old_key) == bearer_status(new_key) == 200
    assert "1 WebHDFS delegation token" in cluster.admin(
        "key retire", "--timeout", "1ms", check=False).stderr
    cluster.run("restart", cluster.state)
    new_token = delegation_token()
    cluster.admin("key retire", "--force")
    acached.wait_for("the old key is refused",
                     lambda: bearer_status(old_key) == 401)
    assert owner_of(old_token) != "ann"
    assert owner_of(new_token) == "ann"
    assert bearer_status(new_key) == 200
    cluster.stop()

    acached.write_key(os.path.join(cluster.state, "cluster.key"), old_key)
    master = cluster.spawn("--role=master", "--state", cluster.state)
    assert master.process.wait(60) == 1
    assert "was retired: copy the current key file" in master.tail()
