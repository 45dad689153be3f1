"""The test node itself: what other tests rely on, and what it must not do to
this machine."""

import glob
import os
import signal
import subprocess
import sys

import acached
import kubernetes
import kubernetes_host
import kubernetes_load
import pytest
from kubernetes_host import read

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

OWNER = """
import sys, time
import kubernetes
node = kubernetes.TestNode(*sys.argv[1:]).start()
node.job().wait_ready()
print(node.host.cgroup, flush=True)
time.sleep(600)
"""

BELOW = """
import os, sys
from kubernetes_host import Host, call, read, write
top = sys.argv[1]
call("mount", "-t", "tmpfs", "tmpfs", top)
os.mkdir(top + "/node")
os.mkdir(top + "/source")
write(top + "/source/file", "text")
host = Host(top + "/node", [top + "/source"], os.environ)
host.start()
call(*host.command(["cp", top + "/source/file", top + "/node"]))
host.stop()
assert read(top + "/node/file") == read(top + "/source/file")
"""


def machine_state():
    return ([read("/proc/sys/" + name)
             for name in kubernetes_host.GLOBAL_SYSCTLS],
            [os.listdir(d) for d in ("/etc", "/opt", "/var/lib", "/var/log")],
            read("/proc/self/mounts").count("kubelet"),
            subprocess.check_output(["ip", "-brief", "link"]))


@pytest.mark.parametrize("apart", [False, True])
def test_a_killed_test_leaves_nothing(workdir, program, apart):
    """In the namespaces of tests/run, the node's guard dies with the test."""
    if kubernetes.missing():
        pytest.skip("no Kubernetes test node: " + kubernetes.missing())
    before = machine_state()
    with subprocess.Popen(
            [sys.executable, "-B", "apart.py"] * apart +
            [sys.executable, "-Bc", OWNER, workdir, program], text=True,
            cwd=os.path.dirname(kubernetes.__file__),
            stdout=subprocess.PIPE) as owner:
        cgroup = owner.stdout.readline().strip()
        processes = acached.descendants(owner.pid)
        during = machine_state()
        os.kill(next(pid for pid in [*processes, owner.pid] if acached.argv_of(
            pid)[1:2] == ["-Bc"]), signal.SIGKILL)
    assert cgroup and len(processes) > 10
    assert during == before
    acached.wait_for("all processes end",
                     lambda: not any(map(acached.alive, processes)), 120)
    for parent in kubernetes_host.cgroup_parents():
        assert not glob.glob(parent + "/" + cgroup)
    assert apart or not os.path.exists(workdir + "/var")


@pytest.mark.parametrize("top", ["/var/lib", "/opt", "/run"])
def test_the_host_sees_its_files_wherever_they_are(top):
    """It replaces these directories, or mounts them read-only."""
    if kubernetes_host.missing():
        pytest.skip("no Kubernetes test node: " + kubernetes_host.missing())
    subprocess.run(["unshare", "--mount", sys.executable, "-Bc", BELOW, top],
                   cwd=os.path.dirname(kubernetes.__file__), check=True)


def test_pods_have_dns_tokens_volumes_and_s3(node, bucket):
    node.provide_volumes()
    node.create("PersistentVolumeClaim", "disk", spec={
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}}})
    pod = node.job("disk", image=kubernetes.IMAGE, spec={
        "automountServiceAccountToken": True,
        "securityContext": {"fsGroup": 7}}).wait_ready()
    pod.sh("touch /data/file")
    assert "system:serviceaccount:default:default" in pod.sh("""
        cd /var/run/secrets/kubernetes.io/serviceaccount
        curl -sS --retry 20 --retry-all-errors --retry-delay 1 --cacert ca.crt \
            -H "Authorization: Bearer $(cat token)" \
            https://kubernetes.default.svc/api/v1/secrets""")
    assert "ListAllMyBucketsResult" in pod.run(
        "curl", "-sS", node.url_for_pods(bucket.proxy.endpoint))
    node.restart_kubelet()
    assert pod.kill() == 1
    node.wait("the pod ends", pod.has_ended)
    node.delete_jobs()


def test_the_load_notices_a_wrong_byte(node, bucket):
    load = kubernetes_load.Load(
        node, {"hostPath": {"path": "/var/lib/plain"}}, bucket)
    top = node.path("/var/lib/plain/%s/" % load.name)
    os.makedirs(top + "input")
    for name, data in kubernetes_load.input_files().items():
        kubernetes_load.write_file(top + name, data)
    load.start()
    with open(top + "output/log", "r+b") as f:
        f.write(b"x")
    with pytest.raises(AssertionError, match="log is wrong"):
        for _ in range(10):
            load.advance()
    assert load.pod.sh("python3 -c 'import torch; print(6 * 7)'") == "42\n"
