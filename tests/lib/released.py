#!/usr/bin/python3
"""Creates and unpacks state directories written by released versions, to test
that later versions can open them.

    released.py PROGRAM NAME [OLDER]

creates tests/state/NAME.tar.xz using the binary of a release.  The archive has
one state directory after a clean stop and one after kill -9.  Each contains a
checkpoint followed by journal entries, fully cached files, and one partly
cached file.  The storage no longer exists, so every byte that a test reads must
come from the state directory.

If the binary OLDER is given, it creates the cluster, which then keeps that
release's format.  NAME then ends with that format, as in fec39f79_11.

The state records the host's name and the binary's path, so run these scripts
with an installed binary, and with `unshare --uts` under another host name.
"""

import fcntl
import hashlib
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile

import acached
import rgw

STATES = os.path.join(acached.TOP, "tests", "state")
PREVIOUS, PREVIOUS_VERSION = "fec39f79", "0.10.0"
PREVIOUS_11 = PREVIOUS + "_11"  # its state if it was never finalized
RELEASE_0_9 = "a4345bb1"  # the last release with format 11; it is refused
RELEASE_0_8 = "d5188cf6"  # the last release with format 10; only its state
NEWEST_FORMAT = 12
FINALIZED = "format 12: finalized; masters of 0.9.0 cannot read it\n"
FINALIZED_IN_LOG = "to=0.9.0 format=12"
# contrib/install-deps builds PREVIOUS here.  Nothing builds an older release.
INSTALLED = pathlib.Path("/opt/acached-servers/previous_release")
PROGRAM_0_9 = os.environ.get("ACACHED_0_9")
XATTRS = "--xattrs", "--xattrs-include=user.*"  # The pool has checksums there.
KEY = hashlib.sha256(b"the key of the clusters in tests/state").hexdigest()

FILES = {"empty": 0, "one byte": 1, "a/4096": 4096, "a/100000": 100000,
         "a/b/\u00fc 300000": 300000, "a/b/3 MB": 3000000}
PARTLY = "partly"  # Only PARTLY_READ bytes at PARTLY_AT are read.
PARTLY_SIZE = 40 << 20
PARTLY_AT = 20 << 20
PARTLY_READ = 4096

# These fields of `fs stat` change as workers register and files are read.
VOLATILE = ("cached", "holders", "persistence")


def content(name, size):
    """Compressible bytes that depend only on the name and the size."""
    block = random.Random(name).randbytes(997)
    return (block * (size // len(block) + 1))[:size]


def write_tree(top):
    """Writes the fully cached files below `top`."""
    for name, size in FILES.items():
        path = os.path.join(top, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "wb") as f:
            f.write(content(name, size))


def write_key(path):
    acached.write_key(path, KEY)


def names():
    return sorted(n[:-len(".tar.xz")] for n in os.listdir(STATES)
                  if n.endswith(".tar.xz") and "-" not in n)


def build(top, log, *commands):
    env = dict(os.environ, CC="ccache gcc" if shutil.which("ccache") else "gcc")
    with open(log, "wb") as f:
        subprocess.run(" && ".join(commands), shell=True, cwd=top, stdout=f,
                       stderr=f, env=env, check=True)


def installed(commit):
    """The binary that contrib/install-deps has built, or None."""
    versions = INSTALLED / "versions"
    if versions.exists() and commit in versions.read_text().split():
        return str(INSTALLED / "acached")
    return None


def program(commit):
    """Builds a release once.  Returns (its binary, "") or (None, a reason)."""
    assert commit == PREVIOUS, "older releases have samples in tests/state"
    if found := installed(commit):
        return found, ""
    top = os.path.join(acached.TOP, "build", "released", commit)
    os.makedirs(top, exist_ok=True)
    with open(top + ".lock", "w") as lock:  # Parallel lanes share the build.
        fcntl.flock(lock, fcntl.LOCK_EX)
        return build_release(commit, top)


def build_release(commit, top):
    built = os.path.join(top, "acached")
    if os.path.exists(built):
        return built, ""
    source = subprocess.run(["git", "-C", acached.TOP, "archive", commit],
                            capture_output=True, check=False)
    if source.returncode:
        return None, "no commit %s in this checkout" % commit
    subprocess.run(["tar", "-x", "-C", top], input=source.stdout, check=True)
    build(top, top + ".log", "autoreconf -fi", "./configure --quiet",
          "make -j%d acached" % os.cpu_count())
    return built, ""


def next_program():
    """Builds today's source as the next version; see src/wire/version.h."""
    source = os.path.join(acached.TOP, "build", "source")
    top = os.path.join(acached.TOP, "build", "next")
    os.makedirs(top, exist_ok=True)
    build(top, top + ".log",
          "test -e Makefile || %s/configure --quiet CPPFLAGS=-DNEXT_VERSION=1" %
          source, "make -j%d acached" % os.cpu_count())
    return os.path.join(top, "acached")


def unpack(name, to):
    """Makes the archive's directories, such as `to`/stopped."""
    os.makedirs(to)
    subprocess.run(["tar", "-C", to, *XATTRS, "-xJf",
                    os.path.join(STATES, name + ".tar.xz")], check=True)


def install_state(cluster, name, how="killed"):
    """Gives a cluster the state that keep() has left."""
    unpack(name, os.path.join(cluster.dir, "kept"))
    os.rename(os.path.join(cluster.dir, "kept", how), cluster.state)
    cluster.key = os.path.join(cluster.dir, "key")
    write_key(cluster.key)


def install_format_11(cluster):
    """Gives a cluster an empty namespace that was never finalized."""
    install_state(cluster, RELEASE_0_9 + "-empty", "stopped")


def create_with(older, cluster, start):
    """Lets the binary `older` create the cluster, by calling `start`."""
    program, cluster.program = cluster.program, older
    start()
    cluster.stop(120)
    cluster.program = program


def assert_same(old, new, where=""):
    """Asserts that every field the release printed is still there, with the
    same value."""
    if isinstance(old, dict):
        for key, value in old.items():
            if key not in VOLATILE:
                assert_same(value, new[key], where + "/" + key)
    elif isinstance(old, list):
        for one, other in zip(old, new, strict=True):
            assert_same(one, other, where)
    else:
        assert old == new, (where, old, new)


def fill_bucket(server, bucket, sizes):
    """Gives the bucket exactly the files {name: size}; returns a client."""
    s3 = server.client()
    s3.create_bucket(Bucket=bucket)
    for old in s3.list_objects_v2(Bucket=bucket).get("Contents", ()):
        s3.delete_object(Bucket=bucket, Key=old["Key"])
    rgw.upload(s3, bucket, [(n, content(n, size)) for n, size in sizes.items()])
    return s3


def stored(s3, bucket, prefix=""):
    listed = s3.list_objects_v2(Bucket=bucket, Prefix=prefix)["Contents"]
    return {o["Key"]: s3.get_object(Bucket=bucket, Key=o["Key"])["Body"].read()
            for o in listed if not o["Key"].endswith("/")}


def assert_stored(s3, bucket, want):
    found = stored(s3, bucket)
    wrong = [key for key in found | want if found.get(key) != want.get(key)]
    assert not wrong, wrong


def damaged_checkpoint(state):
    return os.path.join(state, "master", "ckpt-%020d" % 1)


def request_checkpoint(state):
    """A master writes a checkpoint after 32 MiB of journal, or after fsck finds
    a damaged one, so plant a damaged one.  The next change triggers it."""
    with open(damaged_checkpoint(state), "wb") as f:
        f.write(b"damaged")


def wait_for_checkpoint(state):
    where = os.path.join(state, "master")

    def is_there():
        try:
            return any(n.startswith("ckpt-") and not n.endswith(".part") and
                       os.path.getsize(os.path.join(where, n)) > 100
                       for n in os.listdir(where))
        except FileNotFoundError:  # A newer checkpoint has replaced it.
            return False

    acached.wait_for("a checkpoint", is_there, 60)
    os.unlink(damaged_checkpoint(state))


def make_checkpoint(cluster):
    request_checkpoint(cluster.state)
    cluster.admin("fsck", check=False)
    cluster.fs("unmount", "/gone")
    wait_for_checkpoint(cluster.state)


def use(cluster, endpoint):
    """Exercises the cluster before its state is archived."""
    cluster.mount_s3("/s3", "released", endpoint)
    cluster.mount_s3("/gone", "released", endpoint)
    make_checkpoint(cluster)
    for name in FILES:
        with open(cluster.at("s3", name), "rb") as f:
            assert f.read() == content(name, FILES[name])
    with open(cluster.at("s3", PARTLY), "rb") as f:
        f.seek(PARTLY_AT)
        assert len(f.read(PARTLY_READ)) == PARTLY_READ
    for name in [n for n, size in FILES.items() if size]:
        acached.wait_for("%s is cached" % name, lambda name=name: "100%" in
                         cluster.fs("ls", "/s3/" + name).stdout)


def keep(program, top, how, older=None):
    """Leaves the state in top/kept/HOW."""
    server = rgw.Rgw(str(top / ("ceph-" + how))).start()
    cluster = acached.Cluster(str(top / how), program)
    try:
        fill_bucket(server, "released", {**FILES, PARTLY: PARTLY_SIZE})
        cluster.key = str(top / how / "key")
        write_key(cluster.key)
        if older:
            create_with(older, cluster, cluster.start)
        cluster.start("--set", "worker.capacity=1G")
        use(cluster, server.endpoint)
        cluster.stop() if how == "stopped" else cluster.kill_tree()
        shutil.rmtree(os.path.join(cluster.state, "log"), True)
        os.renames(cluster.state, top / "kept" / how)
    finally:
        cluster.destroy()
        server.stop()


def pack(kept, name):
    """Archives the directories in `kept`."""
    subprocess.run(
        ["tar", "-C", kept, *XATTRS, "-cSJf",
         os.path.join(STATES, name + ".tar.xz"), "--owner=0", "--group=0",
         "--sort=name", "--exclude=sock", "--exclude=handover",
         "--exclude=writes", *sorted(os.listdir(kept))], check=True)


def main(usage, keep_state, suffix=""):
    """Archives the states that `keep_state` leaves, as keep() does."""
    if len(sys.argv) not in (3, 4):
        sys.exit(usage)
    with tempfile.TemporaryDirectory(prefix="released-") as directory:
        top = pathlib.Path(directory)
        for how in ("stopped", "killed"):
            keep_state(os.path.abspath(sys.argv[1]), top, how,
                       *map(os.path.abspath, sys.argv[3:]))
        pack(top / "kept", sys.argv[2] + suffix)


if __name__ == "__main__":
    main(__doc__, keep)
