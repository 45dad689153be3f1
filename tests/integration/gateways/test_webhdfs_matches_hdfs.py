"""Sends the same requests to a real HDFS and to the WebHDFS gateway.  The
replies must be identical except for IDs and times."""

import json
import os
import random
import re
import shutil
import tempfile

import acached
import hadoop
import pytest
import webhdfs


BLOCK = 4 << 20
BYTES = random.Random(1).randbytes(2 * BLOCK + 1000)
# IDs and times, and the child count, which would need a directory listing.
OWN = ("fileId", "accessTime", "modificationTime", "childrenNum",
       "modification_time")


@pytest.fixture(scope="module")
def both(program):
    if not shutil.which("java") or not os.path.exists(hadoop.Hadoop.needs[1]):
        pytest.skip("no Hadoop (contrib/install-deps --test)")
    top = tempfile.mkdtemp(prefix="ac-")
    real = hadoop.Hadoop(os.path.join(top, "hadoop"))
    real.site["dfs.namenode.fs-limits.min-block-size"] = 1024
    cluster = acached.Cluster(os.path.join(top, "c"), program)
    try:
        real.start()
        ours = webhdfs.start(cluster, "--set", "block.size=4M")
        for name in ("bob", "carol"):
            cluster.add_user(name, "--rights", "read,write")
        yield webhdfs.WebHdfs(real.address(real.port)), ours
    finally:
        real.stop()
        cluster.destroy()
        shutil.rmtree(top, ignore_errors=True)


def plain(value):
    if isinstance(value, list):
        return [plain(v) for v in value]
    if not isinstance(value, dict):
        return value
    if "XAttrs" in value:  # HDFS returns them in hash table order.
        return sorted(x["name"] + "=" + x["value"] for x in value["XAttrs"])
    if "XAttrNames" in value:
        return sorted(json.loads(value["XAttrNames"]))
    if "message" in value:
        # A DataNode appends its stack trace.  For an invalid parameter, Hadoop
        # 3.5 repeats the name of the exception.
        return {**value, "message": value["message"].split("\n")[0].replace(
            '": java.lang.IllegalArgumentException: ', '": ')}
    return {k: type(v) if k in OWN or k == "group" else plain(v)
            for k, v in value.items()}


def reported(answer, words):
    if not answer.body or "json" not in answer.fields["Content-Type"]:
        return answer.status, answer.body
    value = plain(answer.json)
    if not words and answer.status >= 400:
        del value["RemoteException"]["message"]
    # HDFS gives an entry the group of its directory.
    return answer.status, re.sub(r':hdfs:\w+:', ":hdfs:GROUP:", json.dumps(
        value, sort_keys=True, default=str))


class Same:
    """Sends each request to both servers and collects the differences.  Paths
    are below the test's own directory, which "~" stands for in parameters."""

    def __init__(self, servers, top):
        self.servers, self.top, self.differences = servers, top, []

    def __call__(self, op, path="", body=None, user="hdfs", words=True, **more):
        more = {k.replace("_", "."): v.replace("~", self.top)
                if isinstance(v, str) else v for k, v in more.items()}
        real, ours = (reported(s.as_user(user).ask(op, self.top + path, body,
                                                   **more), words)
                      for s in self.servers)
        if real != ours:
            self.differences.append("%s %s %s\n  HDFS: %.900r\n  we:   %.900r" %
                                    (op, path, more, real, ours))

    def check(self):
        assert not self.differences, "\n".join(self.differences)


@pytest.fixture
def same(both, request):
    made = Same(both, "/" + request.node.name.replace("[", "-").strip("]"))
    made("MKDIRS", "/d/e")
    made("CREATE", "/f", b"hello, world")
    made("CREATE", "/d/g", b"g", permission="600")
    return made


def test_status_and_listings(same):
    same("CREATE", "/empty", b"")
    same("MKDIRS", "/sticky", permission="1711")
    for op in ("GETFILESTATUS", "LISTSTATUS", "LISTSTATUS_BATCH",
               "GETCONTENTSUMMARY", "GETQUOTAUSAGE", "GETFILELINKSTATUS",
               "GETECPOLICY", "getfilestatus"):
        for path in ("", "/f", "/d/", "//d//e", "/sticky", "/none"):
            same(op, path)
    same("GETFILESTATUS", "/f/below")
    same("GETLINKTARGET", "/f")
    for after in ("d", "dd", "sticky"):
        # Hadoop 3.5.0 ignores the documented spelling, startAfter.
        same("LISTSTATUS_BATCH", startafter=after)
    same.check()


def test_reading(same):
    same("CREATE", "/empty", b"")
    for path in ("/f", "/empty", "/d", "/none"):
        same("OPEN", path)
        same("GETFILECHECKSUM", path)
    for offset in (0, 6, 11, 12, 13, -1, "x"):
        same("OPEN", "/f", offset=offset)
        same("OPEN", "/f", offset=offset, length=3)
    for length in (0, 100, -1):
        same("OPEN", "/f", length=length)
    same("OPEN", "/empty", offset=1)
    same.check()


def test_checksums(same):
    for length in (512, 513, BLOCK, BLOCK + 1, len(BYTES)):
        same("CREATE", "/%d" % length, BYTES[:length])
        same("GETFILECHECKSUM", "/%d" % length)
    for size, length in ((1024, 5000), (1024, 4096), (2 * BLOCK, BLOCK + 1)):
        same("CREATE", "/sized", BYTES[:length], blocksize=size,
             overwrite="true")
        same("GETFILECHECKSUM", "/sized")
        same("GETFILESTATUS", "/sized")
    same.check()


def test_writing(same):
    for path in ("/f", "/d", "/f/below", "/new/deep/file"):
        same("CREATE", path, b"one")
        same("CREATE", path, b"two", overwrite="true")
        same("APPEND", path, b"three", words=path != "/f/below")
        same("MKDIRS", path)
    same("OPEN", "/f")
    same("LISTSTATUS", "/new")
    same("CREATE", "/no/parent", b"", createparent="false")
    same("CREATE", "/f", b"flagged", createflag="CREATE,OVERWRITE")
    same("CREATE", "/d/odd", b"", blocksize=4000)
    same("APPEND", "/none", b"x")
    same("APPEND", "/f", b"")
    same("OPEN", "/f")
    for path, length in (("/f", 99), ("/f", 7), ("/f", 0), ("/d", 0),
                         ("/none", 0), ("/f", -1)):
        same("TRUNCATE", path, newlength=length)
    same("TRUNCATE", "/f")
    same("LISTSTATUS")
    same.check()


def test_concat(same):
    for name in "abc":
        same("CREATE", "/" + name, name.encode() * 10)
    same("CREATE", "/empty", b"")
    for sources in ("~/f", "~/a,~/a", "~/d/g", "~/none", "~/empty", "~/d",
                    "~/a,~/c"):
        same("CONCAT", "/f", sources=sources)
    same("CONCAT", "/none", sources="~/b")
    same("OPEN", "/f")
    same("LISTSTATUS")
    same.check()


@pytest.mark.parametrize("options", ["", "NONE", "OVERWRITE"])
def test_rename(same, options):
    for path in ("/void", "/void2"):
        same("MKDIRS", path)
    for path in ("/g", "/h", "/d/h"):
        same("CREATE", path, path.encode())
    for source, to in (("/none", "/x"), ("/f", "/f"), ("/d", "/d"),
                       ("/d", "/d/e/x"), ("/d", "/d/e"), ("/f", "/no/x"),
                       ("/d", "/f"), ("/h", "/d"), ("/h", ""), ("/f", "/g/x"),
                       ("/void", "/d"), ("/d", "/void2"), ("/f", "/g"),
                       ("/h", "/k=1 +;")):
        same("RENAME", source, destination="~" + to, renameoptions=options)
    same("RENAME", "/g", destination="relative")
    same("RENAME", "/g")
    same("LISTSTATUS")
    same("GETCONTENTSUMMARY")
    same.check()


def test_delete(same):
    for path in ("/none", "/f/below", "/f", "/d", "/d/e"):
        same("DELETE", path)
    same("DELETE", "/d", recursive="perhaps")
    same("DELETE", "/d", recursive="true")
    same("LISTSTATUS")
    same.check()


def test_attributes(same):
    for path in ("/f", "/d", "/none"):
        same("SETPERMISSION", path, permission="1750")
        same("SETOWNER", path, owner="bob")
        same("SETTIMES", path, modificationtime=1000, accesstime=-1)
        same("SETREPLICATION", path, replication=1)
        same("CHECKACCESS", path, fsaction="rw-")
    same("SETPERMISSION", "/f", permission="9")
    same("SETOWNER", "/f")
    same("CHECKACCESS", "/f", fsaction="all")
    same("LISTSTATUS")
    same.check()


def test_permissions(same):
    same("MKDIRS", "/closed/in", permission="700")
    same("SETPERMISSION", "/closed", permission="700")
    for op, path, more in (
            ("MKDIRS", "/new", {}), ("MKDIRS", "/d", {}),
            ("CREATE", "/new", {}), ("APPEND", "/f", {}), ("OPEN", "/d/g", {}),
            ("DELETE", "/f", {}), ("DELETE", "/none", {}),
            ("RENAME", "/f", {"destination": "~/x"}),
            ("LISTSTATUS", "/closed", {}), ("GETFILESTATUS", "/closed/in", {}),
            ("GETCONTENTSUMMARY", "", {}), ("TRUNCATE", "/f", {"newlength": 0}),
            ("SETPERMISSION", "/f", {"permission": "777"}),
            ("SETOWNER", "/f", {"owner": "bob"}),
            ("SETTIMES", "/f", {"modificationtime": 1}),
            ("CHECKACCESS", "/f", {"fsaction": "r--"}),
            ("CHECKACCESS", "/f", {"fsaction": "rw-"}),
            ("REMOVEACL", "/f", {}), ("GETXATTRS", "/d/g", {"encoding": "hex"}),
            ("SETXATTR", "/f", {"xattr_name": "user.a", "flag": "CREATE"}),
            ("SETXATTR", "/f", {"xattr_name": "trusted.a", "flag": "CREATE"})):
        same(op, path, user="bob", **more)
    same.check()


def test_acls(same):
    for op, path, spec in (
            ("MODIFYACLENTRIES", "/f", "user:carol:rw-,user:bob:--x"),
            ("MODIFYACLENTRIES", "/f", "mask::r--"),
            ("REMOVEACLENTRIES", "/f", "mask::"),
            ("REMOVEACLENTRIES", "/f", "user:bob:"),
            ("REMOVEACLENTRIES", "/f", "user:carol:"),
            ("REMOVEACLENTRIES", "/f", "user::"),
            ("MODIFYACLENTRIES", "/f", "default:user:bob:r--"),
            ("MODIFYACLENTRIES", "/f", "user:bob:r--,user:bob:rw-"),
            ("MODIFYACLENTRIES", "/f", "other:bob:r--"),
            ("SETACL", "/f", "user:bob:r--"),
            ("SETACL", "/f", "user::rwx,group::---,other::r--,group:bob:rw-"),
            ("REMOVEACL", "/f", ""),
            ("MODIFYACLENTRIES", "/d", "default:user:bob:rwx"),
            ("SETACL", "/d", "user::rwx,group::r-x,other::---,user:bob:r-x"),
            ("CREATE", "/d/heir", ""), ("MKDIRS", "/d/heirs", ""),
            ("REMOVEDEFAULTACL", "/d", ""),
            ("SETACL", "/d", "default:other::r--"),
            ("REMOVEACL", "/d", ""), ("SETACL", "/d", ""),
            ("REMOVEACL", "/none", "")):
        same(op, path, aclspec=spec, **(
            {"permission": "755", "unmaskedpermission": "777"}
            if op == "MKDIRS" else
            {"permission": "644"} if op == "CREATE" else {}))
        same("GETACLSTATUS", path)
        same("GETFILESTATUS", path)
    same("SETACL", "/f", aclspec="nonsense", words=False)
    same("LISTSTATUS", "/d")
    same.check()


def test_xattrs(same):
    for name, value, flag in (
            ("user.a", "0x68690a", "CREATE"), ("user.a", "0x00", "CREATE"),
            ("user.b", "x", "REPLACE"), ("user.b", '"text"', "CREATE,REPLACE"),
            ("user.c", "0sAP8=", "CREATE"), ("trusted.d", "plain", "CREATE")):
        same("SETXATTR", "/f", xattr_name=name, xattr_value=value, flag=flag)
    same("SETXATTR", "/f", xattr_name="bare", flag="CREATE", words=False)
    for encoding in ("hex", "BASE64", "text"):
        same("GETXATTRS", "/f", encoding=encoding)
    for names in (["user.b"], ["user.c", "user.a"], ["user.a", "user.none"]):
        same("GETXATTRS", "/f", encoding="hex", xattr_name=names)
    same("LISTXATTRS", "/f", user="bob")
    for _ in range(2):
        same("REMOVEXATTR", "/f", xattr_name="user.a")
    for path in ("/f", "/d", "/none"):
        same("LISTXATTRS", path)
        same("REMOVEXATTR", path, xattr_name="user.b")
        same("GETXATTRS", path, encoding="hex")
    same.check()


def test_miscellaneous_operations(same):
    for op in ("GETHOMEDIRECTORY", "GETTRASHROOT", "GETSERVERDEFAULTS", "FOO",
               "GETSNAPSHOTTABLEDIRECTORYLIST", "GETTRASHROOTS"):
        same(op, "/f", user="bob")
    for server in same.servers:
        server.call("MKDIRS", "/user/bob/.Trash")
    same("GETTRASHROOTS", allusers="true")
    same.check()
