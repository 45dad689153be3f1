/* Tests how /proc is used to find the system call behind a FUSE request. */

#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "fuse/coherence/intent.h"
#include "runtime/system/proc_refusals.h"

enum { DEADLINE_S = 60 };

static const char *release;
static char dir[32], fifo[48];
static pid_t child;

int __wrap_uname(struct utsname *u);
int __wrap_uname(struct utsname *u)
{
	snprintf(u->release, sizeof(u->release), "%s", release);
	return 0;
}

static int setup(void **)
{
	release = "5.7.0";
	child = 0;
	snprintf(dir, sizeof(dir), "/tmp/intent-XXXXXX");
	if (!mkdtemp(dir))
		return -1;
	snprintf(fifo, sizeof(fifo), "%s/fifo", dir);
	return mkfifo(fifo, 0600);
}

static int teardown(void **)
{
	if (child > 0) {
		kill(child, SIGKILL);
		waitpid(child, NULL, 0);
	}
	return unlink(fifo) || rmdir(dir);
}

static void await_intent(enum intent wanted)
{
	const time_t end = time(NULL) + DEADLINE_S;

	assert_true(child > 0);
	while (intent_of(child) != wanted) {
		assert_true(time(NULL) < end);
		usleep(1000);
	}
}

static void a_caller_that_is_not_asleep_is_not_taken_for_a_writer(void **)
{
	const time_t end = time(NULL) + DEADLINE_S;

	child = fork();
	while (!child)
		if (time(NULL) > end)
			_exit(0);
	await_intent(INTENT_RUNNING);
}

static void a_reader_is_recognized_only_where_that_cannot_deadlock(void **)
{
	child = fork();
	if (!child) {
		alarm(DEADLINE_S);
		_exit(open(fifo, O_RDONLY | O_CLOEXEC) < 0);
	}
	await_intent(INTENT_READING);
	release = "5.6.19";
	assert_int_equal(intent_of(child), INTENT_OTHER);
	release = "4.18.0-553.el8";
	assert_int_equal(intent_of(child), INTENT_OTHER);
	release = "6.1.0";
	await_intent(INTENT_READING);
}

/* Runs in a child, which the kernel does not let trace its parent. */
static bool refusal_is_remembered(void)
{
	char path[32];

	snprintf(path, sizeof(path), "/proc/%d/syscall", (int)getppid());
	return (geteuid() || !setuid(65534)) &&
	       !proc_is_refused(path, REFUSAL_OF_TRACING) &&
	       intent_of(getppid()) == INTENT_OTHER &&
	       proc_is_refused(path, REFUSAL_OF_TRACING);
}

static void a_refused_trace_is_remembered(void **)
{
	int status;

	assert_int_equal(prctl(PR_SET_DUMPABLE, 0), 0);
	if (!fork())
		_exit(!refusal_is_remembered());
	assert_true(wait(&status) > 0);
	assert_int_equal(prctl(PR_SET_DUMPABLE, 1), 0);
	assert_int_equal(status, 0);
}

static void a_refused_file_does_not_hide_others(void **)
{
	proc_refusal_note("/proc/self/maps", REFUSAL_OF_FILE, EMFILE);
	assert_false(proc_is_refused("/proc/self/maps", REFUSAL_OF_FILE));
	proc_refusal_note("/proc/self/maps", REFUSAL_OF_FILE, EACCES);
	assert_true(proc_is_refused("/proc/self/maps", REFUSAL_OF_FILE));
	assert_false(proc_is_refused("/proc/self/fd", REFUSAL_OF_FILE));
}

TEST_MAIN(TEST_WITH(a_refused_trace_is_remembered),
	  TEST(a_refused_file_does_not_hide_others),
	  TEST_WITH(a_caller_that_is_not_asleep_is_not_taken_for_a_writer),
	  TEST_WITH(a_reader_is_recognized_only_where_that_cannot_deadlock))
