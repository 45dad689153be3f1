"""Starts the CSI driver without Kubernetes, and calls it as the kubelet does.

The client is grpcio.  Requests and responses are dicts with the field names of
src/csi/schema/csi.proto.  A map is a dict, and an enum is its name:

    driver = Driver(cluster).start()
    driver.call("NodePublishVolume", volume_id="v", target_path=target,
                volume_capability=capability(), secrets={"token": token})
    error = driver.refuses("INVALID_ARGUMENT", "NodeUnpublishVolume")
"""

import contextlib
import functools
import os
import signal
import stat
import subprocess
import urllib.error
import urllib.request

import pytest

from acached import PATIENCE_S, TOP, Node

# Tests fork only to run programs, and grpcio's fork handlers can hang.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
grpc = pytest.importorskip("grpc")
pytest.importorskip("google.protobuf")

from google.protobuf import descriptor_pb2, message_factory  # noqa: E402

CALL_S = 120  # the kubelet's timeout
REGISTRATION = ("GetInfo", "NotifyRegistrationStatus")
IDENTITY = ("GetPluginInfo", "GetPluginCapabilities", "Probe")


class CallFailed(AssertionError):
    """`code` is the name of a gRPC status, such as "NOT_FOUND"."""

    def __init__(self, method, code, message):
        super().__init__("%s: %s: %s" % (method, code, message))
        self.code = code
        self.message = message


@functools.cache
def message_classes():
    schema = subprocess.run(
        ["protoc-c", "-I.", "-o/dev/stdout", "csi.proto"], check=True,
        cwd=os.path.join(TOP, "src/csi/schema"), stdout=subprocess.PIPE).stdout
    return message_factory.GetMessages(
        descriptor_pb2.FileDescriptorSet.FromString(schema).file)


def message_class(name):
    classes = message_classes()
    return classes.get("csi." + name, classes["csi.Empty"])


def is_map(field):
    return field.message_type and field.message_type.name == "Pair"


def fill(message, values):
    for name, value in values.items():
        field = message.DESCRIPTOR.fields_by_name[name]
        repeated = field.is_repeated
        if value is None:
            continue
        if is_map(field):
            value = [{"key": k, "value": v} for k, v in value.items()]
        if field.message_type and repeated:
            for one in value:
                fill(getattr(message, name).add(), one)
        elif field.message_type:
            getattr(message, name).SetInParent()
            fill(getattr(message, name), value)
        elif repeated:
            getattr(message, name).extend(value)
        elif field.enum_type and isinstance(value, str):
            setattr(message, name, field.enum_type.values_by_name[value].number)
        else:
            setattr(message, name, value)
    return message


def as_dict(message):
    """Has every field.  An absent message is None."""
    def convert(field, value):
        if field.enum_type:
            return field.enum_type.values_by_number[value].name
        return as_dict(value) if field.message_type else value

    values = {}
    for field in message.DESCRIPTOR.fields:
        value = getattr(message, field.name)
        if is_map(field):
            values[field.name] = {pair.key: pair.value for pair in value}
        elif field.is_repeated:
            values[field.name] = [convert(field, one) for one in value]
        elif field.message_type and not message.HasField(field.name):
            values[field.name] = None
        else:
            values[field.name] = convert(field, value)
    return values


def path_of(method):
    service = ("pluginregistration.Registration" if method in REGISTRATION else
               "csi.v1.Identity" if method in IDENTITY else
               "csi.v1.Node" if method.startswith("Node") else
               "csi.v1.Controller")
    return "/%s/%s" % (service, method)


def connect(socket):
    """A grpcio channel with a connection of its own."""
    return grpc.insecure_channel("unix:" + socket, options=[
        ("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)])


def call(socket, method, /, seconds=CALL_S, **request):
    """One call on a new connection.  Any thread.  Raises CallFailed, with
    UNAVAILABLE if nothing listens or the driver dies."""
    data = fill(message_class(method + "Request")(), request)
    with connect(socket) as channel:
        try:
            reply = channel.unary_unary(path_of(method))(
                data.SerializeToString(), timeout=seconds)
        except grpc.RpcError as e:
            raise CallFailed(method, e.code().name, e.details()) from None
    return as_dict(message_class(method + "Response").FromString(reply))


def capability(mode="MULTI_NODE_MULTI_WRITER", flags=(), group=""):
    """A volume_capability for a file system."""
    return {"mount": {"mount_flags": flags, "volume_mount_group": group},
            "access_mode": {"mode": mode}}


def socket_identity(path):
    """Differs for each new socket at `path`.  None if there is no socket."""
    with contextlib.suppress(FileNotFoundError):
        st = os.lstat(path)
        if stat.S_ISSOCK(st.st_mode):
            return st.st_ino, st.st_ctime_ns
    return None


class Driver(Node):
    """`acached --role=csi` for a cluster of master_node(), or else for the
    master in the cluster's state directory.  It has no cluster key.  kill()
    kills its mountpoints too, and restart() starts it again."""

    role = "csi"

    def __init__(self, cluster, name="csi", host=None):
        super().__init__(cluster, name, host)
        self.env = cluster.env()
        self.env.pop("ACACHED_CLUSTER_KEY_FILE", None)

    def start(self, *more, wait=True):
        self.argv = [
            "--role=" + self.role, "--state", self.state, "--master",
            self.cluster.master or "unix:%s/master/sock" % self.cluster.state,
            "--set", "csi.http=%s:0" % (
                self.host.address if self.host else "127.0.0.1"), *more]
        return self.restart(wait)

    def restart(self, wait=True):
        self.started = self.cluster.spawn(*self.argv, env=self.env,
                                          host=self.host)
        return self.wait_ready() if wait else self

    def stop(self):
        """SIGTERM; it must exit with 0."""
        os.kill(self.pid, signal.SIGTERM)
        code = self.started.process.wait(2 * PATIENCE_S)
        assert code == 0, self.started.tail()
        self.cluster.started.remove(self.started)

    @property
    def socket(self):
        return self.ready["csi.socket"]

    def call(self, method, /, **request):
        return call(self.socket, method, **request)

    def refuses(self, code, method, /, **request):
        """The call must fail with `code`.  Returns the message."""
        with pytest.raises(CallFailed) as failure:
            self.call(method, **request)
        assert failure.value.code == code, failure.value
        return failure.value.message

    def metrics(self, role="csi"):
        return super().metrics(role)

    def probe(self, page="readyz"):
        """(HTTP status, body)"""
        url = "http://%s/%s" % (self.ready["csi.http"], page)
        try:
            with urllib.request.urlopen(url, timeout=PATIENCE_S) as r:
                return r.status, r.read().decode()
        except urllib.error.HTTPError as e:
            return e.code, e.read().decode()

    def log(self):
        with open(self.started.log, errors="replace") as f:
            return f.read()


class Standby(Driver):
    """`acached --role=csi-standby` in the state directory of `driver`."""

    role = "csi-standby"

    def __init__(self, driver, name=None):
        super().__init__(driver.cluster, name or driver.name + "-standby",
                         driver.host)
        self.state = driver.state
