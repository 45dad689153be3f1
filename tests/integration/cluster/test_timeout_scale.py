"""cluster.timeout-scale reaches the roles, the commands and the library.  The
tests assert only lower bounds, which a busy machine cannot break."""

import os
import pathlib
import re
import signal
import time

import pytest

import acached
import library

KEY = "cluster.timeout-scale"


@pytest.fixture
def config(workdir, monkeypatch):
    """A file that doubles the timeouts, and no value in the environment."""
    monkeypatch.delenv("ACACHED_TIMEOUT_SCALE", raising=False)
    path = pathlib.Path(workdir, "acached.conf")
    path.write_text(KEY + ": 2\n")
    return str(path)


def test_a_command_and_a_master_wait_longer_for_a_worker(cluster, config):
    cluster.master_node("--set", KEY + "=2")
    worker = cluster.worker_node("w")
    cluster.wait_workers(1)
    worker.signal(signal.SIGSTOP)
    began = time.monotonic()
    assert cluster.admin("scrub", "--config", config, check=False).returncode
    assert time.monotonic() - began > 5.5  # 3 s by default
    lost = acached.wait_for("the worker is lost", lambda: re.search(
        r'"worker lost" .*silent_ms=(\d+)', cluster.log_text()), 60, 0.2)
    assert int(lost[1]) >= 18000


def test_a_supervisor_waits_longer_for_a_child(cluster, config):
    cluster.start("--config", config)
    os.kill(cluster.child("fuse"), signal.SIGSTOP)
    supervisor = cluster.started[0].process
    began = time.monotonic()
    supervisor.terminate()
    supervisor.wait(60)
    assert time.monotonic() - began > 9  # 5 s by default


def test_the_library_waits_longer_for_a_worker(cluster, program, tree,
                                               monkeypatch):
    top, names = tree
    cluster.master_node("--ufs", "file://" + top)
    workers = [cluster.worker_node(name) for name in "ab"]
    cluster.wait_workers(2)
    monkeypatch.setenv("ACACHED_CLUSTER_KEY_FILE", cluster.key)
    monkeypatch.setenv("ACACHED_TIMEOUT_SCALE", "6")
    lib = library.Library(library.beside(program), masters=cluster.master)
    workers[0].signal(signal.SIGSTOP)
    began = time.monotonic()
    for name in names:
        want = pathlib.Path(top, name).read_bytes()
        f = lib.open("/" + name)
        assert f.read(len(want), 0) == want
        f.close()
    lib.disconnect()
    assert time.monotonic() - began > 5  # 0.9 s by default


@pytest.mark.parametrize("variable", ["ACACHED_TIMEOUT_SCALE",
                                      "ACACHED_CLUSTER_TIMEOUT_SCALE"])
def test_the_variable_is_read_and_checked(cluster, variable):
    shown = cluster.admin_json("config", env=cluster.env(**{variable: "10"}))
    assert (shown[KEY]["value"], shown[KEY]["from"]) == ("10", variable)
    for value in ("0", "0.5", "11", "-1", "2s"):
        p = cluster.admin("config", env=cluster.env(**{variable: value}),
                          check=False)
        assert p.returncode and "a whole number from 1 to 10" in p.stderr
