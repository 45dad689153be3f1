"""Extracts blocks of commands from the manual, for tests that execute them."""

import os
import re
import textwrap

TOP = os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))))


def block(name, heading):
    """The lines of the first block of code below `heading` of doc/`name`, which
    is fenced or indented."""
    with open(os.path.join(TOP, "doc", name)) as f:
        below = f.read().split("\n" + heading + "\n", 1)[1]
    found = re.search(r"^```\w*\n((?:.*\n)*?)```|^\n((?:    .*\n)+)", below,
                      re.M)
    return textwrap.dedent(found[1] or found[2]).splitlines()
