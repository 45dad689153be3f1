/* Implements mountpoint_probe.h. */
#include "cli/mountpoint_probe.h"

#include <errno.h>
#include <signal.h>
#include <sys/statfs.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "runtime/loop/timeout.h"

#define ANSWER_MS timeout_scaled(3000)
#define STEP_MS   10

/* The kernel never caches statfs().  If the user may not use the mountpoint, it
 * fills in only the type. */
static int mountpoint_probe_statfs(const char *point)
{
	struct statfs fs;

	if (statfs(point, &fs) < 0)
		return errno == ECONNABORTED ? ENOTCONN : errno;
	return fs.f_bsize ? 0 : EACCES;
}

/* It uses a child, because only a fatal signal ends the wait. */
int mountpoint_probe_with(const char *point, int (*request)(const char *point))
{
	const struct timespec step = { .tv_nsec = STEP_MS * 1000000L };
	const pid_t child = fork();
	int status = 0;

	if (child < 0)
		return -errno;
	if (child == 0) {
		/* If it cannot be killed, it must not hold our pipes open. */
		close(STDOUT_FILENO);
		close(STDERR_FILENO);
		_exit(request(point));
	}
	for (unsigned waited_ms = 0; waited_ms < ANSWER_MS;
	     waited_ms += STEP_MS) {
		if (waitpid(child, &status, WNOHANG) == child)
			return -WEXITSTATUS(status);
		nanosleep(&step, NULL);
	}
	kill(child, SIGKILL);
	return -ETIMEDOUT;
}

int mountpoint_probe(const char *point)
{
	return mountpoint_probe_with(point, mountpoint_probe_statfs);
}
