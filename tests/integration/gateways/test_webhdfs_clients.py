"""Hadoop's own clients, in one JVM, and pyarrow against the WebHDFS gateway."""

import glob
import os
import random
import shutil
import tempfile

import acached
import clients
import hadoop
import pytest
import webhdfs
from storages import HADOOP_JARS


BYTES = random.Random(3).randbytes((2 << 20) + 5)

# Uses Spark's bridge to Java (py4j), because there may be no Java compiler.
# `said` returns the name of the exception if a call fails.
JVM = """
import sys
from py4j import java_gateway as j
from py4j.protocol import Py4JJavaError
gateway = j.JavaGateway(gateway_parameters=j.GatewayParameters(
    port=j.launch_gateway(jarpath=bridge, classpath=classpath, die_on_exit=True,
                          javaopts=["-XX:TieredStopAtLevel=1", "-Xmx512m",
                                    "-XX:+UseSerialGC", "-XX:-UsePerfData"],
                          redirect_stderr=sys.stderr)))
java, hadoop = gateway.jvm.java, gateway.jvm.org.apache.hadoop
Path = hadoop.fs.Path

def array(kind, items):
    made = gateway.new_array(kind, len(items))
    for i, item in enumerate(items):
        made[i] = item
    return made

def shell(words):
    out = java.io.ByteArrayOutputStream()
    java.lang.System.setOut(java.io.PrintStream(out, True, "UTF-8"))
    java.lang.System.setErr(java.io.PrintStream(out, True, "UTF-8"))
    conf = hadoop.conf.Configuration()
    conf.set("fs.defaultFS", uri)
    code = hadoop.util.ToolRunner.run(conf, hadoop.fs.FsShell(),
                                      array(java.lang.String, words))
    return code, out.toString("UTF-8")

def said(function, *arguments):
    try:
        return function(*arguments)
    except Py4JJavaError as e:
        return e.java_exception.getClass().getSimpleName()
"""


@pytest.fixture(scope="module")
def fs(program):
    cluster = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        gateway = webhdfs.start(cluster, "--set", "block.size=1M")
        cluster.add_user("bob", "--rights", "read,write")
        gateway.cluster = cluster
        yield gateway
    finally:
        cluster.remove()


@pytest.fixture(scope="module")
def jvm(fs):
    clients.skip_without("pyspark", "hadoop", "hadoop_tools")
    if not shutil.which("java"):
        pytest.skip("no java (contrib/install-deps --test)")
    conf = fs.cluster.dir + "/conf"
    os.mkdir(conf)
    with open(conf + "/log4j.properties", "w") as f:
        f.write(hadoop.LOG4J.replace("WARN", "OFF"))
    tools = clients.home("hadoop_tools")
    with clients.Client("pyspark", env={"HADOOP_USER_NAME": "hdfs",
                                        "LC_ALL": "C.UTF-8"}) as c:
        c.run(JVM, uri=fs.uri, classpath=":".join([
            conf, HADOOP_JARS + "/*", *glob.glob(tools + "/*httpfs*.jar"),
            *glob.glob(tools + "/json-simple*.jar")]), bridge=glob.glob(
                clients.home("pyspark/pyspark/jars/py4j*.jar"))[0])
        yield c


@pytest.fixture
def shell(jvm):
    def run(*words, code=0):
        got, text = jvm.run("result = shell(words)", words=words)
        assert got == code, (words, text)
        return text
    return run


def test_hadoop_fs_copies_and_manages_files(fs, shell, workdir):
    local = workdir + "/local"
    with open(local, "wb") as f:
        f.write(BYTES)
    shell("-mkdir", "-p", "/s/a/b")
    shell("-put", local, "/s/a/f")
    assert "File exists" in shell("-put", local, "/s/a/f", code=1)
    shell("-appendToFile", local, "/s/a/f")
    shell("-cp", "-ptopax", "/s/a/f", "/s/a/g")
    shell("-truncate", "5", "/s/a/g")
    shell("-mv", "/s/a/g", "/s/a/b")
    shell("-touchz", "/s/empty")
    shell("-getmerge", "/s/a/f", "/s/empty", "/s/a/b/g", workdir + "/back")
    with open(workdir + "/back", "rb") as f:
        assert f.read() == BYTES + BYTES + BYTES[:5]
    assert shell("-count", "/s").split()[:3] == [
        "3", "3", str(2 * len(BYTES) + 5)]
    assert "MD5-of-0MD5-of-512CRC32C" in shell("-checksum", "/s/a/f")
    assert fs.uri in shell("-df", "/")
    assert shell("-find", "/s", "-name", "g").strip().endswith("/s/a/b/g")
    assert "No such file" in shell("-cat", "/s/none", code=1)
    assert "not empty" in shell("-rmdir", "/s/a", code=1)
    assert "not supported" in shell("-createSnapshot", "/s", code=-1)
    shell("-D", "fs.trash.interval=10", "-rm", "/s/empty")
    assert fs.names("/user/hdfs/.Trash/Current/s") == ["empty"]
    shell("-rm", "-r", "/s")
    assert fs.ask("GETFILESTATUS", "/s").status == 404


def test_hadoop_fs_sets_and_shows_attributes(fs, shell):
    fs.put("/t/f", b"x")
    shell("-chmod", "-R", "750", "/t")
    shell("-chown", "bob", "/t/f")
    shell("-setrep", "3", "/t/f")
    shell("-setfacl", "-m", "user:bob:rwx,default:user:bob:r--", "/t")
    shell("-setfattr", "-n", "user.k", "-v", "v w", "/t/f")
    assert 'user.k="v w"' in shell("-getfattr", "-d", "/t/f")
    assert {"user:bob:rwx", "mask::rwx", "default:user:bob:r--",
            "default:other::---"} <= set(shell("-getfacl", "/t").split())
    assert shell("-ls", "-d", "/t").startswith("drwxrwx---+")
    shell("-setfacl", "-x", "user:bob", "/t")
    shell("-setfacl", "-b", "/t")
    assert shell("-ls", "-d", "/t").startswith("drwxr-x--- ")
    assert shell("-stat", "%a %u %b", "/t/f").strip() == "750 bob 1"


def test_hadoop_copies_a_directory_of_odd_names(fs, shell):
    names = [b"a b", b"a+b", b"a%2Bb", b"a%", b"a;b=c", b"12:30", b"\xff",
             b"\xfe", "\u00e9\U0001f600".encode(), b"a?b#c&d"]
    for name in names:
        fs.put(b"/odd/" + name, name)
    shell("-cp", "/odd", "/copy")
    top = fs.cluster.at("copy").encode()
    assert sorted(os.listdir(top)) == sorted(names)
    assert [fs.get(b"/copy/" + name) for name in names] == names


@pytest.mark.parametrize("kind", ["hdfs.web.WebHdfsFileSystem",
                                  "fs.http.client.HttpFSFileSystem"])
def test_the_file_systems_of_java(fs, jvm, kind):
    top = "/" + kind.split(".")[-1]
    assert jvm.run("""
        f = getattr(hadoop, kind)()
        f.setConf(hadoop.conf.Configuration())
        f.initialize(java.net.URI(uri), f.getConf())
        a, b, none = (Path(top + name) for name in ("/a", "/b", "/none"))
        for path, stream in ((a, f.create), (a, f.append), (b, f.create)):
            out = stream(path)
            out.writeBytes("01234")
            out.close()
        f.concat(a, array(Path, [b]))
        f.truncate(a, 14)
        f.setXAttr(a, "user.k", b"\\0\\xff")
        f.modifyAclEntries(a, hadoop.fs.permission.AclEntry.parseAclSpec(
            "user:bob:r--", True))
        f.setTimes(a, 1000, -1)
        stream, status = f.open(a), f.getFileStatus(a)
        entries = f.listStatusIterator(Path(top))
        result = [
            stream.readAllBytes().decode(), status.getModificationTime(),
            status.hasAcl(), f.getXAttr(a, "user.k").hex(),
            list(f.listXAttrs(a)), f.getAclStatus(a).getEntries().toString(),
            f.getFileChecksum(a).getAlgorithmName(),
            f.getContentSummary(Path(top)).getLength(),
            f.getQuotaUsage(Path(top)).getFileAndDirectoryCount(),
            f.getServerDefaults().getBlockSize(),
            entries.next().getPath().getName(), entries.hasNext(),
            f.getTrashRoot(a).toUri().getPath(), f.rename(none, b),
            f.delete(none, False), said(f.getFileStatus, none),
            said(f.create, a, False), said(f.mkdirs, Path(top + "/a/b")),
            said(f.delete, Path(top), False), said(f.createSnapshot, a, "s"),
            f.rename(a, b), f.delete(Path(top), True)]
    """, kind=kind, top=top) == [
        "01234012340123", 1000, True, "00ff", ["user.k"],
        "[user:bob:r--, group::r--]", "MD5-of-0MD5-of-512CRC32C", 14, 2,
        1 << 20, "a", False, "/user/hdfs/.Trash", False, False,
        "FileNotFoundException", "FileAlreadyExistsException",
        "ParentNotDirectoryException", "PathIsNotEmptyDirectoryException",
        "UnsupportedOperationException", True, True]


def test_a_stream_of_hadoop_has_bytes_of_one_version(fs, jvm):
    fs.put("/replaced", b"old old")
    assert jvm.run("""
        f = hadoop.fs.FileSystem.get(java.net.URI(uri),
                                     hadoop.conf.Configuration())
        stream = f.open(Path("/replaced"))
        stream.seek(4)
        result = chr(stream.read())
    """) == "o"
    fs.put("/replaced", b"new new", overwrite="true")
    assert jvm.run("""
        stream.seek(0)
        result = [said(stream.read), said(stream.read),
                  f.open(Path("/replaced")).readAllBytes().decode()]
        stream.close()
    """) == 2 * ["UnsupportedOperationException"] + ["new new"]


@clients.needs_debian("requests", "fsspec")
def test_pyarrow_writes_and_reads_a_partitioned_data_set(fs):
    with clients.Client("pyarrow") as c:
        assert c.run("""
            import fsspec, pyarrow as pa, pyarrow.parquet as pq
            host, port = address.split(":")
            hdfs = fsspec.filesystem("webhdfs", host=host, port=int(port),
                                     user="hdfs")
            table = pa.table({"n": range(50000),
                              "k": [i % 3 for i in range(50000)]})
            pq.write_to_dataset(table, "/arrow", ["k"], filesystem=hdfs)
            back = pq.read_table("/arrow", filesystem=hdfs,
                                 filters=[("k", "=", 1)])
            result = sorted(back["n"].to_pylist())
        """, address=fs.address) == list(range(1, 50000, 3))
    assert fs.names("/arrow") == ["k=0", "k=1", "k=2"]
