#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "launch/process.h"
#include "lib/tempdir.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"
#include "runtime/system/proc.h"

static struct fixture {
	char *dir;
	char folder[4096];
	struct config config;
	struct err err;
} f;

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make() };
	snprintf(f.folder, sizeof(f.folder), "%s/state/worker", f.dir);
	return config_load(&f.config, "/dev/null", NULL, NULL);
}

static int teardown(void **)
{
	config_close(&f.config);
	tempdir_remove(f.dir);
	unsetenv("XDG_STATE_HOME");
	return 0;
}

static void reload(const char *set)
{
	const char *const sets[] = { set, NULL };

	config_close(&f.config);
	assert_int_equal(config_load(&f.config, "/dev/null", sets, NULL), 0);
}

static void is_and_free(char *text, const char *wanted)
{
	assert_string_equal(text, wanted);
	free(text);
}

static void a_folder_is_used_by_one_process(void **)
{
	char wanted[64];
	int first, second;

	snprintf(wanted, sizeof(wanted), "in use by process %d", getpid());
	assert_int_equal(process_lock(f.folder, &first, &f.err), 0);
	assert_int_equal(process_lock(f.folder, &second, &f.err), -EBUSY);
	assert_non_null(strstr(f.err.msg, wanted));
	assert_int_equal(second, -1);
	close(first);
	assert_int_equal(process_lock(f.folder, &second, &f.err), 0);
	close(second);
}

/* The holder's number is that of a process that has ended, and whose parent has
 * not asked how. */
static void a_dead_holders_children_are_waited_for(void **)
{
	const struct timespec while_we_try = { 0, 100000000 };
	siginfo_t ended;
	int fd, gate[2];
	pid_t holder, heir;
	char c = 0;

	assert_int_equal(pipe(gate), 0);
	holder = fork();
	if (holder == 0) {
		if (process_lock(f.folder, &fd, NULL))
			_exit(1);
		heir = fork();
		if (heir == 0) { /* has the lock still */
			close(gate[1]);
			c = read(gate[0], &c, 1) == 0;
			nanosleep(&while_we_try, NULL);
			_exit(0);
		}
		_exit(0);
	}
	assert_int_equal(waitid(P_PID, (id_t)holder, &ended, WEXITED | WNOWAIT),
			 0);
	close(gate[1]);
	close(gate[0]);
	assert_int_equal(process_lock(f.folder, &fd, &f.err), 0);
	close(fd);
	assert_int_equal(waitpid(holder, NULL, 0), holder);
}

static void *report_and_pause(void *fd)
{
	const pid_t thread = (pid_t)syscall(SYS_gettid);

	if (write(*(int *)fd, &thread, sizeof(thread)) == sizeof(thread))
		pause();
	_exit(1);
}

static void await_zombie(pid_t pid)
{
	struct proc_stat s;

	while (proc_stat(pid, &s) == 0 && s.state != 'Z')
		usleep(1000);
}

/* Starts a holder that is shown as a zombie, while *thread runs on.  If `gate`
 * is a pipe, its child has the lock too, until shortly after that is closed. */
static pid_t start_zombie_holder(const int *gate, pid_t *thread)
{
	static int report[2];
	pthread_t second;
	pid_t holder;
	int fd;

	assert_int_equal(pipe(report), 0);
	holder = fork();
	if (holder == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		if (process_lock(f.folder, &fd, NULL))
			_exit(1);
		if (gate && fork() == 0) {
			close(gate[1]);
			_exit(read(gate[0], &fd, 1) || usleep(100000));
		}
		pthread_create(&second, NULL, report_and_pause, &report[1]);
		syscall(SYS_exit, 0);
	}
	close(report[1]);
	assert_int_equal(read(report[0], thread, sizeof(*thread)),
			 sizeof(*thread));
	close(report[0]);
	await_zombie(holder);
	return holder;
}

/* A dead holder would be awaited for 20 s. */
static void a_holder_lives_on_in_any_thread(void **)
{
	pid_t thread, holder = start_zombie_holder(NULL, &thread);
	const uint64_t began_ms = clock_now_ms();
	int fd;

	timeout_set_scale(4);
	assert_int_equal(process_lock(f.folder, &fd, &f.err), -EBUSY);
	timeout_set_scale(1);
	kill(holder, SIGKILL);
	assert_int_equal(waitpid(holder, NULL, 0), holder);
	assert_in_range(clock_now_ms() - began_ms, 0, 10000);
}

/* A traced thread stays until it is reaped, like one that is slow to exit. */
static void a_killed_holders_threads_are_waited_for(void **)
{
	pid_t thread, holder;
	bool is_traced;
	int fd, gate[2];

	assert_int_equal(pipe(gate), 0);
	holder = start_zombie_holder(gate, &thread);
	is_traced = ptrace(PTRACE_SEIZE, thread, NULL, NULL) == 0;
	kill(holder, SIGKILL);
	await_zombie(thread);
	close(gate[1]);
	close(gate[0]);
	assert_int_equal(process_lock(f.folder, &fd, &f.err), 0);
	close(fd);
	if (is_traced)
		assert_int_equal(waitpid(thread, NULL, __WALL), thread);
	assert_int_equal(waitpid(holder, NULL, 0), holder);
}

static void folders_of_a_role_are_its_own(void **)
{
	char *a = process_role_dir("/s", "fuse", "/mnt/a");
	char *b = process_role_dir("/s", "fuse", "/mnt/b");

	assert_string_not_equal(a, b);
	assert_memory_equal(a, "/s/fuse/", 8);
	free(a);
	free(b);
	is_and_free(process_role_dir("/s", "worker", NULL), "/s/worker");
}

static void the_state_directory_has_a_default(void **)
{
	if (geteuid() == 0) {
		is_and_free(process_state_dir(&f.config), "/var/lib/acached");
	} else {
		setenv("XDG_STATE_HOME", "/xdg", 1);
		is_and_free(process_state_dir(&f.config), "/xdg/acached");
	}
	reload("state.dir=/s");
	is_and_free(process_state_dir(&f.config), "/s");
}

static void keys_and_masters_are_in_it_unless_named(void **)
{
	config_list masters = process_masters(&f.config, "/s");

	assert_string_equal(masters[0], "unix:/s/master/sock");
	assert_null(masters[1]);
	config_list_free(masters);
	is_and_free(process_key_file(&f.config, "/s"), "/s/cluster.key");
	reload("cluster.key-file=/k");
	is_and_free(process_key_file(&f.config, "/s"), "/k");
	reload("master.addresses=a:1,b:2");
	masters = process_masters(&f.config, "/s");
	assert_string_equal(masters[0], "a:1");
	assert_string_equal(masters[1], "b:2");
	assert_null(masters[2]);
	config_list_free(masters);
}

static void a_pid_file_is_removed_by_its_owner(void **)
{
	char file[4096], text[32] = "";
	int fd;

	snprintf(file, sizeof(file), "%s/acached.pid", f.dir);
	assert_int_equal(process_pid_write(f.dir, &f.err), 0);
	fd = open(file, O_RDONLY);
	assert_true(read(fd, text, sizeof(text) - 1) > 0);
	close(fd);
	assert_int_equal(atoi(text), getpid());
	process_pid_remove(f.dir);
	assert_int_equal(access(file, F_OK), -1);
	tempdir_file(f.dir, "acached.pid", "1\n");
	process_pid_remove(f.dir);
	assert_int_equal(access(file, F_OK), 0);
}

static void a_folder_that_cannot_be_made_is_named(void **)
{
	const char *file = tempdir_file(f.dir, "file", "x");
	char path[4200];

	snprintf(path, sizeof(path), "%s/below", file);
	assert_int_equal(process_make_dir(path, 0700, &f.err), -ENOTDIR);
	assert_non_null(
		strstr(f.err.msg, "file/below: cannot create directory"));
}

/* Runs `act` in the background; what the process that was started printed, and
 * its exit status. */
static int in_background(void (*act)(void), char *out, size_t size)
{
	int ends[2], status;
	ssize_t n = 0, got;
	pid_t pid;

	assert_int_equal(pipe(ends), 0);
	pid = fork();
	if (pid == 0) {
		dup2(ends[1], STDOUT_FILENO);
		dup2(ends[1], STDERR_FILENO);
		close(ends[0]);
		close(ends[1]);
		if (process_background(NULL) == 0)
			act();
		_exit(0);
	}
	close(ends[1]);
	while ((got = read(ends[0], out + n, size - 1 - (size_t)n)) > 0)
		n += got;
	out[n] = '\0';
	close(ends[0]);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	return WEXITSTATUS(status);
}

static void be_ready(void)
{
	dup2(open("/dev/null", O_RDWR), STDOUT_FILENO);
	process_ready("worker=here");
}

static void warn_and_be_ready(void)
{
	process_warn("one");
	process_warn("two");
	be_ready();
}

static void fail_somehow(void)
{
	dup2(open("/dev/null", O_RDWR), STDERR_FILENO);
	process_failed("no room");
}

static void crash(void)
{
	kill(getpid(), SIGKILL);
}

static void the_background_tells_its_starter(void **)
{
	char out[256];

	assert_int_equal(in_background(be_ready, out, sizeof(out)), 0);
	assert_string_equal(out, "ready worker=here\n");
	assert_int_equal(in_background(fail_somehow, out, sizeof(out)), 1);
	assert_string_equal(out, "acached: no room\n");
	assert_int_equal(in_background(warn_and_be_ready, out, sizeof(out)), 0);
	assert_string_equal(out, "acached: warning: one\n"
				 "acached: warning: two\nready worker=here\n");
	assert_int_equal(in_background(crash, out, sizeof(out)), 1);
	assert_string_equal(out, "acached: the background process exited "
				 "without reporting an error\n");
}

TEST_MAIN(TEST_WITH(a_folder_is_used_by_one_process),
	  TEST_WITH(a_dead_holders_children_are_waited_for),
	  TEST_WITH(a_holder_lives_on_in_any_thread),
	  TEST_WITH(a_killed_holders_threads_are_waited_for),
	  TEST_WITH(folders_of_a_role_are_its_own),
	  TEST_WITH(the_state_directory_has_a_default),
	  TEST_WITH(keys_and_masters_are_in_it_unless_named),
	  TEST_WITH(a_pid_file_is_removed_by_its_owner),
	  TEST_WITH(a_folder_that_cannot_be_made_is_named),
	  TEST_WITH(the_background_tells_its_starter))
