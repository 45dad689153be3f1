"""Fixtures: S3 servers, a bucket and a proxy for each test, and clusters that
leave nothing behind."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile

import pytest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))), "lib"))

import acached  # noqa: E402
import data  # noqa: E402
import hosts as net  # noqa: E402
import lanes  # noqa: E402
import outcomes  # noqa: E402
import process  # noqa: E402
import rgw as ceph  # noqa: E402
import sanitizers  # noqa: E402
import selection  # noqa: E402
import suites  # noqa: E402
import timeout_scale  # noqa: E402
from hub import Hub  # noqa: E402
from light_s3 import LightS3  # noqa: E402
from served import Bucket, Served  # noqa: E402
from tls_forwarder import TLS_FORWARDER  # noqa: E402

for name in [k for k in os.environ if k.startswith("AWS_")]:
    del os.environ[name]

# A shell starts what it puts into the background with SIGINT ignored, and all
# children would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
process.keep_freed_memory()


def pytest_configure(config):
    config.pluginmanager.register(timeout_scale)
    if path := config.getoption("--outcomes"):
        config.pluginmanager.register(outcomes.Writer(path))
    if config.getoption("--sanitized"):
        config.pluginmanager.register(sanitizers.Plugin())
    config.addinivalue_line("markers", "basic: set by suites.py")
    config.addinivalue_line("markers", "ci: set by suites.py")
    config.addinivalue_line("markers", "root: skipped for other users")
    config.addinivalue_line("markers", "full: only in tests/run --full")
    config.addinivalue_line("markers", "long: only in tests/run --long")


@pytest.hookimpl(tryfirst=True)  # before -m selects by the marks
def pytest_collection_modifyitems(config, items):
    if patterns := config.getoption("--select"):
        selection.keep_matching(patterns, items)
    for item in items:
        item.add_marker(suites.suite_of(item))
        if item.get_closest_marker("root") and os.geteuid() != 0:
            item.add_marker(pytest.mark.skip(reason="needs root"))
        if item.get_closest_marker("long") and \
                not item.get_closest_marker("timeout"):
            raise pytest.UsageError(item.name + ": tests/run would end it "
                                    "after 300 s; give it a timeout marker")


def pytest_collection_finish(session):
    if path := session.config.getoption("--stages-to"):
        with open(path, "w") as f:
            json.dump(selection.by_stage(session.items), f)


def pytest_addoption(parser):
    parser.addoption("--select", action="append", metavar="NAME",
                     help="run only the tests that match: see selection.py")
    parser.addoption("--stages-to", metavar="FILE",
                     help="write which modules each stage of tests/run has")
    parser.addoption("--keep", action="store_true",
                     help="keep the directories of failed tests")
    parser.addoption("--lanes", metavar="DIRECTORY",
                     help="share the modules with other runs: see lanes.py")
    parser.addoption("--outcomes", metavar="FILE",
                     help="append each test's outcome: see outcomes.py")
    parser.addoption("--sanitized", action="store_true",
                     help="fail on a sanitizer's report: see sanitizers.py")


def pytest_runtestloop(session):
    directory = session.config.getoption("--lanes")
    if not directory or session.testsfailed:
        return None
    lanes.run_lane(directory, session.items)
    return True


@pytest.hookimpl(tryfirst=True, hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    setattr(item, "report_" + report.when, report)


@pytest.fixture(scope="session")
def rgw():
    """A real S3 server; skipped by name where Ceph is not installed."""
    missing = ceph.missing_programs()
    if missing:
        pytest.skip("no S3 server: %s missing (contrib/install-deps --test)" %
                    ", ".join(missing))
    top = tempfile.mkdtemp(prefix="acached-rgw-")
    server = ceph.Rgw(os.path.join(top, "ceph"))
    try:
        yield server.start()
    finally:
        server.stop()
        shutil.rmtree(top, ignore_errors=True)


@pytest.fixture
def s3_server(request):
    """Ceph or the light S3 server, as suites.py decides."""
    if suites.needs_ceph(request.node):
        server = request.getfixturevalue("rgw")
        if "rgw" not in server.daemons:
            server.start_gateway()
    else:
        server = LightS3(os.environ.get("top_builddir") or
                         os.path.dirname(acached.binary()))
        request.addfinalizer(server.stop)
    return server


@pytest.fixture
def bucket(s3_server, request):
    made = Bucket(s3_server,
                  "t%x" % (abs(hash(request.node.nodeid)) % (1 << 40)))
    try:
        yield made
    finally:
        made.proxy.close()


def in_default_state():
    where = "/var/lib/acached" if os.geteuid() == 0 else os.path.join(
        os.environ.get("XDG_STATE_HOME") or
        os.path.expanduser("~/.local/state"), "acached")
    return sorted(os.listdir(where)) if os.path.isdir(where) else None


@pytest.fixture(autouse=True)
def state_of_the_host():
    """A test names its state directories: the default one is the host's."""
    before = in_default_state()
    yield
    assert in_default_state() == before


@pytest.fixture
def workdir(request):
    """A directory with a short path; kept after a failure if asked for."""
    path = tempfile.mkdtemp(prefix="ac-")
    yield path
    for where, _, _ in acached.mounts_below(path):
        acached.clear_mounts(where)
    report = getattr(request.node, "report_call", None)
    if request.config.getoption("--keep") and report and report.failed:
        print("kept:", path)
    else:
        shutil.rmtree(path, ignore_errors=True)


@pytest.fixture(scope="session")
def program():
    found = acached.binary()
    if not found:
        pytest.fail("acached is not built: make, or set ACACHED")
    if not os.access("/dev/fuse", os.R_OK | os.W_OK):
        pytest.skip("/dev/fuse is missing, or this user may not open it")
    if os.geteuid() != 0 and not os.path.exists("/etc/mtab"):
        pytest.skip("fusermount3 cannot unmount without /etc/mtab")
    return found


@pytest.fixture
def clusters(workdir, program):
    """clusters("name") makes a Cluster; all are ended after the test."""
    made = []

    def make(name="c"):
        c = acached.Cluster(os.path.join(workdir, name), program)
        made.append(c)
        return c

    yield make
    for c in made:
        c.destroy()


# Tests that run twice: with all roles in one command, and with a separate
# process for each role.  Other tests use one command only.
BOTH_WAYS = ("test_a_directory_is_read",
             "test_a_bucket_is_read",
             "test_nested_mounts",
             "test_small_files_are_fetched_once_by_many_readers",
             "test_three_times_the_capacity_streams_through",
             "test_load_free_location_and_explain",
             "test_everything_is_cached_afterwards",
             "test_the_s3_server_is_killed_in_mid_epoch",
             "test_everything_is_killed_and_the_cache_is_warm_afterwards",
             "test_a_clean_restart_keeps_the_cache_too",
             "test_an_object_replaced_under_an_open_file",
             "test_new_changed_and_removed_objects_are_seen",
             "test_what_is_cached_is_served_when_s3_is_away_at_a_restart")


def pytest_generate_tests(metafunc):
    if metafunc.function.__name__ in BOTH_WAYS:
        metafunc.parametrize("form", ["one command", "separate processes"])


@pytest.fixture
def form():
    return "one command"


@pytest.fixture
def cluster(clusters, form):
    made = clusters()
    made.separate = form == "separate processes"
    return made


@pytest.fixture
def make_hosts(cluster):
    """make_hosts(n) makes hosts, which go after the cluster that runs on them;
    the test is skipped where there can be none."""
    if net.missing():
        pytest.skip("hosts are not to be had: " + net.missing())
    made = []

    def make(n):
        made.append(net.Hosts(n))
        return made[-1]

    yield make
    cluster.destroy()
    for hosts in made:
        hosts.close()


@pytest.fixture(scope="module")
def named_hosts():
    """The hosts node1 to node6, whose names resolve."""
    if net.names_missing():
        pytest.skip("no named hosts: " + net.names_missing())
    hosts = net.Hosts(6)
    yield hosts
    hosts.close()


@pytest.fixture
def tree(workdir):
    """(directory, names) of 60 files."""
    top = os.path.join(workdir, "source")
    return top, data.make_tree(top)


@pytest.fixture
def serve(cluster, bucket, tree):
    """serve(argument...) starts a cluster over S3 with the tree in it."""
    served = Served(cluster, bucket, tree)
    return served.start


@pytest.fixture
def served(serve):
    return serve()


@pytest.fixture
def tls(rgw, workdir):
    """The proxy's address by TLS: (endpoint, CA file)."""
    if not shutil.which("openssl"):
        pytest.skip("openssl is not installed")
    cert, key = (os.path.join(workdir, n) for n in ("cert.pem", "key.pem"))
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days",
         "2", "-subj", "/CN=localhost", "-addext",
         "subjectAltName=DNS:localhost,IP:127.0.0.1", "-keyout", key, "-out",
         cert], check=True, capture_output=True)
    port = ceph.free_ports(1)[0]
    serve = os.path.join(workdir, "serve.py")
    with open(serve, "w") as f:
        f.write(TLS_FORWARDER)
    p = subprocess.Popen(["/usr/bin/python3", serve, cert, key, str(port),
                          str(rgw.port)], stdout=subprocess.PIPE)
    p.stdout.readline()
    yield "https://127.0.0.1:%d" % port, cert
    p.kill()
    p.wait()


@pytest.fixture
def hub(monkeypatch, workdir):
    made = Hub()
    for name in list(os.environ):
        if name.startswith(("HF_", "HUGGING", "XDG_CACHE")):
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", workdir)
    monkeypatch.setenv("HF_ENDPOINT", made.url + "/")
    yield made
    made.close()
    assert not any(r.token for r in made.requests if r.kind == "cdn")
