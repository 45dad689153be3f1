"""An imported configuration and `load --local`, on separate machines."""

import os
import shutil

import acached
import pytest
from machines import Machine

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

# All hosts have the same file, although it names one master.
SITE = """\
alluxio.master.hostname=node1
alluxio.master.embedded.journal.addresses=node1:19200,node2:19200,node3:19200
alluxio.master.mount.table.root.ufs=/backup
alluxio.worker.tieredstore.level0.dirs.path=/disk1/cache
alluxio.worker.tieredstore.level0.dirs.quota=64MB
"""
FILES = ["f%d" % i for i in range(8)]
KEY = "/etc/acached/cluster.key"


@pytest.fixture
def machines(named_hosts, workdir, program):
    made = []
    try:
        for host in named_hosts.all[:5]:
            made.append(Machine(host, workdir, program))
        yield made
    finally:
        for machine in made:
            machine.close()


def test_three_masters_start_and_each_host_loads_locally(machines):
    masters, workers = machines[:3], machines[3:]
    first = masters[0]
    acached.write_key(first.path(KEY))
    for m in machines:
        if m is not first:
            shutil.copy(first.path(KEY), m.path(KEY))
        with open(m.path("/root/site"), "w") as f:
            f.write(SITE)
        m.sh("acached admin import-alluxio --only config /root/site "
             ">/etc/acached/acached.conf")
    # The machines share no file system, so each gets a link to each file.
    for name in FILES:
        with open(os.path.join(first.dir, "backup", name), "w") as f:
            f.write(name)
        for m in machines[1:]:
            os.link(f.name, os.path.join(m.dir, "backup", name))

    # As in doc/operators/deployment.md.
    first.sh("acached --role=master --bootstrap --background; acached stop")
    for m in masters:
        m.sh("systemctl enable --now acached-master")
    for m in workers:
        m.sh("systemctl enable --now acached-worker")
    acached.wait_for("the cluster is healthy", lambda: not first.run(
        "status", check=False).returncode, 120, 0.2)
    quorum = first.admin("quorum").stdout
    assert all(m.name + ":19998" in quorum for m in masters), quorum
    first.sh("acached admin import-alluxio --only mounts /root/site | sh")

    def hosts(name):
        return sorted(first.fs("location", "/" + name).stdout.split("\n")[1:-1])

    workers[0].run("fs", "load", "--local", "/")
    assert [hosts(name) for name in FILES] == [["node4"]] * len(FILES)
    workers[1].run("fs", "load", "--local", "alluxio://node1:19998/f*")
    assert [hosts(name) for name in FILES] == [["node4", "node5"]] * len(FILES)
    assert 'no worker on host "node1"' in first.fs("load", "--local", "/",
                                                   check=False).stdout
