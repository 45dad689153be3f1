#include "launch/child.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"

#define READY_MS       timeout_scaled(60000)
#define FIRST_PAUSE_MS 50
#define MAX_FAILURES   6     /* starts in a row that did not become ready */
#define MAX_DEATHS     60    /* of a ready child ... */
#define DEATHS_MS      60000 /* ... in such a time */

/* Inserts it after all other options, so that it overrides them.  There must be
 * room for it. */
static void add_last_option(char **argv, char *option)
{
	size_t at = 0, n = 0;

	while (argv[n])
		n++;
	while (at < n && strcmp(argv[at], "--") != 0)
		at++;
	memmove(argv + at + 1, argv + at, (n - at) * sizeof(*argv));
	argv[at] = option;
}

/* argv with --starts=N, to be freed with its last word. */
static char **argv_of(const struct child *c, char **starts)
{
	static char no_disk[] = "--set=metadata.cache-disk=off";
	char **argv;
	size_t n = 0;

	while (c->spec->argv[n])
		n++;
	argv = mem_array(n + 3, sizeof(*argv));
	memcpy(argv, c->spec->argv, n * sizeof(*argv));
	*starts = mem_printf("--starts=%u", c->spec->starts + c->starts);
	if (c->spec->command)
		return argv;
	memmove(argv + 2, argv + 1, (n - 1) * sizeof(*argv));
	argv[1] = *starts;
	if (c->disk_failed)
		add_last_option(argv, no_disk);
	return argv;
}

int child_spawn(struct child *c, const char *program)
{
	struct spawn how = { .program = c->spec->program ? c->spec->program
							 : program,
			     .n_fds = c->spec->n_fds + 1,
			     .out_fd = STDERR_FILENO,
			     .err_fd = -1 };
	char **argv, *starts;
	int pair[2];

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return -errno;
	if (c->spec->command) {
		c->words = memfd_create("words", MFD_CLOEXEC);
		how.err_fd = how.out_fd = c->words;
	}
	how.fds[0] = pair[1];
	memcpy(how.fds + 1, c->spec->fds, sizeof(c->spec->fds));
	argv = argv_of(c, &starts);
	how.argv = argv;
	c->pid = spawn(&how);
	free(argv);
	free(starts);
	close(pair[1]);
	c->ctl = pair[0];
	return c->pid < 0 ? c->pid : 0;
}

uint64_t child_ready_by(const struct child *c)
{
	const unsigned ms = c->spec->ready_ms;

	if (c->on_trial)
		return c->started_ms + c->spec->trial_ms;
	return (c->addresses ? c->down_ms : c->started_ms) +
	       (ms ? ms : READY_MS);
}

void child_describe_end(const struct child *c, int status, char *out,
			size_t size)
{
	if (c->killed)
		snprintf(out, size, "was not ready in time");
	else if (WIFSIGNALED(status))
		snprintf(out, size, "was killed by signal %d",
			 WTERMSIG(status));
	else
		snprintf(out, size, "exited with status %d",
			 WEXITSTATUS(status));
}

unsigned child_next_pause(struct child *c, bool settled)
{
	if (settled) {
		c->retries = 0;
		return 0;
	}
	return (unsigned)backoff_ms(c->retries++, FIRST_PAUSE_MS,
				    CHILD_LAST_PAUSE_MS);
}

bool child_dies_too_often(struct child *c)
{
	const uint64_t now = clock_now_ms();

	if (now - c->deaths_since_ms > DEATHS_MS) {
		c->deaths_since_ms = now;
		c->deaths = 0;
	}
	return ++c->deaths > MAX_DEATHS;
}

bool child_failed_enough(struct child *c, int status)
{
	if (!c->addresses && (WIFEXITED(status) || c->killed))
		return true;
	return ++c->failures >= MAX_FAILURES ||
	       clock_now_ms() >= child_ready_by(c);
}
