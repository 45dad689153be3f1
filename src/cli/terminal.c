/* Implements terminal.h with ioctl(2), termios and ANSI escape sequences. */

#include "cli/terminal.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "base/defs.h"
#include "base/utf8.h"
#include "runtime/loop/watch.h"

/* Global, because the signal handler must restore the terminal. */
static struct {
	struct termios before;
	/* The terminal, opened a second time: the loop makes its descriptors
	 * non-blocking, and standard input is shared with the shell. */
	int fd;
	struct watch *watch; /* NULL: not open */
	void (*quit)(void *arg);
	void *arg;
} keys;

static const int fatal_signals[] = { SIGINT, SIGTERM, SIGHUP, SIGQUIT };

static struct winsize size_of(FILE *f)
{
	struct winsize size = { 0 };

	if (ioctl(fileno(f), TIOCGWINSZ, &size) < 0 || size.ws_col == 0)
		size.ws_col = 80;
	if (size.ws_row == 0)
		size.ws_row = 24;
	return size;
}

unsigned terminal_columns(FILE *f)
{
	return isatty(fileno(f)) ? size_of(f).ws_col : 0;
}

/* Returns how many bytes of a UTF-8 line fit into `columns`. */
static size_t fitting(const char *line, size_t len, unsigned columns)
{
	unsigned used = 0;
	size_t at, n;

	for (at = 0; at < len; at += n) {
		n = utf8_length(line + at, len - at);
		n += n == 0;
		used += n > 2 ? 2 : 1; /* CJK characters and emoji are wide */
		if (used > columns)
			break;
	}
	return at;
}

void terminal_show(FILE *f, const char *lines)
{
	const struct winsize size = size_of(f);
	unsigned row;
	size_t len;

	fputs("\033[H\033[J", f);
	for (row = 0; *lines && row < size.ws_row; row++) {
		len = strcspn(lines, "\n");
		fprintf(f, "%s%.*s", row ? "\n" : "",
			(int)fitting(lines, len, size.ws_col), lines);
		lines += len + (lines[len] == '\n');
	}
	fflush(f);
}

bool terminal_can_ask(FILE *f)
{
	return isatty(fileno(f)) && isatty(STDIN_FILENO);
}

bool terminal_agrees(FILE *f, const char *sentence)
{
	char answer[64];

	fprintf(f, "%s.  Continue? [y/N] ", sentence);
	fflush(f);
	return fgets(answer, sizeof(answer), stdin) &&
	       (strcasecmp(answer, "y\n") == 0 ||
		strcasecmp(answer, "yes\n") == 0);
}

/* Restores the terminal's settings, except from a background job, which would
 * be stopped by SIGTTOU. */
static void restore(void)
{
	if (tcgetpgrp(STDIN_FILENO) == getpgrp())
		tcsetattr(STDIN_FILENO, TCSANOW, &keys.before);
}

static void on_signal(int number)
{
	restore();
	signal(number, SIG_DFL);
	raise(number);
}

static void on_key(void *, int fd, unsigned)
{
	char key;
	const ssize_t n = read(fd, &key, 1);

	if (n == 1 ? key != 'q' && key != 'Q' : n < 0 && errno == EAGAIN)
		return;
	watch_set(keys.watch, 0);
	keys.quit(keys.arg);
}

void terminal_open(struct loop *loop, void (*quit)(void *arg), void *arg)
{
	struct termios now;
	size_t i;

	if (tcgetattr(STDIN_FILENO, &keys.before) < 0 ||
	    tcgetpgrp(STDIN_FILENO) != getpgrp())
		return;
	keys.fd = open("/proc/self/fd/0", O_RDONLY | O_NOCTTY | O_CLOEXEC);
	if (keys.fd < 0)
		return;
	keys.quit = quit;
	keys.arg = arg;
	for (i = 0; i < ARRAY_SIZE(fatal_signals); i++)
		signal(fatal_signals[i], on_signal);
	now = keys.before;
	now.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
	tcsetattr(STDIN_FILENO, TCSANOW, &now);
	keys.watch = watch_new(loop, keys.fd, on_key, NULL);
	watch_set(keys.watch, WATCH_READ);
}

void terminal_close(void)
{
	size_t i;

	if (!keys.watch)
		return;
	watch_free(keys.watch);
	keys.watch = NULL;
	close(keys.fd);
	restore();
	for (i = 0; i < ARRAY_SIZE(fatal_signals); i++)
		signal(fatal_signals[i], SIG_DFL);
}
