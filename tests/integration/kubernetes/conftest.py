"""Fixtures for the tests on the Kubernetes test node."""

import shutil
import tempfile

import kubernetes
import pytest
from served import Bucket


def running_node(request, program):
    """The module's NODE, if any, is the class of the node."""
    why = kubernetes.missing()
    if why:
        pytest.skip("no Kubernetes test node: " + why)
    directory = tempfile.mkdtemp(prefix="ac-node-")
    kind = getattr(request.module, "NODE", kubernetes.TestNode)
    node = kind(directory, program)
    try:
        yield node.start()
    finally:
        node.stop()
        if request.config.getoption("--keep"):
            print("the node's logs are in", directory)
        else:
            shutil.rmtree(directory)


@pytest.fixture(scope="module")
def node(request, program):
    """The node that the tests of a module share."""
    yield from running_node(request, program)


@pytest.fixture
def own_node(request, program):
    """A node for one test.  Use it in modules that do not use `node`."""
    yield from running_node(request, program)


@pytest.fixture(scope="module")
def shared_bucket(rgw, request):
    """Like `bucket`, for all tests of a module."""
    if "rgw" not in rgw.daemons:
        rgw.start_gateway()
    made = Bucket(rgw, request.module.__name__.replace("_", "-"))
    yield made
    made.proxy.close()


@pytest.fixture(scope="module")
def release(request, node, shared_bucket):
    """The chart over `shared_bucket`, with the module's VALUES, if any."""
    try:
        return node.install(shared_bucket,
                            getattr(request.module, "VALUES", None))
    except Exception:
        print(node.report())
        raise


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    for name in ("node", "own_node"):
        if report.failed and report.when == "call" and name in item.funcargs:
            try:
                text = item.funcargs[name].report()
            except Exception as e:
                text = "the node does not answer: %s" % e
            report.sections.append(("Kubernetes", text))
