"""The CSI driver's process: its sockets, the Identity service, and its
registration with the kubelet, whose calls the tests make themselves."""

import contextlib
import os
import shutil
import stat

import pytest

import csi
from acached import Started, wait_for

NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@pytest.fixture
def registry(cluster):
    path = os.path.join(cluster.dir, "registry")
    os.mkdir(path)
    return path


def registering(cluster, registry, name="csi"):
    return csi.Driver(cluster, name).start(
        "--set", "csi.registration-dir=" + registry, "--set", "host.name=n-7",
        "--set", "csi.socket=%s/plugin/csi.sock" % cluster.dir)


def notify(socket, error=""):
    csi.call(socket, "NotifyRegistrationStatus", plugin_registered=not error,
             error=error)


def wait_for_new_socket(path, old):
    def answers():
        if csi.socket_identity(path) in (None, old):
            return False
        try:
            return csi.call(path, "GetInfo")
        except csi.CallFailed:
            return False
    wait_for("a new socket", answers)


def test_the_driver_identifies_itself_without_a_cluster_or_key(cluster):
    driver = csi.Driver(cluster).start("--set", "csi.driver-name=a.example.org")
    assert driver.call("GetPluginInfo") == {
        "name": "a.example.org",
        "vendor_version": cluster.run("--version").stdout.split()[1]}
    assert driver.call("Probe") == {"ready": {"value": True}}
    assert driver.call("GetPluginCapabilities")["capabilities"] == [
        {"service": {"type": "CONTROLLER_SERVICE"}, "volume_expansion": None},
        {"service": None, "volume_expansion": {"type": "ONLINE"}}]
    assert "NodeStageVolume" in driver.refuses("UNIMPLEMENTED",
                                               "NodeStageVolume")
    metrics = driver.metrics()
    assert metrics['acached_csi_calls_total{method="other",result="ok"}'] == 3
    assert metrics[
        'acached_csi_calls_total{method="other",result="failed"}'] == 1
    assert stat.S_IMODE(os.stat(driver.socket).st_mode) == 0o600
    assert "cluster.key" not in os.listdir(driver.state)
    driver.stop()
    assert not os.path.exists(driver.socket)


def test_calls_overlap_on_one_connection_and_bad_ones_do_no_harm(cluster):
    driver = csi.Driver(cluster).start()
    with csi.connect(driver.socket) as channel:
        probe = channel.unary_unary(csi.path_of("Probe"))
        too_large = probe.future(bytes(3 << 20), timeout=csi.CALL_S)
        compressed = probe.future(bytes(1000), timeout=csi.CALL_S,
                                  compression=csi.grpc.Compression.Gzip)
        # More than the limit of streams, and than the flow control window.
        calls = [probe.future(bytes(1000 * i), timeout=csi.CALL_S)
                 for i in range(150)]
        assert {c.result() for c in calls} == {b"\x0a\x02\x08\x01"}
        assert too_large.code().name == "RESOURCE_EXHAUSTED"
        assert compressed.code().name == "UNIMPLEMENTED"
        odd = channel.unary_unary("/100%/ä".encode()).future(b"")
        assert odd.details() == 'the method "/100%/ä" is not implemented'


def test_a_nul_does_not_shorten_a_string(cluster):
    """Otherwise a pod could pose as another namespace, with an attribute that
    differs from the kubelet's own only after the NUL."""
    driver = csi.Driver(cluster).start()
    for field, value in (
            ("volume_context", {"csi.storage.k8s.io/pod.namespace\0": "other"}),
            ("volume_context", {"a": "", "b": "x" * 300, "path": "/a\0/b"}),
            ("volume_capability", csi.capability(flags=["ro", "\0"])),
            ("volume_id", "v\0")):
        assert field + " has a NUL" in driver.refuses(
            "INVALID_ARGUMENT", "NodePublishVolume", readonly=True,
            **{field: value})


def memory_has(pid, needle):
    """Searches the writable memory of a process."""
    with open("/proc/%d/maps" % pid) as maps, \
            open("/proc/%d/mem" % pid, "rb", buffering=0) as memory:
        for words in map(str.split, maps.readlines()):
            start, end = (int(n, 16) for n in words[0].split("-"))
            with contextlib.suppress(OSError):  # It is unmapped meanwhile.
                if words[1].startswith("rw") and needle in os.pread(
                        memory.fileno(), end - start, start):
                    return True
    return False


def test_secrets_stay_neither_in_the_log_nor_in_memory(cluster):
    driver = csi.Driver(cluster).start("--set", "log.level=debug")
    secret = os.urandom(2000).hex()
    driver.refuses("INVALID_ARGUMENT", "NodePublishVolume",
                   secrets={"password": secret})
    assert "call failed" in driver.log()
    assert secret[:20] not in driver.log()
    assert memory_has(driver.pid, driver.socket.encode())
    # Vector registers may keep a few bytes, so this looks for more.
    assert not memory_has(driver.pid, secret[2000:2600].encode())


def test_it_is_ready_once_the_kubelet_has_registered_it(cluster, registry):
    driver = registering(cluster, registry)
    socket = os.path.join(registry, "acached-reg.sock")
    assert stat.S_IMODE(os.stat(socket).st_mode) == 0o600
    info = csi.call(socket, "GetInfo")
    assert info == {"type": "CSIPlugin", "name": "acached",
                    "endpoint": cluster.dir + "/plugin/csi.sock",
                    "supported_versions": ["1.0.0"]}
    assert csi.call(info["endpoint"], "NodeGetInfo")["node_id"] == "n-7"
    assert driver.probe()[0] == 503
    assert driver.probe("livez")[0] == 200

    old = csi.socket_identity(socket)
    notify(socket, "the node object is missing")
    assert "the node object is missing" in driver.log()
    wait_for("the cause", lambda: "object is missing" in driver.probe()[1])
    wait_for_new_socket(socket, old)
    notify(socket)
    wait_for("ready", lambda: driver.probe()[0] == 200)
    assert driver.metrics()["acached_csi_registered"] == 1

    os.unlink(driver.socket)
    os.unlink(socket)
    wait_for_new_socket(socket, None)
    wait_for_new_socket(driver.socket, None)
    wait_for("not ready", lambda: driver.probe()[0] == 503)
    notify(socket)
    wait_for("ready", lambda: driver.probe()[0] == 200)
    driver.stop()
    assert os.listdir(registry) == []


def test_an_old_driver_leaves_the_sockets_of_a_new_one(cluster, registry):
    old = registering(cluster, registry, "old")
    new = registering(cluster, registry, "new")
    paths = [new.socket, os.path.join(registry, "acached-reg.sock")]
    sockets = [csi.socket_identity(p) for p in paths]
    old.stop()
    assert [csi.socket_identity(p) for p in paths] == sockets
    notify(paths[1])
    assert new.metrics()["acached_csi_registered"] == 1


def test_a_new_driver_waits_for_the_old_one_in_its_directory(cluster):
    driver = csi.Driver(cluster).start()
    old = driver.started.process
    driver.restart(wait=False)
    wait_for("it waits", lambda: "waiting for another" in driver.log())
    old.kill()
    assert driver.wait_ready().call("Probe")["ready"]["value"]


def test_without_root_it_is_only_a_controller(cluster, workdir):
    os.chmod(workdir, 0o755)
    home = os.path.join(cluster.dir, "home")
    os.mkdir(home)
    os.chown(home, 65534, 65534)
    argv = NOBODY + [shutil.copy(cluster.program, home), "--role=csi",
                     "--state", home, "--master", "127.0.0.1:9"]

    def start(name, *more):
        cluster.started.append(Started(argv + list(more), cluster.env(),
                                       os.path.join(cluster.dir, name)))
        return cluster.started[-1]

    refused = start("refused.log", "--set", "csi.registration-dir=" + home)
    assert refused.process.wait(csi.CALL_S) == 1
    assert "must run as root" in refused.tail()
    socket = start("controller.log").wait_ready()["csi.socket"]
    csi.call(socket, "ControllerGetCapabilities")
    with pytest.raises(csi.CallFailed, match="UNIMPLEMENTED"):
        csi.call(socket, "NodeGetInfo")


def test_mistakes_in_the_settings_are_named(cluster):
    def error(*settings):
        p = cluster.run("--role=csi", "--state", cluster.state,
                        *["--set=" + s for s in settings], check=False)
        assert p.returncode == 1
        return p.stderr

    master = "master.addresses=127.0.0.1:9"
    file = os.path.join(cluster.dir, "file")
    open(file, "w").close()
    assert "pass --master" in error()
    assert "use a DNS name" in error(master, "csi.driver-name=a_b")
    assert "is not a socket" in error(master, "csi.socket=" + file)
    assert os.path.isfile(file)
    assert "at most 107 bytes" in error(master, "csi.socket=" + file + "x" * 99)
    assert "csi.registration-dir: cannot listen" in error(
        master, "csi.registration-dir=%s/missing" % cluster.dir)
