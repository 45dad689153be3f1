"""A pytest plugin that chooses cluster.timeout-scale for each test.

A busy machine must not look like a failure, so the value is lenient.  A test
gets the product's default with `@pytest.mark.failover`.  Use that mark if the
test waits for a long timeout, asserts a tight time bound, or would prove
nothing unless its fault is detected.

Nor must it cause hedged requests to a storage, since tests count requests.
Only a test with `@pytest.mark.hedging` gets those.

Nor must a slow test get the refreshes that begin after a minute.  A standing
cluster's mounts have that default only with `@pytest.mark.auto_sync`, and in
the tests of faults, which must see what users get.

All are in pytest's environment, so the library and all children see them.
"""

import fnmatch
import os

import pytest

VARIABLE = "ACACHED_TIMEOUT_SCALE"
LENIENT = "5"
NO_HEDGE = "ACACHED_TEST_NO_HEDGE"
NO_AUTO_SYNC = "ACACHED_TEST_NO_AUTO_SYNC"
FAULT_MODULES = (
    "faults/*",
    "cluster/test_master_outage.py",
    "cluster/test_masters*.py",
    "persist/test_storage_outage.py",
)


def scale_for(tests):
    failover = any(t.get_closest_marker("failover") for t in tests)
    return "1" if failover else LENIENT


def has_auto_sync(test):
    module = "/".join(test.path.parts[-2:])
    return test.get_closest_marker("auto_sync") or any(
        fnmatch.fnmatch(module, pattern) for pattern in FAULT_MODULES)


def pytest_configure(config):
    config.addinivalue_line(
        "markers", "failover: needs the default timeouts of failure detection")
    config.addinivalue_line("markers", "hedging: needs hedged requests")
    config.addinivalue_line(
        "markers", "auto_sync: needs the default sync interval of new mounts")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    os.environ[VARIABLE] = scale_for([item])
    os.environ[NO_HEDGE] = "1"
    if item.get_closest_marker("hedging"):
        del os.environ[NO_HEDGE]
    os.environ[NO_AUTO_SYNC] = "1"
    if has_auto_sync(item):
        del os.environ[NO_AUTO_SYNC]


@pytest.hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef, request):
    """A shared cluster must suit all selected tests that use it."""
    with pytest.MonkeyPatch.context() as patch:
        if fixturedef.scope == "module":
            patch.setenv(VARIABLE, scale_for(
                t for t in request.session.items if t.module is request.module
                and fixturedef.argname in t.fixturenames))
        yield
