"""The Helm chart and pods on the Kubernetes test node.

    node = TestNode(directory, program).start()
    release = node.install(bucket, {"master.replicas": 3})
    pod = node.job(release.claim).wait_ready()
    pod.sh("ls /data")

tests/integration/kubernetes/conftest.py has the fixtures, kubernetes_node.py
the commands and the API, and kubernetes_load.py a verifying load.
"""

import contextlib
import glob
import json
import os
import signal
import urllib.parse

import acached
import container_images
import kubernetes_node
import rgw
from kubernetes_host import frozen, read
from kubernetes_node import PATIENCE_S, has_condition

missing = kubernetes_node.missing

CHART = os.path.join(acached.TOP, "contrib", "helm", "acached")
REPOSITORY = "localhost/acached"
FIRST_TAG = "first"
IMAGE = REPOSITORY + ":" + FIRST_TAG
# Jobs run this machine's programs, with its Python and PyTorch.  Their image
# is nearly empty, and they mount these directories read-only.
JOB_IMAGE = "localhost/job:test"
JOB_MOUNTS = {"/usr": "/usr", "/etc/alternatives": "/etc/alternatives",
              "/source": acached.TOP}
NO_CLOUD = [{"name": "AWS_EC2_METADATA_DISABLED", "value": "true"},
            {"name": "AWS_ENDPOINT_URL", "value": "http://127.0.0.1:9"}]


def merged(*changes):
    """Merges Helm values.  "a.b" is short for {"a": {"b": ...}}, at the top
    level only; so write {"worker.config": {"log.level": "debug"}}."""
    def merge(into, more):
        for key, value in more.items():
            if isinstance(value, dict) and isinstance(into.get(key, {}), dict):
                merge(into.setdefault(key, {}), value)
            else:
                into[key] = value

    values = {}
    for change in changes:
        for path, value in (change or {}).items():
            for key in reversed(path.split(".")):
                value = {key: value}
            merge(values, value)
    return values


class Pod:
    """The pod that has this name now.  `uid` is that of the pod that had it
    when this object was made."""

    def __init__(self, node, resource):
        self.node = node
        self.name = resource["metadata"]["name"]
        self.namespace = resource["metadata"]["namespace"]
        self.uid = resource["metadata"]["uid"]
        self.containers = [c["name"] for c in resource["spec"]["containers"]]

    def __repr__(self):
        return "pod %s/%s" % (self.namespace, self.name)

    def get(self):
        return self.node.get("Pod", self.name, self.namespace)

    def status(self):
        return (self.get() or {}).get("status", {})

    def ip(self):
        return self.status().get("podIP")

    def image(self):
        return self.get()["spec"]["containers"][0]["image"]

    def restarts(self):
        return sum(c["restartCount"]
                   for c in self.status().get("containerStatuses", []))

    def has_ended(self):
        return self.status().get("phase") in ("Succeeded", "Failed")

    def is_ready(self):
        pod = self.get()
        return has_condition(pod, "Ready") and \
            "deletionTimestamp" not in pod["metadata"]

    def wait_ready(self, seconds=PATIENCE_S):
        self.node.wait("%r is ready" % self,
                       lambda: self.is_ready() or self.has_ended(), seconds)
        assert not self.has_ended(), "%r has ended:\n%s" % (self, self.logs())
        return self

    def wait_succeeded(self, seconds=PATIENCE_S):
        """Returns its output."""
        self.node.wait("%r ends" % self, self.has_ended, seconds)
        assert self.status()["phase"] == "Succeeded", self.logs()
        return self.logs()

    def logs(self, container=None):
        return self.node.request("GET", "%s/log?container=%s" % (
            kubernetes_node.resource_path("Pod", self.name, self.namespace),
            container or self.containers[0]))

    def events(self):
        """"REASON: MESSAGE" of each event."""
        return ["%s: %s" % (e["reason"], e.get("message"))
                for e in self.node.list("Event", self.namespace)
                if e["involvedObject"].get("uid") == self.uid]

    def wait_event(self, text):
        return self.node.wait("%r has an event with %r" % (self, text), lambda:
                              next((e for e in self.events() if text in e), ""))

    def run(self, *argv, container=None, **options):
        """kubectl exec; see Node.run() for the options."""
        return self.node.kubectl(
            "exec", *["-i"] * ("stdin" in options), "-n", self.namespace,
            self.name, "-c", container or self.containers[0], "--", *argv,
            **options)

    def sh(self, script, **options):
        return self.run("sh", "-ec", script, **options)

    def http(self, port, path):
        return self.node.http(self.ip(), port, path)

    def cgroup(self, controller):
        """The pod's cgroup as a directory of this machine, or None."""
        return next(iter(glob.glob("%s/kubepods/**/pod%s" % (
            self.node.host.cgroup_of(controller), self.uid), recursive=True)),
            None)

    def pids(self):
        """The processes of its containers, with this process's numbers."""
        found = []
        for path in glob.glob("%s/*/cgroup.procs" % self.cgroup("pids")):
            with contextlib.suppress(OSError):
                found += map(int, read(path).split())
        return [pid for pid in found if pid and
                acached.argv_of(pid)[:2] != kubernetes_node.SANDBOX]

    def kill(self):
        """kill -9 of all its processes at once.  Returns their number."""
        with frozen(self.cgroup("freezer")):
            pids = self.pids()
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        return len(pids)

    def delete(self, wait=True, grace=None):
        self.node.delete("Pod", self.name, self.namespace, wait, grace)

    def is_gone(self):
        """Whether its name is free, or belongs to a successor."""
        pod = self.get()
        return not pod or pod["metadata"]["uid"] != self.uid


class Release:
    """An installation of the chart.  Its components are master, worker, csi
    and standby."""

    def __init__(self, node, name, namespace, values):
        self.node, self.name, self.namespace = node, name, namespace
        self.values = values
        self.claim = name if "acached" in name else name + "-acached"
        self.driver = self.claim + ("." + namespace) * (namespace != "default")

    def helm(self, command, *argv, **options):
        return self.node.helm(command, "--namespace", self.namespace, self.name,
                              *argv, **{"seconds": 600, **options})

    def apply(self, command, wait, *argv, **options):
        self.node.provide_volumes()
        return self.helm(command, CHART, "--values=-", *["--wait"] * wait,
                         *argv, stdin=json.dumps(self.values), **options)

    def install(self, *argv, wait=True, **options):
        return self.apply("install", wait, *argv, **options)

    def upgrade(self, values, *argv, wait=True, **options):
        """Adds `values` to the earlier ones."""
        self.values = merged(self.values, values)
        return self.apply("upgrade", wait, *argv, **options)

    def rollback(self, *argv, wait=True):
        output = self.helm("rollback", *argv, *["--wait"] * wait)
        self.values = json.loads(self.node.helm(
            "get", "values", "-n", self.namespace, self.name, "-o", "json"))
        return output

    def uninstall(self, *argv, **options):
        return self.helm("uninstall", "--wait", *argv, **options)

    def labels(self, component=None):
        return "app.kubernetes.io/instance=" + self.name + (
            ",app.kubernetes.io/component=" + component if component else "")

    def pods(self, component=None):
        """Sorted by name, and without those that are being deleted."""
        return [Pod(self.node, pod) for pod in self.node.list(
            "Pod", self.namespace, self.labels(component))
            if "deletionTimestamp" not in pod["metadata"]]

    def pod(self, component):
        """Waits for a ready pod of the component, and returns the first."""
        return self.node.wait("a %s pod is ready" % component, lambda: next(
            (pod for pod in self.pods(component) if pod.is_ready()), None))

    def is_ready(self):
        """Whether all rollouts are complete, and no old pod is left."""
        wanted = 0
        for kind in ("StatefulSet", "DaemonSet"):
            for s in self.node.list(kind, self.namespace, self.labels()):
                status = s["status"]
                count = s["spec"].get("replicas") or \
                    status.get("desiredNumberScheduled")
                updated = status.get("updatedReplicas") or \
                    status.get("updatedNumberScheduled")
                if not count or status.get("observedGeneration") != \
                        s["metadata"]["generation"] or (
                        s["spec"]["updateStrategy"]["type"] != "OnDelete" and
                        updated != count):
                    return False
                wanted += count
        pods = [pod for pod in self.node.list("Pod", self.namespace,
                                              self.labels())
                if any(owner["kind"] in ("StatefulSet", "DaemonSet") for owner
                       in pod["metadata"].get("ownerReferences", []))]
        return len(pods) == wanted and all(
            has_condition(pod, "Ready") and
            "deletionTimestamp" not in pod["metadata"] for pod in pods)

    def wait_ready(self, seconds=2 * PATIENCE_S):
        self.node.wait("the release %s is ready" % self.name, self.is_ready,
                       seconds)

    def acached(self, *argv, **options):
        """Runs a command as the administrator, in a master's pod."""
        return self.pod("master").run("acached", *argv, **options)


class TestNode(kubernetes_node.Node):
    """The node, with IMAGE built around `program`, and with JOB_IMAGE."""

    __test__ = False

    def __init__(self, directory, program):
        super().__init__(directory)
        self.program = program
        self.archive = self.dir + "/var/acached.tar"
        self.exposed = {}

    def start(self):
        return super().start(self.import_images)

    def import_images(self):
        container_images.build(self.archive, IMAGE, self.program)
        self.import_built_images()

    def import_built_images(self):
        self.import_image(self.archive)
        self.add_image(JOB_IMAGE, {
            **{name: "usr/" + name for name in ("bin", "lib", "lib64", "sbin")},
            "tmp": 0o1777, "etc/passwd": b"root:x:0:0::/tmp:/bin/sh\n"})

    def add_image(self, name, files, parent=None):
        archive = self.dir + "/var/layer.tar"
        container_images.assemble(archive, name, files, ["sh"], parent)
        self.import_image(archive)

    def add_tag(self, tag, program=None):
        """Makes another image of the product, and returns values that select
        it.  `program` (bytes) replaces the binary.  By default it is the same
        code in a file with another checksum."""
        if program is None:
            with open(self.program, "rb") as f:
                program = f.read() + tag.encode()
        self.add_image(REPOSITORY + ":" + tag, {"usr/bin/acached": program},
                       self.archive)
        return {"image.tag": tag}

    def url_for_pods(self, url):
        """The URL under which pods reach a server on our loopback."""
        parts = urllib.parse.urlsplit(url)
        if parts.port not in self.exposed:
            self.exposed[parts.port] = self.expose(parts.port)
        return parts._replace(netloc=self.exposed[parts.port]).geturl()

    def secret(self, name, data, namespace="default"):
        self.delete("Secret", name, namespace)
        self.create("Secret", name, namespace, stringData=data)
        return name

    def release(self, bucket, values=None, name="acached", namespace="default"):
        """A release with one master, not yet installed.  `bucket` is a
        served.Bucket, which the pods reach through its proxy, or None."""
        self.create_namespace(namespace)
        storage = bucket and {"storage": {
            "uri": bucket.uri,
            "options": {
                "s3.endpoint": self.url_for_pods(bucket.proxy.endpoint)},
            "secret": self.secret(name + "-s3-keys", {
                "AWS_ACCESS_KEY_ID": rgw.ACCESS_KEY,
                "AWS_SECRET_ACCESS_KEY": rgw.SECRET_KEY}, namespace)}}
        env = [*NO_CLOUD, {"name": "ACACHED_TIMEOUT_SCALE",
                           "value": os.getenv("ACACHED_TIMEOUT_SCALE", "1")}]
        return Release(self, name, namespace, merged(
            {"image": {"repository": REPOSITORY, "tag": FIRST_TAG,
                       "pullPolicy": "Never"}, "extraEnv": env,
             "master.replicas": 1, "worker.capacity": "500M"}, storage, values))

    def install(self, *arguments, **options):
        """Installs a release(), and waits until it is ready."""
        release = self.release(*arguments, **options)
        release.install()
        release.wait_ready()
        return release

    def pod(self, spec, name=None, namespace="default", metadata=None):
        return Pod(self, self.create("Pod", name or self.unique("pod"),
                                     namespace, metadata, spec=spec))

    def job(self, volume=None, command=None, name=None, namespace="default",
            mount=None, container=None, spec=None, host_paths=None,
            image=JOB_IMAGE):
        """Creates a pod without privileges that has `volume` at /data, and the
        source tree at /source.  `volume` is the name of a claim, or a volume
        source such as {"csi": ...}.  Without `command` it only waits.

        `mount`, `container` and `spec` add fields to the volumeMount, the
        container and the pod; `host_paths` maps paths in the pod to writable
        directories of the node.  With image=IMAGE it has no other mounts."""
        shared = JOB_MOUNTS if image == JOB_IMAGE else {}
        volumes, mounts = [], []
        for at, path in {**shared, **(host_paths or {})}.items():
            label = "host%d" % len(volumes)
            volumes.append({"name": label, "hostPath": {"path": path}})
            mounts.append({"name": label, "mountPath": at,
                           "readOnly": at in shared})
        if isinstance(volume, str):
            volume = {"persistentVolumeClaim": {"claimName": volume}}
        if volume:
            volumes.append({"name": "data", **volume})
            mounts.append({"name": "data", "mountPath": "/data",
                           **(mount or {})})
        return self.pod({
            "restartPolicy": "Never", "terminationGracePeriodSeconds": 1,
            "automountServiceAccountToken": False, "volumes": volumes,
            "containers": [{
                "name": "job", "image": image, "imagePullPolicy": "Never",
                "command": command or ["sleep", "3600"], "volumeMounts": mounts,
                "env": NO_CLOUD, **(container or {})}], **(spec or {})},
            name or self.unique("job"), namespace)

    def delete_jobs(self):
        """Deletes the pods that no controller owns."""
        pods = [Pod(self, pod) for pod in self.list("Pod")
                if "ownerReferences" not in pod["metadata"]]
        for wait in (False, True):
            for pod in pods:
                pod.delete(wait)
