"""Runs `acached run` under an ordinary account that may not trace its job.

Yama refuses that on Ubuntu.  Here each process of the job makes itself
undumpable, for which every kernel refuses the same files in /proc.

A test module that sets `program = untraceable.program` runs each test in
both ways.
"""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

NOBODY = 65534

UNDUMPABLE = """
#include <sys/prctl.h>
__attribute__((constructor)) static void hide(void)
{ prctl(PR_SET_DUMPABLE, 0); }
"""

# The test may have added files since the last start.
WRAPPER = """#!/bin/bash -e
top=%(top)s
[ "$1" = run ] || exec $top/acached "$@"
options=()
until [ "$1" = -- ]; do options+=("$1"); shift; done
shift
set -- $top/acached "${options[@]}" -- env LD_PRELOAD=$top/undumpable.so "$@"
[ $EUID = 0 ] || exec "$@"
chown -hR %(uid)d:%(uid)d $top/.. 2>/dev/null || true
exec unshare -m sh -ec 'mount -t tmpfs dev $0; mknod -m 666 $0/fuse c 10 229
    mount --bind $0/fuse /dev/fuse
    exec setpriv --reuid=%(uid)d --regid=%(uid)d --clear-groups "$@"
    ' $top/dev "$@"
"""


def wrap(binary, workdir):
    """Returns the path of a program that takes the arguments of acached."""
    top = Path(workdir, "untraceable")
    (top / "dev").mkdir(parents=True)
    shutil.copy(binary, top / "acached")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", top / "undumpable.so",
                    "-xc", "-"], input=UNDUMPABLE, text=True, check=True)
    wrapper = top / "wrapper"
    wrapper.write_text(WRAPPER % {"top": top, "uid": NOBODY})
    wrapper.chmod(0o755)
    return str(wrapper)


def is_wrapper(path):
    return os.path.basename(path) == "wrapper"


@pytest.fixture(params=["traceable", "untraceable"])
def program(program, workdir, request):
    return program if request.param == "traceable" else wrap(program, workdir)
