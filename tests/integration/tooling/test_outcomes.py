"""tests/run learns each test's outcome, and a hung test blocks no other."""

import os
import sys
import textwrap

import pytest

import acached
import outcomes

CONFTEST = """
import os
import lanes, outcomes

def pytest_configure(config):
    config.pluginmanager.register(outcomes.Writer(os.environ["OUTCOMES"]))

def pytest_runtestloop(session):
    lanes.run_lane("taken", session.items)
    return True
"""
HANGS = {
    "deaf to the timeout": """
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
        signal.signal(signal.SIGALRM, signal.SIG_IGN)
        time.sleep(600)""",
    "in its own cleanup": """
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(time.sleep, 600).result()""",
    "in a fixture after a failure": """
        request.addfinalizer(lambda: time.sleep(600))
        assert False"""}


def run(top, **modules):
    def start(number):
        path = str(top / ("%d.outcomes" % number))
        return outcomes.Watched(
            [sys.executable, "-B", "-m", "pytest", "--timeout=100"], path,
            grace_s=1, cwd=top,
            env=dict(os.environ, PYTHONPATH=acached.HERE, OUTCOMES=path))

    (top / "taken").mkdir()
    for name, text in {"conftest": CONFTEST, **modules}.items():
        (top / (name + ".py")).write_text(textwrap.dedent(text))
    return list(outcomes.watch(start, lanes=1))


@pytest.mark.parametrize("hang", HANGS)
def test_a_hung_test_fails_and_the_next_module_runs(tmp_path, hang):
    found = run(tmp_path, test_b="def test_after(): pass", test_a="""
    import concurrent.futures, signal, time, pytest
    def test_before(): pass
    @pytest.mark.timeout(1)
    def test_stuck(request):""" + HANGS[hang])
    assert [f[:2] for f in found] == [("PASS", "test_a::test_before"),
                                      ("FAIL", "test_a::test_stuck hung"),
                                      ("PASS", "test_b::test_after")]


def test_each_test_has_one_outcome(tmp_path):
    found = run(tmp_path, test_a="""
    import pytest
    def test_wrong(): assert 1 == 2
    def test_untidy(request): request.addfinalizer(lambda: 1 / 0)
    def test_absent(): pytest.skip("no such server")
    """, test_b="import pytest; pytest.importorskip('absent')", test_c="(")
    assert {name: verdict for verdict, name, _ in found} == {
        "test_a::test_wrong": "FAIL", "test_a::test_untidy": "FAIL",
        "test_a::test_absent": "SKIP", "test_b": "SKIP", "test_c": "FAIL"}
    assert len(found) == 5 and found[-1][2] == "no such server"


@pytest.mark.parametrize("status", [0, 1, 9])
def test_a_pytest_that_exits_in_a_test_fails(tmp_path, status):
    found = run(tmp_path,
                test_a="import os\ndef test_it(): os._exit(%d)" % status)
    assert [verdict for verdict, _, _ in found] == ["FAIL"]


def test_without_a_terminal_a_lane_has_its_own_process_group(tmp_path,
                                                             monkeypatch):
    """It must still end when a signal kills the group of tests/run."""
    monkeypatch.setattr(os, "isatty", lambda fd: False)
    found = run(tmp_path, test_a=f"""
    import ctypes, os, signal
    def test_group():
        assert (os.getpgrp(), os.getsid(0)) == (os.getpid(), {os.getsid(0)})
    def test_parent_death_signal():
        PR_GET_PDEATHSIG, number = 2, ctypes.c_int()
        ctypes.CDLL(None).prctl(PR_GET_PDEATHSIG, ctypes.byref(number))
        assert number.value == signal.SIGKILL
    """)
    assert [verdict for verdict, _, _ in found] == ["PASS", "PASS"]


def test_with_a_terminal_a_lane_stays_in_the_process_group(tmp_path,
                                                           monkeypatch):
    monkeypatch.setattr(os, "isatty", lambda fd: True)
    found = run(tmp_path, test_a=f"""
    import os
    def test_group(): assert os.getpgrp() == {os.getpgrp()}
    """)
    assert [verdict for verdict, _, _ in found] == ["PASS"]
