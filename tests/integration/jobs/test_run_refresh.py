"""A job watches the files that another job saves."""

import pytest

import acached
from test_run import Job


@pytest.fixture
def job(cluster: acached.Cluster) -> Job:
    return Job(cluster)


def test_refresh_shows_the_changes_in_its_own_storage(job: Job) -> None:
    (job.dir / "other").mkdir()
    (job.dir / "options").write_text("acached.sync.interval=1h\n")
    job.storage = ["--ufs", "other", "fixed", *job.storage]
    assert job.run("""ls data fixed >&2; touch other/new source/new
        until ls data | grep new; do sleep .1; done; ls fixed""",
                   "--refresh", "1s", "--option-file", "options") == "new\n"
    assert "interval" not in job.run("$0 fs mount")


def test_refresh_needs_a_unit_and_a_storage(job: Job) -> None:
    job.run("true", "--refresh", "30", status=2)
    assert '--refresh: "30" is not a time such as 90s' in job.errors
    job.storage = ["--s3"]
    job.run("true", "--refresh", "30s", status=2)
    assert "give --s3-max-age" in job.errors
