"""gs:// against mocks: multipart uploads, workforce logins, the quota project
and the wording of a 404."""

import contextlib
import errno
import json
import pathlib
import random
import subprocess
import sys
import threading
from collections.abc import Iterator

import acached
import pytest
import s3_job
from google_auth import GoogleAuth
from google_bucket import (XML_KINDS, GoogleBucket, Reply, Request, Upload,
                           json_error, xml_error)
from ufs_write import WriteDriver

MIB = 1 << 20
CONFLICT = -5008
REFUSED = -5012
BODY = random.Random(1).randbytes(8 * MIB + 3)
ODD = "d/a b+c%20d&e=f?g#h<i>'\"ü"
IN_PARTS = ["begin", "part", "part", "complete"]
IN_SESSION = ["resumable", "chunk"]
REFUSALS = {
    "role": xml_error(403, "AccessDenied"),
    "fake-gcs-server": json_error(404, "Not Found"),
    "bad request": json_error(400, "invalid uploadType"),
    "proxy": (404, {}, b"<html>"),
    "method": (405, {}, b""),
    "crash": (500, {}, b""),
    "hang-up": None,
    "Firebase": (501, {}, b"Not Implemented"),
    "nonsense": (200, {}, b"{}"),
}


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[GoogleBucket]:
    monkeypatch.setenv("NO_GCE_CHECK", "true")
    monkeypatch.setenv("ACACHED_PARALLEL", "1")
    monkeypatch.delenv("GOOGLE_CLOUD_QUOTA_PROJECT", raising=False)
    with contextlib.closing(GoogleBucket()) as made:
        made.put("f", b"old")
        yield made


@pytest.fixture
def driver(server: GoogleBucket, workdir: str) -> WriteDriver:
    made = WriteDriver(server.mount, workdir)
    made.file_of(BODY)
    return made


@pytest.fixture(scope="module")
def auth() -> Iterator[GoogleAuth]:
    with contextlib.closing(GoogleAuth(None)) as made:
        yield made


def has(server: GoogleBucket, version: str, key: str = "f",
        body: bytes = BODY) -> bool:
    return server.objects[key][:2] == (body, version) and not server.open


def put_twice(driver: WriteDriver) -> list[int]:
    """The results of two attempts in one process."""
    return [int(row[1]) for row in driver.run(
        *[driver.line("put", "f", file=driver.source)] * 2)]


# ---- multipart uploads ----

@pytest.mark.parametrize("key", ["f", ODD], ids=["plain", "odd"])
def test_parts_are_in_flight_together(
        server: GoogleBucket, driver: WriteDriver, key: str) -> None:
    both = threading.Barrier(2, timeout=60)

    def meet(r: Request) -> Reply:
        both.wait()
        return server.serve(r)

    server.hooks["part"] = meet
    written = driver.put(key, BODY)
    assert server.kinds == IN_PARTS
    assert has(server, written.version, key) and not written.unsure
    assert has(server, driver.must("recognize", key, size=len(BODY)).version,
               key)


def test_some_writes_keep_their_session(
        server: GoogleBucket, driver: WriteDriver) -> None:
    driver.put("new", BODY, **{"if": "absent"})
    driver.stage("f", BODY, **{"if": server.objects["f"].generation})
    driver.put("not\1xml", BODY)
    driver.but({"gs.multipart": "false"}).put("f", BODY)
    assert server.kinds == ["describe"] + IN_SESSION * 4


@pytest.mark.parametrize("refusal", REFUSALS)
def test_a_server_without_parts_gets_sessions(
        server: GoogleBucket, driver: WriteDriver, refusal: str) -> None:
    server.hooks = dict.fromkeys(XML_KINDS.values(),
                                 lambda r: REFUSALS[refusal])
    assert put_twice(driver) == [0, 0]
    attempts = 2 if refusal in ("crash", "hang-up") else 1
    assert server.kinds == ["begin"] * attempts + IN_SESSION * 2
    driver.must("discard", "f")
    keys = driver.stage("f", BODY)
    assert has(server, driver.must("publish", "f", **keys).version)


@pytest.mark.parametrize("kind", ["part", "complete"])
@pytest.mark.parametrize("refusal", ["role", "bad request", "nonsense"])
def test_the_attempt_after_a_late_refusal_is_a_session(
        server: GoogleBucket, driver: WriteDriver, kind: str,
        refusal: str) -> None:
    server.hooks[kind] = lambda r: REFUSALS[refusal]
    assert put_twice(driver) == [-errno.EAGAIN, 0]
    assert server.kinds.count("begin") == 1 and not server.open


def test_throttling_and_aborts_are_no_refusals(
        server: GoogleBucket, driver: WriteDriver) -> None:
    server.once("complete", lambda r: server.open.clear())
    assert put_twice(driver) == [-errno.EAGAIN, 0]
    server.hooks["begin"] = lambda r: xml_error(503, "SlowDown")
    assert put_twice(driver) == [-errno.EIO] * 2
    assert "resumable" not in server.kinds


def test_a_damaged_part_never_replaces_the_object(
        server: GoogleBucket, driver: WriteDriver) -> None:
    def damage(r: Request) -> Reply:
        return server.serve(r._replace(body=r.body[::-1]))

    server.hooks["part"] = damage
    assert "damaged" in driver.do("put", "f", file=driver.source).why
    assert "complete" not in server.kinds
    server.once("part", damage)
    assert has(server, driver.put("f", BODY).version)


@pytest.mark.parametrize("kind", ["begin", "part", "complete"])
@pytest.mark.parametrize("staged", [False, True])
def test_a_reply_is_lost(
        server: GoogleBucket, driver: WriteDriver, kind: str,
        staged: bool) -> None:
    server.once(kind, server.lose_reply)
    written = (driver.must("publish", "f", **driver.stage("f", BODY))
               if staged else driver.put("f", BODY))
    if kind == "begin":  # An upload without parts costs nothing.
        assert not server.open.popitem()[1].parts
    assert has(server, written.version)
    assert written.unsure == (kind == "complete")
    assert server.kinds.count(kind) == IN_PARTS.count(kind) + 1


def test_another_writers_object_is_not_taken_for_ours(
        server: GoogleBucket, driver: WriteDriver) -> None:
    def overtake(r: Request) -> None:
        server.serve(r)
        server.put("f", bytes(len(BODY)))

    server.once("complete", overtake)
    written = driver.do("put", "f", file=driver.source)
    assert (written.code, written.version) == (-errno.EAGAIN, "")


def test_unusual_replies_to_a_completion(
        server: GoogleBucket, driver: WriteDriver) -> None:
    for tag, hook in enumerate([lambda r: xml_error(200, "InternalError"),
                                lambda r: REFUSALS["proxy"],
                                lambda r: (200, {}, server.serve(r)[2])]):
        server.once("complete", hook)
        assert has(server, driver.put("f", BODY, tag=tag).version)
    server.once("complete", lambda r: xml_error(403, "RetentionPolicyNotMet"))
    assert driver.do("put", "f", file=driver.source).code == REFUSED
    assert not server.open


@pytest.mark.parametrize("how", ["fail_at", "cancel_at", "forbidden"])
def test_a_failed_put_is_aborted(
        server: GoogleBucket, driver: WriteDriver, how: str) -> None:
    old = server.objects["f"].generation
    assert driver.do("put", "f", file=driver.source, **{how: 8 * MIB}).code
    assert "abort" in server.kinds and has(server, old, body=b"old")


def test_the_spills_of_a_dead_process_are_discarded(
        server: GoogleBucket, driver: WriteDriver) -> None:
    spill = ODD + "/.acached-%016x.spill" % 7
    server.open["other"] = Upload(spill + "2", {}, {})
    for _ in range(2):
        driver.run(driver.line("put", spill, file=driver.source, die_at=0),
                   status=9)
    assert len(server.open) == 3
    for kind in "uploads", "abort":
        for status, code in (503, -errno.EIO), (403, 0):
            server.hooks = {kind: lambda r, s=status: xml_error(s, "No")}
            assert driver.do("discard", spill).code == code
    server.hooks = {}
    driver.must("discard", spill)
    assert list(server.open) == ["other"]


def test_another_programs_upload_is_never_aborted(
        server: GoogleBucket, driver: WriteDriver) -> None:
    server.open["other"] = Upload("f", {}, {})
    driver.must("discard", "f")
    server.once("begin", server.lose_reply)
    driver.put("f", BODY)
    assert "abort" not in server.kinds


def test_a_process_discards_its_own_uploads_without_a_listing(
        server: GoogleBucket, driver: WriteDriver) -> None:
    outage = [xml_error(500, "InternalError")] * 2
    server.hooks = {
        "uploads": lambda r: REFUSALS["role"],
        "abort": lambda r: outage.pop() if outage else server.serve(r)}
    driver.run(driver.line("put", "f", file=driver.source, fail_at=0),
               *(driver.line("stage", "f", file=driver.source, tag=tag)
                 for tag in (7, 8)), driver.line("discard", "f"))
    assert [int(upload.metadata["acached-tag"])
            for upload in server.open.values()] == [8]


def test_a_role_that_cannot_abort_does_not_pile_up_parts(
        server: GoogleBucket, driver: WriteDriver) -> None:
    server.hooks = dict.fromkeys(["uploads", "abort"],
                                 lambda r: REFUSALS["role"])
    failure = [driver.line("put", "f", file=driver.source, fail_at=0),
               driver.line("discard", "f")]
    rows = driver.run(*failure * 2, driver.line("put", "f", file=driver.source))
    assert [row[1] == "0" for row in rows] == [False, True] * 2 + [True]
    assert len(server.open) == 1 and server.objects["f"].body == BODY


def test_staged_parts_outlive_failures(
        server: GoogleBucket, driver: WriteDriver) -> None:
    keys = driver.stage("f", BODY)
    assert server.kinds == IN_PARTS[:-1]
    server.hooks["complete"] = lambda r: xml_error(500, "InternalError")
    for more, code in [({}, -errno.EIO),
                       ({"forbidden": 1}, -errno.ECANCELED),
                       ({"if": "absent"}, CONFLICT),
                       ({"if": server.objects["f"].generation}, -errno.ESTALE),
                       ({"receipt": "multipart\n\ne"}, -errno.ESTALE)]:
        assert driver.do("publish", "f", **keys | more).code == code
        server.hooks = {}
    assert server.objects["f"].body == b"old"
    for _ in range(2):
        assert has(server, driver.must("publish", "f", **keys).version)
    first, second = (driver.stage("f", BODY, tag=tag) for tag in (1, 2))
    driver.must("discard", "f", **first)
    assert driver.do("publish", "f", **first).code == -errno.ESTALE
    assert has(server, driver.must("publish", "f", **second).version)


def test_a_receipt_of_release_0_7_is_published(
        server: GoogleBucket, driver: WriteDriver) -> None:
    server.sessions["1"] = Upload("f", {}, [b"123456789"])
    written = driver.must("publish", "f", size=10,
                          receipt="/upload/o?upload_id=1\n0:\ne3069283\neA==")
    assert has(server, written.version, body=b"123456789x")


@pytest.mark.parametrize("refused", ["nothing", "begin", "part", "complete"])
def test_a_file_larger_than_the_cache_is_streamed(
        server: GoogleBucket, cluster: acached.Cluster, refused: str) -> None:
    server.hooks[refused] = lambda r: REFUSALS["role"]
    cluster.start("-o", "writable,write_type=through",
                  "--set", "worker.capacity=16M", "--set", "block.size=4M")
    server.requester_pays = True
    server.mount.options["gs.user-project"] = "ours"
    cluster.fs("mount", "--writable", "/m", *server.mount.words())
    pathlib.Path(cluster.at("m/f")).write_bytes(BODY * 4)
    assert has(server, server.objects["f"].generation, body=BODY * 4)
    assert ("chunk" in server.kinds) == (refused != "nothing")
    assert all(found.body == BODY * 4 for found in [*server.objects.values()])
    server.kinds.clear()
    pathlib.Path(cluster.at("m/g")).write_bytes(BODY * 4)
    assert server.kinds.count("part") == (5 if refused == "nothing" else 0)


@pytest.mark.parametrize("refused", ["part", "complete"])
def test_a_late_refusal_does_not_fail_a_close(
        server: GoogleBucket, cluster: acached.Cluster, refused: str) -> None:
    server.hooks[refused] = lambda r: REFUSALS["role"]
    cluster.start("-o", "writable,write_type=cache_through")
    cluster.fs("mount", "--writable", "/m", *server.mount.words())
    pathlib.Path(cluster.at("m/f")).write_bytes(BODY)
    assert has(server, server.objects["f"].generation)
    assert refused in server.kinds


SAVE = """
import os, sys, tempfile, time
os.chdir(sys.argv[1])
how, began = sys.argv[2], time.time()
fd, name = tempfile.mkstemp(dir=".") if "mkstemp" in how else (how, how)
with open(fd, "wb") as f:
    f.write(bytes(9 << 20))
    if "fsync" in how:
        f.flush()
        os.fsync(f)
if how not in ("f", "new"):
    os.replace(name, "f")
print(time.time() - began)
"""


@pytest.mark.parametrize("how", ["new", "f", "f.tmp", "mkstemp",
                                 "mkstemp+fsync"])
def test_the_usual_saves_of_a_job_use_parts(
        server: GoogleBucket, cluster: acached.Cluster, workdir: str,
        how: str) -> None:
    home = pathlib.Path(workdir)
    endpoint = server.mount.options["gs.endpoint"]
    seconds = subprocess.check_output(
        [cluster.program, "run", "--cache-dir", home / "cache",
         "--cache-size=500M", "--ufs", server.mount.uri, home / "out",
         "--option", "gs.endpoint=" + endpoint, "--",
         sys.executable, "-c", SAVE, home / "out", how],
        env=s3_job.environment(home, endpoint), timeout=120)
    assert len(server.objects["new" if how == "new" else "f"].body) == 9 * MIB
    # After 2 s, the file may be persisted under its exclusively created name.
    if "mkstemp" not in how or float(seconds) < 1.9:
        assert "complete" in server.kinds


# ---- logins ----

def logged_in(driver: WriteDriver, credentials: dict) -> WriteDriver:
    return driver.but({"gs.credentials": json.dumps(credentials)})


def test_workforce_logins_get_their_tokens(
        driver: WriteDriver, auth: GoogleAuth) -> None:
    file = driver.file_of(auth.subject.encode())
    login = auth.workforce_user()
    pool = auth.workload(file=file) | {"audience": login["audience"]}
    project = {"workforce_pool_user_project": "ours"}
    for credentials in (login, pool | project, login | pool | project, {
            "type": "impersonated_service_account", "source_credentials": login,
            "service_account_impersonation_url": auth.url + "/impersonate"}):
        assert list(logged_in(driver, credentials).list()) == ["f"]
    for credentials, words in [(pool, "workforce_pool_user_project"),
                               (login | {"refresh_token": "hush"}, "login")]:
        why = logged_in(driver, credentials).do("remove", "f").why
        assert words in why and "hush" not in why


def test_the_quota_project_pays_only_on_demand(
        server: GoogleBucket, driver: WriteDriver, auth: GoogleAuth,
        monkeypatch: pytest.MonkeyPatch) -> None:
    def payers(who: WriteDriver) -> list[str | None]:
        server.payers.clear()
        who.put("f", BODY)
        return server.payers

    user = logged_in(driver, auth.user() | {"quota_project_id": "file"})
    assert payers(user) == [None] * 4
    server.requester_pays = True
    assert payers(user) == [None] + ["file"] * 4
    assert payers(user.but({"gs.multipart": "false"})) == [None] + ["file"] * 2
    user.assert_is("g", b"x", user.put("g", b"x").version)
    monkeypatch.setenv("GOOGLE_CLOUD_QUOTA_PROJECT", "variable")
    assert payers(user) == [None] + ["variable"] * 4
    assert payers(user.but({"gs.user-project": "option"})) == ["option"] * 4
    server.hooks["delete"] = lambda r: json_error(400, "requester pays")
    for who, requests in (user, 2), (driver, 1), (
            user.but({"fs.gs.requester.pays.mode": "DISABLED"}), 1):
        server.kinds.clear()
        assert "set gs.user-project" in who.do("remove", "f").why
        assert len(server.kinds) == requests


# ---- missing objects ----

@pytest.mark.parametrize("line, code, usual, terse", [
    (["stat", "none"], -errno.ENOENT, 2, 2),
    (["read", "none", "1", "0", "3"], -errno.ENOENT, 1, 3),
    (["read", "none", "1", "0", "0"], -errno.ENOENT, 1, 2),
    (["copy", "none", "to=g", "version=1"], -errno.ENOENT, 1, 2),
    (["remove", "none"], 0, 1, 2),
    (["recognize", "none"], 0, 1, 2)])
def test_a_missing_object_differs_from_a_missing_bucket(
        server: GoogleBucket, driver: WriteDriver, line: list[str], code: int,
        usual: int, terse: int) -> None:
    assert int(driver.run(line)[0][1]) == code
    assert len(server.kinds) == usual
    server.terse = True
    assert int(driver.run(line)[0][1]) == code
    server.hooks["listing"] = lambda r: json_error(404, "Not Found")
    row = driver.run(line)[0]
    assert int(row[1]) == -errno.EIO and "bucket's name" in row[-1]
    assert len(server.kinds) == usual + 2 * terse


def test_a_proxys_404_is_no_missing_object(
        server: GoogleBucket, driver: WriteDriver) -> None:
    version = server.objects["f"].generation
    server.once("download", lambda r: (404, {}, b"Not Found"))
    driver.assert_is("f", b"old", version)
    for kind in "download", "describe":
        server.hooks[kind] = lambda r: (404, {}, b"Not Found")
        row = driver.run(["read", "f", version, "0", "3"])[0]
        assert int(row[1]) == -errno.EIO
