"""WebHDFS behaviour that has no counterpart in HDFS: names, links, mounts,
coherence with a mountpoint, and fsspec.  test_webhdfs_matches_hdfs.py covers
the rest."""

import concurrent.futures
import os
import random
import socket
import struct
import tempfile
import urllib.parse
import urllib.request

import acached
import pytest
import webhdfs
from acached import wait_for

BYTES = random.Random(2).randbytes((3 << 20) + 17)
TRUE, FALSE = {"boolean": True}, {"boolean": False}


@pytest.fixture(scope="module")
def started(program):
    cluster = acached.Cluster(tempfile.mkdtemp(prefix="ac-"), program)
    try:
        gateway = webhdfs.start(cluster, "--set", "block.size=1M", "-o", "acl")
        cluster.add_user("bob", "--uid", "5001", "--rights", "read,write")
        cluster.add_user("guest", "--rights", "read")
        yield cluster, gateway
    finally:
        cluster.remove()


@pytest.fixture
def cluster(started):
    return started[0]


@pytest.fixture
def fs(started):
    return started[1]


def mounted(cluster, workdir, path, *more):
    """Returns a new directory and a function that mounts it at `path`."""
    top = os.path.join(workdir, path.strip("/"))
    os.mkdir(top)
    return top, lambda: cluster.fs("mount", *more, path, "file://" + top)


def contents(path):
    with open(path, "rb") as f:
        return f.read()


def test_a_written_file_is_readable_everywhere_and_persisted(cluster, fs):
    fs.put("/w/file", iter((BYTES[:1000], BYTES[1000:])))  # in chunks
    fs.call("APPEND", "/w/file", b"more")
    assert contents(cluster.at("w/file")) == BYTES + b"more"
    for offset, length in ((0, 1), (1048570, 10), (2 << 20, 1 << 30)):
        assert fs.get("/w/file", offset=offset, length=length) == (
            BYTES + b"more")[offset:offset + length]
    assert fs.call("TRUNCATE", "/w/file", newlength=1500000) == TRUE
    fs.call("SETTIMES", "/w/file", modificationtime=1234567)
    assert os.stat(cluster.at("w/file")).st_mtime_ns == 1234567000000
    cluster.fs("persist", "/w/file")
    assert contents(cluster.storage + "/w/file") == BYTES[:1500000]


def test_a_request_may_have_a_head_of_64_kib(fs):
    """Kerberos tickets of users with many groups are that long."""
    padding = "x" * 65000
    fs.put("/long-head", b"bytes")
    url = fs.url("OPEN", "/long-head")
    for target, fields in ((url, {"X-Ticket": padding}),
                           (url + "&padding=" + padding, {})):
        with urllib.request.urlopen(urllib.request.Request(
                target, headers=fields), timeout=60) as answer:
            assert answer.read() == b"bytes"


@pytest.mark.parametrize("path", ["/", "/missing"])
def test_only_java_gets_json_without_a_type(fs, path):
    def content_type(agent, accept):
        return webhdfs.request("GET", fs.url("LISTSTATUS", path), fields={
            "User-Agent": agent, "Accept": accept}).fields["Content-Type"]

    assert content_type("Java/17.0.15", "*/*") is None
    assert content_type("Java/17", "application/json") == "application/json"
    assert content_type("curl/7.88.1", "*/*") == "application/json"


def test_the_second_step_is_found_by_redirect_by_json_or_by_data(fs):
    first = fs.ask("CREATE", "/steps", follow=False, noredirect="true")
    assert first.status == 200
    assert fs.ask("GETFILESTATUS", "/steps").status == 404
    second = webhdfs.request("PUT", first.json["Location"], b"one")
    assert (second.status, second.fields["Location"]) == (
        201, fs.uri + "/steps")
    assert webhdfs.request("POST", fs.url("APPEND", "/steps", data="true"),
                           b"two").status == 200
    location = fs.ask("OPEN", "/steps", follow=False).fields["Location"]
    for offset in (3, 0, 6):  # as Hadoop's client seeks
        assert webhdfs.request("GET", location + "&offset=%d" % offset
                               ).body == b"onetwo"[offset:]


def test_a_seek_does_not_lead_into_another_version(fs):
    fs.put("/seek", b"old old")
    location = fs.ask("OPEN", "/seek", follow=False).fields["Location"]
    fs.call("SETPERMISSION", "/seek", permission="600")
    assert webhdfs.request("GET", location + "&offset=4").body == b"old"
    fs.put("/seek", b"new new", overwrite="true")
    for offset in (0, 4, 100):
        answer = webhdfs.request("GET", location + "&offset=%d" % offset)
        assert answer.status == 400 and "has changed" in answer.message
    assert webhdfs.request("GET", location).body == b"new new"


def test_create_is_refused_before_the_bytes_are_sent(fs):
    fs.put("/taken", b"first")
    assert fs.ask("CREATE", "/taken", follow=False).exception == (
        "FileAlreadyExistsException")


def test_an_upload_that_breaks_off_changes_nothing(cluster, fs):
    fs.put("/broken/file", b"whole")
    host, port = fs.address.rsplit(":", 1)
    for method, op in (("PUT", "CREATE"), ("POST", "APPEND")):
        url = fs.url(op, "/broken/file", data="true", overwrite="true")
        with socket.create_connection((host, int(port)), 30) as s:
            s.sendall(("%s %s HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked"
                       "\r\n\r\n%x\r\n" % (method, url.split(port, 1)[1],
                                           len(BYTES))).encode() +
                      BYTES + b"\r\n")
            s.shutdown(socket.SHUT_WR)
            try:
                s.recv(1)
            except ConnectionResetError:
                pass
    wait_for("nothing is left", lambda: os.listdir(cluster.at("broken")) == [
        "file"], 30)
    assert fs.get("/broken/file") == b"whole"


def test_no_acknowledged_append_is_lost_and_one_creator_wins(fs):
    fs.put("/log", b"")
    lines = [b"%d\n" % i for i in range(24)]
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        appends = list(pool.map(lambda b: fs.ask("APPEND", "/log", b), lines))
        creates = list(pool.map(lambda b: fs.ask("CREATE", "/lock", b), lines))
    assert {a.status for a in appends} == {200}
    assert sorted(fs.get("/log").splitlines(True)) == sorted(lines)
    assert [b for b, a in zip(lines, creates) if a.status == 201] == [
        fs.get("/lock")]


def at_once(function, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


def test_no_edit_of_an_acl_undoes_another(fs):
    fs.put("/edited", b"")
    entries = ["user:%d:r--" % uid for uid in range(7000, 7016)]
    at_once(lambda e: fs.call("MODIFYACLENTRIES", "/edited", aclspec=e),
            entries)
    assert fs.call("GETACLSTATUS", "/edited")["AclStatus"]["entries"] == [
        *entries, "group::r--"]


def test_a_concat_that_is_sent_again_appends_once(fs):
    fs.put("/again/all", b"head")
    fs.put("/again/part", BYTES)
    answers = at_once(lambda _: fs.ask("CONCAT", "/again/all",
                                       sources="/again/part"), range(4))
    assert sorted(a.status for a in answers) == [200, 404, 404, 404]
    assert fs.get("/again/all") == b"head" + BYTES


def test_a_concat_loses_nothing_that_is_appended_to_its_source(fs):
    fs.put("/race/all", b"")
    fs.put("/race/part", BYTES)
    _, append = at_once(lambda ask: ask(), [
        lambda: fs.ask("CONCAT", "/race/all", sources="/race/part"),
        lambda: fs.ask("APPEND", "/race/part", b"more")])
    assert append.status != 200 or BYTES + b"more" in [
        fs.get("/race/" + name) for name in fs.names("/race")]


def test_truncates_at_the_same_time_add_no_zeros(fs):
    fs.put("/cut", b"x" * 100)
    at_once(lambda n: fs.ask("TRUNCATE", "/cut", newlength=n), range(1, 17))
    assert fs.get("/cut") == b"x"


def test_odd_names_are_listed_and_lead_to_their_own_files(cluster, fs):
    names = [b"a b", b"a+b", b"a%2Bb", b"a%", b"a;b=c", b"a:b", b"a?b#c&d",
             b'a"\\\n\x01', b"\xff", b"\xfe", b"\xc3", "\ufffdff".encode(),
             "\ufffd3a".encode(), "\ufffd2f".encode(), "\ufffd".encode(),
             "e\u0301".encode(), "\u00e9".encode(), b"CREATE"]
    top = cluster.at("odd").encode()
    os.mkdir(top)
    for name in names:
        with open(top + b"/" + name, "wb") as f:
            f.write(name)
    listed = fs.names("/odd")
    assert ":" not in "".join(listed)
    assert [fs.get("/odd/" + name) for name in listed] == sorted(names)
    assert [fs.get(b"/odd/" + name) for name in (b"a:b", b"\xff")] == [
        b"a:b", b"\xff"]
    # must not match \u00e9
    assert fs.ask("DELETE", "/odd/\ufffdc3\ufffda9").json == FALSE
    for i, name in enumerate(listed):
        batch = fs.call("LISTSTATUS_BATCH", "/odd", startAfter=name)
        assert len(batch["DirectoryListing"]["partialListing"]["FileStatuses"][
            "FileStatus"]) == len(names) - i - 1
    fs.call("MKDIRS", "/odd2")
    for name in listed:
        assert fs.call("RENAME", "/odd/" + name,
                       destination="/odd2/" + name) == TRUE
    assert sorted(os.listdir(top + b"2")) == sorted(names)


@pytest.mark.parametrize("path", ["/a/../b", "/a/.", "/a/%2e%2e/b", "/a%00b",
                                  "/" + "x" * 2000, "/.acached-upload-1"])
def test_invalid_paths_are_refused(fs, path):
    url = fs.url("MKDIRS", "/PATH").replace("/PATH", path)
    assert webhdfs.request("PUT", url).status == 400
    url = fs.url("RENAME", "/none") + "&destination=" + path
    answer = webhdfs.request("PUT", url)
    assert answer.status == 400 or answer.json == FALSE


def test_a_long_listing_is_streamed_or_comes_in_batches(cluster, fs, workdir):
    top, mount = mounted(cluster, workdir, "/long")
    names = ["%04d" % i for i in range(2500)]
    for name in names:
        if name.endswith("00"):
            os.mkdir(os.path.join(top, name))
            name += "/below"
        with open(os.path.join(top, name), "w") as f:
            f.write("abc")
    mount()
    answer = fs.ask("LISTSTATUS", "/long")
    assert answer.fields["Transfer-Encoding"] == "chunked"
    assert fs.names("/long") == names
    got, remaining = [""], 1
    while remaining:
        batch = fs.call("LISTSTATUS_BATCH", "/long",
                        startAfter=got[-1])["DirectoryListing"]
        page = batch["partialListing"]["FileStatuses"]["FileStatus"]
        assert len(page) <= 1000
        got += [s["pathSuffix"] for s in page]
        remaining = batch["remainingEntries"]
    assert got[1:] == names
    summary = fs.call("GETCONTENTSUMMARY", "/long")["ContentSummary"]
    assert [summary[k] for k in ("directoryCount", "fileCount", "length")] == [
        26, 2500, 7500]
    cluster.fs("unmount", "/long")


@pytest.mark.root
def test_a_link_to_a_file_is_listed_with_the_length_of_the_file(cluster, fs):
    fs.put("/links/file", BYTES)
    os.symlink("file", cluster.at("links/good"))
    os.symlink("loop", cluster.at("links/loop"))
    fs.call("CREATESYMLINK", "/links/lost", destination="/links/none")
    fs.call("CREATESYMLINK", "/links/up", destination="/links")
    listed = fs.call("LISTSTATUS", "/links")["FileStatuses"]["FileStatus"]
    assert [(s["type"], s.get("symlink") or s["length"]) for s in listed] == [
        ("FILE", len(BYTES)), ("FILE", len(BYTES)), ("SYMLINK", "loop"),
        ("SYMLINK", "none"), ("SYMLINK", "../links")]
    assert fs.get("/links/up/good") == BYTES
    assert fs.call("GETLINKTARGET", "/links/good") == {"Path": "file"}
    assert fs.call("GETFILELINKSTATUS", "/links/good")["FileStatus"][
        "type"] == "SYMLINK"
    assert fs.call("DELETE", "/links/up", recursive="true") == TRUE
    assert fs.names("/links") == ["file", "good", "loop", "lost"]


@pytest.mark.root
def test_an_error_names_the_file_that_is_not_a_directory(cluster, fs):
    fs.put("/slash/file", b"x")
    os.symlink("file/", cluster.at("slash/link"))
    for path in ("/slash/file/below", "/slash/link/below", "/slash/link"):
        assert fs.ask("MKDIRS", path).message == (
            "/slash/file (is not a directory)")


def test_mounts_explain_refusals_and_have_their_own_trash(cluster, fs, workdir):
    for path, more in (("/ro", ()), ("/rw", ("--writable",))):
        top, mount = mounted(cluster, workdir, path, *more)
        with open(top + "/f", "w"):
            mount()
    for op, path in (("CREATE", "/ro/new"), ("DELETE", "/ro/f"),
                     ("MKDIRS", "/ro/d"), ("APPEND", "/ro/f")):
        assert fs.ask(op, path, b"x").exception == "AccessControlException"
    assert fs.ask("RENAME", "/rw/f", destination="/f").exception == (
        "IOException")
    assert fs.call("GETTRASHROOT", "/rwx") == {"Path": "/user/hdfs/.Trash"}
    trash = fs.call("GETTRASHROOT", "/rw/f")["Path"]
    assert trash == "/rw/.Trash/hdfs"
    fs.call("MKDIRS", trash)
    assert fs.call("RENAME", "/rw/f", destination=trash) == TRUE
    for everybody in ("false", "true"):
        assert [r["path"] for r in fs.call(
            "GETTRASHROOTS", "/", allusers=everybody)["Paths"]] == [trash]
    assert fs.call("DELETE", "/", recursive="true") == FALSE
    for path in ("/ro", "/rw"):
        cluster.fs("unmount", "--force", path)


@pytest.mark.root
def test_acls_and_xattrs_are_those_of_the_mountpoint(cluster, fs):
    bob = fs.as_user("bob")
    fs.put("/acl", b"secret", permission="600")
    assert bob.ask("OPEN", "/acl").status == 403
    fs.call("MODIFYACLENTRIES", "/acl", aclspec="user:bob:r--")
    assert bob.get("/acl") == b"secret"
    assert struct.pack("<HHI", 2, 4, 5001) in os.getxattr(
        cluster.at("acl"), "system.posix_acl_access")
    os.chmod(cluster.at("acl"), 0o600)
    assert bob.ask("OPEN", "/acl").status == 403
    os.setxattr(cluster.at("acl"), "user.k", b"\0\xff")
    assert fs.call("GETXATTRS", "/acl") == {
        "XAttrs": [{"name": "user.k", "value": "0sAP8="}]}


def test_internal_xattrs_are_inaccessible(fs):
    fs.put("/sized", BYTES, blocksize=2 << 20)
    assert fs.status("/sized")["blockSize"] == 2 << 20
    assert fs.call("LISTXATTRS", "/sized") == {"XAttrNames": "[]"}
    for name in ("trusted.acached.blocksize", "system.posix_acl_access"):
        answer = fs.ask("SETXATTR", "/sized", **{"xattr.name": name})
        assert answer.exception == "AccessControlException"


def test_a_read_only_user_changes_nothing(fs):
    fs.call("MKDIRS", "/open", permission="777")
    for name in "ab":
        fs.put("/open/" + name, b"x", permission="666")
    guest = fs.as_user("guest")
    before = fs.call("LISTSTATUS", "/open")
    for op, path in (*((op, "/open/a") for op in (
            "APPEND", "DELETE", "RENAME", "TRUNCATE", "CONCAT", "SETPERMISSION",
            "SETTIMES", "SETXATTR", "MODIFYACLENTRIES")),
            *((op, "/open/c") for op in ("CREATE", "MKDIRS", "CREATESYMLINK"))):
        assert guest.ask(
            op, path, data="true", destination="/open/d", newlength=0,
            sources="/open/b", modificationtime=1, aclspec="user:1:rwx",
            **{"xattr.name": "user.a"}).exception == "AccessControlException"
    assert guest.call("LISTSTATUS", "/open") == before


def test_concat_takes_no_file_that_its_user_may_not_read_or_remove(fs):
    bob = fs.as_user("bob")
    fs.call("MKDIRS", "/tmp", permission="1777")
    fs.put("/tmp/closed", b"c", permission="600")
    fs.put("/tmp/readable", b"r")
    bob.put("/tmp/mine", b"m")
    bob.put("/tmp/part", BYTES)
    for source in ("/tmp/closed", "/tmp/readable"):
        assert bob.ask("CONCAT", "/tmp/mine", sources="/tmp/part," + source
                       ).exception == "AccessControlException"
    bob.call("CONCAT", "/tmp/mine", sources="/tmp/part")
    assert bob.get("/tmp/mine") == b"m" + BYTES
    assert fs.names("/tmp") == ["closed", "mine", "readable"]


def test_getstatus_and_unsupported_operations(cluster, fs):
    assert fs.call("GETSTATUS", "/")["FsStatus"]["capacity"] == sum(
        w["capacity"] for w in cluster.workers().values())
    for op in ("CREATESNAPSHOT", "SETECPOLICY", "GETSTORAGEPOLICY", "SETQUOTA"):
        answer = fs.ask(op, "/")
        assert (answer.status, answer.exception) == (
            400, "UnsupportedOperationException")
    assert webhdfs.request("GET", "http://%s/" % fs.address).status == 404


@pytest.mark.full
def test_fsspec_writes_reads_and_manages_files(fs):
    pytest.importorskip("requests")
    module = pytest.importorskip("fsspec.implementations.webhdfs")
    address = urllib.parse.urlsplit(fs.uri)
    client = module.WebHDFS(address.hostname, address.port, user="hdfs")
    client.session.trust_env = False
    fs.put("/spec/APPEND/f", b"other")
    with client.open("/spec/CREATE/f", "wb", block_size=1 << 20) as f:
        for at in range(0, len(BYTES), 1 << 20):
            f.write(BYTES[at:at + (1 << 20)])
    assert fs.get("/spec/APPEND/f") == b"other"
    with client.open("/spec/CREATE/f", block_size=100000) as f:
        f.seek(2000000)
        assert f.read(10) == BYTES[2000000:2000010]
    client.mv("/spec/CREATE/f", "/spec/g")
    assert client.cat("/spec/g") == BYTES
    assert client.find("/spec") == ["/spec/APPEND/f", "/spec/g"]
    assert client.ukey("/spec/g")["algorithm"] == "MD5-of-2048MD5-of-512CRC32C"
    with pytest.raises(FileNotFoundError):
        client.info("/spec/none")
    client.rm("/spec", recursive=True)
    assert not client.exists("/spec")
