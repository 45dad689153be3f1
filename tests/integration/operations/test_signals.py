"""Signals that a batch system, a terminal or logrotate sends to acached."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import acached

STOP = signal.SIGRTMIN + 9  # SIGNAL_STOP of launch/signals.h
WARNINGS = [signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM,
            signal.SIGXCPU, signal.SIGPWR, signal.SIGRTMIN, STOP,
            signal.SIGRTMAX]
ENDINGS = [signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGTSTP]


def send_as_stranger(numbers, pids):
    script = "; ".join("kill -%d %s" % (n, " ".join(map(str, pids)))
                       for n in numbers)
    subprocess.run(["bash", "-ec", script], check=True)


def processes(cluster):
    return {p for p in cluster.pids() if not acached.is_fork(p)}


def save_checkpoint(cluster, mountpoint):
    Path(mountpoint, "checkpoint").write_text("saved")
    cluster.fs("persist", "/")
    assert Path(cluster.storage, "checkpoint").read_text() == "saved"


def test_warnings_end_no_process(cluster):
    """The master and the worker have no supervisor here."""
    _, (node,) = cluster.start_writable_nodes(1, 1)
    before = processes(cluster)
    for number in WARNINGS:
        for pid in before:
            os.kill(pid, number)
    save_checkpoint(cluster, node.mountpoint)
    assert processes(cluster) == before
    cluster.stop()


def test_only_the_owner_stops_an_owned_command(cluster):
    cluster.start_writable("--owned", "--set", "api.web=127.0.0.1:0")
    before, command = processes(cluster), cluster.started[0].process
    send_as_stranger(WARNINGS + ENDINGS, before)
    save_checkpoint(cluster, cluster.mountpoint)
    assert "acached run" in cluster.run("stop", cluster.state,
                                        check=False).stderr
    assert processes(cluster) == before

    # A stranger's pending signal must not swallow the owner's.
    Path(cluster.at("last")).write_text("last")
    send_as_stranger([signal.SIGSTOP, signal.SIGTERM, STOP], [command.pid])
    for number in (STOP, STOP, signal.SIGCONT):
        command.send_signal(number)
    assert command.wait(acached.PATIENCE_S) == 0
    assert Path(cluster.storage, "last").read_text() == "last"
    assert "killed after a timeout" not in cluster.log_text()
    cluster.stop()


OWNER = """
import subprocess, sys
program, state, storage, point = sys.argv[1:]
common = ["--owned", "--state", state]
for role in (["--role=master"], ["--role=worker"],
             ["--role=fuse", "-owritable", point]):
    p = subprocess.Popen([program, *role, *common], stdout=subprocess.PIPE)
    assert p.stdout.readline()
    if role == ["--role=master"]:
        subprocess.run([program, "fs", "mount", "--state", state, "--writable",
                        "/", "file://" + storage], check=True)
print("ready", flush=True)
p.wait()
"""


def test_the_commands_of_a_dead_owner_stop_in_order(cluster):
    os.mkdir(cluster.storage)
    owner = acached.Started(
        [sys.executable, "-c", OWNER, cluster.program, cluster.state,
         cluster.storage, cluster.mountpoint], cluster.env(),
        os.path.join(cluster.dir, "owner.log"))
    cluster.started.append(owner)
    owner.wait_ready()
    Path(cluster.at("f")).write_text("closed")
    busy = os.open(cluster.mountpoint, os.O_RDONLY)
    owner.process.kill()
    acached.wait_for("all have ended", lambda: not cluster.pids())
    os.close(busy)
    assert Path(cluster.storage, "f").read_text() == "closed"
    assert not acached.is_mounted(cluster.mountpoint)
    log = cluster.log_text()
    assert (log.index("event=draining") < log.index("worker is stopping") <
            log.index("master stopping"))


@pytest.mark.parametrize("roles", ["master", "master,worker,fuse"])
def test_sighup_reopens_the_logs(cluster, roles):
    more = ["--set", "api.web=127.0.0.1:0", cluster.mountpoint]
    cluster.run("--role=" + roles, "--background", "--state", cluster.state,
                "--set", "audit.level=all", *more * ("fuse" in roles))
    audit = Path(cluster.state, "audit", "master.jsonl")
    cluster.fs("mkdir", "/before")
    acached.wait_for("the audit log", audit.exists)
    logs = list(Path(cluster.state, "log").iterdir())
    assert len(logs) == (5 if "fuse" in roles else 1)
    for file in [audit, *logs]:
        file.rename(file.with_suffix(".old"))
    os.kill(int(Path(cluster.state, "acached.pid").read_text()), signal.SIGHUP)
    acached.wait_for("new logs", lambda: all(f.exists() for f in logs))
    cluster.fs("mkdir", "/after")
    cluster.run("stop", cluster.state)
    assert "/after" in audit.read_text()
    assert "stopping" in Path(cluster.state, "log", "master.log").read_text()
