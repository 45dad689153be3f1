"""examples/kubernetes, without the installation and the build."""

import os
import signal
import subprocess
import sys

import acached
import kubernetes
import kubernetes_host
import pytest
import rgw
from process import tied

EXAMPLES = os.path.join(acached.TOP, "examples")


@pytest.fixture
def example(workdir, program):
    why = kubernetes.missing() or ", ".join(rgw.missing_programs())
    if why:
        pytest.skip("the example cannot run: " + why)
    path = os.path.join(workdir, "job")
    with subprocess.Popen(
            tied([sys.executable, "-B", EXAMPLES + "/kubernetes_job.py",
                  "--dir", path]), env={**os.environ, "ACACHED": program},
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as p:
        yield p
        p.kill()
    assert not os.path.exists(path)
    acached.wait_for("its servers end",
                     lambda: not acached.marked("kubernetes:" + path))


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_the_example_trains_through_an_upgrade(example):
    output = example.communicate()[0]
    print(output)
    assert example.returncode == 0
    assert "the old acached-csi" in output
    assert output.endswith("every byte that it read or wrote was right\n")


@pytest.mark.long
@pytest.mark.timeout(600)
def test_an_interrupted_example_leaves_nothing(example):
    assert any("pods are ready" in line for line in example.stdout)
    processes = acached.descendants(example.pid)
    example.send_signal(signal.SIGINT)
    assert "interrupted" in example.communicate()[0]
    assert example.returncode == 130
    acached.wait_for("all processes end",
                     lambda: not any(map(acached.alive, processes)))


def test_the_example_says_what_the_machine_lacks():
    if kubernetes_host.missing():
        pytest.skip("this needs namespaces")
    p = subprocess.run(
        ["unshare", "--mount", "sh", "-c",
         'mount -t tmpfs none /sys/fs/cgroup && exec "$0"',
         EXAMPLES + "/kubernetes"], capture_output=True, text=True, check=False)
    assert p.returncode == 1 and not p.stdout
    assert "cannot run the Kubernetes node: it needs writable cgroups" in \
        p.stderr
