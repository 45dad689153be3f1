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
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/text.h"
#include "runtime/config/textfile.h"
#include "runtime/system/clock.h"
#include "runtime/system/mountpoint.h"
#include "wire/prefetch_list.h"

enum { OPEN_TRIES = 50, REPORT_S = 1 };

struct prefetch_command {
	struct cli *cli;
	const char *name;  /* file name of the list */
	const char *given; /* the MOUNTPOINT argument, or NULL */
	char *point;       /* path of the mountpoint for this process */
	char *control;     /* path of its control file */
	int fd;
	unsigned paths;   /* that were sent */
	unsigned skipped; /* lines since the last path */
	enum { REPORTED_NOTHING, REPORTED_FIRST, REPORTED_TOTAL } reported;
	uint64_t reported_ms; /* of the last report_missing() */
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
	return t->fd < 0 || fcntl(t->fd, F_SETFL, O_NONBLOCK) < 0
		       ? cli_fail(t->cli, "%s: %s", t->control, strerror(errno))
		       : 0;
}

/* ---- paths that were not found ---- */

/* Returns zeros if the mountpoint does not answer. */
static struct prefetch_status read_status(const struct prefetch_command *t)
{
	const int dir = open(t->point, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct prefetch_status s = { 0 };
	struct stat st;

	if (dir < 0)
		return s;
	if (fstat(t->fd, &st) == 0) {
		s.pipe = st.st_ino;
		(void)ioctl(dir, PREFETCH_STATUS_IOCTL, &s);
	}
	close(dir);
	return s;
}

/* Warns once while the list is in progress, since the command is often killed
 * with its job, and once with the total. */
static void report_missing(struct prefetch_command *t)
{
	struct prefetch_status s;
	char *place;

	t->reported_ms = clock_now_ms();
	if (t->reported == REPORTED_TOTAL)
		return;
	s = read_status(t);
	if (s.missing && (s.is_final || t->reported == REPORTED_NOTHING)) {
		place = place_new(t->name, s.first_line);
		cli_warn(t->cli,
			 "%s: no such file; %s%u of %u paths were not found%s. "
			 "Each must be absolute or relative to %s, without "
			 "\"..\" or a symbolic link",
			 place, s.is_sampled || !s.is_final ? "at least " : "",
			 s.missing, t->paths, s.is_final ? "" : " so far",
			 TEXT_PATH(t->point));
		fflush(t->cli->errors);
		free(place);
		t->reported = REPORTED_FIRST;
	}
	if (s.is_final)
		t->reported = REPORTED_TOTAL;
}

/* ---- sending ---- */

/* Waits for `events`, or until the fuse process closes its end. */
static void await_control(struct prefetch_command *t, short events)
{
	struct pollfd p = { .fd = t->fd, .events = events };

	while (poll(&p, 1, REPORT_S * 1000) <= 0)
		report_missing(t);
}

/* Writes one line.  If the fuse process has exited (EPIPE), writes the whole
 * line again to its successor. */
static int send_line(struct prefetch_command *t, const char *text)
{
	char *line = mem_printf("%s\n", text);
	const size_t len = strlen(line);
	size_t done = 0;
	ssize_t n;
	int rv = 0;

	while (done < len && !rv) {
		n = write(t->fd, line + done, len - done);
		if (n >= 0) {
			done += (size_t)n;
		} else if (errno == EAGAIN) {
			await_control(t, POLLOUT);
		} else if (errno == EPIPE) {
			done = 0;
			rv = open_control(t);
		} else if (errno != EINTR) {
			rv = cli_fail(t->cli, "%s: %s", t->control,
				      strerror(errno));
		}
	}
	free(line);
	return rv;
}

static int begin_list(struct prefetch_command *t, const char *line)
{
	int rv;

	if (!t->given) {
		t->cli->file = t->name;
		t->cli->line = t->skipped + 1;
	}
	rv = find_control(t, line);
	t->cli->file = NULL;
	t->cli->line = 0;
	if (!rv)
		rv = open_control(t);
	t->reported_ms = clock_now_ms();
	return rv ? rv : send_line(t, PREFETCH_COUNT);
}

/* Sends one line of the list.  Comments become empty lines, so that the fuse
 * process counts as the file does.  The mountpoint's path is stripped, because
 * that process may see it at another path, as in another container. */
static int send_path(void *arg, char *line)
{
	struct prefetch_command *t = arg;
	size_t skip;
	int rv;

	if (line[strspn(line, " \t")] == '\0' || line[0] == '#') {
		t->skipped++;
		return 0;
	}
	rv = t->control ? 0 : begin_list(t, line);
	for (; !rv && t->skipped; t->skipped--)
		rv = send_line(t, "");
	if (rv)
		return rv;
	if (clock_now_ms() > t->reported_ms + REPORT_S * 1000)
		report_missing(t);
	skip = strlen(t->point);
	if (strncmp(line, t->point, skip) != 0 || line[skip] != '/')
		skip = 0;
	t->paths++;
	return send_line(t, line + skip);
}

/* Ends the list and waits until the fuse process closes its end, which it does
 * when all files have been read. */
static int wait_for_reader(struct prefetch_command *t)
{
	const char end[] = { PREFETCH_END, '\0' };
	const int rv = send_line(t, end);

	if (rv)
		return rv;
	await_control(t, 0);
	report_missing(t);
	return 0;
}

int cmd_prefetch(struct cli *cli, int argc, char **argv)
{
	struct prefetch_command t = {
		.cli = cli,
		.name = cli_flag_value(cli, 'l'),
		.given = argc > 0 ? argv[0] : NULL,
		.fd = -1,
	};
	struct err err;
	int rv;

	if (!t.name)
		return cli_misuse(cli, "--list FILE is required");
	signal(SIGPIPE, SIG_IGN); /* send_line() handles EPIPE */
	rv = textfile_each_line(t.name, send_path, &t, &err);
	if (rv < 0)
		rv = cli_fail(cli, "%s", err.msg);
	if (!rv && !t.control)
		rv = cli_fail(cli, "%s: the list contains no paths", t.name);
	if (!rv)
		rv = wait_for_reader(&t);
	free(t.control);
	free(t.point);
	if (t.fd >= 0)
		close(t.fd);
	return rv;
}
