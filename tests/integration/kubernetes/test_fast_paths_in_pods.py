"""Each fast path works in an unprivileged pod on the real node, as a counter
shows.  csi/test_in_containers.py has the details, without Kubernetes."""

import contextlib
import hashlib
import random
import re
import shutil

import pytest

import acached
import kernels
import library

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

LARGE, SMALL = 8 << 20, 60000
FILES = {"set/large": LARGE, "set/small": SMALL, "set/shared": SMALL,
         **{"listed/%d" % i: SMALL for i in range(5)}}
RESTRICTED = {"runAsUser": 4001, "runAsGroup": 4001, "runAsNonRoot": True,
              "allowPrivilegeEscalation": False,
              "capabilities": {"drop": ["ALL"]},
              "seccompProfile": {"type": "RuntimeDefault"}}
VALUES = {"claim.namespace": "team", "volumes.frozen": {
    "namespace": "team", "path": "/", "readOnly": True}}
BARE_ROOT = {"capabilities": {"drop": ["ALL"]}}


def content(name):
    return random.Random(name).randbytes(FILES[name])


def digest(name):
    return hashlib.sha256(content(name)).hexdigest()


@pytest.fixture(scope="module")
def release(node, shared_bucket):
    """The claims are in another namespace than the masters.  The Python package
    is in the node's /var/lib/site."""
    for name in FILES:
        shared_bucket.put(name, content(name))
    site = node.path("/var/lib/site")
    shutil.copytree(acached.TOP + "/contrib/python/src", site)
    shutil.copy(library.beside(node.program), site + "/libacached.so")
    node.create_namespace("team")
    made = node.install(shared_bucket, VALUES)
    made.acached("fs", "load", "/set")
    made.acached("fs", "mkdir", "/out")
    made.acached("fs", "chmod", "777", "/out")
    return made


@pytest.fixture
def job(node, release):
    def start(claim=release.claim, context=RESTRICTED, **mount):
        return node.job(claim, namespace="team", mount=mount,
                        host_paths={"/site": "/var/lib/site"},
                        container={"securityContext": context}).wait_ready()

    yield start
    node.delete_jobs()


def python(pod, code):
    return pod.run("env", "PYTHONPATH=/site", "LIBACACHED=/site/libacached.so",
                   "python3", "-Bc", code).strip()


def read(pod, name):
    assert pod.sh("sha256sum /data/" + name).split()[0] == digest(name)


def descriptors_passed(worker):
    text = str(worker.http(7100, "/metrics"))
    return int(re.search(r'acached_opens_total{mode="local"} (\d+)', text)[1])


def served_by_fuse(driver, action):
    """The bytes that the driver's processes write meanwhile, which include
    their replies to the kernel."""
    def written():
        counts = {}
        for pid in driver.pids():
            with contextlib.suppress(OSError), open("/proc/%d/io" % pid) as f:
                counts[pid] = int(re.search(r"wchar: (\d+)", f.read())[1])
        return counts

    before = written()
    action()
    return sum(n - before[pid] for pid, n in written().items() if pid in before)


def network_bytes(pod):
    """What its network namespace has sent and received."""
    for line in pod.sh("cat /proc/net/dev").splitlines():
        name, _, numbers = line.partition(":")
        if name.strip() == "eth0":
            return int(numbers.split()[0]) + int(numbers.split()[8])
    raise AssertionError("%r has no eth0" % pod)


def test_files_are_read_and_written_on_the_node(node, release, job):
    pod, worker, driver = job(), release.pod("worker"), release.pod("csi")
    before, passed = network_bytes(worker), descriptors_passed(worker)
    read(pod, "set/small")
    node.wait("a short-circuit read",
              lambda: descriptors_passed(worker) > passed)
    if kernels.has("PASSTHROUGH"):
        def read_uncached():
            pod.sh("dd if=/data/set/large iflag=nocache count=0")
            read(pod, "set/large")

        node.wait("passthrough", lambda:
                  served_by_fuse(driver, read_uncached) < LARGE / 4)
    assert network_bytes(worker) - before < LARGE / 4
    before = network_bytes(driver)
    pod.sh("cd /data; cat set/large >out/copy; cmp set/large out/copy")
    assert network_bytes(driver) - before < LARGE / 4


def test_two_pods_share_the_page_cache(release, job):
    first, second = job(), job(readOnly=True)
    driver = release.pod("csi")
    assert served_by_fuse(driver, lambda: read(first, "set/shared")) >= SMALL
    assert served_by_fuse(driver, lambda: read(second, "set/shared")) < SMALL


def test_a_prefetch_list_works_in_a_read_only_sub_path(node, job,
                                                       shared_bucket):
    def gets():
        return shared_bucket.proxy.counts()["requests"].get("get", 0)

    pod = job("frozen", subPath="listed")
    before = gets()
    pod.sh("(seq 0 4; sleep 600) >/data/.acached/prefetch 2>/dev/null &")
    node.wait("five fetches", lambda: gets() >= before + 5)
    for i in range(5):
        assert pod.sh("sha256sum /data/%d" % i).split()[0] == \
            digest("listed/%d" % i)
    assert gets() == before + 5


@pytest.mark.parametrize("context", [RESTRICTED, BARE_ROOT],
                         ids=["restricted", "root without capabilities"])
def test_the_python_package_needs_no_setting(node, job, context):
    pod = job(context=context, subPath="set", readOnly=True)

    def reads_locally():
        before = network_bytes(pod)
        assert python(pod, "import acached, hashlib; print(hashlib.sha256("
                      "acached.Cluster().read('/data/large')).hexdigest())") \
            == digest("set/large")
        return network_bytes(pod) - before < LARGE / 4

    node.wait("a local read", reads_locally)
    assert python(pod, "import acached; print(acached.Cluster().read_many("
                  "['/listed/0'], return_errors=True)[0].errno)") == "2"
