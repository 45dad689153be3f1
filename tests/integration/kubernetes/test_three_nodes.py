"""Nodes that are drained, removed or short of space.  The tests share a cluster
whose master is on the first node, and replace the nodes that they remove."""

import hashlib
import json
from concurrent.futures import ThreadPoolExecutor

import kubernetes_cluster
import pytest
from kubernetes_cluster import DISK
from kubernetes_host import has_cgroup_v2

pytestmark = [
    pytest.mark.timeout(900),
    pytest.mark.skipif(has_cgroup_v2(), reason="the Kubernetes test node is "
                       "experimental with cgroup v2")]

NODE = kubernetes_cluster.FirstNode
VALUES = {"worker.capacity": "30%", "storage.writeType": "must_cache"}
MIB = 1 << 20
# Has files open until /tmp/close exists.  Some have a replica on each node.
WRITER = """
import os, time
files = [open("/data/log-%d" % i, "wb", 0) for i in range(8)]
for f in files:
    f.write(b"a" * 1000)
    os.fsync(f.fileno())
print("synced", flush=True)
while not os.path.exists("/tmp/close"):
    time.sleep(0.1)
for f in files:
    f.write(b"b" * 1000)
    f.close()
"""


@pytest.fixture
def others(node, release):
    """The two other nodes, each with a worker and a guard."""
    while len(running := [n for n in node.further if n.daemons]) < 2:
        node.add_node()
    for one in (node, *running):
        for component in ("worker", "csi", "guard"):
            one.pod_of(component)
    yield running
    node.delete_jobs()


def workers(release):
    report = json.loads(
        release.acached("admin", "report", "--leader-only", "--json"))
    assert not any("numbers" in w for w in report["workers"])
    return {w["host"]: w for w in report["workers"] if w["live"]}


def job_on(node, release, command=None, **spec):
    return release.node.job(release.claim, command,
                            spec={"nodeName": node.name, **spec}).wait_ready()


def write_files(job, name):
    """Returns a command that verifies them."""
    sums = job.sh(f"""for i in 1 2 3 4 5 6; do
        head -c 1M /dev/urandom >/data/{name}-$i; done
        md5sum /data/{name}-*""")
    return "printf '%s' | md5sum -c" % sums


def test_objects_outside_the_chart_are_not_pruned(node, release):
    for kind, name in (("Secret", "acached-key"), ("Secret", "acached-state"),
                       ("Secret", "acached-worker"),
                       ("PersistentVolumeClaim", "journal-acached-master-0")):
        marks = node.get(kind, name)["metadata"]["annotations"]
        assert "Prune=false" in marks["argocd.argoproj.io/sync-options"]


def test_disk_pressure_evicts_no_pod_of_the_chart(node, release, others):
    full = others[0]
    before = {c: [full.pod_of(c).uid] for c in ("worker", "csi", "guard")}
    job = job_on(full, release)
    full.sh("fallocate -l %dM %s/images" % (full.free_mib() - 20, DISK))
    job.wait_event("Evicted")
    node.wait("the kubelet runs out of pods to evict", lambda: full.sh(
        "grep 'unable to evict any pods' %s/kubelet.log || true" % full.dir))
    full.sh("rm %s/images" % DISK)
    node.wait("the pressure clears", full.takes_pods)
    assert before == {c: [pod.uid for pod in full.pods_of(c)
                          if not pod.has_ended()] for c in before}


def test_two_nodes_are_drained_together(node, release, others):
    """A drain needs no --force, and does not wait for a file to be closed."""
    assert set(workers(release)) == {n.name for n in (node, *others)}
    writer = job_on(node, release, ["python3", "-c", WRITER])
    job = job_on(others[0], release)
    verify = write_files(job, "together")
    job.delete()
    node.wait("the logs are synced", lambda: "synced" in writer.logs())
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda n: (node.drain(n), node.remove_node(n)), others))
    writer.sh(verify)
    writer.sh("touch /tmp/close", fails=None)
    writer.wait_succeeded()
    assert release.acached("fs", "cat", *["/log-%d" % i for i in range(8)]) == \
        ("a" * 1000 + "b" * 1000) * 8


@pytest.mark.long
def test_a_checkpoint_that_the_drain_triggers_is_kept(node, release, others):
    """The nodes go one after the other, and the job writes after its guard
    is gone."""
    job = job_on(others[0], release, ["sh", "-c", """
        trap 'until [ -e /tmp/save ]; do sleep 0.1; done
              yes | head -c 20M >/data/last; exit' TERM
        sleep 3600 & wait"""], terminationGracePeriodSeconds=600)
    verify = write_files(job, "in-turn")
    guard = others[0].pod_of("guard")
    with ThreadPoolExecutor() as pool:
        drain = pool.submit(node.drain, others[0], "--force")
        node.wait("the guard is released", guard.is_gone)
        job.sh("touch /tmp/save", fails=None)
        drain.result()
    node.remove_node(others[0])
    node.drain(others[1])
    node.remove_node(others[1])
    assert hashlib.md5(b"y\n" * 10 * MIB).hexdigest() in \
        job_on(node, release).sh(verify + "; md5sum /data/last")


@pytest.mark.long
def test_a_scale_down_that_is_cancelled(node, release, others):
    """Only the worker that the chart has decommissioned returns to service."""
    ours, manual = others
    number = str(workers(release)[manual.name]["id"])
    release.acached("admin", "decommission", number)
    for one in others:
        node.kubectl("taint", "node", one.name,
                     "ToBeDeletedByClusterAutoscaler=1:NoSchedule")
        one.pod_of("guard").delete()
        assert workers(release)[one.name]["decommissioned"]
    for one in others:
        node.kubectl("taint", "node", one.name,
                     "ToBeDeletedByClusterAutoscaler-")
        one.pod_of("guard")
    assert not workers(release)[ours.name]["decommissioned"]
    assert workers(release)[manual.name]["decommissioned"]
    release.acached("admin", "recommission", number)


@pytest.mark.long
def test_the_last_worker_is_held_until_all_is_persisted(node, release, others):
    job = job_on(node, release)
    for one in others:
        node.drain(one)
    release.acached("fs", "persist", "/")
    guard = node.pod_of("guard")
    node.kubectl("cordon", node.name)
    guard.delete(wait=False)
    guard.wait_event("no other worker can take over")
    write_files(job, "alone")
    job.delete()
    node.drain(node, "--pod-selector=acached/guard", "--timeout=20s",
               fails=True)
    release.acached("fs", "persist", "/")
    node.wait("the guard is released", guard.is_gone)
    node.kubectl("uncordon", *[n.name for n in (node, *others)])


@pytest.mark.long
def test_a_worker_has_the_zone_of_its_node(node, release, others):
    one = others[0]
    node.kubectl("label", "node", one.name, "topology.kubernetes.io/zone=1")
    one.pod_of("worker").delete()
    one.pod_of("worker")
    assert workers(release)[one.name]["zone"] == "1"


@pytest.mark.long
def test_the_cache_gives_way_to_sudden_pressure(node, release, others,
                                                shared_bucket):
    for i in range(100):
        shared_bucket.put("set/%d" % i, bytes([i]) * 4 * MIB)
    release.acached("fs", "loadMetadata", "-R", "-F", "/")
    release.acached("fs", "load", "/set", fails=None)
    full = others[0]
    worker = full.pod_of("worker")
    full.sh("fallocate -l %dM %s/images" % (full.free_mib() - 5, DISK))
    node.wait("the cache shrinks",
              lambda: full.free_mib() > 70 and full.takes_pods())
    assert [pod.uid for pod in full.pods_of("worker")] == [worker.uid]
    full.sh("rm %s/images" % DISK)


@pytest.mark.long
def test_a_broken_volume_is_an_event_of_its_pod(node, release, others):
    one = others[0]
    job = job_on(one, release)
    for pod in [one.pod_of("standby"), one.pod_of("csi")]:
        pod.kill()
    assert "recreate the pod" in job.wait_event("VolumeBroken")
    assert "VolumeBroken" in node.kubectl("describe", "pod", job.name)
