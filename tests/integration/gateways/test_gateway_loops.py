"""The gateways spread their connections over several event loops, which behave
like one gateway."""

import concurrent.futures
import contextlib
import glob
import http.client
import json
import os
import signal

import pytest

import quorum
import s3_gateway
from acached import wait_for
from fileio import MIB

LOOPS = 4


@pytest.fixture(scope="module")
def gateway(program):
    yield from s3_gateway.serve(program, "--set", "api.webhdfs=0",
                                "--set", "api.loops=%d" % LOOPS)


def send(connection, method, target, headers=None, body=None):
    connection.request(method, target, body, headers or {})
    reply = connection.getresponse()
    return s3_gateway.Answer(reply.status, reply.headers, reply.read())


def open_sockets(address):
    """How many accepted connections the gateway has not closed yet."""
    port = ":%04X" % int(address.rpartition(":")[2])
    with open("/proc/net/tcp") as f:
        rows = [line.split() for line in f][1:]
    return sum(r[1].endswith(port) and r[3] in ("01", "08") for r in rows)


@contextlib.contextmanager
def one_for_each_loop(gateway, listener="api.s3", source="127.0.0.1"):
    address = gateway.cluster.ready[listener]
    wait_for("earlier connections are closed",
             lambda: not open_sockets(address))
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(contextlib.closing(
            http.client.HTTPConnection(address, timeout=60,
                                       source_address=(source, 0))))
            for _ in range(LOOPS)]
        for c in connections:
            send(c, "GET", "/")
        yield connections


def s3(gateway, connection, method, target, body=b"", user=None):
    return send(connection, method, target,
                gateway.sign(method, target, body=body, user=user), body)


def webhdfs(connection, method, path, op, **arguments):
    query = "".join("&%s=%s" % a for a in arguments.items())
    return send(connection, method, "/webhdfs/v1%s?op=%s%s" % (path, op, query))


def bytes_read_by_thread(gateway):
    """Counts read() and sendfile(), but not recv()."""
    found = {}
    for path in glob.glob("/proc/%d/task/*/io" % gateway.cluster.child("api")):
        with open(path) as f:
            found[path] = int(f.readline().split()[1])
    return found


def test_each_connection_is_served_by_its_own_thread(gateway):
    body = os.urandom(MIB)
    with one_for_each_loop(gateway) as connections:
        assert s3(gateway, connections[-1], "PUT", "/data/large",
                  body).status == 200
        gateway.cluster.fs("persist", "/data/large")

        def threads_that_send():
            before = bytes_read_by_thread(gateway)
            for c in connections:
                assert s3(gateway, c, "GET", "/data/large").body == body
            return sum(MIB <= n - before.get(thread, 0) < 2 * MIB
                       for thread, n in bytes_read_by_thread(gateway).items())

        wait_for("the file is cached, and each loop sends it once",
                 lambda: threads_that_send() == LOOPS)


def test_a_write_is_visible_on_every_other_connection(gateway):
    with one_for_each_loop(gateway) as connections:
        for i, writer in enumerate(3 * connections):
            body = b"version %d" % i
            assert s3(gateway, writer, "PUT", "/data/k", body).status == 200
            assert {s3(gateway, c, "GET", "/data/k").body
                    for c in connections} == {body}
        assert s3(gateway, connections[1], "DELETE", "/data/k").status == 204
        assert {s3(gateway, c, "GET", "/data/k").status
                for c in connections} == {404}


def test_a_new_user_is_known_on_every_loop(gateway):
    with one_for_each_loop(gateway) as connections:
        user = gateway.cluster.add_user("new")
        assert {s3(gateway, c, "GET", "/", user=user).status
                for c in reversed(connections)} == {200}


def test_the_loops_share_the_budget_of_wrong_secrets(gateway):
    weak = gateway.cluster.add_weak_user("weak")
    wrong = dict(weak, secret_key="wrong")
    with one_for_each_loop(gateway, source="127.0.4.1") as (first, *others):
        def right_secret_is_refused():
            while s3(gateway, first, "GET", "/", user=wrong).status == 403:
                pass
            return {s3(gateway, c, "GET", "/", user=weak).status
                    for c in others} == {503}

        wait_for("all loops throttle", right_secret_is_refused, 60)


def test_edits_of_an_acl_on_different_loops_are_serialized(gateway):
    boss = {"user.name": "boss"}
    with open(gateway.at("data", "edited"), "w"):
        pass
    entries = ["user:%d:r--" % uid for uid in range(7000, 7000 + 4 * LOOPS)]
    with one_for_each_loop(gateway, "api.webhdfs") as connections, \
            concurrent.futures.ThreadPoolExecutor(LOOPS) as pool:
        list(pool.map(lambda i: [
            webhdfs(connections[i], "PUT", "/data/edited", "MODIFYACLENTRIES",
                    aclspec=e, **boss) for e in entries[i::LOOPS]],
            range(LOOPS)))
        acl = webhdfs(connections[0], "GET", "/data/edited", "GETACLSTATUS",
                      **boss)
    assert json.loads(acl.body)["AclStatus"]["entries"][:-1] == entries


def test_a_cancelled_token_is_refused_on_every_loop_at_once(gateway):
    boss = {"user.name": "boss"}
    with one_for_each_loop(gateway, "api.webhdfs") as connections:
        token = json.loads(webhdfs(connections[0], "GET", "/",
                                   "GETDELEGATIONTOKEN", **boss).body)
        token = token["Token"]["urlString"]

        def statuses():
            return {webhdfs(c, "GET", "/", "GETFILESTATUS",
                            delegation=token).status for c in connections}

        assert statuses() == {200}
        assert webhdfs(connections[1], "PUT", "/", "CANCELDELEGATIONTOKEN",
                       token=token, **boss).status == 200
        assert statuses() == {403}


def test_a_stop_removes_the_unfinished_uploads_of_every_loop(gateway):
    def unfinished():
        return [name for name in os.listdir(gateway.at("data"))
                if name.startswith(".acached-")]

    with one_for_each_loop(gateway) as connections:
        for i, c in enumerate(connections):
            target = "/data/unfinished%d" % i
            c.request("PUT", target, b"a", {
                **gateway.sign("PUT", target, body=b"ab"), "Content-Length": 2})
        wait_for("all have begun", lambda: len(unfinished()) == LOOPS)
        api = gateway.cluster.child("api")
        os.kill(api, signal.SIGTERM)
        gateway.cluster.wait_restarted("api", api)
    assert unfinished() == []


def test_a_new_loop_knows_the_masters_that_were_discovered(cluster):
    masters = quorum.Masters(cluster).start_all()
    user = json.loads(masters.run("admin", "user", "add", "boss", "--uid", "0",
                                  "--json").stdout)
    cluster.master = masters["first"].address
    gateway = s3_gateway.Gateway.__new__(s3_gateway.Gateway)
    gateway.cluster = cluster.worker_node("w", "--set", "api.s3=0",
                                          "--set", "api.loops=2")

    def connect():
        return contextlib.closing(
            http.client.HTTPConnection(gateway.address, timeout=60))

    with connect() as before, connect() as after:
        assert s3(gateway, before, "GET", "/", user=user).status == 200
        masters["first"].kill()
        assert s3(gateway, after, "GET", "/", user=user).status == 200
