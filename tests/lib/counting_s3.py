"""amazon_s3.py for buckets with many keys.  It counts what each request costs.

    with CountingS3() as s3:
        s3.fill({"data/0.jpg": b"x"})
        ...
        assert s3.costs["LIST"] <= 3
"""

import bisect
import collections
import urllib.parse

from amazon_s3 import AmazonS3, Object, document, iso_time, xml

VERBS = {"list": "LIST", "head": "HEAD", "get": "GET", "put": "PUT",
         "copy": "PUT", "delete": "DELETE", "delete_many": "DELETE"}
COSTS = ("LIST", "HEAD", "GET", "PUT", "DELETE", "other", "names", "bytes")
FILLED_AT = 1700000000
LAST_CHARACTER = "\U0010ffff"


class CountingS3(AmazonS3):
    def __init__(self):
        super().__init__()
        self.costs = collections.Counter()
        self.sorted = []
        self.changed = self.index

    def fill(self, objects):
        """Replaces all objects.  Equal contents have equal versions."""
        kinds = {data: Object(data, '"%032x"' % i, FILLED_AT, {})
                 for i, data in enumerate(dict.fromkeys(objects.values()))}
        with self.lock:
            self.objects = {key: kinds[data] for key, data in objects.items()}
            self.sorted = sorted(objects)

    def index(self, key):
        at = bisect.bisect_left(self.sorted, key)
        listed = self.sorted[at:at + 1] == [key]
        self.sorted[at:at + listed] = [key] if key in self.objects else []

    def answer(self, q):
        sent = len(q.body)
        reply = super().answer(q)
        with self.lock:
            self.costs[VERBS.get(q.operation, "other")] += 1
            if q.operation in ("put", "part"):
                self.costs["bytes"] += sent
            if q.operation == "get" and reply.status < 300:
                self.costs["bytes"] += len(reply.body)
        return reply

    def entries(self, prefix, delimiter, after):
        """Yields (name, object), or (common prefix, None)."""
        keys = self.sorted
        at = max(bisect.bisect_left(keys, prefix), bisect.bisect(keys, after))
        while at < len(keys) and keys[at].startswith(prefix):
            cut = keys[at].find(delimiter, len(prefix)) if delimiter else -1
            if cut < 0:
                yield keys[at], self.objects[keys[at]]
                at += 1
                continue
            name = keys[at][:cut + 1]
            if name != after:
                yield name, None
            at = bisect.bisect(keys, name + LAST_CHARACTER)

    def serve_list(self, q):
        quote = urllib.parse.quote if "encoding-type" in q.query else str
        limit = min(int(q.query.get("max-keys", 1000)), 1000)
        entries = self.entries(
            q.query.get("prefix", ""), q.query.get("delimiter"),
            bytes.fromhex(q.query.get("continuation-token", "")).decode() or
            q.query.get("start-after", ""))
        page = [entry for _, entry in zip(range(limit), entries)]
        texts = {"KeyCount": len(page), "IsTruncated": "false"}
        if "encoding-type" in q.query:
            texts["EncodingType"] = "url"
        if next(entries, None):
            texts.update(IsTruncated="true",
                         NextContinuationToken=page[-1][0].encode().hex())
        self.costs["names"] += len(page)
        return document("ListBucketResult", *(
            xml("Contents", Key=quote(name), ETag=o.etag, Size=len(o.data),
                LastModified=iso_time(o.modified)) for name, o in page if o), *(
            xml("CommonPrefixes", Prefix=quote(name))
            for name, o in page if not o), **texts)
