"""Extracts blocks of commands from the manual, for tests that execute them."""

import os
import re
import textwrap

TOP = os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))))


def block(name, heading=None):
    """The lines of the first block of code in doc/`name`, or of the first one
    below `heading`.  The block may be fenced or indented."""
    with open(os.path.join(TOP, "doc", name)) as f:
        below = f.read()
    if heading:
        below = below.split("\n" + heading + "\n", 1)[1]
    found = re.search(r"^```\w*\n((?:.*\n)*?)```|^\n((?:    .*\n)+)", below,
                      re.M)
    return textwrap.dedent(found[1] or found[2]).splitlines()
