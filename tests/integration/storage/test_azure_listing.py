"""Long listings of Azure have large pages, and lose no name in their ranges."""

import bisect
import contextlib
import os
import random
from collections.abc import Iterable
from typing import Any

import pytest
import s3proxy
import storages
from azure_fakes import Fake, blob_row, refusal
from storages import Mount
from storages.azure import Azure
from ufs_read import S3Driver

NAMES = {
    "numbers": ["%06d" % i for i in range(2000)],
    "odd": ["ü +&%%41%s%03d" % (chr(0x4e00 + i // 300), i % 300)
            for i in range(2000)],
    "pairs": ["%04d%s" % (i // 2, "/" if i % 2 else ".json")
              for i in range(2000)],
    "few pairs": ["%04d/" % i for i in range(2000)] +
                 ["%04d-1" % i for i in range(700, 2000, 23)]}


class Container(Fake):
    """A name that ends in a slash is a directory with one file."""

    def __init__(self, names: Iterable[str], kind: str, page: int) -> None:
        super().__init__()
        self.kind, self.page, self.queries = kind, page, []
        self.names = sorted(names, key=self.order)
        self.mount = Mount("abfs://c@lake", {"azure.endpoint": self.url,
                                             "azure.auth": "none"})

    def order(self, name: str) -> list[str]:
        return name.split("/") if self.kind == "hierarchical" else [name]

    def answer(self, request: Any, _: str, query: dict[str, str]) -> tuple:
        if request.command == "HEAD":
            return refusal(404, "BlobNotFound")
        self.queries.append(query)
        is_new = request.headers["x-ms-version"] >= "2023-05-03"
        if is_new and self.kind == "refuses":
            return refusal(400, "InvalidHeaderValue")
        start = query.get("startFrom", "") * (is_new and self.kind != "ignores")
        if start and self.kind == "finds nothing":
            start = "\U0010ffff"
        at = int(query.get("marker", 0)) or bisect.bisect_left(
            self.names, self.order(start), key=self.order)
        end = at + min(int(query["maxresults"]),
                       self.page + random.Random(at).randrange(3))
        rows = (blob_row(name, b"x") if name[-1] != "/" else
                blob_row(name[:-1], None) if "delimiter" in query else
                blob_row(name + "f", b"x") for name in self.names[at:end])
        return 200, {}, (
            "<EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker>"
            "</EnumerationResults>" % ("".join(rows),
                                       end if end < len(self.names) else ""))


def list_ahead(top: str, mount: Mount, arguments: str) -> list[str]:
    driver = S3Driver(None, top, uri=mount.uri, endpoint="unused",
                      env={"ACACHED_AHEAD": "1"})
    driver.options = ["%s=%s" % option for option in mount.options.items()]
    a = driver.run("list\t\t" + arguments, timeout=300)
    assert a.results[0] == 0, a.rest
    return sorted(e.name + "/" * (e.type == "d") for e in a.entries[0])


@pytest.mark.parametrize("names, kind", [
    *((n, kind) for n in NAMES for kind in ("flat", "hierarchical")),
    *(("numbers", kind) for kind in ("ignores", "refuses", "finds nothing"))])
@pytest.mark.parametrize("recursive", [False, True])
def test_each_name_is_listed_once(workdir: str, names: str, kind: str,
                                  recursive: bool) -> None:
    with Container(NAMES[names], kind, 25) as server:
        found = list_ahead(workdir, server.mount, "0" + "\tpinned" * recursive)
    assert found == sorted(name.replace("/", "/" + "f" * recursive)
                           for name in NAMES[names])
    assert len(server.queries) <= 1.35 * len(found) / 25
    starts = sum("startFrom" in query for query in server.queries)
    if kind == "flat" or (names, kind) == ("numbers", "hierarchical"):
        assert starts > 2


def test_a_directory_is_listed_in_pages_of_5000(cluster: Any) -> None:
    names = ["%06d" % i for i in range(15000)]
    with Container(names, "flat", 5000) as server:
        cluster.start().fs("mount", "/m", *server.mount.words())
        assert sorted(os.listdir(cluster.at("m"))) == names
        assert sum("marker" in query for query in server.queries) <= 3
        # A refresh serves old names if a page is slow, so its pages are small.
        server.queries.clear()
        cluster.fs("ls", "-f", "/m")
    assert max(int(query["maxresults"]) for query in server.queries) == 1000


@pytest.mark.full
@pytest.mark.timeout(900)
@pytest.mark.skipif(bool(Azure.missing()), reason="no Azurite")
def test_ranges_on_azurite(workdir: str) -> None:
    keys = ["a +&%05d" % i + "/f" * (i > 13000 and i % 2) for i in range(14000)]
    with storages.running(Azure) as server, contextlib.closing(
            s3proxy.S3Proxy("http://127.0.0.1:%d" % server.port)) as proxy:
        server.put_all({"d/" + key: b"" for key in keys})
        mount = server.mount("d", int(proxy.endpoint.rpartition(":")[2]))
        assert list_ahead(workdir, mount, "1000\tpinned") == keys
        for limit in "1000", "0":
            assert list_ahead(workdir, mount, limit) == [
                key.removesuffix("f") for key in keys]
        starts = [e for e in proxy.log() if "startFrom" in e[1]]
    assert starts and all(200 in e for e in starts), starts
