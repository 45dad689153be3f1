/*
 * Implements `fs prefetch`, which gives a mountpoint the list of files that a
 * program will read, in reading order.
 *
 * The command writes the list to the mountpoint's control file.  The fuse
 * process consumes the list only as fast as the program reads the files, and
 * closes its end after the last file has been read.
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
#include "runtime/system/mountpoint.h"
#include "wire/prefetch_list.h"

enum { OPEN_TRIES = 50 };

struct prefetch_command {
	struct cli *cli;
	const char *name;  /* file name of the list */
	const char *given; /* the MOUNTPOINT argument, or NULL */
	char *point;       /* path of the mountpoint for this process */
	char *control;     /* path of its control file */
	int fd;
};

/* Finds the mountpoint and its control file.  It starts from the argument, else
 * from `line` (the first of the list) if that is absolute, else from the
 * working directory. */
static int find_control(struct prefetch_command *t, const char *line)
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
				"%s: not below an acached mountpoint; give the "
				"mountpoint as an argument",
				in);
	t->control = mem_printf("%s/" PREFETCH_CONTROL, m.point);
	t->point = m.point;
	m.point = NULL;
	mountpoint_close(&m);
	return 0;
}

/* Opens or reopens the control file.  Retries for 5 s, because the fuse process
 * may be restarting. */
static int open_control(struct prefetch_command *t)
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

/* Writes one line.  If the fuse process has exited (EPIPE), writes the whole
 * line again to its successor. */
static int send_line(struct prefetch_command *t, const char *line, size_t len)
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

/* Sends one line of the list, unless it is blank or a comment.  The
 * mountpoint's path is stripped, because the fuse process may see it at another
 * path, for example in another container. */
static int send_path(struct prefetch_command *t, char *line, size_t len)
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
	return send_line(t, line + skip, len + 1 - skip);
}

/* Ends the list and waits until the fuse process closes its end, which it does
 * when all files have been read. */
static int wait_for_reader(struct prefetch_command *t)
{
	const char end[] = { PREFETCH_END, '\n' };
	const int rv = send_line(t, end, sizeof(end));
	struct pollfd p = { .fd = t->fd };

	while (!rv && poll(&p, 1, -1) <= 0)
		;
	return rv;
}

int cmd_prefetch(struct cli *cli, int argc, char **argv)
{
	struct prefetch_command t = {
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
		return cli_misuse(cli, "--list FILE is required");
	list = strcmp(t.name, "-") == 0 ? stdin : fopen(t.name, "re");
	if (!list)
		return cli_fail(cli, "%s: %s", t.name, strerror(errno));
	signal(SIGPIPE, SIG_IGN); /* send_line() handles EPIPE */
	while (!rv && (n = getline(&line, &size, list)) >= 0)
		rv = send_path(&t, line, (size_t)n);
	if (!rv && ferror(list))
		rv = cli_fail(cli, "%s: cannot read the list", t.name);
	if (!rv && !t.control)
		rv = cli_fail(cli, "%s: the list contains no paths", t.name);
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
