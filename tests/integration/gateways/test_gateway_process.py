"""The api process, which serves the HTTP gateways: how commands report it, its
health check, and how it is started."""

import json
import os
import signal
import socket
import urllib.error
import urllib.request

import acached

PORTS = ("--set", "api.s3=0", "--set", "api.http=0")


def status(cluster):
    p = cluster.run("status", "--json", cluster.state, check=False)
    return p.returncode, {r["role"]: r for r in json.loads(p.stdout)}


def findings(cluster):
    return {f["check"]: f for f in cluster.admin_json("doctor", check=False)}


def health(address):
    try:
        with urllib.request.urlopen("http://%s/healthz" % address,
                                    timeout=30) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as e:
        return e.code, e.read().decode()


def test_commands_show_the_api_process_only_while_it_runs(cluster):
    cluster.start(*PORTS, mountpoint=False)
    code, roles = status(cluster)
    assert (code, list(roles)) == (0, ["master", "worker", "api"])
    assert roles["api"]["addresses"] == {
        key: cluster.ready[key] for key in ("api.s3", "api.http")}
    assert "api.s3=" + cluster.ready["api.s3"] in cluster.run(
        "status", cluster.state).stdout
    assert set(cluster.admin_json("metrics")) == {"master", "worker:1", "api"}
    assert cluster.admin_json("logLevel", "-t", "api", "-l", "warn") == {
        "api": {"all": "warn"}}
    assert findings(cluster)["api"]["level"] == "ok"
    cluster.admin("top", "-n", "1", "-i", "0.1")
    cluster.run("stop", cluster.state)
    acached.wait_for("all have ended", lambda: not cluster.pids())

    cluster.start(mountpoint=False)
    assert list(status(cluster)[1]) == ["master", "worker"]
    assert set(cluster.admin_json("metrics")) == {"master", "worker:1"}
    assert "api" not in findings(cluster)
    assert cluster.admin("metrics", "-t", "api", check=False).returncode == 1


def test_logs_and_configuration_are_those_of_each_process(cluster):
    cluster.start(*PORTS, mountpoint=False)
    cluster.admin("logLevel", "-t", "worker", "-n", "store", "-l", "info")
    logs = cluster.admin_json("logs", "-n", "1000")
    for name, lines in logs.items():
        assert all("role=" + name.partition(":")[0] in x for x in lines)
        assert any("event=serving" in x for x in lines), name
        assert any("of=store" in x for x in lines) == (name == "worker:1")
    assert len(cluster.admin("logs", "-n", "1").stdout.splitlines()) == 6
    assert cluster.admin("logs", "-n", "many", check=False).returncode == 2

    config = cluster.admin_json("config", "-t", "api")["api"]
    assert config["api.s3"] == {"value": "0", "from": "--set"}
    assert config["log.level"] == {"value": "info", "from": "default"}
    assert set(config) == set(cluster.admin_json("config"))
    assert "api.s3: 0\t# --set\n" in cluster.admin(
        "config", "-t", "master").stdout


def test_the_health_check_fails_while_no_master_answers(cluster):
    cluster.start(*PORTS, mountpoint=False)
    address = cluster.ready["api.http"]
    acached.wait_for("it is well", lambda: health(address) == (200, "ok\n"), 30)
    master = cluster.child("master")
    os.kill(master, signal.SIGSTOP)
    acached.wait_for("it is not", lambda: health(address)[0] == 503, 60, 0.1)
    assert health(address)[1].startswith("no master answers")
    os.kill(master, signal.SIGCONT)
    acached.wait_for("it is again", lambda: health(address)[0] == 200, 60, 0.1)


def test_two_units_share_a_state_directory_and_a_configuration(
        cluster, workdir):
    """Mimics systemd: both units start at once, only a unit's main process may
    send notifications, and only that process gets SIGTERM."""
    config = os.path.join(workdir, "acached.conf")
    with open(config, "w") as f:
        f.write("state.dir: %s\napi.s3: 0\napi.http: 0\n" % cluster.state)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        manager.bind(os.path.join(workdir, "notify"))
        manager.settimeout(60)
        env = cluster.env(NOTIFY_SOCKET=manager.getsockname())
        units = [cluster.spawn("--role=" + role, "--config", config, env=env)
                 for role in ("master", "worker")]
        reported = [manager.recvmsg(100, 100) for _ in units]
        assert {(text, int.from_bytes(control[0][2][:4], "little"))
                for text, control, _, _ in reported} == {
                    (b"READY=1", unit.pid) for unit in units}
    ready = [unit.wait_ready() for unit in units]
    (address,) = [r["api.http"] for r in ready if "api.http" in r]
    acached.wait_for("it is well", lambda: health(address)[0] == 200, 30)
    code, roles = status(cluster)
    assert (code, list(roles)) == (0, ["master", "worker", "api"])

    # The unit that serves the gateways serves them again after its restart.
    (unit,) = [u for u in units if u.pid == roles["api"]["pid"]]
    unit.process.terminate()
    assert unit.process.wait(30) == 0
    assert "api" not in status(cluster)[1]
    again = cluster.spawn(*unit.argv[1:])
    assert "api.http" in again.wait_ready()
    cluster.stop()
