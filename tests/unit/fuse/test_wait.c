#include "lib/test.h"

#include <stdio.h>

#include "fuse/session/wait.h"
#include "runtime/system/proc.h"

static char groups[800000]; /* the line of them, or nothing */

/* What is pending for the thread and for the process, blocked, ignored and has
 * a handler, each as the kernel writes it. */
static bool ended_by_handled(const char *thread, const char *process,
			     const char *blocked, const char *ignored,
			     const char *handled)
{
	FILE *status = tmpfile();
	struct proc_status parsed;

	assert_non_null(status);
	fprintf(status,
		"Name:\tcat\n%sThreads:\t1\nSigQ:\t0/7\nSigPnd:\t%s\n"
		"ShdPnd:\t%s\nSigBlk:\t%s\nSigIgn:\t%s\nSigCgt:\t%s\n",
		groups, thread, process, blocked, ignored, handled);
	rewind(status);
	assert_int_equal(proc_status_read(fileno(status), &parsed), 0);
	fclose(status);
	return wait_is_ended_by(&parsed);
}

static bool ended_by(const char *thread, const char *process,
		     const char *blocked, const char *ignored)
{
	return ended_by_handled(thread, process, blocked, ignored, "0");
}

static void a_program_that_ends_has_sigkill_pending(void **)
{
	assert_true(ended_by("0000000000000100", "0", "0", "0"));
	assert_true(ended_by("0000000000000100", "0000000000000002", "0", "0"));
}

static void sigint_for_the_process_ends_it(void **)
{
	assert_true(ended_by("0", "0000000000000002", "0", "0"));
	assert_false(ended_by("0", "0000000000000002", "2", "0"));
	assert_false(ended_by("0", "0000000000000002", "0", "2"));
}

static void sigchld_and_the_like_do_not(void **)
{
	assert_false(ended_by("0", "0000000000010000", "0", "0")); /* CHLD */
	assert_false(ended_by("0000000000400000", "0", "0", "0")); /* URG */
	assert_false(ended_by("0", "0000000000020000", "0", "0")); /* CONT */
	assert_false(ended_by("0", "0000000000040000", "0", "0")); /* STOP */
	assert_false(ended_by("0", "0000000000080000", "0", "0")); /* TSTP */
	assert_false(ended_by("0", "0", "0", "0"));
}

static bool with_a_handler(const char *signal)
{
	return ended_by_handled("0", signal, "0", "0", signal);
}

static void handlers_run_when_the_bytes_have_come(void **)
{
	assert_false(with_a_handler("0000000000000001")); /* HUP */
	assert_false(with_a_handler("0000000000000200")); /* USR1 */
	assert_false(with_a_handler("0000000000002000")); /* ALRM */
	assert_false(with_a_handler("0000000004000000")); /* PROF */
	assert_false(with_a_handler("0000000100000000")); /* 33 */
	assert_true(with_a_handler("0000000000000002"));  /* INT */
	assert_true(with_a_handler("0000000000004000"));  /* TERM */
	/* Without one it ends the program; with a core, not by SIGKILL. */
	assert_true(ended_by("0", "0000000000002000", "0", "0")); /* ALRM */
	assert_true(ended_by("0", "0000000000000004", "0", "0")); /* QUIT */
}

/* As many as a user can be in. */
static void users_may_be_in_very_many_groups(void **)
{
	size_t len = (size_t)sprintf(groups, "Groups:\t");
	unsigned i;

	for (i = 0; i < 65536; i++)
		len += (size_t)sprintf(groups + len, "%u ", 1000000000 + i);
	sprintf(groups + len, "\n");
	assert_true(ended_by("0000000000000100", "0", "0", "0")); /* KILL */
	assert_true(ended_by("0", "0000000000000002", "0", "0")); /* INT */
	assert_false(ended_by("0", "0000000000000002", "2", "0"));
	assert_false(ended_by("0", "0", "0", "0"));
	groups[0] = '\0';
}

TEST_MAIN(TEST(a_program_that_ends_has_sigkill_pending),
	  TEST(sigint_for_the_process_ends_it),
	  TEST(sigchld_and_the_like_do_not),
	  TEST(handlers_run_when_the_bytes_have_come),
	  TEST(users_may_be_in_very_many_groups))
