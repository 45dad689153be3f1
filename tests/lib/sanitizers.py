"""A pytest plugin that fails a test if a sanitizer reports in any process.

A supervisor restarts a role that has crashed, and tests expect some commands to
fail, so neither an exit status nor a log shows every report.  All sanitized
processes therefore write their reports into one directory, which is checked
after each test.  A failed assertion counts as a report.

Leaks are left to the unit tests and simulations, because a role exits without
freeing the objects that it needs for all its life, such as its credential.
"""

import os
import pathlib
import shutil
import tempfile

import pytest


class Plugin:
    def __init__(self):
        self.reports = pathlib.Path(tempfile.mkdtemp(prefix="acached-reports-"))
        self.reports.chmod(0o1777)  # Some roles run as other users.
        # Beside ASan, gcc's UBSan writes only to standard error.  So it aborts,
        # and ASan reports the abort.
        for name, option in (("ASAN_OPTIONS", "handle_abort=1 detect_leaks=0"),
                             ("TSAN_OPTIONS", "handle_abort=1"),
                             ("UBSAN_OPTIONS", "abort_on_error=1")):
            os.environ[name] = "%s %s log_path=%s/report" % (
                os.environ.get(name, ""), option, self.reports)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_teardown(self):
        yield  # The processes exit during the teardown.
        text = ""
        for report in sorted(self.reports.iterdir()):
            text += "%s:\n%s\n" % (report.name,
                                   report.read_text(errors="replace"))
            report.unlink()
        if text:
            pytest.fail(text, pytrace=False)

    def pytest_unconfigure(self):
        shutil.rmtree(self.reports)
