"""A process that finds state of a newer release says so, and changes nothing.
The tests raise the format numbers in real state, and correct its checksums."""

import pathlib
import struct

import pytest

import released

ENTRY_HEADER = 40
CHECKPOINT_HEADER = 40
INDEX_HEADER = 64


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return crc ^ 0xffffffff


def raft_crc(data):
    crc = 0
    for byte in data:
        crc ^= byte << 24
        for _ in range(8):
            crc = crc << 1 ^ 0x104c11db7 * (crc >> 31)
    return crc


def put32(data, at, number):
    struct.pack_into("<I", data, at, number)


def change_last_entry(state, at):
    """Sets one byte of it to 99."""
    path = max((state / "master/raft").glob("0*-0*"))
    data = bytearray(path.read_bytes())
    batch = 8
    while batch < len(data):
        n, = struct.unpack_from("<Q", data, batch + 8)
        start = batch + 16 + 16 * n
        end = start + sum(struct.unpack_from("<" + n * "12xI", data,
                                             batch + 16))
        if data[start:start + 4] == b"ACJ1" and n == 1:
            last = batch, start, end
        batch = end
    batch, start, end = last
    data[start + at] = 99
    put32(data, end - 8, crc32c(data[start:end - 8]))
    put32(data, batch + 4, raft_crc(data[start:end]))
    path.write_bytes(data)
    return path.parent


def a_record(state):
    return change_last_entry(state, ENTRY_HEADER + 5)


def an_entry(state):
    return change_last_entry(state, 4)


def checkpoint_of(state):
    return max((state / "master").glob("ckpt-*"))


def a_checkpoint_file(state):
    path = checkpoint_of(state)
    data = bytearray(path.read_bytes())
    put32(data, 8, 99)
    put32(data, CHECKPOINT_HEADER - 4, crc32c(data[:CHECKPOINT_HEADER - 4]))
    path.write_bytes(data)
    return path


def raise_image_format(path):
    """The image's format is among the first literals of an LZ4 block."""
    data = bytearray(path.read_bytes())
    put32(data, data.index(b"acached\0", CHECKPOINT_HEADER) + 8, 99)
    size, = struct.unpack_from("<I", data, CHECKPOINT_HEADER + 8)
    piece = data[CHECKPOINT_HEADER + 4:][:8 + size]
    put32(data, CHECKPOINT_HEADER, crc32c(data[16:24] + piece))
    path.write_bytes(data)
    return path


def a_namespace(state):
    return raise_image_format(checkpoint_of(state))


def an_index(state):
    path = state / "worker/cache/index"
    data = bytearray(path.read_bytes())
    data[:15] = b"acached store 3"
    put32(data, INDEX_HEADER - 4, crc32c(data[:INDEX_HEADER - 4]))
    path.write_bytes(data)
    return path


def a_draft_log(state):
    folder = state / "worker/cache" / ("drafts-2-" + 32 * "0")
    folder.mkdir()
    (folder / "0000000000000001.1.0").write_bytes(b"unpersisted")
    return folder


def assert_too_new(p, path):
    assert p.returncode == 1
    assert str(path) in p.stderr and "damaged" not in p.stderr
    assert "a newer release than acached" in p.stderr
    assert "install that release" in p.stderr


@pytest.mark.parametrize("role, plant", [
    ("master", a_record), ("master", an_entry), ("master", a_checkpoint_file),
    ("master", a_namespace), ("worker", an_index), ("worker", a_draft_log)])
def test_a_role_refuses(cluster, role, plant):
    def files():
        return {p: p.read_bytes() for pattern in
                ("master/raft/*", "master/ckpt-*", "worker/cache/**/*")
                for p in state.glob(pattern) if p.is_file()}

    released.install_state(cluster, released.PREVIOUS, "stopped")
    state = pathlib.Path(cluster.state)
    path = plant(state)
    before = files()
    assert_too_new(cluster.run("--role=" + role, "--state", state, check=False),
                   path)
    unchanged = files() == before
    assert unchanged


def test_a_backup_and_a_manifest_are_refused(cluster):
    top = pathlib.Path(cluster.dir)
    cluster.start_writable()
    cluster.admin("backup", top / "backup")
    raise_image_format(top / "backup")
    assert_too_new(cluster.run(
        "--role=master", "--state", top / "restored", "--restore",
        top / "backup", "--set",
        "cluster.key-file=%s/cluster.key" % cluster.state, check=False),
        top / "backup")
    assert not list((top / "restored/master").glob("[rc]*"))

    cluster.fs("snapshot", "create", "/", "/v1")
    data = bytearray(pathlib.Path(cluster.at("v1")).read_bytes())
    put32(data, 8, 99)
    pathlib.Path(cluster.at("v2")).write_bytes(data)
    cluster.fs("persist", "/v2")
    p = cluster.fs("snapshot", "mount", "/m", "/v2", check=False)
    assert p.returncode == 1
    assert "has format 99" in p.stderr and "upgrade acached" in p.stderr
