"""Fixtures: one S3 server a run, a bucket and a proxy a test, clusters that
leave nothing behind."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile

import pytest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))), "lib"))

import acached  # noqa: E402
import data  # noqa: E402
import hosts as net  # noqa: E402
import lanes  # noqa: E402
import process  # noqa: E402
import rgw as ceph  # noqa: E402
from served import Bucket, Served  # noqa: E402
from tls_forwarder import TLS_FORWARDER  # noqa: E402

for name in [k for k in os.environ if k.startswith("AWS_")]:
    del os.environ[name]

# A shell starts what it puts into the background with SIGINT ignored, and all
# children would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
process.keep_freed_memory()


def pytest_configure(config):
    config.addinivalue_line("markers", "slow: not in tests/run --quick")
    config.addinivalue_line("markers", "long: only in tests/run --long")


# Tests that tests/run --quick skips: the slowest ones, and
# those that a quicker test covers nearly as well.
SLOW = ("test_a_cold_epoch_waits_less_for_s3",
        "test_what_was_loaded_is_seen_at_once",
        "test_backing_files_that_are_not_what_the_index_says_are_named",
        "test_it_is_right_while_files_come_and_go",
        "test_a_journal_that_cannot_be_written_stops_the_master_only",
        "test_a_full_disk_below_the_logs_stops_no_role",
        "test_a_dump_shows_what_is_only_on_disk_too",
        "test_what_is_wanted_comes_up_through_three_tiers",
        "test_killed_while_files_move_nothing_is_fetched_again",
        "test_a_scrub_finds_and_names_what_is_damaged",
        "test_what_rots_while_stopped_is_not_served",
        "test_hundreds_of_gets_are_in_flight_on_one_loop",
        "test_a_child_may_be_killed_often",
        "test_every_role_is_killed_many_times",
        "test_the_child_dies_under_open_files_mappings_and_listings",
        "test_three_thousand_keys_come_once_each_whatever_the_page",
        "test_a_master_lists_a_hundred_thousand_keys_in_little_memory",
        "test_a_hundred_thousand_keys_take_the_memory_of_a_page",
        "test_what_could_not_be_loaded_is_counted",
        "test_a_submitted_load_goes_on_by_itself",
        "test_a_long_list_costs_no_more_a_line",
        "test_more_empty_files_are_loaded_than_a_worker_remembers",
        "test_keys_that_expire_are_renewed_in_use",
        "test_new_keys_are_kept_while_s3_is_down_and_wrong_ones_are_not",
        "test_a_million_objects_are_listed_while_others_are_served",
        "test_a_million_objects_are_compared",
        "test_a_mount_does_not_wait_for_the_storage_of_another",
        "test_a_restarted_server_is_waited_for",
        "test_ls_has_the_columns_of_alluxio",
        "test_the_options_of_a_mount_change_while_it_is_read",
        "test_progress_is_printed_as_alluxio_did",
        "test_top_shows_the_sources_of_reads_and_the_busiest_files",
        "test_metrics_are_those_of_each_process", "test_ls_sorts",
        "test_du_has_the_columns_of_alluxio",
        "test_each_command_of_the_table_has_help_json_and_statuses",
        "test_a_worker_that_hangs_is_reported_and_not_waited_for",
        "test_scrub_times_out_on_a_worker_that_hangs",
        "test_a_load_is_stopped", "test_a_list_of_paths_is_loaded",
        "test_what_is_damaged_on_disk_is_found_and_loaded_again",
        "test_the_doctor_names",
        "test_runbook",
        "test_explain_names_the_want_of_workers",
        "test_workers_share_what_is_cached",
        "test_a_hot_file_is_read_from_replicas",
        "test_sixty_four_readers_in_four_mountpoints",
        "test_a_third_worker_takes_its_share_from_its_peers",
        "test_a_worker_that_is_away_costs_one_hop",
        "test_a_load_survives_a_crash",
        "test_500_held_reads_leave_the_rest_alive",
        "test_no_train_leaves_a_mountpoint_and_stop_ends_it",
        "test_three_times_the_capacity_streams_through",
        "test_hits_over_a_cache_of_60_percent",
        "test_every_third_get_fails",
        "test_a_good_cluster_has_nothing_wrong",
        "test_a_refresh_is_seen_after_the_ttl",
        "test_an_unknown_name_is_asked_for_once_a_negative_ttl",
        "test_the_s3_server_is_killed_in_mid_epoch",
        "test_a_git_repository",
        "test_large_files_are_read_in_large_pieces",
        "test_a_file_just_written_can_be_loaded",
        "test_extended_attributes_if_asked_for",
        "test_no_extended_attributes_if_not",
        "test_programs_that_walk_trees",
        "test_faults_are_healed_by_retries",
        "test_stat_begins_as_the_old_system_printed_it",
        "test_df_shows_the_room_of_the_workers",
        "test_a_monitor_finds_metrics_and_health",
        "test_up_calls_a_file_costs",
        "test_stop_ends_one_that_runs",
        "test_listings_fail_too",
        "test_a_worker_that_is_killed_costs_no_error",
        "test_links_are_followed_inside_of_the_namespace",
        "test_an_unreachable_cluster_is_waited_for_up_to_wait_ms",
        "test_everything_is_cached_afterwards",
        "test_no_name_can_control_a_terminal",
        "test_a_report_waits_once_for_all_that_are_gone",
        "test_a_batch_returns_only_after_the_library_has_released_it",
        "test_an_interrupted_run_leaves_nothing",
        "test_hosts_start_in_any_order",
        "test_a_restart_succeeds_while_the_storage_hangs",
        "test_keys_that_may_list_some_prefixes",
        "test_replicas_are_counted_once",
        "test_load_progress_stays_on_one_line")


def pytest_collection_modifyitems(items):
    for item in items:
        if item.originalname in SLOW:
            item.add_marker(pytest.mark.slow)
        if item.get_closest_marker("long") and \
                not item.get_closest_marker("timeout"):
            raise pytest.UsageError(item.name + ": tests/run would end it "
                                    "after 300 s; give it a timeout marker")


def pytest_addoption(parser):
    parser.addoption("--keep", action="store_true",
                     help="keep the directories of failed tests")
    parser.addoption("--lanes", metavar="DIRECTORY",
                     help="share the modules with other runs: see lanes.py")


def pytest_runtestloop(session):
    directory = session.config.getoption("--lanes")
    if not directory or session.testsfailed:
        return None
    lanes.run_lane(directory, session.items)
    return True


@pytest.hookimpl(tryfirst=True, hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    setattr(item, "report_" + report.when, report)


@pytest.fixture(scope="session")
def rgw():
    """A real S3 server; skipped by name where Ceph is not installed."""
    missing = ceph.missing_programs()
    if missing:
        pytest.skip("no S3 server: %s missing (contrib/install-deps --test)" %
                    ", ".join(missing))
    top = tempfile.mkdtemp(prefix="acached-rgw-")
    server = ceph.Rgw(os.path.join(top, "ceph"))
    try:
        yield server.start()
    finally:
        server.stop()
        shutil.rmtree(top, ignore_errors=True)


@pytest.fixture
def bucket(rgw, request):
    if "rgw" not in rgw.daemons:
        rgw.start_gateway()
    made = Bucket(rgw, "t%x" % (abs(hash(request.node.nodeid)) % (1 << 40)))
    try:
        yield made
    finally:
        made.proxy.close()


def in_default_state():
    where = "/var/lib/acached" if os.geteuid() == 0 else os.path.join(
        os.environ.get("XDG_STATE_HOME") or
        os.path.expanduser("~/.local/state"), "acached")
    return sorted(os.listdir(where)) if os.path.isdir(where) else None


@pytest.fixture(autouse=True)
def state_of_the_host():
    """A test names its state directories: the default one is the host's."""
    before = in_default_state()
    yield
    assert in_default_state() == before


@pytest.fixture
def workdir(request):
    """A directory with a short path; kept after a failure if asked for."""
    path = tempfile.mkdtemp(prefix="ac-")
    yield path
    for where, _, _ in acached.mounts_below(path):
        acached.clear_mounts(where)
    report = getattr(request.node, "report_call", None)
    if request.config.getoption("--keep") and report and report.failed:
        print("kept:", path)
    else:
        shutil.rmtree(path, ignore_errors=True)


@pytest.fixture(scope="session")
def program():
    found = acached.binary()
    if not found:
        pytest.fail("acached is not built: make, or set ACACHED")
    if not os.path.exists("/dev/fuse"):
        pytest.skip("no /dev/fuse on this machine")
    return found


@pytest.fixture
def clusters(workdir, program):
    """clusters("name") makes a Cluster; all are ended after the test."""
    made = []

    def make(name="c"):
        c = acached.Cluster(os.path.join(workdir, name), program)
        made.append(c)
        return c

    yield make
    for c in made:
        c.destroy()


# Tests that run twice: with all roles in one command, and with a separate
# process for each role.  Other tests use one command only.
BOTH_WAYS = ("test_a_directory_is_read",
             "test_a_bucket_is_read",
             "test_nested_mounts",
             "test_small_files_are_fetched_once_by_many_readers",
             "test_three_times_the_capacity_streams_through",
             "test_load_free_location_and_explain",
             "test_everything_is_cached_afterwards",
             "test_the_s3_server_is_killed_in_mid_epoch",
             "test_everything_is_killed_and_the_cache_is_warm_afterwards",
             "test_a_clean_restart_keeps_the_cache_too",
             "test_an_object_replaced_under_an_open_file",
             "test_new_changed_and_removed_objects_are_seen",
             "test_what_is_cached_is_served_when_s3_is_away_at_a_restart")


def pytest_generate_tests(metafunc):
    if metafunc.function.__name__ in BOTH_WAYS:
        metafunc.parametrize("form", ["one command", "separate processes"])


@pytest.fixture
def form():
    return "one command"


@pytest.fixture
def cluster(clusters, form):
    made = clusters()
    made.separate = form == "separate processes"
    return made


@pytest.fixture
def make_hosts(cluster):
    """make_hosts(n) makes hosts, which go after the cluster that runs on them;
    the test is skipped where there can be none."""
    if net.missing():
        pytest.skip("hosts are not to be had: " + net.missing())
    made = []

    def make(n):
        made.append(net.Hosts(n))
        return made[-1]

    yield make
    cluster.destroy()
    for hosts in made:
        hosts.close()


@pytest.fixture(scope="module")
def named_hosts():
    """The hosts node1 to node6, whose names resolve."""
    if net.names_missing():
        pytest.skip("no named hosts: " + net.names_missing())
    hosts = net.Hosts(6)
    yield hosts
    hosts.close()


@pytest.fixture
def tree(workdir):
    """(directory, names) of 60 files."""
    top = os.path.join(workdir, "source")
    return top, data.make_tree(top)


@pytest.fixture
def serve(cluster, bucket, tree):
    """serve(argument...) starts a cluster over S3 with the tree in it."""
    served = Served(cluster, bucket, tree)
    return served.start


@pytest.fixture
def served(serve):
    return serve()


@pytest.fixture
def tls(rgw, workdir):
    """The proxy's address by TLS: (endpoint, CA file)."""
    if not shutil.which("openssl"):
        pytest.skip("openssl is not installed")
    cert, key = (os.path.join(workdir, n) for n in ("cert.pem", "key.pem"))
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days",
         "2", "-subj", "/CN=localhost", "-addext",
         "subjectAltName=DNS:localhost,IP:127.0.0.1", "-keyout", key, "-out",
         cert], check=True, capture_output=True)
    port = ceph.free_ports(1)[0]
    serve = os.path.join(workdir, "serve.py")
    with open(serve, "w") as f:
        f.write(TLS_FORWARDER)
    p = subprocess.Popen(["/usr/bin/python3", serve, cert, key, str(port),
                          str(rgw.port)], stdout=subprocess.PIPE)
    p.stdout.readline()
    yield "https://127.0.0.1:%d" % port, cert
    p.kill()
    p.wait()
