"""`acached admin import-alluxio`: what it prints is checked by using it."""

import json
import os
import re
import subprocess

import acached
import pytest
import rgw as ceph

SITE = """\
# Three masters, two tiers and a bucket.
alluxio.master.hostname=m1
alluxio.master.embedded.journal.addresses=m1:19200,m2:19200,m3:19200
alluxio.master.mount.table.root.ufs=s3://lake/data
alluxio.underfs.s3.region=eu-west-1
aws.accessKeyId=AKIAHUSH
aws.secretKey=hush/hush
alluxio.worker.tieredstore.levels=2
alluxio.worker.tieredstore.level0.alias=MEM
alluxio.worker.tieredstore.level0.dirs.path=/dev/shm
alluxio.worker.tieredstore.level0.dirs.quota=1.5GB
alluxio.worker.tieredstore.level1.alias=SSD
alluxio.worker.tieredstore.level1.dirs.path=/ssd1,/ssd2,/ssd3
alluxio.worker.tieredstore.level1.dirs.quota=2TB,500gb
alluxio.user.block.size.bytes.default=128MB
alluxio.user.file.writetype.default=CACHE_THROUGH
alluxio.user.file.metadata.sync.interval=5min
alluxio.user.file.replication.durable=2
alluxio.job.worker.threadpool.size=30
alluxio.master.metastore=ROCKS
fs.oss.accessKeySecret=hush
"""

CONFIG = {
    "cluster.key-file": "/etc/acached/cluster.key",
    "master.listen": "0.0.0.0:19998",
    "master.join": "m1:19998, m2:19998, m3:19998",
    "master.addresses": "m1:19998, m2:19998, m3:19998",
    "worker.listen": "0.0.0.0:29999",
    "worker.dirs": "/dev/shm=1536M:memory, /ssd1=2T:ssd, /ssd2=500G:ssd, "
                   "/ssd3=500G:ssd",
    "block.size": "128M",
    "replication.durable": "2",
}

# The layout is that of real Alluxio 2.9.6.
ROW = ("%-20s  on  %-10s  (%s, capacity=251.97GB, used=27.51GB(10%%), "
       "%sread-only, not shared, properties={%s})\n")


def row(uri, path, options="", readonly=False):
    return ROW % (uri, path, "local", "" if readonly else "not ", options)


@pytest.fixture
def convert(cluster, tmp_path):
    """convert(text..., options=[...]) saves each text and imports them."""
    def run(*texts, options=("--json",), status=0):
        files = [tmp_path / ("in put'%d" % i) for i in range(len(texts))]
        for path, text in zip(files, texts):
            path.write_bytes(text if isinstance(text, bytes) else text.encode())
        p = cluster.run("admin", "import-alluxio", *options, *files,
                        check=False)
        assert p.returncode == status, p
        assert "hush" not in (p.stdout + p.stderr).lower()
        return json.loads(p.stdout) if "--json" in options else p
    return run


def unmapped(result):
    return [(u["line"], u["setting"]) for u in result["unmapped"]]


def run_script(cluster, script, shell="sh", **env):
    path = os.path.dirname(cluster.program) + ":" + os.environ["PATH"]
    return subprocess.run(
        [shell, "-c", script], cwd=cluster.dir, capture_output=True, text=True,
        env=cluster.env(ACACHED_STATE_DIR=cluster.state, PATH=path, **env),
        timeout=120, check=False)


def test_a_site_file_is_mapped_and_the_rest_is_listed(convert, cluster,
                                                      tmp_path):
    result = convert(SITE)
    assert result["configuration"] == CONFIG
    (mount,) = result["mounts"]
    assert (mount["path"], mount["uri"], mount["writable"]) == (
        "/", "s3://lake/data", True)
    assert mount["options"] == {
        "s3.region": "eu-west-1", "aws.accessKeyId": "******",
        "aws.secretKey": "******", "acached.sync.interval": "5m"}
    assert "--write-type cache_through" in mount["command"]
    assert unmapped(result) == [(19, "alluxio.job.worker.threadpool.size"),
                                (20, "alluxio.master.metastore"),
                                (21, "fs.oss.accessKeySecret")]
    text = convert(SITE, options=()).stdout
    assert "\nblock.size: 128M\n" in text and "\nacached fs mount " in text
    assert ":20: alluxio.master.metastore: " in text

    p = convert(SITE, options=("--only", "config"))
    assert ":20: alluxio.master.metastore: " in p.stderr
    (tmp_path / "conf").write_text(p.stdout)
    loaded = json.loads(cluster.run("admin", "config", "--json", "--config",
                                    tmp_path / "conf").stdout)
    assert {key: loaded[key]["value"] for key in CONFIG} == CONFIG


SPELLINGS = {
    "crlf": SITE.replace("\n", "\r\n"),
    "bom": "\ufeff" + SITE,
    "utf-16": SITE.encode("utf-16"),
    "colon": SITE.replace("=", " : "),
    "blank": SITE.replace("=", "\t"),
    "quoted": re.sub("=(.*)", r'="\1"', SITE),
    "padded": SITE.replace("\n", "  \n \t").replace(",", ", "),
    "continued": SITE.replace(",/", ",\\\r\n    /").replace("# T", "! \\\n#"),
    "escapes": SITE.replace(":", "\\:").replace("m1", "\\u006d1"),
    "references": SITE.replace("/ssd", "${disk}") + "disk=/${a}d\na=ss",
    "repeated": "alluxio.user.block.size.bytes.default=1MB\n" + SITE,
    "units": SITE.replace("128MB", "134217728").replace("5min", "300000"),
}


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_properties_are_read_as_java_reads_them(convert, spelling):
    result, plain = convert(SPELLINGS[spelling]), convert(SITE)
    assert result["configuration"] == CONFIG
    assert result["mounts"] == plain["mounts"]
    assert len(result["unmapped"]) == 3 + (spelling == "repeated")


@pytest.mark.parametrize("line, reason", [
    ("alluxio.user.block.size.bytes.default=100MB", "power of two"),
    ("alluxio.user.block.size.bytes.default=64MB # large", "not a size"),
    ("alluxio.user.block.size.bytes.default=1e999", "not a size"),
    ("alluxio.user.file.replication.durable=9", "1, 2, 3, 4, 5"),
    ("alluxio.master.hostname=${nowhere}", "${nowhere}"),
    ("alluxio.master.hostname=${alluxio.master.hostname}", "itself"),
    ("alluxio.master.hostname=two words", "HOST:PORT"),
    ("alluxio.master.mount.table.root.ufs=swift://a/b", "swift"),
    ("alluxio.master.mount.table.root.ufs=http://me:hush@h/", "password"),
    ("alluxio.worker.tieredstore.level0.dirs.path=relative", "/PATH"),
    ("alluxio.worker.tieredstore.level1.dirs.path=/unused", "levels"),
])
def test_a_value_that_cannot_be_used_is_listed(convert, line, reason):
    result = convert("\n" + line)
    assert result["configuration"] == {} and result["mounts"] == []
    assert unmapped(result) == [(2, line.partition("=")[0])]
    assert reason in result["unmapped"][0]["reason"]


def test_input_that_is_not_understood_is_an_error(convert):
    for texts, message in (
            (["<configuration>\n</configuration>\n"], "neither"),
            ([SITE + "a.b=\\u12"], ":22: "),
            ([row("/a", "/a") + row("/b", "/b")[:70]], ":2: "),
            ([SITE, SITE], "second")):
        assert message in convert(*texts, options=(), status=1).stderr


@pytest.mark.parametrize("site, configuration", [
    ("master.hostname=m master.bind.host=10.0.0.1 master.rpc.port=9",
     {"master.listen": "10.0.0.1:9", "master.advertise": "m",
      "master.addresses": "m:9"}),
    ("master.rpc.addresses=a:9,b:9,c:9",
     {"master.listen": "0.0.0.0:9", "master.addresses": "a:9, b:9, c:9"}),
    ("worker.ramdisk.size=16GB", {"worker.capacity": "16G"}),
    ("worker.block.store.type=PAGE worker.page.store.dirs=/a,/b "
     "worker.page.store.sizes=1GB,2GB", {"worker.dirs": "/a=1G, /b=2G"}),
    ("worker.tieredstore.level0.dirs.path=/a,/b worker.memory.size=1k "
     "worker.tieredstore.level0.dirs.mediumtype=MEM,HDD",
     {"worker.dirs": "/a=1K:memory, /b=1K:hdd"}),
    ("master.web.port=80 proxy.web.port=81 master.audit.logging.enabled=TRUE",
     {"api.web": "127.0.0.1:80", "api.s3": "127.0.0.1:81",
      "audit.level": "all"}),
])
def test_other_layouts_are_mapped(convert, site, configuration):
    result = convert("".join("alluxio.%s\n" % line for line in site.split()))
    assert configuration.items() <= result["configuration"].items()
    assert unmapped(result) == []


def test_options_go_only_to_the_storages_that_have_them(convert):
    result = convert(
        "Alluxio under storage system information:\n" +
        row("oss://b/", "/oss", "fs.oss.endpoint=oss.example") +
        row("s3a://b/", "/s3", "alluxio.underfs.s3.region=us-east-2, "
            "alluxio.underfs.s3.inherit.acl=false, no.such=1") +
        row("https://h/", "/web", "alluxio.underfs.web.titles=a, b") +
        row("kodo://b/", "/kodo"), SITE)
    assert {m["path"]: (m["writable"], sorted(m["options"]))
            for m in result["mounts"]} == {
        "/": (True, ["acached.sync.interval", "aws.accessKeyId",
                     "aws.secretKey", "s3.region"]),
        "/oss": (True, ["acached.sync.interval", "aws.secretKey",
                        "s3.endpoint"]),
        "/s3": (True, ["acached.sync.interval", "aws.accessKeyId",
                       "aws.secretKey", "s3.region"]),
        "/web": (False, ["acached.sync.interval", "http.titles"])}
    assert result["mounts"][2]["options"]["s3.region"] == "us-east-2"
    assert result["mounts"][3]["options"]["http.titles"] == "a, b"
    assert {(3, "alluxio.underfs.s3.inherit.acl"), (3, "no.such"),
            (5, "/kodo")} < set(unmapped(result))


def test_mounts_never_share_a_variable_for_their_secrets(convert):
    paths = ["/", "/root", "/a-b", "/a/b", "/a_b", "/A", "/a"]
    result = convert("".join(row("s3://b", path, "s3a.secretKey=******")
                             for path in paths))
    assert len({re.search(r"\$\{(\w+)", m["command"])[1]
                for m in result["mounts"]}) == len(paths)


ODD = ["b c", "it's", "$(touch run)`touch run`", "a;b&c*", "p  on  (q",
       "\u00fc\\\"#"]


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_the_output_starts_a_node_and_mounts(convert, cluster, tmp_path, shell):
    names = ["root", "in", "inner", "ro"] + ODD
    for name in names + ["it's #cache: x/alluxioworker"]:
        (tmp_path / name).mkdir(parents=True)
        (tmp_path / name / "f").write_text(name)
    site = ("alluxio.master.hostname=localhost\nalluxio.master.rpc.port=%d\n"
            "alluxio.worker.tieredstore.level0.dirs.path=%s/it's #cache: x\n"
            "alluxio.worker.tieredstore.level0.dirs.quota=64MB\n"
            "alluxio.user.file.writetype.default=THROUGH\n" %
            (ceph.free_ports(1)[0], tmp_path))
    paths = ["/", "/ro/x/y", "/ro/x/y/z", "/ro"] + ["/" + n for n in ODD]
    listing = "".join(
        row("%s/%s" % (tmp_path, name), path, readonly=name == "ro")
        for name, path in reversed(list(zip(names, paths))))
    (tmp_path / "conf").write_text(
        convert(site, listing, options=("--only", "config")).stdout)
    script = convert(listing, site, options=("--only", "mounts")).stdout

    cluster.start("--config", str(tmp_path / "conf"), mountpoint=False)
    p = run_script(cluster, script, shell)
    assert p.returncode == 0, (script, p)
    assert not os.path.exists(os.path.join(cluster.dir, "run"))
    for name, path in zip(names, paths):
        assert cluster.fs("cat", path + "/f").stdout == name
    assert cluster.fs("touch", "/ro/new", check=False).returncode == 1
    cluster.fs("cp", "/f", "/ro/x/y/new")
    assert (tmp_path / "in/new").read_text() == "root"
    assert [w["capacity"] for w in cluster.workers().values()] == [64 << 20]
    assert (tmp_path / "it's #cache: x/alluxioworker/f").exists()


def test_secrets_reach_the_mount_but_not_the_output(convert, cluster, bucket,
                                                    tree):
    top, names = tree
    bucket.upload(top, names[:1])
    secret = acached.SECRET_KEY
    site = ("alluxio.underfs.s3.endpoint=%s\ns3a.accessKeyId=%s\n"
            "alluxio.master.mount.table.root.option.aws.secretKey=%s\n" %
            (bucket.proxy.endpoint, acached.ACCESS_KEY, secret))
    uri = "s3://%s/" % bucket.name
    listing = (row(uri, "/", "s3a.secretKey=******") +
               row(uri, "/masked", "s3a.secretKey=******") +
               row(uri, "/plain", "fs.s3a.secret.key=" + secret))
    script = convert(site, listing, options=("--only", "mounts")).stdout
    assert secret not in script

    cluster.start(mountpoint=False)
    p = run_script(cluster, script)
    assert p.returncode and "SECRET_MASKED_AWS_SECRETKEY" in p.stderr
    assert "/masked" not in cluster.fs("mount").stdout
    p = run_script(cluster, script, SECRET_MASKED_AWS_SECRETKEY=secret)
    assert p.returncode == 0, p
    with open(os.path.join(top, names[0]), "rb") as f:
        content = f.read()
    for path in ("", "/masked", "/plain"):
        assert cluster.fs("cat", path + "/" + names[0],
                          text=False).stdout == content
