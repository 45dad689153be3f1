#!/usr/bin/python3
"""A proxy in front of an S3 server: counts requests, injects faults.

As a program it serves until it is told to end, and prints one line:

    s3proxy.py --upstream HOST:PORT [--listen HOST:PORT] [--control HOST:PORT]
    ready PORT CONTROLPORT

`S3Proxy` starts that program and talks to its control port.  Requests pass
unchanged, Host too, so that signatures still verify; a client's connection has
one of its own to the server.  Where nothing is injected the proxy looks at
heads only and passes bodies on as they come.

Kinds of request: get (of an object), head, list, put, post, delete, other.
Bytes are those of response bodies sent to the client.

With --storage NAME the server is one of storages/, which tells the kinds, and
`key` is looked for in the query too.  With --data-port a second port stands
before that one of the server, and redirects to it are rewritten.

A fault is a dict; the first that matches a request is used:
    fault   latency | status | stall | reset | reset-body | short-body |
            stall-body | wrong-bytes | wrong-length | replace | clock | region
    kind    of request, default get; "any"
    key     a substring of the path, default any
    count   how many requests, default no end
    after   how many matching requests are let through first, default 0
    every   only each Nth of the matching requests, default 1
    ms      for latency
    status, code      for status, default 503 SlowDown
    body    for status, instead of S3's document
    headers   of the answer, {name: value}: for status instead of the server's,
            for what passes in addition, but checksums not to a range
    at      how many bytes of the body pass first, default half of them
    by      how much is added to Content-Length, for wrong-length
    what, with   texts of one length, for replace: in the body, the one by the
            other
    seconds   how far ahead the clock of the server is, for clock: who signs
            with another is refused, and who signs with it served
    region   where the bucket is, for region: alike; `status` says how it is
            refused, 301 or 400
    keys    [access key, secret key] of the server, for clock and region
"""

import argparse
import asyncio
import http.client
import json
import os
import signal
import subprocess
import sys

from process import keep_freed_memory, tied
from s3proxy_faults import Rule
from s3proxy_relay import Client, State


async def control(state, reader, writer):
    """One request on the control port."""
    try:
        line = (await reader.readline()).split()
        length = 0
        while True:
            h = await reader.readline()
            if h in (b"\r\n", b""):
                break
            if h.lower().startswith(b"content-length:"):
                length = int(h.split(b":")[1])
        body = await reader.readexactly(length)
        answer = command(state, b" ".join(line[:2]).decode(), body)
        status = b"200 OK" if answer is not None else b"404 Not Found"
        data = json.dumps(answer).encode()
        writer.write(b"HTTP/1.1 %s\r\nContent-Type: application/json\r\n"
                     b"Content-Length: %d\r\nConnection: close\r\n\r\n%s" %
                     (status, len(data), data))
        await writer.drain()
    finally:
        writer.close()


def command(state, what, body):
    if what == "GET /counts":
        return state.counts()
    if what == "POST /reset":
        counts = state.counts()
        state.reset()
        return counts
    if what == "GET /log":
        return list(state.log)
    if what == "POST /faults":
        state.rules = [Rule(r) for r in json.loads(body)]
        return len(state.rules)
    if what == "POST /release":
        return state.release()
    if what == "POST /upstream":
        host, _, port = json.loads(body).rpartition(":")
        state.upstream = (host, int(port))
        return True
    return None


def address(text):
    host, _, port = text.rpartition(":")
    return host, int(port)


async def serve(args):
    storage = None
    if args.storage:
        import storages  # It imports this module.
        storage = storages.find_all()[args.storage]
    state = State(address(args.upstream), storage)
    loop = asyncio.get_running_loop()
    if args.data_port:
        second = await loop.create_server(
            lambda: Client(state, (state.upstream[0], args.data_port)),
            "127.0.0.1", 0, backlog=1024)
        state.redirect = (b":%d/" % args.data_port,
                          b":%d/" % second.sockets[0].getsockname()[1])
    data = await loop.create_server(lambda: Client(state),
                                    *address(args.listen), backlog=1024)
    ctl = await asyncio.start_server(lambda r, w: control(state, r, w),
                                     *address(args.control))
    print("ready", data.sockets[0].getsockname()[1],
          ctl.sockets[0].getsockname()[1], flush=True)
    stop = asyncio.Event()
    for s in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(s, stop.set)
    await stop.wait()


def main():
    p = argparse.ArgumentParser(description="counting S3 proxy")
    p.add_argument("--upstream", required=True)
    p.add_argument("--listen", default="127.0.0.1:0")
    p.add_argument("--control", default="127.0.0.1:0")
    p.add_argument("--storage")
    p.add_argument("--data-port", type=int)
    keep_freed_memory()
    asyncio.run(serve(p.parse_args()))


# What follows is for the programs that start the proxy.

class S3Proxy:
    """A proxy in a process of its own."""

    def __init__(self, upstream, keep=False, log=None, host="127.0.0.1",
                 more=()):
        self.upstream = upstream
        err = open(log, "ab") if log else None
        argv = [sys.executable, os.path.abspath(__file__), "--upstream",
                upstream.replace("http://", ""), "--listen", host + ":0", *more]
        self.process = subprocess.Popen(
            argv if keep else tied(argv), stdout=subprocess.PIPE, stderr=err,
            stdin=subprocess.DEVNULL, start_new_session=keep)
        if err:
            err.close()
        words = self.process.stdout.readline().split()
        if len(words) != 3:
            raise RuntimeError("s3proxy did not start")
        self.port, self.control_port = int(words[1]), int(words[2])
        self.endpoint = "http://%s:%d" % (host, self.port)
        self.pid = self.process.pid

    def ask(self, method, path, body=None):
        c = http.client.HTTPConnection("127.0.0.1", self.control_port,
                                       timeout=30)
        try:
            c.request(method, path,
                      json.dumps(body) if body is not None else None)
            r = c.getresponse()
            text = r.read()
            if r.status != 200:
                raise RuntimeError("s3proxy: %s %s: %d" %
                                   (method, path, r.status))
            return json.loads(text)
        finally:
            c.close()

    def counts(self):
        """{"requests": {kind: n}, "bytes": …, "status": …, "injected": …,
        "objects": how many different ones were got, "held": n}"""
        return self.ask("GET", "/counts")

    def gets(self):
        return self.counts()["requests"].get("get", 0)

    def held(self):
        """The number of stalled requests that have arrived with their whole
        body.  After release(), they reach the server even if their client has
        been stopped.  A stalled request gets no "100 Continue"."""
        return self.counts()["held"]

    def reset(self):
        """Starts to count anew; what was counted so far."""
        return self.ask("POST", "/reset")

    def log(self, kind=None):
        """[[kind, target, range, status, bytes], …], oldest first."""
        return [e for e in self.ask("GET", "/log") if kind in (None, e[0])]

    def inject(self, *faults):
        self.ask("POST", "/faults", list(faults))

    def clear(self):
        """No faults any more; what is held goes on."""
        self.ask("POST", "/faults", [])
        return self.ask("POST", "/release")

    def release(self):
        return self.ask("POST", "/release")

    def close(self):
        self.process.terminate()
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        self.process.stdout.close()


if __name__ == "__main__":
    main()
