"""Executes the commands of doc/guides/alluxio.md in order, as they stand."""

import os

import pytest

import clients
import old_java
import runbooks
from machines import Machine

TOUR = runbooks.load("guides/alluxio.md")
WITHOUT_SPARK = list(TOUR)[:-1]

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
    def on(self, name):
        if name not in self.machines:
            self.machines[name] = Machine(self.hosts[name], self.dir,
                                          self.program, SPARK_MOUNTS)
        return self.machines[name]

    def execute(self, machine, commands):
        return super().execute(machine, SPARK_ENVIRONMENT + commands)


def take_tour(site, titles):
    try:
        for title in titles:
            site.run(title)
        site.read()
    finally:
        site.close()


def test_the_commands_print_what_the_page_says(named_hosts, bucket, workdir,
                                               program):
    take_tour(runbooks.Site(TOUR, named_hosts, bucket, workdir, program),
              WITHOUT_SPARK)


@pytest.mark.full
def test_pytorch_reads_the_output_of_spark(named_hosts, bucket, workdir,
                                           program):
    clients.skip_without("pyspark", "pyarrow")
    if not old_java.home():
        pytest.skip(old_java.ABSENT)
    take_tour(Site(TOUR, named_hosts, bucket, workdir, program), TOUR)
    stored = {os.path.basename(o["Key"]) for o in bucket.s3.list_objects_v2(
        Bucket=bucket.name, Prefix="sizes/")["Contents"]}
    assert "_SUCCESS" in stored
    assert any(name.endswith(".parquet") for name in stored)
