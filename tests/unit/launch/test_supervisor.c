#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "launch/supervisor.h"
#include "lib/tempdir.h"
#include "runtime/report/log.h"

#define PROGRAM "tests/unit/launch/supervised"

/* Children that note in a file when they serve and end; the test's own SIGTERM
 * comes when they are ready, so no run outlives what it tests. */
static struct fixture {
	char *dir;
	int notes;
	struct supervised children[SUPERVISOR_CHILDREN];
	const char *argv[SUPERVISOR_CHILDREN][4];
	struct supervisor_options o;
	struct err err;

	char ready[256], warnings[256];
	unsigned endings;
	bool over;
	bool leave_running; /* do not end it when it is ready */

	/* If not 0, the clock is simulated, and each reading takes so long. */
	unsigned step_ms;
	uint64_t clock_ms;
} f;

int __real_clock_gettime(clockid_t clock, struct timespec *t);
int __wrap_clock_gettime(clockid_t clock, struct timespec *t);
int __real_poll(struct pollfd *fds, nfds_t n, int ms);
int __wrap_poll(struct pollfd *fds, nfds_t n, int ms);

int __wrap_clock_gettime(clockid_t clock, struct timespec *t)
{
	if (!f.step_ms)
		return __real_clock_gettime(clock, t);
	f.clock_ms += f.step_ms;
	t->tv_sec = (time_t)(f.clock_ms / 1000);
	t->tv_nsec = (long)(f.clock_ms % 1000) * 1000000;
	return 0;
}

/* On the simulated clock, the pause before a restart takes no real time. */
int __wrap_poll(struct pollfd *fds, nfds_t n, int ms)
{
	if (!f.step_ms)
		return __real_poll(fds, n, ms);
	assert_in_range(ms, 0, 60000); /* A start or a deadline is pending. */
	if (ms > 1000)
		return __real_poll(fds, n, ms);
	f.clock_ms += (unsigned)ms;
	return __real_poll(fds, n, 0);
}

static void on_ready(void *, const char *addresses)
{
	snprintf(f.ready, sizeof(f.ready), "%s", addresses);
	if (!f.leave_running)
		kill(getpid(), SIGTERM);
}

static void on_warning(void *, const char *what)
{
	const size_t len = strlen(f.warnings);

	snprintf(f.warnings + len, sizeof(f.warnings) - len, "%s.", what);
	dprintf(f.notes, "warned\n");
}

static bool is_over(void *)
{
	return f.over;
}

static void on_ending(void *)
{
	f.endings++;
}

static int setup(void **)
{
	static char program[4096];
	const char *top = getenv("top_builddir");

	snprintf(program, sizeof(program), "%s/%s", top ? top : ".", PROGRAM);
	f = (struct fixture){ .dir = tempdir_make() };
	f.notes = open(tempdir_file(f.dir, "notes", ""), O_RDWR | O_APPEND);
	f.o = (struct supervisor_options){ .program = program,
					   .children = f.children,
					   .ready = on_ready,
					   .warn = on_warning,
					   .is_over = is_over,
					   .ending = on_ending };
	log_configure("error", "logfmt", NULL);
	return 0;
}

static int teardown(void **)
{
	close(f.notes);
	tempdir_remove(f.dir);
	return 0;
}

static struct supervised *add(const char *name, const char *deed)
{
	const unsigned i = f.o.n++;

	f.argv[i][0] = "supervised";
	f.argv[i][1] = name;
	f.argv[i][2] = deed;
	f.children[i] = (struct supervised){ .name = name,
					     .argv = (char *const *)f.argv[i],
					     .fds = { f.notes },
					     .n_fds = 1 };
	return &f.children[i];
}

static void add_command(const char *name, const char *deed)
{
	struct supervised *c = add(name, deed);

	c->after = "a";
	c->command = true;
}

static uint64_t now_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

static void notes_are(const char *wanted)
{
	char text[4096];
	const ssize_t n = pread(f.notes, text, sizeof(text) - 1, 0);

	text[n > 0 ? n : 0] = '\0';
	assert_string_equal(text, wanted);
}

static int count_notes(const char *line)
{
	char text[4096], *at = text;
	const ssize_t n = pread(f.notes, text, sizeof(text) - 1, 0);
	int count = 0;

	text[n > 0 ? n : 0] = '\0';
	while ((at = strstr(at, line))) {
		at++;
		count++;
	}
	return count;
}

static void the_last_started_is_ended_first(void **)
{
	add("a", "serve");
	add("b", "serve");
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	assert_string_equal(f.ready, "a=here b=here");
	assert_int_equal(count_notes("a serves 0\n"), 1);
	assert_int_equal(count_notes("b serves 0\n"), 1);
	assert_int_equal(count_notes("b ends 0\na ends 0\n"), 1);
}

static void a_child_that_crashes_is_started_again(void **)
{
	const uint64_t begin = now_ms();

	add("a", "crash");
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	notes_are("a serves 3\na ends 3\n");
	assert_true(now_ms() - begin < 5000);
}

static void one_that_served_is_started_again(void **)
{
	f.leave_running = true; /* the third child sends us SIGTERM */
	add("a", "die-twice");
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	assert_int_equal(count_notes("a serves 0\na serves 1\n"), 1);
}

static void a_first_start_that_fails_says_why(void **)
{
	add("a", "serve");
	add("b", "refuse");
	assert_int_equal(supervisor_run(&f.o, &f.err), -ECHILD);
	assert_string_equal(f.err.msg,
			    "b exited with status 7: no room: dir=/ssd0");
	assert_string_equal(f.ready, "");
}

static void a_program_that_is_not_there_says_so(void **)
{
	add("a", "serve");
	f.o.program = "/no/such/program";
	assert_int_equal(supervisor_run(&f.o, &f.err), -ECHILD);
	assert_string_equal(f.err.msg, "a exited with status 127");
}

static void it_gives_up_in_the_end(void **)
{
	add("a", "crash-always");
	assert_int_equal(supervisor_run(&f.o, &f.err), -ECHILD);
	assert_string_equal(f.err.msg, "a was killed by signal 6");
}

/* Some of the step sizes end a pause between the supervisor's decision not to
 * start the child yet and its calculation of how long to wait. */
static void a_restart_is_not_missed_if_time_passes(void **)
{
	add("a", "crash-always");
	for (f.step_ms = 40; f.step_ms < 80; f.step_ms += 8) {
		assert_int_equal(supervisor_run(&f.o, &f.err), -ECHILD);
		assert_string_equal(f.err.msg, "a was killed by signal 6");
	}
}

static void one_that_never_is_ready_is_given_up(void **)
{
	struct supervised *hangs = add("a", "hang");

	hangs->ready_ms = 1;
	assert_int_equal(supervisor_run(&f.o, &f.err), -ECHILD);
	assert_string_equal(f.err.msg, "a was not ready in time");
}

static void a_command_runs_once_after_its_role(void **)
{
	add("a", "serve");
	add_command("c", "do");
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	assert_string_equal(f.ready, "a=here");
	notes_are("a serves 0\nc done -1\na ends 0\n");
}

static void a_role_waits_for_another(void **)
{
	add("b", "serve")->after = "a";
	add("a", "serve");
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	notes_are("a serves 0\nb serves 0\na ends 0\nb ends 0\n");
}

static void a_command_that_fails_ends_all(void **)
{
	add("a", "serve");
	add_command("c", "say-and-fail");
	assert_int_equal(supervisor_run(&f.o, &f.err), -ECHILD);
	assert_string_equal(f.err.msg,
			    "c exited with status 1: no such bucket");
	notes_are("a serves 0\na ends 0\n");
}

static void what_is_over_is_not_started_again(void **)
{
	add("a", "do")->can_be_over = true;
	f.over = true;
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	notes_are("a done 0\n");
	assert_int_equal(f.endings, 1);
}

static void its_end_is_prepared(void **)
{
	add("a", "serve")->can_be_over = true;
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	assert_int_equal(f.endings, 1);
}

static void warnings_reach_the_user(void **)
{
	add("a", "warn");
	add_command("b", "warn-and-do");
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	assert_string_equal(f.warnings, "nobody is there yet.no storage.");
	assert_string_equal(f.ready, "a=here");
}

static void a_slow_start_is_told_of_and_waited_for(void **)
{
	add("a", "load");
	f.o.slow_ms = 100;
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	assert_non_null(strstr(f.warnings, "a is not ready after "));
	assert_string_equal(f.ready, "a=here");
}

static void starts_are_counted_from_those_before(void **)
{
	add("a", "serve")->starts = 7;
	assert_int_equal(supervisor_run(&f.o, &f.err), 0);
	notes_are("a serves 7\na ends 7\n");
}

TEST_MAIN(TEST_WITH(the_last_started_is_ended_first),
	  TEST_WITH(a_child_that_crashes_is_started_again),
	  TEST_WITH(one_that_served_is_started_again),
	  TEST_WITH(a_first_start_that_fails_says_why),
	  TEST_WITH(a_program_that_is_not_there_says_so),
	  TEST_WITH(it_gives_up_in_the_end),
	  TEST_WITH(a_restart_is_not_missed_if_time_passes),
	  TEST_WITH(one_that_never_is_ready_is_given_up),
	  TEST_WITH(a_command_runs_once_after_its_role),
	  TEST_WITH(a_role_waits_for_another),
	  TEST_WITH(a_command_that_fails_ends_all),
	  TEST_WITH(what_is_over_is_not_started_again),
	  TEST_WITH(its_end_is_prepared), TEST_WITH(warnings_reach_the_user),
	  TEST_WITH(a_slow_start_is_told_of_and_waited_for),
	  TEST_WITH(starts_are_counted_from_those_before))
