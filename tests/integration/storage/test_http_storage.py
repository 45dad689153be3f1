"""Features specific to HTTP and WebDAV storages, tested on nginx, Apache and
lighttpd.

test_storages.py covers the behaviour of all storages.
"""

import contextlib
import os
import random
import subprocess
import tempfile
import time

import pytest
from acached import wait_for
from odd_keys import walk
from storage_checks import mounted, refusal
from storages import Mount
from storages.web import Apache, LOGIN, Lighttpd, Nginx
from ufs_read import ECANCELED, EIO, ENOENT, ERR_CHANGED, S3Driver

MIB = 1 << 20
LARGE = random.Random(1).randbytes(40 * MIB + 5)


@pytest.fixture(scope="module")
def servers():
    made = {}
    with contextlib.ExitStack() as stack:
        for cls in (Nginx, Apache, Lighttpd):
            if cls.missing():
                pytest.skip("no %s (contrib/install-deps --test)" %
                            cls.missing()[0])
            top = stack.enter_context(tempfile.TemporaryDirectory(prefix="ac-"))
            os.chmod(top, 0o755)
            made[cls] = cls(top)
            stack.callback(made[cls].stop)
            made[cls].start()
            made[cls].put("large/f", LARGE)
        yield made


@pytest.fixture
def nginx(servers):
    return servers[Nginx]


@pytest.fixture
def proxy(nginx):
    with contextlib.closing(nginx.proxy()) as made:
        yield made


class WebDriver(S3Driver):
    def __init__(self, top, uri, options):
        super().__init__(None, top, uri=uri, endpoint="none")
        self.options = ["%s=%s" % option for option in options.items()]

    def entries(self, path="", limit=0):
        a = self.list(path, limit)
        assert a.results[0] == 0, a.rest
        found = {e.name: e for e in a.entries.get(0, [])}
        assert len(found) == len(a.entries.get(0, []))
        return found

    def get(self, path):
        """Reads the whole file; returns (result, bytes or None, all output)."""
        entry = self.stat(path)
        return self.read(path, entry.version, 0, entry.size)


@pytest.fixture
def driver(workdir, nginx):
    return lambda uri, options=(): WebDriver(workdir, uri, {
        "http.ca-file": nginx.top / "cert.pem", "http.spool-dir": workdir,
        **dict(options)})


# ---- names ----

@pytest.mark.parametrize("cls, scheme, way", [
    (Nginx, "https", "locked"), (Nginx, "http", "json"),
    (Nginx, "webdavs", "locked"), (Apache, "http", "plain"),
    (Apache, "http", "locked"), (Apache, "webdav", "plain"),
    (Lighttpd, "http", "locked")])
def test_each_kind_of_listing_is_exact_and_paged(servers, driver, cls, scheme,
                                                 way):
    names = ["empty", "a b", "a%20b", "a+b", "a#b", "a?b=c&d", "a:b", "&amp;",
             "q\"'<>", "\u00fc\u20ac", "n" * 255, "x.gz"]
    files = {name: LARGE[i:i * 12345] for i, name in enumerate(names)}
    server = servers[cls]
    server.put_all({"k s/d%/" + name: files[name] for name in names})
    d = driver(server.uri(way, "k%20s", scheme), LOGIN)
    assert {n: e.type for n, e in d.entries().items()} == {"d%": "d"}
    assert d.stat("d%").type == d.stat("").type == "d"
    assert d.list("d%", 5).rest[0][:2] == ["3", "0"]  # pages, skipped
    found = d.entries("d%", 5)
    assert {n: e.size for n, e in found.items()} == {
        n: len(data) for n, data in files.items()}
    for name, e in found.items():
        assert d.read("d%/" + name, e.version, 1, MIB)[1] == files[name][1:]
    assert d.stat("d%/a b").version == found["a b"].version
    assert d.run("stat\tnone", "list\tnone\t0").results == {0: ENOENT,
                                                            1: ENOENT}
    server.put("k s/d%/a b", files["a b"][::-1])
    assert d.read("d%/a b", found["a b"].version, 0, 9)[0] == ERR_CHANGED


def test_all_pages_come_from_one_request(nginx, driver):
    nginx.put_entries("many", ["%d" % i for i in range(2500)])
    a = driver(nginx.uri("json", "many")).list()
    assert (len(a.entries[0]), a.rest[0][0], a.sent) == (2500, "3", 1)


def test_a_page_that_is_no_index_is_no_empty_directory(nginx, driver):
    nginx.put_all({"site/f": b"f", "site/index.html": b"<title>Data</title>"
                   b"<a href=f>f</a><a href=dead>dead</a></html>"})
    uri = nginx.uri("plain", "site")
    assert "http.titles" in driver(uri).list().error()
    assert list(driver(uri, {"http.titles": "Data"}).entries()) == ["f"]


@pytest.mark.parametrize("scheme", ["http", "webdav"])
def test_a_vanished_root_is_no_missing_name(nginx, driver, scheme):
    d = driver(nginx.uri("plain", "vanished", scheme), {"http.attempts": 2})
    a = d.run("stat\tf", "list\td\t0", "list\t\t0", "read\tf\tv\t0\t1")
    assert set(a.results.values()) == {EIO}


@pytest.mark.parametrize("status, server", [
    (403, "nginx"), (404, "nginx"), (404, "proxy"), (500, "nginx")])
def test_a_failure_after_the_index_fails_the_listing(nginx, proxy, driver,
                                                     status, server):
    nginx.put_all({"half/a": b"a", "half/b": b"b"})
    proxy.inject({**refusal(nginx, status, ""), "kind": "any", "after": 2,
                  "headers": {"Server": server}})
    d = driver(nginx.mount("half", proxy.port).uri, {"http.attempts": 2})
    assert d.list().results[0] not in (0, ENOENT)


def test_an_index_of_which_nothing_is_served_is_not_empty(nginx, driver):
    links = "".join("<a href=none%d>" % i for i in range(8))
    nginx.put("shut/index.html",
              ("<title>Index of</title>%s</html>" % links).encode())
    a = driver(nginx.uri("plain", "shut")).list()
    assert a.results[0] == EIO and "none of the listed" in a.error()


def test_a_failure_in_a_multistatus_is_no_empty_directory(nginx, proxy, driver):
    proxy.inject({"fault": "status", "status": 207, "kind": "list", "body":
                  "<multistatus><response><href>/plain/d/</href><status>"
                  "HTTP/1.1 503 Busy</status></response></multistatus>"})
    a = driver(nginx.uri("plain", "d", "webdav", proxy.port)).list()
    assert a.results[0] == EIO and "PROPFIND" in a.error()


def test_a_password_in_the_uri_is_not_repeated(nginx, driver):
    a = driver(nginx.uri("plain", "").replace("//", "//me:hush@")).run()
    assert "http.password" in a.refused and "hush" not in a.refused


# ---- versions ----

def test_a_file_rewritten_within_its_second_is_not_read_old(nginx, proxy,
                                                            driver):
    """The proxy gives the first reply a Date equal to the file's mtime, and the
    bytes that the file had earlier in that second."""
    nginx.put("young/f", b"new")
    date = time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime(
        (nginx.files / "young/f").stat().st_mtime))
    proxy.inject({"fault": "status", "status": 200, "body": "old", "count": 1,
                  "headers": {"Date": date, "Last-Modified": date}})
    began = time.monotonic()
    assert driver(nginx.mount("young", proxy.port).uri).get("f")[1] == b"new"
    assert time.monotonic() - began >= 2


def test_a_file_with_a_future_mtime_is_not_cached(nginx, cluster):
    nginx.put("future/f", b"soon")
    os.utime(nginx.files / "future/f", (time.time() + 3600,) * 2)
    mounted(cluster.start(), "m", nginx.mount("future", nginx.port))
    assert cluster.fs("cat", "/m/f").stdout == "soon"
    wait_for("the reason", lambda: "too lately" in cluster.fs(
        "explain", "/m/f").stdout)


def test_a_file_without_time_and_etag_needs_http_version_size(nginx, driver):
    nginx.put("b/f", b"bare")
    uri = nginx.uri("bare", "b")
    assert "http.version=size" in driver(uri).get("f")[2].error()
    assert driver(uri, {"http.version": "size"}).get("f")[1] == b"bare"


def test_a_recheck_sees_a_change_during_the_get(nginx, proxy, driver):
    nginx.put("torn/f", b"abc")
    d = driver(nginx.mount("torn", proxy.port).uri)
    assert d.get("f")[1] == b"abc"
    proxy.inject({"fault": "wrong-length", "by": 1, "kind": "head", "after": 1})
    assert d.get("f")[0] == ERR_CHANGED


@pytest.mark.parametrize("recheck", ["false", "true"])
def test_reads_need_no_head(nginx, driver, recheck):
    """/moved leads to a signed URL, which refuses HEAD."""
    nginx.put("s/f", b"abcdef")
    d = driver(nginx.uri("moved", "s"), {"http.recheck": recheck})
    version = d.stat("f").version
    assert d.read("f", version, 4, 2)[1] == b"ef"
    assert d.read("f", version, 6, 2)[0] == 0
    nginx.put("s/f", b"abc")
    assert d.read("f", version, 4, 2)[0] == ERR_CHANGED


# ---- servers without ranges ----

def read_in_parts(d):
    """Reads LARGE in parts, one at a time.  Returns the number of requests, not
    counting the HEAD that ends each read."""
    offsets = [part * 4 * MIB for part in (3, 0, 10, 1, 2, 9, 4, 8, 5, 7, 6)]
    version = d.stat("f").version
    d.env["ACACHED_PARALLEL"] = "1"
    a = d.run(*(d.command("f", version, at, 4 * MIB, str(at))
                for at in offsets))
    assert min(a.results.values()) > 0, a.rest
    for at in offsets:
        with open(d.out(str(at)), "rb") as f:
            same = f.read() == LARGE[at:at + 4 * MIB]
        assert same, at
    return a.sent - len(offsets)


@pytest.mark.parametrize("cls, scheme", [
    (Nginx, "https"), (Apache, "webdav"), (Lighttpd, "http")])
def test_without_ranges_a_file_is_downloaded_once(servers, driver, cls, scheme):
    """The first request discovers that, and is aborted."""
    assert read_in_parts(driver(
        servers[cls].uri("whole", "large", scheme))) == 2


def test_a_broken_download_restarts(nginx, proxy, driver):
    proxy.inject({"fault": "short-body", "after": 1, "count": 1})
    assert read_in_parts(driver(
        nginx.uri("whole", "large", port=proxy.port))) == 3


def test_a_download_that_fails_says_why(nginx, proxy, driver, workdir):
    uri = nginx.uri("whole", "large", port=proxy.port)
    d = driver(uri, {"http.spool-dir": workdir + "/none"})
    version = d.stat("f").version
    assert "http.spool-dir" in d.read("f", version, 1, 1)[2].error()
    proxy.inject({"fault": "wrong-length", "by": 1, "after": 1})
    assert driver(uri).read("f", version, 1, 1)[0] == ERR_CHANGED


def test_a_mountpoint_reads_without_ranges(nginx, proxy, cluster, workdir):
    """A mount may be removed during its download."""
    mount = Mount(nginx.uri("whole", "large", port=proxy.port),
                  {"http.spool-dir": workdir})
    same = (mounted(cluster.start(), "m", mount) / "f").read_bytes() == LARGE
    assert same and sum(not entry[2] for entry in proxy.log("get")) == 1
    proxy.inject({"fault": "stall-body", "at": 39 * MIB})
    with open(mounted(cluster, "n", mount) / "f", "rb", buffering=0) as f:
        assert os.pread(f.fileno(), 9, 5 * MIB) == LARGE[5 * MIB:][:9]
    cluster.fs("unmount", "/n")
    cluster.stop()


def test_several_loops_share_one_download(nginx, proxy, cluster, workdir):
    mount = Mount(nginx.uri("whole", "large", port=proxy.port),
                  {"http.spool-dir": workdir})
    top = mounted(cluster.start("--set", "worker.loops=3"), "m", mount)
    same = (top / "f").read_bytes() == LARGE
    assert same and sum(not entry[2] for entry in proxy.log("get")) == 1


# ---- lists of URLs ----

def test_a_list_names_files_wherever_they_are(servers, nginx, cluster):
    """/moved redirects to another origin, which refuses HEAD and
    credentials."""
    apache = servers[Apache]
    nginx.put_all({"l/d/a b": b"ab", "l/c": b"c", "l/e": b"", "l/no": b"no"})
    apache.put("far", b"far")
    nginx.put("l/urls.txt", "\r\n".join([
        "# a comment", "d/a%20b", "d/dead", nginx.uri("locked", "l/c"),
        "/moved/large/f  x/large one", "/moved/l/e\tx/e",
        apache.uri("plain", "far", "http")]).encode())
    top = mounted(cluster.start(), "m", Mount(nginx.uri("locked", "l"), {
        **LOGIN, "http.list": "urls.txt",
        "http.ca-file": nginx.top / "cert.pem"}))
    files = walk(bytes(top))[0]
    same = files.pop(b"x/large one") == LARGE
    assert same and files == {b"d/a b": b"ab", b"c": b"c", b"x/e": b"",
                              b"127.0.0.1:%d/plain/far" % apache.port: b"far"}
    assert not (top / "no").exists()
    assert (nginx.top / "access.log").read_text().count(
        # The check at mount time also fetches it.
        "GET /locked/l/urls.txt") <= 3
    assert "sig=" not in cluster.log_text()


@pytest.mark.parametrize("local", [False, True])
def test_a_name_that_gets_another_url_has_changed(nginx, cluster, local):
    """Both files have the same size, time and ETag."""
    nginx.put_all({"c/1": b"one", "c/2": b"two", "c/list": b"1 f\n1 gone"})
    for name in "12":
        os.utime(nginx.files / "c" / name, (1e9, 1e9))
    top = mounted(cluster.start(), "m", Mount(nginx.uri("closed", "c"), {
        "http.list": nginx.files / "c/list" if local else "list"}))
    assert cluster.fs("cat", "/m/f").stdout == "one"
    nginx.put("c/list", b"2 f\n1 new")
    cluster.fs("ls", "-f", "/m")
    assert walk(bytes(top))[0] == {b"f": b"two", b"new": b"one"}


@pytest.mark.parametrize("local", [False, True])
def test_a_job_reads_a_list_from_windows_and_warns(nginx, cluster, local):
    nginx.put_all({"w/a": b"a", "w/b": b"b", "w/list": "\r\n".join(
        ["a # the first", "b #2", "dead?sig= hidden"]).encode("utf-16")})
    source = nginx.files / "w/list" if local else "list"
    done = subprocess.run(
        [cluster.program, "run", "--cache-dir=cache", "--ufs",
         nginx.uri("closed", "w", "http"), f"--option=http.list={source}",
         "data", "--", "sh", "-ec", "ls data; cat data/*"], cwd=cluster.dir,
        env=cluster.env(LC_ALL="C"), capture_output=True, text=True)
    assert done.stdout == "#2\na\nba", done.stderr
    assert "line 2: the end of this line looks like a comment" in done.stderr
    assert "404 for the URL in line 3" in done.stderr
    assert "hidden" not in done.stderr


def test_a_list_is_paged(nginx, driver):
    nginx.put("p/list", b"".join(b"list %s\n" % name for name in (
        b"d/a/1", b"d/a/2", b"d/a.b", b"d/b", b"d/b", b"d/c/1", b"d.e", b"e")))
    d = driver(nginx.uri("closed", "p"), {"http.list": "list"})
    assert list(d.entries("d", 1)) == ["a", "a.b", "b", "c"]
    assert d.stat("d/a").type == "d"
    assert d.list("none").results[0] == ENOENT


def test_a_404_of_a_proxy_makes_no_url_dead(nginx, proxy, driver):
    nginx.put("q/list", b"list a\nlist b")
    proxy.inject({"fault": "status", "status": 404, "kind": "head", "count": 1})
    d = driver(nginx.mount("q", proxy.port).uri, {"http.list": "list"})
    assert sorted(d.entries()) == ["a", "b"]


def test_bad_lists_and_urls_are_errors(nginx, driver, workdir):
    nginx.put_all({"bad/dead": b"none", "bad/down": b"/down/large/f f"})
    for source, words in (("none", "404"), ("dead", "none of the listed"),
                          (workdir + "/none", "every master and worker"),
                          ("down", "from https to http")):
        a = driver(nginx.uri("closed", "bad", "https"),
                   {"http.list": source}).list()
        assert a.results[0] == EIO and words in a.error()


@pytest.mark.parametrize("options", [{}, {"http.list": "list"}])
def test_requests_can_be_cancelled(nginx, proxy, driver, options):
    proxy.inject({"fault": "stall", "kind": "any"})
    a = driver(nginx.mount("x", proxy.port).uri, options).run(
        "stat\tf", "list\t\t0", "read\tf\tv\t0\t1", "cancel")
    assert [a.results[i] for i in range(3)] == [ECANCELED] * 3
