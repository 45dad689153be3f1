"""With --sanitized, a report from any process fails the test."""

import os
import re
import subprocess
import sys

import pytest

import acached
import compilers

PROGRAM = r"""
#include <assert.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

static int shared;

static void *add(void *arg) { shared++; return arg; }

int main(int argc, char **argv)
{
	char *volatile p = malloc(1);
	pthread_t thread;

	if (!strcmp(argv[1], "overflow"))
		p[argc] = 0;
	if (!strcmp(argv[1], "undefined"))
		shared = INT_MAX - 1 + argc;
	if (!strcmp(argv[1], "race") && !pthread_create(&thread, 0, add, 0)) {
		add(0);
		pthread_join(thread, 0);
	}
	assert(strcmp(argv[1], "assertion"));
	free(p);
	return 0;
}
"""

# Nothing looks at the status or the output, as with a role that is restarted.
TESTS = """
import subprocess, pytest
@pytest.mark.parametrize("fault", %r)
def test_it(fault):
    subprocess.run(["./program", fault], capture_output=True)
"""


@pytest.mark.parametrize("sanitizer, faults", [
    ("asan", ["overflow", "undefined", "assertion"]),
    ("tsan", ["race", "assertion"])])
def test_a_report_fails_the_test_that_caused_it(tmp_path, sanitizer, faults):
    with open(os.path.join(acached.TOP, "contrib/m4/sanitizers.m4")) as f:
        flags = re.search(r'enable_%s" = yes\],\s*\[SAN_FLAGS="(.*?)"' %
                          sanitizer, f.read())[1].split()
    subprocess.run([*compilers.c23(), *flags, "-pthread", "-o", "program",
                    "-xc", "-"],
                   input=PROGRAM, text=True, cwd=tmp_path, check=True)
    (tmp_path / "test_faults.py").write_text(TESTS % [*faults, "none"])
    out = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "conftest", "--sanitized",
         "-rE"], cwd=tmp_path, capture_output=True, text=True,
        env=dict(os.environ, PYTHONPATH=acached.TOP + "/tests/integration"))
    assert re.findall(r"^ERROR .*::test_it\[(\w+)", out.stdout, re.M) == \
        faults, out.stdout + out.stderr
