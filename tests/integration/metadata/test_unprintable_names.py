"""File names are arbitrary bytes.  Wherever a name is printed, bytes that would
control a terminal are escaped."""

import json
import os
import subprocess

import pytest

import acached

# Characters that must never reach a terminal or a line-based parser.
HARMFUL = ("\x1b", "\x9b", "\u202e", "\x7f", "\r")

ODD = {
    b"esc\x1b[31m": r"esc\033[31m",
    b"csi\xc2\x9b31m": r"csi\302\23331m",
    b"turned\xe2\x80\xaegnp.exe": r"turned\342\200\256gnp.exe",
    b"latin\xe9": r"latin\351",
    b"line\r\nfeed": r"line\015\012feed",
    "grün 数据".encode(): "grün 数据",
}


@pytest.fixture
def odd(cluster, workdir):
    """A cluster with such files, under a mount whose name is just as odd."""
    top = os.path.join(os.fsencode(workdir), b"src\x1b[1m")
    os.mkdir(top)
    for name in ODD:
        with open(os.path.join(top, name), "wb") as f:
            f.write(name)
        os.utime(os.path.join(top, name), (1000, 1000))
    cluster.start(mountpoint=False)
    ask(cluster, "fs", "mount", b"/m\x1b[1m", b"file://" + top)
    return cluster


def ask(c, group, command, *words, status=0):
    """Runs a command; returns stdout and stderr, which must be harmless."""
    p = subprocess.run([c.program, group, command, "--state", c.state, *words],
                       env=c.env(), stdout=subprocess.PIPE,
                       stderr=subprocess.STDOUT, timeout=60, check=False)
    text = p.stdout.decode()  # must be valid UTF-8
    assert p.returncode == status, text
    assert not [c for c in HARMFUL if c in text], (command, text)
    return text


def test_no_name_can_control_a_terminal(odd):
    top = b"/m\x1b[1m/"
    shown = ask(odd, "fs", "ls", top)
    for name, text in ODD.items():
        path = top + name
        assert r"/m\033[1m/" + text in shown
        for command in ("location", "explain", "stat", "load", "free", "du",
                        "checkConsistency"):
            assert text in ask(odd, "fs", command, path), command
        assert text in ask(odd, "fs", "explain", path + b"/x", status=1)
        assert text in ask(odd, "fs", "load", path + b"x", status=1)
        ask(odd, "fs", "load", "--progress", path)
    assert r"/m\033[1m" in ask(odd, "fs", "mount")
    for group, command in (("admin", "report"), ("admin", "top"),
                           ("admin", "fsck"), ("admin", "journal")):
        ask(odd, group, command, *{"journal": ["dump"], "top": [
            "-n", "1", "-i", "0.1"]}.get(command, ()))
    for words in (["--role=no\x1b[1m"], ["--role=worker", "--no\x1b[1m"],
                  ["--role=fuse", "/no\x1b[1m", "--state", odd.state + "2"],
                  ["--role=master", "--config", "/no\x1b[1m"]):
        p = odd.run(*words, check=False)
        assert p.returncode and "\x1b" not in p.stderr, words
        assert r"no\033[1m" in p.stderr, words
    ask(odd, "fs", "no\x1b[1m", status=2)
    ask(odd, "no\x1b[1m", "ls", status=2)
    assert r"/m\033[1m" in ask(odd, "fs", "unmount", top)


def test_names_in_json_are_distinct_and_reversible(odd):
    text = ask(odd, "fs", "ls", "--json", b"/m\x1b[1m")
    paths = [e["path"].rpartition("/")[2] for e in json.loads(text)]
    assert sorted(paths) == sorted(
        n.decode(errors="strict") if n != b"latin\xe9" else "latin\ufffde9"
        for n in ODD)
    for words in (["mount"], ["load", "--no-sync", b"/m\x1b[1m"],
                  ["unmount", b"/m\x1b[1m"]):
        assert json.loads(ask(odd, "fs", *words, "--json")), words


def test_names_are_escaped_in_the_log(odd):
    ask(odd, "fs", "load", b"/m\x1b[1m")
    acached.wait_for("a line of the job",
                     lambda: "job ended" in odd.log_text())
    text = odd.log_text()
    assert not [c for c in HARMFUL if c in text]
    assert r'path="/m\u001b[1m"' in text


def test_log_files_are_not_world_readable(cluster):
    cluster.run("--role=master,worker", "--state", cluster.state,
                "--background")
    logs = os.path.join(cluster.state, "log")
    assert os.listdir(logs)
    for name in os.listdir(logs):
        mode = os.stat(os.path.join(logs, name)).st_mode
        assert mode & 0o777 == 0o640, name
