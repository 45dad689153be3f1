"""The connections of s3proxy.py, which relay and count HTTP requests."""

import asyncio
import collections
import math
import socket
import struct

import sigv4
from s3proxy_faults import Body, header

SUBRESOURCES = (b"acl", b"location", b"uploads", b"uploadId", b"versioning",
                b"tagging", b"policy", b"cors", b"lifecycle")
HIGH_WATER = 4 << 20
LOG_LENGTH = 200000
REASONS = {301: "Moved Permanently", 307: "Temporary Redirect",
           400: "Bad Request", 403: "Forbidden", 404: "Not Found",
           412: "Precondition Failed", 416: "Range Not Satisfiable",
           429: "Too Many Requests", 500: "Internal Server Error",
           503: "Service Unavailable"}


def kind_of(method, target):
    """The kind of a request, and the path it is for."""
    path, _, query = target.partition(b"?")
    if method == b"HEAD":
        return "head", path
    if method == b"GET":
        names = [p.partition(b"=")[0] for p in query.split(b"&")]
        if any(n in SUBRESOURCES for n in names):
            return "other", path
        slash = path.find(b"/", 1)
        if 0 < slash < len(path) - 1:
            return "get", path
        return ("list" if len(path) > 1 else "other"), path
    return {b"PUT": "put", b"POST": "post",
            b"DELETE": "delete"}.get(method, "other"), path


class State:
    """The fault rules and counters that all connections share."""

    def __init__(self, upstream, storage):
        self.upstream = upstream
        self.storage = storage
        self.redirect = None  # (the server's data b":PORT/", the proxy's)
        self.rules = []
        self.held = set()  # Client or Body: has_arrived() and release()
        self.reset()

    def reset(self):
        self.requests = collections.Counter()
        self.bytes = collections.Counter()
        self.status = collections.Counter()
        self.injected = collections.Counter()
        self.log = collections.deque(maxlen=LOG_LENGTH)
        self.sources = collections.Counter()  # by the client's address
        self.keys = set()  # the objects that GETs have requested
        self.copies = 0  # puts that are server-side copies

    def kind_of(self, method, target, head):
        if not self.storage:
            return kind_of(method, target)
        return self.storage.kind_of(
            *(b.decode("latin-1") for b in (method, target, head))), target

    def pick(self, kind, path):
        for r in self.rules:
            if r.takes(kind, path):
                self.injected[r.fault] += 1
                return r
        return None

    def release(self):
        held, self.held = self.held, set()
        for h in held:
            h.release()
        return len(held)

    def counts(self):
        return {"requests": self.requests, "bytes": self.bytes,
                "status": self.status, "injected": self.injected,
                "objects": len(self.keys),
                "held": sum(h.has_arrived() for h in self.held),
                "copies": self.copies, "sources": self.sources}


class Server(asyncio.Protocol):
    """The connection to the S3 server that belongs to one Client."""

    def __init__(self, client):
        self.client = client
        self.transport = None
        self.head = b""
        self.left = 0  # bytes of the body; -1: until the end of the stream
        self.chunks = None
        self.waiting = False  # for a response

    def connection_made(self, transport):
        self.transport = transport
        transport.set_write_buffer_limits(HIGH_WATER)

    def connection_lost(self, exc):
        self.client.server_lost()

    def pause_writing(self):
        self.client.transport.pause_reading()

    def resume_writing(self):
        self.client.transport.resume_reading()

    def data_received(self, data):
        while data:
            if not self.waiting:
                self.transport.abort()
                return
            if self.left or self.chunks:
                data = self.on_body(data)
            else:
                data = self.on_head(data)

    def on_head(self, data):
        self.head += data
        end = self.head.find(b"\r\n\r\n")
        if end < 0:
            return b""
        head, rest = self.head[:end + 4], self.head[end + 4:]
        self.head = b""
        status = int(head[9:12])
        if status < 200:  # 100 Continue
            self.client.send(head, 0)
            return rest
        length = header(head, b"content-length")
        if self.client.method == b"HEAD" or status in (204, 304):
            self.left = 0
        elif length is not None:
            self.left = int(length)
        elif is_chunked(head):
            self.chunks = Chunks()
        else:
            self.left = -1
        self.client.on_response(status, head, self.left)
        if not self.left and not self.chunks:
            self.ended()
        return rest

    def on_body(self, data):
        if self.chunks:
            used, end = self.chunks.feed(data)
            self.client.send(data[:used], used)
            if end:
                self.chunks = None
                self.ended()
            return data[used:]
        if self.left < 0:
            self.client.send(data, len(data))
            return b""
        rest = data[self.left:]
        if rest:
            data = data[:self.left]
        self.left -= len(data)
        self.client.send(data, len(data))
        if not self.left:
            self.ended()
        return rest

    def ended(self):
        self.waiting = False
        self.client.on_response_end()


def is_chunked(head):
    return (header(head, b"transfer-encoding") or b"").lower() == b"chunked"


class Chunks:
    """Finds the end of a chunked body."""

    def __init__(self):
        self.line = b""
        self.left = 0
        self.trailer = False

    def feed(self, data):
        """How many bytes of `data` belong to the body; whether it ended."""
        at = 0
        while at < len(data):
            if self.left:
                n = min(self.left, len(data) - at)
                self.left -= n
                at += n
                continue
            nl = data.find(b"\n", at)
            if nl < 0:
                self.line += data[at:]
                return len(data), False
            line = (self.line + data[at:nl]).strip()
            self.line = b""
            at = nl + 1
            if self.trailer:
                if not line:
                    return at, True
            elif line:
                self.left = int(line.split(b";")[0], 16)
                if self.left:
                    self.left += 2
                else:
                    self.trailer = True
        return at, False


class Client(asyncio.Protocol):
    """A client's connection, which handles one request at a time."""

    def __init__(self, state, upstream=None):
        self.state = state
        self.upstream = upstream  # overrides state.upstream
        self.method = None
        self.transport = None
        self.source = None
        self.server = None
        self.connecting = False
        self.buffer = b""
        self.body_left = 0  # of the request; infinite while `chunks` go on
        self.chunks = None
        self.busy = False
        self.lingering = False  # discards input until the client closes
        self.kind = "other"
        self.entry = None  # the current request's entry in state.log
        self.rule = None
        self.body = None
        self.kept = None  # the headers of a delayed or stalled request
        self.to_send = []

    def connection_made(self, transport):
        self.transport = transport
        self.source = (transport.get_extra_info("peername") or ["gone"])[0]
        transport.set_write_buffer_limits(HIGH_WATER)

    def connection_lost(self, exc):
        self.state.held.discard(self)
        self.state.held.discard(self.body)
        if self.server and self.server.transport:
            self.server.transport.abort()
        self.server = None

    def pause_writing(self):
        if self.server and self.server.transport:
            self.server.transport.pause_reading()

    def resume_writing(self):
        if self.server and self.server.transport:
            self.server.transport.resume_reading()

    def data_received(self, data):
        if self.lingering:
            return
        if self.body_left and not self.kept:
            n = self.take_body(data)
            self.forward(data[:n])
            data = data[n:]
        self.buffer += data
        self.next_request()

    def take_body(self, data):
        """Returns how many bytes of `data` belong to the request's body."""
        if not self.chunks:
            n = min(self.body_left, len(data))
            self.body_left -= n
            return n
        n, has_ended = self.chunks.feed(data)
        if has_ended:
            self.chunks, self.body_left = None, 0
        return n

    def next_request(self):
        if self.busy or self.body_left or not self.buffer:
            return
        end = self.buffer.find(b"\r\n\r\n")
        if end < 0:
            return
        head, self.buffer = self.buffer[:end + 4], self.buffer[end + 4:]
        method, target, _ = head[:head.index(b"\r\n")].split(b" ", 2)
        self.method = method
        self.kind, path = self.state.kind_of(method, target, head)
        length = header(head, b"content-length") if method != b"GET" else None
        self.chunks = Chunks() if is_chunked(head) else None
        self.body_left = math.inf if self.chunks else int(length or 0)
        self.busy = True
        self.state.requests[self.kind] += 1
        self.state.sources[self.source] += 1
        if self.kind == "put" and header(head, b"x-amz-copy-source"):
            self.state.copies += 1
        if self.kind == "get":
            self.state.keys.add(path)
        self.entry = [self.kind, target.decode("latin-1"),
                      (header(head, b"range") or b"").decode(), 0, 0]
        self.state.log.append(self.entry)
        rule = self.state.rules and self.state.pick(self.kind, path)
        if rule and self.act(rule, head):
            return
        self.start(head)

    def act(self, rule, head):
        """Injects a fault that precedes the response.  Returns False if the
        request should be forwarded now."""
        if rule.fault == "reset":
            self.cut(hard=True)
        elif rule.fault == "status":
            self.refuse(rule, head)
        elif rule.fault in ("clock", "region"):
            return self.pretend(rule, head)
        elif rule.fault == "latency":
            self.kept = head
            asyncio.get_running_loop().call_later(rule.ms / 1000,
                                                  self.release)
        elif rule.fault == "stall":
            self.kept = head
            self.state.held.add(self)
        else:
            self.rule = rule
            return False
        return True

    def has_arrived(self):
        """Whether the client has sent all of the stalled request."""
        if self.chunks:
            return Chunks().feed(self.buffer)[1]
        return len(self.buffer) >= self.body_left

    def release(self):
        head, self.kept = self.kept, None
        if not self.transport.is_closing():
            self.start(head)

    def pretend(self, rule, head):
        """Simulates a server in another region or with a skewed clock."""
        if rule.is_signed_for(head):
            self.start(sigv4.sign_again(head, *rule.keys))
            return True
        more = rule.date()
        if rule.fault == "region":
            more = "x-amz-bucket-region: %s\r\n" % rule.region
        self.refuse(rule, head, more)
        return True

    def refuse(self, rule, head, more=""):
        region = "<Region>%s</Region>" % rule.region if rule.region else ""
        xml = ('<?xml version="1.0" encoding="UTF-8"?><Error><Code>%s</Code>'
               "<Message>injected</Message>%s<RequestId>0</RequestId></Error>"
               % (rule.code, region)).encode()
        if rule.body is None:
            more = "Content-Type: application/xml\r\n" + more
        else:
            xml = rule.body.encode()
        ends = (header(head, b"connection") or b"").lower() == b"close"
        close = "Connection: close\r\n" if self.body_left or ends else ""
        head = ("HTTP/1.1 %d %s\r\n%s%sContent-Length: %d\r\n\r\n" %
                (rule.status, REASONS.get(rule.status, "Injected"),
                 more + rule.fields(), close, len(xml))).encode()
        self.state.status[str(rule.status)] += 1
        self.entry[3] = rule.status
        self.transport.write(head + (b"" if self.method == b"HEAD" else xml))
        if close:
            # Closing with unread input would reset the connection, and the
            # client could lose the reply.  Real servers linger too.
            self.lingering = True
            self.transport.write_eof()
        else:
            self.busy = False
            self.next_request()

    def start(self, head):
        n = self.take_body(self.buffer)
        data, self.buffer = head + self.buffer[:n], self.buffer[n:]
        self.forward(data)
        if self.server:
            self.server.waiting = True

    def forward(self, data):
        if self.server and self.server.transport:
            self.server.transport.write(data)
            return
        self.to_send.append(data)
        if not self.connecting:
            self.connecting = True
            asyncio.ensure_future(self.connect())

    async def connect(self):
        try:
            _, server = await asyncio.get_running_loop().create_connection(
                lambda: Server(self), *(self.upstream or self.state.upstream))
        except OSError:
            self.cut(hard=True)
            return
        if self.transport.is_closing():
            server.transport.abort()
            return
        self.server = server
        server.waiting = True
        server.transport.write(b"".join(self.to_send))
        self.to_send = []

    def on_response(self, status, head, length):
        self.state.status[str(status)] += 1
        self.entry[3] = status
        self.transport.write(self.changed(head))
        if self.rule:
            self.body = Body(self, self.rule, length)
            self.rule = None

    def changed(self, head):
        """The headers of a forwarded response, after faults and redirects."""
        if self.state.redirect:
            head = head.replace(*self.state.redirect)
        if not self.rule:
            return head
        more = self.rule.fields(ranged=bool(self.entry[2]))
        head = head[:-2] + more.encode() + b"\r\n"
        length = header(head, b"content-length")
        if self.rule.fault != "wrong-length" or length is None:
            return head
        at = head.index(length, head.lower().index(b"content-length:"))
        return (head[:at] + b"%d" % (int(length) + self.rule.by) +
                head[at + len(length):])

    def send(self, data, counted):
        self.state.bytes[self.kind] += counted
        self.entry[4] += counted
        if self.body:
            self.body.send(data)
        else:
            self.transport.write(data)

    def on_response_end(self):
        self.busy = False
        if self.body:
            self.body.over = True
            if self.body.kept is not None:
                return
            self.transport.write(self.body.tail)
            self.body = None
        self.next_request()

    def server_lost(self):
        """The server closed: close too, once the client has the whole body."""
        self.server = None
        if self.lingering or self.body and self.body.kept is not None:
            return
        if not self.transport.is_closing():
            self.transport.close()

    def cut(self, hard):
        if hard:
            sock = self.transport.get_extra_info("socket")
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                            struct.pack("ii", 1, 0))
            self.transport.abort()
        else:
            self.transport.close()
