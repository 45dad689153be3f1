"""A Kubernetes test cluster of several nodes, whose kubelets evict pods.

    first = FirstNode(directory, program).start()
    second = first.add_node()
    first.drain(second)
    first.remove_node(second)

The first node has the control plane, and routes between the others.  As some
managed clusters do, it admits the system priority classes only with a quota.
"""

import subprocess

import kubernetes
from kubernetes_node import has_condition

DISK = "/run/disk"
DISK_MIB = 600


class NodeWithDisk(kubernetes.TestNode):
    """The kubelet and acached share DISK, which a test may fill."""

    def start_kubelet(self):
        self.sh(f"""[ ! -e {DISK} ] || exit 0
            mount --mkdir -t tmpfs -o size={DISK_MIB}M disk {DISK}
            for d in kubelet acached; do
                mkdir {DISK}/$d; mount --mkdir --bind {DISK}/$d /var/lib/$d
            done""")
        self.kubelet_settings = {"evictionHard": {"nodefs.available": "10%"},
                                 "evictionPressureTransitionPeriod": "1s",
                                 "localStorageCapacityIsolation": True}
        super().start_kubelet()

    def free_mib(self):
        return int(self.sh("df -m --output=avail " + DISK).split()[1])

    def has(self, condition):
        return has_condition(self.get("Node", self.name), condition)

    def pods_of(self, component):
        return [kubernetes.Pod(self, pod) for pod in self.list(
            "Pod", None, "app.kubernetes.io/component=" + component)
            if pod["spec"].get("nodeName") == self.name]

    def pod_of(self, component):
        """Waits for a ready pod of the component on this node."""
        return self.wait("%s has a %s" % (self.name, component), lambda: next(
            (pod for pod in self.pods_of(component) if pod.is_ready()), None))


class FurtherNode(NodeWithDisk):
    def __init__(self, first, number):
        self.first, self.name = first, "node%d" % number
        super().__init__(first.dir + "/" + self.name, first.program)
        self.address = "10.200.0.%d" % number
        self.network = "10.202.%d.0/24" % (4 * number)
        self.kubeconfig = self.environment["KUBECONFIG"] = first.kubeconfig
        self.certificate, self.tls = first.certificate, first.tls
        self.archive, self.numbers = first.archive, first.numbers

    def start(self):
        first, name, address = self.first, self.name, self.address
        first.run("mkdir", self.dir)
        self.host.start()
        subprocess.run(["nsenter", "-t", str(first.host.init), "-n", "ip",
                        "link", "add", name, "type", "veth", "peer", "name",
                        "up0", "netns", str(self.host.init)], check=True)
        first.sh(f"""ip link set {name} up
            ip route add {address} dev {name} src {first.address}
            ip route add {self.network} via {address} dev {name} onlink
            echo {address} {name} >>/run/etc-hosts""")
        self.sh(f"""hostname {name}; ip link del eth0
            ip address add {address}/32 dev up0; ip link set up0 up
            ip route add 10.200.0.0/14 via {first.address} dev up0 onlink""")
        self.start_runtime(self.network)
        self.import_built_images()
        self.start_proxy()
        self.start_kubelet()
        self.wait(name + " takes pods", self.takes_pods)
        return self


class FirstNode(NodeWithDisk):
    def __init__(self, directory, program):
        super().__init__(directory, program)
        self.further = []

    def start_api_server(self):
        version = {"apiVersion": "apiserver.config.k8s.io/v1"}
        scope = {"scopeName": "PriorityClass", "operator": "In",
                 "values": ["system-node-critical", "system-cluster-critical"]}
        quota = {**version, "kind": "ResourceQuotaConfiguration",
                 "limitedResources": [{"resource": "pods",
                                       "matchScopes": [scope]}]}
        path = self.configure("admission.json", {
            **version, "kind": "AdmissionConfiguration",
            "plugins": [{"name": "ResourceQuota", "configuration": quota}]})
        super().start_api_server("--admission-control-config-file=" + path)

    def add_node(self):
        self.further.append(FurtherNode(self, len(self.further) + 2))
        return self.further[-1].start()

    def drain(self, node, *argv, **options):
        return self.kubectl("drain", node.name, "--ignore-daemonsets",
                            "--delete-emptydir-data", *argv, **options)

    def remove_node(self, node):
        """Switches it off, with the loss of its disk."""
        node.stop()
        self.delete("Node", node.name)

    def report(self, lines=60):
        return "\n".join([super().report(lines), *(
            node.container_logs(lines) for node in self.further
            if node.daemons)])

    def stop(self):
        try:
            for node in self.further:
                node.stop()
        finally:
            super().stop()
