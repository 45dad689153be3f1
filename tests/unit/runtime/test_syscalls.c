/* Tests the fallbacks, under a seccomp filter that refuses the new calls. */

#include "runtime/system/syscalls.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/test.h"

static int refuse_new_calls(void **)
{
	struct sock_filter steps[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
		BPF_JUMP(BPF_JMP | BPF_JGE, SYSCALL_PIDFD_SEND_SIGNAL, 0, 1),
		BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | ENOSYS),
		BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
	};
	const struct sock_fprog filter = { ARRAY_SIZE(steps), steps };

	return prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) ||
	       prctl(PR_SET_SECCOMP, (long)SECCOMP_MODE_FILTER, &filter);
}

/* With a limit of 0, /proc cannot be opened. */
static void exactly_the_range_is_closed(void **)
{
	struct rlimit usual;

	getrlimit(RLIMIT_NOFILE, &usual);
	for (rlim_t limit = 0; limit <= 500; limit += 500) {
		for (int fd = 100; fd <= 400; fd++)
			assert_int_equal(dup2(STDERR_FILENO, fd), fd);
		setrlimit(RLIMIT_NOFILE,
			  &(struct rlimit){ limit, usual.rlim_max });
		sys_close_range(100, 99);
		sys_close_range(101, 399);
		setrlimit(RLIMIT_NOFILE, &usual);
		for (int fd = 100; fd <= 400; fd++)
			assert_int_equal(close(fd) == 0,
					 fd == 100 || fd == 400);
	}
}

static void a_process_is_followed_to_its_end(void **)
{
	struct sys_process p;
	pid_t pid;

	prctl(PR_SET_NAME, "a) Z 1 1"); /* The child inherits it. */
	pid = fork();
	if (pid == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		_exit(pause());
	}
	assert_int_equal(sys_process_open(&p, pid), 0);
	assert_true(p.polled);
	assert_false(sys_process_wait(&p, 30));
	assert_int_equal(sys_process_signal(&p, SIGKILL), 0);
	assert_true(sys_process_wait(&p, 60000));
	assert_int_equal(waitpid(pid, NULL, WNOHANG), pid);
	assert_true(sys_process_wait(&p, 0));
	p.pid = getpid(); /* as if the ID had been reused */
	assert_int_equal(sys_process_signal(&p, 0), -ESRCH);
	sys_process_close(&p);
	assert_int_equal(sys_process_open(&p, pid), -ESRCH);
	assert_int_equal(sys_process_open(&p, 0), -ESRCH);
}

TEST_MAIN(cmocka_unit_test_setup(exactly_the_range_is_closed, refuse_new_calls),
	  cmocka_unit_test_setup(a_process_is_followed_to_its_end,
				 refuse_new_calls))
