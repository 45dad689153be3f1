"""A cluster that serves the web UI, and a client that checks every JSON reply
against the fields listed in the manual."""

import base64
import fnmatch
import html
import http.client
import json
import os
import re
import shutil
import tempfile
import urllib.parse

import acached
import data
from acached import wait_for

# Hostile file names, and how a page must show them (None: unchanged).
HOSTILE = {
    b"<img src=x onerror=\"document.title='ran'\">": None,
    b"\"'><script>document.title='ran'<": None,
    b"a  b+c&amp;d=%41#?{path}": None,
    b"line\nbreak\x1b[31m": "line\\012break\\033[31m",
    "evil\u202egnp.exe".encode(): "evil\\342\\200\\256gnp.exe",
    b"latin\xe4\xff": "latin\\344\\377",
    "\ufffdff looks replaced".encode(): None,
    "gr\u00fc\u00df".encode(): None,
}
SHOWN = {name: shown or name.decode() for name, shown in HOSTILE.items()}
PAGE = b"<!DOCTYPE html><script>document.title='ran'</script>"


class Web:
    """A client of the web UI; `c` is the cluster."""

    def __init__(self, c, address, authorization=None):
        self.c = c
        self.address = address
        self.authorization = authorization

    def of(self, name, secret=None):
        pair = "%s:%s" % (name, secret or self.c.secrets[name])
        return Web(self.c, self.address,
                   "Basic " + base64.b64encode(pair.encode()).decode())

    def send(self, *request, **query):
        """Retries on 503: under load, a process may miss its 2 s deadline."""
        def answered():
            answer = self.send_once(*request, **query)
            return answer if answer.status != 503 else None
        return wait_for("the master answers", answered, 40, every=0.1)

    def send_once(self, method, url, body=None, headers=(), **query):
        headers = dict(headers)
        if self.authorization:
            headers["Authorization"] = self.authorization
        if query:
            url += "?" + urllib.parse.urlencode(query)
        c = http.client.HTTPConnection(self.address, timeout=60)
        try:
            c.request(method, url, body, headers)
            answer = c.getresponse()
            answer.body = answer.read()
            return answer
        finally:
            c.close()

    def page(self, url, status=200, **query):
        answer = self.send("GET", url, **query)
        assert answer.status == status, answer.body
        return answer.body.decode()

    def checked(self, section, answer, status):
        """Returns the reply's JSON; all its fields must be documented."""
        assert answer.status == status, answer.body
        assert answer.headers["Content-Type"] == "application/json"
        doc = json.loads(answer.body)
        assert not undocumented(section if status == 200 else "error", doc)
        return doc

    def get(self, name, status=200, **query):
        return self.checked(name, self.send("GET", "/api/v1/" + name, **query),
                            status)

    def post(self, name, status=200, headers=(), **members):
        return self.checked("changes", self.send(
            "POST", "/api/v1/" + name, json.dumps(members),
            {"Content-Type": "application/json", **dict(headers)}), status)

    def press(self, page, label):
        """Submits the form of a page that has this button, as a browser does.
        Returns the last answer, with its URL in `url`."""
        action, token = re.search(
            r'<form method="post" action="([^"]*)"><input [^>]* value="(\w+)">'
            r'<input type="submit" value="%s"' % re.escape(label),
            page).groups()
        url = html.unescape(action)
        answer = self.send_once("POST", url, "token=" + token)
        if answer.status == 303:
            url = answer.headers["Location"]
            answer = self.send_once("GET", url)
        answer.url, answer.page = url, answer.body.decode()
        return answer

    def entry(self, path):
        return self.get("files", path=path)["entry"]

    def when(self, name, what, condition, **query):
        def check():
            doc = self.get(name, **query)
            return doc if condition(doc) else None
        return wait_for(what, check, 40, every=0.1)

    def cluster_when(self, what, condition):
        return self.when("cluster", what, condition)

    def process(self, name, **query):
        return self.when("processes", name + " answers",
                         lambda d: not d["missing"], process=name, **query)


def documented(section):
    """The fields in a subsection of acached-json(7)."""
    with open(os.path.join(acached.TOP, "doc/man/acached-json.7")) as f:
        text = f.read().split("\n.SS %s\n" % section)[1].split("\n.S")[0]
    names = {name for tag in re.findall(r"^\.TP\n\.B (.*)", text, re.M)
             for name in tag.split(", ")}
    if section in ("cluster", "files"):
        names |= documented("jobs")
    if section == "files":
        names |= {"%s.%s" % (to, n) for to in ("entry", "entries")
                  for n in documented("entry")}
    if section == "changes":
        names |= {n for n in documented("entry") if n.startswith("rules.")}
    return names


def fields(value, at=""):
    """The dotted names of all leaves of a JSON value."""
    if isinstance(value, dict) and value:
        return {f for k, v in value.items()
                for f in fields(v, at + "." + k if at else k)}
    if isinstance(value, list) and value:
        return {f for v in value for f in fields(v, at)}
    return {at}


def undocumented(section, doc):
    names = documented(section)
    return sorted(f for f in fields(doc) if not any(
        fnmatch.fnmatchcase(f, n) or n.startswith(f + ".") for n in names))


def fill_storage(top):
    for name, size in (("data/a.bin", 300000), ("data/b.bin", 9000001),
                       ("pins/p", 5000), ("form/f", 10), ("slow/s", 64 << 20),
                       ("hot/h", 1000), ("odd/page.html", 0)):
        os.makedirs(os.path.dirname(os.path.join(top, name)), exist_ok=True)
        data.fill(os.path.join(top, name), size, 3)
    with open(os.path.join(top, "odd/page.html"), "wb") as f:
        f.write(PAGE)
    os.mkdir(os.path.join(top, "many"))
    for i in range(25):
        open(os.path.join(top, "many", "%02d" % i), "w").close()
    for name in HOSTILE:
        with open(os.path.join(top.encode(), b"odd", name), "wb") as f:
            f.write(name)


def serve(program):
    """Yields a Web that authenticates with the cluster key.  The cluster has a
    master, two workers, a mountpoint, and a directory mounted at /s."""
    top = tempfile.mkdtemp(prefix="ac-")
    c = acached.Cluster(os.path.join(top, "c"), program)
    try:
        fill_storage(c.storage)
        c.key = os.path.join(c.dir, "key")
        acached.write_key(c.key)
        c.start("-o", "writable", "--set", "api.web=0",
                "--set", "master.listen=127.0.0.1:0",
                "--set", "worker.listen=127.0.0.1:0",
                "--set", "worker.capacity=256M",
                "--set", "api.price-transfer=0.09")
        c.master = c.ready["master"]
        c.second = c.worker_node("w2", "--set", "worker.capacity=512M")
        c.wait_workers(2)
        c.fs("mount", "--writable", "/s", "file://" + c.storage)
        c.secrets = {
            name: c.add_user(name, "--uid", uid, "--rights",
                             rights)["secret_key"]
            for name, uid, rights in (("ada", 0, "read,admin"),
                                      ("rita", 4001, "read,write"),
                                      ("otto", 4002, "read,admin"),
                                      ("will", 4003, "write"))}
        with open(c.key) as f:
            yield Web(c, c.ready["api.web"], "Bearer " + f.read())
    finally:
        c.destroy()
        shutil.rmtree(top, ignore_errors=True)


def links(page):
    return [html.unescape(u) for u in re.findall(r'href="([^"]*)"', page)]


def link(page, label):
    """The URL of the link with this text, or None."""
    found = re.search(r'href="([^"]*)">%s</a>' % re.escape(label), page)
    return found and html.unescape(found[1])


def text_of(markup):
    return html.unescape(re.sub("<[^>]*>", "", markup)).replace("\xa0", " ")


def notice(page):
    """The text of the page's confirmation, or None."""
    found = re.search(r'role="status">(.*?)</p>', page, re.S)
    return found and text_of(found[1])


def token_of(web):
    return re.search(r'name="token" value="(\w+)"', web.page("/files"))[1]


def slow_job(c):
    return c.fs_json("load", "--submit", "--bandwidth", "64K", "/s/slow")["id"]
