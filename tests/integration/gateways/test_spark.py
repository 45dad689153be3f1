"""Real Spark and distcp against the gateways.  Each Spark has one JVM, which
runs on the host of one of two workers."""

import contextlib
import glob
import os
import pathlib

import pytest

import clients
import hadoop
import old_java
from locality import BLOCK, spread


START = """
from pyspark.sql import SparkSession, functions as F
builder = SparkSession.builder.master("local[2]")
for key, value in settings.items():
    builder.config(key, value)
spark = builder.getOrCreate()
sc, jvm = spark.sparkContext, spark._jvm

def rows(first, end):
    return spark.range(first, end, numPartitions=2).select(
        "id", (F.col("id") % 3).alias("part"), F.sha1(
            F.col("id").cast("string")).alias("text"))

def ids(url):
    df = spark.read.parquet(url)
    assert df.where("part != id % 3 or text != sha1(string(id))").isEmpty()
    return sorted(r.id for r in df.select("id").collect())

def distcp(*words):
    conf = jvm.org.apache.hadoop.conf.Configuration(
        sc._jsc.hadoopConfiguration())
    argv = sc._gateway.new_array(jvm.String, len(words))
    for i, word in enumerate(words):
        argv[i] = word
    hadoop = jvm.org.apache.hadoop
    tool = hadoop.tools.DistCp(conf, None)
    return hadoop.util.ToolRunner.run(conf, tool, argv)
"""


@pytest.fixture(scope="module")
def two(program):
    clients.skip_without("pyspark")
    if not old_java.home():
        pytest.skip(old_java.ABSENT)
    with spread(program, 2, gateways=("webhdfs", "s3")) as s:
        yield s


@contextlib.contextmanager
def session(two, client, more_jars, **env):
    """Java resolves host names from a file, without DNS."""
    names = pathlib.Path(two.cluster.dir, "hosts")
    names.write_text("127.0.0.1 localhost\n" + "".join(
        "%s %s\n" % (h.address, h.name) for h in two.hosts.all))
    with clients.Client(client, host=two.hosts[0], env={
            "HADOOP_USER_NAME": "hdfs", "LC_ALL": "C.UTF-8",
            "PYSPARK_PYTHON": clients.python(client),
            "SPARK_HOME": clients.home(client + "/pyspark"), **env}) as c:
        c.run(START, seconds=240, settings={
            "spark.ui.enabled": "false",
            # In local mode, Spark would wait for the other host forever.
            "spark.locality.wait": 0,
            "spark.sql.shuffle.partitions": 2,
            "spark.local.dir": c.dir.name,
            "spark.driver.extraClassPath": more_jars,
            "spark.driver.extraJavaOptions":
                "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData "
                "-Djdk.net.hosts.file=%s -Djava.io.tmpdir=%s" % (
                    names, c.dir.name),
            "spark.hadoop.hadoop.tmp.dir": c.dir.name,
            "spark.hadoop.mapreduce.jobtracker.staging.root.dir": c.dir.name,
            "spark.hadoop.mapreduce.client.completion.pollinterval": 50,
            "spark.hadoop.mapreduce.client.progressmonitor.pollinterval": 50})
        c.run("", top=two.fs.uri)
        yield c


@pytest.fixture(scope="module")
def spark(two):
    with session(two, "pyspark", clients.home("hadoop_tools/*"),
                 JAVA_HOME=old_java.home()) as c:
        yield c


def tree(top):
    return {str(p.relative_to(top)): p.read_bytes()
            for p in pathlib.Path(top).rglob("*") if p.is_file()}


def persisted(s, name):
    s.cluster.fs("persist", "/" + name)
    return tree(os.path.join(s.cluster.storage, name))


def test_parquet_is_written_appended_to_and_overwritten(two, spark):
    def write(mode, first, end):
        return spark.run("""
            rows(first, end).write.mode(mode).partitionBy("part").parquet(url)
            result = ids(url)
        """, mode=mode, first=first, end=end, url=two.fs.uri + "/table")
    assert write("error", 0, 3000) == list(range(3000))
    assert two.fs.names("/table") == ["_SUCCESS", "part=0", "part=1", "part=2"]
    with pytest.raises(clients.ScriptFailed, match="already exists"):
        write("error", 0, 1)
    assert write("append", 3000, 4000) == list(range(4000))
    assert write("overwrite", 10, 500) == list(range(10, 500))

    # The storage gets the last table, and nothing of the earlier ones.
    assert len(persisted(two, "table")) == 1 + 3 * 2
    assert not glob.glob(two.cluster.storage + "/table/_temporary")
    assert spark.run("result = ids(url)", url="file://%s/table" %
                     two.cluster.storage) == list(range(10, 500))


def test_the_current_spark_needs_no_other_jar(two):
    """Its Hadoop client fails on a Content-Type in results and in errors."""
    with session(two, "pyspark_current", "") as current:
        assert current.run("""
            rows(0, 100).write.partitionBy("part").parquet(url)
            rows(100, 200).write.mode("append").partitionBy("part").parquet(url)
            result = ids(url)
        """, url=two.fs.uri + "/current") == list(range(200))
        with pytest.raises(clients.ScriptFailed, match="PATH_NOT_FOUND"):
            current.run("ids(top + '/missing')")
    assert "_SUCCESS" in persisted(two, "current")


def test_text_is_read_by_blocks_and_written(two, spark):
    lines = ["%07d %s" % (i, "ü" * 500) for i in range(10000)]
    two.store("text/in/a b=c.txt", "\n".join(lines).encode())
    assert spark.run("""
        splits = sc.textFile(top + "/text/in", 1)
        spark.read.text(top + "/text/in").select(F.substring("value", 1, 9)
            ).write.text(top + "/text/out")
        result = splits.getNumPartitions(), splits._jrdd.count()
    """) == [3, len(lines)]
    assert sorted(b"".join(persisted(two, "text/out").values()).decode(
        ).splitlines()) == [line[:9] for line in lines]


def test_tasks_prefer_the_hosts_of_their_blocks(two, spark):
    two.store("blocks", (b"x" * 1023 + b"\n") * (8 * BLOCK // 1024))
    homes = [b["hosts"] for b in two.blocks("/blocks")]
    by_rdd, by_sql, own = spark.run("""
        def preferred(rdd):
            return [rdd.context().getPreferredLocs(rdd, i).mkString(" ").split()
                    for i in range(rdd.getNumPartitions())]
        spark.conf.set("spark.sql.files.maxPartitionBytes", block)
        result = (
            preferred(sc.textFile(top + "/blocks", 1)._jrdd.rdd()),
            preferred(spark.read.text(top + "/blocks")._jdf.queryExecution(
                ).toRdd()),
            jvm.org.apache.spark.util.Utils.localHostName())
        spark.conf.unset("spark.sql.files.maxPartitionBytes")
    """, block=BLOCK)
    assert len(homes) == 8
    for preferred in (by_rdd, by_sql):
        assert list(map(set, preferred)) == list(map(set, homes))
    # An executor on this host would register under that name.
    assert all((own in hosts) == ("node1" in hosts) for hosts in by_sql)


def test_s3a_writes_what_webhdfs_reads(two, spark, workdir):
    clients.skip_without("hadoop_tools")
    two.cluster.fs("mount", "--writable", "/lake", "file://" + workdir)
    assert spark.run("""
        for key, value in s3a.items():
            sc._jsc.hadoopConfiguration().set("fs.s3a." + key, value)
        rows(0, 100).write.partitionBy("part").parquet("s3a://lake/table")
        result = ids("s3a://lake/table"), ids(top + "/lake/table")
    """, s3a={
        "endpoint": "http://" + two.master.ready["api.s3"],
        "endpoint.region": "us-east-1", "path.style.access": "true",
        "aws.credentials.provider":
            "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
        "access.key": two.user["access_key"],
        "secret.key": two.user["secret_key"]}) == [list(range(100))] * 2
    assert two.fs.names("/lake/table") == [
        "_SUCCESS", "part=0", "part=1", "part=2"]
    # "keep" is the default from Hadoop 3.4 on.
    for markers in "delete", "keep":
        assert spark.run("""
            def at(name):
                return sc._jvm.org.apache.hadoop.fs.Path("s3a://lake/" + name)

            settings = sc._jsc.hadoopConfiguration()
            settings.set("fs.s3a.directory.marker.retention", markers)
            lake = sc._jvm.org.apache.hadoop.fs.FileSystem.newInstance(
                at("").toUri(), settings)
            for name in "out", "out/sub", "old", "old/sub":
                lake.mkdirs(at(name))
                lake.create(at(name + "/a b+c")).close()
            result = [lake.delete(at("out"), True), lake.exists(at("out")),
                      lake.rename(at("old"), at("new")), lake.exists(at("old")),
                      lake.exists(at("new/sub/a b+c")),
                      lake.delete(at("new"), True)]
        """, markers=markers) == [True, False, True, False, True, True]
        assert two.fs.names("/lake") == ["table"]
    two.cluster.fs("persist", "/lake")
    two.cluster.fs("unmount", "/lake")


@pytest.fixture
def distcp(spark):
    clients.skip_without("hadoop_tools")

    def run(*words):
        assert spark.run("result = distcp(*words)",
                         words=words) == 0, spark.tail()
    return run


def test_distcp_copies_into_within_and_out_of_the_cache(two, distcp, workdir):
    files = {"empty": b"", "a b/ü": b"small", "d/big": os.urandom(BLOCK + 99)}
    for name, body in files.items():
        path = pathlib.Path(workdir, "from", name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(body)
    a, b = two.fs.uri + "/a", two.fs.uri + "/b"
    distcp("file://%s/from" % workdir, a)
    distcp("-pbugpt", a, b)
    assert two.fs.status("/b/d/big")["modificationTime"] == two.fs.status(
        "/a/d/big")["modificationTime"]

    # Hadoop requests the source's checksum through a method that its WebHDFS
    # client lacks, so only a different length marks a file as changed.
    files["a b/ü"] = b"not so small"
    two.fs.put("/a/a b/ü", files["a b/ü"], overwrite="true")
    two.fs.put("/b/surplus", b"x")
    same = two.fs.status("/b/d/big")
    distcp("-update", "-delete", a, b)
    assert two.fs.status("/b/d/big") == same
    assert persisted(two, "b") == files

    distcp(b, "file://%s/to" % workdir)
    assert {name: body for name, body in tree(workdir + "/to").items()
            if not name.endswith(".crc")} == files


@pytest.fixture
def hdfs(two, workdir):
    clients.skip_without("hadoop")

    class Reachable(hadoop.Hadoop):
        host = two.hosts.gateway
    server = Reachable(os.path.join(workdir, "hdfs"))
    try:
        server.start()
        yield server
    finally:
        server.stop()


def test_distcp_from_hdfs_compares_checksums(two, distcp, hdfs):
    """distcp fails if the checksums of a copy and its source differ."""
    files = {"small": b"small", "big": os.urandom(2 * BLOCK + 99)}
    for name, body in files.items():
        hdfs.put("data/" + name, body, blocksize=1 << 20)
    words = ("-update", "-pb", hdfs.core["fs.defaultFS"] + "/data",
             two.fs.uri + "/moved")
    distcp(*words)
    same = two.fs.status("/moved/big")

    files["small"] = b"SMALL"
    hdfs.put("data/small", files["small"], blocksize=1 << 20)
    distcp(*words)
    assert two.fs.status("/moved/big") == same
    assert persisted(two, "moved") == files
