"""Wrong secrets are throttled by source, at every HTTP service.

Each test sends from loopback addresses of its own.  A budget refills with time,
so the tests repeat an attempt until it is throttled."""

import base64
import http.client
import json
import os
import tempfile

import pytest

import joined
import s3_gateway
from acached import wait_for

EVENTS_KEY = "0123456789abcdef" * 2
BURST = 20


@pytest.fixture(scope="module")
def gateway(program):
    with tempfile.NamedTemporaryFile("w") as key:
        print(EVENTS_KEY, file=key, flush=True)
        for g in s3_gateway.serve(
                program, "--set", "api.webhdfs=0", "--set", "api.web=0",
                "--set", "master.http=127.0.0.1:0",
                "--set", "master.events-key-file=" + key.name):
            g.ann = g.cluster.add_weak_user("ann")
            yield g


def send(gateway, source, listener, method, target, headers):
    c = http.client.HTTPConnection(gateway.cluster.ready[listener], timeout=60,
                                   source_address=(source, 0))
    try:
        c.request(method, target, None, headers)
        reply = c.getresponse()
        reply.body = reply.read()
        return reply
    finally:
        c.close()


def basic(user):
    pair = "%(access_key)s:%(secret_key)s" % user
    encoded = base64.b64encode(pair.encode()).decode()
    return {"Authorization": "Basic " + encoded}


def by_s3(gateway, source, user):
    return send(gateway, source, "api.s3", "GET", "/",
                gateway.sign("GET", "/", user=user))


def by_webhdfs(gateway, source, user):
    return send(gateway, source, "api.webhdfs", "GET",
                "/webhdfs/v1/?op=LISTSTATUS", basic(user))


def by_web(gateway, source, user):
    return send(gateway, source, "api.web", "GET", "/api/v1/files", basic(user))


def until_throttled(attempt):
    """Returns the statuses before the first throttled reply, and that reply."""
    statuses = []
    for i in range(5000):
        reply = attempt(i)
        if "Retry-After" in reply.headers:
            return statuses, reply
        statuses.append(reply.status)
    raise AssertionError("it is never throttled")


@pytest.mark.parametrize("ask, source, wrong, throttled", [
    (by_s3, "127.0.2.1", 403, 503), (by_webhdfs, "127.0.2.2", 401, 429),
    (by_web, "127.0.2.3", 401, 429)])
def test_guessing_is_throttled_and_others_go_on(gateway, ask, source, wrong,
                                                throttled):
    def guess(i):
        return ask(gateway, source, dict(gateway.ann, secret_key="guess%d" % i))

    statuses, reply = until_throttled(guess)
    assert len(statuses) >= BURST and set(statuses) == {wrong}
    assert reply.status == throttled
    assert b"too many wrong secrets have come from " + source.encode() in \
        reply.body
    assert ask(gateway, source, gateway.root).status == 200
    assert ask(gateway, "127.0.0.1", gateway.ann).status == 200

    def right_guess_is_refused():
        until_throttled(guess)
        return ask(gateway, source, gateway.ann).status == throttled

    wait_for("a right guess does not stand out", right_guess_is_refused, 60)

    def logged():
        path = os.path.join(gateway.cluster.state, "audit/api.jsonl")
        if not os.path.exists(path):
            return False
        with open(path) as f:
            lines = map(json.loads, f.read().split("\n")[:-1])
        return {"refused"} == {
            x["result"] for x in lines if x["from"] == source and
            x.get("error") == "too many wrong secrets"}

    wait_for("the audit log has it", logged, 60, 0.05)


@pytest.mark.parametrize("ask, source", [(by_s3, "127.0.3.1"),
                                         (by_web, "127.0.3.3")])
def test_many_names_are_throttled_but_not_neighbours(gateway, ask, source):
    until_throttled(lambda i: ask(gateway, source, dict(
        access_key="name%d" % i, secret_key="password")))
    assert ask(gateway, source, gateway.ann).status == 200


def by_events(gateway, source, user):
    """After a successful login, the empty event gets status 400."""
    key = EVENTS_KEY if user is gateway.root else user["secret_key"]
    return send(gateway, source, "master.http", "POST", "/events",
                {"Authorization": "Bearer " + key})


@pytest.mark.parametrize("ask, source, accepted", [
    (by_s3, "127.0.5.1", 200), (by_webhdfs, "127.0.5.2", 200),
    (by_web, "127.0.5.3", 200), (by_events, "127.0.5.4", 400)])
def test_wrong_secrets_do_not_lock_out_a_long_one(gateway, ask, source,
                                                  accepted):
    wrong = dict(gateway.root, secret_key="outdated")
    for _ in range(3):
        until_throttled(lambda _: ask(gateway, source, wrong))
        assert ask(gateway, source, gateway.root).status == accepted


def test_a_throttled_user_gets_in_again(gateway):
    source = "127.0.3.2"
    until_throttled(lambda _: by_web(gateway, source,
                                     dict(gateway.ann, secret_key="wrong")))
    wait_for("the budget has refilled", lambda: by_web(
        gateway, source, gateway.ann).status == 200, 60, 0.1)


@pytest.mark.parametrize("listener, method, target, wrong", [
    ("api.web", "GET", "/api/v1/jobs", 401),
    ("master.http", "POST", "/events", 403)])
def test_wrong_bearer_keys_are_throttled(gateway, listener, method, target,
                                         wrong):
    def guess(source):
        return send(gateway, source, listener, method, target,
                    {"Authorization": "Bearer " + "0" * 64})

    statuses, reply = until_throttled(lambda _: guess("127.0.4.1"))
    assert set(statuses) == {wrong} and reply.status == 429
    assert guess("127.0.4.2").status == wrong


def test_wrong_bearer_keys_do_not_lock_out_the_cluster_key(gateway):
    def ask(key):
        return send(gateway, "127.0.4.3", "api.web", "GET", "/api/v1/jobs",
                    {"Authorization": "Bearer " + key})

    with open(os.path.join(gateway.cluster.state, "cluster.key")) as f:
        key = f.read().strip()
    until_throttled(lambda _: ask("0" * 64))
    assert ask(key).status == 200


@pytest.mark.long
@pytest.mark.timeout(300)
def test_commands_with_wrong_secrets_are_throttled_at_the_master(cluster):
    cluster.master_node()
    ann = cluster.add_weak_user("ann")

    def ls(secret):
        return joined.run(cluster, "fs", "ls", "--master", cluster.master, "/",
                          check=False, ACACHED_ACCESS_KEY=ann["access_key"],
                          ACACHED_SECRET_KEY=secret)

    def throttled():
        assert "is wrong" in ls("a wrong secret").stderr
        return any("throttling wrong secrets" in x for x in
                   cluster.admin_json("logs", "-t", "master")["master"])

    wait_for("the master throttles", throttled, 200, 0)
    assert "is wrong" in ls("a wrong secret").stderr
    assert ls(ann["secret_key"]).returncode == 0
