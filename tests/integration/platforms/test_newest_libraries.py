"""Storage faults and handovers with the newest libcurl, libfuse and OpenSSL."""

import os
import shutil
import subprocess
import sys

import acached
import kernels
import newest_libraries as newest
import pytest
import released
from fileio import get, noise
from handover import Installed, Jobs

ROLES = ("master", "worker", "fuse")

SAMPLE = ["storage/test_s3_driver.py::test_" + name for name in (
    "faults_are_healed_by_retries", "a_broken_body_goes_on_where_it_broke",
    "retries_end_with_what_the_storage_said", "cancel_ends_what_is_in_flight",
    "tls_is_verified")] + [
    "storage/test_http_storage.py::test_a_broken_download_restarts",
    "storage/test_storage_addresses.py::test_dead_addresses_fail_no_request",
    "storage/test_trust.py::test_mounts_share_only_the_same_authorities",
    "upgrade/test_takeover.py::test_a_new_pod_takes_the_mountpoint_over"]

SUITES = {
    "storage faults": ["storage/test_s3_faults.py",
                       "storage/test_fault_table.py",
                       "storage/test_slow_storage.py",
                       "storage/test_http_storage.py"],
    "uploads": ["storage/test_storages_write.py"],
    "handover": ["upgrade/test_restart.py", "write/test_fuse_restart.py"],
    "tls": ["security/test_tls_traffic.py"],
    "write": kernels.SUITES["write"],
}


def run_tests(tests):
    p = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-p",
         "newest_libraries", "-q", "-rs", "--tb=short", "--timeout=300", "-m",
         "not long", *tests],
        cwd=os.path.join(acached.TOP, "tests/integration"), text=True,
        env={**os.environ, "PYTHONPATH": acached.HERE}, capture_output=True)
    print(p.stdout, p.stderr)
    assert p.returncode == 0
    if "SKIPPED" in p.stdout:
        pytest.skip(p.stdout.split("SKIPPED")[1].splitlines()[0])


@pytest.fixture
def lib(cluster):
    """A directory in which the cluster's programs look for libraries first."""
    path, env = os.path.join(cluster.dir, "lib"), cluster.env
    cluster.env = lambda **more: env(LD_LIBRARY_PATH=path, **more)
    Jobs.prepare(cluster.storage)
    return path


def loaded(cluster, role):
    return newest.loaded_by(cluster.child(role))


@pytest.mark.hedging
@pytest.mark.parametrize("name", ["test_http_client", "test_http_call"])
def test_the_http_unit_tests_pass(program, lib, name):
    newest.install(lib)
    path = os.path.join(os.path.dirname(program), "tests/unit/ufs/http", name)
    assert "libcurl" in newest.resolved_for(path, lib)
    subprocess.run([path], env={**os.environ, "LD_LIBRARY_PATH": lib},
                   check=True, timeout=120)


def test_silence_on_a_reused_connection_is_retried(cluster, bucket, lib):
    newest.install(lib)
    for name in "first", "second":
        bucket.put(name, noise(1000))
    cluster.start()
    assert loaded(cluster, "worker") == newest.NAMES
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint,
                     "--option", "s3.timeout=2s")
    assert get(cluster.at("s3/first")) == noise(1000)
    bucket.proxy.inject({"fault": "stall", "count": 1})
    assert cluster.fs("cat", "/s3/second", text=False).stdout == noise(1000)
    assert bucket.proxy.counts()["injected"]["stall"] == 1


def test_a_request_for_the_birth_time_is_answered(cluster, lib):
    newest.install(lib)
    cluster.start_writable()
    assert loaded(cluster, "fuse") == newest.NAMES
    # subprocess.run() would wait for ever: not even SIGKILL ends such a stat.
    stat = subprocess.Popen(["stat", "--format=%W", cluster.at("data")])
    assert stat.wait(acached.PATIENCE_S) == 0


@pytest.mark.parametrize("release", ["last", "this"])
def test_a_restart_follows_an_update(cluster, lib, release):
    installed = Installed(cluster)
    if release == "last":
        old, why = released.program(released.PREVIOUS)
        installed.install(old or pytest.skip(why))
    cluster.start_writable()
    assert not loaded(cluster, "fuse")
    newest.install(lib)
    installed.install(cluster.program)
    with Jobs(cluster.mountpoint):
        cluster.run("restart", cluster.state)
    for role in ROLES:
        assert loaded(cluster, role) == newest.NAMES
    cluster.stop()


@pytest.mark.parametrize("options", ["ro", "dataset", "writable,acl"])
@pytest.mark.parametrize("change", ["update", "downgrade"])
def test_a_crashed_fuse_process_returns_after(cluster, lib, change, options):
    if change == "downgrade":
        newest.install(lib)
    cluster.start("--ufs", "file://" + cluster.storage, "-o", options)
    before = loaded(cluster, "fuse")
    with Jobs(cluster.mountpoint, writes="writable" in options):
        (newest.install if change == "update" else shutil.rmtree)(lib)
        cluster.wait_restarted("fuse", cluster.kill("fuse"))
    assert loaded(cluster, "fuse") ^ before == newest.NAMES
    cluster.stop()


def test_a_sample_of_the_tests_passes():
    run_tests(SAMPLE)


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("suite", SUITES)
def test_the_tests_pass(suite):
    run_tests(SUITES[suite])
