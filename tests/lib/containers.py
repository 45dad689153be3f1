"""Runs roles as a container runtime does, without one: as process 1, as a user
without a name or capabilities, on a read-only root, in a pod's network."""

import os
import signal
import subprocess
import urllib.error
import urllib.request

import acached
from hosts import ip

UID, GID, FS_GROUP = 54321, 54322, 54323
HTTP_PORT = 9100

# What Kubernetes sets for services named acached, acached-master and so on.
SERVICE_VARIABLES = {
    "ACACHED_%s%s" % (service, name): value
    for service in ("", "MASTER_", "WORKER_", "API_", "CSI_")
    for name, value in {"SERVICE_HOST": "10.96.0.7", "SERVICE_PORT": "7000",
                        "SERVICE_PORT_RPC": "7000",
                        "PORT": "tcp://10.96.0.7:7000",
                        "PORT_7000_TCP": "tcp://10.96.0.7:7000",
                        "PORT_7000_TCP_PORT": "7000"}.items()}

ENTER = """
set -e
mount --bind "$1" "$1"
mount --bind "$3" "$2"
mount -o remount,bind,ro /
program=$2
shift 3
cd /
exec setpriv --reuid %d --regid %d --groups %d --bounding-set=-all \\
    --inh-caps=-all --no-new-privs --pdeathsig KILL "$program" "$@"
""" % (UID, GID, FS_GROUP)


def probe(address, page):
    """(status, first word of the body), or None if nothing listens."""
    try:
        with urllib.request.urlopen("http://%s/%s" % (address, page),
                                    timeout=acached.PATIENCE_S) as r:
            return r.status, r.read().decode().split()[0]
    except urllib.error.HTTPError as e:
        return e.code, e.read().decode().split()[0]
    except OSError:
        return None


def wait_state(address, state, seconds=acached.PATIENCE_S):
    """Waits until /readyz shows `state`, and /livez succeeds."""
    status = 200 if state == "ready" else 503
    acached.wait_for("%s is %s" % (address, state), lambda:
                     probe(address, "readyz") == (status, state) and
                     probe(address, "livez") == (200, state), seconds)


def apply_fs_group(top):
    """Changes a volume as the kubelet does for a pod with fsGroup."""
    for where, _, names in os.walk(top):
        for path in [where] + [os.path.join(where, n) for n in names]:
            os.chown(path, -1, FS_GROUP)
            os.chmod(path, os.stat(path).st_mode |
                     (0o2770 if path == where else 0o660))


def make_volume(path):
    os.makedirs(os.path.join(path, "lost+found"), 0o700)
    apply_fs_group(path)
    return path


def project_secret(directory, name, text):
    """Lays a key of a Secret out as the kubelet does, and returns its path."""
    data = os.path.join(directory, "..2000_01_01")
    os.makedirs(data)
    with open(os.path.join(data, name), "w") as f:
        f.write(text)
        os.fchown(f.fileno(), 0, FS_GROUP)
        os.fchmod(f.fileno(), 0o440)
    os.symlink("..2000_01_01", os.path.join(directory, "..data"))
    os.symlink("..data/" + name, os.path.join(directory, name))
    return os.path.join(directory, name)


class Container:
    """One role on `host` (hosts.py), with `volume` as its state directory."""

    def __init__(self, cluster, host, volume, role, *argv):
        self.cluster, self.host, self.volume = cluster, host, volume
        self.role, self.words = role, argv
        self.program = os.path.join(cluster.dir, "acached")
        self.started = None
        os.chmod(os.path.dirname(cluster.dir), 0o755)
        open(self.program, "a").close()

    def argv(self, argv):
        return self.host.argv([
            "unshare", "--pid", "--fork", "--kill-child", "--mount-proc",
            "sh", "-c", ENTER, "sh", self.volume, self.program, *argv])

    @property
    def http(self):
        return "%s:%d" % (self.host.address, HTTP_PORT)

    def start(self, *more):
        self.started = self.cluster.spawn(
            "--role=" + self.role, "--state", self.volume,
            "--set", "%s.listen=0.0.0.0" % self.role,
            "--set", "%s.http=0.0.0.0:%d" % (self.role, HTTP_PORT),
            *(w.replace("$(POD_IP)", self.host.address) for w in self.words),
            *more, host=self,
            env=self.cluster.env(HOME="/", **SERVICE_VARIABLES))
        return self

    def wait(self, state, seconds=acached.PATIENCE_S):
        try:
            wait_state(self.http, state, seconds)
        except AssertionError as e:
            raise AssertionError("%s\n%s" % (e, self.started.tail())) from None
        return self

    def pid(self):
        """The container's process 1."""
        return acached.descendants(self.started.pid)[0]

    def terminate(self):
        os.kill(self.pid(), signal.SIGTERM)

    def exit_status(self, seconds=60):
        return self.started.process.wait(seconds)

    def kill(self):
        os.kill(self.pid(), signal.SIGKILL)
        self.exit_status()

    def vanish(self):
        """Deletes the pod by force.  Peers get no RST, packets to its address
        are dropped, and the next pod has another address."""
        hosts, old = self.host.hosts, self.host.address
        ip("-n", self.host.netns, "addr", "flush", "dev", "eth0")
        self.kill()
        self.host.address = hosts.unused_address()
        ip("-n", self.host.netns, "addr", "add", self.host.address + "/24",
           "dev", "eth0")
        for other in hosts.all:
            ip("-n", other.netns, "neigh", "replace", old, "lladdr",
               "02:00:00:00:00:01", "dev", "eth0")


class Service:
    """A ClusterIP service: `host` sends each new connection to a random
    endpoint, and keeps it there."""

    def __init__(self, host, port):
        self.host, self.port = host, port
        self.address = "%s:%d" % (host.address, port)
        subprocess.run(host.argv(
            ["sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward"]), check=True)

    def set_endpoints(self, addresses):
        choices = ["%d : %s" % pair for pair in enumerate(addresses)]
        subprocess.run(self.host.argv(["nft", "-f", "-"]), check=True,
                       text=True, input="""
            flush ruleset
            add table nat
            add chain nat pre { type nat hook prerouting priority -100; }
            add chain nat post { type nat hook postrouting priority 100; }
            add rule nat post masquerade
            add rule nat pre tcp dport %d dnat to numgen random mod %d map {%s}
            """ % (self.port, len(choices), ", ".join(choices)))


class Site:
    """Masters and workers in containers, with the settings of the Helm chart.
    The masters are on the first hosts."""

    def __init__(self, cluster, hosts, masters=1, seed=None):
        self.cluster, self.hosts = cluster, hosts
        cluster.key = project_secret(os.path.join(cluster.dir, "secret"), "key",
                                     os.urandom(32).hex())
        names = [h.name if masters > 1 else h.address
                 for h in hosts.all[:masters]]
        cluster.master = ",".join([n + ":7000" for n in names] +
                                  ([seed] if seed else []))
        self.masters = [
            Container(cluster, host, self.volume(host.name), "master",
                      "--master", cluster.master, "--set",
                      "master.advertise=%s,$(POD_IP)" % host.name,
                      "--set", "master.join=" + cluster.master * (masters > 1))
            for host in hosts.all[:masters]]

    def volume(self, name):
        return make_volume(os.path.join(self.cluster.dir, name + ".volume"))

    def start_masters(self):
        for master in self.masters:
            master.start(*["--bootstrap"] * (master is self.masters[0]))
        for master in self.masters:
            master.wait("ready", 60)
        return self

    def worker(self, host, volume, *more):
        return Container(self.cluster, host, volume, "worker",
                         "--takeover", "--stay",
                         "--master", self.cluster.master,
                         "--set", "worker.advertise=$(POD_IP)",
                         "--set", "worker.stop-evacuate=on", *more).start()

    def run(self, *argv, **kw):
        return self.cluster.run(*argv[:2], "--master", self.cluster.master,
                                *argv[2:], **kw)
