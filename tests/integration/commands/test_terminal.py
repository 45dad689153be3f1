"""The behaviour of commands on an interactive terminal."""

import fcntl
import os
import pty
import re
import select
import signal
import struct
import subprocess
import termios

import pytest

import acached


class Terminal:
    """Runs a command on its own pseudo-terminal and records the output."""

    def __init__(self, c, *argv, columns=100, rows=24):
        self.columns, self.rows = columns, rows
        self.near, far = pty.openpty()
        fcntl.ioctl(far, termios.TIOCSWINSZ,
                    struct.pack("HHHH", rows, columns, 0, 0))
        self.far = far
        self.before = termios.tcgetattr(far)
        self.p = subprocess.Popen(
            [c.program, *argv], env=c.env(), stdin=far, stdout=far,
            stderr=far, start_new_session=True, preexec_fn=self.own)
        self.got = b""

    @staticmethod
    def own():
        """Runs in the child: makes the pty its controlling terminal."""
        fcntl.ioctl(0, termios.TIOCSCTTY, 0)

    def read(self):
        while select.select([self.near], [], [], 0.05)[0]:
            self.got += os.read(self.near, 65536)
        return self.got

    def until(self, text):
        acached.wait_for("%r at the terminal" % text,
                         lambda: text in self.read(), 20)

    def type(self, keys):
        os.write(self.near, keys)

    def end(self):
        acached.wait_for("the end of the command",
                         lambda: self.read() is None or
                         self.p.poll() is not None, 20)
        return self.p.returncode

    def screen(self):
        """The lines now on the screen.  Emulates only the escape sequences that
        acached uses."""
        lines, row, column = [""], 0, 0
        text = self.read().decode().rpartition("\033[H\033[J")[2]
        for part in re.findall(r"\033\[K|[^\033]", text):
            if part == "\033[K":
                lines[row] = lines[row][:column]
            elif part == "\r":
                column = 0
            elif part == "\n":
                row += 1
                lines.extend([""] * (row + 1 - len(lines)))
            else:
                if column == self.columns:  # wrapped
                    row, column = row + 1, 0
                    lines.extend([""] * (row + 1 - len(lines)))
                lines[row] = lines[row][:column].ljust(column) + part + \
                    lines[row][column + 1:]
                column += 1
        return lines

    def close(self):
        if self.p.poll() is None:
            self.p.kill()
            self.p.wait(10)
        os.close(self.near)
        os.close(self.far)


@pytest.fixture
def terminal():
    opened = []

    def make(*argv, **kw):
        opened.append(Terminal(*argv, **kw))
        return opened[-1]
    yield make
    for t in opened:
        t.close()


@pytest.mark.parametrize("columns", [30, 100])
def test_load_progress_stays_on_one_line(cluster, tree, terminal, columns):
    cluster.start("--ufs", "file://" + tree[0], mountpoint=False)
    worker = cluster.child("worker")
    os.kill(worker, signal.SIGSTOP)  # so that there is progress to show
    t = terminal(cluster, "fs", "load", "--no-sync", "/",
                 "--state", cluster.state, columns=columns)
    try:
        t.until(b" files, ")
        time_shown = len(t.read())
        acached.wait_for("it is shown again",
                         lambda: len(t.read()) > time_shown)
        assert len(t.screen()) == 1
    finally:
        os.kill(worker, signal.SIGCONT)
    assert t.end() == 0
    lines = t.screen()
    assert re.match(r"/: (\d+) of \1 files, ", lines[0]), lines
    assert "%" not in "".join(lines) and not "".join(lines[2:]), lines


def test_an_interrupted_load_reports_that_its_job_continues(
        cluster, tree, terminal):
    cluster.start("--ufs", "file://" + tree[0], mountpoint=False)
    worker = cluster.child("worker")
    os.kill(worker, signal.SIGSTOP)
    try:
        t = terminal(cluster, "fs", "load", "/", "--state", cluster.state)
        t.until(b" files, ")
        t.type(b"\x03")
        assert t.end() == -signal.SIGINT
        assert re.search(r"job \d+ continues", t.screen()[0]), t.screen()
        assert "--stop" in "".join(t.screen())
    finally:
        os.kill(worker, signal.SIGCONT)
    acached.wait_for("the job's end", lambda: cluster.fs_json(
        "load", "--progress", "/")["state"] == "done", 30)


def test_top_fits_and_q_ends_it(cluster, tree, terminal):
    cluster.start("--ufs", "file://" + tree[0], mountpoint=False)
    cluster.fs("cat", "/" + tree[1][1])
    t = terminal(cluster, "admin", "top", "-i", "0.2", "--state",
                 cluster.state, columns=40, rows=8)
    t.until(b"\033[H\033[J")
    t.until(b"opens")
    assert len(t.screen()) <= 8
    t.type(b"x")
    shown = len(t.read())
    acached.wait_for("it goes on", lambda: len(t.read()) > shown)
    t.type(b"q")
    assert t.end() == 0
    assert termios.tcgetattr(t.far) == t.before


def test_top_restores_the_terminal_when_it_is_killed(cluster, tree, terminal):
    cluster.start("--ufs", "file://" + tree[0], mountpoint=False)
    t = terminal(cluster, "admin", "top", "-i", "0.2", "--state",
                 cluster.state)
    t.until(b"opens")
    assert termios.tcgetattr(t.far) != t.before
    t.p.terminate()
    assert t.end() == -signal.SIGTERM
    assert termios.tcgetattr(t.far) == t.before
