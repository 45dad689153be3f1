/*
 * `fs prefetch` tells a mountpoint which files a program will read, and in
 * which order: it writes the list to the control file, which takes it as fast
 * as the program reads, and waits until that has read the last one.
 */

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "runtime/mountpoint.h"
#include "wire/prefetch_list.h"

enum { OPEN_TRIES = 50 };

struct telling {
	struct cli *cli;
	const char *name;  /* of the list */
	const char *given; /* the mountpoint, or NULL */
	char *point;       /* the mountpoint, as it is called here */
	char *control;     /* the control file in it */
	int fd;
};

/* A path in the mountpoint: the one that was given, else what the first line of
 * the list says, else where we are. */
static int find_control(struct telling *t, const char *line)
{
	const char *in = t->given ? t->given : *line == '/' ? line : ".";
	char *full = *in == '/' && !t->given ? mem_str(in) : realpath(in, NULL);
	struct mountpoint m;
	int rv;

	if (!full)
		return cli_fail(t->cli, "%s: %s", in, strerror(errno));
	rv = mountpoint_of(full, NULL, &m);
	free(full);
	if (rv)
		return cli_fail(t->cli,
				"%s: not in a mountpoint of acached; name the "
				"mountpoint behind the options",
				in);
	t->control = mem_printf("%s/" PREFETCH_CONTROL, m.point);
	t->point = m.point;
	m.point = NULL;
	mountpoint_close(&m);
	return 0;
}

/* Waits until the mountpoint reads it, which may have been restarted just now.
 */
static int open_control(struct telling *t)
{
	const struct timespec pause = { .tv_nsec = 100000000 };
	unsigned tries = 0;

	if (t->fd >= 0)
		close(t->fd);
	while ((t->fd = open(t->control, O_WRONLY | O_CLOEXEC)) < 0 &&
	       errno == EAGAIN && ++tries < OPEN_TRIES)
		nanosleep(&pause, NULL);
	return t->fd < 0
		       ? cli_fail(t->cli, "%s: %s", t->control, strerror(errno))
		       : 0;
}

/* A line whole; to the next process, if the one that served the mountpoint is
 * gone. */
static int tell(struct telling *t, const char *line, size_t len)
{
	size_t done = 0;
	ssize_t n;
	int rv = 0;

	while (done < len && !rv) {
		n = write(t->fd, line + done, len - done);
		if (n >= 0) {
			done += (size_t)n;
		} else if (errno == EPIPE) {
			done = 0;
			rv = open_control(t);
		} else if (errno != EINTR) {
			rv = cli_fail(t->cli, "%s: %s", t->control,
				      strerror(errno));
		}
	}
	return rv;
}

/* From the mountpoint on: in another container it may be mounted elsewhere. */
static int tell_line(struct telling *t, char *line, size_t len)
{
	size_t skip;
	int rv = 0;

	if (len && line[len - 1] == '\n')
		line[--len] = '\0';
	if (line[strspn(line, " \t")] == '\0' || line[0] == '#')
		return 0;
	if (!t->control) {
		rv = find_control(t, line);
		rv = rv ? rv : open_control(t);
	}
	if (rv)
		return rv;
	skip = strlen(t->point);
	if (strncmp(line, t->point, skip) != 0 || line[skip] != '/')
		skip = 0;
	line[len] = '\n'; /* in place of the final NUL */
	return tell(t, line + skip, len + 1 - skip);
}

/* The mountpoint closes its end when all has been read. */
static int wait_for_reader(struct telling *t)
{
	const char end[] = { PREFETCH_END, '\n' };
	const int rv = tell(t, end, sizeof(end));
	struct pollfd p = { .fd = t->fd };

	while (!rv && poll(&p, 1, -1) <= 0)
		;
	return rv;
}

int cmd_prefetch(struct cli *cli, int argc, char **argv)
{
	struct telling t = {
		.cli = cli,
		.name = cli_flag_value(cli, 'l'),
		.given = argc > 0 ? argv[0] : NULL,
		.fd = -1,
	};
	size_t size = 0;
	char *line = NULL;
	FILE *list;
	ssize_t n;
	int rv = 0;

	if (!t.name)
		return cli_misuse(cli, "--list FILE says what will be read");
	list = strcmp(t.name, "-") == 0 ? stdin : fopen(t.name, "re");
	if (!list)
		return cli_fail(cli, "%s: %s", t.name, strerror(errno));
	signal(SIGPIPE, SIG_IGN); /* tell() goes on after EPIPE */
	while (!rv && (n = getline(&line, &size, list)) >= 0)
		rv = tell_line(&t, line, (size_t)n);
	if (!rv && ferror(list))
		rv = cli_fail(cli, "%s: cannot be read", t.name);
	if (!rv && !t.control)
		rv = cli_fail(cli, "%s: there is no path in it", t.name);
	if (!rv)
		rv = wait_for_reader(&t);
	free(line);
	free(t.control);
	free(t.point);
	if (list != stdin)
		fclose(list);
	if (t.fd >= 0)
		close(t.fd);
	return rv;
}
