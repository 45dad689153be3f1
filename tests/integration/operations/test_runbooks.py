"""Each runbook of doc/operations.md is executed as it stands."""

import os
import re
import shutil
import signal
import subprocess

import pytest

import acached
import data
import fstab
from rgw import ACCESS_KEY, SECRET_KEY, free_ports

UNITS = os.path.join(acached.TOP, "contrib", "systemd")
DOC = os.path.join(acached.TOP, "doc", "operations.md")


def runbooks():
    """{title: (script, pattern of what it prints)}"""
    with open(DOC) as f:
        text = f.read()
    found = {}
    for section in re.split(r"^### ", text, flags=re.M)[1:]:
        title = section.partition("\n")[0]
        sh = re.findall(r"^```sh\n(.*?)^```$", section, re.M | re.S)
        out = re.findall(r"^```text\n(.*?)^```$", section, re.M | re.S)
        assert len(sh) == len(out) == 1, title
        found[title] = sh[0], out[0]
    return found


RUNBOOKS = runbooks()


def as_pattern(text):
    """`...` alone is any lines, or none; in a line, anything in it."""
    parts = []
    for line in text.splitlines():
        if line == "...":
            parts.append(r"(?:.*\n)*?")
        else:
            parts.append(r".*?".join(re.escape(p)
                                     for p in line.split("...")) + "\n")
    return re.compile("".join(parts) + r"\Z")


class Site:
    """A node as the runbooks have it, in other places."""

    def __init__(self, cluster, bucket, workdir, tree):
        self.cluster = cluster
        self.bucket = bucket
        self.dir = workdir
        self.top, self.names = tree
        self.secrets = os.path.join(workdir, "secrets")
        with open(self.secrets, "w") as f:
            f.write("aws.accessKeyId=%s\naws.secretKey=%s\n" %
                    (ACCESS_KEY, SECRET_KEY))
        ports = free_ports(7)
        self.places = {
            "/var/lib/acached": cluster.state,
            "/mnt/data": cluster.mountpoint,
            "/etc/fstab": os.path.join(workdir, "fstab"),
            "s3://pictures": bucket.uri,
            "https://s3.example.com": bucket.proxy.endpoint,
            "/run/secrets/s3": self.secrets,
            "node1:7000": "127.0.0.1:%d" % ports[0],
            "node1:7001": "127.0.0.1:%d" % ports[1],
            "node2:7000": "127.0.0.1:%d" % ports[2],
            "node2:7001": "127.0.0.1:%d" % ports[6],
            "node3:7000": "127.0.0.1:%d" % ports[3],
            "node4:7000": "127.0.0.1:%d" % ports[4],
            "node5:7000": "127.0.0.1:%d" % ports[5],
            "/etc/acached": os.path.join(workdir, "etc"),
            "/disk1": os.path.join(workdir, "disk1"),
            "/disk2": os.path.join(workdir, "disk2"),
            "/backup": os.path.join(workdir, "backup"),
        }
        for d in ("disk1", "disk2", "backup", "etc", "bin"):
            os.mkdir(os.path.join(workdir, d))
        # No systemd serves the commands of a test.
        self.bin = os.path.join(workdir, "bin")
        os.symlink(os.path.join(acached.HERE, "systemctl"),
                   os.path.join(self.bin, "systemctl"))
        bucket.upload(self.top, self.names)

    def localize(self, text):
        for here, there in self.places.items():
            text = text.replace(here, there)
        return text

    def env(self):
        """With what the file in /etc would tell the commands."""
        return self.cluster.env(
            ACACHED_STATE_DIR=self.cluster.state,
            ACACHED_CLUSTER_KEY_FILE=self.localize("/etc/acached/cluster.key"),
            ACACHED=self.cluster.program, UNITS=UNITS,
            PATH=":".join((self.bin, os.path.dirname(self.cluster.program),
                           os.environ["PATH"])))

    def run(self, title, check=True):
        script, out = (self.localize(t) for t in RUNBOOKS[title])
        with open(os.path.join(self.dir, "printed"), "w+") as f:
            # The processes that it leaves hold no pipe of ours.
            p = subprocess.run(["bash", "-euc", script], stdout=f, stderr=f,
                               stdin=subprocess.DEVNULL, env=self.env(),
                               timeout=120)
            f.seek(0)
            said = f.read()
        assert p.returncode == 0, said
        if check:
            assert as_pattern(out).match(said), "printed:\n%s\nwanted:\n%s" % (
                said, out)
        return said

    def start(self):
        self.run("Start a node")
        self.run("Mount a bucket")

    def read(self, name=None):
        for n in [name] if name else self.names:
            with open(self.cluster.at("pictures", n), "rb") as f, \
                    open(os.path.join(self.top, n), "rb") as g:
                assert f.read() == g.read()

    def read_cached(self):
        self.read()
        self.wait_cached()

    def wait_cached(self):
        acached.wait_for("the master knows what is cached", lambda: "100%" in
                         self.cluster.fs("du", "/pictures").stdout, 30)

    def kill(self):
        for pid in self.cluster.pids():
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
        acached.wait_for("the end", lambda: not self.cluster.pids())


@pytest.fixture
def site(cluster, bucket, workdir):
    top = os.path.join(workdir, "source")
    names = data.make_tree(top, 12, sizes=(100000, 100001))
    s = Site(cluster, bucket, workdir, (top, names))
    yield s
    acached.clear_mounts(cluster.mountpoint)
    s.kill()


# What each runbook is for; it is found there when it is run.

def nothing(site):
    pass


def a_key(site):
    acached.write_key(site.localize("/etc/acached/cluster.key"))


def a_node(site):
    site.run("Start a node")


def a_served_bucket(site):
    site.start()


def a_second_worker_that_dies(site):
    site.start()
    site.run("Add a worker")
    with open(os.path.join(site.cluster.state + "-2", "acached.pid")) as f:
        os.kill(int(f.read()), signal.SIGKILL)
    acached.wait_for("the loss", lambda: "lost" in
                     site.cluster.admin("report", check=False).stdout, 120,
                     0.5)


def a_second_worker(site):
    site.start()
    site.read_cached()
    site.run("Add a worker")


def three_masters(site):
    site.start()
    site.run("Grow from one master to three")
    acached.wait_for("one leads and two follow", lambda: sorted(
        m["role"] for m in site.cluster.admin_json("quorum", env=site.env())[
            "masters"]) == ["follower", "follower", "leader"], 30)


def kill_master(site, number):
    with open("%s-%d/acached.pid" % (site.cluster.state, number)) as f:
        pid = int(f.read())
    os.kill(pid, signal.SIGKILL)
    acached.wait_for("its end", lambda: not acached.alive(pid), 30)


def a_master_that_died(site):
    three_masters(site)
    kill_master(site, 3)
    acached.wait_for("the loss", lambda: "does not respond" in
                     site.cluster.admin("report", check=False).stdout, 20, 0.2)


def one_master_of_three(site):
    three_masters(site)
    for number in (2, 3):
        kill_master(site, number)
        shutil.rmtree("%s-%d" % (site.cluster.state, number))


def changed_data(site):
    site.start()
    site.read()
    # Lookups begin listings by the way; none of them is to find the new file.
    site.cluster.fs("ls", "-R", "/pictures")
    site.bucket.put("class0/new.txt", b"fresh\n")


def a_file_that_was_freed(site):
    site.start()
    site.read_cached()
    site.cluster.fs("free", "/pictures")
    site.read(site.names[1])


def changed_keys(site):
    site.start()
    wrong = os.path.join(site.dir, "wrong")
    with open(wrong, "w") as f:
        f.write("aws.secretKey=none\n")
    site.cluster.fs("updateMount", "/pictures", "--option-file", wrong,
                    "--no-check", env=site.env())
    with pytest.raises(PermissionError):
        site.read()


def a_crash(site):
    site.start()
    site.read_cached()
    site.kill()


def a_lost_master(site):
    site.start()
    site.cluster.admin("backup", site.localize("/backup/pictures"),
                       env=site.env())
    site.kill()
    shutil.rmtree(os.path.join(site.cluster.state, "master"))


def a_dead_mountpoint(site):
    site.start()
    site.kill()
    # The kernel forgets what it knows of it.
    acached.wait_for("its death", lambda: not os.access(
        site.cluster.mountpoint, os.F_OK))


def a_full_disk(site):
    disk = site.places["/disk1"]
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "none", disk],
                   check=True)
    with open(os.path.join(disk, "of others"), "wb") as f:
        os.posix_fallocate(f.fileno(), 0, (64 << 20) - (600 << 10))
    site.start()
    site.read()
    site.read()
    # Readers have their bytes before the disk is asked to take them.
    acached.wait_for("the disk has refused", lambda: "out of service" in
                     site.cluster.admin("report", check=False).stdout, 30)


def write_result(site, *how):
    site.cluster.fs("updateMount", "--writable", "--no-check", "/pictures",
                    env=site.env())
    site.cluster.fs("copyFromLocal", *how,
                    os.path.join(site.top, site.names[0]), "/pictures/result",
                    env=site.env())


def a_bucket_that_takes_nothing(site):
    site.start()
    site.bucket.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    write_result(site)


def a_file_that_must_be_cached(site):
    site.start()
    write_result(site, "--write-type", "must_cache")


def a_conflict(site):
    a_file_that_must_be_cached(site)
    site.bucket.put("result", b"theirs")
    site.cluster.fs("persist", "/pictures", env=site.env())
    assert ".conflict-" in site.cluster.fs("ls", "/pictures").stdout


def a_lost_file(site):
    a_file_that_must_be_cached(site)
    site.cluster.run("stop", env=site.env())
    subprocess.run(
        [site.cluster.program, "--role=master,fuse", "--background", "--config",
         site.localize("/etc/acached/acached.conf"), site.cluster.mountpoint],
        env=site.env(), check=True, timeout=60, stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL)
    acached.wait_for("the loss", lambda: " LOST " in
                     site.cluster.fs("ls", "/pictures").stdout, 60, 0.2)


GIVEN = {
    "Start a node": nothing,
    "Start a node at boot with systemd": a_key,
    "Add a mountpoint to /etc/fstab": a_served_bucket,
    "Stop a node": a_served_bucket,
    "Upgrade": a_served_bucket,
    "Check the health of a cluster": a_served_bucket,
    "Get debug logs and metrics": a_served_bucket,
    "Find out why a file is not cached": a_file_that_was_freed,
    "Mount a bucket": a_node,
    "Replace the credentials of a mount": changed_keys,
    "Refresh metadata after the storage has changed": changed_data,
    "Refresh metadata automatically": a_served_bucket,
    "Compare the namespace with the storage": changed_data,
    "Fill the cache before a job": a_served_bucket,
    "Protect a data set from other jobs": a_served_bucket,
    "Set pins, TTLs, replicas and quotas": a_served_bucket,
    "Free cache space": a_served_bucket,
    "Discard the whole cache": a_served_bucket,
    "Copy data into the namespace": a_served_bucket,
    "The storage does not accept writes": a_bucket_that_takes_nothing,
    "Files are LOST": a_lost_file,
    "A file has a conflict name": a_conflict,
    "The cache is full of unpersisted files": a_file_that_must_be_cached,
    "Add a worker": a_served_bucket,
    "Remove a worker": a_second_worker,
    "A worker is down": a_second_worker_that_dies,
    "A cache disk is full or has failed": a_full_disk,
    "Grow from one master to three": a_served_bucket,
    "Grow from three masters to five": three_masters,
    "Remove a master": three_masters,
    "A master is down": a_master_that_died,
    "Replace the disk of a master": three_masters,
    "Check that the masters agree": three_masters,
    "A majority of the masters is lost": one_master_of_three,
    "Restart after a crash or a power cut": a_crash,
    "Remove a dead mountpoint": a_dead_mountpoint,
    "Back up the metadata": a_served_bucket,
    "Restore from a backup": a_lost_master,
}


def test_every_runbook_has_its_occasion():
    assert set(GIVEN) == set(RUNBOOKS)


@pytest.mark.parametrize("title", sorted(GIVEN))
def test_runbook(site, title):
    GIVEN[title](site)
    if "fstab" in title:
        os.mkdir(site.localize("/mnt/data2"))
        with fstab.helper_installed(site.cluster.program):
            site.run(title)
    else:
        site.run(title)
    if title == "Restart after a crash or a power cut":
        site.wait_cached()
    if title not in ("Stop a node", "Remove a dead mountpoint") and \
            not title.startswith("Start "):
        site.read()
