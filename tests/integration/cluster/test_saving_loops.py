"""Other threads than the main ones send, receive and upload written data."""

import concurrent.futures
import contextlib
import os

import acached

MIB = 1 << 20


class OtherHost(acached.NamedHost):
    address = "127.0.0.1"


def threads(pid):
    names = []
    for tid in os.listdir("/proc/%d/task" % pid):
        with contextlib.suppress(OSError), \
                open("/proc/%d/task/%s/comm" % (pid, tid)) as f:
            names.append(f.read().strip())
    return names


def test_saved_files_are_stored_although_a_worker_is_killed(cluster, bucket):
    cluster.master_node("--set", "replication.durable=2")
    workers = {name: cluster.worker_node(name, "--set", "worker.loops=3",
                                         host=host)
               for name, host in (("local", None),
                                  ("remote", OtherHost("other")))}
    cluster.wait_workers(2)
    cluster.fs("mount", "--writable", "/s3", bucket.uri,
               *acached.s3_options(bucket.server.endpoint))
    node = cluster.fuse_node("fuse", "-o", "writable", "--set", "fuse.loops=3")
    files = {"one-put": os.urandom(5 * MIB + 1),
             "parts": os.urandom(18 * MIB + 2)}

    def save(name):
        with open(node.at("s3", name), "wb") as f:
            f.write(files[name][:9 * MIB])
            if name == "parts":
                workers["local"].kill()
                workers["local"].restart()
            f.write(files[name][9 * MIB:])

    with concurrent.futures.ThreadPoolExecutor() as pool:
        other = pool.submit(save, "one-put")
        save("parts")
        other.result()
    assert "read/0" in threads(node.child("fuse"))
    assert workers["remote"].metrics()["acached_send_loops"] > 0
    cluster.fs("persist", "/s3")
    for name, content in files.items():
        stored = bucket.s3.get_object(Bucket=bucket.name, Key=name)
        same = stored["Body"].read() == content
        assert same, name
    cluster.stop(60)
