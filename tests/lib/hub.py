"""A mock of the Hugging Face Hub, its CDN, and a mirror that redirects."""

import collections
import hashlib
import http.server
import json
import re
import threading
import time
import urllib.parse

LARGE = 1 << 20  # Files of this size are on the CDN.
MTIME = 1700000000
Request = collections.namedtuple("Request", "kind path token range time")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def do_GET(self):
        hub = self.server.hub
        with hub.lock:
            status, headers, body = hub.answer(self)
        self.send_response(status)
        headers = {"Content-Length": len(body), **headers}
        for name, value in headers.items():
            if value is not None:
                self.send_header(name, str(value))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)
        self.close_connection = headers["Content-Length"] != len(body)

    do_HEAD = do_GET


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, hub, host):
        super().__init__((host, 0), Handler)
        self.hub = hub
        self.url = "http://%s:%d" % self.server_address
        threading.Thread(target=self.serve_forever, args=(0.01,),
                         daemon=True).start()


def refusal(status, code):
    return status, {"X-Error-Code": code}, b""


def blob_id(data: bytes) -> str:
    return hashlib.sha1(b"blob %d\0" % len(data) + data).hexdigest()


class Hub:
    """Repositories are named as in "models/OWNER/NAME"."""

    def __init__(self, host="127.0.0.1"):
        self.lock = threading.Lock()
        self.refs = collections.defaultdict(dict)
        self.commits, self.renamed = {}, {}
        self.private, self.gated = {}, {}  # the token of each repository
        self.requests = []
        self.sent = 0  # bytes of files
        self.page = 1000
        self.signature = 0  # Other signatures have expired.
        self.tamper = []  # functions that each change one answer with a file
        self.expired = set()  # tokens
        self.refuse = {}  # the status for URLs that contain each key
        self.recursive = True  # Some mirrors ignore that parameter.
        self.limit(0)
        self.mirror = Server(self, host)
        self.front, self.cdn = Server(self, host), Server(self, host)
        self.url = self.link_origin = self.front.url

    def close(self):
        for server in (self.front, self.cdn, self.mirror):
            server.shutdown()
            server.server_close()

    def push(self, repo, files, ref="main"):
        commit = hashlib.sha1(b"%d" % len(self.commits)).hexdigest()
        self.commits[commit] = files
        self.refs[repo].update({ref: commit, commit: commit})
        return commit

    def squash(self, repo: str, files: dict[str, bytes]) -> str:
        """Pushes a commit, and removes all earlier ones."""
        self.refs[repo].clear()
        return self.push(repo, files)

    def limit(self, seconds, header="RateLimit"):
        """Answers 429 for so long, counted from the next request."""
        self.limit_s, self.limit_header, self.until = seconds, header, None

    def seen(self, kind):
        """Leaves out the probes of one byte that a slow answer causes."""
        return [r for r in self.requests if r.kind == kind and
                not re.fullmatch(r"bytes=(\d+)-\1", r.range)]

    def answer(self, h):
        path, _, query = h.path.partition("?")
        token = h.headers.get("Authorization", "").removeprefix("Bearer ")
        wanted, now = h.headers.get("Range", ""), time.monotonic()

        def note(kind):
            self.requests.append(Request(kind, path, token, wanted, now))

        if h.server is self.mirror:
            return 308, {"Location": self.url + h.path}, b""
        for part, status in self.refuse.items():
            if part in h.path:
                note("refused")
                return status, {}, b""
        if token in self.expired:
            note("expired")
            return 401, {"X-Error-Message":
                         "Invalid credentials in Authorization header"}, b""
        if h.server is self.cdn:
            note("cdn")
            signature, _, signed_range = query.partition("&")
            if signature != "Signature=signed%d" % self.signature:
                return 403, {}, b"expired"
            if signed_range not in ("", wanted):
                return 403, {}, b"invalid range"
            _, commit, name = urllib.parse.unquote(path).split("/", 2)
            return self.content(self.commits[commit][name], wanted)
        self.until = self.until or now + self.limit_s
        if now < self.until:
            note("limited")
            form = {"RateLimit": '"api";r=0;t=%d'}.get(self.limit_header, "%d")
            return 429, {self.limit_header: form % round(self.until - now)}, b""
        redirected = path.startswith("/api/resolve-cache/")
        kind, name, call, ref, rest = re.fullmatch(
            r"(?:/api(?:/resolve-cache)?)?/(?:(models|datasets|spaces)/)?"
            r"(.+?)(?:/(revision|tree|resolve)/([^/]+)/?(.*))?", path).groups()
        call, ref = call or "revision", ref or "main"
        repo = "%s/%s" % (kind or "models", name)
        if name in self.renamed:
            return 307, {"Location": h.path.replace(name, self.renamed[name],
                                                    1)}, b""
        note(call)
        if repo not in self.refs or self.private.get(repo, token) != token:
            return 404 if token else 401, {
                "X-Error-Code": "RepoNotFound" if token else None,
                "X-Error-Message": "Not for " + token}, b""
        commit = self.refs[repo].get(urllib.parse.unquote(ref))
        if not commit:
            return refusal(404, "RevisionNotFound")
        if call == "revision":
            return 200, {}, json.dumps({
                "id": name, "sha": commit,
                "lastModified": "2023-11-14T22:13:20.000Z",
                "gated": repo in self.gated and "manual"}).encode()
        if call == "tree":
            return self.tree(commit, urllib.parse.unquote(rest), path, query)
        if self.gated.get(repo, token) != token:
            return refusal(403 if token else 401, "GatedRepo")
        data = self.commits[commit].get(urllib.parse.unquote(rest))
        if data is None:
            return refusal(404, "EntryNotFound")
        found = {"X-Repo-Commit": commit, "ETag": '"%s"' % blob_id(data)}
        if redirected and h.command == "HEAD":
            return 200, found, data
        if redirected:
            return self.content(data, wanted)
        if len(data) < LARGE:
            return 307, {**found, "Location": "/api/resolve-cache" + path}, b"."
        return 302, {**found, "X-Linked-Size": len(data),
                     "Location": "%s/%s/%s?Signature=signed%d&%s" % (
                         self.cdn.url, commit, rest, self.signature,
                         wanted)}, b"."

    def tree(self, commit, folder, path, query):
        asked = dict(urllib.parse.parse_qsl(query.lower()))
        deep = self.recursive and asked.get("recursive") == "true"
        prefix, entries = folder + "/" if folder else "", {}
        for name, data in self.commits[commit].items():
            if name.startswith(prefix):
                parts = name[len(prefix):].split("/")
                for i in range(len(parts) if deep else 1):
                    at = prefix + "/".join(parts[:i + 1])
                    entries[at] = data if at == name else None
        if not entries:
            return refusal(404, "EntryNotFound")
        start = int(asked.get("cursor", 0))
        end = asked["cursor"] = start + self.page
        link = '<%s%s?%s>; rel="next"' % (self.link_origin, path,
                                          urllib.parse.urlencode(asked))
        # No order is promised, so the entries of a folder are kept apart.
        page = sorted(entries.items(), key=lambda e: e[0][::-1])[start:end]
        return 200, {"Link": link if end < len(entries) else None}, json.dumps([
            {"type": "directory" if data is None else "file", "path": at,
             "size": len(data or b""), "oid": blob_id(data or b"")}
            for at, data in page]).encode()

    def content(self, data, wanted):
        answer = 200, {}, data
        if wanted:
            first, last = map(int, wanted.removeprefix("bytes=").split("-"))
            answer = 206, {"Content-Range": "bytes %d-%d/%d" % (
                first, last, len(data))}, data[first:last + 1]
        if self.tamper:
            answer = self.tamper.pop(0)(*answer)
        if len(answer[2]) > 1:
            self.sent += len(answer[2])
        return answer
