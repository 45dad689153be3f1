"""WebHDFS on several hosts: reported block locations, and where clients are
redirected."""

import os
import signal
import subprocess

import pytest

from acached import wait_for
from locality import BLOCK, sent_to, spread
from webhdfs import WebHdfs

BIG = os.urandom(BLOCK + 13) * 5 + b"end"
BLOCKS = 6


@pytest.fixture(scope="module")
def three(program):
    with spread(program, 3) as s:
        s.store("big", BIG)
        yield s


def home_of(s, block):
    return next(w for w in s.workers if w.host.name == block["hosts"][0])


def sent_from(host, method, url):
    """The HOST:PORT to which a client on `host` is redirected."""
    return subprocess.run(
        host.argv(["curl", "-sS", "--noproxy", "*", "-X", method, "-o",
                   os.devnull, "-w", "%{redirect_url}", url]),
        capture_output=True, text=True, timeout=60,
        check=True).stdout.split("/")[2]


def test_blocks_are_cached_at_their_reported_locations(three):
    blocks = three.blocks("/big")
    assert [(b["offset"], b["length"]) for b in blocks] == [
        (at, min(BLOCK, len(BIG) - at)) for at in range(0, len(BIG), BLOCK)]
    for b in blocks:
        home = home_of(three, b)
        assert b["hosts"] == [home.host.name, home.host.address]
        assert sent_to(three.fs.ask("OPEN", "/big", offset=b["offset"] + 7,
                                    follow=False)) == three.gateway_of(home)

    def cached():
        """A file that is younger than 2 s is not cached."""
        three.cluster.fs("load", "/big", check=False)
        return {w["host"]: round(w["used"] / BLOCK)
                for w in three.cluster.workers().values()}
    wait_for("each worker has its blocks", lambda: cached() == {
        w.host.name: sum(home_of(three, b) is w for b in blocks[:-1])
        for w in three.workers}, 30, 0.3)
    assert three.fs.get("/big") == BIG


def test_both_operations_return_the_blocks_of_a_range(three):
    def indexes(**more):
        old = three.fs.call("GET_BLOCK_LOCATIONS", "/big",
                            **more)["LocatedBlocks"]
        new = three.blocks("/big", **more)
        assert old["fileLength"] == len(BIG)
        assert [(b["startOffset"], b["block"]["numBytes"],
                 [n["hostName"] for n in b["locations"]])
                for b in old["locatedBlocks"]] == [
            (b["offset"], b["length"], b["hosts"]) for b in new]
        return [b["offset"] // BLOCK for b in new]
    assert indexes() == list(range(BLOCKS))
    assert indexes(offset=BLOCK, length=BLOCK) == [1]
    assert indexes(offset=BLOCK - 1, length=2) == [0, 1]
    assert indexes(offset=BLOCK, length=0) == [1]
    assert indexes(offset=len(BIG) - 1, length=2**63 - 1) == [BLOCKS - 1]
    assert indexes(offset=len(BIG)) == []


def test_paths_with_no_blocks_or_too_many(three):
    three.store("dir/empty", b"")
    assert three.blocks("/dir/empty") == []
    for path, more, exception in (
            ("/dir", {}, "FileNotFoundException"),
            ("/none", {}, "FileNotFoundException"),
            ("/big", {"offset": -1}, "IllegalArgumentException")):
        assert three.fs.ask("GETFILEBLOCKLOCATIONS", path,
                            **more).exception == exception
    with open(os.path.join(three.cluster.storage, "sparse"), "wb") as f:
        f.truncate(20000 * BLOCK)
    three.cluster.fs("ls", "-f", "/")
    assert "offset and length" in three.fs.ask("GETFILEBLOCKLOCATIONS",
                                               "/sparse").message
    blocks = three.blocks("/sparse", offset=BLOCK, length=700 * BLOCK)
    assert [b["offset"] // BLOCK for b in blocks] == list(range(1, 701))
    assert {b["hosts"][0] for b in blocks} == {"node1", "node2", "node3"}


def test_locations_need_read_permission(three):
    three.cluster.add_user("guest", "--uid", "4711", "--rights", "read")
    three.fs.put("/private", b"x", permission="600")
    assert three.fs.as_user("guest").ask(
        "GET_BLOCK_LOCATIONS", "/private").exception == "AccessControlException"


def test_writers_are_sent_to_their_own_host(three):
    three.fs.put("/log", b"one ")
    three.fs.call("APPEND", "/log", b"two")
    assert three.fs.get("/log") == b"one two"
    for w in three.workers:
        for asked in (three.fs, WebHdfs(three.gateway_of(three.workers[0]))):
            assert {sent_from(w.host, "PUT", asked.url("CREATE", "/new")),
                    sent_from(w.host, "POST", asked.url("APPEND", "/log"))
                    } == {three.gateway_of(w)}


def test_a_file_of_several_blocks_is_opened_on_the_readers_host(three):
    last = three.blocks("/big")[-1]
    for w in three.workers:
        assert sent_from(w.host, "GET", three.fs.url(
            "OPEN", "/big")) == three.gateway_of(w)
        assert sent_from(w.host, "GET", three.fs.url(
            "OPEN", "/big", offset=last["offset"])) == three.gateway_of(
                home_of(three, last))


def test_a_reader_uses_the_replica_on_its_own_host(three):
    three.fs.put("/copied", b"c" * 1000)
    three.cluster.fs("persist", "/copied")
    three.cluster.fs("setReplication", "--min", "3", "/copied")
    wait_for("three copies", lambda: three.fs.get("/copied") and len(
        three.blocks("/copied")[0]["hosts"]) == 6, 60, 0.1)
    for w in three.workers:
        assert sent_from(w.host, "GET", three.fs.url(
            "OPEN", "/copied")) == three.gateway_of(w)


def test_a_client_that_excludes_a_datanode_is_not_redirected(three):
    assert sent_to(
        three.fs.ask("OPEN", "/big", follow=False,
                     excludedatanodes=three.gateway_of(
                         three.workers[0]))) == three.fs.address


def test_no_client_is_redirected_to_a_dead_gateway(three):
    gone = home_of(three, three.blocks("/big")[0])
    others = [w for w in three.workers if w is not gone]
    api = gone.child("api")
    os.kill(api, signal.SIGSTOP)
    try:
        three.wait_gateways(others)
        assert three.fs.get("/big", length=9) == BIG[:9]
    finally:
        os.kill(api, signal.SIGCONT)
    three.wait_gateways(three.workers)
    gone.kill()
    three.wait_gateways(others)
    gone.restart()
    three.wait_gateways(three.workers)


def test_loopback_addresses_and_redirect_off_prevent_redirects(three):
    """Must run last, because it reconfigures the shared cluster."""
    first, *rest = three.workers
    for w in three.workers:
        w.kill()
    for w in rest:
        w.argv += ["--set", "api.webhdfs=0"]
        w.restart()
    first.argv += ["--set", "api.webhdfs-redirect=off"]
    first.restart()
    three.wait_gateways([first])
    for w in rest:
        assert sent_from(w.host, "PUT", three.fs.url(
            "CREATE", "/new")) == three.gateway_of(first)
    first.kill()
    wait_for("the asked one is left", lambda: three.writers_go_to() == {
        three.fs.address})

    rest[0].kill()
    rest[0].argv += ["--set", "api.webhdfs=0.0.0.0:0"]
    rest[0].restart()
    first.restart()
    three.wait_gateways([first, rest[0]])
    behind_proxy = WebHdfs(three.gateway_of(first))
    assert sent_from(rest[0].host, "PUT", behind_proxy.url(
        "CREATE", "/new")) == behind_proxy.address
