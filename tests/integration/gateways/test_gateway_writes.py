"""Writes through any gateway: permission checks, and that an upload is visible
completely or not at all.  The tests use WebHDFS, because it has an operation
for each kind of write."""

import concurrent.futures
import hashlib
import http.client
import os
import random
import re
import socket
import threading
import time
import urllib.parse

import acached
import pytest
import webhdfs

UPLOADS_MAX = 512


@pytest.fixture
def cluster(clusters):
    return clusters()


@pytest.fixture
def root(cluster):
    return webhdfs.start(cluster)


def user(cluster, root, name, uid, *more):
    cluster.add_user(name, "--uid", str(uid), "--gid", str(uid), *more)
    return root.as_user(name)


def begin_upload(client, op, path, length, **more):
    """Follows the redirect, sends only the headers, and returns the socket."""
    url = urllib.parse.urlsplit(
        client.ask(op, path, follow=False, **more).fields["Location"])
    c = socket.create_connection((url.hostname, url.port), timeout=60)
    c.sendall(("%s %s?%s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % (
        webhdfs.METHODS[op], url.path, url.query, length)).encode())
    return c


def status_on(connection):
    answer = http.client.HTTPResponse(connection)
    answer.begin()
    return answer.status


def unfinished(cluster):
    return [name for name in os.listdir(cluster.mountpoint)
            if name.startswith(".acached-upload-")]


def test_an_upload_that_breaks_off_leaves_nothing(cluster, root):
    root.put("/old", b"old")
    connections = [begin_upload(root, op, path, 8 << 20, **more)
                   for op, path, more in (("CREATE", "/new/dir/file", {}),
                                          ("CREATE", "/old",
                                           {"overwrite": "true"}),
                                          ("APPEND", "/old", {}))]
    for c in connections:
        c.sendall(bytes(6 << 20))
    acached.wait_for("both are begun", lambda: len(unfinished(cluster)) == 2)
    assert root.names("/") == ["old"] and root.get("/old") == b"old"
    for c in connections:
        c.close()
    acached.wait_for("both are removed", lambda: not unfinished(cluster), 10)
    cluster.fs("persist", "/")
    assert os.listdir(cluster.storage) == ["old"]
    assert root.get("/old") == b"old"


def test_one_of_two_concurrent_creates_is_refused(cluster, root):
    connections = [begin_upload(root, "CREATE", "/a/b", 1) for _ in range(2)]
    acached.wait_for("both are begun", lambda: len(unfinished(cluster)) == 2)
    for c, byte in zip(connections, (b"1", b"2")):
        c.sendall(byte)
    statuses = [status_on(c) for c in connections]
    assert sorted(statuses) == [201, 403]
    assert root.get("/a/b") == (b"1", b"2")[statuses.index(201)]
    assert not unfinished(cluster)


def test_an_upload_whose_directory_is_removed_fails(cluster, root):
    root.call("MKDIRS", "/d")
    c = begin_upload(root, "CREATE", "/d/f", 1)
    acached.wait_for("it is begun",
                     lambda: os.listdir(os.path.join(cluster.mountpoint, "d")))
    root.call("DELETE", "/d", recursive="true")
    c.sendall(b"1")
    assert status_on(c) == 404
    assert root.names("/") == []


def test_an_upload_over_the_quota_leaves_the_old_file(cluster, root):
    root.put("/d/f", b"old")
    cluster.fs("setQuota", "/d", "1M")
    for answer in (root.ask("CREATE", "/d/f", bytes(3 << 20), overwrite="true"),
                   root.ask("APPEND", "/d/f", bytes(3 << 20))):
        assert "quota" in answer.message
    assert os.listdir(cluster.at("d")) == ["f"] and root.get("/d/f") == b"old"


def test_concurrent_appends_are_all_kept_whole(root):
    root.put("/log", b"")
    pieces = [bytes([65 + i]) * 300_000 for i in range(8)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda p: root.call("APPEND", "/log", p), pieces))
    got = root.get("/log")
    assert sorted(got[at:at + 300_000]
                  for at in range(0, len(got), 300_000)) == pieces


@pytest.mark.parametrize("kind", ["cache_through", "through"])
def test_the_write_type_may_wait_for_the_storage(cluster, root, kind):
    root.call("MKDIRS", "/d")
    cluster.fs("setWriteType", "/d", kind)
    data = os.urandom(3 << 20)
    root.put("/d/e/f", data)
    assert os.listdir(os.path.join(cluster.storage, "d", "e")) == ["f"]
    root.call("APPEND", "/d/e/f", b"more")
    with open(os.path.join(cluster.storage, "d", "e", "f"), "rb") as f:
        assert f.read() == data + b"more"


@pytest.mark.failover  # The rename must follow the upload within seconds.
def test_a_bucket_gets_an_upload_once_and_under_its_final_name(cluster, bucket):
    """With too few workers, async_through also waits for the storage."""
    root = webhdfs.start(cluster, "--set", "replication.durable=2")
    cluster.mount_s3("/b", bucket.name, bucket.proxy.endpoint, "--writable")

    def goes_straight(key, body, **more):
        bucket.proxy.reset()
        root.put("/b/" + key, body, **more)
        assert bucket.s3.get_object(
            Bucket=bucket.name, Key=key)["Body"].read() == body
        return not [e for e in bucket.proxy.log("put") if ".acached-" in e[1]]

    for kind in ("through", "cache_through", "async_through"):
        cluster.fs("setWriteType", "/b", kind)
        assert goes_straight(kind + "/f", b"in a new directory"), kind
        assert goes_straight(kind + "/g", b"in an old one"), kind
        assert goes_straight(kind + "/f", b"replaced", overwrite="true"), kind


def test_one_upload_too_many_is_refused_at_once(cluster, root):
    held = [begin_upload(root, "CREATE", "/f%d" % i, 1)
            for i in range(UPLOADS_MAX)]
    acached.wait_for("all are begun",
                     lambda: len(unfinished(cluster)) == UPLOADS_MAX, 25)
    answer = root.ask("CREATE", "/late", b"1")
    assert "%d concurrent uploads" % UPLOADS_MAX in answer.message
    for c in held:
        c.close()
    acached.wait_for("uploads are accepted again",
                     lambda: root.ask("CREATE", "/late", b"1").status == 201,
                     30)


def test_the_sticky_bit_protects_the_files_of_other_users(cluster, root):
    ann = user(cluster, root, "ann", 2001)
    bob = user(cluster, root, "bob", 2002)
    root.call("MKDIRS", "/tmp", permission="1777")
    ann.put("/tmp/ann", b"hers", permission="666")
    bob.put("/tmp/bob", b"his")
    for answer in (bob.ask("DELETE", "/tmp/ann"),
                   bob.ask("CREATE", "/tmp/ann", b"x", overwrite="true"),
                   bob.ask("RENAME", "/tmp/ann", destination="/tmp/mine"),
                   bob.ask("RENAME", "/tmp/bob", destination="/tmp/ann",
                           renameoptions="OVERWRITE")):
        assert answer.exception == "AccessControlException"
    assert root.get("/tmp/ann") == b"hers"
    assert ann.call("DELETE", "/tmp/ann") == {"boolean": True}


def test_a_recursive_delete_needs_permission_for_the_whole_tree(cluster, root):
    ann = user(cluster, root, "ann", 2001)
    root.call("MKDIRS", "/home", permission="777")
    ann.put("/home/top/a/hers", b"1")
    root.call("MKDIRS", "/home/top/empty", permission="700")
    root.put("/home/top/z/deep/his", b"2")
    answer = ann.ask("DELETE", "/home/top", recursive="true")
    assert "/home/top/z" in answer.message
    assert root.names("/home/top") == ["a", "empty", "z"]
    root.call("DELETE", "/home/top/z", recursive="true")
    assert ann.call("DELETE", "/home/top", recursive="true")["boolean"]


def test_a_directory_with_an_upload_of_another_user_is_not_empty(cluster, root):
    ann = user(cluster, root, "ann", 2001)
    root.call("MKDIRS", "/home", permission="777")
    ann.call("MKDIRS", "/home/top")
    root.call("MKDIRS", "/home/top/his")
    with begin_upload(root, "CREATE", "/home/top/his/f", 1) as c:
        acached.wait_for("it is begun",
                         lambda: os.listdir(cluster.at("home/top/his")))
        assert ann.ask("DELETE", "/home/top", recursive="true").status == 403
        c.sendall(b"1")
        assert status_on(c) == 201


def test_a_recursive_delete_tolerates_concurrent_deletes(cluster, root):
    ann = user(cluster, root, "ann", 2001)
    root.call("MKDIRS", "/home", permission="777")
    parts = ["/home/top/%03d" % i for i in range(100)]
    for path in parts:
        ann.call("MKDIRS", path)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        removals = pool.map(lambda path: root.call("DELETE", path), parts)
        next(removals)
        assert ann.call("DELETE", "/home/top", recursive="true")["boolean"]
    assert root.names("/home") == []


def test_only_owners_change_attributes(cluster, root):
    ann = user(cluster, root, "ann", 2001)
    bob = user(cluster, root, "bob", 2002)
    root.call("MKDIRS", "/d", permission="777")
    ann.put("/d/f", b"1")
    before = root.status("/d/f")
    for answer in (bob.ask("SETPERMISSION", "/d/f", permission="777"),
                   bob.ask("SETTIMES", "/d/f", modificationtime=1),
                   bob.ask("SETXATTR", "/d/f", flag="CREATE",
                           **{"xattr.name": "user.a", "xattr.value": "1"}),
                   bob.ask("SETACL", "/d/f", aclspec="user::rw-,user:bob:rw-,"
                           "group::r--,other::r--"),
                   bob.ask("TRUNCATE", "/d/f", newlength=0),
                   bob.ask("APPEND", "/d/f", b"2"),
                   ann.ask("SETOWNER", "/d/f", owner="bob"),
                   ann.ask("SETOWNER", "/d/f", group="2002")):
        assert answer.exception == "AccessControlException"
    assert root.status("/d/f") == before
    ann.call("SETPERMISSION", "/d/f", permission="600")
    root.call("SETOWNER", "/d/f", owner="bob")
    assert bob.get("/d/f") == b"1"


def test_a_read_only_user_cannot_change_its_own_files(cluster, root):
    reader = user(cluster, root, "reader", 2001, "--rights", "read")
    root.put("/d/f", b"1")
    for path in ("/d", "/d/f"):
        root.call("SETOWNER", path, owner="reader")
    for answer in (reader.ask("SETPERMISSION", "/d/f", permission="777"),
                   reader.ask("SETTIMES", "/d/f", modificationtime=1),
                   reader.ask("MKDIRS", "/d/e"),
                   reader.ask("CREATE", "/d/g", b"1"),
                   reader.ask("APPEND", "/d/f", b"1"),
                   reader.ask("RENAME", "/d/f", destination="/d/g"),
                   reader.ask("DELETE", "/d/f")):
        assert answer.exception == "AccessControlException"
    assert reader.names("/d") == ["f"] and reader.get("/d/f") == b"1"


def test_a_new_user_can_be_named_at_once(cluster, root):
    """Each name is used before the gateway's next poll, with few exceptions."""
    root.put("/f", b"1")
    for uid in range(3000, 3009, 3):
        cluster.add_user("u%d" % uid, "--uid", str(uid), "--gid", str(uid))
        root.call("SETOWNER", "/f", owner="u%d" % uid, group="u%d" % uid)
        cluster.add_user("v%d" % uid, "--uid", str(uid + 1))
        root.call("MODIFYACLENTRIES", "/f", aclspec="user:v%d:r--" % uid)
    owner = cluster.fs_json("stat", "/f")
    assert (owner["uid"], owner["gid"]) == (3006, 3006)


def test_unknown_users_cause_few_calls_to_the_leader(cluster, root):
    def calls():
        return int(re.search(r'served_total{call="users"} (\d+)', cluster.admin(
            "metrics", "--target", "master").stdout)[1])

    def ask(i):
        return root.as_user("nobody%d" % i).ask("GETFILESTATUS", "/").status

    root.put("/f", b"1")
    start, before = time.monotonic(), calls()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        assert 200 not in set(pool.map(ask, range(200)))
    assert calls() - before <= 2 + 100 * (time.monotonic() - start)


def test_an_append_clears_the_setuid_bit(cluster, root):
    ann = user(cluster, root, "ann", 2001)
    root.put("/program", b"1")
    os.chmod(os.path.join(cluster.mountpoint, "program"), 0o4777)
    ann.call("APPEND", "/program", b"2")
    acached.wait_for("it has none", lambda: os.stat(os.path.join(
        cluster.mountpoint, "program")).st_mode & 0o7777 == 0o777, 10)


def checksummed(generation, length):
    """Content that includes its generation number and a checksum."""
    body = b"%08d" % generation + os.urandom(length)
    return hashlib.sha256(body).digest() + body


def generation_of(data):
    assert hashlib.sha256(data[32:]).digest() == data[:32]
    return int(data[32:40])


def test_kills_lose_no_upload_and_expose_no_partial_file(cluster):
    # A fixed port survives the restarts; no other test uses this address.
    root = webhdfs.start(cluster, "--set", "api.webhdfs=127.0.16.1:9870")
    acknowledged = [0] * 4
    over = threading.Event()

    def work(i):
        path, tried = "/d%d/f" % i, 0
        while not over.is_set():
            tried += 1
            try:
                if root.ask("CREATE", path,
                            checksummed(tried, random.choice((9, 2 << 20))),
                            overwrite="true").status == 201:
                    acknowledged[i] = tried
                answer = root.ask("OPEN", path)
            except (OSError, http.client.HTTPException):
                over.wait(0.02)
                continue
            if acknowledged[i]:
                assert answer.status != 404
            if answer.status == 200:
                assert generation_of(answer.body) >= acknowledged[i]

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        workers = [pool.submit(work, i) for i in range(4)]
        try:
            for role in ("api", "worker", "master") * 2:
                before = list(acknowledged)
                acached.wait_for("each has written", lambda b=before: (
                    any(w.done() for w in workers) or
                    all(x > y for x, y in zip(acknowledged, b))), 90)
                cluster.wait_restarted(role, cluster.kill(role), 20)
        finally:
            over.set()
        for w in workers:
            w.result()
    cluster.fs("persist", "/")
    for i, least in enumerate(acknowledged):
        with open(os.path.join(cluster.storage, "d%d" % i, "f"), "rb") as f:
            assert generation_of(f.read()) >= least > 0
