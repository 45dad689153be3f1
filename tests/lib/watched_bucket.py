"""A bucket whose state a test can check after every single change."""

import contextlib
import http.client
import http.server
import re
import socketserver
import threading
import time
import typing
import urllib.parse


class Span(typing.NamedTuple):
    request: str
    begin: float
    end: float


class Relay(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def handle(self):
        with contextlib.suppress(ConnectionError):  # Clients get killed.
            super().handle()

    def relay(self):
        bucket, begin = self.server.bucket, time.monotonic()
        size = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(size)
        if len(body) < size or bucket.drops(self.command, self.path, body):
            self.close_connection = True
            return
        time.sleep(bucket.delay_s(self.path))
        with bucket.lock:
            response, data = bucket.request(self.command, self.path, body,
                                            self.headers)
            if self.command not in ("GET", "HEAD") and response.status < 300:
                bucket.changed(self.requestline)
            bucket.spans.append(Span(self.requestline, begin, time.monotonic()))
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() == "transfer-encoding":
                self.send_header("Content-Length", len(data))
            else:
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = relay


class Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


class WatchedBucket:
    """A proxy for a new bucket of an S3 server.  It passes on one request at
    a time, and calls `check()` after each change."""

    def __init__(self, s3_server, name):
        self.port, self.name = s3_server.port, name
        self.lock = threading.RLock()
        self.check = lambda: None
        self.history = []  # the request lines of all changes
        self.spans = []  # of all requests, ordered by their ends
        self.delay_s = lambda path: 0
        self.violations = []
        self.hold(lambda path, body: False)
        self.create()
        self.server = Server(("127.0.0.1", 0), Relay)
        self.server.bucket = self
        self.endpoint = "http://%s:%d" % self.server.server_address
        threading.Thread(target=self.server.serve_forever, args=(0.1,),
                         daemon=True).start()

    def create(self):
        self.request("PUT", "/" + self.name)

    def close(self):
        self.drop_held()
        self.server.shutdown()
        self.server.server_close()

    def request(self, method, path, body=None, headers=()):
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        with contextlib.closing(connection):
            connection.request(method, path, body, dict(headers))
            response = connection.getresponse()
            return response, response.read()

    def get(self, key):
        """The object's content, or None."""
        response, data = self.request(
            "GET", "/%s/%s" % (self.name, urllib.parse.quote(key)))
        return data if response.status == 200 else None

    def keys(self, prefix=""):
        _, data = self.request(
            "GET", "/%s?list-type=2&prefix=%s" % (self.name, prefix))
        return re.findall("<Key>(.*?)</Key>", data.decode())

    def changed(self, request):
        self.history.append(request)
        try:
            self.check()
        except Exception as e:
            self.violations.append("%r, after:\n%s" % (
                e, "\n".join(self.history[-25:])))

    def assert_no_violation(self):
        with self.lock:
            assert not self.violations, self.violations[0]

    def hold(self, matches):
        """Holds the uploads for which matches(path, body) is true."""
        self.held = []
        self.holding = matches, threading.Event()

    def drop_held(self):
        """Resets the held uploads, and lets further ones pass."""
        self.holding[1].set()

    def drops(self, method, path, body):
        matches, ended = self.holding
        if method != "PUT" or ended.is_set() or not matches(path, body):
            return False
        self.held.append(path)
        return ended.wait()
