"""A fake bucket for listings, fast: the objects p/0000000 and on, as many as it
is told, or t/00000/image-000000.png and on, a thousand in a directory.  Nothing
of it can be read."""

import http.server
import random
import threading
import urllib.parse

A_DIR = 1000  # below t/
ROW = ("<Contents><Key>%s</Key><Size>%d</Size><ETag>&quot;%032x&quot;"
       "</ETag><LastModified>2026-11-23T05:00:00.000Z</LastModified>"
       "</Contents>")
PREFIX = "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>"
MORE = ("<IsTruncated>true</IsTruncated><NextContinuationToken>%d"
        "</NextContinuationToken>")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        server = self.server
        server.requests += 1
        query = urllib.parse.parse_qs(self.path.partition("?")[2])
        prefix = query.get("prefix", [""])[0]
        if prefix == "p/":
            self.answer(200, self.page(query, server.n, lambda i: ROW % (
                "p/%07d%s" % (i, server.suffix), 1, i)))
        elif prefix == "t/" and "delimiter" in query:
            self.answer(200, self.page(query, server.n // A_DIR,
                                       lambda i: PREFIX % ("t/%05d/" % i)))
        elif prefix.startswith("t/"):
            self.answer(200, self.page_of_tree(query, prefix))
        elif prefix == "" and "delimiter" in query:
            self.answer(200, PREFIX % "p/" + PREFIX % "t/")
        else:
            self.answer(200, "")

    def do_HEAD(self):
        self.server.requests += 1
        self.answer(404, None)

    def page_of_tree(self, query, prefix):
        """The files of one directory, or of all that begin with `prefix`."""
        dirs = [prefix]
        if prefix.count("/") == 1:
            names = ("t/%05d/" % i for i in range(self.server.n // A_DIR))
            dirs = [name for name in names if name.startswith(prefix)]
        return self.page(query, len(dirs) * A_DIR, lambda i: ROW % (
            "%simage-%06d.png%s" % (dirs[i // A_DIR], i % A_DIR,
                                    self.server.suffix),
            100000 + i % A_DIR, random.getrandbits(128)))

    @staticmethod
    def page(query, n, row):
        """Of `n` rows, each made by row(number)."""
        first = int(query.get("continuation-token", ["0"])[0])
        last = min(first + int(query["max-keys"][0]), n)
        rows = "".join([row(i) for i in range(first, last)])
        return rows if last == n else MORE % last + rows

    def answer(self, status, xml):
        body = b"" if xml is None else (
            "<ListBucketResult>%s</ListBucketResult>" % xml).encode()
        self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" %
                         (status, len(body), body))

    def log_message(self, *args):
        pass


class Pages(http.server.ThreadingHTTPServer):
    daemon_threads = True

    def __init__(self, n=0, suffix=""):
        super().__init__(("127.0.0.1", 0), Handler)
        self.n = n
        self.suffix = suffix  # of the names of files
        self.requests = 0
        self.endpoint = "http://127.0.0.1:%d" % self.server_port
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()
