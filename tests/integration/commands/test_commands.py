"""Commands, each against what it must print; columns as Alluxio had."""

import hashlib
import json
import os
import re
import shutil
import signal
import subprocess

import acached
import data
import pytest
from cli_output import messages


def text_of(c, *words):
    return c.fs(*words).stdout


def columns(line):
    """Where each word of a line begins or ends, whichever is fixed."""
    return [(m.start(), m.end()) for m in re.finditer(r"\S+", line)]


def load_one(c):
    """/cli/a.txt is cached, and the master knows."""
    c.fs("load", "/cli/a.txt")
    acached.wait_for("the master knows", lambda: "100%" in
                     text_of(c, "ls", "/cli/a.txt"))


# As real Alluxio 2.9.6 printed it.
LS = """\
drwxr-xr-x  root           root                         1       PERSISTED \
11-23-2026 03:00:17:071  DIR /l/cli/sub
-rw-r--r--  root           root                    300000       PERSISTED \
11-23-2026 03:00:17:071   0% /l/cli/sub/b.bin
-rw-r--r--  root           root                         6       PERSISTED \
11-23-2026 03:00:17:069 100% /l/cli/a.txt
"""


def test_ls_has_the_columns_of_alluxio(one):
    theirs = [columns(line) for line in LS.splitlines()]
    load_one(one)
    ours = {line.split()[-1]: line
            for line in text_of(one, "ls", "-R", "/cli").splitlines()}
    for path, theirs in zip(("/cli/sub", "/cli/sub/b.bin", "/cli/a.txt"),
                            LS.splitlines()):
        line = ours[path]
        a, b = columns(theirs), columns(line)
        assert len(a) == len(b) == 9, line
        for i in (0, 1, 2, 8):  # begin where theirs do
            assert a[i][0] == b[i][0], (theirs, line)
        for i in (3, 4, 5, 6, 7):  # end where theirs do
            assert a[i][1] == b[i][1], (theirs, line)
        assert line.split()[0] == theirs.split()[0]
    assert "292.97KB" in text_of(one, "ls", "-h", "/cli/sub/b.bin")


def test_a_directory_that_cannot_be_listed_is_left_out(cluster, tree):
    top, names = tree
    deep = top
    here = os.open("/", os.O_RDONLY)
    try:
        for _ in range(20):  # 20 names of 250 bytes: longer than any path
            os.chdir(deep)
            deep = "d" * 250
            os.mkdir(deep)
    finally:
        os.chdir(here)
        os.close(here)
    cluster.start("--ufs", "file://" + top, mountpoint=False)
    for command in (["ls", "-R"], ["du"], ["count"], ["load"]):
        p = cluster.fs(*command, "/", check=False)
        assert p.returncode == 3, (command, p.stderr)
        assert "/ddd" in p.stderr and "File name too long" in p.stderr
        assert len(messages(p.stderr)) == 1, p.stderr
        if command[0] == "ls":
            assert all("/" + n + "\n" in p.stdout for n in names)
        if command[0] == "load":
            assert "%d of %d files" % (len(names), len(names)) in p.stdout
    p = cluster.fs("ls", "-R", "--json", "/", check=False)
    assert p.returncode == 3
    assert {"/" + n for n in names} < {e["path"] for e in json.loads(p.stdout)}


# As real Alluxio 2.9.6 printed it.
DU = """\
File Size     In Alluxio       Path
292.97KB      292.97KB (100%)  /l/cli
"""


def test_du_has_the_columns_of_alluxio(one):
    one.fs("load", "/cli/sub")
    acached.wait_for("the master knows", lambda: "(100%)" in
                     text_of(one, "du", "/cli/sub"))
    assert text_of(one, "du", "-s", "-h", "/cli/sub") == DU.replace(
        "In Alluxio", "In acached").replace("/l/cli", "/cli/sub")


def test_ls_tells_what_is_in_no_storage(cluster, tree):
    cluster.start(mountpoint=False)
    cluster.fs("mount", "/m/data", "file://" + tree[0])
    cluster.fs("mount", "/m/dat", "file://" + tree[0])

    def told(path):
        return [line.split()[4] + line.split()[-1] for line in
                text_of(cluster, "ls", path).splitlines()]
    assert told("/") == ["NOT_PERSISTED/m"]
    # The root's directory of Alluxio:
    # "drwxr-xr-x  root           root                         4   "
    # "NOT_PERSISTED 11-23-2026 03:00:20:400  DIR /beh2"
    assert "   NOT_PERSISTED " in text_of(cluster, "ls", "/")
    assert sorted(told("/m")) == ["PERSISTED/m/dat", "PERSISTED/m/data"]
    assert {w.split("/")[0] for w in told("/m/data")} == {"PERSISTED"}


def peak(c, *words):
    """KiB of memory that a command has taken by the time it prints."""
    taken = 0
    with subprocess.Popen([c.program, "fs", *words, "--state", c.state],
                          env=c.env(), stdout=subprocess.PIPE) as p:
        while p.stdout.read(65536):
            with open("/proc/%d/status" % p.pid) as f:
                found = re.search(r"VmHWM:\s*(\d+)", f.read())
            taken = int(found.group(1)) if found else taken  # it has ended
    assert p.returncode == 0
    return taken


def test_a_listing_takes_no_memory_for_its_entries(cluster, workdir):
    top = os.path.join(workdir, "many")
    os.mkdir(top)
    for i in range(30000):
        os.close(os.open("%s/%d" % (top, i), os.O_CREAT))
    cluster.start("--ufs", "file://" + top, mountpoint=False)
    text = peak(cluster, "ls", "/")
    assert 0 < text < 30000
    assert peak(cluster, "ls", "--json", "/") < text + 8192
    assert len(cluster.fs_json("ls", "/")) == 30000
    with subprocess.Popen([cluster.program, "--state", cluster.state, "fs",
                           "ls", "/"], env=cluster.env(),
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as p:
        assert p.stdout.readline()
        p.stdout.close()  # as head(1) does
        assert p.stderr.read() == b""
    assert p.returncode == -signal.SIGPIPE


def names(text):
    return [line.split()[-1].rpartition("/")[2] for line in text.splitlines()]


def test_ls_sorts(one):
    def ls(*words):
        return names(text_of(one, "ls", "/cli", *words))
    assert ls("--sort", "path", "-f") == ["a.txt", "big", "sub"]
    assert ls("-r") == ["sub", "big", "a.txt"]
    by_size = ls("--sort", "size")
    assert by_size.index("a.txt") < by_size.index("big")
    assert ls("--sort", "size", "-r") == by_size[::-1]
    assert ls("--sort", "lastModificationTime")[0] == "big"
    load_one(one)
    one.fs("free", "/cli/big")
    acached.wait_for("the others are not cached", lambda: ls(
        "--sort", "inMemoryPercentage")[-1] == "a.txt")
    assert names(text_of(one, "ls", "-d", "/cli")) == ["cli"]
    deep = names(text_of(one, "ls", "-R", "--sort", "path", "-r", "/cli"))
    assert deep == ["sub", "big", "a.txt", "b.bin"]
    p = one.fs("ls", "--sort", "colour", "/cli", check=False)
    assert p.returncode == 2 and "size|lastModificationTime" in p.stderr


def content(c, name):
    with open(os.path.join(c.source, name), "rb") as f:
        return f.read()


def raw(c, *words):
    return c.fs(*words, text=False).stdout


def test_head_and_tail_print_the_ends(one):
    big = content(one, "cli/big")
    assert raw(one, "head", "/cli/big") == big[:1024]
    assert raw(one, "tail", "/cli/big") == big[-1024:]
    assert raw(one, "head", "-c", "5M", "/cli/big") == big[:5 << 20]
    assert raw(one, "tail", "-c", "5000001", "/cli/big") == big[-5000001:]
    assert raw(one, "tail", "-c", "1T", "/cli/a.txt", "/empty") == b"hello\n"
    p = one.fs("head", "-c", "many", "/cli/big", check=False)
    assert p.returncode == 2 and "many" in p.stderr
    p = one.fs("tail", "/cli", check=False)
    assert p.returncode == 1 and "/cli: is a directory" in p.stderr
    assert one.fs("head", "/none", "/cli/a.txt", check=False).returncode == 3


def crc32c(body):
    table = []
    for n in range(256):
        for _ in range(8):
            n = (n >> 1) ^ (0x82f63b78 if n & 1 else 0)
        table.append(n)
    crc = 0xffffffff
    for byte in body:
        crc = table[(crc ^ byte) & 0xff] ^ (crc >> 8)
    return "%08x" % (crc ^ 0xffffffff)


def test_checksums_are_of_the_content(one):
    big, b = content(one, "cli/big"), content(one, "cli/sub/b.bin")
    # Alluxio: "md5sum: b1946ac92492d2347c6235b4d2611184"
    assert text_of(one, "checksum", "/cli/a.txt") == \
        "md5sum: b1946ac92492d2347c6235b4d2611184\n"
    assert text_of(one, "checksum", "-a", "sha256", "/cli/big") == \
        "sha256sum: %s\n" % hashlib.sha256(big).hexdigest()
    assert text_of(one, "checksum", "--algorithm", "crc32c", "/empty",
                   "/cli/sub/b.bin") == \
        "crc32csum: 00000000  /empty\ncrc32csum: %s  /cli/sub/b.bin\n" % \
        crc32c(b)
    assert one.fs_json("checksum", "/cli/big") == [{
        "path": "/cli/big", "algorithm": "md5",
        "checksum": hashlib.md5(big).hexdigest()}]
    p = one.fs("checksum", "-a", "sha1", "/empty", check=False)
    assert p.returncode == 2 and "md5|sha256|crc32c" in p.stderr
    p = one.fs("checksum", "/none", "--json", check=False)
    assert p.returncode == 1 and "/none: No such file" in p.stderr


# As real Alluxio 2.9.6 printed it.
COUNT = """\
File Count               Folder Count             Folder Size    
2                        1                        300006         
"""  # noqa: W291


def test_count_is_printed_as_alluxio_did(one):
    assert text_of(one, "count", "/cli") == COUNT.replace(
        "2  ", "3  ", 1).replace("300006 ", "9300007")
    assert one.fs_json("count", "/cli/sub", "/cli/a.txt") == [
        {"path": "/cli/sub", "files": 1, "directories": 0, "bytes": 300000},
        {"path": "/cli/a.txt", "files": 1, "directories": 0, "bytes": 6}]
    assert "8.87MB" in text_of(one, "count", "-h", "/cli")
    p = one.fs("count", "/none", check=False)
    assert p.returncode == 1 and p.stdout == ""


def test_test_answers_by_its_status(one):
    def test(letter, path):
        return one.fs("test", letter, path, check=False).returncode
    yes = {"-d": ("/cli", "/void", "/"), "-f": ("/cli/a.txt", "/empty"),
           "-e": ("/cli", "/empty"), "-z": ("/empty",),
           "-s": ("/cli", "/cli/a.txt")}
    no = {"-d": ("/empty", "/none"), "-f": ("/cli", "/none/x"),
          "-e": ("/none", "/empty/x"), "-z": ("/cli/a.txt", "/void", "/none"),
          "-s": ("/void", "/empty", "/none")}
    for letter, paths in yes.items():
        assert [test(letter, p) for p in paths] == [0] * len(paths), letter
    for letter, paths in no.items():
        assert [test(letter, p) for p in paths] == [1] * len(paths), letter
    assert test("-l", "/cli") == 2
    assert one.fs("test", "/cli", check=False).returncode == 2
    assert one.run("fs", "test", "-e", "/", "--state", "/nonexistent",
                   check=False).returncode == 3
    assert one.fs_json("test", "-d", "/cli") == {"answer": True}


def test_capacity_used_and_master_are_told(one):
    acached.wait_for("the worker is known", lambda: one.fs_json(
        "getCapacityBytes")["capacity"])
    capacity = one.fs_json("getCapacityBytes")["capacity"]
    assert text_of(one, "getCapacityBytes") == \
        "Capacity Bytes: %d\n" % capacity
    assert re.fullmatch(r"Used Bytes: \d+\n", text_of(one, "getUsedBytes"))
    assert one.fs_json("getUsedBytes")["used"] < capacity
    # "Current leader master: localhost/<unresolved>:21900"
    # "All masters: [localhost/<unresolved>:21900]"
    m = re.fullmatch(r"Current leader master: (\S+:\d+)\n"
                     r"All masters: \[(\S+:\d+)\]\n",
                     text_of(one, "masterInfo"))
    assert m and m.group(1) == m.group(2)
    leader = one.fs_json("masterInfo")["leader"]
    assert leader == m.group(1)
    p = one.run("fs", "masterInfo", "--master", leader, "--state", one.state)
    assert leader in p.stdout
    json.loads(one.fs("masterInfo", "--json").stdout)


# As real Alluxio 2.9.6 printed it (up to "cacheable"), and the names that its
# source has after that.
STAT = """\
/l/cli/a.txt is a file path.
URIStatus{info=FileInfo{fileId=513483472895, name=a.txt, path=/l/cli/a.txt, \
ufsPath=DIR/lufs/cli/a.txt, length=6, blockSizeBytes=67108864, \
creationTimeMs=1795402854625, completed=true, folder=false, pinned=false, \
pinnedlocation=[], cacheable=, persisted=, blockIds=, inMemoryPercentage=, \
lastModificationTimesMs=, ttl=, lastAccessTimesMs=, ttlAction=, owner=, \
group=, mode=, persistenceState=, mountPoint=, replicationMax=, \
replicationMin=, fileBlockInfos=, mountId=, inAlluxioPercentage=, \
ufsFingerprint=, acl=, defaultAcl=}}
"""


def test_stat_begins_as_the_old_system_printed_it(one):
    load_one(one)
    first, second = text_of(one, "stat", "/cli/a.txt").splitlines()[:2]
    assert first == STAT.splitlines()[0].replace("/l/", "/")
    theirs = re.findall(r"[{ ](\w+)=", STAT)
    ours = re.findall(r"[{ ](\w+)=", second)
    assert [w for w in theirs if w in ours] == ours  # no other, same order
    for part in ("name=a.txt, path=/cli/a.txt, ufsPath=file://",
                 ", length=6, blockSizeBytes=268435456, completed=true, "
                 "folder=false, ", "lastModificationTimesMs=2000000, ",
                 "mode=420, persistenceState=PERSISTED, mountPoint=false, "
                 "inAlluxioPercentage=100}}"):
        assert part in second, second
    assert text_of(one, "stat", "/cli").startswith(
        "/cli is a directory path.\n")
    assert "mountPoint=true" in text_of(one, "stat", "/")
    who = one.fs("ls", "-d", "/cli/a.txt").stdout.split()[1:3]
    assert text_of(one, "stat", "-f", "%N %z %u %g %y %Y %b %%x",
                   "/cli/a.txt") == "a.txt 6 %s %s 1970-01-01 00:33:20 " \
        "2000000 1 %%x\n" % tuple(who)
    assert text_of(one, "stat", "--format", "%z %b", "/cli") == "NA NA\n"


# As real Alluxio 2.9.6 printed it.
MOUNT = """\
DIR/lufs  on  /l  (local, capacity=251.97GB, used=27.05GB(10%), not \
read-only, not shared, properties={})
s3://w1data/     on  /   (s3, capacity=-1B, used=-1B, not read-only, not \
shared, properties={})
"""


def words_of(line):
    """A line of mount without what differs: sizes, paths, values."""
    line = re.sub(r"(capacity|used)=[^,]*", r"\1=", line)
    line = re.sub(r"\{.*\}", "{}", line)
    return re.sub(r"^\S+", "URI", re.sub(r" /\S*", " PATH", line))


def test_mount_has_the_columns_of_alluxio(cluster, workdir, tree):
    lufs = os.path.join(workdir, "lufs")
    os.mkdir(lufs)
    cluster.start("--ufs", "file://" + lufs, mountpoint=False)
    cluster.fs("mount", "/l", "file://" + tree[0], "--readonly")
    cluster.fs("mount", "/a bucket", "s3://w1data/", "--no-check",
               "--option", "s3.anonymous=true")
    lines = cluster.fs("mount").stdout.splitlines()
    theirs = {w.split("(")[1].split(",")[0]: w for w in MOUNT.splitlines()}
    for line in lines:
        kind = line.split("(")[1].split(",")[0]
        want = words_of(theirs[kind]).replace("not read-only", "read-only")
        squeeze = re.compile(" +")
        assert squeeze.sub(" ", words_of(line.replace("/a b", "/ab"))) == \
            squeeze.sub(" ", want), line
    assert len({line.index("  on  ") for line in lines}) == 1
    assert len({line.index("  (") for line in lines}) == 1
    assert len({line.index("/", line.index("  on  ")) for line in lines}) == 1
    assert "(s3, capacity=-1B, used=-1B, read-only, not shared, " \
        "properties={s3.anonymous=true})" in "".join(lines)


def test_the_options_of_a_mount_change_while_it_is_read(served):
    c, bucket = served.cluster, served.bucket
    other = type(served.proxy)(bucket.server.endpoint)
    try:
        name = served.names[9]
        for i in range(100):
            bucket.put("news%d" % i, b"of the other endpoint")
        with open(c.at("s3", name), "rb") as f:
            before = f.read()
        p = c.fs("updateMount", "/s3", "--option",
                 "s3.endpoint=" + other.endpoint, "--option", "umask=077",
                 "--option", "s3.region=us-east-1")
        assert p.stdout == "Updated the options of %s at /s3\n" % bucket.uri

        def other_is_asked(n=iter(range(100))):
            """The worker hears of it by its next heartbeat."""
            with open(c.at("s3", "news%d" % next(n)), "rb") as f:
                assert f.read() == b"of the other endpoint"
            return other.gets()
        acached.wait_for("the other is asked", other_is_asked, 10, 0.15)
        served.proxy.reset()
        served.read_all()
        assert other.gets() and not served.proxy.gets()
        with open(c.at("s3", name), "rb") as f:
            assert f.read() == before
        mount = c.fs_json("mount")[0]
        assert mount["umask"] == "077"
        assert mount["options"]["s3.endpoint"] == other.endpoint
        assert mount["options"]["aws.secretKey"] == "******"
        assert mount["options"]["aws.accessKeyId"] == "******"
        p = c.fs("updateMount", "/s3", "-o", "aws.secretKey=wrong-secret",
                 check=False)
        assert p.returncode == 1 and "/s3" in p.stderr
        assert c.fs_json("mount")[0] == mount
        p = c.fs("updateMount", "/none", "-o", "s3.region=x", check=False)
        assert p.returncode == 1
        assert "/none: nothing is mounted there" in p.stderr
        p = c.fs("updateMount", "/s3", "--unset", "s3.regoin", check=False)
        assert p.returncode == 1
        assert "/s3: the option s3.regoin is not set" in p.stderr
        c.fs("updateMount", "/s3", "--unset", "s3.region", "--readonly")
        assert "s3.region" in mount["options"]
        assert "s3.region" not in c.fs_json("mount")[0]["options"]
        text = c.admin("journal dump").stdout + c.log_text()
        assert '"update":true' in text and "wrong-secret" not in text
        assert c.fs("cat", "/s3/news0").stdout == "of the other endpoint"
    finally:
        other.close()


def test_what_under_storage_has_otherwise_is_told_and_mended(cluster, tree):
    top = tree[0]
    cluster.start("--ufs", "file://" + top, mountpoint=False)

    def check(*words):
        return cluster.fs("checkConsistency", "/", *words, check=False)
    cluster.fs("ls", "-R", "/")
    p = check()
    assert p.returncode == 0
    assert p.stdout == "/ is consistent with the under storage system.\n"
    changed, gone = tree[1][1], tree[1][2]
    data.fill(os.path.join(top, changed), 77, 5)
    os.unlink(os.path.join(top, gone))
    os.makedirs(os.path.join(top, "class0/more/below"))
    shutil.rmtree(os.path.join(top, "class5"))
    want = {"/" + changed: "differs", "/" + gone: "missing",
            "/class0/more": "new", "/class5": "missing"}
    p = check()
    assert p.returncode == 1
    lines = p.stdout.splitlines()
    assert lines[0] == "The following files are inconsistent:"
    told = dict(re.fullmatch(r"(.*)  \((\w+)\)", w).groups()
                for w in lines[1:])
    below = {k for k in told if k.startswith("/class5/")}
    assert {k: v for k, v in told.items() if k not in below} == want
    p = cluster.fs("checkConsistency", "/" + changed, "--json", check=False)
    assert p.returncode == 1 and json.loads(p.stdout) == [
        {"path": "/" + changed, "is": "differs", "repaired": False}]
    p = check("-r")
    assert p.returncode == 0 and "(differs, repaired)" in p.stdout
    assert "is consistent" in check().stdout
    assert cluster.fs("stat", "/" + gone, check=False).returncode == 1
    assert cluster.fs_json("stat", "/" + changed)["length"] == 77
    p = cluster.fs("checkConsistency", "/none", check=False)
    assert p.returncode == 1 and "/none: No such file" in p.stderr


# Words for each command, as they do no harm; None: prints content.
WORDS = {
    "fs": {
        "cat": None, "head": None, "tail": None,
        "checkConsistency": ["/cli"], "checksum": ["/cli/a.txt"],
        "chmod": ["644", "/cli"], "chown": ["0", "/cli"],
        "chgrp": ["0", "/cli"], "getfacl": ["/cli"], "setfacl": ["-b", "/none"],
        "count": ["/cli"], "distributedLoad": ["/cli"], "du": ["/cli"],
        "explain": ["/cli/a.txt"], "free": ["/empty"],
        "getCapacityBytes": [], "getUsedBytes": [], "help": [], "leader": [],
        "load": ["/cli"], "loadMetadata": ["/cli"],
        "location": ["/cli/a.txt"], "ls": ["/cli"], "masterInfo": [],
        "mkdir": ["/new"], "mount": [], "mv": ["/none", "/new"],
        "pin": ["/none"], "unpin": ["/none"], "prefetch": ["--list", "/none"],
        "setQuota": ["/none", "1G"],
        "setReplication": ["--min", "1", "/none"],
        "setTtl": ["/none", "1d"], "unsetTtl": ["/none"],
        "rm": ["/none"], "stat": ["/cli"], "test": ["-e", "/cli"],
        "syncMetadata": ["/cli"], "touch": ["/new"],
        "copyFromLocal": ["/none", "/new"], "copyToLocal": ["/none", "/new"],
        "cp": ["/none", "/new"], "distributedCp": ["/none", "/new"],
        "distributedMv": ["/none", "/new"], "getCmdStatus": ["1"],
        "recover": ["/cli"], "snapshot": ["verify", "/none"],
        "persist": ["/cli"], "setWriteType": ["/none", "through"],
        "unsetWriteType": ["/none"],
        "unmount": ["/none"], "updateMount": ["/"],
    },
    "admin": {
        "backup": ["/none/backup"], "config": [], "decommission": ["1"],
        "collect": ["/none/report.tar.gz"],
        "doctor": [], "fsck": [], "rebalance": ["--no-wait"],
        "recommission": ["1"], "import-alluxio": ["/none"],
        "removeWorker": ["1"],
        "help": [], "journal": ["dump"], "logLevel": [], "metrics": [],
        "logs": [],
        "quorum": [], "report": [], "scrub": [], "status": [],
        "restart": ["/none"],
        "stop": ["/none"], "top": ["-n", "1", "-i", "0.1"], "upgrade": [],
        "user": [], "identity": [], "tls": [], "token": [], "key": [],
        "waitIdle": [],
    },
}


@pytest.mark.parametrize("group", ["fs", "admin"])
def test_each_command_of_the_table_has_help_json_and_statuses(one, group):
    told = [c["command"] for c in json.loads(one.run(
        group, "help", "--json").stdout)]
    assert sorted(told) == sorted(WORDS[group])
    for command, words in WORDS[group].items():
        p = one.run(group, command, "--help")
        assert p.stdout.startswith("usage: acached %s %s " % (group, command))
        p = one.run(group, command, "--no-such", check=False)
        assert p.returncode == 2, command
        if words is None:
            continue
        p = one.run(group, command, "--json", "--state", one.state, *words,
                    check=False)
        assert p.returncode in (0, 1, 3), (command, p.stderr)
        value = json.loads(p.stdout)
        if p.returncode == 1 and command not in ("doctor", "fsck"):
            assert value["error"], command
