"""Commands reach the worker that they name, although the workers of all hosts
have the same socket path and the same loopback address."""

import tarfile

import pytest
from acached import wait_for, write_key
from machines import Machine

CONFIG = """cluster.key-file: /etc/acached/cluster.key
master.{key}: node1:7000
worker.listen: 127.0.0.1:7001, {name}:7001
worker.dirs: /disk1={size}M
"""
SIZES = {1: 41, 2: 42}  # by worker id


@pytest.fixture
def machines(named_hosts, workdir, program):
    made = [Machine(host, workdir, program) for host in named_hosts.all[:2]]
    yield made
    for machine in made:
        machine.close()


def start(machines):
    key = machines[0].path("/etc/acached/cluster.key")
    write_key(key)
    with open(key) as f:
        text = f.read()
    for worker, machine in enumerate(machines, 1):
        machine.sh('cd /etc/acached; umask 077; printf %s "$1" >cluster.key; '
                   'printf %s "$2" >acached.conf', text,
                   CONFIG.format(key="listen" if worker == 1 else "addresses",
                                 name=machine.name, size=SIZES[worker]))
        machine.run("--background", "--role=" + (
            "master,worker" if worker == 1 else "worker"))
        wait_for("it has registered", lambda worker=worker: (
            "worker %d: live" % worker in
            machines[0].admin("report", check=False).stdout), 60)


def ask(machine, command, worker):
    """Repeats the command, because a process may be slow under load."""
    def attempt():
        p = machine.run("admin", command, "-t", "worker:%d" % worker,
                        check=False)
        return p.returncode == 0 and p.stdout
    return wait_for("the worker replies", attempt, 60)


def collect(machine):
    """Returns the configuration of each worker in the archive."""
    machine.admin("collect", "--force", "/tmp/a.tar.gz", check=False)
    with tarfile.open(machine.path("/tmp/a.tar.gz")) as tar:
        return {m.name.split("/")[2]: tar.extractfile(m).read().decode()
                for m in tar
                if "/worker-" in m.name and m.name.endswith("/config.txt")}


def test_each_worker_is_called_on_its_own_host(machines):
    start(machines)
    for machine in machines:
        for worker, size in SIZES.items():
            assert "/disk1=%dM" % size in ask(machine, "config", worker)
            assert "registered id=%d " % worker in ask(machine, "logs", worker)


@pytest.mark.long
@pytest.mark.timeout(300)
def test_no_worker_stands_in_for_another_in_the_archive(machines):
    start(machines)
    found = wait_for("both workers reply", lambda: len(
        found := collect(machines[0])) == 2 and found, 90)
    for worker, size in SIZES.items():
        assert "/disk1=%dM" % size in found["worker-%d" % worker]
    machines[1].kill_tree()
    assert "worker-2" not in collect(machines[0])
