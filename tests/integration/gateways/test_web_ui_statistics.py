"""The cached share of directories, sorting and the graphs in the web UI."""

import os
import re

import data
import pytest
import quorum
from acached import wait_for
from fileio import get, put
from web_ui import Web, links

MB = 1 << 20
BIG = 24 * MB + 5  # 25 blocks, so each of three workers is home to some


def web_of(c, node):
    return Web(c, node.ready["api.web"], "Bearer " + get(c.key).decode())


def fill(c, sizes):
    for name, size in sizes.items():
        path = os.path.join(c.storage, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        data.fill(path, size, 5)
        os.utime(path, (1e9, 1e9 + size))
    c.fs("mount", "--writable", "/s", "file://" + c.storage)


def usage(web, path):
    return web.when("files", "it is counted", lambda d: not d["entry"].get(
        "usage", {"counting": True})["counting"], path=path)["entry"]["usage"]


def total(web, field):
    history = web.get("cluster")["history"]
    return history and round(sum(p.get(field, 0) for p in history["points"]) *
                             history["step_ms"] / 1000)


def test_a_file_on_several_workers_counts_as_cached(clusters):
    c = clusters()
    web = web_of(c, c.master_node("--set", "api.web=0", "--set",
                                  "block.size=1M"))
    workers = []
    for worker_id in (1, 2, 3):
        workers.append(c.worker_node("w%d" % worker_id))
        c.wait_workers(worker_id)
    fill(c, {"d/hot/big": BIG, "d/hot/small": 1000, "d/cold/f": BIG + 1000})
    c.fs("load", "/s/d/hot")
    assert len(web.entry("/s/d/hot/big")["holders"]) > 1
    assert c.fs_json("du", "/s/d")[0]["cached"] == BIG + 1000
    assert web.entry("/s/d/hot/big")["cached"] == "all"
    web.when("files", "the shares are shown", lambda d: [
        e.get("usage", {}).get("cached_bytes") for e in d["entries"]] == [
            0, BIG + 1000], path="/s/d")
    wait_for("the page shows them", lambda: re.findall(
        r"</progress>(\d+%)", web.page("/files", path="/s/d")) == [
            "50%", "0%", "100%"], 30)

    lost = web.entry("/s/d/hot/big")["holders"][0]
    workers[lost - 1].started.process.terminate()
    c.wait_workers(2)
    big = web.entry("/s/d/hot/big")
    assert big["cached"] == "part" and 0 < big["partly_cached"] < BIG
    assert c.fs_json("du", "/s/d/hot/big")[0]["cached"] == big["partly_cached"]
    wait_for("du and the browser agree", lambda: c.fs_json("du", "/s/d")[0][
        "cached"] == usage(web, "/s/d")["cached_bytes"], 30)

    workers[lost - 1].started.process.wait(60)
    workers[lost - 1].restart()
    wait_for("its full report has the blocks",
             lambda: web.entry("/s/d/hot/big")["cached"] == "all", 30)


def test_each_column_sorts_the_whole_directory(clusters):
    c = clusters()
    web = web_of(c, c.master_node("--set", "api.web=0"))
    c.worker_node("w")
    c.wait_workers(1)
    fill(c, {"a": 30, "b": 10, "c/x": 15, "c/y": 25, "d": 20, "e": 50})
    c.fs("loadMetadata", "-R", "/s")
    for path in ("/s/b", "/s/c/x"):
        c.fs("load", path)
    c.fs("chmod", "600", "/s/e")
    c.fs("chmod", "700", "/s/c")
    c.fs("chown", "4242", "/s/d")

    def names(**query):
        got, after = "", ""
        while after is not None:
            doc = web.get("files", path="/s", limit=2, after=after, **query)
            got += "".join(e["name"] for e in doc["entries"])
            after = doc["next"]
        return got

    def by(field):
        entries = web.get("files", path="/s")["entries"]
        return "".join(e["name"] for e in sorted(entries,
                                                 key=lambda e: e[field]))
    for column, want in (("name", lambda: "abcde"), ("size", lambda: "bdace"),
                         ("cached", lambda: "adecb"),
                         ("persisted", lambda: by("persistence")),
                         ("owner", lambda: by("owner")),
                         ("permissions", lambda: by("mode")),
                         ("modified", lambda: by("mtime_ms"))):
        wait_for("sorted by " + column, lambda column=column, want=want: (
            names(sort=column) == want() ==
            names(sort=column, order="desc")[::-1]), 30)

    [by_size] = [u for u in links(web.page("/files", path="/s", limit=2))
                 if u.startswith("/files") and "sort=size" in u]
    [following] = [u for u in links(web.page(by_size)) if "after=" in u]
    shown = re.findall(r"<bdi>(\w)</bdi>", web.page(following))
    assert shown[-2:] == ["a", "d"]
    for query in ({"sort": "colour"}, {"order": "up"},
                  {"sort": "size", "after": "a"}):
        web.get("files", 400, path="/s", **query)

    secret = c.add_user("rita", "--uid", 4001)["secret_key"]
    closed = web.of("rita", secret).when(
        "files", "the master has answered", lambda d: not d["entries"][2].get(
            "usage", {}).get("counting"), path="/s")["entries"][2]
    assert "usage" not in closed


@pytest.mark.long
@pytest.mark.timeout(600)
def test_large_directories_are_counted_and_sorted_up_to_the_limit(clusters):
    c = clusters()
    web = web_of(c, c.master_node("--set", "api.web=0"))
    for name, n in (("at", 100000), ("over", 100001)):
        os.makedirs(os.path.join(c.storage, name))
        for i in range(n):
            os.mknod(os.path.join(c.storage, name, "%06d" % i))
    put(os.path.join(c.storage, "at/076543"), b"largest")
    c.fs("mount", "/s", "file://" + c.storage)
    c.fs("loadMetadata", "-R", "/s", seconds=300)
    counted = usage(web, "/s")
    assert (counted["files"], counted["bytes"]) == (200001, 7)
    doc = web.get("files", path="/s/at", sort="size", order="desc")
    assert doc["entries"][0]["name"] == "076543"
    doc = web.get("files", path="/s/over", sort="size", order="desc")
    assert (doc["exceeds_sort_limit"], doc["sort"]) == (100000, "name")
    assert "more than 100,000 entries" in web.page("/files", path="/s/over",
                                                   order="desc")


@pytest.mark.long
@pytest.mark.timeout(400)
def test_the_history_survives_restarts_and_a_new_leader(clusters, bucket):
    c = clusters()
    masters = quorum.Masters(c).start_all()
    c.state = masters["first"].state
    worker = c.worker_node("w")
    fuse = c.fuse_node("f", "-o", "writable")
    c.wait_workers(1)
    for name in "ab":
        bucket.put(name, name.encode() * MB)
    c.mount_s3("/b", bucket.name, bucket.proxy.endpoint)
    put(fuse.at("kept"), b"k" * 777)
    assert get(fuse.at("b/a")) == b"a" * MB

    # This process starts after the read, and has the history from the leader.
    other = c.worker_node("ui", "--set", "api.web=0")
    web = web_of(c, other)
    wait_for("the read shows",
             lambda: total(web, "served_bytes_per_s") == MB, 60, 0.5)
    worker.kill()
    worker.restart()
    c.wait_workers(2)
    assert get(fuse.at("b/b")) == b"b" * MB
    wait_for("both reads show",
             lambda: total(web, "served_bytes_per_s") == 2 * MB, 60, 0.5)
    assert total(web, "fetched_bytes_per_s") >= 2 * MB
    assert 2 <= total(web, "requests_per_s") <= len(bucket.proxy.log())

    end_ms = web.get("cluster")["history"]["end_ms"]
    masters[masters.leader()].kill()
    doc = wait_for("the new leader adds points", lambda: (
        d := web.get("cluster")["history"])["points"][-1]["time_ms"] >
        end_ms + 10000 and d, 90, 0.5)
    assert doc["points"][-1]["unpersisted_bytes"] == 777
    assert total(web, "served_bytes_per_s") == 2 * MB
    assert web.page("/").count("<svg") == 4
