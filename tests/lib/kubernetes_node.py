"""A real Kubernetes cluster of one node, and access to its API.

The node has no route to anything else, and cannot pull images.  It has cluster
DNS, services, service account tokens, and a default StorageClass with local
volumes.  It does not enforce network policies.
"""

import contextlib
import http.client
import itertools
import json
import os
import shlex
import shutil
import signal
import ssl
import subprocess
import time
import urllib.parse

import acached
import container_images
import kubernetes_host
from kubernetes_host import ADDRESS, NAME, POD_NETWORK, SERVICE_NETWORK, read

TOOLS = "/opt/acached-servers/kubernetes/env/bin"
CNI_PLUGINS = "/usr/lib/cni"
PATH = TOOLS + ":/usr/sbin:/usr/bin:/sbin:/bin"
PROGRAMS = ("buildah", "containerd", "coredns", "ctr", "etcd", "helm", "ip",
            "iptables", "kube-apiserver", "kube-controller-manager",
            "kube-proxy", "kube-scheduler", "kubectl", "kubelet", "openssl",
            "runc")
API_PORT = 6443
PATIENCE_S = 180
SANDBOX_IMAGE = "localhost/sandbox:test"
SANDBOX = ["/usr/bin/sleep", "infinity"]
STORAGE_CLASS = "local"

# The kinds outside the core group, and the kinds that have no namespace.
GROUPS = {"apps/v1": "ControllerRevision DaemonSet Deployment StatefulSet",
          "batch/v1": "Job", "policy/v1": "PodDisruptionBudget",
          "discovery.k8s.io/v1": "EndpointSlice",
          "networking.k8s.io/v1": "NetworkPolicy",
          "rbac.authorization.k8s.io/v1":
              "ClusterRole ClusterRoleBinding Role RoleBinding",
          "storage.k8s.io/v1": "CSIDriver CSINode StorageClass"}
GLOBAL_KINDS = ("ClusterRole", "ClusterRoleBinding", "CSIDriver", "CSINode",
                "Namespace", "Node", "PersistentVolume", "StorageClass")


def missing():
    """Why this machine cannot run the node, or None."""
    why = kubernetes_host.missing()
    if why:
        return why
    if not os.path.exists("/dev/fuse"):
        return "it needs /dev/fuse"
    absent = [p for p in PROGRAMS if not shutil.which(p, path=PATH)]
    absent += ["the CNI plugins"] * (not os.path.isdir(CNI_PLUGINS))
    if not container_images.is_cached(container_images.libraries_name()):
        absent.append("the base image")
    return "it needs %s (run contrib/install-deps --kubernetes)" % \
        ", ".join(absent) if absent else None


def api_version(kind):
    return next((group for group, kinds in GROUPS.items()
                 if kind in kinds.split()), "v1")


def resource_path(kind, name=None, namespace=None):
    version = api_version(kind)
    plural = kind.lower().replace("policy", "policie") + \
        ("es" if kind.endswith("s") else "s")
    parts = ["/api" if version == "v1" else "/apis", version]
    if namespace and kind not in GLOBAL_KINDS:
        parts += ["namespaces", namespace]
    return "/".join(parts + [plural] + [name] * bool(name))


def has_condition(resource, condition):
    found = (resource or {}).get("status", {}).get("conditions", [])
    return any(c["type"] == condition and c["status"] == "True" for c in found)


def flags(**values):
    return ["--%s=%s" % (name.replace("_", "-"), value)
            for name, value in values.items()]


class ApiError(RuntimeError):
    def __init__(self, request, status, body):
        super().__init__("%s: %d %s" % (request, status, body))
        self.status = status


class Node:
    name = NAME
    address = ADDRESS

    def __init__(self, directory):
        self.dir = os.path.realpath(directory)
        self.kubeconfig = self.dir + "/kubeconfig"
        # One self-signed certificate is the CA, the server and the admin.
        self.certificate = self.dir + "/admin.crt"
        self.key = self.dir + "/admin.key"
        self.environment = {"PATH": PATH, "HOME": self.dir, "GOGC": "300",
                            "KUBECONFIG": self.kubeconfig}
        self.host = kubernetes_host.Host(self.dir, [acached.TOP, TOOLS],
                                         self.environment)
        self.path = self.host.path
        self.expose = self.host.expose
        self.kubelet_settings = {}  # for its next start
        self.daemons = {}
        self.numbers = itertools.count()
        self.tls = None

    # Starting and stopping

    def start(self, meanwhile=None):
        """`meanwhile()` may import images while the control plane starts."""
        os.makedirs(self.dir, exist_ok=True)
        try:
            self.host.start()
            self.create_credentials()
            self.start_api_server()
            self.start_runtime()
            if meanwhile:
                meanwhile()
            self.wait("the API server is ready", self.api_is_ready)
            self.start_controllers()
            self.start_kubelet()
            self.create_storage_class()
            self.wait("the node takes pods", self.takes_pods)
            self.wait_for_namespace("default")
        except BaseException:
            self.stop()
            raise
        return self

    def stop(self):
        self.host.stop()
        while self.daemons:
            self.daemons.popitem()[1].wait()

    def configure(self, name, content):
        path = os.path.join(self.dir, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        kubernetes_host.write(path, content if isinstance(content, str)
                              else json.dumps(content, indent=1))
        return path

    def spawn(self, program, *arguments):
        with open("%s/%s.log" % (self.dir, program), "a") as log:
            self.daemons[program] = subprocess.Popen(
                self.host.command([program, *arguments]), env=self.environment,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                start_new_session=True)

    def create_credentials(self):
        self.run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                 "ec_paramgen_curve:P-256", "-noenc", "-out", self.certificate,
                 "-keyout", self.key, "-subj", "/O=system:masters/CN=admin",
                 "-addext", "subjectAltName=DNS:kubernetes.default.svc,"
                 "DNS:kubernetes.default.svc.cluster.local,IP:%s,IP:%s" % (
                     ADDRESS, SERVICE_NETWORK.replace(".0/24", ".1")))
        self.tls = ssl.create_default_context(cafile=self.certificate)
        self.tls.load_cert_chain(self.certificate, self.key)
        sections = {
            "cluster": {"server": "https://%s:%d" % (ADDRESS, API_PORT),
                        "certificate-authority": self.certificate},
            "user": {"client-certificate": self.certificate,
                     "client-key": self.key},
            "context": {"cluster": "test", "user": "test"}}
        self.configure("kubeconfig", {
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            **{kind + "s": [{"name": "test", kind: section}]
               for kind, section in sections.items()}})
        os.chmod(self.kubeconfig, 0o600)

    def start_api_server(self, *more):
        self.spawn("etcd", *flags(data_dir="/run/etcd", logger="zap",
                                  log_level="warn"))
        self.spawn("kube-apiserver", *more, *flags(
            etcd_servers="http://127.0.0.1:2379", bind_address=ADDRESS,
            advertise_address=ADDRESS, secure_port=API_PORT,
            service_cluster_ip_range=SERVICE_NETWORK,
            tls_cert_file=self.certificate, tls_private_key_file=self.key,
            client_ca_file=self.certificate,
            kubelet_client_certificate=self.certificate,
            kubelet_client_key=self.key,
            service_account_key_file=self.certificate,
            service_account_signing_key_file=self.key,
            service_account_issuer="https://kubernetes.default.svc",
            authorization_mode="RBAC", allow_privileged="true",
            enable_priority_and_fairness="false", profiling="false"))

    def start_runtime(self, network=None):
        self.configure("cni/pods.conflist", {
            "name": "pods", "cniVersion": "1.0.0", "plugins": [
                {"type": "bridge", "isDefaultGateway": True,
                 "hairpinMode": True,
                 "ipam": {"type": "host-local",
                          "subnet": network or POD_NETWORK}},
                {"type": "portmap", "capabilities": {"portMappings": True}}]})
        cri = 'plugins."io.containerd.grpc.v1.cri"'
        self.spawn("containerd", "--config", self.configure(
            "containerd.toml", "\n".join([
                "version = 2",
                # On a disk, each unmount of a container would sync all of it.
                'root = "/run/containerd-root"',
                "[%s]" % cri,
                "sandbox_image = " + json.dumps(SANDBOX_IMAGE),
                # Lowering the score needs CAP_SYS_RESOURCE, which CI lacks.
                "restrict_oom_score_adj = true",
                "disable_apparmor = true",
                "[%s.cni]" % cri,
                "conf_dir = " + json.dumps(self.dir + "/cni"),
                "bin_dir = " + json.dumps(CNI_PLUGINS), ""])))
        archive = self.dir + "/sandbox.tar"
        container_images.assemble(
            archive, SANDBOX_IMAGE,
            container_images.with_libraries(SANDBOX[0]), SANDBOX)
        self.wait("containerd listens", lambda: os.path.exists(
            self.path("/run/containerd/containerd.sock")))
        self.import_image(archive)

    def start_controllers(self):
        client = flags(kubeconfig=self.kubeconfig)
        alone = flags(leader_elect="false", secure_port=0, kube_api_qps=200,
                      kube_api_burst=400)
        self.spawn("kube-controller-manager", *client, *alone, *flags(
            root_ca_file=self.certificate, pvclaimbinder_sync_period="2s",
            service_account_private_key_file=self.key,
            flex_volume_plugin_dir="/run/flex",
            # A busy machine or a stopped kubelet must not evict the pods.
            node_monitor_grace_period="10m"))
        self.spawn("kube-scheduler", *client, *alone)
        self.start_proxy()
        self.spawn("coredns", "-conf", self.configure("Corefile", """
            cluster.local {
                bind %(address)s
                kubernetes {
                    kubeconfig "%(kubeconfig)s"
                }
            }
            . {
                bind %(address)s
                template ANY ANY {
                    rcode NXDOMAIN
                }
            }
            """ % {"address": ADDRESS, "kubeconfig": self.kubeconfig}))

    def start_proxy(self):
        # The zeros keep it from changing limits of the whole machine.
        self.spawn("kube-proxy", *flags(
            kubeconfig=self.kubeconfig,
            cluster_cidr=POD_NETWORK, oom_score_adj=0, conntrack_max_per_core=0,
            conntrack_tcp_timeout_close_wait=0,
            conntrack_tcp_timeout_established=0))

    def start_kubelet(self):
        config = self.configure("kubelet.json", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "authentication": {"x509": {"clientCAFile": self.certificate}},
            "clusterDomain": "cluster.local", "clusterDNS": [ADDRESS],
            "resolvConf": "", "volumePluginDir": "/run/flex",
            "failSwapOn": False, "oomScoreAdj": 0,
            "maxOpenFiles": os.sysconf("SC_OPEN_MAX"),
            # The disk is shared with the machine, and may be nearly full.
            "evictionHard": {"memory.available": "50Mi"},
            "imageGCHighThresholdPercent": 100,
            "localStorageCapacityIsolation": False,
            # Secrets and volume statistics are refreshed sooner than usual.
            "syncFrequency": "15s", "volumeStatsAggPeriod": "10s",
            **self.kubelet_settings})
        self.spawn("kubelet", *flags(config=config, kubeconfig=self.kubeconfig,
                                     node_ip=self.address))

    def stop_kubelet(self, number=signal.SIGKILL):
        nsenter = self.daemons.pop("kubelet")
        for pid in acached.descendants(nsenter.pid):
            if acached.parent_of(pid) == nsenter.pid:
                os.kill(pid, number)
        nsenter.wait()

    def restart_kubelet(self, number=signal.SIGKILL):
        self.stop_kubelet(number)
        self.start_kubelet()
        self.wait("the kubelet answers", self.kubelet_answers)

    def kubelet_answers(self):
        try:
            return self.http("127.0.0.1", 10248, "/healthz")[0] == 200
        except (OSError, http.client.HTTPException):
            return False

    def api_is_ready(self):
        try:
            return self.request("GET", "/readyz") == "ok"
        except (OSError, http.client.HTTPException, ApiError):
            return False

    def takes_pods(self):
        node = self.get("Node", self.name)
        return has_condition(node, "Ready") and not node["spec"].get("taints")

    def create_storage_class(self):
        self.create("StorageClass", STORAGE_CLASS, metadata={"annotations": {
            "storageclass.kubernetes.io/is-default-class": "true"}},
            provisioner="kubernetes.io/no-provisioner")

    def provide_volumes(self, count=5):
        """Makes sure that `count` empty local volumes wait for claims."""
        free = [v for v in self.list("PersistentVolume")
                if "local" in v["spec"] and "claimRef" not in v["spec"]]
        for _ in range(count - len(free)):
            name = self.unique("local")
            os.makedirs(self.path("/var/lib/volumes/" + name))
            self.create("PersistentVolume", name, spec={
                "storageClassName": STORAGE_CLASS,
                "accessModes": ["ReadWriteOnce"],
                "capacity": {"storage": "1Ti"},
                "local": {"path": "/var/lib/volumes/" + name},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{
                    "matchExpressions": [{"key": "kubernetes.io/hostname",
                                          "operator": "In",
                                          "values": [NAME]}]}]}}})

    def import_image(self, archive):
        self.run("ctr", "--namespace=k8s.io", "images", "import", archive)

    # Commands on the node

    def run(self, *argv, stdin="", fails=False, seconds=PATIENCE_S):
        """Returns the output.  With `fails` the command must fail, and its
        errors are returned too; with fails=None it may."""
        p = subprocess.run(self.host.command(argv), env=self.environment,
                           input=stdin, capture_output=True, text=True,
                           errors="replace", timeout=seconds, check=False)
        if fails is not None and bool(p.returncode) != fails:
            raise AssertionError("%s: exit status %d\n%s%s" % (
                shlex.join(argv), p.returncode, p.stdout, p.stderr))
        return p.stdout if fails is False else p.stdout + p.stderr

    def sh(self, script, **options):
        return self.run("sh", "-ec", script, **options)

    def kubectl(self, *argv, **options):
        return self.run("kubectl", *argv, **options)

    def helm(self, *argv, **options):
        return self.run("helm", *argv, **options)

    def mounts(self):
        """(mountpoint, type) of every mount on the node."""
        return [tuple(line.split()[1:3]) for line in
                read("/proc/%d/mounts" % self.host.init).splitlines()]

    # The API.  It is much cheaper than kubectl, so use it for polling.

    def http(self, address, port, path, method="GET", body=None, headers=None,
             tls=None):
        """Asks a pod, a service or a daemon.  Returns (status, text)."""
        with contextlib.closing(http.client.HTTPConnection(address, port)) as c:
            c.sock = self.host.socket()
            c.sock.settimeout(60)
            c.sock.connect((address, port))
            if tls:
                c.sock = tls.wrap_socket(c.sock, server_hostname=address)
            c.request(method, path, body, headers or {})
            response = c.getresponse()
            return response.status, response.read().decode(errors="replace")

    def request(self, method, path, body=None):
        kind = "merge-patch+json" if method == "PATCH" else "json"
        status, text = self.http(
            ADDRESS, API_PORT, path, method, body and json.dumps(body),
            {"Content-Type": "application/" + kind}, self.tls)
        if status >= 300:
            raise ApiError(method + " " + path, status, text)
        return text

    def get(self, kind, name, namespace="default"):
        """Returns the resource, or None."""
        try:
            return json.loads(self.request(
                "GET", resource_path(kind, name, namespace)))
        except ApiError as e:
            if e.status != 404:
                raise
            return None

    def list(self, kind, namespace=None, labels=""):
        return json.loads(self.request("GET", "%s?labelSelector=%s" % (
            resource_path(kind, None, namespace),
            urllib.parse.quote(labels))))["items"]

    def create(self, kind, name, namespace="default", metadata=None, **fields):
        return json.loads(self.request(
            "POST", resource_path(kind, None, namespace),
            {"apiVersion": api_version(kind), "kind": kind,
             "metadata": {"name": name, **(metadata or {})}, **fields}))

    def patch(self, kind, name, namespace="default", **fields):
        self.request("PATCH", resource_path(kind, name, namespace), fields)

    def delete(self, kind, name, namespace="default", wait=True, grace=None):
        """Waits until it is gone, or has been replaced under the same name."""
        old = self.get(kind, name, namespace)
        if not old:
            return
        try:
            self.request("DELETE", resource_path(kind, name, namespace), {
                "propagationPolicy": "Background", "gracePeriodSeconds": grace})
        except ApiError as e:
            if e.status != 404:
                raise

        def is_gone():
            now = self.get(kind, name, namespace)
            return not now or now["metadata"]["uid"] != old["metadata"]["uid"]
        if wait:
            self.wait("%s %s is gone" % (kind, name), is_gone)

    def create_namespace(self, name, labels=None):
        if not self.get("Namespace", name):
            self.create("Namespace", name, metadata={"labels": labels or {}})
        self.wait_for_namespace(name)

    def wait_for_namespace(self, name):
        self.wait("the namespace %s takes pods" % name, lambda: (
            self.get("ServiceAccount", "default", name) and
            self.get("ConfigMap", "kube-root-ca.crt", name)))

    def unique(self, prefix):
        return "%s-%d" % (prefix, next(self.numbers))

    def wait(self, what, condition, seconds=PATIENCE_S):
        """Like acached.wait_for(), and fails at once if a daemon has ended."""
        def check():
            for name, daemon in self.daemons.items():
                if daemon.poll() is not None:
                    raise RuntimeError("%s ended:\n%s" % (
                        name, read("%s/%s.log" % (self.dir, name))[-3000:]))
            return condition()
        return acached.wait_for(what, check, seconds, 0.25)

    # Diagnosis

    def report(self, lines=60):
        """The pods, the latest events, and the end of every container's log."""
        events = sorted(self.list("Event"),
                        key=lambda e: int(e["metadata"]["resourceVersion"]))
        parts = [time.strftime("at %T UTC", time.gmtime()),
                 self.kubectl("get", "pods,pvc", "-A", "-o", "wide")]
        parts += ["%s %s %s: %s" % (
            (e.get("lastTimestamp") or e["eventTime"])[11:19],
            e["involvedObject"]["name"], e["reason"], e.get("message"))
            for e in events if e["type"] != "Normal" and
            e["reason"] != "CgroupV1"][-lines:]
        return "\n".join([*parts, self.container_logs(lines)])

    def container_logs(self, lines):
        parts, top = [], self.path("/var/log/pods")
        for where, _, names in sorted(os.walk(top)):
            for name in sorted(names):
                with contextlib.suppress(OSError), \
                        open(where + "/" + name, errors="replace") as f:
                    parts += ["--- %s/%s" % (os.path.relpath(where, top), name)]
                    parts += [line[11:23] + " " + line[:-1].split(" ", 3)[-1]
                              for line in f.readlines()[-lines:]]
        return "\n".join(parts)
