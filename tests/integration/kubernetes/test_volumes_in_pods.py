"""Volumes in real pods, with the chart.  csi/test_csi_volumes.py has the
details of each call, without Kubernetes."""

import contextlib
import glob
import json
import random
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

import acached
import kubernetes
from kubernetes_node import ApiError

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

FILES = {"a/data/one": b"first", "a/cold/two": b"second", "b/secret": b"of b"}
VALUES = {"claim.enabled": False, "volumes": {
    "a": {"namespace": "a", "path": "/a", "tokenSecret": "token-a"},
    "frozen": {"namespace": "a", "path": "/a/data", "readOnly": True},
    "b": {"namespace": "b", "path": "/b", "tokenSecret": "token-b"}}}
RESTRICTED = {"runAsUser": 4001, "runAsGroup": 4001, "runAsNonRoot": True,
              "allowPrivilegeEscalation": False,
              "capabilities": {"drop": ["ALL"]},
              "seccompProfile": {"type": "RuntimeDefault"}}
READ_ONLY = "Read-only file system"


@pytest.fixture(scope="module")
def release(node, shared_bucket):
    for name, data in FILES.items():
        shared_bucket.put(name, data)
    for namespace in ("a", "b"):
        node.create_namespace(namespace)
    return node.install(shared_bucket, VALUES)


def leftovers(node):
    """The mounts, processes and directories that volumes have on the node."""
    programs = map(acached.argv_of, acached.descendants(node.host.init))
    return ([point for point, kind in node.mounts() if kind == "fuse.acached"],
            [argv for argv in programs if "/mountpoints/" in " ".join(argv)],
            glob.glob(node.path("/var/lib/acached/*/mountpoints/*/")),
            glob.glob(node.path("/var/lib/kubelet/pods/*/volumes/*~csi/*")))


@pytest.fixture
def job(node, release):
    """Creates pods.  After the test, nothing may be left of their volumes."""
    def create(volume, script=None, namespace="a", **options):
        return node.job(volume, script and ["sh", "-ec", script],
                        namespace=namespace, **options)

    yield create
    node.delete_jobs()
    with contextlib.suppress(AssertionError):
        acached.wait_for("no leftovers", lambda: not any(leftovers(node)),
                         120, 1)
    assert leftovers(node) == ([], [], [], [])


def inline(secret="token-a", read_only=False, **attributes):
    return {"csi": {"driver": "acached", "readOnly": read_only,
                    "nodePublishSecretRef": secret and {"name": secret},
                    "volumeAttributes": attributes}}


def static_claim(node, mode, options=(), **attributes):
    name = node.unique("static")
    node.create("PersistentVolume", name, spec={
        "accessModes": [mode], "capacity": {"storage": "1Gi"},
        "claimRef": {"namespace": "a", "name": name}, "mountOptions": options,
        "csi": {"driver": "acached", "volumeHandle": name,
                "nodePublishSecretRef": {"namespace": "a", "name": "token-a"},
                "volumeAttributes": attributes}})
    return create_claim(node, name, "a", mode)


def create_claim(node, volume, namespace, mode="ReadWriteMany"):
    name = volume.replace(".", "-")
    node.create("PersistentVolumeClaim", name, namespace, spec={
        "accessModes": [mode], "storageClassName": "", "volumeName": volume,
        "resources": {"requests": {"storage": "1Gi"}}})
    return name


def stored(bucket, key):
    """The object's bytes, or None."""
    with contextlib.suppress(bucket.s3.exceptions.NoSuchKey):
        return bucket.s3.get_object(Bucket=bucket.name, Key=key)["Body"].read()
    return None


def test_access_modes_and_read_only_volumes(node, job):
    writers = [job("a"), job(static_claim(node, "ReadWriteMany", path="/a"))]
    readers = [job(volume) for volume in (
        "frozen",
        static_claim(node, "ReadOnlyMany", path="/a/data"),
        static_claim(node, "ReadWriteMany", ["ro"], path="/a/data"),
        inline(path="/a/data", readOnly="true"),
        inline(path="/a/data", read_only=True))]
    for i, pod in enumerate(writers):
        pod.wait_ready().sh("echo %d >>/data/data/shared" % i)
    for pod in readers:
        assert pod.wait_ready().sh("cat /data/shared") == "0\n1\n"
        assert READ_ONLY in pod.sh("touch /data/new", fails=True)
    assert all(leftovers(node))


def test_attributes(node, release, job, shared_bucket):
    def cached():
        return json.loads(release.acached(
            "fs", "stat", "--json", "/a/cold/two"))["cached"] == "all"

    assert not cached()
    cache, through, dataset = (
        job(inline(path="/a", writeType="must_cache")),
        job(inline(path="/a", writeType="cache_through")),
        job(inline(path="/a/cold", profile="dataset", preload="true")))
    cache.wait_ready().sh("printf kept >/data/in-cache")
    through.wait_ready().sh("printf sent >/data/through")
    assert stored(shared_bucket, "a/through") == b"sent"

    node.wait("the preload has cached the file", cached)
    assert dataset.wait_ready().sh("cat /data/two") == "second"
    assert READ_ONLY in dataset.sh("touch /data/new", fails=True)
    assert "options=dataset" in release.pod("csi").logs()

    job("a", "printf later >/data/later").wait_succeeded()
    node.wait("a later file is persisted",
              lambda: stored(shared_bucket, "a/later"))
    assert stored(shared_bucket, "a/in-cache") is None


def test_users_groups_and_sub_paths(node, job, shared_bucket):
    user = {"container": {"securityContext": RESTRICTED}}
    group = {"spec": {"securityContext": {"fsGroup": 5000}}, **user}
    plain = job("a", **user)
    member = job("a", mount={"subPath": "runs/1"}, **group)
    reader = job("frozen", mount={"subPath": "one"}, **group)
    linked = job(inline(path="/a"), **group)

    assert plain.wait_ready().sh("cat /data/data/one") == "first"
    assert "Permission denied" in plain.sh("touch /data/new", fails=True)
    member.wait_ready().sh("mkdir /data/d; printf mine >/data/d/f")
    assert member.sh("stat -c %u:%g /data/d/f") == "4001:5000\n"
    node.wait("it is persisted",
              lambda: stored(shared_bucket, "a/runs/1/d/f") == b"mine")
    assert reader.wait_ready().sh("cat /data") == "first"
    assert linked.wait_ready().sh("stat -c %g /data/data/one") == "5000\n"
    assert plain.sh("stat -c %g /data/data/one") == "0\n"

    linked.sh("ln -s ../../../../.. /data/out")
    job("a", mount={"subPath": "out"}).wait_event("failed to prepare subPath")


def test_the_kubelet_has_statistics(node, release, job):
    def statistics():
        try:
            summary = json.loads(node.request(
                "GET", "/api/v1/nodes/%s/proxy/stats/summary" % node.name))
        except ApiError:  # The kubelet has only just started.
            return {}
        return {pod["podRef"]["name"]: volume for pod in summary["pods"]
                for volume in pod.get("volume", []) if volume["name"] == "data"}

    release.acached("fs", "mkdir", "/a/limited")
    release.acached("fs", "setQuota", "/a/limited", "64M")
    # Without this, the kubelet collects no statistics of any file system.
    node.kubelet_settings["localStorageCapacityIsolation"] = True
    node.restart_kubelet()
    whole, limited = job("a"), job(inline(path="/a/limited"))
    node.wait("both are listed", lambda: len(statistics()) == 2)
    found = statistics()
    assert found[whole.name]["pvcRef"] == {"name": "a", "namespace": "a"}
    assert found[whole.name]["capacityBytes"] == \
        int(whole.wait_ready().sh("df -B1 --output=size /data").split()[1])
    assert found[whole.name]["availableBytes"] and found[whole.name]["inodes"]
    assert found[limited.name]["capacityBytes"] == 64 << 20


def test_a_team_cannot_name_another_teams_path_secret_or_volume(node, job):
    refused = {job(volume): text for volume, text in (
        (inline(path="/b"), "token does not cover it"),
        (inline(path="/a/../b"), 'must not be ".."'),
        (inline("token-b", path="/b"), 'secrets "token-b" not found'),
        (inline(None, path="/b"), "the volume has no token"),
        (inline(path="/a", options="suid"), "unknown volume attribute"))}
    top, owner = job(inline()), job("b", "cat /data/secret", "b")
    theirs = node.get("PersistentVolumeClaim", "b", "b")["spec"]["volumeName"]
    claim = create_claim(node, theirs, "a")

    assert owner.wait_succeeded() == "of b"
    assert top.wait_ready().sh("ls /data") == "a\n"
    top.sh("cat /data/b/secret", fails=True)
    for pod, text in refused.items():
        assert pod.wait_event(text).startswith("FailedMount")
        assert pod.status()["phase"] == "Pending"
    node.wait("the claim is refused", lambda: any(
        e["involvedObject"]["name"] == claim and "already bound" in e["message"]
        for e in node.list("Event", "a")))


def test_the_examples_of_the_manual(node, release, job):
    with open(acached.TOP + "/doc/guides/kubernetes-volumes.md") as f:
        page = f.read()
    with open(acached.TOP + "/doc/reference/volumes.md") as f:
        page += f.read()
    pod, volumes, values, static = (
        next(block for block in re.findall(r"```yaml\n(.*?)```", page, re.S)
             if word in block)
        for word in ("kind: Pod", "volumeAttributes: {path: /vision",
                     "tokenSecret", "kind: PersistentVolume\n"))
    for namespace in ("team-vision", "team-speech"):
        node.create_namespace(namespace)
    release.upgrade(yaml.safe_load(values))
    release.acached("fs", "mkdir", "/vision/images")
    node.sh(re.search(r"    kubectl exec .*?/dev/stdin", page, re.S)[0])
    node.kubectl("create", "-f-", stdin=static)

    spec = yaml.safe_load(pod)["spec"]
    spec["containers"][0]["image"] = kubernetes.IMAGE
    pods = [node.pod(spec, namespace=n) for n in ("team-vision", "team-speech")]
    (volume,) = yaml.safe_load(volumes)["volumes"]
    for one in pods + [job(volume, "ls /data", "team-vision")]:
        one.wait_succeeded()
    assert release.acached("fs", "cat", "/vision/runs/1/list") == \
        "images\nruns\n"


def test_pods_end_after_their_directory_or_token_is_gone(node, release, job):
    release.acached("fs", "mkdir", "-p", "/a/doomed/sub")
    node.secret("brief", {"token": release.acached(
        "admin", "token", "create", "--role", "client", "--name", "brief",
        "--path", "/a")}, "a")
    pods = [job("a", mount={"subPath": "doomed/sub"}),
            job(inline(path="/a/doomed")),
            job(inline(path="/a/doomed"), mount={"subPath": "."}),
            job(inline(path="/a/doomed"), mount={"subPath": "sub"}),
            job(inline("brief", path="/a"), mount={"subPath": "data"})]
    for pod in pods:
        pod.wait_ready()
    release.acached("fs", "rm", "-R", "/a/doomed")
    release.acached("admin", "token", "revoke", "brief")
    node.wait("the revocation takes effect", lambda:
              "Permission denied" in pods[-1].sh("cat /data/one", fails=None))
    job(inline("brief", path="/a")).wait_event("revoked")
    node.delete_jobs()


@contextlib.contextmanager
def without_masters(node, release):
    master = release.pod("master")
    node.patch("StatefulSet", "acached-master", spec={"replicas": 0})
    try:
        node.wait("the master is gone", lambda: not master.get())
        yield
    finally:
        node.patch("StatefulSet", "acached-master", spec={"replicas": 1})


@pytest.mark.failover
def test_an_unreachable_cluster_is_named_and_pods_end(node, release, job):
    running = {
        "idle": job("a"),
        "subPath": job("a", mount={"subPath": "data"}),
        "subPath of a file": job("frozen", mount={"subPath": "one"}),
        "subPath of a dataset": job(inline(path="/a", profile="dataset"),
                                    mount={"subPath": "data"}),
        "reading": job(inline(path="/a/data"),
                       "while :; do cat /data/one /data/$$ || sleep 1; done "
                       ">/dev/null 2>&1"),
        "writing": job("a", "exec 3>/data/open; echo unclosed >&3; sleep 3600")}
    for pod in running.values():
        pod.wait_ready()
    with without_masters(node, release):
        patient = job("a", "cat /data/data/one")
        running["waiting"] = job("frozen")
        for pod in (patient, running["waiting"]):
            event = pod.wait_event("is unreachable")
            assert "acached-master-0" in event
        print(event)

        def delete(pod):
            started = time.monotonic()
            pod.delete()
            return round(time.monotonic() - started)

        with ThreadPoolExecutor(len(running)) as pool:
            print("seconds to delete:",
                  dict(zip(running, pool.map(delete, running.values()))))
    assert patient.wait_succeeded(300) == "first"
    release.wait_ready()


@pytest.mark.timeout(2400)
def test_nothing_is_left_of_100_pods_with_the_driver_killed(node, release, job):
    seed = random.randrange(1 << 32)
    print("seed", seed)
    rng, finished = random.Random(seed), threading.Event()
    release.acached("fs", "mkdir", "/a/churn")

    def come_and_go(number):
        script = "cat /data/data/one; cd /data/churn" if number % 3 \
            else "cd /data"
        pod = job("a" if number % 2 else inline(path="/a"),
                  "%s; echo %d >%d" % (script, number, number),
                  mount={} if number % 3 else {"subPath": "churn"},
                  spec={"securityContext": {"fsGroup": 5000 + number % 5}})
        if number % 10 == 0:  # These go while their volume is being set up.
            node.wait("it is scheduled", lambda: pod.status().get("startTime"))
        else:
            assert pod.wait_succeeded(600) == ("first" if number % 3 else "")
        pod.delete(wait=False)
        node.wait("%r is gone" % pod, lambda: not pod.get(), 600)

    def kill_at_random():
        """Deleting the killed pod avoids the kubelet's growing backoff."""
        kills = 0
        while True:
            driver = release.pod("csi")
            if finished.wait(rng.uniform(0, 20)):
                return kills
            kills += bool(driver.kill())
            driver.delete()

    with ThreadPoolExecutor(1) as killer, ThreadPoolExecutor(10) as pool:
        kills = killer.submit(kill_at_random)
        try:
            list(pool.map(come_and_go, range(100)))
        finally:
            finished.set()
    print("kills:", kills.result())
    assert kills.result() >= 3
    expected = [str(n) for n in range(100) if n % 10]
    assert job("a", "cd /data/churn; cat " + " ".join(expected)
               ).wait_succeeded().split() == expected
    node.delete_jobs()
    node.wait("the driver and the standby have no child", lambda: all(
        len(release.pod(name).pids()) == 1 for name in ("csi", "standby")))
