"""Separates a command's messages from its progress lines."""

import re


def messages(stderr):
    """The lines of `stderr`, without the progress that a copy or a job prints
    once it has run for five seconds."""
    return [line for line in stderr.splitlines()
            if not re.match(r" *\d+% \d+/\d+ files, ", line)]
