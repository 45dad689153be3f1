"""Features specific to HDFS; test_storages.py covers the rest.

All tests share one real cluster with two NameNodes, Kerberos and TLS.  Fakes
stand in for other servers, such as routers.
"""

import concurrent.futures
import contextlib
import errno
import http.server
import json
import os
import pathlib
import random
import signal
import socket
import tempfile
import threading
import time
import urllib.parse

import hadoop
import pytest
from acached import wait_for
from exposure import exposed_texts
from odd_keys import KEYS as ODD_KEYS
from storages import Mount
from storages.hdfs import Hdfs
from ufs_read import (EACCES, ECANCELED, EIO, ENOENT, ERR_CHANGED, S3Driver,
                      names)
from ufs_write import ATTRS, WriteDriver

WAIT_S = 120
OLD, NEW = b"old " * 1000, b"new " * 1000


class Driver(S3Driver):
    """Runs its commands sequentially, unless `env` is changed."""

    def __init__(self, top, uri, **options):
        super().__init__(None, top, uri=uri, endpoint="none",
                         env={"ACACHED_PARALLEL": "1"})
        self.options = ["hdfs.%s=%s" % (name.replace("_", "-"), value)
                        for name, value in options.items()]

    def whole(self, path, version=None):
        """The bytes of a file, or the error code."""
        result, data, _ = self.read(
            path, version or self.stat(path).version, 0, 1 << 20)
        return result if result < 0 else data

    def read_often(self, path, version, n):
        return list(self.run(*[self.command(
            path, version, 0, len(OLD), "out")] * n).results.values())


@pytest.fixture(scope="module")
def secure_hadoop():
    class Secure(Hdfs):
        needs = hadoop.SecureHadoop.needs
    if Secure.missing():
        pytest.skip("%s missing (contrib/install-deps --test)" %
                    ", ".join(Secure.missing()))
    with tempfile.TemporaryDirectory(prefix="ac-") as top:
        server = hadoop.SecureHadoop(top)
        try:
            server.start()
            server.put("open/f", OLD)
            yield server
        finally:
            server.stop()


@pytest.fixture(autouse=True)
def nothing_of_the_machine(monkeypatch, workdir):
    for name in ("KRB5_CONFIG", "KRB5CCNAME", "KRB5_CLIENT_KTNAME"):
        monkeypatch.setenv(name, workdir + "/none")
    for name in ("HADOOP_CONF_DIR", "HADOOP_USER_NAME", "HADOOP_PROXY_USER"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def lake(secure_hadoop, monkeypatch):
    monkeypatch.setenv("KRB5_CONFIG", secure_hadoop.krb5_conf)
    return secure_hadoop


@pytest.fixture
def driver(lake, workdir):
    """A function that creates a Driver for the real cluster."""
    def make(path, user="alice", scheme="hdfs", **options):
        if user:
            options["keytab_file"] = lake.keytab(user)
        return Driver(workdir, "%s://lake/%s" % (scheme, path),
                      conf_dir=lake.conf, **options)
    return make


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        asked = dict(urllib.parse.parse_qsl(self.path.partition("?")[2]),
                     target=self.path, **self.headers)
        asked.setdefault("op", None)
        self.server.asked.append(asked)
        status, headers, body = self.server.answer(asked)
        if isinstance(body, dict):
            body = json.dumps(body).encode()
        self.close_connection = True  # Closing marks the end of the body.
        with contextlib.suppress(OSError):
            self.send_response(status)
            for field in {**headers, "Connection": "close"}.items():
                self.send_header(*field)
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *args):
        pass


@pytest.fixture
def fake():
    """A function that starts a server which replies with answer(request).  The
    request is a dict of the query, the headers and "target"."""
    with contextlib.ExitStack() as stack:
        def start(answer):
            s = stack.enter_context(http.server.ThreadingHTTPServer(
                ("127.0.0.1", 0), Handler))
            s.answer, s.asked = answer, []
            s.url = "http://localhost:%d" % s.server_port
            s.uri = "webhdfs://localhost:%d/" % s.server_port
            threading.Thread(target=s.serve_forever, args=[0.02],
                             daemon=True).start()
            stack.callback(s.shutdown)
            return s
        yield start


def refused(status, exception, message=""):
    return status, {}, {"RemoteException": {"exception": exception,
                                            "message": message}}


FILE = {"type": "FILE", "fileId": 7, "modificationTime": 1, "length": len(OLD),
        "pathSuffix": "f"}
VERSION = "7:1:%d" % len(OLD)


def one_file(asked):
    return 200, {}, OLD if asked["op"] == "OPEN" else {"FileStatus": FILE}


def redirect(asked, url, more=""):
    if asked["op"] != "OPEN":
        return one_file(asked)
    return 307, {"Location": url + asked["target"] + "&namenoderpcaddress=n" +
                 more}, b""


def by_address(server):
    """Its URL by IP address, so it appears to be on another host than the other
    fakes."""
    return "http://127.0.0.1:%d" % server.server_port


def opens(server):
    return [asked for asked in server.asked if asked["op"] == "OPEN"]


# ---- authentication ----

def test_hdfs_enforces_the_permissions_of_the_user(lake, driver, workdir):
    lake.put("bobs/f", OLD, permission="600")
    lake.call("PUT", "bobs/f", "SETOWNER", owner="bob")
    tickets = workdir + "/tickets"
    lake.run("kinit", "-c", tickets, "-kt", lake.keytab("bob"), "bob")
    assert driver("bobs").whole("f") == EACCES
    assert driver("bobs", proxy_user="bob").whole("f") == OLD
    assert driver("bobs", "bob", principal="bob").whole("f") == OLD
    assert driver("bobs", None, ticket_cache=tickets).whole("f") == OLD
    after_kinit = driver("bobs", None)
    after_kinit.env["KRB5CCNAME"] = tickets
    assert after_kinit.whole("f") == OLD


def test_mistakes_with_kerberos_are_named(lake, driver):
    for d, words in (
            (driver("open", None), "run kinit"),
            (driver("open", principal="bob"), "check hdfs.principal"),
            (driver("open", "bob", proxy_user="alice"), "impersonate"),
            (driver("open", endpoint="127.0.0.1:%d" % lake.port),
             "HTTP/127.0.0.1")):
        answers = d.list()
        assert answers.results[0] == EACCES, answers.rest
        assert words in answers.error()
    standby = driver("open", attempts=1,
                     endpoint=lake.address(lake.ports["nn1"]))
    assert "list all of them" in standby.list().error()


def test_many_reads_cost_the_name_node_one_token(lake, driver):
    d = driver("open")
    before = lake.count_tokens()
    assert d.read_often("f", d.stat("f").version, 40) == [len(OLD)] * 40
    assert lake.count_tokens() == before + 2  # Counting uses a token too.


def test_a_token_is_text_or_what_fetchdt_writes(lake, driver, workdir):
    token = lake.token()
    assert driver("open", None, token=token).whole("f") == OLD
    lake.cancel(token)
    answers = driver("open", None, token=token).list()
    assert answers.results[0] == EACCES and "hdfs.token" in answers.error()
    assert token not in answers.error()
    lake.run(*lake.java("tools.DelegationTokenFetcher", workdir + "/token"))
    assert driver("open", None, token_file=workdir + "/token").whole("f") == OLD


def test_the_ends_of_tokens_and_tickets_are_known(lake, cluster, workdir):
    lake.put("ends/f", OLD)
    master = cluster.master_node("--set", "master.http=127.0.0.1:0")
    tickets = workdir + "/tickets"
    lake.run("kinit", "-l", "30m", "-c", tickets, "-kt", lake.keytab("bob"),
             "bob")
    for name, value, seconds in (("token", lake.token(), 7 * 86400),
                                 ("ticket-cache", tickets, 1800)):
        cluster.fs("mount", "/" + name, *Mount("hdfs://lake/ends", {
            "hdfs.conf-dir": lake.conf, "hdfs." + name: value}).words())
        cluster.fs("ls", "-f", "/" + name)
        assert master.metrics("master")[
            "acached_credential_expiry_timestamp_seconds"] == pytest.approx(
                time.time() + seconds, abs=600)


def test_a_new_token_in_the_file_needs_no_new_mount(lake, cluster, workdir):
    file = pathlib.Path(workdir, "token")
    tokens = [lake.token(), lake.token()]
    lake.put("tokens/0/f", OLD)
    lake.put("tokens/1/f", OLD)
    file.write_text(tokens[0])
    cluster.start("--set", "log.level=debug", "--ufs", *Mount(
        "hdfs://lake/tokens", {"hdfs.conf-dir": lake.conf,
                               "hdfs.token-file": file}).words())
    for i, token in enumerate(tokens):
        file.write_text(token + "\n")
        assert pathlib.Path(cluster.at("%d/f" % i)).read_bytes() == OLD
        lake.cancel(token)
    assert not [where for where, output in exposed_texts(cluster)
                for token in tokens if token.encode() in output]


def test_cookies_and_issued_tokens_are_replaced_when_they_expire(driver, fake):
    def data_node(asked):
        expired = len(data.asked) > 2 and asked["delegation"] == "first"
        return refused(403, "InvalidToken") if expired else one_file(asked)

    def name_node(asked):
        cookie = 'hadoop.auth="%s"' % (len(data.asked) > 4)
        if "Authorization" not in asked and asked.get("Cookie") != cookie:
            return 401, {"WWW-Authenticate": "Negotiate"}, b""
        status, headers, body = redirect(asked, data.url, "&delegation=" + (
            "second" if data.asked else "first"))
        return status, {**headers, "Set-Cookie": cookie + "; HttpOnly"}, body
    data, name = fake(data_node), fake(name_node)
    d = driver("", endpoint=name.url, attempts=1)
    assert d.read_often("f", VERSION, 10) == [len(OLD)] * 10
    assert 2 <= sum("Authorization" in asked for asked in name.asked) <= 3
    assert not any({"Authorization", "Cookie"} & set(a) for a in data.asked)


def test_a_silent_kdc_blocks_no_other_mount(lake, cluster, workdir):
    os.makedirs(workdir + "/local/d")
    cluster.start(mountpoint=False)
    kdc = lake.processes["kdc"]

    def is_asked():
        with open("/proc/net/tcp") as f:
            return any(line.split()[2:4] == ["0100007F:%04X" % lake.kdc_port,
                                             "01"] for line in f)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        kdc.send_signal(signal.SIGSTOP)
        try:
            waiting = pool.submit(cluster.fs, "mount", "/lake", *Mount(
                "hdfs://lake/open", {
                    "hdfs.conf-dir": lake.conf,
                    "alluxio.master.keytab.file": lake.keytab("bob")}).words())
            wait_for("a question to the KDC", is_asked, WAIT_S)
            cluster.fs("mount", "/local", "file://%s/local" % workdir)
            assert not waiting.done()
        finally:
            kdc.send_signal(signal.SIGCONT)
        waiting.result()


def test_tls_is_verified(lake, driver):
    trusting = driver("open", scheme="swebhdfs", ca_file=lake.ca_file)
    assert trusting.whole("f") == OLD
    answers = driver("open", scheme="swebhdfs").list()
    assert answers.results[0] == EIO and "hdfs.ca-file" in answers.error()


# ---- names and versions ----

def test_edges_of_names_pages_and_ranges(lake, driver):
    odd = sorted(["a+b", "a b", "a%20b", "a&b=c", "{x}", "a;b", "\u00fc", "z"])
    for name in odd:
        lake.call("PUT", "pages/" + name, "MKDIRS")
    assert names(driver("").list("pages", 1)) == odd
    d = driver("open", attempts=1)
    assert list(d.run("stat\tnone", "stat\tf/x", "stat\ta:b",
                      "list\tnone\t0", "list\tf\t0").results.values()) == [
                          *[ENOENT] * 4, -errno.ENOTDIR]
    version = d.stat("f").version
    for offset, length in ((1, 5), (3998, 9), (4000, 1), (5000, 1), (7, 0)):
        assert d.read("f", version, offset, length)[1] == OLD[offset:][:length]
    assert d.whole("f", "foreign") == ERR_CHANGED


def rewrite_in_place(lake, path):
    lake.call("POST", path, "TRUNCATE", newlength=0)
    lake.call("POST", path, "APPEND", NEW)


@pytest.mark.parametrize("change, seen", [
    ("overwritten", ERR_CHANGED), ("rewritten", ERR_CHANGED),
    ("swapped", OLD), ("deleted", ENOENT)], ids=lambda value: str(value)[:11])
def test_a_change_during_the_read_shows_no_other_bytes(lake, driver, fake,
                                                       change, seen):
    """A proxy makes the change after the driver has checked the name, just
    before it reads the bytes.  A swap is undone right afterwards."""
    path, checked = change + "/f", threading.Event()
    lake.put(path, OLD)
    lake.put(path + "2", NEW)

    def swap():
        for old, new in (("", "3"), ("2", ""), ("3", "2")):
            lake.call("PUT", path + old, "RENAME", destination="/" + path + new)

    def gateway(asked):
        if asked["op"] == "OPEN":
            checked.wait(10)
            {"overwritten": lambda: lake.put(path, NEW),
             "rewritten": lambda: rewrite_in_place(lake, path),
             "deleted": lambda: lake.call("DELETE", path, "DELETE"),
             "swapped": swap}[change]()
        status, location, body = hadoop.request(
            "GET", "http://" + lake.address(lake.port) + asked["target"])
        checked.set()
        if location:
            status, _, body = hadoop.request("GET", location)
            if change == "swapped":
                swap()
        return status, {}, body
    d = driver(change, None, token=lake.token(), endpoint=fake(gateway).url)
    assert d.whole("f", driver(change).stat("f").version) == seen


def test_a_file_in_the_trash_is_gone(lake, driver):
    lake.put("moved/f", OLD)
    version = driver("moved").stat("f").version
    lake.call("PUT", "moved/f", "RENAME", destination="/moved/trash")
    assert driver("moved").whole("f", version) == ENOENT


def test_the_checksum_detects_a_change_that_keeps_inode_time_and_length(
        lake, driver):
    lake.put("sums/f", OLD)
    lake.put("sums/empty", b"")
    lake.put("sums/private", OLD, permission="600")
    plain, summed = driver("sums"), driver("sums", checksum="true")
    before = plain.stat("f")
    listed = {e.name: e.version for e in summed.list().entries[0]}
    assert listed == {name: summed.stat(name).version
                      for name in ("f", "empty", "private")}
    assert summed.whole("f", listed["f"]) == OLD
    rewrite_in_place(lake, "sums/f")
    lake.call("PUT", "sums/f", "SETTIMES",
              modificationtime=before.mtime_ns // 10**6)
    assert plain.stat("f").version == before.version
    assert summed.whole("f", listed["f"]) == ERR_CHANGED
    assert summed.whole("f") == NEW


def test_a_snapshot_keeps_its_bytes(lake, cluster):
    """Its files are read by name, so odd names reach the DataNode."""
    files = {key: key.encode() for keys, _, becomes in ODD_KEYS for key in keys
             if becomes == "shown" and "/" not in key and ":" not in key}
    files.update({"f": OLD, "gone": OLD, "a;b": b"a;b", "a": b"a",
                  "\u00e9": b"one", "e\u0301": b"two"})
    for name, body in files.items():
        lake.put("kept/" + name, body)
    lake.call("PUT", "kept", "ALLOWSNAPSHOT")
    lake.call("PUT", "kept", "CREATESNAPSHOT", snapshotname="monday")
    rewrite_in_place(lake, "kept/f")
    lake.call("DELETE", "kept/gone", "DELETE")
    options = {"hdfs.conf-dir": lake.conf,
               "hdfs.keytab-file": lake.keytab("bob")}
    cluster.start()
    for at, path in (("/now", ""), ("/all", ".snapshot"),
                     ("/one", ".snapshot/monday")):
        cluster.fs("mount", at,
                   *Mount("hdfs://lake/kept/" + path, options).words())
    top = pathlib.Path(cluster.mountpoint)
    assert {f.name: f.read_bytes() for f in (top / "one").iterdir()} == files
    assert os.listdir(top / "all") == ["monday"]
    assert (top / "all/monday/f").read_bytes() == OLD
    assert (top / "now/f").read_bytes() == NEW


# ---- other servers ----

@pytest.mark.parametrize("inodes", ["of others", "missing", "not routed"])
def test_behind_a_router_files_are_read_by_name(fake, workdir, inodes):
    def answer(asked):
        if ".inodes" not in asked["target"]:
            return one_file(asked)
        return {"missing": refused(404, "FileNotFoundException"),
                "not routed": refused(403, "NoLocationException"),
                "of others": (200, {}, NEW if asked["op"] == "OPEN" else {
                    "FileStatus": {**FILE, "modificationTime": 2}})}[inodes]
    router = fake(answer)
    d = Driver(workdir, router.uri)
    assert d.read_often("f", VERSION, 3) == [len(OLD)] * 3
    assert len(opens(router)) == 4
    assert d.whole("f") == OLD


def test_small_reads_skip_the_redirect_and_leave_a_bad_data_node(fake, workdir):
    bad = fake(lambda asked: one_file(asked) if len(bad.asked) <= 3 else
               refused(403, "IOException"))
    good = fake(one_file)
    name = fake(lambda asked: redirect(
        asked, by_address(good) if asked.get("excludedatanodes") else bad.url))
    d = Driver(workdir, name.uri, user="trainer")
    assert d.read_often("f", VERSION, 10) == [len(OLD)] * 10
    assert [len(opens(server)) for server in (name, bad, good)] == [2, 4, 7]
    assert {a["user.name"] for a in name.asked + good.asked} == {"trainer"}


def test_a_bad_data_node_is_left_though_the_name_node_insists(fake, workdir):
    """Hadoop keeps choosing it if its DataNodes have host names."""
    bad, good = fake(lambda _: refused(403, "IOException")), fake(one_file)
    name = fake(lambda asked: redirect(
        asked, by_address(good) if "/v1/?" in asked["target"] else bad.url))
    assert Driver(workdir, name.uri, attempts=2).whole("f") == OLD
    assert "/.inodes/7?" in good.asked[0]["target"]


def test_a_missing_key_store_is_no_missing_file(fake, workdir):
    data = fake(lambda _: refused(404, "FileNotFoundException",
                                  "/trust.jks (No such file or directory)"))
    name = fake(lambda asked: redirect(asked, data.url))
    assert Driver(workdir, name.uri, attempts=1).whole("f") == EIO


def test_a_router_that_spreads_its_root_is_read_by_name(fake, workdir):
    router = fake(lambda asked: (200, {}, NEW)
                  if "/7?op=OPEN" in asked["target"] else one_file(asked))
    assert Driver(workdir, router.uri, by_name="true").whole("f") == OLD


def test_an_old_server_lists_without_pages(fake, workdir):
    old = fake(lambda asked: refused(
        400, "IllegalArgumentException", 'webhdfs parameter "op"')
        if asked["op"] != "LISTSTATUS" else (200, {}, {"FileStatuses": {
            "FileStatus": [{**FILE, "pathSuffix": n}
                           for n in ("a", "b", "..")]}}))
    assert names(Driver(workdir, old.uri).list("", 1)) == ["a", "b"]


def test_a_repeated_page_ends_the_listing(fake, workdir):
    server = fake(lambda asked: (200, {}, {"DirectoryListing": {
        "partialListing": {"FileStatuses": {"FileStatus": [FILE]}},
        "remainingEntries": 1}}))
    assert "same page again" in Driver(workdir, server.uri).list().error()


# ---- failover ----

def test_all_calls_leave_a_silent_name_node_at_once(fake, workdir):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        d = Driver(workdir, "hdfs://lake/", timeout="1s", max_requests=1,
                   endpoint="127.0.0.1:%d,%s" % (silent.getsockname()[1],
                                                 fake(one_file).url))
        d.env["ACACHED_PARALLEL"] = "30"
        answers = d.run(*["stat\tf"] * 20)
        assert list(answers.results.values()) == [0] * 20
        assert answers.retries < 10
        answers = d.run(d.command("f", VERSION, 0, 1, "out"), "cancel")
        assert answers.results[0] == ECANCELED


def test_an_unusable_name_node_is_passed_over(lake, driver, fake):
    """No principal and no certificate is valid for 127.0.0.1."""
    for bad in ("127.0.0.1:%d" % lake.ports["nn1"],
                "https://127.0.0.1:%d" % lake.tls_ports["nn1"],
                fake(lambda _: (401, {}, b"")).url):
        d = driver("open", endpoint=bad + "," + lake.address(lake.port))
        assert d.list().results[0] == 0, bad


def test_an_observer_name_node_is_not_trusted(lake, driver):
    lake.run(*lake.java("tools.DFSHAAdmin", "-transitionToObserver", "nn1"))
    try:
        # Use a directory: a file needs the DataNode, whose token the observer
        # refuses.
        lake.call("PUT", "late/f", "MKDIRS")
        d = driver("late")
        d.env["ACACHED_PARALLEL"] = "8"
        assert list(d.run(*["stat\tf"] * 8).results.values()) == [0] * 8
    finally:
        lake.run(*lake.java("tools.DFSHAAdmin", "-transitionToStandby", "nn1"))


def test_writes_find_the_active_name_node_with_kerberos(lake, workdir):
    lake.call("PUT", "written", "MKDIRS")
    lake.call("PUT", "written", "SETOWNER", owner="alice")
    alice = WriteDriver(Mount("swebhdfs://lake/written", {
        "hdfs.conf-dir": lake.conf, "hdfs.ca-file": lake.ca_file,
        "hdfs.keytab-file": lake.keytab("alice"),
        "hdfs.checksum": "true"}), workdir)
    body = random.Random(1).randbytes(5 << 20)
    version = alice.put("f", body, **ATTRS).version
    assert alice.must("rename", "f", to="d/g").version == version
    alice.assert_is("d/g", body, version)
    status = lake.status("written/d/g")
    assert (status["owner"], status["permission"]) == ("alice", "640")
    lake.call("PUT", "written/d", "SETOWNER", owner="another")
    assert alice.do("put", "d/g", file=alice.source).code == -errno.EACCES


# This must run last, because it leaves only one NameNode.
def test_a_name_node_killed_in_mid_epoch_costs_no_error(lake, cluster):
    files = {"d%d/f%d" % (i // 8, i): random.Random(i).randbytes(
        5 << 20 if i % 16 == 15 else 100000) for i in range(48)}
    for name, body in files.items():
        lake.put("epoch/" + name, body)
    cluster.start("--ufs", *Mount("swebhdfs://lake/epoch", {
        "hdfs.conf-dir": lake.conf, "hdfs.ca-file": lake.ca_file,
        "hdfs.keytab-file": lake.keytab("alice")}).words())
    killed = threading.Event()

    def is_right(number, name):
        if number == 8:
            lake.kill(lake.active)
            killed.set()
        elif number > 11:
            killed.wait(WAIT_S)
        return pathlib.Path(cluster.at(name)).read_bytes() == files[name]
    shuffled = random.Random(1).sample(list(files), len(files))
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        epoch = pool.map(is_right, range(len(files)), shuffled)
        assert killed.wait(WAIT_S)
        # cluster.log_text() would walk into the mountpoint and block there.
        wait_for("a pause", lambda: any(
            "storage request failed, retrying" in started.tail(1 << 20)
            for started in cluster.started), WAIT_S, 0.1)
        lake.activate("nn1")
        assert all(epoch)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_encryption_zones_and_erasure_coding(cluster, workdir):
    server = hadoop.CodedHadoop(workdir + "/hadoop")
    mount = Mount("webhdfs://%s/" % server.address(server.port),
                  {"hdfs.user": hadoop.SUPERUSER})
    driver = WriteDriver(mount, workdir)
    body = random.Random(1).randbytes(40 << 20)
    deep = "d" * 250  # The cause then comes late in HDFS's message.
    with contextlib.ExitStack() as stack:
        stack.callback(server.stop)
        server.start()
        server.call("PUT", deep, "MKDIRS", permission="750")
        server.put(deep + "/sub/f", OLD, permission="600")
        server.call("PUT", deep + "/sub/f", "SETOWNER", owner="al", group="ml")
        for path, acl in ((deep + "/sub/f", "user:bo:r--"),
                          (deep + "/sub", "default:user:cy:r-x"),
                          ("zone", "default:user:eve:rwx")):
            server.call("PUT", path, "MODIFYACLENTRIES", aclspec=acl)

        def access_below(top):
            return [server.call("GET", top + name, "GETACLSTATUS")
                    for name in ("", "/sub", "/sub/f")]
        before = access_below(deep)
        cluster.start("-o", "writable,write_type=through",
                      "--set", "worker.capacity=16M", "--set", "block.size=4M")
        cluster.fs("mount", "--writable", "/m", *mount.words())
        for path in "ec/large", "zone/ec/large":
            pathlib.Path(cluster.at("m/" + path)).write_bytes(body)
            assert server.status(path)["ecBit"]
        os.rename(cluster.at("m/" + deep), cluster.at("m/zone/d"))
        os.rename(cluster.at("m/zone/ec/large"), cluster.at("m/out"))
        cluster.fs("persist", "--strict", "/m")
        for path, want in (("ec/large", body), ("out", body),
                           ("zone/d/sub/f", OLD)):
            driver.assert_is(path, want, driver.stat(path).version)
        assert access_below("zone/d") == before
        assert deep not in driver.list("") and not driver.list("zone/ec")

        # An ordinary user cannot keep a group of which it is no member.
        for path in "open", "zone/open":
            server.call("PUT", path, "MKDIRS")
            server.call("PUT", path, "SETPERMISSION", permission="777")
        server.put("open/f", OLD, permission="664")
        server.call("PUT", "open/f", "SETOWNER", group="ml")
        cluster.fs("mount", "--writable", "/al",
                   *mount.but({"hdfs.user": "al"}).words())
        cluster.fs("mv", "/al/open/f", "/al/zone/open/f")
        cluster.fs("persist", "--strict", "--timeout", "60s", "/al")
        assert server.status("zone/open/f")["permission"] == "644"
