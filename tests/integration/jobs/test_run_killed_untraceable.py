"""The kills of test_run_killed.py under an ordinary account whose job cannot be
traced."""

import pytest
from test_run_killed import (  # noqa: F401
    test_a_job_is_killed_and_resumed,
    test_an_array_is_killed_and_resumed,
)

import untraceable


@pytest.fixture
def program(program, workdir):
    return untraceable.wrap(program, workdir)
