"""`fs snapshot diff`, and the refusal of bad manifests."""

import json
import stat

import manifest
from manifest import Entry, directory

URI = "s3://bucket/images"
ROOT = directory("")


def store(snap, **files):
    for name, data in files.items():
        (snap.manifests / name).write_bytes(data)


def diff(snap, old, new, *more):
    return snap.run("diff", "/manifests/" + old, "/manifests/" + new, *more,
                    check=False)


def test_diff_names_each_change(snap):
    same = [Entry("train/%04d" % i, i, etag=b"e") for i in range(2500)]
    old = [*same, Entry("gone/a"), Entry("kind"), Entry("owned", uid=1, gid=1),
           Entry("link", mode=stat.S_IFLNK, target="a"),
           Entry("train/1500x", 1, 1, etag=b"1", version_id="1")]
    new = [*same, Entry("z/\x1b[2J\n\udcff"), directory("kind"),
           Entry("owned", mode=0o100600, uid=2, gid=2),
           Entry("link", mode=stat.S_IFLNK, target="b"),
           Entry("train/1500x", 2, 2, etag=b"2", version_id="2")]
    store(snap, old=manifest.write(URI, old), new=manifest.write(URI, new),
          moved=manifest.write("s3://other", old, block_records=30))

    p = diff(snap, "old", "new")
    assert (p.returncode, p.stderr) == (1, "")
    assert p.stdout.splitlines() == [
        "removed gone/",
        "changed kind/ (type)",
        "changed link (target)",
        "changed owned (mode, owner, group)",
        "added   z/",
        "removed gone/a",
        "changed train/1500x (size, mtime, etag, version)",
        r"added   z/\033[2J\012\377",
        "2 added, 2 removed, 4 changed"]

    items = json.loads(diff(snap, "new", "old", "--json").stdout)
    assert len(items) == 8
    assert items[2] == {"path": "link", "change": "changed", "type": "symlink",
                        "fields": ["target"]}
    assert items[7] == {"path": "z/\x1b[2J\n\ufffdff", "change": "removed",
                        "type": "file", "fields": []}

    p = diff(snap, "old", "moved", "--json")
    assert (p.returncode, json.loads(p.stdout)) == (0, [])
    assert "different directories" in p.stderr
    p = diff(snap, "old", "missing", "--json")
    assert p.returncode == 3
    assert "/manifests/missing" in json.loads(p.stdout)["error"]


def crafted(*entries, **kw):
    return manifest.write(URI, [ROOT, *entries], as_given=True, **kw)


def test_bad_manifests_are_refused_with_the_reason(snap):
    a, b, c = Entry("a"), Entry("b"), Entry("c")
    good = crafted(a, b, Entry("name"), block_records=2)
    cases = [
        ("is empty", b""),
        ("not a snapshot manifest", b"train/a.png\n" * 100),
        ("truncated", good[:-1]),
        ("bytes after its end", good + b"\n"),
        ("edited", good.replace(b"name", b"nbme")),
        ("edited", good.replace(b"name", b"longer")),
        ("edited", good.replace(b"images", b"secret")),
        ("line endings", good.replace(b"\n", b"\r\n")),
        ("line endings", good.replace(b"\r\n", b"\n")),
        ("upgrade acached", crafted(version=2)),
        ("too large", crafted(files=10**9)),
        ("too large", crafted(files=2**64 - 1, links=1)),
        ("above its limit", crafted(Entry("a/" * 2048 + "a"))),
        ("above its limit", crafted(*[a] * 1024, block_records=2000)),
        ("URI is malformed", manifest.write("s3://b\0/c", [])),
        ("totals are wrong", crafted(a, bytes=1)),
        ("'a' is out of order", crafted(b, a)),
        ("'a' is out of order", crafted(b, a, c, block_records=2)),
        ("'a' appears twice", crafted(a, directory("a"))),
        ("appears twice", crafted(a, a, block_records=2)),
        ("'' is missing", manifest.write(URI, [directory("a")], as_given=True)),
        ("absolute path", crafted(Entry("/a"))),
        *(("path component", crafted(Entry(path)))
          for path in ("..", "../a", "a/../../b", "./a", "a//b", "a/")),
        (r"'\033/..'", crafted(Entry("\x1b/.."))),
        ("NUL", crafted(Entry("a\0b"))),
        ("setuid", crafted(Entry("a", mode=0o104755))),
        ("is not a file", crafted(Entry("a", mode=stat.S_IFBLK))),
        ("impossible size", crafted(Entry("a", 2**63))),
        ("version ID", crafted(Entry("a", version_id="1\r\n2"))),
        ("link target", crafted(Entry("a", mode=stat.S_IFLNK))),
        ("no parent", crafted(Entry("a/b"))),
        ("no parent", crafted(Entry("a", mode=stat.S_IFLNK, target="c"),
                              Entry("a/b"))),
    ]
    store(snap, good=good,
          **{"bad%d" % i: data for i, (_, data) in enumerate(cases)})
    for i, (reason, _) in enumerate(cases):
        p = diff(snap, "good", "bad%d" % i, "--json")
        assert p.returncode == 3, reason
        assert json.loads(p.stdout) != []
        [line] = p.stderr.splitlines()
        assert reason in line and line.count("/manifests/bad%d: " % i) == 1
