"""Keys that are odd names: each is shown as it is, or left out with a warning.
The keys are those of tests/lib/odd_keys.py."""

import errno
import os
import re
import urllib.parse

import pytest
from odd_keys import (DOTS, EMPTY, KEYS, LONG, MARKER, TWICE, Expected, body,
                      walk)


def skipped_in(log):
    return {urllib.parse.unquote_to_bytes(k): r for k, r in re.findall(
        r'event="key skipped" bucket=\S+ key=(\S+) reason="([^"]*)"', log)}


@pytest.fixture
def odd(cluster, bucket):
    keys = [k for row in KEYS for k in row[0]]
    assert len(keys) == len(set(keys)) > 50
    for k in keys:
        bucket.put(k, body(k.encode()))
    cluster.start()
    cluster.mount_s3("/s3", bucket.name, bucket.proxy.endpoint)
    return Expected(keys)


def test_the_table_says_what_the_rules_say():
    wanted = Expected([k for row in KEYS for k in row[0]])
    for keys, what, becomes in KEYS:
        for key in (k.encode() for k in keys):
            reasons = {r for k, r in wanted.left_out.items()
                       if key == k or k[-1:] == b"/" and key.startswith(k)}
            if becomes == "shown":
                assert not reasons and (key in wanted.files or
                                        key[:-1] in wanted.dirs), key
            elif key not in wanted.files:
                assert reasons == {what}, key
    assert set(wanted.left_out.values()) == {EMPTY, DOTS, LONG, TWICE, MARKER}


def test_each_odd_key_is_shown_or_left_out_with_a_warning(odd, cluster):
    top = os.fsencode(cluster.at("s3"))
    for key in sorted(odd.files, reverse=True):  # asked for one by one
        with open(os.path.join(top, key), "rb") as f:
            assert f.read() == odd.files[key], key
    files, dirs = walk(top)
    assert files == odd.files
    assert dirs == odd.dirs
    assert skipped_in(cluster.log_text()) == odd.left_out
    for _ in range(2):
        report = cluster.admin_json("report")
        assert report["numbers"]["ufs_names_skipped"] == len(odd.left_out)
        assert "are not shown" in report["warnings"][0]
        cluster.fs("ls", "-R", "-f", "/s3")  # a second time counts no more
    files, dirs = walk(top)
    assert (files, dirs) == (odd.files, odd.dirs)
    for key, code in ((b"both/in", errno.ENOTDIR),
                      (b"n" * 256, errno.ENAMETOOLONG),
                      (b"cAse", errno.ENOENT), (b"a b ", errno.ENOENT)):
        with pytest.raises(OSError) as e:
            os.stat(os.path.join(top, key))
        assert e.value.errno == code, key
    for key in (b"a b", b"new\nline", b"%2F", b"e\xcc\x81", b"\x01"):
        got = cluster.fs("cat", "/s3/" + key.decode()).stdout
        assert got.encode() == odd.files[key]
    cluster.fs("unmount", "/s3")
    report = cluster.admin_json("report")
    assert report["numbers"]["ufs_names_skipped"] == 0
    assert not report["warnings"]
