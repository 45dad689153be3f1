"""Installations and upgrades on clusters that restrict pods, or have several
nodes."""

import glob
import json
import os
import subprocess

import acached
import kubernetes
import kubernetes_cluster
import pytest
import released
from kubernetes_load import READERS, WRITERS, Load

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]

NODE = kubernetes_cluster.FirstNode


@pytest.fixture
def node(own_node):
    return own_node


def test_an_installation_without_a_driver_fails(node, bucket):
    node.create_namespace("baseline", {
        "pod-security.kubernetes.io/enforce": "baseline"})
    for namespace, values, cause in (
            ("baseline", {}, "violates PodSecurity"),
            ("no-quota", {"priorityQuota": False}, "insufficient quota"),
            ("no-node", {"csi.nodeSelector": {"a": "b"}}, "no node matches")):
        release = node.release(bucket, values, namespace=namespace)
        output = release.install(wait=False, fails=True)
        assert "No CSI driver runs" in output and cause in output
        release.uninstall("--no-hooks")


def test_the_only_node_is_drained_and_returns(node, bucket):
    release = node.install(bucket)
    node.job(release.claim).wait_ready().sh("echo x >/data/x")
    node.pod_of("guard")
    node.drain(node, "--force")
    assert bucket.s3.get_object(Bucket=bucket.name, Key="x")["Body"].read() == \
        b"x\n"
    node.kubectl("uncordon", node.name)
    node.pod_of("guard")


def test_an_upgrade_waits_for_a_file_larger_than_the_cache(node, bucket):
    release = node.install(bucket, {"worker.capacity": "64M",
                                    "storage.writeType": "through",
                                    "worker.stopTimeoutSeconds": 1})
    job = node.job(release.claim, ["python3", "-c", """if True:
        import os, time
        with open("/data/large", "wb", 0) as f:
            for _ in range(150):
                f.write(b"x" * (1 << 20))
            print("spilled", flush=True)
            while not os.path.exists("/tmp/close"):
                time.sleep(0.1)
            f.write(b"end")"""]).wait_ready()
    node.wait("the file spills", lambda: "spilled" in job.logs())
    worker = release.pod("worker")
    release.upgrade({"worker.podLabels.a": "b"}, "--timeout=15s", fails=True)
    job.sh("touch /tmp/close", fails=None)
    job.wait_succeeded()
    release.wait_ready()
    assert worker.is_gone()
    assert bucket.s3.get_object(Bucket=bucket.name, Key="large")[
        "Body"].read() == b"x" * (150 << 20) + b"end"


def test_the_node_of_a_master_is_replaced_with_host_network(node, bucket):
    node.delete("StorageClass", "local")
    second, third = node.add_node(), node.add_node()
    release = node.install(bucket, {"master.replicas": 3, "hostNetwork": True,
                                    "storage.writeType": "must_cache"})
    assert second.pod_of("worker").ip() == second.address
    node.job(release.claim, ["sh", "-c", "echo x >/data/x"],
             spec={"nodeName": second.name}).wait_succeeded()
    second.pod_of("guard")
    node.drain(second)
    node.remove_node(second)
    assert "disruption budget" in node.drain(third, "--timeout=10s", fails=True)

    fourth = node.add_node()
    node.kubectl("delete", "pvc/journal-acached-master-1",
                 "pv/acached.journal.1")
    release.upgrade({"master.persistence.nodes": [
        node.name, fourth.name, third.name]}, wait=False)
    node.delete("Pod", "acached-master-1")
    fourth.pod_of("master")
    node.drain(third)
    node.remove_node(third)
    assert node.job(release.claim, ["cat", "/data/x"]).wait_succeeded() == "x\n"


def test_an_upgrade_from_a_release(node, bucket, monkeypatch):
    commit = released.PREVIOUS
    program = released.installed(commit)
    archive = subprocess.run(
        ["git", "-C", acached.TOP, "archive", commit, "contrib/helm",
         "contrib/container"], capture_output=True, check=False)
    if archive.returncode or not program:
        pytest.skip("it needs the release's binary, and its commit")
    subprocess.run(["tar", "-xC", node.dir], input=archive.stdout, check=True)
    files = {}
    for path in [program,
                 *glob.glob(node.dir + "/contrib/container/acached-*")]:
        with open(path, "rb") as f:
            files["usr/bin/" + os.path.basename(path)] = f.read()
    node.add_image(kubernetes.REPOSITORY + ":old", files, node.archive)
    node.create("ResourceQuota", "by-hand", spec={
        "hard": {"pods": "100"}, "scopeSelector": {"matchExpressions": [{
            "scopeName": "PriorityClass", "operator": "In",
            "values": ["system-node-critical"]}]}})
    with monkeypatch.context() as patch:
        patch.setattr(kubernetes, "CHART", node.dir + "/contrib/helm/acached")
        release = node.install(bucket, {"image.tag": "old"})
    key = node.get("Secret", "acached-key")["data"]

    with Load(node, release.claim, bucket,
              activities=READERS + WRITERS) as load:
        release.acached("fs", "mkdir", "/kept")
        release.acached("fs", "setWriteType", "/kept", "must_cache")
        job = node.job(release.claim).wait_ready()
        job.sh("echo x >/data/kept/x")
        assert "gateways.webhdfs.plainHttp, gateways.web.plainHttp" in \
            release.upgrade({"image.tag": kubernetes.FIRST_TAG},
                            "--reuse-values", fails=True)
        release.upgrade({"gateways.webhdfs.plainHttp": True,
                         "gateways.web.plainHttp": False}, "--reuse-values")
        release.wait_ready()
        assert node.pod_of("guard")
        assert release.pod("worker").get()["spec"]["priorityClassName"] == \
            "system-node-critical"
        secret = node.get("Secret", "acached-key")
        assert secret["data"] == key and "Prune=false" in json.dumps(secret)
        assert release.acached("fs", "cat", "/kept/x") == "x\n"
        load.advance()
        release.rollback()
        release.wait_ready()
        load.advance()
    load.verify_storage()
    assert release.acached("fs", "cat", "/kept/x") == "x\n"
