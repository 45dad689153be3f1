"""The faults that s3proxy.py injects: which requests they match, and how they
change a response body."""

import datetime

import sigv4

CODES = {429: "TooManyRequests", 500: "InternalError", 503: "SlowDown",
         403: "AccessDenied", 404: "NoSuchKey", 412: "PreconditionFailed",
         "clock": "RequestTimeTooSkewed", 301: "PermanentRedirect",
         400: "AuthorizationHeaderMalformed"}
STATUS = {"clock": 403, "region": 400}
MAX_SKEW_S = 900


def header(head, name):
    """The value of the header `name` (lower case) in `head`, or None."""
    low = head.lower()
    at = low.find(b"\r\n" + name + b":")
    if at < 0:
        return None
    at += len(name) + 3
    return head[at:head.index(b"\r\n", at)].strip()


class Rule:
    """One fault (see s3proxy.py), and how many more requests it affects."""

    def __init__(self, spec):
        self.fault = spec["fault"]
        self.kind = spec.get("kind", "get")
        self.key = spec.get("key", "").encode()
        self.left = spec.get("count", -1)
        self.after = spec.get("after", 0)
        self.every = spec.get("every", 1)
        self.ms = spec.get("ms", 0)
        self.status = spec.get("status", STATUS.get(self.fault, 503))
        self.code = spec.get("code", CODES.get(
            self.fault, CODES.get(self.status, "Error")))
        self.at = spec.get("at")
        self.body = spec.get("body")
        self.headers = spec.get("headers", {})
        self.by = spec.get("by", 0)
        self.what = spec.get("what", "").encode()
        self.other = spec.get("with", "").encode()
        self.seconds = spec.get("seconds", 0)
        self.region = spec.get("region")
        self.keys = spec.get("keys")
        self.seen = 0

    def takes(self, kind, path):
        if self.left == 0 or self.kind not in (kind, "any") or \
                self.key not in path:
            return False
        self.seen += 1
        if self.seen <= self.after or (self.seen - self.after) % self.every:
            return False
        if self.left > 0:
            self.left -= 1
        return True

    def date(self):
        """A Date header according to the simulated server clock."""
        when = sigv4.now(self.seconds)
        return when.strftime("Date: %a, %d %b %Y %H:%M:%S GMT\r\n")

    def is_signed_for(self, head):
        """Whether a request is signed for the simulated clock or region."""
        if self.fault == "region":
            parts = sigv4.parts_of(header(head, b"authorization").decode())
            return parts["Credential"].split("/")[2] == self.region
        stamp = header(head, b"x-amz-date").decode()
        wanted = sigv4.now(self.seconds).replace(tzinfo=None)
        reported = datetime.datetime.strptime(stamp, sigv4.STAMP)
        return abs((reported - wanted).total_seconds()) < MAX_SKEW_S

    def fields(self, ranged=False):
        """The extra headers.  As in real storages, a range has no checksum."""
        return "".join("%s: %s\r\n" % h for h in self.headers.items()
                       if not (ranged and h[0].startswith("x-amz-checksum")))


class Body:
    """Applies a fault to the body of one response."""

    def __init__(self, client, rule, length):
        self.client = client
        self.rule = rule
        self.at = rule.at if rule.at is not None else max(length // 2, 0)
        self.passed = 0
        self.kept = None
        self.over = False
        self.tail = b""  # held back: may start the text to be replaced

    def replace(self, data):
        data = (self.tail + data).replace(self.rule.what, self.rule.other)
        cut = max(len(data) - len(self.rule.what) + 1, 0)
        data, self.tail = data[:cut], data[cut:]
        self.client.transport.write(data)

    def send(self, data):
        if self.rule.fault == "replace":
            self.replace(data)
            return
        if self.kept is not None:
            self.kept.append(data)
            return
        intact = self.at - self.passed
        self.passed += len(data)
        if len(data) <= intact:
            self.client.transport.write(data)
            return
        if self.rule.fault == "wrong-length":
            self.client.transport.write(data)
            return
        first, rest = data[:max(intact, 0)], data[max(intact, 0):]
        if self.rule.fault == "wrong-bytes":
            if intact >= 0:  # Corrupt only one byte, and keep the length.
                rest = bytes([rest[0] ^ 0x55]) + rest[1:]
            self.client.transport.write(first + rest)
            return
        self.client.transport.write(first)
        if self.rule.fault == "stall-body":
            self.kept = [rest]
            self.client.state.held.add(self)
        elif not self.over:
            self.over = True
            self.client.cut(hard=self.rule.fault == "reset-body")

    def has_arrived(self):
        """The server has answered the request."""
        return True

    def release(self):
        kept, self.kept = self.kept, None
        self.at = 1 << 62
        for data in kept:
            self.client.transport.write(data)
        if self.over:
            self.client.body = None
            self.client.next_request()
        if self.client.server is None:
            self.client.transport.close()
