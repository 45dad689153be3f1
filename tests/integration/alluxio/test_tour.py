"""Executes the commands of doc/guides/alluxio.md in order, as they stand, under
an ordinary account."""

import filecmp
import os

import pytest

import clients
import old_java
import runbooks
from machines import Machine
from rgw import ACCESS_KEY, SECRET_KEY

TOUR = runbooks.load("guides/alluxio.md")
WITHOUT_SPARK = [title for title in TOUR if "Spark" not in title]

UID = 4322
# Distributions let everybody open /dev/fuse, but containers often do not.
ACCOUNT = f"""
mount -t tmpfs shm dev/shm
mknod -m 666 dev/shm/fuse c 10 229
mount --bind dev/shm/fuse dev/fuse
echo alice:x:{UID}:{UID}::/home/alice:/bin/sh >>etc/passwd
echo alice:x:{UID}: >>etc/group
install -d -o {UID} -g {UID} home/alice
"""
AS_ALICE = (f"exec setpriv --reuid={UID} --regid={UID} --clear-groups env "
            'HOME=/home/alice USER=alice XDG_STATE_HOME= bash -euc "cd; $1"')

# A machine shares only /usr with this one.
SPARK_MOUNTS = """
for name in %s /etc/alternatives /etc/java-*; do
    mkdir -p ".$name"
    mount --bind -o ro "$name" ".$name"
done
""" % clients.SERVERS
SPARK_ENVIRONMENT = """
export PYTHONPATH={0}:{1} SPARK_HOME={0}/pyspark PYSPARK_PYTHON=python3
export JAVA_HOME={2}
PATH=$PATH:$SPARK_HOME/bin
""".format(clients.home("pyspark"), clients.home("pyarrow"), old_java.home())


class Site(runbooks.Site):
    """Runs the commands under an ordinary account."""

    mounts = environment = ""

    def on(self, name):
        if name not in self.machines:
            self.machines[name] = Machine(self.hosts[name], self.dir,
                                          self.program, ACCOUNT + self.mounts)
        return self.machines[name]

    def execute(self, machine, commands):
        commands = commands.replace("=KEY", "=" + ACCESS_KEY).replace(
            "=SECRET", "=" + SECRET_KEY)
        return machine.sh(AS_ALICE, self.environment + commands).stdout


class SparkSite(Site):
    mounts, environment = SPARK_MOUNTS, SPARK_ENVIRONMENT


def take_tour(site, titles):
    *steps, stop = titles
    try:
        for title in steps:
            site.run(title)
        # The mountpoint admits only alice.
        for name in site.names:
            site.execute(site.node1, f"cp ~/tour/data/pictures/{name!r} ~/copy")
            assert filecmp.cmp(site.node1.path("/home/alice/copy"),
                               os.path.join(site.top, name), shallow=False)
        site.run(stop)
    finally:
        site.close()


def test_the_commands_print_what_the_page_says(named_hosts, bucket, workdir,
                                               program):
    take_tour(Site(TOUR, named_hosts, bucket, workdir, program),
              WITHOUT_SPARK)


@pytest.mark.full
def test_pytorch_reads_the_output_of_spark(named_hosts, bucket, workdir,
                                           program):
    clients.skip_without("pyspark", "pyarrow")
    if not old_java.home():
        pytest.skip(old_java.ABSENT)
    take_tour(SparkSite(TOUR, named_hosts, bucket, workdir, program), TOUR)
    stored = {os.path.basename(o["Key"]) for o in bucket.s3.list_objects_v2(
        Bucket=bucket.name, Prefix="sizes/")["Contents"]}
    assert "_SUCCESS" in stored
    assert any(name.endswith(".parquet") for name in stored)
