"""Command lines that were written for Alluxio 2.9 work, or say what to use."""

import json
import os
import re
import shlex
import socket
import subprocess

import acached
import pytest

# Each line has the exit status, the command, and after "=>" a part of its
# output.  The lines run in order, in a directory @ with a.txt and sub/b.bin.
WORKING = """
0 fs mount => on  /s
0 fs ls -R @ => @/sub/b.bin
0 fs ls -h -R -m @ => 6B
0 fs ls -Rm --omit-mount-info --timestamp=lastModificationTime @ => @/a.txt
0 fs ls --sort SIZE -r @ => @/sub
1 fs ls /nope => /nope
0 fs stat @/a.txt => @/a.txt is a file path.
0 fs cat alluxio://master:19998@/a.txt => a.txt
0 fs cat alluxio://m1:19998,m2:19998,m3:19998@/a.txt => a.txt
0 fs cat alluxio://@/a.txt => a.txt
0 fs cat ALLUXIO://zk.example:2181;zk2.example:2181@/a.txt => a.txt
0 fs ls alluxio://master:19998 => DIR /s
0 fs head -c 1KB @/a.txt => a.txt
0 fs location @/a.txt => is on nodes
0 fs pin @/a.txt => successfully pinned
0 fs pin @/sub MEM => successfully pinned
1 fs free @/a.txt => pinned
0 fs free -f @/a.txt => freed
0 fs unpin @/a.txt => successfully unpinned
0 fs unpin @/sub => successfully unpinned
0 fs setTtl @/a.txt 60000 => 60000 milliseconds
0 fs setTtl --action FREE @/sub 1hr => action set to FREE
0 fs setTtl --action=DELETE_ALLUXIO @/a.txt 90minute => set to DELETE
0 fs unsetTtl @/a.txt => successfully removed
0 fs setReplication -R --max 2 --min 1 @/a.txt => replicationMin was set to 1
0 fs load @ --submit --bandwidth 10MB --verify --partial-listing => JobId
0 fs load @ --progress --verbose => Job State
0 fs load @ --progress --format json => mJobState
0 fs load --local @/a.txt => @/a.txt
0 fs distributedLoad --replication 1 --active-jobs 9 @ => @
0 fs distributedLoad --batch-size=5 --passive-cache @ => @
0 fs distributedLoad --async @/sub => jobControlId =
0 fs loadMetadata -R -F @ => @
0 fs loadMetadata -v2 -d ALL -p 100 @ => @
0 fs needsSync @ => 0 new
0 fs checkConsistency -r -t 4 @ => is consistent
0 fs checkConsistency -rt4 @ => is consistent
0 fs du -s -h @ => File Size
0 fs count -h @ => Folder Count
0 fs test -f @/a.txt =>
1 fs test -d @/a.txt =>
0 fs checksum @/a.txt => md5sum:
0 fs touch @/t => has been created
1 fs touch @/t => exists
0 fs mkdir @/d => Successfully created directory
0 fs mv alluxio://m:1@/t alluxio://m:1@/d/t => Renamed @/t to @/d/t
2 fs mv alluxio://m:1@/d alluxio://other:1@/e => different clusters
0 fs distributedCp --overwrite TRUE --batch-size 2 @/a.txt @/c => @/c
0 fs persist -p 2 -w 0 @ => persisted
1 fs rm @/d => is a directory
0 fs rm -R -U -s true @/d => has been removed
0 fs rm -f alluxio://@/c alluxio://m:1@/none => has been removed
0 fs chmod 640 @/a.txt => Changed permission of @/a.txt to 640
0 fs chown 1:1 @/a.txt => Changed owner:group
0 fs mount --readonly --shared /ro LOCAL => Mounted file://
1 fs touch /ro/x => read-only
0 fs updateMount --readonly --shared /ro => Updated
0 fs unmount /r* => Unmounted /ro
0 fs getCapacityBytes => Capacity Bytes:
0 fs getUsedBytes => Used Bytes:
0 fs leader =>
0 fs masterInfo => Current leader master
0 fsadmin report => Live Workers: 1
0 fsadmin report summary => Lost Workers: 0
0 fsadmin report => Health: healthy
0 fsadmin report capacity => Used Percentage:
0 fsadmin report capacity -live => ACTIVE
0 fsadmin report capacity -lost => No workers found.
0 fsadmin report capacity -workers no-such => No workers found.
0 fsadmin report ufs => on  /s
0 fsadmin report metrics => acached_
0 admin report capacity => Worker Name
0 admin report ufs => on  /s
2 fsadmin report nonsense => capacity
0 fsadmin journal quorum info -domain MASTER => leader
1 fsadmin journal quorum remove -domain MASTER -address m:9 => m:9
0 fsadmin -Dx=1 journal quorum info => leader
0 job leader =>
0 job stat -v 1 => Job 1
0 job getCmdStatus 1 => Job 1
0 job load --path @ --progress => Job State
0 logLevel --level=INFO --target=workers => all=info
0 version => acached 0.
"""


def check_table(place, table, local=""):
    """Runs each row, and returns all error messages."""
    errors = ""
    for row in table.strip().splitlines():
        line, _, text = row.partition(" =>")
        status, *words = shlex.split(line.replace("LOCAL", local))
        p = place.run(*words, status=int(status))
        assert text.strip() in p.stdout + p.stderr, (row, p)
        assert "did you mean" not in p.stderr, row
        errors += p.stderr
    return errors


def test_commands_and_options_work_as_typed(place, tmp_path):
    place.put("a.txt", "sub/b.bin")
    (tmp_path / "x").touch()
    check_table(place, WORKING, str(tmp_path))


REPLACED = """
2 fs startSync @ => acached.sync.interval
2 fs stopSync @ => acached.sync.interval
2 fs help stopSync => acached.sync.interval
2 fs getSyncPathList => acached fs mount
2 fs syncDirNextTime true @ => syncMetadata
2 fs freeWorker host => acached fs free
2 fs setXAttr @ => setfattr
2 fs ls --timestamp creationTime @ => modification time
2 fs ls --sort lastAccessTime @ => lastModificationTime
2 fs du -g @ => report capacity
2 fs du --memory @ => report capacity
2 fs stat --file-id 7 => no replacement
2 fs rm -R alluxio://data@ => alluxio:///data
2 fs mv alluxio://data@ /s/moved => alluxio:///data
2 fs rm -R -m @ => acached fs unmount
2 fs loadMetadata -a @ => --metadata-only
2 fs distributedLoad --locality rack1 @ => --hosts
2 fs distributedLoad --excluded-locality-file f @ => --excluded-hosts
2 fsadmin backup --local => acached admin backup
2 fsadmin journal checkpoint => no replacement
2 fsadmin journal quorum => acached admin quorum
2 fsadmin journal quorum info -domain JOB_MASTER => job master
2 fsadmin getBlockInfo 1 => acached fs explain
2 fsadmin metrics clear => no replacement
2 fsadmin pathConf list => setWriteType
2 fsadmin report jobservice => getCmdStatus
2 fsadmin report proxy => acached status
2 fsadmin statelock => no replacement
2 fsadmin ufs --mode readOnly s3://b => updateMount
2 fsadmin updateConf a=b => restart
2 fsadmin decommissionWorker -a host => acached admin decommission
2 admin enableWorker -a host => acached admin recommission
2 job ls => --progress
2 job => getCmdStatus
2 table ls => no replacement
2 getConf alluxio.home => acached admin config
2 format => state directory
2 formatMasters => state directory
2 bootstrapConf host => import-alluxio
2 collectInfo all => acached admin collect
2 validateEnv all => acached admin doctor
2 runTests => acached admin doctor
2 readJournal => acached admin journal dump
2 killAll word => acached stop
2 runClass X => no replacement
2 fs ls -Rx @ => no such option: "-x"
2 fs ls -Dx=0 => usage: acached fs ls
"""


def test_other_commands_name_a_replacement_that_exists(place):
    advice = check_table(place, REPLACED)
    place.fs("test", "-d", "@")  # No row has removed it.
    for group in ("fs", "admin"):
        commands = json.loads(place.run(group, "help", "--json").stdout)
        named = set(re.findall(r"`acached %s (\w[\w-]*)" % group, advice))
        assert named and named <= {c["command"] for c in commands}


SYNC = "-Dalluxio.user.file.metadata.sync.interval="
WRITE_TYPE = "-Dalluxio.user.file.writetype.default="


def test_a_property_may_stand_anywhere(place):
    place.put("f")
    for words in (["-Dx=0", "cat", "@/f"], ["cat", "-Dx=0", "@/f"],
                  ["cat", "@/f", "-Xmx4g", "-Dx=hush"],
                  ["cat", "-D", "x=0", "@/f"]):
        p = place.fs(*words)
        assert p.stdout == "f\n"
        assert "-Dx has no effect" in p.stderr and "hush" not in p.stderr
    assert place.fs("stat", "-f", "-Dx=%N", "@/f").stdout == "-Dx=f\n"


def test_the_sync_interval_refreshes_the_metadata(place):
    place.put("d/a")
    assert place.names() == ["d", "d/a"]
    place.put("d/b")
    assert "@/d/b" not in place.fs("ls", SYNC + "-1", "-R", "@").stdout
    p = place.fs("ls", "-R", SYNC + "0", "@")
    assert "@/d/b" in p.stdout and not p.stderr
    place.put("d/c")
    assert json.loads(place.fs(SYNC + "0s", "count", "--json",
                               "@").stdout)[0]["files"] == 3
    place.put("d/d")
    assert place.fs("cat", "@/d/*", SYNC + "0").stdout.count("\n") == 4
    with open(os.path.join(place.local, "d/a"), "w") as f:
        f.write("longer text")
    assert place.fs("stat", "-Dalluxio.user.file.metadata.load.type=ALWAYS",
                    "-f", "%z", "@/d/a").stdout == "11\n"
    assert "duration" in place.fs("ls", SYNC + "soon", "@", status=2).stderr


def test_the_write_type_applies_to_new_files(place, tmp_path):
    (tmp_path / "f").write_text("bytes")
    place.fs(WRITE_TYPE + "MUST_CACHE", "copyFromLocal", str(tmp_path / "f"),
             "@/cached")
    assert " NOT_PERSISTED " in place.fs("ls", "@/cached").stdout
    place.fs("copyFromLocal", str(tmp_path / "f"), "@/copy",
             WRITE_TYPE + "CACHE_THROUGH")
    with open(os.path.join(place.local, "copy")) as f:
        assert f.read() == "bytes"
    place.fs("touch", WRITE_TYPE + "THROUGH", "@/_SUCCESS")
    assert os.path.exists(os.path.join(place.local, "_SUCCESS"))
    place.fs("mkdir", "-p", WRITE_TYPE + "THROUGH", "@")
    assert " NOT_PERSISTED " in place.fs("ls", "@/cached").stdout
    place.fs("touch", WRITE_TYPE + "THROUGH", "/outside-all-mounts")
    place.fs("touch", WRITE_TYPE + "FAST", "@/no", status=2)
    place.fs("touch", "-Dalluxio.security.authorization.permission.umask=077",
             "@/private")
    assert place.mode("private") == "-rw-------"


def test_a_property_that_selects_another_cluster_is_refused(place):
    place.put("f")
    p = place.fs("-Dalluxio.master.hostname=other.invalid", "rm", "@/f",
                 status=2)
    assert "--master" in p.stderr
    for host in ("localhost", socket.gethostname()):
        assert place.fs("-Dalluxio.master.hostname=" + host, "cat",
                        "@/f").stdout == "f\n"


def test_an_index_may_have_uris_and_follow_other_options(place, tmp_path):
    place.put("a", "b", "c")
    index = tmp_path / "index"
    index.write_text("alluxio://m:19998%s/a\n%s/b\n" % (place.path, place.path))
    for words in (["--index", "--replication", "1", str(index)],
                  [str(index), "--index"]):
        assert json.loads(place.fs("distributedLoad", "--json",
                                   *words).stdout)["files"] == 2


def test_an_asynchronous_load_can_be_followed(place):
    place.put("a")
    job = place.fs("distributedLoad", "--async", "@").stdout.split()[-1]
    acached.wait_for("the load is done", lambda: "done: 1 of 1" in
                     place.fs("getCmdStatus", job).stdout, 60)


def test_under_the_name_alluxio_its_defaults_apply(place, tmp_path):
    def alluxio(*words, **kw):
        return place.fs(*words, name="alluxio", **kw).stdout

    place.put("a", "sub/b")
    assert [line.split()[-1] for line in alluxio("du", "@").splitlines()] == [
        "Path", "@/a", "@/sub/b"]
    assert alluxio("du", "-s", "@").count("\n") == 2
    alluxio("mkdir", "@/x/y/z")
    alluxio("mkdir", "@/x/y/z", status=1)
    alluxio(WRITE_TYPE + "MUST_CACHE", "cp", "@/a", "@/x/unpersisted")
    place.fs("rm", "-R", "@/x", status=1)
    alluxio("rm", "-R", "@/x")
    alluxio("rm", "-R", "/s", status=1)
    assert place.names() == ["a", "sub", "sub/b"]
    alluxio("mount", "/rw", str(tmp_path))
    alluxio(WRITE_TYPE + "THROUGH", "touch", "/rw/new")
    assert (tmp_path / "new").exists()


# As real Alluxio 2.9.6 printed it.
CAPACITY = """\
Worker Name      State           Last Heartbeat   Storage       MEM
localhost        ACTIVE          0                capacity      3072.00MB
                                                  used          1501.26MB (48%)
"""


def test_the_capacity_report_has_the_columns_of_alluxio(place):
    ours = place.run("fsadmin", "report", "capacity").stdout.splitlines()[-3:]
    shift = max(len(socket.gethostname()) - 16, 0)
    for a, b in zip(CAPACITY.splitlines(), ours):
        starts = [[m.start() for m in re.finditer(r"(?<=  )\S", line)]
                  for line in (a, b)]
        assert [n + shift for n in starts[0]] == starts[1][:len(starts[0])]
    workers = json.loads(place.run("fsadmin", "report", "capacity",
                                   "--json").stdout)
    assert [w["capacity"] for w in workers] == [int(
        place.fs("getCapacityBytes").stdout.split()[-1])]


def test_load_local_needs_a_worker_on_this_host(place):
    place.put("a")
    c = place.cluster
    p = subprocess.run(
        ["unshare", "--uts", "sh", "-c", 'hostname elsewhere && exec "$@"', "-",
         c.program, "fs", "load", "--local", "--state", c.state, place.path],
        env=c.env(), capture_output=True, text=True, check=False)
    assert p.returncode == 1 and 'no worker on host "elsewhere"' in p.stderr
    assert "--local" in place.fs("load", "--local", "--hosts", "x", "@",
                                 status=2).stderr


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_load_waits_for_a_change_that_is_persisted_later(place):
    # The mode reaches the storage after 2 s, and restarts the 2 s rule.
    place.put("f1", "f2", "f3")
    place.fs("chmod", "u+x", "@/f*")
    place.fs("mv", "@/f*", "@/new")
    assert "3 of 3 files" in place.fs("load", "--local", "@/new").stdout
