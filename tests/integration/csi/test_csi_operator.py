"""What an operator sees of volumes: commands and metrics."""

import json
import os
import shutil
import signal
import subprocess
import tarfile
import time
import urllib.request

import pytest

import acached
import csi
from csi_volumes import Volumes, mount, read

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@pytest.fixture
def volumes(cluster):
    v = Volumes(cluster)
    v.standby = csi.Standby(v.driver).start()
    yield v
    for target, *_ in acached.mounts_below(v.pods):
        subprocess.run(["umount", "-l", target], check=False)


def run(v, *arguments, prefix=()):
    """Runs acached without the cluster key.  Returns (status, output)."""
    done = subprocess.run(
        [*prefix, v.cluster.program, *arguments],
        env=v.driver.env,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=2 * acached.PATIENCE_S,
        check=False,
    )
    return done.returncode, done.stdout


def run_in_pod(v, *arguments):
    """Neither the node's processes nor its state directory are visible."""
    return run(
        v,
        *arguments,
        prefix=[
            "unshare",
            "--mount",
            "--pid",
            "--fork",
            "--mount-proc",
            "sh",
            "-ec",
            'mount -t tmpfs none "$0"; exec "$@"',
            v.driver.state,
        ],
    )


def until(good, attempt):
    """Commands wait only 3 s for a process, which a busy machine may exceed."""
    deadline = time.monotonic() + acached.PATIENCE_S
    while not good(result := attempt()):
        assert time.monotonic() < deadline, result
    return result


def succeeded(result):
    return result[0] == 0


def status(v, *arguments):
    return json.loads(
        until(succeeded, lambda: run(v, "status", "--json", *arguments))[1]
    )


def doctor(v, check="csi"):
    out = run(
        v,
        "admin",
        "doctor",
        "--json",
        "--state",
        v.driver.state,
        "--master",
        v.cluster.master,
    )[1]
    return next(f for f in json.loads(out) if f["check"] == check)


def scrape(process):
    url = "http://%s/metrics" % process.ready["csi.http"]
    with urllib.request.urlopen(url, timeout=acached.PATIENCE_S) as r:
        return r.read().decode()


def total(metrics, family, key):
    return sum(
        value
        for name, value in metrics.items()
        if name.startswith('%s{volume="%s"' % (family, key))
    )


def key_of(v, target):
    return os.path.basename(os.path.dirname(status(v, target)[0]["mountpoint"]))


def test_commands_show_volumes_and_leave_them_alone(volumes):
    v = volumes
    target = v.publish()
    point = v.mountpoints()[0][0]
    sub = v.publish(path="/team-a")
    mount("--bind", sub + "/other", sub)  # as for subPath

    (shown,) = status(v, target)
    assert (shown["mountpoint"], shown["path"]) == (point, "/team-a/data")
    assert shown["answers"] and shown["state"] == v.driver.state
    assert [r["path"] for r in status(v, sub)] == ["/team-a"]
    out = until(succeeded, lambda: run_in_pod(v, "status", target))[1]
    assert "responds" in out and "dead" not in out, out

    for how in ([v.driver.state], ["--state", v.driver.state]):
        roles = status(v, *how)
        assert [r["role"] for r in roles] == [
            "csi",
            "csi-standby",
            "fuse",
            "fuse",
        ]
        assert [r["pid"] for r in roles[:2]] == [v.driver.pid, v.standby.pid]

    for command in ("stop", "restart"):
        for what in (target, point, v.driver.state):
            code, out = run(v, command, what)
            assert code == 1 and "CSI driver" in out, out
        code, out = run_in_pod(v, command, target)
        assert code == 1 and "dead" not in out and "umount" not in out, out
    assert status(v, target)[0]["pid"] == shown["pid"]

    finding = until(lambda f: f["level"] == "ok", lambda: doctor(v))
    assert "2 mountpoints" in finding["found"]


@pytest.mark.long
@pytest.mark.timeout(300)
def test_commands_report_missing_processes(volumes):
    v = volumes
    target = v.publish()
    archive = os.path.join(v.cluster.dir, "report.tar.gz")
    run(v, "admin", "collect", "--state", v.driver.state, archive)
    with tarfile.open(archive) as tar:
        members = {m.name: tar.extractfile(m).read() for m in tar if m.isfile()}
    for process in ("csi-local/", "csi-standby-local/", "fuse-2"):
        assert any(
            "/processes/" + process in name and name.endswith("/log.txt")
            for name in members
        ), list(members)
    assert not any(
        v.token.strip().encode() in data for data in members.values()
    )

    for advice in (
        doctor(v, "cluster")["mend"],
        status(v, target)[0]["health"]["error"],
    ):
        assert "master's pod" in advice, advice

    v.standby.kill()
    finding = doctor(v)
    assert finding["level"] == "warning" and "standby" in finding["found"]
    v.driver.kill()
    acached.wait_for("the mountpoint's end", lambda: not v.processes())
    assert doctor(v)["level"] == "problem"
    for how in (run, run_in_pod):
        code, out = how(v, "status", target)
        assert code == 1 and "dead" in out and "pod" in out, out


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_bind_mount_of_an_ordinary_mountpoint(volumes):
    v = volumes
    point, bind = os.path.join(v.cluster.dir, "plain"), v.new_target()
    os.mkdir(point)
    os.mkdir(bind)
    v.cluster.spawn(
        "--role=fuse",
        "--state",
        point + "-state",
        "--master",
        v.cluster.master,
        point,
    )
    acached.wait_for("the mountpoint", lambda: run(v, "status", point)[0] == 0)
    mount("--bind", point + "/team-a", bind)
    assert [r["mountpoint"] for r in status(v, bind)] == [point]
    code, out = run(v, "stop", bind)
    assert code == 1 and "bind mount of " + point in out, out
    assert read(bind, "data/one") == b"first file"


def test_the_driver_exports_the_metrics_of_each_volume(volumes):
    v = volumes
    used, idle = v.publish(), v.publish(path="/team-a/other")
    v.publish()  # shares the first mountpoint
    keys = key_of(v, used), key_of(v, idle)
    assert read(used, "one") == b"first file"

    def opens():
        metrics = v.driver.metrics()
        return [
            (
                total(metrics, "acached_csi_volume_up", key),
                total(metrics, "acached_opens_total", key),
            )
            for key in keys
        ]

    acached.wait_for(
        "the open to be counted", lambda: opens() == [(1, 1), (1, 0)]
    )
    text = scrape(v.driver)
    samples = [
        line.split(" ")[0] for line in text.splitlines() if line[0] != "#"
    ]
    assert len(samples) == len(set(samples))
    assert "team-a" not in text  # the page needs no authentication
    assert text.count(keys[0]) < 100
    assert "volume=" not in scrape(v.standby)
    family = None
    for line in text.splitlines():
        if line.startswith("# TYPE"):
            family = line.split()[2]
        assert line[0] == "#" or line.startswith(family), line
    if shutil.which("promtool"):
        # 3 means that it has parsed the text, and has remarks on style.
        assert subprocess.run(
            ["promtool", "check", "metrics"], input=text.encode(), check=False
        ).returncode in (0, 3)


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.failover
def test_a_frozen_volume_does_not_fail_the_scrape(volumes):
    v = volumes
    targets = v.publish(), v.publish(path="/team-a/other")
    keys = [key_of(v, target) for target in targets]

    def up():
        metrics = v.driver.metrics()
        return [
            metrics.get('acached_csi_volume_up{volume="%s"}' % key)
            for key in keys
        ]

    frozen = [
        pid
        for pid in v.processes()
        if keys[0] in " ".join(acached.argv_of(pid))
    ]
    for pid in frozen:
        os.kill(pid, signal.SIGSTOP)
    try:
        acached.wait_for("one volume to be down", lambda: up() == [0, 1])
        code, out = run_in_pod(v, "status", targets[0])
        assert (
            code == 1 and "does not respond" in out and "umount" not in out
        ), out
    finally:
        for pid in frozen:
            os.kill(pid, signal.SIGCONT)
    acached.wait_for("both volumes to be up", lambda: up() == [1, 1])
    v.unpublish(targets[0])
    acached.wait_for("the series to end", lambda: up() == [None, 1])
