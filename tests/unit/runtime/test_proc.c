#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/system/proc.h"

/* What follows the name of a killed zombie. */
#define FIELDS                                                             \
	" Z 7 8 9 34816 -1 4195340 1 2 3 4 50 6 70 80 -2 -20 3 0 12345 0 " \
	"0 18446744073709551615 0 0 0 0 0 0 0 0 0 1 0 0 17 1 0 0 0 0 0 0 " \
	"0 0 0 0 0 0 9\n"

static const char *const names[] = {
	"cat", "a b", "a) Z 1 1", "((", "\nTgid:\t1", ")\n", "123456789012345"
};

static void *sleep_forever(void *arg)
{
	for (;;)
		pause();
	return arg;
}

/* With `loses_first`, only a second thread of the child runs on. */
static pid_t start_child(bool loses_first)
{
	const pid_t pid = fork();
	struct proc_stat s;
	pthread_t second;

	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		if (loses_first &&
		    !pthread_create(&second, NULL, sleep_forever, NULL))
			syscall(SYS_exit, 0);
		sleep_forever(NULL);
	}
	while (loses_first && proc_stat(pid, &s) == 0 && s.state != 'Z')
		usleep(1000);
	return pid;
}

static void kill_and_await(pid_t pid, int flags)
{
	siginfo_t info;

	assert_int_equal(kill(pid, SIGKILL), 0);
	assert_int_equal(waitid(P_PID, (id_t)pid, &info, WEXITED | flags), 0);
}

static void the_fields_of_stat_follow_any_name(void **)
{
	struct proc_stat s;
	char text[512];

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		snprintf(text, sizeof(text), "42 (%s)" FIELDS, names[i]);
		assert_int_equal(proc_stat_parse(text, &s), 0);
		assert_string_equal(s.name, names[i]);
		assert_int_equal(s.state, 'Z');
		assert_int_equal(s.parent, 7);
		assert_true(s.has_terminal && s.is_exiting && s.is_killed);
		assert_int_equal(s.cpu_ticks, 56);
		assert_int_equal(s.threads, 3);
		assert_int_equal(s.start_ticks, 12345);
		assert_int_equal(s.exit_status, SIGKILL);
	}
	assert_int_equal(
		proc_stat_parse("2 (kworker/u4:0-events_unbound)" FIELDS, &s),
		0);
	assert_string_equal(s.name, "kworker/u4:0-ev");
}

static void a_stat_without_threads_is_refused(void **)
{
	static const char *const texts[] = {
		"",       "1 (a",    ") S (",        "1 (a)",
		"1 (a) ", "1 (a) S", "1 (a) X 0 -1",
	};
	struct proc_stat s;

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_true(proc_stat_parse(texts[i], &s) < 0);
		assert_int_equal(s.state, 0);
	}
}

static void the_kernel_shows_any_name(void **)
{
	char name[PROC_NAME_SIZE];
	struct proc_status status;
	struct proc_stat s;

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		prctl(PR_SET_NAME, names[i]);
		assert_true(proc_name(getpid(), name));
		assert_string_equal(name, names[i]);
		assert_int_equal(proc_thread_stat(getpid(), getpid(), &s), 0);
		assert_string_equal(s.name, names[i]);
		assert_int_equal(s.parent, getppid());
		assert_false(s.is_exiting || s.is_killed);
		assert_int_equal(proc_status(getpid(), &status), 0);
		assert_int_equal(status.process, getpid());
		assert_true(status.has_memory);
	}
}

/* The end of a read falls on each byte of the later lines. */
static void lines_of_status_may_have_any_length(void **)
{
	struct proc_status s;

	for (int width = 3950; width < 4100; width++) {
		FILE *f = tmpfile();

		fprintf(f,
			"Tgid:\t12\nGroups:\t%*s\nSigPnd:\t0100\nShdPnd:\t0a\n"
			"SigBlk:\t8000000000000000\nSigIgn:\t4\nSigCgt:\t10\n",
			width, "VmSize:");
		rewind(f);
		assert_int_equal(proc_status_read(fileno(f), &s), 0);
		fclose(f);
		assert_int_equal(s.process, 12);
		assert_false(s.has_memory);
		assert_int_equal(s.thread_pending, 0x100);
		assert_int_equal(s.process_pending, 0xa);
		assert_int_equal(s.blocked, UINT64_C(1) << 63);
		assert_int_equal(s.ignored, 4);
		assert_int_equal(s.handled, 0x10);
	}
}

static void a_process_may_vanish(void **)
{
	const pid_t pid = start_child(false);
	const pid_t absent[] = { pid, 0, -1 };
	struct proc_status status;
	struct proc_stat s;
	char text[32];
	int fd;

	snprintf(text, sizeof(text), "/proc/%d/status", (int)pid);
	fd = open(text, O_RDONLY);
	kill_and_await(pid, 0);
	assert_int_equal(proc_status_read(fd, &status), -ESRCH);
	close(fd);
	for (size_t i = 0; i < ARRAY_SIZE(absent); i++) {
		assert_int_equal(proc_status(absent[i], &status), -ENOENT);
		assert_int_equal(proc_stat(absent[i], &s), -ENOENT);
		assert_int_equal(s.parent, 0);
		assert_false(proc_name(absent[i], text));
		assert_string_equal(text, "");
	}
}

static void a_process_lasts_until_its_last_thread(void **)
{
	const pid_t pid = start_child(true);
	struct proc_stat s;

	assert_int_equal(proc_stat(pid, &s), 0);
	assert_true(s.state == 'Z' && s.is_exiting);
	assert_false(proc_stat_has_exited(&s));
	kill_and_await(pid, WNOWAIT);
	assert_int_equal(proc_stat(pid, &s), 0);
	assert_true(proc_stat_has_exited(&s));
	assert_int_equal(waitpid(pid, NULL, 0), pid);
}

static void a_short_file_is_cut_to_fit(void **)
{
	char text[PROC_BOOT_ID_SIZE];

	assert_int_equal(proc_read(text, 4, "/proc/sys/kernel/%s", "ostype"),
			 3);
	assert_string_equal(text, "Lin");
	assert_int_equal(proc_read(text, sizeof(text), "/proc"), -EISDIR);
	assert_string_equal(text, "");
	assert_true(proc_boot_id(text));
	assert_int_equal(strlen(text), 36);
}

TEST_MAIN(TEST(the_fields_of_stat_follow_any_name),
	  TEST(a_stat_without_threads_is_refused),
	  TEST(the_kernel_shows_any_name),
	  TEST(lines_of_status_may_have_any_length), TEST(a_process_may_vanish),
	  TEST(a_process_lasts_until_its_last_thread),
	  TEST(a_short_file_is_cut_to_fit))
