"""Fakes of the Azure services that the Azurite emulator lacks: the token
issuers and a storage account with a hierarchical namespace.  They listen on
127.0.0.1."""

import base64
import http.server
import json
import re
import threading
import time
import urllib.parse
import zlib
from xml.sax.saxutils import escape

DATE = "Tue, 01 Sep 2020 10:00:00 GMT"
RESOURCE = "https://storage.azure.com/"
TENANT, CLIENT, SECRET = "our-tenant", "our-client", "s3cr3t~of+the&client"


def refusal(status, code):
    return (status, {"x-ms-error-code": code},
            "<Error><Code>%s</Code></Error>" % code)


def etag(body):
    return "0x8D%X" % zlib.crc32(body)


def blob_row(key, body):
    """One entry of a listing.  A body of None stands for a directory."""
    element, end, kind = (("BlobPrefix", "/", "directory") if body is None
                          else ("Blob", "", "file"))
    name = "<Name>" + escape(key + end)
    if "\ufffe" in key or "\uffff" in key:
        name = '<Name Encoded="true">' + urllib.parse.quote(key + end, safe="")
    return ("<{0}>{1}</Name><Properties><Last-Modified>{2}"
            "</Last-Modified><Etag>{3}</Etag><ResourceType>{4}</ResourceType>"
            "<Content-Length>{5}</Content-Length></Properties></{0}>").format(
                element, name, DATE, etag(body or b""), kind, len(body or b""))


def listing(query, names, row, most=5000):
    """The page of `names` that the query asks for."""
    start = int(query.get("marker", "2!0")[2:])
    end = start + min(int(query["maxresults"]), most)
    return 200, {}, (
        "\ufeff<EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker>"
        "</EnumerationResults>" % ("".join(map(row, names[start:end])),
                                   "2!%d" % end if end < len(names) else ""))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        if self.command == "POST":
            query = self.rfile.read(
                int(self.headers["Content-Length"])).decode()
        status, fields, body = self.server.answer(
            self, urllib.parse.unquote(path),
            dict(urllib.parse.parse_qsl(query)))
        body = body if isinstance(body, bytes) else body.encode()
        head = "HTTP/1.0 %d -\r\nContent-Length: %d\r\n%s\r\n" % (
            status, len(body),
            "".join("%s: %s\r\n" % f for f in fields.items()))
        self.wfile.write(head.encode() + body * (self.command != "HEAD"))

    do_HEAD = do_POST = do_PUT = do_DELETE = do_GET


class Fake(http.server.ThreadingHTTPServer):
    """An HTTP server that runs inside a `with` block.  A subclass implements
    answer()."""

    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = "http://127.0.0.1:%d" % self.server_port

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.02,),
                         daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Issuer(Fake):
    """Microsoft Entra ID and the managed identity endpoints.  Each requires its
    exact parameters.  Azurite checks the claims of the issued tokens."""

    def __init__(self):
        super().__init__()
        self.assertion = "the.pods.token"
        self.earlier = None  # An older assertion that is still accepted.
        self.shown = []  # The assertions that clients have sent.
        self.issued = []
        self.stale = 0  # Number of following tokens to issue already expired.
        self.life_s = 3600  # `expires_in` of replies, regardless of the token.

    def is_right(self, request, path, given):
        if request.command == "GET":
            field, value, version, client = {
                "/metadata/identity/oauth2/token":
                    ("Metadata", "true", "2018-02-01", "client_id"),
                "/app": ("X-IDENTITY-HEADER", SECRET, "2019-08-01",
                         "client_id"),
                "/ml": ("secret", SECRET, "2017-09-01", "clientid")}[path]
            return (request.headers[field] == value and
                    given.pop(client, CLIENT) == CLIENT and
                    given == {"api-version": version, "resource": RESOURCE})
        wanted = {"/%s/oauth2/token" % TENANT: {"resource": RESOURCE},
                  "/%s/oauth2/v2.0/token" % TENANT:
                      {"scope": RESOURCE + ".default"}}.get(path, {})
        wanted.update(grant_type="client_credentials", client_id=CLIENT)
        shown = given.get("client_assertion")
        self.shown.append(shown)
        return given in ({**wanted, "client_secret": SECRET}, {
            **wanted, "client_assertion":
                shown if shown and shown == self.earlier else self.assertion,
            "client_assertion_type":
                "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"})

    def answer(self, request, path, given):
        if not self.is_right(request, path, given):
            return 401, {}, json.dumps({"error": "invalid_client",
                                        "error_description": str(given)})
        now = int(time.time())
        claims = {"aud": RESOURCE,
                  "iss": "https://sts.windows.net/%s/" % TENANT,
                  "iat": now - 60, "nbf": now - 60, "jti": len(self.issued),
                  "exp": now - 30 if self.stale else now + 3600}
        self.stale = max(0, self.stale - 1)
        token = ".".join(
            base64.urlsafe_b64encode(json.dumps(part).encode()).decode().strip(
                "=") for part in ({"alg": "RS256"}, claims, "signature"))
        self.issued.append(token)
        life = self.life_s if "v2.0" in path else str(self.life_s)
        return 200, {}, json.dumps({"access_token": token, "expires_in": life})


class Hierarchy(Fake):
    """The Blob service of one public container in a hierarchical account.

    `paths` maps each file to its bytes and each directory to None.  Listing
    pages are as awkward as the API allows: short, empty, or repeating a
    directory."""

    def __init__(self, paths):
        super().__init__()
        self.paths = paths

    def list(self, query):
        prefix = query.get("prefix", "")
        if any(prefix.startswith(key + "/") and body is not None
               for key, body in self.paths.items()):
            return refusal(400, "InvalidUri")
        keys = [None, None]
        for key, body in sorted(self.paths.items()):
            if key.startswith(prefix) and "/" not in key[len(prefix):]:
                keys += [key] * (3 if body is None else 1)
        return listing(
            query, keys if keys[2:] else [],
            lambda key: blob_row(key, self.paths[key]) if key else "", most=2)

    def answer(self, request, path, query):
        if re.search("[\0-\x1f\ufffd]", path + query.get("prefix", "")):
            return refusal(400, "InvalidUri")
        if query.get("comp") == "list":
            return self.list(query)
        key = "/".join(name.rstrip(".")
                       for name in re.split(r"[/\\]", path)[2:])
        if key not in self.paths:
            return refusal(404, "BlobNotFound")
        body = self.paths[key] or b""
        fields = {"ETag": '"%s"' % etag(body), "Last-Modified": DATE,
                  "x-ms-resource-type":
                      "directory" if self.paths[key] is None else "file"}
        if request.command == "HEAD":
            return 200, fields, body
        first, last = map(int, re.findall(r"\d+", request.headers["Range"]))
        fields["Content-Range"] = "bytes %d-%d/%d" % (
            first, min(last, len(body) - 1), len(body))
        return 206, fields, body[first:last + 1]
