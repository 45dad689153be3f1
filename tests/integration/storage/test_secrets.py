"""Storage keys are nowhere to be found once they are given."""

import os
import socket
import subprocess
import threading

import acached
from exposure import exposed_texts
from master_socket import MasterSocket
from rgw import ACCESS_KEY, SECRET_KEY


def found(text):
    return [k for k in (SECRET_KEY, ACCESS_KEY) if k.encode() in text]


def test_keys_given_as_options_are_nowhere(serve):
    served = serve("--set", "log.level=debug")
    served.read_all()
    c = served.cluster
    p = c.mount_s3("/bad", "no-such-bucket", served.proxy.endpoint,
                   check=False)
    assert p.returncode == 1 and "NoSuchBucket" in p.stderr
    wrong = [w if not w.startswith("aws.secretKey") else
             "aws.secretKey=WRONG" + SECRET_KEY
             for w in acached.s3_options(served.proxy.endpoint)]
    p = c.fs("mount", "/bad", served.bucket.uri, *wrong, check=False)
    assert p.returncode == 1 and "SignatureDoesNotMatch" in p.stderr
    assert SECRET_KEY not in p.stderr
    for where, text in exposed_texts(c):
        assert not found(text), where
    c.stop()
    c.start()
    served.proxy.reset()
    c.fs("free", "/s3")
    served.read_all()
    for where, text in exposed_texts(c):
        assert not found(text), where


def test_keys_of_the_role_are_wiped_from_its_arguments(cluster, bucket, tree):
    bucket.upload(*tree)
    cluster.start("--ufs", bucket.uri,
                  *acached.s3_options(bucket.proxy.endpoint))
    acached.read_all(cluster.mountpoint, tree[0])
    for where, text in exposed_texts(cluster):
        assert not found(text), where


def test_keys_may_come_by_file_or_environment(clusters, bucket, tree, workdir):
    bucket.upload(*tree)
    options = os.path.join(workdir, "options")
    with open(options, "w") as f:
        f.write("s3.endpoint=%s\naws.accessKeyId=%s\naws.secretKey=%s\n"
                "s3.path-style=true\n" % (bucket.proxy.endpoint, ACCESS_KEY,
                                          SECRET_KEY))
    a = clusters("a").start()
    a.fs("mount", "/s3", bucket.uri, "--option-file", options)
    acached.read_all(a.at("s3"), tree[0])
    b = clusters("b")
    s = b.spawn("--role=master,worker,fuse", "--state", b.state, "--ufs",
                bucket.uri, "--option", "s3.endpoint=" + bucket.proxy.endpoint,
                "--option", "s3.path-style=true", b.mountpoint,
                env=b.env(AWS_ACCESS_KEY_ID=ACCESS_KEY + "\n",
                          AWS_SECRET_ACCESS_KEY='"%s"\r' % SECRET_KEY))
    s.wait_ready()
    acached.read_all(b.mountpoint, tree[0])


def test_a_file_of_options_may_be_saved_in_any_form(cluster, bucket, workdir):
    bucket.put("k", b"x")
    options = os.path.join(workdir, "options")
    lines = ["# keys", "", "s3.endpoint = " + bucket.proxy.endpoint,
             "aws.accessKeyId=%s " % ACCESS_KEY,
             ' aws.secretKey = "%s"' % SECRET_KEY, "s3.path-style=true\t"]
    cluster.start()
    for i, text in enumerate(("\n".join(lines).encode(),
                              "\r\n".join(lines + [""]).encode("utf-8-sig"),
                              "\r\n".join(lines).encode("utf-16"))):
        with open(options, "wb") as f:
            f.write(text)
        at = "/s3-%d" % i
        cluster.fs("mount", at, bucket.uri, "--option-file", options)
        assert "k" in cluster.fs("ls", at).stdout
    words = [w if w.startswith("--") else w + "\r"
             for w in acached.s3_options(bucket.proxy.endpoint)]
    cluster.fs("mount", "/s3-script", bucket.uri, *words)
    assert "k" in cluster.fs("ls", "/s3-script").stdout
    with open(options, "w") as f:
        f.write("s3.region=r\naws.secretKey " + SECRET_KEY)
    p = cluster.fs("mount", "/s3", bucket.uri, "--option-file", options,
                   check=False)
    assert p.returncode == 2 and options + ":2: " in p.stderr
    assert SECRET_KEY not in p.stderr


class Relay:
    """Records the traffic of the master's unix socket, which has no TLS."""

    def __init__(self, cluster):
        self.socket, self.seen = MasterSocket(cluster), b""
        self.listener, self.address = self.socket.listener, self.socket.address
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            far = self.socket.connect()
            for a, b in ((near, far), (far, near)):
                threading.Thread(target=self.pump, args=(a, b),
                                 daemon=True).start()

    def pump(self, source, to):
        try:
            while data := source.recv(65536):
                self.seen += data
                to.sendall(data)
            to.shutdown(socket.SHUT_WR)
        except OSError:
            pass


def test_keys_are_sealed_on_the_wire(cluster, bucket, tree):
    bucket.upload(*tree)
    cluster.start()
    relay = Relay(cluster)
    try:
        cluster.fs("mount", "/s3", bucket.uri, "--master", relay.address,
                   *acached.s3_options(bucket.proxy.endpoint))
        acached.read_all(cluster.at("s3"), tree[0])
    finally:
        relay.listener.close()
    assert bucket.uri.encode() in relay.seen
    assert not found(relay.seen)


def test_a_mount_that_waits_shows_no_key(cluster, bucket):
    cluster.start()
    bucket.proxy.inject({"fault": "stall", "kind": "any", "count": 1})
    p = subprocess.Popen(
        [acached.binary(), "fs", "mount", "/s3", bucket.uri, "--state",
         cluster.state, *acached.s3_options(bucket.proxy.endpoint)],
        stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    try:
        acached.wait_for("the mount's first request", bucket.proxy.held)
        with open("/proc/%d/cmdline" % p.pid, "rb") as f:
            words = f.read()
        assert b"mount" in words and not found(words)
    finally:
        bucket.proxy.release()
        out, err = p.communicate(timeout=30)
    assert p.returncode == 0, err
    assert not found(out + err)


def test_the_environment_of_a_command_is_not_sent(cluster, bucket):
    cluster.spawn("--role=master", "--state", cluster.state).wait_ready()
    p = cluster.run("fs", "mount", "/s3", bucket.uri, "--state", cluster.state,
                    "--option", "s3.endpoint=" + bucket.proxy.endpoint,
                    "--option", "s3.path-style=true", check=False,
                    env=cluster.env(AWS_ACCESS_KEY_ID=ACCESS_KEY,
                                    AWS_SECRET_ACCESS_KEY=SECRET_KEY))
    assert p.returncode == 1, p.stdout
    assert "s3://" in p.stderr
