"""Each runbook of doc/runbooks is executed as it stands, on separate machines.
Those of keys.md are in test_key_rotation.py."""

import os
import shutil

import pytest

import runbooks
from acached import wait_for, write_key

RUNBOOKS = runbooks.load(*("runbooks/%s.md" % page for page in (
    "cache", "lost-files", "masters", "mounts", "nodes", "persisting",
    "workers")))
# The manual says to add these masters "in the same way".
GROW, GROWN = RUNBOOKS["Grow from one master to three"]
RUNBOOKS["Grow from three masters to five"] = (
    GROW.replace("node2", "node4").replace("node3", "node5"),
    GROWN + "...  node4:7000\n...  node5:7000\n")


@pytest.fixture
def site(named_hosts, bucket, workdir, program):
    made = runbooks.Site(RUNBOOKS, named_hosts, bucket, workdir, program)
    yield made
    made.close()


def wait_cached(site):
    wait_for("the master knows what is cached", lambda: "100%" in
             site.node1.fs("du", "/pictures").stdout, 30)


def wait_reported(site, text):
    wait_for("the report says " + text, lambda: text in
             site.node1.admin("report", check=False).stdout, 120, 0.2)


# These functions set up the situation in which a runbook is needed.

def nothing(site):
    pass


def a_key(site):
    write_key(site.node1.path("/etc/acached/cluster.key"))


def a_node(site):
    site.run("Start a node")


def a_served_bucket(site):
    a_node(site)
    site.run("Mount a bucket")


def a_cached_bucket(site):
    a_served_bucket(site)
    site.read()
    wait_cached(site)


def a_second_worker_that_dies(site):
    a_served_bucket(site)
    site.run("Add a worker")
    site.on("node2").kill_tree()
    wait_reported(site, "worker 2: lost")


def a_second_worker(site):
    a_cached_bucket(site)
    site.run("Add a worker")


def three_masters(site):
    a_served_bucket(site)
    site.run("Grow from one master to three")
    wait_for("one leads and two follow", lambda: sorted(
        m["role"] for m in site.node1.admin_json("quorum")["masters"]) == [
            "follower", "follower", "leader"], 30)


def a_worker_that_knows_only_node3(site):
    three_masters(site)
    shutil.copy(site.node1.path("/etc/acached/cluster.key"),
                site.on("node5").path("/etc/acached"))
    with open(site.on("node5").path("/etc/acached/acached.conf"), "w") as f:
        f.write("cluster.key-file: /etc/acached/cluster.key\n"
                "master.addresses: node3:7000\n"
                "worker.listen: node5:7001\nworker.dirs: /disk1=40M\n")
    site.on("node5").run("--role=worker", "--background")


def a_master_that_died(site):
    three_masters(site)
    site.on("node3").kill_tree()
    wait_reported(site, "does not respond")


def three_masters_that_have_moved(site):
    three_masters(site)
    for name in "node1", "node2", "node3":
        site.on(name).kill_tree()
        site.hosts[name].readdress()


def one_master_of_three(site):
    three_masters(site)
    for name in "node2", "node3":
        site.on(name).kill_tree()


def changed_data(site):
    a_served_bucket(site)
    site.read()
    # Lookups start background listings, which must not find the new file.
    site.node1.fs("ls", "-R", "/pictures")
    site.bucket.put("class0/new.txt", b"fresh\n")


def a_file_that_was_freed(site):
    a_cached_bucket(site)
    site.node1.fs("free", "/pictures")
    site.read(site.names[1:2])


def changed_keys(site):
    a_served_bucket(site)
    site.node1.sh("echo aws.secretKey=none >/tmp/wrong")
    site.node1.fs("updateMount", "/pictures", "--option-file", "/tmp/wrong",
                  "--no-check")
    with pytest.raises(PermissionError):
        site.read()


def a_crash(site):
    a_cached_bucket(site)
    site.node1.kill_tree()


def a_lost_master(site):
    a_served_bucket(site)
    site.node1.admin("backup", "/backup/pictures")
    site.node1.kill_tree()
    shutil.rmtree(site.node1.path("/var/lib/acached/master"))


def a_dead_mountpoint(site):
    a_served_bucket(site)
    site.node1.kill_tree()
    wait_for("the kernel's cached attributes have expired",
             lambda: not os.access(site.node1.mountpoint, os.F_OK))


def a_full_disk(site):
    site.node1.sh("mount -t tmpfs -o size=64m none /disk1; "
                  "fallocate -l %d /disk1/other" % ((64 << 20) - (600 << 10)))
    a_served_bucket(site)
    site.read()
    site.read()
    # Readers get their bytes before the worker writes them to the disk.
    wait_reported(site, "out of service")


def write_result(site, *how):
    site.node1.fs("updateMount", "--writable", "--no-check", "/pictures")
    shutil.copy(os.path.join(site.top, site.names[0]),
                site.node1.path("/tmp/result"))
    site.node1.fs("copyFromLocal", *how, "/tmp/result", "/pictures/result")


def a_bucket_that_takes_nothing(site):
    a_served_bucket(site)
    site.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    write_result(site)


def a_file_that_must_be_cached(site):
    a_served_bucket(site)
    write_result(site, "--write-type", "must_cache")


def a_conflict(site):
    a_file_that_must_be_cached(site)
    site.bucket.put("result", b"theirs")
    site.node1.fs("persist", "/pictures")
    assert ".conflict-" in site.node1.fs("ls", "/pictures").stdout


def a_lost_file(site):
    a_file_that_must_be_cached(site)
    site.node1.run("stop")
    site.node1.run("--role=master,fuse", "--background", "/mnt/data")
    wait_for("the loss", lambda: " LOST " in
             site.node1.fs("ls", "/pictures").stdout, 60, 0.2)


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
    "See how much space is used": a_cached_bucket,
    "Discard the whole cache": a_served_bucket,
    "Copy data into the namespace": a_served_bucket,
    "The storage does not accept writes": a_bucket_that_takes_nothing,
    "Files are LOST": a_lost_file,
    "A file has a conflict name": a_conflict,
    "The cache is full of unpersisted files": a_file_that_must_be_cached,
    "Add a worker": a_served_bucket,
    "Remove a worker": a_second_worker,
    "A worker is down": a_second_worker_that_dies,
    "Remove a lost worker": a_second_worker_that_dies,
    "A cache disk is full or has failed": a_full_disk,
    "Grow from one master to three": a_served_bucket,
    "Grow from three masters to five": three_masters,
    "Remove a master": three_masters,
    "Replace the host of a master": a_worker_that_knows_only_node3,
    "A master is down": a_master_that_died,
    "Masters have new IP addresses": three_masters_that_have_moved,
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


@pytest.mark.parametrize("title", [
    pytest.param(title, marks=pytest.mark.failover)
    if GIVEN[title] is a_second_worker_that_dies else title
    for title in sorted(GIVEN)])
def test_runbook(site, title):
    GIVEN[title](site)
    site.run(title)
    if title == "Restart after a crash or a power cut":
        wait_cached(site)
    if title == "Replace the host of a master":
        site.on("node5").run("stop")
        site.on("node5").run("--role=worker", "--background")
        wait_reported(site, "worker 2: live")
    if title not in ("Stop a node", "Remove a dead mountpoint") and \
            not title.startswith("Start "):
        site.read()
