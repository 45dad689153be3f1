"""A table of faults on one real cluster.  After each row, `status`, `doctor`,
`report`, the metrics, the alerts and the web UI must give the same verdict."""

import errno
import json
import os
import signal
import subprocess

import pytest

import acached
import fault_fs
import health
import hosts
from s3proxy import S3Proxy
from web_ui import Web

WORKER2 = "worker 2 (node2, "


def nothing_is_wrong(site):
    site.expect("healthy")


def a_stopped_worker_stays_lost_when_the_leader_dies(site):
    leader = site.leader()
    acached.wait_for("all masters know the name of worker 2", lambda: all(
        "2 node2" in read(node.state + "/master/workers")
        for node in site.masters.nodes.values()), 60)
    health.stop(site.worker2)
    leader.kill()
    site.expect("degraded", "master_unreachable", "worker_lost",
                names=[leader.address, WORKER2])
    acached.wait_for("it is listed",
                     lambda: (2, "node2", False) in site.workers(), 60)
    leader.restart()


def a_lost_worker_is_removed(site):
    def remove(*words):
        return site.masters.run("admin", "removeWorker", *words, check=False)

    for word, why in (("1", "is live"), ("7", "no such worker"),
                      ("node1", "neither"), ("2x", "neither")):
        p = remove(word)
        assert p.returncode == 1 and why in p.stderr, p
    assert remove().returncode == remove("--all-lost", "2").returncode == 2
    assert remove("node2").stdout == "worker 2 was removed\n"
    assert json.loads(remove("--all-lost", "--json").stdout) == {"removed": []}
    site.expect("healthy")
    acached.wait_for("only worker 1 is listed",
                     lambda: site.workers() == [(1, "node1", True)], 60)


def no_master_leads(site):
    followers = site.followers()
    for node in followers:
        node.kill()
    site.expect("down", "no_leader", "master_unreachable",
                names=["no master leads"] + [n.address for n in followers])
    for node in followers:
        node.restart(wait=False)
    for node in followers:
        node.wait_ready()


def a_killed_worker_stays_lost_when_all_masters_restart(site):
    site.worker2.kill()
    site.expect("degraded", "worker_lost", names=[WORKER2])
    site.masters.kill_all()
    site.expect("down", "no_leader", names=["no master answers"])
    for node in site.masters.nodes.values():
        node.restart(wait=False)
    for node in site.masters.nodes.values():
        node.wait_ready()
    site.expect("degraded", "worker_lost", names=[WORKER2])
    site.worker2.restart()


def a_failover_loses_no_worker(site):
    for _ in range(3):
        site.masters.run("admin", "quorum", "transfer")
        for _ in range(5):
            assert not health.summary(site.report()["health"])[1] & {
                "worker_lost", "no_worker", "master_behind"}


def a_master_hangs(site):
    node = site.followers()[0]
    node.signal(signal.SIGSTOP)
    site.expect("degraded", "master_unreachable", names=[node.address])
    node.signal(signal.SIGCONT)


def a_master_receives_no_entries(site):
    """It can call the leader, but the leader cannot call it."""
    node = site.followers()[0]

    def firewall(action):
        for other in site.masters.nodes.values():
            if other is not node:
                hosts.ip("-n", other.host.netns, "rule", action, "to",
                         node.host.address, "ipproto", "tcp", "dport",
                         node.address.split(":")[1], "blackhole")

    firewall("add")
    site.expect("degraded", "master_behind", names=[node.address])
    firewall("del")


def no_worker_is_live(site):
    health.stop(site.worker1)
    health.stop(site.worker2)
    site.expect("down", "no_worker", "worker_lost", names=["no worker is live"])
    site.worker1.restart()
    site.worker2.restart()


def a_decommissioned_worker_is_not_lost(site):
    site.masters.run("admin", "decommission", "2")
    health.stop(site.worker2)
    site.expect("healthy")
    site.masters.run("admin", "recommission", "2")
    site.expect("degraded", "worker_lost", names=[WORKER2])
    site.worker2.restart()


def a_storage_refuses_writes_and_then_files_are_lost(site):
    site.proxy.inject({"fault": "status", "kind": "put", "status": 403})
    site.masters.run("admin", "decommission", "1")  # Worker 2 gets the file.
    site.masters.run("fs", "copyFromLocal", __file__, "/s3/written")
    site.masters.run("admin", "recommission", "1")
    site.expect("degraded", "persist_stalled", names=["below /s3"])
    site.worker2.kill()
    site.expect("degraded", "worker_lost", "files_lost",
                names=["1 unpersisted file is LOST"])
    site.proxy.clear()
    site.worker2.restart()


def a_storage_fails(site):
    site.proxy.inject({"fault": "status", "kind": "any", "status": 503})
    for name in "ab":
        site.masters.run("fs", "ls", "-f", "/s3/" + name, check=False)
    site.expect("degraded", "storage_failing", names=["storage of /s3"])
    user = json.loads(site.masters.run("admin", "user", "add", "rita", "--uid",
                                       "4001", "--json").stdout)
    web = Web(site.cluster, site.worker1.ready["api.web"])
    shown = acached.wait_for("the user is known", lambda: json.loads(web.of(
        "rita", user["secret_key"]).send("GET", "/api/v1/cluster").body).get(
            "health"), 30)
    assert shown["verdict"] == "degraded" and "/s3" not in json.dumps(shown)
    site.proxy.clear()
    site.masters.run("fs", "ls", "-f", "/s3")


def a_cache_disk_fails(site):
    node, argv = site.worker2, site.worker2.argv
    health.stop(node)
    node.argv = [word.replace("worker.capacity", "worker.dirs=" +
                              site.disk.where) for word in argv]
    node.restart()
    site.expect("healthy")
    site.disk.fail(fault_fs.CHANGES, errno.EIO, b"")
    site.masters.run("fs", "load", "/local", check=False)
    site.expect("degraded", "cache_dir_failed", names=[WORKER2])
    site.disk.heal()
    health.stop(node)
    node.argv = argv
    node.restart()


def read(path):
    try:
        with open(path) as f:
            return f.read()
    except FileNotFoundError:
        return ""


@pytest.mark.failover
def test_all_places_agree_about_the_basic_faults(cluster, make_hosts):
    site = health.Site(cluster, make_hosts(3))
    for row in (nothing_is_wrong,
                a_stopped_worker_stays_lost_when_the_leader_dies,
                a_lost_worker_is_removed, no_master_leads):
        print(row.__name__)
        row(site)


def test_a_script_can_wait_for_a_master_before_it_starts_workers(cluster):
    cluster.master_node()
    assert "cluster: down\n" in cluster.run("status", cluster.state).stdout
    # A mountpoint is of no use without a worker.
    node = cluster.fuse_node("f")
    assert cluster.run("status", node.state, check=False).returncode == 4


def test_commands_find_the_cluster_of_a_worker_that_was_given_its_masters(
        cluster):
    cluster.master_node()
    node = cluster.worker_node("w")
    cluster.wait_workers(1)
    env = cluster.env(ACACHED_STATE_DIR=node.state)
    del env["ACACHED_CLUSTER_KEY_FILE"]
    for words, line in ((["status"], "  cluster: healthy"),
                        (["admin", "report"], "health:     healthy"),
                        (["admin", "doctor"], "ok       health       healthy")):
        assert line in cluster.run(*words, env=env,
                                   check=False).stdout.splitlines()


def test_a_removed_worker_brings_the_only_copy_of_a_file_back(cluster):
    (node,), _ = cluster.start_writable_nodes(1, 0)
    cluster.fs("copyFromLocal", "--write-type", "must_cache", __file__, "/only")
    cluster.worker_node("other")
    health.stop(node)

    def wait_for(verdict, *faults):
        acached.wait_for(verdict, lambda: health.summary(
            cluster.report()["health"]) == (verdict, set(faults)), 60)

    wait_for("degraded", "worker_lost", "files_lost")
    assert "1 unpersisted file is LOST" in cluster.admin("removeWorker",
                                                         "1").stderr
    wait_for("degraded", "files_lost")
    node.restart()
    wait_for("healthy")
    cluster.fs("persist", "/only")
    assert read(cluster.storage + "/only") == read(__file__)


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.failover
def test_all_places_agree_about_the_other_faults_and_their_end(
        cluster, make_hosts, tree, workdir, bucket):
    three = make_hosts(3)
    proxy = S3Proxy(bucket.server.endpoint, host=three.gateway)
    disk = fault_fs.FaultFs(workdir + "/disk", cluster.dir + "/cache")
    try:
        site = health.Site(cluster, three)
        site.disk, site.proxy = disk, proxy
        site.masters.run("fs", "mount", "/local", "file://" + tree[0])
        site.masters.run("fs", "mount", "--writable", "/s3", "s3://" +
                         bucket.name, *acached.s3_options(proxy.endpoint))
        for row in (a_cache_disk_fails, a_failover_loses_no_worker,
                    a_master_hangs, a_master_receives_no_entries,
                    no_master_leads,
                    a_killed_worker_stays_lost_when_all_masters_restart,
                    no_worker_is_live, a_decommissioned_worker_is_not_lost,
                    a_storage_fails,
                    a_storage_refuses_writes_and_then_files_are_lost):
            site.expect("healthy")
            print(row.__name__)
            row(site)
        site.expect("healthy")
    finally:
        cluster.destroy()
        disk.close()
        proxy.close()


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_full_journal_disk_counts_until_there_is_space(cluster, workdir):
    os.mkdir(cluster.state)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=72m", "none",
                       cluster.state]).returncode:
        pytest.skip("no tmpfs can be mounted")
    cluster.master_node()
    cluster.worker_node("w")
    cluster.fs("mount", "/d", "file://" + cluster.mountpoint)
    index = os.path.join(workdir, "index")
    with open(index, "w") as f:
        f.writelines("/d/%s%d\n" % ("x" * 240, i) for i in range(2000))

    def faults():
        return health.summary(cluster.report()["health"])[1]

    def write_until_refused():
        """Each job puts its list of paths into the journal."""
        cluster.fs("load", "--submit", "--index", index, check=False)
        return "journal_full" in faults()

    filler = os.path.join(cluster.state, "filler")
    subprocess.run(["dd", "if=/dev/zero", "of=" + filler, "bs=1M"],
                   capture_output=True)
    acached.wait_for("the journal is full", write_until_refused, 300)
    os.unlink(filler)
    acached.wait_for("that ends without a further command",
                     lambda: "journal_full" not in faults(), 60)


@pytest.mark.failover
def test_an_idle_mountpoint_forgets_a_worker_that_is_lost(cluster):
    def status():
        return cluster.run("status", client.state).stdout

    (_, worker), (client,) = cluster.start_writable_nodes(2, 1)
    for i in range(20):
        with open("%s/%d" % (cluster.storage, i), "w") as f:
            f.write("content")
    cluster.fs("syncMetadata", "/")
    worker.signal(signal.SIGSTOP)
    assert {read(client.at(str(i))) for i in range(20)} == {"content"}
    assert "cannot reach the worker at " in status()
    acached.wait_for("it is forgotten", lambda: "cannot reach" not in status())
